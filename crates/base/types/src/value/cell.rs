//! A value as a column lends it to Cypher.

use serde::Deserialize;

use super::tags;
use crate::time::calendar::{NANOS_PER_DAY, NANOS_PER_SECOND};
use crate::time::iso::Cursor;

/// The position of `List` among the variants of a stored value.
const LIST_VARIANT: u32 = 5;

/// The first variants of a stored value, in their order.
#[derive(Deserialize)]
enum Scalar<'a> {
    Null,
    Boolean(bool),
    Integer(i128),
    Float(f64),
    Text(&'a [u8]),
}

/// One row's value under one key. It borrows from the column, so reading it allocates nothing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    /// UTF-8. Bytes compare as their texts do, so a scan need not validate them.
    Text(&'a [u8]),
    /// Days since 1970. The three times do not tell how their record spells them.
    Date(i64),
    /// Nanoseconds since 1970.
    LocalDateTime(i64),
    /// Nanoseconds since 1970 in UTC, and a fixed offset in steps of [`Self::OFFSET_STEP_SECONDS`].
    DateTime(i64, i8),
    /// The executor's handles. No column holds one.
    Node(u64),
    Relationship(u64),
    /// A list of finite floats, as little-endian components.
    Vector {
        bytes: &'a [u8],
        is_double: bool,
        is_packed: bool,
    },
    /// Any other [`Value`](crate::model::Value), encoded as a record.
    Encoded(&'a [u8]),
    /// Only the record has the value.
    Omitted,
}

impl Cell<'_> {
    pub const OFFSET_STEP_SECONDS: i64 = 15 * 60;
    /// Cypher's offsets end at 18 hours.
    pub(crate) const OFFSET_STEPS_MAX: u8 = 72;

    /// `None` if the instant or its offset does not fit.
    #[inline]
    pub fn date_time(epoch_nanos: i128, offset_seconds: i64) -> Option<Self> {
        let steps = i8::try_from(offset_seconds / Self::OFFSET_STEP_SECONDS).ok()?;
        let fits = offset_seconds % Self::OFFSET_STEP_SECONDS == 0
            && steps.unsigned_abs() <= Self::OFFSET_STEPS_MAX;
        fits.then_some(Self::DateTime(epoch_nanos.try_into().ok()?, steps))
    }

    /// The time that Cypher reads from a tagged text, if a cell can hold it.
    pub fn of_time(tag: &str, text: &str) -> Option<Self> {
        let mut cursor = Cursor {
            rest: text,
            is_lenient: false,
        };
        let mut local_nanos = || {
            let days = cursor
                .date()
                .ok()
                .filter(|_| cursor.rest.starts_with('T'))?;
            Some(
                i128::from(days) * i128::from(NANOS_PER_DAY)
                    + i128::from(cursor.local_time().ok()?),
            )
        };
        let cell = match tag {
            tags::DATE => Self::Date(cursor.date().ok()?),
            tags::LOCAL_DATE_TIME => Self::LocalDateTime(local_nanos()?.try_into().ok()?),
            tags::DATE_TIME => {
                let (local, offset) = (local_nanos()?, cursor.offset().ok()??);
                Self::date_time(local - i128::from(offset * NANOS_PER_SECOND), offset)?
            }
            _ => return None,
        };
        cursor.rest.is_empty().then_some(cell)
    }

    /// Replaces `items` with those of an encoded list. `None` unless all are nulls, booleans, numbers or texts.
    pub fn read_list(self, items: &mut Vec<Self>) -> Option<()> {
        let Self::Encoded([_version, body @ ..]) = self else {
            return None;
        };
        let Ok(((LIST_VARIANT, count), mut rest)) = postcard::take_from_bytes::<(u32, usize)>(body)
        else {
            return None;
        };
        items.clear();
        for _ in 0..count {
            let (item, after) = postcard::take_from_bytes::<Scalar<'_>>(rest).ok()?;
            rest = after;
            items.push(match item {
                Scalar::Null => Self::Null,
                Scalar::Boolean(it) => Self::Boolean(it),
                Scalar::Integer(it) => Self::Integer(it.try_into().ok()?),
                Scalar::Float(it) => Self::Float(it),
                Scalar::Text(it) => Self::Text(it),
            });
        }
        Some(())
    }

    /// Whether it can be compared and hashed without being decoded.
    #[inline]
    pub fn is_plain(&self) -> bool {
        !matches!(self, Self::Vector { .. } | Self::Encoded(_) | Self::Omitted)
    }
}

impl From<Option<bool>> for Cell<'_> {
    #[inline]
    fn from(truth: Option<bool>) -> Self {
        truth.map_or(Self::Null, Self::Boolean)
    }
}

/// The components of a [`Cell::Vector`] that is not double.
#[inline]
pub fn singles(bytes: &[u8]) -> impl ExactSizeIterator<Item = f64> {
    (bytes.as_chunks().0.iter()).map(|it| f32::from_le_bytes(*it).into())
}

/// The components of a [`Cell::Vector`] that is double.
#[inline]
pub fn doubles(bytes: &[u8]) -> impl ExactSizeIterator<Item = f64> {
    bytes.as_chunks().0.iter().map(|it| f64::from_le_bytes(*it))
}
