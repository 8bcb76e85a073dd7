//! What a graph looks like, from a sample of the nodes of each label.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{empty_map, first_nodes, limit, map_of};
use crate::error::Result;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::schema::{DefinitionKind, EntityKind, Schema};
use crate::store::{Direction, NameKind, Selection, Token};
use crate::value::{Map, NodeId, Value};

/// The defaults of `sample`, the nodes of each label, and of `maxRels`, the relationships of each node and type.
const SAMPLED_NODES: i64 = 1_000;
const SAMPLED_RELATIONSHIPS: i64 = 100;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let sampling = |name, description| {
        Signature::new(name, description).optional_input("config", FieldType::Map, empty_map())
    };
    let data =
        "Lists the properties and relationships of each label, and the properties of each type.";
    let graph = "Lists the labels, and the types of relationships between them, with their counts.";
    vec![
        BuiltIn {
            signature: sampling("apoc.meta.data", data)
                .output("label", FieldType::String)
                .output("property", FieldType::String)
                .output("count", FieldType::Integer)
                .output("unique", FieldType::Boolean)
                .output("index", FieldType::Boolean)
                .output("type", FieldType::String)
                .output("other", FieldType::List)
                .output("elementType", FieldType::String),
            call: meta_data,
        },
        BuiltIn {
            signature: sampling("apoc.meta.graph", graph)
                .output("nodes", FieldType::List)
                .output("relationships", FieldType::List),
            call: meta_graph,
        },
    ]
}

/// For each key, how often it was seen, and the type of its first value.
type Keys = BTreeMap<Arc<str>, (i64, &'static str)>;

#[derive(Default)]
struct Label {
    name: Arc<str>,
    nodes: i64,
    sampled: i64,
    keys: Keys,
    /// For each type that starts here, how often it was seen, and the labels at its end.
    outgoing: BTreeMap<Arc<str>, (i64, BTreeSet<Arc<str>>)>,
}

#[derive(Default)]
struct Sample {
    /// The most common first.
    labels: Vec<Label>,
    types: BTreeMap<Arc<str>, Keys>,
}

impl Sample {
    fn take(config: &Value, context: &mut Context<'_, '_>) -> Result<Self> {
        let (config, mut sample) = (map_of(config), Self::default());
        let nodes_max = limit(&config, "sample", SAMPLED_NODES)?;
        let relationships_max = limit(&config, "maxRels", SAMPLED_RELATIONSHIPS)?;
        for token in context.names_in_use(NameKind::Label)? {
            let selection = Selection::new(vec![token], Vec::new());
            let nodes = first_nodes(context, &selection, nodes_max)?;
            let count = match context.graph().count_nodes(Some(token))? {
                Some(count) => count as i64,
                None => first_nodes(context, &selection, None)?.len() as i64,
            };
            let mut label = Label {
                name: context.graph().name(token)?,
                nodes: count,
                sampled: nodes.len() as i64,
                ..Label::default()
            };
            for node in nodes {
                note_keys(&mut label.keys, context.graph().properties(node)?, context)?;
                sample.note_outgoing(&mut label, (node, relationships_max), context)?;
            }
            sample.labels.push(label);
        }
        (sample.labels).sort_by_key(|it| (Reverse(it.nodes), Arc::clone(&it.name)));
        Ok(sample)
    }

    fn note_outgoing(
        &mut self,
        label: &mut Label,
        (node, most): (NodeId, Option<usize>),
        context: &Context<'_, '_>,
    ) -> Result<()> {
        let (graph, mut found, mut seen) = (context.graph(), Vec::new(), BTreeMap::new());
        graph.relationships(node, Direction::Outgoing, &[], &mut found)?;
        for neighbor in found {
            let kind = graph.name(neighbor.kind)?;
            let (count, ends) = label.outgoing.entry(Arc::clone(&kind)).or_default();
            *count += 1;
            let seen = seen.entry(neighbor.kind.0).or_insert(0);
            if Some(*seen) == most {
                continue;
            }
            *seen += 1;
            for end in graph.labels(neighbor.node)? {
                ends.insert(graph.name(end)?);
            }
            let properties = graph.relationship_properties(neighbor.relationship)?;
            note_keys(self.types.entry(kind).or_default(), properties, context)?;
        }
        Ok(())
    }
}

fn note_keys(
    keys: &mut Keys,
    properties: Vec<(Token, Value)>,
    context: &Context<'_, '_>,
) -> Result<()> {
    context.work(1 + properties.len())?;
    for (key, value) in properties {
        let entry = keys.entry(context.graph().name(key)?);
        entry.or_insert_with(|| (0, type_of(&value))).0 += 1;
    }
    Ok(())
}

/// As APOC names it.
fn type_of(value: &Value) -> &'static str {
    match value {
        Value::DateTime(_) => "DATE_TIME",
        Value::LocalDateTime(_) => "LOCAL_DATE_TIME",
        Value::Time(_) => "TIME",
        Value::LocalTime(_) => "LOCAL_TIME",
        Value::Bytes(_) => "LIST",
        other => other.type_name(),
    }
}

