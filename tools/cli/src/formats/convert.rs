//! The second pass over a table: rows become JSON records.

use std::sync::Arc;

use serde::Serialize;
use serde_json::{Map, Value};

use super::header::Role;
use super::mapping::{Field, Mapping};
use super::notation::{Amount, Notation, date};
use super::records::{Conversion, Kind, Record};
use super::source::Source;
use super::table::{Cell, Row, Table};
use super::values::{self, is_missing, literal, members, shown, typed};

pub(super) fn converted(name: &str, table: Table, mapping: Mapping) -> Source {
    let (rows, dimension, mapping) = (mapping.rows, mapping.dimension, Arc::new(mapping));
    let conversion = Conversion {
        dimension,
        open: Arc::new(move || {
            let mapping = Arc::clone(&mapping);
            Ok(Box::new((table.rows)()?.flat_map(move |row| match row {
                Ok(row) => records(&mapping, row).into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            })))
        }),
    };
    Source::converted(name, rows, conversion)
}

#[derive(Default, Serialize)]
struct Draft {
    #[serde(flatten)]
    fields: Map<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    labels: Vec<String>,
    #[serde(skip_serializing_if = "Map::is_empty")]
    properties: Map<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    embedding: Vec<f32>,
    #[serde(skip)]
    is_undirected: bool,
    /// The cells of ids that have several columns, with the place of each.
    #[serde(skip)]
    parts: Vec<(usize, Role, String)>,
}

/// One record, or two for an undirected edge.
fn records(mapping: &Mapping, row: Row) -> Vec<Record<'static>> {
    let mut draft = Draft {
        is_undirected: mapping.is_undirected || row.is_undirected,
        ..Draft::default()
    };
    match (mapping.kind, mapping.name.clone()) {
        (Kind::Memories, label) => draft.labels.extend(label),
        (Kind::Edges, relation) => draft.set(Role::Relation, relation),
    }
    let mut problem = row.problem;
    let cells = row.cells.into_iter().chain(std::iter::repeat(Cell::Empty));
    for (field, cell) in mapping.fields.iter().zip(cells) {
        if let Err(reason) = draft.add(field, cell) {
            let column = shown(&field.column.heading);
            problem.get_or_insert_with(|| format!("column {column}: {reason}"));
        }
    }
    draft.join_parts();
    draft.relabel(mapping);
    let record = |text: String, problem| Record {
        number: row.line,
        text: text.into(),
        problem,
    };
    if problem.is_some() {
        let text = if row.raw.is_empty() {
            draft.json()
        } else {
            row.raw
        };
        return vec![record(text, problem)];
    }
    let mut records = vec![record(draft.json(), None)];
    if draft.is_undirected && draft.reverse() {
        records.push(record(draft.json(), None));
    }
    records
}

impl Draft {
    fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    fn set(&mut self, role: Role, value: Option<impl Into<Value>>) {
        (self.fields).extend(value.map(|value| (role.key().to_owned(), value.into())));
    }

    /// Escapes the separator, so that `a:b` and `c` give another id than `a` and `b:c`.
    fn join_parts(&mut self) {
        self.parts.sort_by_key(|it| it.0);
        for (_, role, part) in std::mem::take(&mut self.parts) {
            let before = self.fields.remove(role.key()).map(|it| text(it) + ":");
            let part = part.replace('\\', "\\\\").replace(':', "\\:");
            self.set(role, Some(before.unwrap_or_default() + &part));
        }
    }

    fn relabel(&mut self, mapping: &Mapping) {
        for label in std::mem::take(&mut self.labels) {
            match mapping.relabelled.get(&label) {
                Some(labels) => self.labels.extend_from_slice(labels),
                None => self.labels.push(label),
            }
        }
    }

    /// Stores the text of an id or a content as a property too, if the field asks for that.
    fn keep(&mut self, field: &Field, text: &str) -> Result<(), String> {
        let Some(name) = &field.property else {
            return Ok(());
        };
        let value = match field.is_kept {
            true => typed(text, field.of, field.decimal)?,
            false => Some(text.into()),
        };
        self.properties.extend(value.map(|it| (name.clone(), it)));
        Ok(())
    }

    /// Swaps the ends; false for a loop, which has only one direction.
    fn reverse(&mut self) -> bool {
        let [from, to] = [Role::From, Role::To].map(|it| self.fields.remove(it.key()));
        let differ = from != to;
        self.set(Role::From, to);
        self.set(Role::To, from);
        differ
    }

