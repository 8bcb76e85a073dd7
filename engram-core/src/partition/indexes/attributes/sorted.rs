//! An ordered set of (key, row) pairs in chunks that versions of the index and checkpoints share.
//!
//! The rows of a key, or of a range of keys, are contiguous, so one structure answers equality and
//! ranges. A clone shares everything; a change copies the list of chunks and one chunk, if they are shared.

use std::io;
use std::sync::Arc;

use super::chunk::{CHUNK_PAIRS_MAX, Chunk, Form, Pairs};
use super::key::{Key, is_before};
use super::key_list::{KeyList, make_room};
use super::packed::{Bytes, RowLayout, Run};
use super::rows::Row;
use super::sorter::Sorter;
use crate::checkpoint::{Reader, Writer};

#[derive(Clone)]
pub struct Sorted<K: Key> {
    /// None is empty.
    chunks: Arc<Vec<Chunk<K>>>,
    len: usize,
    /// The pairs of a bulk build that is not finished.
    staged: Option<Box<Sorter<K>>>,
}

/// A place between two pairs: the chunk, and the pairs before it in that chunk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place(usize, usize);

impl<K: Key> Default for Sorted<K> {
    fn default() -> Self {
        Self {
            chunks: Arc::default(),
            staged: None,
            len: 0,
        }
    }
}

impl<K: Key> Sorted<K> {
    /// Memory of one pair, with the spare capacity of its chunk and without a text's characters.
    pub(crate) const PAIR_BYTES: usize = (K::List::KEY_BYTES + size_of::<Row>()) * 9 / 8 + 1;

    pub fn len(&self) -> usize {
        self.len
    }

    /// Of a damaged chunk it knows only the last key.
    pub fn first_key(&self) -> Option<K> {
        Some(self.chunks.first()?.pairs().keys.key(0))
    }

    pub fn distinct_keys(&self) -> Vec<K> {
        self.distinct_keys_from(Place::default(), usize::MAX)
    }

    /// The first `limit` keys behind a place.
    pub(crate) fn distinct_keys_from(
        &self,
        Place(number, mut first): Place,
        limit: usize,
    ) -> Vec<K> {
        let mut keys: Vec<K> = Vec::new();
        for chunk in self.chunks.iter().skip(number) {
            if keys.len() >= limit {
                break;
            }
            if keys.last() != Some(&chunk.last_key) {
                let pairs = chunk.pairs();
                for at in std::mem::take(&mut first)..pairs.rows.len() {
                    if keys
                        .last()
                        .is_none_or(|it| pairs.keys.compare(at, it.query()).is_ne())
                    {
                        keys.push(pairs.keys.key(at));
                    }
                }
            }
        }
        keys.truncate(limit);
        keys
    }

