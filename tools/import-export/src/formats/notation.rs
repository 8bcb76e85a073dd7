//! Dates and amounts as people write them. They are converted only when `--column` asks for it.

use jiff::civil;
use jiff::fmt::strtime::{self, BrokenDownTime};

use super::values::{is_number, shown};

/// How the cells of a column are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notation {
    /// Without an order, the cells have to prove one.
    Date(Option<Order>),
    Amount,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    DayFirst,
    MonthFirst,
}

impl Notation {
    pub fn named(word: &str) -> Option<Self> {
        Some(match word.to_lowercase().as_str() {
            "date" | "datetime" => Self::Date(None),
            "date-dmy" => Self::Date(Some(Order::DayFirst)),
            "date-mdy" => Self::Date(Some(Order::MonthFirst)),
            "number" => Self::Amount,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Date(None) => "date",
            Self::Date(Some(Order::DayFirst)) => "date-dmy",
            Self::Date(Some(Order::MonthFirst)) => "date-mdy",
            Self::Amount => "number",
        }
    }
}

/// No date or amount is longer.
const NOTATION_BYTES: usize = 64;
/// Years of two digits from this one on are in the 1900s, as in POSIX.
const FIRST_SHORT_YEAR: i16 = 69;
const MONTHS: &str =
    "january february march april may june july august september october november december";
const WEEKDAYS: &str = "monday tuesday wednesday thursday friday saturday sunday";
const SIGNS: &str = "$€£¥₹₩₽₺₪₫₴₦฿¢%";
const CURRENCIES: &str = "USD EUR GBP JPY CNY CHF CAD AUD NZD INR SEK NOK DKK PLN CZK HUF BRL MXN \
    ZAR KRW SGD HKD TRY RUB US$ CA$ AU$ NZ$ HK$ A$ C$ R$ kr kr. Fr. Rs Rs. zł Kč 円 元";
/// These change the value of the number before them.
const FACTORS: &str = "k K M B T mn bn Mio Mrd 万 億 亿";
const UNIT_LETTERS: usize = 6;
/// The longest first, since each may be followed by a zone.
const CLOCKS: [&str; 4] = ["%I:%M:%S%.f %p", "%H:%M:%S%.f", "%I:%M %p", "%H:%M"];
const OFFSETS: [&str; 3] = ["%:z", "%z", "%:::z"];
/// How programs usually write ISO 8601, with 0 for any digit.
const ISO_SHAPES: [&str; 8] = [
    "0000-00-00",
    "0000-00-00 00:00:00",
    "0000-00-00T00:00:00",
    "0000-00-00T00:00:00Z",
    "0000-00-00T00:00:00+00:00",
    "0000-00-00T00:00:00.000Z",
    "0000-00-00T00:00:00.000+0000",
    "0000-00-00T00:00:00.000+00:00",
];

/// A date, perhaps with a time.
pub(super) struct Date {
    /// By [`Order`]. They are equal if the year comes first or the month has a name.
    days: [Option<civil::Date>; 2],
    pub has_short_year: bool,
    /// Empty, or `T` and the time in ISO 8601.
    time: String,
}

impl Date {
    /// `None` unless it is a date in at least one order.
    pub fn parse(text: &str) -> Option<Self> {
        let text = Some(text.trim()).filter(|it| it.len() <= NOTATION_BYTES)?;
        let (day, time) = match text.find(':') {
            Some(colon) => {
                let day = text[..colon].trim_end_matches(|it: char| it.is_ascii_digit());
                let time = iso_time(&text[day.len()..])?;
                (day.strip_suffix([' ', 'T'])?, time)
            }
            None => (text, String::new()),
        };
        let mut parts = day.split(['/', '-', '.', ',', ' ', '年', '月', '日']);
        let mut next =
            || parts.find(|it| !["", "at"].contains(it) && place(WEEKDAYS, it).is_none());
        let (Some(first), Some(second), Some(third), None) = (next(), next(), next(), next())
        else {
            return None;
        };
        // The month and the day in each order.
        let (year, orders) = match (month(first), month(second)) {
            (None, named) if first.len() == 4 && digits(first, 4).is_some() => {
                let month = named.or_else(|| digits(second, 2))?;
                (first, [(month, digits(third, 2)?); 2])
            }
            (Some(month), _) => (third, [(month, ordinal(second)?); 2]),
            (None, Some(month)) => (third, [(month, ordinal(first)?); 2]),
            // 1.2.10 is a version.
            _ if third.len() == 2 && day.len() < 8 && !day.contains('/') => return None,
            _ => {
                let (one, other) = (digits(first, 2)?, digits(second, 2)?);
                (third, [(other, one), (one, other)])
            }
        };
        let has_short_year = year.len() == 2;
        let year = match (year.len(), digits(year, 4)?) {
            (4, year) => year,
            (2, year) if year >= FIRST_SHORT_YEAR => 1900 + year,
            (2, year) => 2000 + year,
            _ => return None,
        };
        let days = orders.map(|(month, day)| civil::Date::new(year, month as i8, day as i8).ok());
        (days != [None; 2]).then_some(Self {
            days,
            has_short_year,
            time,
        })
    }

