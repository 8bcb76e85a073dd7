//! Sets of types, for the signatures of functions and for checking a statement before it runs.

use std::fmt;

use super::Value;

/// The types that a value may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Types(u32);

/// In the order of the bits.
const NAMES: [&str; 18] = [
    "NULL",
    "BOOLEAN",
    "INTEGER",
    "FLOAT",
    "STRING",
    "BYTES",
    "LIST",
    "MAP",
    "NODE",
    "RELATIONSHIP",
    "PATH",
    "DATE",
    "LOCAL TIME",
    "ZONED TIME",
    "LOCAL DATETIME",
    "ZONED DATETIME",
    "DURATION",
    "POINT",
];

impl Types {
    pub const NONE: Self = Self(0);
    pub const NULL: Self = Self(1);
    pub const BOOLEAN: Self = Self(1 << 1);
    pub const INTEGER: Self = Self(1 << 2);
    pub const FLOAT: Self = Self(1 << 3);
    pub const STRING: Self = Self(1 << 4);
    pub const BYTES: Self = Self(1 << 5);
    pub const LIST: Self = Self(1 << 6);
    pub const MAP: Self = Self(1 << 7);
    pub const NODE: Self = Self(1 << 8);
    pub const RELATIONSHIP: Self = Self(1 << 9);
    pub const PATH: Self = Self(1 << 10);
    pub const DATE: Self = Self(1 << 11);
    pub const LOCAL_TIME: Self = Self(1 << 12);
    pub const TIME: Self = Self(1 << 13);
    pub const LOCAL_DATE_TIME: Self = Self(1 << 14);
    pub const DATE_TIME: Self = Self(1 << 15);
    pub const DURATION: Self = Self(1 << 16);
    pub const POINT: Self = Self(1 << 17);
    pub const ANY: Self = Self((1 << NAMES.len()) - 1);
    pub const NUMBER: Self = Self::INTEGER.or(Self::FLOAT);
    pub(crate) const ENTITY: Self = Self::NODE.or(Self::RELATIONSHIP);
    /// Dates, times and datetimes, but not durations.
    pub(crate) const TEMPORAL: Self = Self::DATE
        .or(Self::LOCAL_TIME)
        .or(Self::TIME)
        .or(Self::LOCAL_DATE_TIME)
        .or(Self::DATE_TIME);

    #[inline]
    pub fn of(value: &Value) -> Self {
        match value {
            Value::Null => Self::NULL,
            Value::Bool(_) => Self::BOOLEAN,
            Value::Int(_) => Self::INTEGER,
            Value::Float(_) => Self::FLOAT,
            Value::String(_) => Self::STRING,
            Value::Bytes(_) => Self::BYTES,
            Value::List(_) => Self::LIST,
            Value::Map(_) => Self::MAP,
            Value::Node(_) => Self::NODE,
            Value::Relationship(_) => Self::RELATIONSHIP,
            Value::Path(_) => Self::PATH,
            Value::Date(_) => Self::DATE,
            Value::LocalTime(_) => Self::LOCAL_TIME,
            Value::Time(_) => Self::TIME,
            Value::LocalDateTime(_) => Self::LOCAL_DATE_TIME,
            Value::DateTime(_) => Self::DATE_TIME,
            Value::Duration(_) => Self::DURATION,
            Value::Point(_) => Self::POINT,
        }
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        (0..NAMES.len())
            .filter(move |bit| self.intersects(Self(1 << bit)))
            .map(|bit| NAMES[bit])
    }

    pub const fn or(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    pub(crate) const fn intersects(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }

    pub const fn contains(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }
}

impl Value {
    /// The name of the value's type, as Cypher writes it.
    pub fn type_name(&self) -> &'static str {
        NAMES[Types::of(self).0.trailing_zeros() as usize]
    }
}

/// Such as `INTEGER | FLOAT`. Null is named only where it is the only type.
impl fmt::Display for Types {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::NONE => f.write_str("NOTHING"),
            Self::NULL => f.write_str("NULL"),
            _ if self.or(Self::NULL) == Self::ANY => f.write_str("ANY"),
            _ => f.write_str(
                &self
                    .without(Self::NULL)
                    .names()
                    .collect::<Vec<_>>()
                    .join(" | "),
            ),
        }
    }
}
