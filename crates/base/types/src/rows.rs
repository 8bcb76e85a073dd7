//! The records of an import in packed form, from the importer's reader to the node (ADR 0059).
//!
//! A row borrows its texts, so an association is packed and unpacked without an allocation. Rows are never stored.
//! Unpacking checks the encoding, but no limit.

use serde::{Deserialize, Serialize, Serializer};

use crate::edges::check_properties;
use crate::limits::{
    EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX, PROPERTIES_BYTES_MAX, PROPERTIES_MAX,
};
use crate::model::{Value, Values};
use crate::value::ValueRef;

/// The index of the variant [`Value::Text`].
const TEXT: u8 = 4;
/// Most records have no more properties.
const ENTRIES_USUAL: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a packed row is malformed or exceeds a limit")]
pub struct BadRow;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum PackedRow<'a> {
    Memory(#[serde(borrow)] MemoryRow<'a>),
    Edge(#[serde(borrow)] EdgeRow<'a>),
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MemoryRow<'a> {
    pub id: &'a str,
    pub content: &'a str,
    pub embedding: Vec<f32>,
    pub embedding_model: &'a str,
    #[serde(borrow)]
    pub labels: Vec<&'a str>,
    pub confidence: Option<f64>,
    pub expires_at_millis: Option<i64>,
    #[serde(borrow)]
    pub properties: PackedProperties<'a>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct EdgeRow<'a> {
    pub from: &'a str,
    pub to: &'a str,
    pub relation: &'a str,
    pub weight: Option<f64>,
    pub confidence: Option<f64>,
    /// It replaces the association, instead of adding evidence to it.
    pub replaces: bool,
    #[serde(borrow)]
    pub properties: PackedProperties<'a>,
}

/// Keys and values, by ascending key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
pub struct PackedProperties<'a>(pub &'a [u8]);

/// A [`Value`] that borrows its text. Both have the same encoding.
#[derive(Clone, Debug, PartialEq)]
pub enum PackedValue<'a> {
    Text(&'a str),
    Other(Value),
}

/// Appends the postcard encoding of `value`.
#[inline]
pub fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    let extended = postcard::serialize_with_flavor(value, std::mem::take(bytes));
    *bytes = extended.unwrap_or_else(|error| unreachable!("plain data encodes: {error}"));
}

#[inline]
fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> Result<T, BadRow> {
    // An error leaves no bytes, which ends an iteration.
    let (value, rest) = postcard::take_from_bytes(std::mem::take(bytes)).map_err(|_| BadRow)?;
    *bytes = rest;
    Ok(value)
}

impl<'a> PackedRow<'a> {
    pub fn pack(&self, bytes: &mut Vec<u8>) {
        append(bytes, self);
    }

    /// Removes the first row from `bytes`. Returns `None` at their end.
    pub fn take(bytes: &mut &'a [u8]) -> Option<Result<Self, BadRow>> {
        (!bytes.is_empty()).then(|| take(bytes))
    }
}

impl Serialize for PackedProperties<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'a> PackedProperties<'a> {
    pub fn pack(values: &Values) -> Vec<u8> {
        let mut bytes = Vec::new();
        values.iter().for_each(|it| append(&mut bytes, &it));
        bytes
    }

    pub fn entries(self) -> impl Iterator<Item = Result<(&'a str, PackedValue<'a>), BadRow>> {
        let mut rest = self.0;
        std::iter::from_fn(move || (!rest.is_empty()).then(|| PackedValue::take(&mut rest)))
    }

    /// # Errors
    /// When they are malformed, or more than any record may have.
    pub fn to_values(self) -> Result<Values, BadRow> {
        let (mut values, mut entries) = (Values::new(), self.entries());
        for entry in entries.by_ref().take(PROPERTIES_MAX) {
            let (key, value) = entry?;
            values.insert(key.to_owned(), value.into_value());
        }
        entries.next().map_or(Ok(values), |_| Err(BadRow))
    }

    /// The entries, if their keys ascend and any memory may have them. Otherwise their maps must be checked.
    pub fn checked_for_memory(self) -> Option<Vec<(&'a str, PackedValue<'a>)>> {
        let (mut entries, mut previous, mut bytes) = (Vec::with_capacity(ENTRIES_USUAL), None, 0);
        for entry in self.entries() {
            let (key, value) = entry.ok()?;
            if entries.len() == PROPERTIES_MAX || previous.replace(key) >= Some(key) {
                return None;
            }
            bytes += value.checked_bytes(key).ok()?;
            entries.push((key, value));
        }
        (bytes <= PROPERTIES_BYTES_MAX).then_some(entries)
    }

