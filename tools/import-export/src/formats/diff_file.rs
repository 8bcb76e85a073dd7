//! The file of a diff: a header line, then one operation on each line, applied in their order.
//!
//! Every operation states a result, not a step, so the file can be applied again.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Seek as _, Write as _};

use engram_client::types as v1;
use engram_encoding::json::without_place;
use engram_types::model::{Metric, Unit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use tempfile::SpooledTempFile;

use super::draft::Draft;
use super::jsonl::{BadLine, Embeddings, MemoryLine, WithTimes, check_embedding};
use super::record::{EdgeRecord, MemoryRecord, read};
use super::records;

/// Operations of one kind move to a temporary file beyond this size.
const SPOOL_BYTES: usize = 4 << 20;
/// Evidence of one `add_edge`. Each unit of it is one write.
const EDGE_EVIDENCE_MAX: f64 = 10_000_000.0;

type Fields = BTreeMap<String, Box<RawValue>>;

#[derive(Serialize)]
pub struct Header<'a> {
    pub base: &'a str,
    pub target: &'a str,
    pub base_cursor: &'a str,
    pub target_cursor: &'a str,
}

/// Whether the first record of a JSON file is the header of a diff.
pub fn is_header(record: &str) -> bool {
    read::<Fields>(record).is_ok_and(|fields| {
        let has = |key: &str| fields.contains_key(key);
        has("base") && has("target") && !has("id") && !has("from")
    })
}

/// In the order of a file: a deleted memory takes its associations along, so additions come last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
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
pub struct Writer {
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

pub struct Operation {
    pub kind: Kind,
    /// The `confidence` of an association is its whole evidence, which may exceed 1.
    pub record: Draft,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Id {
    id: String,
}

impl Operation {
    /// Checks a line as a node would. Without a space, an embedding may have any dimension.
    pub fn parse(line: &str, space: Option<Embeddings>) -> Result<Self, BadLine> {
        let mut fields: Fields = read(line)?;
        let kind = take(&mut fields, "op")?.ok_or_else(|| "the line has no \"op\"".to_owned())?;
        let evidence = match kind {
            Kind::AddEdge => take::<f64>(&mut fields, "evidence")?,
            Kind::DeleteEdge | Kind::DeleteNode | Kind::UpsertNode => None,
        };
        if evidence.is_some_and(|it| !(0.0..=EDGE_EVIDENCE_MAX).contains(&it)) {
            return Err(format!("evidence must be from 0 to {EDGE_EVIDENCE_MAX}").into());
        }
        let rest = serde_json::to_string(&fields).map_err(|error| error.to_string())?;
        let mut draft = Draft::default();
        match kind {
            Kind::DeleteNode => draft.id = record::<Id>(&rest)?.id,
            Kind::UpsertNode => record::<MemoryRecord>(&rest)?.fill(&mut draft, None)?,
            Kind::DeleteEdge | Kind::AddEdge => {
                record::<EdgeRecord>(&rest)?.fill(&mut draft, None)?
            }
        }
        draft.check(match kind {
            Kind::DeleteNode | Kind::UpsertNode => records::Kind::Memories,
            Kind::DeleteEdge | Kind::AddEdge => records::Kind::Edges,
        })?;
        let any = Embeddings {
            dimension: draft.embedding.len() as u32,
            metric: Metric::L2,
        };
        check_embedding(&draft.embedding, space.unwrap_or(any))?;
        draft.confidence = evidence.or(draft.confidence);
        Ok(Self {
            kind,
            record: draft,
        })
    }
}

/// The text is not the line of the file, so a position in it is left out.
fn record<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_json::from_str(text).map_err(|error| without_place(&error))
}

fn take<T: DeserializeOwned>(fields: &mut Fields, key: &str) -> Result<Option<T>, String> {
    let value = fields.remove(key).map(|raw| record(raw.get()));
    value.transpose().map_err(|why| format!("{key}: {why}"))
}
