//! Queries that read, write once or twice, and may then read what they have written.

use super::{Generator, KEYS, Kind, LABELS, Scope, TYPES, Type};
use crate::syntax::{
    Clause, Direction, Element, Expr, Link, Pattern, Projection, Query, Variable, Write,
};
use crate::value::Value;

/// What the rows have when the writes begin.
struct Operands {
    /// Neither is null.
    nodes: [Variable; 2],
    relationship: Variable,
    /// Its type is that of `key`.
    value: Variable,
    key: &'static str,
}

impl Generator {
    pub fn write(&mut self) -> Query {
        self.variables = 0;
        let (mut before, mut scope) = (Scope::default(), Scope::default());
        let count = 1 + self.below(3);
        let mut clauses = self.reading(&mut before, count);
        let (operands, projection) = self.operands(&before, &mut scope);
        clauses.push(Clause::With(projection));
        if self.percent(20) {
            let target = self.pick(&[
                operands.nodes[0],
                operands.relationship,
                operands.relationship,
            ]);
            clauses.push(Clause::Write(Write::Delete(target)));
            scope.variables.retain(|it| it.0 == operands.value);
        } else {
            for _ in 0..self.pick(&[1, 1, 2]) {
                clauses.push(Clause::Write(self.update(&operands, &mut scope)));
            }
        }
        if self.percent(60) {
            let is_distinct = self.percent(70);
            clauses.push(Clause::With(Projection {
                is_distinct,
                ..Projection::passing(scope.of_type(|_| true))
            }));
            let count = self.below(3);
            clauses.extend(self.reading(&mut scope, count));
            clauses.push(Clause::Return(self.projection(&scope, true).0));
        }
        Query::of(clauses)
    }

    fn operands(&mut self, before: &Scope, scope: &mut Scope) -> (Operands, Projection) {
        let (key, kind) = self.pick(&KEYS);
        let mut items = Vec::from_iter([Kind::Node, Kind::Node, Kind::Relationship].map(|kind| {
            (
                self.declare(scope, Type::One(kind)),
                self.leaf(before, kind),
            )
        }));
        // With one row for each node, no two rows write the same one.
        let is_grouped = self.percent(50);
        let mut value = self.expr(before, kind, 2);
        if is_grouped {
            (items[1].1, items[2].1) = (items[0].1.clone(), Expr::Literal(Value::Null));
            value = Expr::Aggregate {
                function: "max",
                is_distinct: false,
                argument: Some(Box::new(value)),
            };
        }
        items.push((self.declare(scope, Type::One(kind)), value));
        let operands = Operands {
            nodes: [items[0].0, items[1].0],
            relationship: items[2].0,
            value: items[3].0,
            key,
        };
        let exist = operands
            .nodes
            .map(|it| Expr::apply("IS NOT NULL", [Expr::Variable(it)]));
        let projection = Projection {
            is_distinct: !is_grouped && self.percent(50),
            items,
            filter: Some(Expr::apply("AND", exist)),
            ..Projection::default()
        };
        (operands, projection)
    }

    fn update(&mut self, operands: &Operands, scope: &mut Scope) -> Write {
        let (node, value) = (operands.nodes[0], Expr::Variable(operands.value));
        let choice = self.below(12);
        let (is_merge, is_new) = match choice {
            0..4 => return Write::Set(node, operands.key, value),
            4 | 5 => return Write::Set(operands.relationship, operands.key, value),
            6 | 7 => return Write::Label(node, self.pick(&LABELS), self.percent(50)),
            _ => (choice.is_multiple_of(2), choice >= 10),
        };
        // `MERGE` refuses nulls, and would store the first of 1 and 1.0.
        let properties = Vec::from_iter((!is_merge).then_some((operands.key, value)));
        let end = match is_new {
            true => self.new_node(node, scope),
            false => Element::named(operands.nodes[1]),
        };
        let variable =
            (!is_merge || !is_new).then(|| self.declare(scope, Type::One(Kind::Relationship)));
        let link = Link {
            element: Element {
                variable,
                names: vec![self.pick(&TYPES)],
                properties,
            },
            direction: self.pick(&[Direction::Right, Direction::Left]),
            length: None,
        };
        let pattern = match is_merge && is_new {
            true => Pattern {
                start: end,
                ..Pattern::default()
            },
            false => Pattern {
                start: Element::named(node),
                steps: vec![(link, end)],
                ..Pattern::default()
            },
        };
        if is_merge {
            Write::Merge(pattern)
        } else {
            Write::Create(pattern)
        }
    }

    /// Its id follows from that of another node.
    fn new_node(&mut self, other: Variable, scope: &mut Scope) -> Element {
        let suffix = Expr::Literal(Value::Text(self.pick(&["a", "b", "c"]).to_owned()));
        let id = Expr::apply(
            "+",
            [Expr::apply("elementId", [Expr::Variable(other)]), suffix],
        );
        Element {
            variable: Some(self.declare(scope, Type::One(Kind::Node))),
            names: Vec::from_iter(self.maybe(60, |it| it.pick(&LABELS))),
            properties: vec![("_id", id)],
        }
    }
}