    /// `None` if there is no such day. `order` counts only if the text leaves it open.
    pub fn iso(&self, order: Order) -> Option<String> {
        self.days[order as usize].map(|day| format!("{day}{}", self.time))
    }
}

/// The date in ISO 8601.
pub(super) fn date(text: &str, order: Order) -> Result<String, String> {
    let Some(date) = Date::parse(text) else {
        let iso = is_other_iso(text).then(|| text.to_owned());
        return iso.ok_or_else(|| format!("{} is not a date in a known form", shown(text)));
    };
    date.iso(order).ok_or_else(|| {
        let name = Notation::Date(Some(order)).name();
        format!("{} is not a date in the order of {name}", shown(text))
    })
}

/// Whether it is evidently a [`Date`] that starts as its ISO form does. Much faster than parsing it.
pub(super) fn is_plain_iso(text: &str) -> bool {
    let shape = |byte: u8| if byte.is_ascii_digit() { b'0' } else { byte };
    let has_shape = |of: &&str| of.len() == text.len() && text.bytes().map(shape).eq(of.bytes());
    let is_within = |at: usize, range: std::ops::RangeInclusive<&str>| {
        text.get(at..at + 2)
            .is_none_or(|it| *range.start() <= it && it <= *range.end())
    };
    ISO_SHAPES.iter().any(has_shape)
        && is_within(5, "01"..="12")
        && is_within(8, "01"..="28")
        && is_within(11, "00"..="23")
        && is_within(14, "00"..="59")
        && is_within(17, "00"..="59")
}

/// A month, or a time with more than [`Date`] reads, such as the name of its zone.
fn is_other_iso(text: &str) -> bool {
    let day = text
        .split_once('T')
        .map_or_else(|| format!("{text}-01"), |it| it.0.to_owned());
    let iso = Date::parse(&day).and_then(|it| it.iso(Order::MonthFirst));
    iso.is_some_and(|it| it == day)
}

/// Whether it looks like a date or an amount, in a form that cannot be converted.
pub(super) fn is_unconvertible(text: &str) -> bool {
    let text = text.trim();
    if text.len() > NOTATION_BYTES || is_other_iso(text) {
        return false;
    }
    let numbers = text
        .split(|it: char| !it.is_ascii_digit())
        .filter(|it| !it.is_empty());
    let lengths = Vec::from_iter(numbers.map(str::len));
    let words = || {
        text.split(|it: char| !it.is_alphabetic())
            .filter(|it| !it.is_empty())
    };
    // Other words are those of zones, such as CEST.
    let is_of_date = |it: &str| {
        let is_name = month(it).or(place(WEEKDAYS, it)).is_some();
        is_name || it.len() <= 4 && !it.contains(char::is_lowercase)
    };
    let has_month = words().any(|it| month(it).is_some()) && words().all(is_of_date);
    let is_month = matches!(lengths[..], [1 | 2, 4]) && text.contains('/') && words().count() == 0;
    let has_day = text.split(' ').next().and_then(Date::parse).is_some() && words().all(is_of_date);
    let bare = text.trim_start_matches(|it: char| SIGNS.contains(it));
    let is_price = bare.len() < text.len() && bare.starts_with(|it: char| it.is_ascii_digit());
    let is_scaled = |factor: &str| text.strip_suffix(factor).is_some_and(is_number);
    (has_month && lengths.iter().any(|it| [2, 4].contains(it)))
        || is_month
        || has_day
        || is_price
        || FACTORS.split(' ').any(is_scaled)
}

fn digits(text: &str, most: usize) -> Option<i16> {
    let fits = text.len() <= most && text.bytes().all(|it| it.is_ascii_digit());
    text.parse().ok().filter(|_| fits)
}

/// `3` or `3rd`.
fn ordinal(text: &str) -> Option<i16> {
    let endings = ["st", "nd", "rd", "th"];
    let bare = endings.iter().find_map(|it| text.strip_suffix(it));
    digits(bare.unwrap_or(text), 2)
}

fn month(word: &str) -> Option<i16> {
    place(MONTHS, word)
}

/// The number, from 1, of the name that the word spells or abbreviates.
fn place(names: &str, word: &str) -> Option<i16> {
    let is_it = |name: &str| {
        let start = name.get(..word.len()).filter(|it| it.len() >= 3);
        start.is_some_and(|it| it.eq_ignore_ascii_case(word))
    };
    let found = names.split(' ').position(is_it);
    found.map(|at| at as i16 + 1)
}

/// From `9:05`, `9:05:30.5 PM` or `21:05 +01:00`.
fn iso_time(text: &str) -> Option<String> {
    // ICU writes a no-break space before AM and PM.
    let text = &text.replace(['\u{202f}', '\u{a0}'], " ");
    let read = |format| BrokenDownTime::parse_prefix(format, text).ok();
    let (clock, length) = CLOCKS.into_iter().find_map(read)?;
    let zone = match text[length..].trim().to_ascii_uppercase().as_str() {
        "" => String::new(),
        "Z" | "UTC" | "GMT" => "Z".to_owned(),
        offset => {
            let read = |format| strtime::parse(format, offset).ok();
            OFFSETS.into_iter().find_map(read)?.to_string("%:z").ok()?
        }
    };
    Some(format!("T{}{zone}", clock.to_time().ok()?))
}

/// A number with a currency or another unit, in an accountant's parentheses, or in groups.
pub(super) struct Amount<'a> {
    /// As [`super::values::number`] reads it.
    pub number: String,
    /// Empty if it has none.
    pub unit: &'a str,
}

