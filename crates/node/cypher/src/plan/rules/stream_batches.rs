//! Lets the rows of `LOAD CSV` pass through `IN TRANSACTIONS` without being held, so that a file can have any length.
//!
//! A commit moves the store to a later state, so no operator that reads the graph may be running beside it.

use crate::plan::expression::Expr;
use crate::plan::operator::{Op, Operator, Plan};
use crate::plan::walk::{Use, walk};

/// Whether these operators work on values alone, given rows without nodes and relationships.
pub(crate) fn ignores_graph(operators: &[Operator]) -> bool {
    let mut ignores = true;
    walk(operators, &mut |it| match it {
        Use::Plan(plan) => ignores &= plan.iter().all(|it| works_on_values(&it.op)),
        Use::Expr(Expr::Function(function, _)) => ignores &= !function.finds_entities(),
        _ => {}
    });
    ignores
}

fn works_on_values(op: &Op) -> bool {
    match op {
        Op::Count(count) => count.branches.is_empty(),
        _ => matches!(
            op,
            Op::LoadCsv(_)
                | Op::Unwind(..)
                | Op::Filter(_)
                | Op::Project(_)
                | Op::Distinct(_)
                | Op::Aggregate(_)
                | Op::Sort(_)
                | Op::Slice(_)
        ),
    }
}

/// Removes the barriers around the first `IN TRANSACTIONS` of a plan, where that changes no answer.
pub(super) fn apply(plan: &mut Plan) {
    let Some(at) = plan.iter().position(|it| matches!(it.op, Op::Batches(_))) else {
        return;
    };
    let (before, rest) = plan.split_at_mut(at);
    let (
        [before @ .., _barrier],
        [
            Operator {
                op: Op::Batches(batches),
                ..
            },
            after @ ..,
        ],
    ) = (before, rest)
    else {
        return;
    };
    if !before.iter().any(|it| matches!(it.op, Op::LoadCsv(_))) || !ignores_graph(before) {
        return;
    }
    let later = after.get(1..).unwrap_or_default();
    // A limit must not stop the batches, and the rows of a subquery may hold nodes.
    let has_limit = later
        .iter()
        .any(|it| matches!(it.op, Op::Slice(_) | Op::Sort(_)));
    let returns = !matches!(batches.body.last().map(|it| &it.op), Some(Op::Run(_)));
    batches.streams = !returns && !has_limit && ignores_graph(later);
    if batches.streams && matches!(after.first().map(|it| &it.op), Some(Op::Eager(_))) {
        plan.remove(at + 1);
    }
    plan.remove(at - 1);
}
