//! The second pass over a table: rows become records.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_types::limits::PROPERTIES_BYTES_MAX;
use engram_types::model::{Relation, values_bytes};
use engram_types::rows::PackedRow;
use serde::Serialize;
use serde_json::{Map, Value};

use super::graph_values::{from_json, from_text};
use super::header::{Role, Type};
use super::jsonl::checked_values;
use super::mapping::{Field, Mapping};
use super::packer::Packer;
use super::records::{Conversion, Kind, ReadRecords, Record, json_properties};
use super::source::Source;
use super::table::{Cell, Row, Rows, Table};
use super::values::{self, is_missing, literal, members, shown, typed};

/// The evidence in one row of an export. Each unit of it becomes a record.
const ROW_EVIDENCE_MAX: f64 = 1e9;

pub(super) fn converted(name: &str, table: Table, mapping: Mapping) -> Source {
    let lists_relationships = mapping.lists_relationships;
    let (rows, dimension, mapping) = (mapping.rows, mapping.dimension, Arc::new(mapping));
    let conversion = Conversion {
        dimension,
        open: Arc::new(move || {
            Ok(Box::new(Converted {
                packer: Packer::new(&mapping),
                mapping: Arc::clone(&mapping),
                rows: (table.rows)()?,
                row: Row::default(),
                rest: Box::new(std::iter::empty()),
                reverses_packed: false,
            }))
        }),
    };
    let mut source = Source::converted(name, rows, conversion);
    source.lists_relationships = lists_relationships;
    source
}

type RowRecords = Box<dyn Iterator<Item = Record<'static>>>;

/// One pass over the records of a table.
struct Converted {
    mapping: Arc<Mapping>,
    rows: Rows,
    row: Row,
    packer: Packer,
    /// The records of the current row that are still to come.
    rest: RowRecords,
    /// The packer holds an undirected edge whose other direction comes next.
    reverses_packed: bool,
}

impl ReadRecords for Converted {
    fn next_record(&mut self, may_pack: bool) -> std::io::Result<Option<Record<'_>>> {
        if let Some(record) = self.rest.next() {
            return Ok(Some(record));
        }
        if !(std::mem::take(&mut self.reverses_packed) && self.packer.reverse()) {
            if !self.rows.read(&mut self.row)? {
                return Ok(None);
            }
            if self.mapping.total_row == Some(self.row.line) {
                self.row.problem = Some("it is the sum of the rows above it".to_owned());
            }
            if !may_pack || self.packer.fill(&self.mapping, &self.row).is_none() {
                self.rest = records(&self.mapping, std::mem::take(&mut self.row));
                return Ok(self.rest.next());
            }
            self.reverses_packed = self.mapping.kind == Kind::Edges
                && (self.mapping.is_undirected || self.row.is_undirected);
        }
        Ok(Some(Record {
            number: self.row.line,
            text: "".into(),
            problem: None,
            packed: Some(self.packer.record(&self.mapping)),
        }))
    }
}

