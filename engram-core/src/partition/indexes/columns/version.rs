//! One state of the graph: a base, and the nodes and edges that differ from it.
//!
//! New vertices and edges are numbered after those of the base. A number that the version does not have reads as a
//! vertex or an edge without labels, properties or neighbours.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use super::base::{Base, EdgeCounts, NOWHERE, label_set};
use super::catch_up::Progress;
use super::names::{Name, Namespace};
use super::row::Row;
use super::samples::Samples;
use super::scopes::ScopeEdges;
use super::sparse::Sparse;
use super::table::CHUNK_ROWS;
use crate::kernel::window::WINDOW;
use crate::transaction::Heading;
use crate::types::{EdgeKey, MemoryHash, Relation};
use crate::value::Cell;

/// Cloning it copies a few pointers for each 32,768 vertices or edges.
#[derive(Clone)]
pub struct Version {
    pub base: Arc<Base>,
    pub delta: Delta,
    pub progress: Progress,
    pub samples: Samples,
    pub summaries: Arc<super::view::Summaries>,
}

#[derive(Clone, Default)]
pub struct Delta {
    /// By their distance from the base's last number.
    pub new_vertices: Sparse<MemoryHash>,
    pub new_vertex_count: u32,
    pub new_vertices_by_hash: Sparse<Arc<Vec<(MemoryHash, u32)>>>,
    pub new_edges: Sparse<NewEdge>,
    pub new_edge_count: u32,
    /// They replace the rows of the base.
    pub nodes: Sparse<Arc<Row>>,
    pub edges: Sparse<Arc<Row>>,
    /// By label. Added nodes are in the order of their hashes.
    pub members: Sparse<Arc<Patch>>,
    /// By heading and vertex. Added edges are in the order of their type, then of [`Version::order_edges`].
    pub adjacency: [Sparse<Arc<Patch>>; 2],
    /// By type. They replace the counts of the base.
    pub counts: Sparse<EdgeCounts>,
    /// By scope. They add to the counts of the base.
    pub scopes: Sparse<Arc<ScopeEdges>>,
    pub bytes: usize,
    /// How many times a row of `nodes` or `edges` has been replaced.
    pub rewrites: usize,
}

#[derive(Clone, Copy)]
pub struct NewEdge {
    pub ends: [u32; 2],
    pub kind: Name,
}

/// How a list of the base has changed.
#[derive(Clone, Default)]
pub struct Patch {
    pub added: Vec<u32>,
    /// Ascending.
    pub removed: Vec<u32>,
}

/// A part of a list of the base, with the parts of its patch that concern it.
#[derive(Clone, Copy)]
pub struct Patched<'a> {
    pub stored: &'a [u32],
    pub removed: &'a [u32],
    pub added: &'a [u32],
}

impl<'a> Patched<'a> {
    #[inline(always)]
    fn new(stored: &'a [u32], patch: Option<&'a Arc<Patch>>) -> Self {
        let (added, removed) = patch.map_or((&[][..], &[][..]), |it| (&it.added, &it.removed));
        Self {
            stored,
            removed,
            added,
        }
    }

    #[inline]
    pub fn len(self) -> usize {
        self.stored.len() - self.removed.len() + self.added.len()
    }

    /// Appends what is left of the stored list, then what was added.
    #[inline]
    pub fn append_to(mut self, found: &mut Vec<u32>) {
        for removed in self.removed {
            let at = self.stored.partition_point(|it| it < removed);
            found.extend_from_slice(&self.stored[..at]);
            self.stored = &self.stored[at + 1..];
        }
        for list in [self.stored, self.added] {
            if !list.is_empty() {
                found.extend_from_slice(list);
            }
        }
    }

    /// Narrows it to a part of its stored list.
    #[inline]
    pub fn narrow(&mut self, stored: &'a [u32]) {
        let range = stored
            .first()
            .zip(stored.last())
            .map(|(first, last)| *first..*last + 1);
        (self.stored, self.removed) = (stored, within(self.removed, range.unwrap_or_default()));
    }
}

/// The items of an ascending list that lie in a range.
#[inline(always)]
pub(super) fn within(list: &[u32], range: Range<u32>) -> &[u32] {
    match list {
        [first, .., last] if range.contains(first) && range.contains(last) => list,
        _ => {
            &list[list.partition_point(|it| *it < range.start)
                ..list.partition_point(|it| *it < range.end)]
        }
    }
}

/// The items of a sorted list that `compare` calls equal.
#[inline]
fn equal_range(list: &[u32], compare: impl Fn(u32) -> Ordering) -> &[u32] {
    let rest = &list[list.partition_point(|it| compare(*it).is_lt())..];
    match rest.first().is_some_and(|it| compare(*it).is_eq()) {
        true => &rest[..rest.partition_point(|it| compare(*it).is_le())],
        false => &[],
    }
}

