//! The `engram.v1` API, from the descriptors that the server serves.

use prost::Message as _;
use prost_types::field_descriptor_proto::Label;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    FileDescriptorSet,
};

/// All files of the package as one.
pub fn descriptor() -> FileDescriptorProto {
    let set = FileDescriptorSet::decode(engram_proto::DESCRIPTORS).expect("descriptors");
    let mut files = set
        .file
        .into_iter()
        .filter(|it| it.package() == "engram.v1");
    let mut all = files.next().expect("the public API");
    for file in files {
        for mut location in file.source_code_info.unwrap_or_default().location {
            let before = match location.path[..] {
                [FILE_MESSAGES, _, ..] => all.message_type.len(),
                [FILE_ENUMS, _, ..] => all.enum_type.len(),
                [FILE_SERVICES, _, ..] => all.service.len(),
                _ => continue,
            };
            location.path[1] += before as i32;
            all.source_code_info
                .get_or_insert_default()
                .location
                .push(location);
        }
        all.message_type.extend(file.message_type);
        all.enum_type.extend(file.enum_type);
        all.service.extend(file.service);
    }
    all
}

/// A message or enum with its qualified name and its path in the file's source information.
pub struct Declared<'a, T> {
    pub name: String,
    pub path: Vec<i32>,
    pub item: &'a T,
}

// Field numbers in descriptor.proto, which make up those paths.
const FILE_MESSAGES: i32 = 4;
const FILE_ENUMS: i32 = 5;
const FILE_SERVICES: i32 = 6;
const NESTED_MESSAGES: i32 = 3;
const NESTED_ENUMS: i32 = 4;

fn declare<'a, T>(
    items: &'a [T],
    name: fn(&T) -> &str,
    prefix: &str,
    path: &[i32],
) -> Vec<Declared<'a, T>> {
    let declared = |(index, item): (i32, &'a T)| Declared {
        name: format!("{prefix}{}", name(item)),
        path: [path, &[index]].concat(),
        item,
    };
    (0..).zip(items).map(declared).collect()
}

/// All messages, nested ones and map entries included.
pub fn messages(file: &FileDescriptorProto) -> Vec<Declared<'_, DescriptorProto>> {
    let mut pending = declare(
        &file.message_type,
        DescriptorProto::name,
        "",
        &[FILE_MESSAGES],
    );
    let mut all = Vec::new();
    while let Some(message) = pending.pop() {
        let prefix = format!("{}.", message.name);
        let path = [message.path.as_slice(), &[NESTED_MESSAGES]].concat();
        pending.extend(declare(
            &message.item.nested_type,
            DescriptorProto::name,
            &prefix,
            &path,
        ));
        all.push(message);
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

pub fn enums(file: &FileDescriptorProto) -> Vec<Declared<'_, EnumDescriptorProto>> {
    let mut all = declare(
        &file.enum_type,
        EnumDescriptorProto::name,
        "",
        &[FILE_ENUMS],
    );
    for message in messages(file) {
        let prefix = format!("{}.", message.name);
        let path = [message.path.as_slice(), &[NESTED_ENUMS]].concat();
        all.extend(declare(
            &message.item.enum_type,
            EnumDescriptorProto::name,
            &prefix,
            &path,
        ));
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

pub fn short_name(qualified: &str) -> &str {
    qualified.trim_start_matches(".engram.v1.")
}

pub fn type_name(field: &FieldDescriptorProto) -> String {
    match field.type_name() {
        "" => field
            .r#type()
            .as_str_name()
            .trim_start_matches("TYPE_")
            .to_lowercase(),
        name => short_name(name).to_owned(),
    }
}

/// What precedes the type: `repeated `, `optional `, `oneof NAME ` or nothing.
pub fn modifier(message: &DescriptorProto, field: &FieldDescriptorProto) -> String {
    match field.oneof_index {
        _ if field.label() == Label::Repeated => "repeated ".to_owned(),
        _ if field.proto3_optional() => "optional ".to_owned(),
        Some(index) => format!("oneof {} ", message.oneof_decl[index as usize].name()),
        None => String::new(),
    }
}

pub fn stream(is_stream: bool) -> &'static str {
    if is_stream { "stream " } else { "" }
}
