//! The record that holds the indexes and constraints of a space, or of one scope (ADR 0055). It is stored in the format
//! of a memory, so branches, backups and sync carry it, but it is not one. Every partition has the space's: the one
//! that owns its id has the original, and the others have copies.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::definitions::{
    Definition, ON_EDGES, ON_NODES, UNIQUE_KIND, UNIQUE_PROPERTY, entries, lines,
};
use crate::command::Op;
use crate::filter::Filter;
use crate::model::{HashSlot, Memory, MemoryHash, SCHEMA_LABEL, SlotRange, Value, Values};
use crate::scope::split_id;

/// Its plain id.
pub const SCHEMA_ID: &str = SCHEMA_LABEL;
/// The statement by which clients look for broken constraints. A node answers it for a space without a schema
/// without running it.
pub const DUPLICATES_STATEMENT: &str =
    "CALL engram.duplicates() YIELD description RETURN description";

static SPACE_SCHEMA: LazyLock<MemoryHash> = LazyLock::new(|| MemoryHash::of(SCHEMA_ID));

/// Whether a stored id is reserved for the schema of a space or of a scope.
#[must_use]
pub fn is_schema_id(id: &str) -> bool {
    id.ends_with(SCHEMA_ID) && split_id(id).1 == SCHEMA_ID
}

/// Whether a stored record is a schema.
#[must_use]
pub fn is_schema(record: &Memory) -> bool {
    is_schema_id(record.id.as_str()) && record.labels.contains(SCHEMA_LABEL)
}

/// Whether a feed with this filter carries a record. Only the filter's scope applies to a schema.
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
        None => *SPACE_SCHEMA,
    }
}

/// Whether a record of a partition with these slots is a copy of the space's schema. Copies never leave their
/// partition: backups, exports, merges and syncs take the original.
#[must_use]
pub fn is_schema_copy(slots: SlotRange, record: MemoryHash) -> bool {
    record == *SPACE_SCHEMA && !slots.contains(HashSlot::of(SCHEMA_ID))
}

/// Whether an operation writes the space's schema, which any partition accepts.
#[must_use]
pub fn is_in_every_partition(op: &Op) -> bool {
    let id = match op {
        Op::Forget(forget) => Some(&forget.id),
        Op::IndexText(index) => Some(&index.id),
        Op::Update(update) => Some(&update.id),
        Op::Expire(id) => Some(id),
        _ => op.memory().map(|memory| &memory.id),
    };
    id.is_some_and(|id| id.as_str() == SCHEMA_ID)
}

/// No two memories with the label, or edges of that type, have the same values under all of the keys.
/// Field order is its format.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UniqueKey {
    pub name: String,
    pub is_on_edges: bool,
    pub label: String,
    /// Never empty.
    pub keys: Vec<String>,
}

impl UniqueKey {
    /// The constraints in the properties of a schema. An entry of another form is none.
    pub fn of_properties(schema: &Values) -> impl Iterator<Item = Self> {
        let listed = (entries(schema, UNIQUE_PROPERTY).iter()).filter_map(Self::of_entry);
        let paged = lines(schema).filter(|it| it.starts_with(UNIQUE_KIND));
        listed.chain(paged.filter_map(|it| Definition::of_line(it)?.unique_key()))
    }

    /// The constraints with the option `scopes`. For a log entry of 0.4, only these hold within a scope.
    #[must_use]
    pub fn marked_for_scopes(schema: &Values) -> Vec<Self> {
        let is_marked =
            |it: &Definition| it.option("scopes").and_then(Value::as_text) == Some("each");
        let names = Vec::from_iter(
            Definition::listed(schema)
                .filter(is_marked)
                .map(|it| it.name),
        );
        let listed = (entries(schema, UNIQUE_PROPERTY).iter()).filter_map(Self::of_entry);
        listed.filter(|it| names.contains(&it.name)).collect()
    }

    /// The reverse of [`Self::to_entry`].
    pub(super) fn of_entry(entry: &Value) -> Option<Self> {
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
            false => ON_NODES,
        };
        let head = [self.name.as_str(), entity, self.label.as_str()];
        let texts = head.into_iter().chain(self.keys.iter().map(String::as_str));
        Value::List(texts.map(|it| Value::Text(it.to_owned())).collect())
    }
}
