//! Compiled expressions: variables are slots, and names are tokens.

use std::sync::Arc;

use super::operator::Plan;
use crate::functions::Function;
use crate::store::Token;
use crate::syntax::ast::{
    ArithmeticOp, ComparisonOp, LogicalOp, PredicateOp, Quantifier, Type, UnaryOp,
};
use crate::value::{Map, Types, Value};

/// A position in the statement's one row. Each variable has its own, so no operator overwrites another's.
pub(crate) type Slot = usize;

#[derive(Clone)]
pub(crate) enum Expr {
    Constant(Value),
    /// By its position among the parameters of the execution. It has this one type, which is not null.
    Parameter(usize, Types),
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
        matches!(
            self,
            Self::Constant(_) | Self::Parameter(..) | Self::Once(..)
        )
    }

    /// The type of a literal or a parameter.
    pub fn given_type(&self) -> Option<Types> {
        match self {
            Self::Constant(value) => Some(Types::of(value)),
            Self::Parameter(_, types) => Some(*types),
            _ => None,
        }
    }

    /// The value of a literal or a parameter.
    #[inline]
    pub fn given<'v>(&'v self, parameters: &'v Map) -> Option<&'v Value> {
        match self {
            Self::Constant(value) => Some(value),
            Self::Parameter(position, _) => Some(&parameters.entries()[*position].1),
            _ => None,
        }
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
