//! Unions, the order of clauses, and subqueries.

use super::scope::{Scope, Variables};
use super::{Checker, StaticType};
use crate::Result;
use crate::procedures::listing_columns;
use crate::syntax::ast::{
    Clause, ClauseKind, Imports, Query, Selector, SingleQuery, Span, Subquery,
};
use crate::value::Types;

/// Where a query stands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Statement,
    /// `CALL { .. }`, which imports variables by a leading `WITH`.
    ImportingCall,
    /// `CALL (..) { .. }`
    ScopedCall,
    /// `EXISTS { .. }` and its kin.
    Expression,
}

/// The columns of a query that ends with `RETURN`.
pub(super) type Columns<'a> = Option<Variables<'a>>;

impl<'a> Checker<'a> {
    pub(super) fn query(&mut self, query: &'a Query, role: Role) -> Result<Columns<'a>> {
        let mut union: Option<Columns<'a>> = None;
        for part in &query.parts {
            let is_whole = role == Role::Statement && query.parts.len() == 1;
            let columns = self.within(Scope::default(), |checker| {
                checker.part(part, role, is_whole)
            })?;
            union = Some(match union {
                Some(earlier) => self.united(earlier, columns, part.span)?,
                None => columns,
            });
        }
        Ok(union.flatten())
    }

    fn united(&self, a: Columns<'a>, b: Columns<'a>, span: Span) -> Result<Columns<'a>> {
        match (a, b) {
            (None, None) => Ok(None),
            (Some(a), Some(b)) if a.keys().eq(b.keys()) => {
                let pairs = a.into_iter().zip(b.into_values());
                Ok(Some(pairs.map(|((name, a), b)| (name, a.or(b))).collect()))
            }
            _ => {
                let message =
                    "all parts of a UNION must return the same columns; rename them with AS";
                Err(self.error(span, "DifferentColumnsInUnion", message))
            }
        }
    }

