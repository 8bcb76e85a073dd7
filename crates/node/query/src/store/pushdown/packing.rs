//! Packs cells and values for another node. A node travels as its part and its hash, and never as a position.
//!
//! Only nodes of one version exchange these bytes, so they are no stored format.

use std::sync::Arc;

use engram_core::types::{MemoryHash, Relation};
use engram_core::value::Cell;
use engram_cypher::value::VALUE_DEPTH_MAX;
use engram_cypher::{List, NodeId, Path, RelationshipId, Value};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A partial aggregate or a list of properties adds a level to its values.
const PACKED_DEPTH_MAX: usize = VALUE_DEPTH_MAX + 2;

mod tag {
    pub const NULL: u8 = 0;
    pub const FALSE: u8 = 1;
    pub const TRUE: u8 = 2;
    pub const INTEGER: u8 = 3;
    pub const FLOAT: u8 = 4;
    pub const TEXT: u8 = 5;
    pub const DATE: u8 = 6;
    pub const LOCAL_DATE_TIME: u8 = 7;
    pub const DATE_TIME: u8 = 8;
    pub const VECTOR: u8 = 9;
    pub const ENCODED: u8 = 10;
    /// In a column: a value that no cell holds.
    pub const VALUE: u8 = 11;
    pub const LIST: u8 = 12;
    pub const PACKED_LIST: u8 = 13;
    pub const MAP: u8 = 14;
    pub const NODE: u8 = 15;
    pub const RELATIONSHIP: u8 = 16;
    pub const PATH: u8 = 17;
    pub const TAGGED: u8 = 18;
    pub const BYTES: u8 = 19;
}

/// Translates between the handles of a store and what they stand for.
pub trait Entities {
    fn place(&self, node: NodeId) -> (usize, MemoryHash);
    fn node(&self, part: usize, hash: MemoryHash) -> Option<NodeId>;
    fn describe(&self, relationship: RelationshipId) -> Option<([NodeId; 2], Relation)>;
    fn relationship(&self, ends: [NodeId; 2], relation: &Relation) -> Option<RelationshipId>;
}

/// What is known of one node or relationship under one key.
#[derive(Clone, Copy, Default)]
pub enum Fact<'b> {
    #[default]
    Unknown,
    Cell(Cell<'b>),
    /// For [`Reader::value`].
    Packed(&'b [u8]),
}

/// Bytes that a message copies as a whole.
#[derive(Clone, Default)]
pub struct Blob(pub Vec<u8>);

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(|it| Self(it.to_vec()))
    }
}

impl FromIterator<MemoryHash> for Blob {
    fn from_iter<I: IntoIterator<Item = MemoryHash>>(hashes: I) -> Self {
        Self(Vec::from_iter(hashes.into_iter().map(|it| it.0)).into_flattened())
    }
}

