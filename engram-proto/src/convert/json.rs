//! Memories and associations as the command line and the JavaScript module show them.

use serde_json::{Value, json};

use crate::v1;

impl v1::Memory {
    #[doc(hidden)]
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
    #[doc(hidden)]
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