    /// `is_whole` says that the part is the whole statement.
    fn part(&mut self, part: &'a SingleQuery, role: Role, is_whole: bool) -> Result<Columns<'a>> {
        let mut clauses = &part.clauses[..];
        if is_whole
            && let [
                Clause {
                    kind: ClauseKind::Call(call),
                    ..
                },
            ] = clauses
        {
            return self.procedure_call(call, true).map(|_| None);
        }
        if role == Role::ImportingCall {
            clauses = self.import(clauses)?;
        }
        let is_show = matches!(
            part.clauses.first(),
            Some(Clause {
                kind: ClauseKind::Show(_),
                ..
            })
        );
        let mut may_end = false;
        let mut has_written = false;
        while let [clause, rest @ ..] = clauses {
            if let (ClauseKind::Return(_) | ClauseKind::Finish, Some(next)) =
                (&clause.kind, rest.first())
            {
                let message = "RETURN and FINISH end a query; use WITH to continue, or a semicolon to start another";
                return Err(self.error(next.span, "InvalidClauseComposition", message));
            }
            if let ClauseKind::Return(body) = &clause.kind {
                return self.return_clause(body, clause.span, role).map(Some);
            }
            let batches =
                matches!(&clause.kind, ClauseKind::Subquery(it) if it.in_transactions.is_some());
            if batches && (!is_whole || has_written) {
                let message = "IN TRANSACTIONS cannot be nested, be part of a UNION, or follow another write; make it a statement of its own";
                return Err(self.error(clause.span, "InvalidClauseComposition", message));
            }
            let wrote_earlier = std::mem::take(&mut self.writes);
            may_end = self.clause(clause)?;
            has_written |= self.writes && !batches;
            self.writes |= wrote_earlier;
            clauses = rest;
        }
        if may_end || is_show || role == Role::Expression {
            return Ok(None);
        }
        let last = part.clauses.last().map_or(part.span, |clause| clause.span);
        let message = "a query cannot end with this clause; add RETURN, or a clause that writes";
        Err(self.error(last, "InvalidClauseComposition", message))
    }

    /// Checks a leading `WITH`, hides the outer variables, and returns the other clauses.
    fn import(&mut self, clauses: &'a [Clause]) -> Result<&'a [Clause]> {
        let [
            Clause {
                kind: ClauseKind::With(body),
                span,
            },
            rest @ ..,
        ] = clauses
        else {
            self.scope().isolated = true;
            return Ok(clauses);
        };
        if body.star {
            self.scope().variables = self.star(*span, true)?;
        }
        let variables = self.projection(body, *span)?;
        self.require_aliases(body)?;
        *self.scope() = Scope::with(variables).isolated();
        Ok(rest)
    }

    /// Returns whether a query may end with this clause.
    pub(super) fn clause(&mut self, clause: &'a Clause) -> Result<bool> {
        match &clause.kind {
            ClauseKind::Match(body) => {
                let mut counted = body
                    .patterns
                    .iter()
                    .filter(|it| matches!(it.selector, Selector::Counted { .. }));
                if let Some(path) = counted.next().filter(|_| body.patterns.len() > 1) {
                    let message = "a path with this selector needs a MATCH of its own; move the other paths to another";
                    return Err(self.error(path.span, "InvalidClauseComposition", message));
                }
                self.match_patterns(&body.patterns)?;
                self.predicate(body.predicate.as_ref())?;
            }
            ClauseKind::Unwind(unwind) => {
                let element = self.expr(&unwind.list)?.element();
                self.declare(&unwind.variable, element)?;
            }
            ClauseKind::LoadCsv(load) => {
                self.operand(&load.url, Types::STRING, "LOAD CSV")?;
                let row = if load.with_headers {
                    Types::MAP
                } else {
                    Types::LIST
                };
                self.declare(&load.variable, StaticType::of(row))?;
            }
            ClauseKind::With(body) => self.with_clause(body, clause.span)?,
            ClauseKind::Show(show) => {
                let columns = listing_columns(show.listing, show.all_columns).iter();
                self.scope().variables = columns.map(|name| (*name, StaticType::ANY)).collect();
            }
            ClauseKind::Call(call) => return self.procedure_call(call, false),
            ClauseKind::Subquery(subquery) => return self.subquery(subquery, clause.span),
            ClauseKind::Return(_) | ClauseKind::Finish => return Ok(true),
            ClauseKind::Create(_)
            | ClauseKind::Merge(_)
            | ClauseKind::Set(_)
            | ClauseKind::Remove(_)
            | ClauseKind::Delete { .. }
            | ClauseKind::Foreach(_) => return self.update(clause).map(|()| true),
        }
        Ok(false)
    }

    /// Returns whether the subquery has no result.
    fn subquery(&mut self, subquery: &'a Subquery, span: Span) -> Result<bool> {
        let (scope, role) = match &subquery.imports {
            Imports::LeadingWith => (Scope::default(), Role::ImportingCall),
            Imports::All => (Scope::default(), Role::ScopedCall),
            Imports::Named(names) => {
                let imports = names
                    .iter()
                    .map(|name| Ok((&*name.text, self.variable(&name.text, name.span)?)));
                (
                    Scope::with(imports.collect::<Result<Vec<_>>>()?).isolated(),
                    Role::ScopedCall,
                )
            }
        };
        let columns = self.within(scope, |checker| checker.query(&subquery.query, role))?;
        if let Some(batches) = &subquery.in_transactions {
            (batches.rows.iter()).try_for_each(|it| self.row_count(it, "OF .. ROWS"))?;
            (batches.concurrency.iter())
                .try_for_each(|it| self.constant(it, Types::INTEGER, "CONCURRENT"))?;
            (batches.status.iter())
                .try_for_each(|it| self.declare(it, StaticType::of(Types::MAP)))?;
        }
        for (name, of_type) in columns.iter().flatten() {
            self.declare_at(name, span, *of_type)?;
        }
        Ok(columns.is_none())
    }
}
