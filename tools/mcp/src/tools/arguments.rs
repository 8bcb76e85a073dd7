//! Brings arguments into the form of a tool's schema.
//!
//! Models and clients send null for what they leave out, numbers and booleans as strings, lists and objects as JSON
//! text, and one item for a list. What has one meaning is taken. For anything else the error names the argument.

use rmcp::model::JsonObject;
use serde_json::{Number, Value};

use crate::error::Error;
use crate::message::decoded;

/// Bytes of a wrong value that an error shows.
const QUOTED_BYTES: usize = 80;
/// In an item of these, a comma separates nothing.
const LISTS_OF_SENTENCES: [&str; 2] = ["observations", "contents"];

pub(super) fn conformed(arguments: JsonObject, schema: &Value) -> Result<Value, Error> {
    members(arguments, schema, "").map_err(Error::Invalid)
}

fn members(mut given: JsonObject, schema: &Value, path: &str) -> Result<Value, String> {
    let Some(declared) = schema["properties"].as_object() else {
        return Ok(Value::Object(given));
    };
    let path_of = |key: &str| match path {
        "" => key.to_owned(),
        _ => format!("{path}.{key}"),
    };
    given.retain(|key, value| !is_absent(value, declared.get(key)));
    let unknown = given.keys().find(|key| !declared.contains_key(*key));
    if let Some(key) = unknown.filter(|_| schema["additionalProperties"] == false) {
        let known = Vec::from_iter(declared.keys().map(String::as_str)).join(", ");
        return Err(format!(
            "unknown field `{}`; the fields are {known}",
            path_of(key)
        ));
    }
    let required = schema["required"].as_array().into_iter().flatten();
    if let Some(key) = required
        .filter_map(Value::as_str)
        .find(|key| !given.contains_key(*key))
    {
        let expected = expected(&schema["properties"][key]);
        return Err(format!(
            "the argument {} is missing; pass {expected}",
            path_of(key)
        ));
    }
    for (key, value) in &mut given {
        if let Some(schema) = declared.get(key) {
            *value = conform(value.take(), schema, &path_of(key))?;
        }
    }
    Ok(Value::Object(given))
}

fn is_absent(value: &Value, schema: Option<&Value>) -> bool {
    let is_text = |schema: &Value| schema["type"] == "string" && schema["enum"].is_null();
    match value.as_str().map(str::trim) {
        Some("" | "null") => schema.is_some_and(|schema| !is_text(schema)),
        _ => value.is_null(),
    }
}

fn conform(value: Value, schema: &Value, path: &str) -> Result<Value, String> {
    let wrong = |value: &Value| {
        let (expected, found) = (expected(schema), value.to_string());
        let shown = &found[..found.floor_char_boundary(QUOTED_BYTES)];
        let rest = if shown.len() < found.len() { "…" } else { "" };
        format!("the argument {path} must be {expected}, not {shown}{rest}")
    };
    let inner = value.as_str().filter(|_| schema["type"] != "string");
    let inner = inner.and_then(decoded);
    let taken = match schema["type"].as_str() {
        Some("string") => text(&value, schema),
        Some("integer") => integer(inner.as_ref().unwrap_or(&value), schema),
        Some("number") => Some(inner.as_ref().unwrap_or(&value))
            .filter(|it| it.is_number())
            .cloned(),
        Some("boolean") => boolean(&value),
        Some("object") => {
            return match inner.filter(Value::is_object).unwrap_or(value) {
                Value::Object(given) => members(given, schema, path),
                // PHP and Lua cannot tell an empty object from an empty list.
                Value::Array(items) if items.is_empty() => members(JsonObject::new(), schema, path),
                other => Err(wrong(&other)),
            };
        }
        Some("array") => {
            let items = match inner.filter(Value::is_array).unwrap_or(value) {
                Value::Array(items) => items,
                Value::Object(members) if members.is_empty() => Vec::new(),
                item if item.as_str().is_some_and(|it| may_be_list(it, path)) => {
                    return Err(wrong(&item));
                }
                item => vec![item],
            };
            let item = |(at, item)| conform(item, &schema["items"], &format!("{path}[{at}]"));
            return items.into_iter().enumerate().map(item).collect();
        }
        _ => return Ok(value),
    };
    taken.ok_or_else(|| wrong(&value))
}

/// Whether a string may stand for several items: it has commas, or begins like a list that is cut off or in
/// Python's syntax.
fn may_be_list(text: &str, path: &str) -> bool {
    if text.contains(',') && !LISTS_OF_SENTENCES.iter().any(|name| path.ends_with(name)) {
        return true;
    }
    let rest = text.trim_start().strip_prefix('[');
    rest.is_some_and(|rest| rest.trim_start().starts_with(['"', '\'', '{']))
}

fn text(value: &Value, schema: &Value) -> Option<Value> {
    let text = match value {
        Value::String(text) => text.clone(),
        // A float has lost its spelling: 1.10 is not the id "1.1".
        Value::Number(number) if !number.is_f64() => number.to_string(),
        Value::Bool(boolean) => boolean.to_string(),
        _ => return None,
    };
    let Some(choices) = schema["enum"].as_array() else {
        return Some(Value::String(text));
    };
    let mut choices = choices.iter().filter_map(Value::as_str);
    choices
        .find(|it| it.eq_ignore_ascii_case(text.trim()))
        .map(Value::from)
}

