//! Explicit transactions. One lives on the node that began it, so its calls go there and are never repeated.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use engram_proto::v1;
use tokio::sync::Mutex;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::{Query, QueryStream, cypher, final_if_unknown, late_if_expired, stream};
use crate::call::{Call, Route};
use crate::error::{Error, ErrorKind, Outcome};
use crate::machine::{self, Deadline};
use crate::memories::SpaceClient;
use crate::pool::Target;

/// A serializable transaction. Clones share it, and its statements run one after another.
///
/// A statement that fails or is cancelled rolls it back. So does dropping the last clone, in the background. The node
/// ends a transaction after 60 s without a call, or after 10 minutes.
#[derive(Clone)]
#[must_use = "a transaction that is dropped is rolled back"]
#[non_exhaustive]
pub struct Transaction(Arc<Shared>);

struct Shared {
    home: Home,
    state: Mutex<State>,
}

/// Where a transaction lives.
#[derive(Clone)]
struct Home {
    space: SpaceClient,
    target: Target,
    id: String,
}

#[derive(Default)]
struct State {
    /// What any further statement or commit is answered with.
    ended_by: Option<Error>,
    /// Whether the node needs no rollback any more.
    is_released: bool,
}

impl fmt::Debug for Transaction {
    /// Without the id, which is a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transaction")
            .field("space", &self.0.home.space.name)
            .field("node", &self.0.home.target.address)
            .finish_non_exhaustive()
    }
}

impl SpaceClient {
    /// Begins a transaction on a space or a scope.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn begin(&self) -> Result<Transaction, Error> {
        // Routed as a write, to the primary. Repeating it at worst leaves an empty transaction to expire.
        let call = Call::write("begin", Route::Bulk(&self.name));
        let begun = self.client.attempts(call, |target, limit, _| {
            let space = self.name.clone();
            let request = (self.client.inner).envelope(v1::BeginRequest { space }, limit);
            async move {
                let answer = cypher(target.channel.clone()).begin(request).await?;
                Ok((target, answer.into_inner().transaction))
            }
        });
        let (target, id) = Box::pin(begun).await.map_err(not_applied)?;
        let space = self.clone();
        Ok(Transaction(Arc::new(Shared {
            home: Home { space, target, id },
            state: Mutex::default(),
        })))
    }

    /// Runs `work` in a transaction and commits it, or rolls it back if `work` fails.
    ///
    /// After a conflict, or the loss of the node before the commit, all of it runs again, for as long as one statement
    /// may take. So `work` should have no effect outside the transaction.
    ///
    /// # Errors
    /// That of `work` or of the commit. A commit of unknown outcome is not repeated.
    pub async fn transact<T, E, F>(&self, mut work: impl FnMut(Transaction) -> F) -> Result<T, E>
    where
        E: From<Error>,
        F: Future<Output = Result<T, E>>,
    {
        let deadline = Deadline::after(self.client.settings.query_deadline);
        let mut attempt = 0_u32;
        loop {
            let transaction = self.begin().await?;
            let error = match work(transaction.clone()).await {
                Ok(value) => match transaction.clone().commit().await {
                    Ok(_) => return Ok(value),
                    Err(error) => error.into(),
                },
                Err(error) => error,
            };
            let is_repeatable = transaction.is_repeatable().await;
            // The node ends it by itself if this fails.
            drop(transaction.rollback().await);
            let wait = self.client.inner.source.backoff(attempt);
            if !is_repeatable || wait >= deadline.remaining() {
                return Err(error);
            }
            attempt = attempt.saturating_add(1);
            machine::sleep(wait).await;
        }
    }
}

impl Transaction {
    /// Runs a statement, which sees the changes of those before it.
    ///
    /// # Errors
    /// See [`Error`]. The transaction has then ended without effect; `retryable` says whether to run all of it again.
    pub async fn query(&self, query: impl Into<Query>) -> Result<v1::QueryResponse, Error> {
        let home = &self.0.home;
        let mut request = query.into().request;
        request.space.clone_from(&home.space.name);
        request.transaction.clone_from(&home.id);
        let mut state = self.0.state.lock().await;
        // Stays if this future is dropped: the statement may or may not have run.
        state.end(ended("one of its statements was cancelled"))?;
        let limit = home.space.client.settings.query_deadline;
        let send = |channel, request| async move { cypher(channel).query(request).await };
        let answer = home.call("query", request, limit, send).await;
        let answer = answer.map_err(not_applied);
        state.ended_by = answer.as_ref().err().cloned();
        answer
    }

