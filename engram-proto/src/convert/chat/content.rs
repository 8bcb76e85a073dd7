//! The text of a message: what was said, the calls of tools, and their results.

use engram_types::limits::CONTENT_BYTES_MAX;
use serde_json::Value;

use super::{ASSISTANT, Fields, TOOL, kind};

const TEXT_KEYS: [&str; 6] = [
    "text",
    "content",
    "refusal",
    "tool_calls",
    "function_call",
    "output",
];
const ARGUMENT_KEYS: [&str; 10] = [
    "arguments",
    "input",
    "args",
    "partial_json",
    "action",
    "actions",
    "operation",
    "queries",
    "code",
    "revised_prompt",
];
const RESULT_KEYS: [&str; 5] = ["output", "outputs", "result", "results", "error"];
/// What the results of hosted tools say beside their content.
const DETAIL_KEYS: [&str; 9] = [
    "title",
    "url",
    "source",
    "snippet",
    "caption",
    "stdout",
    "stderr",
    "lines",
    "error_code",
];
/// Items of the Responses API in which nobody says anything.
const SILENT_ITEMS: [&str; 9] = [
    "additional_tools",
    "compaction",
    "compaction_trigger",
    "configuration_update",
    "current_time_reminder",
    "item_reference",
    "mcp_approval_response",
    "mcp_list_tools",
    "reasoning_deadline",
];
/// Hexadecimal digits that the id of an item of the Responses API has at least.
const ITEM_ID_DIGITS: usize = 32;

/// The text, and the role if the kind of content decides it.
pub(super) fn take_text(fields: &mut Fields) -> Result<(String, Option<&'static str>), String> {
    if let Some(item) = take_item(fields) {
        return Ok(item);
    }
    let is_sound = |it: &Value| it["transcript"].is_string();
    let has_sound = fields.get("audio").is_some_and(is_sound);
    if !has_sound && !TEXT_KEYS.iter().any(|key| fields.contains_key(*key)) {
        if is_silent_item(fields) {
            return Ok((String::new(), None));
        }
        let keys = Vec::from_iter(fields.keys().map(String::as_str)).join(", ");
        return Err(format!(
            "the key \"text\" or \"content\" is missing; the message has: {keys:.200}"
        ));
    }
    let mut text = Text::default();
    let mut role = (kind(fields) == "function_call_output").then_some(TOOL);
    for key in TEXT_KEYS {
        let given = fields.remove(key).unwrap_or_default();
        let parts = given
            .as_array()
            .map_or(std::slice::from_ref(&given), Vec::as_slice);
        if key.contains("call") {
            (parts.iter().filter_map(Value::as_object)).for_each(|it| text.line(&call(it, TOOL)));
            continue;
        }
        // Anthropic sends the results of tools as a turn of the user.
        let is_result = |part: &Value| part["type"] == "tool_result";
        role = role.or((!parts.is_empty() && parts.iter().all(is_result)).then_some(TOOL));
        text.add(&given);
    }
    if has_sound {
        text.add(&fields.remove("audio").unwrap_or_default()["transcript"]);
    }
    Ok((text.0, role))
}

/// The Responses API has calls, their results and reasoning as items beside the messages.
fn take_item(fields: &mut Fields) -> Option<(String, Option<&'static str>)> {
    let (kind, mut text) = (kind(fields).to_owned(), Text::default());
    // A message of another program may have a type such as `phone_call`.
    let is_message = fields.contains_key("text") || fields.contains_key("content");
    let is_call = kind.ends_with("_call") || ["program", "mcp_approval_request"].contains(&&*kind);
    let is_identified =
        ["call_id", "id", "status"].map(|key| fields.contains_key(key)) != [false; 3];
    let role = match kind.as_str() {
        "reasoning" => return Some((String::new(), None)),
        "function_call" | "custom_tool_call" => ASSISTANT,
        "function_call_output" => return None,
        _ if is_message || !is_identified => return None,
        _ if is_call => ASSISTANT,
        _ if kind.ends_with("_output") => TOOL,
        _ => return None,
    };
    if role == ASSISTANT {
        text.line(&call(fields, kind.trim_end_matches("_call")));
        fields.retain(|key, _| key != "name" && !ARGUMENT_KEYS.contains(&key.as_str()));
    }
    for key in RESULT_KEYS {
        match (fields.remove(key), kind.as_str()) {
            (Some(Value::String(_)), "image_generation_call") => text.line("[image]"),
            (result, _) => text.add(&result.unwrap_or_default()),
        }
    }
    Some((text.0, Some(role)))
}

