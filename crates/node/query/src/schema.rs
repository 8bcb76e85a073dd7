//! Indexes and constraints as the properties of one record.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_api::memories::cypher_values::{from_stored, to_stored};
use engram_core::transaction::{Definition as Stored, pages, remove_definitions};
use engram_core::types::Values;
use engram_cypher::schema::{Definition, DefinitionKind, EntityKind, Schema, SchemaChange};
use engram_cypher::{Error, Value};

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

/// One version of a schema, as it is stored and as statements use it.
#[derive(Default)]
pub struct Parsed {
    pub digest: Option<u128>,
    pub properties: Values,
    pub schema: Arc<Schema>,
    /// The definitions of each page.
    pages: Vec<Arc<[Arc<Definition>]>>,
}

impl Parsed {
    /// It parses only the pages that differ from those of an earlier version.
    pub fn new(digest: u128, properties: Values, earlier: &Self) -> Self {
        let known = Vec::from_iter(pages(&earlier.properties).zip(&earlier.pages));
        let parse = |text: &str| match known.iter().find(|it| it.0 == text) {
            Some((_, parsed)) => Arc::clone(parsed),
            None => {
                let stored = text.lines().filter_map(Stored::of_line);
                stored.filter_map(decode).map(Arc::new).collect()
            }
        };
        let pages = Vec::from_iter(pages(&properties).map(parse));
        let mut all = Vec::from_iter(
            Stored::all(&properties, |_| false)
                .filter_map(decode)
                .map(Arc::new),
        );
        pages.iter().for_each(|it| all.extend_from_slice(it));
        Self {
            digest: Some(digest),
            properties,
            schema: Arc::new(Schema::new(all)),
            pages,
        }
    }

    /// The properties after these changes.
    pub fn changed(&self, changes: &[SchemaChange]) -> Result<Values, Error> {
        let mut properties = self.properties.clone();
        for change in changes {
            match change {
                SchemaChange::Create(definition) => encode(definition)?.add_to(&mut properties),
                SchemaChange::Drop(name) => {
                    remove_definitions(&mut properties, &BTreeSet::from([&**name]));
                }
            }
        }
        Ok(properties)
    }
}

/// At least the definitions whose lines are `wanted`.
pub fn definitions(
    properties: &Values,
    wanted: impl Fn(&str) -> bool,
) -> impl Iterator<Item = Definition> {
    Stored::all(properties, wanted).filter_map(decode)
}

fn decode(stored: Stored) -> Option<Definition> {
    let names = |names: Vec<String>| names.into_iter().map(Arc::from).collect();
    let entity = match stored.is_on_edges {
        true => EntityKind::Relationship,
        false => EntityKind::Node,
    };
    let kind = KINDS.iter().find(|it| it.1 == stored.kind)?.0;
    let (labels, properties) = (names(stored.labels), names(stored.properties));
    let mut definition = Definition::new(stored.name.into(), kind, entity, labels, properties);
    definition.options = from_stored(stored.options)
        .as_map()?
        .iter()
        .cloned()
        .collect();
    Some(definition)
}

fn encode(definition: &Definition) -> Result<Stored, Error> {
    let names = |names: &[Arc<str>]| names.iter().map(ToString::to_string).collect();
    let kind = KINDS.iter().filter(|it| it.0 == definition.kind);
    Ok(Stored {
        name: definition.name.to_string(),
        kind: kind.map(|it| it.1).collect(),
        is_on_edges: definition.entity == EntityKind::Relationship,
        labels: names(&definition.labels),
        properties: names(&definition.properties),
        options: to_stored(&Value::Map(
            definition.options.clone().into_iter().collect(),
        ))?,
    })
}
