//! What alignment knows of a turn, and the fields of the property `engram` that exist only for alignment.

use std::collections::BTreeSet;
use std::ops::Range;

use engram_core::command::{Op, Update};
use engram_core::conversation::MessageMarks;
use engram_core::text::document::PROPERTY;
use engram_core::types::{Value, Values};
use engram_proto::v1;

use crate::base::failure::InputError;
use crate::base::input;

/// The field with the message's [`Run`].
pub(crate) const RUN: &str = "run";
/// The field that is true if the message came without a time.
pub(crate) const TIME_ASSUMED: &str = "time_assumed";
/// The field that is true if the message came without an id. The form of an id does not tell: MongoDB's look the same.
pub(crate) const ID_DERIVED: &str = "id_derived";
/// The field that replaces [`ID_DERIVED`] when the caller gives the message an id later. It has that id, without a scope.
pub(crate) const ALIAS: &str = "alias";
/// The field with a digest of the path of the file that the message came from.
pub(crate) const SOURCE: &str = "source";
/// The field with the [traces](Turn::trace) of forgotten turns nearby.
pub(crate) const FORGOTTEN: &str = "forgotten";
/// The field with the [`Shift`] that has begun with this turn.
pub(crate) const MOVING: &str = "moving";
/// The field with the digest of the last [`Shift`] that has moved this turn.
pub(crate) const MOVED: &str = "moved";
/// The field with the positions before this turn that a [`Shift`] has made free.
pub(crate) const ROOM: &str = "room";
/// Hexadecimal digits of an id that Engram derives.
const ID_DIGITS: usize = 24;
/// Words by which two system prompts are compared.
const SAMPLED_WORDS: usize = 64;
/// A number with so many digits is taken for a Unix time.
const UNIX_TIME_DIGITS: usize = 10;

fn hash<'a>(parts: impl IntoIterator<Item = &'a str>) -> blake3::Hash {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher
            .update(&(part.len() as u64).to_le_bytes())
            .update(part.as_bytes());
    }
    hasher.finalize()
}

fn short_hash<'a>(parts: impl IntoIterator<Item = &'a str>) -> u64 {
    let bytes = *hash(parts).as_bytes();
    u64::from_le_bytes(std::array::from_fn(|at| bytes[at]))
}

pub(crate) fn derived_id<'a>(parts: impl IntoIterator<Item = &'a str>) -> String {
    hash(parts).to_hex()[..ID_DIGITS].to_owned()
}

/// `id` is without the tag of its scope.
pub(crate) fn is_derived_id(id: &str) -> bool {
    id.len() == ID_DIGITS && id.bytes().all(|it| it.is_ascii_hexdigit())
}

/// All fields of a memory's property `engram`.
pub(crate) fn fields_of(memory: &v1::Memory) -> Values {
    match memory.exact_property(PROPERTY) {
        Some(Value::Object(fields)) => fields,
        _ => Values::new(),
    }
}

/// The write that replaces those fields, unless the memory has changed.
pub(crate) fn with_fields(memory: &v1::Memory, fields: Values) -> Result<Op, InputError> {
    let mut update = Update::new(input::memory_id("id", &memory.id)?);
    update.expected = input::expected(Some(memory.version));
    (update.set_properties).insert(PROPERTY.to_owned(), Value::Object(fields));
    Ok(Op::Update(update))
}

/// Applications drop and insert all but spoken turns freely.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Spoken,
    /// A call of a tool, or its result.
    Tool,
    System,
}

/// What was said and by whom, in a size that does not grow with the text.
#[derive(Clone, Debug, Default)]
pub struct Gist {
    pub kind: Kind,
    pub digest: u64,
    /// The digest without the calls of tools, or for the system without dates and times.
    pub core: u64,
    /// The digest of the role and the speaker.
    pub voice: u64,
    /// The digest without the speaker, if it has one. A contact may be renamed.
    pub nameless: Option<u64>,
    /// A sample of the words of a system prompt.
    words: BTreeSet<u64>,
}

impl Gist {
    pub fn of(marks: &MessageMarks, text: &str) -> Self {
        let (text, role) = (text.trim(), marks.role.as_str());
        let digest_of = |text: &str| short_hash([role, marks.name().unwrap_or_default(), text]);
        let (digest, mut words) = (digest_of(text), BTreeSet::new());
        let (kind, core) = match role {
            "system" | "developer" => {
                let all = text.split(|it: char| !it.is_alphabetic());
                let all = all.filter(|it| !it.is_empty()).map(|it| short_hash([it]));
                words.extend(BTreeSet::from_iter(all).into_iter().take(SAMPLED_WORDS));
                let timeless = text.split_whitespace().filter(|it| !is_clock(it));
                (Kind::System, short_hash(timeless))
            }
            "tool" | "function" => (Kind::Tool, digest),
            "assistant" => match before_calls(text) {
                Some("") => (Kind::Tool, digest),
                Some(said) => (Kind::Spoken, digest_of(said.trim())),
                None => (Kind::Spoken, digest),
            },
            _ => (Kind::Spoken, digest),
        };
        Self {
            kind,
            digest,
            core,
            voice: digest_of(""),
            nameless: marks.name().map(|_| short_hash([role, text])),
            words,
        }
    }

    /// Whether two system prompts share half of their words.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        let shared = self.words.intersection(&other.words).count();
        shared > 0 && shared * 2 >= self.words.len().max(other.words.len())
    }
}

/// As in "10:42" and "2026-05-01".
fn is_clock(word: &str) -> bool {
    let numbers = word.split(|it: char| !it.is_ascii_digit());
    let mut numbers = numbers.filter(|it| !it.is_empty());
    let first = numbers.next().unwrap_or_default();
    first.len() >= UNIX_TIME_DIGITS || numbers.next().is_some()
}

