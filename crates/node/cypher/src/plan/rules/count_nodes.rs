//! The count of all nodes, or of those with one label, comes from the store's counter.

use super::{Aggregating, demanded_labels};
use crate::plan::Planner;
use crate::plan::operator::{Op, Operator};
use crate::store::Token;

pub(super) fn apply(planner: &mut Planner<'_>, it: &mut Aggregating) {
    let plan = &mut planner.frame.plan;
    if let Op::Count(count) = &it.op
        && let ([], &[slot]) = (&count.keys[..], &count.slots[..])
        && let Some(label) = scanned_label(plan)
    {
        it.replaced = plan.drain(..).take(1).map(|it| it.details).collect();
        it.op = Op::CountNodes(label, slot);
    }
}

/// If the plan only yields all nodes or those of one label: that label.
pub(crate) fn scanned_label(plan: &[Operator]) -> Option<Option<Token>> {
    let mut ops = plan
        .iter()
        .map(|it| &it.op)
        .filter(|it| !matches!(it, Op::Prefetch(_)));
    let (scan, labels) = match (ops.next()?, ops.next(), ops.next()) {
        (Op::Scan(scan), None, _) => (scan, Vec::new()),
        (Op::Scan(scan), Some(Op::Filter(tests)), None) => {
            (scan, demanded_labels(tests, scan.slot)?)
        }
        _ => return None,
    };
    (scan.seeks.is_empty() && labels.len() <= 1).then(|| labels.first().copied())
}
