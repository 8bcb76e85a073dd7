//! A partition's part of a walk (`crate::walk`): which of its memories are there, and the edges at
//! them. Read as spreading reads: from the arrays where there are any, both ways.

use std::collections::BTreeSet;

use super::adjacency::{EdgeAges, PartitionAdjacency};
use super::view::ReadError;
use crate::limits::DIRECTED_DEGREE_MAX;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::planted;
use crate::reach::GraphPage;
use crate::spread::Adjacency as _;
use crate::types::{Decay, MemoryHash, Relation, Unit};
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
        for memory in &ask.own {
            let id = self.name(*memory)?;
            let is_there = id.is_some();
            expanded.ids.push(id);
            if is_there && ask.out_edges && !expanded.is_cut {
                self.expand_out(*memory, ask.edges_max, &mut expanded)?;
            }
        }
        for memory in &ask.into {
            if expanded.is_cut {
                break;
            }
            self.in_edges(*memory, |edge| {
                // One too many is enough to know.
                if expanded.edges.len() <= ask.edges_max {
                    expanded.edges.push(WalkEdge {
                        at: *memory,
                        other: edge.from,
                        heading: Heading::In,
                        relation: edge.relation,
                        weight: edge.weight,
                    });
                }
            })?;
            expanded.cut(ask.edges_max);
        }
        Ok(expanded)
    }

    fn expand_out(
        &self,
        memory: MemoryHash,
        edges_max: usize,
        expanded: &mut Expanded,
    ) -> Result<(), ReadError> {
        let mut edges = Vec::new();
        self.out_edges(memory, &mut edges)?;
        let room = (edges_max + 1).saturating_sub(expanded.edges.len());
        expanded
            .edges
            .extend(edges.into_iter().take(room).map(|edge| WalkEdge {
                at: memory,
                other: edge.to,
                heading: Heading::Out(edge.slot),
                relation: edge.relation,
                weight: edge.weight,
            }));
        expanded.cut(edges_max);
        Ok(())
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
