//! The update of a memory in a log entry.

use bytes::Bytes;
use engram_types::command::Update;
use engram_types::model::Embedding;

use super::{
    expected_from_wire, expected_to_wire, floats_from_bytes, floats_to_bytes, memory_id, unit,
};
use crate::convert::{DecodeError, values_from_api, values_to_api};
use crate::log::{self as wire, update::Expiry};

impl From<&Update> for wire::Update {
    fn from(update: &Update) -> Self {
        let embedding = |embedding: &Option<Embedding>| match embedding {
            Some(embedding) => floats_to_bytes(embedding.components()),
            None => Bytes::new(),
        };
        let expiry =
            |at: Option<u64>| at.map_or(Expiry::Never(wire::Nothing {}), Expiry::ExpiresAtMillis);
        Self {
            id: update.id.as_str().to_owned(),
            expected: expected_to_wire(update.expected),
            content: update.content.clone(),
            embedding: update.embedding.as_ref().map(embedding),
            embedding_model: update.embedding_model.clone(),
            clear_labels: update.clear_labels,
            remove_labels: update.remove_labels.iter().cloned().collect(),
            add_labels: update.add_labels.iter().cloned().collect(),
            clear_properties: update.clear_properties,
            unset_properties: update.unset_properties.iter().cloned().collect(),
            set_properties: values_to_api(&update.set_properties),
            confidence: update.confidence.map(|confidence| confidence.bits()),
            expiry: update.expires_at_millis.map(expiry),
            text: update.text.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<wire::Update> for Update {
    type Error = DecodeError;

    fn try_from(message: wire::Update) -> Result<Self, DecodeError> {
        let mut update = Self::new(memory_id("id", message.id)?);
        update.expected = expected_from_wire(message.expected)?;
        update.content = message.content;
        update.text = message.text.map(TryInto::try_into).transpose()?;
        update.embedding = match message.embedding.as_deref() {
            None => None,
            Some([]) => Some(None),
            Some(bytes) => Some(Some(Embedding::from_log(floats_from_bytes(bytes)?)?)),
        };
        update.embedding_model = message.embedding_model;
        update.clear_labels = message.clear_labels;
        update.remove_labels = message.remove_labels.into_iter().collect();
        update.add_labels = message.add_labels.into_iter().collect();
        update.clear_properties = message.clear_properties;
        update.unset_properties = message.unset_properties.into_iter().collect();
        update.set_properties = values_from_api(message.set_properties)?;
        let confidence = message.confidence.map(|bits| unit("confidence", bits));
        update.confidence = confidence.transpose()?;
        update.expires_at_millis = message.expiry.map(|expiry| match expiry {
            Expiry::ExpiresAtMillis(at) => Some(at),
            Expiry::Never(wire::Nothing {}) => None,
        });
        Ok(update)
    }
}

#[cfg(test)]
mod tests {
    use engram_types::command::Expected;
    use engram_types::model::{MemoryId, Sequence, Unit, Value};
    use prost::Message as _;

    use super::*;

    #[test]
    fn keeping_setting_and_removing_stay_apart() {
        let keeps = Update::new(MemoryId::new("m").unwrap());
        let mut removes = keeps.clone();
        (removes.embedding, removes.expires_at_millis) = (Some(None), Some(None));
        (removes.content, removes.confidence) = (Some(String::new()), Some(Unit::ZERO));
        (removes.clear_labels, removes.clear_properties) = (true, true);
        removes.remove_labels = ["old".to_owned()].into();
        removes.unset_properties = ["gone".to_owned()].into();
        let mut sets = keeps.clone();
        sets.embedding = Some(Embedding::from_log(vec![0.5]).ok());
        (sets.expires_at_millis, sets.embedding_model) = (Some(Some(0)), "model".into());
        sets.expected = Expected::Version(Sequence(4));
        sets.add_labels = ["new".to_owned()].into();
        sets.set_properties = [("k".to_owned(), Value::List(vec![Value::Null]))].into();
        for update in [keeps, removes, sets] {
            let bytes = wire::Update::from(&update).encode_to_vec();
            assert_eq!(
                wire::Update::decode(&bytes[..]).unwrap().try_into(),
                Ok(update)
            );
        }
    }
}
