//! Property values between messages, core types and JSON.

use std::collections::{BTreeMap, HashMap};

use engram_types::model::{PropertyValue, Value, Values, set_property};

use super::DecodeError;
use crate::v1::{self as api, value::Kind};

impl From<&PropertyValue> for api::PropertyValue {
    fn from(value: &PropertyValue) -> Self {
        use api::property_value::Value;
        let value = match value {
            PropertyValue::Text(text) => Value::Text(text.clone()),
            PropertyValue::Number(number) => Value::Number(*number),
            PropertyValue::Boolean(boolean) => Value::Boolean(*boolean),
            PropertyValue::List(items) => Value::List(api::TextList {
                items: items.clone(),
            }),
        };
        Self { value: Some(value) }
    }
}

impl TryFrom<api::PropertyValue> for PropertyValue {
    type Error = DecodeError;

    fn try_from(message: api::PropertyValue) -> Result<Self, DecodeError> {
        use api::property_value::Value;
        Ok(
            match message
                .value
                .ok_or(DecodeError::Missing("a property's value"))?
            {
                Value::Text(text) => Self::Text(text),
                Value::Number(number) => Self::Number(number),
                Value::Boolean(boolean) => Self::Boolean(boolean),
                Value::List(list) => Self::List(list.items),
            },
        )
    }
}

impl From<&Value> for api::Value {
    fn from(value: &Value) -> Self {
        let kind = match value {
            Value::Null => Some(Kind::Null(true)),
            Value::Boolean(boolean) => Some(Kind::Boolean(*boolean)),
            Value::Integer(integer) => (i64::try_from(*integer).map(Kind::Integer))
                .or_else(|_| u64::try_from(*integer).map(Kind::Unsigned))
                .ok(),
            Value::Float(float) => Some(Kind::Float(*float)),
            Value::Text(text) => Some(Kind::Text(text.clone())),
            Value::List(items) => Some(Kind::List(api::ValueList {
                items: items.iter().map(Self::from).collect(),
            })),
            Value::Object(fields) => Some(Kind::Object(api::ValueObject {
                fields: values_to_api(fields),
            })),
            // Every reader refuses a value without a kind.
            _ => None,
        };
        Self { kind }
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

/// The two maps of a memory as it is stored, from the two maps of a request.
///
/// # Errors
/// When a value has no kind.
pub fn properties_from_api(
    mut simple: HashMap<String, api::PropertyValue>,
    exact: HashMap<String, api::Value>,
) -> Result<(BTreeMap<String, PropertyValue>, Values), DecodeError> {
    let (mut properties, mut values) = (BTreeMap::new(), Values::new());
    for (key, value) in exact {
        let value = Value::try_from(value)?;
        // A program that knows `properties` only may have changed a memory that it read.
        let is_changed = |repeated: &api::PropertyValue| {
            let same = value.to_simple().as_ref().map(api::PropertyValue::from);
            repeated.value.is_some() && Some(repeated) != same.as_ref()
        };
        match simple.remove(&key).filter(is_changed) {
            Some(changed) => drop(properties.insert(key, changed.try_into()?)),
            None => set_property(&mut properties, &mut values, key, value),
        }
    }
    for (key, value) in simple {
        properties.insert(key, value.try_into()?);
    }
    Ok((properties, values))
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

impl api::PropertyValue {
    /// `None` if it is empty, or of a kind that this release does not know.
    #[doc(hidden)]
    pub fn into_json(self) -> Option<serde_json::Value> {
        use api::property_value::Value as Simple;
        Some(match self.value? {
            Simple::Text(text) => text.into(),
            Simple::Number(number) => number.into(),
            Simple::Boolean(boolean) => boolean.into(),
            Simple::List(list) => list.items.into(),
        })
    }
}

impl api::Value {
    #[doc(hidden)]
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
    ///
    /// A value that release 0.1 cannot hold also leaves an empty entry in `properties`. A node of
    /// that release then refuses the memory, instead of storing it without the property.
    pub fn set_property(&mut self, key: impl Into<String>, value: impl Into<serde_json::Value>) {
        use api::property_value::Value as Simple;
        let (key, mut exact) = (key.into(), api::Value::from(value.into()));
        // The usual kinds need no copy.
        let (simple, is_whole) = match &mut exact.kind {
            Some(Kind::Text(text)) => (Some(Simple::Text(std::mem::take(text))), true),
            Some(Kind::Integer(integer)) if integer.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => {
                (Some(Simple::Number(*integer as f64)), false)
            }
            _ => {
                let value = Value::try_from(exact.clone()).ok();
                let simple = value.as_ref().and_then(Value::to_simple);
                let is_whole = simple.is_some() && !matches!(value, Some(Value::Integer(_)));
                let simple = simple.and_then(|it| api::PropertyValue::from(&it).value);
                (simple, is_whole)
            }
        };
        if is_whole {
            self.values.remove(&key);
        } else {
            self.values.insert(key.clone(), exact);
        }
        self.properties
            .insert(key, api::PropertyValue { value: simple });
    }

    /// One property, from `values` or else from `properties`.
    #[doc(hidden)]
    #[must_use]
    pub fn exact_property(&self, key: &str) -> Option<Value> {
        if let Some(exact) = self.values.get(key) {
            return exact.clone().try_into().ok();
        }
        let simple = PropertyValue::try_from(self.properties.get(key)?.clone());
        simple.ok().map(Value::from)
    }

    /// All properties, from both `properties` and `values`.
    #[must_use]
    pub fn json_properties(&self) -> serde_json::Map<String, serde_json::Value> {
        let simple = self.properties.iter();
        let simple = simple.filter_map(|(key, it)| Some((key.clone(), it.clone().into_json()?)));
        let exact = (self.values.iter()).map(|(key, value)| (key.clone(), value.to_json()));
        simple.chain(exact).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn stored(memory: api::Memory) -> (BTreeMap<String, PropertyValue>, Values) {
        properties_from_api(memory.properties, memory.values).unwrap()
    }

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
        let (properties, values) = stored(memory);
        assert_eq!(
            Vec::from_iter(properties.keys()),
            ["float", "text", "texts"]
        );
        assert_eq!(values["owner"], Value::Integer(1_300_000_000_000_000_001));
        assert_eq!(values["three"], Value::Integer(3));
    }

    #[test]
    fn a_change_made_through_the_old_field_wins() {
        let mut memory = api::Memory::default();
        memory.set_property("count", 3);
        let four = PropertyValue::Number(4.0);
        memory.properties.insert("count".into(), (&four).into());
        assert_eq!(
            stored(memory),
            ([("count".to_owned(), four)].into(), Values::new())
        );
    }
}
