//! Slack's export: a directory for each channel with a file for each day, and `users.json` with the names.
//!
//! A channel is one session, in which the replies of a thread follow its first message.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::PathBuf;

use engram_encoding::json::without_place;
use jiff::Timestamp;
use jiff::civil::Date;
use serde_json::Value;
use tempfile::SpooledTempFile;

use super::files::File;
use super::json::{Fields, Piece, Pieces, has};
use super::outbox::{Kind, Outbox, Turn, no_room, temporary_file};
use crate::input::Problem;

const USER_FILES: [&str; 2] = ["org_users.json", "users.json"];
/// Nobody says anything in these, and they would outnumber the talk of a large channel.
const NOTICES: [&str; 7] = [
    "channel_join",
    "channel_leave",
    "group_join",
    "group_leave",
    "message_changed",
    "message_deleted",
    "tombstone",
];

#[derive(Default)]
pub(super) struct Slack {
    /// By the id of the user.
    names: HashMap<String, String>,
    channel: Option<Channel>,
}

struct Channel {
    directory: PathBuf,
    session: String,
    turns: SpooledTempFile,
    bytes: u64,
    /// The start and length of each turn in `turns`, by the microseconds of its thread and its own.
    places: BTreeMap<(i64, i64), (u64, usize)>,
}

pub(super) fn is_day(name: &str) -> bool {
    let date = name.strip_suffix(".json");
    date.is_some_and(|it| it.len() == "2026-05-01".len() && it.parse::<Date>().is_ok())
}

/// A message, or a file that is listed among them. Whoever has added Engram's keys has converted the message.
pub(super) fn is_entry(fields: &Fields<'_>) -> bool {
    let stamp = fields.get("ts").map(|it| it.get().trim_matches('"'));
    let has_any = |keys: &[&str]| keys.iter().any(|key| fields.contains_key(*key));
    let is_message = has(fields, "type", "\"message\"")
        && stamp.and_then(micros).is_some()
        && has_any(&["user", "bot_id", "subtype", "username"]);
    let is_file = has(fields, "filetype", "\"") && has(fields, "permalink", "\"");
    let is_converted = has_any(&["speaker", "time", "session", "role", "content"]);
    (is_message || is_file && !fields.contains_key("text")) && !is_converted
}

/// Of a text such as `1700000000.000100`, which also identifies a message in its channel.
fn micros(stamp: &str) -> Option<i64> {
    let (seconds, fraction) = stamp.split_once('.')?;
    let micros = format!("{seconds}{fraction:0<6.6}").parse().ok()?;
    Timestamp::from_microsecond(micros)
        .is_ok()
        .then_some(micros)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn first_text<'a>(values: &[&'a Value]) -> Option<&'a str> {
    (values.iter().filter_map(|it| it.as_str())).find(|it| !it.is_empty())
}

fn name_in(user: &Value) -> Option<String> {
    let profile = &user["profile"];
    let names = [
        &user["real_name"],
        &profile["real_name"],
        &user["display_name"],
        &profile["display_name"],
        &user["name"],
    ];
    first_text(&names).map(str::to_owned)
}

impl Slack {
    pub fn read(
        &mut self,
        text: &str,
        file: File<'_>,
        outbox: &mut Outbox<'_>,
    ) -> Result<(), Problem> {
        let message: Value =
            serde_json::from_str(text).map_err(|it| Problem::new(None, without_place(&it)))?;
        let is_notice = NOTICES.iter().any(|it| message["subtype"] == *it);
        let stamp = |key: &str| micros(message[key].to_string().trim_matches('"'));
        let Some(time) = stamp("ts").filter(|_| !is_notice) else {
            outbox.note(
                "notices of Slack, such as who joined a channel, were left out",
                1,
            );
            return Ok(());
        };
        self.enter(file, outbox)?;
        let thread = stamp("thread_ts").filter(|it| *it != time);
        let named = thread.and(message["thread_ts"].as_str());
        let turn = Turn {
            kind: Kind::Slack,
            key: time.to_string(),
            millis: Some(time / 1_000),
            speaker: self.speaker(&message, outbox),
            text: self.said(&message),
            properties: named
                .map(|it| ("thread".to_owned(), it.to_owned()))
                .into_iter()
                .collect(),
            ..Turn::default()
        };
        if let Some(channel) = &mut self.channel {
            let bytes = serde_json::to_vec(&turn).map_err(io::Error::other)?;
            channel.turns.write_all(&bytes).map_err(no_room)?;
            (channel.places).insert((thread.unwrap_or(time), time), (channel.bytes, bytes.len()));
            channel.bytes += bytes.len() as u64;
        }
        Ok(())
    }

    /// Ends the present channel, unless the file belongs to it.
    fn enter(&mut self, file: File<'_>, outbox: &mut Outbox<'_>) -> Result<(), Problem> {
        let (mut directory, mut name) = (file.path(), file.stem());
        if is_day(file.name().trim_end_matches(".gz")) {
            directory.pop();
            name = file.parent_name().unwrap_or(name);
        }
        let previous = self.channel.as_ref().map(|it| it.directory.clone());
        if previous.as_ref() == Some(&directory) {
            return Ok(());
        }
        self.finish(outbox)?;
        if previous.is_none_or(|it| it.parent() != directory.parent()) {
            for name in USER_FILES {
                let read = self.read_users(file, name);
                read.map_err(|it| Problem::new(None, format!("its {name}: {}", it.reason)))?;
            }
        }
        self.channel = Some(Channel {
            directory,
            session: outbox.session("slack", &name),
            turns: temporary_file(),
            bytes: 0,
            places: BTreeMap::new(),
        });
        Ok(())
    }

