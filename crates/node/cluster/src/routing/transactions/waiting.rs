//! Reads and writes that meet a lock.
//!
//! A transaction may be acknowledged while some of its partitions still have only its lock. So a read waits for the
//! locks that it finds on arrival. It ignores later ones, whose transactions are concurrent with it.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_core::command::{Applied, OpOutcome, PartitionCommand};
use engram_core::device_sync::SyncQuestion;
use engram_core::partition::{Locks, Partition};
use engram_core::planted;
use engram_core::transaction::TransactionId;
use engram_core::types::{EdgeContext, PartitionId};
use engram_proto::peer::{ExportQuery, HistoryQuery, StatusQuery};

use crate::control::PartitionRecord;
use crate::replica::Purpose;
use crate::routing::wire::{Ask as _, ReadQuery};
use crate::routing::{Deadline, Here, ReadAt, Refusal, Router};

const STILL_LOCKED: &str =
    "has locked the data; try again, and run `engram cluster health` if this lasts";
/// A write that has met so many locks keeps new ones out until it is applied.
const LOCKS_MET_BEFORE_HOLD: usize = 2;
/// With less time left, a locked write is not proposed again: its outcome might stay unknown.
const REPEAT_TIME_LEAST: Duration = Duration::from_millis(500);

/// The transaction whose lock has kept a command from being applied.
pub fn lock_holder(applied: &Applied) -> Option<TransactionId> {
    applied.outcomes.first()?.1.lock_holder()
}

/// The answer to a Prepare that stays out of the log. It names no holder.
pub fn turned_away(replica: &Partition) -> Applied {
    Applied {
        sequence: replica.sequence(),
        outcomes: vec![(0, OpOutcome::Locked(TransactionId::default()))],
    }
}

pub fn is_futile_to_repeat(refusal: &Refusal, left: Duration) -> bool {
    left < REPEAT_TIME_LEAST
        && matches!(refusal, Refusal::Overloaded(why) if why.ends_with(STILL_LOCKED))
}

fn ids_of(locks: &Locks) -> Vec<TransactionId> {
    locks.transactions().map(|(lock, _)| lock.id).collect()
}

impl Here {
    /// Waits until the replica's locks pass a test. It never returns for a replica that is replaced meanwhile.
    pub(super) async fn until_locks(&self, replica: &Partition, test: impl Fn(&Locks) -> bool) {
        let advances = self.locals().advances(replica.id());
        loop {
            let advanced = advances.notified();
            if test(&replica.locks()) {
                return;
            }
            advanced.await;
        }
    }

    /// Waits until none of these transactions has a lock in the replica.
    pub(in crate::routing) async fn await_unlocked(
        &self,
        replica: &Partition,
        ids: &[TransactionId],
        wait: Duration,
    ) -> Result<(), Refusal> {
        if ids.is_empty() {
            return Ok(());
        }
        metrics::counter!("engram_lock_waits_total").increment(1);
        let holder = |locks: &Locks| ids.iter().copied().find(|id| locks.get(*id).is_some());
        let unlocked = self.until_locks(replica, |locks| holder(locks).is_none());
        let _ = Box::pin(self.seams().timeout(wait, unlocked)).await;
        holder(&replica.locks()).map_or(Ok(()), |id| Err(still_locked(id)))
    }

    /// The transactions that a read has to wait for, unless it is stale.
    pub(in crate::routing) fn awaited_by(
        &self,
        locks: &Locks,
        read: &ReadQuery,
    ) -> Vec<TransactionId> {
        if locks.is_empty() || read.as_of.is_some() || planted!("get-ignores-locks") {
            return Vec::new();
        }
        let query = &read.query;
        if let Some(reader) = self.reader_of(query) {
            return (reader.awaits)(query, locks);
        }
        // A spread asks for the status to find a replica that is fresh enough.
        let awaits_all = StatusQuery::from_query(query).is_some_and(|it| !it.measures_records)
            || HistoryQuery::from_query(query).is_some_and(|it| it.waits_beyond.is_none())
            || matches!(query.name(), ExportQuery::NAME | SyncQuestion::NAME);
        match awaits_all {
            true => ids_of(locks),
            false => Vec::new(),
        }
    }

    /// Refuses the answer to a read that may have seen only some pieces of a transaction, so that it is sent again.
    pub(in crate::routing) fn check_undivided(
        &self,
        read: &ReadQuery,
        [before, after]: [&Locks; 2],
    ) -> Result<(), Refusal> {
        let has_pieces = |id: &TransactionId| before.get(*id).is_some_and(|it| it.piece.is_some());
        let ended = (self.awaited_by(before, read).into_iter())
            .filter(|it| has_pieces(it) && after.get(*it).is_none());
        let applying =
            (self.awaited_by(after, read).into_iter()).filter(|it| after.progress(*it).applied > 0);
        ended
            .chain(applying)
            .next()
            .map_or(Ok(()), |id| Err(still_locked(id)))
    }

    /// As [`Self::propose`]. The command keeps its stamp and contexts, which any further attempt replaces.
    pub(in crate::routing) async fn propose_in_place(
        &self,
        partition: PartitionId,
        command: &mut PartitionCommand,
        wait: Duration,
    ) -> Result<Applied, Refusal> {
        let (seams, deadline) = (self.seams(), Deadline::after(self.seams(), wait));
        // A split drains the locks itself.
        let waits = command.prepare().is_none() && !matches!(command, PartitionCommand::Split(_));
        let (mut left, mut locks_met, mut _hold) = (wait, 0, None);
        loop {
            let applied = self.propose_once(partition, command, left).await?;
            let Some(holder) = lock_holder(&applied).filter(|_| waits) else {
                return Ok(applied);
            };
            // Half of the time is left for the log.
            let patience = deadline.left(seams).saturating_sub(wait / 2);
            if patience.is_zero() {
                return Err(still_locked(holder));
            }
            locks_met += 1;
            if locks_met == LOCKS_MET_BEFORE_HOLD {
                _hold = Some(self.transactions().gates.hold(partition, None));
            }
            let (_, replica) = self.replica(partition, Purpose::Use).await?;
            self.await_unlocked(&replica, &[holder], patience).await?;
            left = deadline.left(seams);
        }
    }
}

fn still_locked(holder: TransactionId) -> Refusal {
    Refusal::Overloaded(format!("transaction {holder} {STILL_LOCKED}"))
}

impl Router {
    /// As [`Self::ready_here`], for a caller that reads the replicas itself. It also waits for their locks.
    pub async fn unlocked_here(
        &self,
        places: &[PartitionRecord],
        at: impl Fn(PartitionId) -> ReadAt,
        deadline: Deadline,
    ) -> BTreeMap<PartitionId, EdgeContext> {
        let mut ready = self.ready_here(places, &at, deadline).await;
        let mut locked = Vec::new();
        for id in ready.keys() {
            if let Some(replica) = self.here().partition(*id)
                && !replica.locks().is_empty()
                && at(*id) != ReadAt::Stale
            {
                locked.push((ids_of(&replica.locks()), replica));
            }
        }
        let until = self.deadline(self.shared_wait(deadline, 1));
        for (ids, replica) in locked {
            let left = until.left(self.seams());
            match self.here().await_unlocked(&replica, &ids, left).await {
                Ok(()) => ready.insert(replica.id(), replica.context()),
                Err(_) => ready.remove(&replica.id()),
            };
        }
        ready
    }
}
