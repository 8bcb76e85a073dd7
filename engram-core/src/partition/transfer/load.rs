//! Taking in a load (ADR 0059): the contents of a partition that nobody has written to yet, as tables
//! that the store has already.
//!
//! The records come first and are durable at once; the state that counts them follows, durable too.
//! A machine that dies between has records that its state does not know. [`Partition::open`] deletes
//! them, and the log brings the load again.

use crate::command::{Load, LoadId, OpOutcome, Rejection};
use crate::index::{NewVector, VectorId};
use crate::keys::{self, KeyRange};
use crate::partition::changes::Loading;
use crate::partition::checkpoint::records::RecordIndexes;
use crate::partition::history::delete_loaded_history;
use crate::partition::migrate::join_properties;
pub use crate::partition::records::LOAD_SEQUENCE;
use crate::partition::records::{LoadRecord, StateRecord, VectorRecord, digest, read};
use crate::partition::writes::step::Step;
use crate::partition::{Applier, Partition, Published};
use crate::planted;
use crate::split::SplitStage;
use crate::storage::{Batch, Durability, Family, Reader, Storage, StorageError};
use crate::types::{MemoryHash, PartitionId};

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

/// The record of a loaded memory's embedding.
pub(crate) fn loaded_vector(owner: MemoryHash, components: &[f32]) -> Vec<u8> {
    keys::encode(&VectorRecord {
        inserted: LOAD_SEQUENCE,
        owner,
        components: components.to_vec(),
    })
}

/// The share in a digest of a loaded record other than an edge.
pub(crate) fn record_digest(key: &[u8], record: &[u8], embedding: &[f32]) -> u128 {
    digest::of_record(key, record, embedding)
}

/// The id after that of the last stored vector.
fn vectors_end(store: &dyn Reader, id: PartitionId) -> Result<u64, StorageError> {
    let range = keys::partition_records(id);
    let Some(last) = read::reversed(store, Family::Vectors, &range).next() else {
        return Ok(0);
    };
    Ok(keys::parse_number(&last?.0).ok_or_else(|| read::bad_key("a vector"))? + 1)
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
            && !self.has_id_properties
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
        let has_vectors = load.tables.iter().any(|it| it.family == Family::Vectors);
        let takes = match self.load_state() {
            // The load numbers its vectors from 0.
            LoadState::Fresh => !has_vectors || step.state.next_vector == 0,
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
        if has_vectors {
            step.state.next_vector = vectors_end(&*self.storage, self.id)?;
        }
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
        // Who finds the records after a crash must find the partition, too, or nobody deletes them.
        let mut before = Batch::new();
        {
            let mut published = self.published.write();
            published.frozen = Some(self.storage.view());
            published.state.write(None, self.id, &mut before);
        }
        self.storage.write(before, Durability::Sync)?;
        self.storage.tables().ingest(&load.tables)?;
        join_properties(&*self.store, self.id)
    }

    /// Indexes the records of a load that is not published yet. Searches skip vectors that are newer than their view.
    pub(in crate::partition) fn index_load(
        &self,
        applier: &mut Applier,
    ) -> Result<RecordIndexes, StorageError> {
        // A view lends its records, where the store would copy them.
        let indexes = RecordIndexes::read(&*self.storage.view(), self.id)?;
        let mut range = keys::partition_records(self.id);
        range.start = keys::vector(self.id, self.published.read().state.next_vector);
        read::visit(
            &*self.storage,
            Family::Vectors,
            &[range],
            |_, key, value| {
                let id = keys::parse_number(key).ok_or_else(|| read::bad_key("a vector"))?;
                let record = VectorRecord::decode(value)?;
                self.index.insert(NewVector {
                    id: VectorId(id),
                    owner: record.owner,
                    sequence: record.inserted,
                    components: &record.components,
                });
                applier.alive.insert(id);
                Ok::<_, StorageError>(())
            },
        )?;
        Ok(indexes)
    }

    /// Publishes what [`Self::index_load`] has made, and lets the vectors be linked.
    pub(in crate::partition) fn show_load(
        &self,
        indexes: RecordIndexes,
        state: &StateRecord,
        published: &mut Published,
    ) {
        if state.next_vector > published.state.next_vector {
            let due = self.index.applied(LOAD_SEQUENCE);
            assert!(due.is_none(), "a load kills no vector");
        }
        published.attributes = indexes.attributes;
        *self.text.write() = indexes.text;
    }

    /// Deletes the vectors of an unfinished load. Unlike its other records they must go before the partition opens,
    /// because the index takes in all stored vectors.
    pub(in crate::partition) fn sweep_unfinished_vectors(
        store: &dyn Storage,
        id: PartitionId,
    ) -> Result<(), StorageError> {
        let state = StateRecord::read(store, id)?;
        let counts_none = state.is_some_and(|it| it.next_vector == 0 && it.memories == 0);
        // A split and a snapshot also write records before the state that counts them.
        if !counts_none
            || vectors_end(store, id)? == 0
            || read::split_state(store, id)?.stage != SplitStage::Serving
            || store
                .get(Family::Metadata, &keys::installing(id))?
                .is_some()
        {
            return Ok(());
        }
        let (mut batch, range) = (Batch::new(), keys::partition_records(id));
        batch.delete_range(Family::Vectors, range.start, range.end);
        store.write(batch, Durability::Buffered)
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
