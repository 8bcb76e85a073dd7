//! The constraints that a single record satisfies or breaks: a property must exist, or must have a type (ADR 0074).
//! The names of kinds, options and types are a stored format.

use super::schema::{DEFINITIONS_PROPERTY, entries, field};
use crate::model::{Memory, Value, Values};
use crate::value::{Number, PropertiesRef, ValueRef, tags};

pub const EXISTENCE_KIND: &str = "exists";
pub const TYPE_KIND: &str = "type";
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

impl Requirement {
    #[must_use]
    pub fn of_schema(schema: &Values) -> Vec<Self> {
        let definitions = entries(schema, DEFINITIONS_PROPERTY).iter();
        let all = definitions.filter_map(Self::of_definition);
        all.flatten().collect()
    }

    #[must_use]
    pub fn of_nodes(schema: &Values) -> Vec<Self> {
        Vec::from_iter((Self::of_schema(schema).into_iter()).filter(|it| !it.is_on_edges))
    }

    #[must_use]
    pub fn of_edges(schema: &Values) -> Vec<Self> {
        Vec::from_iter((Self::of_schema(schema).into_iter()).filter(|it| it.is_on_edges))
    }

    /// Those of nodes that hold within a scope for a log entry of 0.4, which leaves out the keys without the option `scopes`.
    #[must_use]
    pub fn marked_for_scopes(of_space: &Values) -> Vec<Self> {
        let definitions = entries(of_space, DEFINITIONS_PROPERTY).iter().filter(|it| {
            let has = |name| {
                field(it, "options")
                    .and_then(|it| field(it, name))
                    .is_some()
            };
            !has(KEY_OPTION) || has("scopes")
        });
        let all = definitions.filter_map(Self::of_definition).flatten();
        all.filter(|it| !it.is_on_edges).collect()
    }

    fn of_definition(definition: &Value) -> Option<Vec<Self>> {
        let text = |name| field(definition, name)?.as_text();
        let option = |name| field(field(definition, "options")?, name);
        let declared_type = match text("kind")? {
            EXISTENCE_KIND => None,
            TYPE_KIND => Some(option(TYPE_OPTION)?.as_text()?),
            _ if option(KEY_OPTION).is_some() => None,
            _ => return None,
        };
        let label = field(definition, "labels")?.as_list()?.first()?.as_text()?;
        let keys = field(definition, "properties")?.as_list()?.iter();
        let requirements = keys.map(|key| {
            Some(Self {
                name: text("name")?.to_owned(),
                is_on_edges: text("entity") != Some("node"),
                label: label.to_owned(),
                key: key.as_text()?.to_owned(),
                declared_type: declared_type.map(str::to_owned),
            })
        });
        requirements.collect()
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
