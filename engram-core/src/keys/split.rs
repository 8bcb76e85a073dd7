//! The keys of a split (ADR 0029), and what each key of a parent means for its children.

use super::{KeyRange, PARTITION, Section, join, metadata};
use crate::state::OnSplit;
use crate::storage::Family;
use crate::types::{MemoryHash, PartitionId};

pub(super) const STATE: u8 = 0x0f;
pub(super) const OVERLAY_CLOSED: u8 = 0x10;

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
        if family == Family::Log {
            return Some(Self::Local);
        }
        let (section, kind) = Section::of(family, name)?;
        match kind.on_split() {
            OnSplit::Copied => Some(Self::Shared),
            OnSplit::FirstChild => Some(Self::First),
            OnSplit::Awaited | OnSplit::Unaffected => Some(Self::Local),
            OnSplit::Divided | OnSplit::Recomputed => Self::of_section(section, name),
        }
    }

    fn of_section(section: Section, name: &'a [u8]) -> Option<Self> {
        let hash = |bytes: &[u8], at: usize| Some(MemoryHash(*bytes.get(at..)?.first_chunk()?));
        let rest = name.get(1..)?;
        Some(match section {
            Section::Memories => Self::Memory(hash(name, 0)?),
            Section::Vectors => Self::Vector(super::parse_number(name)?),
            Section::Deaths => Self::Death(super::parse_number(rest)?),
            Section::Edges
            | Section::SourceRemovals
            | Section::EdgeProperties
            | Section::MemoryUndos
            | Section::EdgeUndos
            | Section::MemoryVersions
            | Section::EdgeVersions => Self::Of(hash(rest, 0)?),
            Section::ReverseEdges | Section::EdgeRemovals => {
                Self::Of(hash(rest, size_of::<MemoryHash>())?)
            }
            Section::ChangeLog => Self::ChangeLog,
            Section::FormerVectors => Self::FormerVector,
            Section::Merged => Self::Merged(rest.get(size_of::<u64>()..)?),
            Section::SyncQueue => Self::SyncQueue,
            Section::Adopted
            | Section::Purges
            | Section::Loaded
            | Section::Reembed
            | Section::IdProperties
            | Section::Directory
            | Section::HistorySettings
            | Section::HistoryTotals
            | Section::SyncSettings
            | Section::Watermarks => Self::Shared,
            // The last two are what a former device has left.
            Section::FoldConflicts | Section::PendingEdgeOps | Section::SyncConflicts => {
                Self::First
            }
            Section::State
            | Section::Config
            | Section::Generations
            | Section::StandIns
            | Section::StoredLinks
            | Section::Journal
            | Section::Marks
            | Section::Installing
            | Section::DirectoryEntries
            | Section::SplitState => Self::Local,
            // Their kinds go one way as a whole.
            Section::Clients
            | Section::Requests
            | Section::Locks
            | Section::PreparedWrites
            | Section::Decisions
            | Section::StagedVectors
            | Section::Overlay
            | Section::OverlayClosed
            | Section::Devices
            | Section::DeviceLink => return None,
        })
    }
}
