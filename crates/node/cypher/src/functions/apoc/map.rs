//! `apoc.map.*`

use std::collections::BTreeMap;
use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{KEYED, any, collected, flag, list, text};
use crate::functions::{Body, Call, Function, Parameter, Source, optional, required, scalar};
use crate::value::{Map, Types, excerpt};
use crate::{Result, Value};

type Entries = Vec<(Arc<str>, Value)>;

const MAP: Parameter = required("map", KEYED);
const CONFIG: Parameter = optional("config", Types::MAP);
const KEYS_AND_DEFAULTS: &[Parameter] = &[
    MAP,
    list("keys"),
    optional("defaults", Types::LIST),
    flag("fail"),
];

const fn of_map(
    name: &'static str,
    parameters: &'static [Parameter],
    description: &'static str,
    body: Body,
) -> Function {
    scalar(name, parameters, Types::MAP, description, body).reading(Source::Entities)
}

#[rustfmt::skip]
pub(super) const FUNCTIONS: &[Function] = &[
    of_map("apoc.map.clean", &[MAP, list("keys"), list("values")], "A map without some keys, some values and nulls.", clean),
    of_map("apoc.map.flatten", &[MAP, optional("delimiter", Types::STRING)],
        "The entries of inner maps under joined keys, such as `a.b`.", flatten),
    of_map("apoc.map.fromLists", &[list("keys"), list("values")], "A map of each key and the value at its position.",
        |call| Value::map(zipped(call, 0)?)).taking_null(),
    of_map("apoc.map.fromPairs", &[list("pairs")], "A map of lists of a key and a value.", |call| Value::map(paired(call, 0)?)).taking_null(),
    of_map("apoc.map.fromValues", &[list("values")], "A map of a list of keys and values in turns.",
        |call| Value::map(alternating(call, 0))).taking_null(),
    scalar("apoc.map.get", &[MAP, text("key"), optional("default", Types::ANY), flag("fail")], Types::ANY,
        "The value of a key, or the default. Without one, a missing key is an error unless `fail` is false.",
        |call| found(call, &call.keyed(0)?, call.value(1), call.optional(2))).reading(Source::Entities).taking_null(),
    of_map("apoc.map.groupBy", &[list("values"), text("key")], "The last item with each value of a key, under that value.",
        |call| Value::map(grouped(call)?.into_iter().map(|(key, mut items)| (key, items.pop().into())))),
    of_map("apoc.map.groupByMulti", &[list("values"), text("key")], "The items with each value of a key, under that value.",
        |call| Value::map(grouped(call)?.into_iter().map(|(key, items)| (key, items.into())))),
    of_map("apoc.map.merge", &[required("first", KEYED), required("second", KEYED)], "The entries of both maps. Those of the second win.",
        |call| extended(call, call.keyed(1)?.entries().to_vec())).taking_null(),
    of_map("apoc.map.mergeList", &[list("maps")], "The entries of all maps. Later ones win.", merge_list),
    scalar("apoc.map.mget", KEYS_AND_DEFAULTS, Types::LIST, "`apoc.map.get` for each key.",
        |call| collected(picked(call)?.into_iter().map(|it| it.1))).reading(Source::Entities),
    of_map("apoc.map.removeKey", &[MAP, text("key"), CONFIG], "A map without a key. With `{recursive: true}`, inner maps lose it too.",
        |call| remove(call, vec![call.text(1)])),
    of_map("apoc.map.removeKeys", &[MAP, list("keys"), CONFIG], "The same for several keys.", |call| remove(call, call.texts(1)?)),
    of_map("apoc.map.setEntry", &[MAP, text("key"), any("value")], "The same as `apoc.map.setKey`.", set_key).taking_null(),
    of_map("apoc.map.setKey", &[MAP, text("key"), any("value")], "A map with one more entry.", set_key).taking_null(),
    of_map("apoc.map.setLists", &[MAP, list("keys"), list("values")], "A map with the entries of `apoc.map.fromLists`.",
        |call| extended(call, zipped(call, 1)?)).taking_null(),
    of_map("apoc.map.setPairs", &[MAP, list("pairs")], "A map with the entries of `apoc.map.fromPairs`.",
        |call| extended(call, paired(call, 1)?)).taking_null(),
    of_map("apoc.map.setValues", &[MAP, list("values")], "A map with the entries of `apoc.map.fromValues`.",
        |call| extended(call, alternating(call, 1))).taking_null(),
    scalar("apoc.map.sortedProperties", &[MAP, flag("ignoreCase")], Types::LIST, "Lists of a key and its value, in the order of the keys.",
        sorted).reading(Source::Entities),
    of_map("apoc.map.submap", KEYS_AND_DEFAULTS, "A map of some keys, with the values of `apoc.map.mget`.", |call| Value::map(picked(call)?)),
    scalar("apoc.map.values", &[MAP, optional("keys", Types::LIST), flag("addNullsForMissing")], Types::LIST,
        "The values of some keys.", values).reading(Source::Entities),
];

pub(super) fn key_text(key: &Value) -> Arc<str> {
    key.to_text().unwrap_or_else(|| key.to_string().into())
}

fn entry(key: &Value, value: Option<&Value>) -> Option<(Arc<str>, Value)> {
    (!key.is_null()).then(|| (key_text(key), value.cloned().unwrap_or_default()))
}

