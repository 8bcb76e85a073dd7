//! Dates, in calendar, week, quarter and ordinal form.

use std::fmt;

use super::{in_range, overflow};
use crate::Result;

const YEAR_MAX: i64 = 999_999_999;
/// The calendar, days of the week included, repeats every 400 years.
pub(super) const DAYS_PER_400_YEARS: i64 = 146_097;
const DAYS_BEFORE_MONTH: [i64; 13] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];

/// A day without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date {
    epoch_days: i64,
}

const fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

/// The days from 1970-01-01 to the first day of `year`.
const fn year_start(year: i64) -> i64 {
    const LEAP_DAYS_BEFORE_1970: i64 = 477;
    let previous = year - 1;
    let leap_days = previous.div_euclid(4) - previous.div_euclid(100) + previous.div_euclid(400);
    365 * (year - 1970) + leap_days - LEAP_DAYS_BEFORE_1970
}

/// Month 13 is the next January.
fn month_start(year: i64, month: i64) -> i64 {
    year_start(year) + DAYS_BEFORE_MONTH[month as usize - 1] + i64::from(month > 2 && is_leap(year))
}

fn month_length(year: i64, month: i64) -> i64 {
    month_start(year, month + 1) - month_start(year, month)
}

/// Monday is 1. 1970-01-01 was a Thursday.
fn day_of_week(epoch_days: i64) -> i64 {
    (epoch_days + 3).rem_euclid(7) + 1
}

/// The Monday of the week that holds 4 January.
fn week_year_start(year: i64) -> i64 {
    let fourth = year_start(year) + 3;
    fourth - (day_of_week(fourth) - 1)
}

fn year_of(epoch_days: i64) -> i64 {
    // The estimate is off by at most one year.
    let year = 1970 + (epoch_days * 400).div_euclid(DAYS_PER_400_YEARS);
    year - i64::from(epoch_days < year_start(year)) + i64::from(epoch_days >= year_start(year + 1))
}

fn check_year(year: i64) -> Result<i64> {
    in_range("year", year, -YEAR_MAX, YEAR_MAX)
}

impl Date {
    pub(super) const EPOCH: Self = Self { epoch_days: 0 };

    pub fn from_epoch_days(epoch_days: i64) -> Result<Self> {
        const RANGE: std::ops::Range<i64> = year_start(-YEAR_MAX)..year_start(YEAR_MAX + 1);
        if RANGE.contains(&epoch_days) {
            Ok(Self { epoch_days })
        } else {
            Err(overflow())
        }
    }

    pub fn from_calendar(year: i64, month: i64, day: i64) -> Result<Self> {
        check_year(year)?;
        in_range("month", month, 1, 12)?;
        in_range("day", day, 1, month_length(year, month))?;
        Self::from_epoch_days(month_start(year, month) + day - 1)
    }

    /// Like [`Date::from_calendar`], but a day past the end of the month becomes its last.
    pub(super) fn from_calendar_clamped(year: i64, month: i64, day: i64) -> Result<Self> {
        let length = month_length(check_year(year)?, in_range("month", month, 1, 12)?);
        Self::from_calendar(year, month, day.min(length))
    }

    pub(super) fn from_week(week_year: i64, week: i64, day_of_week: i64) -> Result<Self> {
        let start = week_year_start(check_year(week_year)?);
        in_range(
            "week",
            week,
            1,
            (week_year_start(week_year + 1) - start) / 7,
        )?;
        in_range("dayOfWeek", day_of_week, 1, 7)?;
        Self::from_epoch_days(start + 7 * (week - 1) + day_of_week - 1)
    }

    pub(super) fn from_quarter(year: i64, quarter: i64, day: i64) -> Result<Self> {
        let month = 3 * in_range("quarter", quarter, 1, 4)? - 2;
        let start = month_start(check_year(year)?, month);
        in_range("dayOfQuarter", day, 1, month_start(year, month + 3) - start)?;
        Self::from_epoch_days(start + day - 1)
    }

    pub(super) fn from_ordinal(year: i64, day: i64) -> Result<Self> {
        in_range(
            "ordinalDay",
            day,
            1,
            365 + i64::from(is_leap(check_year(year)?)),
        )?;
        Self::from_epoch_days(year_start(year) + day - 1)
    }

    /// The days since 1970-01-01.
    pub fn epoch_days(self) -> i64 {
        self.epoch_days
    }

    /// The year, the month and the day.
    pub fn calendar(self) -> (i64, i64, i64) {
        let year = self.year();
        // No month is longer than 31 days, so this is the month or the one before it.
        let earliest = (self.epoch_days - year_start(year)) / 31 + 1;
        let month = earliest + i64::from(self.epoch_days >= month_start(year, earliest + 1));
        (year, month, self.epoch_days - month_start(year, month) + 1)
    }

    pub(super) fn year(self) -> i64 {
        year_of(self.epoch_days)
    }

    pub(super) fn quarter(self) -> i64 {
        (self.calendar().1 + 2) / 3
    }

    pub(super) fn day_of_quarter(self) -> i64 {
        self.epoch_days - month_start(self.year(), 3 * self.quarter() - 2) + 1
    }

    pub(super) fn ordinal_day(self) -> i64 {
        self.epoch_days - year_start(self.year()) + 1
    }

    pub(super) fn day_of_week(self) -> i64 {
        day_of_week(self.epoch_days)
    }

    /// A week belongs to the year of its Thursday.
    pub(super) fn week_year(self) -> i64 {
        year_of(self.epoch_days - self.day_of_week() + 4)
    }

    pub(super) fn week(self) -> i64 {
        (self.epoch_days - week_year_start(self.week_year())) / 7 + 1
    }

    pub(super) fn add_days(self, days: i64) -> Result<Self> {
        Self::from_epoch_days(self.epoch_days.checked_add(days).ok_or_else(overflow)?)
    }

    pub(super) fn add_months(self, months: i64) -> Result<Self> {
        let (year, month, day) = self.calendar();
        let total = (12 * year + month - 1)
            .checked_add(months)
            .ok_or_else(overflow)?;
        Self::from_calendar_clamped(total.div_euclid(12), total.rem_euclid(12) + 1, day)
            .map_err(|_| overflow())
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.calendar() {
            (year @ 0..=9999, month, day) => write!(f, "{year:04}-{month:02}-{day:02}"),
            (year, month, day) => write!(f, "{year:+05}-{month:02}-{day:02}"),
        }
    }
}