    fn read_users(&mut self, file: File<'_>, name: &str) -> Result<(), Problem> {
        let Some(text) = file.neighbour(name)? else {
            return Ok(());
        };
        let mut pieces = Pieces::new(text);
        while let Some(piece) = pieces.next()? {
            if let Piece::Value(value) = piece {
                let user: Value = serde_json::from_str(&value.text).unwrap_or_default();
                (self.names).extend(user["id"].as_str().map(str::to_owned).zip(name_in(&user)));
            }
        }
        Ok(())
    }

    pub fn finish(&mut self, outbox: &mut Outbox<'_>) -> io::Result<()> {
        let Some(mut channel) = self.channel.take() else {
            return Ok(());
        };
        outbox.begin_part();
        for (start, length) in channel.places.into_values() {
            let mut bytes = vec![0; length];
            channel.turns.seek(SeekFrom::Start(start))?;
            channel.turns.read_exact(&mut bytes)?;
            let turn: Turn = serde_json::from_slice(&bytes)?;
            outbox.push_turn(&channel.session, &turn)?;
        }
        Ok(())
    }

    fn speaker(&mut self, message: &Value, outbox: &mut Outbox<'_>) -> String {
        let id = first_text(&[
            &message["user"],
            &message["comment"]["user"],
            &message["bot_id"],
        ]);
        let id = id.unwrap_or_default();
        // Guests from other workspaces are not in `users.json`.
        if let Some(name) = name_in(&message["user_profile"]) {
            self.names.entry(id.to_owned()).or_insert(name);
        }
        let own = first_text(&[&message["username"], &message["bot_profile"]["name"]]);
        let name = self.names.get(id).map(String::as_str).or(own);
        if name.is_none() && id != "USLACKBOT" {
            outbox.note(
                "messages have an id for a speaker, because the export has no name for it",
                1,
            );
        }
        name.unwrap_or(id).to_owned()
    }

    fn said(&self, message: &Value) -> String {
        let mut lines = Vec::from_iter(first_text(&[&message["text"]]));
        // Slack's own editor repeats the text in a block. An app's text may be only the line of its notification.
        let letters = |text: &str| {
            self.plain(text)
                .replace(|it: char| !it.is_alphanumeric(), "")
        };
        let shown = lines.first().copied().map(letters);
        for block in items(&message["blocks"]) {
            let mut own = Vec::new();
            add_blocks(block, &mut own);
            let repeats = |shown: &String| own.iter().all(|it| shown.contains(&letters(it)));
            if !shown.as_ref().is_some_and(repeats) {
                lines.append(&mut own);
            }
        }
        // The preview of a link is what a web page says, not a member.
        let is_preview = |it: &Value| {
            (it["from_url"].is_string() || it["original_url"].is_string()) && it["is_share"] != true
        };
        for attached in items(&message["attachments"]).filter(|it| !is_preview(it)) {
            let before = lines.len();
            lines.extend(
                ["pretext", "title", "text"]
                    .iter()
                    .filter_map(|key| attached[*key].as_str()),
            );
            let fields = items(&attached["fields"]).flat_map(|it| [&it["title"], &it["value"]]);
            lines.extend(fields.filter_map(Value::as_str));
            add_blocks(&attached["blocks"], &mut lines);
            lines.extend(
                attached["fallback"]
                    .as_str()
                    .filter(|_| lines.len() == before),
            );
        }
        let mut lines = Vec::from_iter(lines.into_iter().map(|it| self.plain(it)));
        for file in items(&message["files"]) {
            let name = first_text(&[&file["name"], &file["title"]]);
            lines.push(name.map_or("[file]".to_owned(), |it| format!("[file: {it}]")));
        }
        lines.join("\n")
    }

    /// Writes out mentions, channels and links, which Slack puts in angle brackets.
    fn plain(&self, text: &str) -> String {
        let (mut pieces, mut plain) = (text.split('<'), String::new());
        plain.extend(pieces.next());
        for piece in pieces {
            let Some((inner, rest)) = piece.split_once('>') else {
                plain.extend(["<", piece]);
                continue;
            };
            let (target, label) = inner.split_once('|').unwrap_or((inner, ""));
            let or_label = |it| if label.is_empty() { it } else { label };
            match target.split_at_checked(1) {
                Some(("@", id)) => {
                    plain.extend(["@", self.names.get(id).map_or(or_label(id), String::as_str)])
                }
                Some(("#", id)) => plain.extend(["#", or_label(id)]),
                Some(("!", group)) if label.is_empty() => plain.extend(["@", group]),
                // Slack would have escaped it, but other programs write its format too.
                _ if !target.contains([':', '!']) => plain.extend(["<", inner, ">"]),
                _ if target.starts_with('!') || target.ends_with(label) => {
                    plain.push_str(or_label(target))
                }
                _ => plain.extend([label, " (", target, ")"]),
            }
            plain.push_str(rest);
        }
        plain
            .replace("&lt;", "<")
            .replace("&gt;", ">")
            .replace("&amp;", "&")
    }
}

/// Recursion is as deep as the value, which its parser has bounded.
fn add_blocks<'a>(blocks: &'a Value, lines: &mut Vec<&'a str>) {
    match blocks {
        Value::String(text) => lines.push(text),
        Value::Array(items) => items.iter().for_each(|it| add_blocks(it, lines)),
        Value::Object(_) => {
            for key in ["title", "text", "elements", "fields", "rows"] {
                add_blocks(&blocks[key], lines);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
