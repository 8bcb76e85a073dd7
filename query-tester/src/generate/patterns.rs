//! `MATCH` and its patterns.

use super::{Generator, KEYS, Kind, LABELS, Scope, TYPES, Type};
use crate::syntax::{
    Clause, Direction, Element, Expr, Link, Match, Name, Pattern, Projection, Query, Shortest,
    Variable,
};
use crate::value::Value;

impl Generator {
    pub(super) fn match_clause(&mut self, scope: &mut Scope, is_optional: bool) -> Match {
        if self.percent(7) {
            return self.shortest(scope, is_optional);
        }
        let before = scope.clone();
        let mut patterns = vec![self.pattern(scope, &before)];
        let mut filter = None;
        if self.percent(18) {
            let mut second = scope.clone();
            let is_join = self.percent(50);
            // The second pattern of a join shares no node with the first.
            second.variables.retain(|_| !is_join);
            let known = second.variables.len();
            patterns.push(self.pattern(&mut second, &before));
            let kind = self.pick(&[Kind::Int, Kind::Int, Kind::Number, Kind::Mixed]);
            filter = is_join
                .then(|| Expr::apply("=", [self.leaf(scope, kind), self.leaf(&second, kind)]));
            scope.variables.extend(&second.variables[known..]);
        } else if let (Some(known), [(link, _)]) = (
            self.recent(&before.of_kind(Kind::Relationship)),
            &mut patterns[0].steps[..],
        ) && link.element.variable.is_none()
            && link.length.is_none()
            && self.percent(20)
        {
            link.element.variable = Some(known);
        }
        let filter = filter.or_else(|| self.maybe(40, |it| it.condition(scope, 2)));
        Match {
            is_optional,
            patterns,
            filter,
        }
    }

    /// Counts the matches of a tree of plain links. The product multiplies those, and other queries rarely have several.
    pub fn counted_tree(&mut self) -> Query {
        self.variables = 0;
        let (mut scope, mut clauses) = (Scope::default(), Vec::new());
        let root = self.declare(&mut scope, Type::One(Kind::Node));
        for at in 0..2 + self.below(3) {
            let from = self.recent(&scope.of_kind(Kind::Node)).unwrap_or(root);
            let to = self.declare(&mut scope, Type::One(Kind::Node));
            let end = Element {
                names: self.names(&LABELS, [25, 0]),
                ..Element::named(to)
            };
            let link = Link {
                element: Element {
                    names: self.names(&TYPES, [70, 10]),
                    ..Element::default()
                },
                direction: self.direction(),
                length: None,
            };
            let pattern = Pattern {
                start: Element::named(from),
                steps: vec![(link, end)],
                ..Pattern::default()
            };
            let is_optional = at > 0 && self.percent(50);
            let filter = (at > 0 && self.percent(35)).then(|| self.exclusion(&scope, to));
            match clauses.last_mut() {
                // Within one clause no relationship repeats.
                Some(Clause::Match(last)) if last.filter.is_none() && self.percent(30) => {
                    last.patterns.push(pattern);
                    last.filter = filter;
                }
                _ => clauses.push(Clause::Match(Match {
                    is_optional,
                    patterns: vec![pattern],
                    filter,
                })),
            }
        }
        let mut projection = Projection::passing(self.percent(50).then_some(root));
        let count = Expr::Aggregate {
            function: "count",
            is_distinct: false,
            argument: None,
        };
        projection
            .items
            .push((self.declare(&mut scope, Type::One(Kind::Int)), count));
        clauses.push(Clause::Return(projection));
        Query::of(clauses)
    }

    /// Demands that a node differs from another, has no relationship with it, or both.
    fn exclusion(&mut self, scope: &Scope, node: Variable) -> Expr {
        let other = self.pick(&scope.of_kind(Kind::Node));
        let link = Link {
            element: Element {
                names: self.names(&TYPES, [60, 10]),
                ..Element::default()
            },
            direction: self.direction(),
            length: None,
        };
        let related = Match {
            is_optional: false,
            patterns: vec![Pattern {
                start: Element::named(other),
                steps: vec![(link, Element::named(node))],
                ..Pattern::default()
            }],
            filter: None,
        };
        let [differs, is_apart] = [
            Expr::Apply("same", vec![Expr::Variable(other), Expr::Variable(node)]),
            Expr::Subquery("EXISTS", Query::of(vec![Clause::Match(related)])),
        ]
        .map(|it| Expr::Apply("NOT", vec![it]));
        match self.below(3) {
            0 => differs,
            1 => is_apart,
            _ => Expr::Apply("AND", vec![differs, is_apart]),
        }
    }

    /// Matches a chain from a node that a key finds to each node. The product joins those, and other queries rarely have one.
    pub fn chain_from_key(&mut self) -> Query {
        self.variables = 0;
        let mut scope = Scope::default();
        let [key, other] = [(); 2].map(|()| self.declare(&mut scope, Type::One(Kind::Node)));
        let number = self.declare(&mut scope, Type::One(Kind::Int));
        let numbers = (0..=self.below(2)).map(|_| Value::Int(self.below(self.nodes) as i64));
        let numbers = Expr::Literal(Value::List(numbers.collect()));
        let found = Element {
            properties: vec![("u", Expr::Variable(number))],
            ..Element::named(key)
        };
        let alone = |start| Pattern {
            start,
            ..Pattern::default()
        };
        let ends = Match {
            is_optional: false,
            patterns: vec![alone(found), alone(Element::named(other))],
            filter: None,
        };
        let (before, mut steps) = (scope.clone(), Vec::new());
        for _ in 0..=self.below(2) {
            steps.push((
                self.link(&mut scope, &before, false),
                self.node(&mut scope, &before, 0),
            ));
        }
        steps.push((self.link(&mut scope, &before, false), Element::named(other)));
        let chain = Match {
            is_optional: self.percent(50),
            patterns: vec![Pattern {
                steps,
                ..alone(Element::named(key))
            }],
            filter: self.maybe(40, |it| it.condition(&scope, 1)),
        };
        Query::of(vec![
            Clause::Unwind(numbers, number),
            Clause::Match(ends),
            Clause::With(Projection::passing([key, other, number])),
            Clause::Match(chain),
            Clause::Return(self.projection(&scope, true).0),
        ])
    }

