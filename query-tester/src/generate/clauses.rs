//! Queries that read, and their projections.

use super::expressions::{DEPTH_MAX, SCALARS};
use super::{Generator, Kind, Scope, Type};
use crate::syntax::{Clause, Expr, Projection, Query, Variable};

type Columns = Vec<(Variable, Type)>;

impl Generator {
    pub fn read(&mut self) -> Query {
        self.variables = 0;
        self.query(&Scope::default()).0
    }

    pub(super) fn query(&mut self, start: &Scope) -> (Query, Columns) {
        let count = match start.depth {
            0 => self.pick(&[1, 1, 1, 2, 2, 2, 3, 3, 4, 5]),
            _ => self.pick(&[1, 1, 1, 2, 2, 3]),
        };
        if self.percent(7) {
            return self.union(start, count.min(2));
        }
        let mut scope = start.clone();
        let mut clauses = self.reading(&mut scope, count);
        let (last, columns) = self.projection(&scope, true);
        clauses.push(Clause::Return(last));
        (Query::of(clauses), columns)
    }

    fn union(&mut self, start: &Scope, count: usize) -> (Query, Columns) {
        let (mut all, kinds) = (
            Scope::default(),
            [Kind::Node, Kind::Int, Kind::Number, Kind::Mixed],
        );
        let columns = Vec::from_iter((0..=self.below(2)).map(|_| {
            let kind = self.pick(&kinds);
            (self.declare(&mut all, Type::One(kind)), kind)
        }));
        let parts = [(); 2].map(|()| {
            let mut scope = start.clone();
            let mut clauses = self.reading(&mut scope, count);
            clauses.push(self.returning(&scope, &columns));
            clauses
        });
        (
            Query {
                parts: parts.into(),
                keeps_duplicates: self.percent(50),
            },
            all.variables,
        )
    }

    pub(super) fn returning(&mut self, scope: &Scope, columns: &[(Variable, Kind)]) -> Clause {
        Clause::Return(Projection {
            is_distinct: self.percent(20),
            items: Vec::from_iter(columns.iter().map(|it| (it.0, self.expr(scope, it.1, 1)))),
            ..Projection::default()
        })
    }

    pub(super) fn reading(&mut self, scope: &mut Scope, count: usize) -> Vec<Clause> {
        let clauses = (0..count).map(|at| match self.below(if at == 0 { 11 } else { 22 }) {
            0..7 => Clause::Match(self.match_clause(scope, false)),
            7..10 => Clause::Match(self.match_clause(scope, !scope.variables.is_empty())),
            10 | 11 => {
                let (list, Type::List(kind) | Type::Bag(kind) | Type::One(kind)) =
                    self.list(scope, 1);
                Clause::Unwind(list, self.declare(scope, Type::One(kind)))
            }
            12..17 if scope.depth < DEPTH_MAX => self.subquery_clause(scope),
            _ => {
                let (projection, columns) = self.projection(scope, false);
                scope.variables.truncate(scope.outer);
                let own = columns
                    .into_iter()
                    .filter(|it| !scope.variables.contains(it));
                scope.variables.extend(Vec::from_iter(own));
                Clause::With(projection)
            }
        });
        clauses.collect()
    }

    fn subquery_clause(&mut self, scope: &mut Scope) -> Clause {
        let mut imported = scope.variables.clone();
        imported.retain(|it| {
            self.percent(if it.1 == Type::One(Kind::Node) {
                75
            } else {
                40
            })
        });
        let imports = imported.iter().map(|it| it.0).collect();
        let (query, columns) = self.query(&scope.inner(imported));
        scope.variables.extend(columns);
        Clause::Call {
            is_optional: self.percent(20),
            imports,
            query,
        }
    }

