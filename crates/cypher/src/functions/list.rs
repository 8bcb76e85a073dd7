//! Functions of lists and maps.

use std::cmp::Ordering;

use rustc_hash::FxHashSet;

use super::aggregator::Total;
use super::call::length;
use super::{Call, Function, Parameter, optional, required, scalar};
use crate::value::{List, Map, Types, operators};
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
    scalar(
        "apoc.any.property",
        &[required("map", Types::MAP), required("key", Types::STRING)],
        Types::ANY,
        "The value of a key.",
        |call| operators::property(call.value(0), call.text(1)),
    ),
    scalar(
        "apoc.coll.avg",
        LIST,
        Types::FLOAT,
        "The mean of a list of numbers.",
        |call| total(call)?.mean(call.list(0).len() as i64),
    ),
    scalar(
        "apoc.coll.contains",
        &[required("list", Types::LIST), required("value", Types::ANY)],
        Types::BOOLEAN,
        "Whether a list has an item.",
        |call| Ok(call.list(0).contains(call.value(1)).into()),
    ),
    scalar(
        "apoc.coll.flatten",
        LIST,
        Types::LIST,
        "The items, with those of each inner list in its place.",
        flatten,
    ),
    scalar(
        "apoc.coll.max",
        LIST,
        Types::ANY,
        "The largest item that is not null.",
        |call| extreme(call, Ordering::Greater),
    ),
    scalar(
        "apoc.coll.min",
        LIST,
        Types::ANY,
        "The smallest item that is not null.",
        |call| extreme(call, Ordering::Less),
    ),
    scalar(
        "apoc.coll.sort",
        LIST,
        Types::LIST,
        "The items in the order of `ORDER BY`. They must hold no nodes, relationships or paths.",
        sort,
    ),
    scalar(
        "apoc.coll.sum",
        LIST,
        Types::FLOAT,
        "The sum of a list of numbers.",
        |call| Ok(total(call)?.sum()?.as_number().into()),
    ),
    scalar(
        "apoc.coll.toSet",
        LIST,
        Types::LIST,
        "The first of each distinct item.",
        to_set,
    ),
    scalar(
        "apoc.map.merge",
        &[
            required("first", Types::MAP),
            required("second", Types::MAP),
        ],
        Types::MAP,
        "The entries of both maps. Those of the second win.",
        |call| Value::map(call.map(0).iter().chain(call.map(1)).cloned()),
    ),
    scalar(
        "apoc.map.removeKeys",
        &[required("map", Types::MAP), required("keys", Types::LIST)],
        Types::MAP,
        "A map without some keys.",
        remove_keys,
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

fn total(call: &Call) -> Result<Total> {
    let mut total = Total::default();
    for item in call.list(0) {
        total.add(
            &item
                .as_number()
                .ok_or_else(|| call.wrong_item("numbers", item))?
                .into(),
            false,
        )?;
    }
    Ok(total)
}

fn flatten(call: &Call) -> Result<Value> {
    call.reserve(1, call.value(0).size_bytes())?;
    let items = call.list(0).iter().flat_map(Value::as_items);
    Ok(items.cloned().collect::<List>().into())
}

/// The items of a list that can be ordered without the graph.
fn plain_items<'a>(call: &Call<'a>) -> Result<&'a List> {
    if call.value(0).holds_entity() {
        return Err(call.invalid(
            "nodes, relationships and paths cannot be ordered here; use UNWIND and ORDER BY",
        ));
    }
    Ok(call.list(0))
}

fn extreme(call: &Call, better: Ordering) -> Result<Value> {
    let items = plain_items(call)?.iter().filter(|item| !item.is_null());
    Ok(items
        .reduce(|best, item| {
            if item.order_plain(best) == better {
                item
            } else {
                best
            }
        })
        .cloned()
        .into())
}

fn sort(call: &Call) -> Result<Value> {
    let mut items = plain_items(call)?.to_vec();
    items.sort_by(Value::order_plain);
    Ok(items.into())
}

fn to_set(call: &Call) -> Result<Value> {
    let mut seen = FxHashSet::default();
    Ok(call
        .list(0)
        .iter()
        .filter(|item| seen.insert(*item))
        .cloned()
        .collect::<List>()
        .into())
}

fn remove_keys(call: &Call) -> Result<Value> {
    let removed: FxHashSet<&str> = call.texts(1)?.into_iter().collect();
    Ok(call
        .map(0)
        .iter()
        .filter(|(key, _)| !removed.contains(&**key))
        .cloned()
        .collect::<Map>()
        .into())
}
