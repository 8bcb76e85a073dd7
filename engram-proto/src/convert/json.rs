//! Memories and associations as the command line and the JavaScript module show them, and the serializers of
//! the fields that `build.rs` names.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use crate::v1;

impl v1::Memory {
    pub fn to_json(&self) -> Value {
        let mut value = json!({
            "id": self.id,
            "content": self.content,
            "labels": self.labels,
            "properties": self.json_properties(),
            "confidence": self.confidence,
            "version": self.version,
            "created_millis": self.created_millis,
            "updated_millis": self.updated_millis,
        });
        if let Some(millis) = self.expires_at_millis {
            value["expires_at_millis"] = millis.into();
        }
        if !self.embedding.is_empty() {
            value["embedding"] = self.embedding.clone().into();
        }
        if !self.embedding_model.is_empty() {
            value["embedding_model"] = self.embedding_model.clone().into();
        }
        value
    }
}

impl v1::Edge {
    pub fn to_json(&self) -> Value {
        let mut value = json!({
            "from": self.from,
            "to": self.to,
            "relation": self.relation,
            "weight": self.weight,
            "evidence": self.evidence,
            "updated_millis": self.updated_millis,
        });
        if !self.properties.is_empty() {
            value["properties"] = json!(self.json_properties());
        }
        value
    }
}

impl Serialize for v1::Memory {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_json().serialize(serializer)
    }
}

impl Serialize for v1::Edge {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_json().serialize(serializer)
    }
}

/// Protobuf has zero or an empty text for a field that is not set.
pub(crate) fn null_if_unset<T: Serialize + Default + PartialEq, S: Serializer>(
    value: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    (*value != T::default())
        .then_some(value)
        .serialize(serializer)
}

pub(crate) fn hex<S: Serializer>(bytes: &bytes::Bytes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("{bytes:x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_has_no_token_and_no_empty_id() {
        let reply = v1::SupersedeResponse {
            next: "b".to_owned(),
            token: Some(v1::SessionToken::default()),
            ..Default::default()
        };
        let expected = json!({ "valid_from_millis": 0, "previous": null, "next": "b" });
        assert_eq!(json!(reply), expected);
    }

    #[test]
    fn a_digest_has_two_digits_for_each_byte() {
        let digests = v1::ReplicaDigests {
            log_hash: vec![0, 10, 255].into(),
            ..Default::default()
        };
        assert_eq!(json!(digests)["log_hash"], "000aff");
    }
}
