//! Tells a remote store the lookups of many rows before the first is made.

use std::ops::{Bound, Range};

use super::batch::Demand;
use super::nested::{PREFETCH_ROWS_MAX, PREFETCH_ROWS_MIN};
use super::table::Table;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::{Expr, Slot};
use crate::plan::look_ahead::{EndSearch, RowLookup, ends_found_first};
use crate::plan::operator::{LookAhead, Operator};
use crate::store::{Selection, Store as _, Test};
use crate::value::Value;

/// The pairs of nodes in one hint, and the longest id among them. Further ones are looked up one by one.
const HINTED_PAIRS_MAX: usize = 16 << 10;
const HINTED_ID_BYTES_MAX: usize = 512;
const HINTED_RANGE_BYTES_MAX: usize = 1 << 10;

/// Some rows of a table, and its slots.
type Rows<'t> = (&'t Table<'t>, Range<usize>, &'t [Slot]);

/// What the ends of a range take. More than any hint may, for another test.
fn range_bytes(test: &Test) -> usize {
    let bytes = |end: &Bound<Value>| match end {
        Bound::Included(it) | Bound::Excluded(it) => it.size_bytes(),
        Bound::Unbounded => 0,
    };
    match test {
        Test::Range(low, high) => bytes(low) + bytes(high),
        Test::StartsWith(prefix) => 2 * prefix.len(),
        _ => usize::MAX,
    }
}

impl<'a> Executor<'a> {
    /// The last row of a batch is the current one, so replaying a batch leaves the slots as earlier operators set them.
    pub(super) fn look_ahead(
        &mut self,
        (op, next): (&LookAhead, Option<&Operator>),
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (mut table, mut rows_max) = (
            Table::new(self.budget, op.saved.len()),
            PREFETCH_ROWS_MIN.get(),
        );
        let mut flush = |it: &mut Self, table: &mut Table<'a>| -> Result<Flow> {
            let rows = (&*table, 0..table.len(), &op.saved[..]);
            it.announce(&op.lookups, rows.clone())?;
            if let Some(plan) = next.and_then(|it| it.op.plan_for_each_row()) {
                it.announce_found_ends(plan, rows)?;
            }
            let flow = it.replay(table, &op.saved, sink);
            table.clear();
            flow
        };
        let outcome = self.produce_rows(input, &mut |it| {
            let _ = table.save(&it.row, &op.saved)?;
            if table.len() < rows_max {
                return Ok(Flow::Continue);
            }
            rows_max = (rows_max * 4).min(PREFETCH_ROWS_MAX.get());
            flush(it, &mut table)
        });
        // The rows before an error may be all that the statement needs.
        if table.len() > 0 {
            proceed!(flush(self, &mut table));
        }
        outcome
    }

    /// For a plan that is about to run once for each of these rows.
    pub(super) fn look_ahead_of_plan(&mut self, plan: &[Operator], rows: Rows<'_>) -> Result<()> {
        let store = self.graph.store;
        if !store.wants_prefetch() {
            return Ok(());
        }
        self.announce(&RowLookup::all_of(plan, store), rows.clone())?;
        self.announce_found_ends(plan, rows)
    }

    /// Announces the relationships that a plan may create between the nodes that it looks up first.
    fn announce_found_ends(
        &mut self,
        plan: &[Operator],
        (table, rows, slots): Rows<'_>,
    ) -> Result<()> {
        let found_first = (rows.len() > 1).then(|| ends_found_first(plan, self.graph.store));
        let Some((searches, ends)) = found_first.flatten() else {
            return Ok(());
        };
        // The lookups run twice, but only the second run counts, and reports errors.
        let (row_counts, mut pairs) = (self.row_counts.take(), Vec::new());
        for at in rows.take(HINTED_PAIRS_MAX) {
            self.load(table.row(at), slots);
            if self.find_ends(&searches, &ends, &mut pairs).is_err() {
                break;
            }
        }
        self.row_counts = row_counts;
        self.graph.prefetch_pairs(&pairs)
    }

    /// Follows the first row of each search.
    fn find_ends(
        &mut self,
        searches: &[EndSearch<'_>],
        ends: &[[Expr; 2]],
        pairs: &mut Vec<[Value; 2]>,
    ) -> Result<()> {
        let Some((search, rest)) = searches.split_first() else {
            self.add_pairs(ends, pairs);
            return Ok(());
        };
        let mut is_found = false;
        let _ = self.run(search.plan, Demand::FIRST, &mut |it| {
            is_found = true;
            it.find_ends(rest, ends, pairs).map(|()| Flow::Stop)
        })?;
        if let Some((slot, id)) = search.or_id.filter(|_| !is_found) {
            self.row[slot] = self.evaluate(id)?;
            self.find_ends(rest, ends, pairs)?;
        }
        Ok(())
    }

    /// The creation itself reports an error, if its row is reached.
    fn add_pairs(&mut self, ends: &[[Expr; 2]], pairs: &mut Vec<[Value; 2]>) {
        let is_end = |it: &Value| match it {
            Value::String(id) => id.len() <= HINTED_ID_BYTES_MAX,
            other => matches!(other, Value::Node(_)),
        };
        for pair in ends
            .iter()
            .take(HINTED_PAIRS_MAX.saturating_sub(pairs.len()))
        {
            if let [Ok(start), Ok(end)] = pair.each_ref().map(|it| self.evaluate(it)) {
                pairs.extend((is_end(&start) && is_end(&end)).then_some([start, end]));
            }
        }
    }

    fn announce(&mut self, lookups: &[RowLookup], (table, rows, slots): Rows<'_>) -> Result<()> {
        let starts = rows.clone().step_by(PREFETCH_ROWS_MAX.get());
        for (start, lookup) in starts.flat_map(|start| lookups.iter().map(move |it| (start, it))) {
            let mut keys = Vec::from_iter(lookup.keys.iter().map(|it| (it.0, Vec::<Value>::new())));
            let (mut held, mut pairs, mut ranges) = (self.budget.reserve(), Vec::new(), Vec::new());
            for at in start..rows.end.min(start + PREFETCH_ROWS_MAX.get()) {
                self.budget
                    .work(keys.len() + lookup.range.len() + lookup.pairs.len())?;
                self.load(table.row(at), slots);
                for ((_, expr), (_, values)) in lookup.keys.iter().zip(&mut keys) {
                    // The lookup itself reports an error, if its row is reached.
                    if let Ok(value) = self.evaluate(expr)
                        && held.grow(expr.new_bytes(&value)).is_ok()
                    {
                        values.push(value);
                    }
                }
                if let Ok(Some(range)) = self.predicates(&lookup.range)
                    && let [only] = &range[..]
                    && range_bytes(&only.test) <= HINTED_RANGE_BYTES_MAX
                {
                    ranges.push(Selection::new(lookup.labels.clone(), range));
                }
                self.add_pairs(&lookup.pairs, &mut pairs);
            }
            self.graph.store.prefetch_ranges(&ranges)?;
            self.graph.store.prefetch_lookups(&lookup.labels, &keys)?;
            self.graph.prefetch_pairs(&pairs)?;
        }
        Ok(())
    }
}
