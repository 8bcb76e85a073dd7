//! A line of JSON Lines as a document.

use std::collections::BTreeMap;

use engram_client::types as v1;
use engram_encoding::text::unix_lines;
use engram_import_export::formats::record::{check_exact, read};
use engram_types::text::document::PROPERTY;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

/// Unparsed, because parsing rounds a long number without a trace.
type Fields = BTreeMap<String, Box<RawValue>>;

/// Whether a line is an object with the key `text`.
pub(super) fn is_record(line: &str) -> bool {
    read::<Fields>(line).is_ok_and(|fields| fields.contains_key("text"))
}

/// The error is the reason why the line is no document. The id is empty if the line has none.
pub(super) fn document(line: &str) -> Result<v1::Document, String> {
    if !line.starts_with('{') {
        return Err("expected a JSON object with \"id\", \"title\" and \"text\"".to_owned());
    }
    let mut fields: Fields = read(line).map_err(|bad| bad.reason)?;
    if !fields.contains_key("text") {
        let keys = Vec::from_iter(fields.keys().map(String::as_str)).join(", ");
        return Err(format!(
            "the key \"text\" is missing; the line has: {keys:.200}"
        ));
    }
    // pandas writes null for a column that a row does not have.
    fields.retain(|_, value| value.get() != "null");
    let id_key = if fields.contains_key("id") {
        "id"
    } else {
        "_id"
    };
    let triples: Vec<[String; 3]> = take(
        &mut fields,
        "triples",
        "a list of [subject, predicate, object]",
    )?;
    let triple = |[subject, predicate, object]: [String; 3]| v1::Triple {
        subject,
        predicate,
        object,
    };
    Ok(v1::Document {
        id: take_text(&mut fields, id_key)?,
        title: take_text(&mut fields, "title")?.trim().to_owned(),
        text: unix_lines(&take_text(&mut fields, "text")?),
        labels: take(&mut fields, "labels", "a list of strings")?,
        entities: take(&mut fields, "entities", "a list of strings")?,
        triples: triples.into_iter().map(triple).collect(),
        single_hit: true,
        properties: properties(fields)?.into_iter().collect(),
        ..Default::default()
    })
}

fn take<T: DeserializeOwned + Default>(
    fields: &mut Fields,
    key: &str,
    expected: &str,
) -> Result<T, String> {
    let Some(raw) = fields.remove(key) else {
        return Ok(T::default());
    };
    serde_json::from_str(raw.get())
        .map_err(|_| format!("{key:?} must be {expected}, but is {:.60}", raw.get()))
}

/// A string, or a number as it is written. pandas writes 7 as 7.0 in a column with gaps.
fn take_text(fields: &mut Fields, key: &str) -> Result<String, String> {
    let is_number =
        |raw: &&str| raw.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    let Some(number) = fields.get(key).map(|raw| raw.get()).filter(is_number) else {
        return take(fields, key, "a string or a number");
    };
    let text = number.strip_suffix(".0").unwrap_or(number).to_owned();
    fields.remove(key);
    Ok(text)
}

/// Those under `properties`, and every key that has no other meaning.
fn properties(mut fields: Fields) -> Result<Vec<(String, v1::Value)>, String> {
    let mut listed: Fields = take(&mut fields, "properties", "an object")?;
    listed.retain(|_, value| value.get() != "null");
    if let Some(key) = listed.keys().find(|key| fields.contains_key(*key)) {
        return Err(format!(
            "{key:?} is both a key of the line and of its \"properties\""
        ));
    }
    let property = |(key, raw): (String, Box<RawValue>)| {
        if key == PROPERTY {
            return Err(format!("the property {PROPERTY:?} is reserved; rename it"));
        }
        check_exact(&key, raw.get()).map_err(|bad| bad.reason)?;
        match serde_json::from_str::<serde_json::Value>(raw.get()) {
            Ok(value) => Ok((key, value.into())),
            Err(error) => Err(format!("property {key:?}: {error}")),
        }
    };
    listed.into_iter().chain(fields).map(property).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn ids_are_kept_as_written_and_other_keys_become_properties() {
        let long = "123456789012345678901234567890";
        for (written, id) in [("\"a\"", "a"), ("7", "7"), ("7.0", "7"), (long, long)] {
            let read = document(&format!(r#"{{"id": {written}, "text": "t"}}"#));
            assert_eq!(read.unwrap().id, id);
        }
        let line =
            r#"{"_id": "a", "title": NaN, "text": "t", "year": 1932, "properties": {"a": [1]}}"#;
        let read = document(line).unwrap();
        assert_eq!(
            (&*read.id, &*read.title, read.properties.len()),
            ("a", "", 2)
        );
        assert_eq!(read.properties["year"], json!(1932).into());
    }

    #[test]
    fn a_line_that_is_no_document_says_why() {
        for (line, reason) in [
            ("[1]", "expected a JSON object"),
            (r#"{"id": 1, "body": "t"}"#, "the line has: body, id"),
            (r#"{"text": ["t"]}"#, "\"text\" must be a string"),
            (
                r#"{"text": "t", "triples": [["a", "b"]]}"#,
                "\"triples\" must be",
            ),
            (
                r#"{"text": "t", "a": 1, "properties": {"a": 2}}"#,
                "both a key",
            ),
            (r#"{"text": "t", "engram": 1}"#, "reserved"),
        ] {
            let error = document(line).unwrap_err();
            assert!(error.contains(reason), "{line}: {error}");
        }
    }
}
