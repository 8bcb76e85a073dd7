//! Pauses that grow with each failed attempt. The caller sleeps, and supplies the randomness for jitter.

use std::time::Duration;

/// An exponential backoff.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    factor: f64,
    longest: Duration,
}

impl Backoff {
    /// Each pause is twice the one before.
    #[must_use]
    pub const fn doubling(first: Duration) -> Self {
        Self::growing(first, 2.0)
    }

    /// Each pause is `factor` times the one before.
    #[must_use]
    pub const fn growing(first: Duration, factor: f64) -> Self {
        Self {
            first,
            factor,
            longest: Duration::MAX,
        }
    }

    #[must_use]
    pub const fn up_to(self, longest: Duration) -> Self {
        Self { longest, ..self }
    }

    /// The pause after the failed attempt with this number, counted from 0.
    #[must_use]
    pub fn pause(self, attempt: u32) -> Duration {
        let growth = self.factor.powi(attempt.try_into().unwrap_or(i32::MAX));
        // The cast saturates.
        let nanos = (self.first.as_nanos() as f64 * growth).round() as u64;
        Duration::from_nanos(nanos).min(self.longest)
    }
}

/// A duration in the upper half of `pause`, so that callers that failed together do not return together.
#[must_use]
pub fn jittered(pause: Duration, random: u32) -> Duration {
    let share = f64::from(random) / f64::from(u32::MAX);
    pause.mul_f64(0.5 + share / 2.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: Duration = Duration::from_millis(16);

    #[test]
    fn pauses_grow_to_their_bound() {
        for (factor, millis) in [
            (2.0, [16, 32, 64, 160]),
            (4.0, [16, 64, 160, 160]),
            (1.25, [16, 20, 25, 160]),
        ] {
            let backoff = Backoff::growing(FIRST, factor).up_to(10 * FIRST);
            let pauses = [0, 1, 2, u32::MAX].map(|it| backoff.pause(it));
            assert_eq!(pauses, millis.map(Duration::from_millis));
        }
    }

    #[test]
    fn jitter_takes_at_most_half_of_a_pause() {
        let ends = [0, u32::MAX].map(|it| jittered(2 * FIRST, it));
        assert_eq!(ends, [FIRST, 2 * FIRST]);
    }
}
