//! Results that arrive in parts.

use engram_proto::v1;
use engram_proto::v1::cypher_streams_client::CypherStreamsClient;
use tokio::sync::OwnedSemaphorePermit;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use super::{Query, Transaction, final_if_unknown, late_if_expired, may_write};
use crate::call::{Call, Route};
use crate::error::{Error, Outcome};
use crate::memories::SpaceClient;
use crate::pool::Target;
use crate::{Client, MESSAGE_BYTES_MAX, machine};

/// The result of a statement, in parts. Dropping it before its end cancels the statement.
#[derive(Debug)]
#[must_use = "a statement that is dropped is cancelled"]
#[non_exhaustive]
pub struct QueryStream {
    opened: Opened,
    space: SpaceClient,
    may_write: bool,
    /// It takes further calls once the result has ended.
    transaction: Option<Transaction>,
    /// Repeated by every later call, so that a failed result never seems complete.
    failure: Option<Error>,
}

#[derive(Debug)]
pub(super) struct Opened {
    address: String,
    messages: Option<Streaming<v1::QueryResponse>>,
    _connection: (Channel, Option<OwnedSemaphorePermit>),
}

/// One attempt.
pub(super) async fn open(
    client: &Client,
    target: &Target,
    request: Request<v1::QueryRequest>,
) -> Result<Response<Opened>, Status> {
    let connection = client.inner.pool.for_stream(target);
    let streams = CypherStreamsClient::new(connection.0.clone());
    let mut streams = streams.max_decoding_message_size(MESSAGE_BYTES_MAX);
    let messages = Box::pin(streams.stream_query(request)).await?;
    Ok(Response::new(Opened {
        address: target.address.clone(),
        messages: Some(messages.into_inner()),
        _connection: connection,
    }))
}

impl SpaceClient {
    /// As [`Self::query`], for a result of any size. The deadline limits the node's work for each part, and not
    /// the whole stream.
    ///
    /// # Errors
    /// As [`Self::query`]. The call is repeated only until the first part has arrived.
    pub async fn query_stream(&self, query: impl Into<Query>) -> Result<QueryStream, Error> {
        let mut request = query.into().request;
        request.read_only |= !may_write(&request.text);
        request.space.clone_from(&self.name);
        request.token = self.session_for(request.token, request.consistency);
        let call = match request.read_only {
            true => Call::waiting("query", Route::Space(&self.name)),
            false => Call::once("query", Route::Bulk(&self.name)),
        };
        let client = &(self.client).with_deadline(self.client.settings.query_deadline);
        let opened = client.attempts(call, |target, limit, _| {
            let request = client.inner.envelope(request.clone(), limit);
            async move { Ok(open(client, &target, request).await?.into_inner()) }
        });
        let opened = Box::pin(opened).await;
        let opened = opened.map_err(|it| late_if_expired(final_if_unknown(it)))?;
        let mut stream = QueryStream::new(opened, self.clone(), None);
        stream.may_write = !request.read_only;
        Ok(stream)
    }
}

impl QueryStream {
    pub(super) fn new(
        opened: Opened,
        space: SpaceClient,
        transaction: Option<Transaction>,
    ) -> Self {
        Self {
            opened,
            space,
            may_write: false,
            transaction,
            failure: None,
        }
    }

    /// The next part; none at the end. There is at least one. The first has the columns, and the last has the changes and
    /// the plan.
    ///
    /// # Errors
    /// See [`Error`]. The parts before an error are not the whole result.
    pub async fn next(&mut self) -> Result<Option<v1::QueryResponse>, Error> {
        if let Some(failure) = &self.failure {
            return Err(failure.clone());
        }
        let next = self.receive().await.map_err(|mut error| {
            if !self.may_write {
                error.outcome = Outcome::NotApplied;
            }
            final_if_unknown(error)
        });
        match (&next, &self.transaction) {
            (Ok(Some(part)), None) => self.space.client.absorb(part.token.as_ref()),
            (Ok(None) | Err(_), Some(transaction)) => {
                transaction.end_stream(next.as_ref().err().cloned()).await;
                self.transaction = None;
            }
            _ => {}
        }
        if !matches!(next, Ok(Some(_))) {
            self.opened.messages = None;
            self.failure = next.as_ref().err().cloned();
        }
        next
    }

    async fn receive(&mut self) -> Result<Option<v1::QueryResponse>, Error> {
        let Some(messages) = &mut self.opened.messages else {
            return Ok(None);
        };
        let limit = self.space.client.settings.query_deadline;
        match machine::within(limit, messages.message()).await {
            Some(message) => message.map_err(|it| Error::from_status(&it, &self.opened.address)),
            None => Err(Error::timed_out("query", limit)),
        }
    }
}
