//! Takes the record of a schema apart by the names of its definitions, and puts it together again, for a merge.

use std::collections::BTreeMap;

use super::MemoryImage;
use crate::model::{SCHEMA_PAGE_PREFIX, Value};
use crate::transaction::definitions::{LISTED_DEFINITIONS, entries, lines, name_in};
use crate::transaction::{DEFINITIONS_PROPERTY, Definition, UNIQUE_PROPERTY};
use crate::value::{join_properties, split_properties};

/// A constraint has an entry in both lists, and an index only in the first.
const LISTS: [&str; 2] = [DEFINITIONS_PROPERTY, UNIQUE_PROPERTY];

/// A definition as its entry in each of the [`LISTS`].
type Entries = [Option<Value>; 2];

#[derive(Default)]
pub(super) struct Definitions {
    /// In the order of the record.
    pub names: Vec<String>,
    pub by_name: BTreeMap<String, Entries>,
    pub has_pages: bool,
}

impl Definitions {
    pub fn of(schema: Option<&MemoryImage>) -> Self {
        let mut all = Self::default();
        let Some(schema) = schema.map(|it| &it.memory.values) else {
            return all;
        };
        for (list, key) in LISTS.into_iter().enumerate() {
            for entry in entries(schema, key) {
                if let Some(name) = name_in(entry) {
                    all.named(name)[list] = Some(entry.clone());
                }
            }
        }
        for definition in lines(schema).filter_map(Definition::of_line) {
            *all.named(&definition.name) = definition.to_entries();
            all.has_pages = true;
        }
        all
    }

    fn named(&mut self, name: &str) -> &mut Entries {
        self.by_name.entry(name.to_owned()).or_insert_with(|| {
            self.names.push(name.to_owned());
            Entries::default()
        })
    }
}

/// Returns `None` without definitions, since an empty schema has no record. The result has pages only if a side has,
/// so the merges of earlier releases replay to the same bytes.
pub(super) fn with_definitions(
    schema: &MemoryImage,
    definitions: &[&Entries],
    has_pages: bool,
) -> Option<MemoryImage> {
    if definitions.is_empty() {
        return None;
    }
    let (mut listed, mut paged) = (Vec::new(), Vec::new());
    for entries in definitions {
        let is_full = has_pages && listed.len() >= LISTED_DEFINITIONS;
        match (entries[0].as_ref().filter(|_| is_full)).and_then(Definition::of_entry) {
            Some(definition) => paged.push(definition),
            None => listed.push(entries),
        }
    }
    let mut schema = schema.clone();
    let mut all = join_properties(schema.memory.properties, schema.memory.values);
    all.retain(|key, _| !key.starts_with(SCHEMA_PAGE_PREFIX));
    for (list, key) in LISTS.into_iter().enumerate() {
        let entries = listed.iter().filter_map(|it| it[list].clone());
        all.insert(key.to_owned(), Value::List(entries.collect()));
    }
    paged.iter().for_each(|it| it.add_to(&mut all));
    (schema.memory.properties, schema.memory.values) = split_properties(all);
    Some(schema)
}
