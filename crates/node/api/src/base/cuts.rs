//! Cuts: the states that all partitions of a space had at one moment (ADR 0064).
//!
//! An attempt pins every partition, and then confirms that none has changed or holds a lock. So the pinned states were
//! all current between these two rounds. Every attempt but the first runs under a hold, which pauses the writers. In
//! a busy space, statements leave out the first.
//!
//! What must hold: only the confirmation makes a cut, so a hold that is lost or late costs no more than an attempt; a
//! caller gets only a cut that began after it came.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::cuts::{CutRequest, HOLD_PERIOD_MAX};
use engram_cluster::routing::transactions::{HOLD_MAX, Hold, HoldTerms};
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{Deadline, ReadAt, Refusal};
use engram_core::partition::{Partition, Standing};
use engram_core::planted;
use engram_core::types::{PartitionId, Sequence};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Base;
use super::failure::Failure;
use super::partition_read::PartitionRead;
use super::reads::linearizable;
use super::views::{View, unavailable};

/// When the first hold of a cut expires. Each further one may last twice as long.
const FIRST_HOLD: Duration = Duration::from_millis(250);
/// Failed holds that a cut repeats without waiting for a turn. The turns after two long holds outlast a usual deadline.
const IMMEDIATE_REPEATS: u32 = 2;
/// How long a leader may take to name the time of the next hold. Then this node chooses it.
const SCHEDULE_WAIT: Duration = Duration::from_millis(250);
/// A space may still be busy for so many times the length of its last hold. The next turn comes well after that.
const BUSY_HOLD_LENGTHS: u32 = 12;
/// A longer hold may have met a lock that stays, which only an attempt without a hold can tell.
const SHORT_HOLD: Duration = Duration::from_millis(100);
/// A space is busy if it changes in so many consecutive intervals. The first may show the reader's own last write.
const BUSY_INTERVALS: usize = 2;

/// The partitions of a cut, and its scope.
type Subject = (Vec<PartitionId>, Option<String>);

/// What the cuts of one node share.
#[derive(Default)]
pub(super) struct Cuts {
    queues: Mutex<BTreeMap<Subject, Weak<Queue>>>,
    /// By the first of the held partitions.
    last_holds: Mutex<BTreeMap<PartitionId, LastHold>>,
}

struct LastHold {
    began: Duration,
    length: Duration,
}

impl LastHold {
    /// The length of the intervals in which to watch for writers. `None` if this hold gives no reason to expect any.
    fn watch_interval(&self, now: Duration) -> Option<Duration> {
        let is_recent = now < self.began + self.length * BUSY_HOLD_LENGTHS;
        (is_recent && self.length <= SHORT_HOLD).then_some(self.length * 2)
    }
}

/// The rules for one of a cut's holds.
struct HoldPlan {
    awaits_turn: bool,
    lasts: Duration,
}

impl HoldPlan {
    fn after(failed_holds: u32) -> Self {
        Self {
            awaits_turn: !(1..=IMMEDIATE_REPEATS).contains(&failed_holds),
            lasts: HOLD_MAX.min(FIRST_HOLD * 2_u32.saturating_pow(failed_holds)),
        }
    }
}

/// The statements that wait for a cut of the same subject.
#[derive(Default)]
struct Queue {
    arrivals: AtomicU64,
    /// The arrivals before the last cut began, and its views. Held while a cut is taken.
    last: tokio::sync::Mutex<(u64, Vec<View>)>,
}

impl Cuts {
    fn queue(&self, space: &SpaceRecord) -> Arc<Queue> {
        let partitions = space.partitions.iter().map(|it| it.id).collect();
        let subject: Subject = (partitions, space.scope().map(|it| it.name().to_owned()));
        let mut queues = self.queues.lock();
        if let Some(queue) = queues.get(&subject).and_then(Weak::upgrade) {
            return queue;
        }
        let queue = Arc::default();
        queues.retain(|_, it| it.strong_count() > 0);
        queues.insert(subject, Arc::downgrade(&queue));
        queue
    }
}

/// Like any read, it first waits for the locks that it finds. So a lock that stays fails the cut, and causes no hold.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct StandingQuery;

impl PartitionRead for StandingQuery {
    fn answer(&self, partition: &Partition) -> Result<Standing, Refusal> {
        Ok(partition.standing())
    }

    fn answer_within(&self, partition: &Partition, _steps: usize) -> Option<Standing> {
        Some(partition.standing())
    }
}

