//! `ORDER BY`. The sort is stable, and with a limit it keeps only the rows that can still be among the first.

use std::cmp::Ordering;

use engram_types::planted;
use engram_types::value::Cell;

use super::batch::{Batch, Consumer, Partial, Task, positions};
use super::entities::IdOrder;
use super::pushdown::Merging;
use super::table::Table;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::budget::Budget;
use crate::error::Result;
use crate::plan::expression::{Expr, Slot};
use crate::plan::fragments::Fragment;
use crate::plan::operator::Sort;
use crate::store::pushdown::Form;
use crate::value::Value;
use crate::value::cell::order_alike;

/// With a limit, the table is cut back when it has this many rows more than twice the limit.
const SLACK_ROWS: planted::Limit = planted::limit(16, 1);
/// If the first nodes give too few rows, the sort tries so many times more.
const RANKED_GROWTH: usize = 8;

impl<'a> Executor<'a> {
    pub(super) fn sort(
        &mut self,
        sort: &Sort,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (skip, end) = self.window(&sort.window)?;
        if skip == end {
            return Ok(Flow::Continue);
        }
        let table = match self.first_rows(sort, end, input)? {
            Some(table) => table,
            None => {
                let budget = self.budget;
                let new = |_| Ok(Sorting::new(budget, sort, end, None));
                self.feed_new(input, Some(Form::First(end)), new)?.table
            }
        };
        for at in self
            .sorted_positions(sort, &table)?
            .into_iter()
            .take(end)
            .skip(skip)
        {
            self.budget.work(1)?;
            self.load(&table.row(at)[sort.keys.len()..], &sort.saved);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// At least the first `end` rows, if the store knows which nodes of the input's scan come first.
    pub(super) fn first_rows(
        &mut self,
        sort: &Sort,
        end: usize,
        input: Input<'_>,
    ) -> Result<Option<Table<'a>>> {
        let Some((key, pipeline)) = self
            .scanned(input)
            .and_then(|it| Some((it.sorted_property(sort)?, it)))
        else {
            return Ok(None);
        };
        let (labels, mut count) = (self.tokens(&pipeline.scan.labels)?, end);
        while let Some([first, written]) = self
            .columns()
            .and_then(|it| it.first_nodes(&labels, (key, sort.keys[0].1), count))
        {
            let mut state = Sorting::new(self.budget, sort, end, None);
            self.feed_nodes(pipeline.operators, &first, &mut state)?;
            if state.table.len() >= end {
                self.feed_nodes(pipeline.operators, &written, &mut state)?;
                return self.vacate(input.consumer).map(|()| Some(state.table));
            }
            count = count.saturating_mul(RANKED_GROWTH);
        }
        Ok(None)
    }

    #[inline]
    fn compare_keys(&self, sort: &Sort, a: &[Value], b: &[Value]) -> Result<Ordering> {
        let order = IdOrder::new(&self.graph);
        for ((a, b), (_, descending)) in a.iter().zip(b).zip(&sort.keys) {
            self.weigh(a)?;
            let ordering = a.order(b, &order);
            order.check()?;
            if ordering.is_ne() {
                return Ok(if *descending {
                    ordering.reverse()
                } else {
                    ordering
                });
            }
        }
        Ok(Ordering::Equal)
    }

    /// A merge sort, because the standard library's sorts cannot be interrupted and their comparisons cannot fail.
    pub(super) fn sorted_positions(&self, sort: &Sort, table: &Table<'_>) -> Result<Vec<usize>> {
        let mut held = self.budget.reserve();
        held.grow(2 * size_of::<usize>() * table.len())?;
        let mut positions: Vec<usize> = (0..table.len()).collect();
        let mut merged = Vec::with_capacity(table.len());
        let mut run = 1;
        while run < table.len() {
            for pair in positions.chunks(2 * run) {
                let (mut left, mut right) = pair.split_at(run.min(pair.len()));
                while let (Some(&a), Some(&b)) = (left.first(), right.first()) {
                    self.budget.work(1)?;
                    let is_left = self.compare_keys(sort, table.row(a), table.row(b))?.is_le();
                    let side = if is_left { &mut left } else { &mut right };
                    merged.extend(side.split_off_first());
                }
                merged.extend(left.iter().chain(right));
            }
            std::mem::swap(&mut positions, &mut merged);
            merged.clear();
            run *= 2;
        }
        Ok(positions)
    }
}

pub(super) struct Sorting<'a, 'v> {
    sort: &'v Sort,
    /// The position after the last row that is wanted.
    end: usize,
    pub table: Table<'a>,
    /// The keys that a later row must beat, once `end` rows are known.
    bound: Option<Vec<Value>>,
    keys: Vec<Value>,
}

impl<'a, 'v> Sorting<'a, 'v> {
    pub fn new(
        budget: &'a Budget<'a>,
        sort: &'v Sort,
        end: usize,
        bound: Option<Vec<Value>>,
    ) -> Self {
        let table = Table::new(budget, sort.keys.len() + sort.saved.len());
        Self {
            sort,
            end,
            table,
            bound,
            keys: Vec::new(),
        }
    }

