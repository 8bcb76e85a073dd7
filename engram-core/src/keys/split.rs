//! The keys of a split (ADR 0029), and what each key of a parent means for its children.

use super::{KeyRange, PARTITION, device_sync, history, join, metadata};
use crate::storage::Family;
use crate::types::{MemoryHash, PartitionId};

const STATE: u8 = 0x0f;
const OVERLAY_CLOSED: u8 = 0x10;

/// The families of a partition's records, in the order in which they are copied.
pub const FAMILIES: [Family; 4] = [
    Family::Memories,
    Family::Vectors,
    Family::Edges,
    Family::Metadata,
];

pub fn state(partition: PartitionId) -> Vec<u8> {
    metadata(partition, STATE, &[])
}

pub fn overlay_closed(partition: PartitionId) -> Vec<u8> {
    metadata(partition, OVERLAY_CLOSED, &[])
}

/// How all keys of a partition begin in a family. The rest of a key is the record's name.
pub fn prefix(partition: PartitionId, family: Family) -> Vec<u8> {
    match family {
        Family::Metadata => join(&[&[PARTITION], &partition.0.to_be_bytes()]),
        _ => partition.0.to_be_bytes().to_vec(),
    }
}

pub fn all(partition: PartitionId, family: Family) -> KeyRange {
    KeyRange::of_prefix(prefix(partition, family))
}

/// Which children get a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind<'a> {
    /// None: it belongs to a replica, or each child derives its own.
    Local,
    Shared,
    /// The first child alone.
    First,
    /// The child of this memory.
    Memory(MemoryHash),
    /// The child of the memory whose out-edges, history or version it holds.
    Of(MemoryHash),
    /// The child of its owner, while it is alive.
    Vector(u64),
    /// It ends the life of this vector.
    Death(u64),
    /// The child of its owner.
    FormerVector,
    /// Each child gets its own entries.
    ChangeLog,
    /// The child of this encoded subject.
    Merged(&'a [u8]),
    /// The child of the subject in its value.
    SyncQueue,
}

impl<'a> Kind<'a> {
    /// `None` for a name that is malformed.
    pub fn of(family: Family, name: &'a [u8]) -> Option<Self> {
        let hash = |bytes: &[u8], at: usize| Some(MemoryHash(*bytes.get(at..)?.first_chunk()?));
        let (tag, rest) = name.split_first()?;
        Some(match (family, *tag) {
            (Family::Log, _) => Self::Local,
            (Family::Memories, _) => Self::Memory(hash(name, 0)?),
            (Family::Vectors, _) => Self::Vector(super::parse_number(name)?),
            (Family::Metadata, super::DEATH) => Self::Death(super::parse_number(rest)?),
            (Family::Metadata, super::CONFLICT) => Self::First,
            (
                Family::Metadata,
                super::CLIENT
                | super::REQUEST
                | super::ADOPTED
                | super::PURGES
                | super::LOADED
                | super::REEMBED
                | history::SETTINGS
                | history::TOTALS,
            ) => Self::Shared,
            (Family::Metadata, _) | (Family::Edges, super::OVERLAY) => Self::Local,
            (
                Family::Edges,
                super::EDGE
                | super::SOURCE_REMOVALS
                | super::EDGE_PROPERTIES
                | history::MEMORY_UNDO
                | history::EDGE_UNDO
                | device_sync::MEMORY
                | device_sync::EDGE,
            ) => Self::Of(hash(rest, 0)?),
            (Family::Edges, super::REVERSE | history::REMOVAL) => {
                Self::Of(hash(rest, size_of::<MemoryHash>())?)
            }
            (Family::Edges, history::LOG) => Self::ChangeLog,
            (Family::Edges, history::VECTOR) => Self::FormerVector,
            (Family::Edges, history::MERGED) => Self::Merged(rest.get(size_of::<u64>()..)?),
            (Family::Edges, device_sync::QUEUE) => Self::SyncQueue,
            (Family::Edges, device_sync::SETTINGS | device_sync::WATERMARK) => Self::Shared,
            // The registry of devices, and what a former device has left.
            (Family::Edges, _) => Self::First,
        })
    }
}
