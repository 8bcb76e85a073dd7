//! Lets a rule change the order in which a pattern is matched, without adding an error.
//!
//! In another order, a condition such as `10 / b.x > 1` meets other rows. So it is split. Its lenient form runs early,
//! and passes a row on which it fails. The condition itself runs last, on whole matches, which every order meets.

use super::{Condition, EdgeKind, Pattern};
use crate::error::Result;
use crate::plan::expression::Expr;
use crate::plan::{Planner, Term};

impl Condition {
    /// It has no facts, since a lookup would evaluate their values.
    pub(in crate::plan) fn lenient(&self) -> Self {
        let mut term = self.term.clone();
        term.expr = Expr::Lenient(Box::new(term.expr));
        Self {
            sides: self.sides.clone(),
            ..Self::new(term, None, self.text)
        }
    }

    pub(in crate::plan) fn is_lenient(&self) -> bool {
        matches!(self.term.expr, Expr::Lenient(_))
    }

    /// Whether a lookup or a join could use it.
    pub(in crate::plan) fn guides_plan(&self) -> bool {
        let has_facts = |branch: &[Self]| branch.iter().any(|it| !it.facts.is_empty());
        let joins = |sides: &[Term; 2]| sides.iter().all(|it| !it.reads.is_empty());
        !self.facts.is_empty()
            || self.sides.as_ref().is_some_and(joins)
            || !self.branches.is_empty() && self.branches.iter().all(|it| has_facts(it))
    }
}

impl Pattern {
    /// Splits a condition, and returns its lenient form.
    pub(in crate::plan) fn defer(&mut self, condition: Condition) -> Condition {
        let lenient = condition.lenient();
        self.deferred.push(condition);
        lenient
    }
}

impl Planner<'_> {
    /// Splits the conditions that may fail, except the one at `spared`. Returns false, and changes nothing, if the
    /// plan needs one of them as it is.
    pub(in crate::plan) fn defer_failures(
        &self,
        pattern: &mut Pattern,
        spared: Option<usize>,
    ) -> Result<bool> {
        (self.sources.budget).work(pattern.edges.len() + pattern.conditions.len())?;
        let steps_may_fail = pattern.edges.iter().any(|edge| match &edge.kind {
            EdgeKind::Variable(_, it) | EdgeKind::Shortest(_, it, _) => {
                (it.on_relationship.iter().chain(&it.on_node)).any(|it| self.may_fail(it))
            }
            EdgeKind::Group(it) => {
                (it.body.conditions.iter()).any(|it| self.may_fail(&it.term.expr))
            }
            EdgeKind::Single | EdgeKind::Done => false,
        });
        // In every order, a random condition runs last, and one on earlier variables first.
        let risky = Vec::from_iter((0..pattern.conditions.len()).filter(|&at| {
            let term = &pattern.conditions[at].term;
            Some(at) != spared
                && !term.is_random
                && term.reads.iter().any(|it| *it >= pattern.first_slot)
                && self.may_fail(&term.expr)
        }));
        // The conditions on a shortest path decide which path it is, so they cannot wait.
        let is_needed =
            |&at: &usize| pattern.has_shortest() || pattern.conditions[at].guides_plan();
        if steps_may_fail || risky.iter().any(is_needed) {
            return Ok(false);
        }
        for at in risky {
            pattern.conditions[at] = pattern.defer(pattern.conditions[at].clone());
        }
        Ok(true)
    }
}
