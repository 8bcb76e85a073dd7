//! The threads that run models and tokenizers, below the priority of the rest of the process.
//!
//! A call keeps only a few jobs in the queue at a time, so calls take turns and a small one does not
//! wait for a large one. One more thread takes only urgent jobs, so a query never waits for a batch.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::sync::Arc;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::{Condvar, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::error::{Error, ErrorKind, catch_panic};

/// Calls of one priority that one embedder has in progress.
pub const EMBED_CALLS_MAX: usize = 256;
/// Text whose tokenizing is shorter than a batch of the model, so that it may go first.
const URGENT_BYTES: usize = 64 << 10;
/// Texts that one job tokenizes.
const TEXTS_PER_JOB: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    Urgent,
    Bulk,
}

impl Priority {
    /// For a job that tokenizes so much text.
    pub fn of_bytes(bytes: usize) -> Self {
        match bytes <= URGENT_BYTES {
            true => Self::Urgent,
            false => Self::Bulk,
        }
    }
}

/// Lets a long job see whether its result is still wanted.
pub struct Caller<'a>(pub &'a dyn Fn() -> bool);

impl Caller<'_> {
    pub(crate) fn check_waiting(&self) -> Result<(), Error> {
        match self.0() {
            true => Ok(()),
            false => Err(Error::new(ErrorKind::Deadline, "the call was cancelled")),
        }
    }
}

type Job = Box<dyn FnOnce() + Send>;

#[derive(Default)]
struct State {
    urgent: VecDeque<Job>,
    bulk: VecDeque<Job>,
    started: usize,
    is_closed: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    any_job: Condvar,
    urgent_job: Condvar,
}

/// Its threads start with the first job, and end when it is dropped.
pub struct Pool {
    shared: Arc<Shared>,
    threads: usize,
}

impl Pool {
    pub fn new(threads: NonZeroUsize) -> Self {
        Self {
            shared: Arc::default(),
            threads: threads.get(),
        }
    }

    fn push(&self, priority: Priority, job: Job) -> Result<(), Error> {
        let mut state = self.shared.state.lock();
        while state.started <= self.threads {
            let (shared, takes_bulk) = (Arc::clone(&self.shared), state.started > 0);
            let thread = std::thread::Builder::new().name("embed".to_owned());
            let started = thread.spawn(move || shared.work(takes_bulk));
            started.map_err(|error| {
                Error::unavailable(format!(
                    "cannot start a thread for embedding: {error}; lower --embed-threads"
                ))
            })?;
            state.started += 1;
        }
        match priority {
            Priority::Urgent => {
                state.urgent.push_back(job);
                if self.shared.urgent_job.notify_one() {
                    return Ok(());
                }
            }
            Priority::Bulk => state.bulk.push_back(job),
        }
        self.shared.any_job.notify_one();
        Ok(())
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.shared.state.lock().is_closed = true;
        self.shared.any_job.notify_all();
        self.shared.urgent_job.notify_all();
    }
}

impl Shared {
    fn work(&self, takes_bulk: bool) {
        lower_priority();
        while let Some(job) = self.next_job(takes_bulk) {
            job();
        }
    }

    fn next_job(&self, takes_bulk: bool) -> Option<Job> {
        let mut state = self.state.lock();
        while !state.is_closed {
            if let Some(job) = state.urgent.pop_front() {
                return Some(job);
            }
            if !takes_bulk {
                self.urgent_job.wait(&mut state);
            } else if let Some(job) = state.bulk.pop_front() {
                return Some(job);
            } else {
                self.any_job.wait(&mut state);
            }
        }
        None
    }
}

/// Leaves this thread, and those it starts, a quarter of a core that another thread wants.
fn lower_priority() {
    if let Err(error) = engram_platform::process::lower_thread_priority(5) {
        tracing::debug!(%error, "embedding runs at the usual priority");
    }
}

/// Bounds the calls of one embedder, so that a stalled provider does not block the others.
#[derive(Clone)]
pub struct Queue {
    pool: Arc<Pool>,
    urgent: Arc<Semaphore>,
    bulk: Arc<Semaphore>,
}

impl Queue {
    pub fn new(pool: &Arc<Pool>) -> Self {
        Self {
            pool: Arc::clone(pool),
            urgent: Arc::new(Semaphore::new(EMBED_CALLS_MAX)),
            bulk: Arc::new(Semaphore::new(EMBED_CALLS_MAX)),
        }
    }

    pub fn admit(&self, priority: Priority) -> Result<Call, Error> {
        let places = match priority {
            Priority::Urgent => &self.urgent,
            Priority::Bulk => &self.bulk,
        };
        let place = Arc::clone(places).try_acquire_owned().map_err(|_| {
            let message = format!(
                "{EMBED_CALLS_MAX} calls are already waiting for the embedder; \
                 retry later, or send fewer at once"
            );
            Error::new(ErrorKind::Busy, message)
        })?;
        Ok(Call {
            pool: Arc::clone(&self.pool),
            priority,
            place: Arc::new(place),
        })
    }
}

