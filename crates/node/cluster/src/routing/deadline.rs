//! Deadlines and pauses of a request, on the node's own clock.

use std::time::Duration;

use engram_core::backoff::{Backoff, jittered};

use crate::seams::Seams;

/// Pauses between the attempts of a request.
const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(20)).up_to(PAUSE_MAX);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// When a request is over, in the node's monotonic time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deadline(Duration);

impl Deadline {
    #[must_use]
    pub fn after(seams: &Seams, wait: Duration) -> Self {
        Self(seams.clock.monotonic().saturating_add(wait))
    }

    /// Zero when it has passed.
    #[must_use]
    pub fn left(self, seams: &Seams) -> Duration {
        self.0.saturating_sub(seams.clock.monotonic())
    }

    #[must_use]
    pub fn has_passed(self, seams: &Seams) -> bool {
        self.left(seams).is_zero()
    }
}

/// Growing pauses with jitter, so that those who failed together do not come back together.
#[derive(Debug, Default)]
pub struct Pauses {
    taken: u32,
}

impl Pauses {
    /// The next pause: half of it fixed, half of it drawn.
    pub fn next(&mut self, seams: &Seams) -> Duration {
        let full = BACKOFF.pause(self.taken);
        self.taken = self.taken.saturating_add(1);
        let mut drawn = [0; 4];
        seams.entropy.fill(&mut drawn);
        jittered(full, u32::from_le_bytes(drawn))
    }

    /// Sleeps for the next pause, or to the deadline when that is nearer.
    pub async fn pause(&mut self, seams: &Seams, deadline: Deadline) {
        let pause = self.next(seams).min(deadline.left(seams));
        seams.clock.sleep(pause).await;
    }
}
