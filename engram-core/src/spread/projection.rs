//! A partition's graph as arrays: what spreading and walking read instead of the store.
//!
//! ```text
//! names     hash of each vertex, ascending       16 B a vertex   number <-> hash
//! buckets   first vertex by the hash's top bits   1 B a vertex    hash -> number
//! slots     hash slot of each vertex's id         2 B a vertex    where a target lives
//! sources   first edge, reciprocal of the sum    16 B a vertex
//! edges     target, weight before decay           8 B an edge     by source, target, relation
//! relations number of the relation                4 B an edge
//! stamps    newest evidence, if weights decay     6 B an edge
//! reverse   sources of each target                4 B an edge and 4 B a vertex
//! ```
//!
//! 16 bytes an edge where weights do not decay, 22 where they do; the vertices come on top.
//!
//! Vertices are all memories that the partition holds and all that its edges lead to, here or
//! elsewhere, whether they exist or not. Numbers are in the order of hashes, so the least hash is
//! the least number. An edge whose evidence weighs nothing is left out: it carries nothing and
//! adds nothing to any sum. Immutable once built; what changes later is told by
//! [`Projected`].

mod builder;
mod saved;

use std::ops::Range;
use std::sync::Arc;

use bytemuck::{Pod, Zeroable};
use parking_lot::Mutex;

pub use self::builder::ProjectionBuilder;
pub(crate) use self::saved::StoredProjection;
use super::dictionary::{Dictionaries, Numbering};
use super::scratch::Scratch;
use super::split::Reciprocal;
use crate::by_hash::{fetch_buckets, find_in_buckets};
use crate::checkpoint::Array;
use crate::types::{Decay, HashSlot, MemoryHash, Relation, Unit};

/// Vertices, and edges, that one projection can number.
pub const PROJECTION_MAX: usize = u32::MAX as usize - 1;
/// In place of a slot: no edge leads there.
const SLOT_UNKNOWN: u16 = u16::MAX;
/// Scratch memory kept for the next query; more queries at once allocate their own.
const SCRATCH_KEPT: usize = 4;
/// A partition among several takes part in the spreads of all nodes, which hold their memory while they wait
/// for each other. So more is kept, as long as all of it has room for no more than so many vertices (64 MiB).
const SCRATCH_VERTICES_KEPT: usize = 4 << 20;
const SCRATCH_KEPT_MAX: usize = 16;

/// Why a graph cannot be projected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProjectionError {
    #[error("a projection holds at most {PROJECTION_MAX} {what}")]
    TooMany { what: &'static str },
    #[error("{what} were not given in the order of their hashes")]
    OutOfOrder { what: &'static str },
    #[error("an edge leads to a vertex that was not declared")]
    UnknownVertex,
}

/// See the module.
pub struct Projection {
    names: Array<[u8; 16]>,
    buckets: Array<u32>,

    slots: Array<u16>,
    /// One bit for each vertex.
    here: Array<u64>,
    /// One more than vertices: the last holds the number of edges.
    sources: Array<Source>,
    edges: Array<Edge>,
    relations: Array<u32>,
    relation_names: Vec<Relation>,
    /// Milliseconds of the newest evidence; empty when weights do not decay.
    stamps: Array<[u8; 6]>,
    /// One more than vertices: places in `reverse`.
    reverse_starts: Array<u32>,
    reverse: Array<u32>,

    pub(super) numbering: Numbering,
    pub(super) dictionaries: Dictionaries,
    scratch: Mutex<Vec<Scratch>>,
}

/// What a vertex's out-edges begin with.
#[derive(Clone, Copy, Debug, Default, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Source {
    pub(super) first: u32,
    padding: u32,
    /// Of the weights before decay, without relation factors.
    pub(super) reciprocal: Reciprocal,
}

/// An out-edge. Weights are 1 to 2^32, stored one less.
#[derive(Clone, Copy, Debug, Pod, Zeroable)]
#[repr(C)]
pub(super) struct Edge {
    pub(super) to: u32,
    weight_less_one: u32,
}

