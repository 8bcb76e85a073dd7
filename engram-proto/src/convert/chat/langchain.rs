//! LangChain's messages, as `messages_to_dict`, `dumpd` and `model_dump` write them.

use engram_types::conversation::USER;
use serde_json::Value;

use super::{ASSISTANT, Fields, TOOL, kind};

/// Gives such a message the keys of any other. LangChain has the role in the type, or in the name of the class.
pub(super) fn flatten(fields: &mut Fields) {
    let class = fields
        .get("id")
        .and_then(|it| it.as_array()?.last()?.as_str());
    let (name, envelope) = match class {
        Some(class) if fields.contains_key("lc") => (class, "kwargs"),
        _ => (kind(fields), "data"),
    };
    let name = name.trim_end_matches("Chunk").trim_end_matches("Message");
    let role = match name.to_ascii_lowercase().as_str() {
        "human" => USER,
        "ai" => ASSISTANT,
        "system" => "system",
        "tool" | "function" => TOOL,
        // It has the key `role`.
        "chat" | "generic" => "",
        _ => return,
    };
    if !fields.contains_key("content") {
        let inner = fields.get_mut(envelope).and_then(Value::as_object_mut);
        let Some(inner) = inner.filter(|it| it.contains_key("content")) else {
            return;
        };
        let inner = std::mem::take(inner);
        fields.retain(|key, it| !(key == envelope || key == "lc" || key == "id" && it.is_array()));
        fields.remove("type");
        let has_value = |(key, it): &(String, Value)| key == "content" || !is_empty(it);
        fields.extend(inner.into_iter().filter(has_value));
    }
    if fields.get("role").is_none_or(Value::is_null) {
        fields.insert("role".to_owned(), role.into());
    }
    // Early releases have the calls only as the provider sent them.
    for key in ["tool_calls", "function_call"] {
        let has_calls = fields.get("tool_calls").is_some_and(|it| !is_empty(it));
        let calls = fields.get("additional_kwargs").and_then(|it| it.get(key));
        let calls = calls.filter(|_| !has_calls).cloned();
        fields.extend(calls.map(|it| (key.to_owned(), it)));
    }
}

fn is_empty(value: &Value) -> bool {
    value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(Fields::is_empty)
}
