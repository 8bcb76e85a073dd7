//! Counts the matches of a pattern's outer branches, without producing them.

mod lists;

use engram_types::planted;
use rustc_hash::FxHashMap;

use self::lists::Lists;
use super::Executor;
use super::batch::{BATCH_ROWS, Batch};
use super::expand::relationships_in;
use super::table::ENTRY_BYTES;
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::operator::Branch;
use crate::store::{Direction, Expansion, NO_HANDLE, Neighbor, Store, Way};
use crate::transaction::{narrow, widen};
use crate::value::operators::integer_overflow;
use crate::value::{NodeId, RelationshipId};

/// The cache of counts starts anew when it has this many.
const CACHED_COUNTS_MAX: planted::Limit = planted::limit(1 << 18, 8);
/// A larger cache leaves the processor's, so batches add to it only the counts that took at least so much work.
const CHEAP_COUNTS_MAX: planted::Limit = planted::limit(1 << 13, 4);
const CACHED_WORK_MIN: planted::Limit<u32> = planted::limit(16, 3);

/// The matches of each branch at the nodes that were counted so far.
pub(super) struct Cache<'a> {
    budget: &'a Budget<'a>,
    counts: FxHashMap<(usize, NodeId), i64>,
    held: Reservation<'a>,
    lists: Lists<'a>,
}

impl<'a> Cache<'a> {
    pub fn new(budget: &'a Budget<'a>) -> Self {
        Self {
            budget,
            counts: FxHashMap::default(),
            held: budget.reserve(),
            lists: Lists::new(budget),
        }
    }

    /// The cache only saves time, so it gives way before it takes much of the memory that is left.
    fn insert(&mut self, branch: &Branch, node: NodeId, matches: i64) -> Result<()> {
        let room = self.budget.bytes_left() / ENTRY_BYTES / 4;
        if self.counts.len() >= CACHED_COUNTS_MAX.get().min(room) {
            self.counts.clear();
        }
        self.counts.insert((branch.number, node), matches);
        self.held.cover(self.counts.len() * ENTRY_BYTES)
    }
}

/// Matches, and the relationships that were visited to count them.
#[derive(Clone, Copy, Default)]
struct Tally {
    /// Stays at [`i64::MAX`] once it overflows. Counting row by row then reports the error.
    matches: i64,
    work: u32,
}

impl Tally {
    fn known(matches: impl Into<i64>) -> Self {
        let matches = matches.into();
        Self { matches, work: 1 }
    }
}

/// Multiplies each of `rows` by the matches of a branch.
fn multiply(rows: &mut [Tally], branch: &Branch, tallies: &[Tally]) {
    for (rows, tally) in rows.iter_mut().zip(tallies) {
        let factor = tally.matches.max(branch.is_optional.into());
        rows.matches = rows.matches.saturating_mul(factor);
        rows.work = rows.work.saturating_add(tally.work);
    }
}

fn sum(counts: impl IntoIterator<Item = i64>) -> Result<i64> {
    let total = counts.into_iter().try_fold(0, i64::checked_add);
    total.ok_or_else(integer_overflow)
}

/// The nodes, with null where a row has no match so far.
fn matched(nodes: &[u32], rows: &[Tally]) -> Vec<u32> {
    let nodes = nodes.iter().zip(rows);
    Vec::from_iter(nodes.map(|(node, rows)| if rows.matches > 0 { *node } else { NO_HANDLE }))
}

impl<'a> Executor<'a> {
    /// The matches of a branch at these nodes, if the columns tell. Only nodes that `are_unique` have their relationships
    /// visited for that, since a hub that repeats needs the cache.
    #[inline]
    fn degrees(&self, branch: &Branch, nodes: &[u32], are_unique: bool) -> Option<Vec<u32>> {
        let way = Way {
            direction: branch.direction,
            types: &branch.types,
        };
        match (branch.branches.is_empty(), are_unique) {
            (false, _) => None,
            (true, true) => self.count_neighbors(nodes, way, &branch.labels),
            (true, false) => self.columns()?.degrees(nodes, way, &branch.labels),
        }
    }

    /// Whether a relationship is among the matches of a branch at a node.
    fn is_match(
        &self,
        branch: &Branch,
        from: NodeId,
        relationship: RelationshipId,
    ) -> Result<bool> {
        let ends = self.graph.ends(relationship)?;
        let other = match branch.direction {
            Direction::Outgoing | Direction::Both if ends.start == from => ends.end,
            Direction::Incoming | Direction::Both if ends.end == from => ends.start,
            _ => return Ok(false),
        };
        let has_type = branch.types.is_empty() || branch.types.contains(&ends.kind);
        (branch.labels.iter()).try_fold(has_type, |fits, label| {
            Ok(fits && self.graph.has_label(other, *label)?)
        })
    }

