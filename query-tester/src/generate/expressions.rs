//! Expressions of a wanted type. `size` bounds their depth.

use super::{Generator, KEYS, Kind, LABELS, Scope, Type};
use crate::syntax::{Clause, Expr, Name, Query};
use crate::value::Value;

/// Subqueries nest at most so deep.
pub(super) const DEPTH_MAX: usize = 2;
const COMPARISONS: [Name; 8] = ["=", "=", "<>", "<>", "<", "<=", ">", ">="];
pub(super) const SCALARS: [Kind; 6] = [
    Kind::Int,
    Kind::Int,
    Kind::Number,
    Kind::Text,
    Kind::Mixed,
    Kind::Bool,
];

impl Generator {
    pub(super) fn literal(&mut self, kind: Kind) -> Expr {
        Expr::Literal(if self.percent(3) {
            Value::Null
        } else {
            self.value(kind)
        })
    }

    /// A variable or a property if there is one, and otherwise a literal.
    pub(super) fn leaf(&mut self, scope: &Scope, kind: Kind) -> Expr {
        let entities = scope.of_type(|it| matches!(it, Type::One(Kind::Node | Kind::Relationship)));
        let key = KEYS.iter().find(|it| it.1 == kind).map(|it| it.0);
        let key = if kind == Kind::Int && self.percent(25) {
            Some("u")
        } else {
            key
        };
        match (
            self.recent(&scope.of_kind(kind)),
            self.recent(&entities).zip(key),
        ) {
            (Some(variable), property) if property.is_none() || self.percent(50) => {
                Expr::Variable(variable)
            }
            (_, Some((entity, key))) => Expr::Property(entity, key),
            _ => self.literal(kind),
        }
    }

    pub(super) fn expr(&mut self, scope: &Scope, kind: Kind, size: usize) -> Expr {
        if kind == Kind::Bool {
            return self.condition(scope, size);
        }
        let Some(size) = size.checked_sub(1).filter(|_| self.percent(55)) else {
            return self.leaf(scope, kind);
        };
        match (kind, self.below(10)) {
            (_, 0) => Expr::apply(
                "coalesce",
                [self.expr(scope, kind, size), self.expr(scope, kind, size)],
            ),
            (Kind::Int | Kind::Number | Kind::Text | Kind::Mixed, 1) => {
                let test = self.condition(scope, size);
                Expr::apply(
                    "case",
                    [test, self.expr(scope, kind, size), self.literal(kind)],
                )
            }
            (Kind::Int, 2) => Expr::apply(
                "%",
                [self.expr(scope, kind, size), Expr::Literal(Value::Int(2))],
            ),
            (Kind::Int | Kind::Number, 3) => {
                Expr::apply("*", [self.expr(scope, kind, size), self.literal(Kind::Int)])
            }
            (Kind::Int, 4) | (Kind::Number, 4..8) => {
                let operands = [self.expr(scope, kind, size), self.leaf(scope, kind)];
                Expr::apply(self.pick(&["+", "-"]), operands)
            }
            (Kind::Int, 5) => self.call(scope, "length", [Kind::Path, Kind::Route], kind),
            (Kind::Int, 6) => Expr::apply("size", [self.list(scope, size).0]),
            (Kind::Int, 7..) if scope.depth < DEPTH_MAX => self.subquery(scope, "COUNT"),
            (Kind::Text, 2..4) => {
                Expr::apply("+", [self.expr(scope, kind, size), self.leaf(scope, kind)])
            }
            (Kind::Text, 4..7) => self.call(scope, "elementId", [Kind::Node], kind),
            (Kind::Text, _) => self.call(scope, "type", [Kind::Relationship], kind),
            (Kind::Mixed, 2..5) => self.call(scope, "id", [Kind::Node], kind),
            (Kind::Mixed, 5..8) => {
                let kind = self.pick(&SCALARS);
                self.expr(scope, kind, size)
            }
            (Kind::Node, _) => {
                let function = self.pick(&["startNode", "endNode"]);
                self.call(scope, function, [Kind::Relationship], kind)
            }
            _ => self.leaf(scope, kind),
        }
    }

