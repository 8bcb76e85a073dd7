//! What a node knows of the upgrade to 0.4 apart from its cluster map, which may lag.
//!
//! What must hold: a node knows of the upgrade before any of its replicas has the effect of an entry of 0.4, whether that
//! comes from the log or in a snapshot, and still knows after a restart.

use std::sync::atomic::{AtomicBool, Ordering};

use engram_core::keys;
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError};
use engram_core::types::Release;

const RECORD: &str = "upgrade";

#[derive(Default)]
pub(crate) struct Upgrade {
    is_known: AtomicBool,
    is_stored: AtomicBool,
}

impl Upgrade {
    pub fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Acquire)
    }

    pub fn note(&self) {
        self.is_known.store(true, Ordering::Release);
    }

    /// Blocks. An unreadable record stops no replica: the next entry of 0.4 replaces it.
    pub(super) fn load(&self, storage: &dyn Storage) {
        if self.is_known() {
            return;
        }
        match storage.get(Family::Metadata, &keys::program(RECORD)) {
            Ok(None) => {}
            Ok(Some(_)) => {
                self.note();
                self.is_stored.store(true, Ordering::Release);
            }
            Err(error) => tracing::warn!(%error, "the record of the upgrade cannot be read"),
        }
    }

    /// Blocks. It needs no sync, because a crash keeps a prefix of the store's writes.
    pub(super) fn store(&self, storage: &dyn Storage) -> Result<(), StorageError> {
        if !self.is_stored.load(Ordering::Acquire) {
            self.note();
            let (mut batch, release) = (Batch::new(), keys::encode(&Release::FOURTH));
            batch.put(Family::Metadata, keys::program(RECORD), release);
            storage.write(batch, Durability::Buffered)?;
            self.is_stored.store(true, Ordering::Release);
        }
        Ok(())
    }
}