    /// As [`Self::rows_of_branches`], for each row of a batch. The nodes in the slot `unique` do not repeat.
    pub(super) fn rows_of_batch(
        &self,
        (branches, unique): (&[Branch], Option<Slot>),
        batch: &Batch<'_>,
        cache: &mut Cache<'a>,
    ) -> Result<Option<Vec<i64>>> {
        if self.columns.is_none() || branches.iter().any(|it| it.is_listed) {
            return Ok(None);
        }
        let mut rows = vec![Tally::known(1); batch.len];
        for branch in branches {
            let Some(nodes) = batch
                .handles(branch.from, &self.row)
                .map(|it| matched(&it, &rows))
            else {
                return Ok(None);
            };
            let mut tallies = self.tallies(branch, &nodes, unique == Some(branch.from), cache)?;
            for slot in &branch.distinct_from {
                let Some(taken) = batch.relationships(*slot) else {
                    return Ok(None);
                };
                let back = branch.direction.reversed();
                let starts = self.columns.and_then(|it| it.far_ends(taken, back));
                for (at, ((tally, node), used)) in
                    tallies.iter_mut().zip(&nodes).zip(taken).enumerate()
                {
                    let is_used = starts.as_ref().is_none_or(|it| it[at] == *node)
                        && tally.matches > 0
                        && *used != NO_HANDLE
                        && self.is_match(
                            branch,
                            NodeId(widen(*node)),
                            RelationshipId(widen(*used)),
                        )?;
                    tally.matches -= i64::from(is_used);
                }
            }
            multiply(&mut rows, branch, &tallies);
        }
        let rows = Vec::from_iter(rows.iter().map(|it| it.matches));
        Ok(Some(rows).filter(|it| !it.contains(&i64::MAX)))
    }

    /// As [`Self::matches_of_branch`], for each node.
    fn tallies(
        &self,
        branch: &Branch,
        nodes: &[u32],
        are_unique: bool,
        cache: &mut Cache<'a>,
    ) -> Result<Vec<Tally>> {
        if let Some(degrees) = self.degrees(branch, nodes, are_unique) {
            return Ok(degrees.into_iter().map(Tally::known).collect());
        }
        let mut tallies = vec![Tally::default(); nodes.len()];
        // The nodes that have to be counted, each once, and for each row that waits the position of its node.
        let (mut missing, mut places, mut waiting) = (Vec::new(), FxHashMap::default(), Vec::new());
        for (at, &node) in nodes.iter().enumerate().filter(|it| *it.1 != NO_HANDLE) {
            if let Some(matches) = cache.counts.get(&(branch.number, NodeId(widen(node)))) {
                tallies[at] = Tally::known(*matches);
                continue;
            }
            if missing.is_empty() {
                places.reserve(nodes.len() - at);
            }
            let place = *places.entry(node).or_insert(missing.len() as u32);
            missing.extend((place as usize == missing.len()).then_some(node));
            waiting.push((at, place as usize));
        }
        let counted = self.visit(branch, &missing, cache)?;
        for (node, tally) in missing.into_iter().zip(&counted) {
            let is_worthwhile =
                tally.work >= CACHED_WORK_MIN.get() || cache.counts.len() < CHEAP_COUNTS_MAX.get();
            if is_worthwhile && !are_unique && tally.matches < i64::MAX {
                cache.insert(branch, NodeId(widen(node)), tally.matches)?;
            }
        }
        for (at, place) in waiting {
            tallies[at] = counted[place];
        }
        Ok(tallies)
    }

    /// Counts by following the relationships of the nodes.
    fn visit(&self, branch: &Branch, nodes: &[u32], cache: &mut Cache<'a>) -> Result<Vec<Tally>> {
        let Some(columns) = self.columns() else {
            unreachable!("only columns count for a batch")
        };
        let (direction, types, size) = (branch.direction, &branch.types[..], BATCH_ROWS.get());
        let (mut tallies, mut held) = (vec![Tally::default(); nodes.len()], self.budget.reserve());
        let (mut found, mut next) = (Expansion::default(), 0);
        while next < nodes.len() {
            found.truncate(0);
            next = columns.expand(
                (nodes, None),
                next,
                Way { direction, types },
                size,
                &mut found,
            )?;
            held.cover(3 * size_of::<u32>() * found.nodes.len().saturating_sub(2 * size))?;
            for (origins, ends) in found
                .origins
                .chunks(2 * size)
                .zip(found.nodes.chunks(2 * size))
            {
                for (origin, rows) in origins.iter().zip(self.rows_at_ends(branch, ends, cache)?) {
                    let tally = &mut tallies[*origin as usize];
                    tally.matches = tally.matches.saturating_add(rows.matches);
                    tally.work = tally.work.saturating_add(rows.work);
                }
            }
        }
        Ok(tallies)
    }

