//! What a statement on a blocking thread has of its call: the deadline, the caller, and a way to wait for tasks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use engram_cluster::routing::Deadline;
use engram_cluster::seams::Seams;
use engram_cypher::{COMMIT_TOO_LARGE, Error, ErrorKind};
use futures::channel::oneshot;
use parking_lot::Mutex;

use super::QueryRoom;
use super::turns::Overwritten;
use crate::api::base::access::Principal;
use crate::api::base::failure::{Failure, QueryFailure};
use crate::api::base::input::Requester;
use crate::api::base::token::Freshness;

/// Cheap to clone.
#[derive(Clone)]
pub struct Link(Arc<Call>);

pub struct Call {
    pub services: QueryRoom,
    /// As the request names it.
    pub space: String,
    pub freshness: Freshness,
    pub caller: Principal,
    pub deadline: Deadline,
    is_cancelled: AtomicBool,
    has_committed: AtomicBool,
    is_first_attempt: AtomicBool,
    awaits_all_parts: AtomicBool,
    age: AtomicU64,
    requester: Mutex<Option<Requester>>,
    /// By the statement that ran last, even if it then met a conflict.
    pub overwritten: Mutex<Overwritten>,
    /// The executor carries only its own errors, so the cause of one waits here.
    failure: Mutex<Option<Failure>>,
}

impl std::ops::Deref for Link {
    type Target = Call;

    fn deref(&self) -> &Call {
        &self.0
    }
}

/// Ends the statement when its call is dropped.
pub struct Cancel(Link);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl Link {
    pub fn new(
        services: &QueryRoom,
        (space, freshness): (&str, &Freshness),
        caller: &Principal,
        deadline: Deadline,
    ) -> (Self, Cancel) {
        let link = Self(Arc::new(Call {
            services: services.clone(),
            space: space.to_owned(),
            freshness: freshness.clone(),
            caller: caller.clone(),
            deadline,
            is_cancelled: AtomicBool::new(false),
            has_committed: AtomicBool::new(false),
            is_first_attempt: AtomicBool::new(false),
            awaits_all_parts: AtomicBool::new(false),
            age: AtomicU64::new(services.router().seams().clock.wall_millis()),
            requester: Mutex::default(),
            overwritten: Mutex::default(),
            failure: Mutex::default(),
        }));
        (link.clone(), Cancel(link))
    }

    pub fn seams(&self) -> &Seams {
        self.services.router().seams()
    }

    /// Whether a batch of `CALL { .. } IN TRANSACTIONS` was committed.
    pub fn has_committed(&self) -> bool {
        self.has_committed.load(Ordering::Relaxed)
    }

    pub fn note_committed_batch(&self) {
        self.has_committed.store(true, Ordering::Relaxed);
        (self.age).store(self.seams().clock.wall_millis(), Ordering::Relaxed);
    }

    /// Makes a commit wait until all its parts are applied, because the statement goes on to read them.
    pub fn await_all_parts(&self) {
        self.awaits_all_parts.store(true, Ordering::Relaxed);
    }

    pub fn awaits_all_parts(&self) -> bool {
        self.awaits_all_parts.load(Ordering::Relaxed)
    }

    /// Whether its failure says that changes may have been applied. No other failure may replace that one.
    pub fn has_failed_in_commit(&self) -> bool {
        matches!(
            *self.failure.lock(),
            Some(Failure::Query(
                QueryFailure::CommitUnknown(_) | QueryFailure::PartlyCommitted { .. }
            ))
        )
    }

    /// When the first attempt of the present commit began, in milliseconds. It only decides who yields to whom.
    pub fn age(&self) -> u64 {
        self.age.load(Ordering::Relaxed)
    }

    /// Chooses the request id of the next commit, so that a hold can let it pass.
    pub fn set_requester(&self, requester: Option<Requester>) {
        *self.requester.lock() = requester;
    }

    /// A request id that no attempt has used.
    pub fn next_requester(&self) -> Result<Requester, Failure> {
        let chosen = self.requester.lock().take();
        chosen.map_or_else(|| self.services.requester(None), Ok)
    }

    /// Whether the node would repeat the statement after a conflict, and has not had to.
    pub fn is_first_attempt(&self) -> bool {
        self.is_first_attempt.load(Ordering::Relaxed)
    }

    pub fn set_first_attempt(&self, is_first: bool) {
        self.is_first_attempt.store(is_first, Ordering::Relaxed);
    }

    pub fn check_interrupt(&self) -> Result<(), Error> {
        match self.is_cancelled.load(Ordering::Relaxed) || self.deadline.has_passed(self.seams()) {
            true => Err(self.fail(QueryFailure::Timeout)),
            false => Ok(()),
        }
    }

    /// The error that ends the statement with this failure.
    pub fn fail(&self, failure: impl Into<Failure>) -> Error {
        let failure = failure.into();
        let (kind, code) = match failure {
            Failure::Query(QueryFailure::Timeout) => (ErrorKind::Interrupted, "Failure"),
            Failure::Query(QueryFailure::TooLarge { .. }) => (ErrorKind::Store, COMMIT_TOO_LARGE),
            _ => (ErrorKind::Store, "Failure"),
        };
        let error = Error::new(kind, code, failure.to_string());
        *self.failure.lock() = Some(failure);
        error
    }

    /// The reverse of [`Self::fail`].
    pub fn cause_of(&self, error: Error) -> Failure {
        let is_own = matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::Store);
        let kept = self.failure.lock().take().filter(|_| is_own);
        kept.unwrap_or_else(|| error.into())
    }

    /// Runs a statement's work on a blocking thread, once it has a place.
    pub async fn off_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let (seams, places) = (self.seams(), &self.services.queries.places);
        let key = self.caller.key().map(|it| it.name.as_str());
        let place = seams.timeout(self.deadline.left(seams), places.take(key));
        let place = place.await.map_err(|_| QueryFailure::Timeout)?;
        let done = seams.blocking(move || {
            let _place = place;
            work()
        });
        done.await.map_err(|error| self.cause_of(error))
    }

    /// Blocks until a task has done the work. The work must end by the deadline.
    pub fn wait<T, F>(&self, work: impl FnOnce(Self) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.check_interrupt()?;
        let ((done, result), work) = (oneshot::channel(), work(self.clone()));
        (self.seams()).spawn("query-step", async move { drop(done.send(work.await)) });
        match self.seams().wait(result) {
            Ok(result) => result.map_err(|failure| self.fail(failure)),
            Err(_) => Err(self.fail(QueryFailure::Timeout)),
        }
    }
}
