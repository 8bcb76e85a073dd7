//! Property values of any JSON shape.
//!
//! A stored memory has its properties in two maps with disjoint keys: one of [`PropertyValue`], for what that holds
//! exactly, and one of [`Value`]. Digests cover which map has a key, so a record keeps it where it was written.

use std::cell::Cell;

use serde::{Deserialize, Deserializer, Serialize, de};

use super::{PropertyValue, SortedMap};
use crate::limits::VALUE_DEPTH_MAX;

/// Named values: an object, or the properties of a memory or an association.
pub type Values = SortedMap<String, Value>;
/// The properties of a memory that are a [`PropertyValue`].
pub type SimpleValues = SortedMap<String, PropertyValue>;

/// Any JSON value. The order of the variants is part of the stored format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Value {
    Null,
    Boolean(bool),
    /// From `i64::MIN` to `u64::MAX`.
    Integer(i128),
    Float(f64),
    Text(String),
    List(#[serde(deserialize_with = "nested")] Vec<Value>),
    Object(#[serde(deserialize_with = "nested")] Values),
}

/// Stops at a depth that no stored value has, so that a client's record cannot overflow the stack.
fn nested<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<T, D::Error> {
    thread_local!(static DEPTH: Cell<usize> = const { Cell::new(0) });
    let depth = DEPTH.get();
    if depth > 2 * VALUE_DEPTH_MAX {
        return Err(de::Error::custom("a value is nested too deeply"));
    }
    DEPTH.set(depth + 1);
    let value = T::deserialize(deserializer);
    DEPTH.set(depth);
    value
}

/// Why a property is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ValueError {
    #[error("property {key:?} is nested deeper than {VALUE_DEPTH_MAX} levels")]
    TooDeep { key: String },
    #[error("property {key:?} holds a number that is not finite")]
    NotFinite { key: String },
    #[error("property {key:?} holds an integer that does not fit in 64 bits")]
    IntegerTooLarge { key: String },
}

impl Value {
    /// The size that counts towards the limit on properties. Every value counts at least one byte.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Null | Self::Boolean(_) => 1,
            Self::Integer(_) | Self::Float(_) => 8,
            Self::Text(text) => text.len().max(1),
            Self::List(items) => 1 + items.iter().map(Self::bytes).sum::<usize>(),
            Self::Object(fields) => 1 + values_bytes(fields),
        }
    }

    /// As `==`, but `0.0` and `-0.0` differ.
    #[must_use]
    pub fn is_identical(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Float(a), Self::Float(b)) => a.to_bits() == b.to_bits(),
            (Self::List(a), Self::List(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.is_identical(b))
            }
            (Self::Object(a), Self::Object(b)) => Self::are_identical(a, b),
            _ => self == other,
        }
    }

    /// As [`Self::is_identical`], for named values.
    #[must_use]
    pub fn are_identical(a: &Values, b: &Values) -> bool {
        a.len() == b.len()
            && a.iter()
                .zip(b)
                .all(|(a, b)| a.0 == b.0 && a.1.is_identical(b.1))
    }

    /// Checks the value of the property `key`.
    ///
    /// # Errors
    /// When it is nested too deeply or holds a number that cannot be stored.
    pub fn check(&self, key: &str) -> Result<(), ValueError> {
        self.check_within(key, VALUE_DEPTH_MAX)
    }

    fn check_within(&self, key: &str, levels: usize) -> Result<(), ValueError> {
        let named = || key.to_owned();
        let inner = |value: &Self| value.check_within(key, levels - 1);
        match self {
            Self::List(_) | Self::Object(_) if levels == 0 => {
                Err(ValueError::TooDeep { key: named() })
            }
            Self::List(items) => items.iter().try_for_each(inner),
            Self::Object(fields) => fields.values().try_for_each(inner),
            Self::Float(float) if !float.is_finite() => Err(ValueError::NotFinite { key: named() }),
            Self::Integer(integer) if !is_64_bits(*integer) => {
                Err(ValueError::IntegerTooLarge { key: named() })
            }
            Self::Null | Self::Boolean(_) | Self::Integer(_) | Self::Float(_) | Self::Text(_) => {
                Ok(())
            }
        }
    }

    /// Whether a memory keeps it as a [`PropertyValue`].
    #[inline]
    #[must_use]
    pub fn is_simple(&self) -> bool {
        match self {
            Self::Boolean(_) | Self::Float(_) | Self::Text(_) => true,
            Self::List(items) => items.iter().all(|it| matches!(it, Self::Text(_))),
            Self::Null | Self::Integer(_) | Self::Object(_) => false,
        }
    }

    /// The same value as a [`PropertyValue`], if there is one that equals it. An integer becomes a
    /// float.
    #[must_use]
    pub fn to_simple(&self) -> Option<PropertyValue> {
        match self {
            Self::Boolean(boolean) => Some(PropertyValue::Boolean(*boolean)),
            Self::Float(float) => Some(PropertyValue::Number(*float)),
            Self::Integer(integer) => {
                let float = *integer as f64;
                (float as i128 == *integer).then_some(PropertyValue::Number(float))
            }
            Self::Text(text) => Some(PropertyValue::Text(text.clone())),
            Self::List(items) => {
                let text = |item: &Self| item.as_text().map(str::to_owned);
                let texts: Option<Vec<String>> = items.iter().map(text).collect();
                texts.map(PropertyValue::List)
            }
            Self::Null | Self::Object(_) => None,
        }
    }
}

