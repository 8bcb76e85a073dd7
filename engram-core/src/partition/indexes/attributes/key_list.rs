//! The keys of one chunk in memory.

use std::cmp::Ordering;
use std::sync::Arc;

use engram_sort::words::{self, Entry, word};

use super::key::Key;

const NUMBER_BYTES: usize = size_of::<u32>();

/// Memory of a text, which its pairs share.
pub fn text_bytes(len: usize) -> usize {
    (NUMBER_BYTES + len) * 9 / 8
}

/// Keys in ascending order. A list that is only pushed to and read may have any order.
pub trait KeyList<K: Key>: Clone + Default {
    /// Memory of a key, without a text's characters.
    const KEY_BYTES: usize;

    fn key(&self, at: usize) -> K;
    fn compare(&self, at: usize, other: &K::Query) -> Ordering;
    fn order(&self, at: usize, other: &Self, other_at: usize) -> Ordering;
    /// Memory that the pairs of a key share.
    fn shared_bytes(&self, at: usize) -> usize;
    fn push(&mut self, key: &K::Query);
    /// Appends a key of another list, which differs from the last one here.
    fn push_from(&mut self, other: &Self, at: usize);
    fn repeat_last(&mut self);
    /// Whether a key equals the one before it.
    fn is_repeat(&self, at: usize) -> bool;
    /// By key, then ascending.
    fn sorted_positions(&self) -> Vec<u32>;
    fn insert(&mut self, at: usize, key: &K::Query);
    fn remove(&mut self, at: usize);
    fn split_off(&mut self, at: usize) -> Self;
    fn shrink_to_fit(&mut self);
    fn bytes(&self) -> usize;

    fn of<'a>(keys: impl Iterator<Item = &'a K>) -> Self
    where
        K: 'a,
    {
        let mut list = Self::default();
        keys.for_each(|key| list.push(key.query()));
        list
    }
}

/// Doubling would leave up to half of the index unused.
pub fn make_room<T>(items: &mut Vec<T>, more: usize) {
    if items.capacity() - items.len() < more {
        items.reserve_exact(items.len() / 8 + more);
    }
}

impl<K: Key<Query = K>> KeyList<K> for Vec<K> {
    const KEY_BYTES: usize = size_of::<K>();

    fn key(&self, at: usize) -> K {
        self[at].clone()
    }

    #[inline]
    fn compare(&self, at: usize, other: &K) -> Ordering {
        self[at].cmp(other)
    }

    #[inline]
    fn order(&self, at: usize, other: &Self, other_at: usize) -> Ordering {
        self[at].cmp(&other[other_at])
    }

    fn shared_bytes(&self, _: usize) -> usize {
        0
    }

    fn push(&mut self, key: &K) {
        Vec::push(self, key.clone());
    }

    fn push_from(&mut self, other: &Self, at: usize) {
        Vec::push(self, other[at].clone());
    }

    fn is_repeat(&self, at: usize) -> bool {
        self[at] == self[at - 1]
    }

    fn repeat_last(&mut self) {
        let last = self[self.len() - 1].clone();
        Vec::push(self, last);
    }

    fn sorted_positions(&self) -> Vec<u32> {
        let mut pairs = Vec::from_iter(self.iter().cloned().zip(0_u32..));
        pairs.sort_by(|a, b| K::cmp(&a.0, &b.0));
        pairs.iter().map(|it| it.1).collect()
    }

    fn insert(&mut self, at: usize, key: &K) {
        make_room(self, 1);
        Vec::insert(self, at, key.clone());
    }

    fn remove(&mut self, at: usize) {
        Vec::remove(self, at);
    }

    fn split_off(&mut self, at: usize) -> Self {
        Vec::split_off(self, at)
    }

    fn shrink_to_fit(&mut self) {
        Vec::shrink_to_fit(self);
    }

    fn bytes(&self) -> usize {
        self.capacity() * size_of::<K>()
    }
}

/// Texts in one buffer, so that cloning a chunk is a plain copy.
#[derive(Clone, Default)]
pub struct TextList {
    /// Equal keys have the same start.
    starts: Vec<u32>,
    /// Each text behind its length, in any order. It has no removed text, which may have been purged.
    texts: Vec<u8>,
}

