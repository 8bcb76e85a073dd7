//! Expansions of variable length, for all rows of a batch together: one pass over the columns for each level.

use rustc_hash::FxHashSet;

use super::{BATCH_ROWS, Batch, BatchSink, Column};
use crate::error::Result;
use crate::execute::paths::length_range;
use crate::execute::{Executor, Flow, proceed};
use crate::plan::operator::{Hop, Target, VariableExpand};
use crate::store::{Expansion, NO_HANDLE, Way};

/// A batch with more paths for each row that it could hold, or with longer ones, takes its rows one by one.
const PATHS_PER_ROW_MAX: usize = 16;
const LENGTH_MAX: usize = 32;

/// A path from a row of the batch, as its last step.
#[derive(Clone, Copy)]
struct Step {
    row: u32,
    /// The position of the path without this step. [`NO_HANDLE`] for the empty path.
    parent: u32,
    relationship: u32,
}

/// The paths from a batch, the shorter first.
struct Paths {
    steps: Vec<Step>,
    ends: Vec<u32>,
    /// Where those of each length begin.
    levels: Vec<usize>,
}

impl Paths {
    fn uses(&self, mut path: u32, relationship: u32) -> bool {
        while let Some(step) = self.steps.get(path as usize) {
            if step.relationship == relationship {
                return true;
            }
            path = step.parent;
        }
        false
    }

    /// The positions of the paths in the order in which one row's search finds them: by level, or else depth first.
    fn order(&self, is_by_level: bool) -> Vec<u32> {
        let parent = |at: usize| match self.steps[at] {
            step if is_by_level && step.parent != NO_HANDLE => step.row as usize,
            step => step.parent as usize,
        };
        // Each path is followed by so many that extend it.
        let mut sizes = vec![1_usize; self.steps.len()];
        for at in (0..sizes.len()).rev() {
            let size = sizes[at];
            if let Some(total) = sizes.get_mut(parent(at)) {
                *total += size;
            }
        }
        let (mut order, mut next_free, mut next_row) = (vec![0; sizes.len()], Vec::new(), 0);
        for (at, size) in sizes.into_iter().enumerate() {
            let free = next_free.get_mut(parent(at)).unwrap_or(&mut next_row);
            let place = std::mem::replace(free, *free + size);
            order[place] = at as u32;
            next_free.push(place + 1);
        }
        order
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// `None` if each row has to search by itself.
    pub(super) fn expand_levels(
        &mut self,
        expand: &VariableExpand,
        batch: &Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Option<Result<Flow>> {
        let (hop, (min, max)) = (&expand.hop, length_range(expand.bounds));
        let is_search = expand.is_search(self.is_read);
        let filter = &expand.filter;
        let follows_all = filter.on_node.is_empty() && filter.on_relationship.is_empty();
        let is_plain = follows_all
            && !self.is_read[hop.slot]
            && hop.distinct_from.is_empty()
            && (min <= 1 || !is_search);
        let (Target::Bind(slot), true) = (hop.to, is_plain && batch.len > 1) else {
            return None;
        };
        let paths = self.paths(hop, (max, is_search), batch).transpose()?;
        Some(paths.and_then(|paths| {
            let first = paths.levels.get(min).copied().unwrap_or(usize::MAX);
            let mut order = paths.order(is_search);
            order.retain(|it| *it as usize >= first && paths.ends[*it as usize] != NO_HANDLE);
            for part in order.chunks(BATCH_ROWS.get()) {
                let rows = part.iter().map(|it| paths.steps[*it as usize].row);
                let mut expanded = batch.pick(&Vec::from_iter(rows));
                let ends = part.iter().map(|it| paths.ends[*it as usize]);
                expanded.columns.push((slot, Column::Nodes(ends.collect())));
                proceed!(sink(self, expanded));
            }
            Ok(Flow::Continue)
        }))
    }

    /// `None` if the paths are too many, or if a search meets a node twice: it would then have to leave paths out.
    fn paths(
        &self,
        hop: &Hop,
        (max, is_search): (usize, bool),
        batch: &Batch<'v>,
    ) -> Result<Option<Paths>> {
        let Some((columns, starts)) = self.columns().zip(batch.handles(hop.from, &self.row)) else {
            return Ok(None);
        };
        let empty = |row| Step {
            row,
            parent: NO_HANDLE,
            relationship: NO_HANDLE,
        };
        let mut paths = Paths {
            steps: (0..batch.len as u32).map(empty).collect(),
            ends: starts.to_vec(),
            levels: vec![0],
        };
        let way = Way {
            direction: hop.direction,
            types: &hop.types,
        };
        let (mut seen, mut found, mut first) = (FxHashSet::default(), Expansion::default(), 0);
        while paths.levels.len() <= max && first < paths.ends.len() {
            let room = (PATHS_PER_ROW_MAX * BATCH_ROWS.get()).saturating_sub(paths.ends.len());
            let (level, mut next) = (&paths.ends[first..], 0);
            found.truncate(0);
            while next < level.len() && found.nodes.len() < room {
                next = columns.expand((level, None), next, way, room, &mut found)?;
            }
            self.budget.work(level.len() + found.nodes.len())?;
            if found.nodes.len() >= room || paths.levels.len() > LENGTH_MAX {
                return Ok(None);
            }
            paths.levels.push(paths.ends.len());
            let parents = found.origins.iter().map(|it| first as u32 + it);
            for ((parent, &relationship), &end) in
                parents.zip(&found.relationships).zip(&found.nodes)
            {
                if paths.uses(parent, relationship) {
                    continue;
                }
                let row = paths.steps[parent as usize].row;
                if is_search && (end == starts[row as usize] || !seen.insert((row, end))) {
                    return Ok(None);
                }
                paths.ends.push(end);
                paths.steps.push(Step {
                    row,
                    parent,
                    relationship,
                });
            }
            first = paths.levels[paths.levels.len() - 1];
        }
        Ok(Some(paths))
    }
}
