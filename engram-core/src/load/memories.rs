//! The memories and vectors of a load. Their records are encoded as the rows arrive.

use std::io;

use engram_sort::Merge;

use super::jobs::{LoadPart, Record, Source};
use super::{LOAD_SEQUENCE, Loader};
use crate::command::Remember;
use crate::index::VectorId;
use crate::rows::PackedValue;
use crate::text::MemoryText;
use crate::types::{Memory, MemoryHash, PartitionId};
use crate::{keys, partition};

impl Loader {
    /// A memory is sorted by its hash, with its record and then its digest as the value.
    pub(super) fn push_memory(
        &mut self,
        row: Remember,
        properties: &[(&str, PackedValue<'_>)],
        text: Option<&MemoryText>,
    ) {
        let hash = row.id.hash();
        let components = row.embedding.as_ref().map(|it| it.components());
        let vector = components.map(|components| {
            let id = self.vectors.pushed();
            let record = partition::loaded_vector(hash, components);
            self.vectors.push(&id.to_be_bytes(), &record);
            VectorId(id)
        });
        let memory = Memory {
            id: row.id,
            content: row.content,
            embedding_model: row.embedding_model,
            labels: row.labels,
            properties: row.properties,
            values: row.values,
            expires_at_millis: row.expires_at_millis,
            confidence: row.confidence,
            version: LOAD_SEQUENCE,
            created: self.stamp,
            updated: self.stamp,
        };
        let record = &mut self.buffer;
        partition::put_loaded_memory(record, (&memory, properties), vector, text);
        let key = keys::memory(self.partition, hash);
        let digest = partition::record_digest(&key, record, components.unwrap_or_default());
        record.extend_from_slice(&digest.to_le_bytes());
        self.memories.push(&hash.0, record);
    }
}

pub fn hash_of(key: &[u8]) -> io::Result<MemoryHash> {
    Ok(keys::parse_hash(key).ok_or(io::ErrorKind::InvalidData)?)
}

pub struct Memories {
    pub partition: PartitionId,
    pub rows: Merge,
    /// History would lack the earlier version of a repeated memory, and its vector would have no owner.
    pub refuses_repeats: bool,
}

impl Source for Memories {
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool> {
        let mut digest = None;
        self.rows.next_group(&mut record.group, |row| {
            let (stored, share) = row.split_last_chunk().ok_or(io::ErrorKind::InvalidData)?;
            stored.clone_into(&mut record.value);
            match digest.replace(u128::from_le_bytes(*share)) {
                Some(_) if self.refuses_repeats => Err(io::Error::other("a memory comes twice")),
                _ => Ok(()),
            }
        })?;
        let Some(digest) = digest else {
            return Ok(false);
        };
        record.key = keys::memory(self.partition, hash_of(&record.group)?);
        part.memory_digest = part.memory_digest.wrapping_add(digest);
        part.memories += 1;
        Ok(true)
    }
}

pub struct Vectors {
    pub partition: PartitionId,
    pub rows: Merge,
}

impl Source for Vectors {
    fn next(&mut self, record: &mut Record, _: &mut LoadPart) -> io::Result<bool> {
        let Some((id, stored)) = self.rows.peek() else {
            return Ok(false);
        };
        let id = keys::parse_number(id).ok_or(io::ErrorKind::InvalidData)?;
        record.key = keys::vector(self.partition, id);
        stored.clone_into(&mut record.value);
        self.rows.advance().map(|()| true)
    }
}
