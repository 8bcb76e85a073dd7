//! Builds temporal values from their ISO 8601 text.

use std::str::FromStr;

use engram_types::time::calendar;
use engram_types::time::iso::Cursor;

use super::zone::{Offset, check_offset};
use super::{Date, DateTime, Duration, LocalDateTime, LocalTime, Time, Zone, invalid, refused};
use crate::value::excerpt;
use crate::{Error, Result};

/// Why a text was refused: its form, or a component that is out of range.
enum Refusal {
    Malformed,
    Invalid(Error),
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Invalid(error)
    }
}

impl From<calendar::Refusal> for Refusal {
    fn from(refusal: calendar::Refusal) -> Self {
        match refusal {
            calendar::Refusal::Malformed => Self::Malformed,
            other => Self::Invalid(refused(other)),
        }
    }
}

type Parsed<T> = Result<T, Refusal>;

/// Reads all of `text`. `expected` names the type and gives an example.
fn parse<T>(text: &str, expected: &str, read: impl FnOnce(&mut Cursor) -> Parsed<T>) -> Result<T> {
    let mut cursor = Cursor {
        rest: text,
        is_lenient: false,
    };
    match read(&mut cursor) {
        Ok(value) if cursor.rest.is_empty() => Ok(value),
        Ok(_) | Err(Refusal::Malformed) => Err(invalid(format!(
            "cannot read {} as {expected}",
            excerpt(text)
        ))),
        Err(Refusal::Invalid(error)) => {
            let message = format!("cannot read {}: {}", excerpt(text), error.message());
            Err(Error::new(error.kind(), error.code(), message))
        }
    }
}

fn date(cursor: &mut Cursor) -> Parsed<Date> {
    Ok(Date::from_epoch_days(cursor.date()?)?)
}

fn local_time(cursor: &mut Cursor) -> Parsed<LocalTime> {
    Ok(LocalTime::from_nanos_of_day(cursor.local_time()?)?)
}

fn offset(cursor: &mut Cursor) -> Parsed<Option<i32>> {
    Ok(cursor.offset()?.map(check_offset).transpose()?)
}

fn local_date_time(cursor: &mut Cursor) -> Parsed<LocalDateTime> {
    let date = date(cursor)?;
    let time = if cursor.rest.starts_with(['T', 't']) {
        local_time(cursor)?
    } else {
        LocalTime::MIDNIGHT
    };
    Ok(LocalDateTime::new(date, time))
}

fn date_time(cursor: &mut Cursor) -> Parsed<(LocalDateTime, Option<i32>, Zone)> {
    let (local, offset) = (local_date_time(cursor)?, offset(cursor)?);
    let zone = match cursor.zone_name()? {
        Some(name) => Zone::from_name(name)?,
        None => Zone::fixed(offset.unwrap_or(0)),
    };
    Ok((local, offset, zone))
}

impl FromStr for Date {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a date such as '2024-03-31'", date)
    }
}

impl FromStr for LocalTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a local time such as '14:30:00'", local_time)
    }
}

impl FromStr for Time {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a time such as '14:30:00+01:00'", |cursor| {
            Ok(Self {
                local: local_time(cursor)?,
                offset_seconds: offset(cursor)?.unwrap_or(0),
            })
        })
    }
}

impl FromStr for LocalDateTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(
            text,
            "a local datetime such as '2024-03-31T14:30:00'",
            local_date_time,
        )
    }
}

const DATE_TIME_EXAMPLE: &str = "a datetime such as '2024-03-31T14:30:00+01:00'";

impl FromStr for DateTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, DATE_TIME_EXAMPLE, |cursor| {
            let (local, offset, zone) = date_time(cursor)?;
            let instant = Self::from_local(local, zone, offset)?;
            match offset {
                Some(offset) if offset != instant.offset_seconds() || local != instant.local() => {
                    let offset = Offset(offset);
                    Err(invalid(format!(
                        "the zone is not at {offset} at that time; leave the offset out"
                    ))
                    .into())
                }
                _ => Ok(instant),
            }
        })
    }
}

impl DateTime {
    /// Reads text that was stored. The zone's rules may have changed since, so the offset decides the instant.
    pub(crate) fn from_stored(text: &str) -> Result<Self> {
        parse(text, DATE_TIME_EXAMPLE, |cursor| {
            let (local, offset, zone) = date_time(cursor)?;
            let written_in = offset.map_or_else(|| zone.clone(), Zone::fixed);
            Ok(Self::from_local(local, written_in, None)?.in_zone(zone)?)
        })
    }
}

impl FromStr for Duration {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a duration such as 'P1Y2M3DT4H5M6S'", |cursor| {
            let (sign, amounts) = cursor.duration()?;
            Ok(Self::from_amounts(&amounts)?.times_ratio(sign, 1)?)
        })
    }
}

/// An offset or the name of a zone.
impl FromStr for Zone {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        if text != "Z" && !text.starts_with(['+', '-']) {
            return Self::from_name(text);
        }
        parse(text, "an offset such as '+01:00'", |cursor| {
            offset(cursor)?.map(Self::fixed).ok_or(Refusal::Malformed)
        })
    }
}
