//! `apoc.coll.*`

use std::cmp::Ordering;

use rustc_hash::{FxHashMap, FxHashSet};

use super::{any, collected, flag, list, text, whole};
use crate::functions::aggregator::Total;
use crate::functions::{Call, Function, Parameter, Source, optional, scalar};
use crate::value::{List, Map, Types, operators};
use crate::{Result, Value};

const LIST: &[Parameter] = &[list("list")];
const TWO_LISTS: &[Parameter] = &[list("first"), list("second")];
const LIST_AND_VALUE: &[Parameter] = &[list("list"), any("value")];
const PLACED_VALUE: &[Parameter] = &[list("list"), whole("index"), any("value")];
const LIST_AND_KEY: &[Parameter] = &[list("list"), text("key")];

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    scalar("apoc.coll.avg", LIST, Types::FLOAT, "The mean of a list of numbers.",
        |call| total(call)?.mean(call.list(0).len() as i64)),
    scalar("apoc.coll.contains", LIST_AND_VALUE, Types::BOOLEAN, "Whether a list has an item.",
        |call| Ok(call.items(0).contains(call.value(1)).into())).taking_null(),
    scalar("apoc.coll.containsAll", TWO_LISTS, Types::BOOLEAN, "Whether the first list has all items of the second.",
        |call| Ok((!call.items(0).is_empty() && !call.value(1).is_null() && set_of(call, 1).is_subset(&set_of(call, 0))).into())).taking_null(),
    scalar("apoc.coll.containsDuplicates", LIST, Types::BOOLEAN, "Whether an item occurs twice.",
        |call| Ok((set_of(call, 0).len() < call.items(0).len()).into())).taking_null(),
    scalar("apoc.coll.different", LIST, Types::BOOLEAN, "Whether no item occurs twice.",
        |call| Ok((!call.value(0).is_null() && set_of(call, 0).len() == call.items(0).len()).into())).taking_null(),
    scalar("apoc.coll.disjunction", TWO_LISTS, Types::LIST, "The distinct items that only one list has.",
        |call| distinct(sifted(call, (0, 1), false).chain(sifted(call, (1, 0), false)))).taking_null(),
    scalar("apoc.coll.dropDuplicateNeighbors", LIST, Types::LIST, "The first of each run of equal items.",
        |call| collected(call.items(0).chunk_by(|a, b| a == b).map(|it| it[0].clone()))),
    scalar("apoc.coll.duplicates", LIST, Types::LIST, "The items that occur more than once.",
        |call| collected(counted(call.items(0)).into_iter().filter(|it| it.1 > 1).map(|it| it.0.clone()))).taking_null(),
    scalar("apoc.coll.duplicatesWithCount", LIST, Types::LIST, "The same, as maps of `item` and `count`.",
        |call| frequencies(call, 2)).taking_null(),
    scalar("apoc.coll.fill", &[any("value"), whole("count")], Types::LIST, "A value, so many times.", fill),
    scalar("apoc.coll.flatten", &[list("list"), flag("recursive")], Types::LIST,
        "The items, with those of each inner list in its place.", flatten).taking_null(),
    scalar("apoc.coll.frequencies", LIST, Types::LIST, "A map of `item` and `count` for each distinct item.",
        |call| frequencies(call, 1)).taking_null(),
    scalar("apoc.coll.frequenciesAsMap", LIST, Types::MAP, "The count of each distinct item, under its text.",
        |call| Value::map(counted(call.items(0)).into_iter().map(|it| (super::map::key_text(it.0), it.1.into())))).taking_null(),
    scalar("apoc.coll.indexOf", LIST_AND_VALUE, Types::INTEGER, "The first position of an item, or -1.",
        |call| Ok(call.items(0).iter().position(|it| it == call.value(1)).map_or(-1, |it| it as i64).into())).taking_null(),
    scalar("apoc.coll.insert", PLACED_VALUE, Types::LIST, "The list with a value before a position.",
        |call| spliced(call, 0, std::slice::from_ref(call.value(2)))).taking_null(),
    scalar("apoc.coll.insertAll", &[list("list"), whole("index"), list("values")], Types::LIST,
        "The list with values before a position.", |call| spliced(call, 0, call.items(2))).taking_null(),
    scalar("apoc.coll.intersection", TWO_LISTS, Types::LIST, "The distinct items that both lists have.",
        |call| distinct(sifted(call, (0, 1), true))).taking_null(),
    scalar("apoc.coll.isEqualCollection", TWO_LISTS, Types::BOOLEAN, "Whether the lists have the same items equally often.",
        |call| Ok((call.value(0).is_null() == call.value(1).is_null() && FxHashMap::from_iter(counted(call.items(0))) == FxHashMap::from_iter(counted(call.items(1)))).into())).taking_null(),
    scalar("apoc.coll.max", LIST, Types::ANY, "The largest item that is not null.", |call| extreme(call, Ordering::Greater)),
    scalar("apoc.coll.min", LIST, Types::ANY, "The smallest item that is not null.", |call| extreme(call, Ordering::Less)),
    scalar("apoc.coll.occurrences", LIST_AND_VALUE, Types::INTEGER, "How often a list has an item.",
        |call| Ok((call.items(0).iter().filter(|it| *it == call.value(1)).count() as i64).into())).taking_null(),
    scalar("apoc.coll.pairs", LIST, Types::LIST, "Each item with the next, and the last with null.",
        |call| zipped(call.items(0), call.items(0).get(1..).unwrap_or_default())),
    scalar("apoc.coll.pairsMin", LIST, Types::LIST, "Each item with the next.",
        |call| collected(call.items(0).windows(2).map(<[Value]>::to_vec))),
    scalar("apoc.coll.partition", &[list("list"), whole("size")], Types::LIST, "The list in parts of a size.", partition),
    scalar("apoc.coll.randomItem", LIST, Types::ANY, "A random item, or null.",
        |call| Ok(call.items(0).get(call.random_below(call.items(0).len().max(1))).cloned().into())).reading(Source::Random),
    scalar("apoc.coll.randomItems", &[list("list"), whole("count"), flag("allowRepick")], Types::LIST, "Some random items.",
        random_items).reading(Source::Random).taking_null(),
    scalar("apoc.coll.remove", &[list("list"), whole("index"), optional("length", Types::NUMBER)], Types::LIST,
        "The list without the items from a position on, one by default.", |call| spliced(call, call.position(2, 1)?.unwrap_or(0), &[])),
    scalar("apoc.coll.removeAll", TWO_LISTS, Types::LIST, "The items of the first list that the second lacks.",
        |call| unless_null(call, collected(sifted(call, (0, 1), false).cloned()))).taking_null(),
    scalar("apoc.coll.runningTotal", LIST, Types::LIST, "The sum up to each number.", running_total),
    scalar("apoc.coll.set", PLACED_VALUE, Types::LIST, "The list with another value at a position.",
        |call| spliced(call, 1, std::slice::from_ref(call.value(2)))).taking_null(),
    scalar("apoc.coll.shuffle", LIST, Types::LIST, "The items in random order.",
        |call| Ok(shuffled(call).into())).reading(Source::Random).taking_null(),
    scalar("apoc.coll.sort", LIST, Types::LIST,
        "The items in the order of `ORDER BY`. They must hold no nodes, relationships or paths.", sort).taking_null(),
    scalar("apoc.coll.sortMaps", LIST_AND_KEY, Types::LIST, "Maps by a key, the largest first. With `^key`, the smallest first.",
        |call| collected(sorted_by(call, &[call.text_or(1, "")])?)).reading(Source::Entities).taking_null(),
    scalar("apoc.coll.sortMulti", &[list("list"), optional("keys", Types::LIST), optional("limit", Types::NUMBER), optional("skip", Types::NUMBER)],
        Types::LIST, "The same by several keys.", sort_multi).reading(Source::Entities),
    scalar("apoc.coll.sortNodes", LIST_AND_KEY, Types::LIST, "The same for nodes.",
        |call| collected(sorted_by(call, &[call.text_or(1, "")])?)).reading(Source::Entities).taking_null(),
    scalar("apoc.coll.subtract", TWO_LISTS, Types::LIST, "The distinct items of the first list that the second lacks.",
        |call| unless_null(call, distinct(sifted(call, (0, 1), false)))).taking_null(),
    scalar("apoc.coll.sum", LIST, Types::FLOAT, "The sum of a list of numbers.", |call| Ok(total(call)?.sum()?.as_number().into())),
    scalar("apoc.coll.sumLongs", LIST, Types::INTEGER, "The sum of the whole parts of a list of numbers.", sum_whole),
    scalar("apoc.coll.toSet", LIST, Types::LIST, "The first of each distinct item.", |call| distinct(call.items(0).iter())),
    scalar("apoc.coll.union", TWO_LISTS, Types::LIST, "The distinct items of both lists.",
        |call| distinct(call.items(0).iter().chain(call.items(1)))).taking_null(),
    scalar("apoc.coll.unionAll", TWO_LISTS, Types::LIST, "All items of both lists.",
        |call| collected(call.items(0).iter().chain(call.items(1)).cloned())).taking_null(),
    scalar("apoc.coll.zip", TWO_LISTS, Types::LIST, "Each item of the first list with that of the second, or with null.",
        |call| zipped(call.items(0), call.items(1))),
];

