//! The dates that an English question names: "in May 2023", "last week", "3 days ago".

use jiff::Span;
use jiff::civil::Date;

use super::{DAY_MILLIS, Now, Period};

const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
const NUMBERS: &str = "one two three four five six seven eight nine ten eleven twelve";
/// Only after one of these is a bare month or year a date: "may" is also a verb, and 2000 a number.
const PREPOSITIONS: [&str; 7] = [
    "in", "during", "since", "before", "after", "until", "between",
];
/// The mean length of a year.
const YEAR_MILLIS: i64 = DAY_MILLIS * 146_097 / 400;

/// A period that a question names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NamedPeriod {
    pub period: Period,
    /// The question names no year, and `period` is the latest occurrence.
    pub is_yearly: bool,
}

impl NamedPeriod {
    /// How far a time is from the period, which is taken to last `grace` longer.
    #[must_use]
    pub fn distance(self, millis: i64, grace: i64) -> i64 {
        let Period { start, end } = self.period;
        let years = match self.is_yearly {
            true => (millis - start + YEAR_MILLIS / 2).div_euclid(YEAR_MILLIS),
            false => 0,
        };
        let millis = millis - years * YEAR_MILLIS;
        let after = millis.saturating_sub(end.saturating_add(grace));
        start.saturating_sub(millis).max(after).max(0)
    }
}

/// The shortest period that has all dates of the question, or that lies between its bounds.
#[must_use]
pub fn period_in(question: &str, now: Now) -> Option<NamedPeriod> {
    let question = question.to_lowercase();
    let (words, mut at, mut all) = (words(&question), 0, None::<NamedPeriod>);
    while at < words.len() {
        let before = at.checked_sub(1).map_or("", |it| words[it]);
        let is_introduced = PREPOSITIONS.contains(&before)
            || words[..at].ends_with(&["as", "of"])
            || before == "and" && all.is_some();
        let Some((mut named, length)) = phrase(&words[at..], is_introduced, now) else {
            at += 1;
            continue;
        };
        let Period { start, end } = named.period;
        let (start, end) = match before {
            "before" => (i64::MIN, start),
            "until" => (i64::MIN, end),
            "since" => (start, i64::MAX),
            "after" => (end, i64::MAX),
            _ => (start, end),
        };
        named.is_yearly &= named.period == Period { start, end } && all.is_none();
        let is_open = |it: Period| it.start == i64::MIN || it.end == i64::MAX;
        named.period = match all.map(|it| it.period) {
            None => Period { start, end },
            // "After 2019 and before 2022".
            Some(all)
                if is_open(all)
                    && is_open(Period { start, end })
                    && start.max(all.start) < end.min(all.end) =>
            {
                Period {
                    start: start.max(all.start),
                    end: end.min(all.end),
                }
            }
            Some(all) => Period {
                start: start.min(all.start),
                end: end.max(all.end),
            },
        };
        (all, at) = (Some(named), at + length);
    }
    all
}

/// The period of a text that is one phrase and nothing else.
pub(super) fn whole(text: &str, now: Now) -> Option<Period> {
    let text = text.to_lowercase();
    let words = words(&text);
    let (named, length) = phrase(&words, true, now)?;
    (length == words.len()).then_some(named.period)
}

fn words(text: &str) -> Vec<&str> {
    let words = text.split(|it: char| !it.is_alphanumeric() && it != '-');
    words.filter(|word| !word.is_empty()).collect()
}

/// The phrase with which the words begin, and its length.
fn phrase(words: &[&str], is_introduced: bool, now: Now) -> Option<(NamedPeriod, usize)> {
    let fixed = |(period, length)| {
        let is_yearly = false;
        (NamedPeriod { period, is_yearly }, length)
    };
    let first = words.first()?;
    let is_written = first.len() == 10 && first.matches('-').count() == 2;
    (calendar_date(words, is_introduced, now))
        .or_else(|| relative(words, now).map(fixed))
        .or_else(|| {
            // "In 2000 steps".
            let is_count = words
                .get(1)
                .is_some_and(|next| next.len() > 3 && next.ends_with('s'));
            let is_date = is_written || is_introduced && year(first).is_some() && !is_count;
            Some(fixed((now.written(first).filter(|_| is_date)?, 1)))
        })
}

fn place_in(names: &str, word: &str) -> Option<i8> {
    let place = names.split(' ').position(|name| name == word)?;
    Some(place as i8 + 1)
}

fn month(word: &str) -> Option<i8> {
    let is_short = |name: &str| name[..3] == *word || word == "sept" && name == "september";
    let short = || MONTHS.split(' ').position(is_short).map(|it| it as i8 + 1);
    place_in(MONTHS, word).or_else(short)
}

fn day(word: &str) -> Option<i8> {
    let endings = ["st", "nd", "rd", "th"].into_iter();
    let digits = endings.fold(word, |word, it| word.strip_suffix(it).unwrap_or(word));
    digits.parse().ok().filter(|day| (1..=31).contains(day))
}

