//! The vectors of an index by their ids, for scans that would otherwise read each from storage.

use std::sync::{Arc, OnceLock};

use super::graph::Graph;
use super::{PartitionIndex, VectorId};

/// Holds the generation that serves at its first read. An id always names the same vector, so any generation will do.
pub(crate) struct LentVectors {
    index: Arc<PartitionIndex>,
    graph: OnceLock<Arc<Graph>>,
}

impl LentVectors {
    pub fn new(index: &Arc<PartitionIndex>) -> Self {
        Self {
            index: Arc::clone(index),
            graph: OnceLock::new(),
        }
    }

    /// `None` if storage has to tell: the vector has left the index, or the index keeps only codes.
    pub fn get(&self, id: VectorId) -> Option<&[f32]> {
        let graph = self.graph.get_or_init(|| self.index.serving());
        let is_filled = |slot: u32| {
            slot < graph.vectors.base_len() || u64::from(slot) >= graph.generation.base_len()
        };
        let slot = graph
            .slot_of(id)
            .filter(|it| graph.is_live(*it) && is_filled(*it))?;
        let row = &graph.vectors.full_row(slot)?[..graph.shape.dimension as usize];
        // A damaged page reads as zeros.
        row.iter().any(|it| *it != 0.0).then_some(row)
    }
}
