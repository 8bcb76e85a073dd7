//! The stored record of an edge (ADR 0076) and its share in the partition's edge digest.
//!
//! Record: version byte, then postcard of (`to`, state, properties). The key has hashes only; the target's id
//! is kept because its hash slot, which routes a spread, cannot be had from the hash.
//!
//! A removal that has seen all evidence of an edge may not have seen the last write of a property. Such properties
//! are stored with an empty `to` and an empty state, and only readers of properties see that record.

use engram_types::record::encode_as;
use serde::{Deserialize, Serialize};

use super::state::EdgeState;
use super::{EdgeValue, Properties};
use crate::command::EvidenceSums;
use crate::types::{EdgeKey, MemoryHash, MemoryId, Sequence, Unit, Values};

const VERSION: u8 = 2;
/// A record of this version ends after its state. The digest of a state begins with this byte too.
const WITHOUT_PROPERTIES: u8 = 1;
/// Bits of the version byte, for [`Inherited`].
const INHERITS_STATE: u8 = 0x10;
const INHERITS_PROPERTIES: u8 = 0x20;
/// The encoding of an empty map.
const NO_PROPERTIES: &[u8] = &[0];

/// The target and the evidence of an edge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeRecord {
    pub to: MemoryId,
    pub state: EdgeState,
}

/// All that is stored under the key of an edge.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct StoredEdge {
    pub record: Option<EdgeRecord>,
    pub properties: Option<Properties>,
    pub inherited: Inherited,
}

/// The parts of an edge that a branch has not written. Its store leaves them out, so that a purge in its parent erases them.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Inherited {
    pub state: bool,
    pub properties: bool,
}

impl Inherited {
    /// Of the bytes of a record. One that ends after its state says nothing about properties.
    pub fn of(bytes: &[u8]) -> Self {
        let version = bytes.first().copied().unwrap_or(VERSION);
        Self {
            state: version & INHERITS_STATE != 0,
            properties: version & INHERITS_PROPERTIES != 0 || version == WITHOUT_PROPERTIES,
        }
    }

    pub fn is_any(self) -> bool {
        self.state || self.properties
    }
}

fn is_current(version: u8) -> bool {
    version & !(INHERITS_STATE | INHERITS_PROPERTIES) == VERSION
}

/// Why bytes are no edge record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    #[error("edge record has format version {found}, but this build reads version {VERSION}")]
    Version { found: u8 },
    #[error("edge record cannot be decoded: {reason}")]
    Malformed { reason: String },
}

fn malformed(reason: impl std::fmt::Display) -> RecordError {
    RecordError::Malformed {
        reason: reason.to_string(),
    }
}

/// The target, the state and the encoded properties of a record.
fn split(bytes: &[u8]) -> Result<(&str, EdgeState, &[u8]), RecordError> {
    let (&version, body) = bytes
        .split_first()
        .ok_or_else(|| malformed("it is empty"))?;
    if !is_current(version) && version != WITHOUT_PROPERTIES {
        return Err(RecordError::Version { found: version });
    }
    let ((to, state), rest): ((&str, EdgeState), _) =
        postcard::take_from_bytes(body).map_err(malformed)?;
    state.check().map_err(malformed)?;
    match (is_current(version), rest) {
        (false, []) => Ok((to, state, NO_PROPERTIES)),
        (true, NO_PROPERTIES | [1..=u8::MAX, _, ..]) => Ok((to, state, rest)),
        _ => Err(malformed("it has the wrong length")),
    }
}

/// Whether the bytes of a record hold an [`EdgeRecord`], and not only properties.
pub(crate) fn has_state(bytes: &[u8]) -> bool {
    bytes.get(1) != Some(&0)
}

/// The bytes of a record, unless there is nothing to store.
pub(crate) fn encode_record(
    record: Option<&EdgeRecord>,
    properties: Option<&Properties>,
    inherited: Inherited,
) -> Option<Vec<u8>> {
    let version = VERSION
        | if inherited.state { INHERITS_STATE } else { 0 }
        | if inherited.properties {
            INHERITS_PROPERTIES
        } else {
            0
        };
    let (no_state, no_properties) = (EdgeState::default(), Properties::default());
    let head = record.map_or(("", &no_state), |it| (it.to.as_str(), &it.state));
    let whole = (head, properties.unwrap_or(&no_properties));
    (record.is_some() || !whole.1.is_empty() || inherited.is_any())
        .then(|| encode_as(version, &whole))
}

impl EdgeRecord {
    /// The record of an edge without properties.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        encode_as(VERSION, &(self, Properties::default()))
    }

    /// Leaves the properties unread.
    ///
    /// # Errors
    /// When the bytes are of another version, cut, too long, or hold impossible numbers.
    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let (to, state, _) = split(bytes)?;
        let to = MemoryId::new(to).map_err(malformed)?;
        Ok(Self { to, state })
    }
}

