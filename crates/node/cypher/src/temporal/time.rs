//! Times of day and instants, with and without a time zone.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use engram_types::time::calendar::nanos_of_day;

use super::zone::{Offset, check_offset};
use super::{
    Date, NANOS_PER_DAY, NANOS_PER_HOUR, NANOS_PER_MINUTE, NANOS_PER_SECOND, SECONDS_PER_DAY, Zone,
    in_range, overflow, refused,
};
use crate::Result;

/// A time of day without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalTime {
    nanos: i64,
}

impl LocalTime {
    pub(super) const MIDNIGHT: Self = Self { nanos: 0 };

    pub fn new(hour: i64, minute: i64, second: i64, nanosecond: i64) -> Result<Self> {
        let nanos = nanos_of_day(hour, minute, second, nanosecond).map_err(refused)?;
        Ok(Self { nanos })
    }

    pub fn from_nanos_of_day(nanos: i64) -> Result<Self> {
        Ok(Self {
            nanos: in_range("the nanosecond of the day", nanos, 0, NANOS_PER_DAY - 1)?,
        })
    }

    pub fn nanos_of_day(self) -> i64 {
        self.nanos
    }

    pub(super) fn hour(self) -> i64 {
        self.nanos / NANOS_PER_HOUR
    }

    pub(super) fn minute(self) -> i64 {
        self.nanos / NANOS_PER_MINUTE % 60
    }

    pub(super) fn second(self) -> i64 {
        self.nanos / NANOS_PER_SECOND % 60
    }

    pub(super) fn nanosecond(self) -> i64 {
        self.nanos % NANOS_PER_SECOND
    }

    /// Wraps around midnight.
    pub(super) fn add_nanos(self, nanos: i128) -> Self {
        Self {
            nanos: (i128::from(self.nanos) + nanos).rem_euclid(NANOS_PER_DAY.into()) as i64,
        }
    }
}

/// The plain form is stored, and unique constraints compare its bytes, so it never changes. The alternate form, `{:#}`,
/// is that of `toString()`: it always has seconds, and its fraction has no trailing zeros.
impl fmt::Display for LocalTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:02}:{:02}", self.hour(), self.minute())?;
        match (self.second(), self.nanosecond()) {
            (0, 0) if !f.alternate() => Ok(()),
            (second, 0) => write!(f, ":{second:02}"),
            (second, nanos) if f.alternate() => {
                let fraction = format!("{nanos:09}");
                write!(f, ":{second:02}.{}", fraction.trim_end_matches('0'))
            }
            (second, nanos) if nanos % 1_000_000 == 0 => {
                write!(f, ":{second:02}.{:03}", nanos / 1_000_000)
            }
            (second, nanos) if nanos % 1_000 == 0 => write!(f, ":{second:02}.{:06}", nanos / 1_000),
            (second, nanos) => write!(f, ":{second:02}.{nanos:09}"),
        }
    }
}

fn offset_nanos(offset_seconds: i32) -> i128 {
    i128::from(offset_seconds) * i128::from(NANOS_PER_SECOND)
}

/// A time of day at an offset from UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Time {
    pub(super) local: LocalTime,
    pub(super) offset_seconds: i32,
}

impl Time {
    pub fn new(local: LocalTime, offset_seconds: i64) -> Result<Self> {
        Ok(Self {
            local,
            offset_seconds: check_offset(offset_seconds)?,
        })
    }

    pub fn local(self) -> LocalTime {
        self.local
    }

    pub fn offset_seconds(self) -> i32 {
        self.offset_seconds
    }

    /// The same moment at another offset.
    pub(super) fn at_offset(self, offset_seconds: i32) -> Self {
        let local = self
            .local
            .add_nanos(offset_nanos(offset_seconds - self.offset_seconds));
        Self {
            local,
            offset_seconds,
        }
    }

    pub(crate) fn key(self) -> (i128, i32) {
        (
            i128::from(self.local.nanos) - offset_nanos(self.offset_seconds),
            self.offset_seconds,
        )
    }
}

