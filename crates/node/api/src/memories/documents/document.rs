//! From a document and its parts to the memories and associations that store it. No I/O.

use std::collections::BTreeSet;

use engram_core::command::{Expected, Op, OutEdge, PutEdge, Remember, ReplaceEdges};
use engram_core::edges::SOURCE;
use engram_core::filter::Filter;
use engram_core::limits::{LABELS_MAX, MEMORY_ID_BYTES_MAX};
use engram_core::scope::{Scope, id_in};
use engram_core::text::document::{
    DOCUMENT, PROPERTY, SCOPED, SINGLE_HIT, TEXT, derived_id, digest, is_blank, text_digest,
};
use engram_core::text::{self, NAME_LABEL, NameLink};
use engram_core::time::{SUPERSEDED, VALID_FROM, VALID_TO, Validity, normalise_validity};
use engram_core::types::{MemoryId, Relation, Unit, Value, Values, check_parts, values_bytes};
use engram_core::value::split_properties;
use engram_proto::convert::{DecodeError, values_from_api, values_to_api};
use engram_proto::v1;

use super::kept::{GIVEN, take_given};
use super::pages::Pages;
use crate::base::failure::InputError;
use crate::base::input;
use crate::embedding::{Chunk, Format};

/// Bytes of a document's id. The rest of a memory's id is room for the hash of a chunk.
const DOCUMENT_ID_BYTES_MAX: usize = MEMORY_ID_BYTES_MAX - 32;
/// Bytes of a document's text.
const DOCUMENT_BYTES_MAX: usize = 8 << 20;
/// Bytes of a document's title, and of its origin.
const TITLE_BYTES_MAX: usize = 1_024;
/// Entities of a document, and its triples.
const ENTITIES_MAX: usize = 256;
/// Bytes of a document's labels and properties, times the chunks that each get a copy.
pub(crate) const COPIED_PROPERTIES_BYTES_MAX: usize = 16 << 20;
/// Chunks of a document that are linked to its title and its entities. With more, a long document would
/// turn those names into hubs, which a search does not follow.
pub(super) const TITLED_CHUNKS_MAX: usize = 8;

/// The property by which `engram add` names the documents that a renamed file had. It is not stored.
const FORMER_IDS: &str = "engram_former_ids";
/// Documents from which a renamed file takes over what users have set.
const FORMER_IDS_MAX: usize = 64;

/// The `source` of the associations that `add` writes, and replaces.
const LINK_SOURCE: &str = "engram.add";
/// The field of a chunk's property that changes whenever the chunk would be written differently.
pub(crate) const CHUNK_DIGEST: &str = "digest";
/// The field that the first chunk gets last: the digest of the document that is stored completely.
const COMPLETE: &str = "complete";
/// The field of the first chunk with the digest of its content, which an update may change.
const CONTENT_DIGEST: &str = "content";
/// The fields of the first chunk that say how it was added, so that another content is treated alike.
const FORMAT: &str = "format";
const LINKS: &str = "links";
pub(crate) const TITLE: &str = "title";
pub(crate) const ORIGIN: &str = "origin";
/// The field of a chunk with its position.
pub(crate) const POSITION: &str = "chunk";
/// The field of the first chunk with the number of chunks.
pub const CHUNKS: &str = "chunks";

/// The field of the first chunk with the hashes in the ids of the others. A sync finds the winner's chunks by it.
pub(super) const PARTS: &str = "parts";
/// Chunks of a document whose first one lists the others.
const LISTED_CHUNKS_MAX: usize = 2_048;

/// Where the names of a document come from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Links {
    Found,
    /// From entities and triples, which are not stored.
    Given,
    Off,
    /// Release 0.2 did not say.
    Unknown,
}

impl Links {
    pub fn of(first: &v1::Memory) -> Self {
        let stored = text_mark(first, LINKS);
        let is_stored = |links: &Self| links.mark() == Some(stored.as_str());
        let marked = [Self::Found, Self::Given, Self::Off]
            .into_iter()
            .find(is_stored);
        marked.unwrap_or(Self::Unknown)
    }

    fn mark(self) -> Option<&'static str> {
        match self {
            Self::Unknown => None,
            Self::Found => Some("found"),
            Self::Given => Some("given"),
            Self::Off => Some("off"),
        }
    }
}