/// The key of a hash in [`Delta::new_vertices_by_hash`].
pub fn bucket(hash: MemoryHash) -> u32 {
    u16::from_be_bytes([hash.0[0], hash.0[1]]).into()
}

impl Version {
    pub fn new(base: Base) -> Self {
        Self {
            progress: Progress::at(base.position),
            base: Arc::new(base),
            delta: Delta::default(),
            samples: Samples::default(),
            summaries: Arc::default(),
        }
    }

    pub fn name(&self, text: &str) -> Name {
        self.base.names.read().find(Namespace::Graph, text)
    }

    #[inline]
    pub fn vertex(&self, hash: MemoryHash) -> Option<u32> {
        let base = &self.base;
        let other_end = || Some(base.nodes.len() + base.other_ends.find(hash)?);
        base.nodes.find(hash).or_else(other_end).or_else(|| {
            let bucket = self.delta.new_vertices_by_hash.get(bucket(hash))?;
            bucket.iter().find(|it| it.0 == hash).map(|it| it.1)
        })
    }

    #[inline]
    pub fn hash(&self, vertex: u32) -> MemoryHash {
        let base = &self.base;
        let other_end = || {
            base.other_ends
                .sorted
                .get((vertex - base.nodes.len()) as usize)
        };
        let new = || Some(&self.delta.new_vertices.get(vertex - base.vertices())?.0);
        let found = base
            .nodes
            .sorted
            .get(vertex as usize)
            .or_else(other_end)
            .or_else(new);
        MemoryHash(found.copied().unwrap_or_default())
    }

    /// Compares two vertices by their hashes.
    #[inline(always)]
    pub fn order(&self, a: u32, b: u32) -> Ordering {
        match a.max(b) < self.base.nodes.len() {
            true => a.cmp(&b),
            false => self.order_hashes(a, b),
        }
    }

    #[inline(never)]
    fn order_hashes(&self, a: u32, b: u32) -> Ordering {
        self.hash(a).cmp(&self.hash(b))
    }

    #[inline(always)]
    pub fn labels(&self, vertex: u32) -> &[u32] {
        match (
            self.delta.nodes.get(vertex),
            self.base.label_set_of.get(vertex as usize),
        ) {
            (Some(row), _) => &row.labels,
            (None, Some(position)) => label_set(&self.base.label_sets, *position),
            (None, None) => &[],
        }
    }

    #[inline(always)]
    pub fn has_label(&self, vertex: u32, label: Name) -> bool {
        (self.labels(vertex).iter()).fold(false, |has, it| has | (*it == label.0))
    }

