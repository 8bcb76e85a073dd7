//! The result of a statement as a message.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_cypher::outcome::{Counters, Node, Plan, Relationship};
use engram_cypher::{Error, ErrorKind, Outcome, Output, Prepared, Value};
use engram_proto::v1::{self, value::Kind};
use prost::Message as _;

use super::values::{MAP_TAG, TAG_MARK, looks_tagged};
use crate::api::Services;

/// Levels of lists and maps in a result. Protobuf's decoders stop at 100 messages, of which a map takes three.
const RESULT_DEPTH_MAX: usize = 26;
/// Of a message, the rows may take all but this.
const RESERVED_BYTES: usize = 256 << 10;

/// The form in which a door wants a result.
pub(crate) trait Reply: Send + Sized + 'static {
    /// May block. It runs before the commit, so a result that is too large changes nothing.
    fn of(outcome: Outcome, statement: &Prepared, on: &Services) -> Result<Self, Error>;

    fn set_token(&mut self, token: v1::SessionToken);
}

impl Reply for v1::QueryResponse {
    fn of(outcome: Outcome, _: &Prepared, _: &Services) -> Result<Self, Error> {
        response(outcome)
    }

    fn set_token(&mut self, token: v1::SessionToken) {
        self.token = Some(token);
    }
}

fn response(outcome: Outcome) -> Result<v1::QueryResponse, Error> {
    let mut response = v1::QueryResponse {
        columns: outcome.columns,
        changes: changes(&outcome.counters),
        ..Default::default()
    };
    if let Some(plan) = &outcome.plan {
        flatten(plan, 0, &mut response.plan);
    }
    let mut bytes = response.encoded_len() + RESERVED_BYTES;
    for row in outcome.rows {
        let values = row.iter().map(|it| output(it, RESULT_DEPTH_MAX));
        let row = v1::QueryRow {
            values: values.collect::<Result<_, _>>()?,
        };
        bytes += prost::encoding::message::encoded_len(2, &row);
        if bytes > MESSAGE_BYTES_MAX {
            let message = format!(
                "the result has more than {MESSAGE_BYTES_MAX} bytes; return fewer columns, or page with ORDER BY and LIMIT"
            );
            return Err(Error::new(ErrorKind::Limit, "ResultTooLarge", message));
        }
        response.rows.push(row);
    }
    Ok(response)
}

fn changes(it: &Counters) -> BTreeMap<String, u64> {
    let counts = [
        ("nodes_created", it.nodes_created),
        ("nodes_deleted", it.nodes_deleted),
        ("relationships_created", it.relationships_created),
        ("relationships_deleted", it.relationships_deleted),
        ("properties_set", it.properties_set),
        ("labels_added", it.labels_added),
        ("labels_removed", it.labels_removed),
        ("indexes_added", it.indexes_added),
        ("indexes_removed", it.indexes_removed),
        ("constraints_added", it.constraints_added),
        ("constraints_removed", it.constraints_removed),
    ];
    let counts = counts.into_iter().filter(|(_, count)| *count > 0);
    counts.map(|(name, it)| (name.to_owned(), it)).collect()
}

fn flatten(plan: &Plan, depth: u32, operators: &mut Vec<v1::PlanOperator>) {
    for step in plan {
        operators.push(v1::PlanOperator {
            depth,
            name: step.operator.to_owned(),
            details: step.details.clone(),
            estimated_rows: step.estimated_rows,
            rows: step.rows,
        });
        for child in &step.children {
            flatten(child, depth + 1, operators);
        }
    }
}

fn of(kind: Kind) -> v1::Value {
    v1::Value { kind: Some(kind) }
}

fn text(text: &str) -> v1::Value {
    of(Kind::Text(text.to_owned()))
}

fn list(items: Vec<v1::Value>) -> v1::Value {
    of(Kind::List(v1::ValueList { items }))
}

fn object<'a>(fields: impl IntoIterator<Item = (&'a str, v1::Value)>) -> v1::Value {
    let fields = fields.into_iter().map(|(key, it)| (key.to_owned(), it));
    of(Kind::Object(v1::ValueObject {
        fields: fields.collect(),
    }))
}

