//! Compares a text of a filter with a temporal value that Cypher has stored, such as `{"$date": "2030-01-01"}`.
//!
//! An index holds such a value as a text at the path of its tag. Equal times have several spellings, and a list of them
//! has the same path, so an index only narrows the search to [`TaggedTexts`], and the record decides.

use std::cmp::Ordering;
use std::ops::Range;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};
use jiff::fmt::temporal::Pieces;

use super::{Comparison, Literal};
use crate::model::Values;
use crate::value::tags;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
const SECOND_NANOS: i128 = 1_000_000_000;
const HOUR_NANOS: i128 = 3_600 * SECOND_NANOS;
const DAY_NANOS: i128 = 24 * HOUR_NANOS;
/// The Gregorian calendar repeats after 400 years.
const CYCLE_NANOS: i128 = 146_097 * DAY_NANOS;
const AVERAGE_MONTH_NANOS: i128 = CYCLE_NANOS / (400 * 12);
/// No offset from UTC is as large.
const OFFSET_BOUND_NANOS: i128 = 26 * HOUR_NANOS;
/// Sorts after every character of a temporal text.
const LAST: &str = "~";

/// Values compare only within their kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Instant,
    TimeOfDay,
    Duration,
}

impl Kind {
    fn tags(self) -> &'static [&'static str] {
        match self {
            Self::Instant => &[tags::DATE, tags::DATE_TIME, tags::LOCAL_DATE_TIME],
            Self::TimeOfDay => &[tags::TIME, tags::LOCAL_TIME],
            Self::Duration => &[tags::DURATION],
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Temporal {
    kind: Kind,
    /// Since the Unix epoch, since midnight in UTC, or the length.
    nanos: i128,
}

impl Temporal {
    /// Reads ISO 8601. A date is its beginning, and a time without an offset is in UTC.
    fn parse(text: &str) -> Option<Self> {
        let (kind, nanos) = match text.as_bytes() {
            [b'P', ..] | [b'-', b'P', ..] => (Kind::Duration, duration_nanos(text)?),
            [_, _, b':', ..] => (Kind::TimeOfDay, epoch_nanos(&format!("1970-01-01T{text}"))?),
            [b'+' | b'-', ..] => (Kind::Instant, signed_year_nanos(text)?),
            [year @ .., b'-', _, _] if year.len() == 4 => {
                (Kind::Instant, epoch_nanos(&format!("{text}-01"))?)
            }
            [b'0'..=b'9', _, _, _] => (Kind::Instant, epoch_nanos(&format!("{text}-01-01"))?),
            [b'0'..=b'9', ..] => (Kind::Instant, epoch_nanos(text)?),
            _ => return None,
        };
        Some(Self { kind, nanos })
    }

    fn of_stored(fields: &Values) -> Option<Self> {
        let (tag, content) = tags::of(fields)?;
        Self::parse(content.as_text()?).filter(|it| it.kind.tags().contains(&tag))
    }

    /// Disjoint ranges that hold every spelling of the values that satisfy the comparison.
    fn spellings(self, comparison: Comparison) -> Vec<Range<String>> {
        let day = |margin: i128| {
            let nanos = (self.kind == Kind::Instant).then(|| self.nanos + margin)?;
            let time = EPOCH.checked_add(SignedDuration::try_from_nanos_i128(nanos)?);
            time.ok().map(DateTime::date).filter(|it| it.year() >= 0)
        };
        let (has_low, has_high) = match comparison {
            Comparison::Less | Comparison::LessOrEqual => (false, true),
            Comparison::Greater | Comparison::GreaterOrEqual => (true, false),
            Comparison::Equal | Comparison::NotEqual => (true, true),
        };
        let low = day(-OFFSET_BOUND_NANOS).filter(|_| has_low);
        let high = day(OFFSET_BOUND_NANOS).filter(|_| has_high);
        let start = low.map_or_else(String::new, |it| it.to_string());
        let end = high.map_or_else(|| LAST.to_owned(), |it| format!("{it}{LAST}"));
        // A year with a sign sorts before all others, and a date without hyphens after the others of its year.
        let signed = low.map(|_| String::new().."0".to_owned());
        let compact =
            high.map(|it| format!("{:04}0", it.year())..format!("{:04}{LAST}", it.year()));
        let ranges = [signed, Some(start..end), compact];
        ranges.into_iter().flatten().collect()
    }
}

fn epoch_nanos(text: &str) -> Option<i128> {
    let pieces = Pieces::parse(text).ok()?;
    let offset_seconds = match pieces.to_numeric_offset() {
        Some(offset) => offset.seconds(),
        None if pieces.time_zone_annotation().is_some() => return None,
        None => 0,
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    Some(local.duration_since(EPOCH).as_nanos() - i128::from(offset_seconds) * SECOND_NANOS)
}

/// Cypher's years have up to nine digits, and those of `jiff` four.
fn signed_year_nanos(text: &str) -> Option<i128> {
    let (year, rest) = text.split_at(1 + text[1..].find('-')?);
    let years_since_2000 = i128::from(year.parse::<i32>().ok()?) - 2000;
    let like = format!("{}{rest}", 2000 + years_since_2000.rem_euclid(400));
    Some(epoch_nanos(&like)? + years_since_2000.div_euclid(400) * CYCLE_NANOS)
}

/// Each amount may have a sign of its own, which `jiff` does not read.
fn duration_nanos(text: &str) -> Option<i128> {
    const DATE_UNITS: [(char, i128); 4] = [
        ('Y', 12 * AVERAGE_MONTH_NANOS),
        ('M', AVERAGE_MONTH_NANOS),
        ('W', 7 * DAY_NANOS),
        ('D', DAY_NANOS),
    ];
    const TIME_UNITS: [(char, i128); 3] = [
        ('H', HOUR_NANOS),
        ('M', 60 * SECOND_NANOS),
        ('S', SECOND_NANOS),
    ];
    let (sign, unsigned) = text.strip_prefix('-').map_or((1, text), |it| (-1, it));
    let amounts = unsigned.strip_prefix('P')?;
    let (date, time) = amounts.split_once('T').unwrap_or((amounts, ""));
    let mut nanos: Option<i128> = None;
    for (mut rest, units) in [(date, &DATE_UNITS[..]), (time, &TIME_UNITS[..])] {
        for (designator, unit) in units {
            if let Some((amount, after)) = rest.split_once(*designator) {
                nanos = Some(nanos.unwrap_or(0) + amount_nanos(amount, *unit)?);
                rest = after;
            }
        }
        if !rest.is_empty() {
            return None;
        }
    }
    nanos.map(|it| sign * it)
}

/// A decimal number of units, with up to nine digits in its fraction.
fn amount_nanos(amount: &str, unit: i128) -> Option<i128> {
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, "0"));
    if fraction.len() > 9 || fraction.starts_with('+') {
        return None;
    }
    let sign = if whole.starts_with('-') { -1 } else { 1 };
    let part =
        i128::from(fraction.parse::<u32>().ok()?) * unit / 10_i128.pow(fraction.len() as u32);
    Some(i128::from(whole.parse::<i64>().ok()?) * unit + sign * part)
}

/// A range of the texts that an index holds at one path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaggedTexts {
    pub path: String,
    pub texts: Range<String>,
}

