//! A version as one snapshot reads it: in its scope, and at its time.

mod boundary;
mod bulk;
mod copy;
mod crossings;
mod edge_hashes;
mod embeddings;
mod expansion;
mod incoming;
mod joined;
mod labels;
mod ranking;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

pub use self::copy::{ColumnCopy, CopyBuilder, CopyLayout, CopyMark, CopySource};
pub use self::joined::JoinedColumns;
pub use self::ranking::CellOrder;
use super::names::{Name, Namespace};
use super::row::Row;
use super::scopes::ScopeEdges;
use super::sparse::Sparse;
use super::table::{CHUNK_ROWS, Column, Table};
use super::version::{Patched, Version};
use crate::checkpoint::scaled;
use crate::edges::decayed;
use crate::kernel::window::WINDOW;
use crate::partition::PartitionView;
use crate::planted::Limit;
use crate::transaction::Heading;
use crate::types::{Decay, EdgeKey, HashSlot, MemoryHash, Relation, Unit};
use crate::value::Cell;

/// With more keys than this, looking for a row in each column costs more than reading its record.
const PROBED_KEYS_MAX: usize = 128;
/// Correcting a count for one change costs as much as scanning so many nodes, and finding it as much as so many changes.
const SCANNED_PER_CHANGE: Limit = scaled(32, 0);
const CHANGES_PER_BASE_COUNT: Limit = scaled(128, 0);
/// Passing over so many new nodes of other scopes or labels costs as much as one correction.
const SKIPPED_PER_CHANGE: usize = 64;
const BASE_COUNTS_KEPT: usize = 256;

/// The nodes and edges of a snapshot, by numbers that are valid for this view alone. Cheap to clone.
///
/// An empty list of types stands for all types. A list has no type twice.
#[derive(Clone)]
pub struct ColumnView {
    version: Arc<Version>,
    /// The label of the nodes that the view shows: its scope, or [`Name::NODE`].
    shown: Name,
    /// Whether it shows both ends of every edge.
    shows_all_ends: bool,
    scope_edges: OnceLock<ScopeEdges>,
    decay: Decay,
    now_millis: u64,
}

/// What readers have derived from a base. All versions of that base share it.
#[derive(Default)]
pub struct Summaries {
    /// The nodes that have all of some labels.
    counts: Mutex<Vec<(Vec<Name>, usize)>>,
    boundary: boundary::Boundary,
    crossings: Mutex<Vec<Arc<crossings::Crossings>>>,
    edge_hashes: OnceLock<edge_hashes::EdgeHashes>,
    labels: Mutex<Vec<labels::LabelBitmap>>,
    rankings: Mutex<Vec<ranking::Ranking>>,
    pub(super) embeddings: Mutex<Option<Arc<embeddings::EmbeddingColumn>>>,
    pub(super) scopes: Mutex<BTreeMap<Name, ScopeEdges>>,
}

/// The types as counters know them.
#[inline]
fn counted(types: &[Name]) -> &[Name] {
    if types.is_empty() {
        &[Name::NODE]
    } else {
        types
    }
}

fn gather<'a>(
    column: Column<'a>,
    changed: &'a Sparse<Arc<Row>>,
    rows: &[u32],
    key: Name,
) -> Vec<Cell<'a>> {
    let correct = |cells: &mut [Cell<'a>], rows: &[u32]| {
        for (cell, row) in cells.iter_mut().zip(rows) {
            if let Some(changed) = changed.get(*row) {
                *cell = changed.get(key);
            }
        }
    };
    let is_near = |[a, b]: &[u32; 2]| a.abs_diff(*b) < CHUNK_ROWS;
    if !rows.array_windows().take(4).all(is_near) {
        let mut cells = column.read_scattered(rows);
        correct(&mut cells, rows);
        return cells;
    }
    let (mut cells, mut start) = (vec![Cell::Null; rows.len()], 0);
    for run in rows.chunk_by(|a, b| a / CHUNK_ROWS == b / CHUNK_ROWS) {
        let cells = &mut cells[start..];
        start += run.len();
        column.read_chunk(run, cells);
        if changed.has_any_near(run[0]) {
            correct(cells, run);
        }
    }
    cells
}

