//! Writes a sheet as CSV or TSV.

use std::io::{self, Write};

use engram_types::model::Relation;
use serde_json::Value;

use super::formula::escape;
use crate::formats::header::{Role, Type};
use crate::formats::sheet::{Sheet, SheetColumn, labels_text};

/// Marks a file for a database, whose texts are exact. Releases before 0.5 wrote the type in lower case, which means
/// the same to Neo4j and Gremlin, and escaped formulas in these files too.
pub(super) const EXACT_HEADING: &str = "updated_millis:Long";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::formats) enum Headings {
    Plain,
    Neo4j,
    Gremlin,
}

/// Rows of JSON values as CSV. Null is an empty cell, and lists and objects are written as JSON.
pub fn csv_text(
    headings: Option<&[String]>,
    rows: &mut dyn Iterator<Item = Vec<Value>>,
) -> io::Result<String> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    if let Some(headings) = headings {
        writer.write_record(headings.iter().map(|it| escape(it)))?;
    }
    for row in rows {
        writer.write_record(row.iter().map(|value| match value {
            Value::Null => String::new(),
            Value::Number(number) => number.to_string(),
            Value::String(text) => escape(text),
            other => escape(&other.to_string()),
        }))?;
    }
    let bytes = writer.into_inner().map_err(|error| error.into_error())?;
    String::from_utf8(bytes).map_err(io::Error::other)
}

pub(in crate::formats) fn write(
    sheet: &mut Sheet,
    separator: u8,
    style: Headings,
    out: impl Write,
) -> io::Result<()> {
    let mut writer = csv::WriterBuilder::new()
        .delimiter(separator)
        .from_writer(out);
    let columns = sheet.columns();
    // Other databases would take the ordinal of a parallel relationship for a part of its type.
    let relation = columns.iter().position(|it| it.role == Role::Relation);
    let relation = relation.filter(|_| style != Headings::Plain && sheet.has_ordinals);
    // Gremlin's loaders need an id for each edge.
    let is_numbered = style == Headings::Gremlin && columns[0].role == Role::From;
    let headings = columns.iter().map(|column| heading(column, style));
    writer.write_record(
        is_numbered
            .then(|| "~id".to_owned())
            .into_iter()
            .chain(headings)
            .chain(relation.map(|_| format!("{}:string", Role::Ordinal.key()))),
    )?;
    for (number, row) in sheet.rows(&columns)?.enumerate() {
        let mut row = row?;
        let ordinal = relation.map(|at| take_ordinal(&mut row[at]));
        let cells = columns
            .iter()
            .zip(row)
            .map(|(column, value)| cell(column.role, value, style));
        writer.write_record(
            is_numbered
                .then(|| format!("e{number}"))
                .into_iter()
                .chain(cells)
                .chain(ordinal),
        )?;
    }
    writer.flush()
}

/// Leaves the type of a relation.
fn take_ordinal(value: &mut Value) -> String {
    let Some(relation) = value.as_str().and_then(Relation::new) else {
        return String::new();
    };
    *value = relation.type_name().into();
    relation.ordinal().to_owned()
}

fn heading(column: &SheetColumn, style: Headings) -> String {
    let marked = match (style, column.role) {
        (Headings::Neo4j, Role::Id) => "id:ID",
        (Headings::Neo4j, Role::Labels) => ":LABEL",
        (Headings::Neo4j, Role::From) => ":START_ID",
        (Headings::Neo4j, Role::To) => ":END_ID",
        (Headings::Neo4j, Role::Relation) => ":TYPE",
        (Headings::Neo4j, Role::Embedding) => "embedding:float[]",
        (Headings::Gremlin, Role::Id) => "~id",
        (Headings::Gremlin, Role::Labels | Role::Relation) => "~label",
        (Headings::Gremlin, Role::From) => "~from",
        (Headings::Gremlin, Role::To) => "~to",
        (Headings::Neo4j | Headings::Gremlin, Role::Updated) => EXACT_HEADING,
        (Headings::Plain, _) if column.is_evident => column.name.as_str(),
        (Headings::Gremlin, _) if column.of == Type::Boolean => {
            return format!("{}:bool", column.name);
        }
        _ => return format!("{}:{}", column.name, column.java_type()),
    };
    marked.to_owned()
}

fn cell(role: Role, value: Value, style: Headings) -> String {
    let text = match (role, value) {
        (_, Value::Null) => return String::new(),
        (_, Value::String(text)) => text,
        (Role::Labels, Value::Array(labels)) => labels_text(labels),
        (Role::Embedding, Value::Array(items)) if style == Headings::Neo4j => {
            return Vec::from_iter(items.iter().map(Value::to_string)).join(";");
        }
        (_, object @ Value::Object(_)) => object.to_string(),
        (_, other) => return other.to_string(),
    };
    match style {
        Headings::Plain => escape(&text),
        Headings::Neo4j | Headings::Gremlin => text,
    }
}
