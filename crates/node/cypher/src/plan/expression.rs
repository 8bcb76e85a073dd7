//! Compiled expressions: variables are slots, names are tokens, and parameters are constants.

use std::sync::Arc;

use super::operator::Plan;
use crate::functions::Function;
use crate::store::Token;
use crate::syntax::ast::{
    ArithmeticOp, ComparisonOp, LogicalOp, PredicateOp, Quantifier, Type, UnaryOp,
};
use crate::value::Value;

/// A position in the statement's one row. Each variable has its own, so no operator overwrites another's.
pub(crate) type Slot = usize;

#[derive(Clone)]
pub(crate) enum Expr {
    Constant(Value),
    Slot(Slot),
    /// Moves the value out of a slot that is not read again, so that a list can grow in place.
    Take(Slot),
    /// The same for every row. It is evaluated at its first use, and kept under the slot's number.
    Once(Slot, Box<Expr>),
    Property(Box<Expr>, Key),
    Index(Box<Expr>, Box<Expr>),
    Slice(Box<Expr>, Option<Box<Expr>>, Option<Box<Expr>>),
    List(Vec<Expr>),
    Map(Vec<(Arc<str>, Expr)>),
    MapProjection(Box<Expr>, Vec<MapSelector>),
    Unary(UnaryOp, Box<Expr>),
    Logical(LogicalOp, Vec<Expr>),
    Arithmetic(Box<Expr>, Vec<(ArithmeticOp, Expr)>),
    Comparison(Box<Expr>, Vec<(ComparisonOp, Expr)>),
    /// The slot identifies the set that is kept for a long list on the right of `IN`.
    Predicate(PredicateOp, Box<Expr>, Box<Expr>, Slot),
    HasLabels(Box<Expr>, Box<Labels>),
    IsTyped(Box<Expr>, Vec<Type>),
    Case(Box<Case>),
    Function(&'static Function, Vec<Expr>),
    Coalesce(Vec<Expr>),
    Comprehension(Box<Iteration>, Option<Box<Expr>>),
    Quantified(Quantifier, Box<Iteration>),
    Reduce(Box<Reduce>),
    Subquery(Arc<Subquery>),
    /// A predicate that is true where it would fail. A later operator tests it again.
    Lenient(Box<Expr>),
    /// Whether the slot holds a node that exists.
    IsNode(Slot),
    /// Whether two slots, each with a relationship or a list of them, have none in common.
    Disjoint(Slot, Slot),
}

impl Expr {
    pub fn is_constant(&self) -> bool {
        matches!(self, Self::Constant(_) | Self::Once(..))
    }
}

/// A property key: the token for entities, the name for maps.
#[derive(Clone)]
pub(crate) struct Key {
    pub token: Token,
    pub name: Arc<str>,
}

#[derive(Clone)]
pub(crate) enum MapSelector {
    AllProperties,
    Property(Key),
    Entry(Arc<str>, Expr),
}

/// A label, a relationship type or a property key.
#[derive(Clone)]
pub(crate) enum Name {
    Static(Token),
    /// A string, or for labels a list of strings.
    Dynamic(Expr),
}

#[derive(Clone)]
pub(crate) enum Labels {
    All(Name),
    AnyOf(Expr),
    Wildcard,
    Not(Box<Labels>),
    And(Vec<Labels>),
    Or(Vec<Labels>),
}

#[derive(Clone)]
pub(crate) struct Case {
    pub subject: Option<Expr>,
    pub branches: Vec<(Expr, Expr)>,
    pub otherwise: Option<Expr>,
}

#[derive(Clone)]
pub(crate) struct Iteration {
    pub slot: Slot,
    pub list: Expr,
    pub predicate: Option<Expr>,
}

#[derive(Clone)]
pub(crate) struct Reduce {
    pub accumulator: Slot,
    pub initial: Expr,
    pub slot: Slot,
    pub list: Expr,
    pub step: Expr,
}

pub(crate) struct Subquery {
    pub plan: Plan,
    pub result: SubqueryResult,
}

pub(crate) enum SubqueryResult {
    Exists,
    Count,
    Collect(Expr),
    /// The value for the first row, or null.
    First(Expr),
}