fn properties<'a>(
    table: &'a Table,
    changed: &'a Sparse<Arc<Row>>,
    row: u32,
) -> Option<Vec<(Name, Cell<'a>)>> {
    let mut cells: Vec<_> = match changed.get(row) {
        Some(row) if row.entries.len() <= PROBED_KEYS_MAX => row
            .entries
            .iter()
            .map(|it| (it.key, row.get(it.key)))
            .collect(),
        None if table.keys.len() <= PROBED_KEYS_MAX => table
            .keys
            .iter()
            .map(|key| (*key, table.column(*key).get(row)))
            .collect(),
        _ => return None,
    };
    cells.retain(|(key, cell)| !key.is_reserved() && !matches!(cell, Cell::Null));
    Some(cells)
}

impl ColumnView {
    pub(super) fn new(version: Arc<Version>, view: &PartitionView, scope: Option<&str>) -> Self {
        Self::at(version, scope, (view.state.config.decay, view.now_millis))
    }

    fn at(version: Arc<Version>, scope: Option<&str>, (decay, now_millis): (Decay, u64)) -> Self {
        let shown = scope.map_or(Name::NODE, |it| {
            version.base.names.read().find(Namespace::Scope, it)
        });
        let shows_all_nodes = version.members(shown).len() == version.members(Name::NODE).len();
        Self {
            shows_all_ends: shows_all_nodes && version.counts(Name::NODE).dangling == 0,
            version,
            shown,
            scope_edges: OnceLock::new(),
            decay,
            now_millis,
        }
    }

    /// The same version without a scope.
    pub(in crate::partition) fn unscoped(&self, view: &PartitionView) -> Self {
        Self::new(Arc::clone(&self.version), view, None)
    }

    /// How many nodes the base has. They are its first vertices.
    #[inline]
    pub fn stored_nodes(&self) -> u32 {
        self.version.base.nodes.len()
    }

    /// The other vertices of the base.
    fn stored_ends(&self) -> Range<u32> {
        self.stored_nodes()..self.version.base.vertices()
    }

    /// The vertices that the base lacks.
    pub fn new_vertices(&self) -> Range<u32> {
        self.version.base.vertices()..self.vertex_end()
    }

    /// The nodes of the base that are gone.
    pub fn removed_nodes(&self) -> &[u32] {
        self.version.members(Name::NODE).removed
    }

    /// One more than the highest number of a vertex.
    pub fn vertex_end(&self) -> u32 {
        self.version.base.vertices() + self.version.delta.new_vertex_count
    }

    /// One more than the highest number of an edge.
    pub fn edge_end(&self) -> u32 {
        self.version.base.edges() + self.version.delta.new_edge_count
    }

    /// The number of a label, a type or a key, whether or not the graph uses it.
    pub fn name(&self, text: &str) -> Name {
        self.version.name(text)
    }

    pub fn text(&self, name: Name) -> Arc<str> {
        self.version.base.names.read().text(name)
    }

    /// The vertex of a node, or of any other end of an edge.
    #[inline]
    pub fn vertex(&self, hash: MemoryHash) -> Option<u32> {
        self.version.vertex(hash)
    }

    /// The vertex of a node that the view shows.
    pub fn node(&self, hash: MemoryHash) -> Option<u32> {
        self.vertex(hash).filter(|it| self.shows(*it))
    }

    #[inline]
    pub fn shows(&self, vertex: u32) -> bool {
        self.version.has_label(vertex, self.shown)
    }

    #[inline]
    pub fn hash(&self, vertex: u32) -> MemoryHash {
        self.version.hash(vertex)
    }

