//! The gRPC page, generated from `engram.proto` and its comments.

use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::{Page, one_line};
use crate::contract::surface::grpc::{
    Declared, enums, messages, modifier, short_name, stream, type_name,
};

// Field numbers in descriptor.proto.
const FILE_SERVICES: i32 = 6;
/// Of a service's methods, a message's fields and an enum's values alike.
const MEMBERS: i32 = 2;

fn comment(file: &FileDescriptorProto, path: &[i32]) -> String {
    let mut locations = file.source_code_info.iter().flat_map(|it| &it.location);
    let location = locations.find(|it| it.path == path);
    location
        .map(|it| one_line(it.leading_comments()))
        .unwrap_or_default()
}

fn member_comment(file: &FileDescriptorProto, parent: &[i32], index: i32) -> String {
    comment(file, &[parent, &[MEMBERS, index]].concat())
}

fn require(page: &mut Page, name: &str, comment: &str) {
    if comment.is_empty() {
        page.problems.push(format!(
            "Add a comment above {name} in engram-proto/proto/engram/v1/engram.proto, then run `make references`."
        ));
    }
}

/// Links the name of a message or enum; scalar types start with a lower-case letter.
fn link(name: &str) -> String {
    if name.starts_with(char::is_lowercase) {
        return name.to_owned();
    }
    format!("[{name}](#{})", name.replace('.', "").to_lowercase())
}

fn is_map_entry(message: &DescriptorProto) -> bool {
    message
        .options
        .as_ref()
        .is_some_and(prost_types::MessageOptions::map_entry)
}

fn field_type(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    let name = type_name(field);
    let mut entries = message.nested_type.iter().filter(|it| is_map_entry(it));
    match entries.find(|it| name.ends_with(&format!(".{}", it.name()))) {
        Some(entry) => format!(
            "map of {} to {}",
            type_name(&entry.field[0]),
            link(&type_name(&entry.field[1]))
        ),
        None => modifier(message, field) + &link(&name),
    }
}

/// The role that the server asks for.
fn role(service: &str, method: &str) -> String {
    let role = engram_api::base::auth::required_role(&format!("/engram.v1.{service}/{method}"));
    role.expect("no method of the API is open")
        .name()
        .to_owned()
}

pub fn page(old: &str, file: &FileDescriptorProto) -> Page {
    let mut page = Page::below_marker(old);
    for (index, service) in (0..).zip(&file.service) {
        let path = [FILE_SERVICES, index];
        let mut rows = Vec::new();
        for (index, method) in (0..).zip(&service.method) {
            let meaning = member_comment(file, &path, index);
            require(&mut page, method.name(), &meaning);
            rows.push([
                format!("`{}`", method.name()),
                stream(method.client_streaming()).to_owned()
                    + &link(short_name(method.input_type())),
                stream(method.server_streaming()).to_owned()
                    + &link(short_name(method.output_type())),
                role(service.name(), method.name()),
                meaning,
            ]);
        }
        page.paragraph(&format!("## Service engram.v1.{}", service.name()));
        page.paragraph(&comment(file, &path));
        page.table(["method", "request", "response", "role", "meaning"], &rows);
    }

    page.paragraph("## Messages");
    for Declared { name, path, item } in messages(file) {
        if is_map_entry(item) {
            continue;
        }
        let mut rows = Vec::new();
        for (index, field) in (0..).zip(&item.field) {
            let meaning = member_comment(file, &path, index);
            require(&mut page, &format!("{name}.{}", field.name()), &meaning);
            rows.push([
                format!("`{}`", field.name()),
                field.number().to_string(),
                field_type(item, field),
                meaning,
            ]);
        }
        page.paragraph(&format!("### {name}"));
        page.paragraph(&comment(file, &path));
        page.table(["field", "number", "type", "meaning"], &rows);
        if rows.is_empty() {
            page.paragraph("No fields.");
        }
    }

    page.paragraph("## Enums");
    for Declared { name, path, item } in enums(file) {
        let mut rows = Vec::new();
        for (index, value) in (0..).zip(&item.value) {
            let mut meaning = member_comment(file, &path, index);
            if meaning.is_empty() && value.number() == 0 {
                meaning.push_str("Not set.");
            }
            require(&mut page, value.name(), &meaning);
            rows.push([
                format!("`{}`", value.name()),
                value.number().to_string(),
                meaning,
            ]);
        }
        page.paragraph(&format!("### {name}"));
        page.paragraph(&comment(file, &path));
        page.table(["value", "number", "meaning"], &rows);
    }
    page
}