impl<'a> Amount<'a> {
    pub fn parse(text: &'a str) -> Option<Self> {
        let text = Some(text.trim()).filter(|it| it.len() <= NOTATION_BYTES)?;
        let first = text.find(|it: char| it.is_ascii_digit())?;
        let sign = text[..first].strip_suffix('.');
        let first = first
            - usize::from(sign.is_some_and(|it| it.ends_with(|last: char| SIGNS.contains(last))));
        let last = text.rfind(|it: char| it.is_ascii_digit())?;
        let (before, after) = (&text[..first], &text[last + 1..]);
        let is_sign = |it: char| "-\u{2212}".contains(it);
        let signs = before.matches(is_sign).count() + after.matches(is_sign).count();
        let brackets = [before.contains('('), after.contains(')')];
        let is_around = |it: char| it.is_whitespace() || is_sign(it) || "+()".contains(it);
        let unit = match (
            before.trim_matches(is_around),
            after.trim_matches(is_around),
        ) {
            (unit, "") | ("", unit) => unit,
            ("$", code) if CURRENCIES.split(' ').any(|it| it == code) => code,
            _ => return None,
        };
        let is_known = match unit.chars().count() {
            0 => true,
            1 if SIGNS.contains(unit) => true,
            _ if CURRENCIES.split(' ').any(|it| it == unit) => true,
            letters => letters <= UNIT_LETTERS && after.contains(unit) && is_measure(unit),
        };
        let negations = signs + usize::from(brackets[0]);
        // `USD-12` is a name.
        let is_joined =
            unit.len() == 3 && unit.is_ascii() && before.strip_prefix(unit) == Some("-");
        if !is_known || is_joined || negations > 1 || brackets[0] != brackets[1] {
            return None;
        }
        let grouped = text[first..=last].replace([' ', '\'', '\u{2019}'], "\u{a0}");
        let number = "-".repeat(negations) + &grouped;
        is_number(&number).then_some(Self { number, unit })
    }
}

