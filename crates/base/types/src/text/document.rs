//! How the chunks of a document are marked.

use std::collections::BTreeSet;

use crate::model::{Memory, MemoryId, Value, Values};

/// The property that says which document a chunk belongs to, and where in it.
pub const PROPERTY: &str = "engram";
/// Its field with the document's id.
pub const DOCUMENT: &str = "document";
/// Its field that is true if a search returns the document instead of the chunk.
pub const SINGLE_HIT: &str = "single_hit";

/// Its field that is true if the chunk links to the names of its own scope.
pub const SCOPED: &str = "scoped";

/// The field of the first chunk with the [`text_digest`] of the complete document. Earlier releases wrote none.
pub const TEXT: &str = "text";

/// Its field with the page on which the chunk begins, from 1, if the document has pages.
pub const PAGE: &str = "page";
/// The property by which a document that is added gives the first line of each page, such as `"1 40 77"`.
pub const PAGES: &str = "engram_pages";

/// The hash in the ids and marks of chunks. It is stored, so it must not change.
#[must_use]
pub fn digest(parts: &impl serde::Serialize) -> String {
    let bytes = postcard::to_vec(parts)
        .unwrap_or_else(|error| panic!("plain values are encodable: {error}"));
    blake3::hash(&bytes).to_hex()[..32].to_owned()
}

/// Tells whether a document has this text, which its chunks do not show exactly.
#[must_use]
pub fn text_digest(title: &str, text: &str) -> String {
    digest(&(title, text.trim()))
}

/// The id of a document that names none.
#[must_use]
pub fn derived_id(title: &str, text: &str, labels: &BTreeSet<String>, values: &Values) -> String {
    digest(&(title, text, labels, values))
}

/// The id under which a search returns a chunk, unless that is its own.
#[must_use]
pub fn hit_id(memory: &Memory) -> Option<String> {
    let fields = memory.values.get(PROPERTY)?.as_object()?;
    match (fields.get(SINGLE_HIT)?, fields.get(DOCUMENT)?) {
        (Value::Boolean(true), Value::Text(id)) => Some(id.clone()),
        _ => None,
    }
}

/// Whether a text has nothing that a reader would see.
#[must_use]
pub fn is_blank(text: &str) -> bool {
    text.chars().all(|character| {
        character.is_whitespace()
            || character.is_control()
            || matches!(
                character,
                '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
            )
    })
}

/// Whether the memory with this id and these values is the first chunk of a document.
pub(crate) fn is_first_chunk(id: &MemoryId, values: &Values) -> bool {
    let marks = values.get(PROPERTY).and_then(Value::as_object);
    marks.and_then(|it| it.get(DOCUMENT)?.as_text()) == Some(id.as_str())
}
