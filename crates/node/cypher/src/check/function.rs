//! Calls of functions, and where aggregates may stand.

use super::{Checker, StaticType, hint};
use crate::functions::{self, Function};
use crate::syntax::ast::{FunctionCall, Span};
use crate::{Error, Result};

/// Whether an aggregate may stand at the current place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Aggregates {
    Allowed,
    Forbidden,
    /// In the arguments of another.
    Inside,
}

impl<'a> Checker<'a> {
    pub(super) fn with_aggregates<T>(
        &mut self,
        aggregates: Aggregates,
        check: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let outer = std::mem::replace(&mut self.aggregates, aggregates);
        let result = check(self);
        self.aggregates = outer;
        result
    }

    pub(super) fn function(&mut self, call: &'a FunctionCall, span: Span) -> Result<StaticType> {
        let function =
            functions::find(&call.name).ok_or_else(|| self.unknown_function(call, span))?;
        self.validate_call(function, call, span)?;
        if function.is_aggregate() {
            self.aggregate(span, |checker| checker.arguments(function, call))?;
        } else {
            self.arguments(function, call)?;
        }
        Ok(StaticType::of(function.result))
    }

    fn unknown_function(&self, call: &FunctionCall, span: Span) -> Error {
        let known = functions::all().map(|function| function.name);
        let hint = hint(&call.name, known, "SHOW FUNCTIONS lists all");
        self.error(
            span,
            "UnknownFunction",
            format!("there is no function `{}`; {hint}", call.name),
        )
    }

    fn validate_call(&self, function: &Function, call: &FunctionCall, span: Span) -> Result<()> {
        let (name, count) = (function.name, call.arguments.len());
        if !(function.arguments_min()..=function.arguments_max()).contains(&count) {
            let amount = if count < function.arguments_min() {
                "few"
            } else {
                "many"
            };
            let message = format!("too {amount} arguments for {}", function.signature());
            return Err(self.error(span, "InvalidNumberOfArguments", message));
        }
        if call.distinct && !function.is_aggregate() {
            let message = format!("{name}() does not aggregate, so it takes no DISTINCT");
            return Err(self.error(span, "InvalidAggregation", message));
        }
        if function.is_random() && self.aggregates == Aggregates::Inside {
            let message =
                format!("{name}() cannot stand inside an aggregate; compute it in an earlier WITH");
            return Err(self.error(span, "NonConstantExpression", message));
        }
        Ok(())
    }

    fn arguments(&mut self, function: &Function, call: &'a FunctionCall) -> Result<()> {
        let user = format!("{}()", function.name);
        for (index, argument) in call.arguments.iter().enumerate() {
            self.operand(argument, function.argument_types(index), &user)?;
        }
        Ok(())
    }

    /// An aggregate, whose arguments see the rows before they are grouped.
    pub(super) fn aggregate(
        &mut self,
        span: Span,
        arguments: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        match self.aggregates {
            Aggregates::Allowed => {
                let grouping = self.scope().grouping.take();
                self.with_aggregates(Aggregates::Inside, arguments)?;
                self.scope().grouping = grouping;
                Ok(())
            }
            Aggregates::Inside => {
                let message =
                    "an aggregate cannot contain another; compute the inner one in an earlier WITH";
                Err(self.error(span, "NestedAggregation", message))
            }
            Aggregates::Forbidden => {
                // The specification reports an undefined variable in the arguments first.
                self.with_aggregates(Aggregates::Inside, arguments)?;
                let message = "an aggregate cannot stand here; make it a column of WITH or RETURN, and use that column";
                Err(self.error(span, "InvalidAggregation", message))
            }
        }
    }
}
