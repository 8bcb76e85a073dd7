//! A map by memory hash. It has no random seed; callers must not let answers depend on its order.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use crate::types::MemoryHash;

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
