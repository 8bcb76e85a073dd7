//! Finds the transactions across partitions of which the survivors have only a part.
//!
//! The evidence is the stored locks and decisions, and the steps of commits in the logs.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{InternalCommand, PartitionCommand};
use engram_core::partition::{Locks, read_decisions};
use engram_core::storage::{Reader, StorageError};
use engram_core::transaction::TransactionId;
use engram_core::types::{GroupId, HashSlot, Hlc, PartitionId};

use crate::control::ClusterMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// No survivor has its decision, so it is rolled back, even if its client was told that it committed.
    RolledBack,
    /// It committed, but some of its partitions have lost their part.
    Partial,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubt {
    pub id: TransactionId,
    pub space: String,
    pub millis: u64,
    pub fate: Fate,
    /// The partitions that will not have its writes.
    pub missing: BTreeSet<PartitionId>,
}

#[derive(Default)]
struct Steps {
    stamp: Hlc,
    home: Option<PartitionId>,
    written: BTreeSet<PartitionId>,
    /// The partitions that have any of its steps, and those of them that still hold its lock.
    seen: BTreeSet<PartitionId>,
    locked: BTreeSet<PartitionId>,
    /// The first decision stands.
    commits: Option<bool>,
    is_decision_kept: bool,
}

pub struct Evidence<'a> {
    map: &'a ClusterMap,
    transactions: BTreeMap<TransactionId, Steps>,
    /// The stamps of the oldest and the newest write in each partition's log.
    spans: BTreeMap<PartitionId, (Hlc, Hlc)>,
    /// Groups whose logs begin with their first entry.
    complete: BTreeSet<GroupId>,
}

impl<'a> Evidence<'a> {
    pub fn new(map: &'a ClusterMap) -> Self {
        Self {
            map,
            transactions: BTreeMap::new(),
            spans: BTreeMap::new(),
            complete: BTreeSet::new(),
        }
    }

    /// To be called before the partition's log is read.
    pub fn read_state(
        &mut self,
        partition: PartitionId,
        storage: &dyn Reader,
    ) -> Result<(), StorageError> {
        for lock in Locks::read(storage, partition)?.iter() {
            let steps = self.describe(
                (lock.id, partition, lock.stamp),
                Some(lock.home),
                &lock.others,
            );
            steps.locked.insert(partition);
        }
        for it in read_decisions(storage, partition)?.values() {
            let steps = self.describe((it.id, partition, it.stamp), None, &it.others);
            (steps.commits, steps.is_decision_kept) = (Some(true), true);
        }
        Ok(())
    }

    /// Without `home`, that is `partition`.
    fn describe(
        &mut self,
        (id, partition, stamp): (TransactionId, PartitionId, Hlc),
        home: Option<HashSlot>,
        others: &[HashSlot],
    ) -> &mut Steps {
        let space = self.map.partition(partition).map(|it| it.0);
        let owner = |slot: &HashSlot| Some(space?.partition_of(*slot).id);
        let steps = self.transactions.entry(id).or_default();
        steps.home = home.map_or(Some(partition), |it| owner(&it));
        steps
            .written
            .extend(others.iter().filter_map(owner).chain(steps.home));
        steps.seen.insert(partition);
        steps.stamp = steps.stamp.max(stamp);
        steps
    }

    pub fn note(&mut self, partition: PartitionId, command: &PartitionCommand, is_applied: bool) {
        if let PartitionCommand::Write(write) = command {
            return self.note_write(partition, write.stamp);
        }
        let Some((stamp, command)) = command.internal() else {
            return;
        };
        self.note_write(partition, stamp);
        match &*command {
            // One without writes only reserves unique values.
            InternalCommand::Prepare(it) if !(it.write.ops.is_empty() && it.edges.is_empty()) => {
                let id = TransactionId::of(&it.write);
                let steps = self.describe((id, partition, stamp), Some(it.home), &it.others);
                steps.locked.extend(Some(partition).filter(|_| !is_applied));
            }
            InternalCommand::Decide { id, commit } | InternalCommand::Resolve { id, commit } => {
                let steps = self.transactions.entry(*id).or_default();
                let commits = *steps.commits.get_or_insert(*commit);
                steps.seen.insert(partition);
                steps.locked.remove(&partition);
                steps.is_decision_kept |= commits && !is_applied && steps.home == Some(partition);
            }
            InternalCommand::DeleteDecisions(ids) => {
                for id in ids {
                    (self.transactions.entry(*id)).and_modify(|it| it.is_decision_kept = false);
                }
            }
            InternalCommand::Claimed(it) => drop(self.transactions.remove(&it.reservation)),
            _ => {}
        }
    }

    fn note_write(&mut self, partition: PartitionId, stamp: Hlc) {
        let span = self.spans.entry(partition).or_insert((stamp, stamp));
        span.1 = span.1.max(stamp);
    }

    pub fn note_complete(&mut self, group: GroupId) {
        self.complete.insert(group);
    }

