//! Property values between messages, core types and JSON.

use engram_types::model::{Value, Values};
use engram_types::value::{Number, ValueRef};

use super::DecodeError;
use crate::v1::{self as api, value::Kind};

impl From<ValueRef<'_>> for api::Value {
    fn from(value: ValueRef<'_>) -> Self {
        let kind = match value {
            ValueRef::Null => Some(Kind::Null(true)),
            ValueRef::Boolean(boolean) => Some(Kind::Boolean(boolean)),
            // Every reader refuses a value without a kind.
            ValueRef::Number(Number::Integer(integer)) => (i64::try_from(integer)
                .map(Kind::Integer))
            .or_else(|_| u64::try_from(integer).map(Kind::Unsigned))
            .ok(),
            ValueRef::Number(Number::Float(float)) => Some(Kind::Float(float)),
            ValueRef::Text(text) => Some(Kind::Text(text.to_owned())),
            ValueRef::List(_) => Some(Kind::List(api::ValueList {
                items: value.members().map(Self::from).collect(),
            })),
            ValueRef::Object(fields) => Some(Kind::Object(api::ValueObject {
                fields: values_to_api(fields),
            })),
        };
        Self { kind }
    }
}

impl From<&Value> for api::Value {
    fn from(value: &Value) -> Self {
        value.view().into()
    }
}

impl TryFrom<api::Value> for Value {
    type Error = DecodeError;

    /// Recursion is bounded by the decoder of the message.
    fn try_from(message: api::Value) -> Result<Self, DecodeError> {
        let kind = message.kind;
        Ok(
            match kind.ok_or(DecodeError::Missing("a property's value"))? {
                Kind::Null(_) => Self::Null,
                Kind::Boolean(boolean) => Self::Boolean(boolean),
                Kind::Integer(integer) => Self::Integer(integer.into()),
                Kind::Unsigned(integer) => Self::Integer(integer.into()),
                Kind::Float(float) => Self::Float(float),
                Kind::Text(text) => Self::Text(text),
                Kind::List(list) => {
                    let items = list.items.into_iter().map(Self::try_from);
                    Self::List(items.collect::<Result<_, _>>()?)
                }
                Kind::Object(object) => Self::Object(values_from_api(object.fields)?),
            },
        )
    }
}

/// Named values as a map of a message.
#[must_use]
pub fn values_to_api<M: FromIterator<(String, api::Value)>>(values: &Values) -> M {
    let field = |(key, value): (&String, &Value)| (key.clone(), value.into());
    values.iter().map(field).collect()
}

/// # Errors
/// When a value has no kind.
pub fn values_from_api(
    fields: impl IntoIterator<Item = (String, api::Value)>,
) -> Result<Values, DecodeError> {
    let field = |(key, value): (String, api::Value)| Ok((key, value.try_into()?));
    fields.into_iter().map(field).collect()
}

impl From<serde_json::Value> for api::Value {
    fn from(json: serde_json::Value) -> Self {
        use serde_json::Value as Json;
        let kind = match json {
            Json::Null => Some(Kind::Null(true)),
            Json::Bool(boolean) => Some(Kind::Boolean(boolean)),
            Json::Number(number) => (number.as_i64().map(Kind::Integer))
                .or_else(|| number.as_u64().map(Kind::Unsigned))
                .or_else(|| number.as_f64().map(Kind::Float)),
            Json::String(text) => Some(Kind::Text(text)),
            Json::Array(items) => Some(Kind::List(api::ValueList {
                items: items.into_iter().map(Self::from).collect(),
            })),
            Json::Object(fields) => Some(Kind::Object(api::ValueObject {
                fields: (fields.into_iter().map(|(key, value)| (key, value.into()))).collect(),
            })),
        };
        Self { kind }
    }
}

impl api::Value {
    pub fn as_text(&self) -> Option<&str> {
        match &self.kind {
            Some(Kind::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// The value as plain JSON.
    #[must_use]
    pub fn to_json(&self) -> serde_json::Value {
        match &self.kind {
            None | Some(Kind::Null(_)) => serde_json::Value::Null,
            Some(Kind::Boolean(boolean)) => (*boolean).into(),
            Some(Kind::Integer(integer)) => (*integer).into(),
            Some(Kind::Unsigned(integer)) => (*integer).into(),
            Some(Kind::Float(float)) => (*float).into(),
            Some(Kind::Text(text)) => text.as_str().into(),
            Some(Kind::List(list)) => list.items.iter().map(Self::to_json).collect(),
            Some(Kind::Object(object)) => {
                let fields = object.fields.iter();
                fields
                    .map(|(key, value)| (key.clone(), value.to_json()))
                    .collect()
            }
        }
    }
}

impl api::Memory {
    /// Sets a property to any JSON value.
    pub fn set_property(&mut self, key: impl Into<String>, value: impl Into<serde_json::Value>) {
        self.properties.insert(key.into(), value.into().into());
    }

    /// One property, in the engine's type.
    #[must_use]
    pub fn exact_property(&self, key: &str) -> Option<Value> {
        self.properties.get(key)?.clone().try_into().ok()
    }

    /// All properties as plain JSON.
    #[must_use]
    pub fn json_properties(&self) -> serde_json::Map<String, serde_json::Value> {
        let field = |(key, value): (&String, &api::Value)| (key.clone(), value.to_json());
        self.properties.iter().map(field).collect()
    }
}

#[cfg(test)]
mod tests {
    use engram_types::value::split_properties;
    use serde_json::json;

    use super::*;

    #[test]
    fn json_keeps_its_types_and_digits() {
        let written = json!({
            "three": 3, "float": 3.0, "owner": 1_300_000_000_000_000_001_i64, "top": u64::MAX,
            "none": null, "text": "t", "least": i64::MIN, "texts": ["a"], "nested": {"list": [1, "a", {"b": false}]},
        });
        let mut memory = api::Memory::default();
        for (key, value) in written.as_object().unwrap() {
            memory.set_property(key, value.clone());
        }
        assert_eq!(serde_json::Value::from(memory.json_properties()), written);
        let (properties, values) = split_properties(values_from_api(memory.properties).unwrap());
        assert_eq!(
            Vec::from_iter(properties.keys()),
            ["float", "text", "texts"]
        );
        assert_eq!(values["owner"], Value::Integer(1_300_000_000_000_000_001));
        assert_eq!(values["three"], Value::Integer(3));
    }
}
