//! Messages as people have them: Engram's own JSON, and that of the OpenAI, Anthropic and LangChain APIs.

mod content;
mod langchain;

use engram_types::conversation::USER;
use engram_types::limits::CONTENT_BYTES_MAX;
use engram_types::time::{self, VALID_FROM, VALID_TO};
use serde_json::{Map, Value};

use crate::v1::ChatMessage;

/// A smaller number is a time in seconds, as OpenAI writes it, and a greater one in milliseconds.
const MILLISECONDS_FROM: f64 = 1e11;
/// OpenAI's Agents SDK gives this id to every item from a Chat Completions model.
const PLACEHOLDER_ID: &str = "__fake_id__";
const ASSISTANT: &str = "assistant";
const TOOL: &str = "tool";

type Fields = Map<String, Value>;

impl ChatMessage {
    /// Reads a message. Its text is empty if it says nothing, and its position is not set.
    ///
    /// # Errors
    /// When the value is no message. The text says why.
    pub fn from_json(given: Value) -> Result<Self, String> {
        let Value::Object(mut fields) = given else {
            return Err("expected an object with \"text\" or \"content\"".to_owned());
        };
        langchain::flatten(&mut fields);
        let (text, implied_role) = content::take_text(&mut fields)?;
        // pandas and the APIs' libraries write null for what a message does not have.
        fields.retain(|_, value| !value.is_null());
        let role = take_name(&mut fields, &["role"])?.to_lowercase();
        let mut message = Self {
            id: take_name(&mut fields, &["id"])?,
            session: take_name(&mut fields, &["session", "session_id"])?,
            speaker: take_name(&mut fields, &["speaker", "name"])?,
            role: match (implied_role, role.as_str()) {
                (Some(role), _) => role.to_owned(),
                (None, "human") => USER.to_owned(),
                (None, "ai" | "model") => ASSISTANT.to_owned(),
                (None, _) => role,
            },
            time_millis: take_time(&mut fields, &["time", "timestamp", "created_at"])?,
            text: text.replace("\r\n", "\n"),
            ..Self::default()
        };
        if message.id == PLACEHOLDER_ID {
            message.id.clear();
        }
        if message.role.is_empty() && [USER, ASSISTANT].contains(&message.speaker.as_str()) {
            message.role.clone_from(&message.speaker);
        }
        if let Some(labels) = fields.remove("labels") {
            let labels = serde_json::from_value(labels);
            message.labels = labels.map_err(|_| "\"labels\" must be a list of strings")?;
        }
        let [from, to] = [
            take_time(&mut fields, &["valid_from"])?,
            take_time(&mut fields, &["valid_to"])?,
        ];
        if to.is_some() && to < from {
            return Err("\"valid_to\" is earlier than \"valid_from\"".to_owned());
        }
        for (property, millis) in [(VALID_FROM, from), (VALID_TO, to)] {
            fields.extend(millis.map(|it| (property.to_owned(), it.into())));
        }
        if message.text.len() + message.speaker.len() + ": ".len() > CONTENT_BYTES_MAX {
            return Err(format!(
                "its text exceeds the limit of {CONTENT_BYTES_MAX} bytes; add it as a document"
            ));
        }
        match fields.remove("properties") {
            Some(Value::Object(properties)) => fields.extend(properties),
            Some(_) => return Err("\"properties\" must be an object".to_owned()),
            None => {}
        }
        message.properties = fields
            .into_iter()
            .map(|(key, it)| (key, it.into()))
            .collect();
        Ok(message)
    }

    /// The value that [`Self::from_json`] reads as this message.
    #[must_use]
    pub fn into_json(self) -> Value {
        let properties = self
            .properties
            .into_iter()
            .map(|(key, it)| (key, it.to_json()));
        serde_json::json!({
            "id": self.id,
            "session": self.session,
            "time": self.time_millis.map(time::format),
            "speaker": self.speaker,
            "role": self.role,
            "text": self.text,
            "labels": self.labels,
            "properties": Fields::from_iter(properties),
        })
    }
}

