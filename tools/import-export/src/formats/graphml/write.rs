//! Writes the sheets of memories and associations as one directed graph.

use std::io::{self, Write};

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesEnd, BytesStart, BytesText, Event};
use serde_json::Value;

use super::{ORDINAL_MARK, ORDINAL_SYMBOL, with_mark};
use crate::formats::decode::invalid;
use crate::formats::header::Role;
use crate::formats::sheet::{Sheet, SheetColumn, labels_text};
use crate::formats::values::shown;

const NAMESPACE: &str = "http://graphml.graphdrawing.org/xmlns";

pub(in crate::formats) fn write(
    memories: &mut Sheet,
    edges: &mut Sheet,
    out: impl Write,
) -> io::Result<()> {
    let mut writer = Writer::new_with_indent(out, ' ', 2);
    writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    let root = BytesStart::new("graphml").with_attributes([("xmlns", NAMESPACE)]);
    writer.write_event(Event::Start(root))?;
    let parts = [
        ("node", memories.columns(), memories),
        ("edge", edges.columns(), edges),
    ];
    for (tag, columns, _) in &parts {
        for (at, column) in columns
            .iter()
            .enumerate()
            .filter(|(_, it)| !it.role.is_id())
        {
            let id = format!("{tag}{at}");
            let attributes = [
                ("id", id.as_str()),
                ("for", *tag),
                ("attr.name", column.name.as_str()),
                ("attr.type", column.java_type()),
            ];
            writer
                .create_element("key")
                .with_attributes(attributes)
                .write_empty()?;
        }
    }
    let graph = BytesStart::new("graph").with_attributes([("edgedefault", "directed")]);
    writer.write_event(Event::Start(graph))?;
    for (tag, columns, sheet) in parts {
        for row in sheet.rows(&columns)? {
            element(&mut writer, tag, &columns, row?)?;
        }
    }
    writer.write_event(Event::End(BytesEnd::new("graph")))?;
    writer.write_event(Event::End(BytesEnd::new("graphml")))?;
    writer.get_mut().write_all(b"\n")
}

fn element(
    writer: &mut Writer<impl Write>,
    tag: &str,
    columns: &[SheetColumn],
    row: Vec<Value>,
) -> io::Result<()> {
    let texts: Vec<String> = row
        .into_iter()
        .zip(columns)
        .map(|(value, it)| text(it.role, value))
        .collect();
    let is_illegal = |it: char| {
        matches!(it, '\0'..='\u{1f}' | '\u{fffe}' | '\u{ffff}') && !"\t\n\r".contains(it)
    };
    if let Some(at) = texts.iter().position(|text| text.contains(is_illegal)) {
        return Err(invalid(format!(
            "the {} of the {tag} {} has a control character, which XML cannot hold; use another --format",
            columns[at].name,
            shown(&texts[0]),
        )));
    }
    let mut start = BytesStart::new(tag);
    for (column, text) in columns.iter().zip(&texts) {
        match column.role {
            Role::Id => start.push_attribute(("id", text.as_str())),
            Role::From => start.push_attribute(("source", text.as_str())),
            Role::To => start.push_attribute(("target", text.as_str())),
            _ => {}
        }
    }
    writer.write_event(Event::Start(start))?;
    for (at, text) in texts.iter().enumerate() {
        if !columns[at].role.is_id() && !text.is_empty() {
            let key = format!("{tag}{at}");
            let data = writer
                .create_element("data")
                .with_attribute(("key", key.as_str()));
            data.write_text_content(BytesText::new(text))?;
        }
    }
    writer.write_event(Event::End(BytesEnd::new(tag)))
}

fn text(role: Role, value: Value) -> String {
    match (role, value) {
        (_, Value::Null) => String::new(),
        (Role::Relation, Value::String(text)) => with_mark(text, ORDINAL_MARK, ORDINAL_SYMBOL),
        (_, Value::String(text)) => text,
        (Role::Labels, Value::Array(labels)) => labels_text(labels),
        (_, other) => other.to_string(),
    }
}