    /// A function of a variable of one of these kinds, or without such a variable a leaf.
    fn call<const N: usize>(
        &mut self,
        scope: &Scope,
        function: Name,
        takes: [Kind; N],
        gives: Kind,
    ) -> Expr {
        match self.recent(&scope.of_type(|it| takes.map(Type::One).contains(&it))) {
            Some(it) => Expr::apply(function, [Expr::Variable(it)]),
            None => self.leaf(scope, gives),
        }
    }

    pub(super) fn condition(&mut self, scope: &Scope, size: usize) -> Expr {
        let Some(size) = size.checked_sub(1) else {
            return self.comparison(scope, 0);
        };
        let (kind, node) = (
            self.pick(&SCALARS[..5]),
            self.recent(&scope.of_kind(Kind::Node)),
        );
        match (self.below(20), node) {
            (0..4, _) => {
                let operands = [self.condition(scope, size), self.condition(scope, size)];
                Expr::apply(
                    self.pick(&["AND", "AND", "OR", "OR", "OR", "XOR"]),
                    operands,
                )
            }
            (4, _) => Expr::apply("NOT", [self.condition(scope, size)]),
            (5, _) => {
                let kind = self.pick(&[kind, Kind::Node]);
                Expr::apply(
                    self.pick(&["IS NULL", "IS NOT NULL", "IS NOT NULL"]),
                    [self.leaf(scope, kind)],
                )
            }
            (6, Some(node)) => Expr::HasLabel(node, self.pick(&LABELS)),
            (7 | 8, Some(node)) => self.lookup(Expr::Variable(node)),
            (9, Some(_)) => {
                let has_both = scope.of_kind(Kind::Relationship).len() > 1 && self.percent(50);
                let kind = if has_both {
                    Kind::Relationship
                } else {
                    Kind::Node
                };
                let same = Expr::apply("same", [self.leaf(scope, kind), self.expr(scope, kind, 1)]);
                if self.percent(50) {
                    same
                } else {
                    Expr::apply("NOT", [same])
                }
            }
            (10..13, _) if scope.depth < DEPTH_MAX => self.subquery(scope, "EXISTS"),
            (13, _) => {
                let (list, Type::List(kind) | Type::Bag(kind) | Type::One(kind)) =
                    self.list(scope, size);
                Expr::apply("IN", [self.leaf(scope, kind), list])
            }
            (14, _) => {
                let function = self.pick(&["any", "all", "none"]);
                self.iteration(scope, function, Kind::Bool, size).0
            }
            _ => self.comparison(scope, size),
        }
    }

    fn comparison(&mut self, scope: &Scope, size: usize) -> Expr {
        let kind = self.pick(&SCALARS[..5]);
        let left = self.expr(scope, kind, size);
        let (operator, right) = match self.below(10) {
            0 | 1 => ("IN", self.literals(kind)),
            2 if matches!(kind, Kind::Text | Kind::Mixed) => (
                self.pick(&["STARTS WITH", "STARTS WITH", "ENDS WITH", "CONTAINS"]),
                self.literal(Kind::Text),
            ),
            2..5 => (self.pick(&COMPARISONS), self.leaf(scope, kind)),
            _ => (self.pick(&COMPARISONS), self.literal(kind)),
        };
        Expr::apply(operator, [left, right])
    }

    /// Asks for nodes by the ids that an earlier answer has given.
    fn lookup(&mut self, node: Expr) -> Expr {
        let function = self.pick(&["id", "id", "elementId"]);
        let ids = (0..=self.below(8)).map(|_| match function {
            "id" => Expr::NumberOf(self.element_id()),
            _ => Expr::Literal(Value::Text(self.element_id())),
        });
        let (mut ids, own) = (Vec::from_iter(ids), Expr::apply(function, [node]));
        match ids.len() {
            1 => Expr::apply("=", [own, ids.remove(0)]),
            _ => Expr::apply("IN", [own, Expr::apply("list", ids)]),
        }
    }

