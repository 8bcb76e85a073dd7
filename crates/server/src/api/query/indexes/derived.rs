//! One index in memory: its entries, and how far it has followed each partition.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher as _;
use std::sync::Arc;

use engram_core::history::Subject;
use engram_core::keys::encode;
use engram_core::types::{Sequence, Value as Stored};
use engram_cypher::Value;
use engram_cypher::fulltext::{Analyser, TextIndex};
use engram_cypher::schema::{Definition, EntityKind, VectorSettings};
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::vectors::VectorIndex;
use crate::api::memories::cypher_values::from_stored;

/// What an entry takes in the tables, beside what the index holds of its values.
const ENTRY_BYTES: usize = 320;

/// What an index covers, and how. Definitions of the same shape share an index.
#[derive(Clone, PartialEq)]
pub struct Shape {
    pub entity: EntityKind,
    /// An entry has any of these labels or types.
    pub labels: Vec<Arc<str>>,
    pub keys: Vec<Arc<str>>,
    pub method: Method,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Method {
    /// Of this dimension.
    Vectors(VectorSettings, usize),
    Texts(Analyser),
    Equality,
}

impl Shape {
    pub fn of(definition: &Definition, method: Method) -> Self {
        Self {
            entity: definition.entity,
            labels: definition.labels.clone(),
            keys: definition.properties.clone(),
            method,
        }
    }
}

/// A memory or an edge, with the part of the snapshot that stores it.
pub type Located = (usize, Subject);
/// One value for each key of a shape. `None` if the index does not cover the subject.
pub type Covered = Option<Vec<Stored>>;

pub enum Contents {
    Vectors(VectorIndex),
    Texts(TextIndex),
    Equality(Hashes),
}

/// The entries by the hash of their value.
#[derive(Default)]
pub struct Hashes {
    pairs: BTreeSet<(u64, u32)>,
    by_number: FxHashMap<u32, u64>,
}

impl Hashes {
    pub fn candidates(&self, value: &Value) -> impl Iterator<Item = u32> + use<'_> {
        let hash = FxBuildHasher.hash_one(value);
        let pairs = self.pairs.range((hash, 0)..=(hash, u32::MAX));
        pairs.map(|it| it.1)
    }
}

impl Contents {
    /// False if the values are nothing that it holds.
    fn insert(&mut self, number: u32, values: &[Value]) -> bool {
        match self {
            Self::Vectors(index) => index.insert(number, &values[0]),
            Self::Texts(index) => index.insert(number, values),
            Self::Equality(_) if values[0].is_null() => false,
            Self::Equality(index) => {
                let hash = FxBuildHasher.hash_one(&values[0]);
                index.by_number.insert(number, hash);
                index.pairs.insert((hash, number))
            }
        }
    }

    fn remove(&mut self, number: u32) {
        match self {
            Self::Vectors(index) => index.remove(number),
            Self::Texts(index) => index.remove(number),
            Self::Equality(index) => {
                if let Some(hash) = index.by_number.remove(&number) {
                    index.pairs.remove(&(hash, number));
                }
            }
        }
    }
}

/// Each entry of a partition is as it was after some command from `oldest` to `newest`.
#[derive(Clone)]
pub struct Progress {
    pub oldest: Sequence,
    pub newest: Sequence,
    /// Where the reading of all its memories or edges goes on, unless that is done.
    pub scan: Option<Cursor>,
}

#[derive(Clone, Default)]
pub struct Cursor {
    /// Among the shape's.
    pub label: usize,
    pub after: Option<Subject>,
}

struct Entry {
    number: u32,
    /// Of its values, so that a write of other properties costs nothing.
    digest: [u8; 16],
    /// False from the start of a scan until that has met it.
    is_confirmed: bool,
}

pub struct Derived {
    /// In the order of the space's partitions.
    pub progress: Vec<Option<Progress>>,
    pub contents: Contents,
    entries: BTreeMap<Located, Entry>,
    /// No number is given twice.
    by_number: FxHashMap<u32, Located>,
    next_number: u32,
}

impl Derived {
    pub fn new(shape: &Shape, parts: usize) -> Self {
        let contents = match shape.method {
            Method::Vectors(settings, dimension) => {
                Contents::Vectors(VectorIndex::new(settings, dimension))
            }
            Method::Texts(analyser) => Contents::Texts(TextIndex::new(analyser, shape.keys.len())),
            Method::Equality => Contents::Equality(Hashes::default()),
        };
        Self {
            progress: vec![None; parts],
            contents,
            entries: BTreeMap::new(),
            by_number: FxHashMap::default(),
            next_number: 0,
        }
    }

    pub fn bytes(&self) -> usize {
        let contents = match &self.contents {
            Contents::Vectors(index) => index.bytes(),
            Contents::Texts(index) => index.bytes(),
            Contents::Equality(_) => 0,
        };
        contents + self.entries.len() * ENTRY_BYTES
    }

    /// Whether it has given out so many numbers that it should start anew.
    pub fn is_worn(&self) -> bool {
        self.next_number > u32::MAX / 2
    }

    pub fn number_of(&self, subject: &Located) -> Option<u32> {
        self.entries.get(subject).map(|it| it.number)
    }

    /// Of a number that the contents have.
    pub fn subject(&self, number: u32) -> &Located {
        &self.by_number[&number]
    }

    pub fn put(&mut self, subject: Located, values: Covered) {
        let Some(values) = values else {
            return self.remove(&subject);
        };
        let mut digest = [0; 16];
        digest.copy_from_slice(&blake3::hash(&encode(&values)).as_bytes()[..16]);
        if let Some(entry) = (self.entries.get_mut(&subject)).filter(|it| it.digest == digest) {
            entry.is_confirmed = true;
            return;
        }
        self.remove(&subject);
        let (number, is_confirmed) = (self.next_number, true);
        let values = Vec::from_iter(values.into_iter().map(from_stored));
        if self.contents.insert(number, &values) {
            self.next_number += 1;
            self.by_number.insert(number, subject.clone());
            let entry = Entry {
                number,
                digest,
                is_confirmed,
            };
            self.entries.insert(subject, entry);
        }
    }

    fn remove(&mut self, subject: &Located) {
        if let Some(entry) = self.entries.remove(subject) {
            self.by_number.remove(&entry.number);
            self.contents.remove(entry.number);
        }
    }

    /// The entries stay, so that those that have not changed need no new links.
    pub fn begin_scan(&mut self, part: usize, at: Sequence) {
        let entries = self.entries.iter_mut().filter(|it| it.0.0 == part);
        entries.for_each(|it| it.1.is_confirmed = false);
        self.progress[part] = Some(Progress {
            oldest: at,
            newest: at,
            scan: Some(Cursor::default()),
        });
    }

    pub fn end_scan(&mut self, part: usize) {
        let gone = (self.entries.iter()).filter(|it| it.0.0 == part && !it.1.is_confirmed);
        for subject in Vec::from_iter(gone.map(|it| it.0.clone())) {
            self.remove(&subject);
        }
    }
}
