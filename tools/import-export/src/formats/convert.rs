//! The second pass over a table: rows become records.

use std::borrow::Cow;
use std::sync::Arc;

use engram_types::limits::PROPERTIES_BYTES_MAX;
use engram_types::model::{self, Relation};
use engram_types::rows::PackedValue;
use serde_json::{Map, Value};

use super::draft::{Draft, Properties, value_of};
use super::graph_values::{from_json, from_text};
use super::header::{Role, Type};
use super::jsonl::BadLine;
use super::mapping::{Field, Mapping};
use super::record::millis;
use super::records::{Conversion, Kind, ReadRecords, Record, json_of};
use super::source::Source;
use super::table::{Cell, Row, Rows, Table};
use super::values::{self, is_missing, literal, members, shown, typed};

/// The evidence in one row of an export. Each unit of it becomes a record.
const ROW_EVIDENCE_MAX: f64 = 1e9;

pub(super) fn converted(name: &str, table: Table, mapping: Mapping) -> Source {
    let (records, lists_relationships) =
        ((mapping.kind, mapping.rows), mapping.lists_relationships);
    let (dimension, mapping) = (mapping.dimension, Arc::new(mapping));
    let conversion = Conversion {
        dimension,
        open: Arc::new(move || {
            let mut order = Vec::from_iter(0..mapping.fields.len());
            order.sort_by_key(|at| &mapping.fields[*at].property);
            Ok(Box::new(Converted {
                mapping: Arc::clone(&mapping),
                order,
                rows: (table.rows)()?,
                row: Row::default(),
                cells: Cells::default(),
                rest: Rest::None,
            }))
        }),
    };
    let mut source = Source::converted(name, records, conversion);
    source.lists_relationships = lists_relationships;
    source
}

/// One pass over the records of a table.
struct Converted {
    mapping: Arc<Mapping>,
    /// The columns by the name of their property, in which order a draft takes them. Those without one come first.
    order: Vec<usize>,
    rows: Rows,
    row: Row,
    cells: Cells,
    rest: Rest,
}

/// What the current row still has after its last record.
enum Rest {
    None,
    /// The other direction of an undirected edge.
    Reverse,
    /// Evidence of an exported association. A record carries at most one unit.
    Evidence(f64),
}

/// The cells of a row that were read so far.
#[derive(Default)]
struct Cells {
    draft: Draft,
    is_undirected: bool,
    /// The cells of ids that have several columns, with the place of each in its id and its column.
    parts: Vec<(usize, usize, String)>,
    ordinal: Option<String>,
    /// The members of a column of objects.
    members: Map<String, Value>,
}

impl ReadRecords for Converted {
    fn next_record(&mut self) -> std::io::Result<Option<Record<'_>>> {
        let draft = &mut self.cells.draft;
        let mut filled = Ok(());
        match std::mem::replace(&mut self.rest, Rest::None) {
            Rest::Reverse => std::mem::swap(&mut draft.id, &mut draft.to),
            Rest::Evidence(evidence) => {
                draft.properties = Properties::default();
                self.take_unit(evidence);
            }
            Rest::None if self.rows.read(&mut self.row)? => filled = self.fill(),
            Rest::None => return Ok(None),
        }
        let (draft, kind) = (&self.cells.draft, self.mapping.kind);
        // A row that was read whole is reported as JSON, which can be imported without the table's header.
        let raw = if filled.is_err() { &self.row.raw } else { "" };
        let mut record = draft.record((kind, self.row.line), filled, raw);
        if record.row.is_err() {
            self.rest = Rest::None;
            if raw.is_empty() {
                record.text = json_of(&draft.row(kind), draft.times).into();
            }
        }
        Ok(Some(record))
    }
}

