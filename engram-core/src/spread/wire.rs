//! What travels between the nodes of a spread (ADR 0005): plain values and their bytes.
//!
//! Encoded as a version byte and postcard. Decoding is bounded by the caller's bytes, allocates
//! no more than they justify, and answers hostile input with a [`WireError`].

use std::collections::BTreeSet;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::ledger::{ByRemaining, Cells};
use super::outcome::HopStats;
use super::packed::Frame;
use super::plan::SpreadPlan;
use crate::limits;
use crate::types::{EdgeContext, MemoryHash, MemoryId, NodeId, PartitionId, Relation};

const VERSION: u8 = 5;

/// 128 random bits that name a query.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct QueryId(pub [u8; 16]);

/// What the nodes of a running spread tell each other. Delivering one twice does no harm.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    pub query: QueryId,
    pub attempt: u32,
    pub source: NodeId,
    pub content: Content,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Content {
    /// To a participant.
    Frame(Box<Frame>),
    /// To a participant: these nodes no longer take part.
    Excluded(BTreeSet<NodeId>),
    /// To a participant: the attempt is over, and may be forgotten.
    Over,
    /// To the coordinator.
    Report(Box<Report>),
    /// To the coordinator: the attempt cannot go on with this node.
    Fault { node: NodeId, reason: String },
    /// To the coordinator: another attempt would exceed the same limit.
    Exhausted(String),
}

/// The best single share of an amount: greatest share, then least source, then least relation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Best {
    pub share: u64,
    pub source: MemoryHash,
    pub relation: Relation,
}

/// Activation for one memory in one hop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    pub target: MemoryHash,
    pub amount: u64,
    /// With `explain`.
    pub best: Option<Best>,
}

/// With `explain`: one (memory, hop) that counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TraceEntry {
    pub memory: MemoryHash,
    pub hop: u32,
    /// What counted, after the rules.
    pub amount: u64,
    /// `None` for a seed.
    pub best: Option<Best>,
}

/// How a participant ended. In `exact` mode it is equal at all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportEnd {
    #[default]
    Complete,
    /// More than `activated_max` memories were active after `hop`, which is complete; no further
    /// hop was processed.
    TooManyActivated { hop: u32 },
}

/// All that a participant has done so far. In `exact` mode it reports once, at its end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// A report replaces those with lower numbers.
    pub sequence: u32,
    pub end: ReportEnd,
    pub hops: Vec<HopStats>,
    /// Pinned state of each of its partitions.
    pub pinned: Vec<(PartitionId, EdgeContext)>,
    /// The most activated with their totals, one more than the query's limit, in any order.
    pub activated: Vec<((MemoryHash, MemoryId), u64)>,
    /// Activated in all.
    pub activated_total: u64,
    pub missing_seeds: Vec<MemoryHash>,
    /// Activation sent to other partitions, and consumed from others and from seeds.
    pub sent: Cells,
    pub consumed: Cells,
    /// What rounding and the cut-off can have taken, at most.
    pub pruned: ByRemaining,
    /// With `explain`.
    pub trace: Vec<TraceEntry>,
    /// Ids of the memories in `trace`.
    pub names: Vec<(MemoryHash, MemoryId)>,
}

/// Why bytes are no message of a spread.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WireError {
    #[error("a message of a spread has {bytes} bytes; the limit is {max}")]
    TooLong { bytes: usize, max: usize },
    #[error("a message of a spread has version {found}, but this build reads version {VERSION}")]
    Version { found: u8 },
    #[error("a message of a spread cannot be decoded: {0}")]
    Malformed(String),
}

impl Message {
    /// The amounts that it carries.
    #[must_use]
    pub fn amounts(&self) -> u64 {
        match &self.content {
            Content::Frame(frame) => frame.amounts(),
            _ => 0,
        }
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        appended(vec![VERSION], self)
    }

    /// # Errors
    /// When the bytes are too many, of another version, cut or malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let message: Self = decode(bytes, limits::SPREAD_FRAME_BYTES_MAX)?;
        if let Content::Report(report) = &message.content {
            let mut bests = report.trace.iter().filter_map(|entry| entry.best.as_ref());
            if !bests.all(|best| Relation::is_name(best.relation.as_str())) {
                return Err(WireError::Malformed("a relation is too long".into()));
            }
        }
        Ok(message)
    }
}

impl SpreadPlan {
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        appended(vec![VERSION], self)
    }

    /// # Errors
    /// When the bytes are too many, of another version, cut or malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        decode(bytes, limits::SPREAD_START_BYTES_MAX)
    }

    /// A message of this attempt.
    #[must_use]
    pub fn message(&self, source: NodeId, content: Content) -> Message {
        Message {
            query: self.query,
            attempt: self.attempt,
            source,
            content,
        }
    }
}

pub(super) fn appended(bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    let encoded = postcard::serialize_with_flavor(value, bytes);
    assert!(encoded.is_ok(), "memory takes every message");
    encoded.unwrap_or_default()
}

fn decode<T: DeserializeOwned>(bytes: &[u8], max: usize) -> Result<T, WireError> {
    if bytes.len() > max {
        let bytes = bytes.len();
        return Err(WireError::TooLong { bytes, max });
    }
    match bytes.split_first() {
        None => Err(WireError::Malformed("it is empty".into())),
        Some((&VERSION, body)) => match postcard::take_from_bytes(body) {
            Ok((value, [])) => Ok(value),
            Ok(_) => Err(WireError::Malformed("it has trailing bytes".into())),
            Err(error) => Err(WireError::Malformed(error.to_string())),
        },
        Some((&found, _)) => Err(WireError::Version { found }),
    }
}
