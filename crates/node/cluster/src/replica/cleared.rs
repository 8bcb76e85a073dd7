//! The purges that this node has finished.
//!
//! They are stored, in the program's record `purged/PARTITION`, so that a restart does not rewrite the
//! partition's files again. The record is this node's own, and in no snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engram_core::keys;
use engram_core::partition::Partition;
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError, WritePosition};
use engram_core::types::{PartitionId, Sequence};
use parking_lot::Mutex;

/// Purges of which nothing is left here, by partition: those up to a command.
#[derive(Default)]
pub struct Cleared {
    upto: Mutex<BTreeMap<PartitionId, Sequence>>,
    /// Held while they change, so that readers do not wait for the disk.
    changing: Mutex<()>,
    removals: AtomicU64,
    /// Views from before this write position keep deleted records in the files, and something waits for that to end.
    awaited: AtomicU64,
}

fn key(partition: PartitionId) -> Vec<u8> {
    keys::program(&format!("purged/{:016x}", partition.0))
}

impl Cleared {
    #[must_use]
    pub fn of(&self, partition: PartitionId) -> Sequence {
        let upto = self.upto.lock();
        upto.get(&partition).copied().unwrap_or_default()
    }

    /// Blocks. Reads what was finished before the process started.
    pub(super) fn load(
        &self,
        partition: &Partition,
        storage: &dyn Storage,
    ) -> Result<(), StorageError> {
        let id = partition.id();
        if partition.purges().asked > 0
            && let Some(bytes) = storage.get(Family::Metadata, &key(id))?
        {
            let last = keys::decode(&bytes).map_err(|error| error.at("the finished purges"))?;
            self.upto.lock().insert(id, last);
        }
        Ok(())
    }

    /// Blocks. Notes the purges of each partition up to a command as finished, and stores that.
    /// If a snapshot has replaced a partition meanwhile, nothing is finished.
    pub(crate) fn note(
        &self,
        finished: &[(Arc<Partition>, Sequence)],
        storage: &dyn Storage,
    ) -> Result<(), StorageError> {
        let _changing = self.changing.lock();
        if finished.iter().any(|(it, _)| it.is_retired()) {
            return Ok(());
        }
        let mut batch = Batch::new();
        for (partition, last) in finished {
            batch.put(Family::Metadata, key(partition.id()), keys::encode(last));
        }
        storage.write(batch, Durability::Sync)?;
        for (partition, last) in finished {
            self.upto.lock().insert(partition.id(), *last);
            tracing::info!(partition = %partition.id(), sequence = %last, "purges are done here");
        }
        Ok(())
    }

    /// The partition gets other records with `batch`, or none: whether something is left is to be looked at again.
    pub(super) fn forget(&self, partition: PartitionId, batch: &mut Batch) {
        let _changing = self.changing.lock();
        self.upto.lock().remove(&partition);
        batch.delete(Family::Metadata, key(partition));
    }

    /// Counts the deletions of whole partitions and of their logs. Their bytes stay in the store's files, where no
    /// purge of a living partition would look for them.
    pub(crate) fn removals(&self) -> u64 {
        self.removals.load(Ordering::Acquire)
    }

    /// To be called after the deletion was written.
    pub(crate) fn note_removal(&self) {
        self.removals.fetch_add(1, Ordering::AcqRel);
    }

    /// Tells background work that its views from before `position` hold up an erasure or the freeing of disk space.
    pub(crate) fn await_views(&self, position: WritePosition) {
        self.awaited.fetch_max(position.0, Ordering::AcqRel);
    }

    /// Whether something waits for the end of a view that was taken at `position`.
    #[must_use]
    pub fn awaits_view(&self, position: WritePosition) -> bool {
        position.0 < self.awaited.load(Ordering::Acquire)
    }
}
