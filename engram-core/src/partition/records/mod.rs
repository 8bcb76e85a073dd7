//! The records of a partition that are neither edges nor generations. Field order is the on-disk
//! format (postcard behind `keys::encode`'s version byte).

pub(super) mod borrowed;
pub(super) mod digest;
pub(super) mod directory;
pub(super) mod history;
pub(super) mod locks;
pub(super) mod numbered;
pub(super) mod packed;
pub(super) mod read;
pub(super) mod requests;
mod state;
pub(super) mod stream;

use serde::{Deserialize, Deserializer, Serialize, de};

pub use self::state::StateRecord;
use crate::command::{LoadId, OpOutcome};
use crate::edges::Conflict;
use crate::index::{IndexPosition, VectorId};
use crate::keys;
use crate::storage::StorageError;
use crate::text::{MemoryText, Terms};
use crate::types::{EdgeContext, EdgeKey, Memory, MemoryHash, MemoryId, Sequence};

/// The sequence of everything that is loaded, and of the partition once it has taken a load. It is
/// above all that marks alone could bring a partition to, so that no context of an earlier state covers
/// what was loaded.
pub const LOAD_SEQUENCE: Sequence = Sequence(1 << 27);

/// A memory and the vector id of its embedding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MemoryRecord {
    pub memory: Memory,
    pub vector: Option<VectorId>,
    #[serde(skip)]
    pub text: Option<MemoryText>,
}

impl MemoryRecord {
    /// Version 1, then `values` and `expires_at_millis`. A memory that has neither is written as
    /// version 1, which release 0.1 reads.
    const EXTENDED: u8 = 2;
    /// Version 2, then `text`.
    const WITH_TEXT: u8 = 3;

    pub fn encode(&self) -> Vec<u8> {
        let (values, expiry) = (&self.memory.values, self.memory.expires_at_millis);
        if let Some(text) = &self.text {
            let text = (text.analyser, TermBytes(&text.terms), text.vector_key);
            return keys::encode_as(Self::WITH_TEXT, &((self, values, expiry), text));
        }
        if values.is_empty() && expiry.is_none() {
            return keys::encode(self);
        }
        keys::encode_as(Self::EXTENDED, &(self, values, expiry))
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let extended = |(mut record, values, expiry): (Self, _, _)| {
            (record.memory.values, record.memory.expires_at_millis) = (values, expiry);
            record
        };
        let with_text = |(record, (analyser, StoredTerms(terms), vector_key))| Self {
            text: Some(MemoryText::new(analyser, terms, vector_key)),
            ..extended(record)
        };
        let record = match bytes.first() {
            Some(&Self::WITH_TEXT) => keys::decode_as(Self::WITH_TEXT, bytes).map(with_text),
            Some(&Self::EXTENDED) => keys::decode_as(Self::EXTENDED, bytes).map(extended),
            _ => keys::decode(bytes),
        };
        record.map_err(|error| error.at("a memory record"))
    }
}

/// Writes [`Terms`] in one piece.
struct TermBytes<'a>(&'a Terms);

impl Serialize for TermBytes<'_> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0.as_bytes())
    }
}

/// Reads [`Terms`] in one piece instead of byte by byte. postcard stores both alike.
struct StoredTerms(Terms);

impl<'de> Deserialize<'de> for StoredTerms {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = <&[u8]>::deserialize(deserializer)?;
        let terms = Terms::try_from(bytes.to_vec());
        terms.map(Self).map_err(de::Error::custom)
    }
}

/// An embedding as the index compares it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct VectorRecord {
    pub inserted: Sequence,
    pub owner: MemoryHash,
    pub components: Vec<f32>,
}

impl VectorRecord {
    /// As [`keys::decode`], but it copies the components in one piece.
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let head = postcard::take_from_bytes::<(u8, Sequence, MemoryHash, usize)>(bytes);
        match head {
            Ok(((1, inserted, owner, count), rest)) if count.checked_mul(4) == Some(rest.len()) => {
                let components = rest.as_chunks().0.iter().copied().map(f32::from_le_bytes);
                Ok(Self {
                    inserted,
                    owner,
                    components: components.collect(),
                })
            }
            _ => keys::decode(bytes).map_err(|error| error.at("a vector record")),
        }
    }
}

/// A client of the request table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientRecord {
    /// Counters below it are too old to be told apart.
    pub floor: u64,
    pub last_used: Sequence,
    /// Counters whose outcomes are kept.
    pub kept: u32,
    /// Sum mod 2^128 over the records of the kept outcomes.
    pub outcomes: u128,
}

/// What a request's operations did, by their index.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RequestRecord {
    /// Of the command that last applied a part of the request.
    pub sequence: Sequence,
    pub outcomes: Vec<(u32, OpOutcome)>,
}

/// Digests at a verification mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkRecord {
    pub sequence: Sequence,
    pub log_hash: [u8; 32],
    pub memory_digest: u128,
    pub edge_digest: u128,
    /// The newest generation, and the jobs of it that the log had sealed.
    pub position: IndexPosition,
}

/// A change of an edge that folding had made undecidable. It was applied add-wins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictRecord {
    pub sequence: Sequence,
    pub edge: EdgeKey,
    pub to: MemoryId,
    pub conflict: Conflict,
}

/// Purges that the log has asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeRecord {
    /// Ever.
    pub asked: u64,
    /// The command that asked for the last one.
    pub last: Sequence,
}

/// A change of model. Absent from storage until the first `Reembed` command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReembedRecord {
    /// Commands of earlier rounds are refused.
    pub round: u64,
    pub staging: Option<Staging>,
    pub has_switched: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Staging {
    pub model: String,
    pub dimension: u32,
    pub is_sealed: bool,
    pub staged: u64,
    /// The share of the staged records in the memory digest.
    pub digest: u128,
}

/// The load that the partition began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadRecord {
    pub id: LoadId,
    pub memories: u64,
    pub edges: u64,
}

/// Contexts under which all out-edges of a memory were removed, while they name overlay dots that
/// the log has not adopted yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceRemovals(pub Vec<EdgeContext>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_vector_is_read_as_it_was_written_or_refused() {
        let record = VectorRecord {
            inserted: Sequence(300),
            owner: MemoryHash::of("owner"),
            components: (0..200).map(|it| it as f32 / -7.0).collect(),
        };
        let bytes = keys::encode(&record);
        assert_eq!(VectorRecord::decode(&bytes).unwrap(), record);
        for wrong in [&bytes[..bytes.len() - 1], &[&bytes[..], &[0]].concat()] {
            assert!(VectorRecord::decode(wrong).is_err());
        }
    }
}
