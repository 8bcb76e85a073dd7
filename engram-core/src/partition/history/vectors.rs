//! Vector search in what a past state or a branch inherits: the ancestors' indexes as they are now,
//! and an exact scan of the vectors that have left them since.

use std::sync::{Arc, Weak};

use parking_lot::{Mutex, RwLock};

use crate::index::{Ask, Hit, LentVectors, PartitionIndex, VectorId};
use crate::kernel::{Kernel, Row};
use crate::partition::Selection;
use crate::partition::changes::ChangeSet;
use crate::partition::records::{VectorRecord, read};
use crate::storage::{Reader, StorageError};
use crate::types::{MemoryHash, Metric, PartitionId};

/// The vectors of one ancestor, for one heir and its own heirs.
pub struct VectorLayer {
    index: Arc<PartitionIndex>,
    /// Ids from here on are not inherited.
    end: VectorId,
    /// Those that have left the index. An error stays: without the vector, answers would be wrong.
    removed: RwLock<Result<Vec<Removed>, StorageError>>,
}

struct Removed {
    id: VectorId,
    owner: MemoryHash,
    row: Row,
}

/// The layers that follow a partition's index.
#[derive(Default)]
pub struct Heirs(Mutex<Vec<Weak<VectorLayer>>>);

impl Heirs {
    pub fn is_empty(&self) -> bool {
        self.0.lock().iter().all(|layer| layer.strong_count() == 0)
    }

    /// To be called while no command is being shown.
    pub fn subscribe(&self, index: &Arc<PartitionIndex>, end: VectorId) -> Arc<VectorLayer> {
        let layer = Arc::new(VectorLayer {
            index: Arc::clone(index),
            end,
            removed: RwLock::new(Ok(Vec::new())),
        });
        let mut layers = self.0.lock();
        layers.retain(|layer| layer.strong_count() > 0);
        layers.push(Arc::downgrade(&layer));
        layer
    }

    /// To be called before the vectors leave the index, so that a search misses none.
    pub fn hand_over(&self, (reader, partition): (&dyn Reader, PartitionId), changes: &ChangeSet) {
        let (killed, purged) = (&changes.killed, &changes.purged_memories);
        if killed.is_empty() && purged.is_empty() {
            return;
        }
        let layers = Vec::from_iter(self.0.lock().iter().filter_map(Weak::upgrade));
        for id in killed
            .iter()
            .filter(|id| layers.iter().any(|layer| **id < layer.end))
        {
            let record = read::vector(reader, partition, *id);
            layers.iter().for_each(|layer| layer.keep(*id, &record));
        }
        for layer in layers.iter().filter(|_| !purged.is_empty()) {
            if let Ok(removed) = &mut *layer.removed.write() {
                removed.retain(|vector| !changes.purges(vector.owner));
            }
        }
    }
}

impl VectorLayer {
    /// With the first id that is not inherited.
    pub(crate) fn lend(&self) -> (LentVectors, VectorId) {
        (LentVectors::new(&self.index), self.end)
    }

    pub fn keep(&self, id: VectorId, record: &Result<Option<VectorRecord>, StorageError>) {
        let mut removed = self.removed.write();
        match (&mut *removed, record) {
            (Ok(removed), Ok(Some(record))) if id < self.end => removed.push(Removed {
                id,
                owner: record.owner,
                row: Row::new(&record.components),
            }),
            (_, Err(error)) => *removed = Err(error.clone()),
            _ => {}
        }
    }

    /// Adds this layer's nearest vectors to `hits`, which stay in order and within the limit.
    pub fn search(
        &self,
        ask: Ask<'_>,
        (selection, metric): (Option<&Selection>, Metric),
        hits: &mut Vec<Hit>,
    ) -> Result<(), StorageError> {
        let accept = |id: VectorId| id < self.end && (ask.accept)(id);
        let found = match selection {
            Some(selection) => {
                let (count, mut candidates) = selection.candidates()?;
                let ask = Ask {
                    accept: &accept,
                    ..ask
                };
                self.index
                    .search_among(ask, count, &mut candidates, &accept)
            }
            None => {
                (self.index).search_stored(ask.query, ask.limit, ask.effort, &accept, ask.stored)
            }
        };
        for hit in found {
            insert(hits, hit, ask.limit);
        }
        let mut query = Row::new(ask.query);
        let _ = metric == Metric::Cosine && query.normalise();
        let kernel = Kernel::detect();
        for Removed { id, row, .. } in self.removed.read().as_ref().map_err(Clone::clone)? {
            let distance = kernel.distance(metric, &query, row).0;
            let is_near = hits
                .get(ask.limit - 1)
                .is_none_or(|worst| distance <= worst.distance);
            if is_near && accept(*id) {
                insert(hits, Hit { id: *id, distance }, ask.limit);
            }
        }
        Ok(())
    }
}

/// A vector that leaves the index during a search may be found twice.
fn insert(hits: &mut Vec<Hit>, hit: Hit, limit: usize) {
    if hits.iter().all(|held| held.id != hit.id) {
        let place = hits.partition_point(|held| (held.distance, held.id) < (hit.distance, hit.id));
        hits.insert(place, hit);
        hits.truncate(limit);
    }
}
