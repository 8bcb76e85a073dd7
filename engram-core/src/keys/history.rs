//! The keys of history (ADR 0026), all in the edges family.
//!
//! ```text
//! p 05 s index(4)                    changes of a command, from this index on
//! p 06 h s                           a memory before the command
//! p 07 h(from) h(to) relation' s     an edge before the command
//! p 08 h(to) h(from) relation' s     the command removed the edge
//! p 09 v                             a vector of such a memory
//! p 0a pin(8) subject                how far a subject is merged
//! ```
//!
//! `relation'` has each byte increased by one, and ends with 00. UTF-8 has no byte ff, so these keys
//! sort like the keys of the edges themselves.

use super::{EDGE, KeyRange, REVERSE, edges, join, metadata};
use crate::history::{PinId, Subject};
use crate::storage::{Family, prefix_end};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Relation, Sequence};

pub(super) const SETTINGS: u8 = 0x0d;
pub(super) const TOTALS: u8 = 0x0e;

pub(super) const LOG: u8 = 0x05;
pub(super) const MEMORY_UNDO: u8 = 0x06;
pub(super) const EDGE_UNDO: u8 = 0x07;
pub(super) const REMOVAL: u8 = 0x08;
pub(super) const VECTOR: u8 = 0x09;
pub(super) const MERGED: u8 = 0x0a;

/// Bytes of a partition id and a tag.
const HEAD: usize = 9;
/// Bytes of the two hashes of an edge.
const ENDS: usize = 32;

pub fn settings(partition: PartitionId) -> Vec<u8> {
    metadata(partition, SETTINGS, &[])
}

pub fn totals(partition: PartitionId) -> Vec<u8> {
    metadata(partition, TOTALS, &[])
}

/// It shares the section of the totals: a split copies both, and neither is in a digest.
pub fn delays(partition: PartitionId) -> Vec<u8> {
    metadata(partition, TOTALS, &[&[1]])
}

pub fn all(partition: PartitionId) -> KeyRange {
    KeyRange {
        start: edges(partition, LOG, &[]),
        end: edges(partition, MERGED + 1, &[]),
    }
}

pub fn log(partition: PartitionId, sequence: Sequence, index: u32) -> Vec<u8> {
    edges(
        partition,
        LOG,
        &[&sequence.0.to_be_bytes(), &index.to_be_bytes()],
    )
}

pub fn log_from(partition: PartitionId, sequence: Sequence, index: u32) -> KeyRange {
    KeyRange {
        start: log(partition, sequence, index),
        end: edges(partition, LOG + 1, &[]),
    }
}

pub fn parse_log(key: &[u8]) -> Option<(Sequence, u32)> {
    let (sequence, index) = key.get(HEAD..)?.split_first_chunk::<8>()?;
    let index = u32::from_be_bytes(index.try_into().ok()?);
    Some((Sequence(u64::from_be_bytes(*sequence)), index))
}

pub fn vector(partition: PartitionId, vector: u64) -> Vec<u8> {
    edges(partition, VECTOR, &[&vector.to_be_bytes()])
}

pub fn merged(partition: PartitionId, pin: PinId, subject: &Subject) -> Vec<u8> {
    let subject = super::encode(subject);
    edges(partition, MERGED, &[&pin.to_be_bytes(), &subject])
}

pub fn all_merged(partition: PartitionId, pin: PinId) -> KeyRange {
    KeyRange::of_prefix(edges(partition, MERGED, &[&pin.to_be_bytes()]))
}

/// The records that history and branches cover. A record's name is its key without the partition
/// and the tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Table {
    Memories,
    Edges,
    ReverseEdges,
}

impl Table {
    /// The table of a partition's key, or of the first key of a range, and the name in it.
    pub fn of(partition: PartitionId, family: Family, key: &[u8]) -> Option<(Self, &[u8])> {
        let rest = key.strip_prefix(&partition.0.to_be_bytes())?;
        match (family, rest) {
            (Family::Memories, name) => Some((Self::Memories, name)),
            (Family::Edges, [EDGE, name @ ..]) => Some((Self::Edges, name)),
            (Family::Edges, [REVERSE, name @ ..]) => Some((Self::ReverseEdges, name)),
            _ => None,
        }
    }

    pub fn family(self) -> Family {
        match self {
            Self::Memories => Family::Memories,
            Self::Edges | Self::ReverseEdges => Family::Edges,
        }
    }

    pub fn key(self, partition: PartitionId, name: &[u8]) -> Vec<u8> {
        match self {
            Self::Memories => join(&[&partition.0.to_be_bytes(), name]),
            Self::Edges => edges(partition, EDGE, &[name]),
            Self::ReverseEdges => edges(partition, REVERSE, &[name]),
        }
    }

