//! Equality and comparison, which may be unknown, and the total order of `ORDER BY`.
//!
//! Booleans, numbers and strings compare as [`ValueRef`] defines. This file adds null, NaN and Cypher's own types.

use std::cmp::Ordering;

use engram_types::value::{Number, ValueRef};

use super::{Map, NodeId, Path, RelationshipId, Value};

/// Orders nodes and relationships by their `id()`, since the order of handles differs between runs.
pub trait EntityOrder {
    fn order_nodes(&self, a: NodeId, b: NodeId) -> Ordering;
    fn order_relationships(&self, a: RelationshipId, b: RelationshipId) -> Ordering;
}

/// Ties all nodes, and all relationships.
pub(crate) struct Unordered;

impl EntityOrder for Unordered {
    fn order_nodes(&self, _: NodeId, _: NodeId) -> Ordering {
        Ordering::Equal
    }

    fn order_relationships(&self, _: RelationshipId, _: RelationshipId) -> Ordering {
        Ordering::Equal
    }
}

enum Comparison {
    Ordered(Ordering),
    /// A number was compared with NaN, which makes every inequality false.
    Unordered,
    Unknown,
}

impl Value {
    /// A boolean, a number or a string as the engine sees it. NaN is none of these, since it has no order.
    #[inline]
    pub fn scalar(&self) -> Option<ValueRef<'_>> {
        Some(match self {
            Self::Bool(boolean) => ValueRef::Boolean(*boolean),
            Self::Int(integer) => ValueRef::Number(Number::Integer((*integer).into())),
            Self::Float(float) if !float.is_nan() => ValueRef::Number(Number::Float(*float)),
            Self::String(text) => ValueRef::Text(text),
            _ => return None,
        })
    }

    /// `self = other`. `None` is null.
    #[inline]
    pub fn equals(&self, other: &Self) -> Option<bool> {
        match (self, other) {
            (Self::Null, _) | (_, Self::Null) => None,
            (Self::Int(a), Self::Int(b)) => Some(a == b),
            (Self::Float(a), Self::Float(b)) => Some(a == b),
            (Self::List(a), Self::List(b)) if a.len() == b.len() => all_equal(a.iter().zip(b)),
            (Self::Map(a), Self::Map(b)) if a.keys().eq(b.keys()) => {
                all_equal(a.values().zip(b.values()))
            }
            _ => Some(self == other),
        }
    }

    /// An inequality: `a.compare(b, Ordering::is_le)` is `a <= b`. `None` is null.
    #[inline]
    pub fn compare(&self, other: &Self, holds: impl FnOnce(Ordering) -> bool) -> Option<bool> {
        match self.comparison(other) {
            Comparison::Ordered(ordering) => Some(holds(ordering)),
            Comparison::Unordered => Some(false),
            Comparison::Unknown => None,
        }
    }

    fn comparison(&self, other: &Self) -> Comparison {
        if let Some(ordering) = self.order_scalars(other) {
            return Comparison::Ordered(ordering);
        }
        match (self, other) {
            (Self::Int(_) | Self::Float(_), Self::Int(_) | Self::Float(_)) => Comparison::Unordered,
            (Self::List(a), Self::List(b)) => a
                .iter()
                .zip(b)
                .map(|(a, b)| a.comparison(b))
                .find(|comparison| !matches!(comparison, Comparison::Ordered(Ordering::Equal)))
                .unwrap_or(Comparison::Ordered(a.len().cmp(&b.len()))),
            _ => Comparison::Unknown,
        }
    }

    /// The order of two scalars of one comparable type, neither of them NaN.
    #[inline]
    pub(super) fn order_scalars(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            // Three shortcuts for the inner loop of a sort. A test holds them to the last arm.
            (Self::Int(a), Self::Int(b)) => Some(a.cmp(b)),
            (Self::Float(a), Self::Float(b)) => a.partial_cmp(b),
            (Self::String(a), Self::String(b)) => Some(a.cmp(b)),
            (Self::Bytes(a), Self::Bytes(b)) => Some(a.cmp(b)),
            (Self::Date(a), Self::Date(b)) => Some(a.cmp(b)),
            (Self::LocalTime(a), Self::LocalTime(b)) => Some(a.cmp(b)),
            (Self::Time(a), Self::Time(b)) => Some(a.cmp(b)),
            (Self::LocalDateTime(a), Self::LocalDateTime(b)) => Some(a.cmp(b)),
            (Self::DateTime(a), Self::DateTime(b)) => Some(a.cmp(b)),
            _ => self.scalar()?.compare(other.scalar()?),
        }
    }

    /// The ascending order of `ORDER BY`, in which any two values have a place. Null comes last.
    pub fn order(&self, other: &Self, entities: &dyn EntityOrder) -> Ordering {
        if let Some(ordering) = self.order_scalars(other) {
            return ordering;
        }
        match (self, other) {
            (Self::List(a), Self::List(b)) => {
                first_difference(a.iter().zip(b).map(|(a, b)| a.order(b, entities)))
                    .then(a.len().cmp(&b.len()))
            }
            (Self::Map(a), Self::Map(b)) => order_maps(a, b, entities),
            (Self::Node(a), Self::Node(b)) => entities.order_nodes(*a, *b),
            (Self::Relationship(a), Self::Relationship(b)) => entities.order_relationships(*a, *b),
            (Self::Path(a), Self::Path(b)) => order_paths(a, b, entities),
            (Self::Duration(a), Self::Duration(b)) => a.order(b),
            (Self::Point(a), Self::Point(b)) => a.order(b),
            _ => self.rank().cmp(&other.rank()),
        }
    }

    /// [`Value::order`] of values that hold no entity.
    pub fn order_plain(&self, other: &Self) -> Ordering {
        self.order(other, &Unordered)
    }

    /// Whether a node, a relationship or a path is anywhere in the value.
    pub(crate) fn holds_entity(&self) -> bool {
        match self {
            Self::List(list) => list.iter().any(Self::holds_entity),
            Self::Map(map) => map.values().any(Self::holds_entity),
            _ => matches!(self, Self::Node(_) | Self::Relationship(_) | Self::Path(_)),
        }
    }

    /// The place of the value's type in the total order.
    fn rank(&self) -> u8 {
        match self {
            Self::Map(_) => 0,
            Self::Node(_) => 1,
            Self::Relationship(_) => 2,
            Self::List(_) => 3,
            Self::Bytes(_) => 4,
            Self::Path(_) => 5,
            Self::Point(_) => 6,
            Self::DateTime(_) => 7,
            Self::LocalDateTime(_) => 8,
            Self::Date(_) => 9,
            Self::Time(_) => 10,
            Self::LocalTime(_) => 11,
            Self::Duration(_) => 12,
            Self::String(_) => 13,
            Self::Bool(_) => 14,
            Self::Float(float) if float.is_nan() => 16,
            Self::Int(_) | Self::Float(_) => 15,
            Self::Null => 17,
        }
    }
}

