//! `date.truncate()` and its like: rounds down to a unit, then sets smaller fields.

use super::construct::{Kind, Parts};
use super::fields::{Field, Fields};
use super::{
    Date, LocalTime, NANOS_PER_DAY, NANOS_PER_HOUR, NANOS_PER_MILLI, NANOS_PER_MINUTE,
    NANOS_PER_SECOND, invalid,
};
use crate::value::{Map, excerpt};
use crate::{Result, Value};

enum Unit {
    Years(i64),
    WeekYear,
    Quarter,
    Month,
    Week,
    Nanos(i64),
}

impl Unit {
    fn named(name: &str) -> Result<Self> {
        Ok(match name.to_ascii_lowercase().as_str() {
            "millennium" => Self::Years(1_000),
            "century" => Self::Years(100),
            "decade" => Self::Years(10),
            "year" => Self::Years(1),
            "weekyear" => Self::WeekYear,
            "quarter" => Self::Quarter,
            "month" => Self::Month,
            "week" => Self::Week,
            "day" => Self::Nanos(NANOS_PER_DAY),
            "hour" => Self::Nanos(NANOS_PER_HOUR),
            "minute" => Self::Nanos(NANOS_PER_MINUTE),
            "second" => Self::Nanos(NANOS_PER_SECOND),
            "millisecond" => Self::Nanos(NANOS_PER_MILLI),
            "microsecond" => Self::Nanos(1_000),
            _ => {
                return Err(invalid(format!(
                    "unknown unit {}; use millennium, century, decade, year, weekYear, quarter, month, week, day, \
                     hour, minute, second, millisecond or microsecond",
                    excerpt(name)
                )));
            }
        })
    }

    fn suits(&self, kind: Kind) -> bool {
        match self {
            Self::Nanos(nanos) => kind.has_time() || *nanos == NANOS_PER_DAY,
            _ => kind.has_date(),
        }
    }

    fn floor_date(&self, date: Date) -> Result<Date> {
        let (year, month, _) = date.calendar();
        match self {
            Self::Years(years) => Date::from_ordinal(year - year.rem_euclid(*years), 1),
            Self::WeekYear => Date::from_week(date.week_year(), 1, 1),
            Self::Quarter => Date::from_quarter(year, date.quarter(), 1),
            Self::Month => Date::from_calendar(year, month, 1),
            Self::Week => date.add_days(1 - date.day_of_week()),
            Self::Nanos(_) => Ok(date),
        }
    }

    fn floor_time(&self, input: &Value) -> Result<LocalTime> {
        match self {
            Self::Nanos(unit) if *unit < NANOS_PER_DAY => {
                LocalTime::from_nanos_of_day(Parts::time_of(input)?.nanos_of_day() / unit * unit)
            }
            _ => Ok(LocalTime::MIDNIGHT),
        }
    }
}

pub(crate) fn truncate(
    kind: Kind,
    unit_name: &str,
    input: &Value,
    changes: &Map,
    now_nanos: i128,
) -> Result<Value> {
    let unit = Unit::named(unit_name)?;
    if !unit.suits(kind) {
        return Err(invalid(format!(
            "this type has no {unit_name}; use datetime.truncate()"
        )));
    }
    let mut fields = Fields::from_map(changes)?;
    kind.check_fields(&fields)?;
    let epoch = fields
        .get(Field::EpochSeconds)
        .or(fields.get(Field::EpochMillis));
    if fields.date.or(fields.time).is_some() || epoch.is_some() {
        return Err(invalid(
            "truncation can set only single fields, such as day or hour, and the timezone",
        ));
    }
    let time = unit.floor_time(input)?;
    keep_fraction(&unit, time, &mut fields);
    let date = kind
        .has_date()
        .then(|| fields.to_date(Some(unit.floor_date(Parts::date_of(input)?)?)))
        .transpose()?;
    let parts = Parts {
        date,
        time: Some(fields.to_time(Some(time))?),
        zone: Parts::of(input).zone,
    };
    match fields.zone {
        Some(zone) => parts.relabel(kind, zone, now_nanos),
        None => parts.to_value(kind),
    }
}

/// Makes a smaller field add to the fraction that truncation kept, where it would otherwise replace it.
fn keep_fraction(unit: &Unit, time: LocalTime, fields: &mut Fields) {
    if let Unit::Nanos(unit @ ..=NANOS_PER_MILLI) = *unit {
        fields.set_default(Field::Millisecond, time.nanosecond() / NANOS_PER_MILLI);
        if unit < NANOS_PER_MILLI {
            fields.set_default(Field::Microsecond, time.nanosecond() / 1_000 % 1_000);
        }
    }
}
