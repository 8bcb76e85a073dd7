//! `SHOW TRANSACTIONS` and `TERMINATE TRANSACTIONS`, as calls of procedures with the clauses that follow `SHOW`.

use super::Parser;
use super::projection::renaming;
use crate::Result;
use crate::procedures::transactions::{LIST, LIST_COLUMNS, TERMINATE, TERMINATE_COLUMNS};
use crate::syntax::ast::{
    Clause, ClauseKind, Expr, ExprKind, Name, ProcedureCall, Projection, Query, SingleQuery, Yield,
    YieldItem,
};
use crate::syntax::lexer::TokenKind;

impl Parser<'_> {
    pub(super) fn at_transactions(&self) -> bool {
        self.is_any(self.index, &["SHOW", "TERMINATE"])
            && self.is_any(self.index + 1, &["TRANSACTION", "TRANSACTIONS"])
    }

    /// A command with `YIELD` may be followed by another, which sees its variables.
    pub(super) fn transactions(&mut self) -> Result<Query> {
        let (start, mut kinds) = (self.span(), Vec::new());
        let mut variables = Vec::<Name>::new();
        let has_yield = loop {
            let earlier = variables.len();
            let (mut call, columns) = self.transactions_call()?;
            let has_yield = self.eat("YIELD");
            let mut body = match has_yield {
                true => self.yield_body()?,
                false => Box::new(Projection {
                    star: true,
                    predicate: self.where_clause()?,
                    ..Projection::default()
                }),
            };
            let mut items = Vec::from_iter(body.items.drain(..).map(|it| YieldItem {
                column: Name {
                    text: self.source(it.expr.span).trim_matches('`').to_owned(),
                    span: it.expr.span,
                },
                variable: it.name,
            }));
            if body.star {
                items.extend(columns.iter().map(|it| {
                    let column = Name {
                        text: (*it).to_owned(),
                        span: call.name.span,
                    };
                    YieldItem {
                        variable: column.clone(),
                        column,
                    }
                }));
            }
            variables.extend(items.iter().map(|it| it.variable.clone()));
            call.yields = Some(Yield {
                star: false,
                items,
                predicate: None,
            });
            body.star = true;
            kinds.extend([ClauseKind::Call(call), ClauseKind::With(body)]);
            if !has_yield || !self.at_transactions() {
                variables.drain(..earlier);
                break has_yield;
            }
        };
        kinds.push(ClauseKind::Return(match has_yield && self.eat("RETURN") {
            true => self.return_body()?,
            false => Box::new(Projection {
                items: (variables.into_iter().map(|it| renaming(it.clone(), it))).collect(),
                ..Projection::default()
            }),
        }));
        let span = self.span_from(start);
        let clauses = Vec::from_iter(kinds.into_iter().map(|kind| Clause { kind, span }));
        Ok(Query {
            parts: vec![SingleQuery { clauses, span }],
            all: false,
        })
    }

    /// The two keywords and the ids. Also returns the columns of the procedure.
    fn transactions_call(&mut self) -> Result<(Box<ProcedureCall>, &'static [&'static str])> {
        let (start, shows) = (self.span(), self.at("SHOW"));
        self.advance();
        self.advance();
        let span = self.span_from(start);
        let has_no_ids = self.kind() == TokenKind::End
            || self.is_any(self.index, &[";", "YIELD", "WHERE", "RETURN"]);
        let arguments = match has_no_ids {
            true if shows => Vec::new(),
            true => return Err(self.expected("the ids of transactions")),
            false => {
                let kind = ExprKind::List(self.separated(Self::expression)?);
                let span = self.span_from(start);
                vec![Expr { kind, span }]
            }
        };
        let (procedure, columns) = match shows {
            true => (LIST, &LIST_COLUMNS[..]),
            false => (TERMINATE, &TERMINATE_COLUMNS[..]),
        };
        let text = procedure.to_owned();
        let call = ProcedureCall {
            optional: false,
            name: Name { text, span },
            arguments: Some(arguments),
            yields: None,
        };
        Ok((Box::new(call), columns))
    }
}
