//! The file of a diff: a header line, then one operation on each line, applied in their order.
//!
//! Every operation states a result, not a step, so the file can be applied again.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Seek as _, Write as _};

use engram_client::types as v1;
use engram_proto::convert::values_to_api;
use engram_types::model::{MemoryId, Unit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tempfile::SpooledTempFile;

use super::jsonl::{Embeddings, MemoryLine};
use super::record::{EdgeRecord, MemoryRecord, WithTimes, read};

/// Operations of one kind move to a temporary file beyond this size.
const SPOOL_BYTES: usize = 4 << 20;
/// Evidence of one `add_edge`. Each unit of it is one write.
const EDGE_EVIDENCE_MAX: f64 = 10_000_000.0;

type Fields = BTreeMap<String, Box<RawValue>>;

#[derive(Serialize)]
pub(crate) struct Header<'a> {
    pub base: &'a str,
    pub target: &'a str,
    pub base_cursor: &'a str,
    pub target_cursor: &'a str,
}

/// Whether the first record of a JSON file is the header of a diff.
pub(crate) fn is_header(record: &str) -> bool {
    read::<Fields>(record).is_ok_and(|fields| {
        let has = |key: &str| fields.contains_key(key);
        has("base") && has("target") && !has("id") && !has("from")
    })
}

/// In the order of a file: a deleted memory takes its associations along, so additions come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Kind {
    DeleteEdge,
    DeleteNode,
    UpsertNode,
    AddEdge,
}

#[derive(Serialize)]
struct Line<T> {
    op: Kind,
    #[serde(flatten)]
    fields: T,
}

/// Sorts differences by their kind of operation.
pub(crate) struct Writer {
    header: String,
    parts: [BufWriter<SpooledTempFile>; 4],
}

impl Writer {
    pub fn new(header: &Header<'_>) -> io::Result<Self> {
        Ok(Self {
            header: serde_json::to_string(header)? + "\n",
            parts: std::array::from_fn(|_| BufWriter::new(SpooledTempFile::new(SPOOL_BYTES))),
        })
    }

    pub fn add(&mut self, difference: v1::Difference) -> io::Result<()> {
        if let Some(memory) = difference.target_memory {
            // With a timestamp, as in an export, a property that is null is read as a value.
            let timed = WithTimes {
                created_millis: None,
                updated_millis: memory.updated_millis,
                line: &MemoryLine::of(memory),
            };
            self.write(Kind::UpsertNode, timed)?;
        } else if let Some(memory) = difference.base_memory {
            self.write(Kind::DeleteNode, json!({ "id": memory.id }))?;
        }
        let ends = |it: &v1::Edge| json!({ "from": it.from, "to": it.to, "relation": it.relation });
        match (difference.base_edge, difference.target_edge) {
            (_, Some(edge)) => {
                // The shortest decimal with the same bits.
                let short = |stored| Unit::from_f64(stored).map_or(stored, Unit::to_decimal);
                let (mut fields, (weight, evidence)) = (ends(&edge), edge.stored());
                fields["weight"] = json!(short(weight));
                fields["evidence"] = json!(short(evidence));
                fields["updated_millis"] = json!(edge.updated_millis);
                if !edge.properties.is_empty() {
                    fields["properties"] = json!(edge.json_properties());
                }
                self.write(Kind::AddEdge, fields)
            }
            (Some(edge), None) => self.write(Kind::DeleteEdge, ends(&edge)),
            (None, None) => Ok(()),
        }
    }

    fn write(&mut self, op: Kind, fields: impl Serialize) -> io::Result<()> {
        let part = &mut self.parts[op as usize];
        serde_json::to_writer(&mut *part, &Line { op, fields })?;
        part.write_all(b"\n")
    }

    /// The lines of the file.
    pub fn lines(self) -> io::Result<impl Iterator<Item = io::Result<String>>> {
        let mut all: Box<dyn Read> = Box::new(io::Cursor::new(self.header));
        for part in self.parts {
            let mut part = part.into_inner().map_err(io::IntoInnerError::into_error)?;
            part.rewind()?;
            all = Box::new(all.chain(part));
        }
        Ok(BufReader::new(all).lines())
    }
}

