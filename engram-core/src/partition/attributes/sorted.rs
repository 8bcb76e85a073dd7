//! An ordered set of (key, row) pairs in chunks that versions of the index and checkpoints share.
//!
//! The rows of a key, or of a range of keys, are contiguous, so one structure answers equality and
//! ranges. A clone copies one pointer per chunk; a change copies the one chunk that is shared or stored.

use std::cmp::Ordering;
use std::io;
use std::sync::Arc;

use super::key::Key;
use super::rows::Row;
use crate::checkpoint::{Block, Reader, Writer, scaled};

/// A chunk with more pairs is split.
const CHUNK_PAIRS_MAX: usize = scaled(512, 8);

#[derive(Clone)]
struct Pairs<K> {
    keys: Vec<K>,
    rows: Vec<Row>,
}

#[derive(Clone)]
enum Home<K> {
    Memory(Arc<Pairs<K>>),
    /// So many rows, then the keys unless they are all equal.
    Checkpoint(Block, u32),
}

/// A chunk with a copy of its last pair, so that a search enters one chunk only.
#[derive(Clone)]
struct Chunk<K> {
    last_key: K,
    last_row: Row,
    home: Home<K>,
}

impl<K: Key> Chunk<K> {
    fn new(pairs: Pairs<K>) -> Self {
        let last = pairs.keys.len() - 1;
        Self {
            last_key: pairs.keys[last].clone(),
            last_row: pairs.rows[last],
            home: Home::Memory(Arc::new(pairs)),
        }
    }

    /// None if the chunk is damaged.
    #[inline]
    fn rows(&self) -> &[Row] {
        match &self.home {
            Home::Memory(pairs) => &pairs.rows,
            Home::Checkpoint(block, len) => block.items(0..*len as usize),
        }
    }

    /// The position of the first pair for which `is_before` is false, how its key compares with `key`, and its row.
    /// `is_before` is false for the last pair.
    #[inline]
    fn seek(&self, key: &K::Query, is_before: impl Fn(Ordering, Row) -> bool) -> Found {
        let rows = self.rows();
        match &self.home {
            Home::Memory(pairs) => seek(rows, |at| pairs.keys[at].query().cmp(key), is_before),
            Home::Checkpoint(block, len) => {
                let (keys, last) = (stored_keys(block, *len), self.last_key.query());
                let compare = |at| K::compare(keys, at, key).unwrap_or_else(|| last.cmp(key));
                seek(rows, compare, is_before)
            }
        }
    }

    /// Of a damaged chunk only the last pair is left.
    fn pairs_mut(&mut self) -> &mut Pairs<K> {
        if let Home::Checkpoint(block, len) = &self.home {
            let (rows, keys) = match self.rows() {
                [] => (vec![self.last_row], None),
                rows => (
                    rows.to_vec(),
                    K::decode(stored_keys(block, *len), rows.len()),
                ),
            };
            let keys = keys.unwrap_or_else(|| vec![self.last_key.clone(); rows.len()]);
            self.home = Home::Memory(Arc::new(Pairs { keys, rows }));
        }
        match &mut self.home {
            Home::Memory(pairs) => Arc::make_mut(pairs),
            Home::Checkpoint(..) => unreachable!("it was just read into memory"),
        }
    }

    fn update_fence(&mut self) {
        if let Home::Memory(pairs) = &self.home {
            let last = pairs.keys.len() - 1;
            (self.last_key, self.last_row) = (pairs.keys[last].clone(), pairs.rows[last]);
        }
    }
}

#[inline]
fn stored_keys(block: &Block, len: u32) -> &[u8] {
    block.items(len as usize * size_of::<Row>()..block.len())
}

/// A position, and the row there if its key is the one that was sought.
type Found = (usize, Option<Row>);

#[inline]
fn seek(
    rows: &[Row],
    compare: impl Fn(usize) -> Ordering,
    is_before: impl Fn(Ordering, Row) -> bool,
) -> Found {
    let (mut low, mut size) = (0, rows.len());
    while size > 1 {
        let half = size / 2;
        let probe = low + half - 1;
        low += half * usize::from(is_before(compare(probe), rows[probe]));
        size -= half;
    }
    (low, rows.get(low).copied().filter(|_| compare(low).is_eq()))
}

#[derive(Clone)]
pub struct Sorted<K> {
    /// None is empty.
    chunks: Vec<Chunk<K>>,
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

impl<K: Key> Sorted<K> {
    /// Memory of one pair, with the spare capacity of its chunk and without a text's characters.
    pub const PAIR_BYTES: usize = (size_of::<K>() + size_of::<Row>()) * 9 / 8 + 1;

    pub fn len(&self) -> usize {
        self.len
    }

    /// Of a damaged chunk it knows only the last key.
    pub fn first_key(&self) -> Option<K> {
        self.chunks
            .first()?
            .clone()
            .pairs_mut()
            .keys
            .first()
            .cloned()
    }

