//! The change log of a load names its memories by number (ADR 0059), so an edge takes about four bytes.
//! Field and variant order is the on-disk format.
//!
//! The hashes are the last records of the load. Trims delete from the front, so they outlast every number.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::LOAD_SEQUENCE;
use super::history::{ENTRIES_PER_RECORD, Entry};
use crate::history::Subject;
use crate::keys;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Relation};

/// The position in the log of the hash with the number 0. The changes end before it.
pub const HASHES_POSITION: u32 = 0xff00_0000;

/// Stands for consecutive entries. None of them has a stored undo record.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Numbered {
    Memories(Range<u32>),
    Edges {
        relations: Vec<Relation>,
        /// For each edge: the distance from the last source times the count of relations, plus its relation's position.
        steps: Vec<u64>,
        /// For each edge: one more than its target's number, or 0 for the next of `other_targets`.
        targets: Vec<u32>,
        other_targets: Vec<MemoryHash>,
    },
    /// Alone in its record and descending, so that a hash lies at a fixed distance from the record's end.
    Hashes(Vec<[u8; 16]>),
}

impl Numbered {
    pub fn changes(&self) -> usize {
        match self {
            Self::Memories(numbers) => numbers.len(),
            Self::Edges { steps, .. } => steps.len(),
            Self::Hashes(_) => 0,
        }
    }
}

fn malformed() -> StorageError {
    StorageError::Corrupt {
        what: "the change log of a load".into(),
        reason: "an entry refers to something that it lacks".into(),
    }
}

/// Reads hashes by number, and keeps the last record.
struct HashReader<'a> {
    store: &'a dyn Reader,
    partition: PartitionId,
    first: Option<u32>,
    record: Vec<u8>,
}

impl HashReader<'_> {
    fn get(&mut self, number: u32) -> Result<MemoryHash, StorageError> {
        let place = number % ENTRIES_PER_RECORD.get() as u32;
        let first = number - place;
        if self.first != Some(first) {
            let position = HASHES_POSITION.checked_add(first).ok_or_else(malformed)?;
            let key = keys::history::log(self.partition, LOAD_SEQUENCE, position);
            self.record = self.store.get(Family::Edges, &key)?.ok_or_else(malformed)?;
            self.first = Some(first);
        }
        let (_, hashes) = self.record.as_rchunks::<16>();
        let hash = hashes.iter().nth_back(place as usize);
        hash.copied().map(MemoryHash).ok_or_else(malformed)
    }
}

/// Replaces the numbered entries of a record by those that they stand for. `store` is the view that had the record.
pub fn expand(
    entries: Vec<Entry>,
    store: &dyn Reader,
    partition: PartitionId,
) -> Result<Vec<Entry>, StorageError> {
    if !entries.iter().any(|it| matches!(it, Entry::Numbered(_))) {
        return Ok(entries);
    }
    let reader = || HashReader {
        store,
        partition,
        first: None,
        record: Vec::new(),
    };
    // Memories and sources ascend, but targets jump.
    let (mut ascending, mut jumping, mut plain) = (reader(), reader(), Vec::new());
    for entry in entries {
        let Entry::Numbered(numbered) = entry else {
            plain.push(entry);
            continue;
        };
        match *numbered {
            Numbered::Memories(numbers) => {
                for number in numbers {
                    let hash = ascending.get(number)?;
                    plain.push(Entry::Changed(Subject::Memory(hash), None));
                }
            }
            Numbered::Edges {
                relations,
                steps,
                targets,
                other_targets,
            } => {
                let (mut source, mut others) = (0_u32, other_targets.into_iter());
                let count = relations.len() as u64;
                for (step, target) in steps.into_iter().zip(targets) {
                    let distance = step.checked_div(count).ok_or_else(malformed)?;
                    source = source.saturating_add(distance as u32);
                    let key = EdgeKey {
                        from: ascending.get(source)?,
                        to: match target.checked_sub(1) {
                            Some(number) => jumping.get(number)?,
                            None => others.next().ok_or_else(malformed)?,
                        },
                        relation: relations[(step % count) as usize].clone(),
                    };
                    plain.push(Entry::Changed(Subject::Edge(key), None));
                }
            }
            Numbered::Hashes(_) => {}
        }
    }
    Ok(plain)
}
