//! Values that are written as text: numbers, booleans, lists and vectors.

use serde_json::{Number, Value};

use super::header::Type;
use super::record::check_exact;

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Decimal {
    /// 1,234.5
    Point,
    /// 1.234,5
    Comma,
}

impl Decimal {
    pub fn mark(self) -> char {
        match self {
            Self::Point => '.',
            Self::Comma => ',',
        }
    }

    fn separates_thousands(self, letter: char) -> bool {
        letter != self.mark() && ".,\u{a0}\u{202f}".contains(letter)
    }
}

/// Floats represent all integers up to this one.
const EXACT_IN_FLOAT: u64 = 1 << 53;

/// A cell in a message.
pub(super) fn shown(text: &str) -> String {
    format!("\"{}\"", engram_seams::terminal::shorten(text, 40))
}

/// How spreadsheets, R, pandas and databases write a missing value. Among texts these are texts.
pub(super) fn is_missing(text: &str) -> bool {
    let words = [
        "", "na", "n/a", "#n/a", "<na>", "nan", "null", "none", "\\n",
    ];
    let text = text.trim();
    words.iter().any(|it| text.eq_ignore_ascii_case(it))
}

/// Digits that would change if they were stored as a number, such as `007` or `+4930`.
pub(super) fn is_code(text: &str) -> bool {
    matches!(
        text.trim().trim_start_matches('-').as_bytes(),
        [b'0' | b'+', b'0'..=b'9', ..]
    )
}

pub(super) fn boolean(text: &str) -> Option<bool> {
    let text = text.trim();
    let is = |word| text.eq_ignore_ascii_case(word);
    (is("true") || is("false")).then(|| is("true"))
}

/// `None` also for an integer beyond 64 bits, which would be rounded.
pub(super) fn number(text: &str, decimal: Decimal) -> Option<Number> {
    if let Ok(integer) = text.parse::<i64>() {
        return Some(integer.into());
    }
    let text = text.trim();
    let unsigned = text.strip_prefix(['-', '\u{2212}', '+']).unwrap_or(text);
    if !unsigned.starts_with(|it: char| it.is_ascii_digit() || it == decimal.mark()) {
        return None;
    }
    let (mantissa, exponent) =
        unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = match mantissa.split_once(decimal.mark()) {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (mantissa, None),
    };
    let is_digits = |it: &str| !it.is_empty() && it.bytes().all(|byte| byte.is_ascii_digit());
    let mut groups = whole.split(|it| decimal.separates_thousands(it));
    let first = groups.next()?;
    let is_grouped = is_digits(first)
        && first.len() <= 3
        && !first.starts_with('0')
        && groups.all(|group| group.len() == 3 && is_digits(group));
    if !(whole.is_empty() || is_digits(whole) || is_grouped) || !fraction.is_none_or(is_digits) {
        return None;
    }
    let mut plain = String::from(if text.starts_with(['-', '\u{2212}']) {
        "-"
    } else {
        ""
    });
    plain.extend(whole.chars().filter(char::is_ascii_digit));
    if fraction.is_none() && exponent.is_empty() {
        let signed = plain.parse::<i64>().ok().map(Number::from);
        return signed.or_else(|| plain.parse::<u64>().ok().map(Number::from));
    }
    plain.extend([".", fraction.unwrap_or("0"), exponent]);
    Number::from_f64(plain.parse().ok()?)
}

/// With either decimal mark.
pub(super) fn is_number(text: &str) -> bool {
    [Decimal::Point, Decimal::Comma]
        .iter()
        .any(|it| number(text, *it).is_some())
}

/// A value of Gephi's column `Type`.
pub(super) fn is_direction(text: &str) -> bool {
    ["directed", "undirected"]
        .iter()
        .any(|it| text.eq_ignore_ascii_case(it))
}

/// The integer that a number equals, if it is known exactly.
pub(super) fn integer(number: Number) -> Option<Number> {
    let Some(float) = number.as_f64().filter(|_| number.is_f64()) else {
        return Some(number);
    };
    (float.fract() == 0.0 && float.abs() < EXACT_IN_FLOAT as f64).then(|| (float as i64).into())
}

/// The value of a cell of this type; `None` if it is missing.
pub(super) fn typed(text: &str, of: Type, decimal: Decimal) -> Result<Option<Value>, String> {
    if of != Type::Text && is_missing(text) {
        return Ok(None);
    }
    let as_float = |number: Number| match number.as_i64() {
        Some(small) if small.unsigned_abs() <= EXACT_IN_FLOAT => Value::from(small as f64),
        _ => Value::Number(number),
    };
    let (value, expected) = match of {
        Type::Text => return Ok(Some(text.into())),
        Type::Integer => {
            let value = number(text, decimal).and_then(integer);
            (value.map(Value::Number), "an integer of up to 64 bits")
        }
        Type::Float => (number(text, decimal).map(as_float), "a finite number"),
        Type::Boolean => {
            let digit = ["0", "1"].iter().position(|it| *it == text.trim());
            let value = boolean(text).or(digit.map(|it| it == 1));
            (value.map(Value::Bool), "true or false")
        }
        Type::Json => (literal(text), "JSON with integers of up to 64 bits"),
    };
    match value {
        Some(value) => Ok(Some(value)),
        None => Err(format!("{} is not {expected}", shown(text))),
    }
}

/// JSON, or a list or dictionary as Python prints it.
pub(super) fn literal(text: &str) -> Option<Value> {
    let parse = |json: &str| {
        let value = serde_json::from_str(json).ok()?;
        check_exact("", json).is_ok().then_some(value)
    };
    parse(text).or_else(|| parse(&python_as_json(text)?))
}

