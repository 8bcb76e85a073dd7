//! Turns the rows of a table into packed records, without JSON.
//!
//! What must hold: a packed record is valid except for its embedding, and equals what its JSON from
//! [`super::convert`] would parse to. Every other row is left to that module, which also names its problems.

use engram_client::types as v1;
use engram_types::limits;
use engram_types::model::{self, MemoryId, Relation, Unit};
use engram_types::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow, PackedValue};
use serde_json::Value;

use super::convert;
use super::graph_values::from_text;
use super::header::{Role, Type};
use super::mapping::{Field, Mapping};
use super::records::Kind;
use super::table::{Cell, Row};
use super::values::{self, typed};

/// One record, in buffers that the next one reuses.
#[derive(Default)]
pub(super) struct Packer {
    /// The columns, by the name of their property.
    order: Vec<usize>,
    /// The id of a memory, or the source of an association.
    id: String,
    to: String,
    /// The content of a memory, or the relation of an association.
    text: String,
    /// Those in the row, before `--relabel`.
    labels: Vec<String>,
    embedding: Vec<f32>,
    weight: Option<f64>,
    confidence: Option<f64>,
    properties: Vec<u8>,
    property_count: usize,
    property_bytes: usize,
}

fn json(cell: &Cell) -> Option<Value> {
    match cell {
        Cell::Text(text) => Some(text.as_str().into()),
        Cell::Value(value) => Some(value.clone()),
        Cell::Empty | Cell::NotANumber | Cell::Bad(_) => None,
    }
}

fn text(cell: &Cell) -> Option<&str> {
    match cell {
        Cell::Text(text) | Cell::Value(Value::String(text)) => Some(text),
        _ => None,
    }
}

/// Whether the cell needs no conversion that could fail.
fn is_plain(field: &Field, text: &str) -> bool {
    let is_integer = field.of == Type::Integer && text.parse::<i64>().is_ok();
    let column = &field.column;
    let is_scalar = column.tagged.is_none() && column.notation.is_none() && !column.is_list;
    is_scalar && (field.of == Type::Text || is_integer)
}

fn unit(field: &Field, cell: &Cell) -> Option<f64> {
    let number = match text(cell) {
        Some(text) => values::number(text, field.decimal)?.as_f64(),
        None => json(cell)?.as_f64(),
    };
    number.filter(|it| Unit::from_f64(*it).is_ok())
}

impl Packer {
    pub fn new(mapping: &Mapping) -> Self {
        let mut order = Vec::from_iter(0..mapping.fields.len());
        order.sort_by_key(|at| &mapping.fields[*at].property);
        Self {
            order,
            ..Self::default()
        }
    }

    /// Returns `None` if the row has to be converted to JSON.
    pub fn fill(&mut self, mapping: &Mapping, row: &Row) -> Option<()> {
        for buffer in [&mut self.id, &mut self.to, &mut self.text] {
            buffer.clear();
        }
        self.labels.clear();
        self.embedding.clear();
        self.properties.clear();
        (self.weight, self.confidence) = (None, None);
        (self.property_count, self.property_bytes) = (0, 0);
        if let (Kind::Edges, Some(relation)) = (mapping.kind, &mapping.name) {
            self.text.push_str(relation);
        }
        for position in 0..self.order.len() {
            let at = self.order[position];
            self.add(
                &mapping.fields[at],
                row.cells.get(at).unwrap_or(&Cell::Empty),
            )?;
        }
        (row.problem.is_none() && self.is_valid(mapping)).then_some(())
    }

    fn is_valid(&self, mapping: &Mapping) -> bool {
        let is_label = |(position, label): (usize, &str)| {
            position < limits::LABELS_MAX && (1..=limits::LABEL_BYTES_MAX).contains(&label.len())
        };
        MemoryId::check(&self.id).is_ok()
            && match mapping.kind {
                Kind::Memories => {
                    self.text.len() <= limits::CONTENT_BYTES_MAX
                        && self.labels(mapping).enumerate().all(is_label)
                        && self.property_count <= limits::PROPERTIES_MAX
                        && self.property_bytes <= limits::PROPERTIES_BYTES_MAX
                }
                Kind::Edges => {
                    MemoryId::check(&self.to).is_ok()
                        && Relation::is_name(&self.text)
                        && self.property_count <= limits::EDGE_PROPERTIES_MAX
                        && self.property_bytes <= limits::EDGE_PROPERTIES_BYTES_MAX
                }
            }
    }

