//! A partition's part of a walk (`crate::walk`): which of its memories are there, and the edges at
//! them. Read as spreading reads: from the arrays where there are any, both ways.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

use super::adjacency::{EdgeAges, PartitionAdjacency};
use super::vertex::WalkVertex;
use super::view::ReadError;
use crate::limits::DIRECTED_DEGREE_MAX;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::planted;
use crate::reach::GraphPage;
use crate::spread::Adjacency as _;
use crate::types::{Decay, MemoryHash, MemoryId, Relation, Unit};
use crate::walk::{Ask, Expanded, Heading, WalkEdge};

/// A page for the reachability index ends with the memory that brings it to so many memories and edges.
const GRAPH_PAGE_ITEMS: planted::Limit = planted::limit(65_536, 7);

impl PartitionAdjacency {
    /// Answers what a walk asks of this partition.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn expand(&self, ask: &Ask) -> Result<Expanded, ReadError> {
        let mut expanded = Expanded::default();
        for (position, memory) in ask.own.iter().chain(&ask.into).enumerate() {
            let (vertex, taken) = (Vertex(self, *memory), expanded.edges.len());
            let id = vertex.expand((ask, position), taken, &mut expanded.edges)?;
            expanded
                .ids
                .extend((position < ask.own.len()).then_some(id));
        }
        expanded.cut(ask.edges_max);
        Ok(expanded)
    }
}

/// A memory of any partition, with the edges that this one has of it.
pub(super) struct Vertex<'a>(pub &'a PartitionAdjacency, pub MemoryHash);

impl WalkVertex for Vertex<'_> {
    type Source = MemoryHash;
    type Edge = WalkEdge;
    type Error = ReadError;

    fn id(&self) -> Result<Option<MemoryId>, ReadError> {
        self.0.name(self.1)
    }

    fn out_edges(&self, limit: usize, edges: &mut Vec<WalkEdge>) -> Result<(), ReadError> {
        let (&Self(graph, at), mut all) = (self, Vec::new());
        graph.out_edges(at, &mut all)?;
        edges.extend(all.into_iter().take(limit).map(|edge| WalkEdge {
            at,
            other: edge.to,
            heading: Heading::Out(edge.slot),
            relation: edge.relation,
            weight: edge.weight,
        }));
        Ok(())
    }

    fn in_edges(
        &self,
        limit: usize,
        accept: impl Fn(MemoryHash) -> Result<bool, ReadError>,
        edges: &mut Vec<WalkEdge>,
    ) -> Result<(), ReadError> {
        let (&Self(graph, at), room) = (self, Cell::new(limit));
        let select = |source| match room.get() {
            0 => Ok(ControlFlow::Break(())),
            _ => accept(source).map(ControlFlow::Continue),
        };
        graph.selected_in_edges(at, select, |edge| {
            if let Some(left) = room.get().checked_sub(1) {
                room.set(left);
                edges.push(WalkEdge {
                    at,
                    other: edge.from,
                    heading: Heading::In,
                    relation: edge.relation,
                    weight: edge.weight,
                });
            }
        })
    }
}

impl Partition {
    /// The memories behind one, with their out-edges of these relations that have any weight before decay.
    /// `None` if one memory has more edges than a page may.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn graph_page(
        &self,
        after: Option<MemoryHash>,
        relations: Option<BTreeSet<Relation>>,
    ) -> Result<Option<GraphPage>, ReadError> {
        let ages = EdgeAges {
            now_millis: 0,
            decay: Some(Decay::None),
        };
        let adjacency = self.adjacency(None, relations, ages);
        let (view, schemas) = {
            let (view, attributes) = self.view_and_attributes();
            let schemas = attributes.schemas().map(|row| attributes.hash(row));
            (view, BTreeSet::from_iter(schemas))
        };
        let (mut page, mut edges) = (GraphPage::default(), Vec::new());
        for entry in read::memories(&*view.reader, self.id, after) {
            if page.memories.len() + page.edges.len() >= GRAPH_PAGE_ITEMS.get() {
                page.next = page.memories.last().copied();
                break;
            }
            let (from, _) = entry?;
            if schemas.contains(&from) {
                continue;
            }
            edges.clear();
            adjacency.out_edges(from, &mut edges)?;
            if edges.len() > DIRECTED_DEGREE_MAX {
                return Ok(None);
            }
            page.memories.push(from);
            let followed = edges.iter().filter(|edge| edge.weight > Unit::ZERO);
            page.edges.extend(followed.map(|edge| (from, edge.to)));
        }
        Ok(Some(page))
    }
}
