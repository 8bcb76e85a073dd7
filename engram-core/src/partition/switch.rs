//! The last step of a change of model: one batch replaces the vectors, the configuration and the
//! generation of the index (ADR 0025). The object is retired by it, and the caller opens the
//! partition again.

use super::record::{MemoryRecord, VectorRecord};
use super::reembed::{ReembedRecord, StagedRecord};
use super::step::{Step, replace};
use super::{Applier, Partition, digest, read};
use crate::command::{Applied, Reembed, ReembedPhase};
use crate::index::{Generation, VectorId};
use crate::keys;
use crate::storage::{Batch, Durability, Family, StorageError};
use crate::types::MemoryHash;

impl Partition {
    /// `None`, with `batch` untouched, unless the command switches this partition now.
    pub(super) fn switch(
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
        step.discard_staged(command.round);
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
        batch.put(Family::Metadata, keys::state(self.id), keys::encode(state));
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
        let (reader, range) = (self.reader, keys::partition_records(self.partition));
        for entry in read::range(reader, Family::Memories, &range) {
            let (key, value) = entry?;
            let hash = keys::parse_hash(&key).ok_or_else(|| read::bad_key("a memory"))?;
            let record = MemoryRecord::decode(&value)?;
            let staged = reader.get(Family::Metadata, &keys::staged(self.partition, hash))?;
            let staged = staged.as_deref().map(StagedRecord::decode).transpose()?;
            if staged.is_none() && record.is_embeddable() {
                return Ok(false);
            }
            if staged.is_some() || record.vector.is_some() {
                let old = record.vector.map(|id| self.components(id)).transpose()?;
                let before = digest::of_record(&key, &value, &old.unwrap_or_default());
                let after = self.rewrite(hash, record, staged, &command.model);
                replace(&mut self.state.memory_digest, before, after);
            }
        }
        Ok(true)
    }

    /// Writes the memory with its new vector, and returns its share in the digest. Its version
    /// stays, so that a compare-and-set that began before the switch succeeds.
    fn rewrite(
        &mut self,
        owner: MemoryHash,
        mut record: MemoryRecord,
        staged: Option<StagedRecord>,
        model: &str,
    ) -> u128 {
        if let Some(text) = &mut record.text {
            text.vector_key = staged.as_ref().map(|staged| staged.key);
        }
        record.vector = staged.as_ref().map(|_| VectorId(self.state.next_vector));
        record.memory.embedding_model = staged.as_ref().map_or("", |_| model).to_owned();
        let (key, value) = (keys::memory(self.partition, owner), record.encode());
        let components = staged.map(|staged| staged.components).unwrap_or_default();
        let share = digest::of_record(&key, &value, &components);
        self.batch.put(Family::Memories, key, value);
        if let Some(id) = record.vector {
            self.state.next_vector += 1;
            let vector = VectorRecord {
                inserted: self.sequence(),
                owner,
                components,
            };
            let key = keys::vector(self.partition, id.0);
            self.batch.put(Family::Vectors, key, keys::encode(&vector));
        }
        share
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