impl Edge {
    #[inline]
    pub(super) fn weight(self) -> u64 {
        u64::from(self.weight_less_one) + 1
    }
}

/// An out-edge of a vertex.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProjectedEdge<'a> {
    pub to: u32,
    pub slot: HashSlot,
    pub relation: &'a Relation,
    /// Before decay.
    pub weight: Unit,
    /// Of the newest evidence; 0 where weights do not decay.
    pub stamp_millis: u64,
}

/// What a projection takes, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProjectionBytes {
    pub vertices: usize,
    /// Edges and reverse adjacency, without what there is once per vertex.
    pub edges: usize,
}

impl Projection {
    #[must_use]
    pub fn vertices(&self) -> u32 {
        self.names.len() as u32
    }

    #[must_use]
    pub fn edges(&self) -> u32 {
        self.edges.len() as u32
    }

    #[must_use]
    pub fn bytes(&self) -> ProjectionBytes {
        ProjectionBytes {
            vertices: self.names.len() * 16
                + self.buckets.len() * 4
                + self.slots.len() * 2
                + self.here.len() * 8
                + self.sources.len() * size_of::<Source>()
                + self.reverse_starts.len() * 4,
            edges: self.edges.len() * size_of::<Edge>()
                + self.relations.len() * 4
                + self.stamps.len() * 6
                + self.reverse.len() * 4,
        }
    }

    /// The vertex of this hash.
    #[must_use]
    pub fn find(&self, memory: MemoryHash) -> Option<u32> {
        find_in_buckets(&self.names, &self.buckets, memory)
    }

    /// Brings into the cache what [`Self::find`] will read for these hashes.
    pub(super) fn fetch(&self, memories: &[MemoryHash]) {
        fetch_buckets(&self.names, &self.buckets, memories);
    }

    /// The hash of a vertex below [`Self::vertices`].
    #[must_use]
    pub fn name(&self, vertex: u32) -> MemoryHash {
        MemoryHash(self.names[vertex as usize])
    }

    /// Hash slot of a vertex's id, if an edge leads to it.
    #[inline]
    pub(super) fn slot(&self, vertex: u32) -> Option<HashSlot> {
        let slot = self.slots[vertex as usize];
        (slot != SLOT_UNKNOWN).then_some(HashSlot(slot))
    }

    /// Whether the partition holds the memory, as of when the projection was built.
    #[inline]
    #[must_use]
    pub fn is_here(&self, vertex: u32) -> bool {
        let word = self.here.get(vertex as usize / 64);
        word.is_some_and(|word| word >> (vertex % 64) & 1 == 1)
    }

    #[must_use]
    pub(crate) fn relation_names(&self) -> &[Relation] {
        &self.relation_names
    }

    /// Whether weights have an age.
    #[must_use]
    pub(crate) fn has_stamps(&self) -> bool {
        !self.stamps.is_empty()
    }

    #[inline]
    pub(super) fn source(&self, vertex: u32) -> (Source, Range<usize>) {
        let source = self.sources[vertex as usize];
        let end = self.sources[vertex as usize + 1].first;
        (source, source.first as usize..end as usize)
    }

    #[inline]
    pub(super) fn edges_of(&self, range: Range<usize>) -> &[Edge] {
        &self.edges[range]
    }

    pub(super) fn relation_numbers(&self, range: Range<usize>) -> &[u32] {
        &self.relations[range]
    }

    /// Milliseconds of an edge's newest evidence; 0 where weights do not decay.
    pub(super) fn stamp_millis(&self, edge: usize) -> u64 {
        let Some(bytes) = self.stamps.get(edge) else {
            return 0;
        };
        let mut wide = [0; 8];
        wide[..6].copy_from_slice(bytes);
        u64::from_le_bytes(wide)
    }

