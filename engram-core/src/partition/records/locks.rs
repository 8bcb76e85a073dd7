//! The locks and decisions of transactions across partitions (ADR 0064). Field order is the on-disk format.
//!
//! A partition keeps all of them in memory too. The writes that a lock stands for are a record of their own, which is
//! read only to apply them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::read;
use crate::keys::{self, Section};
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::{KeyGroup, Piece, ReadKeys, TransactionId, WriteKeys};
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

/// One partition's part of a transaction that has not ended here, or one piece of that.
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
    #[serde(skip)]
    pub piece: Option<Piece>,
}

impl Lock {
    /// Version 1, then `piece`.
    const OF_PIECE: u8 = 2;

    pub(in crate::partition) fn encode(&self) -> Vec<u8> {
        match self.piece {
            Some(piece) => keys::encode_as(Self::OF_PIECE, &(self, piece)),
            None => keys::encode(self),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let with_piece = |(lock, piece): (Self, Piece)| Self {
            piece: Some(piece),
            ..lock
        };
        let lock = match bytes.first() {
            Some(&Self::OF_PIECE) => keys::decode_as(Self::OF_PIECE, bytes).map(with_piece),
            _ => keys::decode(bytes),
        };
        lock.map_err(|error| error.at("a lock"))
    }

    pub(in crate::partition) fn number(&self) -> u32 {
        self.piece.map_or(0, |it| it.number)
    }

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

/// How far a transaction is in one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Its locks.
    pub prepared: u32,
    /// The pieces that are applied. If there is one, the transaction is committed.
    pub applied: u32,
}

/// The locks of one state of a partition. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Locks(Arc<Held>);

#[derive(Clone, Debug, Default)]
struct Held {
    /// In the order of the log. A piece keeps its lock until the last one is applied.
    locks: Vec<Arc<Lock>>,
    transactions: BTreeMap<TransactionId, Progress>,
}

impl Locks {
    /// # Errors
    /// When storage cannot be read.
    pub fn read(reader: &dyn Reader, id: PartitionId) -> Result<Self, StorageError> {
        let (family, range) = Section::Locks.range(id);
        let stored = read::range(reader, family, &range).map(|it| Lock::decode(&it?.1));
        let (mut stored, mut locks) = (stored.collect::<Result<Vec<_>, _>>()?, Self::default());
        stored.sort_by_key(|it| it.sequence);
        stored.into_iter().for_each(|it| locks.push(it));
        for (transaction, progress) in &mut Arc::make_mut(&mut locks.0).transactions {
            // Applying a piece deletes its writes.
            let writes =
                |piece| reader.get(Family::Metadata, &keys::prepared(id, *transaction, piece));
            while progress.applied + 1 < progress.prepared && writes(progress.applied)?.is_none() {
                progress.applied += 1;
            }
        }
        Ok(locks)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.locks.is_empty()
    }

    /// The number of transactions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.transactions.len()
    }

    /// Has each piece.
    pub fn iter(&self) -> impl Iterator<Item = &Lock> + Clone {
        self.0.locks.iter().map(|it| &**it)
    }

    /// The newest lock of each transaction.
    pub fn transactions(&self) -> impl Iterator<Item = (&Lock, Progress)> {
        let all = self.iter().map(|it| (it, self.progress(it.id)));
        all.filter(|(lock, progress)| lock.number() + 1 == progress.prepared)
    }

    /// The first lock of a transaction.
    #[must_use]
    pub fn get(&self, id: TransactionId) -> Option<&Lock> {
        self.iter().find(|it| it.id == id)
    }

    #[must_use]
    pub fn progress(&self, id: TransactionId) -> Progress {
        self.0.transactions.get(&id).copied().unwrap_or_default()
    }

    /// The first transaction but `own` that holds any of these records.
    pub(in crate::partition) fn holder_of(
        &self,
        footprint: &Footprint,
        own: Option<TransactionId>,
    ) -> Option<TransactionId> {
        let mut others = self.iter().filter(|it| Some(it.id) != own);
        Some(others.find(|it| it.footprint.meets(footprint))?.id)
    }

    pub(in crate::partition) fn push(&mut self, lock: Lock) {
        let held = Arc::make_mut(&mut self.0);
        held.transactions.entry(lock.id).or_default().prepared += 1;
        held.locks.push(Arc::new(lock));
    }

    pub(in crate::partition) fn note_applied(&mut self, id: TransactionId) {
        let held = Arc::make_mut(&mut self.0);
        held.transactions.entry(id).or_default().applied += 1;
    }

    pub(in crate::partition) fn remove(&mut self, id: TransactionId) {
        let held = Arc::make_mut(&mut self.0);
        held.transactions.remove(&id);
        held.locks.retain(|it| it.id != id);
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
    let (family, range) = Section::Decisions.range(id);
    let decisions = read::range(reader, family, &range).map(|record| {
        let decision: Decision =
            keys::decode(&record?.1).map_err(|it| it.at("a commit decision"))?;
        Ok((decision.id, decision))
    });
    decisions.collect()
}
