//! Durations. Months, days and seconds are kept apart, because none is a fixed number of another.

use std::cmp::Ordering;
use std::fmt;

use engram_types::time::calendar::{Amounts, Group, NANOS_PER_MONTH, Unit};

use super::{
    NANOS_PER_DAY, NANOS_PER_HOUR, NANOS_PER_MILLI, NANOS_PER_MINUTE, NANOS_PER_SECOND, invalid,
    overflow, refused,
};
use crate::value::{Map, excerpt};
use crate::{Result, Value};

/// An amount of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Duration {
    months: i64,
    days: i64,
    seconds: i64,
    /// From 0 to 999,999,999, also in a negative duration.
    nanos: i32,
}

fn unit_named(name: &str) -> Result<Unit> {
    Ok(match name.to_ascii_lowercase().as_str() {
        "years" => Unit::YEAR,
        "quarters" => Unit(Group::Months, 3 * NANOS_PER_MONTH),
        "months" => Unit::MONTH,
        "weeks" => Unit::WEEK,
        "days" => Unit::DAY,
        "hours" => Unit::HOUR,
        "minutes" => Unit::MINUTE,
        "seconds" => Unit::SECOND,
        "milliseconds" => Unit(Group::Seconds, NANOS_PER_MILLI),
        "microseconds" => Unit(Group::Seconds, 1_000),
        "nanoseconds" => Unit::NANOSECOND,
        _ => {
            return Err(invalid(format!(
                "a duration has no field {}; use years, quarters, months, weeks, days, hours, minutes, seconds, \
                 milliseconds, microseconds or nanoseconds",
                excerpt(name)
            )));
        }
    })
}

fn add_float(amounts: &mut Amounts, unit: Unit, amount: f64) -> Result<()> {
    if !amount.is_finite() || amount.abs() >= i128::MAX as f64 {
        return Err(overflow());
    }
    (amounts.add_ratio(unit, amount as i128, 1)).map_err(refused)?;
    // Rounding hides the error of a binary fraction. Exactly half a nanosecond is dropped.
    let nanos = amount.fract() * unit.1 as f64;
    let nanos = (nanos.abs() - 0.5).ceil().copysign(nanos) as i128;
    (amounts.add_ratio(Unit(unit.0, 1), nanos, 1)).map_err(refused)
}

impl Duration {
    /// Carries the fraction of each group into the next smaller one.
    pub(super) fn from_amounts(amounts: &Amounts) -> Result<Self> {
        let [months, days, nanos] = amounts.0;
        let (month, day) = (i128::from(NANOS_PER_MONTH), i128::from(NANOS_PER_DAY));
        let days = days.checked_add(months % month).ok_or_else(overflow)?;
        let nanos = nanos.checked_add(days % day).ok_or_else(overflow)?;
        Self::from_wide(months / month, days / day, nanos)
    }

    pub fn new(months: i64, days: i64, seconds: i64, nanos: i64) -> Result<Self> {
        let nanos = i128::from(seconds) * i128::from(NANOS_PER_SECOND) + i128::from(nanos);
        Self::from_wide(months.into(), days.into(), nanos)
    }

    pub(super) fn from_wide(months: i128, days: i128, nanos: i128) -> Result<Self> {
        let narrow = |amount: i128| i64::try_from(amount).map_err(|_| overflow());
        Ok(Self {
            months: narrow(months)?,
            days: narrow(days)?,
            seconds: narrow(nanos.div_euclid(NANOS_PER_SECOND.into()))?,
            nanos: nanos.rem_euclid(NANOS_PER_SECOND.into()) as i32,
        })
    }

    pub(crate) fn from_map(map: &Map) -> Result<Self> {
        let mut amounts = Amounts::default();
        for (name, amount) in map {
            let unit = unit_named(name)?;
            match amount {
                Value::Int(amount) => amounts
                    .add_ratio(unit, (*amount).into(), 1)
                    .map_err(refused)?,
                Value::Float(amount) => add_float(&mut amounts, unit, *amount)?,
                other => {
                    return Err(invalid(format!(
                        "{name} must be a number, but is {}",
                        other.type_name()
                    )));
                }
            }
        }
        Self::from_amounts(&amounts)
    }

