//! The associations around a few vertices, for the graph step of a search.

pub use engram_types::neighbors::{Surroundings, VertexKind};

use super::adjacency::PartitionAdjacency;
use super::expand::Vertex;
use super::vertex::{WalkVertex as _, vertex_kind};
use super::view::ReadError;
use crate::filter::Filter;
use crate::partition::Partition;
use crate::search::EdgeAsk;
use crate::types::MemoryHash;

/// Sources that are looked at to recognise a hub, for each edge that the vertex may have.
const HUB_SCAN_FACTOR: usize = 4;

impl Partition {
    /// One answer for each vertex, of this partition or another.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn surroundings(
        &self,
        vertices: &[MemoryHash],
        fan_max: usize,
        filter: Option<Filter>,
        now_millis: u64,
    ) -> Result<Vec<Surroundings>, ReadError> {
        let graph = self.adjacency(filter, None, now_millis);
        let around = |vertex: &MemoryHash| self.around(&graph, *vertex, fan_max, false);
        vertices.iter().map(around).collect()
    }

    /// As [`Self::surroundings`], but a hub may be marked instead of being read. Many names are hubs,
    /// and a search does not follow them.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn surroundings_without_hubs(
        &self,
        asks: &[EdgeAsk],
        filter: Option<Filter>,
        now_millis: u64,
    ) -> Result<Vec<Surroundings>, ReadError> {
        let graph = self.adjacency(filter, None, now_millis);
        let around = |ask: &EdgeAsk| {
            let scan_max = ask.edges_max.saturating_mul(HUB_SCAN_FACTOR);
            let is_hub = graph.has_more_in_edges(ask.vertex, ask.edges_max, scan_max)?;
            self.around(&graph, ask.vertex, ask.edges_max, is_hub)
        };
        asks.iter().map(around).collect()
    }

    fn kind(
        &self,
        graph: &PartitionAdjacency,
        vertex: MemoryHash,
    ) -> Result<VertexKind, ReadError> {
        let is_name = self.text.read().is_name(vertex);
        self.health.check()?;
        Ok(vertex_kind(
            is_name,
            || graph.is_foreign(vertex),
            || graph.hides(vertex),
        )?)
    }

    fn around(
        &self,
        graph: &PartitionAdjacency,
        at: MemoryHash,
        fan_max: usize,
        is_hub: bool,
    ) -> Result<Surroundings, ReadError> {
        let kind_of = |vertex| self.kind(graph, vertex);
        let kind = kind_of(at)?;
        Ok(Surroundings {
            kind,
            edges: Vertex(graph, at).surrounding_edges((kind, is_hub), fan_max, kind_of)?,
            is_hub,
        })
    }
}
