//! What a split does with the records of a hub. Ticks and watermarks stay valid in each child.

use super::records::{EdgeRecord, Queued, Settings, VersionRecord, decode, is_device, stored};
use crate::keys::{self as all_keys, device_sync as keys};
use crate::partition::Partition;
use crate::partition::records::{digest, read};
use crate::storage::{Batch, Family, Reader, StorageError};
use crate::types::{HashSlot, MemoryHash, PartitionId};

/// The slot of a memory or of a source of edges, if a record of sync names it.
pub fn slot_in_sync(
    store: &dyn Reader,
    partition: PartitionId,
    hash: MemoryHash,
) -> Result<Option<HashSlot>, StorageError> {
    if let Some(version) = stored::<VersionRecord>(store, &keys::memory(partition, hash))? {
        return Ok(Some(version.slot));
    }
    let first = read::range(store, Family::Edges, &keys::out_edges(partition, hash)).next();
    let slot = |(_, value): crate::storage::Record| Ok(decode::<EdgeRecord>(&value)?.shared.slot);
    first.transpose()?.map(slot).transpose()
}

/// The memory that decides the partition of an entry of the queue.
pub fn home_of_queued(entry: &[u8]) -> Result<MemoryHash, StorageError> {
    Ok(match decode(entry)? {
        Queued::Changed(subject) => subject.home(),
        Queued::Op(op) => op.key.from,
    })
}

/// Gives the settings of a child the digest of the records that it has got.
pub fn recompute_digest(
    store: &dyn Reader,
    partition: PartitionId,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    let key = keys::settings(partition);
    let Some(mut settings) = stored::<Settings>(store, &key)? else {
        return Ok(());
    };
    settings.digest = 0;
    for record in read::range(store, Family::Edges, &keys::all(partition).after(&key)) {
        let (key, value) = record?;
        settings.digest = (settings.digest).wrapping_add(digest::of_record(&key, &value, &[]));
    }
    batch.put(Family::Edges, key, all_keys::encode(&settings));
    Ok(())
}

impl Partition {
    /// Whether the partition syncs with a hub. It cannot be split then, because the hub takes the
    /// operations of one partition in their order.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn is_device(&self) -> Result<bool, StorageError> {
        is_device(&*self.store, self.id)
    }
}
