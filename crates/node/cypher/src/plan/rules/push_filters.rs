//! The `WHERE` of a later clause moves into the `MATCH` that binds its variables.
//!
//! It passes `MATCH`, `UNWIND`, and a `WITH` without `SKIP` or `LIMIT`. A condition that may fail stays where it is,
//! and the pattern gets its lenient form.

use crate::error::Result;
use crate::plan::Planner;
use crate::plan::expression::Slot;
use crate::plan::pattern::Pattern;
use crate::syntax::analysis;
use crate::syntax::ast::{self, Clause, ClauseKind, ExprKind};
use crate::value::Types;

/// The clauses after a `MATCH` that are searched for conditions on it.
const SEARCHED_CLAUSES_MAX: usize = 16;

/// What a variable of a later clause means at the pattern.
#[derive(Clone, Copy)]
pub(in crate::plan) struct Alias<'q> {
    pub name: &'q str,
    pub slot: Slot,
    /// Set if it names this property of the slot's value.
    pub key: Option<&'q str>,
    /// Whether it stands for a group of equivalent values, such as 1 and 1.0.
    is_grouped: bool,
}

pub(super) fn apply<'q>(
    planner: &mut Planner<'q>,
    pattern: &mut Pattern,
    later: &'q [Clause],
) -> Result<()> {
    let passed = later.iter().take(SEARCHED_CLAUSES_MAX);
    let passed = &later[..passed.take_while(|it| can_pass(it)).count()];
    let Some(last) = passed.iter().rposition(|it| predicate(it).is_some()) else {
        return Ok(());
    };
    let mut aliases = Vec::from_iter(planner.scope.variables.iter().map(|it| Alias {
        name: it.0,
        slot: *it.1,
        key: None,
        is_grouped: false,
    }));
    for (at, clause) in passed[..=last].iter().enumerate() {
        let mut visible = aliases.clone();
        if let ClauseKind::With(projection) = &clause.kind {
            (planner.sources.budget).work(aliases.len() * (1 + projection.items.len()))?;
            (visible, aliases) = through(planner, projection, &aliases);
        }
        // A copy directly before the original would spare no work.
        let may_copy = at > 0 || pattern.nodes.len() > 1;
        let conjuncts = predicate(clause).map(|it| planner.remaining_conjuncts(it));
        for conjunct in conjuncts.unwrap_or_default() {
            push(planner, pattern, conjunct, &visible, may_copy)?;
        }
    }
    Ok(())
}

fn can_pass(clause: &Clause) -> bool {
    let keeps_rows_apart = match &clause.kind {
        ClauseKind::With(it) => it.skip.is_none() && it.limit.is_none(),
        kind => matches!(kind, ClauseKind::Match(_) | ClauseKind::Unwind(_)),
    };
    keeps_rows_apart && !analysis::clause_is_random(clause)
}

/// The `WHERE` of an `OPTIONAL MATCH` removes no row.
fn predicate(clause: &Clause) -> Option<&ast::Expr> {
    match &clause.kind {
        // An `AND` that repeats a grouping key is read from that key, so it must stay whole.
        ClauseKind::With(it)
            if it
                .items
                .iter()
                .any(|it| analysis::conjuncts(&it.expr).len() > 1) =>
        {
            None
        }
        ClauseKind::With(it) => it.predicate.as_ref(),
        ClauseKind::Match(it) if !it.optional => it.predicate.as_ref(),
        _ => None,
    }
}

fn find<'q>(aliases: &[Alias<'q>], expr: &ast::Expr) -> Option<Alias<'q>> {
    let ExprKind::Variable(name) = &expr.kind else {
        return None;
    };
    aliases.iter().find(|it| it.name == name).copied()
}

/// The aliases in the `WHERE` of a projection, and those after it.
fn through<'q>(
    planner: &Planner<'q>,
    projection: &'q ast::Projection,
    before: &[Alias<'q>],
) -> (Vec<Alias<'q>>, Vec<Alias<'q>>) {
    let is_hidden = |it: &Alias| {
        projection
            .items
            .iter()
            .any(|item| item.name.text == it.name)
    };
    let is_imported = |it: &Alias| planner.scope.imported.iter().any(|own| own.0 == it.name);
    let (mut after, dropped): (Vec<_>, Vec<_>) = (before.iter().copied())
        .filter(|it| !is_hidden(it))
        .partition(|it| projection.star || is_imported(it));
    after.extend(projection.items.iter().filter_map(|item| {
        let source = match &item.expr.kind {
            ExprKind::Property(target, key) => Alias {
                key: Some(key),
                ..find(before, target).filter(|it| it.key.is_none())?
            },
            _ => find(before, &item.expr)?,
        };
        let name = &item.name.text;
        Some(Alias { name, ..source })
    }));
    if !projection.distinct && analysis::aggregates(projection).is_empty() {
        return ([&after[..], &dropped].concat(), after);
    }
    for alias in &mut after {
        let is_entity = Types::ENTITY.contains(planner.slots[alias.slot].types);
        alias.is_grouped |= alias.key.is_some() || !is_entity;
    }
    (after.clone(), after)
}

fn push<'q>(
    planner: &mut Planner<'q>,
    pattern: &mut Pattern,
    conjunct: &'q ast::Expr,
    aliases: &[Alias<'q>],
    may_copy: bool,
) -> Result<()> {
    planner.sources.budget.work(aliases.len())?;
    let has_alias = |is_wanted: &dyn Fn(Alias) -> bool| {
        analysis::any_part(conjunct, &|it| find(aliases, it).is_some_and(is_wanted))
    };
    // The search for a shortest path would take a condition on its relationships as its own.
    let is_link = |it: Alias| it.slot >= pattern.first_slot && !pattern.has_node(it.slot);
    if !has_alias(&|it| it.slot >= pattern.first_slot)
        || pattern.has_shortest() && has_alias(&is_link)
        || !reads_only(conjunct, aliases)
        || analysis::has_aggregate(conjunct)
    {
        return Ok(());
    }
    let scope = std::mem::take(&mut planner.scope);
    // They belong to the outer names, which an alias may hide.
    let substitutions = std::mem::take(&mut planner.substitutions);
    let (properties, variables) = aliases
        .iter()
        .partition::<Vec<Alias>, _>(|it| it.key.is_some());
    planner.scope.variables = variables.iter().map(|it| (it.name, it.slot)).collect();
    planner.property_aliases = properties;
    let mut conditions = Vec::new();
    planner.add_conjuncts(&mut conditions, conjunct)?;
    (planner.scope, planner.property_aliases) = (scope, Vec::new());
    planner.substitutions = substitutions;

    let may_fail = conditions.iter().any(|it| planner.may_fail(&it.term.expr));
    if may_fail && (!may_copy || has_alias(&|it| it.is_grouped))
        || !planner.defer_failures(pattern, None)?
    {
        return Ok(());
    }
    if may_fail {
        conditions = conditions.iter().map(|it| it.lenient()).collect();
    } else {
        planner
            .moved_conditions
            .insert(std::ptr::from_ref(conjunct));
    }
    pattern.conditions.extend(conditions);
    Ok(())
}

/// Whether all variables of the expression have an alias, and it has no subquery, which could cost more when it is early.
fn reads_only(expr: &ast::Expr, aliases: &[Alias<'_>]) -> bool {
    !analysis::any_part(expr, &|it| match it.kind {
        ExprKind::Variable(_) => find(aliases, it).is_none(),
        _ => analysis::is_subquery(it),
    })
}
