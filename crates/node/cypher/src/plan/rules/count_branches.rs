//! A count multiplies the degrees of the last expansions, if nothing reads what they bind.

use engram_types::planted;

use super::Aggregating;
use crate::plan::Planner;
use crate::plan::expression::{Expr, Labels, Name, Slot};
use crate::plan::operator::{Branch, Op, Operator, Target};
use crate::store::Token;

pub(super) fn apply(planner: &mut Planner<'_>, aggregating: &mut Aggregating) {
    let Aggregating {
        op: Op::Count(count),
        read,
        replaced,
    } = aggregating
    else {
        return;
    };
    let (plan, branches) = (&mut planner.frame.plan, &mut count.branches);
    // Without fragments, a remote store gains more from reading in batches.
    let graph = planner.sources.graph;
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
        replaced.insert(0, last.details);
        plan.truncate(plan.len() - last.operators);
        let is_for_lists =
            |it: &mut Operator| matches!(&it.op, Op::Prefetch(it) if it.relationships.is_some());
        prefetch = plan.pop_if(is_for_lists);
    }
    // That of the first branch serves all.
    plan.extend(prefetch);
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
