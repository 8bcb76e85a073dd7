//! Edges between partitions: where their targets are, and which of them lead nowhere.
//!
//! A partition knows such a target by its hash alone. A small statement looks each one up. A large one derives a table
//! of their positions, which depends only on the bases, and so outlasts writes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use super::incoming::Incoming;
use super::{ColumnView, JoinedColumns, Name, Summaries};
use crate::checkpoint::scaled;
use crate::partition::indexes::columns::base::NOWHERE;
use crate::planted::Limit;
use crate::transaction::Heading;

/// The targets in one table. Each takes four bytes.
const CROSSING_TARGETS_MAX: usize = 32 << 20;
/// With more missing ends, or more edges at them, counts and degrees visit their edges.
const DANGLING_EDGES_MAX: usize = 1 << 16;
/// A statement derives the table once it has met one edge for so many of its entries.
const ENTRIES_PER_EDGE: usize = 16;
/// So does one that has met so many edges, once all such statements together have met one for each entry.
const SUMMED_EDGES_MIN: Limit = scaled(256, 4);
/// Branches and past states may join one base with different others.
const TABLES_KEPT: usize = 2;

/// By part and type: the edges with an end that is no node of any part.
pub type Dangling = BTreeMap<(usize, Name), usize>;

/// What is derived from one base of each part.
pub struct Crossings {
    /// Each stands for its base.
    bases: Vec<Weak<Summaries>>,
    entries: usize,
    /// By the statements that have ended.
    edges_met: AtomicUsize,
    table: OnceLock<Table>,
    pub(super) incoming: OnceLock<Option<Incoming>>,
}

impl Drop for JoinedColumns {
    fn drop(&mut self) {
        let met = *self.edges_met.get_mut();
        if let Some(shared) = self
            .crossings
            .get()
            .filter(|_| met >= SUMMED_EDGES_MIN.get())
        {
            shared.edges_met.fetch_add(met, Ordering::Relaxed);
        }
    }
}

pub(super) struct Table {
    /// For each part and each vertex of its base: the handle of that node in any base.
    targets: Vec<Vec<u32>>,
    /// The vertices that have none, up to just over [`DANGLING_EDGES_MAX`].
    missing: Vec<u32>,
}

impl JoinedColumns {
    fn shared_crossings(&self) -> Arc<Crossings> {
        let bases = Vec::from_iter(
            self.parts
                .iter()
                .map(|it| Arc::downgrade(&it.version.summaries)),
        );
        let mut kept = self.parts[0].version.summaries.crossings.lock();
        kept.retain(|it| it.bases.iter().all(|it| it.strong_count() > 0));
        let fits = |it: &&Arc<Crossings>| {
            it.bases
                .iter()
                .map(Weak::as_ptr)
                .eq(bases.iter().map(Weak::as_ptr))
        };
        if let Some(known) = kept.iter().find(fits) {
            return Arc::clone(known);
        }
        let entries = self
            .parts
            .iter()
            .map(|it| it.stored_ends().end as usize)
            .sum();
        kept.truncate(TABLES_KEPT - 1);
        kept.insert(
            0,
            Arc::new(Crossings {
                bases,
                entries,
                edges_met: AtomicUsize::new(0),
                table: OnceLock::new(),
                incoming: OnceLock::new(),
            }),
        );
        Arc::clone(&kept[0])
    }

    /// Counts edges, and returns how many the view has met.
    pub(super) fn meet(&self, edges: usize) -> usize {
        self.edges_met
            .fetch_add(edges, Ordering::Relaxed)
            .saturating_add(edges)
    }

    #[inline]
    pub(super) fn crossings(&self) -> &Crossings {
        self.crossings.get_or_init(|| self.shared_crossings())
    }

    /// Whether it pays to derive something with so many entries.
    pub(super) fn is_due(&self, entries: usize) -> bool {
        let (own, earlier) = (self.meet(0), &self.crossings().edges_met);
        own >= entries / ENTRIES_PER_EDGE
            || own >= SUMMED_EDGES_MIN.get() && earlier.load(Ordering::Relaxed) >= entries
    }

    /// The table if it exists, or is due after so many more edges.
    #[inline]
    pub(super) fn table(&self, edges: usize) -> Option<&Table> {
        let Crossings { entries, table, .. } = self.crossings();
        table.get().or_else(|| {
            self.meet(edges);
            (*entries <= CROSSING_TARGETS_MAX && self.is_due(*entries))
                .then(|| table.get_or_init(|| self.derive_table()))
        })
    }

    /// The target of an edge, whether or not it still exists. [`NOWHERE`] unless the bases have it.
    #[inline(always)]
    pub(super) fn stored_target(&self, table: &Table, edge: u32) -> u32 {
        let (part, view, edge) = self.locate(edge);
        let vertex = view.other_end(edge, Heading::Out);
        *table.targets[part].get(vertex as usize).unwrap_or(&NOWHERE)
    }

