//! One memory or one association per line: the JSON that import reads and export writes.
//!
//! `{"id","content","embedding","embedding_model","labels","properties","confidence",
//! "expires_at_millis"}` and `{"from","to","relation","weight","confidence"}`. An unknown field is an error, since it is most
//! often a misspelt one.

use std::collections::BTreeMap;

use engram_client::types as v1;
use engram_encoding::json::without_place;
use engram_types::model::{EmbeddingError, MemoryError, Metric, Unit};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A memory as a line of JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct MemoryLine {
    pub id: String,
    pub content: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub embedding: Vec<f32>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub embedding_model: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confidence: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at_millis: Option<i64>,
}

/// An association without properties as a line of JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct EdgeLine {
    pub from: String,
    pub to: String,
    pub relation: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confidence: Option<f64>,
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

/// What the embeddings of a space must be like.
#[derive(Clone, Copy, Debug)]
pub struct Embeddings {
    pub dimension: u32,
    pub metric: Metric,
}

impl Embeddings {
    pub fn new(dimension: u32, metric: v1::Metric) -> Self {
        let metric = match metric {
            v1::Metric::Unspecified | v1::Metric::Cosine => Metric::Cosine,
            v1::Metric::Dot => Metric::Dot,
            v1::Metric::L2 => Metric::L2,
        };
        Self { dimension, metric }
    }
}

/// Why a line is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct BadLine {
    /// The code that the server would answer with.
    pub code: &'static str,
    pub reason: String,
}

pub fn bad(code: &'static str, reason: impl std::fmt::Display) -> BadLine {
    BadLine {
        code,
        reason: reason.to_string(),
    }
}

impl From<String> for BadLine {
    fn from(reason: String) -> Self {
        let code = "MALFORMED_LINE";
        Self { code, reason }
    }
}

impl From<MemoryError> for BadLine {
    fn from(error: MemoryError) -> Self {
        bad(code_of(&error), error)
    }
}

/// Reads a line as `T`; the reason of a failure names the column.
///
/// # Errors
/// When it is not the JSON of a `T`.
pub fn parse<'a, T: Deserialize<'a>>(line: &'a str) -> Result<T, BadLine> {
    serde_json::from_str(line).map_err(|error| {
        // Its line number counts within the record; the caller names the line of the file.
        let reason = without_place(&error);
        let place = match (error.line(), error.column()) {
            (0, _) => String::new(),
            (1, column) => format!("column {column}: "),
            (line, column) => format!("line {line} of the record, column {column}: "),
        };
        let expected = match line.starts_with('{') {
            true => "",
            false => "expected a JSON object: ",
        };
        bad("MALFORMED_LINE", format!("{expected}{place}{reason}"))
    })
}

impl MemoryLine {
    /// The line that imports as this memory.
    #[must_use]
    pub fn of(memory: v1::Memory) -> Self {
        Self {
            properties: memory.json_properties().into_iter().collect(),
            id: memory.id,
            content: memory.content,
            embedding: memory.embedding,
            embedding_model: memory.embedding_model,
            labels: memory.labels,
            confidence: memory.confidence,
            expires_at_millis: memory.expires_at_millis,
        }
    }
}

pub(crate) fn check_embedding(components: &[f32], embeddings: Embeddings) -> Result<(), BadLine> {
    // A memory without an embedding is found by its id and its associations only.
    if components.is_empty() {
        return Ok(());
    }
    let Embeddings { dimension, metric } = embeddings;
    engram_types::model::Embedding::new(components.to_vec(), dimension, metric)
        .map(drop)
        .map_err(|error| bad(code_of(&MemoryError::from(error.clone())), error))
}

/// The code that the server has for it.
fn code_of(error: &MemoryError) -> &'static str {
    match error {
        MemoryError::TooLarge { .. } => "TOO_LARGE",
        MemoryError::EmptyLabel => "EMPTY_LABEL",
        MemoryError::PropertyNotFinite { .. } => "NOT_FINITE",
        MemoryError::Embedding(EmbeddingError::WrongDimension { .. }) => "WRONG_DIMENSION",
        MemoryError::Embedding(EmbeddingError::NotFinite { .. }) => "NOT_FINITE",
        MemoryError::Embedding(EmbeddingError::ZeroVector) => "ZERO_VECTOR",
        MemoryError::Embedding(EmbeddingError::WrongModel { .. }) => "WRONG_MODEL",
    }
}

