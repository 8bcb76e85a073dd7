//! An aggregation that only counts rows becomes a [`Count`], which later rules can extend.

use super::Aggregating;
use crate::functions::Aggregation;
use crate::plan::Planner;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{AggregateCall, Count, Op, Operator, Target};

pub(super) fn apply(planner: &mut Planner<'_>, it: &mut Aggregating) {
    if let Op::Aggregate(aggregate) = &mut it.op
        && (aggregate.calls.iter()).all(|it| counts_rows(it, &planner.frame.plan))
    {
        it.op = Op::Count(Count {
            keys: std::mem::take(&mut aggregate.keys),
            branches: Vec::new(),
            slots: aggregate.calls.iter().map(|it| it.slot).collect(),
        });
    }
}

/// Whether the call is `count(*)`, or counts a variable that the last operators bind in every row.
fn counts_rows(call: &AggregateCall, plan: &[Operator]) -> bool {
    let binds = |slot: Slot| {
        let ops = plan.iter().rev().map(|it| &it.op);
        let mut ops = ops.take_while(|it| {
            matches!(
                it,
                Op::Scan(_) | Op::Expand(..) | Op::Filter(_) | Op::Prefetch(_)
            )
        });
        ops.any(|op| match op {
            Op::Scan(scan) => scan.slot == slot,
            Op::Expand(hop, _) => {
                hop.slot == slot || matches!(hop.to, Target::Bind(it) if it == slot)
            }
            _ => false,
        })
    };
    call.aggregation == Aggregation::Count
        && !call.distinct
        && call
            .arguments
            .iter()
            .all(|it| matches!(it, Expr::Slot(slot) if binds(*slot)))
}
