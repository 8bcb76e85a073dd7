//! The variables and types of expressions.

use super::function::Aggregates;
use super::query::Role;
use super::scope::Scope;
use super::{Checker, StaticType};
use crate::Result;
use crate::syntax::ast::{
    Case, Expr, ExprKind, Iteration, Literal, MapSelector, PathPattern, PatternComprehension,
    Query, Reduce, Selector, Span, SubqueryKind,
};
use crate::value::Types;

impl<'a> Checker<'a> {
    pub(super) fn expr(&mut self, expr: &'a Expr) -> Result<StaticType> {
        if let Some(of_type) = self.grouped(expr) {
            return Ok(of_type);
        }
        match &expr.kind {
            ExprKind::Literal(literal) => Ok(type_of(literal)),
            ExprKind::Parameter(name) => {
                self.parameters.insert(name);
                Ok(StaticType::ANY)
            }
            ExprKind::Variable(name) => self.variable(name, expr.span),
            ExprKind::List(items) => self.any_of(items).map(StaticType::list_of),
            ExprKind::Map(entries) => self
                .any_of(entries.iter().map(|(_, value)| value))
                .map(|_| StaticType::MAP),
            ExprKind::MapProjection(target, selectors) => self.map_projection(target, selectors),
            ExprKind::Property(target, key) => self.property(target, key),
            ExprKind::Index(target, index) => self.index(target, index),
            ExprKind::Slice { list, from, to } => {
                self.slice(list, [from.as_deref(), to.as_deref()])
            }
            ExprKind::Unary(op, operand) => self.unary(*op, operand),
            ExprKind::Logical(_, operands) => self.logical(operands),
            ExprKind::Arithmetic(first, rest) => self.arithmetic(first, rest),
            ExprKind::Comparison(first, rest) => {
                let operands = std::iter::once(&**first).chain(rest.iter().map(|(_, it)| it));
                self.any_of(operands).map(|_| StaticType::BOOLEAN)
            }
            ExprKind::Predicate(op, left, right) => self.binary_predicate(*op, left, right),
            ExprKind::HasLabels(target, labels) => self.has_labels(target, labels),
            ExprKind::IsTyped(operand, _) => self.expr(operand).map(|_| StaticType::BOOLEAN),
            ExprKind::Case(case) => self.case(case),
            ExprKind::Function(call) => self.function(call, expr.span),
            ExprKind::CountStar => self
                .aggregate(expr.span, |_| Ok(()))
                .map(|()| StaticType::INTEGER),
            ExprKind::ListComprehension(iteration, projection) => self
                .iteration(iteration, projection.as_deref())
                .map(StaticType::list_of),
            ExprKind::Quantified(_, iteration) => {
                self.iteration(iteration, None).map(|_| StaticType::BOOLEAN)
            }
            ExprKind::Reduce(reduce) => self.reduce(reduce),
            ExprKind::Pattern(_) => {
                let message = "a pattern is not a value; use EXISTS { pattern }, COUNT { pattern } or [pattern | value]";
                Err(self.error(expr.span, "UnexpectedSyntax", message))
            }
            ExprKind::ShortestPath(pattern) => self.shortest_path(pattern),
            ExprKind::PatternComprehension(comprehension) => {
                self.pattern_comprehension(comprehension)
            }
            ExprKind::Subquery(kind, query) => self.subquery_expression(*kind, query, expr.span),
        }
    }

    /// An expression that `user` needs to be of the types `expected`.
    pub(super) fn operand(
        &mut self,
        expr: &'a Expr,
        expected: Types,
        user: &str,
    ) -> Result<StaticType> {
        let of_type = self.expr(expr)?;
        self.require(expr.span, of_type, expected, user)?;
        Ok(of_type)
    }

    /// An expression that decides something. Only here can a pattern stand.
    pub(super) fn condition(&mut self, expr: &'a Expr) -> Result<()> {
        let ExprKind::Pattern(pattern) = &expr.kind else {
            return self.operand(expr, Types::BOOLEAN, "a condition").map(drop);
        };
        self.require_declared(&pattern.chain)?;
        self.for_each_element(Scope::default(), |checker| {
            checker.match_patterns([&**pattern])
        })
    }

    /// An optional `WHERE`.
    pub(super) fn predicate(&mut self, predicate: Option<&'a Expr>) -> Result<()> {
        predicate.map_or(Ok(()), |predicate| self.condition(predicate))
    }

    /// Checks all, and returns a type that fits each.
    fn any_of(&mut self, exprs: impl IntoIterator<Item = &'a Expr>) -> Result<StaticType> {
        let mut union: Option<StaticType> = None;
        for expr in exprs {
            let of_type = self.expr(expr)?;
            union = Some(union.map_or(of_type, |union| union.or(of_type)));
        }
        Ok(union.unwrap_or(StaticType::ANY))
    }

