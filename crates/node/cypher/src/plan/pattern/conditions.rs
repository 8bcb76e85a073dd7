//! Splits predicates into conditions, and finds the facts in them that an index can serve.

use super::Pattern;
use crate::error::Result;
use crate::functions::{GraphFunction, Kind};
use crate::plan::expression::{Expr, Labels, Name, Slot};
use crate::plan::operator::Relation;
use crate::plan::rules::{count_matches, filter_steps};
use crate::plan::{Planner, Term, unsupported};
use crate::store::Token;
use crate::syntax::analysis;
use crate::syntax::ast::{self, ComparisonOp, ExprKind, LogicalOp, PredicateOp, UnaryOp};
use crate::value::Value;

/// A predicate that every match satisfies.
#[derive(Clone)]
pub(in crate::plan) struct Condition {
    pub term: Term,
    /// What follows from it.
    pub facts: Vec<Fact>,
    /// Its two sides, if it is an equality.
    pub sides: Option<[Term; 2]>,
    pub text: Text,
    /// Whether a scan or a lookup uses one of its facts.
    pub is_served: bool,
    /// Whether it follows from another condition.
    pub is_implied: bool,
    /// If it is a short `OR`, the conditions of each branch.
    pub branches: Vec<Vec<Condition>>,
}

/// Where the details of an operator find a condition.
#[derive(Clone, Copy)]
pub(in crate::plan) enum Text {
    Source(ast::Span),
    /// An entry of a pattern's map, and its value.
    Entry(Slot, Token, ast::Span),
    /// That an earlier branch of this `OR` does not hold.
    EarlierBranch(ast::Span),
}

/// An attribute of the entity in `slot` stands in a relation to a value that does not depend on that entity.
#[derive(Clone)]
pub(in crate::plan) struct Fact {
    pub slot: Slot,
    pub attribute: Attribute,
    pub relation: Relation,
    pub value: Term,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::plan) enum Attribute {
    Entity,
    ElementId,
    Id,
    Property(Token),
    /// It has this label.
    Label(Token),
    /// It has the labels that the value names.
    DynamicLabels,
}

impl Term {
    pub(in crate::plan) fn plain(expr: Expr, reads: Vec<Slot>) -> Self {
        Self {
            expr,
            reads,
            is_random: false,
            subqueries: Vec::new(),
        }
    }

    fn null() -> Self {
        Self::plain(Expr::Constant(Value::Null), Vec::new())
    }

    /// The expression that `build` makes of the terms' expressions.
    pub(super) fn combine(terms: Vec<Term>, build: impl FnOnce(Vec<Expr>) -> Expr) -> Self {
        let mut combined = Self::null();
        let mut exprs = Vec::new();
        for term in terms {
            exprs.push(term.expr);
            combined.reads.extend(term.reads);
            combined.is_random |= term.is_random;
            combined.subqueries.extend(term.subqueries);
        }
        combined.reads.sort_unstable();
        combined.reads.dedup();
        combined.expr = build(exprs);
        combined
    }

    fn binary(left: &Term, right: &Term, build: impl FnOnce(Box<Expr>, Expr) -> Expr) -> Self {
        let expr = build(Box::new(left.expr.clone()), right.expr.clone());
        Self::combine(vec![left.clone(), right.clone()], |_| expr)
    }

    /// The attribute of a slot's entity that the expression is.
    pub(super) fn attribute(&self) -> Option<(Slot, Attribute)> {
        let (target, attribute) = match &self.expr {
            Expr::Slot(_) => (&self.expr, Attribute::Entity),
            Expr::Property(target, key) => (&**target, Attribute::Property(key.token)),
            Expr::Function(function, arguments) => match function.kind {
                Kind::Graph(GraphFunction::ElementId) => (arguments.first()?, Attribute::ElementId),
                Kind::Graph(GraphFunction::Id) => (arguments.first()?, Attribute::Id),
                _ => return None,
            },
            _ => return None,
        };
        match target {
            Expr::Slot(slot) => Some((*slot, attribute)),
            _ => None,
        }
    }
}

pub(super) fn fact(subject: &Term, relation: Relation, value: &Term) -> Option<Fact> {
    let (slot, attribute) = subject.attribute()?;
    let is_served = matches!(attribute, Attribute::Property(_))
        || matches!(relation, Relation::Equals | Relation::In);
    (is_served && !value.is_random && !value.reads.contains(&slot)).then(|| Fact {
        slot,
        attribute,
        relation,
        value: value.clone(),
    })
}

