//! Runs the server's background jobs, and reports the status of each as metrics.
//!
//! A job does its work in runs. It keeps no durable state here: each run finds what is due in the partitions, in
//! the cluster map or in files, so a run that fails or is cut short is simply followed by another.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::seams::Seams;
use futures::future::BoxFuture;
use metrics::{Counter, Gauge};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

/// A wait or a run of a job, with the state `S` that the job keeps between runs.
pub type Step<S> = for<'a> fn(&'a mut S, &'a Job) -> BoxFuture<'a, ()>;

/// The keys of the runs that [`Job::run_for`] has in progress.
pub type Running<K> = Arc<Mutex<BTreeSet<K>>>;

/// A handle to a job. All handles with one name share a status. docs/internals/node.md lists the names.
#[derive(Clone)]
pub struct Job {
    name: &'static str,
    pub seams: Seams,
    stop: CancellationToken,
    running: Gauge,
    last_run: Gauge,
    failures: Counter,
    last_failure: Gauge,
}

/// A run in progress, which ends when it is dropped.
#[must_use]
pub struct Run<'a>(&'a Job);

impl Job {
    /// A job that lasts as long as the node's tasks, and so outlives the calls in flight.
    pub fn new(name: &'static str, seams: &Seams) -> Self {
        Self {
            name,
            seams: seams.clone(),
            stop: CancellationToken::new(),
            running: metrics::gauge!("engram_job_running", "name" => name),
            last_run: metrics::gauge!("engram_job_last_run_timestamp_seconds", "name" => name),
            failures: metrics::counter!("engram_job_failures_total", "name" => name),
            last_failure: metrics::gauge!("engram_job_last_failure_timestamp_seconds", "name" => name),
        }
    }

    /// Ends the job at `stop`, even in the middle of a run.
    pub fn until(mut self, stop: &CancellationToken) -> Self {
        self.stop = stop.clone();
        self
    }

    /// Starts a run at each multiple of `period`, unless the previous run is still in progress.
    pub fn every<S: Send + 'static>(self, period: Duration, state: S, run: Step<S>) {
        self.whenever(
            (period, state, run),
            |(period, ..), job| Box::pin(job.seams.until_next_look(*period)),
            |(_, state, run), job| run(state, job),
        );
    }

    /// Waits for `due`, runs, and waits again.
    pub fn whenever<S: Send + 'static>(self, state: S, due: Step<S>, run: Step<S>) {
        self.spawn(Box::pin(self.clone().repeat(state, due, run)));
    }

    /// As [`Self::whenever`], in the caller's task and until it is dropped.
    pub async fn repeat<S>(self, mut state: S, due: Step<S>, run: Step<S>) {
        loop {
            due(&mut state, &self).await;
            let _run = self.begin_run();
            run(&mut state, &self).await;
        }
    }

    /// Calls `sweep` after each `pause` for as long as it returns that something is left, so that an idle node has no
    /// timer. The stop causes a last call, with the argument `true`.
    pub fn sweep(self, pause: Duration, mut sweep: impl FnMut(bool) -> bool + Send + 'static) {
        self.seams.clone().spawn(self.name, async move {
            loop {
                let wait = self.seams.clock.sleep(pause);
                let stops = self.stop.run_until_cancelled(wait).await.is_none();
                let _run = self.begin_run();
                if !sweep(stops) || stops {
                    return;
                }
            }
        });
    }

    /// Starts a run in a task of its own, unless one for the same key is still in progress.
    pub fn run_for<K>(&self, key: K, running: &Running<K>, work: BoxFuture<'static, ()>)
    where
        K: Copy + Ord + Send + 'static,
    {
        if running.lock().insert(key) {
            let (job, running) = (self.clone(), Arc::clone(running));
            self.spawn(Box::pin(async move {
                let _run = job.begin_run();
                work.await;
                running.lock().remove(&key);
            }));
        }
    }

    /// Starts work that schedules its runs itself, and marks each with [`Self::begin_run`].
    pub fn spawn(&self, work: BoxFuture<'static, ()>) {
        let stop = self.stop.clone();
        self.seams.spawn(self.name, async move {
            stop.run_until_cancelled(work).await;
        });
    }

    pub(crate) fn begin_run(&self) -> Run<'_> {
        self.running.increment(1);
        Run(self)
    }

    /// Records that a run, or a part of it, has failed. The caller logs the cause.
    pub fn record_failure(&self) {
        self.failures.increment(1);
        self.last_failure.set(self.wall_seconds());
    }

    fn wall_seconds(&self) -> f64 {
        (self.seams.clock.wall_millis() / 1_000) as f64
    }
}