    /// For each node that a branch reaches, the matches that end there or go on from there.
    fn rows_at_ends(
        &self,
        branch: &Branch,
        ends: &[u32],
        cache: &mut Cache<'a>,
    ) -> Result<Vec<Tally>> {
        self.budget.work(ends.len())?;
        let mut rows = vec![Tally::known(1); ends.len()];
        for (columns, label) in branch
            .labels
            .iter()
            .filter_map(|it| Some((self.columns()?, it)))
        {
            for (rows, has) in rows.iter_mut().zip(columns.have_label(ends, *label)) {
                rows.matches &= i64::from(has);
            }
        }
        for inner in &branch.branches {
            let counted = self.tallies(inner, &matched(ends, &rows), false, cache)?;
            multiply(&mut rows, inner, &counted);
        }
        Ok(rows)
    }

    /// As [`Self::rows_at_ends`], with or without columns.
    fn rows_at_neighbors(
        &mut self,
        branch: &Branch,
        neighbors: &[Neighbor],
        cache: &mut Cache<'a>,
    ) -> Result<Vec<i64>> {
        if self.columns.is_some() {
            let ends = Vec::from_iter(neighbors.iter().map(|it| narrow(it.node.0)));
            let rows = self.rows_at_ends(branch, &ends, cache)?;
            if rows.iter().all(|it| it.matches < i64::MAX) {
                return Ok(rows.iter().map(|it| it.matches).collect());
            }
        }
        let rows = neighbors.iter().map(|neighbor| {
            for &label in &branch.labels {
                if !self.graph.has_label(neighbor.node, label)? {
                    return Ok(0);
                }
            }
            self.rows_of_branches(&branch.branches, Some(neighbor.node), cache)
        });
        rows.collect()
    }

    /// The matches of a branch that the current row has used already.
    fn used_matches(&self, branch: &Branch, from: NodeId) -> Result<i64> {
        let used = branch
            .distinct_from
            .iter()
            .flat_map(|it| relationships_in(&self.row[*it]));
        used.map(|it| self.is_match(branch, from, it).map(i64::from))
            .sum()
    }

    /// The rows that the branches make of one. They start at `node`, or without it at nodes of the current row.
    #[inline]
    pub(super) fn rows_of_branches(
        &mut self,
        branches: &[Branch],
        node: Option<NodeId>,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        let mut rows = Some(1_i64);
        for branch in branches {
            let matches = match node.map_or_else(|| self.node_in(branch.from), |it| Ok(Some(it)))? {
                Some(from) if branch.is_listed => self.listed_matches(branch, from, cache)?,
                Some(from) => {
                    self.matches_of_branch(branch, from, cache)?
                        - self.used_matches(branch, from)?
                }
                None => 0,
            };
            match matches {
                0 if branch.is_optional => {}
                0 => return Ok(0),
                _ => rows = rows.and_then(|it| it.checked_mul(matches)),
            }
        }
        rows.ok_or_else(integer_overflow)
    }

    fn matches_of_branch(
        &mut self,
        branch: &Branch,
        from: NodeId,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        if let Some(degrees) = self.degrees(branch, &[narrow(from.0)], false) {
            return Ok(degrees[0].into());
        }
        if let Some(&matches) = cache.counts.get(&(branch.number, from)) {
            return Ok(matches);
        }
        let (mut found, mut held) = (
            self.spare_neighbors.pop().unwrap_or_default(),
            self.budget.reserve(),
        );
        self.graph
            .relationships(from, branch.direction, &branch.types, &mut found)?;
        held.grow(size_of_val(&*found))?;
        let matches = sum(self.rows_at_neighbors(branch, &found, cache)?)?;
        found.clear();
        self.spare_neighbors.push(found);
        // A single step that finds nothing costs no more than a lookup in the cache.
        if matches > 0 || !branch.branches.is_empty() {
            cache.insert(branch, from, matches)?;
        }
        Ok(matches)
    }
}
