//! The record that holds the indexes and constraints of a space, or of one scope (ADR 0055). It is stored in the format
//! of a memory, so branches, backups and sync carry it, but it is not one. Every partition has the space's: the one
//! that owns its id has the original, and the others have copies.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use crate::command::Op;
use crate::filter::Filter;
use crate::model::{HashSlot, Memory, MemoryHash, SlotRange, Value, Values};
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

static SPACE_SCHEMA: LazyLock<MemoryHash> = LazyLock::new(|| MemoryHash::of(SCHEMA_ID));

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
        None => *SPACE_SCHEMA,
    }
}

/// Whether a record of a partition with these slots is a copy of the space's schema. Copies never leave their
/// partition: backups, exports, merges and syncs take the original.
#[doc(hidden)]
#[must_use]
pub fn is_schema_copy(slots: SlotRange, record: MemoryHash) -> bool {
    record == *SPACE_SCHEMA && !slots.contains(HashSlot::of(SCHEMA_ID))
}

/// Whether an operation writes the space's schema, which any partition accepts.
#[doc(hidden)]
#[must_use]
pub fn is_in_every_partition(op: &Op) -> bool {
    let id = match op {
        Op::Forget(forget) => Some(&forget.id),
        Op::IndexText(index) => Some(&index.id),
        Op::Expire(id) => Some(id),
        _ => op.memory().map(|memory| &memory.id),
    };
    id.is_some_and(|id| id.as_str() == SCHEMA_ID)
}

pub(super) fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    match object {
        Value::Object(fields) => fields.get(name),
        _ => None,
    }
}

/// The name of a definition that has `OPTIONS {scopes: 'each'}`.
fn name_if_for_each_scope(definition: &Value) -> Option<&str> {
    let scopes = field(field(definition, "options")?, "scopes")?.as_text()?;
    let name = field(definition, "name")?.as_text();
    name.filter(|_| scopes == "each")
}

pub(super) fn entries<'a>(schema: &'a Values, list: &str) -> &'a [Value] {
    (schema.get(list).and_then(Value::as_list)).unwrap_or_default()
}

/// The name in an entry of either list of a schema.
fn name_in(entry: &Value) -> Option<&Value> {
    field(entry, "name").or_else(|| entry.as_list()?.first())
}

/// Whether the properties of a schema define an index or a constraint.
#[doc(hidden)]
#[must_use]
pub fn has_definitions(schema: &Values) -> bool {
    !entries(schema, DEFINITIONS_PROPERTY).is_empty()
}

/// Adds to a scope's schema what it inherits from its space, except under the names that it uses itself.
#[doc(hidden)]
pub fn add_inherited(own: &mut Values, of_space: &Values) {
    let mut names = Vec::from_iter(entries(of_space, DEFINITIONS_PROPERTY).iter().map(name_in));
    let taken = entries(own, DEFINITIONS_PROPERTY);
    names.retain(|name| !taken.iter().any(|it| name_in(it) == *name));
    for list in [DEFINITIONS_PROPERTY, UNIQUE_PROPERTY] {
        let added = (entries(of_space, list).iter()).filter(|it| names.contains(&name_in(it)));
        let all = entries(own, list).iter().chain(added).cloned().collect();
        own.insert(list.to_owned(), Value::List(all));
    }
}

/// Removes from a scope's schema what it inherits from its space anyway.
#[doc(hidden)]
pub fn remove_inherited(own: &mut Values, of_space: &Values) {
    let inherited = entries(of_space, DEFINITIONS_PROPERTY).iter();
    let equal = inherited.filter(|it| entries(own, DEFINITIONS_PROPERTY).contains(it));
    let names = Vec::from_iter(equal.map(name_in));
    for list in [DEFINITIONS_PROPERTY, UNIQUE_PROPERTY] {
        if let Some(Value::List(entries)) = own.get_mut(list) {
            entries.retain(|it| !names.contains(&name_in(it)));
            // A record has an empty list among its simple properties, not among these.
            if entries.is_empty() {
                own.remove(list);
            }
        }
    }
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
    /// The constraints of a schema. An entry of another form is none.
    #[must_use]
    pub fn of_schema(schema: &Memory) -> Vec<Self> {
        match schema.labels.contains(SCHEMA_LABEL) {
            true => Self::of_properties(&schema.values),
            false => Vec::new(),
        }
    }

    /// As [`Self::of_schema`], from the properties of its record.
    #[doc(hidden)]
    #[must_use]
    pub fn of_properties(schema: &Values) -> Vec<Self> {
        let entries = schema.get(UNIQUE_PROPERTY).and_then(Value::as_list);
        entries
            .into_iter()
            .flatten()
            .filter_map(Self::of_entry)
            .collect()
    }

    /// The constraints with the option `scopes`. For a log entry of 0.4, only these hold within a scope.
    #[must_use]
    pub fn marked_for_scopes(schema: &Values) -> Vec<Self> {
        let definitions = schema.get(DEFINITIONS_PROPERTY).and_then(Value::as_list);
        let names = Vec::from_iter(
            definitions
                .into_iter()
                .flatten()
                .filter_map(name_if_for_each_scope),
        );
        let mut constraints = Self::of_properties(schema);
        constraints.retain(|it| names.contains(&it.name.as_str()));
        constraints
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
