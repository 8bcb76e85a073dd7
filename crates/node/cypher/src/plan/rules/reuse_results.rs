//! A nested plan that only reads runs once for each distinct value of the variables that it reads.
//!
//! The rule finds those variables. The executor keeps the results, and drops them at every write.

use rustc_hash::FxHashMap;

use crate::plan::Planner;
use crate::plan::expression::Slot;
use crate::plan::operator::Operator;

/// By the number of a nested plan's first operator.
pub(crate) type Reusables = FxHashMap<usize, Reusable>;

pub(crate) struct Reusable {
    /// The slots of enclosing plans that it reads.
    pub inputs: Vec<Slot>,
    /// Its slots that enclosing plans read.
    pub outputs: Vec<Slot>,
}

/// The planner's counts before a nested plan is built.
#[derive(Clone, Copy)]
pub(in crate::plan) struct Start {
    reads: usize,
    slots: usize,
    effects: usize,
}

fn effects(planner: &Planner<'_>) -> usize {
    planner.write_count + planner.random_calls + planner.external_calls
}

pub(in crate::plan) fn start(planner: &Planner<'_>) -> Start {
    Start {
        reads: planner.reads.len(),
        slots: planner.slots.len(),
        effects: effects(planner),
    }
}

pub(in crate::plan) fn apply(
    planner: &mut Planner<'_>,
    start: Start,
    plan: &[Operator],
    outputs: Vec<Slot>,
) {
    if let Some(first) = plan.first()
        && effects(planner) == start.effects
    {
        let inputs = planner.reads_since(start.reads, start.slots);
        (planner.reusables).insert(first.number, Reusable { inputs, outputs });
    }
}
