//! The values of Cypher, and what every value supports: comparison, ordering, operators and display.
//!
//! Cypher has three notions of sameness. `=` is [`Value::equals`], which may be unknown. `ORDER BY` is
//! [`Value::order`]. `DISTINCT` and grouping use equivalence, which is this type's `Eq` and `Hash`: 1 is 1.0, null is
//! null and NaN is NaN.

pub(crate) mod cell;
mod collections;
mod compare;
mod display;
pub(crate) mod equivalence;
pub(crate) mod index_key;
pub(crate) mod operators;
mod point;
mod regexes;
#[cfg(test)]
pub(crate) mod tests;
mod types;
mod vector;

use std::sync::Arc;

pub use collections::{List, Map};
pub(crate) use compare::EntityOrder;
pub(crate) use display::excerpt;
pub use point::{Crs, Point};
pub(crate) use regexes::Regexes;
pub use types::Types;

use crate::temporal::{Date, DateTime, Duration, LocalDateTime, LocalTime, Time};
use crate::{Error, ErrorKind, Result};

/// How deeply lists and maps may nest. It bounds the recursion of comparing, printing and dropping a value.
pub const VALUE_DEPTH_MAX: usize = 128;
/// The largest [`Value::size_bytes`]. Shared parts count every time, so it also bounds the time to walk a value.
pub(crate) const VALUE_BYTES_MAX: usize = 1 << 30;

/// A store's handle for a node, valid for one transaction. No answer may depend on the order of handles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u64);

/// A store's handle for a relationship, valid for one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RelationshipId(pub u64);

/// A walk through the graph. `relationships[i]` joins `nodes[i]` and `nodes[i + 1]`, in either direction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Path {
    pub nodes: Vec<NodeId>,
    pub relationships: Vec<RelationshipId>,
}

impl Path {
    pub fn new(nodes: Vec<NodeId>, relationships: Vec<RelationshipId>) -> Self {
        debug_assert_eq!(nodes.len(), relationships.len() + 1);
        Self {
            nodes,
            relationships,
        }
    }
}

/// A value of Cypher. Cloning one copies no string and no list.
#[derive(Clone, Debug, Default)]
pub enum Value {
    #[default]
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    String(Arc<str>),
    Bytes(Arc<[u8]>),
    List(List),
    Map(Map),
    Node(NodeId),
    Relationship(RelationshipId),
    Path(Arc<Path>),
    Date(Date),
    LocalTime(LocalTime),
    Time(Time),
    LocalDateTime(LocalDateTime),
    DateTime(Arc<DateTime>),
    Duration(Arc<Duration>),
    Point(Arc<Point>),
}

const _: () = assert!(size_of::<Value>() <= 24);

/// Up to here, floats hold every integer.
const WHOLE_FLOAT_MAX: f64 = (1_u64 << f64::MANTISSA_DIGITS) as f64;

/// The two counters in front of the contents of an `Arc`.
const ARC_BYTES: usize = 2 * size_of::<usize>();

impl Value {
    /// A list of values that a statement computed, checked by [`Value::within_limits`].
    pub fn list(items: Vec<Value>) -> Result<Self> {
        Self::List(items.into()).within_limits()
    }

    /// A map of values that a statement computed, checked by [`Value::within_limits`]. The last entry of a key wins.
    pub fn map(entries: impl IntoIterator<Item = (Arc<str>, Value)>) -> Result<Self> {
        Self::Map(entries.into_iter().collect()).within_limits()
    }

    /// Refuses a value beyond [`VALUE_DEPTH_MAX`] or [`VALUE_BYTES_MAX`], in constant time.
    pub fn within_limits(self) -> Result<Self> {
        if self.depth() > VALUE_DEPTH_MAX {
            let message =
                format!("lists and maps nest more than {VALUE_DEPTH_MAX} deep; flatten the value");
            return Err(Error::new(ErrorKind::Limit, "ValueTooDeep", message));
        }
        check_size(self.size_bytes(), VALUE_BYTES_MAX)?;
        Ok(self)
    }

