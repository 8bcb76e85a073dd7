//! Expressions without an outer operator: literals, variables, calls, comprehensions, subqueries.

use super::Parser;
use crate::syntax::ast::{
    Clause, ClauseKind, Expr, ExprKind, FunctionCall, Iteration, Literal, MapSelector, Match,
    PathPattern, PatternComprehension, Quantifier, Query, Reduce, SingleQuery, Span, SubqueryKind,
    UnaryOp,
};
use crate::syntax::lexer::TokenKind;
use crate::syntax::{error_at, literal};
use crate::{Error, Result};

const CONSTANTS: [(&str, Literal); 3] = [
    ("NULL", Literal::Null),
    ("TRUE", Literal::Bool(true)),
    ("FALSE", Literal::Bool(false)),
];

const QUANTIFIERS: [(&str, Quantifier); 4] = [
    ("ALL (", Quantifier::All),
    ("ANY (", Quantifier::Any),
    ("NONE (", Quantifier::None),
    ("SINGLE (", Quantifier::Single),
];

const SUBQUERIES: [(&str, SubqueryKind); 3] = [
    ("EXISTS {", SubqueryKind::Exists),
    ("COUNT {", SubqueryKind::Count),
    ("COLLECT {", SubqueryKind::Collect),
];

impl Parser<'_> {
    pub(super) fn atom(&mut self) -> Result<Expr> {
        let start = self.span();
        let kind = match (self.kind(), self.text_at(self.index)) {
            (TokenKind::Number, _) | (_, "-") => self.number().map(ExprKind::Literal),
            (TokenKind::String, _) => self.string(),
            (TokenKind::Parameter, _) => Ok(ExprKind::Parameter(self.parameter())),
            (TokenKind::Word | TokenKind::QuotedName, _) => self.named(),
            (_, "(") => self.parenthesized(),
            (_, "[") => self.bracketed(),
            (_, "{") => self.map(),
            _ => Err(self.expected("an expression")),
        }?;
        Ok(self.expr_from(start, kind))
    }

    pub(super) fn number(&mut self) -> Result<Literal> {
        let start = self.span();
        let negative = self.skip("-");
        literal::number(self.advance(), negative).map_err(|why| self.invalid(start, &why))
    }

    fn string(&mut self) -> Result<ExprKind> {
        let start = self.span();
        let value = literal::string(self.advance()).map_err(|why| self.invalid(start, &why))?;
        Ok(ExprKind::Literal(Literal::String(value)))
    }

    fn invalid(&self, span: Span, why: &literal::Invalid) -> Error {
        error_at(self.text, span, why.code, why.message)
    }

    /// The name of the parameter that is the current token.
    pub(super) fn parameter(&mut self) -> String {
        literal::name(&self.advance()[1..])
    }

    fn parenthesized(&mut self) -> Result<ExprKind> {
        if self.is_pattern(self.index) {
            return Ok(ExprKind::Pattern(Box::new(self.path_pattern()?)));
        }
        self.advance();
        let inner = self.expression()?;
        self.expect(")")?;
        Ok(inner.kind)
    }

    fn map(&mut self) -> Result<ExprKind> {
        self.advance();
        let entries = self.separated_until("}", |parser| {
            let key = parser.identifier("a key")?;
            parser.expect(":")?;
            Ok((key, parser.expression()?))
        });
        entries.map(ExprKind::Map)
    }

    /// An atom that starts with a name or a keyword.
    fn named(&mut self) -> Result<ExprKind> {
        if let Some(constant) = self.constant() {
            return Ok(ExprKind::Literal(constant));
        }
        let ends_here = ["", ",", ".", ")", "]", "}", "=", "AS"];
        if self.at("CASE") && !self.is_any(self.index + 1, &ends_here) {
            return self.case();
        }
        if self.at_call() {
            return self.call();
        }
        let selects =
            self.at_ahead(2, ".") || self.at_ahead(3, ":") && self.is_name(self.index + 2);
        if !selects && let Some(kind) = self.choose(&SUBQUERIES) {
            return self.subquery_expression(kind);
        }
        let variable = self.variable()?;
        if !self.skip("{") {
            return Ok(variable.kind);
        }
        let selectors = self.separated_until("}", Self::map_selector)?;
        Ok(ExprKind::MapProjection(Box::new(variable), selectors))
    }

    fn constant(&mut self) -> Option<Literal> {
        // Only in these spellings, so that `nan` and `inf` remain free as variables.
        let value = match self.text_at(self.index) {
            "NaN" => f64::NAN,
            "Inf" | "Infinity" => f64::INFINITY,
            _ => return self.choose(&CONSTANTS),
        };
        self.advance();
        Some(Literal::Float(value))
    }

    pub(super) fn variable(&mut self) -> Result<Expr> {
        self.last_variable = Some(self.index);
        let name = self.name("a variable")?;
        Ok(self.expr_from(name.span, ExprKind::Variable(name.text)))
    }

    fn map_selector(&mut self) -> Result<MapSelector> {
        if self.eat(".") {
            if self.eat("*") {
                return Ok(MapSelector::AllProperties);
            }
            return self
                .identifier("a property name")
                .map(MapSelector::Property);
        }
        let key = self.name("a key")?;
        let value = if self.eat(":") {
            self.expression()?
        } else {
            self.expr_from(key.span, ExprKind::Variable(key.text.clone()))
        };
        Ok(MapSelector::Entry(key.text, value))
    }

    /// Whether `name(` or `name.space(` is next.
    fn at_call(&self) -> bool {
        let mut index = self.index + 1;
        while self.is(index, ".") && self.is_name(index + 1) {
            index += 2;
        }
        self.is(index, "(")
    }

    /// A call of a function, or a form that looks like one.
    fn call(&mut self) -> Result<ExprKind> {
        if self.skip("COUNT ( * )") {
            Ok(ExprKind::CountStar)
        } else if let Some(quantifier) = self.choose(&QUANTIFIERS) {
            self.quantified(quantifier)
        } else if self.skip("REDUCE (") {
            self.reduce()
        } else if self.skip("EXISTS (") {
            self.exists()
        } else if self.at_trim_from() {
            self.trim_from()
        } else if self.skip("NORMALIZE (") {
            self.normalize()
        } else if self.at_shortest_path() {
            self.path_pattern()
                .map(Box::new)
                .map(ExprKind::ShortestPath)
        } else {
            self.function()
        }
    }

    fn function(&mut self) -> Result<ExprKind> {
        let name = self.qualified_name("a function")?.text.to_lowercase();
        self.expect("(")?;
        let distinct = self.distinct();
        let arguments = self.separated_until(")", Self::expression)?;
        Ok(ExprKind::Function(Box::new(FunctionCall {
            name,
            distinct,
            arguments,
        })))
    }

    /// Reads `DISTINCT`, or `ALL`, which is the default. Either may also be a variable.
    pub(super) fn distinct(&mut self) -> bool {
        if self.at("ALL") && self.starts_operand(self.index + 1) {
            self.advance();
            return false;
        }
        !self.is_any(self.index + 1, &["", ",", ".", ")", "AS"]) && self.skip("DISTINCT")
    }

    fn quantified(&mut self, quantifier: Quantifier) -> Result<ExprKind> {
        let iteration = self.iteration()?;
        if iteration.predicate.is_none() {
            return Err(self.expected("WHERE"));
        }
        self.expect(")")?;
        Ok(ExprKind::Quantified(quantifier, iteration))
    }

    fn iteration(&mut self) -> Result<Box<Iteration>> {
        let variable = self.name("a variable")?;
        self.expect("IN")?;
        Ok(Box::new(Iteration {
            variable,
            list: self.expression()?,
            predicate: self.where_clause()?,
        }))
    }

    fn reduce(&mut self) -> Result<ExprKind> {
        let accumulator = self.name("a variable")?;
        self.expect("=")?;
        let initial = self.expression()?;
        self.expect(",")?;
        let variable = self.name("a variable")?;
        self.expect("IN")?;
        let list = self.before_separator(Self::expression)?;
        self.expect("|")?;
        let step = self.expression()?;
        self.expect(")")?;
        Ok(ExprKind::Reduce(Box::new(Reduce {
            accumulator,
            initial,
            variable,
            list,
            step,
        })))
    }

    /// `exists(pattern)`, or the older `exists(n.property)`.
    fn exists(&mut self) -> Result<ExprKind> {
        let argument = self.expression()?;
        self.expect(")")?;
        match argument.kind {
            ExprKind::Pattern(pattern) => {
                let query = match_query(vec![*pattern], None, argument.span);
                Ok(ExprKind::Subquery(SubqueryKind::Exists, Box::new(query)))
            }
            ExprKind::Property(..) | ExprKind::Index(..) => {
                Ok(ExprKind::Unary(UnaryOp::IsNotNull, Box::new(argument)))
            }
            _ => Err(self.error_at(
                argument.span,
                "exists() takes a pattern or a property; test other values with IS NOT NULL",
            )),
        }
    }

    fn subquery_expression(&mut self, kind: SubqueryKind) -> Result<ExprKind> {
        let start = self.span();
        let query = if self.is_any(self.index, &["(", "ANY", "ALL", "SHORTEST"])
            || self.at_ahead(1, "=")
            || self.at_shortest_path()
        {
            let patterns = self.separated(Self::path_pattern)?;
            let predicate = self.where_clause()?;
            match_query(patterns, predicate, self.span_from(start))
        } else {
            self.query()?
        };
        self.expect("}")?;
        Ok(ExprKind::Subquery(kind, Box::new(query)))
    }

    /// A list or a comprehension.
    fn bracketed(&mut self) -> Result<ExprKind> {
        self.advance();
        let first = self.index;
        let iterates = self.is_name(first) && self.is(first + 1, "IN");
        let named = self.is_name(first) && self.is(first + 1, "=");
        let matches = self.is_pattern(if named { first + 2 } else { first });
        if iterates || matches {
            let mut tokens = self.siblings(first).skip(1);
            let mark = tokens.find(|&index| self.is_any(index, &[",", "|", "WHERE"]));
            drop(tokens);
            let is_list = mark.map_or(matches, |index| self.is(index, ","));
            let is_constant = CONSTANTS.iter().any(|(word, _)| self.at(word));
            if !is_list && !is_constant {
                return if iterates {
                    self.list_comprehension()
                } else {
                    self.pattern_comprehension()
                };
            }
        }
        self.separated_until("]", Self::expression)
            .map(ExprKind::List)
    }

    fn list_comprehension(&mut self) -> Result<ExprKind> {
        let iteration = self.before_separator(Self::iteration)?;
        let projection = self.eat("|").then(|| self.expression()).transpose()?;
        self.expect("]")?;
        Ok(ExprKind::ListComprehension(
            iteration,
            projection.map(Box::new),
        ))
    }

    fn pattern_comprehension(&mut self) -> Result<ExprKind> {
        let pattern = self.path_pattern()?;
        let predicate = self.before_separator(Self::where_clause)?;
        self.expect("|")?;
        let projection = self.expression()?;
        self.expect("]")?;
        Ok(ExprKind::PatternComprehension(Box::new(
            PatternComprehension {
                pattern,
                predicate,
                projection,
            },
        )))
    }

    /// Parses the head of a comprehension. In `[x IN xs WHERE x:A|B | x.name]`, the last bar ends it.
    fn before_separator<T>(&mut self, head: fn(&mut Self) -> Result<T>) -> Result<T> {
        let bars = self
            .siblings(self.index)
            .filter(|&index| self.is(index, "|"));
        let last = bars.last();
        let outer = std::mem::replace(&mut self.separator, last);
        let result = head(self);
        self.separator = outer;
        result
    }
}

fn match_query(patterns: Vec<PathPattern>, predicate: Option<Expr>, span: Span) -> Query {
    let kind = ClauseKind::Match(Box::new(Match {
        optional: false,
        patterns,
        predicate,
    }));
    let clauses = vec![Clause { kind, span }];
    Query {
        parts: vec![SingleQuery { clauses, span }],
        all: false,
    }
}
