//! Makes use of `OR`: by the conditions that follow from all of its branches, or by matching each branch apart.

use super::Pattern;
use super::conditions::{Attribute, Condition, Fact, Text, label_facts};
use crate::error::Result;
use crate::plan::expression::{Expr, Labels};
use crate::plan::operator::{Op, Relation};
use crate::plan::{Planner, Term};
use crate::syntax::ast::{self, LogicalOp, PredicateOp, UnaryOp};
use crate::value::Value;

/// An `OR` with more branches is only tested.
const BRANCHES_MAX: usize = 8;

fn conjunction(conditions: &[Condition]) -> Term {
    let written = conditions.iter().filter(|it| !it.is_implied);
    let terms = written.map(|it| it.term.clone()).collect();
    Term::combine(terms, |it| Expr::Logical(LogicalOp::And, it))
}

/// The first fact of a branch that equates the same attribute as `like`.
fn equality<'c>(branch: &'c [Condition], like: &Fact) -> Option<&'c Fact> {
    let mut facts = branch.iter().flat_map(|it| &it.facts);
    facts.find(|it| {
        (it.slot, it.attribute, it.relation) == (like.slot, like.attribute, Relation::Equals)
    })
}

impl Condition {
    pub(in crate::plan) fn any_of(branches: Vec<Vec<Self>>, text: Text) -> Self {
        let terms = branches.iter().map(|it| conjunction(it)).collect();
        let term = Term::combine(terms, |it| Expr::Logical(LogicalOp::Or, it));
        Self {
            branches,
            ..Self::new(term, None, text)
        }
    }

    /// Gives a test such as `n:A|B` a branch for each label.
    pub(super) fn with_label_branches(mut self) -> Self {
        if let Expr::HasLabels(target, labels) = &self.term.expr
            && let Labels::Or(choices) = &**labels
            && choices.len() <= BRANCHES_MAX
        {
            for choice in choices {
                let expr = Expr::HasLabels(target.clone(), Box::new(choice.clone()));
                let term = Term {
                    expr,
                    ..self.term.clone()
                };
                let facts = label_facts(&term, &term.reads);
                self.branches.push(vec![Self::new(term, facts, self.text)]);
            }
        }
        self
    }
}

impl<'q> Planner<'q> {
    pub(super) fn add_disjunction(
        &mut self,
        conditions: &mut Vec<Condition>,
        operands: &'q [ast::Expr],
        text: Text,
    ) -> Result<()> {
        let mut branches = Vec::new();
        for operand in operands {
            let mut branch = Vec::new();
            self.add_conjuncts(&mut branch, operand)?;
            branch.iter_mut().for_each(|it| it.branches.clear());
            branches.push(branch);
        }
        let mut whole = Condition::any_of(branches, text);
        let branches = std::mem::take(&mut whole.branches);
        let mut implied = Vec::new();
        let condition_count = branches.iter().map(Vec::len).sum();
        for condition in branches.first().into_iter().flatten() {
            for fact in condition.facts.iter().take(BRANCHES_MAX) {
                self.sources.budget.work(condition_count)?;
                let values = branches
                    .iter()
                    .map(|it| Some(equality(it, fact)?.value.clone()));
                match (fact.attribute, values.collect::<Option<Vec<Term>>>()) {
                    (Attribute::Label(_), Some(_)) => whole.facts.push(fact.clone()),
                    (_, Some(values))
                        if fact.relation == Relation::Equals && implied.len() < BRANCHES_MAX =>
                    {
                        implied.extend(self.implied_membership(condition, fact, values, text)?);
                    }
                    _ => {}
                }
            }
        }
        // `x = 1 OR x = 2` is `x IN [1, 2]`.
        if condition_count == branches.len()
            && let Some(membership) = implied.pop()
        {
            conditions.push(Condition {
                is_implied: false,
                ..membership
            });
            return Ok(());
        }
        if branches.len() <= BRANCHES_MAX {
            whole.branches = branches;
        }
        conditions.push(whole);
        conditions.append(&mut implied);
        Ok(())
    }

