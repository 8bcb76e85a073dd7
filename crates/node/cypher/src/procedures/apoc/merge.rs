//! `MERGE` with labels, types and keys that are values.

use super::{
    Properties, empty_map, first_nodes, invalid, properties_of, rows_of, token_of, tokens_of,
};
use crate::error::Result;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::store::{Direction, Ends, Predicate, Selection, Test};
use crate::value::Value;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let node = "Finds or creates the nodes with these labels and properties.";
    let relationship = "Finds or creates the relationships with this type and these properties.";
    // The planner separates every call that writes from the reads around it, so the eager forms are the same.
    let forms = ["", ".eager"].map(|form| {
        [
            BuiltIn {
                signature: Signature::new(&format!("apoc.merge.node{form}"), node)
                    .input("labels", FieldType::List)
                    .input("identProps", FieldType::Map)
                    .optional_input("onCreateProps", FieldType::Map, empty_map())
                    .optional_input("onMatchProps", FieldType::Map, empty_map())
                    .output("node", FieldType::Node)
                    .writing(),
                call: merge_node,
            },
            BuiltIn {
                signature: Signature::new(&format!("apoc.merge.relationship{form}"), relationship)
                    .input("startNode", FieldType::Node)
                    .input("relType", FieldType::String)
                    .input("identProps", FieldType::Map)
                    .input("onCreateProps", FieldType::Map)
                    .input("endNode", FieldType::Node)
                    .optional_input("onMatchProps", FieldType::Map, empty_map())
                    .output("rel", FieldType::Relationship)
                    .writing(),
                call: merge_relationship,
            },
        ]
    });
    forms.into_iter().flatten().collect()
}

fn identifying(map: &Value, context: &Context<'_, '_>) -> Result<Properties> {
    let properties = properties_of(map, context)?;
    if properties
        .iter()
        .any(|it| it.1.is_null() || it.1.holds_entity())
    {
        let message = "an identifying property cannot be null, a node or a relationship";
        return Err(invalid(message));
    }
    Ok(properties)
}

/// Keeps the candidates that have the properties.
fn matching(
    candidates: impl Iterator<Item = Value>,
    properties: &Properties,
    context: &Context<'_, '_>,
) -> Result<Vec<Value>> {
    let mut found = Vec::new();
    'candidates: for entity in candidates {
        context.work(1)?;
        for (key, value) in properties {
            if context.property(&entity, *key)?.equals(value) != Some(true) {
                continue 'candidates;
            }
        }
        found.push(entity);
    }
    Ok(found)
}

fn updated(entities: Vec<Value>, map: &Value, context: &mut Context<'_, '_>) -> Result<Rows> {
    let properties = properties_of(map, context)?;
    for entity in &entities {
        for (key, value) in &properties {
            context.set_property(entity, *key, value.clone())?;
        }
    }
    Ok(rows_of(entities))
}

fn merge_node(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let labels = tokens_of(&arguments[0], context)?;
    let properties = identifying(&arguments[1], context)?;
    if properties.is_empty() {
        return Err(invalid("apoc.merge.node needs an identifying property"));
    }
    let predicates = properties.iter().map(|(key, value)| Predicate {
        key: *key,
        test: Test::Equals(value.clone()),
    });
    let selection = Selection::new(labels, predicates.collect());
    let candidates = first_nodes(context, &selection, None)?.into_iter();
    let found = matching(candidates.map(Value::from), &properties, context)?;
    if !found.is_empty() {
        return updated(found, &arguments[3], context);
    }
    let node = context.create_node(&selection.labels, properties)?;
    updated(vec![node.into()], &arguments[2], context)
}

fn merge_relationship(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (&Value::Node(start), &Value::Node(end)) = (&arguments[0], &arguments[4]) else {
        return Err(invalid("apoc.merge.relationship needs two nodes, not null"));
    };
    let kind = token_of(&arguments[1], context)?;
    let (properties, mut between) = (identifying(&arguments[2], context)?, Vec::new());
    let graph = context.graph();
    graph.relationships_between(start, end, Direction::Outgoing, &[kind], &mut between)?;
    let candidates = between.iter().map(|it| it.relationship.into());
    let found = matching(candidates, &properties, context)?;
    if !found.is_empty() {
        return updated(found, &arguments[5], context);
    }
    let relationship = context.create_relationship(Ends { start, kind, end }, properties)?;
    updated(vec![relationship.into()], &arguments[3], context)
}
