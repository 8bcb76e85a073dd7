//! Finding things by memory hash: in a map, or in a sorted array.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use crate::types::MemoryHash;

/// It has no random seed; callers must not let answers depend on its order.
pub(crate) type ByHash<V> = HashMap<MemoryHash, V, BuildHasherDefault<Given>>;

/// The keys are hashes already.
#[derive(Default)]
pub(crate) struct Given(u64);

impl Hasher for Given {
    fn write(&mut self, bytes: &[u8]) {
        if let Some(last) = bytes.last_chunk() {
            self.0 = u64::from_le_bytes(*last);
        }
    }

    /// The map uses the highest bits too, and those of many terms are equal.
    fn write_u64(&mut self, term: u64) {
        self.0 = term ^ (term << 24);
    }

    fn write_usize(&mut self, _length: usize) {}

    fn finish(&self) -> u64 {
        self.0
    }
}

/// For ascending hashes: where each value of their first bits begins. A bucket has four to eight hashes on average.
pub(crate) fn buckets_of(hashes: &[[u8; 16]]) -> Vec<u32> {
    let count = 1 << (hashes.len() / 4).max(2).ilog2();
    let mut starts = vec![0_u32; count + 1];
    hashes
        .iter()
        .for_each(|hash| starts[bucket_of(*hash, count) + 1] += 1);
    (1..=count).for_each(|bucket| starts[bucket] += starts[bucket - 1]);
    starts
}

/// The position of a hash. `starts` are from [`buckets_of`].
#[inline]
pub(crate) fn find_in_buckets(
    hashes: &[[u8; 16]],
    starts: &[u32],
    hash: MemoryHash,
) -> Option<u32> {
    let bucket = bucket_of(hash.0, starts.len() - 1);
    let range = starts[bucket] as usize..starts[bucket + 1] as usize;
    let place = hashes[range].binary_search_by_key(&hash, |it| MemoryHash(*it));
    Some(starts[bucket] + place.ok()? as u32)
}

/// Brings into the cache what [`find_in_buckets`] will read. Unlike those of searches, these misses overlap.
pub(crate) fn fetch_buckets(hashes: &[[u8; 16]], starts: &[u32], wanted: &[MemoryHash]) {
    let bounds = |hash: &MemoryHash| {
        let bucket = bucket_of(hash.0, starts.len() - 1);
        [starts[bucket], starts[bucket + 1]]
    };
    for hash in wanted {
        std::hint::black_box(bounds(hash));
    }
    for [start, end] in wanted.iter().map(bounds) {
        let byte = |at: u32| hashes.get(at as usize).map_or(0, |it| it[0]);
        std::hint::black_box(byte(start) ^ byte(start.midpoint(end)) ^ byte(end));
    }
}

#[inline]
fn bucket_of([a, b, c, d, ..]: [u8; 16], count: usize) -> usize {
    ((u64::from(u32::from_be_bytes([a, b, c, d])) * count as u64) >> u32::BITS) as usize
}