    /// As [`Self::query`], for a result of any size. Read it to its end before the next call: until then, and after it is
    /// dropped early, the transaction can only be rolled back.
    ///
    /// # Errors
    /// As [`Self::query`].
    pub async fn query_stream(&self, query: impl Into<Query>) -> Result<QueryStream, Error> {
        let home = &self.0.home;
        let mut request = query.into().request;
        request.space.clone_from(&home.space.name);
        request.transaction.clone_from(&home.id);
        let mut state = self.0.state.lock().await;
        state.end(ended("the result of a statement was not read to its end"))?;
        let (client, limit) = (
            &home.space.client,
            home.space.client.settings.query_deadline,
        );
        let send = |_, request| stream::open(client, &home.target, request);
        match home.call("query", request, limit, send).await {
            Ok(opened) => Ok(QueryStream::new(
                opened,
                home.space.clone(),
                Some(self.clone()),
            )),
            Err(error) => Err(state.ended_by.insert(not_applied(error)).clone()),
        }
    }

    /// After the last part of a result, or its error.
    pub(super) async fn end_stream(&self, error: Option<Error>) {
        let mut state = self.0.state.lock().await;
        if !state.is_released {
            state.ended_by = error;
        }
    }

    /// Applies all changes, or none.
    ///
    /// # Errors
    /// `TRANSACTION_CONFLICT` if what it read has changed since, or the error of a statement that failed. The outcome
    /// is unknown if the answer was lost.
    pub async fn commit(self) -> Result<v1::CommitResponse, Error> {
        let home = &self.0.home;
        let mut state = self.0.state.lock().await;
        state.end(ended("it has been committed, or its commit was cancelled"))?;
        let limit = home.space.client.settings.query_deadline;
        let send = |channel, request| async move { cypher(channel).commit(request).await };
        match home.call("commit", home.request(), limit, send).await {
            Ok(answer) => {
                state.is_released = true;
                home.space.client.absorb(answer.token.as_ref());
                Ok(answer)
            }
            Err(error) => Err(state.ended_by.insert(final_if_unknown(error)).clone()),
        }
    }

    /// Discards all changes. A transaction that has ended already is no error.
    ///
    /// # Errors
    /// When the node cannot be told. It then discards the transaction by itself.
    pub async fn rollback(self) -> Result<(), Error> {
        let mut state = self.0.state.lock().await;
        (state.ended_by).get_or_insert_with(|| ended("it has been rolled back"));
        match std::mem::replace(&mut state.is_released, true) {
            true => Ok(()),
            false => self.0.home.release().await,
        }
    }

    async fn is_repeatable(&self) -> bool {
        let state = self.0.state.lock().await;
        state.ended_by.as_ref().is_some_and(|error| error.retryable)
    }
}

impl State {
    /// Fails if it has ended already.
    fn end(&mut self, reason: Error) -> Result<(), Error> {
        if let Some(error) = &self.ended_by {
            return Err(error.clone());
        }
        self.ended_by = Some(reason);
        Ok(())
    }
}

impl Home {
    fn request(&self) -> v1::TransactionRequest {
        v1::TransactionRequest {
            space: self.space.name.clone(),
            transaction: self.id.clone(),
        }
    }

    /// One attempt at the transaction's node.
    async fn call<Q, R, F>(
        &self,
        what: &str,
        message: Q,
        limit: Duration,
        send: impl FnOnce(Channel, Request<Q>) -> F,
    ) -> Result<R, Error>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let (client, target) = (&self.space.client, &self.target);
        let request = client.inner.envelope(message, limit);
        let sent = Box::pin(send(target.channel.clone(), request));
        let error = match machine::within(limit, sent).await {
            Some(Ok(answer)) => return Ok(answer.into_inner()),
            Some(Err(status)) => Error::from_status(&status, &target.address),
            None => Error::timed_out(&format!("{what} at {}", target.address), limit),
        };
        client.note_failure(Route::Bulk(&self.space.name), target, &error);
        Err(late_if_expired(error))
    }

    async fn release(&self) -> Result<(), Error> {
        let settings = self.space.client.settings;
        let limit = settings.attempt.min(settings.deadline);
        let send = |channel, request| async move { cypher(channel).rollback(request).await };
        let answer = self.call("rollback", self.request(), limit, send).await;
        answer.map(drop).map_err(not_applied)
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if !self.state.get_mut().is_released && tokio::runtime::Handle::try_current().is_ok() {
            let home = self.home.clone();
            machine::spawn(async move { drop(home.release().await) });
        }
    }
}

/// Only a commit changes anything.
fn not_applied(mut error: Error) -> Error {
    error.outcome = Outcome::NotApplied;
    error
}

fn ended(reason: &str) -> Error {
    let message = format!("the transaction has ended: {reason}");
    Error::new(ErrorKind::Conflict, "TRANSACTION_ENDED", message).with_hint("a new transaction")
}
