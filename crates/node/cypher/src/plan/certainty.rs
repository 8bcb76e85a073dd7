//! What is certain about an expression before the statement runs: its value, or that it cannot fail.

use super::Planner;
use super::expression::{Expr, Labels, Name};
use crate::execute::{calculate, compare};
use crate::functions::{Context, GraphFunction, Kind};
use crate::syntax::ast::{LogicalOp, PredicateOp, UnaryOp};
use crate::value::{Types, Value, operators};

/// The bytes of a value that the planner computes. A larger one counts as unknown.
const KNOWN_VALUE_BYTES_MAX: usize = 64 << 10;

impl Planner<'_> {
    /// The value of an expression of literals and parameters. `None` if it is another expression, or fails.
    pub(super) fn known_value(&self, expr: &Expr) -> Option<Value> {
        let values = |all: &[Expr]| -> Option<Vec<Value>> {
            all.iter().map(|it| self.known_value(it)).collect()
        };
        match expr {
            Expr::Constant(_) | Expr::Parameter(..) => self.sources.inputs.value(expr),
            Expr::Once(_, it) => self.known_value(it),
            Expr::List(items) => Value::list(values(items)?).ok(),
            Expr::Unary(op @ (UnaryOp::IsNull | UnaryOp::IsNotNull), it) => {
                Some(((self.known_type(it)? == Types::NULL) == (*op == UnaryOp::IsNull)).into())
            }
            Expr::Unary(UnaryOp::Not, it) => Some(self.known_truth(it)?.map(|it| !it).into()),
            Expr::Comparison(left, rest) if let [(op, right)] = &rest[..] => {
                Some(compare(&self.known_value(left)?, *op, &self.known_value(right)?).into())
            }
            Expr::Arithmetic(first, rest) => {
                (rest.iter()).try_fold(self.known_value(first)?, |left, (op, right)| {
                    calculate(left, *op, self.known_value(right)?, KNOWN_VALUE_BYTES_MAX).ok()
                })
            }
            Expr::Coalesce(choices) => {
                let mut values = choices.iter().map(|it| self.known_value(it));
                (values.find(|it| !matches!(it, Some(Value::Null)))).unwrap_or(Some(Value::Null))
            }
            // Some functions of the libraries take long, and nothing could interrupt them here.
            Expr::Function(function, arguments)
                if matches!(function.kind, Kind::Scalar(_))
                    && !function.is_random()
                    && !function.is_of_library() =>
            {
                let (arguments, now) = (values(arguments)?, self.sources.now_unix_nanos);
                // The function may read the clock.
                self.sources.inputs.tie_to_this_run();
                let context = Context::new(now, &|| 0, KNOWN_VALUE_BYTES_MAX);
                function.call(&arguments, &context).ok()
            }
            _ => None,
        }
    }

    fn known_type(&self, expr: &Expr) -> Option<Types> {
        (expr.given_type()).or_else(|| Some(Types::of(&self.known_value(expr)?)))
    }

    /// The value of a predicate. The inner `None` is null.
    pub(super) fn known_truth(&self, expr: &Expr) -> Option<Option<bool>> {
        operators::truth(&self.known_value(expr)?).ok()
    }

    /// Whether some row could make the predicate fail.
    pub(super) fn may_fail(&self, predicate: &Expr) -> bool {
        !self.surely_is(predicate, Types::BOOLEAN)
    }

    fn surely_is(&self, expr: &Expr, types: Types) -> bool {
        (self.sure_types(expr)).is_some_and(|it| types.or(Types::NULL).contains(it))
    }

    /// The types of an expression that cannot fail. It may also be null.
    ///
    /// Such a predicate has the same result for values that `DISTINCT` takes as one, such as 1 and 1.0.
    fn sure_types(&self, expr: &Expr) -> Option<Types> {
        let is_sure = |it: &Expr| self.surely_is(it, Types::ANY);
        // Reading something that was deleted is an error.
        let readable = match self.may_see_deleted() {
            true => Types::NONE,
            false => Types::ENTITY,
        };
        let is_sure_test = match expr {
            Expr::Slot(slot) => return Some(self.slots[*slot].types),
            _ if expr.is_constant() => return self.known_type(expr),
            Expr::Property(target, _) => {
                return (self.surely_is(target, readable.or(Types::MAP))).then_some(Types::ANY);
            }
            Expr::List(items) => return items.iter().all(is_sure).then_some(Types::LIST),
            Expr::Coalesce(choices) => {
                return (choices.iter())
                    .try_fold(Types::NONE, |all, it| Some(all.or(self.sure_types(it)?)));
            }
            Expr::Function(function, arguments) => {
                let is_id = matches!(
                    function.kind,
                    Kind::Graph(GraphFunction::Id | GraphFunction::ElementId)
                );
                return (is_id && self.surely_is(arguments.first()?, readable))
                    .then_some(function.result);
            }
            Expr::Comparison(first, rest) => is_sure(first) && rest.iter().all(|it| is_sure(&it.1)),
            Expr::Logical(LogicalOp::And | LogicalOp::Or, all) => {
                !all.iter().any(|it| self.may_fail(it))
            }
            Expr::Unary(UnaryOp::Not, it) => !self.may_fail(it),
            Expr::Unary(UnaryOp::IsNull | UnaryOp::IsNotNull, it) => is_sure(it),
            Expr::Predicate(PredicateOp::In, item, list, _) => {
                is_sure(item) && self.surely_is(list, Types::LIST)
            }
            Expr::Predicate(op, text, part, _) => {
                *op != PredicateOp::Matches && is_sure(text) && is_sure(part)
            }
            Expr::HasLabels(target, labels) => {
                self.surely_is(target, Types::ENTITY) && are_named(labels)
            }
            Expr::Lenient(_) => true,
            _ => false,
        };
        is_sure_test.then_some(Types::BOOLEAN)
    }

    /// A nested plan runs again after the clauses that follow this point, and those may delete.
    fn may_see_deleted(&self) -> bool {
        self.follows_deletion || self.sources.writes && self.frame.base > 0
    }
}

fn are_named(labels: &Labels) -> bool {
    match labels {
        Labels::All(name) => matches!(name, Name::Static(_)),
        Labels::Not(inner) => are_named(inner),
        Labels::And(all) | Labels::Or(all) => all.iter().all(are_named),
        Labels::AnyOf(_) | Labels::Wildcard => false,
    }
}
