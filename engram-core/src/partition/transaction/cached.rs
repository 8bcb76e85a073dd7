//! A reader for a thread that must not block. It fails wherever the store would need the disk, or much time.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::storage::{Family, Order, Reader, Records, StorageError};

const READS_MAX: usize = 8;
const RECORD_BYTES_MAX: usize = 16 << 10;

pub struct Cached {
    store: Arc<dyn Reader>,
    reads: AtomicUsize,
}

impl Cached {
    pub fn new(store: Arc<dyn Reader>) -> Self {
        let reads = AtomicUsize::new(0);
        Self { store, reads }
    }
}

fn uncached() -> StorageError {
    StorageError::Read {
        family: "the cache",
        reason: String::new(),
    }
}

impl Reader for Cached {
    /// The cache cannot tell that a record is absent.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let may_read = self.reads.fetch_add(1, Ordering::Relaxed) < READS_MAX;
        let value = may_read
            .then(|| self.store.get_cached(family, key))
            .flatten();
        let value = value.filter(|it| it.len() <= RECORD_BYTES_MAX);
        value.map(Some).ok_or_else(uncached)
    }

    fn scan<'a>(&'a self, _: Family, _: &[u8], _: &[u8], _: Order) -> Records<'a> {
        Box::new(std::iter::once(Err(uncached())))
    }
}
