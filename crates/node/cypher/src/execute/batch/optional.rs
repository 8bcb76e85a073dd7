//! Optional matches on batches.

use engram_types::planted;
use rustc_hash::FxHashSet;

use super::safety::Bound;
use super::{Batch, BatchSink, Column, Demand, Pace};
use crate::error::Result;
use crate::execute::table::key_hash_step;
use crate::execute::{Executor, Flow, Input, proceed};
use crate::plan::operator::{Op, Operator};
use crate::store::{NO_HANDLE, Way};

/// Matching again from a node with fewer relationships costs less than taking its rows from the cache of results.
const REUSED_DEGREE_MIN: planted::Limit = planted::limit(16, 3);

impl<'a: 'v, 'v> Executor<'a> {
    /// The plan of an optional match, unless it runs once for each row, where its results are kept.
    #[inline]
    pub(super) fn joined_plan(
        &self,
        operator: &'v Operator,
        batch: &Batch<'v>,
        pace: &Pace,
    ) -> Option<&'v [Operator]> {
        let has_rows = !batch.is_current_row() && self.columns.is_some();
        has_rows.then(|| operator.joint_plan())?.filter(|plan| {
            pace.holds_batches()
                || Bound::of(batch).pass(&operator.op)
                || self.repeats_matches(plan, batch) != Some(true)
        })
    }

    pub(super) fn optional_batch(
        &mut self,
        plan: &'v [Operator],
        batch: &Batch<'v>,
        demand: Demand,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        // The plan carries along the position of each row, in a slot that nothing reads.
        let (origin, mut marked) = (self.row.len() - 1, batch.clone());
        marked
            .columns
            .push((origin, Column::Nodes((0..batch.len as u32).collect())));
        let (mut next, first_own) = (0, marked.columns.len());
        self.enter_stage(&Input::of(plan))?;
        let outcome = self.run_steps(plan, marked, demand.holding(), &mut |it, matches| {
            let (mut outer, mut inner) = (
                Vec::with_capacity(2 * matches.len),
                Vec::with_capacity(2 * matches.len),
            );
            for (at, &row) in matches.nodes(origin).unwrap_or_default().iter().enumerate() {
                for unmatched in next..row {
                    outer.push(unmatched);
                    inner.push(NO_HANDLE);
                }
                outer.push(row);
                inner.push(at as u32);
                next = row + 1;
            }
            let (mut joined, own) = (batch.pick(&outer), &matches.columns[first_own..]);
            joined
                .columns
                .extend(own.iter().map(|(slot, it)| (*slot, it.pick(&inner))));
            sink(it, joined)
        });
        self.running_operators -= plan.len();
        // The rows without a match that precede a failed one come before its error.
        let end = match (&outcome, self.failed_row.take()) {
            (Ok(Flow::Continue), _) => batch.len as u32,
            (Err(_), Some(failed)) => failed,
            _ => return outcome,
        };
        let mut rest = batch.pick(&Vec::from_iter(next..end));
        let nulls = vec![NO_HANDLE; rest.len];
        for operator in plan {
            match &operator.op {
                Op::Expand(hop, _) => rest.bind((hop, self.is_read), &nulls, &nulls),
                Op::VariableExpand(it) => {
                    let slots = it.hop.filled_slots(self.is_read);
                    (rest.columns).extend(slots.map(|it| (it, Column::Nodes(nulls.clone()))));
                }
                _ => {}
            }
        }
        if rest.len > 0 {
            proceed!(sink(self, rest));
        }
        outcome
    }

    /// Tells an enclosing optional match the row at which a step fails. The step must have passed on all before it.
    pub(super) fn note_failure(&mut self, batch: &Batch<'_>, at: usize) {
        batch.load(at, &mut self.row);
        // In a fragment, later steps may still hold rows back. The statement's node runs it again after an error.
        let origins = batch
            .nodes(self.row.len() - 1)
            .filter(|_| self.worker.is_none());
        self.failed_row = origins.map(|it| it[at]);
    }

    /// Whether most rows would repeat the costly match of an earlier one.
    fn repeats_matches(&self, plan: &[Operator], batch: &Batch<'v>) -> Option<bool> {
        let mut keys = vec![0; batch.len];
        for slot in &self.program.reusables.get(&plan.first()?.number)?.inputs {
            if batch.column(*slot).is_some() {
                for (at, key) in keys.iter_mut().enumerate() {
                    *key = key_hash_step(*key, batch.column(*slot)?.hash(at));
                }
            }
        }
        let hop = plan.iter().find_map(|it| match &it.op {
            Op::Expand(hop, _) => Some(hop),
            Op::VariableExpand(it) => Some(&it.hop),
            _ => None,
        })?;
        let (direction, types) = (hop.direction, &hop.types[..]);
        let is_costly = || {
            let degrees = (self.columns()?).degree_bounds(
                &batch.handles(hop.from, &self.row)?,
                Way { direction, types },
            );
            let edges: usize = degrees.iter().map(|it| *it as usize).sum();
            let hops = plan.iter().filter(|it| !matches!(it.op, Op::Filter(_)));
            let goes_on = hops.count() > 1 || plan.iter().any(|it| !it.subqueries.is_empty());
            Some(goes_on || edges >= REUSED_DEGREE_MIN.get() * batch.len)
        };
        (2 * FxHashSet::from_iter(keys).len() <= batch.len).then(is_costly)?
    }
}
