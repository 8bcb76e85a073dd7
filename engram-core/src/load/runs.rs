//! Runs of records in key order, made one by one from rows.
//!
//! Rows are sorted by the first 64 bits of hashes; only where these are equal and the ids are not, the
//! rest of the hashes decides. Two ids of one hash would give a key twice, which no table takes.

use std::cmp::Ordering;

use super::LOAD_SEQUENCE;
use super::jobs::{LoadPart, Shared};
use super::names::{Handle, Names};
use super::rows::{EdgeRow, InRow, MemoryRow};
use crate::command::EvidenceSums;
use crate::edges::{self, EdgeState, FoldMark};
use crate::history::Subject;
use crate::keys;
use crate::limits::TABLE_BYTES_MAX;
use crate::partition;
use crate::planted;
use crate::storage::{Family, Storage, StorageError, TableRef};
use crate::types::EdgeKey;

/// An id in the order of hashes.
#[derive(Clone, Copy)]
pub struct Ranked {
    first_bits: u64,
    pub name: Handle,
}

impl Ranked {
    pub fn new(names: &Names, name: Handle) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = names.get(name).hash.0;
        Self {
            first_bits: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            name,
        }
    }

    fn cmp(&self, other: &Self, names: &Names) -> Ordering {
        let first = self.first_bits.cmp(&other.first_bits);
        if first != Ordering::Equal || self.name == other.name {
            return first;
        }
        names.get(self.name).hash.cmp(&names.get(other.name).hash)
    }
}

/// An edge by the two ids in the order of their keys, then the place of its relation.
pub struct RankedEdge<T> {
    pub first: Ranked,
    pub second: Ranked,
    pub relation: u32,
    pub row: T,
}

impl<T> RankedEdge<T> {
    pub fn cmp(&self, other: &Self, names: &Names) -> Ordering {
        let first = self.first.cmp(&other.first, names);
        let ids = first.then_with(|| self.second.cmp(&other.second, names));
        ids.then_with(|| self.relation.cmp(&other.relation))
    }

    pub fn is_same_edge(&self, other: &Self) -> bool {
        let key = |edge: &Self| (edge.first.name, edge.second.name, edge.relation);
        key(self) == key(other)
    }
}

/// Writes one record for each row into as many tables as they need. `encode` replaces the last key and value.
pub fn write<T>(
    storage: &dyn Storage,
    family: Family,
    rows: impl Iterator<Item = T>,
    mut encode: impl FnMut(T, &mut Vec<u8>, &mut Vec<u8>),
) -> Result<Vec<TableRef>, StorageError> {
    let (mut rows, mut tables) = (rows.peekable(), Vec::new());
    let (mut key, mut value) = (Vec::new(), Vec::new());
    while rows.peek().is_some() {
        let table = storage.tables().create(family, &mut |sink| {
            let mut bytes = 0;
            while bytes < TABLE_BYTES_MAX
                && let Some(row) = rows.next()
            {
                encode(row, &mut key, &mut value);
                sink.put(&key, &value)?;
                bytes += key.len() + value.len();
            }
            Ok(())
        })?;
        tables.push(table);
    }
    Ok(tables)
}

/// The error for rows that only the log can store faithfully.
pub fn unfit(reason: impl std::fmt::Display) -> StorageError {
    StorageError::Table {
        what: "the rows of a load".into(),
        reason: reason.to_string(),
    }
}

impl Shared {
    /// The key of an edge that is ranked by its source.
    pub fn key_of<T>(&self, edge: &RankedEdge<T>) -> EdgeKey {
        EdgeKey {
            from: self.names.get(edge.first.name).hash,
            to: self.names.get(edge.second.name).hash,
            relation: self.relations[edge.relation as usize].clone(),
        }
    }