/// The attempts at one cut. The caller pins all partitions, calls [`Self::confirm`], and repeats both until that succeeds.
pub(crate) struct Attempts<'a> {
    base: &'a Base,
    space: &'a SpaceRecord,
    deadline: Deadline,
    /// With the time when it began.
    hold: Option<(Hold, Duration)>,
    holds_taken: u32,
}

impl<'a> Attempts<'a> {
    pub fn new(base: &'a Base, space: &'a SpaceRecord, deadline: Deadline) -> Self {
        Self {
            base,
            space,
            deadline,
            hold: None,
            holds_taken: 0,
        }
    }

    /// Whether the pinned states, in slot order, are a cut. If they are not, it returns under a hold.
    pub async fn confirm(&mut self, pinned: &[Sequence]) -> Result<bool, Failure> {
        if !self.base.takes_cuts(self.space) || planted!("cut-unconfirmed") {
            return Ok(true);
        }
        let standings = self.base.standings(self.space, self.deadline).await?;
        self.release();
        if (standings.iter().zip(pinned)).all(|(now, pinned)| now.confirms(*pinned)) {
            return Ok(true);
        }
        Box::pin(self.hold_writers()).await.map(|()| false)
    }

    /// Whether pinned states without locks are a cut with no further round. If the leaders had the same sequences when
    /// they granted the hold, the barrier of the pins has already confirmed them.
    pub fn needs_no_round(&self, pinned: &[Sequence]) -> bool {
        pinned.len() == 1 || (self.hold.as_ref()).is_some_and(|(hold, _)| hold.stopped_at(pinned))
    }

    /// Whether an attempt without a hold would probably fail. It watches this node's replicas, and sends no message.
    async fn is_busy(&self) -> bool {
        let (router, places) = (self.base.router(), &self.space.partitions);
        let (seams, last_holds) = (router.seams(), &self.base.state.cuts.last_holds);
        let now = seams.clock.monotonic();
        let interval = (last_holds.lock().get(&places[0].id)).and_then(|it| it.watch_interval(now));
        // A caller that may miss the next turn keeps its chance without one.
        let Some(interval) = interval.filter(|_| self.deadline.left(seams) > HOLD_PERIOD_MAX)
        else {
            return false;
        };
        let last_changes = || {
            let replicas = places
                .iter()
                .filter_map(|it| router.here().partition(it.id));
            Vec::from_iter(replicas.map(|it| it.standing().last_change))
        };
        for _ in 0..BUSY_INTERVALS {
            let before = last_changes();
            if !before.is_empty() {
                seams.clock.sleep(interval).await;
            }
            if last_changes() == before {
                return false;
            }
        }
        true
    }

    async fn hold_writers(&mut self) -> Result<(), Failure> {
        let HoldPlan { awaits_turn, lasts } = HoldPlan::after(self.holds_taken);
        let wait = match awaits_turn {
            true => self.time_to_turn().await,
            false => Duration::ZERO,
        };
        self.holds_taken += 1;
        let router = self.base.router();
        let seams = router.seams();
        if wait >= self.deadline.left(seams) {
            return Err(too_busy(self.space));
        }
        if !wait.is_zero() {
            seams.clock.sleep(wait).await;
        }
        let began = seams.clock.monotonic();
        let terms = HoldTerms {
            lasts,
            passes: None,
        };
        let deadline = self.deadline.min(router.deadline(lasts));
        let hold = router.hold(&self.space.partitions, terms, deadline).await;
        self.hold = Some((hold, began));
        Ok(())
    }

    /// The leader of the first partition schedules the holds of all nodes.
    async fn time_to_turn(&self) -> Duration {
        let (router, first) = (self.base.router(), self.space.partitions[0]);
        let last_holds = &self.base.state.cuts.last_holds;
        let last_hold = (last_holds.lock().get(&first.id)).map_or(Duration::ZERO, |it| it.length);
        let query = CutRequest::Turn { last_hold }.into_read_query();
        let leader = router.believed_leader(first.group);
        for node in [leader.unwrap_or(router.local()), router.local()] {
            let read = router.read_at(node, first.id, &query, &ReadAt::Stale, SCHEDULE_WAIT);
            if let Ok(read) = read.await {
                return CutRequest::unwrap_answer(read.answer).unwrap_or_default();
            }
        }
        Duration::ZERO
    }

