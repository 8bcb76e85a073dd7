//! The record that holds the indexes and constraints of a space, or of one scope (ADR 0055). It is stored in the format
//! of a memory, so branches, backups and sync carry it, but it is not one.

use crate::filter::Filter;
use crate::model::{Memory, MemoryHash, Value};
use crate::scope::split_id;

/// Its plain id. Releases before 0.3 stored any id and label, so random digits keep it apart from those of programs.
pub const SCHEMA_ID: &str = "engram:schema:183282befe3986f7";
/// Its label, by which the attribute index finds it.
pub const SCHEMA_LABEL: &str = SCHEMA_ID;
/// The property that lists the unique constraints, each as its name, `node` or `relationship`, a label or type,
/// and property keys.
pub const UNIQUE_PROPERTY: &str = "unique";
/// The property that lists all indexes and constraints, each as an object with a `name`.
#[doc(hidden)]
pub const DEFINITIONS_PROPERTY: &str = "definitions";
/// The statement by which clients look for broken constraints. A node answers it for a space without a schema
/// without running it.
#[doc(hidden)]
pub const DUPLICATES_STATEMENT: &str =
    "CALL engram.duplicates() YIELD description RETURN description";
const ON_MEMORIES: &str = "node";
const ON_EDGES: &str = "relationship";

/// Whether a stored id is reserved for the schema of a space or of a scope.
#[doc(hidden)]
#[must_use]
pub fn is_schema_id(id: &str) -> bool {
    id.ends_with(SCHEMA_ID) && split_id(id).1 == SCHEMA_ID
}

/// Whether a stored record is a schema.
#[doc(hidden)]
#[must_use]
pub fn is_schema(record: &Memory) -> bool {
    is_schema_id(record.id.as_str()) && record.labels.contains(SCHEMA_LABEL)
}

/// Whether a feed with this filter carries a record. Only the filter's scope applies to a schema.
#[doc(hidden)]
#[must_use]
pub fn is_in_feed(record: &Memory, filter: &Filter) -> bool {
    match is_schema(record) {
        true => (filter.scope()).is_none_or(|scope| scope.contains(record.id.as_str())),
        false => filter.matches(record),
    }
}

/// Of the schema of the scope with this name, or of the memories outside all scopes.
#[must_use]
pub fn schema_hash(scope: Option<&str>) -> MemoryHash {
    match scope {
        Some(name) => MemoryHash::of(&format!("{{{name}}}{SCHEMA_ID}")),
        None => MemoryHash::of(SCHEMA_ID),
    }
}

/// No two memories with the label, or edges of that type, have the same values under all of the keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UniqueKey {
    pub name: String,
    pub is_on_edges: bool,
    pub label: String,
    /// Never empty.
    pub keys: Vec<String>,
}

impl UniqueKey {
    /// The constraints of a schema. An entry of another form is none.
    #[must_use]
    pub fn of_schema(schema: &Memory) -> Vec<Self> {
        match schema.values.get(UNIQUE_PROPERTY) {
            Some(Value::List(entries)) if schema.labels.contains(SCHEMA_LABEL) => {
                entries.iter().filter_map(Self::of_entry).collect()
            }
            _ => Vec::new(),
        }
    }

    /// The reverse of [`Self::to_entry`].
    #[doc(hidden)]
    #[must_use]
    pub fn of_entry(entry: &Value) -> Option<Self> {
        let items = entry.as_list()?.iter();
        let mut texts = items.map(|item| item.as_text().map(str::to_owned));
        let constraint = Self {
            name: texts.next()??,
            is_on_edges: texts.next()?? == ON_EDGES,
            label: texts.next()??,
            keys: texts.collect::<Option<_>>()?,
        };
        (!constraint.keys.is_empty()).then_some(constraint)
    }

    /// Its entry in [`UNIQUE_PROPERTY`].
    #[must_use]
    pub fn to_entry(&self) -> Value {
        let entity = match self.is_on_edges {
            true => ON_EDGES,
            false => ON_MEMORIES,
        };
        let head = [self.name.as_str(), entity, self.label.as_str()];
        let texts = head.into_iter().chain(self.keys.iter().map(String::as_str));
        Value::List(texts.map(|it| Value::Text(it.to_owned())).collect())
    }
}
