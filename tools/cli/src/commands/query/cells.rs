//! Values as a table shows them: as Cypher writes them.

use std::collections::BTreeMap;

use engram_client::Tagged;
use engram_client::types as v1;
use engram_client::types::value::Kind;

type Fields = BTreeMap<String, v1::Value>;

/// As [`literal`], but a text or a temporal value that fills a cell needs no quotes.
pub(super) fn cell(value: &v1::Value) -> String {
    match (Tagged::of(value), &value.kind) {
        (Some(Tagged::Text(_, text)), _) => text.to_owned(),
        (_, Some(Kind::Text(text))) => text.clone(),
        _ => literal(value),
    }
}

/// Recursion is bounded by the decoder of the message.
pub(super) fn literal(value: &v1::Value) -> String {
    match (Tagged::of(value), &value.kind) {
        (Some(Tagged::Node(fields)), _) => node(fields),
        (Some(Tagged::Relationship(fields)), _) => relationship(fields),
        (Some(Tagged::Path(fields)), _) => path(fields),
        (Some(Tagged::Text("float", text)), _) => text.to_owned(),
        (Some(Tagged::Text(tag, text)), _) => format!("{tag}(\"{text}\")"),
        (Some(Tagged::Map(fields)), _) => map(entries(fields)),
        (_, Some(Kind::List(list))) => {
            let items = Vec::from_iter(list.items.iter().map(literal));
            format!("[{}]", items.join(", "))
        }
        _ => value.to_json().to_string(),
    }
}

fn node(fields: &Fields) -> String {
    let labels = items(fields, "labels").iter();
    let labels = labels.map(|label| format!(":{}", name(&cell(label))));
    format!("({})", entity(labels.collect(), fields))
}

fn relationship(fields: &Fields) -> String {
    let kind = fields.get("type").map(cell).unwrap_or_default();
    format!("[{}]", entity(format!(":{}", name(&kind)), fields))
}

fn entity(mut names: String, fields: &Fields) -> String {
    let properties = fields.get("properties").and_then(members);
    let content = fields.get("content").map(|it| ("_content", it));
    let all = Vec::from_iter(properties.into_iter().flat_map(entries).chain(content));
    if !all.is_empty() {
        names.extend((!names.is_empty()).then_some(' '));
        names += &map(all.into_iter());
    }
    names
}

fn path(fields: &Fields) -> String {
    let mut nodes = items(fields, "nodes").iter().filter_map(members);
    let Some(mut last) = nodes.next() else {
        return String::new();
    };
    let mut text = node(last);
    let relationships = items(fields, "relationships").iter().filter_map(members);
    for (step, next) in relationships.zip(nodes) {
        let (left, right) = match step.get("start") == last.get("id") {
            true => ("-", "->"),
            false => ("<-", "-"),
        };
        text.extend([left, &relationship(step), right, &node(next)]);
        last = next;
    }
    text
}

fn map<'a>(entries: impl Iterator<Item = (&'a str, &'a v1::Value)>) -> String {
    let entries = entries.map(|(key, value)| format!("{}: {}", name(key), literal(value)));
    format!("{{{}}}", Vec::from_iter(entries).join(", "))
}

fn name(name: &str) -> String {
    let is_plain = name.starts_with(|it: char| !it.is_numeric())
        && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    match is_plain {
        true => name.to_owned(),
        false => format!("`{}`", name.replace('`', "``")),
    }
}

fn entries(fields: &Fields) -> impl Iterator<Item = (&str, &v1::Value)> {
    fields.iter().map(|(key, value)| (key.as_str(), value))
}

fn members(value: &v1::Value) -> Option<&Fields> {
    match Tagged::of(value)? {
        Tagged::Node(fields) | Tagged::Relationship(fields) | Tagged::Map(fields) => Some(fields),
        _ => None,
    }
}

fn items<'a>(fields: &'a Fields, key: &str) -> &'a [v1::Value] {
    match fields.get(key).and_then(|it| it.kind.as_ref()) {
        Some(Kind::List(list)) => &list.items,
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_nested_texts_are_quoted() {
        for (value, expected) in [
            (json!("a"), "a"),
            (json!({"$date": "2026-05-01"}), "2026-05-01"),
            (json!([1, 2.0, null, "a"]), r#"[1, 2.0, null, "a"]"#),
            (json!([{"$float": "NaN"}]), "[NaN]"),
            (
                json!({"a b": {"$duration": "P1D"}}),
                r#"{`a b`: duration("P1D")}"#,
            ),
        ] {
            assert_eq!(cell(&value.into()), expected);
        }
    }

    #[test]
    fn a_path_shows_the_direction_of_each_step() {
        let ann = json!({"$node": {"id": "a", "labels": ["P"], "properties": {"age": 3}}});
        let note = json!({"$node": {"id": "b", "labels": [], "properties": {}, "content": "hi"}});
        let wrote = json!({"$relationship": {"type": "WROTE", "start": "a", "properties": {}}});
        let path = json!({"$path": {"nodes": [ann, note, ann], "relationships": [wrote, wrote]}});
        assert_eq!(
            cell(&path.into()),
            r#"(:P {age: 3})-[:WROTE]->({_content: "hi"})<-[:WROTE]-(:P {age: 3})"#
        );
    }
}