    #[cold]
    fn derive_table(&self) -> Table {
        let (mut targets, mut missing) = (Vec::new(), Vec::new());
        for (part, view) in self.parts.iter().enumerate() {
            let target = |vertex| {
                let edge = *view.version.edges(vertex, Heading::In).stored.first()?;
                let (home, node) = self.look_up_target(view, edge, vertex)?;
                (node < self.parts[home].stored_nodes()).then(|| self.handle(home, node))
            };
            let own = (0..view.stored_nodes()).map(|it| self.handle(part, it));
            let found = view.stored_ends().map(|it| target(it).unwrap_or(NOWHERE));
            let found = Vec::from_iter(own.chain(found));
            let others = view
                .stored_ends()
                .filter(|it| found[*it as usize] == NOWHERE);
            let room = DANGLING_EDGES_MAX + 1 - missing.len();
            missing.extend(others.map(|it| self.handle(part, it)).take(room));
            targets.push(found);
        }
        Table { targets, missing }
    }

    /// The part and the vertex of an edge's target, which is `vertex` in the edge's own part.
    fn look_up_target(&self, view: &ColumnView, edge: u32, vertex: u32) -> Option<(usize, u32)> {
        let slot = view.remote_slot(edge)?;
        let home = self
            .first_slots
            .partition_point(|it| *it <= slot.0)
            .checked_sub(1)?;
        Some((home, self.parts[home].vertex(view.hash(vertex))?))
    }

    /// The handle of an edge's target, if another part shows it.
    #[inline]
    pub(super) fn foreign_target(&self, part: usize, edge: u32, vertex: u32) -> Option<u32> {
        let view = &self.parts[part];
        let entry = (vertex >= view.stored_nodes()).then_some(vertex as usize)?;
        let (home, node) = match self.table(1).and_then(|it| it.targets[part].get(entry)) {
            None | Some(&NOWHERE) => self.look_up_target(view, edge, vertex)?,
            Some(&handle) => {
                let (home, _, node) = self.locate(handle);
                (home, node)
            }
        };
        self.shows(home, node).then(|| self.handle(home, node))
    }

    /// How many edges of these types lack an end. `None` unless finding that out costs less than visiting `edges`.
    pub(super) fn count_dangling(&self, types: &[Name], edges: usize) -> Option<usize> {
        if self.dangling.get().is_none() {
            let met = self.meet(edges);
            let is_whole = self.parts.iter().all(|it| it.is_universal(it.shown));
            let table = is_whole.then(|| self.table(0))??;
            let changes = self
                .parts
                .iter()
                .map(|it| it.new_vertices().len() + it.removed_nodes().len());
            if met >= table.missing.len() + changes.sum::<usize>() {
                self.dangling.get_or_init(|| self.find_dangling(table));
            }
        }
        let counts = self.dangling.get()?.as_ref()?.iter();
        let counts = counts.filter(|((part, kind), _)| {
            types.is_empty() || self.names_of(*part, types).contains(kind)
        });
        Some(counts.map(|it| it.1).sum())
    }

    /// An end can be missing only if the bases lack it, if it is new to a part, or if its node was removed.
    fn find_dangling(&self, table: &Table) -> Option<Dangling> {
        let mut suspects = Some(&table.missing)
            .filter(|it| it.len() <= DANGLING_EDGES_MAX)?
            .clone();
        for (part, view) in self.parts.iter().enumerate() {
            suspects.extend(view.new_vertices().map(|it| self.handle(part, it)));
            for home in &self.parts {
                let vertices = home
                    .removed_nodes()
                    .iter()
                    .filter_map(|it| view.vertex(home.hash(*it)));
                suspects.extend(vertices.map(|it| self.handle(part, it)));
            }
        }
        let mut edges = Vec::new();
        for (part, view, vertex) in suspects.into_iter().map(|it| self.locate(it)) {
            if view.shows(vertex)
                || self
                    .parts
                    .iter()
                    .any(|it| it.node(view.hash(vertex)).is_some())
            {
                continue;
            }
            for heading in [Heading::Out, Heading::In] {
                let (list, start) = (view.version.edges(vertex, heading), edges.len());
                if start + list.len() > DANGLING_EDGES_MAX {
                    return None;
                }
                list.append_to(&mut edges);
                edges[start..]
                    .iter_mut()
                    .for_each(|it| *it = self.handle(part, *it));
            }
        }
        edges.sort_unstable();
        edges.dedup();
        let mut counts = Dangling::new();
        for (part, view, edge) in edges.into_iter().map(|it| self.locate(it)) {
            *counts.entry((part, view.kind(edge))).or_default() += 1;
        }
        Some(counts)
    }
}