impl Converted {
    /// Makes the first record of the current row. The problem is that of its leftmost bad cell.
    fn fill(&mut self) -> Result<(), BadLine> {
        let (mapping, row, cells) = (&*self.mapping, &mut self.row, &mut self.cells);
        cells.draft.clear();
        cells.is_undirected = mapping.is_undirected || row.is_undirected;
        match (mapping.kind, &mapping.name) {
            (Kind::Memories, label) => cells.draft.labels.extend(label.clone()),
            (Kind::Edges, Some(relation)) => cells.draft.text.push_str(relation),
            (Kind::Edges, None) => {}
        }
        let mut first: Option<(usize, BadLine)> = None;
        for &at in &self.order {
            let added = cells.add((at, &mapping.fields[at]), row.cells.get(at));
            if let Err(bad) = added
                && first.as_ref().is_none_or(|it| at < it.0)
            {
                first = Some((at, bad));
            }
        }
        let finished = cells.finish(mapping);
        if mapping.total_row == Some(row.line) {
            return Err("it is the sum of the rows above it".to_owned().into());
        }
        if let Some(problem) = row.problem.take() {
            return Err(problem.into());
        }
        if let Some((at, BadLine { code, reason })) = first {
            let column = shown(&mapping.fields[at].column.heading);
            let reason = format!("column {column}: {reason}");
            return Err(BadLine { code, reason });
        }
        if mapping.kind == Kind::Edges {
            let has_units = |it: &f64| mapping.is_export && *it > 1.0 && *it <= ROW_EVIDENCE_MAX;
            if let Some(evidence) = cells.draft.confidence.filter(has_units) {
                self.take_unit(evidence);
            } else if cells.is_undirected && cells.draft.id != cells.draft.to {
                self.rest = Rest::Reverse;
            }
        }
        finished
    }

    fn take_unit(&mut self, evidence: f64) {
        self.cells.draft.confidence = Some(evidence.min(1.0));
        if evidence > 1.0 {
            self.rest = Rest::Evidence(evidence - 1.0);
        }
    }
}

/// A cell that has a value.
#[derive(Clone, Copy)]
enum Given<'a> {
    /// Its type depends on its column.
    Text(&'a str),
    Typed(&'a Value),
}

impl<'a> Given<'a> {
    fn text(self) -> Cow<'a, str> {
        match self {
            Self::Text(text) => text.into(),
            Self::Typed(Value::String(text)) => text.into(),
            Self::Typed(other) => other.to_string().into(),
        }
    }

    fn json(self) -> Value {
        match self {
            Self::Text(text) => text.into(),
            Self::Typed(value) => value.clone(),
        }
    }
}

fn id_of(draft: &mut Draft, role: Role) -> &mut String {
    match role {
        Role::To => &mut draft.to,
        _ => &mut draft.id,
    }
}

impl Cells {
    fn add(&mut self, (at, field): (usize, &Field), cell: Option<&Cell>) -> Result<(), BadLine> {
        let (role, draft) = (field.role, &mut self.draft);
        let given = match cell.unwrap_or(&Cell::Empty) {
            _ if role == Role::Skip => return Ok(()),
            Cell::Empty | Cell::NotANumber if role.is_id() => {
                return Err("it is empty".to_owned().into());
            }
            Cell::NotANumber if matches!(role, Role::Weight | Role::Confidence) => {
                Given::Text("NaN")
            }
            Cell::Empty | Cell::NotANumber => return Ok(()),
            Cell::Bad(reason) => return Err(reason.clone().into()),
            Cell::Text(text) => Given::Text(text),
            Cell::Value(value) => Given::Typed(value),
        };
        let time = || {
            number(field, given)?
                .and_then(|it| it.as_f64())
                .map(millis)
                .transpose()
        };
        match role {
            Role::Id | Role::From | Role::To => {
                let whole = match given {
                    Given::Text(text) => Cow::Borrowed(text),
                    Given::Typed(value) => id(value.clone())?.into(),
                };
                let (id, buffer) = (field.id_in(&whole), id_of(draft, role));
                match (field.part, &field.column.id_space) {
                    (Some(place), _) => self.parts.push((place, at, id.to_owned())),
                    (None, Some(space)) => buffer.extend([space, ":", id]),
                    (None, None) => buffer.push_str(id),
                }
                keep(draft, field, id)?;
            }
            Role::Content | Role::Relation => {
                let text = given.text();
                text.as_ref().clone_into(&mut draft.text);
                keep(draft, field, &text)?;
            }
            Role::EmbeddingModel => draft.embedding_model = given.text().into_owned(),
            Role::Ordinal => self.ordinal = Some(given.text().into_owned()),
            Role::Labels => match given {
                Given::Text(word) if is_word(word) => draft.labels.push(word.to_owned()),
                _ => draft.labels.extend(labels(field, given.json())),
            },
            Role::Embedding => draft.embedding = embedding(given)?,
            Role::Weight | Role::Confidence => {
                let Some(number) = number(field, given)? else {
                    return Ok(());
                };
                match role {
                    Role::Weight => draft.weight = number.as_f64(),
                    _ => draft.confidence = number.as_f64(),
                }
                if let Some(name) = &field.property {
                    draft.push_json(name, kept_number(field, number))?;
                }
            }
            Role::Expires => draft.expires_at_millis = time()?,
            Role::Created => draft.times.created = time()?,
            Role::Updated => draft.times.updated = time()?,
            Role::Direction => {
                self.is_undirected |= given.text().eq_ignore_ascii_case("undirected")
            }
            Role::Properties => self.members = object(given.json())?,
            Role::Property => add_property(draft, field, given)?,
            Role::Skip => {}
        }
        Ok(())
    }

