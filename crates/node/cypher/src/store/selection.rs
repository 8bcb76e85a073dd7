//! Which nodes a scan or an index lookup asks for.

use std::ops::Bound;
use std::sync::Arc;

use super::Token;
use crate::value::Value;
use crate::value::index_key::{KeyRange, keys_between, keys_with_prefix};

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
    /// A point whose [`Value::index_key`] is in one of these ranges.
    InCells(Vec<KeyRange>),
}

fn end_of(bound: &Bound<Value>) -> Option<&Value> {
    match bound {
        Bound::Included(value) | Bound::Excluded(value) => Some(value),
        Bound::Unbounded => None,
    }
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
            Self::Range(..) | Self::IsNotNull | Self::StartsWith(_) | Self::InCells(_) => None,
        }
    }

    /// Ascending, disjoint ranges with the [`Value::index_key`] of at least each value that passes.
    pub fn key_ranges(&self) -> Vec<KeyRange> {
        let only = |value: &Value| {
            let key = value.index_key();
            key..=key
        };
        let mut ranges = match self {
            Self::Equals(value) => vec![only(value)],
            Self::In(values) => values.iter().map(only).collect(),
            Self::Range(Bound::Unbounded, Bound::Unbounded) | Self::IsNotNull => {
                vec![KeyRange::new(0, u128::MAX)]
            }
            Self::Range(low, high) => Vec::from_iter(keys_between(end_of(low), end_of(high))),
            Self::StartsWith(prefix) => vec![keys_with_prefix(prefix)],
            Self::InCells(cells) => cells.clone(),
        };
        ranges.sort_unstable_by_key(|it| *it.start());
        ranges.dedup_by(|next, kept| {
            let overlaps = next.start() <= kept.end();
            if overlaps {
                *kept = *kept.start()..=*kept.end().max(next.end());
            }
            overlaps
        });
        ranges
    }
}