    #[inline]
    pub fn members(&self, label: Name) -> Patched<'_> {
        Patched::new(
            self.base.members.of(label.0),
            self.delta.members.get(label.0),
        )
    }

    /// [`Name::NODE`] stands for all types.
    #[inline]
    pub fn counts(&self, kind: Name) -> EdgeCounts {
        (self.delta.counts.get(kind.0).copied()).unwrap_or_else(|| self.base.extent(kind).counts)
    }

    fn new_edge(&self, edge: u32) -> Option<&NewEdge> {
        self.delta.new_edges.get(edge - self.base.edges())
    }

    /// The end that an edge leads to when it is followed with this heading.
    #[inline(always)]
    pub fn other_end(&self, edge: u32, heading: Heading) -> u32 {
        let side = usize::from(heading == Heading::Out);
        match self.base.ends[side].get(edge as usize) {
            Some(vertex) => *vertex,
            None => self.new_edge(edge).map_or(NOWHERE, |it| it.ends[side]),
        }
    }

    #[inline]
    pub fn kind(&self, edge: u32) -> Name {
        match self.base.type_of_chunk.get((edge / CHUNK_ROWS) as usize) {
            Some(kind) => Name(*kind),
            None => self.new_edge(edge).map_or(Name::UNUSED, |it| it.kind),
        }
    }

    #[inline]
    pub fn edge_cell(&self, edge: u32, key: Name) -> Cell<'_> {
        match self.delta.edges.get(edge) {
            Some(row) => row.get(key),
            None => self.base.edge_table.column(key).get(edge),
        }
    }

    /// The value under one of the reserved keys of edges.
    pub fn edge_field(&self, edge: u32, key: Name) -> Option<u64> {
        match self.edge_cell(edge, key) {
            Cell::Integer(it) => Some(it as u64),
            _ => None,
        }
    }

    /// The edge's type, with its ordinal if it has one.
    pub fn relation(&self, edge: u32) -> Name {
        (self.edge_field(edge, Name::RELATION))
            .map_or_else(|| self.kind(edge), |it| Name(it as u32))
    }

    /// The edges of all types at a vertex.
    #[inline(always)]
    pub fn edges(&self, vertex: u32, heading: Heading) -> Patched<'_> {
        let side = heading as usize;
        Patched::new(
            self.base.adjacency[side].of(vertex),
            self.delta.adjacency[side].get(vertex),
        )
    }

    fn of_type<'a>(&self, mut edges: Patched<'a>, kind: Name) -> Patched<'a> {
        edges.stored = within(edges.stored, self.base.edges_of(kind));
        if !edges.added.is_empty() || !edges.removed.is_empty() {
            edges.narrow(edges.stored);
            edges.added = equal_range(edges.added, |it| self.kind(it).cmp(&kind));
        }
        edges
    }

    /// As [`Lists::window`](super::base::Lists::window), for the edges of a vertex at which none has changed.
    #[inline(always)]
    pub fn window(
        &self,
        (vertex, heading): (u32, Heading),
        edges: &Range<u32>,
    ) -> Option<(&[u32; WINDOW], usize)> {
        match self.delta.adjacency[heading as usize].get(vertex) {
            Some(_) => None,
            None => self.base.adjacency[heading as usize].window(vertex, edges),
        }
    }

    #[inline(always)]
    pub(crate) fn typed_edges(&self, from: (u32, Heading), kind: Name) -> Patched<'_> {
        match self.window(from, &self.base.edges_of(kind)) {
            Some((window, len)) => Patched::new(&window[..len], None),
            None => self.of_type(self.edges(from.0, from.1), kind),
        }
    }

    /// The types that may occur among the edges of a vertex, each once.
    pub(crate) fn types_among(&self, edges: Patched<'_>) -> Vec<Name> {
        let mut types = Vec::new();
        for mut rest in [edges.stored, edges.added] {
            while let Some(kind) = rest.first().map(|it| self.kind(*it)) {
                types.push(kind);
                rest = &rest[rest.partition_point(|it| self.kind(*it) == kind)..];
            }
        }
        types.sort_unstable();
        types.dedup();
        types
    }

    /// The edges of a type from one vertex to another.
    #[inline]
    pub fn between(&self, [source, target]: [u32; 2], kind: Name) -> Patched<'_> {
        let mut edges = self.typed_edges((source, Heading::Out), kind);
        let compare = |edge| self.order(self.other_end(edge, Heading::Out), target);
        // The stored edges of one source and type have consecutive numbers.
        let targets = &self.base.ends[1][edges.stored.first().map_or(0, |it| *it as usize)..]
            [..edges.stored.len()];
        let first = targets.partition_point(|it| self.order(*it, target).is_lt());
        let len = match targets.get(first) == Some(&target) {
            true => targets[first..].partition_point(|it| *it == target),
            false => 0,
        };
        edges.narrow(&edges.stored[first..first + len]);
        if !edges.added.is_empty() {
            edges.added = equal_range(edges.added, compare);
        }
        edges
    }

    /// Compares two edges of one vertex by their other end, then by their relation.
    #[inline]
    pub(crate) fn order_edges(&self, [a, b]: [u32; 2], heading: Heading) -> Ordering {
        let text = |edge| self.base.names.read().text(self.relation(edge));
        (self.order(self.other_end(a, heading), self.other_end(b, heading)))
            .then_with(|| text(a).cmp(&text(b)))
    }

    pub fn find_edge(&self, key: &EdgeKey) -> Option<u32> {
        let ends = [self.vertex(key.from)?, self.vertex(key.to)?];
        self.find_between(ends, self.name(key.relation.type_name()), &key.relation)
    }

    /// As [`Self::find_edge`], for a caller that has the ends and the type.
    pub(crate) fn find_between(
        &self,
        ends: [u32; 2],
        kind: Name,
        relation: &Relation,
    ) -> Option<u32> {
        let (edges, is_plain) = (self.between(ends, kind), relation.ordinal().is_empty());
        let compare = |edge: &u32| match self.relation(*edge) {
            name if is_plain && name == kind => Ordering::Equal,
            name => (*self.base.names.read().text(name)).cmp(relation.as_str()),
        };
        // Two nodes may have very many parallel edges.
        let find = |list: &[u32]| Some(list[list.binary_search_by(compare).ok()?]);
        (find(edges.stored).filter(|it| edges.removed.binary_search(it).is_err()))
            .or_else(|| find(edges.added))
    }
}