    /// Does what depends on several cells.
    fn finish(&mut self, mapping: &Mapping) -> Result<(), BadLine> {
        self.join_parts(mapping);
        let (draft, ordinal) = (&mut self.draft, self.ordinal.take());
        if !mapping.relabelled.is_empty() {
            for label in std::mem::take(&mut draft.labels) {
                match mapping.relabelled.get(&label) {
                    Some(labels) => draft.labels.extend_from_slice(labels),
                    None => draft.labels.push(label),
                }
            }
        }
        if !self.members.is_empty() {
            let mut members = Vec::new();
            for (key, value) in std::mem::take(&mut self.members) {
                if draft.keeps(&value) {
                    members.push((key, value_of(value)?));
                }
            }
            // A column of its own overrules a member.
            draft.properties.edit(|columns| {
                members.extend(std::mem::take(columns));
                *columns = model::Values::from_iter(members);
            })?;
        }
        // The property that repeats the content gives way if the properties are too large with it.
        if draft.properties.bytes() > PROPERTIES_BYTES_MAX
            && let Some(content) = mapping.fields.iter().find(|it| it.role == Role::Content)
            && let Some(name) = &content.property
        {
            draft.properties.edit(|all| drop(all.remove(name)))?;
        }
        if let Some(ordinal) = ordinal {
            let relation = Relation::new(&draft.text);
            let relation = relation.ok_or_else(|| "the row has no type".to_owned())?;
            draft.text = relation.parallel_prefix() + &ordinal;
        }
        Ok(())
    }

    fn join_parts(&mut self, mapping: &Mapping) {
        self.parts.sort_unstable();
        let mut begun = Vec::new();
        for (_, at, part) in self.parts.drain(..) {
            let field = &mapping.fields[at];
            let id = id_of(&mut self.draft, field.role);
            if !begun.contains(&field.role) {
                begun.push(field.role);
                let mut columns = mapping.fields.iter().filter(|it| it.role == field.role);
                let space = columns.find_map(|it| it.column.id_space.as_deref());
                id.extend(space.into_iter().flat_map(|it| [it, ":"]));
            } else if !field.is_concatenated() {
                id.push(':');
            }
            match field.is_concatenated() {
                true => id.push_str(&part),
                // Escaped, so that `a:b` and `c` give another id than `a` and `b:c`.
                false => id.push_str(&part.replace('\\', "\\\\").replace(':', "\\:")),
            }
        }
    }
}

/// Stores the text of an id or a content as a property too, if the field asks for that.
fn keep(draft: &mut Draft, field: &Field, text: &str) -> Result<(), BadLine> {
    let Some(name) = &field.property else {
        return Ok(());
    };
    if let Some(value) = plain(field, text) {
        return draft.properties.push(name, &value);
    }
    let value = typed(text, field.of, field.decimal)?;
    value.map_or(Ok(()), |it| draft.push_json(name, it))
}

/// The value of a text that needs no conversion that could fail.
fn plain<'a>(field: &Field, text: &'a str) -> Option<PackedValue<'a>> {
    match field.of {
        Type::Text => Some(PackedValue::Text(text)),
        Type::Integer => {
            let integer = text.parse::<i64>().ok()?;
            Some(PackedValue::Other(model::Value::Integer(integer.into())))
        }
        _ => None,
    }
}

fn add_property(draft: &mut Draft, field: &Field, given: Given<'_>) -> Result<(), BadLine> {
    let (name, column) = (field.property.as_deref().unwrap_or_default(), &field.column);
    let is_scalar = column.tagged.is_none() && column.notation.is_none() && !column.is_list;
    let value = match given {
        Given::Text(text) => match plain(field, text).filter(|_| is_scalar) {
            Some(value) => return draft.properties.push(name, &value),
            None => from_text(field, text)?,
        },
        Given::Typed(_) if column.is_retyped || column.tagged.is_some() => {
            from_text(field, &given.text())?
        }
        Given::Typed(value) => Some(from_json(value.clone())),
    };
    value.map_or(Ok(()), |it| draft.push_json(name, it))
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_alphanumeric())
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

