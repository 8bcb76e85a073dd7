//! An ordered set of (key, row) pairs in chunks that versions of the index share.
//!
//! The rows of a key, or of a range of keys, are contiguous, so one structure answers equality and
//! ranges. A clone copies one pointer per chunk; a change copies the one chunk that is shared.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::io;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::rows::Row;
use crate::blocks::{BlockReader, BlockWriter, ensure};

/// A chunk with more pairs is split.
const CHUNK_PAIRS_MAX: usize = if cfg!(test) { 8 } else { 512 };

#[derive(Clone)]
struct Chunk<K> {
    keys: Vec<K>,
    rows: Vec<Row>,
}

/// A chunk with a copy of its last pair, so that a search enters one chunk only.
#[derive(Clone)]
struct Fenced<K> {
    last_key: K,
    last_row: [Row; 1],
    chunk: Arc<Chunk<K>>,
}

impl<K: Clone> Fenced<K> {
    fn new(chunk: Chunk<K>) -> Self {
        let last = chunk.keys.len() - 1;
        Self {
            last_key: chunk.keys[last].clone(),
            last_row: [chunk.rows[last]],
            chunk: Arc::new(chunk),
        }
    }

    fn update_fence(&mut self) {
        let last = self.chunk.keys.len() - 1;
        self.last_key = self.chunk.keys[last].clone();
        self.last_row = [self.chunk.rows[last]];
    }
}

#[derive(Clone)]
pub struct Sorted<K> {
    /// None is empty.
    chunks: Vec<Fenced<K>>,
    len: usize,
}

/// A place between two pairs: the chunk, and the pairs before it in that chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(usize, usize);

impl<K> Default for Sorted<K> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<K: Clone + Ord> Sorted<K> {
    /// Memory of one pair, with the spare capacity of its chunk and without a text's characters.
    pub const PAIR_BYTES: usize = (size_of::<K>() + size_of::<Row>()) * 9 / 8 + 1;

    pub fn len(&self) -> usize {
        self.len
    }

    pub fn end(&self) -> Place {
        Place(self.chunks.len(), 0)
    }

    /// The place of the first pair for which `is_before` is false.
    #[inline]
    fn seek(&self, is_before: impl Fn(&K, &[Row], usize) -> bool) -> Place {
        let all_before = |fenced: &Fenced<K>| is_before(&fenced.last_key, &fenced.last_row, 0);
        let number = self.chunks.partition_point(all_before);
        let Some(Fenced { chunk, .. }) = self.chunks.get(number) else {
            return self.end();
        };
        let (mut low, mut size) = (0, chunk.keys.len());
        while size > 1 {
            let half = size / 2;
            let probe = low + half - 1;
            low += half * usize::from(is_before(&chunk.keys[probe], &chunk.rows, probe));
            size -= half;
        }
        Place(number, low)
    }

    /// The place before all pairs of `key`.
    #[inline]
    pub fn before<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: Borrow<Q>,
    {
        self.seek(|held, _, _| held.borrow() < key)
    }

    /// The place behind all pairs of `key`.
    pub fn after<Q: Ord + ?Sized>(&self, key: &Q) -> Place
    where
        K: Borrow<Q>,
    {
        self.seek(|held, _, _| held.borrow() <= key)
    }

    fn place_of<Q: Ord + ?Sized>(&self, key: &Q, row: Row) -> (Place, bool)
    where
        K: Borrow<Q>,
    {
        let place = self.seek(|held, rows, at| match held.borrow().cmp(key) {
            Ordering::Equal => rows[at] < row,
            unequal => unequal.is_lt(),
        });
        let is_there =
            (self.pair(place)).is_some_and(|(held, at)| held.borrow() == key && at == row);
        (place, is_there)
    }

    pub fn contains<Q: Ord + ?Sized>(&self, key: &Q, row: Row) -> bool
    where
        K: Borrow<Q>,
    {
        self.place_of(key, row).1
    }

    #[inline]
    fn pair(&self, Place(chunk, at): Place) -> Option<(&K, Row)> {
        let chunk = &self.chunks.get(chunk)?.chunk;
        Some((&chunk.keys[at], chunk.rows[at]))
    }