    pub fn distinct_keys(&self) -> Vec<K> {
        let mut keys: Vec<K> = Vec::new();
        for chunk in &self.chunks {
            if keys.last() != Some(&chunk.last_key) {
                let mut chunk = chunk.clone();
                for key in chunk.pairs_mut().keys.drain(..) {
                    if keys.last() != Some(&key) {
                        keys.push(key);
                    }
                }
            }
        }
        keys
    }

    /// Adds the rows whose key no other row has.
    pub fn lone_rows(&self, found: &mut Vec<Row>) {
        let mut last: Option<(K, Option<Row>)> = None;
        for mut chunk in self.chunks.iter().cloned() {
            let Pairs { keys, rows } = chunk.pairs_mut();
            for (key, row) in keys.drain(..).zip(rows.drain(..)) {
                match &mut last {
                    Some((held, lone)) if *held == key => *lone = None,
                    _ => found.extend(last.replace((key, Some(row))).and_then(|it| it.1)),
                }
            }
        }
        found.extend(last.and_then(|it| it.1));
    }

    pub fn end(&self) -> Place {
        Place(self.chunks.len(), 0)
    }

    /// The place of the first pair for which `is_before` is false, and its row if it has this key.
    #[inline]
    fn seek(
        &self,
        key: &K::Query,
        is_before: impl Fn(Ordering, Row) -> bool,
    ) -> (Place, Option<Row>) {
        let all_before = |it: &Chunk<K>| is_before(it.last_key.query().cmp(key), it.last_row);
        let number = self.chunks.partition_point(all_before);
        let Some(chunk) = self.chunks.get(number) else {
            return (self.end(), None);
        };
        let (at, row) = chunk.seek(key, is_before);
        (Place(number, at), row)
    }

    /// The place before all pairs of `key`.
    pub fn before(&self, key: &K::Query) -> Place {
        self.seek(key, |order, _| order.is_lt()).0
    }

    /// The place behind all pairs of `key`.
    pub fn after(&self, key: &K::Query) -> Place {
        self.seek(key, |order, _| order.is_le()).0
    }

    fn place_of(&self, key: &K::Query, row: Row) -> (Place, bool) {
        let (place, found) = self.seek(key, |order, held| order.then(held.cmp(&row)).is_lt());
        (place, found == Some(row))
    }

    pub fn contains(&self, key: &K::Query, row: Row) -> bool {
        self.place_of(key, row).1
    }

    /// The first row of `key`.
    #[inline]
    pub fn get(&self, key: &K::Query) -> Option<Row> {
        self.seek(key, |order, _| order.is_lt()).1
    }

    /// Says whether the pair is new.
    pub fn insert(&mut self, key: K, row: Row) -> bool {
        // While a partition opens, most pairs come in order.
        let is_behind = |last: &Chunk<K>| (&last.last_key, last.last_row) < (&key, row);
        let (place, is_there) = match self.chunks.last().is_none_or(is_behind) {
            true => (self.end(), false),
            false => self.place_of(key.query(), row),
        };
        if !is_there {
            self.insert_at(place, key, row);
        }
        !is_there
    }

    /// Inserts with one search, under a clone of the equal key that is held already, or else under
    /// `new_key()`. Returns whether the pair is new.
    pub fn insert_shared(&mut self, key: &K::Query, row: Row, new_key: impl FnOnce() -> K) -> bool {
        let (place @ Place(number, at), false) = self.place_of(key, row) else {
            return false;
        };
        let is_equal = |held: &&K| held.query() == key;
        let around = self.chunks.get_mut(number).and_then(|chunk| {
            let mut keys = chunk
                .pairs_mut()
                .keys
                .iter()
                .take(at + 1)
                .skip(at.saturating_sub(1));
            keys.find(is_equal).cloned()
        });
        let before = number.checked_sub(1).map(|it| &self.chunks[it].last_key);
        let held = around.or_else(|| before.filter(is_equal).cloned());
        self.insert_at(place, held.unwrap_or_else(new_key), row);
        true
    }

    fn insert_at(&mut self, Place(mut number, mut at): Place, key: K, row: Row) {
        self.len += 1;
        if self.chunks.is_empty() {
            let (keys, rows) = (vec![key], vec![row]);
            self.chunks.push(Chunk::new(Pairs { keys, rows }));
            return;
        }
        if number == self.chunks.len() {
            number -= 1;
            let last = &mut self.chunks[number];
            at = last.pairs_mut().keys.len();
            (last.last_key, last.last_row) = (key.clone(), row);
        }
        let pairs = self.chunks[number].pairs_mut();
        if pairs.rows.len() == pairs.rows.capacity() {
            // Doubling would leave up to half of the index unused.
            let spare = pairs.keys.len() / 8 + 1;
            pairs.keys.reserve_exact(spare);
            pairs.rows.reserve_exact(spare);
        }
        pairs.keys.insert(at, key);
        pairs.rows.insert(at, row);
        if pairs.keys.len() > CHUNK_PAIRS_MAX {
            let upper = Pairs {
                keys: pairs.keys.split_off(CHUNK_PAIRS_MAX / 2),
                rows: pairs.rows.split_off(CHUNK_PAIRS_MAX / 2),
            };
            pairs.shrink();
            self.chunks[number].update_fence();
            self.chunks.insert(number + 1, Chunk::new(upper));
        }
    }

