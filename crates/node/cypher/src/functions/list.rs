//! Functions of lists and maps.

use super::call::length;
use super::{Call, Function, Parameter, optional, required, scalar};
use crate::value::{List, Types, operators};
use crate::{Error, ErrorKind, Result, Value};

const SEQUENCE: Types = Types::LIST.or(Types::STRING);
const LIST: &[Parameter] = &[required("list", Types::LIST)];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar(
        "head",
        LIST,
        Types::ANY,
        "The first item, or null.",
        |call| Ok(call.list(0).first().cloned().into()),
    ),
    scalar(
        "isEmpty",
        &[required("value", SEQUENCE.or(Types::MAP))],
        Types::BOOLEAN,
        "Whether a string, a list or a map is empty.",
        is_empty,
    ),
    scalar(
        "last",
        LIST,
        Types::ANY,
        "The last item, or null.",
        |call| Ok(call.list(0).last().cloned().into()),
    ),
    scalar(
        "range",
        &[
            required("start", Types::INTEGER),
            required("end", Types::INTEGER),
            optional("step", Types::INTEGER),
        ],
        Types::LIST,
        "The integers from `start` to `end`, both included.",
        range,
    )
    .checking_types(),
    scalar(
        "reverse",
        &[required("value", SEQUENCE)],
        SEQUENCE,
        "A list or a string backwards.",
        reverse,
    ),
    scalar(
        "size",
        &[required("value", SEQUENCE.or(Types::BYTES))],
        Types::INTEGER,
        "The number of items, characters or bytes.",
        size,
    ),
    scalar(
        "tail",
        LIST,
        Types::LIST,
        "All items but the first.",
        |call| operators::slice(call.value(0), Some(&Value::Int(1)), None),
    ),
];

fn is_empty(call: &Call) -> Result<Value> {
    Ok(Value::Bool(match call.value(0) {
        Value::String(text) => text.is_empty(),
        Value::Map(map) => map.is_empty(),
        _ => call.list(0).is_empty(),
    }))
}

fn size(call: &Call) -> Result<Value> {
    length(match call.value(0) {
        Value::String(text) => text.chars().count(),
        Value::Bytes(bytes) => bytes.len(),
        _ => call.list(0).len(),
    })
}

fn reverse(call: &Call) -> Result<Value> {
    Ok(match call.value(0) {
        Value::String(text) => text.chars().rev().collect::<String>().into(),
        _ => call.list(0).iter().rev().cloned().collect::<List>().into(),
    })
}

fn range(call: &Call) -> Result<Value> {
    if let Some(other) = call
        .arguments
        .iter()
        .find(|argument| argument.as_int().is_none())
    {
        let message = format!(
            "range() takes integers, not {}; use toInteger()",
            other.type_name()
        );
        return Err(Error::new(
            ErrorKind::Argument,
            "InvalidArgumentType",
            message,
        ));
    }
    let (start, end) = (i128::from(call.int(0)), i128::from(call.int(1)));
    let step = i128::from(call.optional(2).and_then(Value::as_int).unwrap_or(1));
    if step == 0 {
        return Err(Error::new(
            ErrorKind::Argument,
            "NumberOutOfRange",
            "the step of range() must not be 0",
        ));
    }
    let count = if (end - start).signum() == -step.signum() {
        0
    } else {
        (end - start) / step + 1
    };
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    call.reserve(count, size_of::<Value>())?;
    Ok((0..count)
        .map(|index| (start + index as i128 * step) as i64)
        .collect::<List>()
        .into())
}
