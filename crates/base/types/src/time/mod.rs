//! Times as people write them, and the times that a memory states (ADR 0049).
//!
//! A time is in milliseconds since the Unix epoch. Nothing here reads a clock or a database of time zones.

pub mod calendar;
pub mod iso;
mod phrases;
#[cfg(test)]
mod tests;

use jiff::civil::{Date, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use jiff::{Span, Timestamp};

pub use self::phrases::{NamedPeriod, period_in};
use crate::model::{SimpleValues, Value, Values};

/// The property with the time from which a memory's statement holds.
pub const VALID_FROM: &str = "engram_valid_from";
/// The property with the time from which it no longer holds.
pub const VALID_TO: &str = "engram_valid_to";
/// The property that is true if a later memory has ended the validity.
pub const SUPERSEDED: &str = "engram_superseded";
/// The relation from a version of a fact to the one before.
pub const SUPERSEDES: &str = "supersedes";
/// The path of the time at which a message was said.
pub const MESSAGE_TIME: &str = "engram.time";
pub const DAY_MILLIS: i64 = 86_400_000;

/// A text that is no time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a time; write it as 2026-05-01 or 2026-05-01T12:00:00Z")]
pub struct TimeError(String);

impl TimeError {
    fn of(text: &str) -> Self {
        Self(text.chars().take(64).collect())
    }
}

/// From `start` until just before `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub start: i64,
    pub end: i64,
}

/// The moment and the time zone against which "yesterday" and a date without a zone are resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    pub millis: i64,
    offset: Offset,
}

impl Period {
    #[must_use]
    pub fn instant(millis: i64) -> Self {
        Self {
            start: millis,
            end: millis.saturating_add(1),
        }
    }

    #[must_use]
    pub fn contains(self, millis: i64) -> bool {
        (self.start..self.end).contains(&millis)
    }
}

impl Now {
    #[must_use]
    pub fn utc(millis: i64) -> Self {
        let offset = Offset::UTC;
        Self { millis, offset }
    }

    /// The zone is the offset that the text has, or UTC.
    ///
    /// # Errors
    /// When the text is no time.
    pub fn parse(text: &str) -> Result<Self, TimeError> {
        let offset = Pieces::parse(text.trim()).ok();
        Ok(Self {
            millis: parse(text)?,
            offset: (offset.and_then(|it| it.to_numeric_offset())).unwrap_or(Offset::UTC),
        })
    }

    /// A time, a day, a month or a year, or a phrase such as "now", "last week" or "3 days ago".
    ///
    /// # Errors
    /// When the text is none of these.
    pub fn period(self, text: &str) -> Result<Period, TimeError> {
        let period = match text.trim() {
            "now" => Some(Period::instant(self.millis)),
            text => (self.written(text)).or_else(|| phrases::whole(text, self)),
        };
        period.ok_or_else(|| TimeError::of(text))
    }

    /// ISO 8601, from a year to an instant.
    fn written(self, text: &str) -> Option<Period> {
        let first = |rest: &str| format!("{text}{rest}").parse().ok();
        match text.len() {
            4 => return self.days(first("-01-01")?, Span::new().years(1)),
            7 => return self.days(first("-01")?, Span::new().months(1)),
            _ => {}
        }
        let text = (text.strip_suffix(" UTC")).map_or(text.to_owned(), |it| format!("{it}Z"));
        let pieces = Pieces::parse(&text).ok()?;
        let Some(time) = pieces.time() else {
            return self.days(pieces.date(), Span::new().days(1));
        };
        let offset = match pieces.to_numeric_offset() {
            Some(offset) => offset,
            None if pieces.time_zone_annotation().is_some() => return None,
            None => self.offset,
        };
        let instant = offset.to_timestamp(pieces.date().to_datetime(time)).ok()?;
        Some(Period::instant(instant.as_millisecond()))
    }

    fn days(self, first: Date, length: Span) -> Option<Period> {
        let midnight = |date: Date| {
            let instant = self.offset.to_timestamp(date.to_datetime(Time::midnight()));
            instant.ok().map(Timestamp::as_millisecond)
        };
        Some(Period {
            start: midnight(first)?,
            end: midnight(first.checked_add(length).ok()?)?,
        })
    }

