//! Finds the facts in tests of distances and boxes, which an index of points can serve.

use super::Pattern;
use super::conditions::{Fact, fact};
use crate::error::Result;
use crate::plan::expression::Expr;
use crate::plan::operator::Relation;
use crate::plan::{Planner, Term};
use crate::syntax::analysis;
use crate::syntax::ast::{self, ComparisonOp, ExprKind};

fn arguments_of<'q>(expr: &'q ast::Expr, names: &[&str]) -> &'q [ast::Expr] {
    match &expr.kind {
        ExprKind::Function(call) if names.iter().any(|it| call.name.eq_ignore_ascii_case(it)) => {
            &call.arguments
        }
        _ => &[],
    }
}

impl Pattern {
    /// A lookup for each row would replace the hash table of an equality, and an area may hold most nodes.
    pub(super) fn prefer_joins_to_areas(&mut self) {
        let keys = self.conditions.iter().flat_map(|it| it.computed_keys());
        // Nodes that edges may connect are matched together, and never joined.
        let is_alone = |slot| {
            (self.edges.iter()).all(|it| {
                [it.left, it.right]
                    .iter()
                    .all(|end| self.nodes[*end].slot != slot)
            })
        };
        let keys =
            keys.filter(|it| is_alone(it.0) || it.2.reads.iter().all(|it| *it < self.first_slot));
        let joined = Vec::from_iter(keys.map(|it| it.0));
        for condition in &mut self.conditions {
            condition.facts.retain(|it| {
                !matches!(it.relation, Relation::Near | Relation::InBox)
                    || it.value.reads.is_empty()
                    || !joined.contains(&it.slot)
            });
        }
    }
}

impl<'q> Planner<'q> {
    /// Of `point.distance(a, b) < x`, from either side.
    pub(super) fn distance_facts(
        &mut self,
        left: &'q ast::Expr,
        op: ComparisonOp,
        right: &'q ast::Expr,
    ) -> Result<Vec<Fact>> {
        let (call, distance) = match op {
            ComparisonOp::Less | ComparisonOp::LessOrEqual => (left, right),
            ComparisonOp::Greater | ComparisonOp::GreaterOrEqual => (right, left),
            ComparisonOp::Equal | ComparisonOp::NotEqual => return Ok(Vec::new()),
        };
        let mut facts = Vec::new();
        if let [one, other] = arguments_of(call, &["point.distance", "distance"]) {
            facts.extend(self.spatial_fact(Relation::Near, [one, other, distance])?);
            facts.extend(self.spatial_fact(Relation::Near, [other, one, distance])?);
        }
        Ok(facts)
    }

    pub(super) fn box_fact(&mut self, expr: &'q ast::Expr) -> Result<Option<Fact>> {
        match arguments_of(expr, &["point.withinBBox"]) {
            [point, lower, upper] => self.spatial_fact(Relation::InBox, [point, lower, upper]),
            _ => Ok(None),
        }
    }

    fn spatial_fact(
        &mut self,
        relation: Relation,
        operands: [&'q ast::Expr; 3],
    ) -> Result<Option<Fact>> {
        if operands
            .iter()
            .any(|it| analysis::any_part(it, &analysis::is_subquery))
        {
            return Ok(None);
        }
        let [subject, first, second] = operands.map(|it| self.compiled(it));
        let value = Term::combine(vec![first?, second?], Expr::List);
        Ok(fact(&subject?, relation, &value))
    }
}
