//! From a JSON body to an encoded protobuf message.
//!
//! Values stay text until their field's type is known, so no number passes through a float on its way.

use std::collections::BTreeSet;
use std::fmt;

use base64::Engine as _;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use engram_core::limits::PROPERTIES_BYTES_MAX;
use engram_proto::v1;
use prost::{Message as _, encoding as wire};
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use serde::de::{Deserializer as _, MapAccess, Visitor};
use serde_json::Value as Json;
use serde_json::value::RawValue;

use super::body::check_shape;
use super::catalog::{self, CLIENT_UUID, MEMORY_PROPERTIES, SCOPE, SPACE, VALUE};
use super::errors::{HttpError, Refusal, quoted};
use super::limits::JSON_VALUES_MAX;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);
/// From here on, a float stands for several integers.
const FIRST_INEXACT: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

type Parsed<T> = Result<T, HttpError>;

pub fn encode(descriptor: &MessageDescriptor, body: &[u8]) -> Parsed<Vec<u8>> {
    check_shape(body, JSON_VALUES_MAX)?;
    let json: &RawValue = serde_json::from_slice(body)
        .map_err(|error| Refusal::Json.because(format!("the body is not JSON: {error}")))?;
    if !json.get().starts_with('{') {
        return Err(Refusal::Json.because("the body is not a JSON object"));
    }
    message(descriptor, json.get())
}

fn message(descriptor: &MessageDescriptor, json: &str) -> Parsed<Vec<u8>> {
    if descriptor.full_name() == VALUE {
        check_property_size(json)?;
        return Ok(v1::Value::from(plain(json)?).encode_to_vec());
    }
    let (mut out, mut given) = (Vec::new(), Vec::new());
    let mut members = members(json)?;
    let scoped = scoped_space(descriptor, &mut members)?;
    for (key, json) in members {
        let json = scoped.as_deref().filter(|_| key == SPACE).unwrap_or(json);
        let written = find_field(descriptor, &key).and_then(|field| {
            if json == "null" && !catalog::holds_null(&field) {
                return Ok(());
            }
            check_exclusive(&field, &given)?;
            write_field(&field, json, &mut out)?;
            given.push(field);
            Ok(())
        });
        written.map_err(|error| error.in_member(&key))?;
    }
    Ok(out)
}

/// Takes out the member `scope`, and returns the member `space` with that scope in its name.
fn scoped_space(
    message: &MessageDescriptor,
    members: &mut Vec<(String, &str)>,
) -> Parsed<Option<String>> {
    let place = members.iter().position(|(key, _)| key == SCOPE);
    let Some(place) = place.filter(|_| catalog::takes_scope(message)) else {
        return Ok(None);
    };
    let (_, scope) = members.remove(place);
    let space = members.iter().find(|(key, _)| key == SPACE);
    let Some((_, space)) = space.filter(|_| scope != "null") else {
        return Ok(None);
    };
    let scope = string(scope).map_err(|error| error.in_member(SCOPE))?;
    let space = string(space).map_err(|error| error.in_member(SPACE))?;
    Ok(Some(
        Json::String(format!("{space}{{{scope}}}")).to_string(),
    ))
}

fn find_field(message: &MessageDescriptor, key: &str) -> Parsed<FieldDescriptor> {
    let found = catalog::fields(message).find(|it| it.name() == key || it.json_name() == key);
    found.ok_or_else(|| {
        let names: Vec<_> = (catalog::fields(message).map(|it| it.name().to_owned())).collect();
        let names = match names.is_empty() {
            true => "no fields".to_owned(),
            false => names.join(", "),
        };
        Refusal::UnknownField.because(format!("unknown field; {} has {names}", message.name()))
    })
}

/// Protobuf would silently keep the last of two spellings of a field, or of two members of a oneof.
fn check_exclusive(field: &FieldDescriptor, given: &[FieldDescriptor]) -> Parsed<()> {
    let oneof = field.containing_oneof();
    for other in given {
        if other == field {
            return Err(given_twice());
        }
        if oneof.is_some() && other.containing_oneof() == oneof {
            let message = format!("cannot be combined with {}; give one of them", other.name());
            return Err(Refusal::Request.because(message));
        }
    }
    Ok(())
}

