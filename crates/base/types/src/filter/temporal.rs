//! Compares a text of a filter with a temporal value that Cypher has stored, such as `{"$date": "2030-01-01"}`.
//!
//! An index holds such a value as a text at the path of its tag. Equal times have several spellings, and a list of them
//! has the same path, so an index only narrows the search to [`TaggedTexts`], and the record decides.

use std::cmp::Ordering;
use std::ops::Range;

use jiff::SignedDuration;
use jiff::civil::{self, DateTime};

use super::{Comparison, Literal};
use crate::model::Values;
use crate::time::calendar::{Checked, NANOS_PER_DAY, NANOS_PER_HOUR, NANOS_PER_SECOND, Refusal};
use crate::time::iso::Cursor;
use crate::value::tags;

const EPOCH: DateTime = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
/// No offset from UTC is as large.
const OFFSET_BOUND_NANOS: i128 = 26 * NANOS_PER_HOUR as i128;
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
            [b'P', ..] | [b'-', b'P', ..] => {
                let (sign, amounts) = read(text, Cursor::duration)?;
                (Kind::Duration, amounts.length().checked_mul(sign.into())?)
            }
            [_, _, b':', ..] => (Kind::TimeOfDay, read(text, utc_nanos)?),
            [b'+' | b'-' | b'0'..=b'9', ..] => (Kind::Instant, epoch_nanos(text)?),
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

/// Reads all of `text`.
fn read<'a, T>(text: &'a str, part: impl FnOnce(&mut Cursor<'a>) -> Checked<T>) -> Option<T> {
    let mut cursor = Cursor {
        rest: text,
        is_lenient: true,
    };
    let value = part(&mut cursor).ok()?;
    cursor.rest.is_empty().then_some(value)
}

/// Refuses weeks, quarters, ordinal days and short fields, which sort outside [`Temporal::spellings`].
fn epoch_nanos(text: &str) -> Option<i128> {
    let (date, time) = text.split_once(['T', 't', ' ']).unwrap_or((text, "00:00"));
    let is_in_order = match date.as_bytes() {
        [_, .., b'-', b'0'..=b'9', _, b'-', _, _] => true,
        [b'0'..=b'9', _, _, _] | [b'0'..=b'9', _, _, _, b'-', b'0'..=b'9', _] => date == text,
        compact => compact.len() == 8 && compact.iter().all(u8::is_ascii_digit),
    };
    if !is_in_order || time.starts_with(['T', 't']) {
        return None;
    }
    let days = read(date, Cursor::date)?;
    Some(i128::from(days) * i128::from(NANOS_PER_DAY) + read(time, utc_nanos)?)
}

/// Reads a time of day and its zone. Filters have no database of zones, so a name needs an offset.
fn utc_nanos(cursor: &mut Cursor) -> Checked<i128> {
    let (local, offset) = (cursor.local_time()?, cursor.offset()?);
    while cursor.zone_name()?.is_some() {
        offset.ok_or(Refusal::Malformed)?;
    }
    Ok((local - offset.unwrap_or(0) * NANOS_PER_SECOND).into())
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
    fn a_space_and_a_leap_second_are_read() {
        let expected = Temporal::parse("2016-12-31T23:59:59Z").unwrap();
        assert_eq!(Temporal::parse("2016-12-31 23:59:60"), Some(expected));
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
            "2030-W01-1",
            "2030-Q1",
            "2030-Q1-01",
            "2030-005",
            "2030-1-5",
            "-5",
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
