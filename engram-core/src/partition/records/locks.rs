//! The locks and decisions of transactions across partitions (ADR 0064). Field order is the on-disk format.
//!
//! A partition keeps all of them in memory too. The writes that a lock stands for are a record of their own, which is
//! read only to apply them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::read;
use crate::keys::{self, Section};
use crate::storage::{Reader, StorageError};
use crate::transaction::{KeyGroup, ReadKeys, TransactionId, WriteKeys};
use crate::types::{HashSlot, Hlc, MemoryHash, PartitionId, Sequence};

/// The records that a command writes, or on which its outcome depends. Commands whose footprints do not meet have the
/// same effect in either order.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Footprint {
    pub memories: BTreeSet<MemoryHash>,
    /// The two ends of each edge. They also stand for its parallel edges.
    pub pairs: BTreeSet<(MemoryHash, MemoryHash)>,
    pub sources: Ends,
    pub targets: Ends,
}

/// The memories at one end of the edges in a [`Footprint`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Ends {
    pub of_pairs: BTreeSet<MemoryHash>,
    /// All edges at these memories count, future ones too.
    pub of_all: BTreeSet<MemoryHash>,
}

impl Ends {
    fn meets(&self, other: &Self) -> bool {
        !self.of_all.is_disjoint(&other.of_pairs) || !self.of_pairs.is_disjoint(&other.of_all)
    }
}

impl Footprint {
    fn meets(&self, other: &Self) -> bool {
        !self.memories.is_disjoint(&other.memories)
            || !self.pairs.is_disjoint(&other.pairs)
            || self.sources.meets(&other.sources)
            || self.targets.meets(&other.targets)
    }
}

/// One partition's part of a transaction that is prepared, and neither applied nor aborted here.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Lock {
    pub id: TransactionId,
    /// The lower one has precedence.
    pub age: u64,
    /// A slot of the partition that decides, and one of each other written partition.
    pub home: HashSlot,
    pub others: Vec<HashSlot>,
    /// The stamp and the sequence of the `Prepare`.
    pub stamp: Hlc,
    pub sequence: Sequence,
    /// Readers test these keys.
    pub keys: WriteKeys,
    /// Writers test these records.
    pub(in crate::partition) footprint: Footprint,
    /// It writes a content or a vector, so the partition's model must stay.
    pub(in crate::partition) needs_model: bool,
}

impl Lock {
    #[must_use]
    pub fn holds_memory(&self, memory: MemoryHash) -> bool {
        self.footprint.memories.contains(&memory)
    }

    #[must_use]
    pub fn holds_memories(&self) -> bool {
        !self.footprint.memories.is_empty()
    }

    /// Whether it creates, changes or deletes a memory of the scope with this name.
    #[must_use]
    pub fn changes_scope(&self, name: &str) -> bool {
        let group = KeyGroup::nodes(Some(name), None);
        ReadKeys::from_iter([group.members(), group.contents()]).meets(&self.keys)
    }
}

/// The locks of one state of a partition, in the order of the log. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Locks(Arc<Vec<Arc<Lock>>>);

impl Locks {
    /// # Errors
    /// When storage cannot be read.
    pub fn read(reader: &dyn Reader, id: PartitionId) -> Result<Self, StorageError> {
        let mut locks: Vec<Lock> = read_all(reader, id, Section::Locks, "a lock")?;
        locks.sort_by_key(|it| it.sequence);
        Ok(Self(Arc::new(locks.into_iter().map(Arc::new).collect())))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Lock> + Clone {
        self.0.iter().map(|it| &**it)
    }

    #[must_use]
    pub fn get(&self, id: TransactionId) -> Option<&Lock> {
        self.iter().find(|it| it.id == id)
    }

    /// The first transaction that holds any of these records.
    pub(in crate::partition) fn holder_of(&self, footprint: &Footprint) -> Option<TransactionId> {
        let lock = self.iter().find(|it| it.footprint.meets(footprint))?;
        Some(lock.id)
    }

    pub(in crate::partition) fn push(&mut self, lock: Lock) {
        Arc::make_mut(&mut self.0).push(Arc::new(lock));
    }

    pub(in crate::partition) fn remove(&mut self, id: TransactionId) {
        Arc::make_mut(&mut self.0).retain(|it| it.id != id);
    }
}

/// A commit that its home keeps until no other partition holds a lock of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Decision {
    pub id: TransactionId,
    /// A slot of each other written partition.
    pub others: Vec<HashSlot>,
    /// The stamp and the sequence of the `Decide`.
    pub stamp: Hlc,
    pub sequence: Sequence,
}

pub type Decisions = BTreeMap<TransactionId, Decision>;

/// # Errors
/// When storage cannot be read.
pub fn read_decisions(reader: &dyn Reader, id: PartitionId) -> Result<Decisions, StorageError> {
    let decisions: Vec<Decision> = read_all(reader, id, Section::Decisions, "a commit decision")?;
    Ok(decisions.into_iter().map(|it| (it.id, it)).collect())
}

fn read_all<T: DeserializeOwned>(
    reader: &dyn Reader,
    id: PartitionId,
    section: Section,
    what: &str,
) -> Result<Vec<T>, StorageError> {
    let (family, range) = section.range(id);
    read::range(reader, family, &range)
        .map(|record| keys::decode(&record?.1).map_err(|error| error.at(what)))
        .collect()
}