impl Blob {
    pub fn reader(&self) -> Reader<'_> {
        Reader(&self.0)
    }

    /// For a blob that has nothing else.
    pub fn hashes(&self) -> impl ExactSizeIterator<Item = MemoryHash> {
        self.0.as_chunks().0.iter().map(|it| MemoryHash(*it))
    }

    #[inline]
    pub fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.0.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.0.push(number as u8);
    }

    #[inline]
    fn signed(&mut self, tag: u8, number: i64) {
        self.0.push(tag);
        self.number(((number << 1) ^ (number >> 63)) as u64);
    }

    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.number(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    #[inline]
    pub fn hash(&mut self, hash: MemoryHash) {
        self.0.extend_from_slice(&hash.0);
    }

    /// Returns false for a handle, or a cell that lacks its value.
    #[inline]
    #[must_use]
    pub fn cell(&mut self, cell: Cell<'_>) -> bool {
        match cell {
            Cell::Null => self.0.push(tag::NULL),
            Cell::Boolean(it) => self.0.push(if it { tag::TRUE } else { tag::FALSE }),
            Cell::Integer(it) => self.signed(tag::INTEGER, it),
            Cell::Float(it) => {
                self.0.push(tag::FLOAT);
                self.0.extend_from_slice(&it.to_le_bytes());
            }
            Cell::Text(it) => {
                self.0.push(tag::TEXT);
                self.bytes(it);
            }
            Cell::Date(it) => self.signed(tag::DATE, it),
            Cell::LocalDateTime(it) => self.signed(tag::LOCAL_DATE_TIME, it),
            Cell::DateTime(it, offset) => {
                self.signed(tag::DATE_TIME, it);
                self.0.push(offset as u8);
            }
            Cell::Vector {
                bytes,
                is_double,
                is_packed,
            } => {
                (self.0).extend([tag::VECTOR, is_double.into(), is_packed.into()]);
                self.bytes(bytes);
            }
            Cell::Encoded(it) => {
                self.0.push(tag::ENCODED);
                self.bytes(it);
            }
            Cell::Node(_) | Cell::Relationship(_) | Cell::Omitted => return false,
        }
        true
    }

    /// Puts a value into a column, as a [`Fact::Packed`].
    pub fn packed(&mut self, value: &Value, entities: &dyn Entities) -> Option<()> {
        let mut packed = Self::default();
        packed.value(value, entities)?;
        self.0.push(tag::VALUE);
        self.bytes(&packed.0);
        Some(())
    }

    #[inline]
    pub fn value(&mut self, value: &Value, entities: &dyn Entities) -> Option<()> {
        match value.cell() {
            Some(cell) if self.cell(cell) => Some(()),
            _ => self.composite(value, entities),
        }
    }

    fn composite(&mut self, value: &Value, entities: &dyn Entities) -> Option<()> {
        match value {
            Value::Node(node) => {
                self.0.push(tag::NODE);
                self.node(*node, entities);
            }
            Value::Relationship(relationship) => {
                self.0.push(tag::RELATIONSHIP);
                self.relationship(*relationship, entities)?;
            }
            Value::Path(path) => {
                self.0.push(tag::PATH);
                self.number(path.relationships.len() as u64);
                path.nodes.iter().for_each(|it| self.node(*it, entities));
                (path.relationships.iter()).try_for_each(|it| self.relationship(*it, entities))?;
            }
            Value::List(items) => {
                (self.0).push(if items.is_packed() {
                    tag::PACKED_LIST
                } else {
                    tag::LIST
                });
                self.number(items.len() as u64);
                items.iter().try_for_each(|it| self.value(it, entities))?;
            }
            Value::Bytes(bytes) => {
                self.0.push(tag::BYTES);
                self.bytes(bytes);
            }
            Value::Map(map) => {
                self.0.push(tag::MAP);
                self.number(map.len() as u64);
                for (key, value) in map.iter() {
                    self.bytes(key.as_bytes());
                    self.value(value, entities)?;
                }
            }
            _ => {
                let (kind, text) = value.to_tagged_text()?;
                self.0.push(tag::TAGGED);
                self.bytes(kind.as_bytes());
                self.bytes(text.as_bytes());
            }
        }
        Some(())
    }

    fn node(&mut self, node: NodeId, entities: &dyn Entities) {
        let (part, hash) = entities.place(node);
        self.number(part as u64);
        self.hash(hash);
    }

    fn relationship(
        &mut self,
        relationship: RelationshipId,
        entities: &dyn Entities,
    ) -> Option<()> {
        let (ends, relation) = entities.describe(relationship)?;
        ends.into_iter().for_each(|it| self.node(it, entities));
        self.bytes(relation.as_str().as_bytes());
        Some(())
    }
}

/// Each method returns `None` if the bytes are not what it reads.
pub struct Reader<'b>(pub &'b [u8]);

impl<'b> Reader<'b> {
    #[inline]
    fn byte(&mut self) -> Option<u8> {
        self.0.split_off_first().copied()
    }

