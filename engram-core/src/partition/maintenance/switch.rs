//! The last step of a change of model: one batch replaces the vectors, the configuration and the
//! generation of the index (ADR 0025). The object is retired by it, and the caller opens the
//! partition again.
//!
//! Records that would make that batch too large are rewritten when the partition opens, batch by batch. The first one has
//! the final digest and says where they begin, so a crash in between changes nothing.

use serde::{Deserialize, Serialize};

use super::reembed::StagedRecord;
use crate::checkpoint::scaled;
use crate::command::{Applied, Reembed, ReembedPhase};
use crate::index::{Generation, VectorId};
use crate::keys;
use crate::partition::records::{
    MemoryRecord, ReembedRecord, StateRecord, VectorRecord, digest, read,
};
use crate::partition::writes::step::{Step, replace};
use crate::partition::{Applier, Partition};
use crate::planted::Limit;
use crate::storage::{Batch, Durability, Family, Reader, Storage, StorageError};
use crate::types::{MemoryHash, PartitionId, Sequence};

/// A batch ends when it has so many bytes.
const BATCH_BYTES: Limit = scaled(16 << 20, 256);

/// A place among the memories. Field order is the on-disk format.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Place {
    after: Option<MemoryHash>,
    next_vector: u64,
}

/// Gives memories their staged vector or none, in the order of their hashes.
struct Rewriter<'a> {
    reader: &'a dyn Reader,
    partition: PartitionId,
    model: &'a str,
    sequence: Sequence,
    place: Place,
}

/// A memory that changes.
struct Rewritten {
    old_value: Box<[u8]>,
    old_vector: Option<VectorId>,
    key: Vec<u8>,
    value: Vec<u8>,
    vector: Option<(Vec<u8>, VectorRecord)>,
    lacks_vector: bool,
}

impl Rewritten {
    fn write(self, batch: &mut Batch) {
        batch.put(Family::Memories, self.key, self.value);
        if let Some((key, vector)) = self.vector {
            batch.put(Family::Vectors, key, keys::encode(&vector));
        }
    }
}

impl Rewriter<'_> {
    /// `None` if the memory stays as it is. Its version always does, so that a compare-and-set that began before the
    /// switch succeeds.
    fn rewrite(
        &mut self,
        (owner, old_value): (MemoryHash, Box<[u8]>),
    ) -> Result<Option<Rewritten>, StorageError> {
        self.place.after = Some(owner);
        let mut record = MemoryRecord::decode(&old_value)?;
        let staged = (self.reader).get(Family::Metadata, &keys::staged(self.partition, owner))?;
        let staged = staged.as_deref().map(StagedRecord::decode).transpose()?;
        let (old_vector, lacks_vector) =
            (record.vector, staged.is_none() && record.is_embeddable());
        if staged.is_none() && old_vector.is_none() && !lacks_vector {
            return Ok(None);
        }
        if let Some(text) = &mut record.text {
            text.vector_key = staged.as_ref().map(|staged| staged.key);
        }
        let id = self.place.next_vector;
        self.place.next_vector += u64::from(staged.is_some());
        record.vector = staged.as_ref().map(|_| VectorId(id));
        record.memory.embedding_model = staged.as_ref().map_or("", |_| self.model).to_owned();
        let vector = staged.map(|StagedRecord { components, .. }| VectorRecord {
            inserted: self.sequence,
            owner,
            components,
        });
        Ok(Some(Rewritten {
            old_value,
            old_vector,
            key: keys::memory(self.partition, owner),
            value: record.encode(),
            vector: vector.map(|it| (keys::vector(self.partition, id), it)),
            lacks_vector,
        }))
    }
}

/// Rewrites the memories that the batch of a switch had no room for.
pub(in crate::partition) fn finish(
    storage: &dyn Storage,
    partition: PartitionId,
) -> Result<(), StorageError> {
    let (family, key) = (Family::Metadata, keys::unfinished_switch(partition));
    let view = storage.view();
    let Some(place) = read::record(&*view, family, &key, "the rest of a change of model")? else {
        return Ok(());
    };
    let Some(state) = StateRecord::read(&*view, partition)? else {
        return Ok(());
    };
    let mut rewriter = Rewriter {
        reader: &*view,
        partition,
        model: &state.config.embedding_model,
        sequence: state.sequence,
        place,
    };
    let mut batch = Batch::new();
    for entry in read::memories(&*view, partition, rewriter.place.after) {
        if let Some(rewritten) = rewriter.rewrite(entry?)? {
            rewritten.write(&mut batch);
        }
        if batch.bytes() >= BATCH_BYTES.get() {
            batch.put(family, key.clone(), keys::encode(&rewriter.place));
            storage.write(std::mem::take(&mut batch), Durability::Buffered)?;
        }
    }
    let staged = keys::all_staged(partition);
    batch.delete_range(family, staged.start, staged.end);
    storage.write(batch, Durability::Buffered)
}