fn unless_null(call: &Call, result: Result<Value>) -> Result<Value> {
    if call.value(0).is_null() {
        Ok(Value::Null)
    } else {
        result
    }
}

fn set_of<'a>(call: &Call<'a>, index: usize) -> FxHashSet<&'a Value> {
    call.items(index).iter().collect()
}

/// The items of one argument that another has, or lacks.
fn sifted<'a>(
    call: &Call<'a>,
    (own, other): (usize, usize),
    is_shared: bool,
) -> impl Iterator<Item = &'a Value> + use<'a> {
    let others = set_of(call, other);
    call.items(own)
        .iter()
        .filter(move |it| others.contains(it) == is_shared)
}

pub(super) fn distinct<'a>(items: impl Iterator<Item = &'a Value>) -> Result<Value> {
    let mut seen = FxHashSet::default();
    collected(items.filter(|it| seen.insert(*it)).cloned())
}

/// In the order of first occurrence.
fn counted(items: &[Value]) -> Vec<(&Value, i64)> {
    let (mut places, mut counts) = (FxHashMap::default(), Vec::new());
    for item in items {
        let place = *places.entry(item).or_insert(counts.len());
        counts.resize(counts.len().max(place + 1), (item, 0));
        counts[place].1 += 1;
    }
    counts
}

