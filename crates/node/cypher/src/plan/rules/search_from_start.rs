//! Finds the shortest paths from one node to many others in one search, instead of one for each pair of ends.

use engram_types::planted;

use crate::error::Result;
use crate::plan::Planner;
use crate::syntax::analysis;
use crate::syntax::ast::{
    Clause, ClauseKind, ComparisonOp, Expr, ExprKind, Label, LabelExpr, Link, Match, Name,
    NodePattern, Selector,
};

/// With fewer ends, the searches from both sides of each pair cost less.
const FREE_ENDS_MIN: planted::Limit<u64> = planted::limit(256, 3);
/// One of those costs about as much as so many relationships do in a search for all ends.
const RELATIONSHIPS_PER_PAIR: u64 = 128;

fn mentions(expr: &Expr, name: Option<&Name>) -> bool {
    let is_name =
        |it: &Expr, name: &Name| matches!(&it.kind, ExprKind::Variable(it) if *it == name.text);
    name.is_some_and(|name| {
        analysis::any_part(expr, &|it| is_name(it, name) || analysis::is_subquery(it))
    })
}

fn is_inequality(expr: &Expr) -> bool {
    matches!(&expr.kind, ExprKind::Comparison(_, rest) if matches!(rest[..], [(ComparisonOp::NotEqual, _)]))
}

/// The names in `:A`, `:A:B` or `:A|B`, and none for another form.
fn names(labels: Option<&LabelExpr>) -> Vec<&str> {
    match labels {
        Some(LabelExpr::Label(Label::Static(name))) => vec![name],
        Some(LabelExpr::And(all) | LabelExpr::Or(all)) => {
            all.iter().flat_map(|it| names(Some(it))).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether the search for the clause's path should start at its last node. `None` if each pair is to be searched.
pub(in crate::plan) fn apply(
    planner: &Planner<'_>,
    clause: &Match,
    later: &[Clause],
) -> Result<Option<bool>> {
    let [path] = &clause.patterns[..] else {
        return Ok(None);
    };
    let (Selector::Shortest | Selector::AllShortest, [step]) =
        (path.selector, &path.chain.steps[..])
    else {
        return Ok(None);
    };
    let (Link::Relationship(link), ends) = (&step.link, [&path.chain.start, &step.node]) else {
        return Ok(None);
    };
    // The search of a pair tests conditions at each step, and longer paths if they fail.
    let restricts = |it: &Expr| {
        [&path.variable, &link.variable]
            .iter()
            .any(|name| mentions(it, name.as_ref()))
    };
    if (link.properties.is_some() || link.predicate.is_some())
        || path.filters_before_selection && clause.predicate.iter().any(restricts)
        || ends[0].variable.is_some() && ends[0].variable == ends[1].variable
    {
        return Ok(None);
    }
    let mut later = later.iter().filter_map(|it| match &it.kind {
        ClauseKind::Match(it) => it.predicate.as_ref(),
        ClauseKind::With(it) => it.predicate.as_ref(),
        _ => None,
    });
    let narrows = |predicate: &Expr, node: &NodePattern| {
        let mut conditions = analysis::conjuncts(predicate).into_iter();
        conditions.any(|it| !is_inequality(it) && mentions(it, node.variable.as_ref()))
    };
    // A later condition moves only into the search of a pair.
    if later.any(|predicate| ends.iter().any(|it| narrows(predicate, it))) {
        return Ok(None);
    }
    let is_free = |node: &NodePattern| {
        (planner.find(node.variable.as_ref()).is_none()
            && node.properties.is_none()
            && node.predicate.is_none())
            && !clause.predicate.iter().any(|it| narrows(it, node))
    };
    let inputs = planner.sources.inputs;
    let tokens = |labels: &Option<LabelExpr>| -> Result<Vec<_>> {
        names(labels.as_ref())
            .into_iter()
            .map(|it| inputs.token(it))
            .collect()
    };
    for (node, is_reversed) in [(ends[1], false), (ends[0], true)]
        .into_iter()
        .filter(|it| is_free(it.0))
    {
        let count = inputs.count_nodes(&tokens(&node.labels)?)?;
        if count >= FREE_ENDS_MIN.get() {
            let types = tokens(&link.types)?;
            let kinds = (types.iter().copied().map(Some)).chain(types.is_empty().then_some(None));
            let relationships: u64 = kinds
                .map(|it| inputs.count_relationships(it))
                .sum::<Result<_>>()?;
            if count >= relationships / RELATIONSHIPS_PER_PAIR {
                return Ok(Some(is_reversed));
            }
        }
    }
    Ok(None)
}
