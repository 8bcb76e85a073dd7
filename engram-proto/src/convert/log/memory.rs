//! A whole memory in a log entry, and the version that a write expects.

use engram_types::command::{Expected, Remember, RestoreMemory};
use engram_types::model::{Hlc, PropertyValue, Sequence};

use super::field::{Field, conversions, fields, message, oneof};
use super::{known, required};
use crate::convert::DecodeError;
use crate::log::{self as wire, property_value::Value};

conversions! {
    Remember as wire::Remember,
    RestoreMemory as wire::RestoreMemory,
    PropertyValue as wire::PropertyValue
}

message! { Remember as Remember {
    embedding, id, content, embedding_model, labels, properties, confidence, edges, values,
    expires_at_millis, expected
} }

oneof! { PropertyValue as Value {
    Text(text),
    Number(number),
    Boolean(boolean),
} and {
    List(items) in TextList,
} }

fields! {
    PropertyValue as wire::PropertyValue:
        |it| wire::PropertyValue { value: Some(Field::encode(it)) },
        |what, it| Field::decode(what, known("a property value", it.value)?);
    Expected as Option<wire::Expected>: |it| expected_to_wire(*it), |_, it| expected_from_wire(it);
}

impl Field<wire::RestoreMemory> for RestoreMemory {
    fn encode(restore: &Self) -> wire::RestoreMemory {
        wire::RestoreMemory {
            memory: Some((&restore.memory).into()),
            created: restore.created.0,
            updated: restore.updated.0,
        }
    }

    fn decode(_: &'static str, restore: wire::RestoreMemory) -> Result<Self, DecodeError> {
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

fn expected_to_wire(expected: Expected) -> Option<wire::Expected> {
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

fn expected_from_wire(message: Option<wire::Expected>) -> Result<Expected, DecodeError> {
    use wire::expected::Expected as Kind;
    let Some(message) = message else {
        return Ok(Expected::Anything);
    };
    Ok(match known("an expectation", message.expected)? {
        Kind::Absent(wire::Nothing {}) => Expected::Absent,
        Kind::Version(version) => Expected::Version(Sequence(version)),
    })
}
