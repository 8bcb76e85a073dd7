//! A whole memory in a log entry, and the version that a write expects.

use engram_types::command::{Expected, Remember, RestoreMemory};
use engram_types::model::{Embedding, Hlc, PropertyValue, Sequence};

use super::{all, floats_from_bytes, floats_to_bytes, known, memory_id, required, unit};
use crate::convert::{DecodeError, values_from_api, values_to_api};
use crate::log as wire;

impl From<&Remember> for wire::Remember {
    fn from(remember: &Remember) -> Self {
        let property = |(key, value): (&String, &PropertyValue)| (key.clone(), value.into());
        Self {
            id: remember.id.as_str().to_owned(),
            content: remember.content.clone(),
            embedding: remember
                .embedding
                .as_ref()
                .map(|embedding| floats_to_bytes(embedding.components()))
                .unwrap_or_default(),
            embedding_model: remember.embedding_model.clone(),
            labels: remember.labels.iter().cloned().collect(),
            properties: remember.properties.iter().map(property).collect(),
            confidence: remember.confidence.bits(),
            edges: remember.edges.iter().map(Into::into).collect(),
            expected: expected_to_wire(remember.expected),
            values: values_to_api(&remember.values),
            expires_at_millis: remember.expires_at_millis,
        }
    }
}

impl TryFrom<wire::Remember> for Remember {
    type Error = DecodeError;

    fn try_from(message: wire::Remember) -> Result<Self, DecodeError> {
        let embedding = match message.embedding.as_ref() {
            [] => None,
            bytes => Some(Embedding::from_log(floats_from_bytes(bytes)?)?),
        };
        let properties = message.properties.into_iter();
        Ok(Self {
            id: memory_id("id", message.id)?,
            content: message.content,
            embedding,
            embedding_model: message.embedding_model,
            labels: message.labels.into_iter().collect(),
            properties: properties
                .map(|(key, value)| Ok((key, value.try_into()?)))
                .collect::<Result<_, DecodeError>>()?,
            confidence: unit("confidence", message.confidence)?,
            edges: all(message.edges)?,
            values: values_from_api(message.values)?,
            expires_at_millis: message.expires_at_millis,
            expected: expected_from_wire(message.expected)?,
        })
    }
}

impl From<&RestoreMemory> for wire::RestoreMemory {
    fn from(restore: &RestoreMemory) -> Self {
        Self {
            memory: Some((&restore.memory).into()),
            created: restore.created.0,
            updated: restore.updated.0,
        }
    }
}

impl TryFrom<wire::RestoreMemory> for RestoreMemory {
    type Error = DecodeError;

    fn try_from(restore: wire::RestoreMemory) -> Result<Self, DecodeError> {
        Ok(Self {
            memory: restored(required("memory", restore.memory)?.try_into()?)?,
            created: Hlc(restore.created),
            updated: Hlc(restore.updated),
        })
    }
}

/// A memory of a backup comes without edges, and where there is none.
fn restored(memory: Remember) -> Result<Remember, DecodeError> {
    if memory.edges.is_empty() && memory.expected == Expected::Absent {
        Ok(memory)
    } else {
        Err(DecodeError::NotUnderstood("a restored memory"))
    }
}

impl From<&PropertyValue> for wire::PropertyValue {
    fn from(value: &PropertyValue) -> Self {
        use wire::property_value::Value;
        let value = match value {
            PropertyValue::Text(text) => Value::Text(text.clone()),
            PropertyValue::Number(number) => Value::Number(*number),
            PropertyValue::Boolean(boolean) => Value::Boolean(*boolean),
            PropertyValue::List(items) => Value::List(wire::TextList {
                items: items.clone(),
            }),
        };
        Self { value: Some(value) }
    }
}

impl TryFrom<wire::PropertyValue> for PropertyValue {
    type Error = DecodeError;

    fn try_from(message: wire::PropertyValue) -> Result<Self, DecodeError> {
        use wire::property_value::Value;
        Ok(match known("a property value", message.value)? {
            Value::Text(text) => Self::Text(text),
            Value::Number(number) => Self::Number(number),
            Value::Boolean(boolean) => Self::Boolean(boolean),
            Value::List(list) => Self::List(list.items),
        })
    }
}

pub(super) fn expected_to_wire(expected: Expected) -> Option<wire::Expected> {
    use wire::expected::Expected as Kind;
    let kind = match expected {
        Expected::Anything => return None,
        Expected::Absent => Kind::Absent(wire::Nothing {}),
        Expected::Version(version) => Kind::Version(version.0),
    };
    Some(wire::Expected {
        expected: Some(kind),
    })
}

pub(super) fn expected_from_wire(message: Option<wire::Expected>) -> Result<Expected, DecodeError> {
    use wire::expected::Expected as Kind;
    let Some(message) = message else {
        return Ok(Expected::Anything);
    };
    Ok(match known("an expectation", message.expected)? {
        Kind::Absent(wire::Nothing {}) => Expected::Absent,
        Kind::Version(version) => Expected::Version(Sequence(version)),
    })
}
