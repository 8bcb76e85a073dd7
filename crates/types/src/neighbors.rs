//! What a partition is asked about the neighbours of memories in a walk or a search, and what it answers.

use crate::model::{HashSlot, MemoryHash, MemoryId, PartitionId, Relation, Unit};

/// What one partition is asked in a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ask {
    pub partition: PartitionId,
    /// Its own memories, ascending: whether they are there, and their names.
    pub own: Vec<MemoryHash>,
    /// The edges out of those that are there, too.
    pub out_edges: bool,
    /// Memories, of any partition, to which edges may lead from here; ascending.
    pub into: Vec<MemoryHash>,
    /// Edges in the answer, at most.
    pub edges_max: usize,
}

/// The answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Expanded {
    /// For each of `own`, its id if it exists and passes the filter.
    pub ids: Vec<Option<MemoryId>>,
    /// In any order.
    pub edges: Vec<WalkEdge>,
    /// There are more edges than were allowed.
    pub is_cut: bool,
}

/// An edge at one of the memories that were asked about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WalkEdge {
    /// The memory that was asked about.
    pub at: MemoryHash,
    /// Its other end.
    pub other: MemoryHash,
    pub heading: Heading,
    pub relation: Relation,
    /// After decay.
    pub weight: Unit,
}

/// Which way an edge runs, seen from the memory that was asked about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Heading {
    /// Away from it. The slot is that of the other end's id.
    Out(HashSlot),
    /// Towards it, from a memory of the partition that answers.
    In,
}

/// What a partition knows of a vertex.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VertexKind {
    /// It belongs to another partition, or is no memory.
    #[default]
    Absent,
    /// It does not pass the filter.
    Hidden,
    /// Names are shared by all memories, so no filter hides them.
    Name,
    Memory,
}

/// A vertex and this partition's associations at it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(doc, non_exhaustive)]
pub struct Surroundings {
    pub kind: VertexKind,
    /// In any order. Sources that the filter hides are left out. A direction that has more edges
    /// than the limit is represented by some of them, more than the limit.
    pub edges: Vec<WalkEdge>,
    /// It has more incoming edges than the limit, and they were not read.
    pub is_hub: bool,
}

impl Expanded {
    #[doc(hidden)]
    pub fn cut(&mut self, edges_max: usize) {
        if self.edges.len() > edges_max {
            self.edges.truncate(edges_max);
            self.is_cut = true;
        }
    }
}
