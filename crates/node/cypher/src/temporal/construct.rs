//! Builds dates, times and datetimes from the clock, from text, from a map or from each other.

use super::fields::{Field, Fields};
use super::{
    Date, DateTime, LocalDateTime, LocalTime, NANOS_PER_MILLI, NANOS_PER_SECOND, Time, Zone,
    invalid,
};
use crate::{Result, Value};

/// The temporal types other than durations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Date,
    LocalTime,
    Time,
    LocalDateTime,
    DateTime,
}

impl Kind {
    pub(super) fn has_date(self) -> bool {
        !matches!(self, Self::LocalTime | Self::Time)
    }

    pub(super) fn has_time(self) -> bool {
        self != Self::Date
    }

    fn has_zone(self) -> bool {
        matches!(self, Self::Time | Self::DateTime)
    }

    /// Refuses fields for which this type has no place.
    pub(super) fn check_fields(self, fields: &Fields) -> Result<()> {
        if fields.has_date() && !self.has_date() {
            Err(invalid(
                "a time takes no fields of a date; use datetime() or localdatetime()",
            ))
        } else if fields.has_time() && !self.has_time() {
            Err(invalid(
                "a date takes no fields of a time; use datetime() or localdatetime()",
            ))
        } else if fields.zone.is_some() && !self.has_zone() {
            Err(invalid(
                "a local value takes a timezone only as its sole field; use datetime() or time()",
            ))
        } else {
            Ok(())
        }
    }
}

/// What a value has of a date, a time and a zone.
#[derive(Clone, Default)]
pub(super) struct Parts {
    pub date: Option<Date>,
    pub time: Option<LocalTime>,
    /// The zone, and its offset at the value's instant.
    pub zone: Option<(Zone, i32)>,
}

impl Parts {
    /// Has nothing if the value is not temporal.
    pub fn of(value: &Value) -> Self {
        let (date, time, zone) = match value {
            Value::Date(date) => (Some(*date), None, None),
            Value::LocalTime(time) => (None, Some(*time), None),
            Value::Time(time) => (
                None,
                Some(time.local),
                Some((Zone::fixed(time.offset_seconds), time.offset_seconds)),
            ),
            Value::LocalDateTime(local) => (Some(local.date), Some(local.time), None),
            Value::DateTime(instant) => return Self::of_instant(instant),
            _ => (None, None, None),
        };
        Self { date, time, zone }
    }

    fn of_instant(instant: &DateTime) -> Self {
        Self {
            date: Some(instant.local().date),
            time: Some(instant.local().time),
            zone: Some((instant.zone().clone(), instant.offset_seconds())),
        }
    }

    pub fn date_of(value: &Value) -> Result<Date> {
        Self::of(value).date.ok_or_else(|| {
            invalid(format!(
                "expected a value with a date, not {}",
                value.type_name()
            ))
        })
    }

    pub fn time_of(value: &Value) -> Result<LocalTime> {
        Self::of(value).time.ok_or_else(|| {
            invalid(format!(
                "expected a value with a time, not {}",
                value.type_name()
            ))
        })
    }

    fn local(&self) -> LocalDateTime {
        LocalDateTime::new(
            self.date.unwrap_or(Date::EPOCH),
            self.time.unwrap_or(LocalTime::MIDNIGHT),
        )
    }

    /// What is missing is 1970-01-01, midnight or UTC.
    pub fn to_instant(&self) -> Result<DateTime> {
        let (zone, offset) = self.zone.clone().unwrap_or((Zone::UTC, 0));
        DateTime::from_local(self.local(), zone, Some(offset))
    }

    fn to_time(&self) -> Time {
        Time {
            local: self.local().time,
            offset_seconds: self.zone.as_ref().map_or(0, |(_, offset)| *offset),
        }
    }

    pub fn to_value(&self, kind: Kind) -> Result<Value> {
        Ok(match kind {
            Kind::Date => self.local().date.into(),
            Kind::LocalTime => self.local().time.into(),
            Kind::Time => self.to_time().into(),
            Kind::LocalDateTime => self.local().into(),
            Kind::DateTime => self.to_instant()?.into(),
        })
    }