fn write_field(field: &FieldDescriptor, json: &str, out: &mut Vec<u8>) -> Parsed<()> {
    if field.full_name() == MEMORY_PROPERTIES {
        check_property_size(json)?;
    }
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            for (key, json) in members(json)? {
                let bytes = map_entry(&entry, &key, json).map_err(|it| it.in_member(&key))?;
                wire::bytes::encode(field.number(), &bytes, out);
            }
            Ok(())
        }
        _ if field.is_list() => items(json)?.enumerate().try_for_each(|(index, json)| {
            write_value(field, json, out).map_err(|error| error.in_item(index))
        }),
        _ => write_value(field, json, out),
    }
}

fn map_entry(entry: &MessageDescriptor, key: &str, value: &str) -> Parsed<Vec<u8>> {
    let (key_field, mut out) = (entry.map_entry_key_field(), Vec::new());
    match key_field.kind() {
        Kind::String => wire::string::encode(key_field.number(), &key.to_owned(), &mut out),
        _ => write_value(&key_field, key, &mut out)?,
    }
    write_value(&entry.map_entry_value_field(), value, &mut out)?;
    Ok(out)
}

fn write_value(field: &FieldDescriptor, json: &str, out: &mut Vec<u8>) -> Parsed<()> {
    let (tag, kind) = (field.number(), field.kind());
    // The casts of integers keep the bits of a value that is within the range of its kind.
    match &kind {
        Kind::Message(nested) => wire::bytes::encode(tag, &message(nested, json)?, out),
        Kind::Enum(values) => wire::int32::encode(tag, &enum_number(values, json)?, out),
        Kind::String => wire::string::encode(tag, &string(json)?, out),
        Kind::Bytes => wire::bytes::encode(tag, &bytes(field, json)?, out),
        Kind::Bool => {
            let value: bool = json.parse().map_err(|_| expected("true or false", json))?;
            wire::bool::encode(tag, &value, out);
        }
        Kind::Float => wire::float::encode(tag, &float(json)?, out),
        Kind::Double => wire::double::encode(tag, &float(json)?, out),
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 => {
            wire::uint64::encode(tag, &(integer(&kind, json)? as u64), out);
        }
        Kind::Sint32 | Kind::Sint64 => {
            wire::sint64::encode(tag, &(integer(&kind, json)? as i64), out);
        }
        Kind::Fixed32 | Kind::Sfixed32 => {
            wire::fixed32::encode(tag, &(integer(&kind, json)? as u32), out);
        }
        Kind::Fixed64 | Kind::Sfixed64 => {
            wire::fixed64::encode(tag, &(integer(&kind, json)? as u64), out);
        }
    }
    Ok(())
}

fn enum_number(values: &EnumDescriptor, json: &str) -> Parsed<i32> {
    let name = string(json)?;
    let mut all = values.values();
    let found = all.find(|it| it.name() == name || catalog::short_name(it) == name);
    found.map(|it| it.number()).ok_or_else(|| {
        let named = values.values().filter(|it| it.number() != 0);
        let names: Vec<_> = named.map(|it| catalog::short_name(&it)).collect();
        let message = format!("{} is not one of {}", quoted(&name), names.join(", "));
        Refusal::Field.because(message)
    })
}

fn string(json: &str) -> Parsed<String> {
    serde_json::from_str(json).map_err(|_| match json.starts_with('"') {
        true => unpaired_surrogate(),
        false => expected("a string", json),
    })
}

fn bytes(field: &FieldDescriptor, json: &str) -> Parsed<Vec<u8>> {
    let text = string(json)?;
    let (bytes, what) = if field.full_name() == CLIENT_UUID {
        let uuid = text.parse::<uuid::fmt::Hyphenated>().ok();
        (uuid.map(|it| it.as_uuid().as_bytes().to_vec()), "a UUID")
    } else {
        (BASE64.decode(&text).ok(), "padded base64")
    };
    bytes.ok_or_else(|| Refusal::Field.because(format!("{} is not {what}", quoted(&text))))
}

fn float<T: std::str::FromStr + Copy + Into<f64>>(json: &str) -> Parsed<T> {
    let value: T = json.parse().map_err(|_| expected("a number", json))?;
    let wide: f64 = value.into();
    if !wide.is_finite() {
        let message = format!(
            "the number is too large for a {}-bit float",
            size_of::<T>() * 8
        );
        return Err(Refusal::Range.because(message));
    }
    Ok(value)
}

