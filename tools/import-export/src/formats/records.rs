//! The records of a source as typed rows, whatever the format of its file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;

use engram_client::types as v1;
use engram_types::model::Values;
use engram_types::rows::{BadRow, PackedProperties, PackedRow};
use serde::Serialize;
use serde_json::Value;

use super::header::Role;
use super::jsonl::BadLine;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Memories,
    Edges,
}

/// The timestamps of a record, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    pub created: Option<u64>,
    pub updated: Option<u64>,
}

pub struct Record<'a> {
    /// The line on which it starts.
    pub number: u64,
    /// What stands for it in a report. Empty if that is the [JSON](json_of) of its row.
    pub text: Cow<'a, str>,
    /// Checked as a node would, except for its embedding.
    pub row: Result<PackedRow<'a>, BadLine>,
    pub times: Times,
}

/// One pass over the records of a source.
pub trait ReadRecords {
    fn next_record(&mut self) -> io::Result<Option<Record<'_>>>;
}

pub type Records = Box<dyn ReadRecords>;

/// The records of a file that does not hold them as JSON.
#[derive(Clone)]
pub struct Conversion {
    /// Of its first embedding; 0 if it has none, and `None` if it has a column for them but no rows.
    pub dimension: Option<u32>,
    pub open: std::sync::Arc<dyn Fn() -> io::Result<Records> + Send + Sync>,
}

fn own<T>(unpacked: Result<T, BadRow>) -> T {
    unpacked.unwrap_or_else(|_| unreachable!("the importer packs only checked values"))
}

/// Unpacks a row that this process has packed.
pub(crate) fn own_row(mut bytes: &[u8]) -> PackedRow<'_> {
    own(PackedRow::take(&mut bytes).unwrap_or(Err(BadRow)))
}

/// The properties of such a row.
pub(crate) fn own_values(properties: PackedProperties<'_>) -> Values {
    let entries = properties.entries().map(own);
    Values::from_iter(entries.map(|(key, value)| (key.to_owned(), value.into_value())))
}

#[derive(Default, Serialize)]
struct Json<'a> {
    #[serde(flatten)]
    fields: BTreeMap<&'static str, Value>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    labels: &'a [&'a str],
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    embedding: &'a [f32],
}

/// The line of JSON that imports as this row.
pub fn json_of(row: &PackedRow<'_>, times: Times) -> String {
    let mut json = Json::default();
    let mut set = |role: Role, value: Value| {
        if !value.is_null() && value != "" {
            json.fields.insert(role.key(), value);
        }
    };
    let (confidence, properties) = match row {
        PackedRow::Memory(memory) => {
            set(Role::Id, memory.id.into());
            set(Role::Content, memory.content.into());
            set(Role::EmbeddingModel, memory.embedding_model.into());
            set(Role::Expires, memory.expires_at_millis.into());
            (json.labels, json.embedding) = (&memory.labels, &memory.embedding);
            (memory.confidence, memory.properties)
        }
        PackedRow::Edge(edge) => {
            set(Role::From, edge.from.into());
            set(Role::To, edge.to.into());
            set(Role::Relation, edge.relation.into());
            set(Role::Weight, edge.weight.into());
            (edge.confidence, edge.properties)
        }
    };
    set(Role::Confidence, confidence.into());
    set(Role::Created, times.created.into());
    set(Role::Updated, times.updated.into());
    for (key, value) in own_values(properties) {
        let value = v1::Value::from(&value).to_json();
        json.properties.insert(key, value);
    }
    serde_json::to_string(&json).unwrap_or_default()
}
