//! Indexes and constraints on nodes, as APOC lists and replaces them.

use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{first_nodes, invalid, list_of, map_of};
use crate::error::Result;
use crate::procedures::listing::index_type;
use crate::procedures::{BuiltIn, Context, FieldType, Rows, Signature};
use crate::schema::{Definition, DefinitionKind, EntityKind};
use crate::store::{Predicate, Selection, Test};
use crate::value::{List, Value};

/// The nodes from which the selectivity of an index is estimated.
const SAMPLED_NODES: usize = 1_000;

pub(super) fn procedures() -> Vec<BuiltIn> {
    let nodes = "Lists the indexes on nodes, with estimates of their size and selectivity.";
    let distinct = "The distinct values of a property on the nodes of a label.";
    let assert = "Creates the given indexes and unique constraints on nodes, and drops the other ones of these kinds.";
    vec![
        BuiltIn {
            signature: Signature::new("apoc.schema.nodes", nodes)
                .output("name", FieldType::String)
                .output("label", FieldType::Any)
                .output("properties", FieldType::List)
                .output("status", FieldType::String)
                .output("type", FieldType::String)
                .output("size", FieldType::Integer)
                .output("valuesSelectivity", FieldType::Float),
            call: indexes_on_nodes,
        },
        BuiltIn {
            signature: Signature::new("apoc.schema.properties.distinct", distinct)
                .input("label", FieldType::String)
                .input("key", FieldType::String)
                .output("value", FieldType::List),
            call: |arguments, context| {
                let [Value::String(label), Value::String(key)] = arguments else {
                    return Err(invalid("expected a label and a key, not null"));
                };
                let selection = having(label, std::slice::from_ref(key), context)?;
                let (_, values) = distinct_values(&selection, None, context)?;
                let values = values.into_iter().map(|it| it[0].clone());
                Ok(vec![vec![Value::List(values.collect())]])
            },
        },
        BuiltIn {
            signature: Signature::new("apoc.schema.assert", assert)
                .input("indexes", FieldType::Map)
                .input("constraints", FieldType::Map)
                .optional_input("dropExisting", FieldType::Boolean, true.into())
                .output("label", FieldType::String)
                .output("key", FieldType::String)
                .output("keys", FieldType::List)
                .output("unique", FieldType::Boolean)
                .output("action", FieldType::String)
                .writing(),
            call: assert_schema,
        },
    ]
}

fn having(label: &str, keys: &[Arc<str>], context: &Context<'_, '_>) -> Result<Selection> {
    let mut selection = Selection::new(vec![context.graph().token(label)?], Vec::new());
    for key in keys {
        let (key, test) = (context.graph().token(key)?, Test::IsNotNull);
        selection.predicates.push(Predicate { key, test });
    }
    Ok(selection)
}

/// How many of the first nodes have all keys of the selection, and their distinct values.
fn distinct_values(
    selection: &Selection,
    most: Option<usize>,
    context: &mut Context<'_, '_>,
) -> Result<(usize, Vec<List>)> {
    let (mut count, mut seen, mut distinct) = (0, FxHashSet::default(), Vec::new());
    for node in first_nodes(context, selection, most)? {
        context.work(1)?;
        let values = selection.predicates.iter();
        let values = values.map(|it| context.graph().property(node, it.key));
        let values: List = values.collect::<Result<_>>()?;
        if values.iter().any(Value::is_null) {
            continue;
        }
        count += 1;
        let key = Value::List(values.clone());
        let bytes = key.size_bytes();
        if seen.insert(key) {
            context.charge(bytes)?;
            distinct.push(values);
        }
    }
    Ok((count, distinct))
}

fn indexes_on_nodes(_: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let (schema, mut rows) = (context.graph().usable_schema()?, Rows::new());
    for it in schema
        .iter()
        .filter(|it| it.entity == EntityKind::Node && it.is_index())
    {
        let (label, size, selectivity) = match (&it.labels[..], it.kind) {
            (_, DefinitionKind::FullTextIndex) | ([] | [_, _, ..], _) => {
                (list_of(&it.labels), None, None)
            }
            ([label], DefinitionKind::VectorIndex) => (Arc::clone(label).into(), None, None),
            ([label], _) => {
                let selection = having(label, &it.properties, context)?;
                let (seen, distinct) = distinct_values(&selection, Some(SAMPLED_NODES), context)?;
                let size = match seen < SAMPLED_NODES {
                    true => seen as i64,
                    false => context.graph().estimate(&selection)?.max(seen as u64) as i64,
                };
                // A sample in which values repeat has probably seen them all.
                let among = if 2 * distinct.len() < seen {
                    size
                } else {
                    seen as i64
                };
                let selectivity = distinct.len().max(1) as f64 / among.max(1) as f64;
                (Arc::clone(label).into(), Some(size), Some(selectivity))
            }
        };
        rows.push(vec![
            Arc::clone(&it.name).into(),
            label,
            list_of(&it.properties),
            "ONLINE".into(),
            index_type(it.kind).into(),
            size.into(),
            selectivity.into(),
        ]);
    }
    rows.sort_by_cached_key(|it| it[1].to_string());
    Ok(rows)
}

/// `{Label: ['key', ['first', 'second']]}`
fn wanted(map: &Value, kind: DefinitionKind) -> Result<Vec<Definition>> {
    let wrong = || invalid("expected a map from each label to a list of keys, or of lists of keys");
    let mut definitions = Vec::new();
    for (label, entries) in &map_of(map) {
        for entry in entries.as_list().ok_or_else(wrong)? {
            let keys = entry.as_items();
            let keys: Option<Vec<_>> = keys.iter().map(|it| it.as_str().map(Arc::from)).collect();
            let keys = keys.filter(|it| !it.is_empty()).ok_or_else(wrong)?;
            let labels = vec![Arc::clone(label)];
            definitions.push(Definition::new(
                "".into(),
                kind,
                EntityKind::Node,
                labels,
                keys,
            ));
        }
    }
    Ok(definitions)
}

fn assert_schema(arguments: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
    let kinds = [DefinitionKind::RangeIndex, DefinitionKind::UniqueConstraint];
    let wanted = [
        wanted(&arguments[0], kinds[0])?,
        wanted(&arguments[1], kinds[1])?,
    ]
    .concat();
    let row = |it: &Definition, action: &str| {
        let key = it.properties.first().filter(|_| it.properties.len() == 1);
        vec![
            it.labels.first().cloned().into(),
            key.cloned().into(),
            list_of(&it.properties),
            it.is_constraint().into(),
            action.into(),
        ]
    };
    let (schema, mut rows) = (context.graph().schema()?, Rows::new());
    let definitions = schema.iter();
    for old in definitions.filter(|it| it.entity == EntityKind::Node && kinds.contains(&it.kind)) {
        if wanted.iter().any(|it| it.is_equivalent(old)) {
            rows.push(row(old, "KEPT"));
        } else if arguments[2] == Value::Bool(true) {
            context.writer()?.undefine(old)?;
            rows.push(row(old, "DROPPED"));
        }
    }
    for mut new in wanted {
        let schema = context.graph().schema()?;
        if !schema.iter().any(|it| it.is_equivalent(&new)) {
            new.name = schema.free_name(&new);
            rows.push(row(&new, "CREATED"));
            context.writer()?.define(new)?;
        }
    }
    Ok(rows)
}
