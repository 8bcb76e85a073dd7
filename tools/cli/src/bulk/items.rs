//! The checked records of a batch. They stay packed for a direct import, and become messages for the other ways.

use std::collections::HashSet;
use std::hash::{BuildHasherDefault, DefaultHasher, Hasher};
use std::ops::Range;

use engram_client::types as v1;
use engram_types::model::Values;
use engram_types::rows::{EdgeRow, PackedRow};

use crate::formats::record::Times;
use crate::formats::records::{json_properties, own_row, own_values};

/// Stands for an id or an association in a set, in less memory.
pub(super) type IdKey = u128;

pub(super) type Keys = HashSet<IdKey, BuildHasherDefault<KeyHasher>>;

pub(super) fn id_key(id: &str) -> IdKey {
    // Two outputs of SipHash, whose state has 256 bits, cost less than one of BLAKE3. Keys never leave the process.
    let mut hasher = DefaultHasher::new();
    hasher.write(id.as_bytes());
    let high = hasher.finish();
    hasher.write_u8(u8::MAX);
    (IdKey::from(high) << u64::BITS) | IdKey::from(hasher.finish())
}

/// The keys are hashes already.
#[derive(Default)]
pub(super) struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn write(&mut self, _: &[u8]) {
        unreachable!("a key is one integer")
    }

    fn write_u128(&mut self, key: u128) {
        self.0 = (key >> u64::BITS) as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// What the importer's checks need of a record, so that they do not unpack it.
pub(super) struct Head {
    pub key: IdKey,
    /// Present for an association.
    pub ends: Option<[IdKey; 2]>,
    pub has_weight: bool,
    pub has_confidence: bool,
    pub times: Times,
    place: Range<usize>,
}

/// Memories or associations, never both.
#[derive(Default)]
pub(super) struct Items {
    packed: Vec<u8>,
    heads: Vec<Head>,
    /// The last relation and its key.
    relation: (String, IdKey),
}

#[derive(Default)]
pub(super) struct Messages {
    pub memories: Vec<v1::Memory>,
    pub edges: Vec<v1::ImportEdge>,
    /// One for each association.
    pub properties: Vec<Values>,
}

impl Items {
    /// Empty, with room for as much as these.
    pub fn with_same_room(&self) -> Self {
        Self {
            packed: Vec::with_capacity(self.packed.len() / 8 * 9),
            heads: Vec::with_capacity(self.heads.len()),
            ..Self::default()
        }
    }

    /// Returns the packed row.
    pub fn push(&mut self, row: &PackedRow<'_>, times: Times) -> &[u8] {
        let (key, ends, weight, confidence) = match row {
            PackedRow::Memory(memory) => (id_key(memory.id), None, None, memory.confidence),
            PackedRow::Edge(edge) => {
                if self.relation.0 != edge.relation {
                    self.relation = (edge.relation.to_owned(), id_key(edge.relation));
                }
                let [from, to] = [edge.from, edge.to].map(id_key);
                // The shifts tell the three apart, also where two of them are equal.
                let key = (from << 2)
                    .wrapping_add(to << 1)
                    .wrapping_add(self.relation.1);
                (key, Some([from, to]), edge.weight, edge.confidence)
            }
        };
        let start = self.packed.len();
        row.pack(&mut self.packed);
        self.heads.push(Head {
            key,
            ends,
            has_weight: weight.is_some(),
            has_confidence: confidence.is_some(),
            times,
            place: start..self.packed.len(),
        });
        &self.packed[start..]
    }

    pub fn heads(&self) -> &[Head] {
        &self.heads
    }

    pub fn has_edges(&self) -> bool {
        self.heads.first().is_some_and(|it| it.ends.is_some())
    }

    pub fn memory_keys(&self) -> impl Iterator<Item = IdKey> {
        let memories = self.heads.iter().take_while(|it| it.ends.is_none());
        memories.map(|it| it.key)
    }

    pub fn row(&self, head: &Head) -> PackedRow<'_> {
        own_row(&self.packed[head.place.clone()])
    }

    pub fn edge(&self, head: &Head) -> Option<EdgeRow<'_>> {
        match self.row(head) {
            PackedRow::Edge(edge) => Some(edge),
            PackedRow::Memory(_) => None,
        }
    }

    /// Keeps the records whose flag is set.
    pub fn retain(&mut self, flags: &[bool]) {
        let (mut flags, mut end) = (flags.iter(), 0);
        self.heads.retain(|_| flags.next() == Some(&true));
        for head in &mut self.heads {
            self.packed.copy_within(head.place.clone(), end);
            head.place = end..end + head.place.len();
            end = head.place.end;
        }
        self.packed.truncate(end);
    }

    pub fn into_packed(self) -> Vec<u8> {
        self.packed
    }

    pub fn messages(&self) -> Messages {
        let mut messages = Messages::default();
        for head in &self.heads {
            match self.row(head) {
                PackedRow::Memory(row) => {
                    let mut memory = v1::Memory {
                        id: row.id.to_owned(),
                        content: row.content.to_owned(),
                        embedding: row.embedding,
                        embedding_model: row.embedding_model.to_owned(),
                        labels: row.labels.into_iter().map(str::to_owned).collect(),
                        confidence: row.confidence,
                        expires_at_millis: row.expires_at_millis,
                        ..Default::default()
                    };
                    for (key, value) in json_properties(row.properties) {
                        memory.set_property(key, value);
                    }
                    messages.memories.push(memory);
                }
                PackedRow::Edge(row) => {
                    messages.properties.push(own_values(row.properties));
                    messages.edges.push(v1::ImportEdge {
                        from: row.from.to_owned(),
                        to: row.to.to_owned(),
                        relation: row.relation.to_owned(),
                        weight: row.weight,
                        confidence: row.confidence,
                    });
                }
            }
        }
        messages
    }
}
