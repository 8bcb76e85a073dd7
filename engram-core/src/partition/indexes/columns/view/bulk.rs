//! For readers that copy all edges of many nodes, and so must spend little on each.

use super::{ColumnView, Name};
use crate::transaction::Heading;
use crate::types::Decay;

impl ColumnView {
    /// The length of an array that is indexed by vertex.
    pub fn vertex_bound(&self) -> usize {
        self.vertex_end() as usize
    }

    /// How many edges [`Self::unordered_edges`] finds.
    #[inline]
    pub fn count_outgoing(&self, vertex: u32, types: &[Name]) -> usize {
        self.listed_edges((vertex, Heading::Out), types)
    }

    /// As [`Self::all_edges`] for the outgoing ones, in an order that differs between replicas.
    #[inline]
    pub fn unordered_edges(&self, vertex: u32, types: &[Name], found: &mut Vec<u32>) {
        let from = (vertex, Heading::Out);
        if types.is_empty() {
            self.version.edges(from.0, from.1).append_to(found);
        }
        for kind in types {
            self.version.typed_edges(from, *kind).append_to(found);
        }
    }

    /// Whether the edge is new, or differs from that of the base.
    #[inline]
    pub fn is_changed_edge(&self, edge: u32) -> bool {
        edge >= self.version.base.edges() || self.version.delta.edges.get(edge).is_some()
    }

    /// Whether an unchanged edge may have a value under this key.
    pub fn has_edge_column(&self, key: Name) -> bool {
        !self.version.base.edge_table.column(key).is_empty()
    }

    /// Whether an unchanged edge may have a weight other than 1.
    pub fn has_weights(&self) -> bool {
        self.decay != Decay::None || self.has_edge_column(Name::WEIGHT)
    }
}