    /// Its properties read only the variables of `before`.
    fn pattern(&mut self, scope: &mut Scope, before: &Scope) -> Pattern {
        let is_first = scope.of_kind(Kind::Node).is_empty();
        let is_anchored_at_end = self.percent(15);
        let start = self.node(scope, before, if is_anchored_at_end { 0 } else { 92 });
        let count = match is_first {
            true => self.pick(&[0, 0, 0, 1, 1, 1, 1, 2, 2, 3]),
            false => self.pick(&[0, 1, 1, 1, 1, 1, 1, 2, 2]),
        };
        let (mut steps, repeated) = (Vec::new(), self.below(6));
        for at in 0..count {
            let link = self.link(scope, before, at == repeated);
            let is_anchor = is_anchored_at_end && !is_first && at + 1 == count;
            steps.push((
                link,
                self.node(scope, before, if is_anchor { 100 } else { 7 }),
            ));
        }
        let path = self.maybe(8, |it| it.declare(scope, Type::One(Kind::Path)));
        Pattern {
            path,
            shortest: None,
            start,
            steps,
        }
    }

    /// With this chance, it is a node of the scope.
    fn node(&mut self, scope: &mut Scope, before: &Scope, chance: usize) -> Element {
        let nodes = scope.of_kind(Kind::Node);
        if let Some(known) = self.recent(&nodes).filter(|_| self.percent(chance)) {
            let names = Vec::from_iter(self.maybe(8, |it| it.pick(&LABELS)));
            return Element {
                names,
                ..Element::named(known)
            };
        }
        let is_named = nodes.is_empty() || self.percent(80);
        let variable = is_named.then(|| self.declare(scope, Type::One(Kind::Node)));
        let names = self.names(&LABELS, [35, 4]);
        let properties = match self.below(if chance > 50 { 14 } else { 50 }) {
            0 => vec![("_id", Expr::Literal(Value::Text(self.element_id())))],
            1 => vec![(
                "u",
                Expr::Literal(Value::Int(self.below(self.nodes) as i64)),
            )],
            2 | 3 => vec![self.entry(before)],
            _ => Vec::new(),
        };
        Element {
            variable,
            names,
            properties,
        }
    }

    /// With the chances of a first and a second one.
    fn names(&mut self, all: &[Name; 3], [one, two]: [usize; 2]) -> Vec<Name> {
        let (first, draw) = (self.below(3).min(self.below(3)), self.below(100));
        let count = usize::from(draw < one) + usize::from(draw < two);
        Vec::from_iter((first..first + count).map(|it| all[it % 3]))
    }

    fn entry(&mut self, before: &Scope) -> (Name, Expr) {
        let (key, kind) = self.pick(&KEYS);
        (key, self.leaf(before, kind))
    }

    fn link(&mut self, scope: &mut Scope, before: &Scope, is_repeated: bool) -> Link {
        let length = is_repeated
            .then(|| self.pick(&[(0, 1), (0, 2), (1, 2), (1, 2), (1, 3), (2, 2), (2, 3)]));
        let of_type = if is_repeated { Type::List } else { Type::One };
        let element = Element {
            variable: self.maybe(35, |it| it.declare(scope, of_type(Kind::Relationship))),
            names: self.names(&TYPES, [55, 15]),
            properties: Vec::from_iter(self.maybe(6, |it| it.entry(before))),
        };
        Link {
            element,
            direction: self.direction(),
            length: length.map(|it| (it.0, Some(it.1))),
        }
    }

    fn direction(&mut self) -> Direction {
        use Direction::{Both, Left, Right};
        self.pick(&[Right, Right, Left, Left, Both])
    }

    fn shortest(&mut self, scope: &mut Scope, is_optional: bool) -> Match {
        let before = scope.clone();
        let [start, end] = [90, 50].map(|chance| {
            let mut node = self.node(scope, &before, chance);
            node.variable = node
                .variable
                .or_else(|| Some(self.declare(scope, Type::One(Kind::Node))));
            node
        });
        let link = Link {
            element: Element {
                names: self.names(&TYPES, [40, 20]),
                ..Element::default()
            },
            direction: self.direction(),
            length: Some((self.below(2), self.maybe(50, |it| 2 + it.below(3)))),
        };
        // A condition on the path would change which paths are the shortest.
        let filter = self.maybe(40, |it| it.condition(scope, 1));
        let (shortest, kind) =
            self.pick(&[(Shortest::Any, Kind::Route), (Shortest::All, Kind::Path)]);
        let pattern = Pattern {
            path: Some(self.declare(scope, Type::One(kind))),
            shortest: Some(shortest),
            start,
            steps: vec![(link, end)],
        };
        Match {
            is_optional,
            patterns: vec![pattern],
            filter,
        }
    }
}
