//! Functions of strings. Positions and lengths count Unicode code points.

use rustc_hash::FxHashSet;
use unicode_normalization::UnicodeNormalization as _;

use super::call::length;
use super::{Call, Function, Parameter, optional, required, scalar};
use crate::value::{List, Types};
use crate::{Result, Value};

/// How many delimiters `split()` takes. It tries each of them at every position.
const DELIMITERS_MAX: usize = 64;

/// The most by which normalising multiplies the bytes of UTF-8.
const NORMALIZED_GROWTH: usize = 11;

const TEXT: &[Parameter] = &[required("text", Types::STRING)];
const TRIM: &[Parameter] = &[
    required("text", Types::STRING),
    optional("characters", Types::STRING),
];
const TEXT_AND_LENGTH: &[Parameter] = &[
    required("text", Types::STRING),
    required("length", Types::INTEGER),
];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("btrim", TRIM, Types::STRING, "The same as `trim`.", trim),
    scalar(
        "char_length",
        TEXT,
        Types::INTEGER,
        "The number of characters.",
        characters,
    ),
    scalar(
        "character_length",
        TEXT,
        Types::INTEGER,
        "The same as `char_length`.",
        characters,
    ),
    scalar(
        "isNormalized",
        &[
            required("value", Types::ANY),
            optional("form", Types::STRING),
        ],
        Types::BOOLEAN,
        "The same as `value IS NORMALIZED`: whether `normalize` leaves a string as it is. Null for other types.",
        |call| {
            Ok(call
                .value(0)
                .as_str()
                .map(|it| normalized(call).map(|own| own == it))
                .transpose()?
                .into())
        },
    ),
    scalar(
        "left",
        TEXT_AND_LENGTH,
        Types::STRING,
        "The first characters.",
        |call| Ok(split_after(call.text(0), call.count(1)?).0.into()),
    ),
    scalar(
        "lower",
        TEXT,
        Types::STRING,
        "The same as `toLower`.",
        lower,
    ),
    scalar(
        "ltrim",
        TRIM,
        Types::STRING,
        "The text without white space, or the given characters, at its start.",
        |call| Ok(call.text(0).trim_start_matches(trimmed(call)).into()),
    ),
    scalar(
        "normalize",
        &[
            required("text", Types::STRING),
            optional("form", Types::STRING),
        ],
        Types::STRING,
        "The text in a normal form of Unicode: `NFC`, which is the default, `NFD`, `NFKC` or `NFKD`.",
        |call| Ok(normalized(call)?.into()),
    ),
    scalar(
        "replace",
        &[
            required("text", Types::STRING),
            required("search", Types::STRING),
            required("replacement", Types::STRING),
        ],
        Types::STRING,
        "The text with every occurrence of `search` replaced.",
        replace,
    ),
    scalar(
        "right",
        TEXT_AND_LENGTH,
        Types::STRING,
        "The last characters.",
        right,
    ),
    scalar(
        "rtrim",
        TRIM,
        Types::STRING,
        "The text without white space, or the given characters, at its end.",
        |call| Ok(call.text(0).trim_end_matches(trimmed(call)).into()),
    ),
    scalar(
        "split",
        &[
            required("text", Types::STRING),
            required("delimiter", Types::STRING.or(Types::LIST)),
        ],
        Types::LIST,
        "The parts between a delimiter, or between any of a list of them. An empty one gives the characters.",
        split,
    ),
    scalar(
        "substring",
        &[
            required("text", Types::STRING),
            required("start", Types::INTEGER),
            optional("length", Types::INTEGER),
        ],
        Types::STRING,
        "The characters from `start`, which counts from 0.",
        substring,
    ),
    scalar(
        "toLower",
        TEXT,
        Types::STRING,
        "The text in lower case.",
        lower,
    ),
    scalar(
        "toUpper",
        TEXT,
        Types::STRING,
        "The text in upper case.",
        upper,
    ),
    scalar(
        "trim",
        TRIM,
        Types::STRING,
        "The text without white space, or the given characters, at either end.",
        trim,
    ),
    scalar(
        "upper",
        TEXT,
        Types::STRING,
        "The same as `toUpper`.",
        upper,
    ),
];

fn characters(call: &Call) -> Result<Value> {
    length(call.text(0).chars().count())
}

fn lower(call: &Call) -> Result<Value> {
    call.reserve(1, call.text(0).len())?;
    Ok(call.text(0).to_lowercase().into())
}

