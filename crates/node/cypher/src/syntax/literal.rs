//! Decodes the text of numbers, strings and quoted names.

use super::ast::Literal;

/// Why a literal is invalid.
pub(super) struct Invalid {
    pub code: &'static str,
    pub message: &'static str,
}

const MALFORMED_NUMBER: Invalid = Invalid {
    code: "InvalidNumberLiteral",
    message: "this is not a valid number; a name that starts with a digit needs backticks",
};
const INTEGER_OVERFLOW: Invalid = Invalid {
    code: "IntegerOverflow",
    message: "this integer does not fit 64 bits; write it as a float or a string",
};
const FLOAT_OVERFLOW: Invalid = Invalid {
    code: "FloatingPointOverflow",
    message: "this number is too large for a 64-bit float",
};
const MALFORMED_ESCAPE: Invalid = Invalid {
    code: "InvalidUnicodeLiteral",
    message: r"this string has a \u without the four hexadecimal digits of a character; write \\ for a backslash",
};

/// The sign is part of the number, because the smallest integer has no positive counterpart.
pub(super) fn number(text: &str, negative: bool) -> Result<Literal, Invalid> {
    if text.ends_with('_') || text.contains("__") {
        return Err(MALFORMED_NUMBER);
    }
    let sign = if negative { "-" } else { "" };
    let text = text.replace('_', "");
    let (digits, radix) = match text.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (digits, 16),
        Some(("0o", digits)) => (digits, 8),
        _ => (text.as_str(), 10),
    };
    if !digits.is_empty() && digits.chars().all(|c| c.is_digit(radix)) {
        let value = i64::from_str_radix(&format!("{sign}{digits}"), radix);
        return value.map(Literal::Int).map_err(|_| INTEGER_OVERFLOW);
    }
    let digits = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(&text);
    match format!("{sign}{digits}").parse::<f64>() {
        Ok(value) if value.is_infinite() => Err(FLOAT_OVERFLOW),
        Ok(value) if digits.contains(['.', 'e', 'E']) => Ok(Literal::Float(value)),
        _ => Err(MALFORMED_NUMBER),
    }
}

/// A name, with or without backticks.
pub(super) fn name(text: &str) -> String {
    match text.strip_prefix('`').and_then(|t| t.strip_suffix('`')) {
        Some(quoted) => quoted.replace("``", "`"),
        None => text.to_owned(),
    }
}

/// `text` includes its quotes. An unknown escape keeps its backslash, as regular expressions need.
pub(super) fn string(text: &str) -> Result<String, Invalid> {
    let quote = char::from(text.as_bytes()[0]);
    let mut rest = &text[1..text.len() - 1];
    let mut value = String::with_capacity(rest.len());
    while let Some(at) = rest.find(['\\', quote]) {
        value.push_str(&rest[..at]);
        let (character, length) = match rest[at..].strip_prefix('\\') {
            Some(escaped) => escape(escaped)?,
            None => (quote, 1),
        };
        value.push(character);
        rest = &rest[at + 1 + length..];
    }
    value.push_str(rest);
    Ok(value)
}

/// The character that a backslash before `rest` stands for, and how many bytes of `rest` it takes.
fn escape(rest: &str) -> Result<(char, usize), Invalid> {
    Ok(match rest.chars().next() {
        Some('t') => ('\t', 1),
        Some('b') => ('\u{8}', 1),
        Some('n') => ('\n', 1),
        Some('r') => ('\r', 1),
        Some('f') => ('\u{c}', 1),
        Some(c @ ('\\' | '\'' | '"' | '`')) => (c, 1),
        Some('u') => utf16_escape(rest).ok_or(MALFORMED_ESCAPE)?,
        Some('U') => {
            let of_length = |digits| Some((char::from_u32(hex(rest, 1, digits)?)?, 1 + digits));
            of_length(8).or_else(|| of_length(6)).unwrap_or(('\\', 0))
        }
        _ => ('\\', 0),
    })
}

/// `uXXXX`, or a surrogate pair `uXXXX\uXXXX`.
fn utf16_escape(rest: &str) -> Option<(char, usize)> {
    let first = hex(rest, 1, 4)?;
    if let Some(character) = char::from_u32(first) {
        return Some((character, 5));
    }
    let second = hex(rest[5..].strip_prefix("\\u")?, 0, 4)?;
    let character = char::decode_utf16([first as u16, second as u16]).next()?;
    Some((character.ok()?, 11))
}

fn hex(text: &str, start: usize, digits: usize) -> Option<u32> {
    let mut digits = text.get(start..start + digits)?.chars();
    digits.try_fold(0, |value, digit| Some(value * 16 + digit.to_digit(16)?))
}
