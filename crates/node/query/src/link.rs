//! What a statement on a blocking thread has of its call: the deadline, the caller, and a way to wait for tasks.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_api::base::Base;
use engram_api::base::access::{Principal, Tenant};
use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::input::Requester;
use engram_api::base::token::Freshness;
use engram_cluster::routing::Deadline;
use engram_cluster::seams::Seams;
use engram_cypher::{Error, ErrorKind, WRITE_REFUSED};
use futures::FutureExt as _;
use futures::channel::oneshot;
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;

use super::activity::{Phase, Work};
use super::memory::Account;
use super::places::Place;
use super::processors::Shift;
use super::turns::Overwritten;
use super::{Queries, QueryRoom};

/// Cheap to clone.
#[derive(Clone)]
pub struct Link {
    pub call: Arc<Call>,
}

pub struct WeakLink(Weak<Call>);

impl WeakLink {
    pub fn upgrade(&self) -> Option<Link> {
        self.0.upgrade().map(|call| Link { call })
    }
}

/// Whom a call works for.
pub enum Owner<'a> {
    /// A client of this node.
    Work(&'a Arc<Work>),
    /// A statement on another node.
    Remote(Tenant),
}

pub struct Call {
    pub services: QueryRoom,
    /// As the request names it.
    pub space: String,
    pub freshness: Freshness,
    pub caller: Principal,
    pub tenant: Tenant,
    /// `None` for the statement of another node.
    pub work: Option<Arc<Work>>,
    pub account: Arc<Account>,
    /// While it runs again after it has given way for lack of memory.
    pub rerun_turn: Mutex<Option<OwnedSemaphorePermit>>,
    may_run_again: AtomicBool,
    timing: Mutex<Timing>,
    is_streaming: AtomicBool,
    cancelled: CancellationToken,
    needs_cut: AtomicBool,
    awaits_columns: AtomicBool,
    /// While the statement works on its thread.
    place: Mutex<Place>,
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

struct Timing {
    /// That of the call, or of the present batch. Once rows have left the node, it is the end of their stream.
    deadline: Deadline,
    /// The same, but in a stream it is when the next part must be ready.
    work_ends: Deadline,
    /// The time that each batch gets, and when the client stops waiting.
    renewal: Option<(Duration, Deadline)>,
}

/// Frees the statement's place, also after a panic.
struct Leave(Link);

impl Drop for Leave {
    fn drop(&mut self) {
        self.0.leave_place();
    }
}

/// Ends the statement when its call is dropped.
pub struct Cancel(Link);

impl Drop for Cancel {
    fn drop(&mut self) {
        self.0.call.cancelled.cancel();
        self.0.forbid_running_again();
    }
}

impl Link {
    pub fn new(
        services: &QueryRoom,
        (space, freshness): (&str, &Freshness),
        (caller, owner): (&Principal, Owner<'_>),
        deadline: Deadline,
    ) -> (Self, Cancel) {
        let (tenant, work) = match owner {
            Owner::Work(work) => (caller.tenant(), Some(Arc::clone(work))),
            Owner::Remote(tenant) => (tenant, None),
        };
        let call = Arc::new(Call {
            services: services.clone(),
            space: space.to_owned(),
            freshness: freshness.clone(),
            caller: caller.clone(),
            tenant,
            account: services.queries.memory.account(tenant),
            rerun_turn: Mutex::default(),
            may_run_again: AtomicBool::new(true),
            timing: Mutex::new(Timing {
                deadline,
                work_ends: deadline,
                renewal: None,
            }),
            is_streaming: AtomicBool::new(false),
            cancelled: (work.as_ref())
                .map_or_else(CancellationToken::new, |it| it.ended.child_token()),
            work,
            needs_cut: AtomicBool::new(false),
            awaits_columns: AtomicBool::new(false),
            place: Mutex::default(),
            has_committed: AtomicBool::new(false),
            is_first_attempt: AtomicBool::new(false),
            awaits_all_parts: AtomicBool::new(false),
            age: AtomicU64::new(services.base.seams().clock.wall_millis()),
            requester: Mutex::default(),
            overwritten: Mutex::default(),
            failure: Mutex::default(),
        });
        let link = Self { call };
        (link.clone(), Cancel(link))
    }

    /// For an attempt of the same statement that may take less time.
    pub fn until(&self, deadline: Deadline) -> (Self, Cancel) {
        let owner = (self.call.work.as_ref()).map_or(Owner::Remote(self.call.tenant), Owner::Work);
        let named = (self.call.space.as_str(), &self.call.freshness);
        Self::new(
            &self.call.services,
            named,
            (&self.call.caller, owner),
            deadline,
        )
    }

    pub fn downgrade(&self) -> WeakLink {
        WeakLink(Arc::downgrade(&self.call))
    }

    /// Whether the node may still run the statement from its beginning, when it lacks memory.
    pub(crate) fn may_run_again(&self) -> bool {
        self.call.may_run_again.load(Ordering::Relaxed)
    }

    pub(crate) fn forbid_running_again(&self) {
        self.call.may_run_again.store(false, Ordering::Relaxed);
        self.call.rerun_turn.lock().take();
    }

    pub fn base(&self) -> &Base {
        &self.call.services.base
    }

    pub(crate) fn queries(&self) -> &Queries {
        &self.call.services.queries
    }

    pub fn seams(&self) -> &Seams {
        self.base().seams()
    }

    /// Whether a batch of `CALL { .. } IN TRANSACTIONS` was committed.
    pub(crate) fn has_committed(&self) -> bool {
        self.call.has_committed.load(Ordering::Relaxed)
    }

    pub fn deadline(&self) -> Deadline {
        self.call.timing.lock().deadline
    }

    /// Gives each batch after the first as much time as is left now, but none past `client_waits`.
    pub(crate) fn renew_with_batches(&self, client_waits: Deadline) {
        let timing = &mut *self.call.timing.lock();
        timing.renewal = Some((timing.deadline.left(self.seams()), client_waits));
    }

    pub(crate) fn begin_next_batch(&self) {
        let timing = &mut *self.call.timing.lock();
        if let Some((time, client_waits)) = timing.renewal.filter(|_| !self.is_streaming()) {
            let renewed = Deadline::after(self.seams(), time).min(client_waits);
            timing.deadline = timing.deadline.max(renewed);
            timing.work_ends = timing.deadline;
        }
    }

    pub(crate) fn note_committed_batch(&self) {
        self.call.has_committed.store(true, Ordering::Relaxed);
        self.forbid_running_again();
        self.call.work.iter().for_each(|it| it.resume());
        (self.call.age).store(self.seams().clock.wall_millis(), Ordering::Relaxed);
    }

    /// Makes a commit wait until all its parts are applied, because the statement goes on to read them.
    pub(crate) fn await_all_parts(&self) {
        self.call.awaits_all_parts.store(true, Ordering::Relaxed);
    }

    pub(crate) fn awaits_all_parts(&self) -> bool {
        self.call.awaits_all_parts.load(Ordering::Relaxed)
    }

    /// Whether its failure says that changes may have been applied. No other failure may replace that one.
    pub(crate) fn has_failed_in_commit(&self) -> bool {
        matches!(
            *self.call.failure.lock(),
            Some(Failure::Query(
                QueryFailure::CommitUnknown(_) | QueryFailure::PartlyCommitted { .. }
            ))
        )
    }

    /// When the first attempt of the present commit began, in milliseconds. It only decides who yields to whom.
    pub fn age(&self) -> u64 {
        self.call.age.load(Ordering::Relaxed)
    }

    /// Chooses the request id of the next commit, so that a hold can let it pass.
    pub(crate) fn set_requester(&self, requester: Option<Requester>) {
        *self.call.requester.lock() = requester;
    }

    /// A request id that no attempt has used.
    pub(crate) fn next_requester(&self) -> Result<Requester, Failure> {
        let chosen = self.call.requester.lock().take();
        chosen.map_or_else(|| self.base().requester(None), Ok)
    }

    /// Whether the node would repeat the statement after a conflict, and has not had to.
    pub(crate) fn is_first_attempt(&self) -> bool {
        self.call.is_first_attempt.load(Ordering::Relaxed)
    }

    pub(crate) fn set_first_attempt(&self, is_first: bool) {
        self.call
            .is_first_attempt
            .store(is_first, Ordering::Relaxed);
    }

    /// Makes the next attempt read a cut.
    pub(crate) fn ask_for_cut(&self) {
        self.call.needs_cut.store(true, Ordering::Relaxed);
    }

    pub fn needs_cut(&self) -> bool {
        self.call.needs_cut.load(Ordering::Relaxed)
    }

    pub(crate) fn set_awaits_columns(&self, awaits: bool) {
        self.call.awaits_columns.store(awaits, Ordering::Relaxed);
    }

    /// Whether the statement starts again if it fails because another node is still building columns.
    pub(crate) fn awaits_columns(&self) -> bool {
        self.call.awaits_columns.load(Ordering::Relaxed) && !self.is_streaming()
    }

    /// Whether rows have left the node, so that the statement cannot be repeated.
    pub fn is_streaming(&self) -> bool {
        self.call.is_streaming.load(Ordering::Relaxed)
    }

    pub(crate) fn begin_stream(&self, ends: Deadline) {
        self.forbid_running_again();
        if !self.call.is_streaming.swap(true, Ordering::Relaxed) {
            self.call.timing.lock().deadline = ends;
        }
    }

    /// The time for which the statement may still work.
    pub(crate) fn work_left(&self) -> Duration {
        let ends = self.call.timing.lock().work_ends;
        ends.left(self.seams())
    }

    /// Has no effect before the stream has begun.
    pub(crate) fn set_work_left(&self, left: Duration) {
        if self.is_streaming() {
            self.call.timing.lock().work_ends = Deadline::after(self.seams(), left);
        }
    }

    pub fn check_interrupt(&self) -> Result<(), Error> {
        match self.call.cancelled.is_cancelled() || self.work_left().is_zero() {
            true => Err(self.interrupt()),
            false => Ok(()),
        }
    }

    /// Fails if the statement was terminated, or its key was revoked.
    fn check_work(&self) -> Result<(), Failure> {
        self.call.work.as_ref().map_or(Ok(()), |it| it.check())
    }

    /// The error of a statement that is out of time, or was ended.
    fn interrupt(&self) -> Error {
        let cause = self.check_work().err();
        let cause = cause.unwrap_or_else(|| QueryFailure::Timeout.into());
        let error = Error::new(ErrorKind::Interrupted, "Failure", cause.to_string());
        *self.call.failure.lock() = Some(cause);
        error
    }

    /// Waits for a future. `None` if the statement's time ends first.
    pub(crate) async fn while_running<T>(
        &self,
        wait: impl Future<Output = T>,
    ) -> Result<Option<T>, Failure> {
        let wait = self.call.cancelled.run_until_cancelled(wait);
        let waited = self.seams().timeout(self.work_left(), wait).await;
        self.check_work().map(|()| waited.ok().flatten())
    }

    /// The error that ends the statement with this failure.
    pub fn fail(&self, failure: impl Into<Failure>) -> Error {
        let failure = failure.into();
        let (kind, code) = match failure {
            Failure::Query(QueryFailure::Timeout) => (ErrorKind::Interrupted, "Failure"),
            Failure::Query(QueryFailure::TooLarge { .. })
            | Failure::Input(_)
            | Failure::Rejected(_) => (ErrorKind::Store, WRITE_REFUSED),
            _ => (ErrorKind::Store, "Failure"),
        };
        let error = Error::new(kind, code, failure.to_string());
        *self.call.failure.lock() = Some(failure);
        error
    }

    /// The reverse of [`Self::fail`].
    pub(crate) fn cause_of(&self, error: Error) -> Failure {
        let is_own = matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::Store);
        let kept = self.call.failure.lock().take().filter(|_| is_own);
        kept.unwrap_or_else(|| error.into())
    }