impl Drop for Run<'_> {
    fn drop(&mut self) {
        self.0.running.decrement(1);
        self.0.last_run.set(self.0.wall_seconds());
    }
}

#[cfg(test)]
mod tests {
    use engram_cluster::routing::fakes::{still_seams, system_seams};
    use futures::StreamExt as _;
    use futures::channel::mpsc::unbounded;
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn job() -> Job {
        let mut seams = still_seams();
        seams.tasks = system_seams().tasks;
        Job::new("test", &seams)
    }

    #[tokio::test]
    async fn the_status_follows_runs_and_failures() {
        let recorder = PrometheusBuilder::new().build_recorder();
        let job = metrics::with_local_recorder(&recorder, job);
        let shows = |name: &str, value: u64| {
            let text = recorder.handle().render();
            let line = format!("_job_{name}{{name=\"test\"}} {value}\n");
            assert!(text.contains(&line), "{line} is not in {text}");
        };
        let now = job.seams.clock.wall_millis() / 1_000;
        let run = job.begin_run();
        shows("running", 1);
        shows("last_run_timestamp_seconds", 0);
        shows("failures_total", 0);
        job.record_failure();
        drop(run);
        shows("running", 0);
        shows("last_run_timestamp_seconds", now);
        shows("failures_total", 1);
        shows("last_failure_timestamp_seconds", now);
    }

    #[tokio::test]
    async fn runs_keep_to_the_period_and_the_stop_interrupts_one() {
        let (stop, (sender, mut starts)) = (CancellationToken::new(), unbounded());
        job().until(&stop).every(2 * SECOND, sender, |sender, job| {
            Box::pin(async move {
                let now = job.seams.clock.monotonic().as_secs();
                sender.unbounded_send(now).unwrap();
                match now {
                    2 => job.seams.clock.sleep(3 * SECOND).await,
                    _ => std::future::pending().await,
                }
            })
        });
        assert_eq!(starts.next().await, Some(2));
        assert_eq!(starts.next().await, Some(6));
        stop.cancel();
        assert_eq!(starts.next().await, None);
    }

    #[tokio::test]
    async fn a_key_has_one_run_at_a_time() {
        let (job, running) = (job(), Running::<u8>::default());
        for _ in 0..2 {
            let (sender, runs) = unbounded();
            for key in [1, 1, 2] {
                let sender = sender.clone();
                let work = async move { sender.unbounded_send(key).unwrap() };
                job.run_for(key, &running, Box::pin(work));
            }
            drop(sender);
            assert_eq!(runs.collect::<Vec<u8>>().await, [1, 2]);
        }
    }

    #[tokio::test]
    async fn a_sweep_ends_when_nothing_is_left_or_at_the_stop() {
        let stop = CancellationToken::new();
        for expected in [vec![false; 3], vec![true]] {
            let (mut left, (sender, calls)) = (3, unbounded());
            job().until(&stop).sweep(SECOND, move |stops| {
                sender.unbounded_send(stops).unwrap();
                left -= 1;
                left > 0
            });
            assert_eq!(calls.collect::<Vec<_>>().await, expected);
            stop.cancel();
        }
    }
}