/// What an assistant says before the lines `name(arguments)` with which its turn ends.
fn before_calls(text: &str) -> Option<&str> {
    let is_call = |start: &usize| {
        let rest = &text[*start..];
        let name = rest.find(|it: char| !it.is_ascii_alphanumeric() && !"_-.".contains(it));
        name.is_some_and(|length| length > 0 && rest[length..].starts_with('('))
    };
    let breaks = text.match_indices('\n').map(|(at, _)| at + 1);
    let start = [0].into_iter().chain(breaks).find(is_call)?;
    text.ends_with(')').then(|| &text[..start])
}

/// The positions that one request gave to its new turns. The last turn is written last, so it proves that the others
/// were stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Run {
    pub first: u32,
    pub last: u32,
    /// A digest of the request's id.
    pub request: String,
}

impl Run {
    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(' ');
        Some(Self {
            first: parts.next()?.parse().ok()?,
            last: parts.next()?.parse().ok()?,
            request: parts.next()?.to_owned(),
        })
    }

    pub fn to_value(&self) -> Value {
        Value::Text(format!("{} {} {}", self.first, self.last, self.request))
    }
}

/// A move of all turns from the end of `room` on, which widens that room.
#[derive(Clone, Debug)]
pub struct Shift {
    pub room: Range<u32>,
    pub by: u32,
    /// The id of the first turn that moves, and its version before the move.
    pub first: String,
    pub version: u64,
}

impl Shift {
    fn parse(text: &str, first: &str) -> Option<Self> {
        let mut parts = text.split(' ');
        Some(Self {
            room: parts.next()?.parse().ok()?..parts.next()?.parse().ok()?,
            by: parts.next()?.parse().ok()?,
            version: parts.next()?.parse().ok()?,
            first: first.to_owned(),
        })
    }

    fn text(&self) -> String {
        let Range { start, end } = self.room;
        format!("{start} {end} {} {}", self.by, self.version)
    }

    pub fn to_value(&self) -> Value {
        Value::Text(self.text())
    }

    pub fn digest(&self) -> String {
        derived_id([self.first.as_str(), &self.text()])
    }
}

/// A turn that a session has, or had.
#[derive(Clone, Debug, Default)]
pub struct Turn {
    /// `None` if it is forgotten.
    pub id: Option<String>,
    pub is_id_derived: bool,
    pub alias: Option<String>,
    pub position: u32,
    pub millis: i64,
    pub is_time_assumed: bool,
    pub gist: Gist,
    pub run: Option<Run>,
    pub source: Option<String>,
    pub version: u64,
    pub moving: Option<Shift>,
    pub room: Option<Range<u32>>,
}

impl Turn {
    pub fn of(memory: &v1::Memory) -> Option<Self> {
        let (marks, fields) = (memory.message_marks()?, fields_of(memory));
        let text = |field: &str| fields.get(field).and_then(Value::as_text);
        let range = |(start, end): (&str, &str)| Some(start.parse().ok()?..end.parse().ok()?);
        Some(Self {
            id: Some(memory.id.clone()),
            is_id_derived: fields.contains_key(ID_DERIVED),
            alias: text(ALIAS).map(str::to_owned),
            position: marks.turn.position,
            millis: marks.millis,
            is_time_assumed: fields.contains_key(TIME_ASSUMED),
            gist: Gist::of(&marks, marks.text(&memory.content)),
            run: text(RUN).and_then(Run::parse),
            source: text(SOURCE).map(str::to_owned),
            version: memory.version,
            moving: text(MOVING).and_then(|it| Shift::parse(it, &memory.id)),
            room: text(ROOM).and_then(|it| it.split_once(' ')).and_then(range),
        })
    }

    /// What is left of a forgotten turn: enough to recognise it, without its text or id.
    pub fn trace(&self) -> Value {
        let Gist { digest, core, .. } = self.gist;
        let kind = match self.gist.kind {
            Kind::Spoken => "spoken",
            Kind::Tool => "tool",
            Kind::System => "system",
        };
        let time = match self.is_time_assumed {
            true => "-".to_owned(),
            false => self.millis.to_string(),
        };
        let position = self.position;
        let nameless = self
            .gist
            .nameless
            .map(|it| format!(" {it:x}"))
            .unwrap_or_default();
        Value::Text(format!(
            "{position} {kind} {digest:x} {core:x} {time}{nameless}"
        ))
    }

    fn from_trace(trace: &str) -> Option<Self> {
        let parts = Vec::from_iter(trace.split(' '));
        let [position, kind, digest, core, time, ref rest @ ..] = parts[..] else {
            return None;
        };
        let gist = Gist {
            kind: match kind {
                "tool" => Kind::Tool,
                "system" => Kind::System,
                _ => Kind::Spoken,
            },
            digest: u64::from_str_radix(digest, 16).ok()?,
            core: u64::from_str_radix(core, 16).ok()?,
            nameless: rest.first().and_then(|it| u64::from_str_radix(it, 16).ok()),
            ..Gist::default()
        };
        let millis = time.parse::<i64>().ok();
        Some(Self {
            position: position.parse().ok()?,
            millis: millis.unwrap_or_default(),
            is_time_assumed: millis.is_none(),
            gist,
            ..Self::default()
        })
    }

    /// The turns whose traces a message holds.
    pub(crate) fn traced_by(memory: &v1::Memory) -> Vec<Self> {
        let Some(Value::List(traces)) = fields_of(memory).remove(FORGOTTEN) else {
            return Vec::new();
        };
        let traces = traces.iter().filter_map(Value::as_text);
        traces.filter_map(Self::from_trace).collect()
    }
}
