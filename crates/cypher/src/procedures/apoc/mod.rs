//! The procedures of APOC, Neo4j's library, that the frameworks on top of Neo4j call.

mod merge;
mod meta;
mod path;
mod schema;

use std::sync::Arc;

use super::{BuiltIn, Context};
use crate::error::{Result, invalid};
use crate::store::{Selection, Token};
use crate::value::{Map, NodeId, Value};

pub(super) fn procedures() -> Vec<BuiltIn> {
    let groups = [
        merge::procedures(),
        meta::procedures(),
        path::procedures(),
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
        Some(Value::Int(given)) => *given,
        Some(_) => return Err(invalid(format!("the option {key} must be an integer"))),
    };
    Ok(usize::try_from(given).ok())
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
