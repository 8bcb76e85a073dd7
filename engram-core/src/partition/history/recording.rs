//! Writes the change log and the undo records of one command, in the command's own batch.

use std::sync::Arc;

use crate::command::PartitionCommand;
use crate::history::Subject;
use crate::keys;
use crate::keys::history::Table;
use crate::partition::changes::{EdgeMap, TouchedEdge};
use crate::partition::records::digest;
use crate::partition::records::history::{
    ENTRIES_PER_RECORD, EdgeUndo, Entry, LogRecord, MemoryUndo, Settings,
};
use crate::partition::writes::read_ahead::OPS_AHEAD;
use crate::partition::writes::step::{Step, replace};
use crate::storage::{Family, StorageError};
use crate::types::{EdgeKey, MemoryHash};

/// Finds ascending keys in one pass over the map.
fn in_order<'a, T>(records: &'a EdgeMap<T>) -> impl FnMut(&EdgeKey) -> Option<&'a T> {
    let mut rest = records.iter().peekable();
    move |key: &EdgeKey| loop {
        let order = rest.peek()?.0.cmp(key);
        let (_, record) = rest.next_if(|_| order.is_le())?;
        if order.is_eq() {
            return Some(record);
        }
    }
}

impl Step<'_> {
    pub(super) fn put_history(&mut self, key: Vec<u8>, mut value: Vec<u8>) {
        // Most records fill a fraction of their buffer, and a large batch would take fresh pages for the rest.
        value.shrink_to_fit();
        replace(
            &mut self.state.memory_digest,
            0,
            digest::of_record(&key, &value, &[]),
        );
        self.history.totals.bytes += (key.len() + value.len()) as u64;
        self.batch.put(Family::Edges, key, value);
    }

    pub(super) fn delete_history(&mut self, key: &[u8], value: &[u8]) {
        if self.deleted_history.insert(key.to_vec()) {
            replace(
                &mut self.state.memory_digest,
                digest::of_record(key, value, &[]),
                0,
            );
            let bytes = &mut self.history.totals.bytes;
            *bytes = bytes.saturating_sub((key.len() + value.len()) as u64);
            self.batch.delete(Family::Edges, key);
        }
    }

    /// Deletes a record of history, and returns it if it was there.
    pub(super) fn take_history(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let value = self.reader.get(Family::Edges, key)?;
        Ok(value.inspect(|value| self.delete_history(key, value)))
    }

    pub(in crate::partition) fn change_settings(&mut self, change: impl FnOnce(&mut Settings)) {
        let before = self.history.settings.digest();
        change(Arc::make_mut(&mut self.history.settings));
        replace(
            &mut self.state.memory_digest,
            before,
            self.history.settings.digest(),
        );
    }

    /// For a command that changes records without recording it: history begins again after it.
    pub(crate) fn restart_history(&mut self) {
        let floor = self.sequence();
        if self.history.settings.is_on {
            self.change_settings(|settings| {
                (settings.floor, settings.floor_millis) = (floor, None)
            });
        }
    }

    /// To be called once, before [`Step::finish`].
    pub(crate) fn record_changes(
        &mut self,
        command: &PartitionCommand,
    ) -> Result<(), StorageError> {
        self.erase_purged()?;
        // Folding changes no sums.
        if !self.history.settings.is_on || matches!(command, PartitionCommand::Fold { .. }) {
            return Ok(());
        }
        let mut entries = Vec::new();
        for hash in self.changes.changed_memories() {
            if self.record_memory(hash)? {
                entries.push(Entry::Changed(Subject::Memory(hash), None));
            }
        }
        let changed = self.changes.changed_edges(command);
        entries.reserve(changed.len());
        let edges = std::mem::take(&mut self.changes.edges);
        let mut removals = Vec::new();
        {
            let mut edge_of = in_order(&edges);
            let mut rest = changed.into_iter();
            while !rest.as_slice().is_empty() {
                let next = rest.as_slice().iter().take(OPS_AHEAD.get());
                self.read_sources_ahead(next.map(|it| it.0.from));
                for (key, writer) in rest.by_ref().take(OPS_AHEAD.get()) {
                    if self.record_edge(&key, edge_of(&key), &mut removals)? {
                        entries.push(Entry::Changed(Subject::Edge(key), writer));
                    }
                }
            }
        }
        // The store inserts ascending keys faster.
        removals.sort_by_key(|it| it.0);
        for (_, key) in removals {
            self.put_history(key, keys::encode(&()));
        }
        self.changes.edges = edges;
        entries.append(&mut self.changes.merge_conflicts);
        self.append_to_log(entries)
    }

    /// Says whether readers see a change.
    fn record_memory(&mut self, hash: MemoryHash) -> Result<bool, StorageError> {
        let mut undo = MemoryUndo {
            before: None,
            vector: None,
            purged_slot: (self.changes.purged_memories.get(&hash))
                .or(self.changes.unrecorded.get(&hash))
                .copied(),
        };
        if undo.purged_slot.is_none() {
            let bytes = self.stored_memories.remove(&hash);
            let Some((before, bytes)) =
                bytes.and_then(|it| Some((self.changes.memory_before(hash)?, it)))
            else {
                return Ok(true);
            };
            let now = self.changes.memory_now(hash);
            let now = now.map(|now| (now.memory.version, now.vector));
            // The keyword backfill keeps the version.
            if now.is_some_and(|(version, _)| version == before.memory.version) {
                return Ok(false);
            }
            undo.before = Some(bytes);
            undo.vector = before
                .vector
                .filter(|id| now.and_then(|(_, vector)| vector) != Some(*id));
        }
        if let Some(id) = undo.vector
            && let Some(vector) = self
                .reader
                .get(Family::Vectors, &keys::vector(self.partition, id.0))?
        {
            self.put_history(keys::history::vector(self.partition, id.0), vector);
        }
        let key = Table::Memories.undo(self.partition, &hash.0, self.sequence());
        self.put_history(key, undo.encode());
        Ok(true)
    }

    /// Says whether readers see a change. A removed edge adds its target and the key of its reverse record to `removals`.
    fn record_edge(
        &mut self,
        key: &EdgeKey,
        edge: Option<&TouchedEdge>,
        removals: &mut Vec<(MemoryHash, Vec<u8>)>,
    ) -> Result<bool, StorageError> {
        let mut undo = EdgeUndo {
            from: None,
            before: None,
            is_reset: true,
            is_purge: true,
            origin: self.changes.origin,
        };
        let (partition, sequence) = (self.partition, self.sequence());
        let is_purged = self.changes.purges(key.from)
            || !self.changes.purged.is_empty()
                && self.changes.purged.contains(&Subject::Edge(key.clone()));
        let mut is_removed = false;
        if let Some(edge) = edge.filter(|_| !is_purged) {
            undo.from = self.source_id(key.from)?;
            let change = self.images(key, edge);
            undo.is_reset = change.has_lost_evidence;
            if !change.is_visible(self.release) {
                return Ok(false);
            }
            (undo.before, undo.is_purge, is_removed) =
                (change.before, false, change.after.is_none());
        }
        let (name, undo) = (keys::history::edge_name(key), keys::encode(&{ undo }));
        self.put_history(Table::Edges.undo(partition, &name, sequence), undo);
        if is_removed {
            let name = keys::history::reverse_edge_name(key);
            removals.push((key.to, Table::ReverseEdges.undo(partition, &name, sequence)));
        }
        Ok(true)
    }

    fn append_to_log(&mut self, entries: Vec<Entry>) -> Result<(), StorageError> {
        if entries.is_empty() {
            return Ok(());
        }
        let sequence = self.sequence();
        let totals = &mut self.history.totals;
        let millis = totals.newest_millis.max(self.changes.stamp.millis());
        totals.newest_millis = millis;
        totals.oldest.get_or_insert((sequence, millis));
        totals.changes += entries.len() as u64;
        let mut entries = entries.into_iter();
        for index in (0..entries.len() as u32).step_by(ENTRIES_PER_RECORD.get()) {
            let record = LogRecord {
                millis,
                writer: (self.changes.transaction).map_or(self.changes.writer, |it| it.0),
                origin: self.changes.origin,
                entries: entries.by_ref().take(ENTRIES_PER_RECORD.get()).collect(),
            };
            let key = keys::history::log(self.partition, sequence, index);
            self.put_history(key, keys::encode(&record));
        }
        self.note_delay(millis)
    }
}