impl Condition {
    pub(super) fn new(term: Term, facts: impl IntoIterator<Item = Fact>, text: Text) -> Self {
        Self {
            term,
            facts: facts.into_iter().collect(),
            sides: None,
            is_served: false,
            is_implied: false,
            branches: Vec::new(),
            text,
        }
    }

    pub fn comparison(left: Term, op: ComparisonOp, right: Term, text: Text) -> Self {
        let relations = match op {
            ComparisonOp::Equal => Some((Relation::Equals, Relation::Equals)),
            ComparisonOp::NotEqual => None,
            ComparisonOp::Less => Some((Relation::Less, Relation::Greater)),
            ComparisonOp::LessOrEqual => Some((Relation::LessOrEqual, Relation::GreaterOrEqual)),
            ComparisonOp::Greater => Some((Relation::Greater, Relation::Less)),
            ComparisonOp::GreaterOrEqual => Some((Relation::GreaterOrEqual, Relation::LessOrEqual)),
        };
        let facts = relations.map(|it| [fact(&left, it.0, &right), fact(&right, it.1, &left)]);
        let term = Term::binary(&left, &right, |a, b| Expr::Comparison(a, vec![(op, b)]));
        let mut condition = Self::new(term, facts.into_iter().flatten().flatten(), text);
        if op == ComparisonOp::Equal && !condition.term.is_random {
            condition.sides = Some([left, right]);
        }
        condition
    }

    /// If it equates a value of one slot alone with a value of others: that slot, its side and the other side.
    pub fn computed_keys(&self) -> impl Iterator<Item = (Slot, &Term, &Term)> {
        let sides = self
            .sides
            .iter()
            .filter(|_| self.term.subqueries.is_empty());
        let sides = sides.flat_map(|[a, b]| [(a, b), (b, a)]);
        sides.filter_map(|(own, other)| match own.reads[..] {
            [slot] if !other.reads.is_empty() && !other.reads.contains(&slot) => {
                Some((slot, own, other))
            }
            _ => None,
        })
    }

    /// Whether it only tests labels, which costs less than reading a property.
    pub fn tests_labels(&self) -> bool {
        matches!(self.term.expr, Expr::HasLabels(..) | Expr::IsNode(_))
    }
}

impl Pattern {
    pub(super) fn require_node(&mut self, slot: Slot, span: ast::Span) {
        let term = Term::plain(Expr::IsNode(slot), vec![slot]);
        self.conditions
            .push(Condition::new(term, None, Text::Source(span)));
    }

    pub(super) fn require_same(&mut self, slot: Slot, other: Slot, span: ast::Span) {
        let [left, right] = [slot, other].map(|it| Term::plain(Expr::Slot(it), vec![it]));
        let condition = Condition::comparison(left, ComparisonOp::Equal, right, Text::Source(span));
        self.conditions.push(condition);
    }
}

impl<'q> Planner<'q> {
    pub(in crate::plan) fn compiled(&mut self, expr: &'q ast::Expr) -> Result<Term> {
        self.term(|it| it.expression(expr))
    }

    pub(super) fn label_condition(
        &mut self,
        slot: Slot,
        labels: &'q ast::LabelExpr,
        span: ast::Span,
    ) -> Result<Condition> {
        let mut term = self.term(|it| {
            let labels = Box::new(it.labels(labels)?);
            Ok(Expr::HasLabels(Box::new(Expr::Slot(slot)), labels))
        })?;
        let facts = label_facts(&term, &term.reads);
        term.reads.push(slot);
        Ok(Condition::new(term, facts, Text::Source(span)).with_label_branches())
    }

    pub(super) fn add_properties(
        &mut self,
        conditions: &mut Vec<Condition>,
        slot: Slot,
        properties: Option<&'q ast::Expr>,
    ) -> Result<()> {
        let entries = match properties.map(|it| &it.kind) {
            None => return Ok(()),
            Some(ExprKind::Map(entries)) => entries,
            Some(_) => return Err(unsupported("a pattern to match needs its keys written out")),
        };
        for (key, value) in entries {
            let key = self.key(key)?;
            let text = Text::Entry(slot, key.token, value.span);
            let property = Expr::Property(Box::new(Expr::Slot(self.read(slot))), key);
            let (left, right) = (Term::plain(property, vec![slot]), self.compiled(value)?);
            conditions.push(Condition::comparison(
                left,
                ComparisonOp::Equal,
                right,
                text,
            ));
        }
        Ok(())
    }

