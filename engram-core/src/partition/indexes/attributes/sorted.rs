//! An ordered set of (key, row) pairs in chunks that versions of the index and checkpoints share.
//!
//! The rows of a key, or of a range of keys, are contiguous, so one structure answers equality and
//! ranges. A clone copies one pointer per chunk; a change copies the one chunk that is shared or stored.

use std::cmp::Ordering;
use std::io;
use std::sync::Arc;

use super::key::Key;
use super::key_list::{KeyList, make_room};
use super::rows::Row;
use crate::checkpoint::{Block, Reader, Writer, scaled};
use crate::planted::Limit;

/// A chunk with more pairs is split.
const CHUNK_PAIRS_MAX: Limit = scaled(512, 8);

#[derive(Clone)]
struct Pairs<K: Key> {
    keys: K::List,
    rows: Vec<Row>,
}

#[derive(Clone)]
enum Home<K: Key> {
    Memory(Arc<Pairs<K>>),
    /// So many rows, then the keys unless they are all equal.
    Checkpoint(Block, u32),
}

/// A chunk with a copy of its last pair, so that a search enters one chunk only.
#[derive(Clone)]
struct Chunk<K: Key> {
    last_key: K,
    last_row: Row,
    home: Home<K>,
}

impl<K: Key> Chunk<K> {
    fn new(pairs: Pairs<K>) -> Self {
        let last = pairs.rows.len() - 1;
        Self {
            last_key: pairs.keys.key(last),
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
            Home::Memory(pairs) => seek(rows, |at| pairs.keys.compare(at, key), is_before),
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
            let keys = keys.unwrap_or_else(|| K::List::of(rows.iter().map(|_| &self.last_key)));
            self.home = Home::Memory(Arc::new(Pairs { keys, rows }));
        }
        match &mut self.home {
            Home::Memory(pairs) => Arc::make_mut(pairs),
            Home::Checkpoint(..) => unreachable!("it was just read into memory"),
        }
    }