fn labels(field: &Field, value: Value) -> Vec<String> {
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

fn embedding(given: Given<'_>) -> Result<Vec<f32>, String> {
    let component = |item: &Value| {
        let component = item
            .as_f64()
            .map(|it| it as f32)
            .filter(|it| it.is_finite());
        component.ok_or_else(|| "a component is missing or is not a finite number".to_owned())
    };
    match given {
        Given::Typed(Value::Array(items)) => items.iter().map(component).collect(),
        _ if is_missing(&given.text()) => Ok(Vec::new()),
        _ => values::vector(&given.text()),
    }
}

fn number(field: &Field, given: Given<'_>) -> Result<Option<Value>, String> {
    if let Given::Typed(number @ Value::Number(_)) = given {
        return Ok(Some(number.clone()));
    }
    let text = given.text();
    // As in JSON, a weight of NaN may be a failed computation, which the default would hide.
    let is_unit = matches!(field.role, Role::Weight | Role::Confidence);
    match values::number(&text, field.decimal) {
        Some(number) => Ok(Some(number.into())),
        None if is_missing(&text) && !(is_unit && text.eq_ignore_ascii_case("nan")) => Ok(None),
        None => Err(format!("{} is not a finite number", shown(&text))),
    }
}

/// A weight or a confidence as the property of its column.
fn kept_number(field: &Field, number: Value) -> Value {
    match field.of {
        Type::Float => number.as_f64().into(),
        _ => number,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::{Opened, ReadOptions, Request, open};

    #[derive(clap::Parser)]
    struct Flags {
        #[command(flatten)]
        options: ReadOptions,
    }

    /// The JSON of each record, or the code and the reason of its rejection.
    fn records(flags: &str, text: &'static str) -> Vec<String> {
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
        let Opened::Records(parts) = open(source, request).unwrap() else {
            panic!("it is no diff");
        };
        let (mut records, mut all) = (parts[0].0.records().unwrap(), Vec::new());
        while let Some(it) = records.next_record().unwrap() {
            all.push(match it.row {
                Ok(row) => json_of(&row, it.times),
                Err(bad) => format!("line {}: {} {bad}", it.number, bad.code),
            });
        }
        all
    }

    #[test]
    fn properties_are_sorted_and_the_leftmost_bad_cell_is_named() {
        let nodes = "id:ID(N),:LABEL,z:LONG,a:DOUBLE,t:STRING[]\n\
            1,A;B,-7,3,p;q\n\
            2,B,seven,many,\n\
            ,A,1,,\n";
        let expected = [
            r#"{"id":"N:1","labels":["Name","A","C","D"],"properties":{"a":3.0,"id":1,"t":["p","q"],"z":-7}}"#,
            r#"line 3: MALFORMED_LINE column "z:LONG": "seven" is not an integer of up to 64 bits"#,
            r#"line 4: MALFORMED_LINE column "id:ID(N)": it is empty"#,
        ];
        let found = records("--keep-as-property=id --relabel=B=C,D", nodes);
        assert_eq!(found, expected);
    }

    #[test]
    fn an_undirected_row_is_two_records_unless_it_is_a_loop_or_is_rejected() {
        let edges = "from,to,weight,n\na,b,0.5,1\nc,c,,\nb,c,1.5,3\n";
        let found = records("--undirected --column=weight=weight", edges);
        let expected = [
            r#"{"from":"a","relation":"Name","to":"b","weight":0.5,"properties":{"n":1}}"#,
            r#"{"from":"b","relation":"Name","to":"a","weight":0.5,"properties":{"n":1}}"#,
            r#"{"from":"c","relation":"Name","to":"c"}"#,
        ];
        assert_eq!(found[..3], expected);
        assert!(
            found.len() == 4 && found[3].starts_with("line 4: OUT_OF_RANGE"),
            "{found:?}"
        );
    }

    #[test]
    fn the_parts_of_an_id_keep_their_order_and_a_column_overrules_a_member() {
        let nodes = "b,a,properties\nx:y,z,\"{\"\"a\"\":1,\"\"c\"\":2}\"\n";
        let expected =
            r#"{"id":"x\\:y:z","labels":["Name"],"properties":{"a":"z","b":"x:y","c":2}}"#;
        assert_eq!(records("--column=b=id --column=a=id", nodes), [expected]);
    }
}
