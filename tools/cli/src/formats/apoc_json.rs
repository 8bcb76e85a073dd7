//! The JSON that Neo4j's APOC exports: one object for each node and each relationship, in one file.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::convert::id;
use super::detect::Request;
use super::graph_values::from_json;
use super::jsonl::parse;
use super::reading::Reading;
use super::records::{Conversion, Kind, ReadRecords, Record, Records};
use super::source::Source;

#[derive(Deserialize)]
struct Head {
    #[serde(rename = "type")]
    kind: ElementKind,
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ElementKind {
    Node,
    Relationship,
}

#[derive(Deserialize)]
struct Node {
    id: Value,
    #[serde(default)]
    labels: Vec<String>,
    #[serde(default)]
    properties: Map<String, Value>,
}

#[derive(Deserialize)]
struct End {
    id: Value,
}

#[derive(Deserialize)]
struct Relationship {
    label: String,
    start: End,
    end: End,
    #[serde(default)]
    properties: Map<String, Value>,
}

/// Whether the first record is a node or a relationship of APOC.
pub(super) fn is_export(source: &mut Source) -> io::Result<bool> {
    let mut records = source.preview()?;
    let first = records.next_record()?;
    Ok(first.is_some_and(|it| it.parsed::<Head>().is_some()))
}

/// One source for each kind of record that is asked for.
pub(super) fn parts(source: Source, request: Request<'_>) -> io::Result<Vec<(Source, Reading)>> {
    let (name, source) = (source.name.clone(), Arc::new(Mutex::new(source)));
    let mut parts = Vec::new();
    for kind in [Kind::Memories, Kind::Edges] {
        if request.kind.is_some_and(|wanted| wanted != kind) {
            continue;
        }
        let label = request
            .name
            .filter(|_| kind == Kind::Memories)
            .map(str::to_owned);
        let mut reading = Reading::new(&name, "JSON, as APOC writes it", kind);
        reading.name.clone_from(&label);
        let source = Arc::clone(&source);
        let conversion = Conversion {
            dimension: Some(0),
            open: Arc::new(move || {
                let (records, label) = (source.lock().reopened()?, label.clone());
                Ok(Box::new(Part {
                    records,
                    kind,
                    label,
                }))
            }),
        };
        let (mut records, mut rows) = ((conversion.open)()?, 0);
        while records.next_record(false)?.is_some() {
            rows += 1;
        }
        let mut part = Source::converted(&name, rows, conversion);
        part.lists_relationships = true;
        parts.push((part, reading));
    }
    Ok(parts)
}

/// The records of one kind. What is neither a node nor a relationship is rejected among the nodes.
struct Part {
    records: Records<'static>,
    kind: Kind,
    label: Option<String>,
}

impl ReadRecords for Part {
    fn next_record(&mut self, _: bool) -> io::Result<Option<Record<'_>>> {
        while let Some(record) = self.records.next_record()? {
            let head = parse::<Head>(&record.text).map_err(|bad| bad.reason);
            let is_edge = head
                .as_ref()
                .is_ok_and(|it| it.kind == ElementKind::Relationship);
            if is_edge != (self.kind == Kind::Edges) {
                continue;
            }
            let converted = record
                .problem
                .map_or(head, Err)
                .and_then(|_| match is_edge {
                    true => relationship(&record.text),
                    false => node(&record.text, self.label.clone()),
                });
            let (text, problem) = match converted {
                Ok(json) => (json.to_string(), None),
                Err(problem) => (record.text.into_owned(), Some(problem)),
            };
            return Ok(Some(Record {
                number: record.number,
                text: text.into(),
                problem,
                packed: None,
            }));
        }
        Ok(None)
    }
}

fn properties(given: Map<String, Value>) -> Value {
    given
        .into_iter()
        .map(|(key, it)| (key, from_json(it)))
        .collect()
}

fn node(text: &str, label: Option<String>) -> Result<Value, String> {
    let mut node: Node = parse(text).map_err(|bad| bad.reason)?;
    node.labels.extend(label);
    Ok(
        json!({"id": id(node.id)?, "labels": node.labels, "properties": properties(node.properties)}),
    )
}

fn relationship(text: &str) -> Result<Value, String> {
    let it: Relationship = parse(text).map_err(|bad| bad.reason)?;
    let (from, to) = (id(it.start.id)?, id(it.end.id)?);
    Ok(
        json!({"from": from, "to": to, "relation": it.label, "properties": properties(it.properties)}),
    )
}
