//! The properties that each kind of node and relationship has, from a scan of the whole graph.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::error::Result;
use crate::schema::{EntityKind, quoted};
use crate::value::{Map, Value};

/// What a kind, or one of its keys, takes in a [`Census`].
const ENTRY_BYTES: usize = 256;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let keys = |it: Signature| {
        it.output("propertyName", FieldType::String)
            .output("propertyTypes", FieldType::List)
            .output("mandatory", FieldType::Boolean)
    };
    let counted = |it: Signature| {
        let it = keys(it.optional_input("config", FieldType::Map, Map::default().into()));
        it.output("propertyObservations", FieldType::Integer)
            .output("totalObservations", FieldType::Integer)
    };
    let nodes = |name| {
        Signature::new(name, "Lists the properties of each combination of labels.")
            .output("nodeType", FieldType::String)
            .output("nodeLabels", FieldType::List)
    };
    let types = |name| {
        Signature::new(name, "Lists the properties of each relationship type.")
            .output("relType", FieldType::String)
    };
    vec![
        BuiltIn {
            signature: keys(nodes("db.schema.nodeTypeProperties")),
            call: node_census,
        },
        BuiltIn {
            signature: counted(nodes("apoc.meta.nodeTypeProperties")),
            call: node_census,
        },
        BuiltIn {
            signature: keys(types("db.schema.relTypeProperties")),
            call: |_, context| {
                census(
                    EntityKind::Relationship,
                    "MATCH ()-[e]->() RETURN [[type(e)]] AS kind, properties(e) AS properties",
                    context,
                )
            },
        },
        BuiltIn {
            signature: counted(
                types("apoc.meta.relTypeProperties")
                    .output("sourceNodeLabels", FieldType::List)
                    .output("targetNodeLabels", FieldType::List),
            ),
            call: |_, context| {
                census(
                    EntityKind::Relationship,
                    "MATCH (a)-[e]->(b) RETURN [[type(e)], labels(a), labels(b)] AS kind, properties(e) AS properties",
                    context,
                )
            },
        },
    ]
}

fn node_census(_: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let scan = "MATCH (e) RETURN [labels(e)] AS kind, properties(e) AS properties";
    census(EntityKind::Node, scan, context)
}

/// For each kind, its count, and for each of its keys the count and the types.
type Census = BTreeMap<Vec<Vec<Arc<str>>>, (i64, BTreeMap<Arc<str>, (i64, BTreeSet<String>)>)>;

/// `scan` returns a `kind`, which is a list of lists of names, and `properties`.
fn census(entity: EntityKind, scan: &str, context: &mut Context<'_, '_>) -> Result<Rows> {
    let (mut census, caller) = (Census::new(), context.caller);
    let mut held = context.graph.budget.reserve();
    caller.read(
        context.graph,
        &caller.prepare(scan)?,
        Map::default(),
        &mut |_, row| {
            let names = |names: &Value| {
                Vec::from_iter(
                    names
                        .as_items()
                        .iter()
                        .filter_map(|it| it.as_str().map(Arc::from)),
                )
            };
            let kind = row
                .get("kind")
                .into_iter()
                .flat_map(Value::as_items)
                .map(names);
            let (count, keys) = census.entry(kind.collect()).or_default();
            let known = keys.len() + usize::from(*count > 0);
            *count += 1;
            for (key, value) in row
                .get("properties")
                .and_then(Value::as_map)
                .into_iter()
                .flatten()
            {
                let (count, types) = keys.entry(Arc::clone(key)).or_default();
                *count += 1;
                types.insert(stored_type(value));
            }
            held.grow((keys.len() + 1 - known) * ENTRY_BYTES)
        },
    )?;
    let mut rows = Rows::new();
    for (kind, (total, keys)) in census {
        let name = String::from_iter(kind[0].iter().map(|it| format!(":{}", quoted(it))));
        let lists = kind
            .into_iter()
            .skip(usize::from(entity == EntityKind::Relationship));
        let head = Vec::from_iter(
            [name.into()]
                .into_iter()
                .chain(lists.map(|it| Value::List(it.into_iter().collect()))),
        );
        let row = |key: Value, types: Value, count: i64| {
            [
                &head[..],
                &[
                    key,
                    types,
                    (count == total).into(),
                    count.into(),
                    total.into(),
                ],
            ]
            .concat()
        };
        if keys.is_empty() {
            rows.push(row(Value::Null, Value::Null, 0));
        }
        rows.extend(keys.into_iter().map(|(key, (count, types))| {
            row(key.into(), Value::List(types.into_iter().collect()), count)
        }));
    }
    Ok(rows)
}

/// As Neo4j's store names it.
fn stored_type(value: &Value) -> String {
    let name = match value {
        Value::List(items) => {
            return format!(
                "{}Array",
                items.first().map_or("String".to_owned(), stored_type)
            );
        }
        Value::Bool(_) => "Boolean",
        Value::Int(_) => "Long",
        Value::Float(_) => "Double",
        Value::String(_) => "String",
        Value::Bytes(_) => "ByteArray",
        Value::Date(_) => "Date",
        Value::Time(_) => "Time",
        Value::LocalTime(_) => "LocalTime",
        Value::DateTime(_) => "DateTime",
        Value::LocalDateTime(_) => "LocalDateTime",
        Value::Duration(_) => "Duration",
        Value::Point(_) => "Point",
        _ => "Map",
    };
    name.to_owned()
}
