//! Cuts: the states that all partitions of a space had at one moment (ADR 0064).
//!
//! An attempt pins every partition, and then confirms that none has changed or holds a lock. So the pinned states were
//! all current between these two rounds. Every attempt but the first runs under a hold, which pauses the writers.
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
use engram_core::types::{PartitionId, Release, Sequence};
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
const MAP_WAIT: Duration = Duration::from_secs(1);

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
pub(in crate::api) struct StandingQuery;

impl PartitionRead for StandingQuery {
    fn answer(&self, partition: &Partition) -> Result<Standing, Refusal> {
        Ok(partition.standing())
    }

    fn answer_within(&self, partition: &Partition, _steps: usize) -> Option<Standing> {
        Some(partition.standing())
    }
}

/// The attempts at one cut. The caller pins all partitions, calls [`Self::confirm`], and repeats both until that succeeds.
pub(in crate::api) struct Attempts<'a> {
    base: &'a Base,
    space: &'a SpaceRecord,
    deadline: Deadline,
    /// With the time when it began.
    hold: Option<(Hold, Duration)>,
    next_hold: Duration,
    holds_taken: u32,
}

impl<'a> Attempts<'a> {
    pub fn new(base: &'a Base, space: &'a SpaceRecord, deadline: Deadline) -> Self {
        Self {
            base,
            space,
            deadline,
            hold: None,
            next_hold: FIRST_HOLD,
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

    async fn hold_writers(&mut self) -> Result<(), Failure> {
        let wait = match self.holds_taken {
            1..=IMMEDIATE_REPEATS => Duration::ZERO,
            _ => self.time_to_turn().await,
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
        let (began, lasts) = (seams.clock.monotonic(), self.next_hold);
        let terms = HoldTerms {
            lasts,
            passes: None,
        };
        let deadline = self.deadline.min(router.deadline(lasts));
        let hold = router.hold(&self.space.partitions, terms, deadline).await;
        (self.hold, self.next_hold) = (Some((hold, began)), HOLD_MAX.min(lasts * 2));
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
        let now = self.base.router().seams().clock.monotonic();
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
    /// A pack and a past state never change, and nodes before 0.4 cannot confirm a cut.
    pub(in crate::api) fn takes_cuts(&self, space: &SpaceRecord) -> bool {
        space.as_of.is_none() && self.pack().is_none() && self.spans_partitions()
    }

    /// Brings this node's map up to date if it may have missed the upgrade, after which a copy must be a cut. Without
    /// a leader of the control group the map stays as it is, so that a backup remains possible.
    pub(in crate::api) async fn learn_of_upgrade(&self) {
        if self.pack().is_none()
            && !self.spans_partitions()
            && self.require_nodes_of(Release::FOURTH, "a cut").is_ok()
        {
            Box::pin(self.router().confirm_map(MAP_WAIT)).await;
        }
    }

    /// Returns a view of each partition at one moment during the call, in slot order. Concurrent callers share them.
    pub(in crate::api) async fn cut_views(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Vec<View>, Failure> {
        let (seams, reading) = (self.router().seams(), linearizable(space, deadline));
        if !self.takes_cuts(space) {
            return self.pin_views(&reading).await;
        }
        let queue = self.state.cuts.queue(space);
        let earlier = queue.arrivals.fetch_add(1, Ordering::SeqCst);
        let last = seams.timeout(deadline.left(seams), queue.last.lock()).await;
        let mut last = last.map_err(|_| too_busy(space))?;
        let mut attempts = Attempts::new(self, space, deadline);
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
    }

    /// Returns the sequence of each partition at one moment during the call, in slot order. Needs [`Self::takes_cuts`].
    pub(in crate::api) async fn cut_sequences(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<Vec<Sequence>, Failure> {
        let mut attempts = Attempts::new(self, space, deadline);
        loop {
            let standings = self.standings(space, deadline).await?;
            let pinned = Vec::from_iter(standings.iter().map(|it| it.sequence));
            if attempts.confirm(&pinned).await? {
                return Ok(pinned);
            }
        }
    }

    /// In slot order.
    pub(in crate::api) async fn standings(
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
