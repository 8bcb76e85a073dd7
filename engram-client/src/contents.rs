//! What a space holds: its scopes, documents and sessions.

use engram_proto::v1;
use engram_proto::v1::contents_client::ContentsClient;
use tonic::transport::Channel;

use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send_read};
use crate::error::Error;
use crate::memories::SpaceClient;

fn contents(channel: Channel) -> ContentsClient<Channel> {
    ContentsClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl SpaceClient {
    /// One page of the scopes that have memories, by name. For the next page, pass the answer's
    /// `next_page_token` as `page_token`, until it is empty.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list_scopes(
        &self,
        mut request: v1::ListScopesRequest,
    ) -> Result<v1::ListScopesResponse, Error> {
        let call = Call::read("list scopes", Route::Space(&self.name)).large();
        send_read!(self, request, call, contents.list_scopes)
    }

    /// One page of the documents, by id.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list_documents(
        &self,
        mut request: v1::ListDocumentsRequest,
    ) -> Result<v1::ListDocumentsResponse, Error> {
        let call = Call::read("list documents", Route::Space(&self.name)).large();
        send_read!(self, request, call, contents.list_documents)
    }

    /// One page of the sessions of conversations, by name.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list_sessions(
        &self,
        mut request: v1::ListSessionsRequest,
    ) -> Result<v1::ListSessionsResponse, Error> {
        let call = Call::read("list sessions", Route::Space(&self.name)).large();
        send_read!(self, request, call, contents.list_sessions)
    }

    /// One page of the messages of a session, from its beginning.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn read_session(
        &self,
        mut request: v1::ReadSessionRequest,
    ) -> Result<v1::ReadSessionResponse, Error> {
        let call = Call::read("read session", Route::Space(&self.name)).large();
        send_read!(self, request, call, contents.read_session)
    }
}
