//! Cypher's values as stored properties, and as parameters. What JSON lacks is an object with one key, its tag.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_core::limits::VALUE_DEPTH_MAX;
use engram_core::types::{Value as Stored, Values};
use engram_core::value::{ValueRef, tags};
use engram_cypher::{Error, ErrorKind, List, Map, Value};
use engram_proto::v1;

use crate::base::failure::{Failure, InputError};

pub fn parameters(given: BTreeMap<String, v1::Value>) -> Result<Map, Failure> {
    let parameter = |(name, value): (String, v1::Value)| {
        let value = Stored::try_from(value).map_err(InputError::from)?;
        Ok((name, from_stored(value).within_limits()?))
    };
    given.into_iter().map(parameter).collect()
}

/// An integer beyond 63 bits becomes a float. An object with a tag but another content stays a map.
pub fn from_stored(stored: Stored) -> Value {
    match stored {
        Stored::Boolean(boolean) => boolean.into(),
        Stored::Integer(integer) => {
            i64::try_from(integer).map_or(Value::Float(integer as f64), Value::Int)
        }
        Stored::Float(float) => float.into(),
        Stored::Text(text) => text.into(),
        Stored::List(items) => Value::List(items.into_iter().map(from_stored).collect()),
        Stored::Object(fields) => from_object(fields),
        _ => Value::Null,
    }
}

fn from_object(mut fields: Values) -> Value {
    match tags::of(&fields) {
        Some((tag, Stored::Text(text))) => {
            if let Ok(value) = Value::from_tagged_text(tag, text) {
                return value;
            }
        }
        Some((tags::MAP, Stored::Object(_))) => {
            if let Some((_, Stored::Object(inner))) = std::mem::take(&mut fields).into_iter().next()
            {
                fields = inner;
            }
        }
        _ => {}
    }
    let entries = fields.into_iter().map(|(key, it)| (key, from_stored(it)));
    Value::Map(entries.collect())
}

/// Whether a map with these keys needs [`tags::MAP`].
pub fn looks_tagged<'a>(mut keys: impl ExactSizeIterator<Item = &'a Arc<str>>) -> bool {
    keys.len() == 1 && keys.all(|key| key.starts_with(tags::MARK))
}

pub fn to_stored(value: &Value) -> Result<Stored, Error> {
    stored_within(value, VALUE_DEPTH_MAX)
}

/// `None` unless it is a list of floats.
pub fn packed(list: &List) -> Option<Stored> {
    Some(tagged(tags::VECTOR, Stored::Text(list.to_packed_text()?)))
}

fn tagged(tag: &str, content: Stored) -> Stored {
    Stored::Object(Values::from([(tags::key(tag), content)]))
}

/// A boolean, a finite number or a string. The attribute index compares only these: times have several spellings.
pub fn plain_scalar(value: &Value) -> Option<Stored> {
    match value {
        Value::Float(float) if !float.is_finite() => None,
        _ => value.scalar().map(ValueRef::to_value),
    }
}

fn stored_within(value: &Value, levels: usize) -> Result<Stored, Error> {
    if let Some(scalar) = plain_scalar(value) {
        return Ok(scalar);
    }
    if let Some((tag, text)) = value.to_tagged_text() {
        return Ok(tagged(tag, Stored::Text(text)));
    }
    if let Some(vector) = value.as_list().filter(|it| it.is_packed()).and_then(packed) {
        return Ok(vector);
    }
    let inner = |value| stored_within(value, levels - 1);
    Ok(match value {
        Value::Null => Stored::Null,
        Value::List(_) | Value::Map(_) if levels == 0 => {
            let message = format!("a property is nested deeper than {VALUE_DEPTH_MAX} levels");
            return Err(Error::new(ErrorKind::Limit, "ValueTooDeep", message));
        }
        Value::List(items) => Stored::List(items.iter().map(inner).collect::<Result<_, _>>()?),
        Value::Map(map) => {
            let fields = map
                .iter()
                .map(|(key, it)| Ok((key.to_string(), inner(it)?)));
            let fields = Stored::Object(fields.collect::<Result<_, Error>>()?);
            match looks_tagged(map.keys()) {
                true => tagged(tags::MAP, fields),
                false => fields,
            }
        }
        other => {
            let message = format!("a property cannot hold a {}", other.type_name());
            return Err(Error::new(ErrorKind::Type, "InvalidPropertyType", message));
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_json_lacks_come_back_as_they_were() {
        let date = Value::from_tagged_text("date", "2024-02-29").unwrap();
        let like_a_date = Value::map([("$date".into(), "2024-02-29".into())]).unwrap();
        for value in [date, like_a_date, Value::Float(f64::INFINITY)] {
            let stored = to_stored(&value).unwrap();
            stored.check("key").unwrap();
            assert_eq!(from_stored(stored), value);
        }
    }

    #[test]
    fn an_object_with_a_tag_and_another_content_is_a_map() {
        let object = Values::from([("$date".to_owned(), Stored::Text("soon".into()))]);
        assert!(from_stored(Stored::Object(object)).as_map().is_some());
    }
}