fn all_equal<'a>(pairs: impl Iterator<Item = (&'a Value, &'a Value)>) -> Option<bool> {
    let mut result = Some(true);
    for (a, b) in pairs {
        match a.equals(b) {
            Some(true) => {}
            Some(false) => return Some(false),
            None => result = None,
        }
    }
    result
}

fn first_difference(mut orderings: impl Iterator<Item = Ordering>) -> Ordering {
    orderings
        .find(|ordering| ordering.is_ne())
        .unwrap_or(Ordering::Equal)
}

fn order_maps(a: &Map, b: &Map, entities: &dyn EntityOrder) -> Ordering {
    a.len()
        .cmp(&b.len())
        .then_with(|| a.keys().cmp(b.keys()))
        .then_with(|| {
            first_difference(
                a.values()
                    .zip(b.values())
                    .map(|(a, b)| a.order(b, entities)),
            )
        })
}

/// Paths order like the lists of their alternating nodes and relationships.
fn order_paths(a: &Path, b: &Path, entities: &dyn EntityOrder) -> Ordering {
    let steps = a
        .nodes
        .iter()
        .zip(&b.nodes)
        .enumerate()
        .map(|(index, (node_a, node_b))| {
            entities.order_nodes(*node_a, *node_b).then_with(|| {
                let next = a.relationships.get(index).zip(b.relationships.get(index));
                next.map_or(Ordering::Equal, |(a, b)| {
                    entities.order_relationships(*a, *b)
                })
            })
        });
    first_difference(steps).then(a.nodes.len().cmp(&b.nodes.len()))
}
