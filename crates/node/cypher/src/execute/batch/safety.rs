//! Tells that an operator or an expression fails on no row of a batch, so that skipping rows can hide no error.

use super::{Batch, Column};
use crate::plan::expression::{Expr, Labels, Name, Slot};
use crate::plan::operator::{Op, Relation, Seek, Target};
use crate::syntax::ast::{PredicateOp, UnaryOp};
use crate::value::Types;

/// The slots that are known to hold entities.
#[derive(Default)]
pub(super) struct Bound {
    nodes: Vec<Slot>,
    relationships: Vec<Slot>,
}

impl Bound {
    pub fn of_node(slot: Slot) -> Self {
        Self {
            nodes: vec![slot],
            relationships: Vec::new(),
        }
    }

    pub fn of(batch: &Batch<'_>) -> Self {
        let mut bound = Self::default();
        for (slot, column) in &batch.columns {
            match column {
                Column::Nodes(_) => bound.nodes.push(*slot),
                Column::Relationships(_) => bound.relationships.push(*slot),
                Column::Cells(_) | Column::Values(..) => {}
            }
        }
        bound
    }

    /// Whether the operator cannot fail. It adds the slots that the operator binds.
    pub fn pass(&mut self, op: &Op) -> bool {
        match op {
            Op::Expand(hop, seek) => {
                let is_safe = self.nodes.contains(&hop.from)
                    && seek.iter().all(|it| {
                        it.labels.iter().all(|it| matches!(it, Name::Static(_)))
                            && it.seeks.iter().all(|it| self.cannot_fail_seek(it))
                    });
                self.relationships.push(hop.slot);
                match hop.to {
                    Target::Bind(slot) => self.nodes.push(slot),
                    Target::Check(slot) => return is_safe && self.nodes.contains(&slot),
                }
                is_safe
            }
            Op::Filter(conditions) => conditions.iter().all(|it| self.cannot_fail_test(it)),
            Op::Project(items) => items.iter().all(|it| self.cannot_fail(&it.1)),
            Op::Optional(plan, _) => plan.iter().all(|it| self.pass(&it.op)),
            Op::Prefetch(_) => true,
            _ => false,
        }
    }

    fn cannot_fail_seek(&self, seek: &Seek) -> bool {
        match seek.relation {
            Relation::In => seek.value.given_type() == Some(Types::LIST),
            _ => self.cannot_fail(&seek.value),
        }
    }

    pub fn cannot_fail(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Constant(_) | Expr::Parameter(..) | Expr::Slot(_) => true,
            Expr::Property(target, _) => self.is_entity(target),
            Expr::Coalesce(choices) => choices.iter().all(|it| self.cannot_fail(it)),
            _ => false,
        }
    }

    fn cannot_fail_test(&self, expr: &Expr) -> bool {
        match expr {
            Expr::IsNode(slot) => self.nodes.contains(slot),
            Expr::Logical(_, operands) => operands.iter().all(|it| self.cannot_fail_test(it)),
            Expr::Unary(UnaryOp::Not, it) => self.cannot_fail_test(it),
            Expr::Unary(UnaryOp::IsNull | UnaryOp::IsNotNull, it) => self.cannot_fail(it),
            Expr::Predicate(PredicateOp::In, item, list, _) => {
                self.cannot_fail(item) && list.given_type() == Some(Types::LIST)
            }
            Expr::Predicate(op, text, part, _) => {
                !matches!(op, PredicateOp::Matches)
                    && self.cannot_fail(text)
                    && self.cannot_fail(part)
            }
            Expr::HasLabels(target, labels) => {
                self.is_entity(target) && matches!(**labels, Labels::All(Name::Static(_)))
            }
            Expr::Comparison(first, rest) => {
                self.cannot_fail(first) && rest.iter().all(|it| self.cannot_fail(&it.1))
            }
            _ => false,
        }
    }

    fn is_entity(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Slot(it) if self.nodes.contains(it) || self.relationships.contains(it))
    }
}
