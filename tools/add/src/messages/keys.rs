//! The keys of messages in an unknown format: those that `--map` names, and those that nobody understood.

use std::collections::BTreeSet;

use clap::ValueEnum;
use engram_client::types as v1;
use engram_import_export::Error;
use engram_seams::terminal::counted;
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::TimeZone;
use serde_json::Value;
use serde_json::value::RawValue;

use super::json::Fields;
use crate::options::Options;

/// Keys that a warning names, and the characters of each.
const KEYS_SHOWN: usize = 12;
const KEY_CHARACTERS_SHOWN: usize = 64;
/// A text of so many digits is a time in seconds, not a year or a date.
const UNIX_TIME_DIGITS: usize = 9;
const TEXT_KEYS: [&str; 2] = ["text", "content"];
const TIME_KEYS: [&str; 3] = ["time", "timestamp", "created_at"];
/// Keys of the messages of the APIs, which hold no speaker and no time.
const API_KEYS: [&str; 22] = [
    "annotations",
    "artifact",
    "call_id",
    "caller",
    "container_id",
    "example",
    "function_call",
    "invalid_tool_calls",
    "model",
    "phase",
    "refusal",
    "response_metadata",
    "server_label",
    "status",
    "stop_reason",
    "tool_call_chunks",
    "tool_call_id",
    "tool_calls",
    "type",
    "usage",
    "usage_metadata",
    "weight",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Use {
    Text,
    Speaker,
    Role,
    Time,
    Id,
    Session,
    Messages,
}

impl Use {
    fn key(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Speaker => "speaker",
            Self::Role => "role",
            Self::Time => "time",
            Self::Id => "id",
            Self::Session => "session",
            Self::Messages => "messages",
        }
    }
}

#[derive(Clone, Debug)]
pub struct Mapping {
    /// A key, or keys within each other with dots between them.
    path: String,
    to: Use,
}

impl Mapping {
    pub fn parse(text: &str) -> Result<Self, String> {
        let parsed = text.rsplit_once('=').and_then(|(path, to)| {
            let (path, to) = (path.to_owned(), Use::from_str(to, true).ok()?);
            Some(Self { path, to })
        });
        parsed.ok_or_else(|| {
            "expected KEY=USE, such as from=speaker; USE is text, speaker, role, time, id, session or messages".to_owned()
        })
    }

    fn find<'a>(&self, within: &'a Value) -> Option<&'a Value> {
        let nested = || self.path.split('.').try_fold(within, |it, key| it.get(key));
        (within.get(&self.path).or_else(nested)).filter(|it| !it.is_null())
    }
}

/// The messages that lack something, although they have keys that may hold it.
#[derive(Default)]
struct Lacking {
    messages: u64,
    keys: BTreeSet<String>,
}

impl Lacking {
    fn add(&mut self, keys: &[String]) {
        self.messages += u64::from(!keys.is_empty());
        for key in keys {
            if self.keys.len() < KEYS_SHOWN {
                self.keys
                    .insert(key.chars().take(KEY_CHARACTERS_SHOWN).collect());
            }
        }
    }

    fn warning(self, what: &str, result: &str) -> Option<String> {
        let count = counted(self.messages, "message has", "messages have");
        let keys = Vec::from_iter(self.keys).join(", ");
        (self.messages > 0).then(|| {
            format!("{count} no {what}{result}; keys that were not understood: {keys}; if one holds the {what}, pass --map KEY={what}")
        })
    }
}

pub(super) struct Keys<'a> {
    options: &'a Options,
    /// For each mapping, whether any message had its key.
    is_found: Vec<bool>,
    without_speaker: Lacking,
    without_time: Lacking,
}

impl<'a> Keys<'a> {
    pub fn new(options: &'a Options) -> Self {
        Self {
            options,
            is_found: vec![false; options.mappings.len()],
            without_speaker: Lacking::default(),
            without_time: Lacking::default(),
        }
    }

