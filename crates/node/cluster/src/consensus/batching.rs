//! How long a busy group waits for a fuller batch of proposals (ADR 0016). A pure rule, used by
//! [`super::proposals`].
//!
//! A batch costs an append, a sync and an apply on every replica, whatever its size. Callers that
//! were just answered come back one by one, and sending the first of them at once makes tiny batches.

use std::time::Duration;

/// A group with fewer outstanding proposals never waits.
const BUSY_PROPOSALS: usize = 4;
/// The share of the recently outstanding proposals that a batch waits for.
const FILL_PERCENT: usize = 50;
/// A batch of this size never waits: a larger one would save little more.
const FULL_BATCH: usize = 32;
/// How long to wait after a batch has finished, as a share of the time that it took.
const WAIT_PERCENT: u32 = 100;
const BATCH_WAIT_MAX: Duration = Duration::from_millis(4);

/// What the last batches of a group say about its load. Times are of the monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    /// Proposals that were queued or in flight when a batch finished, smoothed.
    outstanding: usize,
    wait_until: Duration,
}

impl Load {
    /// The load after a batch has finished. `outstanding` includes that batch.
    pub(crate) fn after_batch(self, outstanding: usize, began: Duration, now: Duration) -> Self {
        let wait = now.saturating_sub(began) * WAIT_PERCENT / 100;
        Self {
            // A light load counts at once, so that it does not wait for callers that have left.
            outstanding: match outstanding < BUSY_PROPOSALS {
                true => outstanding,
                false => (self.outstanding + outstanding).div_ceil(2),
            },
            wait_until: now + wait.min(BATCH_WAIT_MAX),
        }
    }

    /// Whether so many queued proposals have no reason to wait for more.
    pub(crate) fn is_filled_by(self, queued: usize) -> bool {
        self.outstanding < BUSY_PROPOSALS
            || queued >= (self.outstanding * FILL_PERCENT / 100).min(FULL_BATCH)
    }

    /// How long so many queued proposals may still wait for more; `None` if they go now.
    pub fn wait(self, queued: usize, now: Duration) -> Option<Duration> {
        (!self.is_filled_by(queued) && now < self.wait_until).then(|| self.wait_until - now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(60);
    const SHORT: Duration = Duration::from_micros(500);

    /// The load after many batches, each of which took `took`.
    fn steady(outstanding: usize, took: Duration) -> Load {
        (0..16).fold(Load::default(), |load, _| {
            load.after_batch(outstanding, NOW.saturating_sub(took), NOW)
        })
    }

    #[test]
    fn a_lone_client_and_a_light_load_never_wait() {
        assert_eq!(Load::default().wait(1, Duration::ZERO), None);
        for outstanding in 1..BUSY_PROPOSALS {
            assert_eq!(steady(outstanding, SHORT).wait(1, NOW), None);
        }
    }

    #[test]
    fn a_busy_group_waits_for_most_of_its_callers_or_a_full_batch() {
        let most = 20 * FILL_PERCENT / 100;
        assert!(steady(20, SHORT).wait(most - 1, NOW).is_some());
        assert_eq!(steady(20, SHORT).wait(most, NOW), None);
        assert!(steady(1_000, SHORT).wait(FULL_BATCH - 1, NOW).is_some());
        assert_eq!(steady(1_000, SHORT).wait(FULL_BATCH, NOW), None);
    }

    #[test]
    fn the_wait_follows_the_commit_time_up_to_a_limit() {
        let wait = SHORT * WAIT_PERCENT / 100;
        assert_eq!(steady(20, SHORT).wait(1, NOW), Some(wait));
        assert_eq!(steady(20, NOW).wait(1, NOW), Some(BATCH_WAIT_MAX));
    }

    #[test]
    fn waiting_ends_with_the_load() {
        let busy = steady(64, NOW);
        assert_eq!(busy.wait(1, NOW + BATCH_WAIT_MAX), None);
        let later = NOW + SHORT;
        assert_eq!(busy.after_batch(1, NOW, later).wait(1, later), None);
    }
}
