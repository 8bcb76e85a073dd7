//! The checked messages of all inputs, which wait to be sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead as _, BufReader, BufWriter, Seek as _, SeekFrom, Write as _};
use std::ops::Range;

use engram_client::types as v1;
use engram_encoding::text::unix_lines;
use engram_seams::terminal::thousands;
use engram_types::limits::{CONTENT_BYTES_MAX, INDEXED_TEXT_BYTES_MAX};
use engram_types::text::document::is_blank;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::SpooledTempFile;

use crate::options::Options;

/// Bytes of messages that wait in memory. More move to a temporary file.
const SPOOL_BYTES: usize = 8 << 20;
/// A longer turn of an export becomes several messages.
const PART_BYTES: usize = CONTENT_BYTES_MAX / 2;
/// Enough for the server to take an id for unique, so that an edited text replaces the stored one.
pub(super) const ID_DIGITS: usize = 32;
/// In WhatsApp, the digits of an id that depend on neither the speaker nor the session, since both can be renamed.
pub(super) const STEM_DIGITS: usize = 20;
/// The property of a message that WhatsApp marks as edited.
const EDITED: &str = "edited";

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize, Serialize)]
pub(super) enum Kind {
    WhatsApp,
    Slack,
    #[default]
    Other,
}

/// A message of an export.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Turn {
    pub kind: Kind,
    /// The same in every export of its session, and different for each turn.
    pub key: String,
    /// In WhatsApp, tells apart the turns with one key.
    pub variant: String,
    pub millis: Option<i64>,
    pub speaker: String,
    pub role: String,
    pub text: String,
    pub is_edited: bool,
    pub properties: BTreeMap<String, String>,
}

/// What one input has of a session.
#[derive(Clone)]
pub(super) struct Part {
    /// Ascends with the inputs.
    number: usize,
    pub kind: Kind,
    bytes: Vec<Range<u64>>,
}

/// One line of JSON for each message.
pub(super) struct Spool {
    pub lines: BufReader<SpooledTempFile>,
    pub messages: u64,
    /// Turns of exports that have no line, because nobody says anything in them.
    pub empty: u64,
    /// By session.
    pub parts: BTreeMap<String, Vec<Part>>,
}

/// A line of the [`Spool`].
#[derive(Deserialize)]
pub(super) struct Waiting {
    pub id: String,
    pub speaker: String,
    pub text: String,
}

impl Spool {
    /// The offsets at which another export of a session begins. Each is a list of its own.
    pub fn restarts(&self) -> BTreeSet<u64> {
        let later = self.parts.values().flat_map(|parts| &parts[1..]);
        let exports = later.filter(|it| it.kind != Kind::Other);
        exports.map(|it| it.bytes[0].start).collect()
    }

    /// Visits the messages of a part that have a text, each with the bytes of its line.
    pub fn visit<E: From<io::Error>>(
        &mut self,
        part: &Part,
        mut visit: impl FnMut(Range<u64>, Waiting) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut line = String::new();
        for bytes in &part.bytes {
            let mut start = self.lines.seek(SeekFrom::Start(bytes.start))?;
            while start < bytes.end {
                line.clear();
                let end = start + self.lines.read_line(&mut line)? as u64;
                let message: Waiting = serde_json::from_str(&line).map_err(io::Error::other)?;
                if !is_blank(&message.text) {
                    visit(start..end, message)?;
                }
                start = end;
            }
        }
        Ok(())
    }
}

pub(super) struct Outbox<'a> {
    options: &'a Options,
    lines: BufWriter<SpooledTempFile>,
    bytes: u64,
    messages: u64,
    empty: u64,
    parts: BTreeMap<String, Vec<Part>>,
    part_number: usize,
    /// What happened to some messages, and to how many.
    notes: BTreeMap<&'static str, u64>,
    pub warnings: Vec<String>,
}

pub(super) fn temporary_file() -> SpooledTempFile {
    SpooledTempFile::new(SPOOL_BYTES)
}

pub(super) fn no_room(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(format!(
        "cannot keep the messages in a temporary file: {error}; set TMPDIR to a writable directory with enough space"
    ))
}

fn clipped(name: &str) -> &str {
    &name[..name.floor_char_boundary(INDEXED_TEXT_BYTES_MAX)]
}

