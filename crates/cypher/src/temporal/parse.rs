//! Reads the ISO 8601 text of temporal values, in its basic and extended forms.

use std::str::FromStr;

use super::duration::{Amounts, Unit};
use super::zone::{Offset, check_offset};
use super::{
    Date, DateTime, Duration, LocalDateTime, LocalTime, NANOS_PER_SECOND, Time, Zone, invalid,
};
use crate::value::excerpt;
use crate::{Error, Result};

/// The digits of a fraction beyond these are ignored.
const FRACTION_DIGITS_MAX: usize = 18;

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

type Parsed<T> = Result<T, Refusal>;

struct Cursor<'a>(&'a str);

/// Reads all of `text`. `expected` names the type and gives an example.
fn parse<T>(text: &str, expected: &str, read: impl FnOnce(&mut Cursor) -> Parsed<T>) -> Result<T> {
    let mut cursor = Cursor(text);
    match read(&mut cursor) {
        Ok(value) if cursor.0.is_empty() => Ok(value),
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

impl<'a> Cursor<'a> {
    fn eat(&mut self, expected: char) -> bool {
        let rest = self
            .0
            .strip_prefix([expected, expected.to_ascii_lowercase()]);
        self.0 = rest.unwrap_or(self.0);
        rest.is_some()
    }

    fn expect(&mut self, expected: char) -> Parsed<()> {
        if self.eat(expected) {
            Ok(())
        } else {
            Err(Refusal::Malformed)
        }
    }

    fn sign(&mut self) -> Option<i64> {
        if self.eat('-') {
            Some(-1)
        } else {
            self.eat('+').then_some(1)
        }
    }

    fn digits_ahead(&self) -> usize {
        self.0.bytes().take_while(u8::is_ascii_digit).count()
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.0.split_at(bytes);
        self.0 = rest;
        taken
    }

    /// A number of at least `min` digits, of which at most `max` are read.
    fn number(&mut self, min: usize, max: usize) -> Parsed<i64> {
        let count = self.digits_ahead().min(max);
        if count < min {
            return Err(Refusal::Malformed);
        }
        self.take(count).parse().map_err(|_| Refusal::Malformed)
    }

    /// The digits after a decimal sign, as a numerator and a denominator.
    fn fraction(&mut self) -> Parsed<(i128, i128)> {
        if !self.eat('.') && !self.eat(',') {
            return Ok((0, 1));
        }
        let count = self.digits_ahead().min(FRACTION_DIGITS_MAX);
        let numerator = self.number(1, count)?;
        self.take(self.digits_ahead());
        Ok((numerator.into(), 10_i128.pow(count as u32)))
    }

    fn date(&mut self) -> Parsed<Date> {
        let year = match self.sign() {
            Some(sign) => sign * self.number(1, 9)?,
            None => self.number(4, 4)?,
        };
        let extended = self.eat('-');
        if self.eat('W') {
            let week = self.number(2, 2)?;
            return Ok(Date::from_week(
                year,
                week,
                self.next_field(extended, '-', 1)?.unwrap_or(1),
            )?);
        }
        if self.eat('Q') {
            let quarter = self.number(1, 1)?;
            return Ok(Date::from_quarter(
                year,
                quarter,
                self.next_field(extended, '-', 2)?.unwrap_or(1),
            )?);
        }
        Ok(match self.digits_ahead() {
            0 if !extended => Date::from_calendar(year, 1, 1)?,
            3 => Date::from_ordinal(year, self.number(3, 3)?)?,
            _ => {
                let month = self.number(if extended { 1 } else { 2 }, 2)?;
                Date::from_calendar(year, month, self.next_field(extended, '-', 2)?.unwrap_or(1))?
            }
        })
    }

    /// An optional field of `width` digits. In the extended form a separator precedes it, and it may be shorter.
    fn next_field(&mut self, extended: bool, separator: char, width: usize) -> Parsed<Option<i64>> {
        if extended {
            self.eat(separator)
                .then(|| self.number(1, width))
                .transpose()
        } else {
            (self.digits_ahead() > 0)
                .then(|| self.number(width, width))
                .transpose()
        }
    }

    /// Hours, then minutes and seconds if they are there.
    fn clock(&mut self) -> Parsed<(i64, i64, Option<i64>)> {
        let hour = self.number(1, 2)?;
        let extended = self.0.starts_with(':');
        let Some(minute) = self.next_field(extended, ':', 2)? else {
            return Ok((hour, 0, None));
        };
        Ok((hour, minute, self.next_field(extended, ':', 2)?))
    }

    fn local_time(&mut self) -> Parsed<LocalTime> {
        self.eat('T');
        let (hour, minute, second) = self.clock()?;
        let (numerator, denominator) = if second.is_some() {
            self.fraction()?
        } else {
            (0, 1)
        };
        let nanos = numerator * i128::from(NANOS_PER_SECOND) / denominator;
        Ok(LocalTime::new(
            hour,
            minute,
            second.unwrap_or(0),
            nanos as i64,
        )?)
    }

    fn offset(&mut self) -> Parsed<Option<i32>> {
        if self.eat('Z') {
            return Ok(Some(0));
        }
        let Some(sign) = self.sign() else {
            return Ok(None);
        };
        let (hours, minutes, seconds) = self.clock()?;
        let length = LocalTime::new(hours, minutes, seconds.unwrap_or(0), 0)?;
        Ok(Some(check_offset(
            sign * length.nanos_of_day() / NANOS_PER_SECOND,
        )?))
    }

    fn local_date_time(&mut self) -> Parsed<LocalDateTime> {
        let date = self.date()?;
        let time = if self.0.starts_with(['T', 't']) {
            self.local_time()?
        } else {
            LocalTime::MIDNIGHT
        };
        Ok(LocalDateTime::new(date, time))
    }

    fn date_time(&mut self) -> Parsed<(LocalDateTime, Option<i32>, Zone)> {
        let (local, offset) = (self.local_date_time()?, self.offset()?);
        if !self.eat('[') {
            return Ok((local, offset, Zone::fixed(offset.unwrap_or(0))));
        }
        let name = self.take(self.0.find(']').ok_or(Refusal::Malformed)?);
        self.expect(']')?;
        Ok((local, offset, Zone::from_name(name)?))
    }

    fn duration(&mut self) -> Parsed<Duration> {
        let sign = self.sign().unwrap_or(1);
        self.expect('P')?;
        let mut amounts = Amounts::default();
        let digits = self.digits_ahead();
        let after_digits = self.0[digits..].bytes().next();
        if matches!(
            (digits, after_digits),
            (4, Some(b'-')) | (8, None | Some(b'T'))
        ) {
            self.duration_as_date_time(&mut amounts)?;
        } else {
            let date_units = [
                ('Y', Unit::YEAR),
                ('M', Unit::MONTH),
                ('W', Unit::WEEK),
                ('D', Unit::DAY),
            ];
            let mut complete = self.designated_amounts(&date_units, &mut amounts)?;
            if self.eat('T') {
                let time_units = [('H', Unit::HOUR), ('M', Unit::MINUTE), ('S', Unit::SECOND)];
                complete = self.designated_amounts(&time_units, &mut amounts)?;
            }
            if !complete {
                return Err(Refusal::Malformed);
            }
        }
        Ok(amounts.finish()?.times_ratio(sign, 1)?)
    }

    /// Reads amounts such as `1.5D`, in the order of `units`, and says whether there were any.
    fn designated_amounts(
        &mut self,
        units: &[(char, Unit)],
        amounts: &mut Amounts,
    ) -> Parsed<bool> {
        let mut remaining = units.iter();
        while !self.0.is_empty() && !self.0.starts_with(['T', 't']) {
            let sign = i128::from(self.sign().unwrap_or(1));
            let whole: i128 = self
                .take(self.digits_ahead())
                .parse()
                .map_err(|_| Refusal::Malformed)?;
            let (numerator, denominator) = self.fraction()?;
            let (_, unit) = remaining
                .find(|(designator, _)| self.eat(*designator))
                .ok_or(Refusal::Malformed)?;
            amounts.add_ratio(*unit, sign * whole, 1)?;
            amounts.add_ratio(*unit, sign * numerator, denominator)?;
        }
        Ok(remaining.len() < units.len())
    }

    /// The alternative form, `P0001-02-03T04:05:06`.
    fn duration_as_date_time(&mut self, amounts: &mut Amounts) -> Parsed<()> {
        amounts.add_ratio(Unit::YEAR, self.number(4, 4)?.into(), 1)?;
        for unit in [Unit::MONTH, Unit::DAY] {
            self.eat('-');
            amounts.add_ratio(unit, self.number(2, 2)?.into(), 1)?;
        }
        if !self.0.is_empty() {
            self.expect('T')?;
            amounts.add_ratio(
                Unit::SECOND,
                self.local_time()?.nanos_of_day().into(),
                NANOS_PER_SECOND.into(),
            )?;
        }
        Ok(())
    }
}

impl FromStr for Date {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a date such as '2024-03-31'", |cursor| cursor.date())
    }
}

impl FromStr for LocalTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a local time such as '14:30:00'", |cursor| {
            cursor.local_time()
        })
    }
}

impl FromStr for Time {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a time such as '14:30:00+01:00'", |cursor| {
            Ok(Self {
                local: cursor.local_time()?,
                offset_seconds: cursor.offset()?.unwrap_or(0),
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
            |cursor| cursor.local_date_time(),
        )
    }
}

const DATE_TIME_EXAMPLE: &str = "a datetime such as '2024-03-31T14:30:00+01:00'";

impl FromStr for DateTime {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, DATE_TIME_EXAMPLE, |cursor| {
            let (local, offset, zone) = cursor.date_time()?;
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
            let (local, offset, zone) = cursor.date_time()?;
            let written_in = offset.map_or_else(|| zone.clone(), Zone::fixed);
            Ok(Self::from_local(local, written_in, None)?.in_zone(zone)?)
        })
    }
}

impl FromStr for Duration {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        parse(text, "a duration such as 'P1Y2M3DT4H5M6S'", |cursor| {
            cursor.duration()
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
            cursor.offset()?.map(Self::fixed).ok_or(Refusal::Malformed)
        })
    }
}