fn frequencies(call: &Call, least: i64) -> Result<Value> {
    let counts = counted(call.items(0))
        .into_iter()
        .filter(|it| it.1 >= least);
    collected(
        counts
            .map(|(item, count)| Map::from_iter([("count", count.into()), ("item", item.clone())])),
    )
}

fn fill(call: &Call) -> Result<Value> {
    let count = call.position(1, 0)?.unwrap_or(0);
    call.reserve(count, call.value(0).size_bytes())?;
    collected(std::iter::repeat_n(call.value(0).clone(), count))
}

fn flatten(call: &Call) -> Result<Value> {
    call.reserve(1, call.value(0).size_bytes())?;
    let mut items = List::from_iter(call.items(0).iter().cloned());
    loop {
        items = items.iter().flat_map(Value::as_items).cloned().collect();
        if !call.flag_or(1, false) || items.iter().all(|it| it.as_list().is_none()) {
            return Ok(items.into());
        }
    }
}

/// Replaces `removed` items from the position in argument 1. A position outside the list, or a null, changes nothing.
fn spliced(call: &Call, removed: usize, added: &[Value]) -> Result<Value> {
    let items = call.items(0);
    let Some(at) = call.position(1, 0)?.filter(|it| {
        it.saturating_add(removed.min(1)) <= items.len()
            && !call.arguments.iter().any(Value::is_null)
    }) else {
        return Ok(call.value(0).clone());
    };
    let rest = items.get(at.saturating_add(removed)..).unwrap_or_default();
    Value::list([&items[..at], added, rest].concat())
}

fn zipped(first: &[Value], second: &[Value]) -> Result<Value> {
    let pairs = first.iter().enumerate();
    collected(pairs.map(|(at, it)| vec![it.clone(), second.get(at).cloned().unwrap_or_default()]))
}

fn partition(call: &Call) -> Result<Value> {
    let size = call.position(1, 0)?.filter(|it| *it > 0);
    let size = size.ok_or_else(|| call.invalid("the size must be at least 1"))?;
    collected(call.items(0).chunks(size).map(<[Value]>::to_vec))
}

