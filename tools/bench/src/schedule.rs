//! When the operations of a run are sent, and from when their latency counts. Times are relative to
//! the start of the run.

use std::time::Duration;

const NANOS_PER_SECOND: u128 = 1_000_000_000;
/// How long after the end of a run overdue operations are still sent.
const GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    pub duration: Duration,
    /// Operations per second, at least 1. None: each client sends as soon as it has an answer.
    pub rate: Option<u64>,
}

impl Schedule {
    /// The time from which the latency of an operation counts, if a client is ready to send it at
    /// `now`. None when the run is over.
    pub fn origin(&self, number: u64, now: Duration) -> Option<Duration> {
        match self.rate {
            None => (now < self.duration).then_some(now),
            Some(rate) => Some(due(number, rate))
                .filter(|due| *due < self.duration && now < self.duration + GRACE),
        }
    }

    /// Operations that are due during the run.
    pub fn planned(&self) -> Option<u64> {
        let nanos = self.duration.as_nanos();
        self.rate
            .map(|rate| (nanos * u128::from(rate)).div_ceil(NANOS_PER_SECOND) as u64)
    }
}

pub fn due(number: u64, rate: u64) -> Duration {
    Duration::from_nanos((u128::from(number) * NANOS_PER_SECOND / u128::from(rate)) as u64)
}

/// How many operations are due at or before `now`.
pub(crate) fn due_by(now: Duration, rate: u64) -> u64 {
    (now.as_nanos() * u128::from(rate) / NANOS_PER_SECOND) as u64 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn a_late_operation_counts_from_when_it_was_due() {
        let (duration, rate) = (millis(1_005), Some(100));
        let open = Schedule { duration, rate };
        assert_eq!(open.origin(3, millis(900)), Some(millis(30)));
        assert_eq!(open.planned(), Some(101));
        assert_eq!(open.origin(100, millis(1_010)), Some(millis(1_000)));
        assert_eq!(open.origin(101, millis(1_010)), None);
        assert_eq!(open.origin(3, duration + GRACE), None);
        let closed = Schedule { rate: None, ..open };
        assert_eq!(closed.origin(3, millis(900)), Some(millis(900)));
        assert_eq!(closed.origin(3, duration), None);
    }

    #[test]
    fn no_operation_is_released_early() {
        for rate in [1, 3, 100, 9_999_999] {
            for now in [0, 1, 333, 1_000, 86_400_000].map(millis) {
                let count = due_by(now, rate);
                assert!(due(count - 1, rate) <= now && now <= due(count, rate));
            }
        }
    }
}
