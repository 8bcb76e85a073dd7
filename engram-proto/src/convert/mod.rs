//! Conversions between generated messages and core types. Decoding is strict: what the messages
//! allow and the types do not (an empty oneof, a wrong length, a number out of range) is a
//! [`DecodeError`] that names the part, never a default.

mod backup;
mod chat;
mod consolidation;
mod history;
pub(crate) mod json;
mod log;
mod neighbors;
mod times;
mod v1;
mod value;

use engram_types::model::{EmbeddingError, MemoryIdError, Release};

pub use backup::{ChunkBuilder, decode_chunk};
pub use consolidation::is_as_consolidated;
pub use history::{
    change_to_api, choice_from_api, conflict_to_api, decode_record, difference_to_api,
    edge_conflict_to_api, encode_record, policy_from_api,
};
pub use log::{
    decode_applied, decode_group_command, encode_applied, encode_group_command, release_of,
    tables_of,
};
pub use v1::{decay_from_api, decay_to_api, memory_to_api, metric_from_api, quantization_from_api};
pub use value::{values_from_api, values_to_api};

/// Why bytes or a message are not what they claim to be.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum DecodeError {
    #[error("malformed protobuf: {0}")]
    Malformed(String),
    /// A newer node may have written it; whoever must act on it whole has to stop.
    #[error("{0} has a value that this version does not support")]
    NotUnderstood(&'static str),
    #[error("{unknown} bytes belong to fields that this version does not support")]
    UnknownFields { unknown: usize },
    #[error(
        "the data was written by release {release}, and this program reads only up to release {reads}; run a newer release"
    )]
    Release { release: Release, reads: Release },
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{what} has {actual} bytes; expected {expected}")]
    Length {
        what: &'static str,
        expected: usize,
        actual: usize,
    },
    #[error("{what} is {actual}, which is out of range")]
    OutOfRange { what: &'static str, actual: u64 },
    #[error("{what}: {why}")]
    MemoryId {
        what: &'static str,
        why: MemoryIdError,
    },
    #[error("invalid relation {0:?}: it must be 1 to 128 bytes long")]
    Relation(String),
    #[error(transparent)]
    Embedding(#[from] EmbeddingError),
}

impl From<prost::DecodeError> for DecodeError {
    fn from(error: prost::DecodeError) -> Self {
        Self::Malformed(error.to_string())
    }
}

/// Exactly `N` bytes.
///
/// # Errors
/// [`DecodeError::Length`].
pub fn fixed<const N: usize>(what: &'static str, bytes: &[u8]) -> Result<[u8; N], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::Length {
        what,
        expected: N,
        actual: bytes.len(),
    })
}
