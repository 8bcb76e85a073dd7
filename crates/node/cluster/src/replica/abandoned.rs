//! Partitions that left this node while its files may have held what was purged from them.
//!
//! Their own erasure can no longer run, so they are noted until another one has removed all of them. The note is
//! stored with the deletion, in the program's record `abandoned/PARTITION`, which is in no snapshot.

use std::collections::BTreeMap;

use engram_core::keys;
use engram_core::storage::{Batch, Durability, Family, Order, Storage, StorageError};
use engram_core::types::{GroupId, PartitionId};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

const PREFIX: &str = "abandoned/";

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Departure {
    pub partition: PartitionId,
    pub group: GroupId,
    /// It had an unfinished purge. Otherwise this replica did not follow the log to the end, and cannot tell.
    pub is_purged: bool,
}

#[derive(Default)]
pub(crate) struct Abandoned {
    departures: Mutex<BTreeMap<PartitionId, Departure>>,
}

fn key(partition: PartitionId) -> Vec<u8> {
    keys::program(&format!("{PREFIX}{:016x}", partition.0))
}

impl Abandoned {
    /// Blocks. Reads what was left before the process started.
    pub fn load(&self, storage: &dyn Storage) -> Result<(), StorageError> {
        let range = keys::programs(PREFIX);
        for record in storage.scan(Family::Metadata, &range.start, &range.end, Order::Ascending) {
            let (_, value) = record?;
            let departure: Departure =
                keys::decode(&value).map_err(|error| error.at("an abandoned partition"))?;
            self.note(&[departure]);
        }
        Ok(())
    }

    /// Adds them to the batch that deletes the partitions.
    pub(super) fn put(departures: &[Departure], batch: &mut Batch) {
        for departure in departures {
            batch.put(
                Family::Metadata,
                key(departure.partition),
                keys::encode(departure),
            );
        }
    }

    /// To be called after the deletion was written.
    pub(super) fn note(&self, departures: &[Departure]) {
        let by_partition = departures.iter().map(|it| (it.partition, *it));
        self.departures.lock().extend(by_partition);
    }

    pub fn all(&self) -> Vec<Departure> {
        self.departures.lock().values().copied().collect()
    }

    /// Blocks. A crash may bring the note back, which only repeats the work.
    pub fn finish(
        &self,
        partition: PartitionId,
        storage: &dyn Storage,
    ) -> Result<(), StorageError> {
        let mut batch = Batch::new();
        batch.delete(Family::Metadata, key(partition));
        storage.write(batch, Durability::Buffered)?;
        self.departures.lock().remove(&partition);
        Ok(())
    }
}
