//! One command on its way: what it has changed so far, over what the commands before it left. Operations of one
//! command see the changes of those before them. Nothing is written and nothing in memory changes
//! until the whole command went through.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::apply_op::replace_vector;
use super::read_ahead::ReadAhead;
use crate::by_hash::ByHash;
use crate::history::MemoryImage;
use crate::index::{Crew, VectorId, gather};
use crate::keys;
use crate::limits;
use crate::partition::Applier;
use crate::partition::changes::{ChangeSet, Touched};
use crate::partition::indexes::attributes::{Indexed, MemoryChange};
use crate::partition::indexes::text_index::TextChange;
use crate::partition::records::history::History;
use crate::partition::records::locks::{Decision, Locks};
use crate::partition::records::{
    ConflictRecord, MemoryRecord, PurgeRecord, ReembedRecord, SourceRemovals, StateRecord,
    VectorRecord, digest, read,
};
use crate::planted::Limit;
use crate::storage::{Batch, Family, Reader, StorageError};
use crate::text::BatchAnalyser;
use crate::transaction::TransactionId;
use crate::types::{
    Dot, EdgeContext, EdgeKey, Memory, MemoryHash, MemoryId, PartitionId, Release, Sequence,
};

/// Memories that are worth a thread of a crew.
pub const MEMORIES_PER_PIECE: Limit = crate::checkpoint::scaled(256, 1);

pub struct Step<'a> {
    pub partition: PartitionId,
    pub reader: &'a dyn Reader,
    /// The release whose rules apply the command.
    pub release: Release,
    /// As it will be after the command; the sequence is the command's already.
    pub state: StateRecord,
    /// What the log covers, this command included.
    pub log: EdgeContext,
    pub batch: Batch,
    pub changes: ChangeSet,
    pub removals: BTreeMap<MemoryHash, Touched<SourceRemovals>>,
    pub history: History,
    /// While history is on, the bytes of the memories that the command has read, for their undo records.
    pub stored_memories: ByHash<Vec<u8>>,
    /// Records of history that the command has deleted, which its reader still shows.
    pub deleted_history: BTreeSet<Vec<u8>>,
    /// Purges asked for so far; this command may add some.
    pub purges: PurgeRecord,
    pub reembed: Arc<ReembedRecord>,
    pub locks: Locks,
    /// The decisions that the command stores or deletes.
    pub decisions: BTreeMap<TransactionId, Option<Decision>>,
    /// What folding made undecidable for this command, in its order.
    pub conflicts: Vec<ConflictRecord>,
    /// In the trial of a piece, a forgotten memory keeps its out-edges. Earlier pieces remove them, however many they are.
    pub skips_out_edges: bool,
    pub(super) memories_ahead: ReadAhead,
    pub(super) edges_ahead: ReadAhead,
    /// The stored out-edges of the memories that the next operations forget.
    pub(super) out_edges_ahead: ByHash<Vec<EdgeKey>>,
    edge_changes: u32,
    analyser: BatchAnalyser,
}

impl<'a> Step<'a> {
    /// The next command over `state`, which is what `reader` holds.
    pub(in crate::partition) fn new(
        partition: PartitionId,
        reader: &'a dyn Reader,
        state: &StateRecord,
        covered: &EdgeContext,
        applier: &Applier,
    ) -> Self {
        let state = StateRecord {
            sequence: state.sequence.next(),
            ..state.clone()
        };
        let log = EdgeContext {
            sequence: state.sequence,
            overlay: covered.overlay.clone(),
        };
        Self {
            partition,
            reader,
            release: applier.release,
            state,
            log,
            batch: Batch::new(),
            changes: ChangeSet::default(),
            removals: BTreeMap::new(),
            history: applier.history.clone(),
            stored_memories: ByHash::default(),
            deleted_history: BTreeSet::new(),
            purges: PurgeRecord::default(),
            reembed: Arc::clone(&applier.reembed),
            locks: applier.locks.clone(),
            decisions: BTreeMap::new(),
            conflicts: Vec::new(),
            skips_out_edges: false,
            memories_ahead: ReadAhead::new(Family::Memories),
            edges_ahead: ReadAhead::new(Family::Edges),
            out_edges_ahead: ByHash::default(),
            edge_changes: 0,
            analyser: BatchAnalyser::default(),
        }
    }

    /// Another step for the same command, which can be discarded. This one has changed nothing yet.
    pub(in crate::partition) fn again(&self, applier: &Applier) -> Self {
        Self {
            state: self.state.clone(),
            log: self.log.clone(),
            purges: self.purges,
            ..Self::new(self.partition, self.reader, &self.state, &self.log, applier)
        }
    }

    pub fn sequence(&self) -> Sequence {
        self.state.sequence
    }