impl TextList {
    #[inline]
    fn text(&self, start: u32) -> &[u8] {
        let entry = self.texts[start as usize..].split_first_chunk();
        entry.map_or(&[], |(len, rest)| {
            &rest[..u32::from_le_bytes(*len) as usize]
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.starts.iter().map(|start| self.text(*start))
    }

    pub fn push_bytes(&mut self, text: &[u8]) {
        let held = self
            .starts
            .last()
            .copied()
            .filter(|start| self.text(*start) == text);
        let start = held.unwrap_or_else(|| self.append(text));
        self.starts.push(start);
    }

    /// The starts of the keys on both sides of a gap.
    fn around(&self, at: usize) -> &[u32] {
        &self.starts[at.saturating_sub(1)..self.starts.len().min(at + 1)]
    }

    fn append(&mut self, text: &[u8]) -> u32 {
        let start = self.texts.len() as u32;
        self.texts.extend((text.len() as u32).to_le_bytes());
        self.texts.extend(text);
        start
    }

    fn part(&self, starts: &[u32]) -> Self {
        let mut part = Self::default();
        for equal in starts.chunk_by(u32::eq) {
            let start = part.append(self.text(equal[0]));
            part.starts.extend(equal.iter().map(|_| start));
        }
        part.shrink_to_fit();
        part
    }
}

impl KeyList<Arc<str>> for TextList {
    const KEY_BYTES: usize = NUMBER_BYTES;

    fn key(&self, at: usize) -> Arc<str> {
        String::from_utf8_lossy(self.text(self.starts[at])).into()
    }

    #[inline]
    fn compare(&self, at: usize, other: &str) -> Ordering {
        self.text(self.starts[at]).cmp(other.as_bytes())
    }

    #[inline]
    fn order(&self, at: usize, other: &Self, other_at: usize) -> Ordering {
        self.text(self.starts[at])
            .cmp(other.text(other.starts[other_at]))
    }

    fn shared_bytes(&self, at: usize) -> usize {
        text_bytes(self.text(self.starts[at]).len())
    }

    fn push(&mut self, key: &str) {
        self.push_bytes(key.as_bytes());
    }

    fn push_from(&mut self, other: &Self, at: usize) {
        let start = self.append(other.text(other.starts[at]));
        self.starts.push(start);
    }

    fn is_repeat(&self, at: usize) -> bool {
        self.starts[at] == self.starts[at - 1]
    }

    fn repeat_last(&mut self) {
        self.starts.push(self.starts[self.starts.len() - 1]);
    }

    fn sorted_positions(&self) -> Vec<u32> {
        // The start comes along, which saves a cache miss.
        let entry = |(start, at): (&u32, u64)| Entry {
            word: word(self.text(*start)),
            position: (at << u32::BITS) | u64::from(*start),
        };
        let mut entries = Vec::from_iter(self.starts.iter().zip(0..).map(entry));
        words::sort(&mut entries, &|it| self.text(it as u32));
        entries
            .iter()
            .map(|it| (it.position >> u32::BITS) as u32)
            .collect()
    }

    fn insert(&mut self, at: usize, key: &str) {
        let mut around = self.around(at).iter().copied();
        let held = around.find(|start| self.text(*start) == key.as_bytes());
        let start = held.unwrap_or_else(|| {
            make_room(&mut self.texts, NUMBER_BYTES + key.len());
            self.append(key.as_bytes())
        });
        make_room(&mut self.starts, 1);
        self.starts.insert(at, start);
    }

    fn remove(&mut self, at: usize) {
        let start = self.starts.remove(at);
        if self.around(at).contains(&start) {
            return;
        }
        let bytes = NUMBER_BYTES + self.text(start).len();
        self.texts.drain(start as usize..start as usize + bytes);
        for other in &mut self.starts {
            *other -= u32::from(*other > start) * bytes as u32;
        }
    }

    fn split_off(&mut self, at: usize) -> Self {
        let upper = self.part(&self.starts[at..]);
        *self = self.part(&self.starts[..at]);
        upper
    }

    fn shrink_to_fit(&mut self) {
        self.starts.shrink_to_fit();
        self.texts.shrink_to_fit();
    }

    fn bytes(&self) -> usize {
        self.starts.capacity() * NUMBER_BYTES + self.texts.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_held_once_and_leaves_with_its_last_key() {
        let mut list = TextList::default();
        for (at, text) in [(0, "secret"), (0, "a"), (1, "secret"), (3, "z")] {
            list.insert(at, text);
        }
        for expected in [1, 0] {
            list.remove(1);
            let copies = list.texts.windows(6).filter(|it| it == b"secret");
            assert_eq!(copies.count(), expected);
        }
        assert_eq!([&*list.key(0), &*list.key(1)], ["a", "z"]);
    }
}
