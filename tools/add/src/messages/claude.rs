//! Claude's `conversations.json`. It has all versions of an edited turn. The branch with the latest turn is read.

use engram_client::types as v1;
use engram_encoding::json::without_place;
use engram_types::conversation::USER;
use engram_types::time;
use serde::Deserialize;
use serde_json::{Value, json};

use super::json::{Fields, has};
use super::outbox::{Outbox, Turn};
use super::versions::{LEFT_OUT, Tree};
use crate::input::Problem;

#[derive(Deserialize)]
struct Conversation {
    uuid: String,
    name: Option<String>,
    created_at: Option<String>,
    chat_messages: Vec<Value>,
}

pub(super) fn is_conversation(fields: &Fields<'_>) -> bool {
    has(fields, "chat_messages", "[") && has(fields, "uuid", "\"")
}

pub(super) fn is_manifest(fields: &Fields<'_>) -> bool {
    (fields.get("data_files")).is_some_and(|it| it.get().contains("\"export_url\""))
}

pub(super) fn read(text: &str, outbox: &mut Outbox<'_>) -> Result<(), Problem> {
    let chat: Conversation = serde_json::from_str(text).map_err(|error| {
        let why = without_place(&error);
        Problem::new(None, format!("it is no conversation of Claude: {why}"))
    })?;
    let parse = |text: Option<&str>| {
        let millis = text.map(time::parse).transpose();
        millis.map_err(|error| Problem::new(None, error))
    };
    let (mut messages, mut millis) = (Vec::new(), parse(chat.created_at.as_deref())?);
    for (place, message) in chat.chat_messages.iter().enumerate() {
        millis = parse(message["created_at"].as_str())?.or(millis);
        messages.push((millis, place, message));
    }
    // Some exports are in no order, and give a question and its answer the same time.
    messages
        .sort_by_key(|(millis, _, it)| (*millis, it["index"].as_u64(), it["sender"] != "human"));
    let session = outbox.session("claude", &chat.uuid);
    // Early exports name no parents, so all their turns are read.
    let nodes = messages.iter().filter_map(|(millis, _, it)| {
        Some((
            it["uuid"].as_str()?,
            (it["parent_message_uuid"].as_str(), *millis),
        ))
    });
    let tree = Tree(nodes.collect());
    let others = tree.beside(&tree.branch(None)?);
    outbox.note(LEFT_OUT, others.len());
    for (millis, place, message) in messages {
        let id = message["uuid"]
            .as_str()
            .map_or(place.to_string(), str::to_owned);
        if others.contains(id.as_str()) {
            continue;
        }
        for (number, (role, text)) in passages(message).into_iter().enumerate() {
            let turn = Turn {
                key: format!("{id} {number}"),
                millis,
                role: role.to_owned(),
                text,
                properties: [("title".to_owned(), chat.name.clone().unwrap_or_default())].into(),
                ..Turn::default()
            };
            outbox.push_turn(&session, &turn)?;
        }
    }
    Ok(())
}

/// The roles and texts of a message. The results of tools interrupt an answer.
fn passages(message: &Value) -> Vec<(&str, String)> {
    let sender = match message["sender"].as_str().unwrap_or_default() {
        "human" => USER,
        other => other,
    };
    let list = |key: &str| message[key].as_array().map_or(&[][..], Vec::as_slice);
    let mut lines = Vec::new();
    for block in list("content") {
        let role = if block["type"] == "tool_result" {
            "tool"
        } else {
            sender
        };
        lines.push((role, text_of(block)));
    }
    // `text` repeats the blocks, with the reasoning. Early exports have nothing else.
    if list("content").iter().all(|it| it["text"] == "") {
        lines.extend(message["text"].as_str().map(|it| (sender, it.to_owned())));
    }
    let name = |file: &Value| format!("[file: {}]", file["file_name"].as_str().unwrap_or_default());
    for file in list("attachments") {
        lines.push((sender, name(file)));
        lines.extend(
            file["extracted_content"]
                .as_str()
                .map(|it| (sender, it.to_owned())),
        );
    }
    lines.extend(list("files").iter().map(|it| (sender, name(it))));
    lines.retain(|(_, text)| !text.trim().is_empty());

    let runs = lines.chunk_by(|one, next| one.0 == next.0);
    runs.map(|run| {
        (
            run[0].0,
            Vec::from_iter(run.iter().map(|it| it.1.as_str())).join("\n"),
        )
    })
    .collect()
}

fn text_of(block: &Value) -> String {
    match (block["type"].as_str(), block["text"].as_str()) {
        (Some("token_budget" | "injected_prompt_block"), _) => String::new(),
        (_, Some(text)) => text.to_owned(),
        // The blocks are those of Anthropic's API, whose reader refuses only what is too long for one message.
        _ => v1::ChatMessage::from_json(json!({"content": [block]}))
            .map_or_else(|_| block.to_string(), |it| it.text),
    }
}
