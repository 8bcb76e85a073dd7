//! The two records that outlast a purge: the memory's version in sync, and a marker in history.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Refusal;
use engram_core::device_sync::{Sourced, Version};
use engram_core::limits::{HASH_SLOTS, LIST_LIMIT_MAX};
use engram_core::partition::Partition;
use engram_core::types::{MemoryHash, PartitionId, Release};
use engram_proto::convert::{decode_record, encode_record};
use prost::Message;
use serde::de::DeserializeOwned;

use crate::api::base::failure::Failure;
use crate::api::base::partition_read::{Named, PartitionRead};
use crate::api::base::reads::{Reading, unfit};
use crate::api::base::token::Positions;
use crate::api::memories::MemoriesRoom;

/// Asks for the versions that sync has of some memories.
#[derive(Clone, PartialEq, Message)]
pub(in crate::api) struct SyncVersions {
    /// A record of their hashes.
    #[prost(bytes = "vec", tag = "1")]
    memories: Vec<u8>,
}

/// Asks which of some memories history marks as purged.
#[derive(Clone, PartialEq, Message)]
pub(in crate::api) struct HistoryPurges {
    /// A record of their hashes.
    #[prost(bytes = "vec", tag = "1")]
    memories: Vec<u8>,
}

pub(in crate::api) struct Synced {
    pub version: Version,
    /// On a device: the hub does not have this version.
    pub is_pending: bool,
}

impl Named for SyncVersions {
    const NAME: &'static str = "sync-versions";
    type Reply = Vec<u8>;
}

impl PartitionRead for SyncVersions {
    fn answer(&self, partition: &Partition) -> Result<Vec<u8>, Refusal> {
        let memories: Vec<MemoryHash> = decode_record(&self.memories)?;
        let found = partition.sync_versions(&memories);
        let found = found.map_err(|error| Refusal::Storage(error.to_string()))?;
        Ok(encode_record(&found).to_vec())
    }
}

impl Named for HistoryPurges {
    const NAME: &'static str = "history-purges";
    type Reply = Vec<u8>;
}

impl PartitionRead for HistoryPurges {
    fn answer(&self, partition: &Partition) -> Result<Vec<u8>, Refusal> {
        let memories: Vec<MemoryHash> = decode_record(&self.memories)?;
        let found = partition.purged_in_history(&memories);
        let found = found.map_err(|error| Refusal::Storage(error.to_string()))?;
        Ok(encode_record(&found).to_vec())
    }
}

/// The hashes of each partition, as records. A slot that no partition has is left out.
fn shares(
    space: &SpaceRecord,
    memories: &[Sourced<MemoryHash>],
) -> Vec<(PartitionRecord, Vec<u8>)> {
    let mut shares: BTreeMap<PartitionId, (PartitionRecord, Vec<MemoryHash>)> = BTreeMap::new();
    for (hash, slot) in memories.iter().filter(|(_, slot)| slot.0 < HASH_SLOTS) {
        let place = space.partition_of(*slot);
        let share = shares.entry(place.id).or_insert((place, Vec::new()));
        share.1.push(*hash);
    }
    let shares = shares.into_values();
    Vec::from_iter(shares.map(|(place, hashes)| (place, encode_record(&hashes).to_vec())))
}

impl MemoriesRoom {
    /// Of those memories that have one.
    pub(in crate::api) async fn sync_versions(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeMap<MemoryHash, Synced>, Failure> {
        let found: Vec<(MemoryHash, Version, bool)> = self
            .read_marks(reading, memories, |memories| SyncVersions { memories })
            .await?;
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

    pub(in crate::api) async fn purged_in_history(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let found: Vec<MemoryHash> = self
            .read_marks(reading, memories, |memories| HistoryPurges { memories })
            .await?;
        Ok(found.into_iter().collect())
    }

    /// Finds nothing while a node of 0.2 is left, which could not answer.
    async fn read_marks<R: PartitionRead<Partial = Vec<u8>>, T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
        query: fn(Vec<u8>) -> R,
    ) -> Result<Vec<T>, Failure> {
        let (mut found, mut positions) = (Vec::new(), Positions::default());
        if self.require_nodes_of(Release::THIRD, "this read").is_err() {
            return Ok(found);
        }
        for part in memories.chunks(LIST_LIMIT_MAX) {
            let mut reads = Vec::new();
            for (place, hashes) in shares(reading.space, part) {
                reads.push((place, query(hashes)));
            }
            for answer in self.read_each(reading, reads, &mut positions).await? {
                let marks: Vec<T> = decode_record(&answer).map_err(|_| unfit("a read"))?;
                found.extend(marks);
            }
        }
        Ok(found)
    }
}
