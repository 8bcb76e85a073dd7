//! The OpenAPI document, generated from the descriptors and their comments.
//!
//! Requests and replies have separate schemas: a request may leave out any field and has no unknown ones, while a
//! reply has all its plain fields and may gain more in a later release.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use prost_reflect::{
    EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};
use serde_json::{Map, Value as Json, json};

use super::catalog::{self, CLIENT_UUID, PACKAGE, VALUE};
use super::{JSON, JSON_LINES, TIMEOUT_HEADER};

const BASE64_PATTERN: &str = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$";

/// The OpenAPI 3.1 document of the HTTP/JSON API, as the node serves it at `/openapi.json`.
#[must_use]
pub fn openapi() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| format!("{:#}\n", document()));
    TEXT.as_str()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Request,
    Reply,
}

fn document() -> Json {
    let mut schemas = Schemas::default();
    let (mut paths, mut tags) = (Map::new(), BTreeMap::new());
    for (path, method) in catalog::CALLS.iter() {
        let service = method.parent_service();
        let description = comment(&service.parent_file(), service.path());
        let tag = json!({ "name": service.name(), "description": description });
        tags.insert(service.name(), tag);
        let operation = operation(method, &mut schemas);
        paths.insert(path.clone(), json!({ "post": operation }));
    }
    schemas.0.insert("Error".to_owned(), error_schema());
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Engram",
            "version": env!("CARGO_PKG_VERSION"),
            "description": format!(
                "The calls of {PACKAGE} as HTTP/JSON, on the client port of any node. The request header \
                 {TIMEOUT_HEADER} sets the deadline of any call."
            ),
        },
        "tags": Vec::from_iter(tags.into_values()),
        "security": [{}, { "token": [] }],
        "paths": paths,
        "components": {
            "schemas": schemas.0,
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "responses": { "Error": {
                "description": "The call failed.",
                "content": { JSON: { "schema": reference("Error") } },
            } },
        },
    })
}

fn operation(method: &MethodDescriptor, schemas: &mut Schemas) -> Json {
    let service = method.parent_service().name();
    let request = schemas.message(&method.input(), Side::Request);
    let reply = schemas.message(&method.output(), Side::Reply);
    let success = match catalog::answers_with_lines(method) {
        true => json!({
            "description": "One message per line. If the call fails later, the last line is an Error.",
            "content": { JSON_LINES: { "schema": { "anyOf": [reply, reference("Error")] } } },
        }),
        false => json!({ "description": "The reply.", "content": { JSON: { "schema": reply } } }),
    };
    let error = json!({ "$ref": "#/components/responses/Error" });
    json!({
        "operationId": format!("{service}_{}", method.name()),
        "tags": [service],
        "description": comment(&method.parent_file(), method.path()),
        "requestBody": { "required": true, "content": { JSON: { "schema": request } } },
        "responses": { "200": success, "4XX": error, "5XX": error },
    })
}

fn error_schema() -> Json {
    let text = |description: &str| json!({ "type": "string", "description": description });
    json!({
        "type": "object",
        "required": ["error"],
        "properties": { "error": {
            "type": "object",
            "required": ["code", "message", "outcome", "retryable"],
            "properties": {
                "code": text("Stable name of the error."),
                "message": text("The cause, for people."),
                "outcome": {
                    "type": "string",
                    "enum": ["not_applied", "applied", "unknown"],
                    "description": "Whether the write happened.",
                },
                "retryable": { "type": "boolean", "description": "Whether the same call may succeed later." },
                "field": text("Path of the field that could not be read, such as edges[2].weight."),
                "hint": text("The step to try next."),
                "retry_after_millis": { "type": "integer", "description": "How long to wait before repeating the call." },
                "leader_hint": text("Client address of a better node to ask."),
            },
        } },
    })
}

/// The named schemas that the operations have needed so far.
#[derive(Default)]
struct Schemas(Map<String, Json>);

impl Schemas {
    fn message(&mut self, message: &MessageDescriptor, side: Side) -> Json {
        if message.full_name() == VALUE {
            return json!({});
        }
        let name = schema_name(message.full_name(), side);
        if !self.0.contains_key(&name) {
            // A message may contain itself.
            self.0.insert(name.clone(), Json::Null);
            let schema = self.object(message, side);
            self.0.insert(name.clone(), schema);
        }
        reference(&name)
    }