    pub fn months(&self) -> i64 {
        self.months
    }

    pub fn days(&self) -> i64 {
        self.days
    }

    /// Rounded down: -0.25 seconds are -1 second and 750,000,000 [`Duration::nanos`].
    pub fn seconds(&self) -> i64 {
        self.seconds
    }

    pub fn nanos(&self) -> i32 {
        self.nanos
    }

    /// The seconds and nanoseconds together.
    pub(super) fn clock_nanos(&self) -> i128 {
        i128::from(self.seconds) * i128::from(NANOS_PER_SECOND) + i128::from(self.nanos)
    }

    fn groups(&self) -> [(Unit, i128); 3] {
        [
            (Unit::MONTH, self.months.into()),
            (Unit::DAY, self.days.into()),
            (Unit::NANOSECOND, self.clock_nanos()),
        ]
    }

    pub(crate) fn plus(&self, other: &Self) -> Result<Self> {
        let (a, b) = (self.groups(), other.groups());
        Self::from_wide(a[0].1 + b[0].1, a[1].1 + b[1].1, a[2].1 + b[2].1)
    }

    pub(crate) fn negated(&self) -> Result<Self> {
        self.times_ratio(-1, 1)
    }

    pub(crate) fn times_ratio(&self, numerator: i64, denominator: i64) -> Result<Self> {
        let mut amounts = Amounts::default();
        for (unit, amount) in self.groups() {
            let amount = amount.checked_mul(numerator.into()).ok_or_else(overflow)?;
            (amounts.add_ratio(unit, amount, denominator.into())).map_err(refused)?;
        }
        Self::from_amounts(&amounts)
    }

    /// Applies `scale` to each group.
    pub(crate) fn scaled(&self, scale: impl Fn(f64) -> f64) -> Result<Self> {
        let mut amounts = Amounts::default();
        add_float(&mut amounts, Unit::MONTH, scale(self.months as f64))?;
        add_float(&mut amounts, Unit::DAY, scale(self.days as f64))?;
        add_float(&mut amounts, Unit::SECOND, scale(self.seconds as f64))?;
        add_float(&mut amounts, Unit::NANOSECOND, scale(self.nanos.into()))?;
        Self::from_amounts(&amounts)
    }

    /// The order of `ORDER BY`: by average length, then by months and days.
    pub(crate) fn order(&self, other: &Self) -> Ordering {
        let key = |duration: &Self| {
            let groups = duration.groups();
            let amounts = Amounts(groups.map(|(unit, amount)| amount * i128::from(unit.1)));
            (amounts.length(), duration.months, duration.days)
        };
        key(self).cmp(&key(other))
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fn part(
            f: &mut fmt::Formatter<'_>,
            amount: impl Into<i128>,
            designator: char,
        ) -> fmt::Result {
            match amount.into() {
                0 => Ok(()),
                amount => write!(f, "{amount}{designator}"),
            }
        }
        if *self == Self::default() {
            return f.write_str("PT0S");
        }
        f.write_str("P")?;
        part(f, self.months / 12, 'Y')?;
        part(f, self.months % 12, 'M')?;
        part(f, self.days, 'D')?;
        let nanos = self.clock_nanos();
        if nanos == 0 {
            return Ok(());
        }
        f.write_str("T")?;
        part(f, nanos / i128::from(NANOS_PER_HOUR), 'H')?;
        part(f, nanos / i128::from(NANOS_PER_MINUTE) % 60, 'M')?;
        let rest = (nanos % i128::from(NANOS_PER_MINUTE)) as i64;
        if rest % NANOS_PER_SECOND == 0 {
            return part(f, rest / NANOS_PER_SECOND, 'S');
        }
        let sign = if rest < 0 { "-" } else { "" };
        let fraction = format!("{:09}", rest.abs() % NANOS_PER_SECOND);
        write!(
            f,
            "{sign}{}.{}S",
            rest.abs() / NANOS_PER_SECOND,
            fraction.trim_end_matches('0')
        )
    }
}
