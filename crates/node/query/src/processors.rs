//! Shares a node's cores among the long statements of several callers, and keeps one free for short calls (ADR 0071).
//!
//! A statement asks for a slice where it checks for an interruption. Nothing waits while a node has only one caller.
//! What must hold: a thread that stops asking, whatever blocks it, loses its core to one that waits.

use std::cell::Cell;
use std::sync::Arc;
use std::thread::ThreadId;
use std::time::Duration;

use engram_api::base::access::Tenant;
use engram_cypher::Error;
use parking_lot::{Condvar, Mutex};

use super::activity::Phase;
use super::link::Link;

/// A statement runs for so long without asking, so a short one never waits.
const FREE_TIME: Duration = Duration::from_millis(1);
const SLICE: Duration = Duration::from_millis(10);
/// A thread that has not asked again so long after it got a slice counts as blocked.
const STALL: Duration = Duration::from_millis(100);

thread_local! {
    /// When this thread has to ask next. `None` before its statement's first check.
    static SLICE_ENDS: Cell<Option<Duration>> = const { Cell::new(None) };
    static HAS_ASKED: Cell<bool> = const { Cell::new(false) };
}

#[derive(Default)]
pub struct Processors(Mutex<Schedule<ThreadId>>);

struct Schedule<I> {
    /// In the order in which they last asked.
    threads: Vec<Thread<I>>,
    /// The callers with threads. The one that got a slice last is last.
    tenants: Vec<Tenant>,
    cores: usize,
}

struct Thread<I> {
    id: I,
    tenant: Tenant,
    /// `None` while it waits.
    running_since: Option<Duration>,
    wake: Arc<Condvar>,
}

impl<I> Default for Schedule<I> {
    fn default() -> Self {
        Self {
            threads: Vec::new(),
            tenants: Vec::new(),
            cores: 1,
        }
    }
}

impl<I: Copy + PartialEq> Schedule<I> {
    fn ask(&mut self, id: I, tenant: Tenant) -> Arc<Condvar> {
        let wake = Arc::new(Condvar::new());
        self.threads.retain(|it| it.id != id);
        self.threads.push(Thread {
            id,
            tenant,
            running_since: None,
            wake: Arc::clone(&wake),
        });
        if !self.tenants.contains(&tenant) {
            self.tenants.insert(0, tenant);
        }
        wake
    }

    fn leave(&mut self, id: I) {
        self.threads.retain(|it| it.id != id);
        let threads = &self.threads;
        (self.tenants).retain(|tenant| threads.iter().any(|it| it.tenant == *tenant));
    }

    fn is_running(&self, id: I) -> bool {
        (self.threads.iter()).any(|it| it.id == id && it.running_since.is_some())
    }

    /// Gives each free core to the caller that has the fewest, and there to the thread that has waited longest.
    fn assign(&mut self, now: Duration) {
        loop {
            let running = self.threads.iter();
            let running = running.filter(|it| it.running_since.is_some_and(|at| now < at + STALL));
            let running = Vec::from_iter(running.map(|it| it.tenant));
            let waiting = |tenant: Tenant| {
                let mut threads = self.threads.iter();
                threads.position(|it| it.tenant == tenant && it.running_since.is_none())
            };
            let candidates = self
                .tenants
                .iter()
                .enumerate()
                .filter_map(|(turn, tenant)| {
                    let cores = running.iter().filter(|it| *it == tenant).count();
                    Some((cores, turn, waiting(*tenant)?))
                });
            let Some((_, turn, next)) = candidates.min().filter(|_| running.len() < self.cores)
            else {
                return;
            };
            self.tenants[turn..].rotate_left(1);
            self.threads[next].running_since = Some(now);
            self.threads[next].wake.notify_one();
        }
    }
}

/// The blocking work of a statement on this thread, which ends when this is dropped.
pub struct Shift(pub Link);

impl Drop for Shift {
    fn drop(&mut self) {
        self.0.leave_processor();
        SLICE_ENDS.set(None);
    }
}

impl Link {
    /// The cores that the long statements of this caller and of all others may use together.
    pub(crate) fn shared_cores(&self) -> Option<usize> {
        let is_shared =
            self.call.tenant != Tenant::Anonymous && self.base().has_other_tenant(self.call.tenant);
        is_shared.then(|| self.seams().tasks.cores().saturating_sub(1).max(1))
    }

    /// As [`Self::check_interrupt`], and waits for a slice if one is due. The thread must hold no lock.
    pub fn pace(&self) -> Result<(), Error> {
        self.check_interrupt()?;
        if self.call.tenant == Tenant::Anonymous || !self.seams().tasks.work_can_wait() {
            return Ok(());
        }
        let clock = &self.seams().clock;
        let now = clock.monotonic();
        match SLICE_ENDS.get() {
            None => SLICE_ENDS.set(Some(now + FREE_TIME)),
            Some(ends) if now < ends => {}
            Some(_) => {
                self.await_slice()?;
                SLICE_ENDS.set(Some(clock.monotonic() + SLICE));
            }
        }
        Ok(())
    }

    fn await_slice(&self) -> Result<(), Error> {
        let (id, mut waiting) = (std::thread::current().id(), None);
        let mut wake = None;
        while let Some(cores) = self.shared_cores() {
            let mut schedule = self.queries().processors.0.lock();
            HAS_ASKED.set(true);
            let wake = wake.get_or_insert_with(|| schedule.ask(id, self.call.tenant));
            schedule.cores = cores;
            schedule.assign(self.seams().clock.monotonic());
            if !schedule.is_running(id) {
                waiting.get_or_insert_with(|| self.enter(Phase::Queued));
                wake.wait_for(&mut schedule, STALL);
            }
            if schedule.is_running(id) {
                return Ok(());
            }
            drop(schedule);
            self.check_interrupt()?;
        }
        self.leave_processor();
        Ok(())
    }

    /// Before the thread blocks. It asks again at its next check.
    pub(crate) fn leave_processor(&self) {
        if HAS_ASKED.take() {
            let mut schedule = self.queries().processors.0.lock();
            schedule.leave(std::thread::current().id());
            schedule.assign(self.seams().clock.monotonic());
            SLICE_ENDS.set(Some(Duration::ZERO));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running(schedule: &Schedule<u8>) -> Vec<u8> {
        (0..10).filter(|id| schedule.is_running(*id)).collect()
    }

    fn tenant_of(id: u8) -> Tenant {
        Tenant::Key(u64::from(id == 9))
    }

    #[test]
    fn a_caller_with_one_statement_gets_as_many_slices_as_one_with_nine() {
        let (mut schedule, mut slices) = (Schedule::default(), [0; 10]);
        for id in 0..10 {
            schedule.ask(id, tenant_of(id));
        }
        for _ in 0..180 {
            schedule.assign(Duration::ZERO);
            let [id] = running(&schedule)[..] else {
                panic!("not one thread runs");
            };
            slices[usize::from(id)] += 1;
            schedule.ask(id, tenant_of(id));
        }
        assert_eq!(slices, [10, 10, 10, 10, 10, 10, 10, 10, 10, 90]);
    }

    #[test]
    fn a_thread_that_leaves_or_stalls_loses_its_core() {
        let mut schedule = Schedule::default();
        for id in 0..3 {
            schedule.ask(id, tenant_of(id));
        }
        schedule.assign(Duration::ZERO);
        schedule.leave(0);
        schedule.assign(Duration::ZERO);
        assert_eq!(running(&schedule), [1]);
        schedule.assign(STALL);
        assert_eq!(running(&schedule), [1, 2]);
    }
}
