//! Time zones: fixed offsets, and the named zones of the IANA database.

use std::fmt;

use engram_types::time::calendar::DAYS_PER_400_YEARS;
use jiff::Timestamp;
use jiff::tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase};

use super::{SECONDS_PER_DAY, in_range, invalid};
use crate::Result;
use crate::value::excerpt;

const OFFSET_SECONDS_MAX: i64 = 18 * 3600;

pub(super) fn check_offset(seconds: i64) -> Result<i32> {
    Ok(in_range(
        "the offset in seconds",
        seconds,
        -OFFSET_SECONDS_MAX,
        OFFSET_SECONDS_MAX,
    )? as i32)
}

/// A fixed offset from UTC, or a named zone.
#[derive(Clone, Debug)]
pub struct Zone(Rules);

#[derive(Clone, Debug)]
enum Rules {
    Fixed(i32),
    Named(TimeZone),
}

impl Zone {
    pub const UTC: Self = Self::fixed(0);

    pub(super) const fn fixed(offset_seconds: i32) -> Self {
        Self(Rules::Fixed(offset_seconds))
    }

    pub fn from_offset(seconds: i64) -> Result<Self> {
        check_offset(seconds).map(Self::fixed)
    }

    pub fn from_name(name: &str) -> Result<Self> {
        match TimeZoneDatabase::bundled().get(&name.replace(' ', "_")) {
            Ok(zone) if zone.iana_name().is_some() => Ok(Self(Rules::Named(zone))),
            _ => Err(invalid(format!(
                "unknown time zone {}; give a name such as 'Europe/Paris' or an offset such as '+01:00'",
                excerpt(name)
            ))),
        }
    }

    /// `None` for a fixed offset.
    pub fn name(&self) -> Option<&str> {
        match &self.0 {
            Rules::Fixed(_) => None,
            Rules::Named(zone) => zone.iana_name(),
        }
    }

    pub(super) fn offset_at(&self, epoch_seconds: i64) -> i32 {
        match &self.0 {
            Rules::Fixed(offset) => *offset,
            Rules::Named(zone) => zone.to_offset(within_database(epoch_seconds)).seconds(),
        }
    }

    /// The offset to subtract from a local time to get its instant.
    pub(super) fn offset_of_local(&self, local_seconds: i64, preferred: Option<i32>) -> i32 {
        let zone = match &self.0 {
            Rules::Fixed(offset) => return *offset,
            Rules::Named(zone) => zone,
        };
        let local = jiff::tz::Offset::UTC.to_datetime(within_database(local_seconds));
        match zone.to_ambiguous_timestamp(local).offset() {
            AmbiguousOffset::Unambiguous { offset } => offset,
            AmbiguousOffset::Fold { after, .. } if preferred == Some(after.seconds()) => after,
            AmbiguousOffset::Fold { before, .. } | AmbiguousOffset::Gap { before, .. } => before,
        }
        .seconds()
    }
}

/// A time in `jiff`'s years with the same offset. A zone's first offset holds for all earlier times, and its last
/// rule repeats with the calendar.
fn within_database(epoch_seconds: i64) -> Timestamp {
    const CYCLE: i64 = DAYS_PER_400_YEARS * SECONDS_PER_DAY;
    const LIMIT: i64 = 10 * CYCLE;
    let seconds = if epoch_seconds > LIMIT {
        LIMIT + epoch_seconds % CYCLE
    } else {
        epoch_seconds.max(-LIMIT)
    };
    Timestamp::from_second(seconds).expect("jiff covers 4,400 years on each side of 1970")
}

/// Prints seconds east of UTC as ISO 8601 does.
pub(super) struct Offset(pub i32);

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return f.write_str("Z");
        }
        let (sign, seconds) = (if self.0 < 0 { '-' } else { '+' }, self.0.abs());
        write!(f, "{sign}{:02}:{:02}", seconds / 3600, seconds / 60 % 60)?;
        if seconds % 60 != 0 {
            write!(f, ":{:02}", seconds % 60)?;
        }
        Ok(())
    }
}
