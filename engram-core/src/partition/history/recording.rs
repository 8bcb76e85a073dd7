//! Writes the change log and the undo records of one command, in the command's own batch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::command::PartitionCommand;
use crate::edges::Properties;
use crate::history::{EdgeImage, Origin, Subject};
use crate::index::VectorId;
use crate::keys;
use crate::keys::history::Table;
use crate::partition::overlay::edge_of;
use crate::partition::records::history::{
    ENTRIES_PER_RECORD, EdgeUndo, Entry, LogRecord, MemoryUndo, Settings,
};
use crate::partition::records::{MemoryRecord, digest, read};
use crate::partition::writes::step::{Step, replace};
use crate::storage::{Family, StorageError};
use crate::types::{ClientId, EdgeKey, HashSlot, Hlc, MemoryHash, MemoryId, Sequence};

/// What a command tells history beside the records that it changes.
#[derive(Default)]
pub struct Recording {
    pub stamp: Hlc,
    pub writer: ClientId,
    pub(super) origin: Origin,
    /// The ids of the sources of edges.
    pub sources: BTreeMap<MemoryHash, MemoryId>,
    /// Edges whose evidence a merge has replaced.
    pub resets: BTreeSet<EdgeKey>,
    /// Subjects whose history is erased: what they were before the command is not kept.
    pub(super) purged: BTreeSet<Subject>,
    /// Memories whose history and whose out-edges' history is to be erased.
    pub purged_memories: BTreeMap<MemoryHash, HashSlot>,
    /// Memories that were removed because they had expired.
    pub expired: BTreeSet<MemoryHash>,
    pub(super) conflicts: Vec<Entry>,
    /// Records of history that the command has deleted, which its reader still shows.
    pub(super) deleted: BTreeSet<Vec<u8>>,
    /// The memories that the command has read, as they were stored.
    stored: BTreeMap<MemoryHash, StoredMemory>,
}

struct StoredMemory {
    bytes: Vec<u8>,
    version: Sequence,
    vector: Option<VectorId>,
}

impl Recording {
    pub fn note_stored(&mut self, hash: MemoryHash, record: &MemoryRecord, bytes: Vec<u8>) {
        let stored = StoredMemory {
            bytes,
            version: record.memory.version,
            vector: record.vector,
        };
        self.stored.insert(hash, stored);
    }
}