pub(crate) enum Operation {
    DeleteEdge(v1::EdgeRef),
    DeleteNode(String),
    UpsertNode(v1::Memory),
    /// The write's `confidence` is the whole evidence, which may exceed 1.
    AddEdge(v1::EdgeWrite),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Id {
    id: String,
}

impl Operation {
    pub fn kind(&self) -> Kind {
        match self {
            Self::DeleteEdge(_) => Kind::DeleteEdge,
            Self::DeleteNode(_) => Kind::DeleteNode,
            Self::UpsertNode(_) => Kind::UpsertNode,
            Self::AddEdge(_) => Kind::AddEdge,
        }
    }

    /// Checks a line as a node would. Without a space, an embedding may have any dimension.
    pub fn parse(line: &str, space: Option<Embeddings>) -> Result<Self, String> {
        let mut fields: Fields = read(line).map_err(|bad| bad.reason)?;
        let op = take(&mut fields, "op")?.ok_or("the line has no \"op\"")?;
        let evidence = match op {
            Kind::AddEdge => take::<f64>(&mut fields, "evidence")?,
            Kind::DeleteEdge | Kind::DeleteNode | Kind::UpsertNode => None,
        };
        let rest = json_of(&fields)?;
        match op {
            Kind::DeleteNode => {
                let Id { id } = record(&rest)?;
                MemoryId::check(&id).map_err(|error| error.to_string())?;
                Ok(Self::DeleteNode(id))
            }
            Kind::UpsertNode => {
                let line = MemoryLine::try_from(record::<MemoryRecord>(&rest)?);
                let line = line.map_err(|bad| bad.reason)?;
                let embeddings = space.unwrap_or(Embeddings {
                    dimension: line.embedding.len() as u32,
                    metric: engram_types::model::Metric::L2,
                });
                let memory = line.into_memory(None, embeddings);
                memory.map(Self::UpsertNode).map_err(|bad| bad.reason)
            }
            Kind::DeleteEdge => edge(&rest).map(|it| {
                let (from, to, relation) = (it.from, it.to, it.relation);
                Self::DeleteEdge(v1::EdgeRef { from, to, relation })
            }),
            Kind::AddEdge
                if evidence.is_some_and(|it| !(0.0..=EDGE_EVIDENCE_MAX).contains(&it)) =>
            {
                Err(format!("evidence must be from 0 to {EDGE_EVIDENCE_MAX}"))
            }
            Kind::AddEdge => edge(&rest).map(|mut write| {
                write.confidence = evidence.or(write.confidence);
                Self::AddEdge(write)
            }),
        }
    }
}

fn json_of(fields: &Fields) -> Result<String, String> {
    serde_json::to_string(fields).map_err(|error| error.to_string())
}

/// The text is not the line of the file, so a position in it is left out.
fn record<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| {
        let message = error.to_string();
        let parts = message.rsplit_once(" at line ");
        parts.map_or(&*message, |parts| parts.0).to_owned()
    })
}

fn take<T: DeserializeOwned>(fields: &mut Fields, key: &str) -> Result<Option<T>, String> {
    let value = fields.remove(key).map(|raw| record(raw.get()));
    value.transpose().map_err(|why| format!("{key}: {why}"))
}

fn edge(text: &str) -> Result<v1::EdgeWrite, String> {
    let parts = record::<EdgeRecord>(text)?.into_parts();
    let (line, properties) = parts.map_err(|bad| bad.reason)?;
    let edge = line.into_edge().map_err(|bad| bad.reason)?;
    Ok(v1::EdgeWrite {
        from: edge.from,
        to: edge.to,
        relation: edge.relation,
        weight: edge.weight,
        confidence: edge.confidence,
        properties: values_to_api(&properties),
        replace: true,
    })
}
