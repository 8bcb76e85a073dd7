//! The tester's own tree of a query. `print` turns it into Cypher, and `evaluate` gives it its meaning.

use crate::value::Value;

/// A query declares each variable once, so none hides another.
pub type Variable = usize;
/// A label, a type, a key, an operator or a function.
pub type Name = &'static str;

#[derive(Clone)]
pub struct Query {
    /// Several are a `UNION`.
    pub parts: Vec<Vec<Clause>>,
    pub keeps_duplicates: bool,
}

impl Query {
    pub fn of(clauses: Vec<Clause>) -> Self {
        Self {
            parts: vec![clauses],
            keeps_duplicates: true,
        }
    }

    pub fn writes(&self) -> bool {
        (self.parts.iter().flatten()).any(|it| matches!(it, Clause::Write(_)))
    }

    pub fn columns(&self) -> Vec<Variable> {
        match self.parts[0].last() {
            Some(Clause::Return(it)) => it.items.iter().map(|it| it.0).collect(),
            _ => Vec::new(),
        }
    }
}

#[derive(Clone)]
pub enum Clause {
    Match(Match),
    Unwind(Expr, Variable),
    With(Projection),
    Return(Projection),
    Call {
        is_optional: bool,
        imports: Vec<Variable>,
        query: Query,
    },
    Write(Write),
}

/// Its expressions read nothing that it changes.
#[derive(Clone)]
pub enum Write {
    Set(Variable, Name, Expr),
    Label(Variable, Name, bool),
    Create(Pattern),
    Merge(Pattern),
    Delete(Variable),
}

#[derive(Clone, Default)]
pub struct Match {
    pub is_optional: bool,
    pub patterns: Vec<Pattern>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Default)]
pub struct Pattern {
    pub path: Option<Variable>,
    /// Such a pattern has one link, and names both ends. Unless the link may be empty, they differ.
    pub shortest: Option<Shortest>,
    pub start: Element,
    pub steps: Vec<(Link, Element)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shortest {
    Any,
    All,
}

/// A node with all these labels, or a relationship of one of these types.
#[derive(Clone, Default)]
pub struct Element {
    pub variable: Option<Variable>,
    pub names: Vec<Name>,
    pub properties: Vec<(Name, Expr)>,
}

impl Element {
    pub fn named(variable: Variable) -> Self {
        Self {
            variable: Some(variable),
            ..Self::default()
        }
    }
}

#[derive(Clone)]
pub struct Link {
    pub element: Element,
    pub direction: Direction,
    /// The least and the most relationships, if it stands for a list of them.
    pub length: Option<(usize, Option<usize>)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Right,
    Left,
    Both,
}

#[derive(Clone, Default)]
pub struct Projection {
    pub is_distinct: bool,
    pub items: Vec<(Variable, Expr)>,
    /// Each key, and whether it descends.
    pub order: Vec<(Expr, bool)>,
    pub skip: Option<usize>,
    pub limit: Option<usize>,
    pub filter: Option<Expr>,
}

impl Projection {
    pub fn passing(variables: impl IntoIterator<Item = Variable>) -> Self {
        Self {
            items: Vec::from_iter(variables.into_iter().map(|it| (it, Expr::Variable(it)))),
            ..Self::default()
        }
    }

    pub fn aggregates(&self) -> bool {
        (self.items.iter()).any(|it| matches!(it.1, Expr::Aggregate { .. }))
    }
}

#[derive(Clone)]
pub enum Expr {
    Literal(Value),
    /// The number that `id()` has returned for the node with this element id.
    NumberOf(String),
    Variable(Variable),
    Property(Variable, Name),
    HasLabel(Variable, Name),
    /// An operator or a function. `list` is `[..]`, `case` has one condition, and `same` is `=` on entities.
    Apply(Name, Vec<Expr>),
    /// `any`, `all`, `none`, or the comprehension `filter` or `map`, with the list and the body.
    Iterate(Name, Variable, Box<[Expr; 2]>),
    /// `EXISTS`, `COUNT` or `COLLECT`.
    Subquery(Name, Query),
    /// Only as a whole item of a projection.
    Aggregate {
        function: Name,
        is_distinct: bool,
        argument: Option<Box<Expr>>,
    },
}

impl Expr {
    pub fn apply(name: Name, arguments: impl Into<Vec<Self>>) -> Self {
        Self::Apply(name, arguments.into())
    }
}
