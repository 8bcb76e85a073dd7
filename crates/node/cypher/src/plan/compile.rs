//! Compiles expressions.

use std::sync::Arc;

use super::expression::{Case, Expr, Iteration, Key, Labels, MapSelector, Name, Reduce, Slot};
use super::rules::count_matches;
use super::{Planner, unsupported};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::{self, Kind};
use crate::syntax::ast::{self, ExprKind, Literal};
use crate::value::{Types, Value};

impl<'q> Planner<'q> {
    pub(super) fn expression(&mut self, expr: &'q ast::Expr) -> Result<Expr> {
        self.sources.budget.work(1)?;
        if let Some(slot) = self.substitute(expr) {
            return Ok(Expr::Slot(self.read(slot)));
        }
        if let Some(rewritten) = count_matches::apply(self, expr) {
            return rewritten;
        }
        match &expr.kind {
            ExprKind::Literal(literal) => Ok(Expr::Constant(literal_value(literal))),
            ExprKind::Parameter(name) => self.parameter(name),
            ExprKind::Variable(name) => self.variable_or_alias(name),
            ExprKind::List(items) => self.list(items),
            ExprKind::Map(entries) => self.map(entries),
            ExprKind::MapProjection(target, selectors) => self.map_projection(target, selectors),
            ExprKind::Property(target, key) => self.property(target, key),
            ExprKind::Index(target, index) => self.index(target, index),
            ExprKind::Slice { list, from, to } => self.slice(list, from.as_deref(), to.as_deref()),
            ExprKind::Unary(op, operand) => self.boxed(operand).map(|it| Expr::Unary(*op, it)),
            ExprKind::Logical(op, all) => self.expressions(all).map(|it| Expr::Logical(*op, it)),
            ExprKind::Arithmetic(first, rest) => self.chain(first, rest, Expr::Arithmetic),
            ExprKind::Comparison(first, rest) => self.chain(first, rest, Expr::Comparison),
            ExprKind::Predicate(op, left, right) => self.predicate(*op, left, right),
            ExprKind::HasLabels(target, labels) => self.has_labels(target, labels),
            ExprKind::IsTyped(operand, types) => self
                .boxed(operand)
                .map(|it| Expr::IsTyped(it, types.clone())),
            ExprKind::Case(case) => self.case(case),
            ExprKind::Function(call) => self.function(call),
            ExprKind::CountStar => Err(misplaced_aggregate()),
            ExprKind::ListComprehension(iteration, projection) => {
                self.comprehension(iteration, projection.as_deref())
            }
            ExprKind::Quantified(quantifier, iteration) => {
                (self.iteration(iteration)).map(|it| Expr::Quantified(*quantifier, it))
            }
            ExprKind::Reduce(reduce) => self.reduce(reduce),
            ExprKind::Pattern(pattern) => self.pattern_predicate(pattern),
            ExprKind::ShortestPath(pattern) => self.shortest_path_expression(pattern),
            ExprKind::PatternComprehension(it) => {
                self.pattern_comprehension(it, ast::SubqueryKind::Collect)
            }
            ExprKind::Subquery(kind, query) => self.subquery_expression(*kind, query),
        }
    }

    fn variable_or_alias(&mut self, name: &str) -> Result<Expr> {
        let alias = self.property_aliases.iter().find(|it| it.name == name);
        match alias.and_then(|it| Some((it.slot, it.key?))) {
            Some((slot, key)) if !self.scope.variables.contains_key(name) => {
                let target = Box::new(Expr::Slot(self.read(slot)));
                Ok(Expr::Property(target, self.key(key)?))
            }
            _ => self.variable(name).map(Expr::Slot),
        }
    }

    pub(super) fn substitute(&self, expr: &'q ast::Expr) -> Option<Slot> {
        if let Some(pinned) = self.pinned.iter().find(|it| std::ptr::eq(it.0, expr)) {
            return Some(pinned.1);
        }
        let substitution = self
            .substitutions
            .iter()
            .rev()
            .find_map(|it| it.get(expr))?;
        let is_shadowed = |&(name, slot): &(&str, Slot)| {
            (self.scope.variables.get(name)).is_some_and(|&it| it != slot)
        };
        (!substitution.variables.iter().any(is_shadowed)).then_some(substitution.slot)
    }

    pub(super) fn expressions(&mut self, exprs: &'q [ast::Expr]) -> Result<Vec<Expr>> {
        exprs.iter().map(|it| self.expression(it)).collect()
    }

    pub(super) fn optional(&mut self, expr: Option<&'q ast::Expr>) -> Result<Option<Expr>> {
        expr.map(|it| self.expression(it)).transpose()
    }

    fn boxed(&mut self, expr: &'q ast::Expr) -> Result<Box<Expr>> {
        self.expression(expr).map(Box::new)
    }

    pub(super) fn parameter(&mut self, name: &str) -> Result<Expr> {
        match self.sources.inputs.parameter(name) {
            Some(parameter) => Ok(parameter),
            // A plan that is only shown can do with a value that is not known.
            None if self.sources.mode == ast::Mode::Explain => Ok(Expr::Slot(self.slot(""))),
            None => Err(super::missing_parameter(name)),
        }
    }

