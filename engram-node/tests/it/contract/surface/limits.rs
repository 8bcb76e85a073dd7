//! Limits: the constants of each `limits.rs`, and those elsewhere with `_MAX` in the name.

use std::collections::BTreeMap;

use super::source::SourceFile;

/// The limits that clients and nodes share.
pub const SHARED_FILE: &str = "crates/base/types/src/limits.rs";

/// Constants through which a value may be defined.
const REFERENCES_MAX: u32 = 8;
const DAY_MILLIS: u64 = 86_400_000;

struct Constant<'a> {
    file: &'a str,
    name: &'a str,
    is_duration: bool,
    /// On one line.
    expression: String,
}

/// The value of each limit with its unit, by file and name. `None` if it cannot be evaluated.
pub fn all(sources: &[SourceFile]) -> BTreeMap<(String, String), Option<String>> {
    let constants: Vec<Constant> = sources.iter().flat_map(constants).collect();
    let limits = constants.iter();
    let limits = limits.filter(|it| it.name.contains("_MAX") || it.file.ends_with("/limits.rs"));
    limits
        .map(|it| {
            (
                (it.file.to_owned(), it.name.to_owned()),
                show(it, &constants),
            )
        })
        .collect()
}

fn constants(file: &SourceFile) -> impl Iterator<Item = Constant<'_>> {
    file.text.split("const ").skip(1).filter_map(|rest| {
        let (name, rest) = rest.split_once(": ")?;
        let (kind, rest) = rest.split_once('=')?;
        let words: Vec<&str> = rest.split_once(';')?.0.split_whitespace().collect();
        let is_name = name.starts_with(|it: char| it.is_ascii_uppercase())
            && name
                .chars()
                .all(|it| it.is_ascii_uppercase() || it.is_ascii_digit() || it == '_');
        is_name.then(|| Constant {
            file: &file.path,
            name,
            is_duration: kind.trim_end_matches([' ', '>']).ends_with("Duration"),
            expression: words.join(" "),
        })
    })
}

/// The type or a word of the name decides the unit.
fn show(limit: &Constant, constants: &[Constant]) -> Option<String> {
    let Some(value) = Scope::of(limit, constants, 0).evaluate(&limit.expression) else {
        let fraction: f64 = limit.expression.replace('_', "").parse().ok()?;
        return Some(fraction.to_string());
    };
    let has = |word| limit.name.split('_').any(|it| it == word);
    Some(if limit.is_duration || has("MILLIS") {
        duration(value)
    } else if has("SECONDS") {
        duration(value.checked_mul(1_000)?)
    } else if has("DAYS") {
        duration(value.checked_mul(DAY_MILLIS)?)
    } else if has("BYTES") {
        size(value)
    } else if has("KIB") {
        size(value.checked_mul(1 << 10)?)
    } else {
        thousands(value)
    })
}

fn duration(millis: u64) -> String {
    let units = [
        (DAY_MILLIS, "days"),
        (3_600_000, "h"),
        (60_000, "min"),
        (1_000, "s"),
    ];
    // One day is 24 h.
    in_unit(millis, &units[usize::from(millis == DAY_MILLIS)..], "ms")
}

fn size(bytes: u64) -> String {
    in_unit(
        bytes,
        &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")],
        "bytes",
    )
}

/// In the first unit in which the value is whole.
fn in_unit(value: u64, units: &[(u64, &str)], smallest: &str) -> String {
    let mut units = units.iter().copied();
    let unit = units.find(|(size, _)| value > 0 && value.is_multiple_of(*size));
    let (size, unit) = unit.unwrap_or((1, smallest));
    format!("{} {unit}", thousands(value / size))
}

/// Where the names in an expression are looked up.
struct Scope<'a> {
    file: &'a str,
    constants: &'a [Constant<'a>],
    references: u32,
}