    pub fn write_memories(
        &self,
        storage: &dyn Storage,
        rows: Vec<MemoryRow>,
        log_start: usize,
    ) -> Result<LoadPart, StorageError> {
        let names = &self.names;
        let ranked = |row: MemoryRow| (Ranked::new(names, row.name), row);
        let mut rows: Vec<_> = rows.into_iter().map(ranked).collect();
        // Of one id, the last first, and that alone.
        rows.sort_unstable_by(|(a, a_row), (b, b_row)| {
            a.cmp(b, names)
                .then_with(|| b_row.record.cmp(&a_row.record))
        });
        let given = rows.len();
        rows.dedup_by_key(|(_, row)| row.name);
        if self.writer.is_some() && rows.len() < given {
            return Err(unfit("a memory comes twice"));
        }
        let (run, mut memory_digest) = (rows.iter().map(|(_, row)| row), 0_u128);
        let mut redated = Ok(());
        let tables = write(storage, Family::Memories, run, |row, key, value| {
            *key = keys::memory(self.partition, names.get(row.name).hash);
            value.clear();
            value.extend_from_slice(self.records.get(row.record));
            if self.is_redated && redated.is_ok() {
                redated = partition::redate_memory(value, self.stamp);
            }
            memory_digest = memory_digest.wrapping_add(partition::record_digest(key, value));
        })?;
        redated?;
        let mut part = LoadPart {
            tables,
            memories: rows.len() as u64,
            memory_digest,
            ..LoadPart::default()
        };
        let subjects = rows
            .iter()
            .map(|(_, row)| Subject::Memory(names.get(row.name).hash));
        self.write_log(storage, subjects, log_start, &mut part)?;
        Ok(part)
    }

    pub fn write_edges(
        &self,
        storage: &dyn Storage,
        rows: Vec<EdgeRow>,
        log_start: usize,
    ) -> Result<LoadPart, StorageError> {
        let names = &self.names;
        let ranked = |row: EdgeRow| RankedEdge {
            first: Ranked::new(names, row.from),
            second: Ranked::new(names, row.to),
            relation: self.relation_places[row.relation() as usize],
            row,
        };
        let mut rows: Vec<_> = rows.into_iter().map(ranked).collect();
        rows.sort_unstable_by(|a, b| a.cmp(b, names));
        let (mut count, mut edge_digest) = (0, 0_u128);
        let run = rows.chunk_by(RankedEdge::is_same_edge);
        let tables = write(storage, Family::Edges, run, |same, key, value| {
            let (edge, mut state) = (&same[0], EdgeState::default());
            let mark = FoldMark {
                partition: self.partition,
                sequence: LOAD_SEQUENCE,
            };
            state.restore(mark, &self.evidence(same));
            let (from, to) = (names.get(edge.first.name), names.get(edge.second.name));
            let relation = self.relations[edge.relation as usize].as_str();
            let ends = (from.hash, to.hash);
            keys::put_edge(key, self.partition, ends, relation);
            let digest = edges::put_record(value, ends, (to.id, relation), &state);
            edge_digest = edge_digest.wrapping_add(digest);
            count += 1;
        })?;
        let mut part = LoadPart {
            tables,
            edges: count,
            edge_digest,
            ..LoadPart::default()
        };
        rows.dedup_by(|a, b| a.is_same_edge(b));
        let subjects = rows.iter().map(|edge| Subject::Edge(self.key_of(edge)));
        self.write_log(storage, subjects, log_start, &mut part)?;
        self.write_undos(storage, &rows, &mut part)?;
        Ok(part)
    }

    /// All that the rows of one edge say of it.
    fn evidence(&self, rows: &[RankedEdge<EdgeRow>]) -> EvidenceSums {
        let mut sums = EvidenceSums {
            sum_wc: 0,
            sum_c: 0,
            count: 0,
            newest: self.stamp,
        };
        for edge in rows {
            let (wc, c) = edge.row.evidence();
            sums.sum_wc += u128::from(wc);
            sums.sum_c += u128::from(c);
            sums.count += 1;
            if planted!("load-forgets-evidence") {
                break;
            }
        }
        sums
    }

    pub fn write_edges_in(
        &self,
        storage: &dyn Storage,
        rows: Vec<InRow>,
    ) -> Result<LoadPart, StorageError> {
        let names = &self.names;
        let ranked = |row: InRow| RankedEdge {
            first: Ranked::new(names, row.to),
            second: Ranked::new(names, row.from),
            relation: self.relation_places[row.relation as usize],
            row: (),
        };
        let mut rows: Vec<_> = rows.into_iter().map(ranked).collect();
        rows.sort_unstable_by(|a, b| a.cmp(b, names));
        rows.dedup_by(|a, b| a.is_same_edge(b));
        let tables = write(storage, Family::Edges, rows.iter(), |edge, key, value| {
            let hash = |end: Ranked| names.get(end.name).hash;
            let ends = (hash(edge.second), hash(edge.first));
            let relation = self.relations[edge.relation as usize].as_str();
            keys::put_reverse_edge(key, self.partition, ends, relation);
            // All records have the same value.
            if value.is_empty() {
                *value = keys::encode(&());
            }
        })?;
        Ok(LoadPart {
            tables,
            edges_in: rows.len() as u64,
            ..LoadPart::default()
        })
    }
}
