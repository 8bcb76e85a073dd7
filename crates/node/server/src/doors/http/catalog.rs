//! What the descriptors say about the calls and fields that HTTP/JSON offers. The request parser, the reply
//! writer and the OpenAPI document all take it from here.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

use prost_reflect::{
    DescriptorPool, EnumValueDescriptor, FieldDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};

use super::errors::upper_snake_case;

pub const PACKAGE: &str = "engram.v1";
/// Streams in both directions that answer each message with one message. They are offered as unary calls.
const ONE_FOR_ONE: [&str; 1] = ["engram.v1.Memories.Import"];

/// Plain JSON instead of a message.
pub const VALUE: &str = "engram.v1.Value";
/// Its size is checked as a whole.
pub const MEMORY_PROPERTIES: &str = "engram.v1.Memory.properties";
const RETIRED_PROPERTIES: &str = "engram.v1.Memory.retired_properties";
/// A UUID as text instead of bytes.
pub const CLIENT_UUID: &str = "engram.v1.RequestId.client";

/// The field that names a space, and the member of a body that adds a scope to it.
pub const SPACE: &str = "space";
pub const SCOPE: &str = "scope";

/// The calls, by path.
pub static CALLS: LazyLock<BTreeMap<String, MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(engram_proto::DESCRIPTORS);
    let pool = pool.expect("the build writes valid descriptors");
    let mut calls = BTreeMap::new();
    for service in pool.services().filter(|it| it.package_name() == PACKAGE) {
        for method in service.methods() {
            if !method.is_client_streaming() || ONE_FOR_ONE.contains(&method.full_name()) {
                let path = format!("/{}/{}", service.full_name(), method.name());
                calls.insert(path, method);
            }
        }
    }
    calls
});

pub fn answers_with_lines(method: &MethodDescriptor) -> bool {
    method.is_server_streaming() && !method.is_client_streaming()
}

/// The fields that appear in JSON.
pub fn fields(message: &MessageDescriptor) -> impl Iterator<Item = FieldDescriptor> {
    let fields = message.fields();
    fields.filter(|field| field.full_name() != RETIRED_PROPERTIES)
}

/// Whether a request may have the member [`SCOPE`].
pub fn takes_scope(message: &MessageDescriptor) -> bool {
    let field = message.get_field_by_name(SPACE);
    field.is_some_and(|it| it.kind() == Kind::String)
}

/// Whether `null` is a value of the field, and not a way to leave it out.
pub fn holds_null(field: &FieldDescriptor) -> bool {
    let kind = field.kind();
    !field.is_list() && kind.as_message().is_some_and(|it| it.full_name() == VALUE)
}

/// What requests may write instead of the full name: `cosine` for `METRIC_COSINE`.
pub fn short_name(value: &EnumValueDescriptor) -> String {
    let prefix = upper_snake_case(value.parent_enum().name()) + "_";
    let name = value.name();
    name.strip_prefix(&prefix).unwrap_or(name).to_lowercase()
}

/// The values of an integer kind.
pub fn integer_range(kind: &Kind) -> RangeInclusive<i128> {
    match kind {
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => i32::MIN.into()..=i32::MAX.into(),
        Kind::Uint32 | Kind::Fixed32 => 0..=u32::MAX.into(),
        Kind::Uint64 | Kind::Fixed64 => 0..=u64::MAX.into(),
        _ => i64::MIN.into()..=i64::MAX.into(),
    }
}

/// Whether requests may write the integer as a string, as languages without 64-bit integers must.
pub fn is_wide(kind: &Kind) -> bool {
    *integer_range(kind).end() > i128::from(u32::MAX)
}
