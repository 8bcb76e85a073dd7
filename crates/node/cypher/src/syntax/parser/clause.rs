//! Queries, and the clauses that read or call.

use super::Parser;
use crate::Result;
use crate::syntax::ast::{
    Clause, ClauseKind, Imports, InTransactions, Match, OnError, ProcedureCall, Query, SingleQuery,
    Subquery, Unwind, Yield, YieldItem,
};
use crate::syntax::error_at;

/// Forms of other dialects, and what to do in their place.
const UNSUPPORTED: [(&str, &str); 4] = [
    ("NOT IN", "Cypher has no NOT IN; write NOT value IN list"),
    (
        "USING PERIODIC COMMIT",
        "Cypher 5 has no USING PERIODIC COMMIT; put the writes in CALL { ... } IN TRANSACTIONS",
    ),
    ("USE", "USE can only begin a query"),
    (
        "GROUP BY",
        "Cypher has no GROUP BY; RETURN and WITH group by their columns that do not aggregate",
    ),
];

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Result<Query> {
        let mut parts = vec![self.nested(Self::single_query)?];
        let mut all = None;
        while self.at("UNION") {
            let union = self.span();
            self.advance();
            let keeps_duplicates = !self.skip("DISTINCT") && self.eat("ALL");
            if *all.get_or_insert(keeps_duplicates) != keeps_duplicates {
                let message = "UNION and UNION ALL cannot be mixed; put one of them in CALL { }";
                return Err(error_at(
                    self.text,
                    union,
                    "InvalidClauseComposition",
                    message,
                ));
            }
            parts.push(self.nested(Self::single_query)?);
        }
        let all = all.unwrap_or(false);
        Ok(Query { parts, all })
    }

    fn single_query(&mut self) -> Result<SingleQuery> {
        self.repeated_use()?;
        let start = self.span();
        let clauses = self.clauses()?;
        let span = self.span_from(start);
        Ok(SingleQuery { clauses, span })
    }

    /// One or more clauses. `check` decides whether their order is valid.
    pub(super) fn clauses(&mut self) -> Result<Vec<Clause>> {
        let mut clauses = Vec::new();
        loop {
            let start = self.span();
            match self.clause()? {
                Some(kind) => clauses.push(Clause {
                    kind,
                    span: self.span_from(start),
                }),
                None if clauses.is_empty() => return Err(self.expected("a clause")),
                None => return Ok(clauses),
            }
        }
    }

    fn clause(&mut self) -> Result<Option<ClauseKind>> {
        let optional = self.skip("OPTIONAL");
        let kind = if self.skip("MATCH") {
            self.match_clause(optional)
        } else if self.skip("CALL") {
            self.call_clause(optional)
        } else if optional {
            Err(self.expected("MATCH"))
        } else if self.skip("UNWIND") {
            self.unwind()
        } else if self.skip("LOAD CSV") {
            self.load_csv()
        } else if self.skip("WITH") {
            self.with_body().map(ClauseKind::With)
        } else if self.skip("RETURN") {
            self.return_body().map(ClauseKind::Return)
        } else if self.is_any(self.index, &["ORDER", "SKIP", "OFFSET", "LIMIT"]) {
            self.bare_modifiers().map(ClauseKind::With)
        } else if self.skip("FINISH") {
            Ok(ClauseKind::Finish)
        } else if let Some((_, advice)) = UNSUPPORTED.iter().find(|(word, _)| self.at_phrase(word))
        {
            Err(self.error(*advice))
        } else {
            return self.update_clause();
        };
        kind.map(Some)
    }

    fn match_clause(&mut self, optional: bool) -> Result<ClauseKind> {
        let patterns = self.separated(Self::path_pattern)?;
        while self.skip("USING") {
            self.hint()?;
        }
        Ok(ClauseKind::Match(Box::new(Match {
            optional,
            patterns,
            predicate: self.where_clause()?,
        })))
    }

    /// Reads a hint and drops it: hints never change an answer.
    fn hint(&mut self) -> Result<()> {
        if self.eat("JOIN ON") {
            return self.separated(Self::variable).map(drop);
        }
        let is_scan = self.eat("SCAN");
        if !is_scan {
            self.index_kind();
            self.expect("INDEX")?;
            self.skip("SEEK");
        }
        self.variable()?;
        self.expect(":")?;
        self.label()?;
        if !is_scan {
            self.expect("(")?;
            self.separated_until(")", |parser| parser.identifier("a property name"))?;
        }
        Ok(())
    }

    fn unwind(&mut self) -> Result<ClauseKind> {
        let list = self.expression()?;
        self.expect("AS")?;
        let variable = self.name("a variable")?;
        Ok(ClauseKind::Unwind(Box::new(Unwind { list, variable })))
    }

    fn call_clause(&mut self, optional: bool) -> Result<ClauseKind> {
        if self.at("{") || self.at("(") {
            self.nested(|parser| parser.subquery(optional))
        } else {
            self.procedure_call(optional)
        }
    }

    fn procedure_call(&mut self, optional: bool) -> Result<ClauseKind> {
        let name = self.qualified_name("a procedure or a subquery")?;
        let arguments = self
            .eat("(")
            .then(|| self.separated_until(")", Self::expression));
        let arguments = arguments.transpose()?;
        let yields = self.eat("YIELD").then(|| self.yields()).transpose()?;
        Ok(ClauseKind::Call(Box::new(ProcedureCall {
            optional,
            name,
            arguments,
            yields,
        })))
    }

    fn yields(&mut self) -> Result<Yield> {
        let star = self.eat("*");
        let items = if star {
            Vec::new()
        } else {
            self.separated(Self::yield_item)?
        };
        Ok(Yield {
            star,
            items,
            predicate: self.where_clause()?,
        })
    }

    pub(super) fn yield_item(&mut self) -> Result<YieldItem> {
        let column = self.name("a column")?;
        let variable = if self.eat("AS") {
            self.name("a variable")?
        } else {
            column.clone()
        };
        Ok(YieldItem { column, variable })
    }

    fn subquery(&mut self, optional: bool) -> Result<ClauseKind> {
        let imports = if self.skip("( * )") {
            Imports::All
        } else if self.skip("(") {
            Imports::Named(self.separated_until(")", |parser| parser.name("a variable"))?)
        } else {
            Imports::LeadingWith
        };
        self.expect("{")?;
        let query = self.query()?;
        self.expect("}")?;
        let in_transactions = self
            .skip("IN")
            .then(|| self.in_transactions())
            .transpose()?;
        Ok(ClauseKind::Subquery(Box::new(Subquery {
            optional,
            imports,
            query,
            in_transactions,
        })))
    }

    fn in_transactions(&mut self) -> Result<InTransactions> {
        let has_concurrency = !self.is_any(self.index, &["CONCURRENT", "TRANSACTIONS"])
            && self
                .siblings(self.index)
                .any(|it| self.is(it, "CONCURRENT"));
        let mut batches = InTransactions {
            rows: None,
            concurrency: has_concurrency.then(|| self.expression()).transpose()?,
            on_error: OnError::Fail,
            status: None,
        };
        self.skip("CONCURRENT");
        self.expect("TRANSACTIONS")?;
        let mut on_error = None;
        loop {
            if batches.rows.is_none() && self.eat("OF") {
                batches.rows = Some(self.expression()?);
                if !self.skip("ROW") {
                    self.expect("ROWS")?;
                }
            } else if on_error.is_none() && self.skip("ON ERROR") {
                let choices = [
                    ("CONTINUE", OnError::Continue),
                    ("BREAK", OnError::Break),
                    ("FAIL", OnError::Fail),
                ];
                on_error = Some(
                    self.choose(&choices)
                        .ok_or_else(|| self.expected("CONTINUE, BREAK or FAIL"))?,
                );
            } else if batches.status.is_none() && self.skip("REPORT STATUS") {
                self.expect("AS")?;
                batches.status = Some(self.name("a variable")?);
            } else {
                break;
            }
        }
        batches.on_error = on_error.unwrap_or(OnError::Fail);
        match &batches.status {
            Some(status) if batches.on_error == OnError::Fail => Err(self.error_at(
                status.span,
                "REPORT STATUS needs ON ERROR CONTINUE or ON ERROR BREAK",
            )),
            _ => Ok(batches),
        }
    }
}
