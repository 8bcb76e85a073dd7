//! The log command of a transaction. Field and variant order is its format.

use serde::{Deserialize, Serialize};

use super::Lookup;
use crate::command::Write;
use crate::model::{EdgeKey, MemoryHash, Values};

/// Applies wholly, or not at all. Its one outcome is recorded under the request id of `write`.
#[derive(Clone, Debug, PartialEq)]
pub struct Commit {
    pub premises: Premises,
    /// They apply before `write`.
    pub edges: Vec<(EdgeKey, EdgeEdit)>,
    pub write: Write,
}

/// A change of an association for which a [`Write`] has no operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum EdgeEdit {
    Remove,
    /// Replaces the properties, and keeps the evidence.
    Properties(Values),
}

/// What a transaction has read. It commits if the partition is unchanged, or else if every observation is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Premises {
    /// The digests of the memories and of the edges in the snapshot.
    pub state: [u128; 2],
    /// Memories that had expired by this time were hidden.
    pub now_millis: u64,
    /// Each with its digest in the snapshot. `None` if there were too many.
    pub observed: Option<Vec<(Observation, u128)>>,
}

/// One read, as far as the log decides its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Observation {
    Exists(MemoryHash),
    Version(MemoryHash),
    /// Which memories a lookup finds.
    Lookup(Lookup),
    /// Which edges of these types, or of any, join a memory to memories that exist.
    Edges(MemoryHash, Heading, Vec<String>),
    /// Which edges lead from one memory to another.
    Between(MemoryHash, MemoryHash),
    /// The evidence and the properties of an edge.
    Edge(EdgeKey),
    /// Whether a memory has a label. Since release 0.4.
    Label(MemoryHash, String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Heading {
    Out,
    In,
}
