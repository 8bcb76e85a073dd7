//! A partition's part in a change of its space's model (ADR 0025).
//!
//! Vectors of the new model are staged beside the memories, one record each, until `switch` puts
//! them in place. What must hold: a staged vector belongs to its memory's present content; a sealed
//! partition takes no write that needs another one; a partition that has switched takes no write
//! that was prepared for another model.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::command::{Op, Reembed, ReembedPhase, Remember, StagedVector, Update};
use crate::kernel;
use crate::keys;
use crate::partition::Partition;
use crate::partition::reads::view::ReadError;
use crate::partition::records::{MemoryRecord, ReembedRecord, Staging, digest, read};
use crate::partition::writes::step::{Step, replace};
use crate::planted;
use crate::storage::{Family, Reader, StorageError};
use crate::text::{NAME_LABEL, VectorKey};
use crate::types::{MemoryHash, Metric, PartitionId};

/// Memories that one page of [`Partition::unstaged`] looks at.
const SCANNED_MAX: planted::Limit<u64> = planted::limit(4_096, 5);

/// Components are as the index compares them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StagedRecord {
    pub key: VectorKey,
    pub components: Vec<f32>,
}

/// One page of the search for contents without a staged vector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Unstaged {
    pub contents: Vec<(MemoryHash, String)>,
    /// Memories of the page that get a vector, staged already or not.
    pub embeddable: u64,
    /// The size of their records.
    pub record_bytes: u64,
    /// Memories of the page that have a vector and no content to make a new one from.
    pub without_content: u64,
    /// Where the next page begins; `None` after the last.
    pub next: Option<MemoryHash>,
}

/// Lists the white space of Unicode, so that applying depends on no table that may change.
fn is_blank(content: &str) -> bool {
    content.chars().all(|character| {
        matches!(
            character,
            '\t'..='\r'
                | ' '
                | '\u{85}'
                | '\u{a0}'
                | '\u{1680}'
                | '\u{2000}'..='\u{200a}'
                | '\u{2028}'
                | '\u{2029}'
                | '\u{202f}'
                | '\u{205f}'
                | '\u{3000}'
        )
    })
}

impl MemoryRecord {
    /// Whether an embedder gives this memory a vector.
    pub(super) fn is_embeddable(&self) -> bool {
        !is_blank(&self.memory.content) && !self.memory.labels.contains(NAME_LABEL)
    }

    fn has_key(&self, model: &str, key: VectorKey) -> bool {
        self.is_embeddable() && VectorKey::of(model, &self.memory.content) == key
    }
}

impl ReembedRecord {
    pub(in crate::partition) fn read(
        reader: &dyn Reader,
        id: PartitionId,
    ) -> Result<Self, StorageError> {
        let key = keys::reembed(id);
        Ok(
            read::record(reader, Family::Metadata, &key, "the change of model")?
                .unwrap_or_default(),
        )
    }

    /// Whether the partition has ever been told of a change of model.
    pub(in crate::partition) fn exists(&self) -> bool {
        self.round > 0
    }

    pub(in crate::partition) fn digest(&self, id: PartitionId) -> u128 {
        match self.exists() {
            true => digest::of_record(&keys::reembed(id), &keys::encode(self), &[]),
            false => 0,
        }
    }

    /// Whether the operation has to wait, or to be prepared again for `model`, the partition's.
    pub(in crate::partition) fn refuses(&self, op: &Op, model: &str) -> bool {
        self.is_sealed() && may_need_staging(op)
            || self.has_switched && is_for_other_model(op, model)
    }

    pub(in crate::partition) fn is_sealed(&self) -> bool {
        self.staging.as_ref().is_some_and(|it| it.is_sealed)
    }
}

pub(in crate::partition) fn may_need_staging(op: &Op) -> bool {
    match op {
        Op::Update(update) => {
            let may_unname = update.clear_labels || update.remove_labels.contains(NAME_LABEL);
            update.content.is_some() || update.embedding.is_some() || may_unname
        }
        _ => op.memory().is_some(),
    }
}

/// A node that knows of the embedder gives every new content a vector, and names the model.
fn is_for_other_model(op: &Op, model: &str) -> bool {
    let lacks_vector =
        |memory: &Remember| !is_blank(&memory.content) && !memory.labels.contains(NAME_LABEL);
    match (op.embedding_model(), op) {
        (Some(named), _) => named != model && !planted!("write-model-unchecked"),
        (None, Op::Remember(memory) | Op::RememberText(memory, _)) => lacks_vector(memory),
        (
            None,
            Op::Update(Update {
                content, embedding, ..
            }),
        ) => content.is_some() && embedding.is_none(),
        (None, _) => false,
    }
}

