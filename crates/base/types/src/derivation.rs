//! What a memory was made from (ADR 0039). A purge follows this, so it is answered in one place.
//!
//! It reads the ids and the property `engram` as release 0.2 stores them.

use crate::filter::Filter;
use crate::limits::FILTER_BYTES_MAX;
use crate::model::{MemoryHash, MemoryId, Value};
use crate::scope::split_id;
use crate::text::NAME_PREFIX;
use crate::text::document::{DOCUMENT, PROPERTY};

/// Begins the id of every semantic memory.
pub const SEMANTIC_PREFIX: &str = "semantic:";
/// The field of a semantic memory's property `engram` with the ids of its episodes.
pub const EPISODES: &str = "episodes";
/// Its field with its other sources: the episodes that have left it, and the documents of the episodes that are
/// chunks. A chunk's id changes when its document does.
pub const DOCUMENTS: &str = "documents";
/// Its field with the labels of its episodes, each an object with a `name`.
pub const EPISODE_LABELS: &str = "labels";
/// The fields of the property `engram` that are stored with the tag of their scope: ids of memories, and a message's place.
pub const ID_FIELDS: [&str; 4] = [DOCUMENT, EPISODES, DOCUMENTS, crate::conversation::TURN];
/// The label of semantic memories.
pub const SEMANTIC_LABEL: &str = "engram:semantic";
/// The relation from an episode to its semantic memory.
pub const INSTANCE_OF: &str = "instance_of";
/// The property `source` of the associations that consolidation writes.
pub const CONSOLIDATION_SOURCE: &str = "engram:consolidation";
/// The property of a semantic memory that a purge has put in the place of others, its predecessors. It has the
/// hashes of their ids, the latest first.
pub const REPLACES: &str = "engram_replaces";
const PREDECESSORS_KEPT: usize = 8;
/// The id of the memory that marks a space as a code graph.
pub const CODE_INDEX: &str = "engram:code-index";
/// Begins the ids of the memories in which a code graph keeps a parsed file. They are made from the file and from its
/// symbols, whose ids are `FILE:SYMBOL`.
pub const CODE_FACTS_PREFIX: &str = "engram:code-facts:";
/// Their property with the id of the file.
pub const CODE_FACTS_OF: &str = "code:facts_of";

/// Whether a stored id is that of a name, in a scope or outside.
#[must_use]
pub fn is_name_id(id: &str) -> bool {
    split_id(id).1.starts_with(NAME_PREFIX)
}

/// Whether a stored id is that of a semantic memory, in a scope or outside.
#[must_use]
pub fn is_semantic_id(id: &str) -> bool {
    split_id(id).1.starts_with(SEMANTIC_PREFIX)
}

/// How Engram made a memory out of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Derivation {
    /// A later chunk of this document. The first chunk is the document itself.
    Chunk(MemoryId),
    /// Made from the memories that link to it, so it lasts as long as one of them does.
    Name,
    /// Made from these episodes and documents.
    Semantic(Vec<MemoryId>),
}

impl Derivation {
    /// `marks` is the memory's property `engram`. `None` for a memory that a user wrote.
    #[must_use]
    pub fn of(id: &str, marks: Option<&Value>) -> Option<Self> {
        if is_name_id(id) {
            return Some(Self::Name);
        }
        let fields = marks?.as_object()?;
        if let Some(document) = fields.get(DOCUMENT).and_then(id_in) {
            return (document.as_str() != id).then_some(Self::Chunk(document));
        }
        let lists = [EPISODES, DOCUMENTS].map(|field| fields.get(field)?.as_list());
        let sources = lists.into_iter().flatten().flatten().filter_map(id_in);
        is_semantic_id(id).then(|| Self::Semantic(sources.collect()))
    }

    /// The sources that the memory itself records. Those of a name are its incoming associations.
    #[must_use]
    pub fn sources(&self) -> &[MemoryId] {
        match self {
            Self::Chunk(document) => std::slice::from_ref(document),
            Self::Name => &[],
            Self::Semantic(sources) => sources,
        }
    }
}

fn id_in(value: &Value) -> Option<MemoryId> {
    MemoryId::new(value.as_text()?).ok()
}

/// Reads the property [`REPLACES`].
#[must_use]
pub fn predecessors_in(property: Option<&Value>) -> Vec<MemoryHash> {
    let hashes = property.and_then(Value::as_list).unwrap_or_default();
    let parse = |hash: &Value| u128::from_str_radix(hash.as_text()?, 16).ok();
    let hashes = hashes.iter().take(PREDECESSORS_KEPT).filter_map(parse);
    hashes.map(|it| MemoryHash(it.to_be_bytes())).collect()
}

/// A value for the property [`REPLACES`].
#[must_use]
pub fn predecessors_value(predecessors: impl Iterator<Item = MemoryHash>) -> Value {
    let digits = |hash: MemoryHash| Value::Text(format!("{:032x}", u128::from_be_bytes(hash.0)));
    Value::List(predecessors.take(PREDECESSORS_KEPT).map(digits).collect())
}

/// Matches the semantic memories.
#[must_use]
pub fn semantic_filter() -> String {
    format!("label = {SEMANTIC_LABEL:?}")
}

/// Matches the semantic memories that have predecessors.
#[must_use]
pub fn successor_filter() -> String {
    format!("{} and exists(property.{REPLACES})", semantic_filter())
}

/// Filters that together match the chunks of these documents, the first ones included.
#[must_use]
pub fn chunk_filters<'a>(documents: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let key = format!("{PROPERTY}.{DOCUMENT}");
    any_of((documents.into_iter()).map(|id| Filter::property_equals(&key, id)))
}

/// Filters that together match the semantic memories of these episodes and documents.
#[must_use]
pub fn semantic_filters<'a>(sources: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let keys = [EPISODES, DOCUMENTS].map(|field| format!("{PROPERTY}.{field}"));
    let tests = |id| keys.each_ref().map(|key| Filter::property_has(key, id));
    any_of(sources.into_iter().flat_map(tests))
}

/// Filters that together match the facts of these files.
#[must_use]
pub fn code_facts_filters<'a>(files: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    any_of((files.into_iter()).map(|id| Filter::property_equals(CODE_FACTS_OF, id)))
}

fn any_of(tests: impl Iterator<Item = Filter>) -> Vec<String> {
    const OR: &str = " or ";
    let mut filters: Vec<String> = Vec::new();
    for test in tests.map(|test| test.to_string()) {
        match filters.last_mut() {
            Some(last) if last.len() + OR.len() + test.len() <= FILTER_BYTES_MAX => {
                last.extend([OR, &test]);
            }
            _ => filters.push(test),
        }
    }
    filters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_names_its_sources() {
        let text = |text: &str| Value::Text(text.to_owned());
        let id = |id: &str| MemoryId::new(id).unwrap();
        let chunk = Value::Object([(DOCUMENT.to_owned(), text("d"))].into());
        let lists = [(EPISODES, "d#1"), (DOCUMENTS, "d")];
        let lists = lists.map(|(field, id)| (field.to_owned(), Value::List(vec![text(id)])));
        let semantic = Value::Object(lists.into());
        let both = Derivation::Semantic(vec![id("d#1"), id("d")]);
        for (memory, marks, expected) in [
            ("d", Some(&chunk), None),
            ("d#1", Some(&chunk), Some(Derivation::Chunk(id("d")))),
            ("name:ann", None, Some(Derivation::Name)),
            ("semantic:1", Some(&semantic), Some(both)),
            ("plain", Some(&semantic), None),
        ] {
            assert_eq!(Derivation::of(memory, marks), expected, "{memory}");
        }
    }
}