    /// The mark of the command's next change to edges.
    pub(crate) fn next_dot(&mut self) -> Dot {
        let index = self.edge_changes;
        self.edge_changes += 1;
        Dot::Log {
            partition: self.partition,
            sequence: self.sequence(),
            index,
        }
    }

    pub fn memory(&mut self, hash: MemoryHash) -> Result<Option<&MemoryRecord>, StorageError> {
        if !self.changes.memories.contains_key(&hash) {
            let touched = self.load_memory(hash)?;
            return Ok(self
                .changes
                .memories
                .entry(hash)
                .or_insert(Box::new(touched))
                .now());
        }
        Ok(self.changes.memory_now(hash))
    }

    fn load_memory(&mut self, hash: MemoryHash) -> Result<Touched<MemoryRecord>, StorageError> {
        let key = keys::memory(self.partition, hash);
        let Some(bytes) = self.memories_ahead.get(self.reader, &key)? else {
            return Ok(Touched::absent());
        };
        let record = MemoryRecord::decode(&bytes)?;
        let mut digest = 0;
        if !self.history.settings.inherits(record.memory.version) {
            let embedding = record.vector.map(|id| self.components(id)).transpose()?;
            digest = digest::of_record(&key, &bytes, &embedding.unwrap_or_default());
        }
        if self.history.settings.is_on {
            self.stored_memories.insert(hash, bytes);
        }
        Ok(Touched::found(record, digest))
    }

    /// The embedding under an id, stored or inserted by this command.
    pub fn components(&self, id: VectorId) -> Result<Vec<f32>, StorageError> {
        // Ids are given in order, so those of this command are one run.
        let first = self
            .changes
            .inserted
            .first()
            .map_or(id, |(first, _)| *first);
        let place = id.0.checked_sub(first.0).map(|place| place as usize);
        if let Some((_, record)) = place.and_then(|place| self.changes.inserted.get(place)) {
            return Ok(record.components.clone());
        }
        let stored = read::vector(self.reader, self.partition, id)?;
        let record = stored.ok_or_else(|| StorageError::Corrupt {
            what: format!("vector {id}"),
            reason: "a memory refers to it, but it is missing".into(),
        })?;
        Ok(record.components)
    }

    /// Stores or removes a memory whose record was read through [`Self::memory`] before.
    pub fn set_memory(&mut self, hash: MemoryHash, record: Option<MemoryRecord>) {
        let touched = self.changes.memories.get_mut(&hash);
        assert!(touched.is_some(), "a memory is read before it is written");
        if let Some(touched) = touched {
            let after = record.as_ref().map(Indexed::of);
            let before = touched.now().map(Indexed::of);
            self.changes.indexed.attributes.push(MemoryChange {
                hash,
                before,
                after,
            });
            let text_change =
                TextChange::in_batch(hash, [touched.now(), record.as_ref()], &mut self.analyser);
            self.changes.indexed.text.extend(text_change);
            touched.set(record);
        }
    }

    /// Removes a memory that was read before, and its vector.
    pub(crate) fn remove_memory(&mut self, hash: MemoryHash) {
        if let Some(id) = self.changes.memory_now(hash).and_then(|it| it.vector) {
            self.kill_vector(id);
        }
        self.set_memory(hash, None);
    }

    /// Stores a memory of a branch or a device under this command's version, or removes it.
    pub(crate) fn set_image(
        &mut self,
        hash: MemoryHash,
        image: Option<MemoryImage>,
    ) -> Result<(), StorageError> {
        let vector = self.memory(hash)?.and_then(|record| record.vector);
        let Some(image) = image else {
            self.remove_memory(hash);
            return Ok(());
        };
        let record = MemoryRecord {
            vector: replace_vector(self, hash, vector, image.embedding)?,
            memory: Memory {
                version: self.sequence(),
                ..image.memory
            },
            text: image.text,
        };
        self.set_memory(hash, Some(record));
        Ok(())
    }

    /// The id of an edge's source, if the command names it or it is a memory.
    pub(crate) fn source_id(&mut self, hash: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        match self.changes.sources.get(&hash) {
            Some(id) => Ok(Some(id.clone())),
            None => Ok(self.memory(hash)?.map(|record| record.memory.id.clone())),
        }
    }

    /// Gives an embedding the next vector id.
    pub(crate) fn insert_vector(&mut self, owner: MemoryHash, components: Vec<f32>) -> VectorId {
        let id = VectorId(self.state.next_vector);
        self.state.next_vector += 1;
        let record = VectorRecord {
            inserted: self.sequence(),
            owner,
            components,
        };
        self.changes.inserted.push((id, record));
        id
    }

    pub(crate) fn kill_vector(&mut self, id: VectorId) {
        match id.0 < self.history.settings.first_vector {
            true => self.changes.hides_inherited = true,
            false => self.changes.killed.push(id),
        }
    }

