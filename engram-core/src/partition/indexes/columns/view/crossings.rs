//! Edges between partitions: where their targets are, and which of them lead nowhere.
//!
//! A partition knows such a target by its hash alone. A small statement looks each one up. A large one derives a table
//! of their positions, which depends only on the bases, and so outlasts writes.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};

use super::{ColumnView, JoinedColumns, Name, Summaries};
use crate::transaction::Heading;

/// The targets in one table. Each takes four bytes.
const CROSSING_TARGETS_MAX: usize = 16 << 20;
/// With more missing ends, or more edges at them, counts and degrees visit their edges.
const DANGLING_EDGES_MAX: usize = 1 << 16;
/// A statement derives the table once it has met one edge for so many of its entries.
const ENTRIES_PER_EDGE: usize = 16;
/// Branches and past states may join one base with different others.
const TABLES_KEPT: usize = 2;
const MISSING: u32 = u32::MAX;

/// By part and type: the edges with an end that is no node of any part.
pub type Dangling = BTreeMap<(usize, Name), usize>;

/// What is derived from one base of each part.
pub struct Crossings {
    /// Each stands for its base.
    bases: Vec<Weak<Summaries>>,
    entries: usize,
    table: OnceLock<Table>,
}

struct Table {
    /// For each part and each vertex of its base that is no node: the handle of that node in another base.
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
        let entries = self.parts.iter().map(|it| it.stored_ends().len()).sum();
        kept.truncate(TABLES_KEPT - 1);
        kept.insert(
            0,
            Arc::new(Crossings {
                bases,
                entries,
                table: OnceLock::new(),
            }),
        );
        Arc::clone(&kept[0])
    }

    /// Counts edges, and returns how many the view has met.
    fn meet(&self, edges: usize) -> usize {
        self.edges_met
            .fetch_add(edges, Ordering::Relaxed)
            .saturating_add(edges)
    }

    /// The table if it exists, or is due after so many more edges.
    #[inline]
    fn table(&self, edges: usize) -> Option<&Table> {
        let Crossings { entries, table, .. } =
            &**self.crossings.get_or_init(|| self.shared_crossings());
        table.get().or_else(|| {
            (*entries <= CROSSING_TARGETS_MAX && self.meet(edges) >= entries / ENTRIES_PER_EDGE)
                .then(|| table.get_or_init(|| self.derive_table()))
        })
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
            let found = Vec::from_iter(view.stored_ends().map(|it| target(it).unwrap_or(MISSING)));
            let others = view.stored_ends().zip(&found).filter(|it| *it.1 == MISSING);
            let room = DANGLING_EDGES_MAX + 1 - missing.len();
            missing.extend(others.map(|it| self.handle(part, it.0)).take(room));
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
        let entry = vertex.checked_sub(view.stored_nodes())? as usize;
        let (home, node) = match self.table(1).and_then(|it| it.targets[part].get(entry)) {
            None | Some(&MISSING) => self.look_up_target(view, edge, vertex)?,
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