/// A checked document.
pub struct Document {
    pub id: MemoryId,
    /// As they are stored.
    pub former_ids: Vec<String>,
    pub title: String,
    pub text: String,
    pub format: Format,
    /// As the request has it.
    format_number: i32,
    /// Changes whenever the document would be stored differently.
    pub digest: String,
    text_digest: String,
    labels: BTreeSet<String>,
    properties: Values,
    /// The mark [`GIVEN`].
    given: Option<Value>,
    pages: Pages,
    single_hit: bool,
    origin: String,
    entities: Vec<String>,
    triples: Vec<[String; 3]>,
    links: Links,
    /// That of its names.
    scope: Option<Scope>,
}

/// A chunk as it is to be stored.
pub struct PlannedChunk {
    pub id: MemoryId,
    pub digest: String,
    /// The value of its property `engram`.
    pub marks: Values,
    pub content: String,
    edges: Vec<OutEdge>,
    pub names: Vec<MemoryId>,
}

/// The filter that finds the chunks of a document.
pub(crate) fn chunks_of(document: &str) -> String {
    Filter::property_equals(&format!("{PROPERTY}.{DOCUMENT}"), document).to_string()
}

/// Matches the chunks whose position passes a test such as `> 0`.
pub(crate) fn chunks_at(test: &str) -> String {
    format!("property.{PROPERTY}.{POSITION} {test}")
}

/// Whether the memory is one of several chunks of a document.
pub(crate) fn is_part_of_document(memory: &v1::Memory) -> bool {
    mark(memory, DOCUMENT).is_some() && mark(memory, CHUNKS) != Some(Value::Integer(1))
}

/// Whether the memory has the property `engram`, as all do that Engram links to names.
pub(crate) fn has_marks(memory: &v1::Memory) -> bool {
    let kind = memory
        .properties
        .get(PROPERTY)
        .and_then(|it| it.kind.as_ref());
    matches!(kind, Some(v1::value::Kind::Object(_)))
}

/// A field of a stored chunk's property `engram`.
pub(crate) fn mark(memory: &v1::Memory, field: &str) -> Option<Value> {
    let v1::value::Kind::Object(marks) = memory.properties.get(PROPERTY)?.kind.as_ref()? else {
        return None;
    };
    marks.fields.get(field)?.clone().try_into().ok()
}

/// Empty if the chunk has no such text.
pub(crate) fn text_mark(memory: &v1::Memory, field: &str) -> String {
    match mark(memory, field) {
        Some(Value::Text(text)) => text,
        _ => String::new(),
    }
}

/// A stored chunk's whole property `engram`.
pub(super) fn marks_of(memory: &v1::Memory) -> Option<Value> {
    (memory.exact_property(PROPERTY)).filter(|it| it.as_object().is_some())
}

pub(super) fn position(chunk: &v1::Memory) -> i128 {
    match mark(chunk, POSITION) {
        Some(Value::Integer(position)) => position,
        _ => i128::MAX,
    }
}

/// The id of the document of which the memory is a chunk.
pub(crate) fn document_of(memory: &v1::Memory) -> Option<String> {
    Some(text_mark(memory, DOCUMENT)).filter(|id| !id.is_empty())
}

pub(crate) fn is_first_chunk(memory: &v1::Memory) -> bool {
    text_mark(memory, DOCUMENT) == memory.id
}

/// Whether these are the marks of a first chunk with this content.
pub(super) fn vouches_for(marks: &Value, content: &str) -> bool {
    let vouching = Value::Text(digest(&content));
    matches!(marks, Value::Object(marks) if marks.get(CONTENT_DIGEST) == Some(&vouching))
}

/// The links of a document's stored chunks, with the names that are found in their contents.
pub(super) fn found_links(
    mut chunks: Vec<v1::Memory>,
) -> Result<Vec<(MemoryId, Vec<OutEdge>)>, InputError> {
    chunks.sort_by_cached_key(position);
    let ids = chunks.iter().map(|it| input::memory_id("id", &it.id));
    let ids: Vec<MemoryId> = ids.collect::<Result<_, _>>()?;
    let links = |(place, chunk): (usize, &v1::Memory)| {
        let title = text_mark(chunk, TITLE);
        let names = found_names(place, &title, without_title(&chunk.content, &title));
        let edges = name_edges(scope_of(chunk).as_ref(), names).chain(neighbour_edges(&ids, place));
        (ids[place].clone(), Vec::from_iter(edges))
    };
    Ok(chunks.iter().enumerate().map(links).collect())
}

