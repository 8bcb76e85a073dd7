//! Enumerates the queries that are smaller than a given one by one change. Many of them are invalid.

use crate::syntax::{Clause, Element, Expr, Match, Pattern, Projection, Query, Write};
use crate::value::Value;

/// The query after the change with this number, if there are so many. Large changes come first.
pub fn reduced(query: &Query, change: usize) -> Option<Query> {
    let (mut query, mut reducer) = (
        query.clone(),
        Reducer {
            before: Some(change),
        },
    );
    reducer.query(&mut query);
    reducer.before.is_none().then_some(query)
}

struct Reducer {
    /// The changes to pass over. `None` once it has made its own.
    before: Option<usize>,
}

impl Reducer {
    /// To be called once for each possible change.
    fn is_due(&mut self) -> bool {
        let is_due = self.before == Some(0);
        self.before = self.before.and_then(|it| it.checked_sub(1));
        is_due
    }

    fn remove<T>(&mut self, items: &mut Vec<T>, fewest: usize) {
        if items.len() > fewest
            && let Some(at) = (0..items.len()).find(|_| self.is_due())
        {
            items.remove(at);
        }
    }

    fn clear<T>(&mut self, option: &mut Option<T>) {
        option.take_if(|_| self.is_due());
    }

    fn unset(&mut self, flag: &mut bool) {
        *flag = *flag && !self.is_due();
    }

    fn query(&mut self, query: &mut Query) {
        self.remove(&mut query.parts, 1);
        for clauses in &mut query.parts {
            self.remove(clauses, 1);
            clauses.iter_mut().rev().for_each(|it| self.clause(it));
        }
    }

    fn clause(&mut self, clause: &mut Clause) {
        match clause {
            Clause::Match(it) => self.match_clause(it),
            Clause::Unwind(list, _) => self.expr(list),
            Clause::With(it) | Clause::Return(it) => self.projection(it),
            Clause::Call {
                is_optional,
                imports,
                query,
            } => {
                self.query(query);
                self.unset(is_optional);
                self.remove(imports, 0);
            }
            Clause::Write(Write::Set(_, _, value)) => self.expr(value),
            Clause::Write(_) => {}
        }
    }

    fn match_clause(&mut self, clause: &mut Match) {
        self.clear(&mut clause.filter);
        self.remove(&mut clause.patterns, 1);
        clause.patterns.iter_mut().for_each(|it| self.pattern(it));
        clause.filter.iter_mut().for_each(|it| self.expr(it));
        self.unset(&mut clause.is_optional);
    }

    fn pattern(&mut self, pattern: &mut Pattern) {
        if pattern.shortest.is_none() {
            self.clear(&mut pattern.path);
            self.remove(&mut pattern.steps, 0);
            if !pattern.steps.is_empty() && self.is_due() {
                pattern.start = pattern.steps.remove(0).1;
            }
            pattern
                .steps
                .iter_mut()
                .for_each(|it| self.clear(&mut it.0.length));
        }
        self.element(&mut pattern.start);
        for (link, node) in &mut pattern.steps {
            self.clear(&mut link.element.variable);
            self.element(&mut link.element);
            self.element(node);
        }
    }

    fn element(&mut self, element: &mut Element) {
        self.remove(&mut element.properties, 0);
        self.remove(&mut element.names, 0);
    }

    fn projection(&mut self, projection: &mut Projection) {
        self.clear(&mut projection.filter);
        self.clear(&mut projection.skip);
        self.clear(&mut projection.limit);
        self.remove(&mut projection.order, 0);
        self.remove(&mut projection.items, 1);
        self.unset(&mut projection.is_distinct);
        projection
            .items
            .iter_mut()
            .for_each(|it| self.expr(&mut it.1));
        projection.filter.iter_mut().for_each(|it| self.expr(it));
    }

    fn expr(&mut self, expr: &mut Expr) {
        if matches!(expr, Expr::Literal(_) | Expr::NumberOf(_)) {
            return;
        }
        if self.is_due() {
            *expr = Expr::Literal(Value::Null);
        }
        match expr {
            Expr::Apply("list", items) => self.remove(items, 0),
            Expr::Apply(_, arguments) => match (0..arguments.len()).find(|_| self.is_due()) {
                Some(at) => *expr = arguments.remove(at),
                None => arguments.iter_mut().for_each(|it| self.expr(it)),
            },
            Expr::Iterate(_, _, parts) => parts.iter_mut().for_each(|it| self.expr(it)),
            Expr::Subquery(_, query) => self.query(query),
            Expr::Aggregate {
                is_distinct,
                argument,
                ..
            } => {
                self.unset(is_distinct);
                argument.iter_mut().for_each(|it| self.expr(it));
            }
            _ => {}
        }
    }
}
