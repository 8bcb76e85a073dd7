//! The engine's HNSW over the vectors of one property. A search scans those that are not linked yet.

use std::sync::Arc;

use engram_core::index::{DEFAULT_EFFORT, NewVector, PartitionIndex, SCAN_LIVE_MAX, VectorId};
use engram_core::kernel::normalise;
use engram_core::types::{IndexCodes, IndexParameters, MemoryHash, Metric, Sequence};
use engram_cypher::Value;
use engram_cypher::schema::{Similarity, VectorSettings};

use crate::api::query::changes::vector_of;

pub struct VectorIndex {
    pub graph: Arc<PartitionIndex>,
    metric: Metric,
    dimension: usize,
    /// The graph takes each change as a command of a log.
    changes: Sequence,
}

impl VectorIndex {
    pub fn new(settings: VectorSettings, dimension: usize) -> Self {
        let metric = match settings.similarity {
            Similarity::Cosine => Metric::Cosine,
            Similarity::Euclidean => Metric::L2,
        };
        // The candidates are scored again from the snapshot, so the graph needs no full vectors beside its codes.
        let codes = match IndexCodes::default_for(dimension as u32, metric) {
            IndexCodes::Int4 if settings.may_quantize => IndexCodes::Int8OnDisk,
            _ => IndexCodes::F32,
        };
        let parameters = IndexParameters {
            m: settings.links.clamp(4, 64) as u32,
            ef_construction: settings.effort_of_linking.clamp(8, 2_000) as u32,
            ..IndexParameters::new(0).with_codes(codes, metric)
        };
        Self {
            graph: Arc::new(PartitionIndex::new(parameters, dimension as u32, metric)),
            metric,
            dimension,
            changes: Sequence(0),
        }
    }

    pub fn bytes(&self) -> usize {
        self.graph.status().bytes as usize
    }

    /// `None` unless it is a list of as many finite numbers as the index has, and has a direction where one is compared.
    pub fn components(&self, value: &Value) -> Option<Vec<f32>> {
        let mut components = vector_of(value).filter(|it| it.len() == self.dimension)?;
        let is_valid = components.iter().all(|it| it.is_finite())
            && (self.metric != Metric::Cosine || normalise(&mut components));
        is_valid.then_some(components)
    }

    /// The numbers of accepted vectors count up from 0.
    pub fn insert(&mut self, number: u32, value: &Value) -> bool {
        let Some(components) = self.components(value) else {
            return false;
        };
        self.change(|graph, sequence| {
            graph.insert(NewVector {
                id: VectorId(number.into()),
                // It only decides the vector's level.
                owner: MemoryHash::of(&number.to_string()),
                sequence,
                components: &components,
            });
        });
        true
    }

    pub fn remove(&mut self, number: u32) {
        self.change(|graph, sequence| graph.kill(VectorId(number.into()), sequence));
    }

    fn change(&mut self, change: impl FnOnce(&PartitionIndex, Sequence)) {
        self.changes = self.changes.next();
        change(&self.graph, self.changes);
        if let Some(generation) = self.graph.applied(self.changes) {
            self.graph.begin_generation(generation);
        }
    }

    /// Fewer than `limit` only if there are no more.
    pub fn nearest(&self, query: &[f32], limit: usize, takes: impl Fn(u32) -> bool) -> Vec<u32> {
        let limit = limit.min(self.graph.status().live as usize);
        if limit == 0 {
            return Vec::new();
        }
        let takes = |id: VectorId| takes(id.0 as u32);
        let hits = (self.graph).search(query, limit, DEFAULT_EFFORT.max(limit), &takes);
        hits.into_iter().map(|it| it.id.0 as u32).collect()
    }
}

/// A small graph is scanned, so it needs no links.
pub fn needs_linking(graph: &PartitionIndex) -> bool {
    let status = graph.status();
    (status.live + status.dead) as usize > SCAN_LIVE_MAX && graph.has_jobs()
}