fn upper(call: &Call) -> Result<Value> {
    call.reserve(1, call.text(0).len())?;
    Ok(call.text(0).to_uppercase().into())
}

fn trimmed(call: &Call) -> impl Fn(char) -> bool {
    let given: Option<FxHashSet<char>> = call
        .optional(1)
        .and_then(Value::as_str)
        .map(|text| text.chars().collect());
    move |character| {
        given.as_ref().map_or(character.is_whitespace(), |given| {
            given.contains(&character)
        })
    }
}

fn trim(call: &Call) -> Result<Value> {
    Ok(call.text(0).trim_matches(trimmed(call)).into())
}

fn split_after(text: &str, characters: usize) -> (&str, &str) {
    text.split_at(
        text.char_indices()
            .nth(characters)
            .map_or(text.len(), |(offset, _)| offset),
    )
}

fn right(call: &Call) -> Result<Value> {
    let text = call.text(0);
    Ok(
        split_after(text, text.chars().count().saturating_sub(call.count(1)?))
            .1
            .into(),
    )
}

fn substring(call: &Call) -> Result<Value> {
    let rest = split_after(call.text(0), call.count(1)?).1;
    Ok(if call.optional(2).is_some() {
        split_after(rest, call.count(2)?).0
    } else {
        rest
    }
    .into())
}

fn replace(call: &Call) -> Result<Value> {
    let (text, search, replacement) = (call.text(0), call.text(1), call.text(2));
    let growth = text
        .matches(search)
        .count()
        .saturating_mul(replacement.len().saturating_sub(search.len()));
    call.reserve(1, growth.saturating_add(text.len()))?;
    Ok(text.replace(search, replacement).into())
}

fn split(call: &Call) -> Result<Value> {
    let text = call.text(0);
    match call.value(1) {
        Value::String(delimiter) if delimiter.is_empty() && !text.is_empty() => {
            parts(call, text.split_inclusive(|_| true))
        }
        Value::String(delimiter) if !text.is_empty() => parts(call, text.split(&**delimiter)),
        Value::String(_) => parts(call, [text].into_iter()),
        _ => {
            let delimiters = call.texts(1)?;
            if delimiters.len() > DELIMITERS_MAX || delimiters.contains(&"") {
                return Err(call.invalid(format!(
                    "give at most {DELIMITERS_MAX} delimiters, none of them empty"
                )));
            }
            parts(call, split_at_any(text, &delimiters))
        }
    }
}

fn split_at_any<'a>(
    text: &'a str,
    delimiters: &'a [&str],
) -> impl Iterator<Item = &'a str> + Clone {
    // Each delimiter's next place is kept until the split passes it, so no part of the text is searched twice.
    let mut places: Vec<Option<usize>> = delimiters
        .iter()
        .map(|delimiter| text.find(delimiter))
        .collect();
    let mut next_start = Some(0);
    std::iter::from_fn(move || {
        let start = next_start?;
        for (place, delimiter) in places.iter_mut().zip(delimiters) {
            if place.is_some_and(|place| place < start) {
                *place = text[start..].find(delimiter).map(|offset| start + offset);
            }
        }
        let found = places
            .iter()
            .zip(delimiters)
            .filter_map(|(place, delimiter)| Some(((*place)?, delimiter.len())));
        let first = found.min_by_key(|(place, _)| *place);
        next_start = first.map(|(place, length)| place + length);
        Some(&text[start..first.map_or(text.len(), |(place, _)| place)])
    })
}

fn parts<'a>(call: &Call, parts: impl Iterator<Item = &'a str> + Clone) -> Result<Value> {
    let empty_bytes = Value::from("").size_bytes();
    call.reserve(1, parts.clone().map(|part| empty_bytes + part.len()).sum())?;
    Ok(parts.collect::<List>().into())
}

fn normalized(call: &Call) -> Result<String> {
    let (text, form) = (
        call.text(0),
        call.optional(1).and_then(Value::as_str).unwrap_or("NFC"),
    );
    call.reserve(
        text.len(),
        if text.is_ascii() {
            1
        } else {
            NORMALIZED_GROWTH
        },
    )?;
    Ok(match form.to_ascii_uppercase().as_str() {
        "NFC" => text.nfc().collect(),
        "NFD" => text.nfd().collect(),
        "NFKC" => text.nfkc().collect(),
        "NFKD" => text.nfkd().collect(),
        _ => return Err(call.invalid("the form must be NFC, NFD, NFKC or NFKD")),
    })
}
