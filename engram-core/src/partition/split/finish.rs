//! Derives the state of a child from the records that it has got.

use std::sync::Arc;

use roaring::RoaringTreemap;

use crate::index::{Generation, VectorId};
use crate::keys;
use crate::partition::Partition;
use crate::partition::device_sync::recompute_digest;
use crate::partition::history::{LayeredStorage, recount};
use crate::partition::migrate::join_properties;
use crate::partition::records::history::History;
use crate::partition::records::requests::recompute_sums;
use crate::partition::records::{MemoryRecord, StateRecord, digest, read};
use crate::partition::writes::step_edges::has_evidence;
use crate::split::SplitOrigin;
use crate::storage::{Batch, Durability, Family, Reader, Storage as _, StorageError};
use crate::types::PartitionId;

impl Partition {
    /// Puts the state and the first generation into `batch`.
    pub(super) fn finish_child(
        &self,
        origin: &SplitOrigin,
        forked_from: Option<PartitionId>,
        batch: &mut Batch,
    ) -> Result<(), StorageError> {
        let settings = self.adjust_settings(forked_from)?.settings;
        join_properties(&*self.store, self.id)?;
        let mut view = self.view();
        view.reader = match settings.fork {
            Some(_) => LayeredStorage::branch(&self.store, self.id, &settings)?.view(),
            None => self.store.view(),
        };
        view.history = Arc::clone(&settings);
        let digests = view.recompute_digests()?;
        let slots = keys::encode(&view.state.slots);
        let mut state = StateRecord {
            sequence: origin.sequence,
            log_hash: digest::log_link(&origin.log_hash, origin.sequence.0, &slots),
            memory_digest: digests.memory,
            edge_digest: digests.edge,
            next_vector: origin.next_vector,
            dropped_client: origin.dropped_client,
            ..StateRecord::clone(&view.state)
        };
        let mut base = self.count_records(&*view.reader, &mut state)?;
        base.remove_range(..settings.first_vector);
        let generation = Generation {
            start: origin.sequence,
            base,
            first: VectorId(origin.next_vector),
            ..Generation::initial()
        };
        let key = keys::generation(self.id, generation.number);
        batch.put(Family::Metadata, key, generation.encode());
        state.write(None, self.id, batch);
        Ok(())
    }

    /// Rewrites the records that describe the parent as a whole. They are written at once, because the
    /// digests cover them; after a crash, the same command writes the same again.
    fn adjust_settings(&self, forked_from: Option<PartitionId>) -> Result<History, StorageError> {
        let (store, mut batch) = (self.store.view(), Batch::new());
        let copied = History::read(&*store, self.id)?;
        let mut history = copied.clone();
        history.totals = recount(&*store, self.id, copied.totals)?;
        if let Some((fork, parent)) =
            (Arc::make_mut(&mut history.settings).fork.as_mut()).zip(forked_from)
        {
            fork.parent = parent;
        }
        history.write(&copied, self.id, &mut batch);
        recompute_digest(&*store, self.id, &mut batch)?;
        recompute_sums(&*store, self.id, &mut batch)?;
        self.store.write(batch, Durability::Buffered)?;
        Ok(history)
    }

    /// Counts memories and edges into `state`, and returns the vectors that the memories have.
    fn count_records(
        &self,
        reader: &dyn Reader,
        state: &mut StateRecord,
    ) -> Result<RoaringTreemap, StorageError> {
        let mut vectors = RoaringTreemap::new();
        for record in read::range(reader, Family::Memories, &keys::partition_records(self.id)) {
            vectors.extend(MemoryRecord::decode(&record?.1)?.vector.map(|id| id.0));
            state.memories += 1;
        }
        for record in read::edges(reader, &keys::all_edges(self.id)) {
            let edge = read::decode_edge(&record?.1)?.state;
            state.edges += u64::from(has_evidence(&edge));
            state.folded_edges += u64::from(edge.base().is_some());
        }
        Ok(vectors)
    }
}