    /// Every branch equates the attribute of `fact` with one of `values`, so it is in their list.
    fn implied_membership(
        &mut self,
        condition: &Condition,
        fact: &Fact,
        values: Vec<Term>,
        text: Text,
    ) -> Result<Option<Condition>> {
        let mut sides = condition.sides.iter().flatten();
        let Some(subject) = sides.find(|it| it.attribute() == Some((fact.slot, fact.attribute)))
        else {
            return Ok(None);
        };
        let mut list = Term::combine(values, Expr::List);
        if let Expr::List(items) = list.expr {
            list.expr = self.list_of(items)?;
        }
        let membership = self.membership(PredicateOp::In, subject, &list, text);
        Ok(Some(Condition {
            is_implied: true,
            ..membership
        }))
    }

    /// Where only the branches of an `OR` offer an index to start from, plans the pattern once for each of them.
    /// Returns whether it did.
    pub(super) fn plan_alternatives(&mut self, pattern: &Pattern) -> Result<bool> {
        let Some(at) = pattern.condition_to_split() else {
            return Ok(false);
        };
        let whole = &pattern.conditions[at];
        let (mut plans, mut rows) = (Vec::new(), 0.0);
        let clause_start = self.frame.clause_start;
        for (number, branch) in whole.branches.iter().enumerate() {
            let mut own = pattern.clone();
            // A match that satisfies several branches belongs to the first.
            let earlier = whole.branches[..number]
                .iter()
                .map(|it| unless(it, whole.text));
            own.conditions
                .splice(at..=at, branch.iter().cloned().chain(earlier));
            let (plan, own_rows, ()) = self.nested(|it| {
                it.frame.clause_start = clause_start;
                it.plan_whole_pattern(own)
            })?;
            pattern
                .nodes
                .iter()
                .for_each(|it| self.slots[it.slot].labels.clear());
            plans.push(plan);
            rows += own_rows;
        }
        self.scale_rows(rows);
        self.push(Op::Union(plans), |it| it.describe(whole.text));
        Ok(true)
    }
}

/// The condition that a branch is false or null.
fn unless(branch: &[Condition], text: Text) -> Condition {
    let term = Term::combine(vec![conjunction(branch)], |mut choices| {
        choices.push(Expr::Constant(Value::Bool(false)));
        Expr::Unary(UnaryOp::Not, Box::new(Expr::Coalesce(choices)))
    });
    let (Text::Source(span) | Text::Entry(_, _, span) | Text::EarlierBranch(span)) = text;
    Condition::new(term, None, Text::EarlierBranch(span))
}

impl Pattern {
    fn condition_to_split(&self) -> Option<usize> {
        if self.conditions.iter().all(|it| it.branches.is_empty()) {
            return None;
        }
        let facts = || self.conditions.iter().flat_map(|it| &it.facts);
        let is_known = |fact: &Fact| fact.value.reads.iter().all(|&it| it < self.first_slot);
        let is_key = |fact: &Fact| {
            fact.slot >= self.first_slot
                && is_known(fact)
                && matches!(fact.relation, Relation::Equals | Relation::In)
                && !matches!(
                    fact.attribute,
                    Attribute::Label(_) | Attribute::DynamicLabels
                )
        };
        if self.nodes.iter().any(|it| it.is_bound) || self.has_shortest() || facts().any(is_key) {
            return None;
        }
        // Without a label, the pattern would start from all nodes.
        let has_label = facts().any(|it| matches!(it.attribute, Attribute::Label(_)));
        let is_start = |fact: &Fact| {
            let is_label = !has_label && matches!(fact.attribute, Attribute::Label(_));
            self.node_numbers.contains_key(&fact.slot) && (is_label || is_key(fact))
        };
        self.conditions.iter().position(|condition| {
            let mut branches = condition.branches.iter();
            !condition.term.is_random
                && branches.len() > 0
                && branches.all(|it| it.iter().flat_map(|it| &it.facts).any(is_start))
        })
    }
}