fn key_rows(schema: &Schema, (entity, label): (EntityKind, &Arc<str>), keys: &Keys) -> Rows {
    let element = match entity {
        EntityKind::Node => "node",
        EntityKind::Relationship => "relationship",
    };
    let rows = keys.iter().map(|(key, (count, kind))| {
        let covering = Vec::from_iter(schema.definitions.iter().filter(|it| {
            it.entity == entity && it.labels.contains(label) && it.properties.contains(key)
        }));
        let is_unique = (covering.iter())
            .any(|it| it.kind == DefinitionKind::UniqueConstraint && it.properties.len() == 1);
        vec![
            Arc::clone(label).into(),
            Arc::clone(key).into(),
            (*count).into(),
            is_unique.into(),
            (!covering.is_empty()).into(),
            (*kind).into(),
            Value::List(Default::default()),
            element.into(),
        ]
    });
    rows.collect()
}

fn meta_data(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (sample, schema) = (
        Sample::take(&arguments[0], context)?,
        context.graph().usable_schema()?,
    );
    let mut rows = Rows::new();
    for label in &sample.labels {
        rows.extend(key_rows(
            &schema,
            (EntityKind::Node, &label.name),
            &label.keys,
        ));
        rows.extend(label.outgoing.iter().map(|(kind, (count, ends))| {
            vec![
                Arc::clone(&label.name).into(),
                Arc::clone(kind).into(),
                (*count).into(),
                false.into(),
                false.into(),
                "RELATIONSHIP".into(),
                Value::List(ends.iter().cloned().collect()),
                "node".into(),
            ]
        }));
    }
    for (kind, keys) in &sample.types {
        rows.extend(key_rows(&schema, (EntityKind::Relationship, kind), keys));
    }
    Ok(rows)
}

/// APOC yields nodes and relationships that are not stored. Here they are maps of the same properties.
fn meta_graph(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (mut nodes, mut relationships) = (Vec::<Value>::new(), Vec::<Value>::new());
    for label in Sample::take(&arguments[0], context)?.labels {
        let name = Value::from(label.name);
        for (kind, (seen, ends)) in label.outgoing {
            let count = seen.saturating_mul(label.nodes) / label.sampled.max(1);
            relationships.extend(ends.into_iter().map(|end| {
                Value::Map(Map::from_iter([
                    ("type", Arc::clone(&kind).into()),
                    ("count", count.into()),
                    ("start", name.clone()),
                    ("end", end.into()),
                ]))
            }));
        }
        nodes.push(Map::from_iter([("name", name), ("count", label.nodes.into())]).into());
    }
    Ok(vec![vec![nodes.into(), relationships.into()]])
}
