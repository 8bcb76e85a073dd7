//! Ends the transactions that their coordinators have left, and deletes the decisions that nobody needs.
//!
//! ```text
//! an old lock   Decide(abort) at its home, where the first decision stands; then Resolve with the answer
//! a decision    ask the other partitions for their locks; Resolve those; then DeleteDecisions
//! ```
//!
//! What must hold: every step may be repeated, by any node and at any time. A decision is deleted only after a
//! linearizable read or a Resolve has shown, for each of its partitions, that the lock is gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::command::{Applied, InternalCommand, OpOutcome};
use engram_core::limits::DECISIONS_PER_PARTITION_MAX;
use engram_core::partition::{Decision, Lock, Locks, Partition, Progress};
use engram_core::planted;
use engram_core::transaction::TransactionId;
use engram_core::types::{HashSlot, PartitionId};
use futures::future::{BoxFuture, join, join_all};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::holds::LocalHold;
use crate::control::{PartitionRecord, SpaceRecord};
use crate::routing::wire::{Answer, Ask, Record};
use crate::routing::{Deadline, Here, ReadAt, ReadError, Router, WriteError};

/// How long a coordinator has to decide, besides the time that its transaction took before it got the lock.
const LOCK_PATIENCE: Duration = Duration::from_secs(1);
/// How long a lock can stay before recovery aborts its transaction.
const LOCK_PATIENCE_MAX: Duration = Duration::from_secs(10);
/// A lock that outlasts its patience by so much is reported.
const OVERDUE_AFTER: Duration = Duration::from_secs(2);
/// How long a step may take, so that a partition that is down delays the others only briefly.
const STEP_WAIT: Duration = Duration::from_secs(2);

/// Why locks or decisions remain. A later attempt goes on from there.
#[derive(Debug, thiserror::Error)]
pub enum Unsettled {
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("partition {0} gave an unexpected answer about a transaction")]
    Unexpected(PartitionId),
    #[error("transactions still hold locks in partition {0}; `engram cluster health` names them")]
    Locked(PartitionId),
}

/// Asks a replica for its locks, the oldest first.
#[derive(Clone, Serialize, Deserialize)]
pub struct LocksQuery;

/// Field order is part of the peer protocol.
#[derive(Debug, Serialize, Deserialize)]
pub struct LockReport {
    pub id: TransactionId,
    pub home: HashSlot,
    pub held: Duration,
    pub is_overdue: bool,
}

impl Ask for LocksQuery {
    const NAME: &'static str = "locks";
    type Partial = Vec<LockReport>;
    type Codec = Record;
}

/// When this node first saw each transaction as far as it is. Followers keep that too, so a new leader does not start to
/// wait anew.
#[derive(Default)]
pub(super) struct Sightings(Mutex<BTreeMap<(PartitionId, TransactionId), Sighting>>);

#[derive(Clone, Copy)]
struct Sighting {
    progress: Progress,
    at: Duration,
    /// How old the lock was then, as far as this node can tell.
    earlier: Duration,
}

impl Sighting {
    fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.at) + self.earlier
    }
}

/// How long a lock may stay that was taken at this time. A retry keeps its age, so a transaction that was aborted for being
/// slow gets longer the next time.
#[must_use]
pub fn lock_patience(age: u64, locked_millis: u64) -> Duration {
    let taken = Duration::from_millis(locked_millis.saturating_sub(age));
    (LOCK_PATIENCE + taken).min(LOCK_PATIENCE_MAX)
}

fn patience(lock: &Lock) -> Duration {
    lock_patience(lock.age, lock.stamp.millis())
}

