//! What a memory has beside its id, value and embedding follows from its value. So whoever reads one can
//! tell whether any of it was lost or mixed up on the way: it then shows a value that nobody wrote, which
//! the judges of reads, exports, backups and loads find.

use std::collections::BTreeMap;

use engram_client::types as v1;
use serde_json::json;

/// In the value of an updated memory, precedes the number that it keeps from the value before.
const KEEPS: &str = " keeps ";

fn number_of(value: &str) -> u32 {
    let kept = value.split_once(KEEPS).and_then(|(_, it)| it.parse().ok());
    kept.unwrap_or_else(|| value.bytes().map(u32::from).sum())
}

/// The value that an update writes over `before`. The memory keeps its number and its confidence.
pub fn updated_value(fresh: &str, before: &str) -> String {
    format!("{fresh}{KEEPS}{}", number_of(before))
}

/// Names only what differs between [`memory`] of an updated value and of the value before.
pub fn update(id: &str, value: &str) -> v1::UpdateRequest {
    let whole = memory(id, value, Vec::new());
    let mut set_properties = whole.properties;
    set_properties.remove("number");
    v1::UpdateRequest {
        id: whole.id,
        content: Some(whole.content),
        clear_labels: true,
        add_labels: whole.labels,
        set_properties,
        ..Default::default()
    }
}

/// A memory as all workloads write it.
pub fn memory(id: &str, value: &str, embedding: Vec<f32>) -> v1::Memory {
    let bytes = number_of(value);
    // Only updates write it.
    let nested = value.contains(KEEPS).then(|| {
        let nested = json!({ "of": [value, null], "exact": u64::MAX - u64::from(bytes) });
        ("nested".to_owned(), v1::Value::from(nested))
    });
    v1::Memory {
        id: id.to_owned(),
        content: value.to_owned(),
        embedding,
        labels: vec![format!("label of {value}")],
        properties: [
            ("text".to_owned(), json!(value).into()),
            ("number".to_owned(), json!(f64::from(bytes)).into()),
        ]
        .into_iter()
        .chain(nested)
        .collect(),
        // 1, 1/2 or 1/4.
        confidence: Some(1.0 / f64::from(1 << (bytes % 3))),
        ..Default::default()
    }
}

/// The value of a memory that was read; another one when something that belongs to it is not there.
pub fn value_of(found: &v1::Memory) -> String {
    let whole = memory(&found.id, &found.content, Vec::new());
    let same = found.labels == whole.labels
        && found.properties == whole.properties
        && found.confidence == whole.confidence;
    if same {
        return found.content.clone();
    }
    let properties: BTreeMap<_, _> = found.properties.iter().collect();
    format!(
        "{} with labels {:?}, properties {properties:?} and confidence {:?}",
        found.content, found.labels, found.confidence
    )
}

/// The filter of a search, which follows from its limit.
pub fn filter_of(limit: usize) -> &'static str {
    match limit.is_multiple_of(2) {
        true => "",
        false => "confidence >= 0.5 and exists(property.text)",
    }
}

/// Whether a memory of this value passes the filter of such a search.
pub fn passes(limit: usize, value: &str) -> bool {
    limit.is_multiple_of(2) || memory("", value, Vec::new()).confidence >= Some(0.5)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_lacks_something_has_another_value() {
        let whole = memory("a", "value 1.7;", vec![1.0]);
        assert_eq!(value_of(&whole), "value 1.7;");
        let without = |change: fn(&mut v1::Memory)| {
            let mut memory = whole.clone();
            change(&mut memory);
            value_of(&memory)
        };
        assert_ne!(without(|it| it.labels.clear()), whole.content);
        assert_ne!(without(|it| it.confidence = None), whole.content);
        assert_ne!(
            without(|it| drop(it.properties.remove("number"))),
            whole.content
        );
    }
}
