//! Taking in a load (ADR 0012): the contents of a partition that nobody has written to yet, as tables
//! that the store has already.
//!
//! The records come first and are durable at once; the state that counts them follows, durable too.
//! A machine that dies between has records that its state does not know. [`Partition::open`] deletes
//! them, and the log brings the load again.

use crate::command::{Load, LoadId, OpOutcome, Rejection};
use crate::keys::{self, KeyRange};
use crate::partition::changes::Loading;
use crate::partition::history::delete_loaded_history;
pub use crate::partition::records::LOAD_SEQUENCE;
use crate::partition::records::{LoadRecord, MemoryRecord, StateRecord, digest, read};
use crate::partition::writes::step::Step;
use crate::partition::{Partition, Published};
use crate::planted;
use crate::split::SplitStage;
use crate::storage::{Batch, Durability, Family, StorageError};
use crate::types::{Hlc, Memory, PartitionId};

/// Whether a partition takes a load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoadState {
    Fresh,
    /// It began with this one.
    Loaded {
        id: LoadId,
        memories: u64,
        edges: u64,
    },
    /// Somebody has written to it.
    Used,
}

/// The record of a memory that comes with a load.
pub(crate) fn loaded_memory(memory: Memory) -> Vec<u8> {
    let vector = None;
    MemoryRecord {
        memory,
        vector,
        text: None,
    }
    .encode()
}

/// Changes the times in such a record.
pub(crate) fn redate_memory(record: &mut Vec<u8>, stamp: Hlc) -> Result<(), StorageError> {
    let mut memory = MemoryRecord::decode(record)?.memory;
    (memory.created, memory.updated) = (stamp, stamp);
    *record = loaded_memory(memory);
    Ok(())
}

/// The share in a digest of a loaded record other than an edge.
pub(crate) fn record_digest(key: &[u8], record: &[u8]) -> u128 {
    digest::of_record(key, record, &[])
}

/// Where the records of a load go.
fn ranges(id: PartitionId) -> [(Family, KeyRange); 4] {
    [
        (Family::Memories, keys::partition_records(id)),
        (Family::Edges, keys::all_edges(id)),
        (Family::Edges, keys::all_reverse_edges(id)),
        (Family::Edges, keys::all_edge_properties(id)),
    ]
}

impl Published {
    fn load_state(&self) -> LoadState {
        if let Some(LoadRecord {
            id,
            memories,
            edges,
        }) = self.loaded
        {
            return LoadState::Loaded {
                id,
                memories,
                edges,
            };
        }
        let no_client = self.clients == 0 && self.state.dropped_client.is_none();
        let is_untouched = no_client && self.log.overlay.is_empty() && !self.reembed.exists();
        let is_pinned = self.history.settings.pinned().is_some();
        // A merge stores records without a client.
        let is_empty = self.state.memories == 0 && self.state.edges == 0;
        if is_untouched
            && is_empty
            && !is_pinned
            && self.split.stage == SplitStage::Serving
            && !self.history.has_sync_role
            && self.state.sequence < LOAD_SEQUENCE
        {
            LoadState::Fresh
        } else {
            LoadState::Used
        }
    }
}

impl Partition {
    /// Whether the partition takes a load, as far as the log is applied here.
    #[must_use]
    pub fn load_state(&self) -> LoadState {
        self.published.read().load_state()
    }

    /// Puts a load into the store and the step, unless the partition began with it or with anything else.
    pub(in crate::partition) fn take_load(
        &self,
        step: &mut Step<'_>,
        load: &Load,
    ) -> Result<OpOutcome, StorageError> {
        let Load {
            id,
            memories,
            edges,
            ..
        } = *load;
        let takes = match self.load_state() {
            LoadState::Fresh => true,
            LoadState::Loaded {
                id: known,
                memories,
                edges,
            } if known == id => {
                if !planted!("load-taken-twice") {
                    return Ok(OpOutcome::Loaded { memories, edges });
                }
                true
            }
            LoadState::Loaded { .. } | LoadState::Used => planted!("load-over-writes"),
        };
        if !takes {
            return Ok(OpOutcome::Rejected(Rejection::NotFresh));
        }
        self.ingest(load)?;
        // Only a cluster of 0.4 makes tables with history, so this needs no check of the release.
        let is_recorded = step.count_loaded_history(&*self.storage)?;
        let digest_before = match is_recorded {
            true => step.state.memory_digest,
            false => step.history.settings.digest(),
        };
        let sequence = step.sequence().max(LOAD_SEQUENCE);
        step.state = StateRecord {
            sequence,
            memory_digest: load.memory_digest.wrapping_add(digest_before),
            edge_digest: load.edge_digest,
            memories,
            edges,
            // All evidence is in sums.
            folded_edges: edges,
            ..step.state.clone()
        };
        step.log.sequence = sequence;
        if !is_recorded {
            step.restart_history();
        }
        let record = LoadRecord {
            id,
            memories,
            edges,
        };
        let key = keys::loaded(self.id);
        step.batch.put(Family::Metadata, key, keys::encode(&record));
        step.changes.load = Some(Loading { record });
        Ok(OpOutcome::Loaded { memories, edges })
    }

    /// Brings the records of a load into the store. That takes seconds, in which readers go on with the
    /// store as it was: nobody waits, and nobody sees a part of the load.
    ///
    /// # Durability
    /// On disk when this returns, with all that the log did to the partition before.
    fn ingest(&self, load: &Load) -> Result<(), StorageError> {
        let state = {
            let mut published = self.published.write();
            published.frozen = Some(self.storage.view());
            keys::encode(&*published.state)
        };
        // Who finds the records after a crash must find the partition, too, or nobody deletes them.
        let mut before = Batch::new();
        before.put(Family::Metadata, keys::state(self.id), state);
        self.storage.write(before, Durability::Sync)?;
        self.storage.tables().ingest(&load.tables)
    }

    /// Deletes the records of a load whose state record was not written any more.
    pub(in crate::partition) fn sweep_unfinished_load(&self) -> Result<(), StorageError> {
        if self.load_state() != LoadState::Fresh {
            return Ok(());
        }
        let mut batch = Batch::new();
        for (family, range) in ranges(self.id) {
            if read::range(&*self.storage, family, &range).next().is_some() {
                batch.delete_range(family, range.start, range.end);
            }
        }
        delete_loaded_history(&*self.storage, self.id, &mut batch)?;
        if batch.is_empty() {
            return Ok(());
        }
        self.storage.write(batch, Durability::Buffered)
    }
}
