//! Expressions.

use std::hash::{Hash, Hasher};
use std::mem::discriminant;

use super::{LabelExpr, Name, PathPattern, Query, Span};
use crate::value::Types;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Expr {
    pub kind: ExprKind,
    pub span: Span,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ExprKind {
    Literal(Literal),
    Parameter(String),
    Variable(String),
    List(Vec<Expr>),
    /// In the order of the text. Of two equal keys, the later wins.
    Map(Vec<(String, Expr)>),
    /// `n {.a, .*, b, c: 1}`
    MapProjection(Box<Expr>, Vec<MapSelector>),
    Property(Box<Expr>, String),
    /// `target[index]`
    Index(Box<Expr>, Box<Expr>),
    Slice {
        list: Box<Expr>,
        from: Option<Box<Expr>>,
        to: Option<Box<Expr>>,
    },
    Unary(UnaryOp, Box<Expr>),
    /// Two or more operands.
    Logical(LogicalOp, Vec<Expr>),
    /// Operators of one precedence, applied from left to right: `a - b + c`.
    Arithmetic(Box<Expr>, Vec<(ArithmeticOp, Expr)>),
    /// `a < b <= c` means `a < b AND b <= c`.
    Comparison(Box<Expr>, Vec<(ComparisonOp, Expr)>),
    Predicate(PredicateOp, Box<Expr>, Box<Expr>),
    /// `n:A|B`, for a node or a relationship.
    HasLabels(Box<Expr>, Box<LabelExpr>),
    /// `x IS :: INTEGER | FLOAT`: any of the types. `IS NOT ::` becomes a `NOT` around it.
    IsTyped(Box<Expr>, Vec<Type>),
    Case(Box<Case>),
    /// A scalar or an aggregating function. `exists(pattern)` becomes [`ExprKind::Subquery`].
    Function(Box<FunctionCall>),
    /// `count(*)`
    CountStar,
    /// `[x IN list WHERE .. | ..]`
    ListComprehension(Box<Iteration>, Option<Box<Expr>>),
    /// `all(x IN list WHERE ..)`; the predicate is always present.
    Quantified(Quantifier, Box<Iteration>),
    Reduce(Box<Reduce>),
    /// A pattern as a predicate: whether it has a match. It declares no variables.
    Pattern(Box<PathPattern>),
    /// `shortestPath(..)`, a path or null, or `allShortestPaths(..)`, a list, between bound nodes.
    ShortestPath(Box<PathPattern>),
    PatternComprehension(Box<PatternComprehension>),
    /// `EXISTS { .. }` and its kin. A bare pattern in the braces becomes a `MATCH` without `RETURN`.
    /// Every clause inside sees the outer variables.
    Subquery(SubqueryKind, Box<Query>),
}

/// The parser folds a minus sign into a number.
#[derive(Clone, Debug)]
pub enum Literal {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    String(String),
}

impl PartialEq for Literal {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Null, Self::Null) => true,
            (Self::Bool(a), Self::Bool(b)) => a == b,
            (Self::Int(a), Self::Int(b)) => a == b,
            (Self::Float(a), Self::Float(b)) => a.to_bits() == b.to_bits(),
            (Self::String(a), Self::String(b)) => a == b,
            _ => false,
        }
    }
}

impl Eq for Literal {}

impl Hash for Literal {
    fn hash<H: Hasher>(&self, state: &mut H) {
        discriminant(self).hash(state);
        match self {
            Self::Null => {}
            Self::Bool(value) => value.hash(state),
            Self::Int(value) => value.hash(state),
            Self::Float(value) => value.to_bits().hash(state),
            Self::String(value) => value.hash(state),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MapSelector {
    /// `.*`
    AllProperties,
    /// `.key`
    Property(String),
    /// `key: value`; a bare variable `x` becomes `x: x`.
    Entry(String, Expr),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum UnaryOp {
    Not,
    Minus,
    Plus,
    IsNull,
    IsNotNull,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LogicalOp {
    And,
    Or,
    Xor,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ArithmeticOp {
    Add,
    Subtract,
    /// `||`, of two strings or two lists.
    Concatenate,
    Multiply,
    Divide,
    Modulo,
    Power,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ComparisonOp {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PredicateOp {
    In,
    StartsWith,
    EndsWith,
    Contains,
    /// `=~`
    Matches,
}

/// A type in `IS ::`. Null belongs to it unless it says `NOT NULL`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Type {
    pub types: Types,
    /// In `LIST<..>`, each element has any of these types.
    pub elements: Option<Vec<Type>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Case {
    /// With a subject, a branch is taken if its first expression equals the subject.
    pub subject: Option<Expr>,
    /// `WHEN .. THEN ..`
    pub branches: Vec<(Expr, Expr)>,
    pub otherwise: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FunctionCall {
    /// With its namespace, in lower case: `date.truncate`, `toupper`.
    pub name: String,
    pub distinct: bool,
    pub arguments: Vec<Expr>,
}

/// `variable IN list WHERE predicate`
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Iteration {
    pub variable: Name,
    pub list: Expr,
    pub predicate: Option<Expr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Quantifier {
    All,
    Any,
    None,
    Single,
}

/// `reduce(accumulator = initial, variable IN list | step)`
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reduce {
    pub accumulator: Name,
    pub initial: Expr,
    pub variable: Name,
    pub list: Expr,
    pub step: Expr,
}

/// `[p = (a)-->(b) WHERE predicate | projection]`
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PatternComprehension {
    pub pattern: PathPattern,
    pub predicate: Option<Expr>,
    pub projection: Expr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SubqueryKind {
    Exists,
    Count,
    Collect,
}
