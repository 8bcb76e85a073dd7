//! Writes the history of a recorded load (ADR 0059): its change log, and the few undo records that
//! readers cannot derive.

use super::LOAD_SEQUENCE;
use super::jobs::{LoadPart, Shared};
use super::rows::EdgeRow;
use super::runs::{RankedEdge, unfit, write};
use crate::history::Subject;
use crate::keys::{self, history::Table};
use crate::partition::{ENTRIES_PER_RECORD, loaded_changes, loaded_undo, record_digest};
use crate::storage::{Family, Storage, StorageError};
use crate::types::MemoryId;

impl Shared {
    /// Lists the subjects in the change log from position `start` on, if the load is recorded.
    pub fn write_log(
        &self,
        storage: &dyn Storage,
        mut subjects: impl ExactSizeIterator<Item = Subject>,
        start: usize,
        part: &mut LoadPart,
    ) -> Result<(), StorageError> {
        let Some(writer) = self.writer else {
            return Ok(());
        };
        let end = u32::try_from(start + subjects.len()).map_err(unfit)?;
        let size = ENTRIES_PER_RECORD.get();
        let records = (start as u32..end).step_by(size).map(|index| {
            let key = keys::history::log(self.partition, LOAD_SEQUENCE, index);
            (
                key,
                loaded_changes(writer, self.stamp, subjects.by_ref().take(size)),
            )
        });
        part.add_history(storage, records)
    }

    /// Writes undo records for the edges whose source is not a memory. Nothing else holds the id of such a source.
    pub fn write_undos(
        &self,
        storage: &dyn Storage,
        edges: &[RankedEdge<EdgeRow>],
        part: &mut LoadPart,
    ) -> Result<(), StorageError> {
        if self.writer.is_none() {
            return Ok(());
        }
        let by_source = edges.chunk_by(|a, b| a.first.name == b.first.name);
        let dangling =
            by_source.filter(|it| self.memories.binary_search(&it[0].first.name).is_err());
        let records = dangling.flatten().map(|edge| {
            let name = keys::history::edge_name(&self.key_of(edge));
            let from = String::from_utf8_lossy(self.names.get(edge.first.name).id);
            let key = Table::Edges.undo(self.partition, &name, LOAD_SEQUENCE);
            (key, loaded_undo(MemoryId::new(&*from).ok()))
        });
        part.add_history(storage, records)
    }
}

impl LoadPart {
    /// History counts towards the memory digest.
    fn add_history(
        &mut self,
        storage: &dyn Storage,
        records: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> Result<(), StorageError> {
        let mut tables = write(storage, Family::Edges, records, |record, key, value| {
            (*key, *value) = record;
            self.memory_digest = self.memory_digest.wrapping_add(record_digest(key, value));
        })?;
        self.tables.append(&mut tables);
        Ok(())
    }
}