    fn once_if(&mut self, is_constant: bool, expr: Expr) -> Expr {
        if is_constant {
            Expr::Once(self.slot(""), Box::new(expr))
        } else {
            expr
        }
    }

    fn list(&mut self, items: &'q [ast::Expr]) -> Result<Expr> {
        let items = self.expressions(items)?;
        self.list_of(items)
    }

    pub(super) fn list_of(&mut self, items: Vec<Expr>) -> Result<Expr> {
        if items.iter().all(|it| it.given_type().is_some()) {
            let values = items.iter().filter_map(|it| self.sources.inputs.value(it));
            return Value::list(values.collect()).map(Expr::Constant);
        }
        Ok(self.once_if(items.iter().all(Expr::is_constant), Expr::List(items)))
    }

    fn map(&mut self, entries: &'q [(String, ast::Expr)]) -> Result<Expr> {
        let mut compiled = Vec::new();
        for (key, value) in entries {
            compiled.push((Arc::from(key.as_str()), self.expression(value)?));
        }
        let is_constant = compiled.iter().all(|it| it.1.is_constant());
        Ok(self.once_if(is_constant, Expr::Map(compiled)))
    }

    pub(super) fn key(&self, name: &str) -> Result<Key> {
        Ok(Key {
            token: self.token(name)?,
            name: name.into(),
        })
    }

    fn map_projection(
        &mut self,
        target: &'q ast::Expr,
        selectors: &'q [ast::MapSelector],
    ) -> Result<Expr> {
        let mut compiled = Vec::new();
        for selector in selectors {
            match selector {
                // First, so that a key that is written out wins wherever `.*` stands.
                ast::MapSelector::AllProperties => {
                    if !matches!(compiled.first(), Some(MapSelector::AllProperties)) {
                        compiled.insert(0, MapSelector::AllProperties);
                    }
                }
                ast::MapSelector::Property(key) => {
                    compiled.push(MapSelector::Property(self.key(key)?));
                }
                ast::MapSelector::Entry(key, value) => {
                    compiled.push(MapSelector::Entry(
                        key.as_str().into(),
                        self.expression(value)?,
                    ));
                }
            }
        }
        Ok(Expr::MapProjection(self.boxed(target)?, compiled))
    }

    fn property(&mut self, target: &'q ast::Expr, key: &str) -> Result<Expr> {
        let target = self.boxed(target)?;
        if target.given_type() == Some(Types::MAP)
            && let Some(Value::Map(map)) = self.sources.inputs.value(&target)
        {
            return Ok(Expr::Constant(map.get(key).cloned().unwrap_or_default()));
        }
        Ok(Expr::Property(target, self.key(key)?))
    }

    fn index(&mut self, target: &'q ast::Expr, index: &'q ast::Expr) -> Result<Expr> {
        Ok(Expr::Index(self.boxed(target)?, self.boxed(index)?))
    }

    fn slice(
        &mut self,
        list: &'q ast::Expr,
        from: Option<&'q ast::Expr>,
        to: Option<&'q ast::Expr>,
    ) -> Result<Expr> {
        let (from, to) = (self.optional(from)?, self.optional(to)?);
        Ok(Expr::Slice(
            self.boxed(list)?,
            from.map(Box::new),
            to.map(Box::new),
        ))
    }

    fn chain<O: Copy>(
        &mut self,
        first: &'q ast::Expr,
        rest: &'q [(O, ast::Expr)],
        build: impl FnOnce(Box<Expr>, Vec<(O, Expr)>) -> Expr,
    ) -> Result<Expr> {
        let first = self.boxed(first)?;
        let mut operands = Vec::new();
        for (op, operand) in rest {
            operands.push((*op, self.expression(operand)?));
        }
        let is_constant = first.is_constant() && operands.iter().all(|it| it.1.is_constant());
        Ok(self.once_if(is_constant, build(first, operands)))
    }

    fn predicate(
        &mut self,
        op: ast::PredicateOp,
        left: &'q ast::Expr,
        right: &'q ast::Expr,
    ) -> Result<Expr> {
        Ok(Expr::Predicate(
            op,
            self.boxed(left)?,
            self.boxed(right)?,
            self.slot(""),
        ))
    }

    fn has_labels(&mut self, target: &'q ast::Expr, labels: &'q ast::LabelExpr) -> Result<Expr> {
        Ok(Expr::HasLabels(
            self.boxed(target)?,
            Box::new(self.labels(labels)?),
        ))
    }

