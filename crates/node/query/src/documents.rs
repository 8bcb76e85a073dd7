//! The documents whose chunks a transaction writes. Each chunk is a node of its own.

use std::collections::{BTreeMap, BTreeSet};

use engram_api::memories::documents::CHUNKS;
use engram_core::text::document::{DOCUMENT, PROPERTY};
use engram_core::types::{MemoryId, Value, Values};

/// The chunks that were changed, or those that were deleted.
#[derive(Default)]
pub struct Chunks {
    /// By the id of the document.
    counts: BTreeMap<String, i128>,
    /// Each with the number of chunks that its document has, if that is complete.
    first: Vec<(MemoryId, Option<i128>)>,
}

impl Chunks {
    /// Takes a memory as it is stored. False if it is no chunk.
    pub fn note(&mut self, id: &MemoryId, properties: &Values) -> bool {
        let Some(Value::Object(marks)) = properties.get(PROPERTY) else {
            return false;
        };
        let Some(Value::Text(document)) = marks.get(DOCUMENT) else {
            return false;
        };
        *self.counts.entry(document.clone()).or_default() += 1;
        if document == id.as_str() {
            let chunks = match marks.get(CHUNKS) {
                Some(Value::Integer(chunks)) => Some(*chunks),
                _ => None,
            };
            self.first.push((id.clone(), chunks));
        }
        true
    }

    /// The documents of which it has the first chunk, but not all others.
    pub fn partial(&self) -> BTreeSet<MemoryId> {
        let first = self.first.iter();
        let partial = first.filter(|(id, chunks)| self.counts.get(id.as_str()) != chunks.as_ref());
        partial.map(|(id, _)| id.clone()).collect()
    }
}
