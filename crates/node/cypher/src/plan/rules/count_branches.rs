//! A count multiplies the degrees of the last expansions, if nothing reads what they bind. Where the row rules some of
//! their matches out, it subtracts those.

use engram_types::planted;

use super::Aggregating;
use crate::plan::Planner;
use crate::plan::expression::{Expr, Labels, Name, Slot, SubqueryResult};
use crate::plan::operator::{Branch, Hop, Op, Operator, Target};
use crate::store::Token;
use crate::syntax::ast::{ComparisonOp, UnaryOp};

/// Keeping a list of matches for each node pays only where an expansion multiplies its rows by so much.
const LISTED_DEGREE_MIN: planted::Limit<f64> = planted::limit(8.0, 0.0);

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
    let inputs = planner.sources.inputs;
    let has_degrees = !inputs.wants_prefetch() || inputs.runs_fragments();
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
        let is_entangled = branches.iter().any(|it| {
            it.distinct_from.contains(&last.relationship)
                || it.other_than.contains(&last.node)
                || it.unless.iter().any(hangs_from_it)
                || hangs_from_it(it) && it.reads_row()
        });
        last.branch.is_listed |= last.branch.reads_row() && branches.iter().any(hangs_from_it);
        // A deleted node has no list.
        let may_list = last.degree >= LISTED_DEGREE_MIN.get() && !planner.follows_deletion;
        if is_needed || is_entangled || last.branch.is_listed && !may_list {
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

/// An expansion at the end of a plan, with conditions that a [`Branch`] can hold at most.
struct LastBranch {
    branch: Branch,
    node: Slot,
    relationship: Slot,
    /// The estimated rows for each incoming one.
    degree: f64,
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
    let mut branch = branch_of(plan[at].number, hop);
    for condition in conditions {
        add_condition(&mut branch, (node, condition), &plan[..at])?;
    }
    let rows_before = last_before(at).map_or(1.0, |it| plan[it].estimated_rows);
    Some(LastBranch {
        branch,
        node,
        relationship: hop.slot,
        degree: plan[at].estimated_rows / rows_before,
        operators,
        details: plan[at].details.clone(),
    })
}

fn branch_of(number: usize, hop: &Hop) -> Branch {
    Branch {
        number,
        from: hop.from,
        direction: hop.direction,
        types: hop.types.clone(),
        labels: Vec::new(),
        is_optional: false,
        distinct_from: hop.distinct_from.clone(),
        other_than: Vec::new(),
        unless: Vec::new(),
        is_listed: false,
        branches: Vec::new(),
    }
}

/// `None` unless it tests a label of `node`, or keeps it apart from a node that the operators `before` have found.
fn add_condition(
    branch: &mut Branch,
    (node, condition): (Slot, &Expr),
    before: &[Operator],
) -> Option<()> {
    if let Some(labels) = demanded_labels(std::slice::from_ref(condition), node) {
        branch.labels.extend(labels);
        return Some(());
    }
    // A variable from elsewhere may be null.
    let other_of = |ends: [Slot; 2]| {
        let other = ends[usize::from(ends[0] == node)];
        let is_found = before.iter().any(|it| match &it.op {
            Op::Scan(scan) => scan.slot == other,
            Op::Expand(hop, _) => matches!(hop.to, Target::Bind(it) if it == other),
            _ => false,
        });
        (ends.contains(&node) && is_found).then_some(other)
    };
    let (inequality, condition) = match condition {
        Expr::Unary(UnaryOp::Not, it) => (ComparisonOp::Equal, &**it),
        other => (ComparisonOp::NotEqual, other),
    };
    match condition {
        Expr::Comparison(left, rest)
            if let (Expr::Slot(left), [(op, Expr::Slot(right))]) = (&**left, &rest[..])
                && *op == inequality =>
        {
            branch.other_than.push(other_of([*left, *right])?);
        }
        Expr::Subquery(subquery)
            if inequality == ComparisonOp::Equal
                && matches!(subquery.result, SubqueryResult::Exists) =>
        {
            let (number, hop, ends) = only_relationship(&subquery.plan)?;
            let mut unless = branch_of(number, hop);
            (unless.from, unless.is_listed) = (other_of(ends)?, true);
            if hop.from == node {
                unless.direction = hop.direction.reversed();
            }
            branch.unless.push(unless);
        }
        _ => return None,
    }
    branch.is_listed = true;
    Some(())
}

/// The number, the hop and the ends of the one relationship between two known nodes for which a plan looks.
fn only_relationship(plan: &[Operator]) -> Option<(usize, &Hop, [Slot; 2])> {
    let (last, before) = plan.split_last()?;
    let Op::Expand(
        hop @ Hop {
            to: Target::Check(to),
            ..
        },
        _,
    ) = &last.op
    else {
        return None;
    };
    let ends = [hop.from, *to];
    let does_nothing = |it: &Operator| match &it.op {
        Op::Filter(tests) => {
            (tests.iter()).all(|it| matches!(it, Expr::IsNode(it) if ends.contains(it)))
        }
        op => matches!(op, Op::Prefetch(_)),
    };
    before
        .iter()
        .all(does_nothing)
        .then_some((last.number, hop, ends))
}