    /// The keys of the names from `start` to `end`, or to the end of the table.
    pub fn range(self, partition: PartitionId, (start, end): (&[u8], Option<&[u8]>)) -> KeyRange {
        let end = end.map(|end| self.key(partition, end));
        KeyRange {
            start: self.key(partition, start),
            end: end.unwrap_or_else(|| prefix_end(&self.key(partition, &[]))),
        }
    }

    /// How the keys of a name's undo records begin; `name` may be a part of one.
    fn undo_prefix(self, partition: PartitionId, name: &[u8]) -> Vec<u8> {
        let tag = match self {
            Self::Memories => MEMORY_UNDO,
            Self::Edges => EDGE_UNDO,
            Self::ReverseEdges => REMOVAL,
        };
        let mut key = Vec::with_capacity(HEAD + name.len() + 9);
        key.extend_from_slice(&partition.0.to_be_bytes());
        key.push(tag);
        let (hashes, relation) = name.split_at(name.len().min(ENDS));
        key.extend_from_slice(hashes);
        key.extend(relation.iter().map(|byte| byte.saturating_add(1)));
        key
    }

    pub fn undo(self, partition: PartitionId, name: &[u8], sequence: Sequence) -> Vec<u8> {
        let mut key = self.undo_prefix(partition, name);
        key.push(0);
        key.extend_from_slice(&sequence.0.to_be_bytes());
        key
    }

    /// The undo records of one name, by the commands after `after` and up to `until`.
    pub(crate) fn undos(
        self,
        partition: PartitionId,
        name: &[u8],
        after: Sequence,
        until: Sequence,
    ) -> KeyRange {
        let next = |sequence: Sequence| Sequence(sequence.0.saturating_add(1));
        KeyRange {
            start: self.undo(partition, name, next(after)),
            end: self.undo(partition, name, next(until.max(after))),
        }
    }

    /// The undo records of the names in [`Self::range`].
    pub(crate) fn undo_range(
        self,
        partition: PartitionId,
        (start, end): (&[u8], Option<&[u8]>),
    ) -> KeyRange {
        let mut first = self.undo_prefix(partition, start);
        if self == Self::Memories && start.len() > size_of::<MemoryHash>() {
            // The range begins behind a key, and so behind all undo records of that key.
            first = prefix_end(&first[..HEAD + size_of::<MemoryHash>()]);
        }
        let end = end.map(|end| self.undo_prefix(partition, end));
        KeyRange {
            start: first,
            end: end.unwrap_or_else(|| prefix_end(&self.undo_prefix(partition, &[]))),
        }
    }

    /// The undo records of a memory, or of the edges whose names begin with it.
    pub(crate) fn undos_at(self, partition: PartitionId, memory: MemoryHash) -> KeyRange {
        KeyRange::of_prefix(self.undo_prefix(partition, &memory.0))
    }
}

/// The name and the sequence of an undo record.
pub fn parse_undo(key: &[u8]) -> Option<(Vec<u8>, Sequence)> {
    let (name, sequence) = key.get(HEAD..)?.split_last_chunk::<8>()?;
    let name = name.strip_suffix(&[0])?;
    let (hashes, relation) = name.split_at(name.len().min(ENDS));
    let relation = relation.iter().map(|byte| byte.wrapping_sub(1));
    let name = hashes.iter().copied().chain(relation).collect();
    Some((name, Sequence(u64::from_be_bytes(*sequence))))
}

pub fn edge_name(key: &EdgeKey) -> Vec<u8> {
    join(&[&key.from.0, &key.to.0, key.relation.as_str().as_bytes()])
}

pub fn reverse_edge_name(key: &EdgeKey) -> Vec<u8> {
    join(&[&key.to.0, &key.from.0, key.relation.as_str().as_bytes()])
}

/// The edge of a name in a table of edges.
pub fn parse_edge_name(table: Table, name: &[u8]) -> Option<EdgeKey> {
    let (first, rest) = name.split_first_chunk::<16>()?;
    let (second, relation) = rest.split_first_chunk::<16>()?;
    let (from, to) = match table {
        Table::ReverseEdges => (second, first),
        _ => (first, second),
    };
    Some(EdgeKey {
        from: MemoryHash(*from),
        to: MemoryHash(*to),
        relation: Relation::new(std::str::from_utf8(relation).ok()?)?,
    })
}

/// The table and the name of a subject's undo records.
pub fn name_of(subject: &Subject) -> (Table, Vec<u8>) {
    match subject {
        Subject::Memory(hash) => (Table::Memories, hash.0.to_vec()),
        Subject::Edge(key) => (Table::Edges, edge_name(key)),
    }
}

/// The vector that a key of the vectors family names.
pub fn parse_vector(partition: PartitionId, family: Family, key: &[u8]) -> Option<u64> {
    let number = key.strip_prefix(&partition.0.to_be_bytes())?;
    let number = number
        .try_into()
        .ok()
        .filter(|_| family == Family::Vectors)?;
    Some(u64::from_be_bytes(number))
}