    /// The first pair of `key`.
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, Row)>
    where
        K: Borrow<Q>,
    {
        let pair = self.pair(self.before(key));
        pair.filter(|(held, _)| (*held).borrow() == key)
    }

    /// Says whether the pair is new.
    pub fn insert(&mut self, key: K, row: Row) -> bool {
        // While a partition opens, most pairs come in order.
        let is_behind = |last: &Fenced<K>| (&last.last_key, last.last_row[0]) < (&key, row);
        let (place, is_there) = match self.chunks.last().is_none_or(is_behind) {
            true => (self.end(), false),
            false => self.place_of(&key, row),
        };
        if !is_there {
            self.insert_at(place, key, row);
        }
        !is_there
    }

    /// Inserts with one search, under a clone of the equal key that is held already, or else under
    /// `new_key()`. Returns whether the pair is new.
    pub fn insert_shared<Q: Ord + ?Sized>(
        &mut self,
        key: &Q,
        row: Row,
        new_key: impl FnOnce() -> K,
    ) -> bool
    where
        K: Borrow<Q>,
    {
        let (place, is_there) = self.place_of(key, row);
        if is_there {
            return false;
        }
        let before = match place {
            Place(0, 0) => None,
            Place(number, 0) => Some(&self.chunks[number - 1].last_key),
            Place(number, at) => Some(&self.chunks[number].chunk.keys[at - 1]),
        };
        let mut neighbours = before.into_iter().chain(self.pair(place).map(|it| it.0));
        let held = neighbours.find(|held| (*held).borrow() == key).cloned();
        self.insert_at(place, held.unwrap_or_else(new_key), row);
        true
    }

    fn insert_at(&mut self, Place(mut number, mut at): Place, key: K, row: Row) {
        self.len += 1;
        if self.chunks.is_empty() {
            let (keys, rows) = (vec![key], vec![row]);
            self.chunks.push(Fenced::new(Chunk { keys, rows }));
            return;
        }
        if number == self.chunks.len() {
            number -= 1;
            let last = &mut self.chunks[number];
            at = last.chunk.keys.len();
            (last.last_key, last.last_row) = (key.clone(), [row]);
        }
        let chunk = Arc::make_mut(&mut self.chunks[number].chunk);
        if chunk.rows.len() == chunk.rows.capacity() {
            // Doubling would leave up to half of the index unused.
            let spare = chunk.keys.len() / 8 + 1;
            chunk.keys.reserve_exact(spare);
            chunk.rows.reserve_exact(spare);
        }
        chunk.keys.insert(at, key);
        chunk.rows.insert(at, row);
        if chunk.keys.len() > CHUNK_PAIRS_MAX {
            let upper = Chunk {
                keys: chunk.keys.split_off(CHUNK_PAIRS_MAX / 2),
                rows: chunk.rows.split_off(CHUNK_PAIRS_MAX / 2),
            };
            chunk.shrink();
            self.chunks[number].update_fence();
            self.chunks.insert(number + 1, Fenced::new(upper));
        }
    }

    /// Says whether the pair was there.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q, row: Row) -> bool
    where
        K: Borrow<Q>,
    {
        let (Place(number, at), true) = self.place_of(key, row) else {
            return false;
        };
        let chunk = Arc::make_mut(&mut self.chunks[number].chunk);
        chunk.keys.remove(at);
        chunk.rows.remove(at);
        if chunk.keys.is_empty() {
            self.chunks.remove(number);
        } else {
            if chunk.rows.len() < chunk.rows.capacity() * 3 / 4 {
                chunk.shrink();
            }
            self.chunks[number].update_fence();
        }
        self.len -= 1;
        true
    }

    /// The rows between two places, in the order of their keys, a chunk at a time.
    pub fn rows(&self, from: Place, to: Place) -> impl Iterator<Item = &[Row]> {
        let chunks = self.chunks.iter().enumerate().take(to.0 + 1).skip(from.0);
        chunks.map(move |(number, Fenced { chunk, .. })| {
            let start = if number == from.0 { from.1 } else { 0 };
            let end = if number == to.0 {
                to.1
            } else {
                chunk.rows.len()
            };
            &chunk.rows[start..end]
        })
    }
}

impl<K: Clone> Sorted<K> {
    /// Writes the chunks, with each key as `convert` gives it.
    pub fn save<'a, S: Serialize>(
        &'a self,
        blocks: &mut BlockWriter<'_>,
        mut convert: impl FnMut(&'a K) -> S,
    ) -> io::Result<()> {
        blocks.list(self.chunks.iter().map(|Fenced { chunk, .. }| {
            (
                Vec::from_iter(chunk.keys.iter().map(&mut convert)),
                &chunk.rows,
            )
        }))
    }

    /// Reads what [`Self::save`] wrote. `convert` gets the keys in order.
    pub fn load<S: DeserializeOwned>(
        blocks: &mut BlockReader<'_>,
        mut convert: impl FnMut(S) -> K,
    ) -> io::Result<Self> {
        let mut len = 0;
        let chunks = blocks.list(|(keys, rows): (Vec<S>, Vec<Row>)| {
            let fits = !keys.is_empty() && keys.len() == rows.len();
            ensure(fits, "a chunk of the attribute index is malformed")?;
            len += rows.len();
            let keys = keys.into_iter().map(&mut convert).collect();
            let mut chunk = Chunk { keys, rows };
            chunk.shrink();
            Ok(Fenced::new(chunk))
        })?;
        Ok(Self { chunks, len })
    }
}

impl<K> Chunk<K> {
    fn shrink(&mut self) {
        self.keys.shrink_to_fit();
        self.rows.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_is_an_ordered_set_whose_clones_do_not_change(
            changes in prop::collection::vec((0..3, 0..12_u8, 0..12_u32), 0..300),
            low in 0..12_u8,
            width in 0..6_u8,
        ) {
            let (mut sorted, mut model) = (Sorted::default(), BTreeSet::new());
            let mut versions = Vec::new();
            for (kind, key, row) in changes {
                match kind {
                    0 => prop_assert_eq!(sorted.remove(&key, row), model.remove(&(key, row))),
                    1 => prop_assert_eq!(sorted.insert(key, row), model.insert((key, row))),
                    _ => {
                        let (is_held, mut is_made) = (sorted.get(&key).is_some(), false);
                        let is_new = sorted.insert_shared(&key, row, || { is_made = true; key });
                        prop_assert_eq!((is_new, is_made), (model.insert((key, row)), !is_held));
                    }
                }
                versions.push((sorted.clone(), model.clone()));
            }
            for (sorted, model) in versions {
                let found = sorted.rows(sorted.before(&low), sorted.after(&(low + width)));
                let expected = model.range((low, 0)..(low + width + 1, 0)).map(|(_, row)| row);
                prop_assert!(found.flatten().eq(expected));
                prop_assert_eq!(sorted.len(), model.len());
            }
        }
    }
}
