//! `apoc.text.*`. Positions count Unicode code points, as in the functions of the language.

use base64::Engine as _;
use base64::alphabet;
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use regex::{Captures, Regex};
use unicode_normalization::UnicodeNormalization as _;

use super::map::key_text;
use super::{collected, list, text, whole};
use crate::error::invalid;
use crate::functions::{Body, Call, Function, Parameter, Source, optional, scalar};
use crate::value::Types;
use crate::{Result, Value};

/// Java's decoder takes Base64 with or without padding.
const BASE64: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&alphabet::STANDARD, BASE64);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&alphabet::URL_SAFE, BASE64);
const TEXT: &[Parameter] = &[text("text")];
const PADDING: &[Parameter] = &[
    text("text"),
    whole("width"),
    optional("character", Types::STRING),
];
const REPLACEMENT: &[Parameter] = &[text("text"), text("regex"), text("replacement")];
const SEARCH: &[Parameter] = &[
    text("text"),
    text("lookup"),
    optional("from", Types::NUMBER),
    optional("to", Types::NUMBER),
];
/// As in HTML forms. A space becomes `+` afterwards.
const FORM_ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'*')
    .remove(b' ');
/// So much text that a search may read is one unit of work.
const SEARCHED_BYTES_PER_WORK: usize = 256;

const fn of_text(
    name: &'static str,
    parameters: &'static [Parameter],
    description: &'static str,
    body: Body,
) -> Function {
    scalar(name, parameters, Types::STRING, description, body)
}

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    of_text("apoc.text.base64Decode", TEXT, "The text that Base64 stands for.", |call| decoded(call, STANDARD.decode(call.text(0)).ok())),
    of_text("apoc.text.base64Encode", TEXT, "A text as Base64.", |call| grown(call, |it| STANDARD.encode(it))),
    of_text("apoc.text.base64UrlDecode", TEXT, "The text that Base64 for URLs stands for.", |call| decoded(call, URL_SAFE.decode(call.text(0)).ok())),
    of_text("apoc.text.base64UrlEncode", TEXT, "A text as Base64 for URLs.", |call| grown(call, |it| URL_SAFE.encode(it))),
    scalar("apoc.text.byteCount", TEXT, Types::INTEGER, "The length in UTF-8.", |call| Ok((call.text(0).len() as i64).into())),
    of_text("apoc.text.camelCase", TEXT, "The words as `fooBar`.", |call| grown(call, |it| with_first(&camel_case(it), str::to_lowercase))),
    of_text("apoc.text.capitalize", TEXT, "The text with a capital first letter.", |call| grown(call, |it| with_first(it, str::to_uppercase))),
    of_text("apoc.text.capitalizeAll", TEXT, "The same for each word.", |call| grown(call, |it| each_word(it, str::to_uppercase))),
    scalar("apoc.text.charAt", &[text("text"), whole("index")], Types::INTEGER, "The code point at a position, or null.",
        |call| Ok(call.position(1, 0)?.and_then(|at| call.text(0).chars().nth(at)).map(|it| i64::from(u32::from(it))).into())),
    of_text("apoc.text.clean", TEXT, "The letters and digits, in lower case and without accents.", |call| grown(call, clean)),
    of_text("apoc.text.code", &[whole("codePoint")], "The character of a code point, or null.",
        |call| Ok(u32::try_from(call.whole_or(0, 0)?).ok().and_then(char::from_u32).map(String::from).into())),
    of_text("apoc.text.decapitalize", TEXT, "The text with a small first letter.", |call| grown(call, |it| with_first(it, str::to_lowercase))),
    of_text("apoc.text.decapitalizeAll", TEXT, "The same for each word.", |call| grown(call, |it| each_word(it, str::to_lowercase))),
    of_text("apoc.text.format", &[text("text"), list("values"), optional("language", Types::STRING)],
        "The text with values in place of `%s`, `%d`, `%f` and `%x`, which may have a width and a precision.", format),
    of_text("apoc.text.hexValue", &[whole("value")], "An integer in hexadecimal digits.", |call| Ok(format!("{:04X}", call.whole_or(0, 0)?).into())),
    scalar("apoc.text.indexOf", SEARCH, Types::INTEGER, "The first position of a part, or -1.", |call| Ok(positions(call)?.next().unwrap_or(-1).into())),
    scalar("apoc.text.indexesOf", SEARCH, Types::LIST, "All positions of a part.", |call| {
        call.reserve(call.text(0).len(), size_of::<Value>())?;
        collected(positions(call)?)
    }),
    of_text("apoc.text.join", &[list("texts"), text("delimiter")], "The strings of a list, with a delimiter between them.", join),
    of_text("apoc.text.lpad", PADDING, "The text, filled up to a width at its start.", |call| Ok((padding(call)? + call.text(0)).into())),
    of_text("apoc.text.random", &[whole("length"), optional("characters", Types::STRING)],
        "Random characters, by default of `A-Za-z0-9`.", random).reading(Source::Random),
    scalar("apoc.text.regexGroups", &[text("text"), text("regex")], Types::LIST, "For each match, its text and those of its groups.",
        groups).taking_null(),
    of_text("apoc.text.regreplace", REPLACEMENT, "The same as `apoc.text.replace`.", replace),
    of_text("apoc.text.repeat", &[text("text"), whole("count")], "The text, so many times.", |call| {
        let count = call.position(1, 0)?.unwrap_or(0);
        call.reserve(count, call.text(0).len()).map(|()| call.text(0).repeat(count).into())
    }),
    of_text("apoc.text.replace", REPLACEMENT, "The text with each match replaced. `$1` in the replacement stands for a group.", replace),
    of_text("apoc.text.rpad", PADDING, "The text, filled up to a width at its end.", |call| Ok([call.text(0), &padding(call)?].concat().into())),
    of_text("apoc.text.slug", &[text("text"), optional("delimiter", Types::STRING)], "The text with a delimiter, by default `-`, in place of each run of signs and spaces.", slug),
    of_text("apoc.text.snakeCase", TEXT, "The words as `foo-bar`.", |call| grown(call, |it| words(it).join("-").to_lowercase())),
    scalar("apoc.text.split", &[text("text"), text("regex"), optional("limit", Types::NUMBER)], Types::LIST,
        "The parts between matches. Without a limit, empty ones at the end are left out.", split),
    of_text("apoc.text.swapCase", TEXT, "The text with each letter in the other case.", |call| grown(call, swap_case)),
    of_text("apoc.text.toUpperCase", TEXT, "The words as `FOO_BAR`.", |call| grown(call, |it| words(it).join("_").to_uppercase())),
    of_text("apoc.text.upperCamelCase", TEXT, "The words as `FooBar`.", |call| grown(call, camel_case)),
    of_text("apoc.text.urldecode", TEXT, "The text that a part of a URL's query stands for.",
        |call| decoded(call, Some(percent_decode_str(&call.text(0).replace('+', " ")).collect()))),
    of_text("apoc.text.urlencode", TEXT, "A text as a part of a URL's query.",
        |call| grown(call, |it| utf8_percent_encode(it, FORM_ENCODED).to_string().replace(' ', "+"))),
];

