//! The fields of a map that describes a date or a time, such as `{year: 2024, week: 3}`.

use super::{Date, LocalTime, Zone, in_range, invalid};
use crate::value::{Map, excerpt};
use crate::{Result, Value};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Year,
    Month,
    Day,
    Week,
    DayOfWeek,
    Quarter,
    DayOfQuarter,
    OrdinalDay,
    Hour,
    Minute,
    Second,
    Millisecond,
    Microsecond,
    Nanosecond,
    EpochSeconds,
    EpochMillis,
}

use Field::*;

/// In the order of [`Field`].
const NAMES: [&str; 16] = [
    "year",
    "month",
    "day",
    "week",
    "dayOfWeek",
    "quarter",
    "dayOfQuarter",
    "ordinalDay",
    "hour",
    "minute",
    "second",
    "millisecond",
    "microsecond",
    "nanosecond",
    "epochSeconds",
    "epochMillis",
];

/// The ways to name a day within a year. A map may use only one.
const DATE_FORMS: [&[Field]; 4] = [
    &[Month, Day],
    &[Week, DayOfWeek],
    &[Quarter, DayOfQuarter],
    &[OrdinalDay],
];

#[derive(Default)]
pub(super) struct Fields<'a> {
    numbers: [Option<i64>; NAMES.len()],
    /// The value whose date the numbers change.
    pub date: Option<&'a Value>,
    /// The value whose time and zone the numbers change.
    pub time: Option<&'a Value>,
    pub zone: Option<Zone>,
}

impl<'a> Fields<'a> {
    pub fn from_map(map: &'a Map) -> Result<Self> {
        let mut fields = Self::default();
        for (name, value) in map {
            let is = |candidate: &str| name.eq_ignore_ascii_case(candidate);
            let wrong_type = |expected| {
                invalid(format!(
                    "{name} must be {expected}, but is {}",
                    value.type_name()
                ))
            };
            if let Some(index) = NAMES.iter().position(|candidate| is(candidate)) {
                fields.numbers[index] =
                    Some(value.as_int().ok_or_else(|| wrong_type("an integer"))?);
            } else if is("timezone") {
                fields.zone = Some(
                    value
                        .as_str()
                        .ok_or_else(|| wrong_type("a string"))?
                        .parse()?,
                );
            } else if is("date") {
                fields.date = Some(value);
            } else if is("time") {
                fields.time = Some(value);
            } else if is("datetime") {
                fields.date.get_or_insert(value);
                fields.time.get_or_insert(value);
            } else {
                let (name, names) = (excerpt(name), NAMES.join(", "));
                return Err(invalid(format!(
                    "unknown field {name}; use {names}, date, time, datetime or timezone"
                )));
            }
        }
        Ok(fields)
    }

    pub fn get(&self, field: Field) -> Option<i64> {
        self.numbers[field as usize]
    }

    pub fn set_default(&mut self, field: Field, value: i64) {
        self.numbers[field as usize].get_or_insert(value);
    }

    fn any(&self, fields: &[Field]) -> bool {
        fields.iter().any(|field| self.get(*field).is_some())
    }

    pub fn has_date(&self) -> bool {
        self.date.is_some()
            || self.any(&[Year, EpochSeconds, EpochMillis])
            || self.any(&DATE_FORMS.concat())
    }

    pub fn has_time(&self) -> bool {
        self.time.is_some()
            || self.any(&[Hour, Minute, Second, Millisecond, Microsecond, Nanosecond])
    }

    /// Refuses a map that gives one of `smaller` without `larger`.
    fn require(&self, larger: Field, smaller: &[Field]) -> Result<()> {
        match smaller.iter().find(|field| self.get(**field).is_some()) {
            Some(field) if self.get(larger).is_none() => {
                let (field, larger) = (NAMES[*field as usize], NAMES[larger as usize]);
                Err(invalid(format!("{field} cannot be given without {larger}")))
            }
            _ => Ok(()),
        }
    }

    /// The date that the fields describe. Those that are missing come from `base`, or are the first.
    pub fn to_date(&self, base: Option<Date>) -> Result<Date> {
        if DATE_FORMS.iter().filter(|form| self.any(form)).count() > 1 {
            return Err(invalid(
                "a date takes only one of month, week, quarter and ordinalDay",
            ));
        }
        if let Some(base) = base {
            return self.change_date(base);
        }
        let year = self
            .get(Year)
            .ok_or_else(|| invalid("a date needs a year"))?;
        for form in DATE_FORMS {
            self.require(form[0], &form[1..])?;
        }
        let first_of_year = if self.get(Week).is_some() {
            Date::from_week(year, 1, 1)?
        } else {
            Date::from_ordinal(year, 1)?
        };
        self.change_date(first_of_year)
    }

    fn change_date(&self, base: Date) -> Result<Date> {
        let or = |field, default| self.get(field).unwrap_or(default);
        if self.any(&[Week, DayOfWeek]) {
            return Date::from_week(
                or(Year, base.week_year()),
                or(Week, base.week()),
                or(DayOfWeek, base.day_of_week()),
            );
        }
        let (year, month, day) = base.calendar();
        let (year, quarter) = (
            or(Year, year),
            in_range("quarter", or(Quarter, base.quarter()), 1, 4)?,
        );
        let month = or(Month, month + 3 * (quarter - base.quarter()));
        match (self.get(OrdinalDay), self.get(DayOfQuarter), self.get(Day)) {
            (Some(day), _, _) => Date::from_ordinal(year, day),
            (_, Some(day), _) => Date::from_quarter(year, quarter, day),
            (_, _, Some(day)) => Date::from_calendar(year, month, day),
            (None, None, None) => Date::from_calendar_clamped(year, month, day),
        }
    }

    /// The time that the fields describe. Those that are missing come from `base`, or are zero.
    pub fn to_time(&self, base: Option<LocalTime>) -> Result<LocalTime> {
        if base.is_none() {
            self.require(Hour, &[Minute])?;
            self.require(Minute, &[Second])?;
            self.require(Second, &[Millisecond, Microsecond, Nanosecond])?;
        }
        let base = base.unwrap_or(LocalTime::MIDNIGHT);
        let or = |field, default| self.get(field).unwrap_or(default);
        let nanosecond = self.nanosecond()?.unwrap_or(base.nanosecond());
        LocalTime::new(
            or(Hour, base.hour()),
            or(Minute, base.minute()),
            or(Second, base.second()),
            nanosecond,
        )
    }

    /// The fraction of the second. Each of its fields must stay below the next larger one that is given.
    fn nanosecond(&self) -> Result<Option<i64>> {
        let (mut total, mut limit) = (None, 1_000_000_000);
        for (field, nanos) in [
            (Millisecond, 1_000_000),
            (Microsecond, 1_000),
            (Nanosecond, 1),
        ] {
            if let Some(amount) = self.get(field) {
                *total.get_or_insert(0) +=
                    nanos * in_range(NAMES[field as usize], amount, 0, limit / nanos - 1)?;
                limit = nanos;
            }
        }
        Ok(total)
    }
}