    pub(super) fn projection(&mut self, scope: &Scope, is_last: bool) -> (Projection, Columns) {
        let (aggregates, is_final) = (self.percent(40), is_last && scope.depth == 0);
        let is_distinct = !aggregates && self.percent(25);
        let (mut items, mut after) = (
            Vec::new(),
            Scope {
                depth: scope.depth,
                ..Scope::default()
            },
        );
        let share = if aggregates {
            self.pick(&[0, 30, 60])
        } else if is_last {
            40
        } else {
            70
        };
        for &(variable, of_type) in &scope.variables {
            let is_fit = of_type.is_key()
                || !(aggregates || is_distinct || of_type == Type::One(Kind::Route));
            if !is_fit || !self.percent(share) {
                continue;
            }
            // A subquery returns no name of the query around it.
            if is_last && !is_final || self.percent(10) {
                items.push((self.declare(&mut after, of_type), Expr::Variable(variable)));
            } else {
                after.variables.push((variable, of_type));
                items.push((variable, Expr::Variable(variable)));
            }
        }
        let computed = self
            .pick(&[0, 0, 1, 1, 2])
            .max(usize::from(items.is_empty() && !aggregates));
        for _ in 0..computed {
            let (expr, of_type) = self.item(scope, aggregates || is_distinct);
            items.push((self.declare(&mut after, of_type), expr));
        }
        for _ in 0..usize::from(aggregates) * self.pick(&[1, 1, 2]) {
            let (expr, of_type) = self.aggregate(scope, is_final);
            items.push((self.declare(&mut after, of_type), expr));
        }
        let mut projection = Projection {
            is_distinct,
            items,
            ..Projection::default()
        };
        if self.percent(if is_last { 45 } else { 25 }) {
            let sees_earlier = !aggregates && !is_distinct && self.percent(50);
            self.order(
                &mut projection,
                if sees_earlier { scope } else { &after },
                &after,
                is_final,
            );
        }
        projection.filter = self.maybe(if is_last { 0 } else { 25 }, |it| it.condition(&after, 2));
        (projection, after.variables)
    }

    fn item(&mut self, scope: &Scope, is_key: bool) -> (Expr, Type) {
        let list = self.maybe(15, |it| it.list(scope, 1));
        list.filter(|it| !is_key || it.1.is_key())
            .unwrap_or_else(|| {
                let has_ends = !scope.of_kind(Kind::Relationship).is_empty() && self.percent(10);
                let kind = if has_ends {
                    Kind::Node
                } else {
                    self.pick(&SCALARS)
                };
                (self.expr(scope, kind, 2), Type::One(kind))
            })
    }

    fn aggregate(&mut self, scope: &Scope, is_final: bool) -> (Expr, Type) {
        let scalar = self.pick(&SCALARS[..5]);
        let number = self.pick(&[Kind::Int, Kind::Number]);
        let any = self.pick(&[scalar, Kind::Node, Kind::Node, Kind::Relationship]);
        let (function, takes, gives) = match self.below(14) {
            0..4 => ("count", None, Type::One(Kind::Int)),
            4..7 => ("count", Some(any), Type::One(Kind::Int)),
            7 if is_final => ("avg", Some(number), Type::One(Kind::Mean)),
            7..9 => ("sum", Some(number), Type::One(number)),
            9..11 => (self.pick(&["min", "max"]), Some(scalar), Type::One(scalar)),
            _ => ("collect", Some(any), Type::Bag(any)),
        };
        let argument = takes.map(|it| Box::new(self.expr(scope, it, 1)));
        let is_distinct = argument.is_some() && self.percent(25);
        (
            Expr::Aggregate {
                function,
                is_distinct,
                argument,
            },
            gives,
        )
    }

    /// The first keys read `seen`. Within a query, the columns follow as keys, so that a window rarely cuts a tie.
    fn order(
        &mut self,
        projection: &mut Projection,
        seen: &Scope,
        columns: &Scope,
        is_final: bool,
    ) {
        let mut keys = Vec::from_iter((0..self.pick(&[0, 1, 1, 1, 1, 2])).map(|_| {
            let kind = self.pick(&SCALARS[..5]);
            self.leaf(seen, kind)
        }));
        keys.retain(|it| !matches!(it, Expr::Literal(_)));
        let is_total = !is_final || self.percent(30);
        for &(variable, of_type) in columns.variables.iter().filter(|_| is_total) {
            keys.extend(match of_type {
                Type::One(Kind::Node) if self.percent(70) => Some(Expr::Property(variable, "_id")),
                Type::One(Kind::Relationship) => Some(Expr::Property(variable, "u")),
                Type::One(Kind::Path) | Type::List(Kind::Relationship) => None,
                _ => of_type.is_key().then_some(Expr::Variable(variable)),
            });
        }
        projection.order = Vec::from_iter(keys.into_iter().map(|it| (it, self.percent(45))));
        projection.skip = self.maybe(25, |it| it.pick(&[0, 1, 1, 2, 5]));
        projection.limit = self.maybe(75, |it| it.pick(&[0, 1, 1, 1, 2, 2, 3, 3, 5, 8, 20]));
    }
}
