//! Functions of any value.

use super::{Call, Function, Source, required, scalar};
use crate::value::Types;
use crate::{Result, Value};

pub(super) const FUNCTIONS: &[Function] = &[
    scalar(
        "coalesce",
        &[required("value", Types::ANY)],
        Types::ANY,
        "The first value that is not null.",
        |call| {
            Ok(call
                .arguments
                .iter()
                .find(|value| !value.is_null())
                .cloned()
                .into())
        },
    )
    .variadic()
    .taking_null(),
    scalar(
        "exists",
        &[required("value", Types::ANY)],
        Types::BOOLEAN,
        "The same as `value IS NOT NULL`.",
        |call| Ok(Value::Bool(!call.value(0).is_null())),
    )
    .taking_null(),
    // After a `LOAD CSV`, the planner replaces these two.
    scalar(
        "file",
        &[],
        Types::STRING,
        "The file that `LOAD CSV` is reading, or null.",
        |_| Ok(Value::Null),
    ),
    scalar(
        "linenumber",
        &[],
        Types::INTEGER,
        "The line on which the row of `LOAD CSV` begins, or null.",
        |_| Ok(Value::Null),
    ),
    scalar(
        "nullIf",
        &[required("value", Types::ANY), required("other", Types::ANY)],
        Types::ANY,
        "Null if the two are equal, and otherwise the first.",
        null_if,
    )
    .taking_null(),
    scalar(
        "randomUUID",
        &[],
        Types::STRING,
        "A random UUID of version 4.",
        random_uuid,
    )
    .reading(Source::Random),
    scalar(
        "valueType",
        &[required("value", Types::ANY)],
        Types::STRING,
        "The type of a value, such as `LIST<INTEGER NOT NULL> NOT NULL`.",
        |call| Ok(describe_types(&[call.value(0)]).into()),
    )
    .taking_null(),
];

fn null_if(call: &Call) -> Result<Value> {
    Ok(if call.value(0).equals(call.value(1)) == Some(true) {
        Value::Null
    } else {
        call.value(0).clone()
    })
}

pub(super) fn random_uuid(call: &Call) -> Result<Value> {
    const VERSION_AND_VARIANT: u128 = (0xF << 76) | (0b11 << 62);
    let random = (u128::from(call.random()) << 64) | u128::from(call.random());
    let hex = format!(
        "{:032x}",
        (random & !VERSION_AND_VARIANT) | (4 << 76) | (0b10 << 62)
    );
    Ok([
        &hex[..8],
        &hex[8..12],
        &hex[12..16],
        &hex[16..20],
        &hex[20..],
    ]
    .join("-")
    .into())
}

/// The union of the types of some values. All lists among them are described as one.
fn describe_types(values: &[&Value]) -> String {
    let types = values
        .iter()
        .fold(Types::NONE, |types, value| types.or(Types::of(value)));
    let others = types.without(Types::NULL);
    if others == Types::NONE {
        return types.to_string();
    }
    let suffix = if types == others { " NOT NULL" } else { "" };
    let describe = |name: &str| {
        if name != "LIST" {
            return format!("{name}{suffix}");
        }
        let items: Vec<&Value> = values
            .iter()
            .filter_map(|value| value.as_list())
            .flatten()
            .collect();
        format!("LIST<{}>{suffix}", describe_types(&items))
    };
    others.names().map(describe).collect::<Vec<_>>().join(" | ")
}
