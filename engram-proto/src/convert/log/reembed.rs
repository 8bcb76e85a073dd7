//! The commands of a change of model in a log entry.

use bytes::Bytes;
use engram_types::command::{Reembed, ReembedPhase, StagedVector};
use engram_types::limits::DIMENSION_MAX;
use engram_types::model::{Embedding, MemoryHash};
use engram_types::text::VectorKey;

use super::{floats_from_bytes, floats_to_bytes};
use crate::convert::{DecodeError, fixed};
use crate::log as wire;

impl From<ReembedPhase> for wire::ReembedPhase {
    fn from(phase: ReembedPhase) -> Self {
        match phase {
            ReembedPhase::Staging => Self::Staging,
            ReembedPhase::Sealed => Self::Sealed,
            ReembedPhase::Switching => Self::Switching,
            ReembedPhase::Cancelling => Self::Cancelling,
        }
    }
}

impl TryFrom<wire::ReembedPhase> for ReembedPhase {
    type Error = DecodeError;

    fn try_from(phase: wire::ReembedPhase) -> Result<Self, DecodeError> {
        match phase {
            wire::ReembedPhase::Staging => Ok(Self::Staging),
            wire::ReembedPhase::Sealed => Ok(Self::Sealed),
            wire::ReembedPhase::Switching => Ok(Self::Switching),
            wire::ReembedPhase::Cancelling => Ok(Self::Cancelling),
            wire::ReembedPhase::Unspecified => Err(DecodeError::NotUnderstood("a phase")),
        }
    }
}

impl From<&Reembed> for wire::Reembed {
    fn from(command: &Reembed) -> Self {
        let vector = |(hash, vector): (&MemoryHash, &StagedVector)| wire::StagedVector {
            memory: Bytes::copy_from_slice(&hash.0),
            key: Bytes::copy_from_slice(&vector.key.0),
            embedding: floats_to_bytes(vector.embedding.components()),
        };
        Self {
            round: command.round,
            phase: wire::ReembedPhase::from(command.phase).into(),
            model: command.model.clone(),
            dimension: command.dimension,
            vectors: command.vectors.iter().map(vector).collect(),
        }
    }
}

impl TryFrom<wire::Reembed> for Reembed {
    type Error = DecodeError;

    fn try_from(message: wire::Reembed) -> Result<Self, DecodeError> {
        if !(1..=DIMENSION_MAX).contains(&message.dimension) {
            return Err(DecodeError::OutOfRange {
                what: "dimension",
                actual: u64::from(message.dimension),
            });
        }
        let phase = message.phase().try_into()?;
        let mut command = Self::new(message.round, phase, message.model, message.dimension);
        for vector in message.vectors {
            let hash = MemoryHash(fixed("memory", &vector.memory)?);
            let key = VectorKey(fixed("key", &vector.key)?);
            let embedding = Embedding::from_log(floats_from_bytes(&vector.embedding)?)?;
            if command
                .vectors
                .last_key_value()
                .is_some_and(|(last, _)| *last >= hash)
            {
                return Err(DecodeError::NotUnderstood("the order of staged vectors"));
            }
            command
                .vectors
                .insert(hash, StagedVector::new(key, embedding));
        }
        Ok(command)
    }
}
