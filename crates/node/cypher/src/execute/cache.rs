//! Results that a statement keeps only to save time.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use super::table::ENTRY_BYTES;
use crate::budget::{Budget, Reservation};
use crate::error::Result;

/// A cache holds at most one in so many of the bytes that the statement has left. It starts anew when it is full.
const CACHE_SHARE: usize = 16;

/// A value, and the memory that it holds also while it is out of its cache.
pub(super) struct Kept<'a, V> {
    pub value: V,
    held: Reservation<'a>,
}

pub(super) struct Cache<'a, K, V> {
    budget: &'a Budget<'a>,
    entries: FxHashMap<K, Kept<'a, V>>,
    bytes: usize,
    /// The state of the graph that the entries describe.
    version: u64,
}

impl<'a, K: Hash + Eq, V> Cache<'a, K, V> {
    pub fn new(budget: &'a Budget<'a>) -> Self {
        Self {
            budget,
            entries: FxHashMap::default(),
            bytes: 0,
            version: 0,
        }
    }

    pub fn bytes_max(&self) -> usize {
        (self.budget.bytes_left() + self.bytes) / CACHE_SHARE
    }

    fn clear(&mut self) {
        (self.entries, self.bytes) = (FxHashMap::default(), 0);
    }

    /// Removes an entry, for its user to put back. `key` is called only if there are any.
    #[inline]
    pub fn take(&mut self, version: u64, key: impl FnOnce() -> K) -> Option<Kept<'a, V>> {
        if self.entries.is_empty() {
            return None;
        }
        // It yields to the statement's buffers as they grow.
        if version != self.version || self.bytes > self.bytes_max() {
            self.clear();
        }
        let kept = self.entries.remove(&key())?;
        self.bytes -= kept.held.bytes();
        Some(kept)
    }

    /// A value that is in no cache yet.
    pub fn keep(&self, value: V) -> Kept<'a, V> {
        let held = self.budget.reserve();
        Kept { value, held }
    }

    /// As [`Self::keep`], for a value that the statement needs.
    pub fn hold(&self, value: V, bytes: usize) -> Result<Kept<'a, V>> {
        let mut kept = self.keep(value);
        kept.held.grow(bytes).map(|()| kept)
    }

    /// Drops the entry if there is no room for `bytes`, which are those of its key and value.
    pub fn put(&mut self, version: u64, key: K, mut kept: Kept<'a, V>, bytes: usize) {
        let bytes = bytes + ENTRY_BYTES + 2 * size_of::<(K, Kept<'a, V>)>();
        if bytes > self.bytes_max() || kept.held.cover(bytes).is_err() {
            return;
        }
        if version != self.version || self.bytes + bytes > self.bytes_max() {
            self.clear();
        }
        (self.version, self.bytes) = (version, self.bytes + kept.held.bytes());
        self.entries.insert(key, kept);
    }
}
