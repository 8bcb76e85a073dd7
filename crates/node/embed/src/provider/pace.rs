//! How much a provider takes, as its refusals have shown: when to send, and how many texts at once.
//!
//! This outlives a call, so that the next call keeps to a pause that the last one was given.

use std::time::Duration;

use tokio::time::Instant;

/// A provider that asks for a longer pause is not waited for.
pub const RETRY_PAUSE_MAX: Duration = Duration::from_secs(120);
/// The pause after a 429 that names none. It doubles while the refusals go on.
const GUESSED_PAUSE_FIRST: Duration = Duration::from_millis(500);
const GUESSED_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Providers count by the minute. A request that is refused for longer may exceed all of the allowance.
const WINDOW: Duration = Duration::from_secs(60);
/// How long a provider may refuse every request before callers are told to stop waiting.
const REFUSING_MAX: Duration = Duration::from_secs(180);
/// How long a lowered number of texts is kept.
const CEILING_KEPT: Duration = Duration::from_secs(600);

#[derive(Default)]
pub struct Pace {
    /// No request is sent before this.
    opens: Option<Instant>,
    streak: Option<Streak>,
    /// Texts in one request, and when that was found.
    ceiling: Option<(usize, Instant)>,
}

/// Refusals for the rate, with no success between them.
#[derive(Clone, Copy)]
struct Streak {
    first: Instant,
    last: Instant,
    /// What the last one asked for.
    pause: Duration,
}

impl Pace {
    /// How long no request may be sent.
    pub(crate) fn closed_for(&self, now: Instant) -> Duration {
        (self.opens).map_or(Duration::ZERO, |it| it.saturating_duration_since(now))
    }

    pub fn is_limited(&self) -> bool {
        self.streak.is_some()
    }

    /// How long a refused caller is to wait. More than [`RETRY_PAUSE_MAX`] means that it should not.
    pub fn advice(&self, now: Instant) -> Duration {
        let asked = self.streak.map_or(Duration::ZERO, |streak| {
            let left = streak.pause.saturating_sub(now - streak.last);
            let lasted = streak.last - streak.first;
            match lasted >= REFUSING_MAX {
                true => left.max(lasted),
                false => left,
            }
        });
        asked.max(self.closed_for(now))
    }

    pub fn accepted(&mut self) {
        self.streak = None;
    }

    /// Notes a 429 for a request of so many texts, and returns the pause.
    pub fn limited(&mut self, asked: Option<Duration>, texts: usize, now: Instant) -> Duration {
        let goes_on = self.opens.is_some_and(|opens| now < opens + WINDOW);
        let streak = self.streak.filter(|_| goes_on);
        let first = streak.map_or(now, |streak| streak.first);
        let lasted = now - first;
        let pause = match asked {
            // The provider's own figure may have been too short each time.
            Some(asked) => asked.max((lasted / 4).min(GUESSED_PAUSE_MAX)),
            None => lasted.clamp(GUESSED_PAUSE_FIRST, GUESSED_PAUSE_MAX),
        };
        if lasted >= WINDOW {
            self.lower(texts.div_ceil(4), now);
        }
        // After a pause that nobody waits for, the next call comes from someone who expects it to work.
        let closed = Some(pause).filter(|pause| *pause <= RETRY_PAUSE_MAX);
        self.opens = self.opens.max(Some(now + closed.unwrap_or_default()));
        self.streak = Some(Streak {
            first,
            last: now,
            pause,
        });
        pause
    }

    pub(crate) fn texts_max(&self, now: Instant) -> usize {
        let ceiling = self.ceiling.filter(|(_, at)| now < *at + CEILING_KEPT);
        ceiling.map_or(usize::MAX, |(texts, _)| texts)
    }

    pub fn lower(&mut self, texts: usize, now: Instant) {
        self.ceiling = Some((texts.min(self.texts_max(now)), now));
    }

    /// A text was refused alone, so the size of the requests that held it was not the cause.
    pub fn restore(&mut self) {
        self.ceiling = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn without_a_header_a_minute_takes_few_requests() {
        let (mut pace, start) = (Pace::default(), Instant::now());
        let (mut now, mut pauses) = (start, Vec::new());
        while now < start + MINUTE {
            pauses.push(pace.limited(None, 64, now).as_secs_f32());
            now += pace.advice(now);
        }
        assert_eq!(pauses, [0.5, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 15.0, 15.0]);
        assert_eq!(pace.texts_max(now), usize::MAX);
        pace.accepted();
        assert_eq!(pace.limited(None, 64, now), GUESSED_PAUSE_FIRST);
    }

    #[test]
    fn a_request_that_never_passes_shrinks_until_callers_are_told_to_stop() {
        let (mut pace, mut now) = (Pace::default(), Instant::now());
        let mut sizes = Vec::new();
        loop {
            sizes.push(pace.texts_max(now).min(64));
            pace.limited(Some(MINUTE), sizes[sizes.len() - 1], now);
            if pace.advice(now) > RETRY_PAUSE_MAX {
                break;
            }
            assert_eq!((pace.advice(now), pace.closed_for(now)), (MINUTE, MINUTE));
            now += MINUTE;
        }
        assert_eq!(sizes, [64, 64, 16, 4]);
        now += CEILING_KEPT;
        assert_eq!(pace.texts_max(now), usize::MAX);
        pace.limited(Some(MINUTE), 64, now);
        assert_eq!(pace.advice(now), MINUTE);
    }
}
