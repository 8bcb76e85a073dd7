//! The functions of APOC and GDS for nodes, relationships and types, and their utilities.

use super::{KEYED, any, collected, list, text};
use crate::functions::scalar::random_uuid;
use crate::functions::{Call, Function, Parameter, Source, optional, required, scalar};
use crate::procedures::{DIALECT_VERSION, GDS_VERSION, RelationshipFilter, failed_validation};
use crate::store::{Direction, Store as _};
use crate::value::{Types, operators};
use crate::{Result, Value};

const NODE: Parameter = required("node", Types::NODE);
const FILTERED: &[Parameter] = &[NODE, optional("relationshipFilter", Types::STRING)];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    scalar("apoc.any.properties", &[required("map", KEYED), optional("keys", Types::LIST)], Types::MAP,
        "The entries of a map, a node or a relationship, or some of them.", properties).reading(Source::Entities),
    scalar("apoc.any.property", &[required("map", KEYED), text("key")], Types::ANY, "The value of a key.",
        |call| operators::property(&call.keyed(0)?.into(), call.text(1))).reading(Source::Entities),
    scalar("apoc.create.uuid", &[], Types::STRING, "The same as `randomUUID`.", random_uuid).reading(Source::Random),
    scalar("apoc.label.exists", &[NODE, text("label")], Types::BOOLEAN, "Whether a node has a label.", has_label).reading(Source::Entities),
    scalar("apoc.meta.cypher.isType", &[any("value"), text("type")], Types::BOOLEAN, "Whether `apoc.meta.cypher.type` gives this name.",
        |call| Ok(detailed_type(call.value(0)).eq_ignore_ascii_case(call.text_or(1, "")).into())).taking_null(),
    scalar("apoc.meta.cypher.type", &[any("value")], Types::STRING, "The type of a value, such as `DATE_TIME` or `LIST OF STRING`.",
        |call| Ok(detailed_type(call.value(0)).into())).taking_null(),
    scalar("apoc.meta.cypher.types", &[required("map", KEYED)], Types::MAP, "That type for each key.",
        |call| Value::map(call.keyed(0)?.iter().map(|it| (it.0.clone(), detailed_type(&it.1).into())))).reading(Source::Entities).taking_null(),
    scalar("apoc.node.degree", FILTERED, Types::INTEGER, "The number of a node's relationships, or of those that pass a filter such as `KNOWS>|<LIKES`.",
        |call| degree(call, None)).reading(Source::Entities),
    scalar("apoc.node.degree.in", FILTERED, Types::INTEGER, "The same for incoming ones.", |call| degree(call, Some(Direction::Incoming))).reading(Source::Entities),
    scalar("apoc.node.degree.out", FILTERED, Types::INTEGER, "The same for outgoing ones.", |call| degree(call, Some(Direction::Outgoing))).reading(Source::Entities),
    scalar("apoc.node.relationship.exists", FILTERED, Types::BOOLEAN, "Whether `apoc.node.degree` is above 0.",
        |call| Ok((degree(call, None)? != Value::Int(0)).into())).reading(Source::Entities),
    scalar("apoc.util.validatePredicate", &[required("predicate", Types::BOOLEAN), text("message"), list("values")], Types::BOOLEAN,
        "Fails with the message if the predicate is true. Otherwise true.", |call| match call.flag_or(0, false) {
            true => Err(failed_validation(call.text_or(1, ""), call.items(2))),
            false => Ok(true.into()),
        }).taking_null(),
    scalar("apoc.version", &[], Types::STRING, "The version of APOC whose names Engram follows.", |_| Ok(DIALECT_VERSION.into())),
    scalar("gds.util.asNode", &[required("nodeId", Types::NUMBER)], Types::NODE, "The node with this `id()`, or null.",
        |call| node_by_id(call, call.value(0))).reading(Source::Graph),
    scalar("gds.util.asNodes", &[list("nodeIds")], Types::LIST, "The same for each of a list.",
        |call| collected(call.items(0).iter().map(|it| node_by_id(call, it)).collect::<Result<Vec<_>>>()?)).reading(Source::Graph),
    scalar("gds.version", &[], Types::STRING, "The version of GDS whose names Engram follows.", |_| Ok(GDS_VERSION.into())),
];

/// As APOC names it.
pub(crate) fn type_of(value: &Value) -> &'static str {
    match value {
        Value::DateTime(_) => "DATE_TIME",
        Value::LocalDateTime(_) => "LOCAL_DATE_TIME",
        Value::Time(_) => "TIME",
        Value::LocalTime(_) => "LOCAL_TIME",
        Value::Bytes(_) => "LIST",
        other => other.type_name(),
    }
}

fn detailed_type(value: &Value) -> String {
    let Value::List(items) = value else {
        return type_of(value).to_owned();
    };
    let common = items
        .first()
        .map(type_of)
        .filter(|first| items.iter().all(|it| type_of(it) == *first));
    format!("LIST OF {}", common.unwrap_or("ANY"))
}

fn properties(call: &Call) -> Result<Value> {
    let (map, keys) = (
        call.keyed(0)?,
        call.optional(1).map(|_| call.texts(1)).transpose()?,
    );
    let keys = keys.map(rustc_hash::FxHashSet::from_iter);
    Value::map(
        map.iter()
            .filter(|it| keys.as_ref().is_none_or(|keys| keys.contains(&*it.0)))
            .cloned(),
    )
}

fn has_label(call: &Call) -> Result<Value> {
    let (graph, Value::Node(node)) = (call.graph()?, call.value(0)) else {
        unreachable!("the signature admits only a node");
    };
    Ok(graph.has_label(*node, graph.token(call.text(1))?)?.into())
}

fn degree(call: &Call, direction: Option<Direction>) -> Result<Value> {
    let (graph, Value::Node(node)) = (call.graph()?, call.value(0)) else {
        unreachable!("the signature admits only a node");
    };
    let filter = RelationshipFilter::parse(call.text_or(1, ""), direction, graph)?;
    Ok((filter.neighbors(*node, graph)?.len() as i64).into())
}

fn node_by_id(call: &Call, id: &Value) -> Result<Value> {
    let id = id
        .as_whole()
        .ok_or_else(|| call.invalid("an id must be a whole number"))?;
    Ok(call.graph()?.node_by_id(id)?.into())
}