    #[inline(always)]
    pub fn has_label(&self, vertex: u32, label: Name) -> bool {
        self.version.has_label(vertex, label)
    }

    /// Whether every node of the partition has the label.
    #[inline]
    pub fn is_universal(&self, label: Name) -> bool {
        self.version.members(label).len() == self.version.members(Name::NODE).len()
    }

    /// Sorts vertices by their hashes.
    pub fn sort(&self, vertices: &mut [u32]) {
        vertices.sort_by(|a, b| self.version.order(*a, *b));
    }

    /// The shortest list that has all shown nodes with these labels, and the labels that its members may lack.
    fn narrowest(&self, labels: &[Name]) -> (Patched<'_>, Vec<Name>) {
        let mut labels = Vec::from_iter(labels.iter().copied().chain([self.shown]));
        labels.retain(|it| !self.is_universal(*it));
        labels.sort_by_key(|it| std::cmp::Reverse(self.version.members(*it).len()));
        (
            self.version.members(labels.pop().unwrap_or(Name::NODE)),
            labels,
        )
    }

    pub fn count_nodes(&self, labels: &[Name]) -> usize {
        match self.narrowest(labels) {
            (members, others) if others.is_empty() => members.len(),
            (members, _) => (self.count_from_base(labels, members.len()))
                .unwrap_or_else(|| self.nodes(labels, None, usize::MAX).len()),
        }
    }