impl Step<'_> {
    pub(super) fn put_history(&mut self, key: Vec<u8>, value: Vec<u8>) {
        replace(
            &mut self.state.memory_digest,
            0,
            digest::of_record(&key, &value, &[]),
        );
        self.history.totals.bytes += (key.len() + value.len()) as u64;
        self.batch.put(Family::Edges, key, value);
    }

    pub(super) fn delete_history(&mut self, key: &[u8], value: &[u8]) {
        if self.recording.deleted.insert(key.to_vec()) {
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
    pub fn restart_history(&mut self) {
        let floor = self.sequence();
        if self.history.settings.is_on {
            self.change_settings(|settings| {
                (settings.floor, settings.floor_millis) = (floor, None)
            });
        }
    }

    /// To be called once, before [`Step::finish`].
    pub fn record_changes(&mut self, command: &PartitionCommand) -> Result<(), StorageError> {
        self.erase_purged()?;
        // Folding changes no sums.
        if !self.history.settings.is_on || matches!(command, PartitionCommand::Fold { .. }) {
            return Ok(());
        }
        let edges = self.changed_edges();
        let writers = self.describe(command, !edges.is_empty());
        let mut entries = Vec::new();
        for hash in self.changed_memories() {
            if self.record_memory(hash)? {
                entries.push(Entry::Changed(Subject::Memory(hash), None));
            }
        }
        for key in edges {
            if self.record_edge(&key)? {
                let writer = writers.get(&key).copied();
                entries.push(Entry::Changed(Subject::Edge(key), writer));
            }
        }
        entries.append(&mut self.recording.conflicts);
        self.append_to_log(&entries);
        Ok(())
    }

    /// Notes who writes and when, and returns the writers of adopted edges.
    pub fn describe(
        &mut self,
        command: &PartitionCommand,
        has_edges: bool,
    ) -> BTreeMap<EdgeKey, ClientId> {
        let (recording, mut writers) = (&mut self.recording, BTreeMap::new());
        match (command.write(), command) {
            (Some(write), _) => {
                (recording.stamp, recording.writer) = (write.stamp, write.client);
                let ops = write.ops.iter().filter(|_| has_edges);
                let ids = ops.filter_map(|(_, op)| op.memory_or_slot().ok());
                recording
                    .sources
                    .extend(ids.map(|id| (id.hash(), id.clone())));
            }
            (None, PartitionCommand::Adopt { deltas }) => {
                for delta in deltas {
                    let key = edge_of(delta);
                    recording.stamp = recording.stamp.max(delta.stamp);
                    recording.sources.insert(key.from, delta.from.clone());
                    writers.insert(key, delta.request.client);
                }
            }
            _ => {}
        }
        writers
    }

    pub fn changed_memories(&self) -> BTreeSet<MemoryHash> {
        let changed = self.memories.iter().filter(|(_, it)| it.is_changed());
        let purged = self
            .recording
            .purged
            .iter()
            .filter_map(|subject| match subject {
                Subject::Memory(hash) => Some(hash),
                Subject::Edge(_) => None,
            });
        changed
            .map(|(hash, _)| hash)
            .chain(purged)
            .copied()
            .collect()
    }

    pub fn changed_edges(&self) -> BTreeSet<EdgeKey> {
        let edges = self.edges.iter().filter(|(_, it)| it.is_changed());
        let properties = self
            .edge_properties
            .iter()
            .filter(|(_, it)| it.is_changed());
        let purged = self
            .recording
            .purged
            .iter()
            .filter_map(|subject| match subject {
                Subject::Edge(key) => Some(key),
                Subject::Memory(_) => None,
            });
        let keys = edges
            .map(|(key, _)| key)
            .chain(properties.map(|(key, _)| key));
        keys.chain(purged).cloned().collect()
    }

    /// Says whether readers see a change.
    fn record_memory(&mut self, hash: MemoryHash) -> Result<bool, StorageError> {
        let mut undo = MemoryUndo {
            before: None,
            vector: None,
            purged_slot: self.recording.purged_memories.get(&hash).copied(),
        };
        if undo.purged_slot.is_none() {
            let Some(before) = self.recording.stored.remove(&hash) else {
                return Ok(true);
            };
            let now = self.memories.get(&hash).and_then(|touched| touched.now());
            let now = now.map(|now| (now.memory.version, now.vector));
            // The keyword backfill keeps the version.
            if now.is_some_and(|(version, _)| version == before.version) {
                return Ok(false);
            }
            undo.before = Some(before.bytes);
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

    /// Says whether readers see a change.
    fn record_edge(&mut self, key: &EdgeKey) -> Result<bool, StorageError> {
        let mut undo = EdgeUndo {
            from: None,
            before: None,
            is_reset: true,
            is_purge: true,
            origin: self.recording.origin,
        };
        let (partition, sequence) = (self.partition, self.sequence());
        let is_purged = self.recording.purged_memories.contains_key(&key.from)
            || self.recording.purged.contains(&Subject::Edge(key.clone()));
        if !is_purged {
            self.load_edge(key)?;
            let existed = self.edges.get(key).is_some_and(|it| it.existed());
            let (mut before, mut stored) = (None, None);
            if existed {
                before = read::edge_image(self.reader, partition, key)?;
                stored = read::edge(self.reader, partition, key)?;
            }
            let after = self.edge_after(key, before.as_ref());
            let now = self.edges.get(key).and_then(|it| it.now());
            undo.is_reset = self.recording.resets.contains(key)
                || (stored.zip(now))
                    .is_some_and(|(stored, now)| now.state.has_lost_any_of(&stored.state));
            if before == after && !(undo.is_reset && before.is_some()) {
                return Ok(false);
            }
            if after.is_none() {
                let name = keys::history::reverse_edge_name(key);
                self.put_history(
                    Table::ReverseEdges.undo(partition, &name, sequence),
                    keys::encode(&()),
                );
            }
            (undo.from, undo.before, undo.is_purge) = (self.source_id(key.from)?, before, false);
        }
        let name = keys::history::edge_name(key);
        self.put_history(
            Table::Edges.undo(partition, &name, sequence),
            keys::encode(&undo),
        );
        Ok(true)
    }

    pub fn edge_after(&self, key: &EdgeKey, before: Option<&EdgeImage>) -> Option<EdgeImage> {
        let record = self.edges.get(key)?.now()?;
        let properties = match self.edge_properties.get(key) {
            Some(touched) => touched.now().cloned().map(Properties::into_values),
            None => before.map(|before| before.properties.clone()),
        };
        Some(EdgeImage {
            evidence: record.state.value().sums()?,
            to: record.to.clone(),
            properties: properties.unwrap_or_default(),
        })
    }

    pub fn source_id(&mut self, hash: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        match self.recording.sources.get(&hash) {
            Some(id) => Ok(Some(id.clone())),
            None => Ok(self.memory(hash)?.map(|record| record.memory.id.clone())),
        }
    }

    fn append_to_log(&mut self, entries: &[Entry]) {
        if entries.is_empty() {
            return;
        }
        let sequence = self.sequence();
        let totals = &mut self.history.totals;
        let millis = totals.newest_millis.max(self.recording.stamp.millis());
        totals.newest_millis = millis;
        totals.oldest.get_or_insert((sequence, millis));
        totals.changes += entries.len() as u64;
        let indexes = (0..).step_by(ENTRIES_PER_RECORD.get());
        for (index, entries) in indexes.zip(entries.chunks(ENTRIES_PER_RECORD.get())) {
            let record = LogRecord {
                millis,
                writer: self.recording.writer,
                origin: self.recording.origin,
                entries: entries.to_vec(),
            };
            let key = keys::history::log(self.partition, sequence, index);
            self.put_history(key, keys::encode(&record));
        }
    }
}
