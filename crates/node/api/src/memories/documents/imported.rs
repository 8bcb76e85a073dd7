//! Imports of exported documents over other versions of them.
//!
//! The chunks come with their marks, in any order and in any number of batches. After each batch, a
//! chunk goes if a newer one has its position, or if a newer first chunk leaves no position for it.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Op, Remember};
use engram_core::text::document::{DOCUMENT, PROPERTY};
use engram_core::types::Value;
use engram_proto::v1;

use super::document::{CHUNKS, is_first_chunk, mark, marks_of, position, vouches_for};
use super::relink::MEMORIES_PER_READ;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

/// The document of which the memory is a chunk. A first chunk whose content was edited is none.
pub(super) fn exported_document(memory: &Remember) -> Option<&str> {
    let marks @ Value::Object(fields) = memory.values.get(PROPERTY)? else {
        return None;
    };
    let Value::Text(document) = fields.get(DOCUMENT)? else {
        return None;
    };
    let is_chunk = match memory.id.as_str().strip_prefix(document.as_str())? {
        "" => vouches_for(marks, &memory.content),
        rest => rest.starts_with('#'),
    };
    is_chunk.then_some(document.as_str())
}

pub(super) fn is_stored_as(memory: &Remember, stored: &v1::Memory) -> bool {
    memory.content == stored.content && memory.values.get(PROPERTY) == marks_of(stored).as_ref()
}

fn outdated<'a>(first: &v1::Memory, chunks: &'a [v1::Memory]) -> Vec<&'a v1::Memory> {
    let mut newest = BTreeMap::new();
    for chunk in chunks {
        let millis = newest.entry(position(chunk)).or_insert(i64::MIN);
        *millis = chunk.updated_millis.max(*millis);
    }
    if let Some(Value::Integer(count)) = mark(first, CHUNKS) {
        for (_, millis) in newest.range_mut(count..) {
            *millis = first.updated_millis.max(*millis);
        }
    }
    let is_outdated = |chunk: &&v1::Memory| chunk.updated_millis < newest[&position(chunk)];
    chunks.iter().filter(is_outdated).collect()
}

impl MemoriesRoom {
    pub(in crate::memories) async fn settle_imported(
        &self,
        reading: &Reading<'_>,
        documents: BTreeSet<String>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        for ids in Vec::from_iter(documents).chunks(MEMORIES_PER_READ) {
            let firsts = self.stored(reading, ids, false, positions).await?;
            let mut stale = Vec::new();
            for id in ids {
                // Otherwise the document is new here, or its first chunk is still to come.
                let Some(first) = firsts
                    .get(id)
                    .filter(|it| is_first_chunk(it) && it.updated_millis > it.created_millis)
                else {
                    continue;
                };
                let chunks = self.all_chunks(reading, id, false, positions).await?;
                let gone = outdated(first, &chunks);
                Box::pin(self.forget_chunks(reading, &gone, positions)).await?;
                stale.push(id.clone());
            }
            // Part by part, so that an import that runs out of time leaves few documents with old links.
            Box::pin(self.relink(reading, &stale, positions)).await?;
        }
        Ok(())
    }

    /// Forgets those of the chunks that were not written since they were read, with their names.
    pub(super) async fn forget_chunks(
        &self,
        reading: &Reading<'_>,
        chunks: &[&v1::Memory],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (mut hashes, mut ops) = (Vec::new(), Vec::new());
        for chunk in chunks {
            let forget = input::forget(&chunk.id, Some(chunk.version), false)?;
            hashes.push(forget.id.hash());
            ops.push(Op::Forget(forget));
        }
        let targets = self.targets_of(reading, &hashes).await?;
        self.write_unlinking(reading, ops, targets, positions)
            .await
            .map(drop)
    }
}
