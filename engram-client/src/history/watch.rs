//! A change feed that outlives its connections.
//!
//! What must hold: the cursor advances only together with the changes that are handed out, so a new
//! connection from it has neither a gap nor a duplicate.

use std::time::Duration;

use engram_proto::v1;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use tracing::debug;

use super::history;
use crate::call::{Call, Route};
use crate::client::Client;
use crate::error::{Error, ErrorKind, Outcome};
use crate::machine::{self, Deadline};
use crate::memories::SpaceClient;

/// A node sends a message every 5 seconds, so a connection that is silent for this long is lost.
const WATCH_SILENCE_MAX: Duration = Duration::from_secs(15);
/// How long a watch tries to resume, unless the client's deadline is longer.
const WATCH_OUTAGE_MAX: Duration = Duration::from_secs(60);

/// The changes of a space as they happen.
#[derive(Debug)]
pub struct WatchStream {
    client: Client,
    /// `from` is the last cursor.
    request: v1::WatchRequest,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    responses: Streaming<v1::WatchResponse>,
    _channel: Channel,
    address: String,
    silent_at: Deadline,
}

impl SpaceClient {
    /// Follows the changes after `request.from`, or from now on.
    ///
    /// # Errors
    /// See [`Error`]; among them `NO_HISTORY`, `CURSOR_EXPIRED` and `CURSOR_DIVERGED`.
    pub async fn watch(&self, mut request: v1::WatchRequest) -> Result<WatchStream, Error> {
        request.space.clone_from(&self.name);
        let mut stream = WatchStream {
            client: self.client.clone(),
            request,
            connection: None,
        };
        stream.connection = Some(stream.connect().await?);
        Ok(stream)
    }
}

impl WatchStream {
    /// The point after all changes that [`Self::next`] has returned. It stays available after an error.
    #[must_use]
    pub fn cursor(&self) -> &str {
        &self.request.from
    }

    /// The next changes. While nothing changes, a response without any arrives every 5 seconds.
    /// After a failure, the watch resumes from its cursor on any node.
    ///
    /// # Errors
    /// `CURSOR_EXPIRED` when the history no longer reaches back to the cursor, and `CURSOR_DIVERGED`
    /// when the space was restored. After a minute
    /// without a working node, the last error; if it is `retryable`, the next call tries again.
    ///
    /// # Cancel safety
    /// Dropping the future loses no change.
    pub async fn next(&mut self) -> Result<v1::WatchResponse, Error> {
        let (mut outage, mut failures) = (None, 0);
        loop {
            let error = match self.receive().await {
                Ok(response) => return Ok(response),
                Err(error) => Error {
                    outcome: Outcome::NotApplied,
                    ..error
                },
            };
            self.connection = None;
            let patience = WATCH_OUTAGE_MAX.max(self.client.settings.deadline);
            let limit = *outage.get_or_insert_with(|| Deadline::after(patience));
            if !error.retryable || limit.passed() {
                return Err(error);
            }
            debug!(%error, "the watch resumes");
            machine::sleep(self.client.inner.source.backoff(failures)).await;
            failures += 1;
        }
    }

    async fn receive(&mut self) -> Result<v1::WatchResponse, Error> {
        let connection = match &mut self.connection {
            Some(connection) => connection,
            None => {
                let connection = self.connect().await?;
                self.connection.insert(connection)
            }
        };
        let limit = connection.silent_at.remaining();
        let error = match machine::within(limit, connection.responses.message()).await {
            Some(Ok(Some(response))) => {
                connection.silent_at = Deadline::after(WATCH_SILENCE_MAX);
                self.request.from.clone_from(&response.cursor);
                return Ok(response);
            }
            Some(Ok(None)) => Error::from_status(&ended(), &connection.address),
            Some(Err(status)) => Error::from_status(&status, &connection.address),
            None => Error::timed_out("the watch", WATCH_SILENCE_MAX),
        };
        if matches!(
            error.kind,
            ErrorKind::Unavailable | ErrorKind::DeadlineExceeded
        ) {
            self.client.inner.pool.failed(&connection.address);
        }
        Err(error)
    }

    /// Also takes the first message, which turns a tag, a time or "now" into a cursor.
    async fn connect(&mut self) -> Result<Connection, Error> {
        let (client, request) = (&self.client, &self.request);
        let opened = client.attempts(Call::read("watch", Route::Any), |target, _, _| {
            let request = client.inner.streaming_envelope(request.clone());
            // On a shared connection, the unread changes of a slow watcher would use up the
            // flow-control window of the client's other calls.
            let channel = (client.inner.pool.connect(&target.address)).unwrap_or(target.channel);
            async move {
                let mut responses = history(channel.clone()).watch(request).await?.into_inner();
                let first = responses.message().await?.ok_or_else(ended)?;
                let connection = Connection {
                    responses,
                    _channel: channel,
                    address: target.address,
                    silent_at: Deadline::after(WATCH_SILENCE_MAX),
                };
                Ok((connection, first.cursor))
            }
        });
        let (connection, cursor) = opened.await?;
        self.request.from = cursor;
        Ok(connection)
    }
}

/// A node ends a watch only with an error, but a proxy may close it.
fn ended() -> Status {
    Status::unavailable("the watch was closed")
}
