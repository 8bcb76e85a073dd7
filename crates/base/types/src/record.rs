//! Values: a version byte, then postcard. What must hold: decoding what was encoded gives it back,
//! and bytes that are no record of this version are an error, never a guess.

use std::convert::Infallible;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::storage::StorageError;

/// The version of all records that name no other.
const VERSION: u8 = 1;

/// Most records fit into so many bytes, which are taken at once.
const RECORD_BYTES_USUAL: usize = 256;

/// Why bytes are not the record they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRecord {
    #[error("the record is empty")]
    Empty,
    #[error("the record has format version {found}, but this build reads version {VERSION}")]
    Version { found: u8 },
    #[error("the record cannot be decoded: {reason}")]
    Malformed { reason: String },
}

impl BadRecord {
    /// As a storage error that names the record.
    #[must_use]
    pub fn at(self, what: impl Into<String>) -> StorageError {
        StorageError::Corrupt {
            what: what.into(),
            reason: self.to_string(),
        }
    }
}

/// The bytes of a record.
#[must_use]
pub fn encode<T: Serialize>(record: &T) -> Vec<u8> {
    encode_as(VERSION, record)
}

/// As [`encode`], under a later version of the record's format.
pub fn encode_as<T: Serialize>(version: u8, record: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(if size_of::<T>() == 0 {
        1
    } else {
        RECORD_BYTES_USUAL
    });
    bytes.push(version);
    let encoded = postcard::serialize_with_flavor(record, bytes);
    assert!(
        encoded.is_ok(),
        "a record of plain data encodes into a growing buffer"
    );
    encoded.unwrap_or_default()
}

/// The length of what [`encode`] would return.
#[must_use]
pub fn encoded_bytes<T: Serialize>(record: &T) -> usize {
    1 + postcard::serialized_size(record).unwrap_or(0)
}

/// Why postcard cannot decode some bytes.
pub type Undecodable = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;

/// The record of these bytes.
///
/// # Errors
/// When they are not exactly one record of a known version.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, BadRecord> {
    decode_as(VERSION, bytes)
}

/// As [`decode`], for what [`encode_as`] wrote.
pub fn decode_as<T: DeserializeOwned>(expected: u8, bytes: &[u8]) -> Result<T, BadRecord> {
    let (version, body) = bytes.split_first().ok_or(BadRecord::Empty)?;
    if *version != expected {
        return Err(BadRecord::Version { found: *version });
    }
    let malformed = |reason: String| BadRecord::Malformed { reason };
    match postcard::take_from_bytes(body) {
        Ok((record, [])) => Ok(record),
        Ok((_, rest)) => Err(malformed(format!("{} trailing bytes", rest.len()))),
        Err(error) => Err(malformed(error.to_string())),
    }
}