fn take(fields: &mut Fields, keys: &[&'static str]) -> Option<(&'static str, Value)> {
    keys.iter()
        .find_map(|key| Some((*key, fields.remove(*key)?)))
}

fn take_name(fields: &mut Fields, keys: &[&'static str]) -> Result<String, String> {
    match take(fields, keys) {
        None => Ok(String::new()),
        Some((_, Value::String(name))) => Ok(name),
        Some((_, Value::Number(number))) => Ok(number.to_string()),
        Some((key, _)) => Err(format!("{key:?} must be a string")),
    }
}

fn take_time(fields: &mut Fields, keys: &[&'static str]) -> Result<Option<i64>, String> {
    let Some((key, given)) = take(fields, keys) else {
        return Ok(None);
    };
    let millis = match (given.as_str(), given.as_f64()) {
        (Some(""), _) => return Ok(None),
        (Some(text), _) => time::parse(text),
        (_, Some(number)) => {
            let scale = if number.abs() < MILLISECONDS_FROM {
                1e3
            } else {
                1.0
            };
            time::of_value(&engram_types::model::Value::Float((number * scale).round()))
        }
        _ => return Err(format!("{key:?} must be a string or a number")),
    };
    millis.map(Some).map_err(|why| format!("{key:?}: {why}"))
}

fn kind(fields: &Fields) -> &str {
    fields
        .get("type")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_messages_of_the_apis_become_text() {
        let call = json!({"id": "c", "type": "function", "function": {"name": "f", "arguments": "{\"a\":1}"}});
        let image =
            json!({"type": "image_url", "image_url": {"url": "data:image/png;base64,AAAA"}});
        let thinking = json!({"type": "thinking", "thinking": "hm"});
        let tool_use = json!({"type": "tool_use", "id": "t", "name": "f", "input": {"a": 1}});
        let result = json!({"type": "tool_result", "content": [{"type": "text", "text": "42"}]});
        for (given, role, text) in [
            (json!({"speaker": "Ann", "text": "a\r\nb"}), "", "a\nb"),
            (
                json!({"role": "assistant", "content": null}),
                "assistant",
                "",
            ),
            (
                json!({"role": "assistant", "content": null, "tool_calls": [call]}),
                "assistant",
                "f({\"a\":1})",
            ),
            (
                json!({"role": "user", "content": [{"type": "text", "text": "See"}, image]}),
                "user",
                "See\n[image_url]",
            ),
            (
                json!({"role": "assistant", "content": [thinking, tool_use]}),
                "assistant",
                "f({\"a\":1})",
            ),
            (json!({"role": "user", "content": [result]}), "tool", "42"),
            (
                json!({"type": "function_call", "name": "f", "arguments": "{}"}),
                "assistant",
                "f({})",
            ),
            (
                json!({"type": "function_call_output", "output": "42"}),
                "tool",
                "42",
            ),
        ] {
            let message = ChatMessage::from_json(given).unwrap();
            assert_eq!((message.role.as_str(), message.text.as_str()), (role, text));
            assert_eq!(
                ChatMessage::from_json(message.clone().into_json()),
                Ok(message)
            );
        }
    }

    /// The role, a colon and the text.
    fn said(given: Value) -> String {
        let message = ChatMessage::from_json(given).unwrap();
        format!("{}:{}", message.role, message.text)
    }

    #[test]
    fn the_items_of_hosted_tools_are_read_or_skipped() {
        let unknown = format!("new_{}", "0a".repeat(16));
        for (given, expected) in [
            (
                json!({"type": "web_search_call", "id": "ws_1", "action": {"query": "tides"}}),
                r#"assistant:web_search({"query":"tides"})"#,
            ),
            (
                json!({"type": "custom_tool_call", "call_id": "c", "name": "sql", "input": "a"}),
                "assistant:sql(a)",
            ),
            (
                json!({"type": "code_interpreter_call", "id": "c", "code": "1+1", "outputs": [{"type": "logs", "logs": "2"}]}),
                "assistant:code_interpreter(1+1)\n2",
            ),
            (
                json!({"type": "image_generation_call", "id": "i", "action": "generate", "revised_prompt": "a cat", "result": "AAAA"}),
                "assistant:image_generation(a cat)\n[image]",
            ),
            (
                json!({"type": "apply_patch_call_output", "call_id": "c", "output": "done"}),
                "tool:done",
            ),
            (json!({"type": "item_reference", "id": "m"}), ":"),
            (json!({"type": "future", "id": unknown}), ":"),
            (
                json!({"type": "phone_call", "id": 1, "text": "Hello"}),
                ":Hello",
            ),
            (
                json!({"role": "assistant", "audio": {"data": "AAAA", "transcript": "Hello"}}),
                "assistant:Hello",
            ),
            (
                json!({"role": "assistant", "tool_calls": [{"type": "custom", "custom": {"name": "sql", "input": "a"}}]}),
                "assistant:sql(a)",
            ),
        ] {
            assert_eq!(said(given), expected);
        }
        assert!(ChatMessage::from_json(json!({"type": "note", "id": "1", "body": "a"})).is_err());
    }

    #[test]
    fn the_results_of_hosted_tools_keep_their_text() {
        let hit = json!({"type": "web_search_result", "title": "Tides", "url": "u", "encrypted_content": "x"});
        let run =
            json!({"type": "code_execution_result", "stdout": "2", "stderr": "", "content": []});
        let document = |data: &str| json!({"type": "document", "title": "Memo", "source": {"type": "text", "data": data}});
        let content = json!([
            {"type": "web_search_tool_result", "content": [hit]},
            {"type": "code_execution_tool_result", "content": run},
            document("Short"),
            document(&"a".repeat(CONTENT_BYTES_MAX)),
        ]);
        assert_eq!(
            said(json!({"role": "assistant", "content": content})),
            "assistant:Tides\nu\n2\nMemo\nShort\nMemo\n[document of 1048576 bytes]"
        );
    }

    #[test]
    fn the_messages_of_langchain_keep_their_roles() {
        let class = ["langchain", "schema", "messages", "AIMessageChunk"];
        let early = json!({"function_call": {"name": "f", "arguments": "{}"}});
        for (given, expected) in [
            (json!({"type": "human", "content": "a"}), "user:a"),
            (
                json!({"type": "tool", "data": {"content": "a", "id": null}}),
                "tool:a",
            ),
            (
                json!({"type": "chat", "data": {"content": "a", "role": "judge"}}),
                "judge:a",
            ),
            (
                json!({"lc": 1, "type": "constructor", "id": class, "kwargs": {"content": "a"}}),
                "assistant:a",
            ),
            (
                json!({"type": "ai", "data": {"content": "", "additional_kwargs": early}}),
                "assistant:f({})",
            ),
        ] {
            assert_eq!(said(given), expected);
        }
    }

    #[test]
    fn times_are_read_and_mistakes_are_named() {
        for time in [
            json!("2023-11-14T22:13:20Z"),
            json!(1_700_000_000),
            json!(1.7e12),
        ] {
            let message = ChatMessage::from_json(json!({"text": "a", "time": time})).unwrap();
            assert_eq!(message.time_millis, Some(1_700_000_000_000));
        }
        for (given, reason) in [
            (json!("hi"), "expected an object"),
            (json!({"body": "hi"}), "the message has: body"),
            (
                json!({"text": "a", "time": "noon"}),
                "\"time\": \"noon\" is not a time",
            ),
            (
                json!({"text": "a", "speaker": []}),
                "\"speaker\" must be a string",
            ),
        ] {
            let error = ChatMessage::from_json(given).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
