//! The second pass over a table: rows become JSON records.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Serialize;
use serde_json::{Map, Value};

use super::header::Role;
use super::jsonl::{EdgeLine, MemoryLine};
use super::mapping::{Field, Mapping};
use super::notation::{Amount, Notation, date};
use super::records::{Conversion, Kind, Plain, Record};
use super::source::Source;
use super::table::{Cell, Row, Table};
use super::values::{self, is_missing, literal, members, shown, typed};

pub(super) fn converted(name: &str, table: Table, mapping: Mapping) -> Source {
    let (rows, dimension, mapping) = (mapping.rows, mapping.dimension, Arc::new(mapping));
    let conversion = Conversion {
        dimension,
        open: Arc::new(move || {
            let mapping = Arc::clone(&mapping);
            Ok(Box::new((table.rows)()?.flat_map(move |row| {
                let (first, second) = match row.map(|row| records(&mapping, row)) {
                    Ok((first, second)) => (Ok(first), second.map(Ok)),
                    Err(error) => (Err(error), None),
                };
                std::iter::once(first).chain(second)
            })))
        }),
    };
    Source::converted(name, rows, conversion)
}

#[derive(Default, Serialize)]
struct Draft {
    #[serde(flatten)]
    fields: BTreeMap<&'static str, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    labels: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    embedding: Vec<f32>,
    #[serde(skip)]
    is_undirected: bool,
    /// The cells of ids that have several columns, with the place of each.
    #[serde(skip)]
    parts: Vec<(usize, Role, String)>,
}

/// One record, or two for an undirected edge.
fn records(mapping: &Mapping, row: Row) -> (Record<'static>, Option<Record<'static>>) {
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
        plain: None,
    };
    if problem.is_some() {
        let text = if row.raw.is_empty() {
            draft.json()
        } else {
            row.raw
        };
        return (record(text, problem), None);
    }
    let mut first = record(draft.json(), None);
    if draft.is_undirected {
        return (first, draft.reverse().then(|| record(draft.json(), None)));
    }
    first.plain = draft.into_plain(mapping.kind);
    (first, None)
}

impl Draft {
    fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// `None` unless it has only texts, labels and scalar properties, which JSON carries unchanged.
    fn into_plain(mut self, kind: Kind) -> Option<Plain> {
        let is_scalar = |it: &Value| it.is_string() || it.is_number() || it.is_boolean();
        if !self.embedding.is_empty() || !self.properties.values().all(is_scalar) {
            return None;
        }
        let mut take = |role: Role| self.fields.remove(role.key()).map(text);
        let plain = match kind {
            Kind::Memories => Plain::Memory(MemoryLine {
                id: take(Role::Id)?,
                content: take(Role::Content).unwrap_or_default(),
                labels: self.labels,
                properties: self.properties,
                ..MemoryLine::default()
            }),
            Kind::Edges => {
                let line = EdgeLine {
                    from: take(Role::From)?,
                    to: take(Role::To)?,
                    relation: take(Role::Relation)?,
                    ..EdgeLine::default()
                };
                Plain::Edge(line, self.properties)
            }
        };
        self.fields.is_empty().then_some(plain)
    }

    fn set(&mut self, role: Role, value: Option<impl Into<Value>>) {
        (self.fields).extend(value.map(|value| (role.key(), value.into())));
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
                match (field.part, field.column.id_space.as_deref()) {
                    (Some(place), _) => self.parts.push((place, role, id)),
                    (None, Some(space)) => self.set(role, Some([space, ":", id.as_str()].concat())),
                    (None, None) => self.set(role, Some(id)),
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::formats::record::{EdgeRecord, edge_values, read};

    fn draft(roles: &[Role], property: Value) -> Draft {
        let mut draft = Draft::default();
        for role in roles {
            draft.set(*role, Some(role.key()));
        }
        draft.properties.insert("key".to_owned(), property);
        draft
    }

    #[test]
    fn a_plain_record_equals_its_parsed_text() {
        let scalars = json!(["NaN \"\n", true, i64::MIN, u64::MAX, 3.0, 0.1, 1e20, 5e-324]);
        for value in scalars.as_array().expect("is a list") {
            let mut memory = draft(&[Role::Id, Role::Content], value.clone());
            memory.labels.push("Label".to_owned());
            let parsed: MemoryLine = read(&memory.json()).expect("parses");
            let plain = memory.into_plain(Kind::Memories);
            assert!(matches!(plain, Some(Plain::Memory(line)) if line == parsed));

            let edge = draft(&[Role::From, Role::To, Role::Relation], value.clone());
            let parsed: EdgeRecord = read(&edge.json()).expect("parses");
            let Some(Plain::Edge(line, given)) = edge.into_plain(Kind::Edges) else {
                panic!("{value} is not plain");
            };
            assert_eq!(edge_values(given).map(|it| (line, it)), parsed.into_parts());
        }
    }

    #[test]
    fn other_records_are_left_to_the_parser() {
        for other in [
            draft(&[Role::Id], Value::Null),
            draft(&[Role::Id], json!([1])),
            draft(&[Role::Id, Role::Updated], json!(1)),
            draft(&[Role::Content], json!(1)),
        ] {
            assert!(other.into_plain(Kind::Memories).is_none());
        }
    }
}
