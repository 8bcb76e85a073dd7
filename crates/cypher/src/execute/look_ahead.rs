//! Tells a remote store the lookups of many rows before the first is made.

use std::ops::Range;

use super::nested::{PREFETCH_ROWS_MAX, PREFETCH_ROWS_MIN};
use super::table::Table;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::look_ahead::RowLookup;
use crate::plan::operator::{LookAhead, Operator};
use crate::value::Value;

impl<'a> Executor<'a> {
    /// The last row of a batch is the current one, so replaying a batch leaves the slots as earlier operators set them.
    pub(super) fn look_ahead(
        &mut self,
        op: &LookAhead,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (mut table, mut rows_max) =
            (Table::new(self.budget, op.saved.len()), PREFETCH_ROWS_MIN);
        let mut flush = |it: &mut Self, table: &mut Table<'a>| -> Result<Flow> {
            it.announce(&op.lookup, (&*table, 0..table.len(), &op.saved))?;
            let flow = it.replay(table, &op.saved, sink);
            table.clear();
            flow
        };
        let outcome = self.produce(input, &mut |it| {
            let _ = table.save(&it.row, &op.saved)?;
            if table.len() < rows_max {
                return Ok(Flow::Continue);
            }
            rows_max = (rows_max * 4).min(PREFETCH_ROWS_MAX);
            flush(it, &mut table)
        });
        // The rows before an error may be all that the statement needs.
        if table.len() > 0 {
            proceed!(flush(self, &mut table));
        }
        outcome
    }

    /// For a plan that is about to run once for each of these rows.
    pub(super) fn look_ahead_of_plan(
        &mut self,
        plan: &[Operator],
        rows: (&Table<'_>, Range<usize>, &[Slot]),
    ) -> Result<()> {
        let store = self.graph.store;
        let first = plan.first().filter(|_| store.wants_prefetch());
        match first.and_then(|it| RowLookup::of(&it.op, store)) {
            Some(lookup) => self.announce(&lookup, rows),
            None => Ok(()),
        }
    }

    fn announce(
        &mut self,
        lookup: &RowLookup,
        (table, rows, slots): (&Table<'_>, Range<usize>, &[Slot]),
    ) -> Result<()> {
        for start in rows.clone().step_by(PREFETCH_ROWS_MAX) {
            let mut keys = Vec::from_iter(lookup.keys.iter().map(|it| (it.0, Vec::<Value>::new())));
            let mut held = self.budget.reserve();
            for at in start..rows.end.min(start + PREFETCH_ROWS_MAX) {
                self.budget.work(keys.len())?;
                self.load(table.row(at), slots);
                for ((_, expr), (_, values)) in lookup.keys.iter().zip(&mut keys) {
                    // The lookup itself reports an error, if its row is reached.
                    if let Ok(value) = self.evaluate(expr)
                        && held.grow(expr.new_bytes(&value)).is_ok()
                    {
                        values.push(value);
                    }
                }
            }
            self.graph.store.prefetch_lookups(&lookup.labels, &keys)?;
        }
        Ok(())
    }
}
