//! The terms and the vector key of a memory in a log entry.

use bytes::Bytes;
use engram_types::text::{MemoryText, Terms, VectorKey};

use super::field::{Field, conversions};
use crate::convert::{DecodeError, fixed};
use crate::log as wire;

conversions! { MemoryText as wire::MemoryText }

impl Field<wire::MemoryText> for MemoryText {
    fn encode(text: &Self) -> wire::MemoryText {
        let key = text.vector_key.map(|key| Bytes::copy_from_slice(&key.0));
        wire::MemoryText {
            analyser: text.analyser,
            terms: Bytes::copy_from_slice(text.terms.as_bytes()),
            vector_key: key.unwrap_or_default(),
        }
    }

    fn decode(_: &'static str, message: wire::MemoryText) -> Result<Self, DecodeError> {
        let terms = Terms::try_from(message.terms.to_vec());
        let terms = terms.map_err(|_| DecodeError::NotUnderstood("the list of terms"))?;
        let key = match message.vector_key.as_ref() {
            [] => None,
            bytes => Some(VectorKey(fixed("vector_key", bytes)?)),
        };
        Ok(Self::new(message.analyser, terms, key))
    }
}
