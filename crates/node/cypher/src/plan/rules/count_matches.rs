//! The size of a pattern comprehension is a count, and a count that is only compared with zero stops at its first match.

use crate::error::Result;
use crate::plan::Planner;
use crate::plan::expression::Expr;
use crate::syntax::ast::{self, ComparisonOp, ExprKind, Literal, SubqueryKind, UnaryOp};

/// What gives the matches.
enum Counted<'q> {
    Query(&'q ast::Query),
    Pattern(&'q ast::PatternComprehension),
}

/// `None` if the rule does not concern this expression.
pub(in crate::plan) fn apply<'q>(
    planner: &mut Planner<'q>,
    expr: &'q ast::Expr,
) -> Option<Result<Expr>> {
    let (counted, kind, is_negated) = match existence(planner, expr) {
        Some((counted, has_any)) => (counted, SubqueryKind::Exists, !has_any),
        None => (counted(planner, expr)?, SubqueryKind::Count, false),
    };
    let compiled = match counted {
        Counted::Query(query) => planner.subquery_expression(kind, query),
        Counted::Pattern(pattern) => planner.pattern_comprehension(pattern, kind),
    };
    Some(compiled.map(|it| match is_negated {
        true => Expr::Unary(UnaryOp::Not, Box::new(it)),
        false => it,
    }))
}

/// Whether it replaces this comparison, which must then not be taken apart.
pub(in crate::plan) fn replaces<'q>(planner: &Planner<'q>, comparison: &'q ast::Expr) -> bool {
    existence(planner, comparison).is_some()
}

/// What a comparison with zero counts, and whether it wants a match.
fn existence<'q>(planner: &Planner<'q>, expr: &'q ast::Expr) -> Option<(Counted<'q>, bool)> {
    let ExprKind::Comparison(count, rest) = &expr.kind else {
        return None;
    };
    let [
        (
            op,
            ast::Expr {
                kind: ExprKind::Literal(Literal::Int(bound)),
                ..
            },
        ),
    ] = &rest[..]
    else {
        return None;
    };
    let has_any = match (op, bound) {
        (ComparisonOp::Greater | ComparisonOp::NotEqual, 0) | (ComparisonOp::GreaterOrEqual, 1) => {
            true
        }
        (ComparisonOp::Equal | ComparisonOp::LessOrEqual, 0) | (ComparisonOp::Less, 1) => false,
        _ => return None,
    };
    Some((counted(planner, count)?, has_any))
}

/// `None` unless the expression counts matches, and no earlier projection has computed it.
fn counted<'q>(planner: &Planner<'q>, count: &'q ast::Expr) -> Option<Counted<'q>> {
    let counted = match &count.kind {
        ExprKind::Subquery(SubqueryKind::Count, query) => Counted::Query(query),
        ExprKind::Function(call)
            if let ("size", [list]) = (&*call.name, &call.arguments[..])
                && let ExprKind::PatternComprehension(it) = &list.kind
                && matches!(
                    it.projection.kind,
                    ExprKind::Literal(_) | ExprKind::Variable(_)
                )
                && planner.substitute(list).is_none() =>
        {
            Counted::Pattern(it)
        }
        _ => return None,
    };
    planner.substitute(count).is_none().then_some(counted)
}