impl Step<'_> {
    /// Applies all phases but the switch itself; `false` if the command is refused.
    pub(in crate::partition) fn follow_reembed(
        &mut self,
        command: &Reembed,
    ) -> Result<bool, StorageError> {
        if command.round < self.reembed.round.max(1) {
            return Ok(false);
        }
        match command.phase {
            ReembedPhase::Staging | ReembedPhase::Sealed => return self.stage(command),
            ReembedPhase::Switching => {
                let has_model = self.state.config.embedding_model == command.model;
                return Ok(has_model && self.reembed.staging.is_none());
            }
            ReembedPhase::Cancelling => self.discard_staged(command.round),
        }
        Ok(true)
    }

    fn stage(&mut self, command: &Reembed) -> Result<bool, StorageError> {
        let mut staging = self.reembed.staging.clone().unwrap_or_else(|| Staging {
            model: command.model.clone(),
            dimension: command.dimension,
            is_sealed: false,
            staged: 0,
            digest: 0,
        });
        if (&staging.model, staging.dimension) != (&command.model, command.dimension) {
            return Ok(false);
        }
        staging.is_sealed = command.phase == ReembedPhase::Sealed;
        for (hash, vector) in &command.vectors {
            self.stage_vector(&mut staging, *hash, vector)?;
        }
        self.set_reembed(command.round, Some(staging));
        Ok(true)
    }

    fn stage_vector(
        &mut self,
        staging: &mut Staging,
        hash: MemoryHash,
        vector: &StagedVector,
    ) -> Result<(), StorageError> {
        let key = keys::staged(self.partition, hash);
        let memory = read::memory(self.reader, self.partition, hash)?;
        let is_wanted = memory.is_some_and(|it| it.has_key(&staging.model, vector.key))
            && vector.embedding.components().len() == staging.dimension as usize
            && self.reader.get(Family::Metadata, &key)?.is_none();
        if !is_wanted {
            return Ok(());
        }
        let mut components = vector.embedding.components().to_vec();
        let _ = self.state.config.metric == Metric::Cosine && kernel::normalise(&mut components);
        let value = keys::encode(&StagedRecord {
            key: vector.key,
            components,
        });
        staging.staged += 1;
        staging.digest = (staging.digest).wrapping_add(digest::of_record(&key, &value, &[]));
        self.batch.put(Family::Metadata, key, value);
        Ok(())
    }

    /// Removes the staged vector of a memory that is gone or has another content now.
    pub(in crate::partition) fn unstage_outdated(
        &mut self,
        hash: MemoryHash,
        record: Option<&MemoryRecord>,
    ) -> Result<(), StorageError> {
        let Some(mut staging) = self.reembed.staging.clone() else {
            return Ok(());
        };
        let key = keys::staged(self.partition, hash);
        let Some(value) = self.reader.get(Family::Metadata, &key)? else {
            return Ok(());
        };
        let staged = StagedRecord::decode(&value)?;
        let is_current = |record: &MemoryRecord| {
            record.has_key(&staging.model, staged.key)
                || record.is_embeddable() && planted!("staged-vector-outlives-content")
        };
        if record.is_some_and(is_current) {
            return Ok(());
        }
        staging.staged -= 1;
        staging.digest = (staging.digest).wrapping_sub(digest::of_record(&key, &value, &[]));
        self.batch.delete(Family::Metadata, key);
        self.set_reembed(self.reembed.round, Some(staging));
        Ok(())
    }

    pub(super) fn discard_staged(&mut self, round: u64) {
        if self.reembed.staging.is_some() {
            let range = keys::all_staged(self.partition);
            (self.batch).delete_range(Family::Metadata, range.start, range.end);
        }
        self.set_reembed(round, None);
    }

    fn set_reembed(&mut self, round: u64, staging: Option<Staging>) {
        self.replace_reembed(ReembedRecord {
            round,
            staging,
            has_switched: self.reembed.has_switched,
        });
    }

    pub(super) fn replace_reembed(&mut self, record: ReembedRecord) {
        let share = |record: &ReembedRecord| {
            let staged = record.staging.as_ref().map_or(0, |staging| staging.digest);
            record.digest(self.partition).wrapping_add(staged)
        };
        let (before, after) = (share(&self.reembed), share(&record));
        replace(&mut self.state.memory_digest, before, after);
        let key = keys::reembed(self.partition);
        self.batch.put(Family::Metadata, key, keys::encode(&record));
        self.reembed = Arc::new(record);
    }
}

impl StagedRecord {
    pub(in crate::partition) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        keys::decode(bytes).map_err(|error| error.at("a staged vector"))
    }
}

impl Partition {
    /// Whether this is the model of the partition's vectors. It never changes for one object: a
    /// switch retires it.
    #[must_use]
    pub fn has_model(&self, model: &str) -> bool {
        self.published.read().state.config.embedding_model == model
    }

    /// How many vectors of a new model are staged; `None` unless the model is being changed.
    #[must_use]
    pub fn staged_vectors(&self) -> Option<u64> {
        let published = self.published.read();
        published.reembed.staging.as_ref().map(|it| it.staged)
    }

    /// Looks at the memories behind `after`, in the order of their hashes. The page ends once it
    /// has `limit` contents or `bytes_max` bytes of them; with a limit of 0 it only counts.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn unstaged(
        &self,
        after: Option<MemoryHash>,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Unstaged, ReadError> {
        let view = self.view();
        let (mut page, mut bytes) = (Unstaged::default(), 0);
        for (scanned, entry) in (1..).zip(read::memories(&*view.reader, self.id, after)) {
            let (hash, value) = entry?;
            let record = MemoryRecord::decode(&value)?;
            if record.is_embeddable() {
                page.embeddable += 1;
                page.record_bytes += value.len() as u64;
                let staged = keys::staged(self.id, hash);
                if limit > 0 && view.reader.get(Family::Metadata, &staged)?.is_none() {
                    bytes += record.memory.content.len();
                    page.contents.push((hash, record.memory.content));
                }
            } else {
                page.without_content += u64::from(record.vector.is_some());
            }
            let is_full = limit > 0 && (page.contents.len() == limit || bytes >= bytes_max);
            if is_full || scanned == SCANNED_MAX.get() {
                page.next = Some(hash);
                break;
            }
        }
        Ok(page)
    }
}

#[cfg(test)]
mod tests {
    use super::is_blank;

    /// Nodes decide with `trim` which contents they embed.
    #[test]
    fn blank_is_what_trim_removes() {
        for character in char::MIN..=char::MAX {
            let blank = is_blank(character.encode_utf8(&mut [0; 4]));
            assert_eq!(blank, character.is_whitespace(), "{character:?}");
        }
    }
}
