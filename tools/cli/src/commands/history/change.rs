//! How changes, and the fields of a memory, are printed.

use std::collections::BTreeMap;

use engram_client::types::{self as v1, change::Kind, change::Origin};
use engram_seams::time::timestamp;
use engram_types::transaction::TransactionId;
use serde_json::{Value, json};

use crate::terminal::output::{brief, decimal, relation_text, shorten};
use crate::terminal::text::escape;

/// A change of a newer node has the kind `kind_unspecified`.
fn kind_name(change: &v1::Change) -> String {
    change.kind().as_str_name().to_lowercase()
}

fn origin_name(change: &v1::Change) -> &'static str {
    match change.origin() {
        Origin::Unspecified | Origin::Write => "write",
        Origin::Merge => "merge",
        Origin::Revert => "revert",
    }
}

fn unless_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

pub(super) fn change_json(change: &v1::Change) -> Value {
    let mut value = json!({
        "kind": kind_name(change),
        "id": unless_empty(&change.id),
        "id_hash": change.id_hash,
        "partition": change.partition,
        "sequence": change.sequence,
        "millis": change.millis,
        "writer": unless_empty(&change.writer),
        "origin": origin_name(change),
    });
    if let Some(parts) = TransactionId::parts_of_writer(&change.writer) {
        value["transaction"] = json!({"id": change.writer, "parts": parts});
    }
    if let Some(memory) = &change.memory {
        value["memory"] = memory.to_json();
    }
    if let Some(edge) = &change.edge {
        value["edge"] = edge.to_json();
        value["to_hash"] = json!(change.to_hash);
    }
    if change.kind() == Kind::MergeConflict {
        value["ours_writer"] = json!(unless_empty(&change.ours_writer));
        value["theirs_writer"] = json!(unless_empty(&change.theirs_writer));
        value["resolved"] = json!(change.resolved);
    }
    value
}

/// The end of a writer's UUID. Its beginning is a time, which writers share.
pub(super) fn short_writer(writer: &str) -> &str {
    let end = writer.get(writer.len().saturating_sub(8)..);
    end.and_then(unless_empty).unwrap_or("-")
}

/// Time, writer, what happened, and to what.
pub(super) fn change_cells(change: &v1::Change) -> [String; 4] {
    let id = escape(&change.id);
    let memory = || match &change.memory {
        Some(memory) => format!("{id} v{}  {}", memory.version, brief(&memory.content)),
        None => id.to_string(),
    };
    let edge = change.edge.clone().unwrap_or_default();
    let (verb, subject) = match change.kind() {
        Kind::MemoryCreated => ("created", memory()),
        Kind::MemoryUpdated => ("updated", memory()),
        Kind::MemoryForgotten => ("forgotten", id.to_string()),
        Kind::MemoryLeftFilter => ("left filter", id.to_string()),
        Kind::MemoryPurged => ("purged", format!("id hash {}", change.id_hash)),
        Kind::EdgeChanged => ("associated", weighted(&edge)),
        Kind::EdgeRemoved => ("dissociated", arrow(&edge)),
        Kind::EdgePurged => (
            "purged",
            format!("association {}", relation_text(&edge.relation)),
        ),
        Kind::MergeConflict => {
            let state = if change.resolved { "resolved" } else { "open" };
            let ours = short_writer(&change.ours_writer);
            let theirs = short_writer(&change.theirs_writer);
            let sides = format!("ours by {ours}, theirs by {theirs}");
            ("conflict", format!("{id}  {state}; {sides}"))
        }
        Kind::Unspecified => ("changed", id.to_string()),
    };
    let verb = match change.origin() {
        Origin::Unspecified | Origin::Write => verb.to_owned(),
        Origin::Merge | Origin::Revert => format!("{verb} ({})", origin_name(change)),
    };
    let writer = short_writer(&change.writer).to_owned();
    let time = timestamp(change.millis.unsigned_abs());
    [time, writer, verb, subject]
}

pub(super) fn arrow(edge: &v1::Edge) -> String {
    escape(&format!(
        "{} -{}-> {}",
        edge.from,
        relation_text(&edge.relation),
        edge.to
    ))
    .into_owned()
}

pub(super) fn weighted(edge: &v1::Edge) -> String {
    let (weight, evidence) = (decimal(edge.weight), decimal(edge.evidence));
    format!("{}  weight {weight}, evidence {evidence}", arrow(edge))
}

/// The fields that a memory has, by the names that merge rules use.
pub(crate) fn fields(memory: &v1::Memory) -> BTreeMap<String, String> {
    let properties = memory.json_properties().into_iter();
    let properties = properties.map(|(key, it)| (format!("properties.{key}"), it.to_string()));
    let mut fields = BTreeMap::from_iter(properties);
    fields.insert("content".into(), memory.content.clone());
    let confidence = memory.confidence.unwrap_or(1.0);
    fields.insert("confidence".into(), confidence.to_string());
    if !memory.labels.is_empty() {
        fields.insert("labels".into(), json!(memory.labels).to_string());
    }
    if let Some(millis) = memory.expires_at_millis {
        fields.insert("expires_at".into(), timestamp(millis.unsigned_abs()));
    }
    fields
}

/// The fields of one side of a conflict, which has a memory, an association or neither.
pub(crate) fn side_fields(
    memory: Option<&v1::Memory>,
    edge: Option<&v1::Edge>,
) -> BTreeMap<String, String> {
    let Some(edge) = edge else {
        return memory.map(fields).unwrap_or_default();
    };
    let properties = edge.json_properties().into_iter();
    BTreeMap::from_iter(properties.map(|(key, it)| (format!("properties.{key}"), it.to_string())))
}

/// Values of one field, shortened so that the first place where they differ stays visible.
pub(crate) fn excerpts<const N: usize>(values: [Option<&String>; N], width: usize) -> [String; N] {
    let present = Vec::from_iter(values.iter().flatten());
    let common = |pair: &[&&String]| {
        let letters = pair[0].chars().zip(pair[1].chars());
        letters.take_while(|(one, other)| one == other).count()
    };
    // Of three sides, the last two are the ones to choose between.
    let shared = present.windows(2).next_back().map_or(0, common);
    let skipped = match shared > width / 2 {
        true => shared - width / 4,
        false => 0,
    };
    values.map(|value| match value {
        None => "(none)".to_owned(),
        Some(text) if skipped == 0 || text.chars().nth(width).is_none() => shorten(text, width),
        Some(text) => {
            let rest = String::from_iter(text.chars().skip(skipped).take(width));
            format!("…{}", shorten(&rest, width - 1))
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpts_show_a_difference_at_the_end_of_long_texts() {
        let texts = ["tea\u{1b}", "coffee"].map(|end| format!("{}{end}", "é".repeat(100)));
        assert_eq!(
            excerpts([None, Some(&texts[0]), Some(&texts[1])], 16),
            ["(none)", "…éééétea\\u{1b}", "…éééécoffee"]
        );
    }
}
