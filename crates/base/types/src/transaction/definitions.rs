//! The definitions in the properties of a schema (ADR 0055). The first ones are entries of two lists. Further ones are
//! lines of pages, so that a change logs one page, and a large record is copied without being parsed.
//!
//! What must hold: the names of kinds and the form of a line are a stored format.

use std::collections::BTreeSet;

use super::UniqueKey;
use crate::model::{SCHEMA_PAGE_PREFIX, Value, Values};

/// The property that lists indexes and constraints, each as an object with a `name`.
pub const DEFINITIONS_PROPERTY: &str = "definitions";
/// The property that lists the unique ones among them again, each as a [`UniqueKey`].
pub const UNIQUE_PROPERTY: &str = "unique";
pub(super) const UNIQUE_KIND: &str = "unique";
pub(super) const ON_NODES: &str = "node";
pub(super) const ON_EDGES: &str = "relationship";

/// The definitions that are written as entries of the lists.
pub(crate) const LISTED_DEFINITIONS: usize = 64;
/// A page of this size takes no further line.
const PAGE_BYTES: usize = 16 << 10;
/// The only field of a page. A bare text would be stored in the other map of the record.
const LINES: &str = "lines";
/// Ends each label and each property key in a line.
const NAME_END: char = '\u{1f}';

/// An index, a constraint or a projected graph.
#[derive(Clone, Debug, PartialEq)]
pub struct Definition {
    pub name: String,
    pub kind: String,
    pub is_on_edges: bool,
    pub labels: Vec<String>,
    pub properties: Vec<String>,
    /// An object.
    pub options: Value,
}

pub(super) fn field<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    match object {
        Value::Object(fields) => fields.get(name),
        _ => None,
    }
}

pub(crate) fn entries<'a>(schema: &'a Values, list: &str) -> &'a [Value] {
    (schema.get(list).and_then(Value::as_list)).unwrap_or_default()
}

/// The name in an entry of either list.
pub(crate) fn name_in(entry: &Value) -> Option<&str> {
    (field(entry, "name").or_else(|| entry.as_list()?.first()))?.as_text()
}

/// The text of each page. It has one line for each definition, which begins with the kind.
pub fn pages(schema: &Values) -> impl Iterator<Item = &str> {
    let pages = (schema.iter()).filter(|it| it.0.starts_with(SCHEMA_PAGE_PREFIX));
    pages.filter_map(|it| field(it.1, LINES)?.as_text())
}

pub(crate) fn lines(schema: &Values) -> impl Iterator<Item = &str> {
    pages(schema).flat_map(str::lines)
}

fn lines_in(page: &mut Value) -> Option<&mut String> {
    match page {
        Value::Object(fields) => match fields.get_mut(LINES)? {
            Value::Text(text) => Some(text),
            _ => None,
        },
        _ => None,
    }
}

/// Whether the properties of a schema define an index or a constraint.
#[must_use]
pub fn has_definitions(schema: &Values) -> bool {
    !entries(schema, DEFINITIONS_PROPERTY).is_empty() || pages(schema).next().is_some()
}

/// Removes the definitions with these names.
pub fn remove_definitions(schema: &mut Values, names: &BTreeSet<&str>) {
    let stays = |name: Option<&str>| name.is_none_or(|it| !names.contains(it));
    schema.retain(|key, value| {
        if let Value::List(entries) = value {
            entries.retain(|it| stays(name_in(it)));
        }
        let Some(text) = lines_in(value).filter(|_| key.starts_with(SCHEMA_PAGE_PREFIX)) else {
            return true;
        };
        let lines = text.split_inclusive('\n');
        *text = lines.filter(|it| stays(it.split('\t').nth(1))).collect();
        !text.is_empty()
    });
}

/// Adds to a scope's schema what it inherits from its space, except under the names that it uses itself.
pub fn add_inherited(own: &mut Values, of_space: &Values) {
    let taken = BTreeSet::from_iter(Definition::all(own, |_| true).map(|it| it.name));
    let inherited = Definition::all(of_space, |_| true).filter(|it| !taken.contains(&it.name));
    inherited.for_each(|it| it.add_to(own));
}