    fn add(&mut self, field: &Field, cell: Cell) -> Result<(), String> {
        let role = field.role;
        let (value, is_typed) = match cell {
            _ if role == Role::Skip => return Ok(()),
            Cell::Empty | Cell::NotANumber if role.is_id() => return Err("it is empty".to_owned()),
            Cell::NotANumber if matches!(role, Role::Weight | Role::Confidence) => {
                ("NaN".into(), false)
            }
            Cell::Empty | Cell::NotANumber => return Ok(()),
            Cell::Bad(reason) => return Err(reason),
            Cell::Text(text) => (Value::String(text), false),
            Cell::Value(value) => (value, true),
        };
        match role {
            Role::Id | Role::From | Role::To => {
                let id = id(value)?;
                self.keep(field, &id)?;
                let prefix = field.column.id_space.as_ref().map(|it| format!("{it}:"));
                match field.part {
                    Some(place) => self.parts.push((place, role, id)),
                    None => self.set(role, Some(prefix.unwrap_or_default() + &id)),
                }
            }
            Role::Content | Role::EmbeddingModel | Role::Relation => {
                let text = text(value);
                self.keep(field, &text)?;
                self.set(role, Some(text));
            }
            Role::Labels => self.labels.extend(labels(value)),
            Role::Embedding => self.embedding = embedding(value)?,
            Role::Weight | Role::Confidence | Role::Expires | Role::Created | Role::Updated => {
                self.set(role, number(field, value)?);
            }
            Role::Direction => self.is_undirected |= text(value).eq_ignore_ascii_case("undirected"),
            Role::Properties => {
                for (key, value) in object(value)? {
                    self.properties.entry(key).or_insert(value);
                }
            }
            Role::Property => {
                let value = match is_typed && !field.column.is_retyped {
                    true => Some(value),
                    false => property(field, &text(value))?,
                };
                self.properties.extend(field.property.clone().zip(value));
            }
            Role::Skip => {}
        }
        Ok(())
    }
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

/// pandas turns a column of integers with gaps into floats.
fn id(value: Value) -> Result<String, String> {
    let integer = value.as_number().cloned().and_then(values::integer);
    match (integer, value) {
        (Some(integer), _) => Ok(integer.to_string()),
        (None, Value::String(text)) => Ok(text),
        (None, other) => Err(format!(
            "{} is not a text or an exact integer",
            shown(&other.to_string())
        )),
    }
}

fn labels(value: Value) -> Vec<String> {
    let list = value
        .as_str()
        .filter(|it| it.starts_with('['))
        .and_then(literal);
    match list.unwrap_or(value) {
        Value::Array(items) => items
            .into_iter()
            .filter(|it| !it.is_null())
            .map(text)
            .collect(),
        // Neo4j exports `:Person:Actor`.
        Value::String(text) if text.starts_with(':') => members(&text.replace(':', ";")),
        other => members(&text(other)),
    }
}

fn embedding(value: Value) -> Result<Vec<f32>, String> {
    let component = |item: &Value| {
        let component = item
            .as_f64()
            .map(|it| it as f32)
            .filter(|it| it.is_finite());
        component.ok_or_else(|| "a component is missing or is not a finite number".to_owned())
    };
    match value {
        Value::Array(items) => items.iter().map(component).collect(),
        Value::String(text) if is_missing(&text) => Ok(Vec::new()),
        other => values::vector(&text(other)),
    }
}

fn number(field: &Field, value: Value) -> Result<Option<Value>, String> {
    if value.is_number() {
        return Ok(Some(value));
    }
    let text = text(value);
    // As in JSON, a weight of NaN may be a failed computation, which the default would hide.
    let is_unit = matches!(field.role, Role::Weight | Role::Confidence);
    match values::number(&text, field.decimal) {
        Some(number) => Ok(Some(number.into())),
        None if is_missing(&text) && !(is_unit && text.eq_ignore_ascii_case("nan")) => Ok(None),
        None => Err(format!("{} is not a finite number", shown(&text))),
    }
}

fn object(value: Value) -> Result<Map<String, Value>, String> {
    match value {
        // A Parquet struct has every key in every row.
        Value::Object(fields) => Ok(fields.into_iter().filter(|it| !it.1.is_null()).collect()),
        Value::String(text) if is_missing(&text) => Ok(Map::new()),
        other => {
            let text = text(other);
            match literal(&text) {
                Some(Value::Object(fields)) => Ok(fields),
                _ => Err(format!("{} is not a JSON object", shown(&text))),
            }
        }
    }
}

fn property(field: &Field, text: &str) -> Result<Option<Value>, String> {
    let read = |text: &str| match (field.order, field.column.notation) {
        (Some(_), _) if is_missing(text) => Ok(None),
        (Some(order), _) => date(text, order).map(|it| Some(it.into())),
        (None, Some(Notation::Amount)) => {
            let number = Amount::parse(text).map(|it| it.number);
            typed(number.as_deref().unwrap_or(text), field.of, field.decimal)
        }
        (None, _) => typed(text, field.of, field.decimal),
    };
    if !field.column.is_list {
        return read(text);
    }
    let items = members(text)
        .into_iter()
        .map(|it| read(&it).map(Option::unwrap_or_default));
    items.collect::<Result<Value, _>>().map(Some)
}
