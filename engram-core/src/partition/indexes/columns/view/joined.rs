//! The columns of all partitions of a space as one graph (ADR 0058).
//!
//! A handle holds the number of a part in its high bits, and a position in that part's columns below them. An edge is in
//! the part of its source, so the edges into a node may be in any.
//!
//! What must hold: every sequence is that of the same graph in one partition.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock};

use rustc_hash::FxHashSet;

use super::crossings::{Crossings, Dangling};
use super::{ColumnView, Name, counted};
use crate::partition::indexes::columns::samples::EdgeSample;
use crate::transaction::Heading;
use crate::types::MemoryHash;
use crate::value::Cell;

/// The executor keeps the top bit for what a transaction creates.
const HANDLE_BITS: u32 = 31;

/// Names differ between parts, so a list of names holds those of the first part, then those of the second, and so on.
/// A handle with the top bit set has no labels, properties or edges.
pub struct JoinedColumns {
    pub(super) parts: Vec<ColumnView>,
    pub(super) first_slots: Vec<u16>,
    /// For each part, a position below which it shows every vertex.
    shown_below: Vec<u32>,
    position_bits: u32,
    pub(super) crossings: OnceLock<Arc<Crossings>>,
    pub(super) dangling: OnceLock<Option<Dangling>>,
    /// The nodes whose incoming edges differ from those in the bases.
    pub(super) changed_targets: OnceLock<FxHashSet<u32>>,
    /// The edges that this view has met. It derives a table only once they outweigh the cost.
    pub(super) edges_met: AtomicUsize,
}

impl JoinedColumns {
    /// `first_slots` ascend. `None` if a part has more vertices or edges than a handle can name.
    pub fn new(parts: Vec<ColumnView>, first_slots: Vec<u16>) -> Option<Self> {
        let position_bits = HANDLE_BITS - parts.len().next_power_of_two().ilog2();
        let largest = parts
            .iter()
            .map(|it| it.vertex_end().max(it.edge_end()))
            .max()?;
        let shown_below =
            |it: &ColumnView| match it.is_universal(it.shown) && it.removed_nodes().is_empty() {
                true => it.stored_nodes(),
                false => 0,
            };
        (largest < (1 << position_bits) - 1).then(|| Self {
            shown_below: parts.iter().map(shown_below).collect(),
            parts,
            first_slots,
            position_bits,
            crossings: OnceLock::new(),
            dangling: OnceLock::new(),
            changed_targets: OnceLock::new(),
            edges_met: AtomicUsize::new(0),
        })
    }

    #[inline]
    pub fn parts(&self) -> &[ColumnView] {
        &self.parts
    }

    #[inline(always)]
    pub fn handle(&self, part: usize, position: u32) -> u32 {
        ((part as u32) << self.position_bits) | position
    }

    /// The part of a node or an edge, its columns, and the position in them.
    #[inline(always)]
    pub fn locate(&self, handle: u32) -> (usize, &ColumnView, u32) {
        let part = ((handle >> self.position_bits) as usize).min(self.parts.len() - 1);
        (part, &self.parts[part], handle - self.handle(part, 0))
    }