impl TaggedTexts {
    /// The texts that are in both lists.
    #[must_use]
    pub fn intersection(one: &[Self], other: &[Self]) -> Vec<Self> {
        let pairs = one.iter().flat_map(|a| other.iter().map(move |b| (a, b)));
        let common = pairs.filter_map(|(a, b)| {
            let start = Ord::max(&a.texts.start, &b.texts.start);
            let end = Ord::min(&a.texts.end, &b.texts.end);
            (a.path == b.path && start < end).then(|| Self {
                path: a.path.clone(),
                texts: start.clone()..end.clone(),
            })
        });
        common.collect()
    }
}

impl Literal {
    fn temporal(&self) -> Option<Temporal> {
        match self {
            Self::Text(text) => Temporal::parse(text),
            _ => None,
        }
    }

    /// How a stored temporal value compares with this literal. `None` unless both are of one kind.
    pub(super) fn temporal_order(&self, stored: &Values) -> Option<Ordering> {
        let (stored, own) = (Temporal::of_stored(stored)?, self.temporal()?);
        (stored.kind == own.kind).then(|| stored.nanos.cmp(&own.nanos))
    }

    /// Where an index holds the temporal values at `path`, or in lists there, that may satisfy the comparison with this
    /// literal.
    #[doc(hidden)]
    #[must_use]
    pub fn temporal_candidates(&self, path: &str, comparison: Comparison) -> Vec<TaggedTexts> {
        let Some(own) = self.temporal() else {
            return Vec::new();
        };
        let spellings = own.spellings(comparison);
        let of_tag = |tag| {
            spellings.iter().map(move |texts| TaggedTexts {
                path: format!("{path}.{}{tag}", tags::MARK),
                texts: texts.clone(),
            })
        };
        own.kind.tags().iter().flat_map(of_tag).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Value;

    /// Groups of equal values, in ascending order.
    const INSTANTS: &[&str] = &[
        "$date=-999999999-01-01",
        "$date=-0001-12-31 $datetime=0000-01-01T00:00+24:00",
        "$date=0000-01-01",
        "$localdatetime=2029-12-31T23:59:59.999999999",
        "$date=2030-01-01 $date=20300101 $date=2030 $date=2030-01 $date=+2030-01-01 $localdatetime=2030-01-01T00:00 \
         $datetime=2030-01-01T00:00:00Z $datetime=2029-12-31T06:00-18:00 $datetime=20291231T230000-0100 \
         $datetime=2030-01-01T01:00+01:00[Europe/Oslo] $datetime=2030-01-01T00:09:21+00:09:21",
        "$datetime=2030-01-01T00:00:00.500Z",
        "$date=2030-06-15 $date=20300615",
        "$date=9999-12-31",
        "$date=+10000-01-01 $datetime=9999-12-31T23:00-01:00",
        "$date=+999999999-12-31",
    ];
    const TIMES: &[&str] = &[
        "$time=00:30+01:00",
        "$localtime=09:00 $time=09:00:00Z $time=10:00+01:00",
        "$localtime=09:00:00.001",
    ];
    const DURATIONS: &[&str] = &[
        "$duration=P-1DT-0.5S $duration=-P1DT0.5S",
        "$duration=PT0S",
        "$duration=PT1H30M $duration=PT1.5H",
        "$duration=P1D $duration=PT24H",
        "$duration=P4W",
        "$duration=P1M",
        "$duration=P1Y $duration=P12M",
    ];

    fn stored(tag: &str, text: &str) -> Values {
        [(tag.to_owned(), Value::Text(text.to_owned()))].into()
    }

    /// The kind, the rank, the tag and the text of each value.
    fn samples() -> Vec<(usize, usize, &'static str, &'static str)> {
        let mut samples = Vec::new();
        for (kind, groups) in [INSTANTS, TIMES, DURATIONS].into_iter().enumerate() {
            for (rank, group) in groups.iter().enumerate() {
                let values = group.split(' ').map(|it| it.split_once('=').unwrap());
                samples.extend(values.map(|(tag, text)| (kind, rank, tag, text)));
            }
        }
        samples
    }

    #[test]
    fn values_of_one_kind_compare_by_time_and_are_among_the_candidates() {
        for (kind, rank, tag, text) in samples() {
            for (literal_kind, literal_rank, _, literal) in samples() {
                let literal = Literal::Text(literal.to_owned());
                let order = literal.temporal_order(&stored(tag, text));
                let expected = (kind == literal_kind).then(|| rank.cmp(&literal_rank));
                assert_eq!(order, expected, "{text} against {literal}");
                let comparisons = match order {
                    Some(Ordering::Less) => &[Comparison::Less][..],
                    Some(Ordering::Greater) => &[Comparison::Greater],
                    Some(Ordering::Equal) => &[
                        Comparison::Equal,
                        Comparison::LessOrEqual,
                        Comparison::GreaterOrEqual,
                    ],
                    None => &[],
                };
                for comparison in comparisons {
                    let mut ranges = literal.temporal_candidates("p", *comparison);
                    ranges.retain(|it| it.path == format!("p.{tag}"));
                    ranges.retain(|it| it.texts.contains(&text.to_owned()));
                    assert_eq!(ranges.len(), 1, "{text} {comparison:?} {literal}");
                }
            }
        }
    }

    #[test]
    fn other_texts_and_objects_are_not_temporal() {
        for text in [
            "",
            "P",
            "PT",
            "Paris",
            "P1",
            "P1S",
            "-",
            "-é",
            "+-",
            "12é",
            "é:00",
            "2030-02-30",
            "25:00",
            "2030-01-01T00:00[Europe/Oslo]",
        ] {
            assert_eq!(Temporal::parse(text), None, "{text}");
        }
        for (tag, text) in [("date", "2030-01-01"), ("$time", "2030-01-01")] {
            assert_eq!(Temporal::of_stored(&stored(tag, text)), None);
        }
        let plain = Literal::Plain(Value::Text("2030-01-01".to_owned()));
        assert_eq!(plain.temporal_order(&stored("$date", "2030-01-01")), None);
    }
}
