//! The number in a cell as Excel shows it: a date, a percentage, an amount.

use ssfmt::ast::{DatePart, FormatPart};
use ssfmt::{DateSystem, FormatOptions, NumberFormat};

/// Excel keeps so many digits of a number.
const SIGNIFICANT_DIGITS: usize = 15;

#[derive(Default)]
pub(crate) struct Style {
    format: Option<NumberFormat>,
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
        let format = match code.and_then(|it| NumberFormat::parse(it).ok()) {
            Some(it) if has_date_after_time(&it) => NumberFormat::parse("yyyy-mm-dd hh:mm:ss").ok(),
            format => format,
        };
        Self { format, is_bold }
    }

    pub fn show(&self, number: f64, is_from_1904: bool) -> String {
        let Some(format) = &self.format else {
            return plain(number);
        };
        let options = FormatOptions {
            date_system: match is_from_1904 {
                true => DateSystem::Date1904,
                false => DateSystem::Date1900,
            },
            ..FormatOptions::default()
        };
        let Ok(shown) = format.try_format(number, &options) else {
            return plain(number);
        };
        let shown = shown.trim();
        if format.is_date_format() {
            return if shown.is_empty() {
                plain(number)
            } else {
                shown.to_owned()
            };
        }
        // A format may show a negative number only by its colour.
        let lacks_sign = number < 0.0 && !shown.contains(['-', '−', '(', '▲', '△']);
        match lacks_sign && shown.contains(|it| matches!(it, '1'..='9')) {
            true => format!("-{shown}"),
            false => shown.to_owned(),
        }
    }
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
    let rounded = format!("{number:.*e}", SIGNIFICANT_DIGITS - 1);
    let rounded = rounded.parse().unwrap_or(number);
    match rounded == 0.0 || (1e-9..1e21).contains(&f64::abs(rounded)) {
        true => rounded.to_string(),
        false => format!("{rounded:E}"),
    }
}
