//! Runs a workload with concurrent clients.
//!
//! The clients take operation numbers from one counter. At a fixed rate, a thread releases each
//! operation when it is due. One that finds no free client waits, and that time is part of its latency.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_client::SpaceClient;
use engram_seams::{Clock, Seams};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::CancellationToken;

use super::mix::Operation;
use super::schedule::{Schedule, due, due_by};
use super::tally::Tally;
use super::workload::Workload;

/// Share of the planned rate that must succeed for the target to count as reached.
const REACHED_SHARE: f64 = 0.95;

#[derive(Clone, Debug)]
pub struct Measurement {
    pub schedule: Schedule,
    /// Until the last answer, and at least the scheduled duration.
    pub elapsed: Duration,
    pub operations: BTreeMap<Operation, Tally>,
    pub total: Tally,
}

impl Measurement {
    pub fn new(schedule: Schedule, operations: impl Iterator<Item = Operation>) -> Self {
        Self {
            schedule,
            elapsed: schedule.duration,
            operations: operations.map(|it| (it, Tally::default())).collect(),
            total: Tally::default(),
        }
    }

    /// Successes per second.
    pub fn rate(&self, tally: &Tally) -> f64 {
        tally.succeeded() as f64 / self.elapsed.as_secs_f64()
    }

    /// Operations that were due but still had no free client when the run ended.
    pub fn unsent(&self) -> u64 {
        let sent = self.total.succeeded() + self.total.failed();
        self.schedule.planned().unwrap_or(0).saturating_sub(sent)
    }

    /// None without a target rate.
    pub fn reached_target(&self) -> Option<bool> {
        let target = self.schedule.rate? as f64;
        Some(self.unsent() == 0 && self.rate(&self.total) >= REACHED_SHARE * target)
    }
}

pub struct Driver {
    pub workload: Arc<Workload>,
    /// At least one. The clients use them in turn.
    pub connections: Vec<SpaceClient>,
    pub clients: usize,
}

/// What the clients of one run share.
struct Run {
    workload: Arc<Workload>,
    schedule: Schedule,
    first_number: u64,
    clock: Arc<dyn Clock>,
    start: Duration,
    next: AtomicU64,
    /// One permit for each operation that is due.
    released: Semaphore,
    stop: CancellationToken,
    measurement: Mutex<Measurement>,
}

impl Driver {
    /// Sends the workload's operations from `first_number` on, and waits for their answers.
    ///
    /// # Cancel safety
    /// Dropping the future stops the clients.
    pub async fn run(&self, schedule: Schedule, first_number: u64, seams: &Seams) -> Measurement {
        let operations = self.workload.mix.weights().iter().map(|(it, _)| *it);
        let run = Arc::new(Run {
            workload: Arc::clone(&self.workload),
            schedule,
            first_number,
            measurement: Mutex::new(Measurement::new(schedule, operations)),
            clock: Arc::clone(&seams.clock),
            start: seams.clock.monotonic(),
            next: AtomicU64::new(0),
            released: Semaphore::new(0),
            stop: CancellationToken::new(),
        });
        let _stop_on_drop = run.stop.clone().drop_guard();
        if let Some(rate) = schedule.rate {
            let (run, clients) = (Arc::clone(&run), self.clients);
            let pace = Box::new(move || run.pace(rate, clients));
            seams.tasks.spawn_blocking(pace);
        }
        let (running, mut all_ended) = mpsc::channel::<()>(1);
        for space in self.connections.iter().cycle().take(self.clients) {
            let (run, space, running) = (Arc::clone(&run), space.clone(), running.clone());
            seams.spawn("bench client", async move {
                run.stop.run_until_cancelled(run.client(&space)).await;
                drop(running);
            });
        }
        drop(running);
        all_ended.recv().await;
        run.measurement.lock().clone()
    }
}

impl Run {
    fn now(&self) -> Duration {
        self.clock.monotonic() - self.start
    }

    #[allow(
        clippy::disallowed_methods,
        reason = "async timers round up to a millisecond, which would be added to every latency"
    )]
    fn pace(&self, rate: u64, clients: usize) {
        let (planned, mut released) = (self.schedule.planned().unwrap_or(0), 0);
        while released < planned && !self.stop.is_cancelled() {
            std::thread::sleep(due(released, rate).saturating_sub(self.now()));
            let count = due_by(self.now(), rate).min(planned);
            self.released.add_permits((count - released) as usize);
            released = count;
        }
        // Each client ends when it takes a number beyond the plan.
        self.released.add_permits(clients);
    }

    async fn client(&self, space: &SpaceClient) {
        while !self.stop.is_cancelled() {
            if self.schedule.rate.is_some() {
                match self.released.acquire().await {
                    Ok(permit) => permit.forget(),
                    Err(_) => return,
                }
            }
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let (operation, request) = self.workload.request(self.first_number + number);
            let Some(origin) = self.schedule.origin(number, self.now()) else {
                return;
            };
            let result = request.send(space).await;
            let now = self.now();
            let record = |tally: &mut Tally| match &result {
                Ok(()) => tally.succeed(now.saturating_sub(origin)),
                Err(fault) => tally.fail(fault),
            };
            let mut measurement = self.measurement.lock();
            measurement.elapsed = measurement.elapsed.max(now);
            record(measurement.operations.entry(operation).or_default());
            record(&mut measurement.total);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tally::Fault;
    use super::*;

    #[test]
    fn the_target_is_reached_only_by_timely_successes() {
        let measured = |succeeded: u64, failed: u64, seconds: u64| {
            let schedule = Schedule {
                duration: Duration::from_secs(10),
                rate: Some(10),
            };
            let mut measurement = Measurement::new(schedule, std::iter::empty());
            measurement.elapsed = Duration::from_secs(seconds);
            let fault = Fault {
                code: String::new(),
                message: String::new(),
            };
            (0..succeeded).for_each(|_| measurement.total.succeed(Duration::ZERO));
            (0..failed).for_each(|_| measurement.total.fail(&fault));
            (measurement.reached_target(), measurement.unsent())
        };
        assert_eq!(measured(100, 0, 10), (Some(true), 0));
        assert_eq!(measured(100, 0, 12), (Some(false), 0));
        assert_eq!(measured(50, 50, 10), (Some(false), 0));
        assert_eq!(measured(99, 0, 10), (Some(false), 1));
    }
}
