//! Evaluates expressions on the current row.

use std::cmp::Ordering;
use std::sync::Arc;

use super::Executor;
use super::table::BYTES_PER_WORK;
use crate::error::Result;
use crate::functions::{self, Function, Kind};
use crate::plan::expression::{Case, Expr, Slot};
use crate::syntax::ast::{ArithmeticOp, ComparisonOp, LogicalOp, PredicateOp, Type, UnaryOp};
use crate::transaction::Entity;
use crate::value::{Types, Value, operators};

impl Expr {
    /// The memory that evaluating the expression took for its value. A value that it only picks out took none.
    #[inline]
    pub(super) fn new_bytes(&self, value: &Value) -> usize {
        match self {
            Self::Constant(_) | Self::Parameter(..) | Self::Slot(_) | Self::Once(..) => 0,
            _ => value.size_bytes(),
        }
    }
}

impl Executor<'_> {
    #[inline]
    pub(super) fn evaluate(&mut self, expr: &Expr) -> Result<Value> {
        match expr {
            Expr::Slot(slot) => Ok(self.row[*slot].clone()),
            Expr::Constant(value) => Ok(value.clone()),
            Expr::Parameter(position, _) => {
                Ok(self.options.parameters.entries()[*position].1.clone())
            }
            Expr::Property(target, key) => self.property(target, key),
            _ => self.compute(expr),
        }
    }

    fn compute(&mut self, expr: &Expr) -> Result<Value> {
        match expr {
            Expr::Slot(_) | Expr::Constant(_) | Expr::Parameter(..) | Expr::Property(..) => {
                self.evaluate(expr)
            }
            Expr::Take(slot) => Ok(std::mem::take(&mut self.row[*slot])),
            Expr::Once(slot, expr) => self.once(*slot, expr),
            Expr::Index(target, index) => self.index(target, index),
            Expr::Slice(list, from, to) => self.sublist(list, from.as_deref(), to.as_deref()),
            Expr::List(items) => self.evaluate_all(items).and_then(Value::list),
            Expr::Map(entries) => self.map(entries),
            Expr::MapProjection(target, selectors) => self.map_projection(target, selectors),
            Expr::Unary(UnaryOp::Minus, it) => {
                self.evaluate(it).and_then(|it| operators::negate(&it))
            }
            Expr::Unary(UnaryOp::Plus, it) => self.evaluate(it).and_then(|it| operators::plus(&it)),
            Expr::Arithmetic(first, rest) => self.arithmetic(first, rest),
            Expr::Case(case) => self.case(case),
            Expr::Function(function, arguments) => self.function(function, arguments),
            Expr::Coalesce(choices) => self.coalesce(choices),
            Expr::Comprehension(it, projection) => self.comprehension(it, projection.as_deref()),
            Expr::Reduce(reduce) => self.reduce(reduce),
            Expr::Subquery(subquery) => self.subquery_once(subquery),
            Expr::Unary(UnaryOp::Not | UnaryOp::IsNull | UnaryOp::IsNotNull, _)
            | Expr::Logical(..)
            | Expr::Comparison(..)
            | Expr::Predicate(..)
            | Expr::HasLabels(..)
            | Expr::IsTyped(..)
            | Expr::Quantified(..)
            | Expr::Lenient(_)
            | Expr::IsNode(_)
            | Expr::Disjoint(..) => self.test(expr).map(Value::from),
        }
    }

    /// Evaluates a predicate. None is null.
    pub(super) fn test(&mut self, expr: &Expr) -> Result<Option<bool>> {
        match expr {
            Expr::HasLabels(target, labels) => self.has_labels(target, labels),
            Expr::Comparison(first, rest) => self.comparison(first, rest),
            Expr::Logical(op, operands) => self.logical(*op, operands),
            Expr::Unary(UnaryOp::Not, it) => self.test(it).map(|it| it.map(|it| !it)),
            Expr::Unary(UnaryOp::IsNull, it) => self.evaluate(it).map(|it| Some(it.is_null())),
            Expr::Unary(UnaryOp::IsNotNull, it) => self.evaluate(it).map(|it| Some(!it.is_null())),
            Expr::Predicate(op, left, right, set) => self.predicate(*op, left, right, *set),
            Expr::IsTyped(it, types) => self.is_typed(it, types),
            Expr::Quantified(quantifier, iteration) => self.quantified(*quantifier, iteration),
            Expr::Lenient(it) => match self.test(it) {
                Err(error) if error.is_due_to_values() => Ok(Some(true)),
                truth => truth,
            },
            Expr::IsNode(slot) => (self.node_in(*slot))
                .map(|it| it.map(|it| !self.graph.is_deleted(Entity::Node(it)))),
            Expr::Disjoint(a, b) => Ok(Some(self.are_disjoint(*a, *b))),
            _ => self.evaluate(expr).and_then(|it| operators::truth(&it)),
        }
    }

    /// Counts the work of passing over a value.
    #[inline]
    pub(super) fn weigh(&self, value: &Value) -> Result<()> {
        match value {
            Value::String(_)
            | Value::Bytes(_)
            | Value::List(_)
            | Value::Map(_)
            | Value::Path(_) => self.budget.work(value.size_bytes() / BYTES_PER_WORK),
            _ => Ok(()),
        }
    }

    /// The values so far count against the memory limit while the rest are computed.
    pub(super) fn evaluate_all(&mut self, exprs: &[Expr]) -> Result<Vec<Value>> {
        let (mut values, mut held) = (Vec::with_capacity(exprs.len()), self.budget.reserve());
        self.budget.work(exprs.len() / 8)?;
        for expr in exprs {
            let value = self.evaluate(expr)?;
            held.grow(expr.new_bytes(&value))?;
            values.push(value);
        }
        Ok(values)
    }

    fn map(&mut self, entries: &[(Arc<str>, Expr)]) -> Result<Value> {
        let (mut values, mut held) = (Vec::with_capacity(entries.len()), self.budget.reserve());
        for (key, expr) in entries {
            let value = self.evaluate(expr)?;
            held.grow(expr.new_bytes(&value))?;
            values.push((key.clone(), value));
        }
        Value::map(values)
    }

    fn once(&mut self, slot: Slot, expr: &Expr) -> Result<Value> {
        if let Some(value) = self.constants.get(&slot) {
            return Ok(value.clone());
        }
        let value = self.evaluate(expr)?;
        self.budget.charge(value.size_bytes())?;
        self.constants.insert(slot, value.clone());
        Ok(value)
    }

    fn sublist(&mut self, list: &Expr, from: Option<&Expr>, to: Option<&Expr>) -> Result<Value> {
        let list = self.evaluate(list)?;
        let from = from.map(|it| self.evaluate(it)).transpose()?;
        let to = to.map(|it| self.evaluate(it)).transpose()?;
        let part = operators::slice(&list, from.as_ref(), to.as_ref())?;
        self.weigh(&part).map(|()| part)
    }

    fn arithmetic(&mut self, first: &Expr, rest: &[(ArithmeticOp, Expr)]) -> Result<Value> {
        let mut left = self.evaluate(first)?;
        for (op, operand) in rest {
            let right = self.evaluate(operand)?;
            left = calculate(left, *op, right, self.budget.bytes_left())?;
            self.weigh(&left)?;
        }
        Ok(left)
    }

    fn comparison(&mut self, first: &Expr, rest: &[(ComparisonOp, Expr)]) -> Result<Option<bool>> {
        let (mut left, mut result) = (self.evaluate(first)?, Some(true));
        for (op, operand) in rest {
            let right = self.evaluate(operand)?;
            self.weigh(&left)?;
            match compare(&left, *op, &right) {
                Some(true) => {}
                Some(false) => return Ok(Some(false)),
                None => result = None,
            }
            left = right;
        }
        Ok(result)
    }

    fn logical(&mut self, op: LogicalOp, operands: &[Expr]) -> Result<Option<bool>> {
        let mut result = Some(op == LogicalOp::And);
        self.budget.work(operands.len() / 8)?;
        for operand in operands {
            match (op, self.test(operand)?) {
                (LogicalOp::And, Some(false)) => return Ok(Some(false)),
                (LogicalOp::Or, Some(true)) => return Ok(Some(true)),
                (LogicalOp::Xor, Some(value)) => result = result.map(|it| it != value),
                (_, Some(_)) => {}
                (_, None) => result = None,
            }
        }
        Ok(result)
    }

    fn predicate(
        &mut self,
        op: PredicateOp,
        left: &Expr,
        right: &Expr,
        set: Slot,
    ) -> Result<Option<bool>> {
        let (left, right) = (self.evaluate(left)?, self.evaluate(right)?);
        self.weigh(&left)?;
        match op {
            PredicateOp::In => self.is_member(&left, &right, set),
            PredicateOp::StartsWith => Ok(operators::starts_with(&left, &right)),
            PredicateOp::EndsWith => Ok(operators::ends_with(&left, &right)),
            PredicateOp::Contains => Ok(operators::contains(&left, &right)),
            PredicateOp::Matches => {
                // Compiling a pattern can take as long as many rows.
                self.budget.work(64)?;
                self.regexes
                    .matches(&left, &right, &|units| self.budget.work(units))
            }
        }
    }

    fn is_typed(&mut self, operand: &Expr, types: &[Type]) -> Result<Option<bool>> {
        let value = self.evaluate(operand)?;
        self.weigh(&value)?;
        Ok(Some(has_type(&value, types)))
    }

    fn case(&mut self, case: &Case) -> Result<Value> {
        let subject = case
            .subject
            .as_ref()
            .map(|it| self.evaluate(it))
            .transpose()?;
        for (when, then) in &case.branches {
            let is_taken = match &subject {
                Some(subject) => subject.equals(&self.evaluate(when)?),
                None => self.test(when)?,
            };
            if is_taken == Some(true) {
                return self.evaluate(then);
            }
        }
        case.otherwise
            .as_ref()
            .map_or(Ok(Value::Null), |it| self.evaluate(it))
    }

    fn coalesce(&mut self, choices: &[Expr]) -> Result<Value> {
        for choice in choices {
            let value = self.evaluate(choice)?;
            if !value.is_null() {
                return Ok(value);
            }
        }
        Ok(Value::Null)
    }

    fn function(&mut self, function: &Function, arguments: &[Expr]) -> Result<Value> {
        let [argument] = arguments else {
            let arguments = self.evaluate_all(arguments)?;
            return self.apply(function, &arguments);
        };
        let argument = self.evaluate(argument)?;
        if let (Kind::Graph(which), Some(entity)) = (function.kind, Entity::of(&argument))
            && let Some(value) = self.graph_function(which, entity)?
        {
            return Ok(value);
        }
        self.apply(function, &[argument])
    }

    pub(super) fn apply(&self, function: &Function, arguments: &[Value]) -> Result<Value> {
        let (now, random) = (self.options.now_unix_nanos, self.options.random);
        let context = functions::Context::new(now, random, self.budget.bytes_left());
        let value = function.call(arguments, &context.within(&self.graph, &self.regexes))?;
        arguments
            .iter()
            .chain([&value])
            .try_for_each(|it| self.weigh(it))?;
        Ok(value)
    }
}

