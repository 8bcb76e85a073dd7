//! Repeats a statement that has read an unsettled key, or lost a view, before its client has seen anything.

use std::time::Duration;

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::views::is_view_lost;
use engram_core::backoff::Backoff;

use super::link::Link;
use super::snapshot::Settle;

/// A statement takes a cut, which delays writers, after so many conflicts or so much time.
const CONFLICTS_BEFORE_CUT: u32 = 4;
const TIME_BEFORE_CUT: Duration = Duration::from_millis(50);
/// A lock usually lasts for a few rounds of the log.
const PAUSES: Backoff =
    Backoff::doubling(Duration::from_millis(1)).up_to(Duration::from_millis(100));

pub struct Rereads {
    conflicts: u32,
    began: Duration,
}

impl Rereads {
    pub fn new(link: &Link) -> Self {
        Self {
            conflicts: 0,
            began: link.seams().clock.monotonic(),
        }
    }

    /// Returns how to open the snapshot of the next attempt, or the failure if there is to be none.
    pub async fn after(&mut self, link: &Link, failure: Failure) -> Result<Settle, Failure> {
        let (seams, pause) = (link.seams(), PAUSES.pause(self.conflicts));
        let is_conflict = matches!(failure, Failure::Query(QueryFailure::Conflict));
        let may_repeat = (is_conflict || is_view_lost(&failure)) && !link.is_streaming();
        if !may_repeat || link.deadline().left(seams) <= pause {
            return Err(failure);
        }
        metrics::counter!("engram_transaction_retries_total").increment(1);
        seams.clock.sleep(pause).await;
        self.conflicts += 1;
        let is_long = seams.clock.monotonic() >= self.began + TIME_BEFORE_CUT;
        let needs_cut = link.needs_cut() || self.conflicts >= CONFLICTS_BEFORE_CUT;
        Ok(match is_long || needs_cut {
            true => Settle::Cut,
            false => Settle::Now,
        })
    }
}
