//! `CREATE`, `SET` and `REMOVE` with labels, types and keys that are values.

use super::{Properties, invalid, nodes_of, properties_of, rows_of, token_of, tokens_of};
use crate::error::Result;
use crate::procedures::FieldType::{Any, Integer, List, Map, Node, Relationship, String};
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::store::{Ends, Token};
use crate::value::Value;

type Inputs = &'static [(&'static str, FieldType)];
type Call = fn(&[Value], &mut Context<'_, '_>) -> Result<Rows>;

#[rustfmt::skip]
const ON_NODES: [(&str, &str, Inputs, Call); 8] = [
    ("node", "Creates a node.", &[("labels", List), ("props", Map)], create_nodes),
    ("nodes", "Creates a node for each map.", &[("labels", List), ("props", List)], create_nodes),
    ("addLabels", "Adds labels to nodes.", &[("nodes", Any), ("labels", List)], |it, context| relabel(it, context, Some(true))),
    ("removeLabels", "Removes labels from nodes.", &[("nodes", Any), ("labels", List)], |it, context| relabel(it, context, Some(false))),
    ("setLabels", "Replaces the labels of nodes.", &[("nodes", Any), ("labels", List)], |it, context| relabel(it, context, None)),
    ("setProperty", "Sets a property of nodes.", &[("nodes", Any), ("key", String), ("value", Any)], |it, context| set(nodes(it, context)?, &one(it, context)?, context)),
    ("setProperties", "Sets properties of nodes.", &[("nodes", Any), ("keys", List), ("values", List)], |it, context| set(nodes(it, context)?, &several(it, context)?, context)),
    ("removeProperties", "Removes properties from nodes.", &[("nodes", Any), ("keys", List)], |it, context| set(nodes(it, context)?, &several(it, context)?, context)),
];

#[rustfmt::skip]
const ON_RELATIONSHIPS: [(&str, &str, Inputs, Call); 4] = [
    ("relationship", "Creates a relationship.", &[("from", Node), ("relType", String), ("props", Map), ("to", Node)], create_relationship),
    ("setRelProperty", "Sets a property of relationships.", &[("rels", Any), ("key", String), ("value", Any)], |it, context| set(relationships(it, context)?, &one(it, context)?, context)),
    ("setRelProperties", "Sets properties of relationships.", &[("rels", Any), ("keys", List), ("values", List)], |it, context| set(relationships(it, context)?, &several(it, context)?, context)),
    ("removeRelProperties", "Removes properties from relationships.", &[("rels", Any), ("keys", List)], |it, context| set(relationships(it, context)?, &several(it, context)?, context)),
];

pub(super) fn procedures() -> Vec<BuiltIn> {
    let on_nodes = ON_NODES.map(|it| (it, "node", Node));
    let all = on_nodes
        .into_iter()
        .chain(ON_RELATIONSHIPS.map(|it| (it, "rel", Relationship)));
    let all = all.map(|((name, description, inputs, call), column, kind)| {
        let signature = Signature::new(&format!("apoc.create.{name}"), description);
        let signature = inputs
            .iter()
            .fold(signature, |it, (name, kind)| it.input(name, *kind));
        BuiltIn {
            signature: signature.output(column, kind).writing(),
            call,
        }
    });
    let uuids = BuiltIn {
        signature: Signature::new("apoc.create.uuids", "Yields random UUIDs.")
            .input("count", Integer)
            .output("row", Integer)
            .output("uuid", String),
        call: |arguments, context| {
            let text = "UNWIND range(0, $count - 1) AS row RETURN row, randomUUID() AS uuid";
            let rows = super::cypher::run(
                text,
                [("count", arguments[0].clone())].into_iter().collect(),
                false,
                context,
            )?;
            Ok(rows
                .iter()
                .map(|it| it.values().cloned().collect())
                .collect())
        },
    };
    all.chain([uuids]).collect()
}

fn create_nodes(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (labels, mut created) = (tokens_of(&arguments[0], context)?, Vec::new());
    for map in arguments[1].as_items() {
        if map.as_map().is_none() && !map.is_null() {
            return Err(invalid("the properties of a node must be a map"));
        }
        context.work(1)?;
        created.push(context.create_node(&labels, properties_of(map, context)?)?);
    }
    Ok(rows_of(created))
}

fn create_relationship(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (&Value::Node(start), &Value::Node(end)) = (&arguments[0], &arguments[3]) else {
        return Err(invalid(
            "apoc.create.relationship needs two nodes, not null",
        ));
    };
    let (kind, properties) = (
        token_of(&arguments[1], context)?,
        properties_of(&arguments[2], context)?,
    );
    Ok(rows_of([context.create_relationship(
        Ends { start, kind, end },
        properties,
    )?]))
}

/// Adds or removes the labels. Without `present`, they replace all others.
fn relabel(
    arguments: &[Value],
    context: &mut Context<'_, '_>,
    present: Option<bool>,
) -> Result<Rows> {
    let (nodes, labels) = (
        nodes_of(&arguments[0], context)?,
        tokens_of(&arguments[1], context)?,
    );
    for &node in &nodes {
        context.work(1 + labels.len())?;
        if present.is_none() {
            for old in context.graph().labels(node)? {
                context
                    .writer()?
                    .set_label(node, old, labels.contains(&old))?;
            }
        }
        for &label in &labels {
            context
                .writer()?
                .set_label(node, label, present.unwrap_or(true))?;
        }
    }
    Ok(rows_of(nodes))
}

fn nodes(arguments: &[Value], context: &Context<'_, '_>) -> Result<Vec<Value>> {
    Ok(nodes_of(&arguments[0], context)?
        .into_iter()
        .map(Value::from)
        .collect())
}

fn relationships(arguments: &[Value], context: &Context<'_, '_>) -> Result<Vec<Value>> {
    let relationship = |it: &Value| {
        let found = match it {
            Value::Relationship(it) => Some(*it),
            Value::String(id) => context.graph().relationship_by_element_id(id)?,
            _ => None,
        };
        found
            .map(Value::from)
            .ok_or_else(|| invalid("expected a relationship, or the element id of one"))
    };
    arguments[0]
        .as_items()
        .iter()
        .filter(|it| !it.is_null())
        .map(relationship)
        .collect()
}

fn one(arguments: &[Value], context: &Context<'_, '_>) -> Result<Properties> {
    Ok(vec![(
        token_of(&arguments[1], context)?,
        arguments[2].clone(),
    )])
}

/// Without a list of values, each is null.
fn several(arguments: &[Value], context: &Context<'_, '_>) -> Result<Properties> {
    let keys = tokens_of(&arguments[1], context)?;
    match arguments.get(2).map(Value::as_list) {
        None => Ok(keys.into_iter().map(|it| (it, Value::Null)).collect()),
        Some(Some(values)) if values.len() == keys.len() => {
            Ok(keys.into_iter().zip(values.iter().cloned()).collect())
        }
        Some(_) => Err(invalid("give as many values as keys")),
    }
}

fn set(
    entities: Vec<Value>,
    properties: &[(Token, Value)],
    context: &mut Context<'_, '_>,
) -> Result<Rows> {
    for entity in &entities {
        context.work(1 + properties.len())?;
        for (key, value) in properties {
            context.set_property(entity, *key, value.clone())?;
        }
    }
    Ok(rows_of(entities))
}