impl EdgeLine {
    /// The lines that import as this association. A line carries a confidence of at most 1, so
    /// evidence beyond it goes into further lines of the same weight.
    #[must_use]
    pub fn of(edge: &v1::Edge) -> Vec<Self> {
        let mut lines = Vec::new();
        let (weight, mut evidence) = edge.stored();
        // The shortest decimal with the same bits, so that the copy is exact.
        let decimal =
            |stored: f64| Unit::from_f64(stored.clamp(0.0, 1.0)).map_or(stored, Unit::to_decimal);
        loop {
            lines.push(Self {
                from: edge.from.clone(),
                to: edge.to.clone(),
                relation: edge.relation.clone(),
                weight: Some(decimal(weight)),
                confidence: Some(decimal(evidence)),
            });
            evidence -= 1.0;
            if evidence <= 0.0 || evidence.is_nan() {
                return lines;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use engram_proto::convert::values_to_api;
    use engram_types::rows::PackedRow;
    use proptest::prelude::*;

    use super::*;
    use crate::formats::draft::Draft;
    use crate::formats::record::{EdgeRecord, MemoryRecord, read};
    use crate::formats::records::{Kind, own_values};

    const TWO: Embeddings = Embeddings {
        dimension: 2,
        metric: Metric::Cosine,
    };

    fn memory(line: &str) -> Result<v1::Memory, BadLine> {
        let mut draft = Draft::default();
        read::<MemoryRecord>(line)?.fill(&mut draft, None)?;
        let PackedRow::Memory(row) = draft.record((Kind::Memories, 1), Ok(()), line).row? else {
            panic!("it is a memory");
        };
        check_embedding(&row.embedding, TWO)?;
        Ok(v1::Memory {
            id: row.id.into(),
            content: row.content.into(),
            embedding: row.embedding,
            labels: row.labels.into_iter().map(String::from).collect(),
            properties: values_to_api(&own_values(row.properties)),
            confidence: row.confidence,
            ..Default::default()
        })
    }

    #[test]
    fn a_full_line_is_read() {
        let memory = memory(
            r#"{"id":"a","content":"c","embedding":[1,0.5],"labels":["x"],
                "properties":{"t":"s","n":2,"b":true,"l":["p","q"]},"confidence":0.5}"#,
        )
        .expect("valid");
        assert_eq!(memory.embedding, [1.0, 0.5]);
        assert_eq!(memory.properties.len(), 4);
        assert_eq!(memory.confidence, Some(0.5));
    }

    #[test]
    fn malformed_lines_name_what_is_wrong() {
        let code = |line| memory(line).err().map(|bad| bad.code);
        for line in [
            "",
            "{",
            "[]",
            "nonsense",
            r#"{"content":"no id"}"#,
            r#"{"id":"a","labls":[]}"#,
        ] {
            assert_eq!(code(line), Some("MALFORMED_LINE"), "{line}");
        }
        assert_eq!(code(r#"{"id":""}"#), Some("INVALID_MEMORY_ID"));
        assert_eq!(
            code(r#"{"id":"a","embedding":[1]}"#),
            Some("WRONG_DIMENSION")
        );
        assert_eq!(code(r#"{"id":"a","embedding":[0,0]}"#), Some("ZERO_VECTOR"));
        assert!(code(r#"{"id":"a","embedding":[1e39,0]}"#).is_some());
        assert_eq!(code(r#"{"id":"a","confidence":1.5}"#), Some("OUT_OF_RANGE"));
        assert_eq!(code(r#"{"id":"a","properties":{"p":[1,{}]}}"#), None);
        let deep = format!("{}{}", "[".repeat(17), "]".repeat(17));
        let deep = format!(r#"{{"id":"a","properties":{{"p":{deep}}}}}"#);
        assert_eq!(memory(&deep).unwrap_err().code, "INVALID_PROPERTY");
        assert_eq!(code(r#"{"id":"a","labels":[""]}"#), Some("EMPTY_LABEL"));
        let error = memory("{\"id\": 3}").expect_err("a number is no id");
        assert!(error.reason.contains("column"), "{error}");
    }

    #[test]
    fn malformed_edges_name_what_is_wrong() {
        let code = |line| {
            let mut draft = Draft::default();
            let filled = read(line).and_then(|it: EdgeRecord| it.fill(&mut draft, None));
            filled.and(draft.check(Kind::Edges)).err().map(|it| it.code)
        };
        assert_eq!(code(r#"{"from":"a","to":"b","relation":"r"}"#), None);
        assert_eq!(code(r#"{"from":"a","to":"b"}"#), Some("MALFORMED_LINE"));
        assert_eq!(
            code(r#"{"from":"","to":"b","relation":"r"}"#),
            Some("INVALID_MEMORY_ID")
        );
        assert_eq!(
            code(r#"{"from":"a","to":"b","relation":""}"#),
            Some("INVALID_RELATION")
        );
        let heavy = r#"{"from":"a","to":"b","relation":"r","weight":-0.1}"#;
        assert_eq!(code(heavy), Some("OUT_OF_RANGE"));
    }

    #[test]
    fn evidence_beyond_one_is_kept_in_further_lines() {
        let edge = v1::Edge {
            weight: 0.25,
            evidence: 2.5,
            ..Default::default()
        };
        let confidences: Vec<Option<f64>> = EdgeLine::of(&edge)
            .into_iter()
            .map(|line| line.confidence)
            .collect();
        assert_eq!(confidences, [Some(1.0), Some(1.0), Some(0.5)]);
        let none = v1::Edge {
            evidence: 0.0,
            ..Default::default()
        };
        assert_eq!(EdgeLine::of(&none).len(), 1);
    }

    fn any_memory() -> impl Strategy<Value = v1::Memory> {
        let text = "[a-z\"\\\\\u{e9}\n ]{1,12}";
        let property = prop_oneof![
            text.prop_map(Value::from),
            any::<i32>().prop_map(|n| Value::from(f64::from(n) / 8.0)),
            any::<bool>().prop_map(Value::from),
            prop::collection::vec(text, 0..3).prop_map(Value::from),
        ];
        let properties = prop::collection::hash_map(text, property, 0..4);
        let labels = prop::collection::vec(text, 0..3);
        (
            text,
            text,
            labels,
            properties,
            prop::option::of(0.0..=1.0),
            0.1f32..9.0,
        )
            .prop_map(
                |(id, content, labels, properties, confidence, x)| v1::Memory {
                    id,
                    content,
                    embedding: vec![x, -x],
                    labels,
                    properties: properties
                        .into_iter()
                        .map(|(key, value)| (key, value.into()))
                        .collect(),
                    confidence,
                    ..Default::default()
                },
            )
    }

    proptest! {
        #[test]
        fn what_is_exported_is_imported_again(memory in any_memory()) {
            let line = serde_json::to_string(&MemoryLine::of(memory.clone())).expect("JSON");
            prop_assert!(!line.contains('\n'));
            prop_assert_eq!(self::memory(&line), Ok(memory));
        }
    }
}