fn below(levels: usize) -> Result<usize, Error> {
    levels.checked_sub(1).ok_or_else(|| {
        let message =
            format!("a result is nested deeper than {RESULT_DEPTH_MAX} levels; flatten it");
        Error::new(ErrorKind::Limit, "ValueTooDeep", message)
    })
}

/// A map of the user's, or with `is_plain` one whose place in the result says that it is a map.
fn map<'a, T: 'a>(
    entries: impl ExactSizeIterator<Item = (&'a Arc<str>, &'a T)> + Clone,
    (levels, is_plain): (usize, bool),
    encode: impl Fn(&T, usize) -> Result<v1::Value, Error>,
) -> Result<v1::Value, Error> {
    let needs_tag = !is_plain && looks_tagged(entries.clone().map(|(key, _)| key));
    let levels = below(if needs_tag { below(levels)? } else { levels })?;
    let fields = entries.map(|(key, it)| Ok((&**key, encode(it, levels)?)));
    let fields = object(fields.collect::<Result<Vec<_>, Error>>()?);
    Ok(match needs_tag {
        true => object([(MAP_TAG, fields)]),
        false => fields,
    })
}

fn value(given: &Value, levels: usize) -> Result<v1::Value, Error> {
    if let Some((tag, tagged)) = given.to_tagged_text() {
        return Ok(object([(&*format!("{TAG_MARK}{tag}"), text(&tagged))]));
    }
    Ok(match given {
        Value::Bool(boolean) => of(Kind::Boolean(*boolean)),
        Value::Int(integer) => of(Kind::Integer(*integer)),
        Value::Float(float) => of(Kind::Float(*float)),
        Value::String(string) => text(string),
        Value::List(items) => {
            let levels = below(levels)?;
            list((items.iter().map(|it| value(it, levels))).collect::<Result<_, _>>()?)
        }
        Value::Map(entries) => map(
            entries.iter().map(|(key, it)| (key, it)),
            (levels, false),
            value,
        )?,
        _ => of(Kind::Null(true)),
    })
}

fn output(given: &Output, levels: usize) -> Result<v1::Value, Error> {
    match given {
        Output::Value(plain) => value(plain, levels),
        Output::List(items) => {
            let levels = below(levels)?;
            let items = items.iter().map(|it| output(it, levels));
            Ok(list(items.collect::<Result<_, _>>()?))
        }
        Output::Map(entries) => map(entries.iter(), (levels, false), output),
        Output::Node(it) => node(it, levels),
        Output::Relationship(it) => relationship(it, levels),
        Output::Path(path) => {
            let levels = below(below(below(levels)?)?)?;
            let nodes = path.nodes.iter().map(|it| node(it, levels));
            let steps = path.relationships.iter().map(|it| relationship(it, levels));
            let parts = [
                ("nodes", list(nodes.collect::<Result<_, _>>()?)),
                ("relationships", list(steps.collect::<Result<_, _>>()?)),
            ];
            Ok(object([("$path", object(parts))]))
        }
    }
}

fn node(node: &Node, levels: usize) -> Result<v1::Value, Error> {
    let (id, levels) = (&node.identity.element_id, below(below(levels)?)?);
    let parts = [
        ("id", text(id)),
        ("number", of(Kind::Integer(node.identity.id))),
        (
            "labels",
            list(node.labels.iter().map(|it| text(it)).collect()),
        ),
        (
            "properties",
            map(node.properties.iter(), (levels, true), value)?,
        ),
    ];
    let content = node.content.as_deref().map(|it| ("content", text(it)));
    Ok(object([(
        "$node",
        object(parts.into_iter().chain(content)),
    )]))
}

fn relationship(it: &Relationship, levels: usize) -> Result<v1::Value, Error> {
    let levels = below(below(levels)?)?;
    let parts = [
        ("id", text(&it.identity.element_id)),
        ("number", of(Kind::Integer(it.identity.id))),
        ("type", text(&it.kind)),
        ("start", text(&it.start.element_id)),
        ("start_number", of(Kind::Integer(it.start.id))),
        ("end", text(&it.end.element_id)),
        ("end_number", of(Kind::Integer(it.end.id))),
        (
            "properties",
            map(it.properties.iter(), (levels, true), value)?,
        ),
    ];
    Ok(object([("$relationship", object(parts))]))
}
