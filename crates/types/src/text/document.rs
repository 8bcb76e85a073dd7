//! How the chunks of a document are marked.

use crate::model::{Memory, Value};

/// The property that says which document a chunk belongs to, and where in it.
pub const PROPERTY: &str = "engram";
/// Its field with the document's id.
pub const DOCUMENT: &str = "document";
/// Its field that is true if a search returns the document instead of the chunk.
pub const SINGLE_HIT: &str = "single_hit";

/// The id under which a search returns a chunk, unless that is its own.
#[must_use]
pub fn hit_id(memory: &Memory) -> Option<String> {
    let Value::Object(fields) = memory.values.get(PROPERTY)? else {
        return None;
    };
    match (fields.get(SINGLE_HIT)?, fields.get(DOCUMENT)?) {
        (Value::Boolean(true), Value::Text(id)) => Some(id.clone()),
        _ => None,
    }
}
