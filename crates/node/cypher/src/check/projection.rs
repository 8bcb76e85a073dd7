//! `WITH` and `RETURN`: their columns, their grouping, and what `ORDER BY` can see.

use std::collections::BTreeSet;

use super::function::Aggregates;
use super::query::Role;
use super::scope::{Grouping, Scope, Variables};
use super::{Checker, StaticType};
use crate::Result;
use crate::syntax::analysis::{any_part, has_aggregate, is_subquery};
use crate::syntax::ast::{Expr, ExprKind, Literal, Projection, ProjectionItem, Span};
use crate::value::Types;

impl<'a> Checker<'a> {
    pub(super) fn with_clause(&mut self, body: &'a Projection, span: Span) -> Result<()> {
        let variables = self.projection(body, span)?;
        self.require_aliases(body)?;
        let hides = |item: &&ProjectionItem| !is_passed_on(item) && self.is_outer(&item.name.text);
        if let Some(ProjectionItem { name, .. }) = body.items.iter().find(hides) {
            let message = format!(
                "`{}` would hide a variable of the outer query; choose another name",
                name.text
            );
            return Err(self.error(name.span, "VariableAlreadyBound", message));
        }
        self.scope().variables = variables;
        Ok(())
    }

    pub(super) fn return_clause(
        &mut self,
        body: &'a Projection,
        span: Span,
        role: Role,
    ) -> Result<Variables<'a>> {
        let columns = self.projection(body, span)?;
        if columns.is_empty() && role != Role::Expression {
            let message = "RETURN * has no variables to return; name a node or a relationship";
            return Err(self.error(span, "NoVariablesInScope", message));
        }
        if matches!(role, Role::ImportingCall | Role::ScopedCall) {
            self.require_aliases(body)?;
        }
        Ok(columns)
    }

    pub(super) fn require_aliases(&self, body: &Projection) -> Result<()> {
        match body
            .items
            .iter()
            .find(|item| !item.aliased && !is_passed_on(item))
        {
            Some(item) => Err(self.error(
                item.name.span,
                "NoExpressionAlias",
                "this expression needs a name; add AS and one",
            )),
            None => Ok(()),
        }
    }

    /// Returns the columns, and leaves the scope as it was.
    pub(super) fn projection(&mut self, body: &'a Projection, span: Span) -> Result<Variables<'a>> {
        self.require_distinct_names(body)?;
        let mut columns = if body.star {
            self.star(span, false)?
        } else {
            Variables::new()
        };
        let mut grouping = Grouping {
            variables: columns.keys().copied().collect(),
            beside_aggregate: true,
            ..Grouping::default()
        };
        let (aggregated, keys): (Vec<_>, Vec<_>) = body
            .items
            .iter()
            .partition(|item| has_aggregate(&item.expr));
        for item in &keys {
            let of_type = self.expr(&item.expr)?;
            columns.insert(&item.name.text, of_type);
            match &item.expr.kind {
                ExprKind::Variable(name) => {
                    grouping.variables.insert(name);
                }
                _ if is_property_of_variable(&item.expr) => {
                    grouping.expressions.insert(&item.expr, of_type);
                }
                _ => {}
            }
        }
        self.scope().grouping = Some(grouping);
        for item in &aggregated {
            let of_type =
                self.with_aggregates(Aggregates::Allowed, |checker| checker.expr(&item.expr))?;
            columns.insert(&item.name.text, of_type);
        }
        if aggregated.is_empty() && !body.distinct {
            self.scope().grouping = None;
        } else if let Some(grouping) = &mut self.scope().grouping {
            let computed = body
                .items
                .iter()
                .filter(|item| !matches!(item.expr.kind, ExprKind::Variable(_)));
            grouping
                .expressions
                .extend(computed.map(|item| (&item.expr, columns[&*item.name.text])));
        }
        self.order_and_filter(body, &columns, !keys.is_empty())?;
        self.scope().grouping = None;
        for (count, clause) in [(&body.skip, "SKIP"), (&body.limit, "LIMIT")] {
            count
                .iter()
                .try_for_each(|count| self.row_count(count, clause))?;
        }
        Ok(columns)
    }

    fn require_distinct_names(&self, body: &Projection) -> Result<()> {
        let mut names = BTreeSet::new();
        match body
            .items
            .iter()
            .find(|item| !names.insert(&item.name.text))
        {
            Some(ProjectionItem { name, .. }) => {
                let message = format!("two columns are named `{}`; rename one with AS", name.text);
                Err(self.error(name.span, "ColumnNameConflict", message))
            }
            None => Ok(()),
        }
    }

    /// `ORDER BY` and `WHERE` see the columns, and behind them what is left of the incoming rows.
    fn order_and_filter(
        &mut self,
        body: &'a Projection,
        columns: &Variables<'a>,
        has_keys: bool,
    ) -> Result<()> {
        let incoming = self.scopes.len() - 1;
        let prepare = |checker: &mut Self, expr: &Expr| {
            if let Some(grouping) = &mut checker.scopes[incoming].grouping {
                grouping.beside_aggregate = has_keys && has_aggregate(expr);
            }
        };
        self.within(Scope::with(columns.clone()), |checker| {
            for item in &body.order {
                prepare(checker, &item.expr);
                checker.expr(&item.expr)?;
            }
            body.predicate
                .iter()
                .for_each(|predicate| prepare(checker, predicate));
            checker.predicate(body.predicate.as_ref())
        })
    }

    /// The argument of `SKIP`, `LIMIT` or `OF .. ROWS`.
    pub(super) fn row_count(&mut self, count: &'a Expr, clause: &str) -> Result<()> {
        if let ExprKind::Literal(Literal::Int(..0)) = count.kind {
            return Err(self.error(
                count.span,
                "NegativeIntegerArgument",
                format!("{clause} cannot be negative"),
            ));
        }
        self.constant(count, Types::INTEGER, clause)
    }

    /// An expression that is computed once, without a row.
    pub(super) fn constant(&mut self, expr: &'a Expr, expected: Types, clause: &str) -> Result<()> {
        let not_constant = |checker: &Self| {
            let message = format!(
                "{clause} cannot depend on variables or on the graph; use a literal or a parameter"
            );
            checker.error(expr.span, "NonConstantExpression", message)
        };
        if any_part(expr, &is_subquery) {
            return Err(not_constant(self));
        }
        let of_type: StaticType = match self
            .within(Scope::default().isolated(), |checker| checker.expr(expr))
        {
            Err(error) if error.code() == "UndefinedVariable" => return Err(not_constant(self)),
            result => result?,
        };
        self.require(expr.span, of_type, expected, clause)
    }
}

/// `x` or `x AS x`.
fn is_passed_on(item: &ProjectionItem) -> bool {
    matches!(&item.expr.kind, ExprKind::Variable(name) if *name == item.name.text)
}

/// `n.a` or `n.a.b`. Beside an aggregate, the specification recognises only such keys and variables.
fn is_property_of_variable(expr: &Expr) -> bool {
    let ExprKind::Property(target, _) = &expr.kind else {
        return false;
    };
    matches!(target.kind, ExprKind::Variable(_)) || is_property_of_variable(target)
}