impl Partition {
    /// `None`, with `batch` untouched, unless the command switches this partition now.
    pub(in crate::partition) fn switch(
        &self,
        mut step: Step<'_>,
        applier: &Applier,
        (command, command_bytes): (&Reembed, &[u8]),
        (batch, durability): (&mut Batch, Durability),
    ) -> Result<Option<Applied>, StorageError> {
        let first = step.state.next_vector;
        if !step.may_switch(command) || !step.replace_vectors(command)? {
            return Ok(None);
        }
        step.begin_generation(applier.newest.number + 1, first);
        step.replace_reembed(ReembedRecord {
            round: command.round,
            staging: None,
            has_switched: true,
        });
        step.restart_history();
        step.history.write(&applier.history, self.id, batch);
        let (sequence, state) = (step.sequence(), &mut step.state);
        state.config.dimension = command.dimension;
        state.config.embedding_model.clone_from(&command.model);
        state.log_hash = digest::log_link(&state.log_hash, sequence.0, command_bytes);
        let mut batch = std::mem::take(batch);
        state.write(None, self.id, &mut batch);
        batch.append(step.batch);

        let _overlay_writer = self.overlay_writer.lock();
        let mut published = self.published.write();
        let before = self.storage.view();
        self.storage.write(batch, durability)?;
        published.retire(before);
        Ok(Some(Applied {
            sequence,
            outcomes: Vec::new(),
        }))
    }
}

impl Step<'_> {
    fn may_switch(&self, command: &Reembed) -> bool {
        let staging = self.reembed.staging.as_ref();
        command.phase == ReembedPhase::Switching
            && command.round >= self.reembed.round
            && staging
                .is_some_and(|it| it.model == command.model && it.dimension == command.dimension)
    }

    /// Gives each memory its staged vector or none; `false` if one lacks the vector that it needs.
    fn replace_vectors(&mut self, command: &Reembed) -> Result<bool, StorageError> {
        let mut rewriter = Rewriter {
            reader: self.reader,
            partition: self.partition,
            model: &command.model,
            sequence: self.sequence(),
            place: Place {
                after: None,
                next_vector: self.state.next_vector,
            },
        };
        let mut unwritten = None;
        for entry in read::memories(self.reader, self.partition, None) {
            if self.batch.bytes() >= BATCH_BYTES.get() {
                unwritten.get_or_insert(rewriter.place);
            }
            let Some(memory) = rewriter.rewrite(entry?)? else {
                continue;
            };
            if memory.lacks_vector {
                return Ok(false);
            }
            let old = memory
                .old_vector
                .map(|id| self.components(id))
                .transpose()?;
            let new = (memory.vector.as_ref()).map_or(&[][..], |(_, it)| &it.components);
            let before =
                digest::of_record(&memory.key, &memory.old_value, &old.unwrap_or_default());
            let after = digest::of_record(&memory.key, &memory.value, new);
            replace(&mut self.state.memory_digest, before, after);
            if unwritten.is_none() {
                memory.write(&mut self.batch);
            }
        }
        self.state.next_vector = rewriter.place.next_vector;
        match unwritten {
            Some(place) => {
                let key = keys::unfinished_switch(self.partition);
                self.batch.put(Family::Metadata, key, keys::encode(&place));
            }
            None => self.discard_staged(command.round),
        }
        Ok(true)
    }

    /// The only generation from now on. Its base is the vectors from `first`; all before them go.
    fn begin_generation(&mut self, number: u64, first: u64) {
        let id = self.partition;
        let generation = Generation {
            number,
            start: self.sequence(),
            base: (first..self.state.next_vector).collect(),
            first: VectorId(self.state.next_vector),
        };
        let (batch, deaths) = (&mut self.batch, keys::deaths(id));
        let (vectors, key) = (keys::partition_records(id), keys::generation(id, number));
        batch.delete_range(Family::Vectors, vectors.start, keys::vector(id, first));
        batch.delete_range(Family::Metadata, deaths.start, deaths.end);
        batch.delete_range(Family::Metadata, keys::generation(id, 0), key.clone());
        super::purges::delete_stored_links(id, batch);
        batch.put(Family::Metadata, key, generation.encode());
    }
}
