//! Which nodes a scan or an index lookup asks for.

use std::ops::Bound;
use std::sync::Arc;

use super::Token;
use crate::value::Value;

/// The nodes that have all of the labels and satisfy all of the predicates. The default is every node.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Selection {
    pub labels: Vec<Token>,
    pub predicates: Vec<Predicate>,
    pub relevant: Option<Relevant>,
}

/// The nodes that can match a pattern which scans all. Whether other nodes exist does not change its result.
#[derive(Clone, Debug)]
pub enum Relevant {
    /// Those with any of these labels.
    Labelled(Vec<Token>),
    /// Those with a relationship of these types, or of any if there are none.
    Related(Vec<Token>),
}

impl Selection {
    pub fn new(labels: Vec<Token>, predicates: Vec<Predicate>) -> Self {
        Self {
            labels,
            predicates,
            relevant: None,
        }
    }
}

/// A condition on one property or field.
#[derive(Clone, Debug)]
pub struct Predicate {
    pub key: Token,
    pub test: Test,
}

/// Comparisons are Cypher's: `1 = 1.0`, and values of different types are never in one range. No operand is null. A
/// store that cannot serve a test, or an operand of some type, ignores the predicate.
#[derive(Clone, Debug)]
pub enum Test {
    Equals(Value),
    In(Vec<Value>),
    Range(Bound<Value>, Bound<Value>),
    IsNotNull,
    StartsWith(Arc<str>),
}

impl Test {
    /// Gives a half-open range the bound of another that it lacks. Returns whether it did.
    pub(crate) fn close_range(&mut self, other: &Self) -> bool {
        match (self, other) {
            (Self::Range(open @ Bound::Unbounded, _), Self::Range(bound, Bound::Unbounded))
            | (Self::Range(_, open @ Bound::Unbounded), Self::Range(Bound::Unbounded, bound)) => {
                open.clone_from(bound);
                true
            }
            _ => false,
        }
    }

    /// The values to look up, for a test of equality or membership. They may repeat.
    pub fn values(&self) -> Option<&[Value]> {
        match self {
            Self::Equals(value) => Some(std::slice::from_ref(value)),
            Self::In(values) => Some(values),
            Self::Range(..) | Self::IsNotNull | Self::StartsWith(_) => None,
        }
    }
}
