//! The labels and cells of one memory or edge, on their way into columns or as a change beside them.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};

use super::names::{Name, Names, Namespace};
use crate::checkpoint::scaled;
use crate::edges::EdgeValue;
use crate::keys;
use crate::partition::records::StateRecord;
use crate::partition::records::borrowed::{BorrowedMemory, visit_edge_properties};
use crate::planted::Limit;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::types::{Decay, HashSlot, Memory, Relation, Sequence, Unit, Value, Values};
use crate::value::{Cell, Number, PropertiesRef, ValueRef, doubles, singles, tags};

/// A larger value stays in its record.
const CELL_BYTES_MAX: Limit = scaled(32 << 10, 200);

/// The type of a cell. The numbers are stored in checkpoints.
pub mod kind {
    pub const INTEGER: u8 = 0;
    pub const FLOAT: u8 = 1;
    pub const BOOLEAN: u8 = 2;
    pub const OMITTED: u8 = 3;
    pub const TEXT: u8 = 4;
    pub const ENCODED: u8 = 5;
    /// The next two are flags on it.
    pub const VECTOR: u8 = 8;
    pub const DOUBLE: u8 = 1;
    pub const PACKED: u8 = 2;
    pub const DATE: u8 = 16;
    pub const LOCAL_DATE_TIME: u8 = 17;
    /// In UTC. The steps of any other offset are added to it.
    pub const DATE_TIME: u8 = 128;

    /// Whether the payload is a position in a heap.
    #[inline]
    pub fn is_in_heap(kind: u8) -> bool {
        (TEXT..DATE).contains(&kind)
    }
}

/// Appends bytes after their length, and returns the position.
pub fn push_bytes(heap: &mut Vec<u8>, bytes: &[u8]) -> i64 {
    let position = heap.len();
    heap.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
    heap.extend_from_slice(bytes);
    position as i64
}

#[inline(always)]
pub fn bytes_at(heap: &[u8], position: i64) -> &[u8] {
    let entry = &heap[position as usize..];
    &entry[2..2 + usize::from(u16::from_le_bytes([entry[0], entry[1]]))]
}

