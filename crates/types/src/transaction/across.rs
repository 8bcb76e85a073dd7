//! The log commands of a transaction across partitions (ADR 0064). Field and variant order is their format.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{EdgeEdit, WriteKeys};
use crate::command::Write;
use crate::model::{ClientId, EdgeKey, HashSlot};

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
