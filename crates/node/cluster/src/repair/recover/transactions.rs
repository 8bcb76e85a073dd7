//! Finds the transactions across partitions of which the survivors have only a part.
//!
//! The evidence is the stored locks and decisions, and the steps of commits in the logs.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{InternalCommand, PartitionCommand};
use engram_core::partition::{Locks, read_decisions};
use engram_core::storage::{Reader, StorageError};
use engram_core::transaction::{Piece, TransactionId};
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
    /// The partitions where it has ended, so that a repeated `Prepare` takes no lock.
    ended: BTreeSet<PartitionId>,
    /// For each partition that has pieces, whether it has the last.
    has_all_pieces: BTreeMap<PartitionId, bool>,
    /// The first decision stands.
    commits: Option<bool>,
    is_decision_kept: bool,
}

impl Steps {
    fn note_piece(&mut self, partition: PartitionId, piece: Option<Piece>) {
        if let Some(piece) = piece {
            *self.has_all_pieces.entry(partition).or_default() |= piece.is_last;
        }
    }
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
    pub(crate) fn read_state(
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
            steps.note_piece(partition, lock.piece);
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
        let internal = match command {
            PartitionCommand::Internal { stamp, command } => Some((*stamp, command)),
            _ => None,
        };
        // The leader stamps the write of a command that has one, and not the command.
        let Some(stamp) = (command.write().map(|it| it.stamp)).or(internal.map(|it| it.0)) else {
            return;
        };
        let span = self.spans.entry(partition).or_insert((stamp, stamp));
        span.1 = span.1.max(stamp);
        let Some((_, command)) = internal else {
            return;
        };
        // A parent has ended its transactions before its split. They name it by the slot that its first child has now.
        let (partition, is_applied) = match self.map.replaced(partition) {
            Some((space, parent)) => (space.partition_of(HashSlot(parent.slots.start)).id, true),
            None => (partition, is_applied),
        };
        match command {
            // One without writes only reserves unique values.
            InternalCommand::Prepare(it) | InternalCommand::PreparePiece(it, _)
                if !(it.write.ops.is_empty() && it.edges.is_empty()) =>
            {
                let id = TransactionId::of(&it.write);
                let steps = self.describe((id, partition, stamp), Some(it.home), &it.others);
                if let InternalCommand::PreparePiece(_, piece) = command {
                    steps.note_piece(partition, Some(*piece));
                }
                if !is_applied && !steps.ended.contains(&partition) {
                    steps.locked.insert(partition);
                }
            }
            InternalCommand::Decide { id, commit } | InternalCommand::Resolve { id, commit } => {
                let steps = self.transactions.entry(*id).or_default();
                let commits = *steps.commits.get_or_insert(*commit);
                steps.seen.insert(partition);
                steps.locked.remove(&partition);
                steps.ended.insert(partition);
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

    pub(crate) fn note_complete(&mut self, group: GroupId) {
        self.complete.insert(group);
    }

    pub fn written_millis(&self, partition: PartitionId) -> Option<u64> {
        self.spans.get(&partition).map(|it| it.1.millis())
    }

    /// Whether a step with this stamp would still be in the partition's log.
    fn would_show(&self, partition: PartitionId, stamp: Hlc) -> bool {
        let Some((space, place)) = self.map.partition(partition) else {
            return false;
        };
        let served = |it: PartitionId| self.spans.get(&it).is_some_and(|it| it.0 <= stamp);
        if !self.complete.contains(&place.group) {
            return served(partition);
        }
        // Until a split, the first slot of its first child stood for the parent, whose writes the child has as records.
        let mut replaced = space.splits().replaced.iter();
        let parent = replaced.rfind(|it| it.slots.start == place.slots.start);
        parent.is_none_or(|it| space.partitions_within(it.slots).any(|it| served(it.id)))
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
                    let cut_short = steps.has_all_pieces.iter().filter(|it| !*it.1);
                    let missing = unseen.chain(aborted).chain(cut_short.map(|it| it.0));
                    (Fate::Partial, missing.copied().collect())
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
    use engram_core::types::{ClientId, MemoryId, NodeId, Release};

    use super::*;
    use crate::control::apply::apply;
    use crate::control::splits::SplitChange;
    use crate::control::{ControlCommand, samples};

    #[derive(Clone, Copy)]
    enum Step {
        Prepare,
        /// Whether it is the last.
        Piece(bool),
        Decide(bool),
        Resolve,
        DeleteDecision,
        /// Another write, at this time.
        Write(u64),
    }

    /// The time of the transaction.
    const MILLIS: u64 = 1_800_000_000_000;

    /// The fate of a transaction of which its home and one other partition have these steps, and how many lack it.
    /// With a third log, the other partition has been split, and the last two logs are those of its children.
    fn fate<const N: usize>(logs: [&[Step]; N]) -> Option<(Fate, usize)> {
        let mut map = ClusterMap::default();
        let space = ControlCommand::CreateSpace(samples::space("s", &[&[1], &[1]]));
        for command in [samples::init(), space] {
            apply(&mut map, &command).outcome.expect("accepted");
        }
        let space = map.space("s").expect("created");
        let (space, parent) = (space.config.space, space.partitions[1]);
        let cut = SplitChange::Cut(
            parent.id,
            parent.slots.start + 9,
            [vec![NodeId(1)], vec![NodeId(1)]],
        );
        for change in [cut, SplitChange::Switch(parent.id)]
            .into_iter()
            .filter(|_| N == 3)
        {
            map.release = Release::FOURTH;
            let command = ControlCommand::Split(space, change);
            apply(&mut map, &command).outcome.expect("accepted");
        }
        let partitions = &map.space("s").expect("created").partitions;
        let write = |millis| Write {
            client: ClientId::default(),
            counter: 1,
            retried: false,
            stamp: Hlc::from_millis(millis),
            ops: vec![(0, Op::Expire(MemoryId::new("m").expect("an id")))],
        };
        let (id, mut evidence) = (TransactionId::of(&write(0)), Evidence::new(&map));
        for (partition, steps) in partitions.iter().zip(logs) {
            evidence.note_complete(partition.group);
            for step in steps {
                let prepare = Box::new(Prepare {
                    age: 0,
                    home: HashSlot(partitions[0].slots.start),
                    others: vec![HashSlot(partitions[1].slots.start)],
                    reserved: WriteKeys::default(),
                    edges: Vec::new(),
                    write: write(0),
                });
                let command = match *step {
                    Step::Prepare => InternalCommand::Prepare(prepare).into(),
                    Step::Piece(is_last) => {
                        let piece = Piece {
                            number: 0,
                            is_last,
                            total: 4,
                        };
                        InternalCommand::PreparePiece(prepare, piece).into()
                    }
                    Step::Decide(commit) => InternalCommand::Decide { id, commit }.into(),
                    Step::Resolve => InternalCommand::Resolve { id, commit: true }.into(),
                    Step::DeleteDecision => InternalCommand::DeleteDecisions(vec![id]).into(),
                    Step::Write(_) => PartitionCommand::Write(write(0)),
                };
                let millis = if let Step::Write(millis) = *step {
                    millis
                } else {
                    MILLIS
                };
                evidence.note(partition.id, &stamped(command, millis), false);
            }
        }
        let found = evidence.in_doubt().pop()?;
        assert_eq!(found.millis, MILLIS);
        Some((found.fate, found.missing.len()))
    }

    /// As a leader proposes it.
    fn stamped(mut command: PartitionCommand, millis: u64) -> PartitionCommand {
        if let Some(write) = command.write_mut() {
            write.stamp = Hlc::from_millis(millis);
        } else if let PartitionCommand::Internal { stamp, .. } = &mut command {
            *stamp = Hlc::from_millis(millis);
        }
        command
    }

    #[test]
    fn the_children_of_a_split_lack_only_later_transactions() {
        use Step::{Decide, Prepare, Write};
        let (committed, partial) = (&[Prepare, Decide(true)][..], Some((Fate::Partial, 1)));
        let (earlier, later) = (&[Write(MILLIS - 5)][..], &[Write(MILLIS + 5)][..]);
        assert_eq!(fate([committed, &[], &[]]), None);
        assert_eq!(fate([committed, later, later]), None);
        assert_eq!(fate([committed, earlier, &[]]), partial);
        assert_eq!(fate([committed, &[], earlier]), partial);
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
        let finished = &[Prepare, Decide(true), DeleteDecision][..];
        assert_eq!(fate([finished, &[Prepare, Resolve, Prepare]]), None);
        assert_eq!(fate([committed, &[]]), partial);
        assert_eq!(fate([committed, &[Step::Piece(false)]]), partial);
        assert_eq!(fate([committed, &[false, true].map(Step::Piece)]), None);
        assert_eq!(fate([&[Prepare], &[Prepare, Resolve]]), partial);
        assert_eq!(fate([&[], &[Prepare, Resolve]]), partial);
        assert_eq!(
            fate([&[Prepare, Decide(true), DeleteDecision], &[Prepare]]),
            partial
        );
    }
}