    fn add(&mut self, field: &Field, cell: &Cell) -> Option<()> {
        match field.role {
            Role::Skip => {}
            _ if field.part.is_some() => return None,
            _ if matches!(cell, Cell::Empty) => {}
            Role::Id | Role::From | Role::To => match text(cell) {
                Some(id) => self.set_id(field, field.id_in(id))?,
                None => self.set_id(field, &convert::id(json(cell)?).ok()?)?,
            },
            Role::Content | Role::Relation => {
                text(cell)?.clone_into(&mut self.text);
                self.keep(field, text(cell)?)?;
            }
            Role::Labels => match text(cell) {
                Some(word)
                    if !word.is_empty() && word.bytes().all(|it| it.is_ascii_alphanumeric()) =>
                {
                    self.labels.push(word.to_owned());
                }
                _ => self.labels.extend(convert::labels(field, json(cell)?)),
            },
            Role::Embedding => self.embedding = convert::embedding(json(cell)?).ok()?,
            Role::Weight | Role::Confidence if field.is_kept => return None,
            Role::Weight => self.weight = Some(unit(field, cell)?),
            Role::Confidence => self.confidence = Some(unit(field, cell)?),
            Role::Property => self.add_property(field, cell)?,
            Role::EmbeddingModel
            | Role::Expires
            | Role::Created
            | Role::Updated
            | Role::Direction
            | Role::Ordinal
            | Role::Properties => return None,
        }
        Some(())
    }

    fn set_id(&mut self, field: &Field, id: &str) -> Option<()> {
        let buffer = match field.role {
            Role::To => &mut self.to,
            _ => &mut self.id,
        };
        if let Some(space) = &field.column.id_space {
            buffer.push_str(space);
            buffer.push(':');
        }
        buffer.push_str(id);
        self.keep(field, id)
    }

    /// Stores the text of an id or a content as a property too, if the field asks for that.
    fn keep(&mut self, field: &Field, text: &str) -> Option<()> {
        match field.property {
            Some(_) => self.push_typed(field, text),
            None => Some(()),
        }
    }

    fn add_property(&mut self, field: &Field, cell: &Cell) -> Option<()> {
        match cell {
            Cell::Value(value) => {
                self.push_json(field, convert::typed_property(field, value.clone()).ok()?)
            }
            _ if is_plain(field, text(cell)?) => self.push_typed(field, text(cell)?),
            _ => self.push_json(field, from_text(field, text(cell)?).ok()?),
        }
    }

    fn push_typed(&mut self, field: &Field, text: &str) -> Option<()> {
        if field.of == Type::Text {
            return self.push(field, &PackedValue::Text(text));
        }
        if field.of == Type::Integer
            && let Ok(integer) = text.parse::<i64>()
        {
            return self.push(
                field,
                &PackedValue::Other(model::Value::Integer(integer.into())),
            );
        }
        self.push_json(field, typed(text, field.of, field.decimal).ok()?)
    }

    fn push_json(&mut self, field: &Field, value: Option<Value>) -> Option<()> {
        match value {
            None | Some(Value::Null) => Some(()),
            Some(value) => self.push(
                field,
                &PackedValue::Other(v1::Value::from(value).try_into().ok()?),
            ),
        }
    }

    fn push(&mut self, field: &Field, value: &PackedValue<'_>) -> Option<()> {
        let key = field.property.as_deref()?;
        self.property_count += 1;
        self.property_bytes += value.checked_bytes(key).ok()?;
        value.pack(key, &mut self.properties);
        Some(())
    }

    fn labels<'a>(&'a self, mapping: &'a Mapping) -> impl Iterator<Item = &'a str> {
        let relabelled = |label: &'a String| match mapping.relabelled.get(label) {
            Some(labels) => labels.as_slice(),
            None => std::slice::from_ref(label),
        };
        let given = mapping.name.iter().chain(&self.labels);
        given.flat_map(relabelled).map(String::as_str)
    }

    /// Swaps the ends; false for a loop, which has only one direction.
    pub fn reverse(&mut self) -> bool {
        std::mem::swap(&mut self.id, &mut self.to);
        self.id != self.to
    }

    pub fn record<'a>(&'a self, mapping: &'a Mapping) -> PackedRow<'a> {
        let properties = PackedProperties(&self.properties);
        match mapping.kind {
            Kind::Memories => PackedRow::Memory(MemoryRow {
                id: &self.id,
                content: &self.text,
                embedding: self.embedding.clone(),
                labels: self.labels(mapping).collect(),
                confidence: self.confidence,
                properties,
                ..MemoryRow::default()
            }),
            Kind::Edges => PackedRow::Edge(EdgeRow {
                from: &self.id,
                to: &self.to,
                relation: &self.text,
                weight: self.weight,
                confidence: self.confidence,
                properties,
            }),
        }
    }
}
