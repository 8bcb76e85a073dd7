//! The components of temporal values, which are read like properties: `date.year`, `duration.minutesOfHour`.

use engram_types::value::Cell;

use super::construct::Parts;
use super::zone::Offset;
use super::{
    Date, Duration, LocalTime, NANOS_PER_DAY, NANOS_PER_MILLI, NANOS_PER_SECOND, Zone, invalid,
    overflow,
};
use crate::value::excerpt;
use crate::{Result, Value};

pub(crate) fn component(value: &Value, name: &str) -> Result<Value> {
    let key = name.to_ascii_lowercase();
    let wide = |amount: i128| {
        i64::try_from(amount)
            .map(Value::Int)
            .map_err(|_| overflow())
    };
    let found = match (value, key.as_str()) {
        (Value::Duration(duration), key) => of_duration(duration, key).map(wide).transpose()?,
        (Value::DateTime(instant), "epochseconds") => Some(instant.epoch_seconds().into()),
        (Value::DateTime(instant), "epochmillis") => Some(wide(
            instant.epoch_nanos().div_euclid(NANOS_PER_MILLI.into()),
        )?),
        (_, key) => {
            let parts = Parts::of(value);
            let number = parts
                .date
                .and_then(|date| of_date(date, key))
                .or_else(|| of_time(parts.time?, key));
            number.map(Value::Int).or_else(|| {
                parts
                    .zone
                    .and_then(|(zone, offset)| of_zone(&zone, offset, key))
            })
        }
    };
    found.ok_or_else(|| {
        invalid(format!(
            "a {} has no component {}",
            value.type_name(),
            excerpt(name)
        ))
    })
}

/// As [`component`], for the calendar and the clock of a cell. `key` is in lower case.
pub(crate) fn cell_component(cell: &Cell<'_>, key: &str) -> Option<i64> {
    let nanos = match *cell {
        Cell::Date(days) => return of_date(Date::from_epoch_days(days).ok()?, key),
        Cell::LocalDateTime(nanos) => nanos,
        Cell::DateTime(nanos, steps) => {
            nanos.checked_add(i64::from(steps) * Cell::OFFSET_STEP_SECONDS * NANOS_PER_SECOND)?
        }
        _ => return None,
    };
    of_date(
        Date::from_epoch_days(nanos.div_euclid(NANOS_PER_DAY)).ok()?,
        key,
    )
    .or_else(|| {
        of_time(
            LocalTime::from_nanos_of_day(nanos.rem_euclid(NANOS_PER_DAY)).ok()?,
            key,
        )
    })
}

fn of_date(date: Date, key: &str) -> Option<i64> {
    Some(match key {
        "year" => date.year(),
        "quarter" => date.quarter(),
        "month" => date.calendar().1,
        "week" => date.week(),
        "weekyear" => date.week_year(),
        "day" => date.calendar().2,
        "ordinalday" | "dayofyear" => date.ordinal_day(),
        "dayofweek" | "weekday" => date.day_of_week(),
        "dayofquarter" | "quarterday" => date.day_of_quarter(),
        _ => return None,
    })
}

fn of_time(time: LocalTime, key: &str) -> Option<i64> {
    Some(match key {
        "hour" => time.hour(),
        "minute" => time.minute(),
        "second" => time.second(),
        "millisecond" => time.nanosecond() / NANOS_PER_MILLI,
        "microsecond" => time.nanosecond() / 1_000,
        "nanosecond" => time.nanosecond(),
        _ => return None,
    })
}

fn of_zone(zone: &Zone, offset_seconds: i32, key: &str) -> Option<Value> {
    Some(match (key, zone.name()) {
        ("timezone", Some(name)) => name.into(),
        ("timezone" | "offset", _) => Offset(offset_seconds).to_string().into(),
        ("offsetminutes", _) => Value::Int((offset_seconds / 60).into()),
        ("offsetseconds", _) => Value::Int(offset_seconds.into()),
        _ => return None,
    })
}

fn of_duration(duration: &Duration, key: &str) -> Option<i128> {
    let (months, days) = (i128::from(duration.months()), i128::from(duration.days()));
    let (seconds, nanos) = (i128::from(duration.seconds()), i128::from(duration.nanos()));
    Some(match key {
        "years" => months / 12,
        "quarters" => months / 3,
        "months" => months,
        "weeks" => days / 7,
        "days" => days,
        "hours" => seconds / 3600,
        "minutes" => seconds / 60,
        "seconds" => seconds,
        "milliseconds" => seconds * 1_000 + nanos / 1_000_000,
        "microseconds" => seconds * 1_000_000 + nanos / 1_000,
        "nanoseconds" => duration.clock_nanos(),
        "quartersofyear" => months / 3 % 4,
        "monthsofquarter" => months % 3,
        "monthsofyear" => months % 12,
        "daysofweek" => days % 7,
        "minutesofhour" => seconds / 60 % 60,
        "secondsofminute" => seconds % 60,
        "millisecondsofsecond" => nanos / 1_000_000,
        "microsecondsofsecond" => nanos / 1_000,
        "nanosecondsofsecond" => nanos,
        _ => return None,
    })
}