    /// Adds the rows whose key no other row has.
    pub(crate) fn lone_rows(&self, found: &mut Vec<Row>) {
        let mut last: Option<(K, Option<Row>)> = None;
        for pairs in self.chunks.iter().map(Chunk::pairs) {
            let Pairs { keys, rows } = &*pairs;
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

    /// The place of the first pair from `key` on, but for the rows of `key` that it `skips`, and its row if it has `key`.
    #[inline]
    fn seek(&self, key: &K::Query, skips: impl Fn(Row) -> bool) -> (Place, Option<Row>) {
        let all_before =
            |it: &Chunk<K>| is_before(it.last_key.query().cmp(key), || skips(it.last_row));
        let number = self.chunks.partition_point(all_before);
        let Some(chunk) = self.chunks.get(number) else {
            return (self.end(), None);
        };
        let (at, row) = chunk.seek(key, skips).unwrap_or_default();
        (Place(number, at), row)
    }

    /// The place before all pairs of `key`.
    pub fn before(&self, key: &K::Query) -> Place {
        self.seek(key, |_| false).0
    }

    /// The place behind all pairs of `key`.
    pub fn after(&self, key: &K::Query) -> Place {
        self.seek(key, |_| true).0
    }

    fn place_of(&self, key: &K::Query, row: Row) -> (Place, bool) {
        let (place, found) = self.seek(key, |held| held < row);
        (place, found == Some(row))
    }

    pub fn contains(&self, key: &K::Query, row: Row) -> bool {
        self.place_of(key, row).1
    }

    /// Whether inserting the key before the end would unpack a chunk.
    pub(crate) fn is_packed_at(&self, key: &K::Query) -> bool {
        let number = self.chunks.partition_point(|it| it.last_key.query() < key);
        self.chunks
            .get(number)
            .is_some_and(|it| matches!(it.form, Form::Packed(..)))
    }

    /// The first row of `key`.
    #[inline]
    pub fn get(&self, key: &K::Query) -> Option<Row> {
        self.seek(key, |_| false).1
    }

    /// Adds a pair to the bulk build of an empty set, and counts it in `bytes`. Rows must not descend.
    pub fn stage(&mut self, key: &K::Query, row: Row, bytes: &mut usize) {
        let sorter = self.staged.get_or_insert_default();
        *bytes -= sorter.bytes;
        sorter.push(key, row);
        *bytes += sorter.bytes;
    }

    /// Makes the staged pairs visible.
    pub fn finish(&mut self, bytes: &mut usize) {
        if let Some(sorter) = self.staged.take() {
            *bytes -= sorter.bytes;
            let packed = sorter.finish();
            *bytes += packed.bytes;
            (self.chunks, self.len) = (Arc::new(packed.chunks), packed.len);
        }
    }

    /// Says whether the pair is the first of its key. `None` if it was there.
    pub fn insert(&mut self, key: &K::Query, row: Row) -> Option<bool> {
        // The pairs of new memories often come last.
        let is_behind = |last: &Chunk<K>| (last.last_key.query(), last.last_row) < (key, row);
        let (place @ Place(number, at), is_there) = match self.chunks.last().is_none_or(is_behind) {
            true => (self.end(), false),
            false => self.place_of(key, row),
        };
        if is_there {
            return None;
        }
        let is_around = Arc::make_mut(&mut self.chunks)
            .get_mut(number)
            .is_some_and(|chunk| {
                let keys = &chunk.pairs_mut().keys;
                (at.saturating_sub(1)..=at).any(|at| keys.compare(at, key).is_eq())
            });
        let is_earlier = at == 0 && number > 0 && self.chunks[number - 1].last_key.query() == key;
        self.insert_at(place, key, row);
        Some(!is_around && !is_earlier)
    }

    fn insert_at(&mut self, Place(mut number, mut at): Place, key: &K::Query, row: Row) {
        self.len += 1;
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            let (mut keys, rows) = (K::List::default(), vec![row]);
            keys.insert(0, key);
            chunks.push(Chunk::new(Pairs { keys, rows }));
            return;
        }
        let is_last = number == chunks.len();
        if is_last {
            number -= 1;
            at = chunks[number].pairs_mut().rows.len();
        }
        let pairs = chunks[number].pairs_mut();
        pairs.keys.insert(at, key);
        make_room(&mut pairs.rows, 1);
        pairs.rows.insert(at, row);
        if pairs.rows.len() > CHUNK_PAIRS_MAX.get() {
            let upper = Pairs {
                keys: pairs.keys.split_off(CHUNK_PAIRS_MAX.get() / 2),
                rows: pairs.rows.split_off(CHUNK_PAIRS_MAX.get() / 2),
            };
            pairs.shrink();
            chunks[number].update_fence();
            chunks.insert(number + 1, Chunk::new(upper));
        } else if is_last {
            chunks[number].update_fence();
        }
    }

    /// Says whether the pair was there.
    pub fn remove(&mut self, key: &K::Query, row: Row) -> bool {
        let (Place(number, at), true) = self.place_of(key, row) else {
            return false;
        };
        let chunks = Arc::make_mut(&mut self.chunks);
        let pairs = chunks[number].pairs_mut();
        pairs.keys.remove(at);
        pairs.rows.remove(at);
        if pairs.rows.is_empty() {
            chunks.remove(number);
        } else {
            if pairs.rows.len() < pairs.rows.capacity() * 3 / 4 {
                pairs.shrink();
            }
            chunks[number].update_fence();
        }
        self.len = self.len.saturating_sub(1);
        true
    }

    /// The rows between two places, in the order of their keys, a chunk at a time.
    pub fn rows(&self, from: Place, to: Place) -> impl DoubleEndedIterator<Item = Run<'_>> {
        let chunks = self.chunks.iter().enumerate().take(to.0 + 1).skip(from.0);
        chunks.map(move |(number, chunk)| {
            let rows = chunk.rows();
            let start = if number == from.0 { from.1 } else { 0 };
            let end = if number == to.0 { to.1 } else { rows.len() };
            rows.within(start..end)
        })
    }