/// An admitted call.
#[derive(Clone)]
pub struct Call {
    pool: Arc<Pool>,
    priority: Priority,
    /// Shared with the queued jobs, so that cancelled calls cannot make the queue grow.
    place: Arc<OwnedSemaphorePermit>,
}

impl Call {
    pub fn threads(&self) -> usize {
        self.pool.threads
    }

    /// Runs `work` on the pool, unless this future is dropped before its turn.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Caller) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, receiver) = oneshot::channel();
        let place = Arc::clone(&self.place);
        let job = move || {
            let caller = Caller(&|| !sender.is_closed());
            let result = caller
                .check_waiting()
                .and_then(|()| catch_panic(|| work(&caller)));
            drop(place);
            drop(sender.send(result));
        };
        self.pool.push(self.priority, Box::new(job))?;
        let stopped = |_| Error::unavailable("the embedder has stopped; retry on another node");
        receiver.await.map_err(stopped)?
    }

    /// Runs `work` for each batch, on all threads, and concatenates the results in order.
    pub(crate) async fn run_batches<B: Send + 'static, T: Send + 'static>(
        &self,
        batches: Vec<B>,
        work: impl Fn(B) -> Result<Vec<T>, Error> + Send + Sync + 'static,
    ) -> Result<Vec<T>, Error> {
        let work = Arc::new(work);
        let jobs = stream::iter(batches).map(|batch| {
            let work = Arc::clone(&work);
            self.run(move |_| work(batch))
        });
        // A thread that finishes finds its next job queued.
        jobs.buffered(2 * self.threads()).try_concat().await
    }

    /// Runs `work` for each text.
    pub async fn map<T: Send + 'static>(
        &self,
        texts: Vec<String>,
        work: impl Fn(String) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Vec<T>, Error> {
        let mut texts = texts.into_iter().peekable();
        let mut batches: Vec<Vec<String>> = Vec::new();
        while texts.peek().is_some() {
            batches.push(texts.by_ref().take(TEXTS_PER_JOB).collect());
        }
        self.run_batches(batches, move |batch| batch.into_iter().map(&work).collect())
            .await
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::sync::mpsc;

    use futures::FutureExt as _;

    use super::*;

    fn one_thread() -> Queue {
        Queue::new(&Arc::new(Pool::new(NonZeroUsize::MIN)))
    }

    #[tokio::test]
    async fn a_query_passes_a_running_batch_and_a_cancelled_job_never_runs() {
        let queue = one_thread();
        let bulk = queue.admit(Priority::Bulk).unwrap();
        let (release, released) = mpsc::channel::<()>();
        let mut blocking = Box::pin(bulk.run(move |_| Ok(released.recv().is_ok())));
        assert!((&mut blocking).now_or_never().is_none());

        let has_run = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_run);
        let cancelled = bulk.run(move |_| Ok(flag.swap(true, Ordering::SeqCst)));
        assert!(cancelled.now_or_never().is_none());

        let query = queue.admit(Priority::Urgent).unwrap();
        assert_eq!(query.run(|_| Ok(7)).await, Ok(7));
        release.send(()).unwrap();
        assert_eq!(blocking.await, Ok(true));
        assert_eq!(bulk.run(|_| Ok(())).await, Ok(()));
        assert!(!has_run.load(Ordering::SeqCst));
    }

    #[test]
    fn a_full_queue_refuses_documents_but_not_queries() {
        let queue = one_thread();
        let admit = |_| queue.admit(Priority::Bulk).unwrap();
        let mut calls: Vec<Call> = (0..EMBED_CALLS_MAX).map(admit).collect();
        let refused = queue.admit(Priority::Bulk).err().unwrap();
        assert_eq!(refused.kind, ErrorKind::Busy);
        assert!(queue.admit(Priority::Urgent).is_ok());
        calls.pop();
        assert!(queue.admit(Priority::Bulk).is_ok());
    }

    #[tokio::test]
    async fn a_panic_fails_its_call_only() {
        let call = one_thread().admit(Priority::Bulk).unwrap();
        let failed = call.run::<()>(|_| panic!("a bug")).await;
        assert_eq!(failed.unwrap_err().kind, ErrorKind::Unavailable);
        assert_eq!(call.run(|_| Ok(1)).await, Ok(1));
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn jobs_run_at_a_lower_priority() {
        let niceness = || rustix::process::nice(0).unwrap();
        let call = one_thread().admit(Priority::Bulk).unwrap();
        let of_job = call.run(move |_| Ok(niceness())).await.unwrap();
        assert_eq!(of_job, (niceness() + 5).min(19));
    }
}
