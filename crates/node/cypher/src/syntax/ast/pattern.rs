//! Patterns of nodes and relationships, and label expressions.

use super::{Expr, Name, Span};
use crate::store::Direction;

/// `p = (a)-->(b)`
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PathPattern {
    pub variable: Option<Name>,
    pub selector: Selector,
    /// Whether the `WHERE` of the clause restricts the paths that the selector chooses from, as with
    /// `shortestPath(..)`. With `ANY SHORTEST`, it filters the chosen paths.
    pub filters_before_selection: bool,
    pub chain: Chain,
    /// The `WHERE` in `(p = (a)-->(b) WHERE ..)`, which restricts the paths that the selector chooses from.
    pub predicate: Option<Box<Expr>>,
    pub span: Span,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Selector {
    All,
    /// `shortestPath(..)` or `ANY SHORTEST`, over exactly one [`Link::Relationship`].
    Shortest,
    /// `allShortestPaths(..)` or `ALL SHORTEST`, likewise.
    AllShortest,
    /// `SHORTEST k` or `ANY k` over any pattern. With `groups`, all paths of the `count` least lengths.
    Counted {
        count: u64,
        groups: bool,
    },
}

/// Nodes and links in turns. The parser adds an anonymous node where a group has no neighbour.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Chain {
    pub start: NodePattern,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Step {
    pub link: Link,
    pub node: NodePattern,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Link {
    Relationship(Box<RelationshipPattern>),
    Group(Box<Group>),
}

/// A quantified path pattern, `((a)-[r]->(b) WHERE ..){1,3}`.
///
/// Its first node is the node before it, or the last of the previous repetition. Its variables are
/// single entities inside it and lists outside. It has at least one step, and only relationships
/// without a length.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Group {
    pub chain: Chain,
    pub predicate: Option<Expr>,
    pub repetitions: Bounds,
    pub span: Span,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodePattern {
    pub variable: Option<Name>,
    pub labels: Option<LabelExpr>,
    /// A map or a parameter.
    pub properties: Option<Box<Expr>>,
    pub predicate: Option<Box<Expr>>,
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RelationshipPattern {
    pub variable: Option<Name>,
    /// From left to right. `--` and `<-->` are [`Direction::Both`].
    pub direction: Direction,
    pub types: Option<LabelExpr>,
    /// `*1..3` or `{1,3}`. With it, the variable is a list, except in `predicate`.
    pub length: Option<Bounds>,
    /// A map or a parameter.
    pub properties: Option<Expr>,
    /// Holds for each relationship.
    pub predicate: Option<Expr>,
    pub span: Span,
}

/// Both inclusive. `min` may exceed `max`, and then nothing matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Bounds {
    pub min: u64,
    pub max: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LabelExpr {
    Label(Label),
    /// `$any(x)`: at least one label of a list.
    AnyOf(Box<Expr>),
    /// `%`: at least one label.
    Wildcard,
    Not(Box<LabelExpr>),
    /// `A&B` or `A:B`
    And(Vec<LabelExpr>),
    Or(Vec<LabelExpr>),
}

/// A label or a relationship type.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Label {
    Static(String),
    /// `$(x)`: a string, or every string of a list.
    Dynamic(Box<Expr>),
}

impl Chain {
    /// The nodes outside groups, from left to right.
    pub fn nodes(&self) -> impl Iterator<Item = &NodePattern> {
        std::iter::once(&self.start).chain(self.steps.iter().map(|step| &step.node))
    }
}

impl LabelExpr {
    /// The labels of `:A`, `:A:B` or `:A&B`, the forms that `CREATE` and `MERGE` accept.
    pub(crate) fn as_conjunction(&self) -> Option<Vec<&Label>> {
        match self {
            Self::Label(label) => Some(vec![label]),
            Self::And(terms) => {
                let labels: Option<Vec<_>> = terms.iter().map(Self::as_conjunction).collect();
                Some(labels?.concat())
            }
            Self::AnyOf(_) | Self::Wildcard | Self::Not(_) | Self::Or(_) => None,
        }
    }
}