    fn today(self) -> Option<Date> {
        let instant = Timestamp::from_millisecond(self.millis).ok()?;
        Some(self.offset.to_datetime(instant).date())
    }
}

/// ISO 8601. A date is its beginning, and a time without a zone is in UTC.
///
/// # Errors
/// When the text is no time.
pub fn parse(text: &str) -> Result<i64, TimeError> {
    let period = Now::utc(0).written(text.trim());
    Ok(period.ok_or_else(|| TimeError::of(text))?.start)
}

/// RFC 3339 in UTC, which [`parse`] reads back.
#[must_use]
pub fn format(millis: i64) -> String {
    Timestamp::from_millisecond(millis).map_or_else(|_| millis.to_string(), |it| it.to_string())
}

/// For people: to the minute, and a midnight as its date.
#[must_use]
pub fn shown(millis: i64) -> String {
    let Ok(instant) = Timestamp::from_millisecond(millis) else {
        return millis.to_string();
    };
    let time = Offset::UTC.to_datetime(instant);
    match millis % DAY_MILLIS {
        0 => time.date().to_string(),
        _ => format!(
            "{} {:02}:{:02} UTC",
            time.date(),
            time.hour(),
            time.minute()
        ),
    }
}

/// A number of milliseconds, or a text for [`parse`].
///
/// # Errors
/// When the value is neither, or beyond the year 9999.
pub fn of_value(value: &Value) -> Result<i64, TimeError> {
    let millis = match value {
        Value::Text(text) => return parse(text),
        Value::Integer(millis) => *millis as f64,
        Value::Float(millis) => *millis,
        _ => return Err(TimeError::of("a value that is neither text nor a number")),
    };
    let instant = Timestamp::from_millisecond(millis as i64);
    (instant.map(Timestamp::as_millisecond)).map_err(|_| TimeError::of(&millis.to_string()))
}

/// The id of a new version that names none. A fact may return to an earlier text, so the text alone is not enough.
#[must_use]
pub fn version_id(text: &str, supersedes: &str) -> String {
    let mut hasher = blake3::Hasher::new();
    hasher
        .update(blake3::hash(text.as_bytes()).as_bytes())
        .update(supersedes.as_bytes());
    hasher.finalize().to_hex()[..32].to_owned()
}

/// When a memory's statement holds. An end that is missing is open.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Validity {
    pub from: Option<i64>,
    pub to: Option<i64>,
    pub is_superseded: bool,
}

impl Validity {
    /// `property` looks up one of a memory's properties.
    pub fn of(property: impl Fn(&str) -> Option<Value>) -> Self {
        let time = |key| of_value(&property(key)?).ok();
        Self {
            from: time(VALID_FROM),
            to: time(VALID_TO),
            is_superseded: property(SUPERSEDED) == Some(Value::Boolean(true)),
        }
    }

    /// The filter that the memories pass which are valid at some time of the period.
    #[must_use]
    pub fn filter(Period { start, end }: Period) -> String {
        format!("not (property.{VALID_FROM} >= {end} or property.{VALID_TO} <= {start})")
    }
}

/// Turns the ends of a validity into integers, which filters compare.
///
/// # Errors
/// When one is no time, or they are in the wrong order. The text says so.
pub fn normalise_validity(simple: &mut SimpleValues, exact: &mut Values) -> Result<(), String> {
    let mut ends = [None; 2];
    for (key, end) in [VALID_FROM, VALID_TO].into_iter().zip(&mut ends) {
        let given = (simple.remove(key).map(Value::from)).or_else(|| exact.remove(key));
        if let Some(given) = given.filter(|it| *it != Value::Null) {
            let millis = of_value(&given).map_err(|why| format!("{key}: {why}"))?;
            exact.insert(key.to_owned(), Value::Integer(millis.into()));
            *end = Some(millis);
        }
    }
    match ends {
        [Some(from), Some(to)] if to < from => Err(format!(
            "the validity ends ({}) before it begins ({})",
            format(to),
            format(from)
        )),
        _ => Ok(()),
    }
}