impl Here {
    /// Notes the locks of all replicas here. Returns the partitions with locks or decisions that this node leads.
    #[must_use]
    pub fn survey_transactions(&self) -> Vec<Arc<Partition>> {
        let (mut open, now) = (self.open_partitions(), self.seams().clock.monotonic());
        open.retain(|(_, replica)| replica.has_transactions());
        // A single node can trust the stamps. Local commands may each run for less time than a lock may stay.
        let (is_alone, millis) = (self.is_only_node(), self.seams().clock.wall_millis());
        let mut seen = self.transactions().sightings.0.lock();
        let (before, mut decisions) = (std::mem::take(&mut *seen), 0);
        for (_, replica) in &open {
            decisions += replica.decision_count();
            for (lock, progress) in replica.locks().transactions() {
                let key = (replica.id(), lock.id);
                let earlier = match before.get(&key) {
                    Some(known) if known.progress == progress => known.age(now),
                    None if is_alone => {
                        Duration::from_millis(millis.saturating_sub(lock.stamp.millis()))
                    }
                    _ => Duration::ZERO,
                };
                seen.insert(
                    key,
                    Sighting {
                        progress,
                        at: now,
                        earlier,
                    },
                );
            }
        }
        let oldest = seen.values().map(|it| it.earlier).max().unwrap_or_default();
        metrics::gauge!("engram_locks").set(seen.len() as f64);
        metrics::gauge!("engram_lock_oldest_seconds").set(oldest.as_secs_f64());
        metrics::gauge!("engram_transaction_decisions").set(decisions as f64);
        drop(seen);
        let led = open.into_iter().filter(|(group, _)| self.leads(*group));
        led.map(|(_, replica)| replica).collect()
    }

    fn held_for(&self, partition: PartitionId, lock: &Lock) -> Duration {
        let now = self.seams().clock.monotonic();
        let seen = self.transactions().sightings.0.lock();
        (seen.get(&(partition, lock.id))).map_or(Duration::ZERO, |it| it.age(now))
    }

    pub(in crate::routing) fn report_locks(&self, replica: &Partition) -> Answer {
        let report = |(lock, _): (&Lock, _)| {
            let held = self.held_for(replica.id(), lock);
            LockReport {
                id: lock.id,
                home: lock.home,
                held,
                is_overdue: held >= patience(lock) + OVERDUE_AFTER,
            }
        };
        LocksQuery::wrap_answer(replica.locks().transactions().map(report).collect())
    }
}

/// Keeps new transactions out of a partition until it is dropped.
pub struct Drained {
    _hold: LocalHold,
}

impl Router {
    /// Resolves the old locks of a partition, and deletes the decisions that it no longer needs.
    pub fn recover<'a>(&'a self, replica: &'a Partition) -> BoxFuture<'a, Result<(), Unsettled>> {
        Box::pin(async move {
            let (map, locks) = (self.map(), replica.locks());
            let Some((space, place)) = map.partition(replica.id()) else {
                return Ok(());
            };
            let mut old = Vec::new();
            for (lock, _) in locks.transactions() {
                if self.here().held_for(place.id, lock) >= patience(lock) {
                    old.push(self.end_lock(place, space.partition_of(lock.home), lock));
                }
            }
            let decisions = replica.decisions(DECISIONS_PER_PARTITION_MAX);
            let deleted = Box::pin(self.delete_decisions(space, place, decisions));
            let (ended, deleted) = join(join_all(old), deleted).await;
            ended.into_iter().chain([deleted]).collect()
        })
    }

    /// Leaves a partition that this node leads without locks and decisions, as `Seal` requires.
    pub async fn drain(&self, replica: &Partition, wait: Duration) -> Result<Drained, Unsettled> {
        let hold = self.here().transactions().gates.hold(replica.id(), None);
        let unlocked = async {
            hold.until_prepares_are_answered().await;
            let is_unlocked =
                |locks: &Locks| locks.is_empty() || replica.unfinished_transaction().is_none();
            self.here().until_locks(replica, is_unlocked).await;
        };
        let unlocked = self.seams().timeout(wait, unlocked).await;
        unlocked.map_err(|_| Unsettled::Locked(replica.id()))?;
        if replica.unfinished_transaction().is_some() {
            self.recover(replica).await?;
        }
        Ok(Drained { _hold: hold })
    }

