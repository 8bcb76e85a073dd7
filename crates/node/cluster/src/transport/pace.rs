//! The rate of bulk transfers: snapshots and tables together keep to it.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::seams::Seams;

/// Pieces in a second where the rate is low, so that a slow link is not held up by bursts; and their bounds in bytes.
const PIECES_PER_SECOND: u64 = 16;
const PIECE_BYTES_MIN: u64 = 1 << 10;
const PIECE_BYTES_MAX: u64 = 1 << 20;

/// Clones share the rate.
#[derive(Clone)]
pub struct Pace {
    seams: Seams,
    bytes_per_second: u64,
    /// When the next piece may go, on the node's monotonic clock.
    free_at: Arc<Mutex<Duration>>,
}

impl Pace {
    #[must_use]
    pub fn new(seams: &Seams, bytes_per_second: u64) -> Self {
        Self {
            seams: seams.clone(),
            bytes_per_second: bytes_per_second.max(1),
            free_at: Arc::default(),
        }
    }

    /// Bytes that are best sent at once.
    #[must_use]
    pub(crate) fn piece_bytes(&self) -> u64 {
        (self.bytes_per_second / PIECES_PER_SECOND).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX)
    }

    /// What so many bytes take when nothing else is sent.
    #[must_use]
    pub fn time_of(&self, bytes: u64) -> Duration {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.bytes_per_second);
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Returns when so many bytes may be sent.
    pub(crate) async fn await_turn(&self, bytes: u64) {
        let pause = {
            let mut free_at = self.free_at.lock();
            let now = self.seams.clock.monotonic();
            let begin = (*free_at).max(now);
            *free_at = begin + self.time_of(bytes);
            begin - now
        };
        if !pause.is_zero() {
            self.seams.clock.sleep(pause).await;
        }
    }
}