/// The texts of a turn's messages.
fn pieces(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text.trim();
    std::iter::from_fn(move || {
        let mut end = rest.floor_char_boundary(PART_BYTES);
        if end < rest.len() {
            end = rest[..end].rfind(char::is_whitespace).unwrap_or(end);
        }
        let piece = &rest[..end];
        rest = rest[end..].trim_start();
        Some(piece).filter(|it| !it.is_empty())
    })
}

impl Turn {
    /// `part` counts the messages of a long turn.
    fn id(&self, session: &str, part: usize) -> String {
        let digits =
            |text: String, count: usize| blake3::hash(text.as_bytes()).to_hex()[..count].to_owned();
        let Self { key, variant, .. } = self;
        if self.kind != Kind::WhatsApp {
            return digits(format!("{session}\n{key}\n{part}"), ID_DIGITS);
        }
        let rest = digits(format!("{session}\n{variant}"), ID_DIGITS - STEM_DIGITS);
        digits(format!("{key}\n{part}"), STEM_DIGITS) + &rest
    }
}

impl<'a> Outbox<'a> {
    pub fn new(options: &'a Options) -> Self {
        Self {
            options,
            lines: BufWriter::new(temporary_file()),
            bytes: 0,
            messages: 0,
            empty: 0,
            parts: BTreeMap::new(),
            part_number: 0,
            notes: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// The session of one of an export's conversations.
    pub fn session(&self, product: &str, conversation: &str) -> String {
        let prefix = self.options.session.as_deref().unwrap_or(product);
        format!("{prefix}/{conversation}")
    }

    pub fn note(&mut self, what: &'static str, messages: usize) {
        *self.notes.entry(what).or_default() += messages as u64;
    }

    /// The messages from here on come from another input.
    pub fn begin_part(&mut self) {
        self.part_number += 1;
    }

    pub fn push_turn(&mut self, session: &str, turn: &Turn) -> io::Result<()> {
        let (text, session) = (unix_lines(&turn.text), clipped(session));
        let is_counted = !turn.speaker.is_empty() || turn.kind == Kind::WhatsApp;
        self.empty += u64::from(text.trim().is_empty() && is_counted);
        for (part, text) in pieces(&text).enumerate() {
            let properties = turn.properties.iter().filter(|(_, it)| !it.is_empty());
            let property =
                |(key, it): (&String, &String)| (key.clone(), Value::from(clipped(it)).into());
            let edited = turn
                .is_edited
                .then(|| (EDITED.to_owned(), Value::from(true).into()));
            let message = v1::ChatMessage {
                id: turn.id(session, part),
                session: session.to_owned(),
                time_millis: turn.millis,
                speaker: clipped(&turn.speaker).to_owned(),
                role: clipped(&turn.role).to_owned(),
                text: text.to_owned(),
                properties: properties.map(property).chain(edited).collect(),
                ..Default::default()
            };
            self.write(message, turn.kind)?;
        }
        Ok(())
    }

    pub fn push(&mut self, message: v1::ChatMessage) -> io::Result<()> {
        self.write(message, Kind::Other)
    }

    fn write(&mut self, mut message: v1::ChatMessage, kind: Kind) -> io::Result<()> {
        message.labels.extend(self.options.labels.iter().cloned());
        let properties = self.options.properties.iter();
        (message.properties).extend(properties.map(|(key, it)| (key.clone(), it.clone().into())));
        self.messages += 1;
        let parts = self.parts.entry(message.session.clone()).or_default();
        let line = format!("{}\n", message.into_json());
        let bytes = self.bytes..self.bytes + line.len() as u64;
        self.bytes = bytes.end;
        let number = self.part_number;
        match parts.last_mut().filter(|it| it.number == number) {
            Some(part) => match part.bytes.last_mut().filter(|it| it.end == bytes.start) {
                Some(last) => last.end = bytes.end,
                None => part.bytes.push(bytes),
            },
            None => parts.push(Part {
                number,
                kind,
                bytes: Vec::from([bytes]),
            }),
        }
        self.lines.write_all(line.as_bytes()).map_err(no_room)
    }

    /// With the warnings.
    pub fn finish(mut self) -> io::Result<(Spool, Vec<String>)> {
        let notes = self.notes.iter().filter(|(_, count)| **count > 0);
        (self.warnings).extend(notes.map(|(what, count)| format!("{what}: {}", thousands(*count))));
        let file = self.lines.into_inner().map_err(no_room)?;
        let spool = Spool {
            lines: BufReader::new(file),
            messages: self.messages,
            empty: self.empty,
            parts: self.parts,
        };
        Ok((spool, self.warnings))
    }
}