    /// Runs a statement's work on a blocking thread, once it has a place.
    pub(crate) async fn off_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        self.take_place().await?;
        let leave = Leave(self.clone());
        let done = self.seams().blocking(move || {
            let _shift = Shift(leave.0.clone());
            let _leave = leave;
            work()
        });
        done.await.map_err(|error| self.cause_of(error))
    }

    pub async fn take_place(&self) -> Result<(), Failure> {
        let key = self.call.caller.key().map(|it| it.name.as_str());
        let mut waiting = std::pin::pin!(self.queries().places.take(key));
        let place = match waiting.as_mut().now_or_never() {
            Some(place) => place,
            None => {
                let _phase = self.enter(Phase::Queued);
                let place = self.while_running(waiting).await?;
                place.ok_or(QueryFailure::Timeout)?
            }
        };
        *self.call.place.lock() = place;
        Ok(())
    }

    pub(crate) fn leave_place(&self) {
        *self.call.place.lock() = Place::default();
    }

    /// Blocks until a task has done the work, which must end by the deadline. A cancellation drops the work.
    pub fn wait<T, F>(&self, work: impl FnOnce(Self) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.start(work)?()
    }

    /// As [`Self::wait`], but only the returned function blocks.
    pub fn start<T, F>(
        &self,
        work: impl FnOnce(Self) -> F,
    ) -> Result<Box<dyn FnOnce() -> Result<T, Error> + '_>, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.start_step(work, true)
    }

    /// As [`Self::wait`], but a cancellation lets the work finish.
    pub(crate) fn wait_for_commit<T, F>(&self, work: impl FnOnce(Self) -> F) -> Result<T, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.start_step(work, false)?()
    }

    fn start_step<T, F>(
        &self,
        work: impl FnOnce(Self) -> F,
        may_give_up: bool,
    ) -> Result<Box<dyn FnOnce() -> Result<T, Error> + '_>, Error>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        self.check_interrupt()?;
        let ((done, result), link) = (oneshot::channel(), self.clone());
        let work = Box::pin(work(self.clone()));
        (self.seams()).spawn("query-step", async move {
            tokio::select! {
                biased;
                result = work => drop(done.send(result)),
                () = link.given_up(), if may_give_up => {}
            }
        });
        Ok(Box::new(move || {
            self.leave_processor();
            match self.seams().wait(result) {
                Ok(result) => result.map_err(|failure| self.fail(failure)),
                Err(_) => Err(self.interrupt()),
            }
        }))
    }

    /// Returns when the work that the statement waits for is to be dropped, which also ends it on other nodes.
    async fn given_up(&self) {
        if self.is_streaming() {
            let cancelled = self.call.cancelled.cancelled();
            let _ = self.seams().timeout(self.work_left(), cancelled).await;
        } else {
            self.call.cancelled.cancelled().await;
        }
    }
}