/// No argument is negative.
fn integer(value: &Value, schema: &Value) -> Option<Value> {
    let float = value.as_number().and_then(Number::as_f64);
    let whole = float.filter(|it| it.fract() == 0.0 && *it >= 0.0)? as u64;
    let (least, most) = (schema["minimum"].as_u64(), schema["maximum"].as_u64());
    let range = least.unwrap_or(0)..=most.unwrap_or(u64::MAX);
    range.contains(&whole).then(|| Value::from(whole))
}

fn boolean(value: &Value) -> Option<Value> {
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_lowercase);
    match text.trim() {
        "true" | "1" => Some(Value::Bool(true)),
        "false" | "0" => Some(Value::Bool(false)),
        _ => None,
    }
}

fn expected(schema: &Value) -> String {
    if let Some(choices) = schema["enum"].as_array() {
        let choices = Vec::from_iter(choices.iter().map(Value::to_string));
        return format!("one of {}", choices.join(", "));
    }
    let least = schema["minimum"].as_u64().unwrap_or(0);
    match (schema["type"].as_str(), schema["maximum"].as_u64()) {
        (Some("integer"), Some(most)) => format!("a whole number from {least} to {most}"),
        (Some("integer"), None) => format!("a whole number of at least {least}"),
        (Some("boolean"), _) => "true or false".to_owned(),
        (Some("array"), _) => "a JSON array".to_owned(),
        (Some("object"), _) => "a JSON object".to_owned(),
        (kind, _) => format!("a {}", kind.unwrap_or("value")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::server::Options;
    use crate::tools::{find, table};

    fn taken(tool: &str, arguments: &Value) -> Result<Value, String> {
        let tools = table(&Options {
            code_space: Some("repo".into()),
            ..Options::default()
        });
        let (schema, arguments) = (&find(&tools, tool).unwrap().schema, arguments.as_object());
        conformed(arguments.unwrap().clone(), schema).map_err(|error| error.to_string())
    }

    #[test]
    fn forms_with_one_meaning_are_taken() {
        for (tool, given, expected) in [
            (
                "search",
                json!({"query": 2024, "limit": " 5", "mode": "Keyword", "cursor": 10, "filter": null}),
                json!({"query": "2024", "limit": 5, "mode": "keyword", "cursor": "10"}),
            ),
            (
                "search",
                json!({"query": "null", "limit": 5.0, "mode": "", "other": null}),
                json!({"query": "null", "limit": 5}),
            ),
            (
                "code_cycles",
                json!({"calls": "True", "min_confidence": "0.5", "limit": "null"}),
                json!({"calls": true, "min_confidence": 0.5}),
            ),
            (
                "remember",
                json!({"text": "[1]", "labels": "[draft]", "properties": r#"{"a": null, "b": "5"}"#,
                       "links": {"to": 7, "relation": "about"}}),
                json!({"text": "[1]", "labels": ["[draft]"], "properties": {"a": null, "b": "5"},
                       "links": [{"to": "7", "relation": "about"}]}),
            ),
            (
                "create_entities",
                json!({"entities": r#"[{"name": "a", "entityType": "", "observations": "b, \ud83d"}]"#}),
                json!({"entities": [{"name": "a", "entityType": "", "observations": ["b, \u{fffd}"]}]}),
            ),
            ("forget", json!({"ids": "007"}), json!({"ids": ["007"]})),
            ("forget", json!({"ids": "1.50"}), json!({"ids": ["1.50"]})),
        ] {
            assert_eq!(taken(tool, &given), Ok(expected), "{given}");
        }
    }

    #[test]
    fn an_error_names_the_argument() {
        for (tool, given, cause) in [
            (
                "search",
                json!({"query": "a", "limit": 2.5}),
                "limit must be a whole number from 1 to 100",
            ),
            (
                "search",
                json!({"query": "a", "limit": "-1"}),
                "limit must be",
            ),
            ("search", json!({"query": ["a"]}), "query must be a string"),
            ("search", json!({"query": null}), "query is missing"),
            ("forget", json!({"ids": "a, b"}), "ids must be a JSON array"),
            ("forget", json!({"ids": [1.10]}), "ids[0] must be a string"),
            ("search", json!({"q": "a"}), "unknown field `q`"),
            (
                "search",
                json!({"query": "a", "mode": "best"}),
                "mode must be one of",
            ),
            (
                "code_cycles",
                json!({"calls": "often"}),
                "calls must be true or false",
            ),
            ("code_impact", json!({"depth": 1e12}), "depth must be"),
            (
                "forget",
                json!({"ids": "['a', 'b']"}),
                "ids must be a JSON array",
            ),
            (
                "forget",
                json!({"ids": ["a", null]}),
                "ids[1] must be a string",
            ),
            (
                "remember",
                json!({"text": "a", "properties": "b"}),
                "properties must be",
            ),
            (
                "create_relations",
                json!({"relations": [{"from": "a", "to": "b"}]}),
                "relations[0].relationType is missing",
            ),
        ] {
            let error = taken(tool, &given).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