    #[inline]
    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    #[inline]
    pub fn number(&mut self) -> Option<u64> {
        let (mut number, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).checked_shl(shift)?;
            if byte < 0x80 {
                return Some(number);
            }
            shift += 7;
        }
    }

    #[inline]
    pub fn index(&mut self) -> Option<usize> {
        self.number()?.try_into().ok()
    }

    /// The number of some items, each of which takes a byte at least.
    fn count(&mut self) -> Option<usize> {
        self.index().filter(|it| *it <= self.0.len())
    }

    #[inline]
    fn signed(&mut self) -> Option<i64> {
        self.number()
            .map(|it| (it >> 1) as i64 ^ -((it & 1) as i64))
    }

    #[inline]
    pub fn bytes(&mut self) -> Option<&'b [u8]> {
        let len = self.index()?;
        self.0.split_off(..len)
    }

    fn text(&mut self) -> Option<&'b str> {
        str::from_utf8(self.bytes()?).ok()
    }

    #[inline]
    pub fn hash(&mut self) -> Option<MemoryHash> {
        self.array().map(MemoryHash)
    }

    #[inline]
    pub fn fact(&mut self) -> Option<Fact<'b>> {
        match self.byte()? {
            tag::VALUE => self.bytes().map(Fact::Packed),
            tag => self.cell(tag).map(Fact::Cell),
        }
    }

    #[inline]
    fn cell(&mut self, tag: u8) -> Option<Cell<'b>> {
        Some(match tag {
            tag::NULL => Cell::Null,
            tag::FALSE | tag::TRUE => Cell::Boolean(tag == tag::TRUE),
            tag::INTEGER => Cell::Integer(self.signed()?),
            tag::FLOAT => Cell::Float(f64::from_le_bytes(self.array()?)),
            tag::TEXT => Cell::Text(self.bytes()?),
            tag::DATE => Cell::Date(self.signed()?),
            tag::LOCAL_DATE_TIME => Cell::LocalDateTime(self.signed()?),
            tag::DATE_TIME => Cell::DateTime(self.signed()?, self.byte()? as i8),
            tag::VECTOR => Cell::Vector {
                is_double: self.byte()? != 0,
                is_packed: self.byte()? != 0,
                bytes: self.bytes()?,
            },
            tag::ENCODED => Cell::Encoded(self.bytes()?),
            _ => return None,
        })
    }

    #[inline]
    pub fn value(&mut self, entities: &dyn Entities) -> Option<Value> {
        self.value_within(entities, PACKED_DEPTH_MAX)
    }

    #[inline]
    fn value_within(&mut self, entities: &dyn Entities, levels: usize) -> Option<Value> {
        match self.byte()? {
            tag @ ..tag::VECTOR => Value::from_cell(self.cell(tag)?),
            tag => self.composite(tag, entities, levels.checked_sub(1)?),
        }
    }

    fn composite(&mut self, tag: u8, entities: &dyn Entities, levels: usize) -> Option<Value> {
        Some(match tag {
            tag::NODE => Value::Node(self.node(entities)?),
            tag::RELATIONSHIP => Value::Relationship(self.relationship(entities)?),
            tag::PATH => {
                let length = self.count()?;
                let nodes = (0..=length).map(|_| self.node(entities));
                let nodes = nodes.collect::<Option<_>>()?;
                let relationships = (0..length).map(|_| self.relationship(entities));
                Value::Path(Arc::new(Path::new(
                    nodes,
                    relationships.collect::<Option<_>>()?,
                )))
            }
            tag::LIST | tag::PACKED_LIST => {
                let count = self.count()?;
                let mut items = Vec::with_capacity(count);
                for _ in 0..count {
                    items.push(self.value_within(entities, levels)?);
                }
                Value::List(match tag {
                    tag::LIST => items.into(),
                    _ => List::packed(items.iter().map(Value::as_number).collect::<Option<_>>()?),
                })
            }
            tag::MAP => {
                let entries = (0..self.count()?).map(|_| {
                    Some((
                        Arc::<str>::from(self.text()?),
                        self.value_within(entities, levels)?,
                    ))
                });
                Value::Map(entries.collect::<Option<_>>()?)
            }
            tag::BYTES => Value::Bytes(self.bytes()?.into()),
            tag::TAGGED => Value::from_tagged_text(self.text()?, self.text()?).ok()?,
            _ => return None,
        })
    }

    fn node(&mut self, entities: &dyn Entities) -> Option<NodeId> {
        entities.node(self.index()?, self.hash()?)
    }

    fn relationship(&mut self, entities: &dyn Entities) -> Option<RelationshipId> {
        let ends = [self.node(entities)?, self.node(entities)?];
        entities.relationship(ends, &Relation::new(self.text()?)?)
    }
}