    /// # Errors
    /// Unless an association may have these properties.
    pub fn check_for_edge(self) -> Result<(), BadRow> {
        let (mut previous, mut bytes) = (None, 0);
        for (position, entry) in self.entries().enumerate() {
            let (key, value) = entry?;
            if position == EDGE_PROPERTIES_MAX || previous.replace(key) >= Some(key) {
                return Err(BadRow);
            }
            bytes += value.checked_bytes(key)?;
        }
        match bytes <= EDGE_PROPERTIES_BYTES_MAX {
            true => Ok(()),
            // Vectors have a limit of their own.
            false => check_properties(&self.to_values()?).map_err(|_| BadRow),
        }
    }
}

impl Serialize for PackedValue<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Text(text) => (TEXT, text).serialize(serializer),
            Self::Other(value) => value.serialize(serializer),
        }
    }
}

impl<'a> PackedValue<'a> {
    /// Appends one property. Its key must be above those before it.
    pub fn pack(&self, key: &str, properties: &mut Vec<u8>) {
        append(properties, &(key, self));
    }

    #[inline]
    fn take(bytes: &mut &'a [u8]) -> Result<(&'a str, Self), BadRow> {
        let key = take(bytes)?;
        match bytes.first() {
            Some(&TEXT) => Ok((key, Self::Text(take::<(u8, &str)>(bytes)?.1))),
            _ => Ok((key, Self::Other(take(bytes)?))),
        }
    }

    #[inline]
    pub fn view(&self) -> ValueRef<'_> {
        match self {
            Self::Text(text) => ValueRef::Text(text),
            Self::Other(value) => value.view(),
        }
    }

    pub fn into_value(self) -> Value {
        match self {
            Self::Text(text) => Value::Text(text.to_owned()),
            Self::Other(value) => value,
        }
    }

    /// The size that the property counts towards a record's limit.
    ///
    /// # Errors
    /// When [`Value::check`] refuses it.
    pub fn checked_bytes(&self, key: &str) -> Result<usize, BadRow> {
        match self {
            Self::Text(text) => Ok(key.len() + text.len().max(1)),
            Self::Other(value) if value.check(key).is_ok() => Ok(key.len() + value.bytes()),
            Self::Other(_) => Err(BadRow),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packed(entries: &[(&str, PackedValue<'_>)]) -> Vec<u8> {
        let mut bytes = Vec::new();
        entries
            .iter()
            .for_each(|(key, it)| it.pack(key, &mut bytes));
        bytes
    }

    #[test]
    fn a_row_unpacks_to_itself_and_a_truncated_one_fails() {
        let list = PackedValue::Other(Value::List(vec![Value::Null, Value::Integer(-3)]));
        let properties = packed(&[("a", PackedValue::Text("é")), ("b", list)]);
        let values = PackedProperties(&properties).to_values().unwrap();
        assert_eq!(PackedProperties::pack(&values), properties);
        let row = PackedRow::Edge(EdgeRow {
            from: "a",
            weight: Some(0.5),
            properties: PackedProperties(&properties),
            ..EdgeRow::default()
        });
        let mut bytes = Vec::new();
        row.pack(&mut bytes);
        assert_eq!(PackedRow::take(&mut &bytes[..]), Some(Ok(row)));
        for end in 1..bytes.len() {
            assert_eq!(PackedRow::take(&mut &bytes[..end]), Some(Err(BadRow)));
        }
    }

    #[test]
    fn doubtful_properties_of_a_memory_are_left_to_its_maps() {
        let long = "x".repeat(PROPERTIES_BYTES_MAX);
        let many = (0..=PROPERTIES_MAX).map(|n| (n.to_string(), Value::Null));
        for bytes in [
            packed(&[("a", PackedValue::Text("")), ("a", PackedValue::Text(""))]),
            packed(&[("a", PackedValue::Other(Value::Float(f64::NAN)))]),
            packed(&[("a", PackedValue::Text(&long))]),
            PackedProperties::pack(&many.collect()),
        ] {
            assert_eq!(PackedProperties(&bytes).checked_for_memory(), None);
        }
    }

    #[test]
    fn invalid_properties_of_an_edge_are_refused() {
        let long = "x".repeat(EDGE_PROPERTIES_BYTES_MAX);
        let null = || PackedValue::Other(Value::Null);
        let many = (0..=EDGE_PROPERTIES_MAX).map(|n| (n.to_string(), Value::Null));
        for bytes in [
            packed(&[("b", null()), ("a", null())]),
            packed(&[("a", null()), ("a", null())]),
            packed(&[("a", PackedValue::Other(Value::Float(f64::NAN)))]),
            packed(&[("a", PackedValue::Text(&long))]),
            PackedProperties::pack(&many.collect()),
        ] {
            assert_eq!(PackedProperties(&bytes).check_for_edge(), Err(BadRow));
        }
        let largest = packed(&[("", PackedValue::Text(&long))]);
        assert_eq!(PackedProperties(&largest).check_for_edge(), Ok(()));
    }
}