    fn object(&mut self, message: &MessageDescriptor, side: Side) -> Json {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for field in catalog::fields(message) {
            let mut schema = self.field(&field, side);
            if side == Side::Request && !catalog::holds_null(&field) {
                schema = nullable(schema);
            }
            let schema = described(schema, field_description(&field));
            properties.insert(field.name().to_owned(), schema);
            if !field.supports_presence() {
                required.push(field.name().to_owned());
            }
        }
        if side == Side::Request && catalog::takes_scope(message) {
            let mut schema = nullable(json!({ "type": "string" }));
            schema["description"] =
                "One scope of the space: short for `SPACE{SCOPE}` in `space`.".into();
            properties.insert(catalog::SCOPE.to_owned(), schema);
        }
        let mut schema = json!({ "type": "object", "properties": properties });
        match side {
            Side::Request => schema["additionalProperties"] = false.into(),
            Side::Reply => schema["required"] = required.into(),
        }
        described(schema, comment(&message.parent_file(), message.path()))
    }

    fn field(&mut self, field: &FieldDescriptor, side: Side) -> Json {
        match field.kind() {
            _ if field.full_name() == CLIENT_UUID => json!({ "type": "string", "format": "uuid" }),
            Kind::Message(entry) if field.is_map() => {
                let value = self.value(&entry.map_entry_value_field().kind(), side);
                json!({ "type": "object", "additionalProperties": value })
            }
            kind if field.is_list() => json!({ "type": "array", "items": self.value(&kind, side) }),
            kind => self.value(&kind, side),
        }
    }

    fn value(&mut self, kind: &Kind, side: Side) -> Json {
        match kind {
            Kind::Message(message) => self.message(message, side),
            Kind::Enum(values) => self.enumeration(values, side),
            Kind::Bool => json!({ "type": "boolean" }),
            Kind::String => json!({ "type": "string" }),
            Kind::Bytes => json!({ "type": "string", "format": "byte", "pattern": BASE64_PATTERN }),
            Kind::Float => json!({ "type": "number", "format": "float" }),
            Kind::Double => json!({ "type": "number", "format": "double" }),
            _ => integer(kind, side),
        }
    }

    fn enumeration(&mut self, values: &EnumDescriptor, side: Side) -> Json {
        let file = values.parent_file();
        let mut names: Vec<_> = values.values().map(|it| it.name().to_owned()).collect();
        if side == Side::Request {
            names.extend(values.values().map(|it| catalog::short_name(&it)));
        }
        let mut description = comment(&file, values.path());
        for value in values.values() {
            description += &format!("\n- {}: {}", value.name(), comment(&file, value.path()));
        }
        let schema = json!({ "type": "string", "enum": names, "description": description.trim() });
        let name = schema_name(values.full_name(), side);
        self.0.insert(name.clone(), schema);
        reference(&name)
    }
}

fn integer(kind: &Kind, side: Side) -> Json {
    let range = catalog::integer_range(kind);
    let format = match (catalog::is_wide(kind), *range.start() < 0) {
        (true, true) => "int64",
        (true, false) => "uint64",
        (false, true) => "int32",
        (false, false) => "uint32",
    };
    let mut schema = json!({ "type": "integer", "format": format });
    if side == Side::Request {
        schema["minimum"] = (*range.start() as i64).into();
        schema["maximum"] = (*range.end() as u64).into();
        if catalog::is_wide(kind) {
            schema["type"] = json!(["integer", "string"]);
            schema["pattern"] = "^-?[0-9]+$".into();
        }
    }
    schema
}

fn nullable(mut schema: Json) -> Json {
    let mut types = match schema.get("type") {
        Some(Json::Array(types)) => types.clone(),
        Some(only) => vec![only.clone()],
        None => return json!({ "anyOf": [schema, { "type": "null" }] }),
    };
    types.push("null".into());
    schema["type"] = types.into();
    schema
}

fn field_description(field: &FieldDescriptor) -> String {
    let mut description = comment(&field.parent_file(), field.path());
    if let Some(oneof) = field.containing_oneof().filter(|it| it.fields().len() > 1) {
        let names: Vec<_> = oneof.fields().map(|it| it.name().to_owned()).collect();
        description += &format!(" At most one of {} is set.", names.join(", "));
    }
    description
}

fn described(mut schema: Json, description: String) -> Json {
    if !description.is_empty() {
        schema["description"] = description.into();
    }
    schema
}

fn schema_name(full_name: &str, side: Side) -> String {
    let name = full_name.trim_start_matches(PACKAGE).replace('.', "");
    match side == Side::Request && !name.ends_with("Request") {
        true => name + "Input",
        false => name,
    }
}

fn reference(name: &str) -> Json {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// The comment above the declaration at `path`, on one line.
fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let info = &file.file_descriptor_proto().source_code_info;
    let mut locations = info.iter().flat_map(|it| &it.location);
    let location = locations.find(|it| it.path == path);
    let text = location.map_or("", |it| it.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
