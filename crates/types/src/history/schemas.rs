//! Takes the record of a schema apart by the names of its definitions, and puts it together again, for a merge.

use std::collections::BTreeSet;

use super::MemoryImage;
use crate::model::{Value, set_property};
use crate::transaction::{DEFINITIONS_PROPERTY, UNIQUE_PROPERTY};

/// A constraint has an entry in both lists, and an index only in the first.
const LISTS: [&str; 2] = [DEFINITIONS_PROPERTY, UNIQUE_PROPERTY];

#[derive(PartialEq)]
pub(super) struct Definition<'a> {
    name: &'a str,
    /// Its entry in each of the [`LISTS`].
    entries: [Option<&'a Value>; 2],
}

fn name_of(entry: &Value) -> Option<&str> {
    let name = match entry {
        Value::Object(fields) => fields.get("name"),
        Value::List(items) => items.first(),
        _ => None,
    };
    name?.as_text()
}

pub(super) fn definitions(schema: Option<&MemoryImage>) -> Vec<Definition<'_>> {
    let mut all: Vec<Definition<'_>> = Vec::new();
    for (list, key) in LISTS.into_iter().enumerate() {
        let Some(Value::List(entries)) = schema.and_then(|it| it.memory.values.get(key)) else {
            continue;
        };
        for (name, entry) in entries.iter().filter_map(|it| Some((name_of(it)?, it))) {
            let known = all.iter().position(|it| it.name == name);
            let place = known.unwrap_or_else(|| {
                let entries = [None; 2];
                all.push(Definition { name, entries });
                all.len() - 1
            });
            all[place].entries[list] = Some(entry);
        }
    }
    all
}

/// Returns each name once, ours first.
pub(super) fn names<'a>(ours: &[Definition<'a>], theirs: &[Definition<'a>]) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    let names = ours.iter().chain(theirs).map(|it| it.name);
    names.filter(|name| seen.insert(*name)).collect()
}

pub(super) fn named<'a, 'b>(all: &'b [Definition<'a>], name: &str) -> Option<&'b Definition<'a>> {
    all.iter().find(|it| it.name == name)
}

/// Returns `None` without definitions, since an empty schema has no record.
pub(super) fn with_definitions(
    schema: &MemoryImage,
    definitions: &[&Definition<'_>],
) -> Option<MemoryImage> {
    if definitions.is_empty() {
        return None;
    }
    let mut schema = schema.clone();
    for (list, key) in LISTS.into_iter().enumerate() {
        let entries = definitions.iter().filter_map(|it| it.entries[list]);
        let entries = Value::List(entries.cloned().collect());
        let (properties, values) = (&mut schema.memory.properties, &mut schema.memory.values);
        set_property(properties, values, key.to_owned(), entries);
    }
    Some(schema)
}