    /// Checks what is computed once for each element or match, where nothing can aggregate.
    fn for_each_element<T>(
        &mut self,
        scope: Scope<'a>,
        check: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        self.with_aggregates(Aggregates::Forbidden, |checker| {
            checker.within(scope, check)
        })
    }

    fn map_projection(
        &mut self,
        target: &'a Expr,
        selectors: &'a [MapSelector],
    ) -> Result<StaticType> {
        self.operand(target, Types::MAP.or(Types::ENTITY), "a map projection")?;
        for selector in selectors {
            if let MapSelector::Entry(_, value) = selector {
                self.expr(value)?;
            }
        }
        Ok(StaticType::MAP)
    }

    fn case(&mut self, case: &'a Case) -> Result<StaticType> {
        self.any_of(&case.subject)?;
        for (when, _) in &case.branches {
            match case.subject {
                Some(_) => self.expr(when).map(drop)?,
                None => self.condition(when)?,
            }
        }
        self.any_of(
            case.branches
                .iter()
                .map(|(_, then)| then)
                .chain(&case.otherwise),
        )
    }

    /// Returns the type of `projection`, or else of an element.
    fn iteration(
        &mut self,
        iteration: &'a Iteration,
        projection: Option<&'a Expr>,
    ) -> Result<StaticType> {
        let element = self.operand(&iteration.list, Types::LIST, "IN")?.element();
        self.for_each_element(
            Scope::with([(&*iteration.variable.text, element)]),
            |checker| {
                checker.predicate(iteration.predicate.as_ref())?;
                projection.map_or(Ok(element), |projection| checker.expr(projection))
            },
        )
    }

    fn reduce(&mut self, reduce: &'a Reduce) -> Result<StaticType> {
        let Reduce {
            accumulator,
            variable,
            ..
        } = reduce;
        if accumulator.text == variable.text {
            let message = "the accumulator and the element of reduce() need different names";
            return Err(self.error(variable.span, "VariableAlreadyBound", message));
        }
        let initial = self.expr(&reduce.initial)?;
        let element = self.operand(&reduce.list, Types::LIST, "IN")?.element();
        let scope = Scope::with([
            (&*accumulator.text, StaticType::ANY),
            (&*variable.text, element),
        ]);
        let step = self.for_each_element(scope, |checker| checker.expr(&reduce.step))?;
        Ok(initial.or(step))
    }

    fn shortest_path(&mut self, pattern: &'a PathPattern) -> Result<StaticType> {
        for node in pattern.chain.nodes() {
            let Some(name) = &node.variable else {
                let message = "in an expression, both ends of a shortest path must be variables; match them first";
                return Err(self.error(node.span, "UndefinedVariable", message));
            };
            self.variable(&name.text, name.span)?;
        }
        self.for_each_element(Scope::default(), |checker| {
            checker.match_patterns([pattern])
        })?;
        Ok(match pattern.selector {
            Selector::Shortest => StaticType::PATH,
            Selector::All | Selector::AllShortest | Selector::Counted { .. } => {
                StaticType::list_of(StaticType::PATH)
            }
        })
    }

    fn pattern_comprehension(
        &mut self,
        comprehension: &'a PatternComprehension,
    ) -> Result<StaticType> {
        self.for_each_element(Scope::default(), |checker| {
            checker.match_patterns([&comprehension.pattern])?;
            checker.predicate(comprehension.predicate.as_ref())?;
            checker
                .expr(&comprehension.projection)
                .map(StaticType::list_of)
        })
    }

    fn subquery_expression(
        &mut self,
        kind: SubqueryKind,
        query: &'a Query,
        span: Span,
    ) -> Result<StaticType> {
        let was_read_only = std::mem::replace(&mut self.read_only, true);
        let columns = self.with_aggregates(Aggregates::Forbidden, |checker| {
            checker.query(query, Role::Expression)
        })?;
        self.read_only = was_read_only;
        match (
            kind,
            &Vec::from_iter(columns.unwrap_or_default().into_values())[..],
        ) {
            (SubqueryKind::Exists, _) => Ok(StaticType::BOOLEAN),
            (SubqueryKind::Count, _) => Ok(StaticType::INTEGER),
            (SubqueryKind::Collect, [column]) => Ok(StaticType::list_of(*column)),
            (SubqueryKind::Collect, _) => {
                let message = "COLLECT { } must end with a RETURN of exactly one column";
                Err(self.error(span, "InvalidClauseComposition", message))
            }
        }
    }
}

fn type_of(literal: &Literal) -> StaticType {
    StaticType::of(match literal {
        Literal::Null => Types::ANY,
        Literal::Bool(_) => Types::BOOLEAN,
        Literal::Int(_) => Types::INTEGER,
        Literal::Float(_) => Types::FLOAT,
        Literal::String(_) => Types::STRING,
    })
}
