//! Gathers the attribute index and the postings.

use std::io;
use std::path::Path;

use engram_core::filter::{Number, Scalar};
use engram_core::scope::split_id;
use engram_core::text::Term;
use engram_core::types::{PropertyValue, Value};

use super::body::{Body, put_counted_rows, put_number};
use super::sorter::Sorter;
use crate::format::keys::{self, Kind};
use crate::format::pages::Record;
use crate::format::{Row, Table};

/// Bytes of index keys for one property of one memory in a pack. A filter reads the memories that have more.
const PACK_PROPERTY_KEY_BYTES_MAX: usize = 256 << 10;
/// A longer list with a float is taken for an embedding, which no filter searches.
const LISTED_FLOATS: usize = 64;

pub struct Indexes {
    attributes: Sorter,
    postings: Sorter,
    pub has_unindexed: bool,
}

/// The keys of one top-level property. A method returns `None` if it is not to be indexed.
#[derive(Default)]
struct Keys {
    keys: Vec<Vec<u8>>,
    bytes: usize,
}

impl Keys {
    fn add(&mut self, key: Vec<u8>) -> Option<()> {
        self.bytes += key.len();
        self.keys.push(key);
        (self.bytes <= PACK_PROPERTY_KEY_BYTES_MAX).then_some(())
    }

    fn simple(&mut self, path: &str, value: &PropertyValue) -> Option<()> {
        self.add(keys::named(Kind::Exists, path))?;
        let scalar = match value {
            PropertyValue::Text(text) => Scalar::Text(text),
            PropertyValue::Number(number) => Scalar::Number(Number::float(*number)),
            PropertyValue::Boolean(boolean) => Scalar::Boolean(*boolean),
            PropertyValue::List(items) => {
                return items.iter().try_for_each(|it| {
                    self.add(keys::valued(Kind::Member, path, Scalar::Text(it)))
                });
            }
        };
        self.add(keys::valued(Kind::Value, path, scalar))
    }

    fn value(&mut self, path: &str, value: &Value) -> Option<()> {
        self.add(keys::named(Kind::Exists, path))?;
        if let Some(scalar) = Scalar::of(value) {
            return self.add(keys::valued(Kind::Value, path, scalar));
        }
        if let Value::List(items) = value {
            if items.len() > LISTED_FLOATS && items.iter().any(|it| matches!(it, Value::Float(_))) {
                return None;
            }
            (items.iter().filter_map(Scalar::of))
                .try_for_each(|it| self.add(keys::valued(Kind::Member, path, it)))?;
        }
        self.below(path, value)
    }

    /// A path goes through a list into each of its members.
    fn below(&mut self, path: &str, value: &Value) -> Option<()> {
        match value {
            Value::List(items) => items.iter().try_for_each(|item| self.below(path, item)),
            Value::Object(fields) => fields
                .iter()
                .try_for_each(|(key, inner)| self.value(&format!("{path}.{key}"), inner)),
            _ => Some(()),
        }
    }
}

impl Indexes {
    pub fn new(directory: &Path) -> Self {
        Self {
            attributes: Sorter::new(directory),
            postings: Sorter::new(directory),
            has_unindexed: false,
        }
    }

    /// The rows of a key come in ascending order.
    pub fn add(&mut self, kind: Kind, name: impl AsRef<[u8]>, row: Row) -> io::Result<()> {
        self.attributes
            .add(&keys::named(kind, name), &row.to_ne_bytes())
    }

    pub fn add_memory(&mut self, id: &str, record: &Record, row: Row) -> io::Result<()> {
        self.add(
            Kind::Confidence,
            record.confidence.bits().to_be_bytes(),
            row,
        )?;
        split_id(id)
            .0
            .iter()
            .try_for_each(|scope| self.add(Kind::Scope, scope, row))?;
        record
            .labels
            .iter()
            .try_for_each(|label| self.add(Kind::Label, label, row))?;
        for (key, value) in &record.properties {
            self.add_property(key, row, |keys| keys.simple(key, value))?;
        }
        for (key, value) in &record.values {
            self.add_property(key, row, |keys| keys.value(key, value))?;
        }
        Ok(())
    }

    fn add_property(
        &mut self,
        name: &str,
        row: Row,
        gather: impl FnOnce(&mut Keys) -> Option<()>,
    ) -> io::Result<()> {
        let mut keys = Keys::default();
        if gather(&mut keys).is_none() {
            self.has_unindexed = true;
            keys.keys = vec![
                keys::named(Kind::Unindexed, name),
                keys::named(Kind::Exists, name),
            ];
        }
        keys.keys
            .iter()
            .try_for_each(|key| self.attributes.add(key, &row.to_ne_bytes()))
    }

    pub fn add_posting(&mut self, (term, count): (Term, u16), row: Row) -> io::Result<()> {
        let ([a, b, c, d], [e, f]) = (row.to_ne_bytes(), count.to_ne_bytes());
        self.postings
            .add(&term.0.to_be_bytes(), &[a, b, c, d, e, f])
    }

    /// The tables of attributes and of postings.
    pub fn write(self, body: &mut Body) -> io::Result<[Table; 2]> {
        Ok([
            body.sorted_table(self.attributes, runs)?,
            body.sorted_table(self.postings, postings)?,
        ])
    }
}

fn runs(gathered: &[u8]) -> Vec<u8> {
    let mut rows = Vec::from_iter(
        gathered
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(Row::from_ne_bytes),
    );
    rows.dedup();
    let (runs, mut bytes) = (rows.chunk_by(|one, next| one + 1 == *next), Vec::new());
    put_counted_rows(&mut bytes, runs.map(|run| (run[0], run.len() as u32)));
    bytes
}

fn postings(gathered: &[u8]) -> Vec<u8> {
    let (postings, mut bytes) = (gathered.as_chunks().0, Vec::new());
    let counted = |[row @ .., e, f]: &[u8; 6]| {
        (
            Row::from_ne_bytes(*row),
            u16::from_ne_bytes([*e, *f]).into(),
        )
    };
    put_number(&mut bytes, postings.len() as u64);
    put_counted_rows(&mut bytes, postings.iter().map(counted));
    bytes
}
