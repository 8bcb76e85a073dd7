//! `all(r IN relationships(p) WHERE ..)` and its kin are tested at each step of the search for paths.
//!
//! Where that decides the condition, it is not tested again. Nothing may then read the path, so that a search for its
//! ends can replace the listing of paths.

use crate::error::Result;
use crate::plan::Planner;
use crate::plan::expression::{Expr, Slot};
use crate::plan::pattern::{EdgeKind, Pattern};
use crate::syntax::analysis;
use crate::syntax::ast::{self, ComparisonOp, ExprKind, Literal, LogicalOp, Quantifier, UnaryOp};

/// What a list holds of some edges.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Members {
    Relationships,
    Nodes,
    /// At least the nodes between the ends.
    InnerNodes,
}

/// Returns whether the steps decide the condition.
pub(in crate::plan) fn apply<'q>(
    planner: &mut Planner<'q>,
    pattern: &mut Pattern,
    condition: &'q ast::Expr,
) -> Result<bool> {
    let ExprKind::Quantified(quantifier @ (Quantifier::All | Quantifier::None), iteration) =
        &condition.kind
    else {
        return Ok(false);
    };
    let (Some(predicate), Some((slots, members))) = (
        &iteration.predicate,
        iterated_edges(planner, pattern, &iteration.list),
    ) else {
        return Ok(false);
    };
    if analysis::is_random(predicate) || analysis::any_part(predicate, &analysis::is_subquery) {
        return Ok(false);
    }
    let mut decided = 0;
    for at in 0..pattern.edges.len() {
        let edge = &pattern.edges[at];
        let (filter, is_shortest) = match &edge.kind {
            _ if !slots.contains(&edge.slot) => continue,
            EdgeKind::Variable(_, filter) if members != Members::InnerNodes => (filter, false),
            EdgeKind::Shortest(_, filter, it) if it.follows_conditions => (filter, true),
            _ => continue,
        };
        let step = match members {
            Members::Relationships => filter.relationship,
            Members::Nodes | Members::InnerNodes => filter.node,
        };
        let term =
            planner.with_variable(&iteration.variable.text, step, |it| it.compiled(predicate))?;
        // A shortest path runs after all nodes are bound.
        let is_known = |it: &Slot| {
            *it == step || *it < pattern.first_slot || is_shortest && pattern.has_node(*it)
        };
        if !term.reads.iter().all(is_known) {
            continue;
        }
        let mut test = match quantifier {
            Quantifier::None => Expr::Unary(UnaryOp::Not, Box::new(term.expr)),
            _ => term.expr,
        };
        // A step may belong to no match, so its error must wait for the whole path.
        match planner.may_fail(&test) {
            true => test = Expr::Lenient(Box::new(test)),
            false => decided += usize::from(!is_shortest),
        }
        if members == Members::InnerNodes {
            let [left, right] =
                [edge.left, edge.right].map(|it| is_same(step, pattern.nodes[it].slot));
            test = Expr::Logical(LogicalOp::Or, vec![left, right, test]);
        }
        let edge = &mut pattern.edges[at];
        edge.reads
            .extend(term.reads.iter().filter(|&&it| it != step));
        if let EdgeKind::Variable(_, filter) | EdgeKind::Shortest(_, filter, _) = &mut edge.kind {
            match members {
                Members::Relationships => filter.on_relationship.push(test),
                Members::Nodes | Members::InnerNodes => filter.on_node.push(test),
            }
        }
    }
    Ok(decided > 0 && decided == slots.len())
}

fn is_same(slot: Slot, other: Slot) -> Expr {
    Expr::Comparison(
        Box::new(Expr::Slot(slot)),
        vec![(ComparisonOp::Equal, Expr::Slot(other))],
    )
}

/// The slots of the edges whose nodes or relationships a list holds.
fn iterated_edges(
    planner: &Planner<'_>,
    pattern: &Pattern,
    list: &ast::Expr,
) -> Option<(Vec<Slot>, Members)> {
    let slot = |expr: &ast::Expr| match &expr.kind {
        ExprKind::Variable(name) => planner.scope.variables.get(name.as_str()).copied(),
        _ => None,
    };
    let is_among = |bound: &Option<Box<ast::Expr>>, allowed: &[i64]| {
        (bound.iter()).all(
            |it| matches!(&it.kind, ExprKind::Literal(Literal::Int(it)) if allowed.contains(it)),
        )
    };
    match &list.kind {
        ExprKind::Slice { list, from, to } if is_among(from, &[0, 1]) && is_among(to, &[-1]) => {
            let (slots, members) = iterated_edges(planner, pattern, list)?;
            (members == Members::Nodes).then_some((slots, Members::InnerNodes))
        }
        ExprKind::Function(call) => {
            let members = match &*call.name {
                "nodes" => Members::Nodes,
                "relationships" => Members::Relationships,
                _ => return None,
            };
            let path = slot(call.arguments.first()?)?;
            let path = pattern.paths.iter().find(|it| it.slot == path)?;
            Some((path.steps.iter().map(|it| it.0).collect(), members))
        }
        _ => Some((vec![slot(list)?], Members::Relationships)),
    }
}