    pub fn written_millis(&self, partition: PartitionId) -> Option<u64> {
        self.spans.get(&partition).map(|it| it.1.millis())
    }

    /// Whether a step with this stamp would still be in the partition's log.
    fn would_show(&self, partition: PartitionId, stamp: Hlc) -> bool {
        let group = self.map.partition(partition).map(|it| it.1.group);
        let span = self.spans.get(&partition);
        span.map_or(group.is_some_and(|it| self.complete.contains(&it)), |it| {
            it.0 <= stamp
        })
    }

    pub fn in_doubt(&self) -> Vec<InDoubt> {
        let judge = |(id, steps): (&TransactionId, &Steps)| {
            let (fate, missing) = match steps.commits {
                Some(false) => return None,
                None if steps.locked.is_empty() => return None,
                None => (Fate::RolledBack, steps.written.clone()),
                Some(true) => {
                    let unseen = steps.written.difference(&steps.seen);
                    let unseen = unseen.filter(|it| self.would_show(**it, steps.stamp));
                    // A lock whose home has no decision is rolled back.
                    let aborted = steps.locked.iter().filter(|_| !steps.is_decision_kept);
                    (Fate::Partial, unseen.chain(aborted).copied().collect())
                }
            };
            let (space, _) = self.map.partition(*missing.first()?)?;
            Some(InDoubt {
                id: *id,
                space: space.config.name.clone(),
                millis: steps.stamp.millis(),
                fate,
                missing,
            })
        };
        let mut found = Vec::from_iter(self.transactions.iter().filter_map(judge));
        found.sort_by_key(|it| it.millis);
        found
    }
}

#[cfg(test)]
mod tests {
    use engram_core::command::{Op, Write};
    use engram_core::transaction::{Prepare, WriteKeys};
    use engram_core::types::{ClientId, MemoryId};

    use super::*;
    use crate::control::apply::apply;
    use crate::control::{ControlCommand, samples};

    #[derive(Clone, Copy)]
    enum Step {
        Prepare,
        Decide(bool),
        Resolve,
        DeleteDecision,
    }

    /// The fate of a transaction of which its home and one other partition have these steps, and how many lack it.
    fn fate(logs: [&[Step]; 2]) -> Option<(Fate, usize)> {
        let mut map = ClusterMap::default();
        let space = ControlCommand::CreateSpace(samples::space("s", &[&[1], &[1]]));
        for command in [samples::init(), space] {
            apply(&mut map, &command).outcome.expect("accepted");
        }
        let partitions = &map.space("s").expect("created").partitions;
        let write = Write {
            client: ClientId::default(),
            counter: 1,
            retried: false,
            stamp: Hlc::default(),
            ops: vec![(0, Op::Expire(MemoryId::new("m").expect("an id")))],
        };
        let (id, mut evidence) = (TransactionId::of(&write), Evidence::new(&map));
        for (partition, steps) in partitions.iter().zip(logs) {
            evidence.note_complete(partition.group);
            for step in steps {
                let command = match *step {
                    Step::Prepare => InternalCommand::Prepare(Box::new(Prepare {
                        age: 0,
                        home: HashSlot(partitions[0].slots.start),
                        others: vec![HashSlot(partitions[1].slots.start)],
                        reserved: WriteKeys::default(),
                        edges: Vec::new(),
                        write: write.clone(),
                    })),
                    Step::Decide(commit) => InternalCommand::Decide { id, commit },
                    Step::Resolve => InternalCommand::Resolve { id, commit: true },
                    Step::DeleteDecision => InternalCommand::DeleteDecisions(vec![id]),
                };
                evidence.note(partition.id, &command.into(), false);
            }
        }
        evidence
            .in_doubt()
            .pop()
            .map(|it| (it.fate, it.missing.len()))
    }

    #[test]
    fn a_transaction_is_named_unless_it_will_end_as_it_was_decided() {
        use Step::{Decide, DeleteDecision, Prepare, Resolve};
        let (committed, partial) = (&[Prepare, Decide(true)][..], Some((Fate::Partial, 1)));
        assert_eq!(fate([committed, &[Prepare, Resolve]]), None);
        assert_eq!(fate([committed, &[Prepare]]), None);
        assert_eq!(
            fate([&[Prepare, Decide(false), Decide(true)], &[Prepare]]),
            None
        );
        assert_eq!(fate([&[Prepare], &[Prepare]]), Some((Fate::RolledBack, 2)));
        assert_eq!(fate([&[], &[Prepare]]), Some((Fate::RolledBack, 2)));
        assert_eq!(fate([committed, &[]]), partial);
        assert_eq!(fate([&[Prepare], &[Prepare, Resolve]]), partial);
        assert_eq!(fate([&[], &[Prepare, Resolve]]), partial);
        assert_eq!(
            fate([&[Prepare, Decide(true), DeleteDecision], &[Prepare]]),
            partial
        );
    }
}