#[inline(always)]
pub fn cell(kind: u8, payload: i64, heap: &[u8]) -> Cell<'_> {
    match kind {
        kind::INTEGER => Cell::Integer(payload),
        kind::FLOAT => Cell::Float(f64::from_bits(payload as u64)),
        kind::BOOLEAN => Cell::Boolean(payload != 0),
        kind::OMITTED => Cell::Omitted,
        kind::TEXT => Cell::Text(bytes_at(heap, payload)),
        kind::ENCODED => Cell::Encoded(bytes_at(heap, payload)),
        kind::DATE => Cell::Date(payload),
        kind::LOCAL_DATE_TIME => Cell::LocalDateTime(payload),
        _ if !kind::is_in_heap(kind) => {
            Cell::DateTime(payload, kind.wrapping_sub(kind::DATE_TIME) as i8)
        }
        _ => Cell::Vector {
            bytes: bytes_at(heap, payload),
            is_double: kind & kind::DOUBLE != 0,
            is_packed: kind & kind::PACKED != 0,
        },
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Entry {
    pub key: Name,
    pub kind: u8,
    pub payload: i64,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Row {
    /// The numbers of [`Name::NODE`], the scope and the labels. An edge and a missing memory have none.
    pub labels: Vec<u32>,
    pub entries: Vec<Entry>,
    pub heap: Vec<u8>,
}

/// An edge that has evidence.
pub struct LiveEdge<'a> {
    pub relation: &'a Relation,
    pub target: &'a str,
    pub value: &'a EdgeValue,
    pub properties: &'a Values,
}

impl Row {
    pub fn get(&self, key: Name) -> Cell<'_> {
        let entry = self.entries.iter().find(|it| it.key == key);
        entry.map_or(Cell::Null, |it| cell(it.kind, it.payload, &self.heap))
    }

    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + size_of_val(&*self.labels)
            + size_of_val(&*self.entries)
            + self.heap.len()
    }

    /// Becomes a copy, in the buffers that it has.
    pub fn assign(&mut self, other: &Self) {
        self.labels.clone_from(&other.labels);
        self.entries.clone_from(&other.entries);
        self.heap.clone_from(&other.heap);
    }

    /// Replaces the number of each name by the one at its position.
    pub fn rename(&mut self, names: &[Name]) {
        (self.labels.iter_mut()).for_each(|it| *it = names[*it as usize].0);
        for entry in &mut self.entries {
            if entry.key == Name::RELATION {
                entry.payload = names[entry.payload as usize].0.into();
            }
            entry.key = names[entry.key.index()];
        }
    }

    pub fn clear(&mut self) {
        self.labels.clear();
        self.entries.clear();
        self.heap.clear();
    }

    pub fn set_memory(&mut self, memory: &Memory, names: &mut Names) {
        self.set_labels(
            memory.id.as_str(),
            memory.labels.iter().map(String::as_str),
            names,
        );
        for (key, value) in PropertiesRef::new(&memory.properties, &memory.values).iter() {
            self.push_value(names.intern(Namespace::Graph, key), value);
        }
        self.push_fields(
            memory.version,
            &memory.content,
            memory.confidence,
            memory.expires_at_millis,
        );
    }

    pub(crate) fn set_borrowed(&mut self, memory: &BorrowedMemory<'_>, names: &mut Names) {
        let fields = &memory.fields;
        self.set_labels(memory.id, fields.labels.iter().copied(), names);
        for (key, value) in fields.properties() {
            self.push_value(names.intern(Namespace::Graph, key), value);
        }
        self.push_fields(
            memory.version,
            memory.content,
            fields.confidence,
            fields.expires_at_millis,
        );
    }

    pub(crate) fn add_edge_properties(
        &mut self,
        encoded: &[u8],
        names: &mut Names,
    ) -> Result<(), StorageError> {
        let visited = visit_edge_properties(encoded, |key, value| {
            self.push_value(names.intern(Namespace::Graph, key), value)
        });
        visited.map_err(|error| error.at("the properties of an edge"))
    }

    fn set_labels<'a>(
        &mut self,
        id: &str,
        labels: impl Iterator<Item = &'a str>,
        names: &mut Names,
    ) {
        self.clear();
        self.labels.push(Name::NODE.0);
        (self.labels).extend(
            split_id(id)
                .0
                .map(|it| names.intern(Namespace::Scope, it).0),
        );
        (self.labels).extend(labels.map(|it| names.intern(Namespace::Graph, it).0));
    }

    fn push_fields(
        &mut self,
        version: Sequence,
        content: &str,
        confidence: Unit,
        expiry: Option<u64>,
    ) {
        self.push(Name::VERSION, kind::INTEGER, version.0 as i64);
        if !content.is_empty() {
            self.push_bytes(Name::CONTENT, kind::TEXT, content.as_bytes());
        }
        if confidence != Unit::ONE {
            self.push_float(Name::CONFIDENCE, confidence.to_decimal());
        }
        if let Some(Ok(millis)) = expiry.map(i64::try_from) {
            self.push(Name::EXPIRES_AT, kind::INTEGER, millis);
        }
    }

    /// Returns the edge's type. `is_local` says that the partition has its target, which saves hashing the id.
    pub(crate) fn set_edge(
        &mut self,
        edge: &LiveEdge<'_>,
        is_local: bool,
        state: &StateRecord,
        names: &mut Names,
    ) -> Name {
        self.clear();
        for (key, value) in edge.properties {
            self.push_value(names.intern(Namespace::Graph, key), value.view());
        }
        let weight = edge.value.weight(&Decay::None, 0);
        if weight != Unit::ONE {
            self.push(Name::WEIGHT, kind::INTEGER, weight.bits() as i64);
        }
        if state.config.decay != Decay::None {
            self.push(
                Name::STAMP,
                kind::INTEGER,
                edge.value.newest.millis() as i64,
            );
        }
        let slot = (!is_local).then(|| HashSlot::of(edge.target));
        if let Some(slot) = slot.filter(|it| !state.slots.contains(*it)) {
            self.push(Name::SLOT, kind::INTEGER, slot.0.into());
        }
        let (relation, type_name) = (edge.relation.as_str(), edge.relation.type_name());
        if relation.len() != type_name.len() {
            self.push(
                Name::RELATION,
                kind::INTEGER,
                names.intern(Namespace::Graph, relation).0.into(),
            );
        }
        names.intern(Namespace::Graph, type_name)
    }

    fn push(&mut self, key: Name, kind: u8, payload: i64) {
        self.entries.push(Entry { key, kind, payload });
    }

    fn push_float(&mut self, key: Name, float: f64) {
        self.push(key, kind::FLOAT, float.to_bits() as i64);
    }

    fn push_bytes(&mut self, key: Name, kind: u8, bytes: &[u8]) {
        if bytes.len() > CELL_BYTES_MAX.get() {
            return self.push(key, kind::OMITTED, 0);
        }
        let position = push_bytes(&mut self.heap, bytes);
        self.push(key, kind, position);
    }

    pub(crate) fn push_value(&mut self, key: Name, value: ValueRef<'_>) {
        match value {
            ValueRef::Null => self.push(Name::HAS_NULL, kind::BOOLEAN, 1),
            ValueRef::Boolean(it) => self.push(key, kind::BOOLEAN, it.into()),
            ValueRef::Number(Number::Integer(it)) if let Ok(it) = i64::try_from(it) => {
                self.push(key, kind::INTEGER, it)
            }
            ValueRef::Number(Number::Float(it)) => self.push_float(key, it),
            ValueRef::Text(it) => self.push_bytes(key, kind::TEXT, it.as_bytes()),
            _ if let Some((kind, payload)) = time(value) => self.push(key, kind, payload),
            _ => match packed_vector(value).or_else(|| listed_vector(value)) {
                Some((flags, bytes)) => self.push_bytes(key, kind::VECTOR | flags, &bytes),
                None => self.push_bytes(key, kind::ENCODED, &keys::encode(&value.to_value())),
            },
        }
    }
}

