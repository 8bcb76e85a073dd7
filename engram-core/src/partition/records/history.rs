//! The records of history. Field and variant order is the on-disk format.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::numbered::Numbered;
use super::{PurgeRecord, digest, read};
use crate::history::{EdgeImage, Fork, MergeProgress, Origin, PinId, Subject};
use crate::index::VectorId;
use crate::keys;
use crate::planted::Limit;
use crate::storage::{Batch, Family, Reader, StorageError};
use crate::types::{ClientId, HashSlot, MemoryHash, MemoryId, PartitionId, Sequence};

/// Entries in one record of the change log.
pub const ENTRIES_PER_RECORD: Limit = crate::planted::limit(256, 3);

/// A partition's history as a whole. The default is that of a partition that never had one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    pub settings: Arc<Settings>,
    pub totals: Totals,
    /// The partition has or had a role in device sync, so commands also have to look at those records.
    pub has_sync_role: bool,
}

/// What only the commands of history change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    pub is_on: bool,
    /// Of the cluster map that last configured it.
    pub map_index: u64,
    /// The oldest state that can be read. All changes after it are kept.
    pub floor: Sequence,
    /// Since when the partition had that state; `None` after a load, which has no stamp.
    pub floor_millis: Option<u64>,
    pub pins: BTreeMap<PinId, Sequence>,
    pub fork: Option<Fork>,
    /// Vectors below this id belong to the ancestors.
    pub first_vector: u64,
    pub merge: MergeProgress,
    /// By the pin of the branch: all changes of the other side up to here are merged.
    pub merged_through: BTreeMap<PinId, Sequence>,
}

/// What every recorded command changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Totals {
    /// Of all keys and values.
    pub bytes: u64,
    pub changes: u64,
    /// The sequence and time of the first record in the change log.
    pub oldest: Option<(Sequence, u64)>,
    /// The time of the last one. Times never go back, whatever the leaders' clocks do.
    pub newest_millis: u64,
}

/// Some changes of one command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LogRecord {
    pub millis: u64,
    pub writer: ClientId,
    pub origin: Origin,
    pub entries: Vec<Entry>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Entry {
    /// With its writer, if that is not the command's.
    Changed(Subject, Option<ClientId>),
    Conflict {
        hash: MemoryHash,
        ours: Option<ClientId>,
        theirs: Option<ClientId>,
        is_resolved: bool,
    },
    /// Stands for an entry that a split gave to another partition, so that positions stay valid.
    Elsewhere,
    /// Only a load has these. Readers [expand](super::numbered::expand) them.
    Numbered(Box<Numbered>),
}

impl Entry {
    /// The memory that decides its partition.
    pub fn home(&self) -> Option<MemoryHash> {
        match self {
            Self::Changed(subject, _) => Some(subject.home()),
            Self::Conflict { hash, .. } => Some(*hash),
            Self::Elsewhere | Self::Numbered(_) => None,
        }
    }
}

impl LogRecord {
    /// The entries that belong to this partition.
    pub fn changes(&self) -> usize {
        let changes = self.entries.iter().map(|entry| match entry {
            Entry::Changed(..) | Entry::Conflict { .. } => 1,
            Entry::Elsewhere => 0,
            Entry::Numbered(numbered) => numbered.changes(),
        });
        changes.sum()
    }
}

/// What a command replaced. The creation of a memory has none: its version dates it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemoryUndo {
    /// The memory's record; `None` where a purge has erased all earlier versions.
    pub before: Option<Vec<u8>>,
    /// Its vector, if the command replaced that too. History holds a copy.
    pub vector: Option<VectorId>,
    /// After a purge, nothing else tells a split where the memory's changes belong.
    pub purged_slot: Option<HashSlot>,
}

impl MemoryUndo {
    /// The bytes of `keys::encode`, which would copy the record one byte at a time.
    pub fn encode(&self) -> Vec<u8> {
        let before = self.before.as_deref();
        let head = keys::encode(&before.map(<[u8]>::len));
        [
            &head,
            before.unwrap_or_default(),
            &keys::encode(&(self.vector, self.purged_slot))[1..],
        ]
        .concat()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EdgeUndo<I = EdgeImage> {
    pub from: Option<MemoryId>,
    pub before: Option<I>,
    /// The command removed evidence.
    pub is_reset: bool,
    pub is_purge: bool,
    pub origin: Origin,
}

/// The last merge of a subject from one side into the other.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct MergedMark {
    pub source: Sequence,
    pub target: Sequence,
}

impl History {
    pub fn read(reader: &dyn Reader, id: PartitionId) -> Result<Self, StorageError> {
        let totals = keys::history::totals(id);
        let totals = read::record(reader, Family::Metadata, &totals, "the totals of history")?;
        Ok(Self {
            settings: Arc::new(Settings::read(reader, id)?),
            totals: totals.unwrap_or_default(),
            has_sync_role: (reader.get(Family::Edges, &keys::device_sync::settings(id))?).is_some(),
        })
    }

    /// Adds to `batch` what differs from `before`.
    pub fn write(&self, before: &Self, id: PartitionId, batch: &mut Batch) {
        if !Arc::ptr_eq(&self.settings, &before.settings) && self.settings != before.settings {
            let settings = keys::encode(&*self.settings);
            batch.put(Family::Metadata, keys::history::settings(id), settings);
        }
        if self.totals != before.totals {
            let totals = keys::encode(&self.totals);
            batch.put(Family::Metadata, keys::history::totals(id), totals);
        }
    }
}

impl Settings {
    pub fn read(reader: &dyn Reader, id: PartitionId) -> Result<Self, StorageError> {
        let key = keys::history::settings(id);
        let settings = read::record(reader, Family::Metadata, &key, "the settings of history")?;
        Ok(settings.unwrap_or_default())
    }

    /// The settings of a new partition.
    pub fn starting(floor: Sequence, millis: u64) -> Self {
        Self {
            is_on: true,
            floor,
            floor_millis: Some(millis),
            ..Self::default()
        }
    }

    /// Their share in the memory digest.
    pub fn digest(&self) -> u128 {
        match *self == Self::default() {
            true => 0,
            false => digest::of_record(b"history", &keys::encode(self), &[]),
        }
    }

    /// Whether a memory of this version is the parent's. It is in the parent's digest only.
    pub fn inherits(&self, version: Sequence) -> bool {
        self.fork.is_some_and(|fork| version <= fork.at)
    }

    /// Whether an ancestor has purged since its fork. Nothing else changes what a branch inherits.
    pub(crate) fn has_purged_ancestor(&self, reader: &dyn Reader) -> Result<bool, StorageError> {
        let Some(fork) = self.fork else {
            return Ok(false);
        };
        let key = keys::purges(fork.parent);
        let purges: Option<PurgeRecord> =
            read::record(reader, Family::Metadata, &key, "the record of purges")?;
        Ok(purges.is_some_and(|it| it.last > fork.at)
            || Self::read(reader, fork.parent)?.has_purged_ancestor(reader)?)
    }

    /// The oldest state that something pins.
    pub fn pinned(&self) -> Option<Sequence> {
        let own = self.fork.map(|fork| fork.at);
        self.pins.values().copied().chain(own).min()
    }
}
