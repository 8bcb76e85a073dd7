//! `apoc.convert.*`, mostly to and from JSON.

use std::sync::LazyLock;

use regex::{Captures, Regex};
use serde_json::{Value as Json, json};

use super::coll::distinct;
use super::{any, text};
use crate::functions::{Call, Function, Parameter, Source, optional, required, scalar};
use crate::store::Store as _;
use crate::transaction::{Entity, Graph};
use crate::value::{Map, NodeId, RelationshipId, Types, excerpt};
use crate::{Result, Value};

const PATH: Parameter = optional("path", Types::STRING);
const JSON: &[Parameter] = &[text("json"), PATH];
const PROPERTY: &[Parameter] = &[required("node", Types::NODE), text("key"), PATH];
/// The most that a byte of JSON takes once it is parsed and converted.
const PARSED_GROWTH: usize = 32;

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    scalar("apoc.convert.fromJsonList", JSON, Types::LIST, "The list in a JSON text, or at a path in it such as `$.a[0].b`.",
        |call| parsed(call, call.text(0), call.text_or(1, ""))),
    scalar("apoc.convert.fromJsonMap", JSON, Types::MAP, "The same for a map.", |call| parsed(call, call.text(0), call.text_or(1, ""))),
    scalar("apoc.convert.getJsonProperty", PROPERTY, Types::ANY, "The value in a property that holds JSON.", property).reading(Source::Entities),
    scalar("apoc.convert.getJsonPropertyMap", PROPERTY, Types::MAP, "The same for a map.", property).reading(Source::Entities),
    scalar("apoc.convert.toJson", &[any("value")], Types::STRING, "A value as JSON, with the keys of maps in order.",
        to_json).reading(Source::Entities).taking_null(),
    scalar("apoc.convert.toList", &[any("value")], Types::LIST, "A list itself, the nodes and relationships of a path in turns, or null.", to_list),
    scalar("apoc.convert.toMap", &[any("value")], Types::MAP, "A map itself, the properties of a node or a relationship, or null.",
        |call| Ok(call.keyed(0).ok().into())).reading(Source::Entities),
    scalar("apoc.convert.toSet", &[required("list", Types::LIST)], Types::LIST, "The same as `apoc.coll.toSet`.", |call| distinct(call.items(0).iter())),
    scalar("apoc.convert.toSortedJsonMap", &[any("value")], Types::STRING, "A map, or the properties of a node or a relationship, as JSON.",
        |call| Ok(json_of(&call.keyed(0)?.into(), call.graph()?)?.to_string().into())).reading(Source::Entities),
    scalar("apoc.path.elements", &[required("path", Types::PATH)], Types::LIST, "The nodes and relationships of a path in turns.", to_list),
    scalar("apoc.json.path", JSON, Types::ANY, "The value at a path in a JSON text, or null.", |call| parsed(call, call.text(0), call.text_or(1, ""))),
];

fn to_json(call: &Call) -> Result<Value> {
    call.reserve(2, call.value(0).size_bytes())?;
    Ok(json_of(call.value(0), call.graph()?)?.to_string().into())
}

fn to_list(call: &Call) -> Result<Value> {
    Ok(match call.value(0) {
        Value::Path(path) => {
            let steps = path.relationships.iter().zip(&path.nodes[1..]);
            let steps = steps.flat_map(|it| [Value::from(*it.0), Value::from(*it.1)]);
            Value::List(std::iter::once(path.nodes[0].into()).chain(steps).collect())
        }
        other => other.as_list().cloned().into(),
    })
}

/// Nodes and relationships have the shape of APOC's exports.
fn json_of(value: &Value, graph: &Graph<'_>) -> Result<Json> {
    graph.budget.work(1)?;
    Ok(match value {
        Value::Null => Json::Null,
        Value::Bool(it) => json!(it),
        Value::Int(it) => json!(it),
        Value::Float(it) if it.is_finite() => json!(it),
        Value::List(items) => items
            .iter()
            .map(|it| json_of(it, graph))
            .collect::<Result<_>>()?,
        Value::Map(map) => Json::Object(
            map.iter()
                .map(|(key, it)| Ok((key.to_string(), json_of(it, graph)?)))
                .collect::<Result<_>>()?,
        ),
        Value::Node(node) => node_json(*node, graph)?,
        Value::Relationship(it) => relationship_json(*it, graph)?,
        Value::Path(path) => {
            let mut items = vec![node_json(path.nodes[0], graph)?];
            for (relationship, node) in path.relationships.iter().zip(&path.nodes[1..]) {
                items.extend([
                    relationship_json(*relationship, graph)?,
                    node_json(*node, graph)?,
                ]);
            }
            items.into()
        }
        Value::Point(point) => {
            let is_geographic = point.crs().name().starts_with("wgs");
            let names = if is_geographic {
                ["longitude", "latitude", "height"]
            } else {
                ["x", "y", "z"]
            };
            let coordinates = names
                .into_iter()
                .zip(point.coordinates().iter().map(|it| json!(it)));
            std::iter::once(("crs", json!(point.crs().name())))
                .chain(coordinates)
                .collect()
        }
        other => other
            .to_text()
            .map(|it| it.to_string())
            .or_else(|| other.to_tagged_text().map(|it| it.1))
            .into(),
    })
}

