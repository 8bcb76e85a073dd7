//! What the pages of each table hold.

use std::collections::BTreeSet;

use engram_core::text::{MemoryText, VectorKey};
use engram_core::types::{Hlc, Sequence, SimpleValues, Unit, Values};
use serde::{Deserialize, Serialize};

use super::Row;

/// A page of `records` has one for each row, behind its length. That of a missing memory is empty.
#[derive(Serialize, Deserialize)]
pub struct Record {
    pub content: String,
    pub embedding_model: String,
    pub labels: BTreeSet<String>,
    pub properties: SimpleValues,
    pub values: Values,
    pub confidence: Unit,
    pub version: Sequence,
    pub created: Hlc,
    pub updated: Hlc,
    pub expires_at_millis: Option<u64>,
    pub text: Text,
}

/// What a restore needs in order to give a memory its terms.
#[derive(Serialize, Deserialize)]
pub enum Text {
    None,
    /// They are those of the content.
    Derived(Option<VectorKey>),
    Stored(MemoryText),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// Only the target of an association.
    Missing,
    Memory,
    /// A memory with the label of names.
    Name,
}

/// A page of `vertices`. Each association is in it at both ends, in the order of the other end's hash and then of its relation.
#[derive(Default, Serialize, Deserialize)]
pub struct Vertices {
    pub ids: Vec<String>,
    pub presences: Vec<Presence>,
    /// Out and in.
    pub degrees: Vec<[u32; 2]>,
    /// The distinct kinds and times of this page's associations.
    pub kinds: Vec<EdgeKind>,
    pub times: Vec<Hlc>,
    /// For each association: the other row minus this one, and its positions in `kinds` and `times`.
    pub others: Vec<i32>,
    pub kind_numbers: Vec<u32>,
    pub time_numbers: Vec<u32>,
}

/// An association without its ends and its time.
#[derive(Serialize, Deserialize)]
pub struct EdgeKind {
    pub relation: String,
    /// Of weight times confidence, of confidence, and of contributions.
    pub sums: (u128, u128, u64),
    /// Encoded [`Values`].
    pub properties: Vec<u8>,
    pub lacks_target: bool,
}

/// A page of `hashes`: memories in the order of their hashes.
#[derive(Default, Serialize, Deserialize)]
pub struct Hashes {
    /// The differences between their [`prefix_of`].
    pub steps: Vec<u32>,
    pub rows: Vec<Row>,
}

pub fn prefix_of([a, b, c, d, ..]: [u8; 16]) -> u32 {
    u32::from_be_bytes([a, b, c, d])
}

/// A page of `attributes` or `postings`: keys in order, each with a value.
///
/// An attribute's value is runs of rows: the gap before each times two, plus one if its length follows. A term's is the number
/// of its memories and then the same, with the term's count as the length of a run of one.
#[derive(Default, Serialize, Deserialize)]
pub struct Entries {
    /// The bytes that a key shares with the one before, its other bytes, and those of its value.
    pub sizes: Vec<[u32; 3]>,
    pub keys: Vec<u8>,
    pub values: Vec<u8>,
}

pub fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let byte = *bytes.split_off_first()?;
        number |= u64::from(byte & 0x7F) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// The rows of a value of [`Entries`], each with its length or count.
pub fn counted_rows(mut bytes: &[u8]) -> impl Iterator<Item = (Row, u32)> {
    let mut row: Row = 0;
    std::iter::from_fn(move || {
        let head = take_number(&mut bytes)?;
        row = row.checked_add((head >> 1) as u32)?;
        let count = if head & 1 == 1 {
            take_number(&mut bytes)?
        } else {
            1
        };
        Some((row, count as u32))
    })
}
