//! The duty cycle of erasures. One costs as much as its partitions are large, however few purges it takes, so the
//! node rests in proportion to the time that erasures have worked.

use std::time::Duration;

/// Work that needs no rest, so that purges in small spaces do not wait.
const WORK_FREE: Duration = Duration::from_secs(2);
/// Work beyond this causes no further rest.
const WORK_COUNTED_MAX: Duration = Duration::from_secs(120);
/// No rest is longer, however busy the node is. It bounds the wait of a purge.
const LONGEST_REST: Duration = Duration::from_secs(120);
/// A busy node rests so many times as long as it has worked; any other node equally long.
const BUSY_REST_FACTOR: u32 = 9;
/// Applied commands per second from which a node is busy.
const BUSY_COMMANDS_PER_SECOND: f64 = 100.0;

#[derive(Default)]
pub(super) struct Pace {
    /// Work that rest has not made up for.
    debt: Duration,
    /// For how long it has rested since it last allowed an erasure.
    rested: Duration,
    /// The last observation: its time, and the commands applied until then.
    seen: Option<(Duration, u64)>,
}

impl Pace {
    /// Accounts for the time since the last call. `commands` counts all that the node has applied.
    pub fn observe(&mut self, now: Duration, commands: u64, is_working: bool) {
        let Some((then, before)) = self.seen.replace((now, commands)) else {
            return;
        };
        let passed = now.saturating_sub(then);
        let applied = commands.saturating_sub(before) as f64;
        if is_working {
            self.charge(passed);
        } else if applied > BUSY_COMMANDS_PER_SECOND * passed.as_secs_f64() {
            self.debt = self.debt.saturating_sub(passed / BUSY_REST_FACTOR);
        } else {
            self.debt = self.debt.saturating_sub(passed);
        }
        if !is_working {
            self.rested += passed;
        }
        if self.rested >= LONGEST_REST {
            self.debt = Duration::ZERO;
        }
        if self.allows_erasure() {
            self.rested = Duration::ZERO;
        }
    }

    /// Accounts for work that was done since the last observation.
    pub fn worked(&mut self, time: Duration) {
        self.charge(time);
        if let Some((then, _)) = &mut self.seen {
            *then += time;
        }
    }

    fn charge(&mut self, time: Duration) {
        self.debt = (self.debt + time).min(WORK_COUNTED_MAX);
    }

    pub(crate) fn allows_erasure(&self) -> bool {
        self.debt <= WORK_FREE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seconds of rest after so many of work.
    fn rest(work: u64, commands_per_second: u64) -> u64 {
        let mut pace = Pace::default();
        pace.observe(Duration::ZERO, 0, false);
        pace.observe(Duration::from_secs(work), 0, true);
        let mut rested = 0;
        while !pace.allows_erasure() {
            rested += 1;
            let now = Duration::from_secs(work + rested);
            pace.observe(now, rested * commands_per_second, false);
        }
        rested
    }

    #[test]
    fn rest_follows_the_work_and_the_load() {
        assert_eq!(rest(2, 1_000), 0);
        assert_eq!(rest(12, 0), 10);
        assert!((90..=91).contains(&rest(12, 1_000)));
        assert_eq!(rest(10_000, 0), 118);
        assert_eq!(rest(10_000, 1_000), 120);
    }

    #[test]
    fn work_does_not_count_as_rest_too() {
        let mut pace = Pace::default();
        pace.observe(Duration::ZERO, 0, false);
        pace.worked(Duration::from_secs(5));
        pace.observe(Duration::from_secs(5), 0, false);
        assert!(!pace.allows_erasure());
    }
}