impl<'a> Scope<'a> {
    fn of(constant: &Constant<'a>, constants: &'a [Constant<'a>], references: u32) -> Self {
        Self {
            file: constant.file,
            constants,
            references,
        }
    }

    /// The value in a production build; that of a duration in milliseconds.
    fn evaluate(&self, text: &str) -> Option<u64> {
        let text = text.trim();
        if text.starts_with("if cfg!(test)") || text.starts_with("if cfg!(feature") {
            return self.evaluate(text.split_once(" else {")?.1.strip_suffix('}')?);
        }
        // From the loosest operators to the tightest.
        let levels: [&[&str]; 4] = [&[" << "], &[" + ", " - "], &[" * ", " / "], &[" as "]];
        if let Some((left, operator, right)) = levels.iter().find_map(|it| split_last(text, it)) {
            let (left, right) = (self.evaluate(left)?, || self.evaluate(right));
            return match operator {
                " << " => left.checked_mul(1_u64.checked_shl(right()?.try_into().ok()?)?),
                " + " => left.checked_add(right()?),
                " - " => left.checked_sub(right()?),
                " * " => left.checked_mul(right()?),
                " / " => left.checked_div(right()?),
                _ => Some(left),
            };
        }
        if let Some(name) = text.strip_suffix(".len()") {
            return self.bytes_of_text(name);
        }
        if let Some((function, arguments)) =
            text.strip_suffix(')').and_then(|it| it.split_once('('))
        {
            let factor = match function.rsplit("::").next()? {
                // The second argument applies only in tests or in the simulation.
                "limit" | "scaled" => return self.evaluate(split_last(arguments, &[", "])?.0),
                "" | "from_millis" => 1,
                "from_secs" => 1_000,
                "from_mins" => 60_000,
                "from_hours" => 3_600_000,
                _ => return None,
            };
            return self.evaluate(arguments)?.checked_mul(factor);
        }
        let digits = text.trim_end_matches(".0").replace('_', "");
        match (text, digits.strip_prefix("0x")) {
            ("u16::MAX", _) => Some(u16::MAX.into()),
            ("u32::MAX", _) => Some(u32::MAX.into()),
            ("u64::MAX", _) => Some(u64::MAX),
            (_, Some(hex)) => u64::from_str_radix(hex, 16).ok(),
            (_, None) => digits.parse().ok().or_else(|| self.look_up(text)),
        }
    }

    /// Of a string constant in this file. Its only escapes may be `\u{..}`.
    fn bytes_of_text(&self, name: &str) -> Option<u64> {
        let is_it = |it: &&Constant| it.file == self.file && it.name == name;
        let literal = &self.constants.iter().find(is_it)?.expression;
        let mut parts = literal.strip_prefix('"')?.strip_suffix('"')?.split('\\');
        let mut bytes = parts.next()?.len();
        for part in parts {
            let (hex, rest) = part.strip_prefix("u{")?.split_once('}')?;
            bytes += char::from_u32(u32::from_str_radix(hex, 16).ok()?)?.len_utf8() + rest.len();
        }
        bytes.try_into().ok()
    }

    /// In this file, then among the shared limits, then anywhere. Namesakes there must agree.
    fn look_up(&self, path: &str) -> Option<u64> {
        let name = path.rsplit("::").next()?;
        let named = self.constants.iter().filter(|it| it.name == name);
        let named = named.filter(|it| it.file != self.file || path == name);
        let distance = |it: &Constant| (it.file != self.file, it.file != SHARED_FILE);
        let nearest = named.clone().map(distance).min()?;
        let references = Some(self.references + 1).filter(|it| *it <= REFERENCES_MAX)?;
        let mut values = named
            .filter(|it| distance(it) == nearest)
            .map(|it| Scope::of(it, self.constants, references).evaluate(&it.expression));
        let first = values.next()??;
        values.all(|it| it == Some(first)).then_some(first)
    }
}

/// Splits at the last of these operators that is outside of all parentheses.
fn split_last<'a>(text: &'a str, operators: &[&'a str]) -> Option<(&'a str, &'a str, &'a str)> {
    let mut depth = 0;
    text.char_indices().rev().find_map(|(at, character)| {
        depth += i32::from(character == ')') - i32::from(character == '(');
        let (left, rest) = text.split_at(at);
        let operator = operators
            .iter()
            .find(|it| depth == 0 && rest.starts_with(**it))?;
        Some((left, *operator, &rest[operator.len()..]))
    })
}

fn thousands(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", thousands(number / 1_000), number % 1_000),
    }
}

#[test]
fn a_limit_is_evaluated_and_has_its_unit() {
    let file = |path: &str, text: &str| SourceFile {
        path: path.to_owned(),
        text: text.to_owned(),
    };
    for (definition, expected) in [
        (
            "A_MAX: Limit = crate::planted::limit(1_024, 5)",
            Some("1,024"),
        ),
        (
            "A_BYTES_MAX: Limit<u64> = planted::limit(1 << 20, 512)",
            Some("1 MiB"),
        ),
        ("A_BYTES_MAX: usize = BASE + (1 << 20) - 512", Some("1 MiB")),
        (
            "A_MAX: usize = 2 * (16 + 25 * limits::BASE as usize)",
            Some("25,632"),
        ),
        ("A_MAX: usize = 10 - 4 - 0x3", Some("3")),
        ("A_MAX: u64 = u32::MAX as u64 / 2", Some("2,147,483,647")),
        (
            "A_MAX: u64 = if cfg!(test) { 8 } else { 4_096 }",
            Some("4,096"),
        ),
        ("A_MAX: f64 = 1e-7", Some("0.0000001")),
        ("A_MAX: Duration = Duration::from_hours(24)", Some("24 h")),
        (
            "A_MAX: Duration = Duration::from_millis(1_500)",
            Some("1,500 ms"),
        ),
        ("A_MILLIS_MAX: u64 = 30 * 24 * 3_600_000", Some("30 days")),
        ("A_KIB_MAX: u32 = 64 << 10", Some("64 MiB")),
        ("A_MAX: usize = size_of::<u64>()", None),
        ("A_MAX: usize = TWICE", None),
        (
            r#"A_MAX: usize = 10 - B.len(); const B: &str = "a\u{e9}b""#,
            Some("6"),
        ),
    ] {
        let limits = all(&[
            file(SHARED_FILE, "pub const BASE: usize = 512;"),
            file("a.rs", &format!("const {definition};")),
            file("b.rs", "const BASE: usize = 1; const TWICE: usize = 1;"),
            file("c.rs", "const TWICE: usize = 2;"),
        ]);
        let (_, value) = limits.first_key_value().expect("the limit of a.rs");
        assert_eq!(value.as_deref(), expected, "{definition}");
    }
}
