//! The memories and associations that a file should have.

mod digests;
mod packed;

use std::collections::HashMap;

use engram_client::types::value::Kind;
use engram_client::types::{Value, ValueList};
use rustc_hash::FxHashMap;

pub(super) use self::digests::{Digests, edge_digest};
use self::digests::{link_digest, property_digests, thousandths};
pub(super) use self::packed::Parts;
use super::source::{SourceFile, Text};
use super::uses;
use crate::languages::{Language, Symbol};
use crate::resolve::{Reference, Resolved};
use crate::schema::{self, edge_property, label, mark, property, relation};

/// As many as one `ReplaceEdges` takes.
pub(super) const LINKS_MAX: usize = 4_096;
/// A name, a signature or a title in a property.
const TEXT_BYTES_MAX: usize = 1_024;
/// A list in a property, with [`LIST_ITEM_BYTES`] for each member.
const LIST_BYTES_MAX: usize = 48 << 10;
const LIST_ITEM_BYTES: usize = 16;

/// A file or a symbol.
#[derive(Debug)]
pub(super) struct Record {
    pub id: String,
    pub label: &'static str,
    pub properties: Vec<(&'static str, Value)>,
    /// `None` unless the file was parsed in this run.
    pub content: Option<String>,
    content_digest: u64,
    /// Until they become a property.
    marks: Vec<&'static str>,
    pub links: Vec<Link>,
}

/// A derived association of a [`Record`].
#[derive(Debug)]
pub(super) struct Link {
    pub to: String,
    pub relation: &'static str,
    pub weight: f64,
    /// The line offset, and how it was resolved.
    place: Option<(i64, &'static str)>,
}

/// The ids of a file's memories, in the order of its texts. A manifest without entry points has none.
pub(super) fn ids(path: &str, file: &SourceFile) -> Vec<String> {
    if Language::of_path(path).is_none_or(Language::is_manifest)
        && file.facts.program.uses.is_empty()
    {
        return Vec::new();
    }
    let symbols = file
        .facts
        .symbols
        .iter()
        .map(|symbol| schema::symbol_id(path, &symbol.qualified));
    std::iter::once(schema::file_id(path))
        .chain(symbols)
        .collect()
}

/// The record of the file, then one for each symbol.
pub(super) fn records(path: &str, file: &SourceFile, resolved: &Resolved) -> Vec<Record> {
    let (ids, symbols) = (ids(path, file), &file.facts.symbols);
    let Some(language) = Language::of_path(path).filter(|_| !ids.is_empty()) else {
        return Vec::new();
    };
    let positions: FxHashMap<&str, usize> = symbols
        .iter()
        .map(|it| it.qualified.as_str())
        .zip(1..)
        .collect();
    let position = |from: &Option<String>| {
        from.as_deref()
            .and_then(|it| positions.get(it))
            .map_or(0, |at| *at)
    };
    let start_line = |at: usize| at.checked_sub(1).map_or(1, |at| symbols[at].start_line);

    let mut records = Vec::from_iter(
        ids.into_iter()
            .zip(&file.texts)
            .map(|(id, text)| Record::new(id, path, language, text)),
    );
    records[0].describe_file(path, language, file);
    for (at, reference) in best_references(&resolved.references, position) {
        records[at].links.push(Link::of(reference, start_line(at)));
    }
    for (symbol, at) in symbols.iter().zip(1..) {
        records[at].describe_symbol(symbol);
        let (parent, relation) = match symbol.parent {
            Some(parent) => (parent as usize + 1, relation::CONTAINS),
            None => (0, relation::DEFINES),
        };
        let to = records[at].id.clone();
        records[parent].links.push(Link {
            to,
            relation,
            weight: 1.0,
            place: None,
        });
    }
    for at in uses::with_outside_base(language, &file.facts, resolved, position) {
        records[at].marks.push(mark::OUTSIDE_BASE);
    }
    let mut is_partial = file.facts.has_syntax_errors || file.facts.is_truncated;
    for ((at, key), names) in uses::open_names(resolved, position) {
        is_partial |= !records[at].set_names(key, &names, start_line(at));
    }
    for record in &mut records {
        let marks = std::mem::take(&mut record.marks);
        record.set_list(property::MARKS, marks);
        is_partial |= record.links.len() > LINKS_MAX;
        record.links.truncate(LINKS_MAX);
    }
    records[0].set_flag(property::PARTIAL, is_partial);
    records
}

/// Of the references with one source, relation and target, the first of the most certain.
fn best_references(
    references: &[Reference],
    position: impl Fn(&Option<String>) -> usize,
) -> Vec<(usize, &Reference)> {
    let mut all = Vec::from_iter(references.iter().map(|it| (position(&it.from), it)));
    all.sort_by_key(|&(at, it)| (at, it.relation, &it.to, it.how, it.line));
    all.dedup_by(|(at, it), (kept_at, kept)| {
        at == kept_at && it.relation == kept.relation && it.to == kept.to
    });
    all
}

impl Record {
    fn new(id: String, path: &str, language: Language, text: &Text) -> Self {
        let mut record = Self {
            id,
            label: label::SYMBOL,
            properties: Vec::with_capacity(16),
            content: text.content.clone(),
            content_digest: text.content_digest,
            marks: Vec::new(),
            links: Vec::new(),
        };
        record.properties.push((property::PATH, text_value(path)));
        record.set_text(property::LANGUAGE, language.name());
        record.set_text(property::BODY_HASH, &text.body_hash);
        record.set_flag(property::CLIPPED, text.is_clipped);
        let outline = &text.outline;
        record.set_whole(property::SHAPE, &outline.shape);
        record.set_whole(property::MORE_WORDS, &outline.more_words);
        record.set_list(property::QUOTED, outline.quoted.iter().map(String::as_str));
        (record.marks).extend(outline.is_decorated.then_some(mark::DECORATED));
        record.marks.extend(outline.is_test.then_some(mark::TEST));
        record
    }

