//! Questions about the syntax tree that the checker and the planner ask.

use crate::functions::{self, Function};
use crate::syntax::ast::{Clause, ClauseKind, Expr, ExprKind, LogicalOp, Projection};

fn function(expr: &Expr) -> Option<&'static Function> {
    match &expr.kind {
        ExprKind::Function(call) => functions::find(&call.name),
        _ => None,
    }
}

/// Whether `holds` is true of the expression or of any part of it.
pub(crate) fn any_part(expr: &Expr, holds: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = holds(expr);
    expr.for_each_child(&mut |child| found = found || any_part(child, holds));
    found
}

/// The operands of `AND`, at any depth.
pub(crate) fn conjuncts(expr: &Expr) -> Vec<&Expr> {
    match &expr.kind {
        ExprKind::Logical(LogicalOp::And, all) => all.iter().flat_map(conjuncts).collect(),
        _ => vec![expr],
    }
}

pub(crate) fn is_random(expr: &Expr) -> bool {
    any_part(expr, &|it| function(it).is_some_and(Function::is_random))
}

/// Whether `holds` is true of any part of any expression in the clause.
pub(crate) fn any_in_clause(clause: &Clause, holds: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    clause.for_each_expr(&mut |expr| found = found || any_part(expr, holds));
    found
}

pub(crate) fn clause_is_random(clause: &Clause) -> bool {
    any_in_clause(clause, &|it| function(it).is_some_and(Function::is_random))
}

/// Whether the expression itself, not a part of it, matches a pattern.
pub(crate) fn is_subquery(expr: &Expr) -> bool {
    matches!(
        expr.kind,
        ExprKind::Pattern(_)
            | ExprKind::ShortestPath(_)
            | ExprKind::PatternComprehension(_)
            | ExprKind::Subquery(..)
    )
}

/// Appends the calls of aggregating functions in an expression, but not those of its subqueries.
fn collect_aggregates<'q>(expr: &'q Expr, found: &mut Vec<&'q Expr>) {
    if expr.kind == ExprKind::CountStar || function(expr).is_some_and(Function::is_aggregate) {
        found.push(expr);
    } else if !matches!(expr.kind, ExprKind::Subquery(..)) {
        expr.for_each_child(&mut |child| collect_aggregates(child, found));
    }
}

pub(crate) fn has_aggregate(expr: &Expr) -> bool {
    let mut found = Vec::new();
    collect_aggregates(expr, &mut found);
    !found.is_empty()
}

pub(crate) fn aggregates(projection: &Projection) -> Vec<&Expr> {
    let mut found = Vec::new();
    let items = projection.items.iter().map(|it| &it.expr);
    for expr in items.chain(projection.order.iter().map(|it| &it.expr)) {
        collect_aggregates(expr, &mut found);
    }
    found
}

/// For each clause, whether the result stays the same if the clause yields one of several equal rows. `at_end` says so
/// for the last one.
pub(crate) fn ignored_duplicates(clauses: &[Clause], at_end: bool) -> Vec<bool> {
    let mut ignored = vec![at_end; clauses.len()];
    for at in (1..clauses.len()).rev() {
        ignored[at - 1] = match &clauses[at].kind {
            ClauseKind::Match(_) | ClauseKind::Unwind(_) => ignored[at],
            ClauseKind::With(projection) | ClauseKind::Return(projection) => {
                projection_ignores_duplicates(projection, ignored[at])
            }
            _ => false,
        } && !clause_is_random(&clauses[at]);
    }
    ignored
}

fn projection_ignores_duplicates(projection: &Projection, afterwards: bool) -> bool {
    let aggregates = aggregates(projection);
    if aggregates.is_empty() {
        let is_windowed = projection.skip.is_some() || projection.limit.is_some();
        return projection.distinct || (afterwards && !is_windowed);
    }
    aggregates.iter().all(|it| {
        matches!(&it.kind, ExprKind::Function(call) if call.distinct || call.name == "min" || call.name == "max")
    })
}
