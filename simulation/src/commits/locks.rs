//! Watches the locks and decisions of all replicas after every tick.
//!
//! A client meets a breach of these rules only after further bad luck, such as a request table that has overflowed.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::partition::Partition;
use engram_core::split::SplitStage;
use engram_core::transaction::TransactionId;
use engram_core::types::{HashSlot, PartitionId, Sequence};

use super::SPACE;
use crate::world::World;

#[derive(Debug, PartialEq)]
struct Held {
    sequence: Sequence,
    /// With their homes.
    locks: BTreeMap<TransactionId, HashSlot>,
    decisions: BTreeSet<TransactionId>,
}

#[derive(Default)]
pub struct LockWatcher {
    /// The newest state that any replica has had.
    newest: BTreeMap<PartitionId, Held>,
    taken_at: BTreeMap<(PartitionId, TransactionId), Sequence>,
    /// The transactions that took a lock, in order.
    pub prepared: Vec<TransactionId>,
    pub committed: BTreeSet<TransactionId>,
}

impl LockWatcher {
    pub fn look(&mut self, world: &World) -> Result<(), String> {
        for replica in world.open_replicas() {
            self.look_at(&replica)?;
        }
        for (partition, held) in &self.newest {
            for (id, home) in held.locks.iter().filter(|it| self.committed.contains(it.0)) {
                let home = world
                    .partition_of(SPACE, *home)
                    .and_then(|it| self.newest.get(&it.id));
                if home.is_some_and(|it| !it.decisions.contains(id)) {
                    return Err(format!(
                        "lost decision: {id} is committed, and still locks partition {partition}"
                    ));
                }
            }
        }
        Ok(())
    }

    fn look_at(&mut self, replica: &Partition) -> Result<(), String> {
        let (partition, locks) = (replica.id(), replica.locks());
        match replica.split_state().stage {
            SplitStage::Filling => return Ok(()),
            SplitStage::Sealed | SplitStage::Retired if replica.has_transactions() => {
                return Err(format!(
                    "partition {partition} was sealed with a lock or a decision"
                ));
            }
            _ => {}
        }
        for lock in locks.iter() {
            if *self
                .taken_at
                .entry((partition, lock.id))
                .or_insert(lock.sequence)
                != lock.sequence
            {
                return Err(format!(
                    "{} has locked partition {partition} twice",
                    lock.id
                ));
            }
            if !self.prepared.contains(&lock.id) {
                self.prepared.push(lock.id);
            }
        }
        let held = Held {
            sequence: replica.sequence(),
            locks: locks.iter().map(|it| (it.id, it.home)).collect(),
            decisions: replica
                .decisions(usize::MAX)
                .iter()
                .map(|it| it.id)
                .collect(),
        };
        match self.newest.get(&partition) {
            Some(newest) if newest.sequence > held.sequence || *newest == held => {}
            Some(newest) if newest.sequence == held.sequence => {
                return Err(format!(
                    "replicas of partition {partition} differ: {newest:?} and {held:?}"
                ));
            }
            _ => {
                tracing::debug!(%partition, ?held);
                self.committed.extend(&held.decisions);
                self.newest.insert(partition, held);
            }
        }
        Ok(())
    }
}