fn integer(kind: &Kind, json: &str) -> Parsed<i128> {
    let unquoted = json.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
    let text = unquoted.filter(|_| catalog::is_wide(kind)).unwrap_or(json);
    let value = if is_integer_literal(text) {
        text.parse().ok()
    } else {
        let whole = |it: &f64| it.fract() == 0.0 && it.abs() < FIRST_INEXACT;
        let float = json.parse::<f64>().ok().filter(whole);
        Some(float.ok_or_else(|| expected("an integer", json))? as i128)
    };
    let range = catalog::integer_range(kind);
    value.filter(|it| range.contains(it)).ok_or_else(|| {
        let (min, max) = (range.start(), range.end());
        Refusal::Range.because(format!("the integer must be between {min} and {max}"))
    })
}

fn is_integer_literal(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text);
    !digits.is_empty() && digits.bytes().all(|it| it.is_ascii_digit())
}

/// Each value counts as at least one byte, so more could never be stored. Building them takes much memory.
fn check_property_size(json: &str) -> Parsed<()> {
    check_shape(json.as_bytes(), PROPERTIES_BYTES_MAX)
}

/// A property value. Unlike `serde_json`, this refuses repeated keys and integers that would lose digits.
fn plain(json: &str) -> Parsed<Json> {
    match json.as_bytes().first() {
        Some(b'{') => plain_object(json).map(Json::Object),
        Some(b'[') => (items(json)?.enumerate())
            .map(|(index, json)| plain(json).map_err(|error| error.in_item(index)))
            .collect(),
        Some(b'"') => string(json).map(Json::String),
        _ => match serde_json::from_str(json) {
            Ok(value) if !loses_digits(&value, json) => Ok(value),
            _ => {
                Err(Refusal::Range.because("the number does not fit 64 bits; send it as a string"))
            }
        },
    }
}

fn loses_digits(value: &Json, json: &str) -> bool {
    let differs = || value.as_f64().is_some_and(|it| it.to_string() != json);
    value.is_f64() && is_integer_literal(json) && differs()
}

fn plain_object(json: &str) -> Parsed<serde_json::Map<String, Json>> {
    let member = |(key, json): (String, &str)| match plain(json) {
        Ok(value) => Ok((key, value)),
        Err(error) => Err(error.in_member(&key)),
    };
    members(json)?.into_iter().map(member).collect()
}

fn items(json: &str) -> Parsed<impl Iterator<Item = &str>> {
    let items: Vec<&RawValue> =
        serde_json::from_str(json).map_err(|_| expected("an array", json))?;
    Ok(items.into_iter().map(RawValue::get))
}

fn members(json: &str) -> Parsed<Vec<(String, &str)>> {
    let members = serde_json::Deserializer::from_str(json).deserialize_map(Members);
    let members = members.map_err(|_| match json.starts_with('{') {
        true => unpaired_surrogate(),
        false => expected("an object", json),
    })?;
    let mut keys = BTreeSet::new();
    if let Some((key, _)) = members.iter().find(|&(key, _)| !keys.insert(key.as_str())) {
        return Err(given_twice().in_member(key));
    }
    Ok(members)
}

/// Collects the members of an object in order, repeated keys included.
struct Members;

impl<'de> Visitor<'de> for Members {
    type Value = Vec<(String, &'de str)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((key, value)) = map.next_entry::<String, &'de RawValue>()? {
            members.push((key, value.get()));
        }
        Ok(members)
    }
}

fn expected(what: &str, json: &str) -> HttpError {
    let found = match json.as_bytes().first() {
        Some(b'{') => "an object",
        Some(b'[') => "an array",
        Some(b'"') => "a string",
        Some(b't' | b'f') => "a boolean",
        Some(b'n') => "null",
        _ if is_integer_literal(json) => "an integer",
        _ => "a float",
    };
    Refusal::Field.because(format!("expected {what}, found {found}"))
}

fn given_twice() -> HttpError {
    Refusal::Field.because("given twice")
}

/// The only fault of a string that the syntax check of the whole body lets pass.
fn unpaired_surrogate() -> HttpError {
    Refusal::Json.because("a string has an unpaired surrogate escape, which is not Unicode text")
}