    pub(super) fn labels(&mut self, labels: &'q ast::LabelExpr) -> Result<Labels> {
        let mut each = |all: &'q [ast::LabelExpr]| -> Result<Vec<Labels>> {
            all.iter().map(|it| self.labels(it)).collect()
        };
        Ok(match labels {
            ast::LabelExpr::And(all) => Labels::And(each(all)?),
            ast::LabelExpr::Or(all) => Labels::Or(each(all)?),
            ast::LabelExpr::Label(label) => Labels::All(self.label(label)?),
            ast::LabelExpr::AnyOf(names) => Labels::AnyOf(self.expression(names)?),
            ast::LabelExpr::Wildcard => Labels::Wildcard,
            ast::LabelExpr::Not(inner) => Labels::Not(Box::new(self.labels(inner)?)),
        })
    }

    pub(super) fn label(&mut self, label: &'q ast::Label) -> Result<Name> {
        match label {
            ast::Label::Static(name) => self.token(name).map(Name::Static),
            ast::Label::Dynamic(expr) => self.name(expr),
        }
    }

    pub(super) fn name(&mut self, expr: &'q ast::Expr) -> Result<Name> {
        let expr = self.expression(expr)?;
        match self.sources.inputs.value(&expr) {
            Some(Value::String(name)) if !name.is_empty() => self.token(&name).map(Name::Static),
            _ => Ok(Name::Dynamic(expr)),
        }
    }

    fn case(&mut self, case: &'q ast::Case) -> Result<Expr> {
        let mut branches = Vec::new();
        for (when, then) in &case.branches {
            branches.push((self.expression(when)?, self.expression(then)?));
        }
        Ok(Expr::Case(Box::new(Case {
            subject: self.optional(case.subject.as_ref())?,
            branches,
            otherwise: self.optional(case.otherwise.as_ref())?,
        })))
    }

    fn function(&mut self, call: &'q ast::FunctionCall) -> Result<Expr> {
        let function = functions::find(&call.name)
            .ok_or_else(|| unsupported(format!("there is no function `{}`", call.name)))?;
        if function.is_aggregate() {
            return Err(misplaced_aggregate());
        }
        let arguments = self.expressions(&call.arguments)?;
        if call.name == "coalesce" {
            return Ok(Expr::Coalesce(arguments));
        }
        match (function.name, self.frame.csv_origin) {
            ("file", Some(origin)) => return Ok(Expr::Slot(self.read(origin.file))),
            ("linenumber", Some(origin)) => return Ok(Expr::Slot(self.read(origin.line))),
            _ => {}
        }
        self.may_wait |= function.reads_graph();
        self.random_calls += usize::from(function.is_random());
        // The time is the same throughout a statement.
        let is_constant = matches!(function.kind, Kind::Scalar(..))
            && !function.is_random()
            && !function.finds_entities()
            && arguments.iter().all(Expr::is_constant);
        Ok(self.once_if(is_constant, Expr::Function(function, arguments)))
    }

    fn iteration(&mut self, iteration: &'q ast::Iteration) -> Result<Box<Iteration>> {
        let name = &iteration.variable.text;
        let (list, slot) = (self.expression(&iteration.list)?, self.slot(name));
        let predicate = iteration.predicate.as_ref();
        Ok(Box::new(Iteration {
            slot,
            list,
            predicate: self.with_variable(name, slot, |it| it.optional(predicate))?,
        }))
    }

    fn comprehension(
        &mut self,
        iteration: &'q ast::Iteration,
        projection: Option<&'q ast::Expr>,
    ) -> Result<Expr> {
        let compiled = self.iteration(iteration)?;
        let name = &iteration.variable.text;
        let projection = self.with_variable(name, compiled.slot, |it| it.optional(projection))?;
        Ok(Expr::Comprehension(compiled, projection.map(Box::new)))
    }

    fn reduce(&mut self, reduce: &'q ast::Reduce) -> Result<Expr> {
        let (initial, list) = (
            self.expression(&reduce.initial)?,
            self.expression(&reduce.list)?,
        );
        let (total_name, item_name) = (&reduce.accumulator.text, &reduce.variable.text);
        let (accumulator, slot) = (self.slot(total_name), self.slot(item_name));
        let first_read = self.reads.len();
        let mut step = self.with_variable(total_name, accumulator, |it| {
            it.with_variable(item_name, slot, |it| it.expression(&reduce.step))
        })?;
        let reads = self.reads[first_read..].iter();
        if let Expr::Arithmetic(first, _) = &mut step
            && matches!(**first, Expr::Slot(it) if it == accumulator)
            && reads.filter(|&&it| it == accumulator).count() == 1
        {
            **first = Expr::Take(accumulator);
        }
        Ok(Expr::Reduce(Box::new(Reduce {
            accumulator,
            initial,
            slot,
            list,
            step,
        })))
    }
}

fn literal_value(literal: &Literal) -> Value {
    match literal {
        Literal::Null => Value::Null,
        Literal::Bool(value) => Value::Bool(*value),
        Literal::Int(value) => Value::Int(*value),
        Literal::Float(value) => Value::Float(*value),
        Literal::String(value) => value.as_str().into(),
    }
}

fn misplaced_aggregate() -> Error {
    let message = "an aggregating function is allowed only in the items of WITH and RETURN";
    Error::new(ErrorKind::Syntax, "InvalidAggregation", message)
}
