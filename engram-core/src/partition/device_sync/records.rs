//! The records of sync. Field and variant order is the on-disk format.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::device_sync::{
    Contested, DeviceId, EdgeOp, Image, MemoryState, Place, SharedEdge, Tick, Version,
    VersionVector,
};
use crate::history::{MemoryImage, Subject};
use crate::keys;
use crate::limits::{SYNC_PAGE_BYTES, sync_page_items_max};
use crate::partition::records::read;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{EdgeKey, HashSlot, MemoryHash, MemoryId, PartitionId};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Role {
    #[default]
    None,
    Hub,
    Device {
        lineage: u64,
        id: DeviceId,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Settings {
    pub role: Role,
    pub tick: Tick,
    /// The share of all other records of sync in the memory digest.
    pub digest: u128,
    pub devices: u64,
    /// How far a device has queued what it held before it registered.
    pub backfill: Place,
    /// No pending change has this tick or an earlier one. Scans skip the deleted keys up to it.
    pub acknowledged: Tick,
    pub pending_memories: u64,
    pub pending_edges: u64,
    pub conflicts: u64,
}

/// The version of a memory. It stays as a tombstone when the memory is forgotten.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VersionRecord {
    pub slot: HashSlot,
    pub version: Version,
    /// Its entry in the queue, or 0.
    pub queued: Tick,
    /// On the hub: when the body last changed.
    pub body_tick: Tick,
    /// On the hub: the push that wrote this version, or 0.
    pub push: u64,
    /// On a device: set while the hub does not have this version.
    pub unsynced: Option<Unsynced>,
    /// On a device: the memory exists on the hub, outside the filter.
    pub is_outside: bool,
    /// On a device: it has removed the memory and its out-edges at their expiry, which the hub may
    /// have put off meanwhile.
    pub has_expired: bool,
}

/// The last version of the hub that a device's changes are based on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Unsynced {
    pub base: VersionVector,
    pub image: Option<Box<Image>>,
    /// `image` is not that of `base`.
    pub is_unknown: bool,
    /// Some version since `base` has another body.
    pub has_new_body: bool,
    pub is_in_conflict: bool,
    /// The hub has this version, outside the filter. Whatever arrives late about an earlier one is ignored.
    pub awaited: VersionVector,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EdgeRecord {
    pub shared: SharedEdge,
    /// On the hub: the push that last changed it, or 0.
    pub push: u64,
    /// On a device: its pending operations.
    pub ops: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Queued {
    Changed(Subject),
    Op(Box<EdgeOp>),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ConflictRecord {
    pub fields: Vec<String>,
    pub theirs: MemoryState,
}

/// The device's side is the edge that it shows, and the hub's side is in the [`EdgeRecord`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EdgeConflictRecord {
    pub key: EdgeKey,
    pub from: Option<MemoryId>,
    pub contested: Contested,
    /// Of the device's last change.
    pub tick: Tick,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LinkRecord {
    pub revision: u64,
    pub link: Vec<u8>,
}

impl VersionRecord {
    pub fn new(slot: HashSlot, version: Version) -> Self {
        Self {
            slot,
            version,
            queued: 0,
            body_tick: 0,
            push: 0,
            unsynced: None,
            is_outside: false,
            has_expired: false,
        }
    }

    pub fn state(&self, hash: MemoryHash, image: Option<Image>) -> MemoryState {
        MemoryState {
            hash,
            slot: self.slot,
            version: self.version.clone(),
            image,
            is_outside: false,
        }
    }

    /// On the hub, of a memory that has no record.
    pub fn initial(slot: HashSlot, image: Option<&MemoryImage>) -> Self {
        let version = image.map(|it| Version::initial(it.memory.updated.millis()));
        Self::new(slot, version.unwrap_or_default())
    }
}

impl EdgeRecord {
    pub fn new(shared: SharedEdge) -> Self {
        Self {
            shared,
            push: 0,
            ops: 0,
        }
    }
}

/// What an entry that is not sent counts as.
const SKIPPED_BYTES: usize = 128;

/// What a page may still take.
pub struct Room {
    items: usize,
    bytes: usize,
}

impl Room {
    pub(crate) fn of_share(shares: usize) -> Self {
        let share = |whole: usize| whole.div_ceil(shares.max(1));
        Self {
            items: share(sync_page_items_max()),
            bytes: share(SYNC_PAGE_BYTES),
        }
    }

    pub fn is_full(&self) -> bool {
        self.items == 0 || self.bytes == 0
    }

    /// For an entry that is looked at but not sent, which takes far less time.
    pub(crate) fn take_skipped(&mut self) {
        self.bytes = self.bytes.saturating_sub(SKIPPED_BYTES);
    }

    pub fn take(&mut self, bytes: usize) {
        self.items = self.items.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
    }
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, StorageError> {
    keys::decode(bytes).map_err(|error| error.at("a record of sync"))
}

pub fn stored<T: DeserializeOwned>(
    reader: &dyn Reader,
    key: &[u8],
) -> Result<Option<T>, StorageError> {
    read::record(reader, Family::Edges, key, "a record of sync")
}

pub fn missing(what: &str) -> StorageError {
    StorageError::Corrupt {
        what: "the records of sync".into(),
        reason: format!("{what} is missing"),
    }
}

pub fn tick_of(key: &[u8]) -> Result<Tick, StorageError> {
    keys::parse_number(key).ok_or_else(|| read::bad_key("a record of sync"))
}

pub fn is_device(reader: &dyn Reader, id: PartitionId) -> Result<bool, StorageError> {
    let settings: Option<Settings> = stored(reader, &keys::device_sync::settings(id))?;
    Ok(settings.is_some_and(|it| matches!(it.role, Role::Device { .. })))
}

/// The memories or the edges of a partition behind a place, each with the place behind it and its record.
pub fn subjects_after<'a>(
    reader: &'a dyn Reader,
    id: PartitionId,
    place: &Place,
) -> impl Iterator<Item = read::Keyed<(Subject, Place)>> + use<'a> {
    let (memories, edges) = match place {
        Place::Memories(hash) => (Some(*hash), Some(keys::all_edges(id))),
        Place::Edges(edge) => (None, Some(keys::edges_after(id, edge.as_ref()))),
        Place::Changes { .. } => (None, None),
    };
    let memories = (memories.into_iter()).flat_map(move |after| read::memories(reader, id, after));
    let edges = (edges.into_iter()).flat_map(move |range| read::edges(reader, &range));
    let memories = memories.map(|record| {
        let (hash, value) = record?;
        Ok(((Subject::Memory(hash), Place::Memories(Some(hash))), value))
    });
    memories.chain(edges.map(|record| {
        let (key, value) = record?;
        Ok(((Subject::Edge(key.clone()), Place::Edges(Some(key))), value))
    }))
}

/// A memory with its embedding, as a reader's current state has it.
pub fn memory_image(
    reader: &dyn Reader,
    id: PartitionId,
    hash: MemoryHash,
) -> Result<Option<MemoryImage>, StorageError> {
    read::image_of(reader, id, read::memory(reader, id, hash)?)
}

impl Unsynced {
    /// Whether the common version is unknown, or was written before this time.
    pub(crate) fn may_begin_before(&self, millis: u64) -> bool {
        (self.image.as_ref()).is_none_or(|it| it.updated_millis() < millis)
    }

    /// Drops the common version if a purge of earlier versions has erased it.
    pub(crate) fn drop_base_before(&mut self, millis: u64) {
        let erased = self.image.take_if(|it| it.updated_millis() < millis);
        self.is_unknown |= erased.is_some();
    }
}
