//! ChatGPT's `conversations.json`. A conversation is a tree, of which the branch that was shown last is read.

use std::collections::BTreeMap;

use engram_encoding::json::without_place;
use engram_types::time;
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use super::json::{Fields, has};
use super::outbox::{Outbox, Turn};
use super::versions::{LEFT_OUT, Tree};
use crate::input::Problem;

/// The app draws a citation or a link in place of these characters and what is between them.
const MARK_START: char = '\u{e200}';
const MARK_END: char = '\u{e201}';
const MARK_SEPARATOR: char = '\u{e202}';
const MARK_CHARACTERS: std::ops::RangeInclusive<char> = MARK_START..='\u{e206}';

#[derive(Deserialize)]
struct Conversation<'a> {
    id: Option<String>,
    conversation_id: Option<String>,
    title: Option<String>,
    create_time: Option<f64>,
    current_node: Option<String>,
    #[serde(borrow)]
    mapping: BTreeMap<String, Node<'a>>,
}

#[derive(Deserialize)]
struct Node<'a> {
    parent: Option<String>,
    #[serde(borrow)]
    message: Option<&'a RawValue>,
}

impl Node<'_> {
    fn message(&self) -> Result<Value, Problem> {
        let text = self.message.map_or("null", RawValue::get);
        serde_json::from_str(text).map_err(|it| unlike(&it))
    }
}

fn unlike(error: &serde_json::Error) -> Problem {
    let why = without_place(error);
    Problem::new(None, format!("it is no conversation of ChatGPT: {why}"))
}

pub(super) fn is_conversation(fields: &Fields<'_>) -> bool {
    let is_dated = fields.contains_key("current_node") || fields.contains_key("create_time");
    is_dated && has(fields, "mapping", "{")
}

pub(super) fn read(text: &str, outbox: &mut Outbox<'_>) -> Result<(), Problem> {
    let chat: Conversation<'_> = serde_json::from_str(text).map_err(|it| unlike(&it))?;
    let mut tree = Tree(BTreeMap::new());
    for (key, node) in &chat.mapping {
        let millis = millis_of(node.message()?["create_time"].as_f64());
        tree.0
            .insert(key.as_str(), (node.parent.as_deref(), millis));
    }
    let branch = tree.branch(chat.current_node.as_deref())?;
    let id = chat.conversation_id.as_deref().or(chat.id.as_deref());
    let begun = chat.create_time.unwrap_or_default().to_string();
    let session = outbox.session("chatgpt", id.unwrap_or(&begun));
    let mut millis = millis_of(chat.create_time);
    for key in &branch {
        let message = chat.mapping[*key].message()?;
        millis = millis_of(message["create_time"].as_f64()).or(millis);
        let string = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let turn = Turn {
            key: (*key).to_owned(),
            millis,
            speaker: string(&message["author"]["name"]),
            role: string(&message["author"]["role"]),
            text: said(&message),
            properties: [("title".to_owned(), chat.title.clone().unwrap_or_default())].into(),
            ..Turn::default()
        };
        outbox.push_turn(&session, &turn)?;
    }
    let has_message = |node: &&Node<'_>| node.message.is_some();
    let read = branch.iter().map(|key| &chat.mapping[*key]);
    let left = chat.mapping.values().filter(has_message).count() - read.filter(has_message).count();
    outbox.note(LEFT_OUT, left);
    Ok(())
}

/// Some exports have a few times in milliseconds.
fn millis_of(seconds: Option<f64>) -> Option<i64> {
    let valid = |it: f64| time::of_value(&engram_types::model::Value::Float(it.round())).ok();
    let seconds = seconds.filter(|it| *it > 0.0)?;
    valid(seconds * 1e3).or_else(|| valid(seconds))
}

/// Empty for reasoning, and for what the app does not show.
fn said(message: &Value) -> String {
    let (content, metadata) = (&message["content"], &message["metadata"]);
    let kind = content["content_type"].as_str().unwrap_or_default();
    let is_hidden = metadata["is_visually_hidden_from_conversation"] == true;
    if is_hidden || ["", "thoughts", "reasoning_recap", "model_editable_context"].contains(&kind) {
        return String::new();
    }
    let mut lines = Vec::new();
    for part in content["parts"].as_array().into_iter().flatten() {
        match (
            part.as_str().or(part["text"].as_str()),
            part["content_type"].as_str(),
        ) {
            (Some(text), _) => lines.push(without_marks(text)),
            (None, Some(kind)) => {
                lines.push(format!("[{}]", kind.trim_end_matches("_asset_pointer")))
            }
            (None, None) => {}
        }
    }
    let keys = [
        "title",
        "text",
        "result",
        "user_profile",
        "user_instructions",
    ];
    lines.extend(
        keys.iter()
            .filter_map(|key| content[*key].as_str())
            .map(without_marks),
    );
    if lines.is_empty() && !content["parts"].is_array() {
        lines.push(format!("[{kind}]"));
    }
    let files = metadata["attachments"].as_array().into_iter().flatten();
    lines.extend(files.filter_map(|it| Some(format!("[file: {}]", it["name"].as_str()?))));
    lines.retain(|it| !it.is_empty());
    let text = lines.join("\n");
    match message["recipient"].as_str() {
        Some(tool) if tool != "all" && message["author"]["role"] == "assistant" => {
            format!("{tool}({text})")
        }
        _ => text,
    }
}

/// Of a mark, only the name of a person, place or product is part of the sentence.
fn without_marks(text: &str) -> String {
    let (mut pieces, mut plain) = (text.split(MARK_START), String::new());
    plain.extend(pieces.next());
    for piece in pieces {
        let (mark, rest) = piece.split_once(MARK_END).unwrap_or(("", piece));
        let (kind, details) = mark.split_once(MARK_SEPARATOR).unwrap_or_default();
        if kind.ends_with("entity") {
            let details: Value = serde_json::from_str(details).unwrap_or_default();
            plain.extend(details[1].as_str());
        }
        plain.push_str(rest);
    }
    plain.replace(|it: char| MARK_CHARACTERS.contains(&it), "")
}
