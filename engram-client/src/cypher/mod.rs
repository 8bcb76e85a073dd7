//! Cypher statements and transactions (docs/guides/cypher.md).
//!
//! A statement has no request id, so one that may write is never repeated after an attempt of unknown outcome.

mod stream;
mod transaction;
mod values;

use engram_proto::v1;
use engram_proto::v1::cypher_client::CypherClient;
use engram_types::transaction::DUPLICATES_STATEMENT;
use tonic::transport::Channel;

pub use self::stream::QueryStream;
pub use self::transaction::Transaction;
pub use self::values::{Tagged, plain_json};
use crate::MESSAGE_BYTES_MAX;
use crate::call::{Call, Route, send, send_read};
use crate::error::{Error, ErrorKind, Outcome};
use crate::memories::SpaceClient;

/// A statement that can write has one of these words.
const WRITING_WORDS: [&str; 8] = [
    "CREATE", "MERGE", "SET", "DELETE", "REMOVE", "DROP", "FOREACH", "CALL",
];

fn cypher(channel: Channel) -> CypherClient<Channel> {
    CypherClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// A Cypher statement with its parameters and options. A text converts into one.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
#[non_exhaustive]
pub struct Query {
    request: v1::QueryRequest,
}

impl Query {
    pub fn new(text: impl Into<String>) -> Self {
        let request = v1::QueryRequest {
            text: text.into(),
            ..Default::default()
        };
        Self { request }
    }

    /// Sets `$name`. A value that JSON lacks is written with its tag, such as `{"$date": "2026-05-01"}`.
    pub fn parameter(self, name: impl Into<String>, value: impl Into<serde_json::Value>) -> Self {
        self.parameters([(name.into(), value.into())])
    }

    /// Sets several parameters, to JSON values or to values of an earlier result.
    pub fn parameters<V: Into<v1::Value>>(
        mut self,
        parameters: impl IntoIterator<Item = (String, V)>,
    ) -> Self {
        let parameters = parameters.into_iter();
        (self.request.parameters).extend(parameters.map(|(name, value)| (name, value.into())));
        self
    }

    /// Makes the node refuse the statement if it can write. It is then retried like any read.
    pub fn read_only(mut self) -> Self {
        self.request.read_only = true;
        self
    }

    /// Which replicas may answer a statement that only reads, outside a transaction. Default: linearizable.
    pub fn consistency(mut self, consistency: v1::Consistency) -> Self {
        self.request.consistency = consistency.into();
        self
    }

    /// The token for session consistency, instead of the client's own.
    pub fn token(mut self, token: v1::SessionToken) -> Self {
        self.request.token = Some(token);
        self
    }
}

impl From<&str> for Query {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

impl From<String> for Query {
    fn from(text: String) -> Self {
        Self::new(text)
    }
}

impl SpaceClient {
    /// Runs one statement as a transaction of its own. It may take 60 s, unless a deadline was set for the client.
    /// For a result of more than 16 MiB, use [`Self::query_stream`].
    ///
    /// # Errors
    /// See [`Error`]. After [`Outcome::Unknown`], running the statement again may apply it twice.
    ///
    /// # Cancel safety
    /// Dropping the future cancels the statement, unless it is already committing.
    pub async fn query(&self, query: impl Into<Query>) -> Result<v1::QueryResponse, Error> {
        let request = query.into().request;
        let client = (self.client).with_deadline(self.client.settings.query_deadline);
        let space = Self::new(client, self.name.clone());
        let answer = match request.read_only || !may_write(&request.text) {
            true => Box::pin(space.read_statement(request)).await,
            false => Box::pin(space.write_statement(request)).await,
        };
        answer.map_err(late_if_expired)
    }

    /// Describes the pairs that break a unique constraint, up to 100 in a partition. A sync or a restore can leave
    /// such pairs.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn duplicates(&self) -> Result<Vec<String>, Error> {
        let asked = self.query(Query::new(DUPLICATES_STATEMENT).read_only());
        let rows = Box::pin(asked).await?.rows;
        let values = rows.iter().flat_map(|row| &row.values).map(plain_json);
        Ok(Vec::from_iter(
            values.filter_map(|it| it.as_str().map(str::to_owned)),
        ))
    }

    async fn read_statement(
        &self,
        mut request: v1::QueryRequest,
    ) -> Result<v1::QueryResponse, Error> {
        request.read_only = true;
        let call = Call::waiting("query", Route::Space(&self.name));
        send_read!(self, request, call, cypher.query)
    }

    async fn write_statement(
        &self,
        mut request: v1::QueryRequest,
    ) -> Result<v1::QueryResponse, Error> {
        request.space.clone_from(&self.name);
        request.token = self.session_for(request.token, request.consistency);
        let call = Call::once("query", Route::Bulk(&self.name));
        let sent = send!(self.client, request, call, cypher.query);
        let answer = sent.await.map_err(final_if_unknown)?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }
}

/// Keeps callers that look only at `retryable` from applying a write twice.
fn final_if_unknown(mut error: Error) -> Error {
    error.retryable &= error.outcome == Outcome::NotApplied;
    error
}

/// A busy node may report a statement's deadline too late, and the transport reports its own as a broken connection.
fn late_if_expired(mut error: Error) -> Error {
    if error.kind == ErrorKind::Unavailable && error.message.contains("Timeout expired") {
        (error.kind, error.code) = (ErrorKind::DeadlineExceeded, "DEADLINE_EXCEEDED".into());
        error.message = "the statement gave no answer before its deadline".into();
        error.hint = "see its plan with EXPLAIN, or give it a longer deadline".into();
    }
    error
}

/// A word inside a string or a comment counts too, which only costs the retries.
fn may_write(text: &str) -> bool {
    let mut words = text.split(|it: char| !it.is_ascii_alphabetic() && it != '_');
    words.any(|word| WRITING_WORDS.iter().any(|it| it.eq_ignore_ascii_case(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_expired_deadline_of_the_transport_counts_as_late() {
        let of = |status| late_if_expired(Error::from_status(&status, "node"));
        let late = of(tonic::Status::from_error(tonic::TimeoutExpired(()).into()));
        assert_eq!(late.kind, ErrorKind::DeadlineExceeded);
        assert_eq!(late.outcome, Outcome::Unknown);
        let broken = of(tonic::Status::unavailable("connection reset"));
        assert_eq!(broken.kind, ErrorKind::Unavailable);
    }

    #[test]
    fn only_whole_words_make_a_statement_a_write() {
        for text in [
            "create(n)",
            "MATCH (n)Set n.a = 1",
            "MATCH (n)\nDETACH\tDELETE n",
            "CALL{RETURN 1 AS a} RETURN a",
        ] {
            assert!(may_write(text), "{text}");
        }
        for text in ["", "MATCH (n) RETURN n.created, n.set_by, n.offset"] {
            assert!(!may_write(text), "{text}");
        }
    }
}
