//! The state of a partition, in two records: the progress, which every run of commands rewrites, and the configuration.

use serde::Deserialize;

use super::read;
use crate::keys;
use crate::storage::{Batch, Family, Reader, StorageError};
use crate::types::{ClientId, PartitionId, Sequence, SlotRange, SpaceConfig};

/// The version of the progress record. Version 1 has all fields of [`StateRecord`], in their order.
const PROGRESS: u8 = 2;

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct StateRecord {
    pub config: SpaceConfig,
    pub slots: SlotRange,
    pub sequence: Sequence,
    /// Chain over (previous hash, sequence, command bytes).
    pub log_hash: [u8; 32],
    /// Sum mod 2^128 over memories, of key, record and embedding bits, and over the records of a
    /// change of model.
    pub memory_digest: u128,
    /// Sum mod 2^128 over edge records, their properties and waiting removals.
    pub edge_digest: u128,
    pub memories: u64,
    /// Edges with evidence in the log.
    pub edges: u64,
    /// Edges of which some evidence was folded.
    pub folded_edges: u64,
    pub next_vector: u64,
    /// The greatest client that the request table ever dropped.
    pub dropped_client: Option<ClientId>,
}

type Progress = (
    Sequence,
    [u8; 32],
    [[u8; 16]; 2],
    [u64; 4],
    Option<ClientId>,
);

impl StateRecord {
    pub fn read(reader: &dyn Reader, id: PartitionId) -> Result<Option<Self>, StorageError> {
        let Some(bytes) = reader.get(Family::Metadata, &keys::state(id))? else {
            return Ok(None);
        };
        let damaged = |error: keys::BadRecord| error.at("the state");
        if bytes.first() != Some(&PROGRESS) {
            return keys::decode(&bytes).map(Some).map_err(damaged);
        }
        let (sequence, log_hash, digests, counts, dropped_client): Progress =
            keys::decode_as(PROGRESS, &bytes).map_err(damaged)?;
        let config = read::record(reader, Family::Metadata, &keys::config(id), "the state")?;
        let (config, slots) = config.ok_or_else(|| damaged(keys::BadRecord::Empty))?;
        let [memory_digest, edge_digest] = digests.map(u128::from_le_bytes);
        let [memories, edges, folded_edges, next_vector] = counts;
        Ok(Some(Self {
            config,
            slots,
            sequence,
            log_hash,
            memory_digest,
            edge_digest,
            memories,
            edges,
            folded_edges,
            next_vector,
            dropped_client,
        }))
    }

    /// Whether a release before 0.5 wrote the partition's state, and so its other records.
    pub fn is_old(reader: &dyn Reader, id: PartitionId) -> Result<bool, StorageError> {
        let bytes = reader.get(Family::Metadata, &keys::state(id))?;
        Ok(bytes.is_some_and(|it| it.first() != Some(&PROGRESS)))
    }

    /// Adds the progress to `batch`, and the configuration unless the `stored` state has the same.
    pub fn write(&self, stored: Option<&Self>, id: PartitionId, batch: &mut Batch) {
        let config = (&self.config, self.slots);
        if stored.is_none_or(|it| (&it.config, it.slots) != config) {
            batch.put(Family::Metadata, keys::config(id), keys::encode(&config));
        }
        let progress: Progress = (
            self.sequence,
            self.log_hash,
            [self.memory_digest, self.edge_digest].map(u128::to_le_bytes),
            [
                self.memories,
                self.edges,
                self.folded_edges,
                self.next_vector,
            ],
            self.dropped_client,
        );
        let progress = keys::encode_as(PROGRESS, &progress);
        batch.put(Family::Metadata, keys::state(id), progress);
    }
}