    /// At least the new vertices that have all of these labels. So a scope does not pay for what other scopes create.
    fn new_candidates(&self, labels: &[Name]) -> impl Iterator<Item = u32> + use<'_> {
        let added = labels.iter().map(|it| self.version.members(*it).added);
        let (fewest, first_new) = (added.min_by_key(|it| it.len()), self.new_vertices().start);
        fewest
            .into_iter()
            .flatten()
            .copied()
            .filter(move |it| *it >= first_new)
    }

    /// The count in the base, corrected by the changes. `None` if scanning so many nodes costs less. The planner counts
    /// for every statement, and in a scope each label is such an intersection.
    fn count_from_base(&self, labels: &[Name], scanned: usize) -> Option<usize> {
        let labels = [labels, &[self.shown]].concat();
        let lists = Vec::from_iter(labels.iter().map(|it| self.version.members(*it)));
        let changes: usize = lists
            .iter()
            .map(|it| it.added.len() + it.removed.len())
            .sum();
        let is_slower = |changes: usize| {
            (CHANGES_PER_BASE_COUNT.get() + changes) * SCANNED_PER_CHANGE.get() > scanned
        };
        if is_slower(changes / SKIPPED_PER_CHANGE) {
            return None;
        }
        let (first_new, mut changed) = (
            self.new_vertices().start,
            Vec::from_iter(self.new_candidates(&labels)),
        );
        for list in lists.iter().flat_map(|it| [it.added, it.removed]) {
            changed.extend(list.iter().filter(|it| **it < first_new));
        }
        if is_slower(changed.len()) {
            return None;
        }
        let in_base = |node: &&u32| lists.iter().all(|it| it.stored.binary_search(node).is_ok());
        let kept = &self.version.summaries.counts;
        let known = kept.lock().iter().find(|it| it.0 == labels).map(|it| it.1);
        let shortest = lists.iter().map(|it| it.stored).min_by_key(|it| it.len())?;
        let stored = known.unwrap_or_else(|| {
            let count = shortest.iter().filter(in_base).count();
            let mut kept = kept.lock();
            kept.truncate(BASE_COUNTS_KEPT - 1);
            kept.insert(0, (labels.clone(), count));
            count
        });
        changed.sort_unstable();
        changed.dedup();
        let members = changed
            .iter()
            .filter(|node| labels.iter().all(|it| self.has_label(**node, *it)));
        Some(stored + members.count() - changed.iter().filter(in_base).count())
    }

    /// The first `limit` nodes behind `after` that have all of the labels, in the order of their hashes.
    pub fn nodes(&self, labels: &[Name], after: Option<MemoryHash>, limit: usize) -> Vec<u32> {
        let (mut members, others) = self.narrowest(labels);
        let behind = |list: &[u32]| {
            after.map_or(0, |after| {
                list.partition_point(|it| self.hash(*it) <= after)
            })
        };
        members.narrow(&members.stored[behind(members.stored)..]);
        let fits = |node: &u32| others.iter().all(|it| self.has_label(*node, *it));
        let mut found = Vec::with_capacity(limit.min(members.len()));
        let mut rest = members.stored;
        while found.len() < limit && !rest.is_empty() {
            let (mut part, start) = (members, found.len());
            part.added = &[];
            part.narrow(&rest[..rest.len().min(limit)]);
            rest = &rest[part.stored.len()..];
            part.append_to(&mut found);
            if !others.is_empty() {
                found.extract_if(start.., |it| !fits(it)).for_each(drop);
            }
        }
        found.truncate(limit);
        let (stored, last) = (
            found.len(),
            found.last().copied().filter(|_| found.len() == limit),
        );
        let added = members.added[behind(members.added)..].iter().copied();
        let added =
            added.take_while(|it| last.is_none_or(|last| self.version.order(*it, last).is_lt()));
        found.extend(added.filter(fits).take(limit));
        if found.len() > stored {
            self.sort(&mut found);
            found.truncate(limit);
        }
        found
    }

    #[inline]
    pub fn node_cell(&self, node: u32, key: Name) -> Cell<'_> {
        match self.version.delta.nodes.get(node) {
            Some(row) => row.get(key),
            None => self.version.base.node_table.column(key).get(node),
        }
    }

    pub fn node_cells(&self, nodes: &[u32], key: Name) -> Vec<Cell<'_>> {
        gather(
            self.version.base.node_table.column(key),
            &self.version.delta.nodes,
            nodes,
            key,
        )
    }

    #[inline]
    pub fn edge_cell(&self, edge: u32, key: Name) -> Cell<'_> {
        self.version.edge_cell(edge, key)
    }

    pub fn edge_cells(&self, edges: &[u32], key: Name) -> Vec<Cell<'_>> {
        gather(
            self.version.base.edge_table.column(key),
            &self.version.delta.edges,
            edges,
            key,
        )
    }

    /// Nodes with the same number have the same labels, also across partitions.
    #[inline]
    pub fn label_set(&self, node: u32) -> usize {
        self.version.labels(node).as_ptr().addr()
    }

    /// In alphabetical order.
    pub fn labels(&self, node: u32) -> Vec<Name> {
        let (labels, names) = (
            self.version.labels(node).iter(),
            self.version.base.names.read(),
        );
        labels
            .map(|it| Name(*it))
            .filter(|it| names.is_of_graph(*it))
            .collect()
    }

    /// In no order. `None` if the record is the cheaper way.
    pub fn node_properties(&self, node: u32) -> Option<Vec<(Name, Cell<'_>)>> {
        properties(
            &self.version.base.node_table,
            &self.version.delta.nodes,
            node,
        )
    }

    /// As [`Self::node_properties`].
    pub fn edge_properties(&self, edge: u32) -> Option<Vec<(Name, Cell<'_>)>> {
        properties(
            &self.version.base.edge_table,
            &self.version.delta.edges,
            edge,
        )
    }

    /// After decay.
    pub fn weight(&self, edge: u32) -> Unit {
        let weight = self
            .version
            .edge_field(edge, Name::WEIGHT)
            .and_then(Unit::from_bits);
        let stamp = self
            .version
            .edge_field(edge, Name::STAMP)
            .unwrap_or(self.now_millis);
        decayed(
            weight.unwrap_or(Unit::ONE),
            &self.decay,
            self.now_millis,
            stamp,
        )
    }

    /// The end that an edge leads to when it is followed with this heading.
    #[inline(always)]
    pub fn other_end(&self, edge: u32, heading: Heading) -> u32 {
        self.version.other_end(edge, heading)
    }

    /// Appends the [`Self::other_end`] of each edge.
    fn other_ends(&self, edges: &[u32], heading: Heading, ends: &mut Vec<u32>) {
        let stored = &self.version.base.ends[usize::from(heading == Heading::Out)][..];
        let start = ends.len();
        // Without a branch, the misses of the cache overlap.
        let last = stored.len().saturating_sub(1);
        ends.extend(
            edges
                .iter()
                .map(|it| *stored.get(last.min(*it as usize)).unwrap_or(&0)),
        );
        if edges.iter().fold(0, |most, it| most.max(*it)) as usize >= stored.len() {
            for (end, edge) in ends[start..].iter_mut().zip(edges) {
                *end = self.other_end(*edge, heading);
            }
        }
    }

    #[inline]
    pub fn kind(&self, edge: u32) -> Name {
        self.version.kind(edge)
    }

    /// The edge's type, with its ordinal if it has one.
    pub fn relation(&self, edge: u32) -> Name {
        self.version.relation(edge)
    }

    /// The slot of the edge's target, if another partition has it.
    pub fn remote_slot(&self, edge: u32) -> Option<HashSlot> {
        self.version
            .edge_field(edge, Name::SLOT)
            .map(|it| HashSlot(it as u16))
    }

    pub fn edge_key(&self, edge: u32) -> Option<EdgeKey> {
        let [from, to] = [Heading::In, Heading::Out].map(|it| self.hash(self.other_end(edge, it)));
        Some(EdgeKey {
            from,
            to,
            relation: Relation::new(&self.text(self.relation(edge)))?,
        })
    }

    pub fn find_edge(&self, key: &EdgeKey) -> Option<u32> {
        self.version.find_edge(key)
    }

    /// Appends the edges at a vertex, whatever has become of their other end. They come in the order of that end, then
    /// of their relation.
    pub fn all_edges(
        &self,
        (vertex, heading): (u32, Heading),
        types: &[Name],
        found: &mut Vec<u32>,
    ) {
        let (version, start) = (&*self.version, found.len());
        let mut is_sorted = types.len() == 1;
        if types.is_empty() {
            version.edges(vertex, heading).append_to(found);
        }
        for kind in types {
            let edges = version.typed_edges((vertex, heading), *kind);
            edges.append_to(found);
            is_sorted &= edges.added.is_empty();
        }
        if !is_sorted {
            self.sort_edges(&mut found[start..], heading);
        }
    }

    fn sort_edges(&self, edges: &mut [u32], heading: Heading) {
        edges.sort_by(|a, b| self.version.order_edges([*a, *b], heading));
    }

    /// As [`Self::all_edges`], but only the edges whose other end the view shows.
    pub fn edges(&self, from: (u32, Heading), types: &[Name], found: &mut Vec<u32>) {
        let start = found.len();
        self.all_edges(from, types, found);
        if !self.shows_ends_at(from.0, types) {
            found
                .extract_if(start.., |it| !self.shows(self.other_end(*it, from.1)))
                .for_each(drop);
        }
    }

    /// Whether the view shows the other end of every edge of these types at its nodes.
    #[inline]
    fn shows_ends(&self, types: &[Name]) -> bool {
        self.shows_all_ends
            || counted(types).iter().all(|it| match self.shown {
                Name::NODE => self.version.counts(*it).dangling == 0,
                _ => self.scope_edges().of(*it).crossing == 0,
            })
    }

    /// As [`Self::shows_ends`], at any vertex.
    #[inline]
    fn shows_ends_at(&self, vertex: u32, types: &[Name]) -> bool {
        self.shows_all_ends
            || (self.shown == Name::NODE || self.shows(vertex) || vertex >= self.vertex_end())
                && self.shows_ends(types)
    }

    #[inline]
    fn scope_edges(&self) -> &ScopeEdges {
        (self.scope_edges).get_or_init(|| self.version.scope_edges(self.shown))
    }

    /// How many edges [`Self::edges`] finds, if that is known without visiting them.
    pub fn degree(&self, from: (u32, Heading), types: &[Name]) -> Option<usize> {
        self.shows_ends_at(from.0, types)
            .then(|| self.listed_edges(from, types))
    }

    /// How many edges [`Self::all_edges`] finds.
    #[inline]
    fn listed_edges(&self, from: (u32, Heading), types: &[Name]) -> usize {
        let mut degree = if types.is_empty() {
            self.version.edges(from.0, from.1).len()
        } else {
            0
        };
        for kind in types {
            degree += self.version.typed_edges(from, *kind).len();
        }
        degree
    }

    /// As [`Self::degree`], for each vertex.
    pub fn degrees(&self, vertices: &[u32], heading: Heading, types: &[Name]) -> Option<Vec<u32>> {
        let (range, mut degrees) = (self.plain_range(types), vec![0; vertices.len()]);
        for (at, (degree, vertex)) in degrees.iter_mut().zip(vertices).enumerate() {
            self.version.base.adjacency[heading as usize].prefetch(&vertices[at..]);
            *degree = if let Some(range) = &range
                && let Some((_, len)) = self.version.window((*vertex, heading), range)
            {
                len as u32
            } else {
                self.degree((*vertex, heading), types)? as u32
            };
        }
        Some(degrees)
    }

    /// The stored edges of a single type, if the view shows all their ends.
    fn plain_range(&self, types: &[Name]) -> Option<Range<u32>> {
        match types {
            [only] if self.shows_ends(types) => Some(self.version.base.edges_of(*only)),
            _ => None,
        }
    }

    /// As [`Self::edges`] for `vertices[next..]`, until it has found `enough`. For each edge, `origins` gets the position
    /// of its vertex. Returns the position of the first vertex that is left.
    pub fn expand(
        &self,
        (vertices, mut next): (&[u32], usize),
        (heading, types): (Heading, &[Name]),
        enough: usize,
        [origins, found]: [&mut Vec<u32>; 2],
    ) -> usize {
        let range = self.plain_range(types);
        while next < vertices.len() && found.len() < enough {
            let from = (vertices[next], heading);
            self.version.base.adjacency[heading as usize].prefetch(&vertices[next..]);
            if let Some(range) = &range
                && let Some((window, len)) = self.version.window(from, range)
            {
                let end = found.len() + len;
                found.extend_from_slice(window);
                found.truncate(end);
                origins.extend_from_slice(&[next as u32; WINDOW]);
                origins.truncate(end);
            } else {
                self.edges(from, types, found);
                origins.resize(found.len(), next as u32);
            }
            next += 1;
        }
        next
    }

    /// At least the types of the edges at a vertex.
    pub fn types_at(&self, (vertex, heading): (u32, Heading)) -> Vec<Name> {
        self.version
            .types_among(self.version.edges(vertex, heading))
    }

    /// Appends the edges from one vertex to another, in the order of their relation.
    pub fn edges_between(&self, ends: [u32; 2], types: &[Name], found: &mut Vec<u32>) {
        let start = found.len();
        let any = if types.is_empty() {
            self.types_at((ends[0], Heading::Out))
        } else {
            Vec::new()
        };
        for kind in types.iter().chain(&any) {
            self.version.between(ends, *kind).append_to(found);
        }
        if found.len() > start + 1 {
            self.sort_edges(&mut found[start..], Heading::Out);
        }
    }

    /// The edges between nodes that the view shows.
    pub fn count_edges(&self, types: &[Name]) -> u64 {
        let counts = counted(types)
            .iter()
            .map(|it| match self.is_universal(self.shown) {
                true => u64::from(self.version.counts(*it).all - self.version.counts(*it).dangling),
                false => self.scope_edges().of(*it).inner as u64,
            });
        counts.sum()
    }
}
