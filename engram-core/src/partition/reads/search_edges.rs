//! The associations around a few vertices, for the graph step of a search.

use std::cell::Cell;
use std::ops::ControlFlow;

pub use engram_types::neighbors::{Surroundings, VertexKind};

use super::adjacency::PartitionAdjacency;
use super::view::ReadError;
use crate::filter::Filter;
use crate::partition::Partition;
use crate::search::EdgeAsk;
use crate::spread::Adjacency as _;
use crate::types::MemoryHash;
use crate::walk::{Heading, WalkEdge};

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
        Ok(match is_name {
            None => VertexKind::Absent,
            Some(true) if graph.is_foreign(vertex) => VertexKind::Hidden,
            Some(true) => VertexKind::Name,
            Some(false) if graph.hides(vertex)? => VertexKind::Hidden,
            Some(false) => VertexKind::Memory,
        })
    }

    fn around(
        &self,
        graph: &PartitionAdjacency,
        at: MemoryHash,
        fan_max: usize,
        is_hub: bool,
    ) -> Result<Surroundings, ReadError> {
        let is_visible = |kind| matches!(kind, VertexKind::Name | VertexKind::Memory);
        let kind = self.kind(graph, at)?;
        let mut out = Vec::new();
        if is_visible(kind) {
            graph.out_edges(at, &mut out)?;
        }
        let mut edges = Vec::from_iter(out.into_iter().take(fan_max + 1).map(|edge| WalkEdge {
            at,
            other: edge.to,
            heading: Heading::Out(edge.slot),
            relation: edge.relation,
            weight: edge.weight,
        }));
        if is_hub {
            return Ok(Surroundings {
                kind,
                edges,
                is_hub,
            });
        }
        let incoming = Cell::new(0);
        let select = |source| {
            if incoming.get() > fan_max || kind == VertexKind::Hidden {
                return Ok(ControlFlow::Break(()));
            }
            Ok(ControlFlow::Continue(is_visible(self.kind(graph, source)?)))
        };
        graph.selected_in_edges(at, select, |edge| {
            incoming.set(incoming.get() + 1);
            edges.push(WalkEdge {
                at,
                other: edge.from,
                heading: Heading::In,
                relation: edge.relation,
                weight: edge.weight,
            });
        })?;
        Ok(Surroundings {
            kind,
            edges,
            is_hub,
        })
    }
}