    /// Gives each record that a branch writes a vector of its own, so that no purge in the parent can
    /// take it away. To be called once, after the command's operations.
    pub(crate) fn copy_inherited_vectors(&mut self) -> Result<(), StorageError> {
        let first = self.history.settings.first_vector;
        let changed = self
            .changes
            .memories
            .iter()
            .filter(|(_, it)| first > 0 && it.is_changed());
        let records = changed.filter_map(|(hash, touched)| {
            let record = touched.now()?;
            Some((
                *hash,
                record.vector.filter(|id| id.0 < first)?,
                record.clone(),
            ))
        });
        for (hash, id, mut record) in Vec::from_iter(records) {
            self.kill_vector(id);
            record.vector = Some(self.insert_vector(hash, self.components(id)?));
            self.set_memory(hash, Some(record));
        }
        Ok(())
    }

    /// Notes that what this command forgets is to leave the index, too.
    pub fn purge(&mut self) {
        self.purges = PurgeRecord {
            asked: self.purges.asked + 1,
            last: self.sequence(),
        };
    }

    /// Puts all changes into the batch, with the state record but for what the caller adds.
    /// `conflicts_before` were reported by earlier commands.
    pub fn finish(&mut self, conflicts_before: u64, crew: &dyn Crew) -> Result<(), StorageError> {
        self.write_conflicts(conflicts_before);
        self.write_memories(crew)?;
        self.write_edges();
        self.write_removals();
        self.changes.shrink();
        for (id, record) in &self.changes.inserted {
            let key = keys::vector(self.partition, id.0);
            self.batch.put(Family::Vectors, key, keys::encode(record));
        }
        for id in &self.changes.killed {
            let key = keys::death(self.partition, id.0);
            self.batch
                .put(Family::Metadata, key, keys::encode(&self.state.sequence));
        }
        if self.purges.last == self.sequence() {
            let value = keys::encode(&self.purges);
            self.batch
                .put(Family::Metadata, keys::purges(self.partition), value);
        }
        if !self.changes.adopting.is_empty() {
            let value = keys::encode(&self.log.overlay);
            self.batch
                .put(Family::Metadata, keys::adopted(self.partition), value);
        }
        Ok(())
    }

    /// Keeps the newest conflicts; the number of the last one says how many there ever were.
    fn write_conflicts(&mut self, before: u64) {
        for (number, record) in (before + 1..).zip(&self.conflicts) {
            let key = keys::conflict(self.partition, number);
            self.batch.put(Family::Metadata, key, keys::encode(record));
            if number > limits::CONFLICTS_KEPT {
                let old = keys::conflict(self.partition, number - limits::CONFLICTS_KEPT);
                self.batch.delete(Family::Metadata, old);
            }
        }
    }

    /// A memory's record as it is stored, and its share in the digest.
    fn encode_memory(
        &self,
        key: &[u8],
        record: &MemoryRecord,
    ) -> Result<(Vec<u8>, u128), StorageError> {
        let value = record.encode();
        let embedding = record.vector.map(|id| self.components(id)).transpose()?;
        let share = digest::of_record(key, &value, &embedding.unwrap_or_default());
        Ok((value, share))
    }

    fn write_memories(&mut self, crew: &dyn Crew) -> Result<(), StorageError> {
        let mut memories = std::mem::take(&mut self.changes.memories);
        memories.retain(|_, it| it.is_changed());
        let changed = Vec::from_iter(&memories);
        let encoded = gather(crew, changed.len(), MEMORIES_PER_PIECE.get(), &|place| {
            let (hash, touched) = changed[place];
            let key = keys::memory(self.partition, *hash);
            let stored = touched.now().map(|record| self.encode_memory(&key, record));
            (key, stored.transpose())
        });
        for ((hash, touched), (key, stored)) in changed.into_iter().zip(encoded) {
            self.unstage_outdated(*hash, touched.now())?;
            let mut after = 0;
            match stored? {
                Some((value, share)) => {
                    after = share;
                    self.batch.put(Family::Memories, key, value);
                }
                None => self.batch.delete(Family::Memories, key),
            }
            count(
                &mut self.state.memories,
                touched.existed(),
                touched.now().is_some(),
            );
            replace(&mut self.state.memory_digest, touched.digest(), after);
        }
        self.changes.memories = memories;
        Ok(())
    }
}

/// Counts one thing more or less.
pub fn count(counter: &mut u64, before: bool, after: bool) {
    assert!(
        *counter > 0 || !before,
        "more was removed than was ever counted"
    );
    *counter = *counter + u64::from(after) - u64::from(before);
}

/// Replaces what one record gives to a digest.
pub fn replace(digest: &mut u128, before: u128, after: u128) {
    *digest = digest.wrapping_sub(before).wrapping_add(after);
}
