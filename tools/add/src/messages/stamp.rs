//! The date and time before a message of WhatsApp, which are written as the phone's language writes them.

use clap::ValueEnum;
use jiff::civil::{Date, DateTime, Time};

/// WhatsApp began in 2009. A year outside these belongs to another calendar, or is a day.
const YEARS: std::ops::Range<u32> = 2009..2060;
/// Bytes at the start of a line within which its stamp ends.
const STAMP_BYTES: usize = 80;
/// Word processors and web pages change the dash and its spaces.
const ENDS: [&str; 6] = [" - ", " – ", " — ", "\u{a0}- ", "\u{a0}-\u{a0}", ": "];
const DATE_SEPARATORS: [char; 3] = ['/', '.', '-'];
/// The digit zero of the scripts that phones write dates in: Latin, Arabic, Persian, Devanagari and Bengali.
const ZEROS: [char; 5] = ['0', '\u{660}', '\u{6f0}', '\u{966}', '\u{9e6}'];
/// Words of a stamp, in lower case and without dots and spaces.
const BEFORE_NOON: [&str; 15] = [
    "am",
    "vorm",
    "morgens",
    "vormittags",
    "fm",
    "öö",
    "πμ",
    "ص",
    "上午",
    "凌晨",
    "早上",
    "清晨",
    "午前",
    "오전",
    "дп",
];
const AFTER_NOON: [&str; 14] = [
    "pm",
    "nachm",
    "nachmittags",
    "abends",
    "em",
    "ös",
    "μμ",
    "م",
    "下午",
    "晚上",
    "傍晚",
    "午後",
    "오후",
    "пп",
];
const AROUND_NOON: [&str; 2] = ["mittags", "中午"];
const FILLERS: [&str; 9] = ["", "klo", "kl", "à", "às", "um", "h", "г", "ч"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum DateOrder {
    /// Day, month, year
    Dmy,
    /// Month, day, year
    Mdy,
    /// Year, month, day
    Ymd,
}

/// As they are declared.
pub(super) const ORDERS: [DateOrder; 3] = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd];

pub(super) type Shape = (bool, [bool; 3]);

pub(super) struct Stamp<'a> {
    pub written: &'a str,
    /// Its punctuation. It is the same throughout an export.
    pub style: String,
    date: [u32; 3],
    is_12_hour: bool,
    /// `None` if it has an unknown word, or is no time of day.
    pub time: Option<Time>,
}

/// Marks of direction, and of byte order where files were joined.
pub(super) fn is_invisible(letter: char) -> bool {
    matches!(letter, '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{61c}' | '\u{feff}')
}

fn digit(letter: char) -> Option<u32> {
    let from = |zero: &char| u32::from(letter).checked_sub(u32::from(*zero));
    ZEROS.iter().filter_map(from).find(|it| *it < 10)
}

impl<'a> Stamp<'a> {
    /// With the rest of the line. iOS writes `[stamp] `, Android `stamp - `, and early iOS `stamp: `.
    pub fn split(line: &'a str) -> Option<(Self, &'a str)> {
        let line = line.trim_start_matches(is_invisible);
        let (line, ends) = match line.strip_prefix('[') {
            Some(inner) => (inner, &["]"][..]),
            None if line.starts_with(|it| digit(it).is_some()) => (line, &ENDS[..]),
            None => return None,
        };
        let start = &line[..line.floor_char_boundary(STAMP_BYTES)];
        let (at, end) = ends
            .iter()
            .filter_map(|end| Some((start.find(end)?, *end)))
            .min()?;
        let mut stamp = Self::parse(&line[..at])?;
        stamp.style.extend(end.matches([']', ':']));
        Some((stamp, line[at + end.len()..].trim_start_matches(' ')))
    }

    fn parse(written: &'a str) -> Option<Self> {
        let (mut numbers, mut style, mut word) = (Vec::<u32>::new(), String::new(), String::new());
        let mut previous = ' ';
        for letter in written.chars().filter(|it| !is_invisible(*it)) {
            match (digit(letter), numbers.last_mut()) {
                (Some(value), Some(number)) if digit(previous).is_some() => {
                    *number = Some(*number * 10 + value).filter(|it| *it < 10_000)?;
                }
                (Some(value), _) => numbers.push(value),
                _ if letter.is_alphabetic() => word.extend(letter.to_lowercase()),
                _ if letter.is_whitespace() || previous.is_alphabetic() => {}
                _ => style.push(letter),
            }
            previous = letter;
        }
        let (date, clock) = match (style.starts_with(DATE_SEPARATORS), numbers.len()) {
            (true, 5 | 6) => numbers.split_at(3),
            // Text that was copied from the app has the time first.
            (false, 5 | 6) if style.starts_with(':') => {
                let (clock, date) = numbers.split_at(numbers.len() - 3);
                (date, clock)
            }
            _ => return None,
        };
        Some(Self {
            written,
            style,
            date: date.try_into().ok()?,
            is_12_hour: !FILLERS.contains(&word.as_str()),
            time: time_of(clock, &word),
        })
    }

    /// Whether an export may have written it. None has the time first.
    pub fn may_be_exported(&self) -> bool {
        !self.style.starts_with(':') && ORDERS.iter().any(|it| self.read(*it).is_some())
    }

    /// The kind of clock, and where a year of four digits is. Both are the same throughout an export.
    pub fn shape(&self) -> Shape {
        (self.is_12_hour, self.date.map(|it| it >= 1_000))
    }

    pub fn begins_with_year(&self) -> bool {
        self.date[0] >= 1_000
    }

    pub fn read(&self, order: DateOrder) -> Option<DateTime> {
        let [year, month, day] = match (order, self.date) {
            (DateOrder::Dmy, [day, month, year])
            | (DateOrder::Mdy, [month, day, year])
            | (DateOrder::Ymd, [year, month, day]) => [year, month, day],
        };
        let year =
            Some(if year < 100 { 2000 + year } else { year }).filter(|it| YEARS.contains(it))?;
        let date = Date::new(
            year.try_into().ok()?,
            month.try_into().ok()?,
            day.try_into().ok()?,
        );
        Some(date.ok()?.to_datetime(self.time?))
    }
}

fn time_of(clock: &[u32], word: &str) -> Option<Time> {
    let hour = match clock[0] {
        hour if FILLERS.contains(&word) => hour,
        hour @ 0..=12 if BEFORE_NOON.contains(&word) => hour % 12,
        hour @ 0..=12 if AFTER_NOON.contains(&word) => hour % 12 + 12,
        hour @ (11 | 12) if AROUND_NOON.contains(&word) => hour,
        hour @ 1..=2 if AROUND_NOON.contains(&word) => hour + 12,
        hour @ (0..=5 | 12) if word == "nachts" => hour % 12,
        _ => return None,
    };
    let [hour, minute, second] =
        [hour, clock[1], clock.get(2).copied().unwrap_or(0)].map(i8::try_from);
    Time::new(hour.ok()?, minute.ok()?, second.ok()?, 0).ok()
}