    fn literals(&mut self, kind: Kind) -> Expr {
        Expr::apply(
            "list",
            Vec::from_iter((0..self.pick(&[0, 1, 2, 2, 3, 3, 4, 5])).map(|_| self.literal(kind))),
        )
    }

    pub(super) fn list(&mut self, scope: &Scope, size: usize) -> (Expr, Type) {
        let lists = scope
            .variables
            .iter()
            .filter(|it| !matches!(it.1, Type::One(_)));
        let (lists, kind) = (Vec::from_iter(lists.copied()), self.pick(&SCALARS[..5]));
        let [path, node] =
            [Kind::Path, Kind::Node].map(|it| self.recent(&scope.of_kind(it)).map(Expr::Variable));
        match (self.below(12), path, node) {
            (0..7, ..) if !lists.is_empty() => {
                let (variable, of_type) = self.pick(&lists);
                (Expr::Variable(variable), of_type)
            }
            (0..3, Some(path), _) => (Expr::apply("nodes", [path]), Type::List(Kind::Node)),
            (3..6, Some(path), _) => (
                Expr::apply("relationships", [path]),
                Type::List(Kind::Relationship),
            ),
            (0 | 1, _, Some(node)) => (Expr::apply("labels", [node]), Type::Bag(Kind::Text)),
            (2 | 7, _, Some(_)) if scope.depth < DEPTH_MAX && size > 0 => self.collection(scope),
            (3 | 8, ..) if size > 0 => {
                let function = self.pick(&["map", "filter"]);
                self.iteration(scope, function, kind, size - 1)
            }
            (4, ..) => {
                let end = Expr::apply(
                    "%",
                    [self.leaf(scope, Kind::Int), Expr::Literal(Value::Int(4))],
                );
                (
                    Expr::apply("range", [Expr::Literal(Value::Int(0)), end]),
                    Type::List(Kind::Int),
                )
            }
            (5 | 9, _, node) => {
                let kind = if node.is_some() && self.percent(40) {
                    Kind::Node
                } else {
                    kind
                };
                (
                    Expr::apply("list", [self.leaf(scope, kind), self.leaf(scope, kind)]),
                    Type::List(kind),
                )
            }
            _ => (self.literals(kind), Type::List(kind)),
        }
    }

    /// With the type that it has as a comprehension. `map` gives items of the kind `mapped`.
    fn iteration(
        &mut self,
        scope: &Scope,
        function: Name,
        mapped: Kind,
        size: usize,
    ) -> (Expr, Type) {
        let (list, of_type) = self.list(scope, size);
        let (Type::List(kind) | Type::Bag(kind) | Type::One(kind), mut inner) =
            (of_type, scope.clone());
        let variable = self.declare(&mut inner, Type::One(kind));
        let (body, of_type) = match (function, of_type) {
            ("map", Type::Bag(_)) => (self.expr(&inner, mapped, size), Type::Bag(mapped)),
            ("map", _) => (self.expr(&inner, mapped, size), Type::List(mapped)),
            _ => (self.condition(&inner, size), of_type),
        };
        (
            Expr::Iterate(function, variable, Box::new([list, body])),
            of_type,
        )
    }

    fn subquery(&mut self, scope: &Scope, kind: Name) -> Expr {
        let mut inner = scope.inner(scope.variables.clone());
        let query = match self.percent(75) {
            true => Query::of(vec![Clause::Match(self.match_clause(&mut inner, false))]),
            false => self.query(&inner).0,
        };
        Expr::Subquery(kind, query)
    }

    fn collection(&mut self, scope: &Scope) -> (Expr, Type) {
        let mut inner = scope.inner(scope.variables.clone());
        let mut clauses = self.reading(&mut inner, 1);
        let kind = self.pick(&[Kind::Int, Kind::Text, Kind::Mixed, Kind::Node]);
        let column = self.declare(&mut Scope::default(), Type::One(kind));
        clauses.push(self.returning(&inner, &[(column, kind)]));
        (
            Expr::Subquery("COLLECT", Query::of(clauses)),
            Type::Bag(kind),
        )
    }
}
