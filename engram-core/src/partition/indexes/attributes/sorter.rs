//! Makes the chunks of a whole [`Sorted`] by merge sort. Sorted batches are packed at once, so a build needs little more
//! memory than its result.

use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::sync::Arc;

use super::chunk::{CHUNK_PAIRS_MAX, Chunk, Form, Pairs};
use super::key::Key;
use super::key_list::KeyList;
use super::rows::Row;
use super::sorted::Sorted;
use crate::checkpoint::scaled;
use crate::planted::Limit;

/// So many pairs are sorted at a time.
const BATCH_PAIRS: Limit = scaled(1 << 17, 20);
/// So many sorted pairs are fetched together, so that their cache misses overlap.
const FETCHED_PAIRS: usize = 64;

/// Packs ascending pairs into full chunks, and drops repeated pairs.
#[derive(Clone)]
pub struct Packer<K: Key> {
    pub chunks: Vec<Chunk<K>>,
    /// It always has the last pair.
    open: Pairs<K>,
    pub len: usize,
    /// As [`Edit`](super::column::Edit) counts them.
    pub bytes: usize,
}

impl<K: Key> Packer<K> {
    fn new() -> Self {
        Self {
            chunks: Vec::new(),
            open: Pairs::default(),
            len: 0,
            bytes: 0,
        }
    }

    /// How the last key compares with another.
    fn order(&self, pairs: &Pairs<K>, at: usize) -> Ordering {
        let last = self.open.rows.len().checked_sub(1);
        last.map_or(Ordering::Less, |last| {
            self.open.keys.order(last, &pairs.keys, at)
        })
    }

    fn push(&mut self, pairs: &Pairs<K>, at: usize) {
        self.push_compared(pairs, at, self.order(pairs, at).is_ne());
    }

    fn push_compared(&mut self, pairs: &Pairs<K>, at: usize, is_new: bool) {
        if is_new {
            self.bytes += pairs.keys.shared_bytes(at);
        } else if self.open.rows.last() == Some(&pairs.rows[at]) {
            return;
        }
        if self.open.rows.len() == CHUNK_PAIRS_MAX.get() {
            self.close();
        }
        match is_new || self.open.rows.is_empty() {
            true => self.open.keys.push_from(&pairs.keys, at),
            false => self.open.keys.repeat_last(),
        }
        self.open.rows.push(pairs.rows[at]);
        self.len += 1;
        self.bytes += Sorted::<K>::PAIR_BYTES;
    }

    fn close(&mut self) {
        if !self.open.rows.is_empty() {
            let (layout, bytes) = self.open.pack();
            self.chunks.push(Chunk {
                form: Form::Packed(layout, bytes),
                ..Chunk::new(std::mem::take(&mut self.open))
            });
        }
    }
}

/// Takes pairs in the order of their rows.
#[derive(Clone)]
pub struct Sorter<K: Key> {
    batch: Pairs<K>,
    runs: Vec<Packer<K>>,
    /// At least the `bytes` of the result.
    pub bytes: usize,
}

impl<K: Key> Default for Sorter<K> {
    fn default() -> Self {
        Self {
            batch: Pairs::default(),
            runs: Vec::new(),
            bytes: 0,
        }
    }
}

impl<K: Key> Sorter<K> {
    pub fn push(&mut self, key: &K::Query, row: Row) {
        if self.batch.rows.len() == BATCH_PAIRS.get() {
            self.sort_batch();
        }
        self.batch.keys.push(key);
        self.bytes += Sorted::<K>::PAIR_BYTES + self.batch.keys.shared_bytes(self.batch.rows.len());
        self.batch.rows.push(row);
    }

    fn sort_batch(&mut self) {
        let batch = std::mem::take(&mut self.batch);
        let positions = batch.keys.sorted_positions();
        let Some(&first) = positions.first() else {
            return;
        };
        let continued = self
            .runs
            .pop_if(|it| it.order(&batch, first as usize).is_le());
        let mut run = continued.unwrap_or_else(Packer::new);
        for piece in positions.chunks(FETCHED_PAIRS) {
            for &at in piece {
                std::hint::black_box((
                    batch.keys.shared_bytes(at as usize),
                    batch.rows[at as usize],
                ));
            }
            piece.iter().for_each(|at| run.push(&batch, *at as usize));
        }
        self.runs.push(run);
        self.bytes = self.runs.iter().map(|it| it.bytes).sum();
    }

    pub fn finish(mut self) -> Packer<K> {
        self.sort_batch();
        self.runs.iter_mut().for_each(Packer::close);
        if self.runs.len() == 1 {
            return self.runs.remove(0);
        }
        let mut heads = BinaryHeap::from_iter(self.runs.into_iter().enumerate().filter_map(
            |(number, run)| {
                let mut rest = run.chunks.into_iter();
                Some(Cursor {
                    pairs: rest.next()?.pairs(),
                    at: 0,
                    number,
                    rest,
                })
            },
        ));
        let mut merged = Packer::new();
        while let Some(mut head) = heads.peek_mut() {
            merged.push(&head.pairs, head.at);
            // The rows of later runs are no lower, so the other pairs of this key come next.
            while head.at + 1 < head.pairs.rows.len() && head.pairs.keys.is_repeat(head.at + 1) {
                head.at += 1;
                merged.push_compared(&head.pairs, head.at, false);
            }
            if head.at + 1 < head.pairs.rows.len() {
                head.at += 1;
            } else if let Some(next) = head.rest.next() {
                (head.pairs, head.at) = (next.pairs(), 0);
            } else {
                PeekMut::pop(head);
            }
        }
        merged.close();
        merged
    }
}

/// The next pair of a run. The cursor at the least pair is the greatest, which puts it on top of a heap.
struct Cursor<K: Key> {
    pairs: Arc<Pairs<K>>,
    at: usize,
    number: usize,
    rest: std::vec::IntoIter<Chunk<K>>,
}

impl<K: Key> Ord for Cursor<K> {
    fn cmp(&self, other: &Self) -> Ordering {
        let keys = other.pairs.keys.order(other.at, &self.pairs.keys, self.at);
        keys.then(other.number.cmp(&self.number))
    }
}

impl<K: Key> PartialOrd for Cursor<K> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<K: Key> PartialEq for Cursor<K> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<K: Key> Eq for Cursor<K> {}
