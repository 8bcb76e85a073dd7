//! The log commands of a transaction across partitions (ADR 0064). Field and variant order is their format.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{EdgeEdit, WriteKeys};
use crate::command::Write;
use crate::model::{ClientId, EdgeKey, HashSlot, MemoryHash};

const WRITER_PREFIX: [u8; 4] = [0xff; 4];

/// One attempt of a transaction: the request id that all its [`Prepare`]s share.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct TransactionId {
    pub client: ClientId,
    pub counter: u64,
}

impl TransactionId {
    #[must_use]
    pub fn of(write: &Write) -> Self {
        Self {
            client: write.client,
            counter: write.counter,
        }
    }

    /// The writer that the change feed shows for all parts: a UUID of version 8, made of a fixed first group, the number
    /// of parts, and a hash of this id. The released messages of the feed have no other place for these.
    #[must_use]
    pub fn as_writer(self, parts: usize) -> ClientId {
        let mut bytes = MemoryHash::of(&self.to_string()).0;
        bytes[..4].copy_from_slice(&WRITER_PREFIX);
        bytes[4..6].copy_from_slice(&u16::try_from(parts).unwrap_or(u16::MAX).to_be_bytes());
        bytes[6] = 0x80 | (bytes[6] & 0x0f);
        bytes[8] = 0x80 | (bytes[8] & 0x3f);
        ClientId(bytes)
    }

    /// The number of parts, if this is the text of a UUID from [`Self::as_writer`].
    #[must_use]
    pub fn parts_of_writer(writer: &str) -> Option<u16> {
        Self::parts_of(ClientId(uuid::Uuid::try_parse(writer).ok()?.into_bytes()))
    }

    /// The number of parts, if this writer is from [`Self::as_writer`].
    #[must_use]
    pub fn parts_of(ClientId(bytes): ClientId) -> Option<u16> {
        let is_transaction = bytes.starts_with(&WRITER_PREFIX) && bytes[6] >> 4 == 8;
        is_transaction.then_some(u16::from_be_bytes([bytes[4], bytes[5]]))
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}-{:x}", self.client, self.counter)
    }
}

/// Stores one partition's part of a transaction, and locks what it writes. It never waits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Prepare {
    /// When the first attempt began. The lower one has precedence.
    pub age: u64,
    /// A slot of the written partition that decides.
    pub home: HashSlot,
    /// A slot of each other written partition.
    pub others: Vec<HashSlot>,
    /// Keys that the lock holds besides those of its changes. They exclude readers, but no other `Prepare`.
    pub reserved: WriteKeys,
    /// They apply before `write`.
    pub edges: Vec<(EdgeKey, EdgeEdit)>,
    pub write: Write,
}

/// Names one of the [`Prepare`]s of a transaction that is too large for one log entry in each partition (ADR 0075).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// From 0 in each partition.
    pub number: u32,
    pub is_last: bool,
    /// The pieces of all partitions.
    pub total: u32,
}

/// A plain write whose unique values were reserved, and then looked up in all partitions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Claimed {
    /// The verdicts count only while this lock is held. The command releases it.
    pub reservation: TransactionId,
    pub verdicts: Vec<ClaimVerdict>,
    pub write: Write,
}

/// The memory that already has a unique value, if any does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimVerdict {
    pub claim: u128,
    pub holder: Option<String>,
}
