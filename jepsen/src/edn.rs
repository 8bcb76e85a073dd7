//! Writes a history in Jepsen's EDN format, one operation map per line.

use std::collections::BTreeMap;
use std::io::Write;

use anyhow::Result;
use serde_json::{Value, json};

use crate::events::{Actor, History, Kind};

/// Fields whose text is written as a keyword.
const KEYWORDS: [&str; 4] = ["type", "f", "process", "workload"];

pub fn write(history: &History, output: &mut impl Write) -> Result<()> {
    // In Jepsen a process ends with its first unknown outcome, and its client gets a new number.
    let (mut numbers, mut unused) = (BTreeMap::new(), 0_u64..);
    for event in &history.events {
        let mut fields = json!(event);
        match event.process {
            Actor::Harness => continue,
            Actor::Nemesis => {}
            Actor::Client(client) => {
                fields["process"] = json!(numbers.entry(client).or_insert_with(|| unused.next()));
                if event.kind == Kind::Info {
                    numbers.remove(&client);
                }
            }
        }
        writeln!(output, "{}", map(&fields, &KEYWORDS))?;
    }
    Ok(())
}

fn map(object: &Value, keywords: &[&str]) -> String {
    let entries = object.as_object().into_iter().flatten();
    let entries = entries.map(|(key, value)| match value.as_str() {
        Some(text) if keywords.contains(&key.as_str()) => {
            format!("{} {}", keyword(key), keyword(text))
        }
        _ => format!("{} {}", keyword(key), encode(value)),
    });
    format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
}

fn encode(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(encode).collect();
            format!("[{}]", items.join(" "))
        }
        Value::Object(_) => map(value, &[]),
        // JSON's booleans, numbers and strings are valid EDN.
        _ => value.to_string(),
    }
}

/// Text that cannot be a keyword stays a string.
fn keyword(text: &str) -> String {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || it == '-' || it == '_';
    match text.starts_with(|it: char| it.is_ascii_alphabetic()) && text.chars().all(is_plain) {
        true => format!(":{text}"),
        false => json!(text).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::events::script::Script;

    #[test]
    fn a_client_gets_a_new_process_after_an_unknown_outcome() {
        let history = Script::new("register")
            .ends(Kind::Info, "cas", json!([1, [null, 2]]))
            .ok("read", json!([1, null]), json!({"a b": "\"c\""}))
            .history();
        let mut bytes = Vec::new();
        write(&history, &mut bytes).unwrap();
        let text = String::from_utf8(bytes).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 4);
        for part in [":f :cas", ":process 0", ":type :info", ":value [1 [nil 2]]"] {
            assert!(lines[1].contains(part), "{text}");
        }
        for part in [":process 1", r#":value {"a b" "\"c\""}"#] {
            assert!(lines[3].contains(part), "{text}");
        }
    }
}
