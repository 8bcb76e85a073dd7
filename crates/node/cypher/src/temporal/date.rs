//! Dates, in calendar, week, quarter and ordinal form.

use std::fmt;

use engram_types::time::calendar::{
    self, Checked, check_year, day_of_week, month_length, month_start, week_year_start, year_of,
    year_start,
};

use super::{in_range, overflow, refused};
use crate::Result;

/// A day without a time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date {
    epoch_days: i64,
}

impl Date {
    pub(super) const EPOCH: Self = Self { epoch_days: 0 };

    fn new(epoch_days: Checked<i64>) -> Result<Self> {
        let epoch_days = epoch_days.map_err(refused)?;
        Ok(Self { epoch_days })
    }

    pub fn from_epoch_days(epoch_days: i64) -> Result<Self> {
        Self::new(calendar::check_date(epoch_days))
    }

    pub(crate) fn from_calendar(year: i64, month: i64, day: i64) -> Result<Self> {
        Self::new(calendar::date(year, month, day))
    }

    /// Like [`Date::from_calendar`], but a day past the end of the month becomes its last.
    pub(super) fn from_calendar_clamped(year: i64, month: i64, day: i64) -> Result<Self> {
        check_year(year).map_err(refused)?;
        let length = month_length(year, in_range("month", month, 1, 12)?);
        Self::from_calendar(year, month, day.min(length))
    }

    pub(super) fn from_week(week_year: i64, week: i64, day_of_week: i64) -> Result<Self> {
        Self::new(calendar::week_date(week_year, week, day_of_week))
    }

    pub(super) fn from_quarter(year: i64, quarter: i64, day: i64) -> Result<Self> {
        Self::new(calendar::quarter_date(year, quarter, day))
    }

    pub(super) fn from_ordinal(year: i64, day: i64) -> Result<Self> {
        Self::new(calendar::ordinal_date(year, day))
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
