//! The written nodes, or the written relationships, of a transaction, with indexes on them.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use rustc_hash::{FxBuildHasher, FxHashMap};

use super::entries::Entries;
use crate::error::Result;
use crate::store::{Ends, Identity, Test, Token};
use crate::value::Value;

/// Marks the handle of a created entity. The other bits are its position in [`Records`].
const CREATED: u64 = 1 << 63;

pub(super) fn is_created(handle: u64) -> bool {
    handle & CREATED != 0
}

#[inline]
pub(super) fn remainder_bit(handle: u64) -> u64 {
    1 << (handle % u64::from(u64::BITS))
}

/// What was written to an entity. The other properties of a stored one stay in the store.
#[derive(Default)]
pub(super) struct Record {
    pub handle: u64,
    /// Present if the transaction created the entity.
    pub identity: Option<Identity>,
    /// The labels of a node, or the type of a relationship.
    pub labels: Vec<Token>,
    /// Present for a relationship.
    pub ends: Option<Ends>,
    /// The element ids of the ends of a created relationship.
    pub end_ids: Option<Box<[Arc<str>; 2]>>,
    /// The properties and fields that were written. Null hides a stored value, or the initial value of a field.
    pub properties: Entries,
    /// The row of `LOAD CSV` that wrote it last.
    pub line: Option<(Arc<str>, i64)>,
    pub is_relabelled: bool,
    pub deleted: bool,
    /// Whether the record is in [`Records::unchecked`].
    pub unchecked: bool,
}

/// Positions of records. They are ordered, so that lookups answer in the order of the first write.
type Postings = BTreeSet<usize>;

/// At least the records that have a value under one key, by its hash.
#[derive(Default)]
struct ValueIndex {
    postings: FxHashMap<u64, Postings>,
    /// The records from this position on are added by the next lookup.
    covered: usize,
}

impl ValueIndex {
    fn insert(&mut self, value: &Value, at: usize) {
        if !value.is_null() {
            let hash = FxBuildHasher.hash_one(value);
            self.postings.entry(hash).or_default().insert(at);
        }
    }

    fn remove(&mut self, value: &Value, at: usize) {
        let hash = FxBuildHasher.hash_one(value);
        if let Some(postings) = self.postings.get_mut(&hash)
            && postings.remove(&at)
            && postings.is_empty()
        {
            self.postings.remove(&hash);
        }
    }
}

#[derive(Default)]
pub(super) struct Records {
    list: Vec<Record>,
    /// The positions of entities that are also in the store.
    stored: FxHashMap<u64, usize>,
    /// A bit for the remainder of each of their handles. While they are few, it spares most reads a lookup.
    remainders: u64,
    by_label: FxHashMap<Token, Postings>,
    /// A key is indexed from its first lookup on.
    by_value: RefCell<FxHashMap<Token, ValueIndex>>,
    /// The created entities by `id()`, among so many records. A lookup adds the later ones.
    by_id: RefCell<(FxHashMap<i64, u64>, usize)>,
    /// Records written since the constraints were last checked.
    unchecked: Vec<usize>,
    has_deletions: bool,
}

impl Records {
    pub fn all(&self) -> &[Record] {
        &self.list
    }

    /// The handles of the entities that are also in the store, in any order.
    pub(crate) fn stored_handles(&self) -> impl ExactSizeIterator<Item = u64> {
        self.stored.keys().copied()
    }

    pub(crate) fn has_deletions(&self) -> bool {
        self.has_deletions
    }

    pub(crate) fn has_creations(&self) -> bool {
        self.list.len() > self.stored.len()
    }

    pub(crate) fn next_handle(&self) -> u64 {
        CREATED | self.list.len() as u64
    }

    #[inline]
    pub fn position(&self, handle: u64) -> Option<usize> {
        if is_created(handle) {
            Some((handle & !CREATED) as usize).filter(|&at| at < self.list.len())
        } else if self.remainders & remainder_bit(handle) == 0 {
            None
        } else {
            self.stored.get(&handle).copied()
        }
    }

    #[inline]
    pub fn get(&self, handle: u64) -> Option<&Record> {
        self.position(handle).map(|at| &self.list[at])
    }

    #[inline]
    pub fn is_deleted(&self, handle: u64) -> bool {
        self.has_deletions && self.get(handle).is_some_and(|it| it.deleted)
    }

    /// The entity that was last created with this `id()`.
    pub(crate) fn created_with(&self, id: i64) -> Option<u64> {
        let (handles, covered) = &mut *self.by_id.borrow_mut();
        let added = &self.list[std::mem::replace(covered, self.list.len())..];
        handles.extend((added.iter()).filter_map(|it| Some((it.identity.as_ref()?.id, it.handle))));
        handles.get(&id).copied()
    }

    /// The handles of the deleted entities that are in the store.
    pub(crate) fn deleted_stored(&self) -> impl Iterator<Item = u64> {
        let deleted = self.list.iter().filter(|it| it.deleted);
        deleted.map(|it| it.handle).filter(|it| !is_created(*it))
    }

