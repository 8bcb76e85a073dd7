//! The history of a recorded load (ADR 0059) beside its change log: its date, and the few undo records that
//! readers cannot derive. History counts towards the memory digest.

use std::io;

use engram_sort::Merge;

use super::LOAD_SEQUENCE;
use super::edges::Observation;
use super::jobs::{LoadPart, Record, Source};
use crate::command::Load;
use crate::keys::{self, history::Table};
use crate::partition::{loaded_changes, loaded_undo, record_digest};
use crate::storage::{Family, Storage, StorageError};
use crate::types::{ClientId, Hlc, MemoryHash, MemoryId, PartitionId};

/// Returns a recorded load with one more table, which gives it this time in history. The table holds the first
/// record of the change log, without entries.
///
/// # Errors
/// When storage fails.
pub fn dated(
    mut load: Load,
    (partition, writer): (PartitionId, ClientId),
    stamp: Hlc,
    storage: &dyn Storage,
) -> Result<Load, StorageError> {
    let key = keys::history::log(partition, LOAD_SEQUENCE, 0);
    let value = loaded_changes(writer, stamp, Vec::new());
    let table = (storage.tables()).create(Family::Edges, &mut |sink| sink.put(&key, &value))?;
    load.tables.push(table);
    load.memory_digest = (load.memory_digest).wrapping_add(record_digest(&key, &value, &[]));
    Ok(load)
}

pub fn add_digest(record: &Record, part: &mut LoadPart) {
    let digest = record_digest(&record.key, &record.value, &[]);
    part.memory_digest = part.memory_digest.wrapping_add(digest);
}

/// Undo records for the edges whose source is not a memory. Nothing else holds the id of such a source.
pub struct Undos {
    pub partition: PartitionId,
    pub memories: Merge,
    pub edges: Merge,
}

impl Source for Undos {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        while let Some((name, row)) = self.edges.peek() {
            let source = &name[..size_of::<MemoryHash>()];
            match self.memories.peek().map(|(hash, _)| hash.cmp(source)) {
                Some(std::cmp::Ordering::Less) => self.memories.advance()?,
                Some(std::cmp::Ordering::Equal) => self.edges.advance()?,
                Some(std::cmp::Ordering::Greater) | None => {
                    let from = String::from_utf8_lossy(Observation::decode(row)?.from);
                    record.key = Table::Edges.undo(self.partition, name, LOAD_SEQUENCE);
                    record.value = loaded_undo(MemoryId::new(&*from).ok());
                    add_digest(record, part);
                    return self.edges.next_group(&mut record.group, |_| Ok(()));
                }
            }
        }
        Ok(false)
    }
}
