//! The JSON that Neo4j's APOC exports: one object for each node and each relationship, in one file.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;

use super::convert::id;
use super::decode::Reader;
use super::detect::Request;
use super::draft::Draft;
use super::graph_values::from_json;
use super::jsonl::{BadLine, parse};
use super::lines::Lines;
use super::reading::Reading;
use super::record::read;
use super::records::{Conversion, Kind, ReadRecords, Record};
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
    properties: BTreeMap<String, Value>,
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
    properties: BTreeMap<String, Value>,
}

/// Whether a record is a node or a relationship of APOC.
pub(super) fn is_element(text: &str) -> bool {
    read::<Head>(text).is_ok()
}

/// One source for each kind of record that is asked for.
pub(super) fn parts(source: &Source, request: Request<'_>) -> io::Result<Vec<(Source, Reading)>> {
    let name = &source.name;
    let mut parts = Vec::new();
    for kind in [Kind::Memories, Kind::Edges] {
        if request.kind.is_some_and(|wanted| wanted != kind) {
            continue;
        }
        let label = request
            .name
            .filter(|_| kind == Kind::Memories)
            .map(str::to_owned);
        let mut reading = Reading::new(name, "JSON, as APOC writes it", kind);
        reading.name.clone_from(&label);
        let source = source.clone();
        let conversion = Conversion {
            dimension: Some(0),
            open: Arc::new(move || {
                Ok(Box::new(Part {
                    lines: source.lines()?,
                    kind,
                    label: label.clone(),
                    text: String::new(),
                    draft: Draft::default(),
                }))
            }),
        };
        let (mut records, mut rows) = ((conversion.open)()?, 0);
        while records.next_record()?.is_some() {
            rows += 1;
        }
        let mut part = Source::converted(name, (kind, rows), conversion);
        part.lists_relationships = true;
        parts.push((part, reading));
    }
    Ok(parts)
}

/// The records of one kind. What is neither a node nor a relationship is rejected among the nodes.
struct Part {
    lines: Lines<Reader<'static>>,
    kind: Kind,
    label: Option<String>,
    /// The current line.
    text: String,
    draft: Draft,
}

impl ReadRecords for Part {
    fn next_record(&mut self) -> io::Result<Option<Record<'_>>> {
        while let Some(line) = self.lines.next_line()? {
            let text = line.text.map_err(|error| BadLine::from(error.to_string()));
            let head = text.and_then(parse::<Head>);
            let is_edge = matches!(&head, Ok(it) if it.kind == ElementKind::Relationship);
            if is_edge == (self.kind == Kind::Edges) {
                let place = (self.kind, line.number);
                line.text.unwrap_or_default().clone_into(&mut self.text);
                let filled = head.and_then(|_| self.fill());
                return Ok(Some(self.draft.record(place, filled, &self.text)));
            }
        }
        Ok(None)
    }
}

impl Part {
    fn fill(&mut self) -> Result<(), BadLine> {
        let draft = &mut self.draft;
        draft.clear();
        let properties = match self.kind {
            Kind::Memories => {
                let node: Node = parse(&self.text)?;
                (draft.id, draft.labels) = (id(node.id)?, node.labels);
                draft.labels.extend(self.label.clone());
                node.properties
            }
            Kind::Edges => {
                let it: Relationship = parse(&self.text)?;
                (draft.id, draft.to, draft.text) = (id(it.start.id)?, id(it.end.id)?, it.label);
                it.properties
            }
        };
        (properties.into_iter()).try_for_each(|(key, it)| draft.push_json(&key, from_json(it)))
    }
}