#[inline]
pub(crate) fn calculate(
    left: Value,
    op: ArithmeticOp,
    right: Value,
    bytes_left: usize,
) -> Result<Value> {
    match op {
        ArithmeticOp::Add => operators::add(left, right, bytes_left),
        ArithmeticOp::Concatenate => operators::concatenate(left, right, bytes_left),
        ArithmeticOp::Subtract => operators::subtract(&left, &right),
        ArithmeticOp::Multiply => operators::multiply(&left, &right),
        ArithmeticOp::Divide => operators::divide(&left, &right),
        ArithmeticOp::Modulo => operators::modulo(&left, &right),
        ArithmeticOp::Power => operators::power(&left, &right),
    }
}

#[inline]
pub(crate) fn compare(left: &Value, op: ComparisonOp, right: &Value) -> Option<bool> {
    match op {
        ComparisonOp::Equal => left.equals(right),
        ComparisonOp::NotEqual => left.equals(right).map(|it| !it),
        ComparisonOp::Less => left.compare(right, Ordering::is_lt),
        ComparisonOp::LessOrEqual => left.compare(right, Ordering::is_le),
        ComparisonOp::Greater => left.compare(right, Ordering::is_gt),
        ComparisonOp::GreaterOrEqual => left.compare(right, Ordering::is_ge),
    }
}

fn has_type(value: &Value, types: &[Type]) -> bool {
    types.iter().any(|it| match (&it.elements, value) {
        (Some(inner), Value::List(items)) => items.iter().all(|it| has_type(it, inner)),
        _ => it.types.contains(Types::of(value)),
    })
}
