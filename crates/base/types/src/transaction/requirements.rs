//! The constraints that a single record satisfies or breaks: a property must exist, or must have a type (ADR 0074).
//! The names of kinds, options and types are a stored format.

use std::collections::BTreeMap;

use super::UniqueKey;
use super::definitions::{Definition, UNIQUE_KIND, lines};
use crate::model::{Memory, Value, Values};
use crate::value::{Number, PropertiesRef, ValueRef, tags};

const EXISTENCE_KIND: &str = "exists";
const TYPE_KIND: &str = "type";
/// The option that makes a unique constraint a key, whose properties must also exist.
pub const KEY_OPTION: &str = "engram.key";
/// The option that holds the allowed types, such as `STRING | LIST<INTEGER NOT NULL>`.
pub const TYPE_OPTION: &str = "engram.type";
pub const TYPE_SEPARATOR: &str = " | ";

/// Whether a declared type allows a single value of the type `name`.
#[must_use]
pub fn allows_single(declared: &str, name: &str) -> bool {
    declared.split(TYPE_SEPARATOR).any(|it| it == name)
}

/// Whether it allows a list whose items have these types.
pub fn allows_list<'a>(declared: &str, items: impl Iterator<Item = &'a str>) -> bool {
    let mut items = items.peekable();
    let first = items.peek().copied();
    let alternatives = declared.split(TYPE_SEPARATOR);
    let mut allowed =
        alternatives.filter_map(|it| it.strip_prefix("LIST<")?.strip_suffix(" NOT NULL>"));
    allowed.any(|it| first.is_none_or(|first| first == it)) && items.all(|it| Some(it) == first)
}

/// Cypher's name for the type of a value. A packed vector is `VECTOR`.
fn type_name(value: ValueRef<'_>) -> &'static str {
    match value {
        ValueRef::Null => "NULL",
        ValueRef::Boolean(_) => "BOOLEAN",
        ValueRef::Number(Number::Integer(it)) if i64::try_from(it).is_ok() => "INTEGER",
        ValueRef::Number(_) => "FLOAT",
        ValueRef::Text(_) => "STRING",
        ValueRef::List(_) => "LIST",
        ValueRef::Object(fields) => match tags::of(fields).map_or("", |it| it.0) {
            tags::DATE => "DATE",
            tags::TIME => "ZONED TIME",
            tags::LOCAL_TIME => "LOCAL TIME",
            tags::DATE_TIME => "ZONED DATETIME",
            tags::LOCAL_DATE_TIME => "LOCAL DATETIME",
            tags::DURATION => "DURATION",
            tags::POINT => "POINT",
            tags::BYTES => "BYTES",
            tags::FLOAT => "FLOAT",
            tags::VECTOR => "VECTOR",
            _ => "MAP",
        },
    }
}

fn allows(declared: &str, value: ValueRef<'_>) -> bool {
    match type_name(value) {
        "LIST" => allows_list(declared, value.members().map(type_name)),
        "VECTOR" => allows_list(declared, std::iter::once("FLOAT")),
        name => allows_single(declared, name),
    }
}

/// What a constraint demands of one property of the memories with a label, or of the edges of a type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Requirement {
    pub name: String,
    pub is_on_edges: bool,
    pub label: String,
    pub key: String,
    /// Without one, the property must exist.
    pub declared_type: Option<String>,
}

/// What the constraints of one schema demand, by label or type.
#[derive(Default)]
pub struct Constraints {
    unique: Vec<UniqueKey>,
    required: Vec<Requirement>,
    /// The positions in each of the two.
    by_label: BTreeMap<String, [Vec<usize>; 2]>,
}

impl Constraints {
    #[must_use]
    pub fn of_schema(schema: &Values) -> Self {
        let unique = UniqueKey::of_properties(schema).collect();
        Self::new(unique, Requirement::of_schema(schema))
    }

    /// Those that hold within a scope for a log entry of 0.4, which leaves out the keys without the option `scopes`.
    #[must_use]
    pub fn marked_for_scopes(of_space: &Values) -> Self {
        let holds =
            |it: &Definition| it.option(KEY_OPTION).is_none() || it.option("scopes").is_some();
        let required = Definition::listed(of_space).filter(holds);
        let required = required.filter_map(Requirement::of_definition).flatten();
        Self::new(UniqueKey::marked_for_scopes(of_space), required.collect())
    }