    /// The messages of an object, if it is a request or a conversation.
    pub fn list_in<'v>(&mut self, fields: &Fields<'v>) -> Option<Vec<&'v RawValue>> {
        let list = |path: &str| -> Option<Vec<&'v RawValue>> {
            let mut keys = path.split('.');
            let first: &'v RawValue = fields.get(keys.next()?)?;
            let found = keys.try_fold(first, |it, key| {
                serde_json::from_str::<Fields<'v>>(it.get())
                    .ok()?
                    .remove(key)
            })?;
            serde_json::from_str(found.get()).ok()
        };
        for (mapping, is_found) in self.options.mappings.iter().zip(&mut self.is_found) {
            if mapping.to == Use::Messages
                && let Some(found) = list(&mapping.path)
            {
                *is_found = true;
                return Some(found);
            }
        }
        list("messages")
    }

    /// What a conversation says of all its messages: the keys that are mapped or may hold a time.
    pub fn shared_in(&self, fields: &Fields<'_>) -> Value {
        let is_wanted = |key: &str| {
            let mut mappings = self.options.mappings.iter();
            let begins = |it: &Mapping| it.path == key || it.path.split('.').next() == Some(key);
            suggests_time(key) || mappings.any(|it| it.to != Use::Messages && begins(it))
        };
        let wanted = fields.iter().filter(|(key, _)| is_wanted(key));
        let parse = |it: &RawValue| serde_json::from_str::<Value>(it.get()).unwrap_or_default();
        Value::Object(wanted.map(|(key, it)| (key.clone(), parse(it))).collect())
    }

    pub fn read(&mut self, mut given: Value, shared: &Value) -> Result<v1::ChatMessage, String> {
        self.apply_mappings(&mut given, shared);
        if let Some(zone) = &self.options.timezone {
            for key in TIME_KEYS {
                given
                    .get_mut(key)
                    .into_iter()
                    .for_each(|it| localise(it, zone));
            }
        }
        // The calls of hosted tools have many keys of their own.
        let is_call = given["type"]
            .as_str()
            .is_some_and(|it| it.ends_with("_call"));
        let is_item = (is_call || given["call_id"].is_string())
            && TEXT_KEYS.iter().all(|it| given[*it].is_null());
        let stated = given["properties"].as_object();
        let stated = BTreeSet::from_iter(stated.into_iter().flat_map(|it| it.keys().cloned()));
        let message = v1::ChatMessage::from_json(given).map_err(|reason| match reason.contains("is missing") {
            true => reason + "; name the key of the text with --map KEY=text, or that of a list of messages with --map KEY=messages",
            false => reason,
        })?;
        let lacks_speaker = message.speaker.is_empty() && ["", "user"].contains(&&*message.role);
        if message.text.is_empty() || is_item || !lacks_speaker && message.time_millis.is_some() {
            return Ok(message);
        }
        let mut unknown = unknown_keys(&message, &stated);
        if lacks_speaker {
            self.without_speaker.add(&unknown);
        }
        if message.time_millis.is_none() {
            let shared = shared.as_object().into_iter().flat_map(|it| it.keys());
            unknown.extend(shared.filter(|it| suggests_time(it)).cloned());
            self.without_time.add(&unknown);
        }
        Ok(message)
    }

    /// Of several mappings with one use, the first that the message has counts.
    fn apply_mappings(&mut self, given: &mut Value, shared: &Value) {
        let mut found = Vec::new();
        for (mapping, is_found) in self.options.mappings.iter().zip(&mut self.is_found) {
            // LangChain has the keys of a message within `data` or `kwargs`.
            let places = [&*given, &given["data"], &given["kwargs"], shared];
            let value = places.into_iter().find_map(|it| mapping.find(it));
            if let Some(value) = value.filter(|_| mapping.to != Use::Messages) {
                *is_found = true;
                found.push((mapping, value.clone()));
            }
        }
        let Some(fields) = given.as_object_mut() else {
            return;
        };
        found
            .iter()
            .for_each(|(mapping, _)| drop(fields.remove(&mapping.path)));
        for (mapping, value) in found.into_iter().rev() {
            let digits = value.as_str().filter(|it| it.len() >= UNIX_TIME_DIGITS);
            let number = digits.filter(|_| mapping.to == Use::Time);
            let number = number.and_then(|it| it.parse::<f64>().ok());
            fields.insert(
                mapping.to.key().to_owned(),
                number.map_or(value, Value::from),
            );
        }
    }

    pub fn warnings(self) -> Result<Vec<String>, Error> {
        if let Some(unused) = self.is_found.iter().position(|it| !it) {
            let path = &self.options.mappings[unused].path;
            let message = format!("--map: no message has the key {path:?}");
            return Err(Error::usage(message, "the same command with another key"));
        }
        let warnings = [
            self.without_speaker.warning("speaker", ""),
            self.without_time.warning("time", ", so the present counts"),
        ];
        Ok(warnings.into_iter().flatten().collect())
    }
}

fn suggests_time(key: &str) -> bool {
    let key = key.to_lowercase();
    key == "ts"
        || ["date", "time", "created"]
            .iter()
            .any(|it| key.contains(it))
}

/// The properties that the message did not state as such, with the keys within an object.
fn unknown_keys(message: &v1::ChatMessage, stated: &BTreeSet<String>) -> Vec<String> {
    let mut unknown = Vec::new();
    for (key, value) in &message.properties {
        if stated.contains(key) || API_KEYS.contains(&key.as_str()) || key.starts_with("engram_") {
            continue;
        }
        match value.to_json() {
            Value::Object(inner) => {
                let inner = inner.keys().filter(|it| !API_KEYS.contains(&it.as_str()));
                unknown.extend(inner.map(|it| format!("{key}.{it}")));
            }
            Value::String(_) | Value::Number(_) => unknown.push(key.clone()),
            Value::Null | Value::Bool(_) | Value::Array(_) => {}
        }
    }
    unknown.sort();
    unknown
}

/// Gives the zone to a time that has none.
fn localise(time: &mut Value, zone: &TimeZone) {
    let pieces = time.as_str().and_then(|it| Pieces::parse(it.trim()).ok());
    let pieces = pieces.filter(|it| it.offset().is_none() && it.time_zone_annotation().is_none());
    let local =
        pieces.map(|it| DateTime::from_parts(it.date(), it.time().unwrap_or(Time::midnight())));
    if let Some(instant) = local.and_then(|it| zone.to_timestamp(it).ok()) {
        *time = instant.to_string().into();
    }
}
