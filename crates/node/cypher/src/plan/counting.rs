//! Plans an aggregation that only counts rows, so that it need not produce them.

use engram_types::planted;

use super::Planner;
use super::expression::{Expr, Labels, Name, Slot};
use super::operator::{Aggregate, AggregateCall, Branch, Count, Op, Operator, Target};
use crate::functions::Aggregation;
use crate::store::Token;

impl Planner<'_> {
    /// The cheapest operator for an aggregation whose keys read the slots `read`, with the details of the operators
    /// that it replaces at the end of the plan. No key may be random.
    pub(super) fn aggregation(&mut self, aggregate: Aggregate, read: &[Slot]) -> (Op, Vec<String>) {
        let plan = &mut self.frame.plan;
        if !aggregate.calls.iter().all(|it| counts_rows(it, plan)) {
            return (Op::Aggregate(aggregate), Vec::new());
        }
        if let ([], [call]) = (&aggregate.keys[..], &aggregate.calls[..])
            && let Some(label) = scanned_label(plan)
        {
            let details = plan.drain(..).take(1).map(|it| it.details);
            return (Op::CountNodes(label, call.slot), details.collect());
        }
        let (mut branches, mut details) = (Vec::<Branch>::new(), Vec::new());
        // Without fragments, a remote store gains more from reading in batches.
        let graph = self.sources.graph;
        let has_degrees = !graph.wants_prefetch() || graph.runs_fragments();
        let mut prefetch = None;
        while has_degrees && let Some(mut last) = last_branch(plan) {
            let hangs_from_it = |it: &Branch| it.from == last.node;
            // An optional branch without matches still counts one row, in which all that hangs from it is null.
            let is_needed = read.contains(&last.node)
                || read.contains(&last.relationship)
                || (last.branch.is_optional
                    && branches.iter().any(hangs_from_it)
                    && !planted!("query-count-keeps-null-branch"));
            // The matches that a row has used are subtracted, so the row must hold them and the start of their branch.
            let subtracts = |it: &Branch| !it.distinct_from.is_empty();
            let is_entangled = branches.iter().any(|it| {
                it.distinct_from.contains(&last.relationship)
                    || hangs_from_it(it) && (subtracts(it) || subtracts(&last.branch))
            });
            if is_needed || is_entangled {
                break;
            }
            last.branch.branches = branches.extract_if(.., |it| hangs_from_it(it)).collect();
            branches.insert(0, last.branch);
            details.insert(0, last.details);
            plan.truncate(plan.len() - last.operators);
            let is_for_lists = |it: &mut Operator| matches!(&it.op, Op::Prefetch(it) if it.relationships.is_some());
            prefetch = plan.pop_if(is_for_lists);
        }
        // That of the first branch serves all.
        plan.extend(prefetch);
        let count = Count {
            keys: aggregate.keys,
            branches,
            slots: aggregate.calls.iter().map(|it| it.slot).collect(),
        };
        (Op::Count(count), details)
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

/// The labels that a filter demands of the node in `slot`, if it does nothing else.
pub(crate) fn demanded_labels(conditions: &[Expr], slot: Slot) -> Option<Vec<Token>> {
    let labels = conditions.iter().map(|condition| match condition {
        Expr::HasLabels(node, labels) => match (&**node, &**labels) {
            (Expr::Slot(node), Labels::All(Name::Static(label))) if *node == slot => Some(*label),
            _ => None,
        },
        _ => None,
    });
    labels.collect()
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

/// An expansion at the end of a plan, with a test of labels at most.
struct LastBranch {
    branch: Branch,
    node: Slot,
    relationship: Slot,
    operators: usize,
    details: String,
}

fn last_branch(plan: &[Operator]) -> Option<LastBranch> {
    let last_before = |end: usize| plan[..end].iter().rposition(|it| !it.is_prefetch());
    let last = last_before(plan.len())?;
    let (conditions, at) = match &plan[last].op {
        Op::Optional(inner, _) => {
            let prefetches = inner.iter().take_while(|it| it.is_prefetch()).count();
            let mut branch =
                last_branch(inner).filter(|it| prefetches + it.operators == inner.len())?;
            (branch.branch.is_optional, branch.operators) = (true, plan.len() - last);
            return Some(branch);
        }
        Op::Filter(conditions) => (&conditions[..], last_before(last)?),
        _ => (&[][..], last),
    };
    let operators = plan.len() - at;
    let Op::Expand(hop, _) = &plan[at].op else {
        return None;
    };
    let Target::Bind(node) = hop.to else {
        return None;
    };
    let branch = Branch {
        number: plan[at].number,
        from: hop.from,
        direction: hop.direction,
        types: hop.types.clone(),
        labels: demanded_labels(conditions, node)?,
        is_optional: false,
        distinct_from: hop.distinct_from.clone(),
        branches: Vec::new(),
    };
    Some(LastBranch {
        branch,
        node,
        relationship: hop.slot,
        operators,
        details: plan[at].details.clone(),
    })
}