fn year(word: &str) -> Option<i16> {
    word.parse().ok().filter(|it| (1900..=2100).contains(it))
}

/// "8 May 2023", "8th of May", "May 8, 2023", "May 2023", "May".
fn calendar_date(words: &[&str], is_introduced: bool, now: Now) -> Option<(NamedPeriod, usize)> {
    let word = |at: usize| words.get(at).copied().unwrap_or_default();
    let skip_of = |at: usize| at + usize::from(word(at) == "of");
    let (month, day, length) = match day(word(0)) {
        Some(day) => (month(word(skip_of(1)))?, Some(day), skip_of(1) + 1),
        None => {
            let day = day(word(1));
            (month(word(0))?, day, 1 + usize::from(day.is_some()))
        }
    };
    let span = day.map_or(Span::new().months(1), |_| Span::new().days(1));
    let within = |year| now.days(Date::new(year, month, day.unwrap_or(1)).ok()?, span);
    if let Some(year) = year(word(skip_of(length))) {
        let (period, is_yearly) = (within(year)?, false);
        return Some((NamedPeriod { period, is_yearly }, skip_of(length) + 1));
    }
    let this_year = now
        .today()
        .filter(|_| is_introduced || day.is_some())?
        .year();
    // The 29th of February may be eight years back.
    let mut past = (0..=8).filter_map(|back| within(this_year - back));
    let (period, is_yearly) = (past.find(|it| it.start <= now.millis)?, true);
    Some((NamedPeriod { period, is_yearly }, length))
}

/// The day, week (from Monday), month or year that is `steps` from the present one.
fn calendar_unit(unit: &str, steps: i64, now: Now) -> Option<Period> {
    let today = now.today()?;
    let since_monday = today.weekday().to_monday_zero_offset();
    let monday = today.checked_sub(Span::new().days(since_monday)).ok()?;
    let (first, one) = match unit.strip_suffix('s').unwrap_or(unit) {
        "day" => (today, Span::new().days(1)),
        "week" => (monday, Span::new().weeks(1)),
        "month" => (today.first_of_month(), Span::new().months(1)),
        "year" => (today.first_of_year(), Span::new().years(1)),
        _ => return None,
    };
    now.days(first.checked_add(one.checked_mul(steps).ok()?).ok()?, one)
}

fn count(word: &str) -> Option<i64> {
    match word {
        "a" | "an" => Some(1),
        _ => (place_in(NUMBERS, word).map(i64::from)).or(word.parse::<u16>().ok().map(i64::from)),
    }
}

fn relative(words: &[&str], now: Now) -> Option<(Period, usize)> {
    let until_now = |first: Period| Period {
        start: first.start,
        end: now.millis.saturating_add(1),
    };
    Some(match *words {
        ["today", ..] => (calendar_unit("day", 0, now)?, 1),
        ["yesterday", ..] => (calendar_unit("day", -1, now)?, 1),
        ["last", "night", ..] => (calendar_unit("day", -1, now)?, 2),
        [number, "hour" | "hours", "ago", ..] => {
            let millis = now.millis - count(number)? * DAY_MILLIS / 24;
            (Period::instant(millis), 3)
        }
        [number, unit, "ago", ..] => (calendar_unit(unit, -count(number)?, now)?, 3),
        ["last" | "past", number, unit, ..] if count(number).is_some() && unit.ends_with('s') => {
            (until_now(calendar_unit(unit, -count(number)?, now)?), 3)
        }
        // "The last week of May" is not the week before this one.
        ["last", _, "of", ..] | ["last" | "past" | "this", "day" | "days", ..] => return None,
        ["past", unit, ..] => (until_now(calendar_unit(unit, -1, now)?), 2),
        ["this", unit, ..] => (calendar_unit(unit, 0, now)?, 2),
        ["last", unit, ..] => (previous(unit, now)?, 2),
        _ => return None,
    })
}

/// What follows "last": a unit, a weekday or a month.
fn previous(word: &str, now: Now) -> Option<Period> {
    let today = now.today()?;
    let days_since = |weekday: i8| {
        i64::from((today.weekday().to_monday_one_offset() - weekday - 1).rem_euclid(7)) + 1
    };
    if let Some(weekday) = place_in(WEEKDAYS, word) {
        return calendar_unit("day", -days_since(weekday), now);
    }
    if let Some(month) = place_in(MONTHS, word) {
        let back = i64::from((today.month() - month - 1).rem_euclid(12)) + 1;
        return calendar_unit("month", -back, now);
    }
    if word == "weekend" {
        let Period { start, end } = calendar_unit("day", -days_since(7), now)?;
        let start = start - DAY_MILLIS;
        return Some(Period { start, end });
    }
    calendar_unit(word, -1, now)
}