    /// Out-edges of a vertex, as they are stored: by target, then relation.
    pub fn out_edges(&self, vertex: u32) -> impl Iterator<Item = ProjectedEdge<'_>> {
        let (_, range) = self.source(vertex);
        range.map(|edge| self.projected_edge(edge))
    }

    /// Edges from one vertex to another.
    pub fn edges_between(&self, from: u32, to: u32) -> impl Iterator<Item = ProjectedEdge<'_>> {
        let (_, range) = self.source(from);
        let edges = &self.edges[range.clone()];
        let first = edges.partition_point(|edge| edge.to < to);
        let end = edges.partition_point(|edge| edge.to <= to);
        (range.start + first..range.start + end).map(|edge| self.projected_edge(edge))
    }

    fn projected_edge(&self, edge: usize) -> ProjectedEdge<'_> {
        let Edge { to, .. } = self.edges[edge];
        ProjectedEdge {
            to,
            slot: HashSlot(self.slots[to as usize]),
            relation: &self.relation_names[self.relations[edge] as usize],
            weight: Unit::from_bits(self.edges[edge].weight()).unwrap_or(Unit::ONE),
            stamp_millis: self.stamp_millis(edge),
        }
    }

    /// Vertices of this partition with an edge to this one, once per edge, ascending.
    #[must_use]
    pub(crate) fn in_sources(&self, vertex: u32) -> &[u32] {
        let start = self.reverse_starts[vertex as usize] as usize;
        let end = self.reverse_starts[vertex as usize + 1] as usize;
        &self.reverse[start..end]
    }

    /// Memory for one query; none of an earlier one is left in it.
    pub(super) fn scratch(&self) -> Scratch {
        let kept = self.scratch.try_lock().and_then(|mut kept| kept.pop());
        kept.unwrap_or_else(|| Scratch::new(self.names.len()))
    }

    /// Takes it back, clean, for the next query.
    pub(super) fn give_back(&self, scratch: Scratch) {
        let room = SCRATCH_VERTICES_KEPT / self.names.len().max(1);
        if let Some(mut kept) = self.scratch.try_lock()
            && kept.len() < room.clamp(SCRATCH_KEPT, SCRATCH_KEPT_MAX)
        {
            kept.push(scratch);
        }
    }
}

impl std::fmt::Debug for Projection {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Projection")
            .field("vertices", &self.vertices())
            .field("edges", &self.edges())
            .finish_non_exhaustive()
    }
}

/// Vertices of a projection whose memory or out-edges have changed since it was built. Copied on
/// write in parts, so that readers keep theirs.
#[derive(Clone, Debug, Default)]
pub struct ChangedVertices {
    parts: Vec<Option<Arc<[u64; CHANGED_WORDS]>>>,
}

/// Words of one part: 32,768 vertices.
const CHANGED_WORDS: usize = 512;

impl ChangedVertices {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    #[inline]
    #[must_use]
    pub fn contains(&self, vertex: u32) -> bool {
        let word = vertex as usize / 64;
        let part = self.parts.get(word / CHANGED_WORDS);
        part.and_then(Option::as_ref)
            .is_some_and(|part| part[word % CHANGED_WORDS] >> (vertex % 64) & 1 == 1)
    }

    pub fn insert(&mut self, vertex: u32) {
        let word = vertex as usize / 64;
        let part = word / CHANGED_WORDS;
        if part >= self.parts.len() {
            self.parts.resize(part + 1, None);
        }
        let part = self.parts[part].get_or_insert_with(|| Arc::new([0; CHANGED_WORDS]));
        Arc::make_mut(part)[word % CHANGED_WORDS] |= 1 << (vertex % 64);
    }
}

/// A projection as one query reads it.
#[derive(Clone, Debug)]
pub struct Projected {
    pub graph: Arc<Projection>,
    /// What has to be read through the adjacency instead.
    pub changed: ChangedVertices,
    pub decay: Decay,
    /// The time at which decay is read.
    pub now_millis: u64,
    /// Not every memory that is here passes the query's filter.
    pub filtered: bool,
}