    fn new(unique: Vec<UniqueKey>, required: Vec<Requirement>) -> Self {
        let mut by_label = BTreeMap::<String, [Vec<usize>; 2]>::new();
        for (at, it) in unique.iter().enumerate() {
            by_label.entry(it.label.clone()).or_default()[0].push(at);
        }
        for (at, it) in required.iter().enumerate() {
            by_label.entry(it.label.clone()).or_default()[1].push(at);
        }
        Self {
            unique,
            required,
            by_label,
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_label.is_empty()
    }

    /// Those on a memory with these labels, or on an edge of this type. They keep the order of the schema, because the
    /// first one that is broken goes into the stored outcome.
    pub fn on<'a, 'l>(
        schemas: impl IntoIterator<Item = &'a Self>,
        is_on_edges: bool,
        labels: &(impl Iterator<Item = &'l str> + Clone),
    ) -> (Vec<&'a UniqueKey>, Vec<&'a Requirement>) {
        let (mut unique, mut required) = (Vec::new(), Vec::new());
        for schema in schemas {
            let positions = |list: usize| {
                let found = labels.clone().filter_map(|it| schema.by_label.get(it));
                let mut all = Vec::from_iter(found.flat_map(|it| &it[list]).copied());
                all.sort_unstable();
                all.into_iter()
            };
            unique.extend(positions(0).map(|at| &schema.unique[at]));
            required.extend(positions(1).map(|at| &schema.required[at]));
        }
        unique.retain(|it| it.is_on_edges == is_on_edges);
        required.retain(|it| it.is_on_edges == is_on_edges);
        (unique, required)
    }
}

impl Requirement {
    #[must_use]
    pub fn of_schema(schema: &Values) -> Vec<Self> {
        let kinds = [EXISTENCE_KIND, TYPE_KIND, UNIQUE_KIND];
        let paged = lines(schema).filter(|line| kinds.iter().any(|it| line.starts_with(it)));
        let all = Definition::listed(schema).chain(paged.filter_map(Definition::of_line));
        all.filter_map(Self::of_definition).flatten().collect()
    }

    fn of_definition(definition: Definition) -> Option<impl Iterator<Item = Self>> {
        let declared_type = match definition.kind.as_str() {
            EXISTENCE_KIND => None,
            TYPE_KIND => Some(definition.option(TYPE_OPTION)?.as_text()?.to_owned()),
            _ if definition.option(KEY_OPTION).is_some() => None,
            _ => return None,
        };
        let label = definition.labels.into_iter().next()?;
        Some(definition.properties.into_iter().map(move |key| Self {
            name: definition.name.clone(),
            is_on_edges: definition.is_on_edges,
            label: label.clone(),
            key,
            declared_type: declared_type.clone(),
        }))
    }

    #[must_use]
    pub fn is_met_by(&self, memory: &Memory) -> bool {
        let value = PropertiesRef::new(&memory.properties, &memory.values).get(&self.key);
        !memory.labels.contains(&self.label) || self.accepts(value)
    }

    #[must_use]
    pub fn is_met_by_edge(&self, kind: &str, properties: &Values) -> bool {
        kind != self.label || self.accepts(properties.get(&self.key).map(Value::view))
    }

    fn accepts(&self, value: Option<ValueRef<'_>>) -> bool {
        match (value, &self.declared_type) {
            (None | Some(ValueRef::Null), declared) => declared.is_some(),
            (Some(value), declared) => declared.as_ref().is_none_or(|it| allows(it, value)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_needs_items_of_one_declared_type() {
        let declared = "STRING | LIST<STRING NOT NULL> | LIST<INTEGER NOT NULL>";
        let allows = |items: &[&str]| allows_list(declared, items.iter().copied());
        assert!(allows(&[]) && allows(&["INTEGER", "INTEGER"]));
        assert!(!allows(&["INTEGER", "STRING"]) && !allows(&["NULL"]) && !allows(&["FLOAT"]));
        assert!(!allows_list("STRING", std::iter::empty()));
        assert!(allows_single(declared, "STRING") && !allows_single(declared, "INTEGER"));
    }
}
