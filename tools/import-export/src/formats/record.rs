//! Reads records of JSON, with their timestamps and the ways in which pandas and Python write a missing value.

use std::collections::BTreeMap;
use std::io;

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::decode::Reader;
use super::draft::Draft;
use super::jsonl::{BadLine, bad, parse};
use super::lines::{Lines, string_length};
use super::records::{Kind, ReadRecords, Record, Times};
use super::source::Source;

/// Latest timestamp that can be stored, in milliseconds since the Unix epoch.
const MILLIS_MAX: u64 = (1 << 48) - 1;

/// Unparsed, because parsing rounds an integer beyond 64 bits without a trace.
type RawProperties = Option<BTreeMap<String, Box<RawValue>>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a memory")]
pub(crate) struct MemoryRecord {
    id: String,
    content: Option<String>,
    pub embedding: Option<Vec<f32>>,
    embedding_model: Option<String>,
    labels: Option<Vec<String>>,
    properties: RawProperties,
    confidence: Option<f64>,
    expires_at_millis: Option<Millis>,
    created_millis: Option<Millis>,
    updated_millis: Option<Millis>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an association")]
pub(super) struct EdgeRecord {
    from: String,
    to: String,
    relation: Option<String>,
    weight: Option<f64>,
    properties: RawProperties,
    confidence: Option<f64>,
    updated_millis: Option<Millis>,
}

struct Millis(u64);

impl<'de> Deserialize<'de> for Millis {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let whole = millis(f64::deserialize(deserializer)?);
        whole.map(Self).map_err(D::Error::custom)
    }
}

/// Read as a float, since pandas turns an integer column with gaps into floats.
pub(super) fn millis(millis: f64) -> Result<u64, String> {
    match millis.fract() == 0.0 && (0.0..=MILLIS_MAX as f64).contains(&millis) {
        true => Ok(millis as u64),
        false => Err(format!(
            "timestamp {millis} is not a whole number of milliseconds from 0 to {MILLIS_MAX}"
        )),
    }
}

impl MemoryRecord {
    pub fn fill(self, draft: &mut Draft, label: Option<&str>) -> Result<(), BadLine> {
        draft.id = self.id;
        draft.text = self.content.unwrap_or_default();
        draft.embedding = self.embedding.unwrap_or_default();
        draft.embedding_model = self.embedding_model.unwrap_or_default();
        draft.labels = self.labels.unwrap_or_default();
        draft.labels.extend(label.map(str::to_owned));
        draft.confidence = self.confidence;
        draft.expires_at_millis = self.expires_at_millis.map(|it| it.0);
        draft.times = Times {
            created: self.created_millis.map(|it| it.0),
            updated: self.updated_millis.map(|it| it.0),
        };
        fill_properties(draft, self.properties)
    }
}

impl EdgeRecord {
    /// `relation` is that of a record that names none.
    pub fn fill(self, draft: &mut Draft, relation: Option<&str>) -> Result<(), BadLine> {
        let relation = self.relation.or_else(|| relation.map(str::to_owned));
        draft.text = relation.ok_or_else(|| "missing field `relation`".to_owned())?;
        (draft.id, draft.to) = (self.from, self.to);
        (draft.weight, draft.confidence) = (self.weight, self.confidence);
        draft.times.updated = self.updated_millis.map(|it| it.0);
        fill_properties(draft, self.properties)
    }
}

fn fill_properties(draft: &mut Draft, unparsed: RawProperties) -> Result<(), BadLine> {
    for (key, raw) in unparsed.unwrap_or_default() {
        check_exact(&key, raw.get())?;
        let value = serde_json::from_str(raw.get())
            .map_err(|error| bad("INVALID_PROPERTY", format!("property {key:?}: {error}")))?;
        draft.push_json(&key, value)?;
    }
    Ok(())
}

/// One pass over a file of JSON.
pub(super) struct JsonRecords {
    lines: Lines<Reader<'static>>,
    kind: Kind,
    tag: Option<String>,
    draft: Draft,
}

