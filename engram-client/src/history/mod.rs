//! The history of a space: past states, tags and branches (docs/guides/history.md).

mod diff;
mod merge;
mod watch;

use engram_proto::v1;
use engram_proto::v1::history_client::HistoryClient;
use engram_types::scope::split_space;
use tonic::transport::Channel;

pub use self::diff::DiffStream;
pub use self::watch::WatchStream;
use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send};
use crate::error::Error;
use crate::memories::SpaceClient;
use crate::scopes::in_scope;

fn history(channel: Channel) -> HistoryClient<Channel> {
    HistoryClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// The space or branch of a revision, without its scope.
pub(crate) fn without_point(revision: &str) -> &str {
    (revision.split_once([':', '{'])).map_or(revision, |(name, _)| name)
}

/// A call whose repetition would be refused, or would act on a newer object of the same name.
fn once(what: &'static str) -> Call<'static> {
    Call::once(what, Route::Any)
}

impl SpaceClient {
    /// The same space or branch at a point in the past: a tag, a cursor or an RFC 3339 time in UTC.
    /// Every read works on the handle, and writes are refused. Sends nothing.
    #[must_use]
    pub fn as_of(&self, point: &str) -> Self {
        let revision = format!("{}:{point}", without_point(&self.name));
        (self.client).space(in_scope(&revision, split_space(&self.name).1))
    }

    /// The cursor of this handle's point, or else of all that was acknowledged before the call.
    ///
    /// # Errors
    /// See [`Error`]; among them `NO_HISTORY`, `UNKNOWN_TAG` and `CURSOR_EXPIRED`.
    pub async fn cursor(&self) -> Result<String, Error> {
        let request = v1::GetCursorRequest {
            revision: self.name.clone(),
        };
        let call = Call::read("get cursor", Route::Any);
        let answer = send!(self.client, request, call, history.get_cursor).await?;
        Ok(answer.cursor)
    }

    /// One page of the kept changes of a memory, the newest first.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn versions(
        &self,
        mut request: v1::ListVersionsRequest,
    ) -> Result<v1::ListVersionsResponse, Error> {
        request.space.clone_from(&self.name);
        let route = Route::Memory {
            space: &self.name,
            id: &request.id,
        };
        let call = Call::read("list versions", route);
        send!(self.client, request, call, history.list_versions).await
    }

    /// What the history costs, and the tags and branches that pin it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn describe_history(&self) -> Result<v1::DescribeHistoryResponse, Error> {
        let request = v1::DescribeHistoryRequest {
            space: self.name.clone(),
        };
        let call = Call::read("describe history", Route::Any);
        send!(self.client, request, call, history.describe_history).await
    }

    /// Sets how long changes are kept, in milliseconds. 0 keeps none, and -1 keeps them for ever.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_retention(&self, retention_millis: i64) -> Result<(), Error> {
        let request = v1::SetRetentionRequest {
            space: self.name.clone(),
            retention_millis,
        };
        let call = Call::write("set retention", Route::Any).large();
        send!(self.client, request, call, history.set_retention)
            .await
            .map(drop)
    }

    /// Names this handle's point, or else the present state, and keeps it readable.
    ///
    /// # Errors
    /// See [`Error`]. The call is not repeated after an unknown outcome:
    /// [`Self::describe_history`] shows whether the tag exists.
    pub async fn create_tag(&self, name: &str) -> Result<v1::Tag, Error> {
        let request = v1::CreateTagRequest {
            revision: self.name.clone(),
            name: name.to_owned(),
        };
        let call = once("create tag");
        send!(self.client, request, call, history.create_tag).await
    }

    /// Drops a tag.
    ///
    /// # Errors
    /// See [`Error`]. The call is not repeated after an unknown outcome.
    pub async fn drop_tag(&self, name: &str) -> Result<(), Error> {
        let request = v1::DropTagRequest {
            space: self.name.clone(),
            name: name.to_owned(),
        };
        let call = once("drop tag");
        send!(self.client, request, call, history.drop_tag)
            .await
            .map(drop)
    }

    /// Starts a branch at this handle's point, or else at the present state. Pass the answer's
    /// `name` to [`crate::Client::space`] to use it, and to [`crate::Client::drop_space`] to drop it.
    ///
    /// # Errors
    /// See [`Error`]. The call is not repeated after an unknown outcome:
    /// [`Self::describe_history`] shows whether the branch exists.
    pub async fn create_branch(&self, name: &str) -> Result<v1::Branch, Error> {
        let request = v1::CreateBranchRequest {
            revision: self.name.clone(),
            name: name.to_owned(),
        };
        let call = once("create branch");
        send!(self.client, request, call, history.create_branch).await
    }
}
