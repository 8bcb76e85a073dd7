//! The two records that outlast a purge: the memory's version in sync, and a marker in history.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Refusal;
use engram_core::device_sync::{Sourced, Version};
use engram_core::limits::{HASH_SLOTS, LIST_LIMIT_MAX};
use engram_core::partition::Partition;
use engram_core::types::{MemoryHash, PartitionId};
use serde::{Deserialize, Serialize};

use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

/// Asks for the versions that sync has of some memories.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SyncVersions(Vec<MemoryHash>);

/// Asks which of some memories history marks as purged.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct HistoryPurges(Vec<MemoryHash>);

pub(crate) struct Synced {
    pub version: Version,
    /// On a device: the hub does not have this version.
    pub is_pending: bool,
}

impl PartitionRead for SyncVersions {
    fn answer(&self, partition: &Partition) -> Result<Self::Partial, Refusal> {
        let found = partition.sync_versions(&self.0);
        found.map_err(|error| Refusal::Storage(error.to_string()))
    }
}

impl PartitionRead for HistoryPurges {
    fn answer(&self, partition: &Partition) -> Result<Self::Partial, Refusal> {
        let found = partition.purged_in_history(&self.0);
        found.map_err(|error| Refusal::Storage(error.to_string()))
    }
}

/// The hashes of each partition. A slot that no partition has is left out.
fn shares(
    space: &SpaceRecord,
    memories: &[Sourced<MemoryHash>],
) -> Vec<(PartitionRecord, Vec<MemoryHash>)> {
    let mut shares: BTreeMap<PartitionId, (PartitionRecord, Vec<MemoryHash>)> = BTreeMap::new();
    for (hash, slot) in memories.iter().filter(|(_, slot)| slot.0 < HASH_SLOTS) {
        let place = space.partition_of(*slot);
        let share = shares.entry(place.id).or_insert((place, Vec::new()));
        share.1.push(*hash);
    }
    shares.into_values().collect()
}

impl MemoriesRoom {
    /// Of those memories that have one.
    pub(crate) async fn sync_versions(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeMap<MemoryHash, Synced>, Failure> {
        let found = self.read_marks(reading, memories, SyncVersions).await?;
        let synced = |(hash, version, is_pending)| {
            (
                hash,
                Synced {
                    version,
                    is_pending,
                },
            )
        };
        Ok(found.into_iter().map(synced).collect())
    }

    pub(crate) async fn purged_in_history(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let found = self.read_marks(reading, memories, HistoryPurges).await?;
        Ok(found.into_iter().collect())
    }

    async fn read_marks<R: PartitionRead<Partial = Vec<T>>, T>(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
        query: fn(Vec<MemoryHash>) -> R,
    ) -> Result<Vec<T>, Failure> {
        let (mut found, mut positions) = (Vec::new(), Positions::default());
        for part in memories.chunks(LIST_LIMIT_MAX) {
            let mut reads = Vec::new();
            for (place, hashes) in shares(reading.space, part) {
                reads.push((place, query(hashes)));
            }
            for marks in self.base.read_each(reading, reads, &mut positions).await? {
                found.extend(marks);
            }
        }
        Ok(found)
    }
}
