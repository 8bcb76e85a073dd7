//! Counts rows by groups. The matches of a pattern's outer branches are multiplied rather than produced.

use super::batch::{Batch, Consumer, Partial, Task, Texts, positions};
use super::branches::Cache;
use super::pushdown::{Merging, Sample, Worker};
use super::table::Groups;
use super::{Executor, Flow, Input, Sink, proceed, type_error};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::fragments::Fragment;
use crate::plan::operator::{Count, Op};
use crate::plan::rules::scanned_label;
use crate::store::Direction;
use crate::store::pushdown::{Form, Part};
use crate::value::Value;
use crate::value::cell::plain;
use crate::value::operators::integer_overflow;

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
            || branch.is_listed
            || !branch.branches.is_empty()
            || branch.direction == Direction::Both
        {
            return None;
        }
        let labels = [scanned_label(input.operators)?.as_slice(), &branch.labels].concat();
        self.columns()?.count_relationships(&branch.types, &labels)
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
        let mut state = Self {
            count,
            unique,
            groups: Groups::new(budget),
            key: Vec::new(),
            totals: Vec::new(),
            held: budget.reserve(),
            cache: Cache::new(budget),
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

    fn reads_columns(&self) -> bool {
        true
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
        let branches = (&self.count.branches[..], self.unique);
        let Some(rows) = executor.rows_of_batch(branches, batch, &mut self.cache)? else {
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