fn shuffled(call: &Call) -> Vec<Value> {
    let mut items = call.items(0).to_vec();
    for at in 1..items.len() {
        items.swap(at, call.random_below(at + 1));
    }
    items
}

fn random_items(call: &Call) -> Result<Value> {
    let (items, count) = (call.items(0), call.position(1, 0)?.unwrap_or(0));
    if !call.flag_or(2, false) || items.is_empty() {
        return collected(shuffled(call).into_iter().take(count));
    }
    call.reserve(count, size_of::<Value>())?;
    collected((0..count).map(|_| items[call.random_below(items.len())].clone()))
}

fn numbers<'a>(call: &Call<'a>) -> Result<&'a List> {
    match call.list(0).iter().find(|it| it.as_number().is_none()) {
        Some(other) => Err(call.wrong_item("numbers", other)),
        None => Ok(call.list(0)),
    }
}

fn total(call: &Call) -> Result<Total> {
    let mut total = Total::default();
    for item in numbers(call)? {
        total.add(&item.as_number().into(), false)?;
    }
    Ok(total)
}

fn running_total(call: &Call) -> Result<Value> {
    let mut sums = Vec::<Value>::new();
    for item in numbers(call)? {
        sums.push(operators::add(
            sums.last().cloned().unwrap_or(Value::Int(0)),
            item.clone(),
            usize::MAX,
        )?);
    }
    Ok(sums.into())
}

fn sum_whole(call: &Call) -> Result<Value> {
    let whole = |it: &Value| {
        it.as_int()
            .unwrap_or(it.as_number().unwrap_or_default() as i64)
    };
    let sum = numbers(call)?
        .iter()
        .try_fold(0_i64, |sum, it| sum.checked_add(whole(it)));
    sum.map(Value::Int).ok_or_else(operators::integer_overflow)
}

/// Refuses values that cannot be ordered without the graph.
fn check_plain(call: &Call, value: &Value) -> Result<()> {
    match value.holds_entity() {
        true => Err(call.invalid(
            "nodes, relationships and paths cannot be ordered here; use UNWIND and ORDER BY",
        )),
        false => Ok(()),
    }
}

fn extreme(call: &Call, better: Ordering) -> Result<Value> {
    check_plain(call, call.value(0))?;
    let items = call.items(0).iter().filter(|item| !item.is_null());
    let best = items.reduce(|best, item| {
        if item.order_plain(best) == better {
            item
        } else {
            best
        }
    });
    Ok(best.cloned().into())
}

fn sort(call: &Call) -> Result<Value> {
    check_plain(call, call.value(0))?;
    let mut items = call.items(0).to_vec();
    items.sort_by(Value::order_plain);
    Ok(items.into())
}

/// Items that lack a key come last when it descends, and first when it ascends.
fn sorted_by(call: &Call, keys: &[&str]) -> Result<Vec<Value>> {
    let mut keyed = Vec::new();
    call.reserve(
        call.items(0).len().saturating_mul(keys.len()),
        size_of::<Value>(),
    )?;
    for item in call.items(0) {
        let map = call.entries_of(item)?;
        let values = Vec::from_iter(keys.iter().map(|it| {
            map.get(it.trim_start_matches('^'))
                .cloned()
                .unwrap_or_default()
        }));
        values.iter().try_for_each(|it| check_plain(call, it))?;
        keyed.push((values, item));
    }
    keyed.sort_by(|a, b| {
        let mut orders = keys.iter().zip(a.0.iter().zip(&b.0)).map(|(key, (a, b))| {
            let ascending = b.is_null().cmp(&a.is_null()).then_with(|| a.order_plain(b));
            if key.starts_with('^') {
                ascending
            } else {
                ascending.reverse()
            }
        });
        orders.find(|it| it.is_ne()).unwrap_or(Ordering::Equal)
    });
    Ok(keyed.into_iter().map(|it| it.1.clone()).collect())
}

fn sort_multi(call: &Call) -> Result<Value> {
    let keys = call.optional(1).map(|_| call.texts(1)).transpose()?;
    let items = sorted_by(call, &keys.unwrap_or_default())?.into_iter();
    let (limit, skip) = (call.position(2, -1)?, call.position(3, 0)?);
    collected(
        items
            .skip(skip.unwrap_or(0))
            .take(limit.unwrap_or(usize::MAX)),
    )
}
