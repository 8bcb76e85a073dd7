//! `ORDER BY`. The sort is stable, and with a limit it keeps only the rows that can still be among the first.

use std::cmp::Ordering;

use engram_types::value::Cell;

use super::batch::{Batch, Consumer, positions};
use super::entities::IdOrder;
use super::table::Table;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::operator::Sort;
use crate::value::Value;
use crate::value::cell::order_alike;

/// With a limit, the table is cut back when it has this many rows more than twice the limit.
const SLACK_ROWS: usize = 16;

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
        let table = Table::new(self.budget, sort.keys.len() + sort.saved.len());
        let mut state = Sorting {
            sort,
            end,
            table,
            is_cut: false,
            keys: Vec::new(),
        };
        self.feed(input, &mut state)?;
        let table = state.table;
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
    fn sorted_positions(&self, sort: &Sort, table: &Table<'_>) -> Result<Vec<usize>> {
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

struct Sorting<'a, 'v> {
    sort: &'v Sort,
    /// The position after the last row that is wanted.
    end: usize,
    table: Table<'a>,
    /// Once it is cut, the table begins with `end` sorted rows, and a later row must beat the last of them.
    is_cut: bool,
    keys: Vec<Value>,
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Sorting<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        let (sort, table) = (self.sort, &mut self.table);
        self.keys.clear();
        for (key, _) in &sort.keys {
            self.keys.push(executor.evaluate(key)?);
        }
        if self.is_cut
            && executor
                .compare_keys(sort, &self.keys, table.row(self.end - 1))?
                .is_ge()
        {
            return Ok(());
        }
        table.push(
            self.keys
                .iter()
                .chain(sort.saved.iter().map(|&slot| &executor.row[slot])),
        )?;
        if table.len().saturating_sub(SLACK_ROWS) / 2 >= self.end {
            let mut best = Table::new(executor.budget, sort.keys.len() + sort.saved.len());
            for at in executor
                .sorted_positions(sort, table)?
                .into_iter()
                .take(self.end)
            {
                best.push(table.row(at).iter())?;
            }
            (self.table, self.is_cut) = (best, true);
        }
        Ok(())
    }

    /// Removes the rows that cannot beat the last one that is kept.
    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()> {
        if !self.is_cut {
            return Ok(());
        }
        let keys = (self.sort.keys.iter().zip(self.table.row(self.end - 1))).map(
            |((key, descends), last)| Some((executor.cells(key, batch)?, last.cell()?, *descends)),
        );
        let Some(keys) = keys.collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let may_beat = |at: usize| {
            for (cells, last, descends) in &keys {
                match (order_alike(&cells[at], last), &cells[at], last) {
                    (Some(Ordering::Equal), ..) | (None, Cell::Null, Cell::Null) => {}
                    (Some(order), ..) => return order.is_lt() != *descends,
                    (None, Cell::Null, _) => return *descends,
                    (None, _, Cell::Null) => return !*descends,
                    (None, ..) => return true,
                }
            }
            false
        };
        batch.retain(&positions((0..batch.len).map(may_beat)));
        Ok(())
    }
}