/// Replaces the links of an earlier `add`, and leaves those that others wrote.
pub(super) fn replace_links(from: &MemoryId, edges: &[OutEdge]) -> Op {
    let edges = edges.iter().map(|edge| (edge.clone(), Values::new()));
    Op::ReplaceEdges(ReplaceEdges {
        from: from.clone(),
        source: LINK_SOURCE.into(),
        edges: edges.collect(),
    })
}

/// An association as [`replace_links`] takes it, if `add` has written it.
pub(super) fn link_of(edge: v1::Edge) -> Option<Result<OutEdge, InputError>> {
    let is_link = edge.properties.get(SOURCE)?.to_json() == LINK_SOURCE;
    let link = v1::OutEdge {
        to: edge.to,
        relation: edge.relation,
        weight: Some(edge.weight),
        confidence: Some(edge.evidence.min(1.0)),
    };
    is_link.then(|| input::out_edge(&link))
}

/// Makes an association one that [`replace_links`] replaces.
pub(super) fn claim_link(from: &MemoryId, edge: OutEdge) -> Op {
    Op::PutEdge(PutEdge {
        from: from.clone(),
        edge,
        properties: Values::from([(SOURCE.to_owned(), Value::Text(LINK_SOURCE.into()))]),
        replace: true,
    })
}

fn no_text(id: &str) -> InputError {
    InputError::Invalid(match id {
        "" => "the document's text is empty".to_owned(),
        id => format!("the text of the document {id:?} is empty; to remove a document, forget it"),
    })
}

impl Document {
    pub fn new(
        given: v1::Document,
        has_links: bool,
        scope: Option<&Scope>,
    ) -> Result<Self, InputError> {
        check_sizes(&given)?;
        crate::base::schemas::check_unreserved(&given.id, &given.labels)?;
        if is_blank(&given.text) && is_blank(&given.title) {
            return Err(no_text(&given.id));
        }
        let format = match v1::DocumentFormat::try_from(given.format) {
            Ok(v1::DocumentFormat::Unspecified | v1::DocumentFormat::Text) => Format::Text,
            Ok(v1::DocumentFormat::Markdown) => Format::Markdown,
            Err(_) => return Err(DecodeError::NotUnderstood("the document's format").into()),
        };
        let labels: BTreeSet<String> = given.labels.into_iter().collect();
        let mut properties = values_from_api(given.properties)?;
        normalise_validity(&mut Default::default(), &mut properties)
            .map_err(InputError::Invalid)?;
        if properties.contains_key(PROPERTY) {
            return Err(InputError::Reserved(format!("the property {PROPERTY:?}")));
        }
        if labels.contains(NAME_LABEL) {
            return Err(InputError::Reserved(format!("the label {NAME_LABEL:?}")));
        }
        let former_ids = take_former_ids(&mut properties, scope)?;
        let names = take_given(&labels, &mut properties);
        input::check_values(&properties)?;
        let id = match given.id.is_empty() {
            true => derived_id(&given.title, &given.text, &labels, &properties),
            false => plain(scope, &given.id).to_owned(),
        };
        if engram_core::derivation::is_name_id(&id) {
            let prefix = text::NAME_PREFIX;
            return Err(InputError::Reserved(format!(
                "an id that begins with {prefix:?}"
            )));
        }
        let id = scope.map_or(id.clone(), |it| it.stored_id(&id));
        let triple = |it: v1::Triple| [it.subject, it.predicate, it.object];
        let (entities, triples) = (
            given.entities,
            Vec::from_iter(given.triples.into_iter().map(triple)),
        );
        let settings = (given.format, given.single_hit, &given.origin, has_links);
        let parts = (&given.title, &given.text, &labels, &properties);
        let links = match (has_links, entities.is_empty() && triples.is_empty()) {
            (false, _) => Links::Off,
            (true, false) => Links::Given,
            (true, true) => Links::Found,
        };
        Ok(Self {
            id: input::memory_id("the document's id", &id)?,
            former_ids,
            digest: digest(&(parts, settings, &entities, &triples)),
            text_digest: text_digest(&given.title, &given.text),
            // After the digest, which covers the pages too.
            pages: Pages::take(&mut properties),
            title: given.title,
            text: given.text,
            format,
            format_number: given.format,
            labels,
            properties,
            given: Some(names),
            single_hit: given.single_hit,
            origin: given.origin,
            entities,
            triples,
            links,
            scope: scope.cloned(),
        })
    }

