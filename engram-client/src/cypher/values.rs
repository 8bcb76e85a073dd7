//! The values of a result that JSON lacks. Each arrives as an object whose only key is a tag.

use std::collections::BTreeMap;

use engram_proto::v1;
use engram_proto::v1::value::Kind;
use engram_types::value::tags;
use serde_json::Value as Json;

type Fields = BTreeMap<String, v1::Value>;

const TEXT_TAGS: [&str; 9] = [
    tags::DATE,
    tags::TIME,
    tags::LOCAL_TIME,
    tags::DATE_TIME,
    tags::LOCAL_DATE_TIME,
    tags::DURATION,
    tags::POINT,
    tags::BYTES,
    tags::FLOAT,
];

/// What an object in a result stands for.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub enum Tagged<'a> {
    /// `id`, `number`, `labels`, `properties` and, unless it is empty, `content`.
    Node(&'a Fields),
    /// `id`, `number`, `type`, `start`, `start_number`, `end`, `end_number` and `properties`.
    Relationship(&'a Fields),
    /// `nodes` and `relationships`.
    Path(&'a Fields),
    /// A temporal value, a point, bytes or a float that is not finite: its tag without the `$`, and its text.
    Text(&'a str, &'a str),
    Map(&'a Fields),
}

impl<'a> Tagged<'a> {
    /// `None` unless the value is an object.
    #[must_use]
    pub fn of(value: &'a v1::Value) -> Option<Self> {
        let Some(Kind::Object(v1::ValueObject { fields })) = &value.kind else {
            return None;
        };
        Some(
            match tags::of(fields).map(|(tag, inner)| (tag, &inner.kind)) {
                Some(("node", Some(Kind::Object(it)))) => Self::Node(&it.fields),
                Some(("relationship", Some(Kind::Object(it)))) => Self::Relationship(&it.fields),
                Some(("path", Some(Kind::Object(it)))) => Self::Path(&it.fields),
                Some((tags::MAP, Some(Kind::Object(it)))) => Self::Map(&it.fields),
                Some((tag, Some(Kind::Text(text)))) if TEXT_TAGS.contains(&tag) => {
                    Self::Text(tag, text)
                }
                _ => Self::Map(fields),
            },
        )
    }
}

/// A value of a result as JSON without tags: temporal values are ISO 8601 text, a node is
/// `{"id", "labels", "properties"}` with `"content"` if it has any, a relationship is
/// `{"id", "type", "start", "end", "properties"}`, and a path is `{"nodes", "relationships"}`.
#[must_use]
pub fn plain_json(value: &v1::Value) -> Json {
    // Recursion is bounded by the decoder of the message.
    let field = |(key, value): (&String, &v1::Value)| (key.clone(), plain_json(value));
    match (Tagged::of(value), &value.kind) {
        (Some(Tagged::Node(fields) | Tagged::Relationship(fields)), _) => {
            let shown = fields.iter().filter(|(key, _)| !key.ends_with("number"));
            shown.map(field).collect()
        }
        (Some(Tagged::Path(fields) | Tagged::Map(fields)), _) => fields.iter().map(field).collect(),
        (Some(Tagged::Text(_, text)), _) => text.into(),
        (None, Some(Kind::List(list))) => list.items.iter().map(plain_json).collect(),
        (None, _) => value.to_json(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tags_are_removed_at_any_depth() {
        let node = json!({"$node": {
            "id": "a", "number": 7, "labels": ["P"],
            "properties": {"born": {"$date": "1990-01-02"}, "number": 1},
        }});
        let relationship = json!({"$relationship": {
            "id": "r", "number": 1, "type": "T", "properties": {},
            "start": "a", "start_number": 7, "end": "a", "end_number": 7,
        }});
        let path = json!({"$path": {"nodes": [node], "relationships": [relationship]}});
        let expected = json!([{
            "nodes": [{"id": "a", "labels": ["P"], "properties": {"born": "1990-01-02", "number": 1}}],
            "relationships": [{"id": "r", "type": "T", "start": "a", "end": "a", "properties": {}}],
        }]);
        assert_eq!(plain_json(&json!([path]).into()), expected);
    }

    #[test]
    fn a_map_that_looks_like_a_tag_stays_a_map() {
        let wrapped = json!({"$map": {"$date": "no date"}});
        assert_eq!(plain_json(&wrapped.into()), json!({"$date": "no date"}));
        let two = json!({"$date": "a", "b": null});
        assert_eq!(plain_json(&two.clone().into()), two);
    }
}