fn zipped(call: &Call, first: usize) -> Result<Entries> {
    let (keys, values) = (call.items(first), call.items(first + 1));
    if keys.len() != values.len() {
        return Err(call.invalid(format!(
            "there are {} keys and {} values; give as many of each",
            keys.len(),
            values.len()
        )));
    }
    Ok(keys
        .iter()
        .zip(values)
        .filter_map(|it| entry(it.0, Some(it.1)))
        .collect())
}

fn paired(call: &Call, index: usize) -> Result<Entries> {
    let mut entries = Entries::new();
    for pair in call.items(index) {
        let pair = pair
            .as_list()
            .ok_or_else(|| call.wrong_item("lists", pair))?;
        entries.extend(pair.first().and_then(|key| entry(key, pair.get(1))));
    }
    Ok(entries)
}

fn alternating(call: &Call, index: usize) -> Entries {
    call.items(index)
        .chunks(2)
        .filter_map(|it| entry(&it[0], it.get(1)))
        .collect()
}

fn extended(call: &Call, entries: Entries) -> Result<Value> {
    Value::map(call.keyed(0)?.iter().cloned().chain(entries))
}

fn set_key(call: &Call) -> Result<Value> {
    extended(call, Vec::from_iter(entry(call.value(1), call.optional(2))))
}

fn merge_list(call: &Call) -> Result<Value> {
    let mut entries = Entries::new();
    for item in call.items(0) {
        entries.extend_from_slice(call.entries_of(item)?.entries());
    }
    Value::map(entries)
}

fn clean(call: &Call) -> Result<Value> {
    let (keys, values) = (
        FxHashSet::from_iter(call.texts(1)?),
        FxHashSet::from_iter(call.items(2)),
    );
    let map = call.keyed(0)?;
    let kept = map
        .iter()
        .filter(|(key, it)| !it.is_null() && !keys.contains(&**key) && !values.contains(it));
    Value::map(kept.cloned())
}

fn flatten(call: &Call) -> Result<Value> {
    let (mut entries, mut pending, mut bytes) =
        (Entries::new(), vec![(String::new(), call.keyed(0)?)], 0);
    while let Some((prefix, map)) = pending.pop() {
        for (key, value) in &map {
            let key = format!("{prefix}{key}");
            bytes += key.len();
            call.reserve(1, bytes)?;
            match value {
                Value::Map(inner) => pending.push((key + call.text_or(1, "."), inner.clone())),
                other => entries.push((key.into(), other.clone())),
            }
        }
    }
    Value::map(entries)
}

/// Argument 3 says whether a missing key without a default is an error.
fn found(call: &Call, map: &Map, key: &Value, default: Option<&Value>) -> Result<Value> {
    let key = key_text(key);
    match map.get(&key).or(default.filter(|it| !it.is_null())) {
        None if call.flag_or(3, true) => Err(call.invalid(format!(
            "the map has no key {}; give a default",
            excerpt(&key)
        ))),
        value => Ok(value.cloned().into()),
    }
}

fn picked(call: &Call) -> Result<Entries> {
    let (map, keys) = (call.keyed(0)?, call.items(1).iter().enumerate());
    keys.map(|(at, key)| {
        Ok((
            key_text(key),
            found(call, &map, key, call.items(2).get(at))?,
        ))
    })
    .collect()
}

fn grouped(call: &Call) -> Result<BTreeMap<Arc<str>, Vec<Value>>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for item in call.items(0) {
        if let Some(key) = call
            .entries_of(item)?
            .get(call.text(1))
            .filter(|it| !it.is_null())
        {
            groups.entry(key_text(key)).or_default().push(item.clone());
        }
    }
    Ok(groups)
}

fn remove(call: &Call, keys: Vec<&str>) -> Result<Value> {
    let is_recursive = call.keyed(2)?.get("recursive") == Some(&Value::Bool(true));
    Ok(without(
        &call.keyed(0)?.into(),
        &keys.into_iter().collect(),
        is_recursive,
    ))
}

fn without(value: &Value, keys: &FxHashSet<&str>, is_recursive: bool) -> Value {
    let inner = |it: &Value| {
        if is_recursive {
            without(it, keys, true)
        } else {
            it.clone()
        }
    };
    match value {
        Value::Map(map) => {
            let kept = map.iter().filter(|it| !keys.contains(&*it.0));
            Value::Map(kept.map(|(key, it)| (Arc::clone(key), inner(it))).collect())
        }
        Value::List(items) => Value::List(items.iter().map(inner).collect()),
        other => other.clone(),
    }
}

fn sorted(call: &Call) -> Result<Value> {
    let mut entries = call.keyed(0)?.entries().to_vec();
    if call.flag_or(1, true) {
        entries.sort_by_cached_key(|it| it.0.to_lowercase());
    }
    collected(entries.into_iter().map(|(key, it)| vec![key.into(), it]))
}

fn values(call: &Call) -> Result<Value> {
    let map = call.keyed(0)?;
    let values = call.items(1).iter().map(|it| map.get(&key_text(it)));
    collected(
        values
            .filter(|it| it.is_some() || call.flag_or(2, false))
            .map(Option::<&Value>::cloned),
    )
}
