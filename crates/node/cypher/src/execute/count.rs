//! Counts rows by groups. The matches of a pattern's outer branches are multiplied rather than produced.

use engram_types::planted;
use rustc_hash::FxHashMap;

use super::batch::{Batch, Consumer, Partial, Task, Texts, positions};
use super::expand::relationships_in;
use super::pushdown::{Merging, Sample, Worker};
use super::table::{ENTRY_BYTES, Groups};
use super::{Executor, Flow, Input, Sink, proceed, type_error};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::fragments::Fragment;
use crate::plan::operator::{Branch, Count, Op};
use crate::plan::rules::scanned_label;
use crate::store::pushdown::{Form, Part};
use crate::store::{Direction, NO_HANDLE, Store, Way};
use crate::transaction::{narrow, widen};
use crate::value::cell::plain;
use crate::value::operators::integer_overflow;
use crate::value::{NodeId, RelationshipId, Value};

/// The cache of counts starts anew when it has this many.
const CACHED_COUNTS_MAX: planted::Limit = planted::limit(1 << 18, 8);

/// The matches of each branch at the nodes that were counted so far.
struct Cache<'a> {
    counts: FxHashMap<(usize, NodeId), i64>,
    held: Reservation<'a>,
}

impl<'a> Executor<'a> {
    pub(super) fn count(
        &mut self,
        count: &Count,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let unique = self.scanned(input).and_then(|it| it.unique_slot());
        let budget = self.budget;
        let new = |_| Counting::new(budget, count, unique);
        let state = match self.counted_by_store(count, input) {
            Some(total) => {
                let mut state = new(None)?;
                state.add(0, total as i64)?;
                state
            }
            None => self.feed_new(input, Some(Form::Groups), new)?,
        };
        for (key, total) in state.groups.keys().zip(state.totals) {
            self.budget.work(1)?;
            for ((slot, _), value) in count.keys.iter().zip(key) {
                self.row[*slot] = value.clone();
            }
            count
                .slots
                .iter()
                .for_each(|&it| self.row[it] = Value::Int(total));
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// The count of all relationships of some types, if the store has a counter for it.
    pub(super) fn counted_by_store(&self, count: &Count, input: Input<'_>) -> Option<u64> {
        let ([], [branch], None) = (&count.keys[..], &count.branches[..], input.source) else {
            return None;
        };
        let is_scanned =
            matches!(&input.operators.first()?.op, Op::Scan(scan) if scan.slot == branch.from);
        if !is_scanned
            || branch.is_optional
            || !branch.branches.is_empty()
            || branch.direction == Direction::Both
        {
            return None;
        }
        let labels = [scanned_label(input.operators)?.as_slice(), &branch.labels].concat();
        self.columns()?.count_relationships(&branch.types, &labels)
    }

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

    /// As [`Self::rows_of_branches`], for each row of a batch.
    fn rows_by_degrees(
        &self,
        branches: &[Branch],
        batch: &Batch<'_>,
        unique: Option<Slot>,
    ) -> Option<Vec<i64>> {
        let mut rows = vec![1_i64; batch.len];
        for branch in branches {
            let nodes = batch.nodes(branch.from)?;
            let mut degrees = self.degrees(branch, nodes, unique == Some(branch.from))?;
            for slot in &branch.distinct_from {
                let taken = batch.relationships(*slot)?;
                let starts = self.columns?.far_ends(taken, branch.direction.reversed());
                for (at, ((degree, node), used)) in
                    degrees.iter_mut().zip(nodes).zip(taken).enumerate()
                {
                    let is_used = starts.as_ref().is_none_or(|it| it[at] == *node)
                        && *degree > 0
                        && *used != NO_HANDLE
                        && self
                            .is_match(branch, NodeId(widen(*node)), RelationshipId(widen(*used)))
                            .ok()?;
                    *degree -= u32::from(is_used);
                }
            }
            for (rows, degree) in rows.iter_mut().zip(degrees) {
                *rows = rows.checked_mul(degree.max(branch.is_optional.into()).into())?;
            }
        }
        Some(rows)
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
    fn rows_of_branches(
        &mut self,
        branches: &[Branch],
        node: Option<NodeId>,
        cache: &mut Cache<'a>,
    ) -> Result<i64> {
        let mut rows = Some(1_i64);
        for branch in branches {
            let matches = match node.map_or_else(|| self.node_in(branch.from), |it| Ok(Some(it)))? {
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
        let mut matches = 0_i64;
        'neighbors: for neighbor in found.drain(..) {
            for &label in &branch.labels {
                if !self.graph.has_label(neighbor.node, label)? {
                    continue 'neighbors;
                }
            }
            let rows = self.rows_of_branches(&branch.branches, Some(neighbor.node), cache)?;
            matches = matches.checked_add(rows).ok_or_else(integer_overflow)?;
        }
        self.spare_neighbors.push(found);
        // A single step that finds nothing costs no more than a lookup in the cache.
        if matches > 0 || !branch.branches.is_empty() {
            // The cache only saves time, so it gives way before it takes much of the memory that is left.
            if cache.counts.len()
                >= CACHED_COUNTS_MAX
                    .get()
                    .min(self.budget.bytes_left() / ENTRY_BYTES / 4)
            {
                cache.counts.clear();
            }
            cache.counts.insert((branch.number, from), matches);
            cache.held.cover(cache.counts.len() * ENTRY_BYTES)?;
        }
        Ok(matches)
    }
}

pub(super) struct Counting<'a, 'v> {
    count: &'v Count,
    /// A slot whose node differs in every row.
    unique: Option<Slot>,
    groups: Groups<'a>,
    /// Empty between rows.
    key: Vec<Value>,
    /// By group.
    totals: Vec<i64>,
    held: Reservation<'a>,
    cache: Cache<'a>,
    /// Only if its groups are the records of a page.
    pub sample: Option<Sample>,
    /// Whether a partition sends each row as a group of its own. It then holds no groups.
    passes_on: bool,
}

impl<'a, 'v> Counting<'a, 'v> {
    pub fn new(budget: &'a Budget<'a>, count: &'v Count, unique: Option<Slot>) -> Result<Self> {
        let cache = Cache {
            counts: FxHashMap::default(),
            held: budget.reserve(),
        };
        let mut state = Self {
            count,
            unique,
            groups: Groups::new(budget),
            key: Vec::new(),
            totals: Vec::new(),
            held: budget.reserve(),
            cache,
            sample: None,
            passes_on: false,
        };
        if count.keys.is_empty() {
            // Without keys there is one group even if there are no rows.
            state
                .totals
                .resize(state.groups.number(&mut state.key)? + 1, 0);
        }
        Ok(state)
    }

    pub fn emit(&self, part: &dyn Part) -> Result<()> {
        (self.groups).emit(part, |group, record| {
            record.push(Value::Int(self.totals[group]))
        })
    }

    /// In a partition, after it has grouped so many more rows. If that gains nothing, it sends its groups so far.
    fn review(&mut self, part: &dyn Part, rows: usize) -> Result<()> {
        let least = self.sample.as_mut().and_then(|it| it.add(rows));
        if least.is_some_and(|it| !self.count.keys.is_empty() && self.groups.len() >= it) {
            self.emit(part)?;
            self.groups.take_keys();
            self.totals.clear();
            self.passes_on = true;
        }
        Ok(())
    }

    /// Sends the rows of a batch with their counts, if their keys can be computed on its columns. A page that is full
    /// groups the rest of its rows, so that they count against the statement's memory.
    fn pass_on(
        &mut self,
        (executor, worker): (&Executor<'a>, &Worker<'_>),
        batch: &Batch<'v>,
        counts: impl Iterator<Item = i64>,
    ) -> Result<bool>
    where
        'a: 'v,
    {
        let mut texts = Vec::from_iter(self.count.keys.iter().map(|_| Texts::default()));
        let columns: Option<Vec<_>> = (self.count.keys.iter().zip(&mut texts))
            .map(|(key, texts)| executor.cells_with(&key.1, batch, texts))
            .collect();
        let Some((columns, origins)) = columns.zip(batch.nodes(worker.origin)) else {
            self.passes_on = false;
            return Ok(false);
        };
        for (at, (origin, count)) in origins.iter().zip(counts).enumerate() {
            self.key.extend(columns.iter().map(|it| plain(&it[at])));
            self.key.push(Value::Int(count));
            self.passes_on = worker.part.emit(Some(*origin), &self.key)?;
            self.key.clear();
        }
        Ok(true)
    }

    #[inline]
    pub fn add(&mut self, group: usize, rows: i64) -> Result<()> {
        if group >= self.totals.len() {
            self.totals.resize(self.groups.len(), 0);
            self.held.cover(size_of_val(&*self.totals))?;
        }
        self.totals[group] = self.totals[group]
            .checked_add(rows)
            .ok_or_else(integer_overflow)?;
        Ok(())
    }
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Counting<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        // Records must leave in the order of their seeds.
        self.passes_on = false;
        match executor.rows_of_branches(&self.count.branches, None, &mut self.cache)? {
            0 => Ok(()),
            rows if self.count.keys.is_empty() => self.add(0, rows),
            rows => {
                for (_, expr) in &self.count.keys {
                    self.key.push(executor.evaluate(expr)?);
                }
                let group = executor.group_row(&mut self.key, &mut self.groups)?;
                self.add(group, rows)
            }
        }
    }

    fn task(&self) -> Option<Task<'v>> {
        Some(Task::Count(self.count, self.unique))
    }

    fn take_partial(&mut self) -> Partial {
        Partial {
            values: self.groups.take_keys(),
            totals: std::mem::take(&mut self.totals),
            ..Partial::default()
        }
    }

    fn merge(&mut self, _: &mut Executor<'a>, partial: Partial) -> Result<()> {
        let groups = self.groups.merge(&partial.values, self.count.keys.len())?;
        (groups.into_iter().zip(partial.totals)).try_for_each(|(group, rows)| self.add(group, rows))
    }

    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()> {
        if self.count.keys.is_empty() && self.count.branches.is_empty() {
            return self.add(0, std::mem::take(batch).len as i64);
        }
        let Some(rows) = executor.rows_by_degrees(&self.count.branches, batch, self.unique) else {
            return Ok(());
        };
        let matched = positions(rows.iter().map(|it| *it > 0));
        batch.retain(&matched);
        let counts = matched.iter().map(|it| rows[*it as usize]);
        if let Some(worker) = executor.worker.filter(|_| self.passes_on)
            && self.pass_on((executor, worker), batch, counts.clone())?
        {
            *batch = Batch::default();
        } else if let Some(groups) =
            executor.group_batch(&self.count.keys, batch, &mut self.groups)?
        {
            *batch = Batch::default();
            for (group, rows) in groups.into_iter().zip(counts) {
                self.add(group, rows)?;
            }
            if let Some(worker) = executor.worker {
                self.review(worker.part, matched.len())?;
            }
        }
        Ok(())
    }
}

impl<'a: 'v, 'v> Merging<'a, 'v> for Counting<'a, 'v> {
    fn take_record(
        &mut self,
        _: &mut Executor<'a>,
        _: &Fragment<'_>,
        _: Form,
        record: &mut Vec<Value>,
    ) -> Result<()> {
        let rows = match record.pop().unwrap_or_default() {
            Value::Int(rows) => rows,
            other => return Err(type_error("a count", &other)),
        };
        let group = if record.is_empty() {
            0
        } else {
            self.groups.number(record)?
        };
        self.add(group, rows)
    }
}