/// By the time in UTC, then from west to east.
impl Ord for Time {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for Time {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.local.fmt(f)?;
        Offset(self.offset_seconds).fmt(f)
    }
}

/// A date and a time of day without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LocalDateTime {
    pub(super) date: Date,
    pub(super) time: LocalTime,
}

impl LocalDateTime {
    pub fn new(date: Date, time: LocalTime) -> Self {
        Self { date, time }
    }

    /// From the nanoseconds since 1970-01-01T00:00 on the same clock.
    pub fn from_epoch_nanos(nanos: i128) -> Result<Self> {
        let days = i64::try_from(nanos.div_euclid(NANOS_PER_DAY.into())).map_err(|_| overflow())?;
        Ok(Self::new(
            Date::from_epoch_days(days)?,
            LocalTime::MIDNIGHT.add_nanos(nanos),
        ))
    }

    pub fn date(self) -> Date {
        self.date
    }

    pub fn time(self) -> LocalTime {
        self.time
    }

    pub fn epoch_nanos(self) -> i128 {
        i128::from(self.date.epoch_days()) * i128::from(NANOS_PER_DAY) + i128::from(self.time.nanos)
    }

    pub(super) fn epoch_seconds(self) -> i64 {
        self.date.epoch_days() * SECONDS_PER_DAY + self.time.nanos / NANOS_PER_SECOND
    }
}

impl fmt::Display for LocalDateTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}T", self.date)?;
        self.time.fmt(f)
    }
}

/// An instant in a time zone.
#[derive(Clone, Debug)]
pub struct DateTime {
    local: LocalDateTime,
    offset_seconds: i32,
    zone: Zone,
}

impl DateTime {
    /// From the nanoseconds since 1970-01-01T00:00Z.
    pub fn from_epoch_nanos(nanos: i128, zone: Zone) -> Result<Self> {
        let seconds =
            i64::try_from(nanos.div_euclid(NANOS_PER_SECOND.into())).map_err(|_| overflow())?;
        let offset_seconds = zone.offset_at(seconds);
        let local = LocalDateTime::from_epoch_nanos(nanos + offset_nanos(offset_seconds))?;
        Ok(Self {
            local,
            offset_seconds,
            zone,
        })
    }

    /// The instant at which the clocks of `zone` show `local`. A time that they skip moves later by the length of the
    /// gap. Of a time that they show twice, the first is taken unless `preferred_offset` selects the second.
    pub fn from_local(
        local: LocalDateTime,
        zone: Zone,
        preferred_offset: Option<i32>,
    ) -> Result<Self> {
        let offset = zone.offset_of_local(local.epoch_seconds(), preferred_offset);
        Self::from_epoch_nanos(local.epoch_nanos() - offset_nanos(offset), zone)
    }

    pub fn local(&self) -> LocalDateTime {
        self.local
    }

    pub fn offset_seconds(&self) -> i32 {
        self.offset_seconds
    }

    pub fn zone(&self) -> &Zone {
        &self.zone
    }

    pub fn epoch_nanos(&self) -> i128 {
        self.local.epoch_nanos() - offset_nanos(self.offset_seconds)
    }

    pub(crate) fn epoch_seconds(&self) -> i64 {
        self.local.epoch_seconds() - i64::from(self.offset_seconds)
    }

    /// The same instant in another zone.
    pub(super) fn in_zone(&self, zone: Zone) -> Result<Self> {
        Self::from_epoch_nanos(self.epoch_nanos(), zone)
    }

    fn key(&self) -> (i128, i32, Option<&str>) {
        (self.epoch_nanos(), self.offset_seconds, self.zone.name())
    }
}

/// By the instant, then from west to east, then by the name of the zone.
impl Ord for DateTime {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for DateTime {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for DateTime {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for DateTime {}

impl Hash for DateTime {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl fmt::Display for DateTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.local.fmt(f)?;
        Offset(self.offset_seconds).fmt(f)?;
        self.zone
            .name()
            .map_or(Ok(()), |name| write!(f, "[{name}]"))
    }
}