/// The kind and the payload of a time that fits a cell.
fn time(value: ValueRef<'_>) -> Option<(u8, i64)> {
    let ValueRef::Object(fields) = value else {
        return None;
    };
    let (tag, Value::Text(text)) = tags::of(fields)? else {
        return None;
    };
    match Cell::of_time(tag, text)? {
        Cell::Date(days) => Some((kind::DATE, days)),
        Cell::LocalDateTime(nanos) => Some((kind::LOCAL_DATE_TIME, nanos)),
        Cell::DateTime(nanos, steps) => Some((kind::DATE_TIME.wrapping_add_signed(steps), nanos)),
        _ => None,
    }
}

/// The flags and the components of a valid value under [`tags::VECTOR`].
fn packed_vector(value: ValueRef<'_>) -> Option<(u8, Vec<u8>)> {
    let ValueRef::Object(fields) = value else {
        return None;
    };
    let (tags::VECTOR, Value::Text(text)) = tags::of(fields)? else {
        return None;
    };
    if let Some(text) = text.strip_prefix(tags::VECTOR_OF_SINGLES) {
        let bytes = BASE64.decode(text).ok()?;
        let is_valid = bytes.len() % size_of::<f32>() == 0 && singles(&bytes).all(f64::is_finite);
        return is_valid.then_some((kind::PACKED, bytes));
    }
    let bytes = BASE64
        .decode(text.strip_prefix(tags::VECTOR_OF_DOUBLES)?)
        .ok()?;
    let is_valid = bytes.len() % size_of::<f64>() == 0 && doubles(&bytes).all(f64::is_finite);
    is_valid.then_some((kind::PACKED | kind::DOUBLE, bytes))
}

/// The flags and the components of a list of finite floats.
fn listed_vector(value: ValueRef<'_>) -> Option<(u8, Vec<u8>)> {
    let floats = value.members().map(|it| match it {
        ValueRef::Number(Number::Float(float)) if float.is_finite() => Some(float),
        _ => None,
    });
    let floats = floats
        .collect::<Option<Vec<f64>>>()
        .filter(|it| !it.is_empty())?;
    Some(match floats.iter().all(|it| f64::from(*it as f32) == *it) {
        true => (
            0,
            floats
                .iter()
                .flat_map(|it| (*it as f32).to_le_bytes())
                .collect(),
        ),
        false => (
            kind::DOUBLE,
            floats.iter().flat_map(|it| it.to_le_bytes()).collect(),
        ),
    })
}