impl StoredEdge {
    pub fn encode(&self) -> Option<Vec<u8>> {
        encode_record(
            self.record.as_ref(),
            self.properties.as_ref(),
            self.inherited,
        )
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, RecordError> {
        let (to, state, properties) = split(bytes)?;
        let to = has_state(bytes).then(|| MemoryId::new(to)).transpose();
        let properties: Properties = match postcard::take_from_bytes(properties) {
            Ok((properties, [])) => properties,
            Ok(_) => return Err(malformed("it has the wrong length")),
            Err(error) => return Err(malformed(error)),
        };
        Ok(Self {
            record: to.map_err(malformed)?.map(|to| EdgeRecord { to, state }),
            inherited: Inherited {
                properties: is_current(bytes[0]) && Inherited::of(bytes).properties,
                ..Inherited::of(bytes)
            },
            properties: (!properties.is_empty()).then_some(properties),
        })
    }

    /// An edge of the past or of a parent, whose state and properties every removal has seen.
    pub fn past(record: Option<EdgeRecord>, properties: Option<Properties>) -> Self {
        let properties = properties.filter(|it| !it.is_empty());
        Self {
            inherited: Inherited {
                state: record.is_some(),
                properties: properties.is_some(),
            },
            record,
            properties: properties.map(Properties::into_inherited),
        }
    }

    /// As [`Self::past`], from sums and values.
    pub fn of_sums(to: MemoryId, sums: &EvidenceSums, values: Values) -> Self {
        let record = EdgeRecord {
            to,
            state: EdgeState::inherited(sums),
        };
        Self::past(Some(record), Some(Properties::written(Sequence(0), values)))
    }

    /// Replaces the parts that `inherited` names by those of `parent`.
    pub fn inherit(&mut self, inherited: Inherited, parent: Self) {
        if inherited.state {
            (self.record, self.inherited.state) = (parent.record, parent.inherited.state);
        }
        if inherited.properties {
            self.properties = parent.properties;
            self.inherited.properties = parent.inherited.properties;
        }
    }

    /// What a branch stores.
    pub fn own(self) -> Self {
        Self {
            record: self.record.filter(|_| !self.inherited.state),
            properties: self.properties.filter(|_| !self.inherited.properties),
            inherited: self.inherited,
        }
    }
}

/// Whether a record has properties.
pub(crate) fn has_properties(bytes: &[u8]) -> Result<bool, RecordError> {
    Ok(split(bytes)?.2 != NO_PROPERTIES)
}

/// Reads the targets, values and encoded properties of consecutive records. Loaded edges mostly have one state, which is
/// decoded once.
#[derive(Default)]
pub(crate) struct ValueReader {
    state: Vec<u8>,
    value: Option<EdgeValue>,
}

impl ValueReader {
    pub fn read<'a>(
        &mut self,
        bytes: &'a [u8],
    ) -> Result<(&'a str, EdgeValue, &'a [u8]), RecordError> {
        // An id of under 128 bytes has a length of one byte.
        let parts = match bytes {
            [version, length @ 1..0x80, rest @ ..]
                if is_current(*version) || *version == WITHOUT_PROPERTIES =>
            {
                rest.split_at_checked(usize::from(*length))
            }
            _ => None,
        };
        if let (Some((to, rest)), Some(value)) = (parts, self.value)
            && let Some(properties) = rest.strip_prefix(&self.state[..])
            && let Ok(to) = str::from_utf8(to)
        {
            let is_old = bytes[0] == WITHOUT_PROPERTIES;
            return Ok((to, value, if is_old { NO_PROPERTIES } else { properties }));
        }
        let (to, state, properties) = split(bytes)?;
        MemoryId::check(to).map_err(malformed)?;
        let value = state.value();
        if state.base.is_some() && state.contributions.is_empty() {
            self.state.clear();
            engram_types::rows::append(&mut self.state, &state);
            self.value = Some(value);
        }
        Ok((to, value, properties))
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
    first_half(&blake3::hash(&encode_as(WITHOUT_PROPERTIES, &(key, state))))
}

/// Replaces `record` by the record of an edge up to its properties, and returns the digest of its state. `state` is in
/// postcard.
pub(crate) fn put_encoded_record(
    record: &mut Vec<u8>,
    (from, to): (MemoryHash, MemoryHash),
    (to_id, relation): (&[u8], &str),
    state: &[u8],
) -> u128 {
    // The record's buffer first holds what is hashed: one piece is faster than several.
    record.clear();
    record.push(WITHOUT_PROPERTIES);
    record.extend_from_slice([from.0, to.0].as_flattened());
    put_text(record, relation.as_bytes());
    record.extend_from_slice(state);
    let digest = first_half(&blake3::hash(record));
    record.clear();
    record.push(VERSION);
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
