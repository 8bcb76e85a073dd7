//! A nested pattern that is joined with its rows on a computed value starts at the node of that value.
//!
//! Its scan is then hashed, so it yields few nodes for each row, however large its label is.

use crate::error::Result;
use crate::plan::Planner;
use crate::plan::pattern::{Attribute, Pattern};

/// A pattern that is expected to run less often does not repay a table.
const RUNS_MIN: f64 = 4.0;

pub(super) fn apply(planner: &Planner<'_>, pattern: &mut Pattern) -> Result<()> {
    let mut facts = pattern.conditions.iter().flat_map(|it| &it.facts);
    // After other operators, the pattern gets a hash join. A write drops the table.
    if planner.frame.runs < RUNS_MIN
        || planner.sources.writes
        || !planner.frame.plan.is_empty()
        || pattern.nodes.len() < 2
        || pattern.has_shortest()
        || pattern.nodes.iter().any(|it| it.is_bound)
        || facts.any(|it| !matches!(it.attribute, Attribute::Label(_)))
    {
        return Ok(());
    }
    let is_outer = |slots: &[usize]| slots.iter().all(|it| *it < pattern.first_slot);
    let key = pattern.conditions.iter().enumerate().find_map(|(at, it)| {
        let (slot, ..) = it.computed_keys().find(|it| is_outer(&it.2.reads))?;
        Some((at, pattern.nodes.iter().position(|it| it.slot == slot)?))
    });
    if let Some((at, node)) = key
        && planner.defer_failures(pattern, Some(at))?
    {
        if planner.may_fail(&pattern.conditions[at].term.expr) {
            pattern.conditions[at] = pattern.defer(pattern.conditions[at].clone());
        }
        pattern.nodes[node].is_hashed = true;
    }
    Ok(())
}