/// Removes from a scope's schema what it inherits from its space anyway.
pub fn remove_inherited(own: &mut Values, of_space: &Values) {
    let mut inherited = Vec::from_iter(Definition::all(of_space, |_| true));
    inherited.sort_by(|a, b| a.name.cmp(&b.name));
    let equal = Definition::all(own, |_| true).filter_map(|own| {
        let at = inherited.binary_search_by(|it| it.name.cmp(&own.name));
        at.ok().map(|at| &inherited[at]).filter(|it| **it == own)
    });
    let names = BTreeSet::from_iter(equal.map(|it| it.name.as_str()));
    remove_definitions(own, &names);
    // A record has an empty list among its simple properties, not among these.
    own.retain(|_, it| it.as_list().is_none_or(|it| !it.is_empty()));
}

impl Definition {
    /// Those of the lists, and those of the lines that are `wanted`. Other lines are not parsed.
    pub fn all(schema: &Values, wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = Self> {
        let mut listed = Vec::from_iter(Self::listed(schema));
        // A merge or a sync could take the two lists from different sides. This is the one that the partitions enforce.
        let unique = entries(schema, UNIQUE_PROPERTY).iter();
        let mut enforced = BTreeSet::from_iter(unique.filter_map(UniqueKey::of_entry));
        listed.retain(|it| it.unique_key().is_none_or(|key| enforced.remove(&key)));
        listed.extend(enforced.into_iter().map(|it| Self {
            name: it.name,
            kind: UNIQUE_KIND.to_owned(),
            is_on_edges: it.is_on_edges,
            labels: vec![it.label],
            properties: it.keys,
            options: Value::Object(Values::new()),
        }));
        let paged = lines(schema).filter(move |it| wanted(it));
        listed.into_iter().chain(paged.filter_map(Self::of_line))
    }

    pub(super) fn listed(schema: &Values) -> impl Iterator<Item = Self> {
        (entries(schema, DEFINITIONS_PROPERTY).iter()).filter_map(Self::of_entry)
    }

    /// An entry of another form is no definition.
    pub(crate) fn of_entry(entry: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_text().map(str::to_owned);
        let names = |key| -> Option<Vec<String>> {
            field(entry, key)?.as_list()?.iter().map(text).collect()
        };
        Some(Self {
            name: text(field(entry, "name")?)?,
            kind: text(field(entry, "kind")?)?,
            is_on_edges: field(entry, "entity")?.as_text()? != ON_NODES,
            labels: names("labels")?,
            properties: names("properties")?,
            options: field(entry, "options")?.clone(),
        })
    }

    /// Its entries in [`DEFINITIONS_PROPERTY`] and in [`UNIQUE_PROPERTY`].
    pub(crate) fn to_entries(&self) -> [Option<Value>; 2] {
        let text = |text: &str| Value::Text(text.to_owned());
        let names = |names: &[String]| Value::List(names.iter().map(|it| text(it)).collect());
        let fields = [
            ("name", text(&self.name)),
            ("kind", text(&self.kind)),
            ("entity", text(self.entity())),
            ("labels", names(&self.labels)),
            ("properties", names(&self.properties)),
            ("options", self.options.clone()),
        ];
        let entry = Value::Object(fields.map(|(key, it)| (key.to_owned(), it)).into());
        [Some(entry), self.unique_key().map(|it| it.to_entry())]
    }

    /// A line of another form is no definition.
    #[must_use]
    pub fn of_line(line: &str) -> Option<Self> {
        let fields = Vec::from_iter(line.split('\t'));
        let [kind, name, entity, labels, properties, options] = fields[..] else {
            return None;
        };
        let names = |all: &str| all.split_terminator(NAME_END).map(str::to_owned).collect();
        let byte = |at: usize| u8::from_str_radix(options.get(at..at + 2)?, 16).ok();
        let options: Option<Vec<u8>> = (0..options.len()).step_by(2).map(byte).collect();
        Some(Self {
            name: name.to_owned(),
            kind: kind.to_owned(),
            is_on_edges: entity == ON_EDGES,
            labels: names(labels),
            properties: names(properties),
            options: postcard::from_bytes(&options?).ok()?,
        })
    }

    /// `None` if a name has a control character, which could be taken for a separator.
    fn to_line(&self) -> Option<String> {
        let (Self { kind, name, .. }, entity) = (self, self.entity());
        let mut texts = [kind, name]
            .into_iter()
            .chain(&self.labels)
            .chain(&self.properties);
        if texts.any(|it| it.contains(char::is_control)) {
            return None;
        }
        let [labels, properties] = [&self.labels, &self.properties]
            .map(|names| String::from_iter(names.iter().map(|it| format!("{it}{NAME_END}"))));
        let options = postcard::to_vec(&self.options).ok()?;
        let options = String::from_iter(options.iter().map(|it| format!("{it:02x}")));
        Some(format!(
            "{kind}\t{name}\t{entity}\t{labels}\t{properties}\t{options}\n"
        ))
    }

    fn entity(&self) -> &'static str {
        if self.is_on_edges { ON_EDGES } else { ON_NODES }
    }