    /// Adds a record that has no properties yet.
    pub fn push(&mut self, record: Record) -> usize {
        debug_assert!(record.properties.as_slice().is_empty());
        let at = self.list.len();
        if !is_created(record.handle) {
            self.stored.insert(record.handle, at);
            self.remainders |= remainder_bit(record.handle);
        }
        for &label in &record.labels {
            self.by_label.entry(label).or_default().insert(at);
        }
        self.has_deletions |= record.deleted;
        self.list.push(record);
        self.mark(at);
        at
    }

    fn mark(&mut self, at: usize) {
        if !std::mem::replace(&mut self.list[at].unchecked, true) {
            self.unchecked.push(at);
        }
    }

    pub(crate) fn take_unchecked(&mut self) -> Vec<usize> {
        let unchecked = std::mem::take(&mut self.unchecked);
        for &at in &unchecked {
            self.list[at].unchecked = false;
        }
        unchecked
    }

    /// Stores or removes an entry, and returns the one before.
    pub fn put(&mut self, at: usize, key: Token, value: Option<Value>) -> Option<Value> {
        self.mark(at);
        let properties = &mut self.list[at].properties;
        if let Some(index) = self.by_value.get_mut().get_mut(&key)
            && at < index.covered
        {
            if let Some(old) = properties.get(key) {
                index.remove(old, at);
            }
            if let Some(value) = &value {
                index.insert(value, at);
            }
        }
        properties.put(key, value)
    }

    pub(crate) fn set_line(&mut self, at: usize, line: (Arc<str>, i64)) {
        self.list[at].line = Some(line);
    }

    /// Adds or removes a label that the record lacks or has.
    pub(crate) fn set_label(&mut self, at: usize, label: Token, present: bool) {
        self.mark(at);
        self.list[at].is_relabelled = true;
        let postings = self.by_label.entry(label).or_default();
        if present {
            postings.insert(at);
            self.list[at].labels.push(label);
        } else {
            postings.remove(&at);
            self.list[at].labels.retain(|&it| it != label);
        }
    }

    /// Marks a record as deleted and takes it out of the index of labels.
    pub fn delete(&mut self, at: usize) {
        self.mark(at);
        self.list[at].deleted = true;
        self.has_deletions = true;
        for label in std::mem::take(&mut self.list[at].labels) {
            self.by_label.entry(label).or_default().remove(&at);
        }
    }

    pub(crate) fn count_with_label(&self, label: Token) -> usize {
        self.by_label.get(&label).map_or(0, BTreeSet::len)
    }

    /// The handles of records that may have the labels and pass the tests, by the most selective index. `stored` reads
    /// a value that was not written.
    pub fn candidates<'t>(
        &self,
        labels: &[Token],
        tests: impl Iterator<Item = (Token, &'t Test)>,
        stored: &dyn Fn(u64, Token) -> Result<Value>,
    ) -> Result<Vec<u64>> {
        if labels.iter().any(|it| self.count_with_label(*it) == 0) {
            return Ok(Vec::new());
        }
        let lookups: Vec<(Token, &[Value])> = tests
            .filter_map(|(key, test)| Some((key, test.values()?)))
            .collect();
        for &(key, _) in &lookups {
            self.index(key, stored)?;
        }
        Ok(self.indexed(labels, &lookups))
    }

    /// The handles of records that may have the labels.
    pub fn labelled(&self, labels: &[Token]) -> Vec<u64> {
        self.indexed(labels, &[])
    }

    fn indexed(&self, labels: &[Token], lookups: &[(Token, &[Value])]) -> Vec<u64> {
        let by_value = self.by_value.borrow();
        let of_labels = labels
            .iter()
            .map(|label| self.by_label.get(label).into_iter().collect());
        let of_values = lookups.iter().map(|(key, values)| {
            let postings = values
                .iter()
                .filter_map(|it| by_value.get(key)?.postings.get(&FxBuildHasher.hash_one(it)));
            postings.collect::<Vec<_>>()
        });
        let best = of_labels
            .chain(of_values)
            .min_by_key(|postings: &Vec<_>| postings.iter().map(|it| it.len()).sum::<usize>());
        let mut positions: Vec<usize> = match best {
            Some(postings) => postings.into_iter().flatten().copied().collect(),
            None => (0..self.list.len()).collect(),
        };
        positions.sort_unstable();
        positions.dedup();
        let records = positions.into_iter().map(|at| &self.list[at]);
        records
            .filter(|it| !it.deleted)
            .map(|it| it.handle)
            .collect()
    }

    fn index(&self, key: Token, stored: &dyn Fn(u64, Token) -> Result<Value>) -> Result<()> {
        let mut by_value = self.by_value.borrow_mut();
        let index = by_value.entry(key).or_default();
        for (at, record) in self.list.iter().enumerate().skip(index.covered) {
            match record.properties.get(key) {
                Some(value) => index.insert(value, at),
                None if record.deleted || is_created(record.handle) => {}
                None => index.insert(&stored(record.handle, key)?, at),
            }
        }
        index.covered = self.list.len();
        Ok(())
    }
}