    /// The document that begins with `first`, with another content, labels and properties. The title
    /// is part of the content, so it stays only if the new one begins with it.
    pub fn revised(
        first: &v1::Memory,
        content: &str,
        labels: Vec<String>,
        (properties, is_scoped): (&Values, bool),
    ) -> Result<Self, InputError> {
        let scope = scope_of(first).or_else(|| Scope::of_id(&first.id).filter(|_| is_scoped));
        let title = Some(text_mark(first, TITLE)).filter(|title| shows_title(content, title));
        let (title, links) = (title.unwrap_or_default(), Links::of(first));
        let given = v1::Document {
            id: first.id.clone(),
            text: without_title(content, &title).to_owned(),
            title,
            format: match mark(first, FORMAT) {
                Some(Value::Integer(format)) => format as i32,
                _ => 0,
            },
            labels,
            properties: values_to_api(properties),
            single_hit: mark(first, SINGLE_HIT).is_some(),
            origin: text_mark(first, ORIGIN),
            ..Default::default()
        };
        let mut document = Self::new(given, links != Links::Off, scope.as_ref())?;
        document.given = mark(first, GIVEN);
        // Given names hold for the text that they came with.
        if first.content == content {
            document.links = links;
        }
        Ok(document)
    }

    /// A title alone does not take the place of a stored text, unless the text's own file has changed.
    pub(crate) fn check_replaces(&self, stored: Option<&v1::Memory>) -> Result<(), InputError> {
        let is_lost = |stored: &v1::Memory| {
            let is_same_file = !self.origin.is_empty() && text_mark(stored, ORIGIN) == self.origin;
            let title = text_mark(stored, TITLE);
            let text = stored.content.strip_prefix(&title);
            !is_same_file && !is_blank(text.unwrap_or(&stored.content))
        };
        match is_blank(&self.text) && stored.is_some_and(is_lost) {
            true => Err(no_text(self.id.as_str())),
            false => Ok(()),
        }
    }

    /// The chunks in their order. The first has the document's id; the id of any other follows its
    /// content, so a citation never comes to mean another text.
    pub fn plan(&self, mut parts: Vec<Chunk>) -> Result<Vec<PlannedChunk>, InputError> {
        if parts.is_empty() {
            if is_blank(&self.title) {
                return Err(no_text(self.id.as_str()));
            }
            let (text, heading, line) = (String::new(), String::new(), 1);
            parts.push(Chunk {
                text,
                heading,
                line,
            });
        }
        parts.iter_mut().for_each(skip_blank_lines);
        let mut seen = BTreeSet::new();
        parts.retain(|part| seen.insert(blake3::hash(part.text.as_bytes()).as_bytes().to_owned()));
        let what = "the labels and properties of all chunks of a document";
        input::at_most(
            what,
            "bytes",
            self.copied_bytes(parts.len()),
            COPIED_PROPERTIES_BYTES_MAX,
        )?;
        let id = |(place, part): (usize, &Chunk)| match place {
            0 => Ok(self.id.clone()),
            _ => input::memory_id(
                "a chunk's id",
                &format!("{}#{}", self.id, &digest(&part.text)[..12]),
            ),
        };
        let ids: Vec<MemoryId> = parts.iter().enumerate().map(id).collect::<Result<_, _>>()?;
        let chunk = |(place, part)| self.chunk(&ids, place, part);
        Ok(parts.iter().enumerate().map(chunk).collect())
    }