/// Such as `kg`, `km/h` or `°C`.
fn is_measure(unit: &str) -> bool {
    let is_letter = |it: char| it.is_alphabetic() || "°℃℉㎡²³".contains(it);
    unit.starts_with(is_letter)
        && unit.chars().all(|it| it == '/' || is_letter(it))
        && !FACTORS.split(' ').any(|it| it == unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_evidently_iso_parses_as_such() {
        for shape in ISO_SHAPES {
            let text = shape.replace('0', "1");
            assert!(
                is_plain_iso(&text) && Date::parse(&text).is_some(),
                "{text}"
            );
            assert!(!is_plain_iso(shape));
        }
        assert!(!is_plain_iso("2023-02-29") && !is_plain_iso("2023-02-01T24:00:00"));
    }

    #[test]
    fn dates_become_iso_8601() {
        for (text, expected) in [
            ("31/01/2024", "2024-01-31"),
            ("1.2.2024", "2024-02-01"),
            ("29-02-24", "2024-02-29"),
            ("1/2/69", "1969-02-01"),
            ("2024/1/2", "2024-01-02"),
            ("January 2nd, 2024", "2024-01-02"),
            ("Wed, 31 Jan 2024 10:00:00 GMT", "2024-01-31T10:00:00Z"),
            ("31/01/2024 10:00\u{202f}PM", "2024-01-31T22:00:00"),
            ("January 31, 2024 at 3:04 PM", "2024-01-31T15:04:00"),
            ("2024年1月31日", "2024-01-31"),
            ("2024-01", "2024-01"),
            ("2-Sept-24", "2024-09-02"),
            ("2 June 2024, 12:05 am", "2024-06-02T00:05:00"),
            ("31/01/2024 9:05:07.25 PM UTC", "2024-01-31T21:05:07.25Z"),
            ("2024-01-31T09:05:00+0100", "2024-01-31T09:05:00+01:00"),
            ("2024-01-31 9:05 -08", "2024-01-31T09:05:00-08:00"),
            ("2024-01-31 12:05:01PM +05:30", "2024-01-31T12:05:01+05:30"),
        ] {
            assert_eq!(date(text, Order::DayFirst).as_deref(), Ok(expected));
        }
        for text in [
            "01/31/2024",
            "29/02/2023",
            "1.2.10",
            "1/2",
            "10.0.0.1",
            "1/2/2024 25:00",
            "1/2/2024 13:00 PM",
            "1/2/2024 10:00 EST",
        ] {
            assert!(date(text, Order::DayFirst).is_err(), "{text}");
        }
    }

    #[test]
    fn other_forms_are_recognised_for_a_warning() {
        for text in [
            "31JAN2024",
            "Jan 2024",
            "01/2024",
            "1/31/2024 10:00 EST",
            "$1.2M",
            "5k",
        ] {
            assert!(is_unconvertible(text), "{text}");
        }
        for text in ["May", "May 2024 report", "2024-01", "1/2", "Quay 12"] {
            assert!(!is_unconvertible(text), "{text}");
        }
    }

    #[test]
    fn amounts_lose_their_unit() {
        for (text, number, unit) in [
            ("$12.5", "12.5", "$"),
            ("-$.5", "-.5", "$"),
            ("($1,200.00)", "-1,200.00", "$"),
            ("1 234,50 €", "1\u{a0}234,50", "€"),
            ("CHF 1'200", "1\u{a0}200", "CHF"),
            ("12 %", "12", "%"),
            ("3.5 km/h", "3.5", "km/h"),
        ] {
            let amount = Amount::parse(text).expect(text);
            assert_eq!((&*amount.number, amount.unit), (number, unit));
        }
        for text in [
            "A12", "$5k", "5k", "$5 - $7", "USD-12", "(5", "555 1234", "$",
        ] {
            assert!(Amount::parse(text).is_none(), "{text}");
        }
    }
}