    fn describe_file(&mut self, path: &str, language: Language, file: &SourceFile) {
        let is_document = language == Language::Markdown;
        self.label = if is_document {
            label::DOCUMENT
        } else {
            label::FILE
        };
        self.set_text(
            property::KIND,
            if is_document { "document" } else { "file" },
        );
        self.set_text(property::NAME, path.rsplit('/').next().unwrap_or(path));
        self.set_text(property::FILE_HASH, &file.hash);
        self.set_lines(1, file.lines);
        if let Some(title) = &file.facts.title {
            self.set_text(property::TITLE, title);
        }
        self.set_list(property::TAGS, file.facts.tags.iter().map(String::as_str));
    }

    fn describe_symbol(&mut self, symbol: &Symbol) {
        self.set_text(property::KIND, symbol.kind.name());
        self.set_text(property::NAME, &symbol.name);
        self.set_text(property::QUALIFIED, &symbol.qualified);
        self.set_text(property::SIGNATURE, &symbol.signature);
        self.set_text(
            property::SIGNATURE_HASH,
            &schema::hash_text(&symbol.signature),
        );
        self.set_lines(symbol.start_line, symbol.end_line);
    }

    fn set_lines(&mut self, start: u32, end: u32) {
        self.properties
            .push((property::START_LINE, value(Kind::Integer(start.into()))));
        self.properties
            .push((property::END_LINE, value(Kind::Integer(end.into()))));
    }

    fn set_text(&mut self, key: &'static str, text: &str) {
        self.properties.push((key, text_value(clipped(text))));
    }

    /// For a text that has its own limit.
    fn set_whole(&mut self, key: &'static str, text: &str) {
        (self.properties).extend((!text.is_empty()).then(|| (key, text_value(text))));
    }

    /// False if not all names fit.
    fn set_names(&mut self, key: &'static str, names: &uses::Names, start_line: u32) -> bool {
        let lines_key = match key {
            property::UNRESOLVED => Some(property::CALL_LINES),
            property::UNRESOLVED_USES => Some(property::USE_LINES),
            _ => None,
        };
        if let Some(lines_key) = lines_key {
            self.set_whole(lines_key, &uses::lines(names, start_line));
        }
        self.set_list(key, names.keys().copied())
    }

    fn set_flag(&mut self, key: &'static str, is_set: bool) {
        self.properties
            .extend(is_set.then(|| (key, value(Kind::Boolean(true)))));
    }

    /// False if not all members fit.
    fn set_list<'a>(
        &mut self,
        key: &'static str,
        members: impl IntoIterator<Item = &'a str>,
    ) -> bool {
        let mut bytes = 0;
        let fitting = members.into_iter().map(clipped).take_while(|member| {
            bytes += member.len() + LIST_ITEM_BYTES;
            bytes <= LIST_BYTES_MAX
        });
        let items: Vec<Value> = fitting.map(text_value).collect();
        if !items.is_empty() {
            self.properties
                .push((key, value(Kind::List(ValueList { items }))));
        }
        bytes <= LIST_BYTES_MAX
    }

    pub fn text(&self, key: &str) -> Option<&str> {
        let (_, value) = self.properties.iter().find(|(name, _)| *name == key)?;
        value.as_text()
    }

    pub fn digests(&self) -> Digests {
        let (properties, lines) =
            property_digests(self.properties.iter().map(|(key, value)| (*key, value)));
        Digests {
            properties,
            lines,
            content: self.content_digest,
            links: self
                .links
                .iter()
                .map(Link::digest)
                .fold(0, u64::wrapping_add),
        }
    }
}

impl Link {
    fn of(reference: &Reference, start_line: u32) -> Self {
        let target = &reference.to;
        Self {
            to: match &target.symbol {
                Some(qualified) => schema::symbol_id(&target.path, qualified),
                None => schema::file_id(&target.path),
            },
            relation: reference.relation.name(),
            // 0.95, not the 0.949999988 of an `f32`.
            weight: thousandths(reference.confidence.into()) as f64 / 1_000.0,
            place: Some((
                i64::from(reference.line) - i64::from(start_line),
                reference.how.name(),
            )),
        }
    }

    pub fn digest(&self) -> u64 {
        link_digest(&self.to, self.relation, self.weight, self.place)
    }

    pub fn properties(&self) -> HashMap<String, Value> {
        let fields = self.fields(text_value, |it| value(Kind::Integer(it)));
        fields.map(|(key, value)| (key.to_owned(), value)).collect()
    }

    /// The properties, by ascending key.
    fn fields<V>(
        &self,
        text: fn(&'static str) -> V,
        integer: fn(i64) -> V,
    ) -> impl Iterator<Item = (&'static str, V)> {
        let place = self.place.map(|(offset, how)| {
            [
                (edge_property::HOW, text(how)),
                (edge_property::LINE_OFFSET, integer(offset)),
            ]
        });
        let source = (edge_property::SOURCE, text(schema::SOURCE));
        place.into_iter().flatten().chain([source])
    }
}

fn clipped(text: &str) -> &str {
    &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]
}

fn value(kind: Kind) -> Value {
    Value { kind: Some(kind) }
}

pub(super) fn text_value(text: &str) -> Value {
    value(Kind::Text(text.to_owned()))
}