/// Applies a change that at most triples a text.
fn grown(call: &Call, change: impl FnOnce(&str) -> String) -> Result<Value> {
    call.reserve(3, call.text(0).len())?;
    Ok(change(call.text(0)).into())
}

fn decoded(call: &Call, bytes: Option<Vec<u8>>) -> Result<Value> {
    let text = bytes.and_then(|it| String::from_utf8(it).ok());
    text.map(Value::from)
        .ok_or_else(|| call.invalid("the argument is not an encoded text"))
}

fn with_first(text: &str, change: fn(&str) -> String) -> String {
    let (first, rest) = text.split_at(text.ceil_char_boundary(1));
    change(first) + rest
}

fn each_word(text: &str, change: fn(&str) -> String) -> String {
    text.split_inclusive(' ')
        .map(|it| with_first(it, change))
        .collect()
}

/// A word ends at a sign or a space, and before a capital that follows a small letter.
fn words(text: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for part in text
        .split(|it: char| !it.is_alphanumeric())
        .filter(|it| !it.is_empty())
    {
        let (mut start, mut follows_small) = (0, false);
        for (at, letter) in part.char_indices() {
            if letter.is_uppercase() && follows_small {
                words.push(&part[std::mem::replace(&mut start, at)..at]);
            }
            follows_small = letter.is_lowercase();
        }
        words.push(&part[start..]);
    }
    words
}

fn camel_case(text: &str) -> String {
    words(text)
        .iter()
        .map(|it| with_first(&it.to_lowercase(), str::to_uppercase))
        .collect()
}

fn swap_case(text: &str) -> String {
    let letters = text.split_inclusive(|_| true);
    letters
        .map(|it| {
            if it.starts_with(char::is_uppercase) {
                it.to_lowercase()
            } else {
                it.to_uppercase()
            }
        })
        .collect()
}

/// German letters are spelt out, as APOC does.
pub(super) fn clean(text: &str) -> String {
    let spellings = [("ä", "ae"), ("ö", "oe"), ("ü", "ue"), ("ß", "ss")];
    let spelt = spellings
        .iter()
        .fold(text.to_lowercase(), |text, it| text.replace(it.0, it.1));
    spelt.nfd().filter(|it| it.is_alphanumeric()).collect()
}