    fn chunk(&self, ids: &[MemoryId], place: usize, part: &Chunk) -> PlannedChunk {
        let content = match shows_title(&part.text, &self.title) {
            true => part.text.clone(),
            false => text::titled(&self.title, &part.text),
        };
        let mut edges = Vec::from_iter(name_edges(self.scope.as_ref(), self.names(place, part)));
        let names = edges.iter().map(|edge| edge.to.clone()).collect();
        if self.links != Links::Off {
            edges.extend(neighbour_edges(ids, place));
        }
        let mut marks = self.marks(place, part);
        if place == 0 {
            marks.insert(CONTENT_DIGEST.into(), Value::Text(digest(&content)));
        }
        let scope = self.scope.as_ref();
        let link = |it: &'_ OutEdge| {
            (
                plain(scope, it.to.as_str()).to_owned(),
                it.relation.clone(),
                it.weight,
            )
        };
        let links = Vec::from_iter(edges.iter().map(link));
        let digest = digest(&(&content, &self.labels, &self.properties, &marks, links));
        marks.insert(CHUNK_DIGEST.into(), Value::Text(digest.clone()));
        // After the digest, which stays valid when a scope is exported and imported elsewhere.
        marks.insert(DOCUMENT.into(), Value::Text(self.id.to_string()));
        marks.extend(self.given.clone().map(|it| (GIVEN.to_owned(), it)));
        marks.extend(scope.map(|_| (SCOPED.to_owned(), Value::Boolean(true))));
        if place == 0 {
            marks.extend((self.links.mark()).map(|it| (LINKS.to_owned(), Value::Text(it.into()))));
            if (2..=LISTED_CHUNKS_MAX).contains(&ids.len()) {
                let parts = ids[1..]
                    .iter()
                    .filter_map(|id| id.as_str().rsplit('#').next());
                marks.insert(PARTS.into(), Value::Text(Vec::from_iter(parts).join(" ")));
            }
            if self.format_number != 0 {
                marks.insert(FORMAT.into(), Value::Integer(self.format_number.into()));
            }
        }
        PlannedChunk {
            id: ids[place].clone(),
            digest,
            marks,
            content,
            edges,
            names,
        }
    }

    fn names(&self, place: usize, part: &Chunk) -> Vec<NameLink> {
        match self.links {
            Links::Found | Links::Unknown => found_names(place, &self.title, &part.text),
            Links::Given if place < TITLED_CHUNKS_MAX => {
                text::supplied_links(&self.title, &self.entities, &self.triples)
            }
            Links::Given | Links::Off => Vec::new(),
        }
    }

    fn marks(&self, place: usize, part: &Chunk) -> Values {
        let texts = [
            (DOCUMENT, plain(self.scope.as_ref(), self.id.as_str())),
            (TITLE, &self.title),
            ("heading", &part.heading),
            (ORIGIN, &self.origin),
        ];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let mut marks: Values = texts
            .map(|(key, text)| (key.to_owned(), Value::Text(text.to_owned())))
            .collect();
        marks.insert(POSITION.into(), Value::Integer(place as i128));
        marks.insert("line".into(), Value::Integer(part.line.into()));
        marks.extend(self.pages.mark(part.line));
        marks.extend(
            self.single_hit
                .then(|| (SINGLE_HIT.into(), Value::Boolean(true))),
        );
        marks
    }

    /// A corrected text keeps its place among the versions of its fact, unless it brings another.
    pub(crate) fn keep_validity(&mut self, stored: Validity) {
        let given = self.validity();
        let to = stored
            .to
            .filter(|to| stored.is_superseded && given.to.is_none() && given.from < Some(*to));
        let from = stored
            .from
            .filter(|from| given.from.is_none() && given.to.is_none_or(|to| *from <= to));
        for (key, millis) in [(VALID_FROM, from), (VALID_TO, to)] {
            (self.properties).extend(millis.map(|it| (key.to_owned(), Value::Integer(it.into()))));
        }
        (self.properties).extend(to.map(|_| (SUPERSEDED.to_owned(), Value::Boolean(true))));
    }

    pub fn validity(&self) -> Validity {
        Validity::of(|key| self.properties.get(key).cloned())
    }

    pub(crate) fn copied_bytes(&self, chunks: usize) -> usize {
        let labels: usize = self.labels.iter().map(String::len).sum();
        chunks * (labels + values_bytes(&self.properties))
    }

    /// The number of chunks, if the stored first chunk says that this very document was completed.
    pub(crate) fn completed_chunks(&self, first: &v1::Memory) -> Option<u64> {
        let has = |field, digest| mark(first, field) == Some(Value::Text(digest));
        let is_same = scope_of(first) == self.scope
            && has(COMPLETE, self.digest.clone())
            && has(CONTENT_DIGEST, digest(&first.content));
        match mark(first, CHUNKS) {
            Some(Value::Integer(chunks)) if is_same => chunks.try_into().ok(),
            _ => None,
        }
    }

    /// The marks of the first chunk once all of the document is stored.
    pub fn completed(&self, first: &Values, chunks: usize) -> Values {
        let mut marks = first.clone();
        marks.insert(COMPLETE.into(), Value::Text(self.digest.clone()));
        marks.insert(TEXT.into(), Value::Text(self.text_digest.clone()));
        marks.insert(CHUNKS.into(), Value::Integer(chunks as i128));
        marks
    }

    /// The memory of a chunk, still without terms and vector.
    pub fn remember(&self, chunk: &PlannedChunk, marks: Values) -> Result<Op, InputError> {
        let (properties, mut values) = split_properties(self.properties.clone());
        values.insert(PROPERTY.into(), Value::Object(marks));
        check_parts(&chunk.content, &self.labels, &properties, &values)?;
        Ok(Op::Remember(Remember {
            id: chunk.id.clone(),
            content: chunk.content.clone(),
            embedding: None,
            embedding_model: String::new(),
            labels: self.labels.clone(),
            properties,
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Anything,
            values,
            expires_at_millis: None,
        }))
    }
}

