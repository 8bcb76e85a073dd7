//! Reads the ISO 8601 text of temporal values, in its basic and extended forms, for Cypher and for filters.

use super::calendar::{
    self, Amounts, Checked, NANOS_PER_SECOND, Refusal, Unit, in_range, nanos_of_day,
};

/// The digits of a fraction beyond these are ignored.
const FRACTION_DIGITS_READ: usize = 18;

pub struct Cursor<'a> {
    /// The text that is still to be read.
    pub rest: &'a str,
    /// Accepts a leap second, and an offset of 24 or 25 hours. Filters do, and Cypher does not.
    pub is_lenient: bool,
}

impl<'a> Cursor<'a> {
    fn eat(&mut self, expected: char) -> bool {
        let rest = self
            .rest
            .strip_prefix([expected, expected.to_ascii_lowercase()]);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn expect(&mut self, expected: char) -> Checked<()> {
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
        self.rest.bytes().take_while(u8::is_ascii_digit).count()
    }

    fn take(&mut self, bytes: usize) -> &'a str {
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }

    /// A number of at least `min` digits, of which at most `max` are read.
    fn number(&mut self, min: usize, max: usize) -> Checked<i64> {
        let count = self.digits_ahead().min(max);
        if count < min {
            return Err(Refusal::Malformed);
        }
        self.take(count).parse().map_err(|_| Refusal::Malformed)
    }

    /// The digits after a decimal sign, as a numerator and a denominator.
    fn fraction(&mut self) -> Checked<(i128, i128)> {
        if !self.eat('.') && !self.eat(',') {
            return Ok((0, 1));
        }
        let count = self.digits_ahead().min(FRACTION_DIGITS_READ);
        let numerator = self.number(1, count)?;
        self.take(self.digits_ahead());
        Ok((numerator.into(), 10_i128.pow(count as u32)))
    }

    /// Returns the days since 1970-01-01.
    pub fn date(&mut self) -> Checked<i64> {
        let year = match self.sign() {
            Some(sign) => sign * self.number(1, 9)?,
            None => self.number(4, 4)?,
        };
        let extended = self.eat('-');
        if self.eat('W') {
            let week = self.number(2, 2)?;
            let day = self.next_field(extended, '-', 1)?;
            return calendar::week_date(year, week, day.unwrap_or(1));
        }
        if self.eat('Q') {
            let quarter = self.number(1, 1)?;
            let day = self.next_field(extended, '-', 2)?;
            return calendar::quarter_date(year, quarter, day.unwrap_or(1));
        }
        match self.digits_ahead() {
            0 if !extended => calendar::date(year, 1, 1),
            3 => calendar::ordinal_date(year, self.number(3, 3)?),
            _ => {
                let month = self.number(if extended { 1 } else { 2 }, 2)?;
                calendar::date(year, month, self.next_field(extended, '-', 2)?.unwrap_or(1))
            }
        }
    }

    /// An optional field of `width` digits. In the extended form a separator precedes it, and it may be shorter.
    fn next_field(
        &mut self,
        extended: bool,
        separator: char,
        width: usize,
    ) -> Checked<Option<i64>> {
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
    fn clock(&mut self) -> Checked<(i64, i64, Option<i64>)> {
        let hour = self.number(1, 2)?;
        let extended = self.rest.starts_with(':');
        let Some(minute) = self.next_field(extended, ':', 2)? else {
            return Ok((hour, 0, None));
        };
        Ok((hour, minute, self.next_field(extended, ':', 2)?))
    }

    /// Returns the nanoseconds since midnight.
    pub fn local_time(&mut self) -> Checked<i64> {
        self.eat('T');
        let (hour, minute, second) = self.clock()?;
        let (numerator, denominator) = if second.is_some() {
            self.fraction()?
        } else {
            (0, 1)
        };
        let nanos = numerator * i128::from(NANOS_PER_SECOND) / denominator;
        let second = match second {
            Some(60) if self.is_lenient => 59,
            second => second.unwrap_or(0),
        };
        nanos_of_day(hour, minute, second, nanos as i64)
    }

    /// Returns the seconds east of UTC, if an offset follows.
    pub fn offset(&mut self) -> Checked<Option<i64>> {
        if self.eat('Z') {
            return Ok(Some(0));
        }
        let Some(sign) = self.sign() else {
            return Ok(None);
        };
        let (hours, minutes, seconds) = self.clock()?;
        in_range("hour", hours, 0, if self.is_lenient { 25 } else { 23 })?;
        let seconds = nanos_of_day(0, minutes, seconds.unwrap_or(0), 0)? / NANOS_PER_SECOND;
        Ok(Some(sign * (3_600 * hours + seconds)))
    }

    /// Returns the name in brackets, if one follows.
    pub fn zone_name(&mut self) -> Checked<Option<&'a str>> {
        if !self.eat('[') {
            return Ok(None);
        }
        let name = self.take(self.rest.find(']').ok_or(Refusal::Malformed)?);
        self.expect(']')?;
        Ok(Some(name))
    }

    /// Returns the sign of the whole duration, and its amounts.
    pub fn duration(&mut self) -> Checked<(i64, Amounts)> {
        let sign = self.sign().unwrap_or(1);
        self.expect('P')?;
        let mut amounts = Amounts::default();
        let digits = self.digits_ahead();
        let after_digits = self.rest[digits..].bytes().next();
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
        Ok((sign, amounts))
    }

    /// Reads amounts such as `1.5D`, in the order of `units`, and says whether there were any.
    fn designated_amounts(
        &mut self,
        units: &[(char, Unit)],
        amounts: &mut Amounts,
    ) -> Checked<bool> {
        let mut remaining = units.iter();
        while !self.rest.is_empty() && !self.rest.starts_with(['T', 't']) {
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
    fn duration_as_date_time(&mut self, amounts: &mut Amounts) -> Checked<()> {
        amounts.add_ratio(Unit::YEAR, self.number(4, 4)?.into(), 1)?;
        for unit in [Unit::MONTH, Unit::DAY] {
            self.eat('-');
            amounts.add_ratio(unit, self.number(2, 2)?.into(), 1)?;
        }
        if !self.rest.is_empty() {
            self.expect('T')?;
            amounts.add_ratio(
                Unit::SECOND,
                self.local_time()?.into(),
                NANOS_PER_SECOND.into(),
            )?;
        }
        Ok(())
    }
}