fn slug(call: &Call) -> Result<Value> {
    let (mut slug, mut is_gap, delimiter) = (String::new(), false, call.text_or(1, "-"));
    call.reserve(call.text(0).len(), delimiter.len().max(1))?;
    for letter in call.text(0).trim().chars() {
        let was_gap = std::mem::replace(&mut is_gap, !letter.is_alphanumeric() && letter != '_');
        match (is_gap, was_gap) {
            (false, _) => slug.push(letter),
            (true, false) => slug.push_str(delimiter),
            (true, true) => {}
        }
    }
    Ok(slug.into())
}

fn positions<'a>(call: &Call<'a>) -> Result<impl Iterator<Item = i64> + use<'a>> {
    let (text, lookup) = (call.text(0), call.text(1));
    let (from, to) = (
        call.position(2, 0)?.unwrap_or(0),
        call.position(3, -1)?.unwrap_or(usize::MAX),
    );
    call.work(text.len().saturating_mul(lookup.len()) / SEARCHED_BYTES_PER_WORK)?;
    let places = (0..).zip(text.char_indices()).take(to).skip(from);
    Ok(places
        .filter(move |it| text[it.1.0..].starts_with(lookup))
        .map(|it| it.0))
}

fn join(call: &Call) -> Result<Value> {
    // As Java's `String.join` writes a null.
    let texts = call.list(0).iter().map(|it| match it {
        Value::Null => Ok("null"),
        other => other
            .as_str()
            .ok_or_else(|| call.wrong_item("strings", other)),
    });
    let (texts, delimiter) = (texts.collect::<Result<Vec<_>>>()?, call.text(1));
    let delimiters = texts.len().saturating_mul(delimiter.len());
    call.reserve(1, delimiters.saturating_add(call.value(0).size_bytes()))?;
    Ok(texts.join(delimiter).into())
}

fn padding(call: &Call) -> Result<String> {
    let missing = call
        .position(1, 0)?
        .unwrap_or(0)
        .saturating_sub(call.text(0).chars().count());
    call.reserve(missing, size_of::<char>())?;
    Ok(std::iter::repeat_n(call.text_or(2, " ").chars().next().unwrap_or(' '), missing).collect())
}

fn random(call: &Call) -> Result<Value> {
    let (given, mut choices) = (
        Vec::from_iter(call.text_or(1, "A-Za-z0-9").chars()),
        Vec::new(),
    );
    let mut rest = &given[..];
    while let [first, tail @ ..] = rest {
        let (last, after) = if let ['-', last, after @ ..] = tail {
            (last, after)
        } else {
            (first, tail)
        };
        call.reserve(choices.len(), size_of::<char>())?;
        choices.extend(*first..=*last);
        rest = after;
    }
    if choices.is_empty() {
        return Err(call.invalid("there is no character to choose"));
    }
    let length = call.position(0, 0)?.unwrap_or(0);
    call.reserve(length, size_of::<char>())?;
    Ok(String::from_iter((0..length).map(|_| choices[call.random_below(choices.len())])).into())
}

/// Visits the matches in argument 0. The search for each may read the rest of the text.
fn each_match<'a>(
    call: &Call<'a>,
    regex: &Regex,
    mut visit: impl FnMut(&Captures<'a>) -> Result<()>,
) -> Result<()> {
    for found in regex.captures_iter(call.text(0)) {
        call.work(1 + (call.text(0).len() - found.get_match().start()) / SEARCHED_BYTES_PER_WORK)?;
        visit(&found)?;
    }
    Ok(())
}

fn groups(call: &Call) -> Result<Value> {
    let (mut matches, mut bytes) = (Vec::<Value>::new(), 0);
    if !call.arguments.iter().any(Value::is_null) {
        each_match(call, &*call.searcher(1)?, |found| {
            let texts = collected(found.iter().map(|it| it.map(|it| it.as_str())))?;
            bytes += texts.size_bytes();
            matches.push(texts);
            call.reserve(1, bytes)
        })?;
    }
    Ok(matches.into())
}

fn replace(call: &Call) -> Result<Value> {
    let (text, template, mut result, mut end) =
        (call.text(0), template_of(call.text(2)), String::new(), 0);
    let references = template.matches('$').count();
    each_match(call, &*call.searcher(1)?, |found| {
        let range = found.get_match().range();
        call.reserve(
            1,
            (result.len() + text.len() + template.len())
                .saturating_add(references.saturating_mul(range.len())),
        )?;
        result.push_str(&text[end..range.start]);
        found.expand(&template, &mut result);
        end = range.end;
        Ok(())
    })?;
    Ok((result + &text[end..]).into())
}

