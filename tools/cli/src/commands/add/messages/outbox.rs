//! The checked messages of all inputs, which wait to be sent.

use std::collections::BTreeMap;
use std::io::{self, BufReader, BufWriter, Seek as _, Write as _};

use engram_client::types as v1;
use engram_encoding::text::unix_lines;
use engram_types::limits::{CONTENT_BYTES_MAX, INDEXED_TEXT_BYTES_MAX};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::SpooledTempFile;

use super::super::AddArgs;
use crate::terminal::progress::thousands;

/// Bytes of messages that wait in memory. More move to a temporary file.
const SPOOL_BYTES: usize = 8 << 20;
/// A longer turn of an export becomes several messages.
const PART_BYTES: usize = CONTENT_BYTES_MAX / 2;
/// Enough for the server to take an id for unique, so that an edited text replaces the stored one.
const ID_DIGITS: usize = 32;

/// A message of an export.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct Turn {
    /// The same in every export of its session, and different for each turn.
    pub key: String,
    pub millis: Option<i64>,
    pub speaker: String,
    pub role: String,
    pub text: String,
    pub properties: BTreeMap<String, String>,
}

/// One line of JSON for each message.
pub(super) struct Spool {
    pub lines: BufReader<SpooledTempFile>,
    pub messages: u64,
}

pub(super) struct Outbox<'a> {
    args: &'a AddArgs,
    properties: &'a BTreeMap<String, Value>,
    lines: BufWriter<SpooledTempFile>,
    messages: u64,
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

impl<'a> Outbox<'a> {
    pub fn new(args: &'a AddArgs, properties: &'a BTreeMap<String, Value>) -> Self {
        Self {
            args,
            properties,
            lines: BufWriter::new(temporary_file()),
            messages: 0,
            notes: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// The session of one of an export's conversations.
    pub fn session(&self, product: &str, conversation: &str) -> String {
        let prefix = self.args.session.as_deref().unwrap_or(product);
        format!("{prefix}/{conversation}")
    }

    pub fn note(&mut self, what: &'static str, messages: usize) {
        *self.notes.entry(what).or_default() += messages as u64;
    }

    pub fn push_turn(&mut self, session: &str, turn: &Turn) -> io::Result<()> {
        let (text, session) = (unix_lines(&turn.text), clipped(session));
        let (mut rest, mut part) = (text.trim(), 0);
        if rest.is_empty() && !turn.speaker.is_empty() {
            // The summary counts it as empty.
            return self.push(v1::ChatMessage::default());
        }
        while !rest.is_empty() {
            let mut end = rest.floor_char_boundary(PART_BYTES);
            if end < rest.len() {
                end = rest[..end].rfind(char::is_whitespace).unwrap_or(end);
            }
            let named = format!("{session}\n{}\n{part}", turn.key);
            let properties = turn.properties.iter().filter(|(_, it)| !it.is_empty());
            let property =
                |(key, it): (&String, &String)| (key.clone(), Value::from(clipped(it)).into());
            self.push(v1::ChatMessage {
                id: blake3::hash(named.as_bytes()).to_hex()[..ID_DIGITS].to_owned(),
                session: session.to_owned(),
                time_millis: turn.millis,
                speaker: clipped(&turn.speaker).to_owned(),
                role: clipped(&turn.role).to_owned(),
                text: rest[..end].to_owned(),
                properties: properties.map(property).collect(),
                ..Default::default()
            })?;
            (rest, part) = (rest[end..].trim_start(), part + 1);
        }
        Ok(())
    }

    pub fn push(&mut self, mut message: v1::ChatMessage) -> io::Result<()> {
        message.labels.extend(self.args.labels.iter().cloned());
        let properties = self.properties.iter();
        (message.properties).extend(properties.map(|(key, it)| (key.clone(), it.clone().into())));
        self.messages += 1;
        serde_json::to_writer(&mut self.lines, &message.into_json()).map_err(no_room)?;
        self.lines.write_all(b"\n").map_err(no_room)
    }

    /// With the warnings.
    pub fn finish(mut self) -> io::Result<(Spool, Vec<String>)> {
        let notes = self.notes.iter().filter(|(_, count)| **count > 0);
        (self.warnings).extend(notes.map(|(what, count)| format!("{what}: {}", thousands(*count))));
        let mut file = self.lines.into_inner().map_err(no_room)?;
        file.rewind()?;
        let spool = Spool {
            lines: BufReader::new(file),
            messages: self.messages,
        };
        Ok((spool, self.warnings))
    }
}