    fn release(&mut self) {
        let Some((hold, began)) = self.hold.take() else {
            return;
        };
        drop(hold);
        let now = self.base.seams().clock.monotonic();
        let length = now.saturating_sub(began);
        let mut last_holds = self.base.state.cuts.last_holds.lock();
        last_holds.retain(|_, it| it.began + HOLD_PERIOD_MAX > now);
        last_holds.insert(self.space.partitions[0].id, LastHold { began, length });
    }
}

impl Drop for Attempts<'_> {
    fn drop(&mut self) {
        self.release();
    }
}

fn too_busy(space: &SpaceRecord) -> Failure {
    let cause = "no snapshot of all partitions could be taken before the deadline; allow more time";
    unavailable(space.partitions[0].id, cause.into())
}

impl Base {
    /// A pack and a past state never change.
    pub(crate) fn takes_cuts(&self, space: &SpaceRecord) -> bool {
        space.as_of.is_none() && self.pack().is_none()
    }

    /// Returns a view of each partition at one moment during the call, in slot order. Concurrent callers share them.
    pub fn cut_views<'a>(
        &'a self,
        space: &'a SpaceRecord,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<Vec<View>, Failure>> {
        Box::pin(async move {
            let (seams, reading) = (self.router().seams(), linearizable(space, deadline));
            if !self.takes_cuts(space) {
                return self.pin_views(&reading).await;
            }
            let queue = self.state.cuts.queue(space);
            let earlier = queue.arrivals.fetch_add(1, Ordering::SeqCst);
            let last = seams.timeout(deadline.left(seams), queue.last.lock()).await;
            let mut last = last.map_err(|_| too_busy(space))?;
            let mut attempts = Attempts::new(self, space, deadline);
            if last.0 <= earlier && attempts.is_busy().await {
                Box::pin(attempts.hold_writers()).await?;
            }
            while last.0 <= earlier {
                let arrivals = queue.arrivals.load(Ordering::SeqCst);
                let views = self.pin_views(&reading).await?;
                let pinned = Vec::from_iter(views.iter().map(|it| it.summary.sequence));
                let is_settled = attempts.needs_no_round(&pinned)
                    && views.iter().all(|it| it.locked_keys().is_empty());
                if is_settled || attempts.confirm(&pinned).await? {
                    *last = (arrivals, views);
                }
            }
            Ok(last.1.clone())
        })
    }

    /// Returns the sequence of each partition at one moment during the call, in slot order. Needs [`Self::takes_cuts`].
    pub(crate) async fn cut_sequences(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Vec<Sequence>, Failure> {
        let mut attempts = Attempts::new(self, space, deadline);
        loop {
            let standings = self.standings(space, deadline).await?;
            let pinned = Vec::from_iter(standings.iter().map(|it| it.sequence));
            let is_alone = matches!(standings[..], [only] if !only.has_locks);
            if is_alone || attempts.confirm(&pinned).await? {
                return Ok(pinned);
            }
        }
    }

    /// In slot order.
    pub(crate) async fn standings(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Vec<Standing>, Failure> {
        let reading = linearizable(space, deadline);
        let parts = Box::pin(self.read_all(&reading, StandingQuery)).await;
        let standings = parts.into_iter().map(|(_, part)| part.map(|it| it.answer));
        standings.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::WAIT_DEFAULT;

    #[test]
    fn a_slow_cut_gets_its_longest_hold_after_one_turn_and_then_yields_to_writers() {
        let plans = [0, 1, 2].map(HoldPlan::after);
        assert_eq!(
            plans.each_ref().map(|it| it.awaits_turn),
            [true, false, false]
        );
        assert_eq!(plans[2].lasts, HOLD_MAX);
        let held: Duration = plans.iter().map(|it| it.lasts).sum();
        assert!(HOLD_PERIOD_MAX + held < WAIT_DEFAULT);
        for later in [3, u32::MAX].map(HoldPlan::after) {
            assert!(later.awaits_turn && later.lasts == HOLD_MAX);
        }
    }

    #[test]
    fn only_a_recent_short_hold_makes_a_cut_watch_for_writers() {
        let watches = |length, now| {
            let began = Duration::ZERO;
            LastHold { began, length }.watch_interval(now).is_some()
        };
        assert!(watches(SHORT_HOLD, SHORT_HOLD));
        assert!(!watches(SHORT_HOLD, SHORT_HOLD * BUSY_HOLD_LENGTHS));
        assert!(!watches(FIRST_HOLD, FIRST_HOLD), "it has expired");
    }
}