    #[inline]
    fn beats_bound(&self, executor: &Executor<'a>, keys: &[Value]) -> Result<bool> {
        match &self.bound {
            Some(bound) => Ok(executor.compare_keys(self.sort, keys, bound)?.is_lt()),
            None => Ok(true),
        }
    }

    /// Takes the current row, whose keys it has.
    #[inline]
    fn keep_row(&mut self, executor: &Executor<'a>) -> Result<()> {
        if !self.beats_bound(executor, &self.keys)? {
            return Ok(());
        }
        let saved = self.sort.saved.iter().map(|&slot| &executor.row[slot]);
        self.table.push(self.keys.iter().chain(saved))?;
        self.cut_if_long(executor)
    }

    fn cut_if_long(&mut self, executor: &Executor<'a>) -> Result<()> {
        let (sort, table) = (self.sort, &self.table);
        if table.len().saturating_sub(SLACK_ROWS.get()) / 2 >= self.end {
            let mut best = Table::new(executor.budget, sort.keys.len() + sort.saved.len());
            for at in executor
                .sorted_positions(sort, table)?
                .into_iter()
                .take(self.end)
            {
                best.push(table.row(at).iter())?;
            }
            self.bound = Some(best.row(self.end - 1)[..sort.keys.len()].to_vec());
            self.table = best;
        }
        Ok(())
    }
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Sorting<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        self.keys.clear();
        for (key, _) in &self.sort.keys {
            self.keys.push(executor.evaluate(key)?);
        }
        self.keep_row(executor)
    }

    fn reads_columns(&self) -> bool {
        self.end < usize::MAX
    }

    fn task(&self) -> Option<Task<'v>> {
        Some(Task::Sort(self.sort, self.end, self.bound.clone()))
    }

    fn take_partial(&mut self) -> Partial {
        Partial {
            values: self.table.take_values(),
            ..Partial::default()
        }
    }

    fn merge(&mut self, executor: &mut Executor<'a>, partial: Partial) -> Result<()> {
        for row in partial
            .values
            .chunks(self.sort.keys.len() + self.sort.saved.len())
        {
            if self.beats_bound(executor, row)? {
                self.table.push(row.iter())?;
                self.cut_if_long(executor)?;
            }
        }
        Ok(())
    }

    /// Removes the rows that cannot beat the last one that is kept.
    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()> {
        let Some(bound) = &self.bound else {
            return Ok(());
        };
        let keys = (self.sort.keys.iter().zip(bound)).map(|((key, descends), last)| {
            Some((executor.cells(key, batch)?, last.cell()?, *descends))
        });
        let Some(keys) = keys.collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let may_beat = |at: usize| {
            let mut keys = keys.iter();
            keys.find_map(|(cells, last, descends)| may_precede(&cells[at], last, *descends))
        };
        batch.retain(&positions(
            (0..batch.len).map(|it| may_beat(it) == Some(true)),
        ));
        Ok(())
    }

    /// Removes the rows that lose on the first key, so that no other value is read for them.
    fn thin(&self, executor: &Executor<'a>, items: &'v [(Slot, Expr)], batch: &mut Batch<'v>) {
        let (Some(bound), [(key, descends), others @ ..]) = (&self.bound, &self.sort.keys[..])
        else {
            return;
        };
        let item = (items.iter()).find(|it| matches!(key, Expr::Slot(slot) if *slot == it.0));
        let exprs = (items.iter().map(|it| &it.1)).chain(self.sort.keys.iter().map(|it| &it.0));
        // A property of a deleted entity is an error.
        if (items.len() > 1 || !others.is_empty())
            && executor.graph.buffer.is_empty()
            && let Some(last) = bound[0].cell()
            && executor.fails_nowhere(exprs, items, batch)
            && let Some(cells) = executor.cells(item.map_or(key, |it| &it.1), batch)
        {
            let verdicts = cells.iter().map(|it| may_precede(it, &last, *descends));
            batch.retain(&positions(verdicts.map(|it| it != Some(false))));
        }
    }
}

/// Whether a key may put its row before the one with `last`. `None` if they are equal.
#[inline(always)]
fn may_precede(cell: &Cell<'_>, last: &Cell<'_>, descends: bool) -> Option<bool> {
    Some(match (order_alike(cell, last), cell, last) {
        (Some(Ordering::Equal), ..) | (None, Cell::Null, Cell::Null) => return None,
        (Some(order), ..) => order.is_lt() != descends,
        (None, Cell::Null, _) => descends && !planted!("query-sort-drops-nulls"),
        (None, _, Cell::Null) => !descends,
        (None, ..) => true,
    })
}

impl<'a: 'v, 'v> Merging<'a, 'v> for Sorting<'a, 'v> {
    fn take_record(
        &mut self,
        executor: &mut Executor<'a>,
        fragment: &Fragment<'_>,
        _: Form,
        record: &mut Vec<Value>,
    ) -> Result<()> {
        let mut values = record.drain(..);
        self.keys.clear();
        self.keys.extend(values.by_ref().take(self.sort.keys.len()));
        for (slot, value) in fragment.passed_on.iter().zip(values) {
            executor.row[*slot] = value;
        }
        self.keep_row(executor)
    }
}
