//! The checked rows of one batch, packed as they are sent, each with the line that it is from.
//!
//! What must hold: a batch has memories or associations, never both, so that a node's position of a row is that of its head.

use std::collections::HashSet;
use std::hash::{BuildHasherDefault, DefaultHasher, Hasher};
use std::ops::Range;

use engram_types::rows::{EdgeRow, PackedRow};

use super::rejects::Reject;
use crate::formats::records::{Times, json_of, own_row};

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

/// What the importer needs of a row, so that it does not unpack it.
pub(super) struct Head {
    pub line: u64,
    pub key: IdKey,
    /// Present for an association.
    pub ends: Option<[IdKey; 2]>,
    pub has_weight: bool,
    pub has_confidence: bool,
    pub has_properties: bool,
    pub times: Times,
    place: Range<usize>,
    text: Range<usize>,
}

/// Records collected for one batch, and those among them that cannot be in it.
#[derive(Default)]
pub(super) struct Batch {
    pub heads: Vec<Head>,
    packed: Vec<u8>,
    texts: String,
    /// The last relation and its key.
    relation: (String, IdKey),
    /// Without the name of their file.
    pub refused: Vec<Reject>,
    /// Of their texts.
    pub refused_bytes: usize,
    /// Nothing comes after it.
    pub is_last: bool,
    /// Memories that bring no embedding.
    pub without_embedding: usize,
}

impl Batch {
    /// `text` is as in a [`Record`](crate::formats::records::Record).
    pub fn add(&mut self, row: &PackedRow<'_>, times: Times, line: u64, text: &str) {
        let (key, ends, weight, confidence, properties) = match row {
            PackedRow::Memory(it) => {
                self.without_embedding += usize::from(it.embedding.is_empty());
                (id_key(it.id), None, None, it.confidence, it.properties)
            }
            PackedRow::Edge(it) => {
                if self.relation.0 != it.relation {
                    self.relation = (it.relation.to_owned(), id_key(it.relation));
                }
                let [from, to] = [it.from, it.to].map(id_key);
                // The shifts tell the three apart, also where two of them are equal.
                let key = (from << 2).wrapping_add(to << 1);
                let key = key.wrapping_add(self.relation.1);
                (
                    key,
                    Some([from, to]),
                    it.weight,
                    it.confidence,
                    it.properties,
                )
            }
        };
        let starts = (self.packed.len(), self.texts.len());
        row.pack(&mut self.packed);
        self.texts.push_str(text);
        self.heads.push(Head {
            line,
            key,
            ends,
            has_weight: weight.is_some(),
            has_confidence: confidence.is_some(),
            has_properties: !properties.0.is_empty(),
            times,
            place: starts.0..self.packed.len(),
            text: starts.1..self.texts.len(),
        });
    }

    /// Adds a row of another batch.
    pub fn copy(&mut self, other: &Self, head: &Head) {
        let text = &other.texts[head.text.clone()];
        self.add(&other.row(head), head.times, head.line, text);
    }

    /// Of its rows and their texts.
    pub fn bytes(&self) -> usize {
        self.packed.len().max(self.texts.len()) + self.refused_bytes
    }

    /// Leaves an empty batch with as much room, which then need not grow by copying.
    pub fn take(&mut self) -> Self {
        let next = Self {
            heads: Vec::with_capacity(self.heads.len()),
            packed: Vec::with_capacity(self.packed.len() / 8 * 9),
            texts: String::with_capacity(self.texts.len() / 8 * 9),
            ..Self::default()
        };
        std::mem::replace(self, next)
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

    /// The rows for a node. `replaces` says of each whether it replaces its association.
    pub fn packed(&self, mut replaces: impl FnMut(&Head) -> bool) -> Vec<u8> {
        let mut rows = Vec::with_capacity(self.packed.len());
        for head in &self.heads {
            match replaces(head).then(|| self.edge(head)).flatten() {
                Some(mut edge) => {
                    edge.replaces = true;
                    PackedRow::Edge(edge).pack(&mut rows);
                }
                None => rows.extend_from_slice(&self.packed[head.place.clone()]),
            }
        }
        rows
    }

    /// What stands for a row in a report.
    pub fn text(&self, head: &Head) -> String {
        match &self.texts[head.text.clone()] {
            "" => json_of(&self.row(head), head.times),
            text => text.to_owned(),
        }
    }

    /// The rejection of the row at this position.
    pub fn reject(&self, position: usize, code: String, reason: String) -> Reject {
        let head = self.heads.get(position);
        Reject {
            file: String::new(),
            line: head.map_or(0, |it| it.line),
            code,
            reason,
            record: head.map(|it| self.text(it)).unwrap_or_default(),
        }
    }

    /// Moves the rows at these positions to `refused`, each with its reason. The positions ascend.
    pub fn refuse(&mut self, code: &str, reasons: Vec<(usize, String)>) {
        for (position, reason) in reasons.into_iter().rev() {
            let reject = self.reject(position, code.to_owned(), reason);
            self.refused.push(reject);
            self.heads.remove(position);
        }
        self.refused.sort_by_key(|it| it.line);
    }

    /// Keeps the memories whose id is wanted, and the associations whose source is. Returns how many it dropped.
    pub fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) -> u64 {
        let (packed, before) = (&self.packed, self.heads.len());
        (self.heads).retain(|it| match own_row(&packed[it.place.clone()]) {
            PackedRow::Memory(memory) => is_wanted(memory.id),
            PackedRow::Edge(edge) => is_wanted(edge.from),
        });
        (before - self.heads.len()) as u64
    }

    /// Drops the rows and rejections that come after the first rejection.
    pub fn stop_at_first_refusal(&mut self) {
        self.refused.truncate(1);
        if let Some(first) = self.refused.first() {
            self.heads.retain(|it| it.line < first.line);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_keep_their_lines_when_others_are_dropped() {
        let mut batch = Batch::default();
        for (line, from) in [(1, "a"), (2, "b"), (3, "c"), (4, "a"), (5, "d")] {
            let edge = EdgeRow {
                from,
                ..Default::default()
            };
            batch.add(&PackedRow::Edge(edge), Times::default(), line, "");
        }
        assert_eq!(batch.retain(|id| id != "a"), 2);
        batch.refuse("CODE", vec![(0, String::new()), (2, String::new())]);
        let refused = Vec::from_iter(batch.refused.iter().map(|it| (it.line, &*it.record)));
        assert_eq!(refused, [(2, r#"{"from":"b"}"#), (5, r#"{"from":"d"}"#)]);
        assert_eq!(batch.reject(0, String::new(), String::new()).line, 3);
        let expected = EdgeRow {
            from: "c",
            replaces: true,
            ..Default::default()
        };
        assert_eq!(own_row(&batch.packed(|_| true)), PackedRow::Edge(expected));
    }
}
