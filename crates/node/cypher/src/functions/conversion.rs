//! Functions that convert between booleans, numbers and strings.

use super::{Call, Function, Parameter, required, scalar};
use crate::value::{List, Types};
use crate::{Result, Value};

const NUMBER_OR_TEXT: Types = Types::NUMBER.or(Types::STRING);
const PRINTABLE: Types = NUMBER_OR_TEXT
    .or(Types::BOOLEAN)
    .or(Types::TEMPORAL)
    .or(Types::DURATION)
    .or(Types::POINT);
const ANY: &[Parameter] = &[required("value", Types::ANY)];
const LIST: &[Parameter] = &[required("list", Types::LIST)];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar(
        "toBoolean",
        &[required(
            "value",
            Types::BOOLEAN.or(Types::INTEGER).or(Types::STRING),
        )],
        Types::BOOLEAN,
        "False for 0 and `'false'`, true for other integers and `'true'`, and null for other strings.",
        |call| Ok(to_boolean(call.value(0))),
    ),
    scalar(
        "toBooleanList",
        LIST,
        Types::LIST,
        "`toBooleanOrNull` of each item.",
        |call| each(call, to_boolean),
    ),
    scalar(
        "toBooleanOrNull",
        ANY,
        Types::BOOLEAN,
        "`toBoolean`, with null in place of an error.",
        |call| Ok(to_boolean(call.value(0))),
    ),
    scalar(
        "toFloat",
        &[required("value", NUMBER_OR_TEXT)],
        Types::FLOAT,
        "The value as a float, or null for a string that is no number.",
        |call| Ok(to_float(call.value(0))),
    ),
    scalar(
        "toFloatList",
        LIST,
        Types::LIST,
        "`toFloatOrNull` of each item.",
        |call| each(call, to_float),
    ),
    scalar(
        "toFloatOrNull",
        ANY,
        Types::FLOAT,
        "`toFloat`, with null in place of an error.",
        |call| Ok(to_float(call.value(0))),
    ),
    scalar(
        "toInteger",
        &[required("value", NUMBER_OR_TEXT.or(Types::BOOLEAN))],
        Types::INTEGER,
        "The value without its fraction, or null for a string that is no number. A number beyond 64 bits is an error.",
        to_integer_or_error,
    ),
    scalar(
        "toIntegerList",
        LIST,
        Types::LIST,
        "`toIntegerOrNull` of each item.",
        |call| each(call, to_integer),
    ),
    scalar(
        "toIntegerOrNull",
        ANY,
        Types::INTEGER,
        "`toInteger`, with null in place of an error.",
        |call| Ok(to_integer(call.value(0))),
    ),
    scalar(
        "toString",
        &[required("value", PRINTABLE)],
        Types::STRING,
        "The value as text. Temporal values take the form of ISO 8601.",
        |call| Ok(to_string(call.value(0))),
    ),
    scalar(
        "toStringList",
        LIST,
        Types::LIST,
        "`toStringOrNull` of each item.",
        |call| each(call, to_string),
    ),
    scalar(
        "toStringOrNull",
        ANY,
        Types::STRING,
        "`toString`, with null in place of an error.",
        |call| Ok(to_string(call.value(0))),
    ),
];

fn each(call: &Call, convert: fn(&Value) -> Value) -> Result<Value> {
    call.reserve(1, call.value(0).size_bytes())?;
    Value::List(call.list(0).iter().map(convert).collect::<List>()).within_limits()
}

fn to_boolean(value: &Value) -> Value {
    match value {
        Value::Bool(value) => Value::Bool(*value),
        Value::Int(value) => Value::Bool(*value != 0),
        Value::String(text) if text.trim().eq_ignore_ascii_case("true") => Value::Bool(true),
        Value::String(text) if text.trim().eq_ignore_ascii_case("false") => Value::Bool(false),
        _ => Value::Null,
    }
}

fn to_float(value: &Value) -> Value {
    let Some(text) = value.as_str().map(str::trim) else {
        return value.as_number().into();
    };
    // Rust also reads `inf` and `nan`, in any case.
    let word = text.trim_start_matches(['+', '-']);
    let is_number = !word.starts_with(char::is_alphabetic) || matches!(word, "NaN" | "Infinity");
    text.parse::<f64>().ok().filter(|_| is_number).into()
}

fn to_integer(value: &Value) -> Value {
    let truncated =
        |float: f64| (float >= i64::MIN as f64 && float < i64::MAX as f64).then_some(float as i64);
    match value {
        Value::Int(value) => Some(*value),
        Value::Bool(value) => Some(i64::from(*value)),
        Value::Float(value) => truncated(*value),
        Value::String(text) if text.contains(['e', 'E']) => {
            to_float(value).as_number().and_then(truncated)
        }
        // The digits before the point are read as an integer, because a float would round them.
        Value::String(text) => {
            to_float(value)
                .as_number()
                .and_then(|_| match text.trim().split('.').next()? {
                    "" | "+" | "-" => Some(0),
                    whole => whole.parse().ok(),
                })
        }
        _ => None,
    }
    .into()
}

fn to_integer_or_error(call: &Call) -> Result<Value> {
    match to_integer(call.value(0)) {
        Value::Null => match to_float(call.value(0)) {
            Value::Null => Ok(Value::Null),
            number => Err(call.invalid(format!(
                "{number} does not fit a 64-bit integer; use toIntegerOrNull()"
            ))),
        },
        integer => Ok(integer),
    }
}

fn to_string(value: &Value) -> Value {
    value.to_text().into()
}