impl From<PropertyValue> for Value {
    fn from(value: PropertyValue) -> Self {
        match value {
            PropertyValue::Text(text) => Self::Text(text),
            PropertyValue::Number(number) => Self::Float(number),
            PropertyValue::Boolean(boolean) => Self::Boolean(boolean),
            PropertyValue::List(items) => Self::List(items.into_iter().map(Self::Text).collect()),
        }
    }
}

pub(crate) fn is_64_bits(integer: i128) -> bool {
    (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&integer)
}

/// The size of keys and values together; see [`Value::bytes`].
#[must_use]
pub fn values_bytes(values: &Values) -> usize {
    let field = |(key, value): (&String, &Value)| key.len() + value.bytes();
    values.iter().map(field).sum()
}

/// Sets one property in whichever of a memory's two maps it belongs to.
pub fn set_property(properties: &mut SimpleValues, values: &mut Values, key: String, value: Value) {
    let simple = match value {
        Value::Text(text) => Ok(PropertyValue::Text(text)),
        Value::Integer(_) => Err(value),
        _ => value.to_simple().ok_or(value),
    };
    match simple {
        Ok(simple) => {
            values.remove(&key);
            properties.insert(key, simple);
        }
        Err(value) => {
            properties.remove(&key);
            values.insert(key, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_values_have_a_simple_form() {
        let simple = |integer| Value::Integer(integer).to_simple();
        assert_eq!(simple(3), Some(PropertyValue::Number(3.0)));
        assert_eq!(simple(1_300_000_000_000_000_001), None);
        assert_eq!(simple(i128::from(u64::MAX)), None);
        assert_eq!(Value::List(vec![Value::Null]).to_simple(), None);
    }

    #[test]
    fn a_key_is_in_one_map_only() {
        let (mut properties, mut values) = Default::default();
        set_property(&mut properties, &mut values, "k".into(), Value::Float(3.0));
        set_property(&mut properties, &mut values, "k".into(), Value::Integer(3));
        assert_eq!((properties.len(), values.len()), (0, 1));
        let texts = Value::List(vec![Value::Text("a".into())]);
        set_property(&mut properties, &mut values, "k".into(), texts);
        assert_eq!((properties.len(), values.len()), (1, 0));
    }

    #[test]
    fn depth_and_numbers_are_bounded() {
        let nested = |levels| (0..levels).fold(Value::Null, |inner, _| Value::List(vec![inner]));
        let key = || "k".to_owned();
        assert_eq!(nested(VALUE_DEPTH_MAX).check("k"), Ok(()));
        assert_eq!(
            nested(VALUE_DEPTH_MAX + 1).check("k"),
            Err(ValueError::TooDeep { key: key() })
        );
        assert_eq!(
            Value::List(vec![Value::Float(f64::NAN)]).check("k"),
            Err(ValueError::NotFinite { key: key() })
        );
        assert_eq!(
            Value::Integer(1 << 64).check("k"),
            Err(ValueError::IntegerTooLarge { key: key() })
        );
    }
}