/// The API gains kinds of items, which are told from a mistaken message by their ids.
fn is_silent_item(fields: &Fields) -> bool {
    let id = fields.get("id").and_then(Value::as_str);
    let digits = id.and_then(|it| it.split_once('_')).unwrap_or_default().1;
    let has_item_id =
        digits.len() >= ITEM_ID_DIGITS && digits.bytes().all(|it| it.is_ascii_hexdigit());
    match kind(fields) {
        "" | "message" => false,
        kind => SILENT_ITEMS.contains(&kind) || has_item_id || fields.contains_key("call_id"),
    }
}

#[derive(Default)]
struct Text(String);

impl Text {
    fn line(&mut self, line: &str) {
        if !self.0.is_empty() && !line.is_empty() {
            self.0.push('\n');
        }
        self.0.push_str(line);
    }

    /// Recursion is as deep as the value, which its decoder has bounded.
    fn add(&mut self, content: &Value) {
        match content {
            Value::Null => {}
            Value::String(text) => self.line(text),
            Value::Array(parts) => parts.iter().for_each(|part| self.add(part)),
            Value::Object(part) => self.add_part(part, content),
            Value::Bool(_) | Value::Number(_) => self.line(&content.to_string()),
        }
    }

    fn add_part(&mut self, part: &Fields, whole: &Value) {
        let inner = TEXT_KEYS[..3].iter().find_map(|key| part.get(*key));
        let said = ["transcript", "logs"].map(|key| &whole[key]);
        let said = inner.or(said.into_iter().find(|it| it.is_string()));
        match (kind(part), said) {
            (kind, _) if kind.ends_with("thinking") || kind == "reasoning" => {}
            (kind, _) if kind.ends_with("tool_use") || kind.ends_with("tool_call") => {
                self.line(&call(part, TOOL));
            }
            ("document", None) => self.add_document(whole),
            (kind, _) if kind.ends_with("_result") || kind.ends_with("_result_error") => {
                let before = self.0.len();
                DETAIL_KEYS.iter().for_each(|key| self.add(&whole[*key]));
                match inner {
                    Some(inner) => self.add(inner),
                    None if self.0.len() == before => self.line(&format!("[{kind:.40}]")),
                    None => {}
                }
            }
            (_, Some(said)) => self.add(said),
            ("", None) => self.line(&whole.to_string()),
            // An image, a sound or a file.
            (other, None) => self.line(&format!("[{other:.40}]")),
        }
    }

    /// A document that would crowd out what was said is only named.
    fn add_document(&mut self, document: &Value) {
        let (source, mut body) = (&document["source"], Self::default());
        match source["type"].as_str() {
            Some("text") => body.add(&source["data"]),
            _ => body.add(&source["content"]),
        }
        self.add(&document["title"]);
        match body.0.len() {
            0 => self.line("[document]"),
            bytes if self.0.len() + bytes > CONTENT_BYTES_MAX / 2 => {
                self.line(&format!("[document of {bytes} bytes]"));
            }
            _ => self.line(&body.0),
        }
    }
}

/// A call of a tool as `name(arguments)`.
fn call(fields: &Fields, default_name: &str) -> String {
    let inner = ["function", "custom"].map(|key| fields.get(key).and_then(Value::as_object));
    let function = inner[0].or(inner[1]).unwrap_or(fields);
    let name = function.get("name").and_then(Value::as_str);
    let name = name.unwrap_or(default_name);
    // `action` only says whether the image is new or edited.
    let keys = match kind(fields) {
        "image_generation_call" => &["revised_prompt"][..],
        _ => &ARGUMENT_KEYS[..],
    };
    let mut arguments = keys.iter().filter_map(|key| function.get(*key));
    match arguments.find(|it| !it.is_null()) {
        Some(Value::String(arguments)) => format!("{name}({arguments})"),
        Some(arguments) => format!("{name}({arguments})"),
        None => format!("{name}()"),
    }
}
