//! Values as the cells of a column. A plain cell compares and hashes as its value does.

use std::cmp::Ordering;
use std::hash::BuildHasher;

use engram_types::value::{Cell, doubles, singles};
use rustc_hash::FxBuildHasher;

use super::equivalence::exact_int;
use super::{List, NodeId, RelationshipId, Value};
use crate::temporal::{Date, DateTime, LocalDateTime, Zone};

impl Value {
    /// `None` if only the store can decode the cell.
    #[inline(always)]
    pub fn from_cell(cell: Cell<'_>) -> Option<Self> {
        Some(match cell {
            Cell::Null => Self::Null,
            Cell::Boolean(it) => Self::Bool(it),
            Cell::Integer(it) => Self::Int(it),
            Cell::Float(it) => Self::Float(it),
            Cell::Text(it) => str::from_utf8(it).ok()?.into(),
            Cell::Node(it) => Self::Node(NodeId(it)),
            Cell::Relationship(it) => Self::Relationship(RelationshipId(it)),
            Cell::Vector {
                bytes,
                is_double,
                is_packed,
            } => Self::List(vector(bytes, is_double, is_packed)),
            Cell::Date(_) | Cell::LocalDateTime(_) | Cell::DateTime(..) => time(&cell)?,
            Cell::Encoded(_) | Cell::Omitted => return None,
        })
    }

    /// `None` unless the value is that of a plain cell.
    #[inline(always)]
    pub fn cell(&self) -> Option<Cell<'_>> {
        match self {
            Self::String(it) => Some(Cell::Text(it.as_bytes())),
            _ => self.owned_cell(),
        }
    }

    /// As [`Self::cell`], but not for a text.
    #[inline(always)]
    pub(crate) fn owned_cell(&self) -> Option<Cell<'static>> {
        Some(match self {
            Self::Null => Cell::Null,
            Self::Bool(it) => Cell::Boolean(*it),
            Self::Int(it) => Cell::Integer(*it),
            Self::Float(it) => Cell::Float(*it),
            Self::Node(it) => Cell::Node(it.0),
            Self::Relationship(it) => Cell::Relationship(it.0),
            _ => return self.time_cell(),
        })
    }

    #[inline(never)]
    fn time_cell(&self) -> Option<Cell<'static>> {
        Some(match self {
            Self::Date(it) => Cell::Date(it.epoch_days()),
            Self::LocalDateTime(it) => Cell::LocalDateTime(it.epoch_nanos().try_into().ok()?),
            Self::DateTime(it) if it.zone().name().is_none() => {
                Cell::date_time(it.epoch_nanos(), it.offset_seconds().into())?
            }
            _ => return None,
        })
    }

    #[inline(never)]
    fn equals_plain(&self, cell: &Cell<'_>) -> bool {
        self.time_cell()
            .map_or_else(|| *self == plain(cell), |it| it == *cell)
    }

    /// Equivalent values have the same hash, which is also that of their cell.
    #[inline]
    pub(crate) fn group_hash(&self) -> u64 {
        self.cell()
            .map_or_else(|| FxBuildHasher.hash_one(self), |it| group_hash(&it))
    }

    #[inline(always)]
    pub(crate) fn is_equivalent(&self, cell: &Cell<'_>) -> bool {
        match (self, *cell) {
            (Self::Int(a), Cell::Integer(b)) => *a == b,
            (Self::String(a), Cell::Text(b)) => a.as_bytes() == b,
            (Self::Null, Cell::Null) => true,
            (_, Cell::Text(_)) => false,
            (Self::Node(a), Cell::Node(b)) => a.0 == b,
            _ => self.equals_plain(cell),
        }
    }
}

#[inline(never)]
fn time(cell: &Cell<'_>) -> Option<Value> {
    Some(match *cell {
        Cell::Date(days) => Date::from_epoch_days(days).ok()?.into(),
        Cell::LocalDateTime(nanos) => LocalDateTime::from_epoch_nanos(nanos.into()).ok()?.into(),
        Cell::DateTime(nanos, steps) => {
            let zone = Zone::from_offset(i64::from(steps) * Cell::OFFSET_STEP_SECONDS).ok()?;
            DateTime::from_epoch_nanos(nanos.into(), zone).ok()?.into()
        }
        _ => return None,
    })
}

fn vector(bytes: &[u8], is_double: bool, is_packed: bool) -> List {
    let components: Vec<f64> = if is_double {
        doubles(bytes).collect()
    } else {
        singles(bytes).collect()
    };
    if is_packed {
        List::packed(components)
    } else {
        components.into_iter().collect()
    }
}

/// The value of a cell that is known to be plain.
#[inline(always)]
pub fn plain(cell: &Cell<'_>) -> Value {
    Value::from_cell(*cell).unwrap_or_default()
}

#[inline(always)]
pub fn group_hash(cell: &Cell<'_>) -> u64 {
    FxBuildHasher.hash_one(match *cell {
        Cell::Text(it) => return FxBuildHasher.hash_one(it),
        Cell::Integer(it) | Cell::Date(it) | Cell::LocalDateTime(it) | Cell::DateTime(it, _) => {
            it as u64
        }
        Cell::Float(it) if !it.is_nan() => exact_int(it).map_or(it.to_bits(), |it| it as u64),
        Cell::Node(it) | Cell::Relationship(it) => it,
        Cell::Boolean(it) => it.into(),
        _ => u64::MAX,
    })
}

/// The order of two numbers, texts or times of one type. Other pairs need their values.
#[inline(always)]
pub fn order_alike(a: &Cell<'_>, b: &Cell<'_>) -> Option<Ordering> {
    match (a, b) {
        (Cell::Integer(a), Cell::Integer(b)) => Some(a.cmp(b)),
        (Cell::Float(a), Cell::Float(b)) => a.partial_cmp(b),
        (Cell::Text(a), Cell::Text(b)) => Some(a.cmp(b)),
        (Cell::Date(a), Cell::Date(b)) | (Cell::LocalDateTime(a), Cell::LocalDateTime(b)) => {
            Some(a.cmp(b))
        }
        (Cell::DateTime(a, one), Cell::DateTime(b, other)) if a != b || one == other => {
            Some(a.cmp(b))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cell_of_a_time_has_the_value_of_its_text() {
        for (tag, text, fits) in [
            ("date", "-999999999-01-01", true),
            ("date", "2024-W09-4", true),
            ("date", "2023-02-29", false),
            ("date", "2024-02-29T10:00", false),
            ("localdatetime", "1969-12-31T23:59:59.999999999", true),
            ("localdatetime", "2263-01-01T00:00", false),
            ("datetime", "2024-02-29T00:10Z", true),
            ("datetime", "2024-02-29T00:10+05:45", true),
            ("datetime", "2024-02-29T00:10-18:00", true),
            ("datetime", "2024-02-29T00:10+18:15", false),
            ("datetime", "2024-02-29T00:10+00:01", false),
            ("datetime", "2024-02-29T00:10Z[Europe/London]", false),
        ] {
            let (cell, value) = (
                Cell::of_time(tag, text),
                Value::from_tagged_text(tag, text).ok(),
            );
            assert_eq!(cell, value.as_ref().and_then(Value::owned_cell), "{text}");
            assert_eq!(
                cell.and_then(Value::from_cell),
                value.filter(|_| fits),
                "{text}"
            );
        }
    }
}