    #[inline]
    pub(super) fn names_of<'n>(&self, part: usize, names: &'n [Name]) -> &'n [Name] {
        let count = match names.len() == self.parts.len() {
            true => 1,
            false => names.len() / self.parts.len(),
        };
        &names[part * count..][..count]
    }

    #[inline]
    pub(super) fn shows(&self, part: usize, vertex: u32) -> bool {
        vertex < self.shown_below[part] || self.parts[part].shows(vertex)
    }

    #[inline]
    pub fn hash(&self, node: u32) -> MemoryHash {
        let (_, view, vertex) = self.locate(node);
        view.hash(vertex)
    }

    #[inline]
    pub fn has_label(&self, node: u32, label: &[Name]) -> bool {
        let (part, view, vertex) = self.locate(node);
        view.has_label(vertex, label[part])
    }

    /// Whether every node has the label.
    pub fn is_universal(&self, label: &[Name]) -> bool {
        (self.parts.iter().zip(label)).all(|(view, label)| view.is_universal(*label))
    }

    /// Sorts nodes, each with an item, by their hashes, and puts the first bits of its hash before each. The sort is
    /// stable, and merges sorted runs.
    pub(super) fn sorted<T>(&self, nodes: impl Iterator<Item = (u32, T)>) -> Vec<(u64, u32, T)> {
        let prefix = |node| (u128::from_be_bytes(self.hash(node).0) >> u64::BITS) as u64;
        let mut keyed = Vec::from_iter(nodes.map(|(node, item)| (prefix(node), node, item)));
        keyed.sort_by(|a, b| {
            a.0.cmp(&b.0)
                .then_with(|| self.hash(a.1).cmp(&self.hash(b.1)))
        });
        keyed
    }

    /// The next nodes behind `after` that have all of the labels, in the order of their hashes, and where to go on if
    /// there may be more. Each part gives at most `limit`.
    pub fn nodes(
        &self,
        labels: &[Name],
        after: Option<MemoryHash>,
        limit: usize,
    ) -> (Vec<u32>, Option<MemoryHash>) {
        let (mut all, mut end) = (Vec::new(), None);
        for (part, view) in self.parts.iter().enumerate() {
            let nodes = view.nodes(self.names_of(part, labels), after, limit);
            let last = nodes.get(limit - 1).map(|it| view.hash(*it));
            if self.parts.len() == 1 {
                return (nodes, last);
            }
            end = last.into_iter().chain(end).min();
            all.extend(nodes.into_iter().map(|it| (self.handle(part, it), ())));
        }
        let mut nodes = Vec::from_iter(self.sorted(all.into_iter()).iter().map(|it| it.1));
        nodes.truncate(nodes.partition_point(|it| end.is_none_or(|end| self.hash(*it) <= end)));
        (nodes, end)
    }

    pub fn node_cells(&self, nodes: &[u32], key: &[Name]) -> Vec<Cell<'_>> {
        self.by_part(nodes, Cell::Null, |part, rows| {
            self.parts[part].node_cells(rows, key[part])
        })
    }

    pub fn edge_cells(&self, edges: &[u32], key: &[Name]) -> Vec<Cell<'_>> {
        self.by_part(edges, Cell::Null, |part, rows| {
            self.parts[part].edge_cells(rows, key[part])
        })
    }

    /// As [`Self::has_label`], for each node.
    pub fn have_label(&self, nodes: &[u32], label: &[Name]) -> Vec<bool> {
        self.by_part(nodes, false, |part, rows| {
            self.parts[part].have_label(rows, label[part])
        })
    }

    /// Reads the rows of each part together, so that a scan still decodes each chunk once.
    fn by_part<T: Copy>(
        &self,
        handles: &[u32],
        null: T,
        read: impl Fn(usize, &[u32]) -> Vec<T>,
    ) -> Vec<T> {
        if self.parts.len() == 1 {
            return read(0, handles);
        }
        let share = 2 * handles.len() / self.parts.len();
        let mut rows = Vec::from_iter(self.parts.iter().map(|_| Vec::with_capacity(share)));
        for (part, _, row) in handles.iter().map(|it| self.locate(*it)) {
            rows[part].push(row);
        }
        let mut cells = Vec::from_iter(
            rows.iter()
                .enumerate()
                .map(|(part, rows)| read(part, rows).into_iter()),
        );
        (handles
            .iter()
            .map(|it| cells[self.locate(*it).0].next().unwrap_or(null)))
        .collect()
    }

    /// The parts that may have edges of a node with this heading, each with its vertex for the node.
    #[inline]
    fn holders(&self, (node, heading): (u32, Heading)) -> impl Iterator<Item = (usize, u32)> {
        let (home, view, vertex) = self.locate(node);
        let parts = match heading == Heading::In && node >> HANDLE_BITS == 0 {
            true => 0..self.parts.len(),
            false => home..home + 1,
        };
        parts.filter_map(move |part| match part == home {
            true => Some((part, vertex)),
            false => Some((part, self.parts[part].vertex(view.hash(vertex))?)),
        })
    }

    /// The node that an edge leads to when it is followed with this heading, if the view shows it.
    #[inline]
    pub fn other_end(&self, edge: u32, heading: Heading) -> Option<u32> {
        let (part, view, edge) = self.locate(edge);
        let vertex = view.other_end(edge, heading);
        match heading {
            _ if self.shows(part, vertex) => Some(self.handle(part, vertex)),
            Heading::Out if self.parts.len() > 1 => self.foreign_target(part, edge, vertex),
            _ => None,
        }
    }

    /// Appends the edges at a node as [`ColumnView::edges`] does, and their other ends. Both lists have the same length.
    pub fn edges(&self, from: (u32, Heading), types: &[Name], [edges, ends]: [&mut Vec<u32>; 2]) {
        let (start, heading) = (edges.len(), from.1);
        if let [view] = &self.parts[..] {
            view.edges(from, types, edges);
            return view.other_ends(&edges[start..], heading, ends);
        }
        let mut runs = 0;
        for (part, vertex) in self.holders(from) {
            let first = edges.len();
            self.parts[part].all_edges((vertex, heading), self.names_of(part, types), edges);
            for at in first..edges.len() {
                let edge = self.handle(part, edges[at]);
                if let Some(end) = self.other_end(edge, heading) {
                    edges[ends.len()] = edge;
                    ends.push(end);
                }
            }
            edges.truncate(ends.len());
            runs += usize::from(edges.len() > first);
        }
        if runs > 1 {
            let pairs = (start..edges.len()).map(|at| (ends[at], edges[at]));
            for (at, (_, end, edge)) in (start..).zip(self.sorted(pairs)) {
                (ends[at], edges[at]) = (end, edge);
            }
        }
    }

    /// Appends the edges from one node to another, in the order of their relation.
    pub fn edges_between(&self, [source, target]: [u32; 2], types: &[Name], found: &mut Vec<u32>) {
        let ((part, view, source), start) = (self.locate(source), found.len());
        let target = match self.locate(target) {
            (home, _, vertex) if home == part => Some(vertex),
            (_, home, vertex) => view.vertex(home.hash(vertex)),
        };
        if let Some(target) = target {
            view.edges_between([source, target], self.names_of(part, types), found);
            found[start..]
                .iter_mut()
                .for_each(|it| *it = self.handle(part, *it));
        }
    }

    /// At least as many edges as [`Self::edges`] finds.
    pub fn degree_bound(&self, from: (u32, Heading), types: &[Name]) -> u32 {
        let of = |(part, vertex): (usize, u32)| {
            self.parts[part].listed_edges((vertex, from.1), self.names_of(part, types))
        };
        self.holders(from).map(of).sum::<usize>() as u32
    }

    /// Whether it is certain that both ends of every edge of these types exist.
    pub fn has_all_ends(&self, types: &[Name]) -> bool {
        if let [view] = &self.parts[..] {
            return counted(types)
                .iter()
                .all(|it| view.version.counts(*it).dangling == 0);
        }
        let sizes = self
            .parts
            .iter()
            .map(|it| it.vertex_end() as usize + it.edge_end() as usize);
        self.count_dangling(types, sizes.sum()) == Some(0)
    }

    /// As [`ColumnView::count_edges`], if their number is known without visiting them.
    pub fn count_edges(&self, types: &[Name]) -> Option<u64> {
        if let [view] = &self.parts[..] {
            return Some(view.count_edges(types));
        }
        let (mut edges, mut nodes) = (0, 0);
        for (part, view) in self.parts.iter().enumerate() {
            let types = counted(self.names_of(part, types));
            edges += types
                .iter()
                .map(|it| view.version.counts(*it).all as usize)
                .sum::<usize>();
            nodes += view.count_nodes(&[]);
        }
        Some((edges - self.count_dangling(types, nodes + edges)?) as u64)
    }

    /// The sample of a label's edges, or with no `label` of all. `take` is called only if a change has touched the last.
    ///
    /// # Errors
    /// Those of `take`.
    pub fn sample<E>(
        &self,
        (label, heading): (&[Name], Heading),
        take: impl FnOnce() -> Result<EdgeSample, E>,
    ) -> Result<Arc<EdgeSample>, E> {
        let places = self.parts.iter().enumerate().map(|(part, view)| {
            let key = view.sample_key((label.get(part).copied(), heading, self.parts.len()));
            (&view.version.samples, key)
        });
        let kept = Vec::from_iter(places.clone().map(|(samples, key)| samples.get(key)));
        let is_intact = |sample: &&Arc<EdgeSample>| {
            kept.iter()
                .all(|part| part.iter().any(|it| Arc::ptr_eq(it, sample)))
        };
        if let Some(sample) = kept[0].iter().find(is_intact) {
            return Ok(Arc::clone(sample));
        }
        let sample = Arc::new(take()?);
        places.for_each(|(samples, key)| samples.keep(key, Arc::clone(&sample)));
        Ok(sample)
    }

    /// Tells `add` how many edges of a type these nodes have. It may name a type once for each part.
    pub fn count_types(&self, nodes: &[u32], heading: Heading, add: &mut dyn FnMut(&str, usize)) {
        let (mut counts, mut edges) = (BTreeMap::<_, usize>::new(), Vec::new());
        for (part, vertex) in nodes.iter().flat_map(|it| self.holders((*it, heading))) {
            let (view, from) = (&self.parts[part], (vertex, heading));
            for kind in view.types_at(from) {
                *counts.entry((part, kind)).or_default() +=
                    view.degree(from, &[kind]).unwrap_or_else(|| {
                        view.version.typed_edges(from, kind).append_to(&mut edges);
                        (edges.drain(..))
                            .filter_map(|it| self.other_end(self.handle(part, it), heading))
                            .count()
                    });
            }
        }
        for ((part, kind), count) in counts.into_iter().filter(|it| it.1 > 0) {
            add(&self.parts[part].text(kind), count);
        }
    }
}
