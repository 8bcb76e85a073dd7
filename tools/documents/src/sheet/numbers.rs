//! The number in a cell as Excel shows it: a date, a percentage, an amount.

use ssfmt::ast::{DatePart, DigitPlaceholder, FormatPart, FormatType, Section, TimeUnit};
use ssfmt::date_serial::serial_to_date;
use ssfmt::{DateSystem, FormatOptions, NumberFormat};

/// Excel keeps so many digits of a number.
const SIGNIFICANT_DIGITS: usize = 15;
/// The library writes zeros after so many decimal places.
const LIBRARY_PLACES: i32 = 10;
/// The first day of each Japanese era, and its names for `g`, `gg` and `ggg`.
const ERAS: [(Day, [&str; 3]); 5] = [
    ((1868, 1, 1), ["M", "明", "明治"]),
    ((1912, 7, 30), ["T", "大", "大正"]),
    ((1926, 12, 25), ["S", "昭", "昭和"]),
    ((1989, 1, 8), ["H", "平", "平成"]),
    ((2019, 5, 1), ["R", "令", "令和"]),
];

/// A year, a month and a day.
type Day = (i32, u32, u32);

#[derive(Default)]
pub(crate) struct Style {
    /// The parts of the format that apply to numbers.
    sections: Vec<Section>,
    pub is_bold: bool,
}

impl Style {
    /// `code` is the format, if the file spells it out.
    pub fn new(id: u32, code: Option<&str>, is_bold: bool) -> Self {
        let code = code.filter(|it| !it.eq_ignore_ascii_case("general") && *it != "@");
        // These formats follow the settings of the reader's computer, which the file does not have.
        let code = match (id, code) {
            (14, _) | (27..=31 | 34..=36 | 50..=58, None) => Some("yyyy-mm-dd"),
            (22, _) => Some("yyyy-mm-dd hh:mm"),
            (32 | 33, None) => Some("hh:mm:ss"),
            (5 | 6 | 41 | 42, None) => Some("#,##0"),
            (7 | 8 | 43 | 44, None) => Some("#,##0.00"),
            (0 | 49, None) => None,
            (_, None) => ssfmt::format_code_from_id(id),
            (_, code) => code,
        };
        let format = match code.and_then(parse) {
            Some(it) if has_date_after_time(&it) => parse("yyyy-mm-dd hh:mm:ss"),
            format => format,
        };
        let sections = format.iter().flat_map(NumberFormat::sections);
        let sections = sections.filter(|it| !it.has_text_placeholder());
        Self {
            sections: sections.cloned().map(with_minutes).collect(),
            is_bold,
        }
    }

    pub fn show(&self, number: f64, is_from_1904: bool) -> String {
        let Some(section) = self.section_of(number).filter(|_| number.is_finite()) else {
            return plain(number);
        };
        let shown = match section.has_date_parts() {
            true => date(section, number, is_from_1904),
            false => magnitude(section, number.abs()),
        };
        let Some(shown) = shown else {
            return plain(number);
        };
        match number < 0.0
            && shown.contains(|it| matches!(it, '1'..='9'))
            && !self.marks_sign(number, &shown)
        {
            true => format!("-{shown}"),
            false => shown,
        }
    }

    fn section_of(&self, number: f64) -> Option<&Section> {
        let mut sections = self.sections.iter();
        match sections.len() {
            _ if self.sections.iter().any(|it| it.condition.is_some()) => {
                sections.find(|it| it.condition.is_none_or(|it| it.evaluate(number)))
            }
            2.. if number < 0.0 => sections.nth(1),
            3.. if number == 0.0 => sections.nth(2),
            _ => sections.next(),
        }
    }

    /// Whether the text of a negative number has a mark of its own, such as brackets or `Cr`. A colour is lost.
    fn marks_sign(&self, number: f64, shown: &str) -> bool {
        let marks =
            |text: &str| text.replace(|it: char| it.is_ascii_digit() || " .,".contains(it), "");
        let is_for_negatives = match self.section_of(number).and_then(|it| it.condition) {
            Some(condition) => !condition.evaluate(f64::MIN_POSITIVE),
            None => self.sections.iter().all(|it| it.condition.is_none()),
        };
        let positive = self
            .section_of(-number)
            .and_then(|it| magnitude(it, -number));
        shown.contains(['-', '−']) && self.sections.len() > 1 && positive.as_deref() != Some(shown)
            || is_for_negatives && positive.is_some_and(|it| marks(&it) != marks(shown))
    }
}

/// The library drops a point after the hour, and `General` at the end of a section.
fn parse(code: &str) -> Option<NumberFormat> {
    let code = code
        .replace("h.m", "h\\.m")
        .replace("H.M", "H\\.M")
        .replace("H.m", "H\\.m");
    NumberFormat::parse(&code.replace("General", "General\"\"")).ok()
}

/// An `m` before the seconds is the minute, whatever stands between them.
fn with_minutes(mut section: Section) -> Section {
    let mut precedes_seconds = false;
    for part in section.parts.iter_mut().rev() {
        if let FormatPart::DatePart(part) = part {
            *part = match *part {
                DatePart::Month if precedes_seconds => DatePart::Minute,
                DatePart::Month2 if precedes_seconds => DatePart::Minute2,
                other => other,
            };
            precedes_seconds = matches!(part, DatePart::Second | DatePart::Second2);
        }
    }
    section
}

