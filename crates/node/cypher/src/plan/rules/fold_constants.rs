//! Literals and parameters decide parts of a condition, so that `$x IS NULL OR p.name = $x` is a lookup.

use crate::error::Result;
use crate::plan::expression::Expr;
use crate::plan::pattern::{Condition, Pattern};
use crate::plan::{Planner, Term};
use crate::syntax::ast::ComparisonOp;

pub(super) fn apply(planner: &Planner<'_>, pattern: &mut Pattern) -> Result<()> {
    let mut at = 0;
    while at < pattern.conditions.len() {
        // What replaces a condition may fold further.
        at += usize::from(!fold(planner, pattern, at)?);
    }
    Ok(())
}

/// Returns whether it has replaced the condition.
fn fold(planner: &Planner<'_>, pattern: &mut Pattern, at: usize) -> Result<bool> {
    let condition = &pattern.conditions[at];
    if condition.term.is_random || condition.is_lenient() {
        return Ok(false);
    }
    let folded = live_branches(planner, condition).or_else(|| known_side(planner, condition));
    let Some(mut folded) = folded else {
        return Ok(false);
    };
    let may_fail = |it: &Condition| planner.may_fail(&it.term.expr);
    // Dropping a condition gains less than testing another twice would cost.
    if folded.is_empty() && pattern.conditions.iter().any(may_fail) {
        return Ok(false);
    }
    // What may fail has to wait, and is then of no use to a lookup or to the search for a shortest path.
    if (pattern.has_shortest() || condition.guides_plan()) && folded.iter().any(may_fail)
        || !planner.defer_failures(pattern, Some(at))?
    {
        return Ok(false);
    }
    for condition in folded.iter_mut().filter(|it| may_fail(it)) {
        *condition = pattern.defer(condition.clone());
    }
    pattern.conditions.splice(at..=at, folded);
    Ok(true)
}

/// What remains of an `OR`, if some of its parts are known.
fn live_branches(planner: &Planner<'_>, condition: &Condition) -> Option<Vec<Condition>> {
    let holds = |it: &Condition| Some(planner.known_truth(&it.term.expr)? == Some(true));
    (condition.branches.iter().flatten()).find_map(holds)?;
    let mut branches = condition.branches.clone();
    branches.retain(|branch| !branch.iter().any(|it| holds(it) == Some(false)));
    (branches.iter_mut()).for_each(|branch| branch.retain(|it| holds(it).is_none()));
    match branches.len() {
        0 => None,
        _ if branches.iter().any(Vec::is_empty) => Some(Vec::new()),
        1 => branches.pop(),
        _ => Some(vec![Condition {
            facts: condition.facts.clone(),
            ..Condition::any_of(branches, condition.text)
        }]),
    }
}

/// An equality such as `p.name = coalesce($x, p.name)`, with the value of the side that only seems to read the row.
fn known_side(planner: &Planner<'_>, condition: &Condition) -> Option<Vec<Condition>> {
    let [left, right] = condition.sides.as_ref()?;
    let (other, value) = [(left, right), (right, left)].into_iter().find_map(|it| {
        let known = Some(it.1).filter(|it| !it.reads.is_empty())?;
        Some((it.0, planner.known_value(&known.expr)?))
    })?;
    let value = Term::plain(Expr::Constant(value), Vec::new());
    let folded = Condition::comparison(other.clone(), ComparisonOp::Equal, value, condition.text);
    Some(vec![folded])
}