    /// Says whether the pair was there.
    pub fn remove(&mut self, key: &K::Query, row: Row) -> bool {
        let (Place(number, at), true) = self.place_of(key, row) else {
            return false;
        };
        let pairs = self.chunks[number].pairs_mut();
        pairs.keys.remove(at);
        pairs.rows.remove(at);
        if pairs.keys.is_empty() {
            self.chunks.remove(number);
        } else {
            if pairs.rows.len() < pairs.rows.capacity() * 3 / 4 {
                pairs.shrink();
            }
            self.chunks[number].update_fence();
        }
        self.len = self.len.saturating_sub(1);
        true
    }

    /// The rows between two places, in the order of their keys, a chunk at a time.
    pub fn rows(&self, from: Place, to: Place) -> impl DoubleEndedIterator<Item = &[Row]> {
        let chunks = self.chunks.iter().enumerate().take(to.0 + 1).skip(from.0);
        chunks.map(move |(number, chunk)| {
            let rows = chunk.rows();
            let start = if number == from.0 { from.1 } else { 0 };
            let end = if number == to.0 { to.1 } else { rows.len() };
            rows.get(start..end).unwrap_or_default()
        })
    }

    /// Roughly the memory of the pairs that are not in a checkpoint.
    pub fn resident_bytes(&self) -> usize {
        let pairs = self.chunks.iter().map(|chunk| match &chunk.home {
            Home::Memory(pairs) => pairs.rows.len(),
            Home::Checkpoint(..) => 0,
        });
        pairs.sum::<usize>() * Self::PAIR_BYTES + size_of_val(&self.chunks[..])
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        let (mut sizes, mut fences, mut bytes) = (Vec::new(), Vec::new(), Vec::new());
        for chunk in &self.chunks {
            fences.push(chunk.last_key.clone());
            match &chunk.home {
                Home::Checkpoint(block, len) => {
                    sizes.push((*len, chunk.last_row));
                    writer.reuse(block)?;
                }
                Home::Memory(pairs) => {
                    sizes.push((pairs.rows.len() as u32, chunk.last_row));
                    bytes.clear();
                    bytes.extend_from_slice(bytemuck::cast_slice(&pairs.rows));
                    if pairs.keys[0] != chunk.last_key {
                        K::encode(&pairs.keys, &mut bytes);
                    }
                    writer.block(&bytes)?;
                }
            }
        }
        bytes.clear();
        K::encode(&fences, &mut bytes);
        writer.value(&(sizes, bytes));
        Ok(())
    }

    /// Reads the last pair of each chunk, and leaves the chunks where they are.
    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let (sizes, fences): (Vec<(u32, Row)>, Vec<u8>) = reader.value()?;
        let fences = K::decode(&fences, sizes.len());
        let fences = fences.ok_or_else(|| io::Error::other("the attribute index is malformed"))?;
        let len = sizes.iter().map(|(len, _)| *len as usize).sum();
        let chunk = |((len, last_row), last_key)| {
            Ok(Chunk {
                last_key,
                last_row,
                home: Home::Checkpoint(reader.block()?, len),
            })
        };
        let chunks = sizes
            .into_iter()
            .zip(fences)
            .map(chunk)
            .collect::<io::Result<_>>()?;
        Ok(Self { chunks, len })
    }
}

impl<K> Pairs<K> {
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
    use crate::checkpoint::{Garbage, Health, MemoryFiles, Target};

    fn saved(sorted: &Sorted<u64>) -> Sorted<u64> {
        let (files, health) = (MemoryFiles::default(), Health::default());
        let mut writer = Writer::new(Target::new(&files, &health, &[]));
        sorted.save(&mut writer).unwrap();
        Sorted::load(&mut writer.finish(Garbage::None).unwrap().reader()).unwrap()
    }

    proptest! {
        #[test]
        fn it_is_an_ordered_set_whose_clones_do_not_change(
            changes in prop::collection::vec((0..4, 0..12_u64, 0..12_u32), 0..300),
            low in 0..12_u64,
            width in 0..6_u64,
        ) {
            let (mut sorted, mut model) = (Sorted::default(), BTreeSet::new());
            let mut versions = Vec::new();
            for (kind, key, row) in changes {
                match kind {
                    0 => prop_assert_eq!(sorted.remove(&key, row), model.remove(&(key, row))),
                    1 => prop_assert_eq!(sorted.insert(key, row), model.insert((key, row))),
                    2 => sorted = saved(&sorted),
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
