//! From an encoded protobuf message to one line of JSON.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use engram_proto::v1;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, MapKey, MessageDescriptor, ReflectMessage as _, Value,
};
use serde::ser::{Error as _, Serialize, SerializeMap as _, Serializer};
use tonic::Status;

use super::catalog::{self, CLIENT_UUID, VALUE};
use super::errors::HttpError;
use super::rows::{self, RowsJson};

pub fn to_line(descriptor: MessageDescriptor, encoded: Bytes) -> Result<Vec<u8>, HttpError> {
    let failed = |cause: String| Status::internal(format!("cannot convert the reply: {cause}"));
    let split = rows::split_off(&descriptor, encoded);
    let (encoded, rows) = split.map_err(|error| failed(error.to_string()))?;
    let message = DynamicMessage::decode(descriptor, encoded);
    let message = message.map_err(|error| failed(error.to_string()))?;
    let line = serde_json::to_vec(&MessageJson(&message, rows.as_ref()));
    let mut line = line.map_err(|error| failed(error.to_string()))?;
    line.push(b'\n');
    Ok(line)
}

/// With the rows that were split off the message, if it is the result of a statement.
struct MessageJson<'a>(&'a DynamicMessage, Option<&'a RowsJson>);

impl Serialize for MessageJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (message, descriptor) = (self.0, self.0.descriptor());
        if descriptor.full_name() == VALUE {
            let value: v1::Value = message.transcode_to().map_err(S::Error::custom)?;
            return value.to_json().serialize(serializer);
        }
        let mut object = serializer.serialize_map(None)?;
        for field in catalog::fields(&descriptor) {
            if let Some(rows) = self.1.filter(|_| field.number() == rows::FIELD) {
                object.serialize_entry(field.name(), rows)?;
            } else if message.has_field(&field) || !field.supports_presence() {
                let value = message.get_field(&field);
                object.serialize_entry(field.name(), &FieldJson(&field, &value))?;
            }
        }
        object.end()
    }
}

struct FieldJson<'a>(&'a FieldDescriptor, &'a Value);

impl Serialize for FieldJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let field = self.0;
        match self.1 {
            Value::Bool(value) => value.serialize(serializer),
            Value::I32(value) => value.serialize(serializer),
            Value::I64(value) => value.serialize(serializer),
            Value::U32(value) => value.serialize(serializer),
            Value::U64(value) => value.serialize(serializer),
            Value::F32(value) => value.serialize(serializer),
            Value::F64(value) => value.serialize(serializer),
            Value::String(value) => value.serialize(serializer),
            Value::Bytes(bytes) => match uuid::Uuid::from_slice(bytes) {
                Ok(uuid) if field.full_name() == CLIENT_UUID => serializer.collect_str(&uuid),
                _ => BASE64.encode(bytes).serialize(serializer),
            },
            Value::EnumNumber(number) => {
                match field.kind().as_enum().and_then(|it| it.get_value(*number)) {
                    Some(value) => serializer.serialize_str(value.name()),
                    // From a node of a later release.
                    None => serializer.collect_str(number),
                }
            }
            Value::Message(message) => MessageJson(message, None).serialize(serializer),
            Value::List(items) => {
                serializer.collect_seq(items.iter().map(|item| FieldJson(field, item)))
            }
            Value::Map(entries) => {
                let kind = field.kind();
                let entry = kind.as_message();
                let entry = entry.ok_or_else(|| S::Error::custom("a map without an entry type"))?;
                let value_field = entry.map_entry_value_field();
                let sorted: BTreeMap<_, _> = (entries.iter())
                    .map(|(key, value)| (key_text(key), FieldJson(&value_field, value)))
                    .collect();
                sorted.serialize(serializer)
            }
        }
    }
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}