    /// Roughly the memory of the pairs that are not in a checkpoint.
    pub fn resident_bytes(&self) -> usize {
        let pairs = self.chunks.iter().map(|chunk| match &chunk.form {
            Form::Plain(pairs) => pairs.keys.bytes() + size_of_val(&pairs.rows[..]),
            Form::Packed(_, bytes) => bytes.resident(),
        });
        pairs.sum::<usize>() + size_of_val(&self.chunks[..])
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.save_except(writer, |_| false)
    }

    /// Leaves out the chunks whose bytes another part of the index has saved.
    pub(crate) fn save_except(
        &self,
        writer: &mut Writer<'_>,
        is_shared: impl Fn(RowLayout) -> bool,
    ) -> io::Result<()> {
        let (mut layouts, mut fences) = (Vec::new(), Vec::new());
        for chunk in self.chunks.iter() {
            let (layout, bytes) = chunk.packed();
            layouts.push((layout, chunk.last_row));
            if !is_shared(layout) {
                bytes.save(writer)?;
            }
        }
        K::encode(
            &K::List::of(self.chunks.iter().map(|it| &it.last_key)),
            &mut fences,
        );
        writer.value(&(layouts, fences));
        Ok(())
    }

    /// Reads the last pair of each chunk, and leaves the chunks where they are.
    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        Self::load_with(reader, |_| None)
    }

    /// `shared` returns what [`Self::save_except`] left out.
    pub(crate) fn load_with(
        reader: &mut Reader<'_>,
        shared: impl Fn(RowLayout) -> Option<Bytes>,
    ) -> io::Result<Self> {
        let (layouts, fences): (Vec<(RowLayout, Row)>, Vec<u8>) = reader.value()?;
        let fences = K::decode(&fences, layouts.len());
        let fences = fences.ok_or_else(|| io::Error::other("the attribute index is malformed"))?;
        let (mut chunks, mut len) = (Vec::with_capacity(layouts.len()), 0);
        for (at, (layout, last_row)) in layouts.into_iter().enumerate() {
            let bytes = match shared(layout) {
                Some(bytes) => bytes,
                None => Bytes::Checkpoint(reader.block()?),
            };
            chunks.push(Chunk {
                last_key: fences.key(at),
                last_row,
                form: Form::Packed(layout, bytes),
            });
            len += layout.len();
        }
        Ok(Self {
            chunks: Arc::new(chunks),
            len,
            staged: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;
    use crate::checkpoint::{Garbage, Health, MemoryFiles, Target};
    use crate::value::Number;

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
        let (mut built, mut bytes) = (Sorted::<K>::default(), 0);
        let mut pairs = Vec::from_iter(model.iter().chain(&model).copied());
        pairs.sort_by_key(|it| it.1);
        for (number, row) in pairs {
            built.stage(key_of(number).query(), row, &mut bytes);
        }
        built.finish(&mut bytes);
        versions.extend([(saved(&built), model.clone()), (built, model)]);
        for (sorted, model) in versions {
            let from = sorted.before(key_of(low).query());
            let found = sorted.rows(from, sorted.after(key_of(high).query()));
            let expected = model.range((low, 0)..(high + 1, 0)).map(|(_, row)| *row);
            assert!(found.flatten().eq(expected));
            assert_eq!(sorted.len(), model.len());
        }
    }

    proptest! {
        #![proptest_config(crate::cases::cases(96))]
        #[test]
        fn it_is_an_ordered_set_whose_clones_do_not_change(
            changes in prop::collection::vec((0..4, 0..12_u64, 0..12_u32), 0..300),
            low in 0..12_u64,
            width in 0..6_u64,
        ) {
            check(&changes, [low, low + width], |number| number);
            check::<Arc<str>>(&changes, [low, low + width], |it| "é".repeat(it as usize * 13).into());
            check::<Arc<str>>(&changes, [low, low + width], |it| format!("{it:05b}").into());
            check(&changes, [low, low + width], |it| Number::Integer((1 << 55) + i128::from(it)).key());
        }
    }
}
