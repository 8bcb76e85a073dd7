//! Adds a duration to a temporal value, and measures the duration between two.

use super::construct::Parts;
use super::{Date, DateTime, Duration, LocalDateTime, NANOS_PER_DAY, Time};
use crate::{Result, Value};

/// `value + duration`, or `None` if the value is no date, time or datetime.
pub(crate) fn shift(value: &Value, duration: &Duration) -> Option<Result<Value>> {
    let nanos = duration.clock_nanos();
    let on_calendar = |date: Date| {
        date.add_months(duration.months())?
            .add_days(duration.days())
    };
    Some(match value {
        Value::Date(date) => {
            let whole_days = (nanos / i128::from(NANOS_PER_DAY)) as i64;
            on_calendar(*date)
                .and_then(|date| date.add_days(whole_days))
                .map(Value::from)
        }
        Value::LocalTime(time) => Ok(time.add_nanos(nanos).into()),
        Value::Time(time) => Ok(Time {
            local: time.local.add_nanos(nanos),
            ..*time
        }
        .into()),
        Value::LocalDateTime(local) => on_calendar(local.date)
            .and_then(|date| {
                LocalDateTime::from_epoch_nanos(
                    LocalDateTime::new(date, local.time).epoch_nanos() + nanos,
                )
            })
            .map(Value::from),
        Value::DateTime(instant) => on_calendar(instant.local().date)
            .and_then(|date| on_date(instant, date))
            .and_then(|moved| {
                DateTime::from_epoch_nanos(moved.epoch_nanos() + nanos, instant.zone().clone())
            })
            .map(Value::from),
        _ => return None,
    })
}

/// The same reading of the clock on another day.
fn on_date(instant: &DateTime, date: Date) -> Result<DateTime> {
    let local = LocalDateTime::new(date, instant.local().time);
    DateTime::from_local(
        local,
        instant.zone().clone(),
        Some(instant.offset_seconds()),
    )
}

/// The units in which [`between`] measures.
#[derive(Clone, Copy)]
pub(crate) enum Span {
    /// Whole months, then whole days, then seconds.
    All,
    Months,
    Days,
    Seconds,
}

/// The duration from one date, time or datetime to another. Each takes the date or zone that it lacks from the other.
pub(crate) fn between(span: Span, from: &Value, to: &Value) -> Result<Duration> {
    let (from, to) = (Parts::of(from), Parts::of(to));
    let start = completed(&from, &to)?;
    let end = completed(&to, &from)?.in_zone(start.zone().clone())?;
    let seconds_from = |start: &DateTime| end.epoch_nanos() - start.epoch_nanos();
    let has_dates = from.date.is_some() && to.date.is_some();
    let (first, last) = (start.local(), end.local());
    match span {
        Span::Months | Span::Days if !has_dates => Ok(Duration::default()),
        Span::Months => Duration::new(whole_months(first, last)?, 0, 0, 0),
        Span::Days => Duration::new(0, whole_days(first, last)?, 0, 0),
        Span::All if has_dates => {
            let months = whole_months(first, last)?;
            let date = first.date.add_months(months)?;
            let days = whole_days(LocalDateTime::new(date, first.time), last)?;
            let rest = seconds_from(&on_date(&start, date.add_days(days)?)?);
            Duration::from_wide(months.into(), days.into(), rest)
        }
        Span::All | Span::Seconds => Duration::from_wide(0, 0, seconds_from(&start)),
    }
}

fn completed(parts: &Parts, other: &Parts) -> Result<DateTime> {
    let zone = parts.zone.clone().or_else(|| other.zone.clone());
    Parts {
        date: parts.date.or(other.date),
        time: parts.time,
        zone,
    }
    .to_instant()
}

/// The day nearest to `end` that is a whole number of days from `start`, without passing `end`.
fn last_whole_day(start: LocalDateTime, end: LocalDateTime) -> Result<Date> {
    let is_partial = end.time.cmp(&start.time) == start.date.cmp(&end.date);
    let step_back = (start.date.epoch_days() - end.date.epoch_days()).signum();
    end.date.add_days(if is_partial { step_back } else { 0 })
}

fn whole_days(start: LocalDateTime, end: LocalDateTime) -> Result<i64> {
    Ok(last_whole_day(start, end)?.epoch_days() - start.date.epoch_days())
}

fn whole_months(start: LocalDateTime, end: LocalDateTime) -> Result<i64> {
    // With 32 days to each month, the division drops a month that is not complete, in either direction.
    let position = |date: Date| {
        let (year, month, day) = date.calendar();
        (12 * year + month) * 32 + day
    };
    Ok((position(last_whole_day(start, end)?) - position(start.date)) / 32)
}