fn render(mut section: Section, number: f64, options: &FormatOptions) -> Option<String> {
    section.condition = None;
    let shown = NumberFormat::from_sections(vec![section]).try_format(number, options);
    Some(shown.ok()?.trim().to_owned())
}

fn date(section: &Section, serial: f64, is_from_1904: bool) -> Option<String> {
    let date_system = match is_from_1904 {
        true => DateSystem::Date1904,
        false => DateSystem::Date1900,
    };
    // The library rounds the time without carrying into the day.
    let metadata = &section.metadata;
    let has_time = metadata.smallest_time_unit != TimeUnit::None || metadata.has_elapsed_time;
    let places = metadata
        .max_subsecond_precision
        .unwrap_or(if has_time { 0 } else { 3 });
    let ticks = 86_400.0 * 10_f64.powi(places.min(3).into());
    let serial = (serial * ticks).round() / ticks;
    let mut section = section.clone();
    if let Some(day) = serial_to_date(serial, date_system) {
        name_era(&mut section.parts, day);
    }
    let options = FormatOptions {
        date_system,
        ..FormatOptions::default()
    };
    render(section, serial, &options).filter(|it| !it.is_empty())
}

/// Fills in the Japanese era and its year, `ggge`, which the library reads as letters and the Western year.
fn name_era(parts: &mut Vec<FormatPart>, day: Day) {
    let is_letter =
        |it: &FormatPart| matches!(it, FormatPart::Literal(it) if it.eq_ignore_ascii_case("g"));
    let Some(start) = parts.iter().position(is_letter) else {
        return;
    };
    let letters = parts[start..].iter().take_while(|it| is_letter(it)).count();
    if let Some((first, names)) = ERAS.iter().rfind(|it| it.0 <= day)
        && parts.get(start + letters) == Some(&FormatPart::DatePart(DatePart::Year4))
    {
        let text = format!("{}{}", names[letters.min(3) - 1], day.0 - first.0 + 1);
        parts.splice(start..=start + letters, [FormatPart::Literal(text)]);
    }
}

/// A number without its sign.
fn magnitude(section: &Section, number: f64) -> Option<String> {
    use FormatPart::{DecimalPoint, Digit, GeneralNumber, Percent, Scientific, ThousandsSeparator};
    let (parts, options) = (&section.parts, FormatOptions::default());
    let is_digit = |it: &FormatPart| matches!(it, Digit(_) | GeneralNumber);
    let is_decimal = section.metadata.format_type != FormatType::Fraction
        && !parts.iter().any(|it| matches!(it, Scientific { .. }));
    let Some(last) = parts.iter().rposition(is_digit).filter(|_| is_decimal) else {
        return render(section.clone(), number, &options);
    };
    let count = |parts: &[FormatPart], part| parts.iter().filter(|it| **it == part).count() as i32;
    let scale = 2 * count(parts, Percent) - 3 * count(&parts[last..], ThousandsSeparator);
    let decimals = parts.iter().skip_while(|it| **it != DecimalPoint);
    let places = decimals.filter(|it| is_digit(it)).count() as i32;
    // Excel rounds the decimal digits, half up. The library truncates thousands, and rounds in binary.
    let rounded = shifted(shifted(number, scale + places).round(), -places);
    let is_general = parts[last] == GeneralNumber;
    if !is_general && places <= LIBRARY_PLACES && rounded < 1e15 {
        return render(section.clone(), shifted(rounded, -scale), &options);
    }
    let mut digits = plain(if is_general { number } else { rounded });
    let required = count(
        &parts[parts
            .iter()
            .position(|it| *it == DecimalPoint)
            .unwrap_or(parts.len())..],
        Digit(DigitPlaceholder::Zero),
    );
    if required > 0 && !digits.contains('E') {
        let (whole, fraction) = digits.split_once('.').unwrap_or((&digits, ""));
        digits = format!("{whole}.{fraction:0<0$}", required as usize);
    }
    let mut section = section.clone();
    section.parts[last] = FormatPart::Literal(digits);
    section
        .parts
        .retain(|it| !is_digit(it) && *it != DecimalPoint);
    section.metadata.format_type = FormatType::General;
    render(section, number, &options)
}

/// The number's significant digits, times a power of ten.
fn shifted(number: f64, power: i32) -> f64 {
    let text = format!("{number:.*e}", SIGNIFICANT_DIGITS - 1);
    let shift = |(digits, exponent): (&str, &str)| {
        format!("{digits}e{}", exponent.parse::<i32>().ok()? + power)
            .parse()
            .ok()
    };
    text.split_once('e').and_then(shift).unwrap_or(number)
}

/// The library would write the minute in place of such a date's month.
fn has_date_after_time(format: &NumberFormat) -> bool {
    use DatePart::{Day, Day2, Hour, Hour2, Year2, Year4};
    format.sections().iter().any(|section| {
        let is_hour = |it: &FormatPart| matches!(it, FormatPart::DatePart(Hour | Hour2));
        let mut rest = section.parts.iter().skip_while(|it| !is_hour(it));
        rest.any(|it| matches!(it, FormatPart::DatePart(Day | Day2 | Year2 | Year4)))
    })
}

/// Without the noise of binary fractions. A long number stays whole, since it is often an id.
fn plain(number: f64) -> String {
    let rounded = shifted(number, 0);
    match rounded == 0.0 || (1e-9..1e21).contains(&rounded.abs()) {
        true => rounded.to_string(),
        false => format!("{rounded:E}"),
    }
}