fn python_as_json(text: &str) -> Option<String> {
    let (mut json, mut rest) = (String::new(), text);
    let words = [
        ("True", "true"),
        ("False", "false"),
        ("None", "null"),
        ("nan", "null"),
        ("(", "["),
        (")", "]"),
    ];
    while let Some(letter) = rest.chars().next() {
        if let Some((python, word)) = words.iter().find(|(it, _)| rest.starts_with(it)) {
            json.push_str(word);
            rest = &rest[python.len()..];
        } else if letter == '\'' || letter == '"' {
            let string;
            (string, rest) = python_string(&rest[1..], letter)?;
            json.push_str(&Value::String(string).to_string());
        } else {
            json.push(letter);
            rest = &rest[letter.len_utf8()..];
        }
    }
    Some(json)
}

/// The string that ends with `quote`, and what follows it.
fn python_string(text: &str, quote: char) -> Option<(String, &str)> {
    let (mut string, mut letters) = (String::new(), text.chars());
    loop {
        let letter = letters.next()?;
        if letter == quote {
            return Some((string, letters.as_str()));
        }
        if letter != '\\' {
            string.push(letter);
            continue;
        }
        let escaped = letters.next()?;
        let mut code = |digits| {
            let hex: String = letters.by_ref().take(digits).collect();
            char::from_u32(u32::from_str_radix(&hex, 16).ok()?)
        };
        string.push(match escaped {
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'x' => code(2)?,
            'u' => code(4)?,
            'U' => code(8)?,
            '\\' | '\'' | '"' => escaped,
            _ => return None,
        });
    }
}

/// The members of `a;b`, in which `\;` is a semicolon.
pub(super) fn members(text: &str) -> Vec<String> {
    let mut members: Vec<String> = Vec::new();
    for part in text.split(';') {
        match members.last_mut().filter(|last| last.ends_with('\\')) {
            Some(last) => {
                last.pop();
                last.extend([";", part]);
            }
            None => members.push(part.to_owned()),
        }
    }
    let trimmed = members.iter().map(|member| member.trim().to_owned());
    trimmed.filter(|member| !member.is_empty()).collect()
}

/// Reads `[1, 2]`, `1;2`, numpy's `[1 2]` and PostgreSQL's `{1,2}`.
pub(super) fn vector(text: &str) -> Result<Vec<f32>, String> {
    components(text).map_err(|part| match part {
        "..." => "the vector was shortened with \"...\" when it was written".to_owned(),
        _ => format!("the component {} is not a finite number", shown(part)),
    })
}

/// As [`vector`]. The error is the first part that is no finite number.
pub(super) fn components(text: &str) -> Result<Vec<f32>, &str> {
    let inner = text.trim().trim_start_matches(['[', '{', '(']);
    let inner = inner.trim_end_matches([']', '}', ')']).trim();
    let parts: Vec<&str> = match [';', ','].into_iter().find(|it| inner.contains(*it)) {
        Some(separator) => inner.split(separator).map(str::trim).collect(),
        None => inner.split_whitespace().collect(),
    };
    let component = |part: &str| {
        let parsed = part
            .parse::<f32>()
            .or_else(|_| part.replace(',', ".").parse());
        parsed.ok().filter(|it| it.is_finite())
    };
    parts
        .into_iter()
        .map(|it| component(it).ok_or(it))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_follow_their_decimal_mark() {
        for (text, point, comma) in [
            ("12", json!(12), json!(12)),
            ("+007", json!(7), json!(7)),
            ("-0", json!(0), json!(0)),
            ("\u{2212}1.5", json!(-1.5), json!(null)),
            ("0,125", json!(null), json!(0.125)),
            ("1,234", json!(1234), json!(1.234)),
            ("1.234,5", json!(null), json!(1234.5)),
            ("1\u{a0}234,5", json!(null), json!(1234.5)),
            ("1.5E+3", json!(1500.0), json!(null)),
            ("18446744073709551615", json!(u64::MAX), json!(u64::MAX)),
            ("18446744073709551616", json!(null), json!(null)),
            ("1e999", json!(null), json!(null)),
            ("10.0.0.1", json!(null), json!(null)),
            ("1e", json!(null), json!(null)),
            (".", json!(null), json!(null)),
        ] {
            let read = [Decimal::Point, Decimal::Comma].map(|it| json!(number(text, it)));
            assert_eq!(read, [point, comma], "{text}");
        }
    }

    #[test]
    fn python_literals_are_read() {
        let text = r#"{'a': [1, None, True], 'b': "it's", 'c': 'None \'x\'\xe9', 'd': (1, 2)}"#;
        let expected = json!({"a": [1, null, true], "b": "it's", "c": "None 'x'é", "d": [1, 2]});
        assert_eq!(literal(text), Some(expected));
        assert_eq!(literal("['open"), None);
        assert_eq!(literal("[18446744073709551617]"), None);
    }

    #[test]
    fn vectors_are_read_in_every_notation() {
        for text in [
            "[0.5, -1]",
            "0.5;-1",
            "0,5;-1",
            "[ 0.5\n -1. ]",
            "{0.5,-1e0}",
        ] {
            assert_eq!(vector(text), Ok(vec![0.5, -1.0]), "{text}");
        }
        for text in ["[1 ... 2]", "[1,,2]", "[nan, 1]", "[1e99]"] {
            assert!(vector(text).is_err(), "{text}");
        }
    }
}
