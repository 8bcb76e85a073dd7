//! The records of a source as JSON text or packed, whatever the format of its file.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io;

use engram_client::types as v1;
use engram_types::model::Values;
use engram_types::rows::{BadRow, PackedProperties, PackedRow, PackedValue};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};

use super::decode::Reader;
use super::lines::Lines;
use super::record::read;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Memories,
    Edges,
}

pub(crate) struct Record<'a> {
    /// The line on which it starts.
    pub number: u64,
    /// JSON, or with a problem whatever identifies the record in the report.
    pub text: Cow<'a, str>,
    pub problem: Option<String>,
    /// Takes the place of `text`, if the reader was allowed to pack. All but its embedding is checked.
    pub packed: Option<PackedRow<'a>>,
}

fn own<T>(unpacked: Result<T, BadRow>) -> T {
    unpacked.unwrap_or_else(|_| unreachable!("the importer packs only checked records"))
}

/// Unpacks a row that this process has packed.
pub(crate) fn own_row(mut bytes: &[u8]) -> PackedRow<'_> {
    own(PackedRow::take(&mut bytes).unwrap_or(Err(BadRow)))
}

/// The properties of such a row.
pub(crate) fn own_values(properties: PackedProperties<'_>) -> Values {
    own(properties.to_values())
}

/// As [`own_values`], in JSON.
pub(crate) fn json_properties(
    properties: PackedProperties<'_>,
) -> impl Iterator<Item = (String, serde_json::Value)> {
    properties.entries().map(|entry| match own(entry) {
        (key, PackedValue::Text(text)) => (key.to_owned(), text.into()),
        (key, PackedValue::Other(value)) => (key.to_owned(), v1::Value::from(&value).to_json()),
    })
}

impl Record<'_> {
    /// `None` if the import will reject it.
    pub fn parsed<T: serde::de::DeserializeOwned>(&self) -> Option<T> {
        read(&self.text).ok().filter(|_| self.problem.is_none())
    }
}

/// One pass over records that are made from something else.
pub(crate) trait ReadRecords {
    fn next_record(&mut self, may_pack: bool) -> io::Result<Option<Record<'_>>>;
}

/// The records of a file that does not hold them as they are.
#[derive(Clone)]
pub(crate) struct Conversion {
    /// Of its first embedding; 0 if it has none, and `None` if it has a column for them but no rows.
    pub dimension: Option<u32>,
    pub open: std::sync::Arc<dyn Fn() -> io::Result<Box<dyn ReadRecords>> + Send + Sync>,
}

/// A label for all memories, or a relation for the associations that name none.
pub(crate) type Tag = (Kind, String);

pub(crate) enum Records<'a> {
    Json(Lines<Reader<'a>>, Option<Tag>),
    Converted(Box<dyn ReadRecords>),
}

impl Records<'_> {
    pub fn next_record(&mut self) -> io::Result<Option<Record<'_>>> {
        self.next_record_with(false)
    }

    pub fn next_record_with(&mut self, may_pack: bool) -> io::Result<Option<Record<'_>>> {
        let (lines, tag) = match self {
            Self::Converted(records) => return records.next_record(may_pack),
            Self::Json(lines, tag) => (lines, tag),
        };
        Ok(lines.next_line()?.map(|line| {
            let text = line.text.unwrap_or_default();
            let tagged = tag.as_ref().and_then(|tag| tagged(text, tag));
            Record {
                number: line.number,
                text: tagged.map_or(Cow::Borrowed(text), Cow::Owned),
                problem: line.text.err().map(|error| error.to_string()),
                packed: None,
            }
        }))
    }
}

/// `None` if the record stays as it is; a malformed one is rejected later.
fn tagged(text: &str, (kind, name): &Tag) -> Option<String> {
    let mut fields: BTreeMap<String, Option<Box<RawValue>>> = read(text).ok()?;
    let (key, value) = match kind {
        Kind::Memories => {
            let old = fields.remove("labels").flatten();
            let old = old.map_or(Ok(Vec::new()), |it| serde_json::from_str(it.get()));
            (
                "labels",
                to_raw_value(&[old.ok()?, vec![name.clone()]].concat()),
            )
        }
        Kind::Edges if fields.get("relation").is_some_and(Option::is_some) => return None,
        Kind::Edges => ("relation", to_raw_value(name)),
    };
    fields.insert(key.to_owned(), Some(value.ok()?));
    serde_json::to_string(&fields).ok()
}
