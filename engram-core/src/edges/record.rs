//! The stored record of an edge (ADR 0001) and its share in the partition's edge digest.
//!
//! Record: version byte, then postcard of (`to`, state). The key has hashes only; the target's id
//! is kept because its hash slot, which routes a spread, cannot be had from the hash.

use serde::{Deserialize, Serialize};

use super::EdgeValue;
use super::state::EdgeState;
use crate::types::{EdgeKey, MemoryHash, MemoryId, Unit};

const VERSION: u8 = 1;

/// An edge as stored under its key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeRecord {
    pub to: MemoryId,
    pub state: EdgeState,
}

/// Why bytes are no edge record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("edge record has format version {found}, but this build reads version {VERSION}")]
    Version { found: u8 },
    #[error("edge record cannot be decoded: {reason}")]
    Malformed { reason: String },
}

impl EdgeRecord {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode_versioned(self)
    }

    /// # Errors
    /// When the bytes are of another version, cut, too long, or hold impossible numbers.
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let (to, state) = Self::decode_parts(bytes)?;
        let to = MemoryId::new(to).map_err(|error| RecordError::Malformed {
            reason: error.to_string(),
        })?;
        Ok(Self { to, state })
    }

    /// As [`Self::decode`], without a copy of the target's id.
    pub(crate) fn decode_parts(bytes: &[u8]) -> Result<(&str, EdgeState), RecordError> {
        let malformed = |reason: String| RecordError::Malformed { reason };
        let Some((version, body)) = bytes.split_first() else {
            return Err(malformed("it is empty".into()));
        };
        if *version != VERSION {
            return Err(RecordError::Version { found: *version });
        }
        let ((to, state), rest): ((&str, EdgeState), _) =
            postcard::take_from_bytes(body).map_err(|error| malformed(error.to_string()))?;
        if !rest.is_empty() {
            return Err(malformed(format!("{} trailing bytes", rest.len())));
        }
        MemoryId::check(to).map_err(|error| malformed(error.to_string()))?;
        state.check().map_err(|reason| malformed(reason.into()))?;
        Ok((to, state))
    }
}

/// Reads the targets and values of consecutive records. Loaded edges mostly have one state, which is decoded once.
#[derive(Default)]
pub(crate) struct ValueReader {
    state: Vec<u8>,
    value: Option<EdgeValue>,
}

impl ValueReader {
    pub fn read<'a>(&mut self, bytes: &'a [u8]) -> Result<(&'a str, EdgeValue), RecordError> {
        // An id of under 128 bytes has a length of one byte.
        let parts = match bytes {
            [VERSION, length @ 1..0x80, rest @ ..] => rest.split_at_checked(usize::from(*length)),
            _ => None,
        };
        if let (Some((to, state)), Some(value)) = (parts, self.value)
            && state == self.state
            && let Ok(to) = str::from_utf8(to)
        {
            return Ok((to, value));
        }
        let (to, state) = EdgeRecord::decode_parts(bytes)?;
        let value = state.value();
        if let Some((_, encoded)) = parts.filter(|_| state.base.is_some()) {
            encoded.clone_into(&mut self.state);
            self.value = Some(value);
        }
        Ok((to, value))
    }
}

impl EdgeState {
    /// What no sequence of changes can make false.
    fn check(&self) -> Result<(), &'static str> {
        let fits = |wc: Unit, c: Unit| wc <= c && c <= Unit::ONE;
        if !self
            .contributions
            .values()
            .all(|held| fits(held.wc, held.c))
        {
            return Err("a contribution is out of range");
        }
        if self
            .base
            .as_ref()
            .is_some_and(|base| base.sum_wc > base.sum_c)
        {
            return Err("the base weight is greater than 1");
        }
        if self.base.as_ref().is_some_and(|base| !base.is_possible()) {
            return Err("the base is empty, or its lag exceeds its sequence");
        }
        let covered = |dot| {
            self.removals
                .values()
                .any(|removal| removal.context.covers(dot))
        };
        if self.contributions.keys().any(covered) {
            return Err("a removed contribution is still present");
        }
        Ok(())
    }
}

/// The additive digest of one edge: first 16 bytes, little-endian, of BLAKE3 over the canonical
/// encoding of key and state. A partition's edge digest is the sum, mod 2^128, over its edges;
/// an empty state has no record and adds nothing, and what a branch inherits is in its parent's digest.
#[must_use]
pub fn digest(key: &EdgeKey, state: &EdgeState) -> u128 {
    if state.is_inherited() {
        return 0;
    }
    first_half(&blake3::hash(&encode_versioned(&(key, state))))
}

/// The record of an edge, in the place of what `record` holds, and its digest: as
/// [`EdgeRecord::encode`] and [`digest`] have them, without a copy of the names.
pub fn put_record(
    record: &mut Vec<u8>,
    (from, to): (MemoryHash, MemoryHash),
    (to_id, relation): (&[u8], &str),
    state: &EdgeState,
) -> u128 {
    put_encoded_record(
        record,
        (from, to),
        (to_id, relation),
        &encode_versioned(state)[1..],
    )
}

/// As [`put_record`], with the postcard encoding of the state.
pub(crate) fn put_encoded_record(
    record: &mut Vec<u8>,
    (from, to): (MemoryHash, MemoryHash),
    (to_id, relation): (&[u8], &str),
    state: &[u8],
) -> u128 {
    // The record's buffer first holds what is hashed: one piece is faster than several.
    record.clear();
    record.push(VERSION);
    record.extend_from_slice([from.0, to.0].as_flattened());
    put_text(record, relation.as_bytes());
    record.extend_from_slice(state);
    let digest = first_half(&blake3::hash(record));
    record.truncate(1);
    put_text(record, to_id);
    record.extend_from_slice(state);
    digest
}

/// A text as postcard has it: its length in groups of seven bits, then its bytes.
fn put_text(bytes: &mut Vec<u8>, text: &[u8]) {
    let mut length = text.len();
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend_from_slice(text);
}

fn first_half(hash: &blake3::Hash) -> u128 {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&hash.as_bytes()[..16]);
    u128::from_le_bytes(bytes)
}

fn encode_versioned<T: Serialize>(value: &T) -> Vec<u8> {
    engram_types::record::encode_as(VERSION, value)
}