    /// The locks of a partition, from a replica that is so fresh.
    pub fn locks_of(
        &self,
        place: PartitionRecord,
        at: ReadAt,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Vec<LockReport>, Unsettled>> {
        Box::pin(async move {
            let read = self
                .read(place, &LocksQuery.into_read_query(), &at, deadline)
                .await?;
            LocksQuery::unwrap_answer(read.answer).ok_or(Unsettled::Unexpected(place.id))
        })
    }

    async fn end_lock(
        &self,
        place: PartitionRecord,
        home: PartitionRecord,
        lock: &Lock,
    ) -> Result<(), Unsettled> {
        let id = lock.id;
        // The home gets the most pieces, so it shows whether the coordinator is still sending them.
        if lock.piece.is_some() && home.id != place.id {
            let at_home = self
                .locks_of(home, ReadAt::Stale, self.deadline(STEP_WAIT))
                .await;
            if at_home
                .iter()
                .flatten()
                .any(|it| it.id == id && !it.is_overdue)
            {
                return Ok(());
            }
        }
        let abort = InternalCommand::Decide { id, commit: false };
        let decided = match home.id == place.id || !planted!("participant-aborts-alone") {
            true => self.apply_step(home, abort).await?,
            false => OpOutcome::CONFLICT,
        };
        let commit = decided == OpOutcome::DONE;
        // The home forgets a commit only after its last lock has gone.
        if !commit && decided != OpOutcome::CONFLICT && decided != OpOutcome::CommitUnknown {
            return Err(Unsettled::Unexpected(home.id));
        }
        if home.id != place.id {
            self.resolve(place, id, commit).await?;
        }
        tracing::info!(partition = %place.id, transaction = %id, commit, "resolved an abandoned lock");
        metrics::counter!("engram_locks_recovered_total").increment(1);
        Ok(())
    }

    async fn delete_decisions(
        &self,
        space: &SpaceRecord,
        home: PartitionRecord,
        decisions: Vec<Decision>,
    ) -> Result<(), Unsettled> {
        let (mut by_partition, mut finished) = (BTreeMap::new(), BTreeSet::new());
        for decision in &decisions {
            finished.insert(decision.id);
            for slot in &decision.others {
                let place = space.partition_of(*slot);
                let (_, ids) = by_partition
                    .entry(place.id)
                    .or_insert((place, BTreeSet::new()));
                ids.insert(decision.id);
            }
        }
        let mut asked = Vec::with_capacity(by_partition.len());
        for (place, ids) in by_partition.values() {
            asked.push(self.finish_commits(*place, ids));
        }
        let results = join_all(asked).await;
        for ((_, ids), result) in by_partition.values().zip(&results) {
            if result.is_err() && !planted!("decision-deleted-early") {
                finished.retain(|id| !ids.contains(id));
            }
        }
        if !finished.is_empty() {
            let delete = InternalCommand::DeleteDecisions(Vec::from_iter(finished));
            self.apply_step(home, delete).await?;
        }
        results.into_iter().collect()
    }

    /// Succeeds once the partition has applied its parts of all these committed transactions.
    async fn finish_commits(
        &self,
        place: PartitionRecord,
        committed: &BTreeSet<TransactionId>,
    ) -> Result<(), Unsettled> {
        let locks = self.locks_of(place, ReadAt::Linearizable, self.deadline(STEP_WAIT));
        let mut resolving = Vec::new();
        for lock in locks.await? {
            if committed.contains(&lock.id) {
                resolving.push(self.resolve(place, lock.id, true));
            }
        }
        join_all(resolving).await.into_iter().collect()
    }

    async fn resolve(
        &self,
        place: PartitionRecord,
        id: TransactionId,
        commit: bool,
    ) -> Result<(), Unsettled> {
        match self
            .apply_step(place, InternalCommand::Resolve { id, commit })
            .await?
        {
            OpOutcome::DONE => Ok(()),
            _ => Err(Unsettled::Unexpected(place.id)),
        }
    }

    async fn apply_step(
        &self,
        place: PartitionRecord,
        command: InternalCommand,
    ) -> Result<OpOutcome, Unsettled> {
        let mut applied = self.repeat_for_pieces(place, command, STEP_WAIT).await?;
        let outcome = applied.outcomes.pop().map(|(_, outcome)| outcome);
        outcome.ok_or(Unsettled::Unexpected(place.id))
    }

    /// Repeats a `Decide` or a `Resolve` until no piece of its transaction is left. Each may take `wait`.
    pub fn repeat_for_pieces(
        &self,
        place: PartitionRecord,
        command: InternalCommand,
        wait: Duration,
    ) -> BoxFuture<'_, Result<Applied, WriteError>> {
        Box::pin(async move {
            loop {
                let step = self.command(place, command.clone().into(), self.deadline(wait));
                let applied = step.await?;
                if applied.outcomes.len() < 2 {
                    return Ok(applied);
                }
            }
        })
    }
}