impl JsonRecords {
    pub fn new(source: &Source) -> io::Result<Self> {
        Ok(Self {
            lines: source.lines()?,
            kind: source.kind,
            tag: source.tag.clone(),
            draft: Draft::default(),
        })
    }
}

impl ReadRecords for JsonRecords {
    fn next_record(&mut self) -> io::Result<Option<Record<'_>>> {
        let Some(line) = self.lines.next_line()? else {
            return Ok(None);
        };
        let (draft, tag) = (&mut self.draft, self.tag.as_deref());
        draft.clear();
        let filled = match (line.text, self.kind) {
            (Err(error), _) => Err(error.to_string().into()),
            (Ok(text), Kind::Memories) => {
                read(text).and_then(|it: MemoryRecord| it.fill(draft, tag))
            }
            (Ok(text), Kind::Edges) => read(text).and_then(|it: EdgeRecord| it.fill(draft, tag)),
        };
        let text = line.text.unwrap_or_default();
        let mut record = draft.record((self.kind, line.number), filled, text);
        // The line lacks the tag, which a report must keep.
        if tag.is_none() {
            record.text = text.into();
        }
        Ok(Some(record))
    }
}

/// Rejects JSON that holds an integer beyond 64 bits which a float would round.
pub fn check_exact(key: &str, json: &str) -> Result<(), BadLine> {
    let mut rest = json;
    while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
        rest = &rest[start..];
        let is_number = |c: char| c.is_ascii_digit() || "+-.eE".contains(c);
        let length = match rest.starts_with('"') {
            true => string_length(rest.as_bytes()),
            false => rest.find(|c| !is_number(c)),
        };
        let token;
        (token, rest) = rest.split_at(length.unwrap_or(rest.len()));
        if is_rounded(token) {
            let reason = format!(
                "property {key:?}: the integer {token:.40} does not fit in 64 bits; write it as a string"
            );
            return Err(bad("INEXACT_INTEGER", reason));
        }
    }
    Ok(())
}

fn is_rounded(token: &str) -> bool {
    let is_integer = token
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'-');
    let fits = token.parse::<i64>().is_ok() || token.parse::<u64>().is_ok();
    let is_float = |float: f64| format!("{float:.0}") == token;
    is_integer && !fits && !token.parse().is_ok_and(is_float)
}

/// Parses a record that may hold the `NaN` that Python's `json` module writes for a missing value.
pub fn read<T: DeserializeOwned>(text: &str) -> Result<T, BadLine> {
    parse(text).or_else(|error| match without_nan(text)? {
        Some(replaced) => parse(&replaced),
        None => Err(error),
    })
}

/// The text with `null` for each `NaN`; `None` if it has none. As a weight, a confidence or a
/// component, `NaN` may be a failed computation, and a default in its place would be a wrong value.
fn without_nan(text: &str) -> Result<Option<String>, BadLine> {
    let bytes = text.as_bytes();
    let (mut replaced, mut copied) = (String::new(), 0);
    let (mut at, mut depth, mut field) = (0, 0, "the record");
    while let Some(byte) = bytes.get(at) {
        let rest = &bytes[at..];
        let not_finite = |what| {
            bad(
                "NOT_FINITE",
                format!("{field:.64} has {what}, which is not a finite number"),
            )
        };
        match byte {
            b'"' => {
                let Some(length) = string_length(rest) else {
                    break;
                };
                if depth == 1 && rest[length..].trim_ascii_start().starts_with(b":") {
                    field = &text[at..at + length];
                }
                at += length - 1;
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'I' if depth > 0 && rest.starts_with(b"Infinity") => {
                return Err(not_finite("Infinity"));
            }
            b'N' if depth > 0 && rest.starts_with(b"NaN") => {
                if matches!(
                    (field, depth),
                    ("\"weight\"" | "\"confidence\"", _) | ("\"embedding\"", 2)
                ) {
                    return Err(not_finite("NaN"));
                }
                replaced.push_str(&text[copied..at]);
                replaced.push_str("null");
                copied = at + "NaN".len();
            }
            _ => {}
        }
        at += 1;
    }
    Ok((copied > 0).then(|| replaced + &text[copied..]))
}