impl PlannedChunk {
    pub fn links(&self) -> Op {
        replace_links(&self.id, &self.edges)
    }
}

fn take_former_ids(
    properties: &mut Values,
    scope: Option<&Scope>,
) -> Result<Vec<String>, InputError> {
    let ids = properties.remove(FORMER_IDS);
    let ids = ids.as_ref().and_then(Value::as_list).unwrap_or_default();
    input::at_most(FORMER_IDS, "ids", ids.len(), FORMER_IDS_MAX)?;
    let stored = |id: &str| scope.map_or(id.to_owned(), |it| it.stored_id(plain(scope, id)));
    Ok(ids.iter().filter_map(Value::as_text).map(stored).collect())
}

fn check_sizes(given: &v1::Document) -> Result<(), InputError> {
    input::at_most(
        "a document's id",
        "bytes",
        given.id.len(),
        DOCUMENT_ID_BYTES_MAX,
    )?;
    input::at_most(
        "a document's text",
        "bytes",
        given.text.len(),
        DOCUMENT_BYTES_MAX,
    )?;
    input::at_most(
        "a document's title",
        "bytes",
        given.title.len(),
        TITLE_BYTES_MAX,
    )?;
    input::at_most(
        "a document's origin",
        "bytes",
        given.origin.len(),
        TITLE_BYTES_MAX,
    )?;
    input::at_most("labels", "labels", given.labels.len(), LABELS_MAX)?;
    input::at_most("entities", "entities", given.entities.len(), ENTITIES_MAX)?;
    input::at_most("triples", "triples", given.triples.len(), ENTITIES_MAX)
}

/// A text that fits into one chunk comes back as it is.
fn skip_blank_lines(part: &mut Chunk) {
    let blank = &part.text[..part.text.len() - part.text.trim_start().len()];
    let length = blank.rfind('\n').map_or(0, |end| end + 1);
    part.line += blank.matches('\n').count() as u32;
    part.text.drain(..length);
}

/// Whether the text's first line is the title already, perhaps as a Markdown heading.
fn shows_title(text: &str, title: &str) -> bool {
    let first = text.lines().next().unwrap_or_default();
    first.trim_matches(['#', ' ']) == title
}

/// The text to which the title was added as a line of its own, or else the content.
fn without_title<'a>(content: &'a str, title: &str) -> &'a str {
    match content.split_once('\n') {
        Some((first, text)) if first == title && !title.is_empty() && !shows_title(text, title) => {
            text
        }
        _ => content,
    }
}

fn found_names(place: usize, title: &str, part: &str) -> Vec<NameLink> {
    text::links(if place < TITLED_CHUNKS_MAX { title } else { "" }, part)
}

/// The scope whose names a stored chunk links to. Release 0.2 linked documents with a tag to the space's names.
fn scope_of(chunk: &v1::Memory) -> Option<Scope> {
    mark(chunk, SCOPED).and_then(|_| Scope::of_id(&chunk.id))
}

fn plain<'a>(scope: Option<&Scope>, id: &'a str) -> &'a str {
    scope.and_then(|it| it.plain_id(id)).unwrap_or(id)
}

fn name_edges(
    scope: Option<&Scope>,
    names: Vec<NameLink>,
) -> impl Iterator<Item = OutEdge> + use<> {
    let scope = scope.cloned();
    // The longest name fits into an id beside the longest scope.
    (names.into_iter()).filter_map(move |it| {
        Some(edge(
            id_in(scope.as_ref(), it.id).ok()?,
            it.relation,
            it.weight,
        ))
    })
}

/// From a chunk to the next and to the first one.
fn neighbour_edges(ids: &[MemoryId], place: usize) -> impl Iterator<Item = OutEdge> {
    let next = ids.get(place + 1).map(|next| (next, text::next_link()));
    let whole = (place > 0).then(|| (&ids[0], text::part_of_link()));
    let links = next.into_iter().chain(whole);
    links.map(|(to, (relation, weight))| edge(to.clone(), relation, weight))
}

fn edge(to: MemoryId, relation: Relation, weight: Unit) -> OutEdge {
    OutEdge {
        to,
        relation,
        weight,
        confidence: Unit::ONE,
    }
}
