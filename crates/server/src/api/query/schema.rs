//! Indexes and constraints as the properties of one record.

use std::sync::Arc;

use engram_core::transaction::{DEFINITIONS_PROPERTY, UNIQUE_PROPERTY, UniqueKey};
use engram_core::types::{Value as Stored, Values};
use engram_cypher::schema::{Definition, DefinitionKind, EntityKind, Schema};
use engram_cypher::{Error, Value};

use crate::api::memories::cypher_values::{from_stored, to_stored};

/// The names are stored.
const KINDS: [(DefinitionKind, &str); 10] = [
    (DefinitionKind::RangeIndex, "range"),
    (DefinitionKind::TextIndex, "text"),
    (DefinitionKind::PointIndex, "point"),
    (DefinitionKind::LookupIndex, "lookup"),
    (DefinitionKind::FullTextIndex, "fulltext"),
    (DefinitionKind::VectorIndex, "vector"),
    (DefinitionKind::UniqueConstraint, "unique"),
    (DefinitionKind::ExistenceConstraint, "exists"),
    (DefinitionKind::TypeConstraint, "type"),
    (DefinitionKind::GraphProjection, "projection"),
];
const ENTITIES: [(EntityKind, &str); 2] = [
    (EntityKind::Node, "node"),
    (EntityKind::Relationship, "relationship"),
];

fn name_of<T: PartialEq>(table: &[(T, &'static str)], wanted: &T) -> Value {
    let found = table.iter().find(|(it, _)| it == wanted);
    found.map(|(_, name)| *name).into()
}

fn named<T: Copy>(table: &[(T, &str)], name: Option<&Value>) -> Option<T> {
    let name = name?.as_str()?;
    table.iter().find(|it| it.1 == name).map(|it| it.0)
}

/// An entry of another form is no definition.
pub fn decode(mut properties: Values) -> Schema {
    let entries = properties.remove(DEFINITIONS_PROPERTY).map(from_stored);
    let entries = entries.iter().filter_map(Value::as_list).flatten();
    let mut definitions = Vec::from_iter(entries.filter_map(definition));
    // A merge or a sync can take the two lists from different sides. This is the one that the partitions enforce.
    let unique = properties.get(UNIQUE_PROPERTY).and_then(Stored::as_list);
    let mut enforced = Vec::from_iter(unique.into_iter().flatten().filter_map(constraint));
    let is_same = |a: &Definition, b: &Definition| {
        (&a.name, a.kind, a.entity, &a.labels, &a.properties)
            == (&b.name, b.kind, b.entity, &b.labels, &b.properties)
    };
    definitions.retain(|a| !a.is_unique() || enforced.iter().any(|b| is_same(a, b)));
    enforced.retain(|a| !definitions.iter().any(|b| is_same(a, b)));
    definitions.extend(enforced);
    Schema::new(definitions)
}

fn constraint(entry: &Stored) -> Option<Definition> {
    let key = UniqueKey::of_entry(entry)?;
    let entity = match key.is_on_edges {
        true => EntityKind::Relationship,
        false => EntityKind::Node,
    };
    let (name, labels) = (key.name.into(), vec![key.label.into()]);
    let keys = key.keys.into_iter().map(Arc::from).collect();
    let kind = DefinitionKind::UniqueConstraint;
    Some(Definition::new(name, kind, entity, labels, keys))
}

fn definition(entry: &Value) -> Option<Definition> {
    let entry = entry.as_map()?;
    let names = |key| -> Option<Vec<Arc<str>>> {
        let items = entry.get(key)?.as_list()?.iter();
        items.map(|it| it.as_str().map(Arc::from)).collect()
    };
    let mut definition = Definition::new(
        entry.get("name")?.as_str()?.into(),
        named(&KINDS, entry.get("kind"))?,
        named(&ENTITIES, entry.get("entity"))?,
        names("labels")?,
        names("properties")?,
    );
    definition.options = entry.get("options")?.as_map()?.iter().cloned().collect();
    Some(definition)
}

pub fn encode(schema: &Schema) -> Result<Values, Error> {
    let entry = |it: &Definition| {
        let names = |names: &[Arc<str>]| Value::List(names.iter().cloned().collect());
        let fields = [
            ("name", Value::from(Arc::clone(&it.name))),
            ("kind", name_of(&KINDS, &it.kind)),
            ("entity", name_of(&ENTITIES, &it.entity)),
            ("labels", names(&it.labels)),
            ("properties", names(&it.properties)),
            (
                "options",
                Value::Map(it.options.clone().into_iter().collect()),
            ),
        ];
        Value::Map(fields.into_iter().collect())
    };
    let definitions = Value::List(schema.definitions.iter().map(entry).collect());
    let unique = schema.definitions.iter().filter_map(|it| {
        let key = UniqueKey {
            name: it.name.to_string(),
            is_on_edges: it.entity == EntityKind::Relationship,
            label: it.labels.first()?.to_string(),
            keys: it.properties.iter().map(|key| key.to_string()).collect(),
        };
        it.is_unique().then(|| key.to_entry())
    });
    Ok(Values::from([
        (DEFINITIONS_PROPERTY.to_owned(), to_stored(&definitions)?),
        (UNIQUE_PROPERTY.to_owned(), Stored::List(unique.collect())),
    ]))
}
