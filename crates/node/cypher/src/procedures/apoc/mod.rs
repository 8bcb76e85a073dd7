//! The procedures of APOC, Neo4j's library, that applications call.

mod create;
mod cypher;
mod filters;
mod merge;
mod meta;
mod path;
mod periodic;
mod refactor;
mod schema;

pub(crate) use cypher::failed_validation;
pub(crate) use filters::RelationshipFilter;
pub(crate) use periodic::PERIODIC_PREFIX;

use std::sync::Arc;

use super::{BuiltIn, Context, Rows};
use crate::error::{Result, invalid};
use crate::store::{Selection, Token};
use crate::value::{Map, NodeId, Value};

pub(super) fn procedures() -> Vec<BuiltIn> {
    let groups = [
        create::procedures(),
        cypher::procedures(),
        merge::procedures(),
        meta::procedures(),
        path::procedures(),
        periodic::procedures(),
        refactor::procedures(),
        schema::procedures(),
    ];
    groups.into_iter().flatten().collect()
}

fn empty_map() -> Value {
    Map::default().into()
}

/// Null is an empty map.
fn map_of(value: &Value) -> Map {
    value.as_map().cloned().unwrap_or_default()
}

fn list_of(names: &[Arc<str>]) -> Value {
    Value::List(names.iter().cloned().collect())
}

/// An option that is an integer. `None` if it is negative, which stands for no limit.
fn limit(config: &Map, key: &str, default: i64) -> Result<Option<usize>> {
    let given = match config.get(key) {
        None | Some(Value::Null) => default,
        Some(given) => given
            .as_whole()
            .ok_or_else(|| invalid(format!("the option {key} must be an integer")))?,
    };
    Ok(usize::try_from(given).ok())
}

/// An option that is true or false.
fn flag(config: &Map, key: &str, default: bool) -> Result<bool> {
    match config.get(key) {
        None | Some(Value::Null) => Ok(default),
        Some(given) => given
            .as_bool()
            .ok_or_else(|| invalid(format!("the option {key} must be true or false"))),
    }
}

type Properties = Vec<(Token, Value)>;

fn token_of(name: &Value, context: &Context<'_, '_>) -> Result<Token> {
    let name = name.as_str().filter(|it| !it.is_empty());
    let wrong = || invalid("a label, a type or a key must be a string that is not empty");
    context.graph().token(name.ok_or_else(wrong)?)
}

/// Null is an empty list.
fn tokens_of(names: &Value, context: &Context<'_, '_>) -> Result<Vec<Token>> {
    names
        .as_list()
        .into_iter()
        .flatten()
        .map(|it| token_of(it, context))
        .collect()
}

fn properties_of(map: &Value, context: &Context<'_, '_>) -> Result<Properties> {
    let property =
        |(key, value): &(Arc<str>, Value)| Ok((context.graph().token(key)?, value.clone()));
    map_of(map).iter().map(property).collect()
}

/// APOC takes a node, its element id or its `id()`, or a list of these. Nulls are left out.
fn nodes_of(given: &Value, context: &Context<'_, '_>) -> Result<Vec<NodeId>> {
    let node = |it: &Value| {
        let found = match (it, it.as_whole()) {
            (Value::Node(node), _) => Some(*node),
            (Value::String(id), _) => context.graph().node_by_element_id(id)?,
            (_, Some(id)) => context.graph().node_by_id(id)?,
            _ => None,
        };
        found.ok_or_else(|| {
            invalid(format!(
                "expected a node or the id of one, but this {} is neither",
                it.type_name()
            ))
        })
    };
    given
        .as_items()
        .iter()
        .filter(|it| !it.is_null())
        .map(node)
        .collect()
}

fn rows_of<T: Into<Value>>(items: impl IntoIterator<Item = T>) -> Rows {
    items.into_iter().map(|it| vec![it.into()]).collect()
}

/// The first nodes of a selection that have its labels.
fn first_nodes(
    context: &mut Context<'_, '_>,
    selection: &Selection,
    most: Option<usize>,
) -> Result<Vec<NodeId>> {
    let mut found = Vec::new();
    for node in context.graph().nodes(selection)? {
        if Some(found.len()) == most {
            break;
        }
        let node = node?;
        context.work(1)?;
        found.extend(has_labels(context, node, &selection.labels)?.then_some(node));
    }
    context.charge(size_of_val(&*found))?;
    Ok(found)
}

fn has_labels(context: &Context<'_, '_>, node: NodeId, labels: &[Token]) -> Result<bool> {
    for label in labels {
        if !context.graph().has_label(node, *label)? {
            return Ok(false);
        }
    }
    Ok(true)
}