    /// The same reading of the clock in another zone. A time has no date, so it takes the zone's present offset.
    pub fn relabel(&self, kind: Kind, zone: Zone, now_nanos: i128) -> Result<Value> {
        if kind == Kind::DateTime {
            return Ok(DateTime::from_local(self.local(), zone, None)?.into());
        }
        let offset_seconds = DateTime::from_epoch_nanos(now_nanos, zone)?.offset_seconds();
        Ok(Time {
            local: self.local().time,
            offset_seconds,
        }
        .into())
    }

    /// The same instant in another zone.
    fn convert(&self, kind: Kind, zone: Zone, now_nanos: i128) -> Result<Value> {
        if kind == Kind::DateTime {
            return Ok(self.to_instant()?.in_zone(zone)?.into());
        }
        Ok(self
            .to_time()
            .at_offset(DateTime::from_epoch_nanos(now_nanos, zone)?.offset_seconds())
            .into())
    }
}

/// The present in UTC, or in the zone that a string or the `timezone` of a map names.
pub(crate) fn current(kind: Kind, zone: Option<&Value>, now_nanos: i128) -> Result<Value> {
    let zone = match zone {
        None => Zone::UTC,
        Some(Value::String(name)) => name.parse()?,
        Some(Value::Map(map)) => match Fields::from_map(map)?.zone {
            Some(zone) if map.len() == 1 => zone,
            _ => {
                return Err(invalid(
                    "expected a map with only a timezone, such as {timezone: 'Europe/Paris'}",
                ));
            }
        },
        Some(other) => {
            return Err(invalid(format!(
                "expected a time zone, not {}",
                other.type_name()
            )));
        }
    };
    Parts::of_instant(&DateTime::from_epoch_nanos(now_nanos, zone)?).to_value(kind)
}

/// `date(input)` and its like.
pub(crate) fn construct(kind: Kind, input: &Value, now_nanos: i128) -> Result<Value> {
    let fields = match input {
        Value::String(text) => return from_text(kind, text),
        Value::Map(map) => Fields::from_map(map)?,
        other => {
            let mut fields = Fields::default();
            fields.date = kind.has_date().then_some(other);
            // A date becomes its midnight.
            fields.time = (kind.has_time()
                && !(kind.has_date() && matches!(other, Value::Date(_))))
            .then_some(other);
            fields
        }
    };
    if !fields.has_date() && !fields.has_time() {
        return current(kind, Some(input), now_nanos);
    }
    kind.check_fields(&fields)?;
    let mut parts = selected_parts(&fields)?;
    parts.date = kind
        .has_date()
        .then(|| fields.to_date(parts.date))
        .transpose()?;
    parts.time = Some(fields.to_time(parts.time)?);
    match fields.zone {
        None => parts.to_value(kind),
        Some(zone) if parts.zone.is_some() => parts.convert(kind, zone, now_nanos),
        Some(zone) => parts.relabel(kind, zone, now_nanos),
    }
}

/// What the map takes from other values or from the epoch, before its numbers change it.
fn selected_parts(fields: &Fields) -> Result<Parts> {
    let epoch_nanos = match (
        fields.get(Field::EpochSeconds),
        fields.get(Field::EpochMillis),
    ) {
        (None, None) => {
            return Ok(Parts {
                date: fields.date.map(Parts::date_of).transpose()?,
                time: fields.time.map(Parts::time_of).transpose()?,
                zone: fields.time.and_then(|value| Parts::of(value).zone),
            });
        }
        _ if fields.date.or(fields.time).is_some() => None,
        (Some(seconds), None) => Some(i128::from(seconds) * i128::from(NANOS_PER_SECOND)),
        (None, Some(millis)) => Some(i128::from(millis) * i128::from(NANOS_PER_MILLI)),
        (Some(_), Some(_)) => None,
    };
    let epoch_nanos = epoch_nanos
        .ok_or_else(|| invalid("give only one of epochSeconds, epochMillis and datetime"))?;
    let zone = fields.zone.clone().unwrap_or(Zone::UTC);
    Ok(Parts::of_instant(&DateTime::from_epoch_nanos(
        epoch_nanos,
        zone,
    )?))
}

fn from_text(kind: Kind, text: &str) -> Result<Value> {
    Ok(match kind {
        Kind::Date => text.parse::<Date>()?.into(),
        Kind::LocalTime => text.parse::<LocalTime>()?.into(),
        Kind::Time => text.parse::<Time>()?.into(),
        Kind::LocalDateTime => text.parse::<LocalDateTime>()?.into(),
        Kind::DateTime => text.parse::<DateTime>()?.into(),
    })
}