    /// An estimate of the memory that the value holds, as if it shared nothing. Takes constant time.
    #[inline]
    pub fn size_bytes(&self) -> usize {
        let heap = match self {
            Self::Null
            | Self::Bool(_)
            | Self::Int(_)
            | Self::Float(_)
            | Self::Node(_)
            | Self::Relationship(_) => 0,
            Self::Date(_) | Self::LocalTime(_) | Self::Time(_) | Self::LocalDateTime(_) => 0,
            Self::String(text) => ARC_BYTES + text.len(),
            Self::Bytes(bytes) => ARC_BYTES + bytes.len(),
            Self::List(list) => list.heap_bytes(),
            Self::Map(map) => map.heap_bytes(),
            Self::Path(path) => {
                ARC_BYTES + size_of::<Path>() + 2 * size_of::<u64>() * path.nodes.len()
            }
            Self::DateTime(_) => ARC_BYTES + size_of::<DateTime>(),
            Self::Duration(_) => ARC_BYTES + size_of::<Duration>(),
            Self::Point(_) => ARC_BYTES + size_of::<Point>(),
        };
        heap.saturating_add(size_of::<Self>())
    }

    fn depth(&self) -> usize {
        match self {
            Self::List(list) => list.depth(),
            Self::Map(map) => map.depth(),
            _ => 0,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    pub fn as_bool(&self) -> Option<bool> {
        if let Self::Bool(value) = self {
            Some(*value)
        } else {
            None
        }
    }

    pub fn as_int(&self) -> Option<i64> {
        if let Self::Int(value) = self {
            Some(*value)
        } else {
            None
        }
    }

    /// An integer, or a float that is exactly one. JavaScript's drivers send every number as a float.
    pub fn as_whole(&self) -> Option<i64> {
        match self {
            Self::Float(value) if value.fract() == 0.0 && value.abs() <= WHOLE_FLOAT_MAX => {
                Some(*value as i64)
            }
            other => other.as_int(),
        }
    }

    /// An integer or a float, as a float.
    pub fn as_number(&self) -> Option<f64> {
        match self {
            Self::Int(value) => Some(*value as f64),
            Self::Float(value) => Some(*value),
            _ => None,
        }
    }

    pub fn as_str(&self) -> Option<&str> {
        if let Self::String(text) = self {
            Some(text)
        } else {
            None
        }
    }

    pub fn as_list(&self) -> Option<&List> {
        if let Self::List(list) = self {
            Some(list)
        } else {
            None
        }
    }

    /// The items of a list. Any other value counts as a list of itself.
    #[inline]
    pub(crate) fn as_items(&self) -> &[Self] {
        self.as_list().map_or(std::slice::from_ref(self), |it| it)
    }

    pub fn as_map(&self) -> Option<&Map> {
        if let Self::Map(map) = self {
            Some(map)
        } else {
            None
        }
    }
}

/// Refuses to build a value of `bytes` when only `bytes_left` of the statement's memory remain.
pub(crate) fn check_size(bytes: usize, bytes_left: usize) -> Result<()> {
    let allowed = bytes_left.min(VALUE_BYTES_MAX);
    if bytes <= allowed {
        return Ok(());
    }
    let message = format!(
        "a value of {bytes} bytes exceeds the memory limit, which leaves {allowed} bytes for it; \
         build smaller lists and strings"
    );
    Err(Error::new(ErrorKind::Limit, "MemoryLimit", message))
}

macro_rules! value_from {
    ($($source:ty => $variant:ident),* $(,)?) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Self {
                Self::$variant(value.into())
            }
        }
    )*};
}

value_from! {
    bool => Bool, i64 => Int, f64 => Float, &str => String, String => String, Arc<str> => String,
    List => List, Vec<Value> => List, Map => Map, NodeId => Node, RelationshipId => Relationship, Path => Path,
    Date => Date, LocalTime => LocalTime, Time => Time, LocalDateTime => LocalDateTime, DateTime => DateTime,
    Duration => Duration, Point => Point,
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Null, Into::into)
    }
}
