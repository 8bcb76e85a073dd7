//! Gathers the attribute index and the postings.

use std::io;
use std::path::Path;

use engram_core::scope::split_id;
use engram_core::text::Term;
use engram_core::value::{Number, PropertiesRef, ValueRef};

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
    /// `u64::MAX` if nothing expires.
    pub first_expiry_millis: u64,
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

    fn value(&mut self, path: &str, value: ValueRef<'_>) -> Option<()> {
        self.add(keys::named(Kind::Exists, path))?;
        if value.is_scalar() {
            return self.add(keys::valued(Kind::Value, path, value));
        }
        let is_float = |it| matches!(it, ValueRef::Number(Number::Float(_)));
        if value.members().count() > LISTED_FLOATS && value.members().any(is_float) {
            return None;
        }
        for member in value.members().filter(|it| it.is_scalar()) {
            self.add(keys::valued(Kind::Member, path, member))?;
        }
        let mut fields = value.objects().flatten();
        fields.try_for_each(|(key, inner)| self.value(&format!("{path}.{key}"), inner.view()))
    }
}

impl Indexes {
    pub fn new(directory: &Path) -> Self {
        Self {
            attributes: Sorter::new(directory),
            postings: Sorter::new(directory),
            has_unindexed: false,
            first_expiry_millis: u64::MAX,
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
        if let Some(millis) = record.expires_at_millis {
            self.first_expiry_millis = self.first_expiry_millis.min(millis);
            self.add(Kind::Expiry, millis.to_be_bytes(), row)?;
        }
        split_id(id)
            .0
            .iter()
            .try_for_each(|scope| self.add(Kind::Scope, scope, row))?;
        record
            .labels
            .iter()
            .try_for_each(|label| self.add(Kind::Label, label, row))?;
        for (key, value) in PropertiesRef::new(&record.properties, &record.values).iter() {
            self.add_property(key, value, row)?;
        }
        Ok(())
    }

    fn add_property(&mut self, name: &str, value: ValueRef<'_>, row: Row) -> io::Result<()> {
        let mut keys = Keys::default();
        if keys.value(name, value).is_none() {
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

    pub(crate) fn add_posting(&mut self, (term, count): (Term, u16), row: Row) -> io::Result<()> {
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