fn properties_json(entity: Entity, graph: &Graph<'_>) -> Result<Json> {
    json_of(&Value::Map(graph.named_entries(entity)?), graph)
}

fn node_json(node: NodeId, graph: &Graph<'_>) -> Result<Json> {
    let labels = Json::from_iter(graph.label_names(node)?.iter().map(|it| &**it));
    let properties = properties_json(Entity::Node(node), graph)?;
    Ok(
        json!({"id": graph.id(node)?.to_string(), "labels": labels, "properties": properties, "type": "node"}),
    )
}

fn relationship_json(relationship: RelationshipId, graph: &Graph<'_>) -> Result<Json> {
    let ends = graph.ends(relationship)?;
    Ok(json!({
        "end": node_json(ends.end, graph)?,
        "id": graph.relationship_id(relationship)?.to_string(),
        "label": &*graph.name(ends.kind)?,
        "properties": properties_json(Entity::Relationship(relationship), graph)?,
        "start": node_json(ends.start, graph)?,
        "type": "relationship",
    }))
}

fn property(call: &Call) -> Result<Value> {
    match call.keyed(0)?.get(call.text(1)) {
        Some(Value::String(json)) => parsed(call, json, call.text_or(2, "")),
        Some(other) => Err(call.invalid(format!(
            "the property is {}, not a JSON text",
            other.type_name()
        ))),
        None => Ok(Value::Null),
    }
}

fn parsed(call: &Call, text: &str, path: &str) -> Result<Value> {
    call.reserve(text.len(), PARSED_GROWTH)?;
    let json: Json = serde_json::from_str(text)
        .or_else(|error| serde_json::from_str(&standard_json(text)).map_err(|_| error))
        .map_err(|it| call.invalid(format!("the text is not JSON: {it}")))?;
    if path.contains(['*', '?', '(', ':', ',']) || path.contains("..") {
        return Err(call.invalid(format!(
            "the path {} may only name keys and positions, as in $.a[0].b",
            excerpt(path)
        )));
    }
    let mut steps = path
        .trim_start_matches('$')
        .split(['.', '[', ']'])
        .filter(|it| !it.is_empty());
    let found = steps.try_fold(&json, |json, step| match step.parse::<usize>() {
        Ok(at) if json.is_array() => json.get(at),
        _ => json.get(step.trim_matches(['\'', '"'])),
    });
    let value = found.map(value_of).unwrap_or_default().within_limits()?;
    if !value.is_null() && !call.result.contains(Types::of(&value)) {
        return Err(call.invalid(format!(
            "the JSON holds {}, not {}",
            value.type_name(),
            call.result
        )));
    }
    Ok(value)
}

/// Rewrites what APOC accepts beyond JSON: single quotes, keys without quotes, and comments.
fn standard_json(text: &str) -> String {
    static TOKEN: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r#"(?s)"(?:[^"\\]|\\.)*"?|'((?:[^'\\]|\\.)*)'?|([\w$]+)(\s*:)?|/\*.*?(?:\*/|$)|//[^\n]*"#;
        Regex::new(pattern).expect("the pattern is valid")
    });
    let rewrite = |found: &Captures| match (found.get(1), found.get(3)) {
        (Some(text), _) => {
            let unescape = |it: &str| {
                it.replace("\\'", "'")
                    .replace("\\\"", "\"")
                    .replace('"', "\\\"")
            };
            format!(
                "\"{}\"",
                Vec::from_iter(text.as_str().split("\\\\").map(unescape)).join("\\\\")
            )
        }
        (_, Some(_)) => format!("\"{}\":", &found[2]),
        _ if found[0].starts_with('/') => " ".to_owned(),
        _ => found[0].to_owned(),
    };
    TOKEN.replace_all(text, rewrite).into_owned()
}

fn value_of(json: &Json) -> Value {
    match json {
        Json::Null => Value::Null,
        Json::Bool(it) => (*it).into(),
        Json::Number(it) => it.as_i64().map_or_else(|| it.as_f64().into(), Value::Int),
        Json::String(it) => it.as_str().into(),
        Json::Array(items) => Value::List(items.iter().map(value_of).collect()),
        Json::Object(entries) => {
            Map::from_iter(entries.iter().map(|(key, it)| (key.as_str(), value_of(it)))).into()
        }
    }
}