    fn update_fence(&mut self) {
        if let Home::Memory(pairs) = &self.home {
            let last = pairs.rows.len() - 1;
            self.last_row = pairs.rows[last];
            if pairs.keys.compare(last, self.last_key.query()).is_ne() {
                self.last_key = pairs.keys.key(last);
            }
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
pub struct Sorted<K: Key> {
    /// None is empty.
    chunks: Vec<Chunk<K>>,
    len: usize,
}

/// A place between two pairs: the chunk, and the pairs before it in that chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(usize, usize);

impl<K: Key> Default for Sorted<K> {
    fn default() -> Self {
        Self {
            chunks: Vec::new(),
            len: 0,
        }
    }
}

impl<K: Key> Sorted<K> {
    /// Memory of one pair, with the spare capacity of its chunk and without a text's characters.
    pub const PAIR_BYTES: usize = (K::List::KEY_BYTES + size_of::<Row>()) * 9 / 8 + 1;

    pub fn len(&self) -> usize {
        self.len
    }

    /// Of a damaged chunk it knows only the last key.
    pub fn first_key(&self) -> Option<K> {
        Some(self.chunks.first()?.clone().pairs_mut().keys.key(0))
    }

    pub fn distinct_keys(&self) -> Vec<K> {
        let mut keys: Vec<K> = Vec::new();
        for chunk in &self.chunks {
            if keys.last() != Some(&chunk.last_key) {
                let mut chunk = chunk.clone();
                let pairs = chunk.pairs_mut();
                for at in 0..pairs.rows.len() {
                    if keys
                        .last()
                        .is_none_or(|it| pairs.keys.compare(at, it.query()).is_ne())
                    {
                        keys.push(pairs.keys.key(at));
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
            for (at, &row) in rows.iter().enumerate() {
                match &mut last {
                    Some((held, lone)) if keys.compare(at, held.query()).is_eq() => *lone = None,
                    _ => found.extend(last.replace((keys.key(at), Some(row))).and_then(|it| it.1)),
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

    /// Says whether the pair is the first of its key. `None` if it was there.
    pub fn insert(&mut self, key: &K::Query, row: Row) -> Option<bool> {
        // While a partition opens, most pairs come in order.
        let is_behind = |last: &Chunk<K>| (last.last_key.query(), last.last_row) < (key, row);
        let (place @ Place(number, at), is_there) = match self.chunks.last().is_none_or(is_behind) {
            true => (self.end(), false),
            false => self.place_of(key, row),
        };
        if is_there {
            return None;
        }
        let is_around = self.chunks.get_mut(number).is_some_and(|chunk| {
            let keys = &chunk.pairs_mut().keys;
            (at.saturating_sub(1)..=at).any(|at| keys.compare(at, key).is_eq())
        });
        let is_before = at == 0 && number > 0 && self.chunks[number - 1].last_key.query() == key;
        self.insert_at(place, key, row);
        Some(!is_around && !is_before)
    }

    fn insert_at(&mut self, Place(mut number, mut at): Place, key: &K::Query, row: Row) {
        self.len += 1;
        if self.chunks.is_empty() {
            let (mut keys, rows) = (K::List::default(), vec![row]);
            keys.insert(0, key);
            self.chunks.push(Chunk::new(Pairs { keys, rows }));
            return;
        }
        let is_last = number == self.chunks.len();
        if is_last {
            number -= 1;
            at = self.chunks[number].pairs_mut().rows.len();
        }
        let pairs = self.chunks[number].pairs_mut();
        pairs.keys.insert(at, key);
        make_room(&mut pairs.rows, 1);
        pairs.rows.insert(at, row);
        if pairs.rows.len() > CHUNK_PAIRS_MAX.get() {
            let upper = Pairs {
                keys: pairs.keys.split_off(CHUNK_PAIRS_MAX.get() / 2),
                rows: pairs.rows.split_off(CHUNK_PAIRS_MAX.get() / 2),
            };
            pairs.shrink();
            self.chunks[number].update_fence();
            self.chunks.insert(number + 1, Chunk::new(upper));
        } else if is_last {
            self.chunks[number].update_fence();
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
        if pairs.rows.is_empty() {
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
            Home::Memory(pairs) => pairs.keys.bytes() + size_of_val(&pairs.rows[..]),
            Home::Checkpoint(..) => 0,
        });
        pairs.sum::<usize>() + size_of_val(&self.chunks[..])
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        let (mut sizes, mut bytes) = (Vec::new(), Vec::new());
        for chunk in &self.chunks {
            match &chunk.home {
                Home::Checkpoint(block, len) => {
                    sizes.push((*len, chunk.last_row));
                    writer.reuse(block)?;
                }
                Home::Memory(pairs) => {
                    sizes.push((pairs.rows.len() as u32, chunk.last_row));
                    bytes.clear();
                    bytes.extend_from_slice(bytemuck::cast_slice(&pairs.rows));
                    if pairs.keys.compare(0, chunk.last_key.query()).is_ne() {
                        K::encode(&pairs.keys, &mut bytes);
                    }
                    writer.block(&bytes)?;
                }
            }
        }
        bytes.clear();
        let fences = K::List::of(self.chunks.iter().map(|it| &it.last_key));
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
        let chunk = |(at, (len, last_row))| {
            Ok(Chunk {
                last_key: fences.key(at),
                last_row,
                home: Home::Checkpoint(reader.block()?, len),
            })
        };
        let chunks = sizes
            .into_iter()
            .enumerate()
            .map(chunk)
            .collect::<io::Result<_>>()?;
        Ok(Self { chunks, len })
    }
}

impl<K: Key> Pairs<K> {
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

    fn saved<K: Key>(sorted: &Sorted<K>) -> Sorted<K> {
        let (files, health) = (MemoryFiles::default(), Health::default());
        let mut writer = Writer::new(Target::new(&files, &health, &[]));
        sorted.save(&mut writer).unwrap();
        Sorted::load(&mut writer.finish(Garbage::None).unwrap().reader()).unwrap()
    }

    /// `key_of` keeps the order.
    fn check<K: Key>(changes: &[(i32, u64, Row)], [low, high]: [u64; 2], key_of: fn(u64) -> K) {
        let (mut sorted, mut model) = (Sorted::<K>::default(), BTreeSet::new());
        let mut versions = Vec::new();
        for &(kind, number, row) in changes {
            let key = key_of(number);
            match kind {
                0 => assert_eq!(
                    sorted.remove(key.query(), row),
                    model.remove(&(number, row))
                ),
                1 => sorted = saved(&sorted),
                _ => {
                    let is_first = model.iter().all(|(held, _)| *held != number);
                    let expected = model.insert((number, row)).then_some(is_first);
                    assert_eq!(sorted.insert(key.query(), row), expected);
                }
            }
            versions.push((sorted.clone(), model.clone()));
        }
        for (sorted, model) in versions {
            let from = sorted.before(key_of(low).query());
            let found = sorted.rows(from, sorted.after(key_of(high).query()));
            let expected = model.range((low, 0)..(high + 1, 0)).map(|(_, row)| row);
            assert!(found.flatten().eq(expected));
            assert_eq!(sorted.len(), model.len());
        }
    }

    proptest! {
        #[test]
        fn it_is_an_ordered_set_whose_clones_do_not_change(
            changes in prop::collection::vec((0..4, 0..12_u64, 0..12_u32), 0..300),
            low in 0..12_u64,
            width in 0..6_u64,
        ) {
            check(&changes, [low, low + width], |number| number);
            check::<Arc<str>>(&changes, [low, low + width], |it| "é".repeat(it as usize).into());
        }
    }
}