/// The JSON of a record from a [`Packer`], for a report.
pub(crate) fn json_of(row: PackedRow<'_>) -> String {
    let mut draft = Draft::default();
    let (confidence, properties) = match row {
        PackedRow::Memory(memory) => {
            draft.set(Role::Id, Some(memory.id));
            draft.set(
                Role::Content,
                Some(memory.content).filter(|it| !it.is_empty()),
            );
            draft.labels = memory.labels.into_iter().map(str::to_owned).collect();
            draft.embedding = memory.embedding;
            (memory.confidence, memory.properties)
        }
        PackedRow::Edge(edge) => {
            draft.set(Role::From, Some(edge.from));
            draft.set(Role::To, Some(edge.to));
            draft.set(Role::Relation, Some(edge.relation));
            draft.set(Role::Weight, edge.weight);
            (edge.confidence, edge.properties)
        }
    };
    draft.set(Role::Confidence, confidence);
    draft.properties = json_properties(properties).collect();
    draft.json()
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

/// One record, two for an undirected edge, or one for each unit of an exported association's evidence.
fn records(mapping: &Mapping, row: Row) -> RowRecords {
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
    draft.make_room(mapping);
    let number = row.line;
    let record = move |text: String, problem| Record {
        number,
        text: text.into(),
        problem,
        packed: None,
    };
    if problem.is_some() {
        let text = if row.raw.is_empty() {
            draft.json()
        } else {
            row.raw
        };
        return Box::new(std::iter::once(record(text, problem)));
    }
    let evidence = draft
        .fields
        .get(Role::Confidence.key())
        .and_then(Value::as_f64);
    let has_units = |it: &f64| {
        mapping.is_export && mapping.kind == Kind::Edges && *it > 1.0 && *it <= ROW_EVIDENCE_MAX
    };
    if let Some(evidence) = evidence.filter(has_units) {
        return Box::new((0..evidence.ceil() as u32).map(move |done| {
            draft.set(
                Role::Confidence,
                Some((evidence - f64::from(done)).min(1.0)),
            );
            let text = draft.json();
            draft.properties.clear();
            record(text, None)
        }));
    }
    let first = record(draft.json(), None);
    let has_second = draft.is_undirected && draft.reverse();
    Box::new(std::iter::once(first).chain(has_second.then(|| record(draft.json(), None))))
}

impl Draft {
    fn json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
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

    /// Drops the property that repeats the content, if the properties are too large with it.
    fn make_room(&mut self, mapping: &Mapping) {
        let content = mapping.fields.iter().find(|it| it.role == Role::Content);
        let Some(name) = content.and_then(|it| it.property.as_ref()) else {
            return;
        };
        let values = checked_values(self.properties.clone());
        if !values.is_ok_and(|it| values_bytes(&it) <= PROPERTIES_BYTES_MAX) {
            self.properties.remove(name);
        }
    }

    /// Stores the text of an id or a content as a property too, if the field asks for that.
    fn keep(&mut self, field: &Field, text: &str) -> Result<(), String> {
        let Some(name) = &field.property else {
            return Ok(());
        };
        let value = typed(text, field.of, field.decimal)?;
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
                let id = field.id_in(&id(value)?).to_owned();
                self.keep(field, &id)?;
                match (field.part, field.column.id_space.as_deref()) {
                    (Some(_), space) if field.is_concatenated() => {
                        let before = self.fields.remove(role.key()).map(text);
                        let before = before.or(space.map(|it| format!("{it}:")));
                        self.set(role, Some(before.unwrap_or_default() + &id));
                    }
                    (Some(place), space) => {
                        if let Some(space) = space {
                            self.fields.insert(role.key(), space.into());
                        }
                        self.parts.push((place, role, id));
                    }
                    (None, Some(space)) => self.set(role, Some([space, ":", id.as_str()].concat())),
                    (None, None) => self.set(role, Some(id)),
                }
            }
            Role::Content | Role::EmbeddingModel | Role::Relation => {
                let text = text(value);
                self.keep(field, &text)?;
                self.set(role, Some(text));
            }
            Role::Ordinal => {
                let name = self.fields.remove(Role::Relation.key()).map(text);
                let relation = Relation::new(&name.unwrap_or_default());
                let prefix = relation.ok_or("the row has no type")?.parallel_prefix();
                self.set(Role::Relation, Some(prefix + &text(value)));
            }
            Role::Labels => self.labels.extend(labels(field, value)),
            Role::Embedding => self.embedding = embedding(value)?,
            Role::Weight | Role::Confidence | Role::Expires | Role::Created | Role::Updated => {
                let number = number(field, value)?;
                self.properties.extend(
                    field
                        .property
                        .clone()
                        .zip(number.as_ref().map(|it| kept_number(field, it))),
                );
                self.set(role, number);
            }
            Role::Direction => self.is_undirected |= text(value).eq_ignore_ascii_case("undirected"),
            Role::Properties => {
                for (key, value) in object(value)? {
                    self.properties.entry(key).or_insert(value);
                }
            }
            Role::Property => {
                let value = match is_typed {
                    true => typed_property(field, value)?,
                    false => from_text(field, &text(value))?,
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
pub(super) fn id(value: Value) -> Result<String, String> {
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

pub(super) fn labels(field: &Field, value: Value) -> Vec<String> {
    let value = match value {
        Value::String(text) if !text.starts_with('[') => {
            text.replace(field.spelling.separator, ";").into()
        }
        value => value,
    };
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

pub(super) fn embedding(value: Value) -> Result<Vec<f32>, String> {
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

/// A weight or a confidence as the property of its column.
fn kept_number(field: &Field, number: &Value) -> Value {
    match field.of {
        Type::Float => number.as_f64().into(),
        _ => number.clone(),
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

/// As [`from_text`], of a cell whose type the file states.
pub(super) fn typed_property(field: &Field, value: Value) -> Result<Option<Value>, String> {
    match field.column.is_retyped || field.column.tagged.is_some() {
        true => from_text(field, &text(value)),
        false => Ok(Some(from_json(value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::{Opened, ReadOptions, Request, open};

    #[derive(clap::Parser)]
    struct Flags {
        #[command(flatten)]
        options: ReadOptions,
    }

    /// Returns how many records were packed.
    fn assert_same_either_way(flags: &str, text: &'static str) -> usize {
        let flags = <Flags as clap::Parser>::parse_from(format!("import {flags}").split(' '));
        let request = Request {
            path: std::path::Path::new("rows.csv"),
            kind: None,
            name: Some("Name"),
            is_export: false,
            header: None,
            options: &flags.options,
        };
        let source = Source::embedded("rows.csv", text.as_bytes());
        let Opened::Records(mut parts) = open(source, request).unwrap() else {
            panic!("it is no diff");
        };
        let mut count = 0;
        let [texts, packed] = [false, true].map(|may_pack| {
            let (mut records, mut all) = (parts[0].0.preview().unwrap(), Vec::new());
            while let Some(it) = records.next_record_with(may_pack).unwrap() {
                count += usize::from(it.packed.is_some());
                all.push((
                    it.number,
                    it.problem,
                    it.packed.map_or(it.text.into_owned(), json_of),
                ));
            }
            all
        });
        assert_eq!(packed, texts);
        count
    }

    #[test]
    fn packed_records_equal_their_json_and_invalid_ones_are_not_packed() {
        let nodes = "id:ID(N),:LABEL,z:LONG,content,a:DOUBLE,t:STRING[],b:BOOLEAN,s\n\
            1,A;B,-7,\"x \"\"y\"\"\",3,p;q,true,é\n\
            2,,9223372036854775807,,5e-324,,NA,NA\n\
            3,B,seven,,,,,\n\
            ,A,1,,,,,\n\
            5,B\n";
        assert_eq!(
            assert_same_either_way("--keep-as-property=id --relabel=B=C,D", nodes),
            3
        );
        let typed = ":ID,text,d:date,p:point,f:double[],n:long,u:long\n\
            1, a ,2024-02-29,\"{x:1,y:2}\",1;NaN,7,\n\
            2,\"\",,,\"\",,\n\
            3,,2023-02-29,,,,\n\
            4,,,,,,18446744073709551615\n";
        assert_eq!(assert_same_either_way("--decimal=point", typed), 2);
        let edges =
            "from,to,relation,weight,n\na,b,r,0.5,1\nc,c,,,\na,,r,,2\nb,c,r,1.5,3\nb,d,,,4\n";
        assert_eq!(
            assert_same_either_way("--undirected --column=weight=weight", edges),
            5
        );
    }
}