    pub(super) fn option(&self, name: &str) -> Option<&Value> {
        field(&self.options, name)
    }

    pub(super) fn unique_key(&self) -> Option<UniqueKey> {
        let is_unique = self.kind == UNIQUE_KIND && !self.properties.is_empty();
        Some(UniqueKey {
            label: self.labels.first().filter(|_| is_unique)?.clone(),
            name: self.name.clone(),
            is_on_edges: self.is_on_edges,
            keys: self.properties.clone(),
        })
    }

    /// Appends it to the lists while they are short, and otherwise to the first page that has room.
    pub fn add_to(&self, schema: &mut Values) {
        let is_full = entries(schema, DEFINITIONS_PROPERTY).len() >= LISTED_DEFINITIONS;
        let Some(line) = self.to_line().filter(|_| is_full) else {
            let lists = [DEFINITIONS_PROPERTY, UNIQUE_PROPERTY].into_iter();
            for (list, entry) in lists.zip(self.to_entries()) {
                let all = entries(schema, list).iter().cloned().chain(entry).collect();
                schema.insert(list.to_owned(), Value::List(all));
            }
            return;
        };
        let empty = || Value::Object([(LINES.to_owned(), Value::Text(String::new()))].into());
        for number in 0_u32.. {
            let page = format!("{SCHEMA_PAGE_PREFIX}{number:03}");
            if let Some(text) = lines_in(schema.get_or_insert_with(page, empty))
                && text.len() < PAGE_BYTES
            {
                return text.push_str(&line);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transaction::requirements::Requirement;

    fn definition(number: usize) -> Definition {
        Definition {
            name: format!("{}{number}", if number == 100 { "tab\t" } else { "é " }),
            kind: ["range", UNIQUE_KIND, "exists"][number % 3].to_owned(),
            is_on_edges: number.is_multiple_of(2),
            labels: vec![format!("L{number}")],
            properties: vec![String::new(), "k".to_owned()],
            options: Value::Object([("a".to_owned(), Value::Float(-0.5))].into()),
        }
    }

    fn schema_of(numbers: std::ops::Range<usize>) -> Values {
        let mut schema = Values::new();
        numbers.for_each(|it| definition(it).add_to(&mut schema));
        schema
    }

    fn sorted(all: impl Iterator<Item = Definition>) -> Vec<Definition> {
        let mut all = Vec::from_iter(all);
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    #[test]
    fn lists_and_pages_give_back_what_was_added() {
        let schema = schema_of(0..3_000);
        let read = sorted(Definition::all(&schema, |_| true));
        assert_eq!(read, sorted((0..3_000).map(definition)));
        assert_eq!(UniqueKey::of_properties(&schema).count(), 1_000);
        assert_eq!(Requirement::of_schema(&schema).len(), 2_000);
        let next = schema_of(0..3_001);
        let changed = next.iter().filter(|it| schema.get(it.0) != Some(it.1));
        assert_eq!(changed.count(), 1);
    }

    #[test]
    fn a_scope_gains_and_loses_what_it_inherits() {
        let (of_space, mut own) = (schema_of(0..1_000), schema_of(999..1_100));
        add_inherited(&mut own, &of_space);
        assert_eq!(Definition::all(&own, |_| true).count(), 1_100);
        remove_inherited(&mut own, &of_space);
        let left = sorted(Definition::all(&own, |_| true));
        assert_eq!(left, sorted((1_000..1_100).map(definition)));
        remove_inherited(&mut own, &schema_of(1_000..1_100));
        assert!(!has_definitions(&own), "{own:?}");
    }
}
