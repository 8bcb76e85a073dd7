//! Records as they appear in files: the fields of [`MemoryLine`] and [`EdgeLine`], their
//! timestamps, and the ways in which pandas and Python write a missing value.

use std::collections::BTreeMap;

use engram_types::edges::check_properties;
use engram_types::model::Values;
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::jsonl::{BadLine, EdgeLine, MemoryLine, bad, checked_values, code_of, parse};
use super::lines::string_length;

/// Latest timestamp that can be stored, in milliseconds since the Unix epoch.
const MILLIS_MAX: u64 = (1 << 48) - 1;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a memory")]
pub(crate) struct MemoryRecord {
    pub id: String,
    #[serde(default, deserialize_with = "or_default")]
    content: String,
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub embedding: Vec<f32>,
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "String::is_empty"
    )]
    embedding_model: String,
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    labels: Vec<String>,
    /// Unparsed, because parsing rounds an integer beyond 64 bits without a trace.
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    properties: BTreeMap<String, Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    confidence: Option<f64>,
    #[serde(
        default,
        deserialize_with = "millis",
        skip_serializing_if = "Option::is_none"
    )]
    expires_at_millis: Option<u64>,
    #[serde(
        default,
        deserialize_with = "millis",
        skip_serializing_if = "Option::is_none"
    )]
    created_millis: Option<u64>,
    #[serde(
        default,
        deserialize_with = "millis",
        skip_serializing_if = "Option::is_none"
    )]
    updated_millis: Option<u64>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an association")]
pub(crate) struct EdgeRecord {
    pub from: String,
    pub to: String,
    relation: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    weight: Option<f64>,
    #[serde(
        default,
        deserialize_with = "or_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    properties: BTreeMap<String, Box<RawValue>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    confidence: Option<f64>,
    #[serde(
        default,
        deserialize_with = "millis",
        skip_serializing_if = "Option::is_none"
    )]
    updated_millis: Option<u64>,
}

/// The timestamps of a record, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    pub created: Option<u64>,
    pub updated: Option<u64>,
}

impl Times {
    pub const NONE: Self = Self {
        created: None,
        updated: None,
    };
}

/// A line with the timestamps that `--keep-times` reads.
#[derive(Serialize)]
pub(crate) struct WithTimes<'a, T> {
    #[serde(flatten)]
    pub line: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_millis: Option<i64>,
    pub updated_millis: i64,
}

fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Read as a float, since pandas turns an integer column with gaps into floats.
fn millis<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    match Option::<f64>::deserialize(deserializer)? {
        None => Ok(None),
        Some(millis) if millis.fract() == 0.0 && (0.0..=MILLIS_MAX as f64).contains(&millis) => {
            Ok(Some(millis as u64))
        }
        Some(millis) => Err(D::Error::custom(format!(
            "timestamp {millis} is not a whole number of milliseconds from 0 to {MILLIS_MAX}"
        ))),
    }
}

impl MemoryRecord {
    pub(crate) fn times(&self) -> Times {
        Times {
            created: self.created_millis,
            updated: self.updated_millis,
        }
    }
}

impl EdgeRecord {
    pub(crate) fn times(&self) -> Times {
        Times {
            created: None,
            updated: self.updated_millis,
        }
    }
}

impl TryFrom<MemoryRecord> for MemoryLine {
    type Error = BadLine;

    fn try_from(record: MemoryRecord) -> Result<Self, BadLine> {
        let properties = parse_properties(record.properties, record.updated_millis.is_some())?;
        Ok(Self {
            id: record.id,
            content: record.content,
            embedding: record.embedding,
            embedding_model: record.embedding_model,
            labels: record.labels,
            properties,
            confidence: record.confidence,
            expires_at_millis: record.expires_at_millis.map(|millis| millis as i64),
        })
    }
}

impl EdgeRecord {
    /// The association and its properties, which are checked as the server would.
    pub(crate) fn into_parts(self) -> Result<(EdgeLine, Values), BadLine> {
        let given = parse_properties(self.properties, self.updated_millis.is_some())?;
        let properties = edge_values(given)?;
        let line = EdgeLine {
            from: self.from,
            to: self.to,
            relation: self.relation,
            weight: self.weight,
            confidence: self.confidence,
        };
        Ok((line, properties))
    }
}

/// The properties of an association, checked as the server would.
fn edge_values(given: BTreeMap<String, serde_json::Value>) -> Result<Values, BadLine> {
    let properties = checked_values(given)?;
    check_properties(&properties).map_err(|error| bad(code_of(&error), error))?;
    Ok(properties)
}

impl TryFrom<EdgeRecord> for EdgeLine {
    type Error = BadLine;

    fn try_from(record: EdgeRecord) -> Result<Self, BadLine> {
        match record.into_parts()? {
            (line, properties) if properties.is_empty() => Ok(line),
            _ => Err(bad("MALFORMED_LINE", "an EdgeLine cannot hold properties")),
        }
    }
}

/// pandas writes null for a column that a row does not have. In a record of an export, which has a
/// timestamp, null is a value that was stored.
fn parse_properties(
    unparsed: BTreeMap<String, Box<RawValue>>,
    is_exported: bool,
) -> Result<BTreeMap<String, serde_json::Value>, BadLine> {
    let mut properties = BTreeMap::new();
    for (key, raw) in unparsed {
        if raw.get() == "null" && !is_exported {
            continue;
        }
        check_exact(&key, raw.get())?;
        let value = serde_json::from_str(raw.get())
            .map_err(|error| bad("INVALID_PROPERTY", format!("property {key:?}: {error}")))?;
        properties.insert(key, value);
    }
    Ok(properties)
}

/// Rejects JSON that holds an integer beyond 64 bits which a float would round.
pub(crate) fn check_exact(key: &str, json: &str) -> Result<(), BadLine> {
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
pub(crate) fn read<T: DeserializeOwned>(text: &str) -> Result<T, BadLine> {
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
