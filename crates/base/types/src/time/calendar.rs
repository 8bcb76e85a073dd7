//! The proleptic Gregorian calendar and the units of time, for Cypher and for filters. A date is its number of days
//! since 1970-01-01. Cypher's years reach ±999,999,999, and those of `jiff` only ±9,999.

pub const NANOS_PER_SECOND: i64 = 1_000_000_000;
pub const NANOS_PER_MINUTE: i64 = 60 * NANOS_PER_SECOND;
pub const NANOS_PER_HOUR: i64 = 60 * NANOS_PER_MINUTE;
pub const NANOS_PER_DAY: i64 = 24 * NANOS_PER_HOUR;
/// The average month of the Gregorian calendar, by which a fraction of a month becomes days.
pub const NANOS_PER_MONTH: i64 = 2_629_746 * NANOS_PER_SECOND;

const YEAR_MAX: i64 = 999_999_999;
/// The calendar, days of the week included, repeats every 400 years.
pub const DAYS_PER_400_YEARS: i64 = 146_097;
const DAYS_BEFORE_MONTH: [i64; 13] = [0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365];

/// Why a text or some fields describe no temporal value.
#[derive(Debug)]
pub enum Refusal {
    Malformed,
    /// The message names the field and its range.
    OutOfRange(String),
    Overflow,
}

pub type Checked<T> = Result<T, Refusal>;

pub fn in_range(name: &str, value: i64, min: i64, max: i64) -> Checked<i64> {
    if (min..=max).contains(&value) {
        return Ok(value);
    }
    let message = format!("{name} must be from {min} to {max}, but is {value}");
    Err(Refusal::OutOfRange(message))
}

const fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

/// The days from 1970-01-01 to the first day of `year`.
pub const fn year_start(year: i64) -> i64 {
    const LEAP_DAYS_BEFORE_1970: i64 = 477;
    let previous = year - 1;
    let leap_days = previous.div_euclid(4) - previous.div_euclid(100) + previous.div_euclid(400);
    365 * (year - 1970) + leap_days - LEAP_DAYS_BEFORE_1970
}

/// Month 13 is the next January.
pub fn month_start(year: i64, month: i64) -> i64 {
    year_start(year) + DAYS_BEFORE_MONTH[month as usize - 1] + i64::from(month > 2 && is_leap(year))
}

pub fn month_length(year: i64, month: i64) -> i64 {
    month_start(year, month + 1) - month_start(year, month)
}

/// Monday is 1. 1970-01-01 was a Thursday.
pub fn day_of_week(epoch_days: i64) -> i64 {
    (epoch_days + 3).rem_euclid(7) + 1
}

/// The Monday of the week that holds 4 January.
pub fn week_year_start(year: i64) -> i64 {
    let fourth = year_start(year) + 3;
    fourth - (day_of_week(fourth) - 1)
}

pub fn year_of(epoch_days: i64) -> i64 {
    // The estimate is off by at most one year.
    let year = 1970 + (epoch_days * 400).div_euclid(DAYS_PER_400_YEARS);
    year - i64::from(epoch_days < year_start(year)) + i64::from(epoch_days >= year_start(year + 1))
}

pub fn check_year(year: i64) -> Checked<i64> {
    in_range("year", year, -YEAR_MAX, YEAR_MAX)
}

pub fn check_date(epoch_days: i64) -> Checked<i64> {
    const RANGE: std::ops::Range<i64> = year_start(-YEAR_MAX)..year_start(YEAR_MAX + 1);
    if RANGE.contains(&epoch_days) {
        Ok(epoch_days)
    } else {
        Err(Refusal::Overflow)
    }
}

pub fn date(year: i64, month: i64, day: i64) -> Checked<i64> {
    check_year(year)?;
    in_range("month", month, 1, 12)?;
    in_range("day", day, 1, month_length(year, month))?;
    check_date(month_start(year, month) + day - 1)
}

pub fn week_date(week_year: i64, week: i64, day_of_week: i64) -> Checked<i64> {
    let start = week_year_start(check_year(week_year)?);
    let weeks = (week_year_start(week_year + 1) - start) / 7;
    in_range("week", week, 1, weeks)?;
    in_range("dayOfWeek", day_of_week, 1, 7)?;
    check_date(start + 7 * (week - 1) + day_of_week - 1)
}

pub fn quarter_date(year: i64, quarter: i64, day: i64) -> Checked<i64> {
    let month = 3 * in_range("quarter", quarter, 1, 4)? - 2;
    let start = month_start(check_year(year)?, month);
    in_range("dayOfQuarter", day, 1, month_start(year, month + 3) - start)?;
    check_date(start + day - 1)
}

pub fn ordinal_date(year: i64, day: i64) -> Checked<i64> {
    check_year(year)?;
    in_range("ordinalDay", day, 1, 365 + i64::from(is_leap(year)))?;
    check_date(year_start(year) + day - 1)
}

pub fn nanos_of_day(hour: i64, minute: i64, second: i64, nanosecond: i64) -> Checked<i64> {
    Ok(in_range("hour", hour, 0, 23)? * NANOS_PER_HOUR
        + in_range("minute", minute, 0, 59)? * NANOS_PER_MINUTE
        + in_range("second", second, 0, 59)? * NANOS_PER_SECOND
        + in_range("nanosecond", nanosecond, 0, NANOS_PER_SECOND - 1)?)
}

#[derive(Clone, Copy)]
pub enum Group {
    Months,
    Days,
    Seconds,
}

/// A unit in which a duration can be given, with its length in nanoseconds.
#[derive(Clone, Copy)]
pub struct Unit(pub Group, pub i64);

impl Unit {
    pub const YEAR: Self = Self(Group::Months, 12 * NANOS_PER_MONTH);
    pub const MONTH: Self = Self(Group::Months, NANOS_PER_MONTH);
    pub const WEEK: Self = Self(Group::Days, 7 * NANOS_PER_DAY);
    pub const DAY: Self = Self(Group::Days, NANOS_PER_DAY);
    pub const HOUR: Self = Self(Group::Seconds, NANOS_PER_HOUR);
    pub const MINUTE: Self = Self(Group::Seconds, NANOS_PER_MINUTE);
    pub const SECOND: Self = Self(Group::Seconds, NANOS_PER_SECOND);
    pub const NANOSECOND: Self = Self(Group::Seconds, 1);
}

/// A duration under construction: each group in nanoseconds, so that fractions add up exactly.
#[derive(Default)]
pub struct Amounts(pub [i128; 3]);

impl Amounts {
    /// Adds `numerator / denominator` units.
    pub fn add_ratio(&mut self, unit: Unit, numerator: i128, denominator: i128) -> Checked<()> {
        let nanos = numerator
            .checked_mul(unit.1.into())
            .and_then(|nanos| nanos.checked_div(denominator));
        let sum = &mut self.0[unit.0 as usize];
        *sum = nanos
            .and_then(|nanos| sum.checked_add(nanos))
            .ok_or(Refusal::Overflow)?;
        Ok(())
    }

    /// The nanoseconds by which durations are ordered. A day has 24 hours, and a month its average length.
    pub fn length(&self) -> i128 {
        self.0.into_iter().fold(0, i128::saturating_add)
    }
}