    /// Adds the `WHERE` of a clause.
    pub(super) fn add_predicate(
        &mut self,
        pattern: &mut Pattern,
        expr: &'q ast::Expr,
    ) -> Result<()> {
        for conjunct in self.remaining_conjuncts(expr) {
            if !filter_steps::apply(self, pattern, conjunct)? {
                self.add_conjuncts(&mut pattern.conditions, conjunct)?;
            }
        }
        Ok(())
    }

    pub(in crate::plan) fn add_conjuncts(
        &mut self,
        conditions: &mut Vec<Condition>,
        expr: &'q ast::Expr,
    ) -> Result<()> {
        match &expr.kind {
            ExprKind::Logical(LogicalOp::And, operands) => operands
                .iter()
                .try_for_each(|it| self.add_conjuncts(conditions, it)),
            ExprKind::Comparison(first, rest)
                if !analysis::is_random(expr) && !count_matches::replaces(self, expr) =>
            {
                let (mut left, mut start) = (self.compiled(first)?, &**first);
                for (op, operand) in rest {
                    let right = self.compiled(operand)?;
                    let text = Text::Source(start.span.to(operand.span));
                    let mut condition = Condition::comparison(left, *op, right.clone(), text);
                    condition
                        .facts
                        .extend(self.distance_facts(start, *op, operand)?);
                    conditions.push(condition);
                    (left, start) = (right, operand);
                }
                Ok(())
            }
            ExprKind::Logical(LogicalOp::Or, operands) => {
                self.add_disjunction(conditions, operands, Text::Source(expr.span))
            }
            _ => self.condition(expr).map(|it| conditions.push(it)),
        }
    }

    fn condition(&mut self, expr: &'q ast::Expr) -> Result<Condition> {
        let text = Text::Source(expr.span);
        match &expr.kind {
            ExprKind::Predicate(op @ (PredicateOp::In | PredicateOp::StartsWith), left, right) => {
                let (left, right) = (self.compiled(left)?, self.compiled(right)?);
                Ok(self.membership(*op, &left, &right, text))
            }
            _ => {
                let first_read = self.reads.len();
                let term = self.compiled(expr)?;
                let facts = match &term.expr {
                    Expr::Unary(UnaryOp::IsNotNull, operand) => {
                        let subject = Term::plain((**operand).clone(), Vec::new());
                        Vec::from_iter(fact(&subject, Relation::IsNotNull, &Term::null()))
                    }
                    Expr::HasLabels(target, _) => {
                        // The test reads its target once. Any other read is a dynamic label's.
                        let mut reads = self.reads[first_read..].to_vec();
                        if let Expr::Slot(slot) = **target
                            && let Some(at) = reads.iter().position(|&it| it == slot)
                        {
                            reads.remove(at);
                        }
                        label_facts(&term, &reads)
                    }
                    _ => Vec::from_iter(self.box_fact(expr)?),
                };
                Ok(Condition::new(term, facts, text).with_label_branches())
            }
        }
    }

    /// `IN` or `STARTS WITH`.
    pub(super) fn membership(
        &mut self,
        op: PredicateOp,
        left: &Term,
        right: &Term,
        text: Text,
    ) -> Condition {
        let relation = match op {
            PredicateOp::In => Relation::In,
            _ => Relation::StartsWith,
        };
        let set = self.slot("");
        let term = Term::binary(left, right, |a, b| Expr::Predicate(op, a, b.into(), set));
        Condition::new(term, fact(left, relation, right), text)
    }
}

/// The labels that a test of a slot's labels demands. `reads` are those of its dynamic labels.
pub(super) fn label_facts(term: &Term, reads: &[Slot]) -> Vec<Fact> {
    let Expr::HasLabels(target, labels) = &term.expr else {
        return Vec::new();
    };
    let Expr::Slot(slot) = **target else {
        return Vec::new();
    };
    let (mut facts, mut pending) = (Vec::new(), vec![&**labels]);
    while let Some(labels) = pending.pop() {
        let (attribute, value) = match labels {
            Labels::All(Name::Static(label)) => (Attribute::Label(*label), Term::null()),
            Labels::All(Name::Dynamic(expr)) if !term.is_random && !reads.contains(&slot) => (
                Attribute::DynamicLabels,
                Term::plain(expr.clone(), reads.to_vec()),
            ),
            Labels::And(all) => {
                pending.extend(all.iter().rev());
                continue;
            }
            _ => continue,
        };
        facts.push(Fact {
            slot,
            attribute,
            relation: Relation::Equals,
            value,
        });
    }
    facts
}
