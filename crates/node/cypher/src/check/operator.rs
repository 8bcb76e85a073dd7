//! The types that operators take and give.

use super::{Checker, StaticType};
use crate::syntax::ast::{ArithmeticOp, Expr, LabelExpr, PredicateOp, UnaryOp};
use crate::value::Types;
use crate::{ErrorKind, Result};

const SCALABLE: Types = Types::NUMBER.or(Types::DURATION);

const WITH_PROPERTIES: Types = Types::MAP
    .or(Types::ENTITY)
    .or(Types::TEMPORAL)
    .or(Types::DURATION)
    .or(Types::POINT);

impl<'a> Checker<'a> {
    pub(super) fn property(&mut self, target: &'a Expr, key: &str) -> Result<StaticType> {
        let of_type = self.expr(target)?;
        if of_type.may_be(WITH_PROPERTIES) {
            return Ok(StaticType::ANY);
        }
        // The specification has a syntax error for a path, and a type error for the others.
        let kind = if of_type.is(Types::PATH) {
            ErrorKind::Syntax
        } else {
            ErrorKind::Type
        };
        let message = format!("this is {}, which has no property `{key}`", of_type.types);
        Err(self.error_of(kind, target.span, "InvalidArgumentType", message))
    }

    /// Wrong types are left to the executor: the specification wants a type error for them.
    pub(super) fn index(&mut self, target: &'a Expr, index: &'a Expr) -> Result<StaticType> {
        let element = self.expr(target)?.element();
        self.expr(index)?;
        Ok(element)
    }

    pub(super) fn slice(
        &mut self,
        list: &'a Expr,
        bounds: [Option<&'a Expr>; 2],
    ) -> Result<StaticType> {
        let element = self.operand(list, Types::LIST, "a slice")?.element();
        for bound in bounds.into_iter().flatten() {
            self.expr(bound)?;
        }
        Ok(StaticType::list_of(element))
    }

    pub(super) fn unary(&mut self, op: UnaryOp, operand: &'a Expr) -> Result<StaticType> {
        match op {
            UnaryOp::Not => self.condition(operand)?,
            UnaryOp::IsNull | UnaryOp::IsNotNull => self.expr(operand).map(drop)?,
            UnaryOp::Minus | UnaryOp::Plus => return self.operand(operand, SCALABLE, "a sign"),
        }
        Ok(StaticType::BOOLEAN)
    }

    pub(super) fn logical(&mut self, operands: &'a [Expr]) -> Result<StaticType> {
        for operand in operands {
            self.condition(operand)?;
        }
        Ok(StaticType::BOOLEAN)
    }

    pub(super) fn binary_predicate(
        &mut self,
        op: PredicateOp,
        left: &'a Expr,
        right: &'a Expr,
    ) -> Result<StaticType> {
        self.expr(left)?;
        let expected = if op == PredicateOp::In {
            Types::LIST
        } else {
            Types::ANY
        };
        self.operand(right, expected, "IN")?;
        Ok(StaticType::BOOLEAN)
    }

    pub(super) fn has_labels(
        &mut self,
        target: &'a Expr,
        labels: &'a LabelExpr,
    ) -> Result<StaticType> {
        self.operand(target, Types::ENTITY, "a test of labels")?;
        self.dynamic_labels(Some(labels))?;
        Ok(StaticType::BOOLEAN)
    }

    pub(super) fn arithmetic(
        &mut self,
        first: &'a Expr,
        rest: &'a [(ArithmeticOp, Expr)],
    ) -> Result<StaticType> {
        let mut left = self.expr(first)?;
        for (op, operand) in rest {
            let (symbol, accepted) = operand_types(*op);
            self.require(first.span, left, accepted, symbol)?;
            left = result_type(*op, left, self.operand(operand, accepted, symbol)?);
        }
        Ok(left)
    }
}

fn operand_types(op: ArithmeticOp) -> (&'static str, Types) {
    match op {
        // Any value can be appended to a list.
        ArithmeticOp::Add => ("'+'", Types::ANY),
        ArithmeticOp::Subtract => ("'-'", SCALABLE.or(Types::TEMPORAL)),
        ArithmeticOp::Concatenate => ("'||'", Types::STRING.or(Types::LIST)),
        ArithmeticOp::Multiply => ("'*'", SCALABLE),
        ArithmeticOp::Divide => ("'/'", SCALABLE),
        ArithmeticOp::Modulo => ("'%'", Types::NUMBER),
        ArithmeticOp::Power => ("'^'", Types::NUMBER),
    }
}

fn result_type(op: ArithmeticOp, left: StaticType, right: StaticType) -> StaticType {
    StaticType::of(match op {
        ArithmeticOp::Power => Types::FLOAT,
        _ if left.or(right).is(Types::NUMBER) => left.or(right).types,
        ArithmeticOp::Add if left.is(Types::LIST) || right.is(Types::LIST) => Types::LIST,
        ArithmeticOp::Add => SCALABLE
            .or(Types::TEMPORAL)
            .or(Types::STRING)
            .or(Types::LIST),
        _ => operand_types(op).1,
    })
}