/// In Java, a backslash escapes, and `$1a` is group 1 before the letter.
fn template_of(replacement: &str) -> String {
    let (mut template, mut letters) = (String::new(), replacement.chars().peekable());
    while let Some(letter) = letters.next() {
        match letter {
            '\\' if letters.next_if_eq(&'$').is_some() => template.push_str("$$"),
            '\\' => template.extend(letters.next()),
            '$' if letters.peek().is_some_and(char::is_ascii_digit) => {
                let digits =
                    String::from_iter(std::iter::from_fn(|| letters.next_if(char::is_ascii_digit)));
                template.extend(["${", &digits, "}"]);
            }
            other => template.push(other),
        }
    }
    template
}

fn split(call: &Call) -> Result<Value> {
    let (text, limit, mut parts, mut end) = (call.text(0), call.whole_or(2, 0)?, Vec::new(), 0);
    each_match(call, &*call.searcher(1)?, |found| {
        let range = found.get_match().range();
        if range.end > 0 && (limit <= 0 || (parts.len() as i64) < limit - 1) {
            parts.push(&text[end..range.start]);
            end = range.end;
        }
        call.reserve(parts.len(), 2 * size_of::<Value>())
    })?;
    parts.push(&text[end..]);
    while limit == 0 && !text.is_empty() && parts.pop_if(|it| it.is_empty()).is_some() {}
    collected(parts)
}

fn format(call: &Call) -> Result<Value> {
    let reserve = |bytes| call.reserve(1, bytes).map(drop);
    formatted(call.text(0), call.items(1), &reserve).map(Value::from)
}

/// Java rounds a number's shortest decimal form, and a half away from zero.
fn half_up(number: f64, places: usize) -> String {
    let shortest = number.to_string();
    let decimals = shortest.split_once('.').map_or("", |it| it.1);
    match decimals.len() == places + 1 && decimals.ends_with('5') {
        true => format!("{:.places$}", number.abs().next_up().copysign(number)),
        false => format!("{number:.places$}"),
    }
}

/// Fills placeholders as Java's `String.format` does. `reserve` is asked before the result grows to so many bytes.
pub(crate) fn formatted(
    text: &str,
    values: &[Value],
    reserve: &dyn Fn(usize) -> Result<()>,
) -> Result<String> {
    let (mut result, mut rest, mut values) = (String::new(), text, values.iter());
    while let Some((plain, tail)) = rest.split_once('%') {
        result.push_str(plain);
        let (options, tail) = tail.split_at(
            tail.find(|it: char| !it.is_ascii_digit() && !"-.".contains(it))
                .unwrap_or(tail.len()),
        );
        let (conversion, tail) = tail.split_at(tail.ceil_char_boundary(1));
        rest = tail;
        let (width, precision) = options
            .trim_start_matches('-')
            .split_once('.')
            .map_or((options.trim_start_matches('-'), None), |it| {
                (it.0, it.1.parse::<u8>().ok())
            });
        let value =
            match conversion {
                "%" | "n" => None,
                _ => Some(values.next().ok_or_else(|| {
                    invalid("the text has more placeholders than there are values")
                })?),
            };
        let shown = match (conversion, value) {
            ("%", _) => "%".to_owned(),
            ("n", _) => "\n".to_owned(),
            ("s", Some(value)) => key_text(value)
                .chars()
                .take(precision.map_or(usize::MAX, usize::from))
                .collect(),
            ("d", Some(value)) if let Some(number) = value.as_whole() => number.to_string(),
            ("x", Some(value)) if let Some(number) = value.as_whole() => format!("{number:x}"),
            ("f", Some(value)) if let Some(number) = value.as_number() => {
                half_up(number, precision.map_or(6, usize::from))
            }
            _ => {
                return Err(invalid(format!(
                    "%{options}{conversion} does not fit its value; use %s, or %d, %x or %f for a number"
                )));
            }
        };
        let missing = width
            .parse::<usize>()
            .unwrap_or(0)
            .saturating_sub(shown.chars().count());
        reserve((result.len() + shown.len()).saturating_add(missing))?;
        match (options.starts_with('-'), width.starts_with('0')) {
            (true, _) => result.extend([shown, " ".repeat(missing)]),
            (false, false) => result.extend([" ".repeat(missing), shown]),
            (false, true) => {
                let (sign, digits) = shown.split_at(usize::from(shown.starts_with('-')));
                result.extend([sign, &"0".repeat(missing), digits]);
            }
        }
    }
    Ok(result + rest)
}
