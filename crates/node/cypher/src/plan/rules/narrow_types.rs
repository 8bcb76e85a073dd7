//! A condition that only names types of a relationship, such as `r:A` or `type(r) IN ['A', 'B']`, becomes the types of
//! its expansion.

use crate::error::Result;
use crate::functions::{GraphFunction, Kind};
use crate::plan::Planner;
use crate::plan::expression::{Expr, Slot};
use crate::plan::pattern::{EXPANDED_TYPES_MAX, EdgeKind, Pattern, collect_choice};
use crate::store::Token;
use crate::syntax::ast::{ComparisonOp, LogicalOp, PredicateOp};

pub(super) fn apply(planner: &Planner<'_>, pattern: &mut Pattern) -> Result<()> {
    for at in (0..pattern.conditions.len()).rev() {
        let term = &pattern.conditions[at].term;
        let is_tested =
            |slot: Slot| !term.reads.is_empty() && term.reads.iter().all(|it| *it == slot);
        let mut edges = pattern.edges.iter();
        if let Some(edge) =
            edges.position(|it| matches!(it.kind, EdgeKind::Single) && is_tested(it.slot))
            && let Some(types) = narrowed(
                planner,
                &term.expr,
                pattern.edges[edge].slot,
                &pattern.edges[edge].types,
            )
            && planner.defer_failures(pattern, Some(at))?
        {
            pattern.edges[edge].types = types;
            pattern.conditions.remove(at);
        }
    }
    for edge in 0..pattern.edges.len() {
        let (EdgeKind::Variable(_, filter) | EdgeKind::Shortest(_, filter, _)) =
            &pattern.edges[edge].kind
        else {
            continue;
        };
        let narrow = |types: Option<Vec<Token>>, test: &Expr| {
            let known = types.as_ref().unwrap_or(&pattern.edges[edge].types);
            narrowed(planner, test, filter.relationship, known).or(types)
        };
        if let Some(types) = filter.on_relationship.iter().fold(None, narrow)
            && planner.defer_failures(pattern, None)?
        {
            pattern.edges[edge].types = types;
        }
    }
    Ok(())
}

/// Those of `types` that pass. `None` if none does, since an expansion without types follows all.
fn narrowed(planner: &Planner<'_>, test: &Expr, slot: Slot, types: &[Token]) -> Option<Vec<Token>> {
    let mut named = Vec::new();
    collect_types(planner, test, slot, &mut named)?;
    named.retain(|it| types.is_empty() || types.contains(it));
    (!named.is_empty()).then_some(named)
}

/// `None` unless the test holds exactly for the types that it adds.
fn collect_types(
    planner: &Planner<'_>,
    test: &Expr,
    slot: Slot,
    types: &mut Vec<Token>,
) -> Option<()> {
    let is_own = |it: &Expr| matches!(it, Expr::Slot(it) if *it == slot);
    let is_type = |it: &Expr| {
        matches!(it, Expr::Function(function, arguments)
            if matches!(function.kind, Kind::Graph(GraphFunction::Type)) && arguments.iter().all(is_own))
    };
    let names = match test {
        Expr::HasLabels(subject, choice) => {
            return (is_own(subject) && collect_choice(choice, types)).then_some(());
        }
        Expr::Lenient(test) => return collect_types(planner, test, slot, types),
        // A branch of an `OR` is an `AND`, even of one test.
        Expr::Logical(op, tests) if *op == LogicalOp::Or || tests.len() == 1 => {
            return tests
                .iter()
                .try_for_each(|it| collect_types(planner, it, slot, types));
        }
        Expr::Comparison(left, rest) if let [(ComparisonOp::Equal, right)] = &rest[..] => {
            let (_, name) = [(&**left, right), (right, left)]
                .into_iter()
                .find(|it| is_type(it.0))?;
            vec![planner.known_value(name)?]
        }
        Expr::Predicate(PredicateOp::In, subject, list, _) if is_type(subject) => planner
            .known_value(list)?
            .as_list()
            .filter(|it| it.len() <= EXPANDED_TYPES_MAX)?
            .to_vec(),
        _ => return None,
    };
    for name in names {
        let token = planner.token(name.as_str()?).ok()?;
        types.extend(Some(token).filter(|it| !types.contains(it)));
    }
    (types.len() <= EXPANDED_TYPES_MAX).then_some(())
}
