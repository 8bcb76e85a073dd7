//! The rows of a statement as JSON, written from their encoded form one level at a time.
//!
//! As dynamic messages they would take over a hundred times their size, far more than their statement has reserved.

use bytes::Bytes;
use engram_proto::v1;
use prost::encoding::{self, DecodeContext};
use prost::{DecodeError, Message};
use prost_reflect::MessageDescriptor;
use serde::ser::{Error as _, Serialize, SerializeMap as _, Serializer};

const RESULT: &str = "engram.v1.QueryResponse";
/// The number of its field `rows`.
pub const FIELD: u32 = 2;

/// A `QueryRow`, a `ValueList` or a `ValueObject`, whose members stay encoded.
#[derive(Message)]
struct Members {
    #[prost(bytes = "bytes", repeated, tag = "1")]
    members: Vec<Bytes>,
}

/// A member of a `ValueObject`.
#[derive(Message)]
struct Entry {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// The two kinds of `Value` that have members.
#[derive(Message)]
struct Container {
    #[prost(message, optional, tag = "7")]
    list: Option<Members>,
    #[prost(message, optional, tag = "8")]
    object: Option<Members>,
}

/// Takes the rows out of the result of a statement. Any other message stays whole.
pub fn split_off(
    descriptor: &MessageDescriptor,
    mut encoded: Bytes,
) -> Result<(Bytes, Option<RowsJson>), DecodeError> {
    if descriptor.full_name() != RESULT {
        return Ok((encoded, None));
    }
    let (mut others, mut rows) = (Vec::new(), Vec::<Bytes>::new());
    while !encoded.is_empty() {
        let (start, context) = (encoded.clone(), DecodeContext::default());
        let (number, wire_type) = encoding::decode_key(&mut encoded)?;
        if number == FIELD {
            encoding::bytes::merge_repeated(wire_type, &mut rows, &mut encoded, context)?;
        } else {
            encoding::skip_field(wire_type, number, &mut encoded, context)?;
            others.extend_from_slice(&start[..start.len() - encoded.len()]);
        }
    }
    Ok((others.into(), Some(RowsJson(rows))))
}

fn decode<T: Message + Default, S: Serializer>(encoded: &Bytes) -> Result<T, S::Error> {
    T::decode(encoded.clone()).map_err(S::Error::custom)
}

pub struct RowsJson(Vec<Bytes>);

impl Serialize for RowsJson {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(RowJson))
    }
}

struct RowJson<'a>(&'a Bytes);

impl Serialize for RowJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map([("values", decode::<Members, S>(self.0)?)])
    }
}

/// As a list of values.
impl Serialize for Members {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.members.iter().map(ValueJson))
    }
}

struct ValueJson<'a>(&'a Bytes);

/// Recursion is as deep as a result may be.
impl Serialize for ValueJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Container { list, object } = decode::<_, S>(self.0)?;
        match (list, object) {
            (Some(list), _) => list.serialize(serializer),
            (_, Some(object)) => {
                let mut fields = serializer.serialize_map(Some(object.members.len()))?;
                for member in &object.members {
                    let entry = decode::<Entry, S>(member)?;
                    fields.serialize_entry(&entry.key, &ValueJson(&entry.value))?;
                }
                fields.end()
            }
            (None, None) => (decode::<v1::Value, S>(self.0)?.to_json()).serialize(serializer),
        }
    }
}
