//! Keeps the results of nested plans by the values that they read, until the next write.

use std::hash::{Hash, Hasher};

use engram_types::planted;

use super::batch::Demand;
use super::cache::Kept;
use super::table::is_same;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::{Slot, Subquery};
use crate::plan::operator::Operator;
use crate::plan::rules::reuse_results::Reusable;
use crate::value::Value;

/// A plan that takes less work is run again, which costs about as much as keeping its result.
const KEPT_WORK_MIN: planted::Limit<u64> = planted::limit(16, 2);
/// The bytes of rows that a plan's first run for some values keeps. Most never come again, so more are kept only by
/// the second run.
const FIRST_RUN_BYTES_MAX: planted::Limit = planted::limit(1 << 10, 64);

/// A number that tells a plan from the others in its cache, and the values of its inputs.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Run(usize, Vec<Exact>);

impl Run {
    pub fn new(number: usize, inputs: &[Slot], row: &[Value]) -> Self {
        let inputs = inputs.iter().map(|it| Exact(row[*it].clone()));
        Self(number, inputs.collect())
    }

    pub fn bytes(&self) -> usize {
        self.1.iter().map(|it| it.0.size_bytes()).sum()
    }
}

/// A value that equals only what no expression can tell from it, so 1 differs from 1.0. A list or a map equals only
/// itself, so that the cost of a comparison does not grow with it.
struct Exact(Value);

impl PartialEq for Exact {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Value::Float(a), Value::Float(b)) => a.to_bits() == b.to_bits(),
            (Value::Float(_), _) | (_, Value::Float(_)) => false,
            (Value::DateTime(a), Value::DateTime(b)) => std::ptr::eq(&**a, &**b),
            (Value::Point(a), Value::Point(b)) => std::ptr::eq(&**a, &**b),
            (a @ (Value::List(_) | Value::Map(_)), b) => is_same(a, b),
            (a, b) => a == b,
        }
    }
}

impl Eq for Exact {}

impl Hash for Exact {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match &self.0 {
            Value::DateTime(it) => std::ptr::hash(&**it, state),
            Value::Point(it) => std::ptr::hash(&**it, state),
            Value::List(it) => it.as_ptr().hash(state),
            Value::Map(it) => it.entries().as_ptr().hash(state),
            other => other.hash(state),
        }
    }
}

/// The outputs of a run, one row after another, or the value of an expression.
#[derive(Default)]
pub(super) struct Outputs {
    rows: usize,
    values: Vec<Value>,
    bytes: usize,
}

/// `None` if the outputs were too large to keep.
pub(super) type Outcome = Option<Outputs>;

/// A plan whose result can be kept, by the number of its first operator.
type Reuse<'a> = (usize, &'a Reusable);

fn run_of((number, reusable): Reuse<'_>, row: &[Value]) -> Run {
    Run::new(number, &reusable.inputs, row)
}

impl<'a> Executor<'a> {
    fn reuse_of(&self, plan: &[Operator]) -> Option<Reuse<'a>> {
        let number = plan.first()?.number;
        Some((number, self.program.reusables.get(&number)?))
    }

    fn take_result(&mut self, reuse: Reuse<'_>) -> Option<Kept<'a, Outcome>> {
        (self.results).take(self.graph.buffer.version, || run_of(reuse, &self.row))
    }

    fn put_result(&mut self, run: Run, version: u64, kept: Kept<'a, Outcome>) {
        let bytes = run.bytes() + kept.value.as_ref().map_or(0, |it| it.bytes);
        self.results.put(version, run, kept, bytes);
    }

    pub(super) fn subquery_once(&mut self, subquery: &Subquery) -> Result<Value> {
        let Some(reuse) = self.reuse_of(&subquery.plan) else {
            return self.subquery(subquery);
        };
        let (version, before) = (self.graph.buffer.version, self.budget.work_done());
        let known = self.take_result(reuse);
        let value = match known.as_ref().and_then(|it| it.value.as_ref()) {
            Some(outputs) => outputs.values[0].clone(),
            None => self.subquery(subquery)?,
        };
        let is_costly = self.budget.work_done() - before >= KEPT_WORK_MIN.get();
        let new = || {
            self.results.keep(Some(Outputs {
                rows: 1,
                values: vec![value.clone()],
                bytes: value.size_bytes(),
            }))
        };
        if let Some(kept) = known.or_else(|| is_costly.then(new)) {
            self.put_result(run_of(reuse, &self.row), version, kept);
        }
        Ok(value)
    }

    /// As [`Self::run`]. Rows are kept while they pass, so a plan never runs further than its consumer wants.
    pub(super) fn run_once(
        &mut self,
        plan: &[Operator],
        demand: Demand,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let Some(reuse @ (_, Reusable { outputs: slots, .. })) = self.reuse_of(plan) else {
            return self.run(plan, demand, sink);
        };
        // The consumer may load other rows, so the inputs are read first.
        let (version, run) = (self.graph.buffer.version, run_of(reuse, &self.row));
        let known = self.take_result(reuse);
        let (flow, kept) = match known.as_ref().map(|it| &it.value) {
            Some(Some(outputs)) => {
                let flow = self.replay_outputs(outputs, slots, sink)?;
                self.vacate(plan.last())?;
                (flow, known)
            }
            Some(None) => self.record((plan, demand), slots, self.results.bytes_max(), sink)?,
            None => self.record((plan, demand), slots, FIRST_RUN_BYTES_MAX.get(), sink)?,
        };
        if let Some(kept) = kept {
            self.put_result(run, version, kept);
        }
        Ok(flow)
    }

    fn replay_outputs(
        &mut self,
        outputs: &Outputs,
        slots: &[Slot],
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        for at in 0..outputs.rows {
            self.budget.work(1)?;
            self.load(&outputs.values[at * slots.len()..], slots);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// Also returns the outcome, if the run was complete, and took more work than repeating its rows would.
    fn record(
        &mut self,
        (plan, demand): (&[Operator], Demand),
        slots: &[Slot],
        bytes_max: usize,
        sink: Sink<'_, 'a>,
    ) -> Result<(Flow, Option<Kept<'a, Outcome>>)> {
        let (mut outcome, mut held) = (Some(Outputs::default()), self.budget.reserve());
        let (mut is_complete, mut excused) = (true, self.budget.work_done());
        let flow = self.run(plan, demand, &mut |it| {
            if let Some(outputs) = &mut outcome {
                let values = slots.iter().map(|slot| &it.row[*slot]);
                outputs.bytes += values.clone().map(Value::size_bytes).sum::<usize>();
                outputs.rows += 1;
                outputs.values.extend(values.cloned());
                if outputs.bytes > bytes_max || held.cover(outputs.bytes).is_err() {
                    outcome = None;
                    held.clear();
                }
            }
            let before = it.budget.work_done();
            let flow = sink(it)?;
            // Besides the work of the consumer, that of producing a row and that of repeating it.
            excused += it.budget.work_done() - before + 2;
            is_complete &= flow == Flow::Continue;
            Ok(flow)
        })?;
        let is_costly = self.budget.work_done() >= excused + KEPT_WORK_MIN.get();
        Ok((
            flow,
            (is_complete && is_costly).then(|| self.results.keep(outcome)),
        ))
    }
}
