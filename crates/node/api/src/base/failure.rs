//! Everything that can go wrong with a client's request, by kind. [`super::status`] gives each its
//! code; nobody else knows codes.

pub mod history;
mod query;

use std::time::Duration;

use engram_cluster::control::ControlRefusal;
use engram_cluster::control::extensions::Restore;
use engram_cluster::placement::planner::PlanError;
use engram_cluster::routing::{LocalWriteError, ReadError, Reason, WriteError};
use engram_core::command::Rejection;
use engram_core::filter::FilterError;
use engram_core::limits::{EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX};
use engram_core::spread::{NotLinear, SpreadParametersError};
use engram_core::types::{
    EmbeddingError, MemoryError, MemoryIdError, NodeId, OutOfUnit, SpaceConfigError, ValueError,
};
use engram_proto::convert::DecodeError;

pub use self::history::HistoryFailure;
pub(crate) use self::history::SyncFailure;
pub use self::query::QueryFailure;
use super::controls::ControlFailure;
use crate::embedding::EmbedError;

/// Why a request failed.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum Failure {
    #[error(transparent)]
    Input(#[from] InputError),
    #[error("space {name:?} does not exist")]
    UnknownSpace { name: String },
    #[error("space {name:?} is incomplete, because its restore from {origin} has not finished")]
    SpaceUnfinished { name: String, origin: String },
    #[error(
        "scope {scope:?} of space {name:?} is incomplete, because its restore from {origin} has not finished"
    )]
    ScopeUnfinished {
        name: String,
        scope: String,
        origin: String,
    },
    #[error("another command has taken over this restore, or has dropped its space")]
    RestoreTakenOver,
    #[error("the export has lost its snapshot, so it is incomplete: {0}")]
    SnapshotLost(String),
    #[error("no memory has the id {id:?}")]
    UnknownMemory { id: String },
    #[error("memory {id:?} has no embedding to search with")]
    NoEmbedding { id: String },
    #[error("space {name:?} has no keyword index")]
    NoKeywordIndex { name: String },
    #[error("space {name:?} has no embedder, so a search by meaning needs the question's vector")]
    NoEmbedder { name: String },
    #[error(
        "document {document:?} has several chunks, and this write would change only one of them"
    )]
    ChunkedDocument { document: String },
    #[error("space {name:?} holds no embeddings, which consolidation compares")]
    NothingToConsolidate { name: String },
    #[error(
        "the episodes and semantic memories need more than the {} bytes that one consolidation may hold",
        engram_core::limits::CONSOLIDATION_BYTES_MAX
    )]
    ConsolidationTooLarge,
    #[error("the keyword index is still being built: {pending} memories are left")]
    IndexBuilding { pending: u64 },
    #[error(
        "{count} memories have a vector but no content to embed, so the new model would leave them without one"
    )]
    VectorsWithoutContent { count: u64 },
    #[error(transparent)]
    Access(#[from] super::access::AccessFailure),
    #[error(transparent)]
    History(#[from] HistoryFailure),
    #[error(transparent)]
    Sync(#[from] SyncFailure),
    #[error(transparent)]
    Query(#[from] QueryFailure),
    #[error(transparent)]
    Embedder(#[from] EmbedError),
    /// A provider's rate limit.
    #[error("{cause}")]
    EmbedderPaused { cause: EmbedError, wait: Duration },
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error("neither a majority nor a single replica accepted the write: {majority}; {local}")]
    NowhereAccepted {
        majority: WriteError,
        local: LocalWriteError,
    },
    #[error(transparent)]
    LocalWrite(#[from] LocalWriteError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error(transparent)]
    Control(#[from] ControlFailure),
    #[error(transparent)]
    Refused(#[from] ControlRefusal),
    #[error(transparent)]
    Placement(#[from] PlanError),
    #[error("this node has reached its limit of {limit} concurrent {what}")]
    Busy { what: &'static str, limit: usize },
    #[error(transparent)]
    Spread(#[from] SpreadFailure),
    #[error("the traversal exceeded the limit of {max} {what} after completing {hops} hops")]
    WalkTooLarge {
        what: &'static str,
        max: usize,
        hops: u32,
    },
    #[error("the node has stored none of the batches that it held: {0}")]
    LoadDeclined(String),
    #[error(
        "vector indexes and bulk loads take {used} bytes on this node, and its memory limit leaves {max} for them"
    )]
    MemoryFull { used: u64, max: u64 },
    #[error("{}", Reason::ReplyTooLarge)]
    ReplyTooLarge { applied: bool },
    /// A call of several writes failed after some of them may have been applied.
    #[error("{what}: {cause}")]
    Incomplete { what: &'static str, cause: String },
    /// `other` is a node to ask instead.
    #[error("the data directory was deleted, moved or replaced while it was open")]
    DirectoryGone { other: Option<NodeId> },
    #[error("node {node} has left the cluster")]
    NodeLeft { node: NodeId, other: Option<NodeId> },
    #[error("the disk of node {node} is full, so the write was not applied")]
    DiskFull { node: NodeId },
    #[error(
        "the switch to the new model waits for room: node {node} needs up to {bytes} more bytes of disk"
    )]
    SwitchNeedsRoom { node: NodeId, bytes: u64 },
    #[error("this node's disk failed: {0}")]
    Disk(String),
    /// Another node answered something that makes no sense.
    #[error("invalid response from another node: {0}")]
    Internal(String),
    #[error(transparent)]
    Pack(#[from] super::packed::PackFailure),
}

impl Failure {
    pub(crate) fn unfinished(name: &str, restore: &Restore) -> Self {
        let (name, origin) = (name.to_owned(), restore.origin.clone());
        match restore.scope.clone() {
            scope if scope.is_empty() => Self::SpaceUnfinished { name, origin },
            scope => Self::ScopeUnfinished {
                name,
                scope,
                origin,
            },
        }
    }

    /// Whether a partition refused the request because its space is switching to another model.
    pub(crate) fn is_model_changing(&self) -> bool {
        matches!(
            self,
            Self::Write(WriteError::Invalid(Reason::ModelChanging))
                | Self::Read(ReadError::Invalid(Reason::ModelChanging))
        )
    }
}

/// What a request says that cannot be.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum InputError {
    #[error("{what}: {why}")]
    MemoryId {
        what: &'static str,
        why: MemoryIdError,
    },
    #[error("invalid relation {0:?}: it must be 1 to 128 bytes long")]
    Relation(String),
    #[error("the edge {relation:?} to {to:?} is listed twice; use associate to add more evidence")]
    EdgeTwice { to: String, relation: String },
    #[error("{what}: {why}")]
    Unit { what: &'static str, why: OutOfUnit },
    #[error(transparent)]
    Memory(#[from] MemoryError),
    #[error(transparent)]
    Embedding(#[from] EmbeddingError),
    #[error("invalid request id: {0}")]
    RequestId(&'static str),
    #[error("{0} is missing")]
    Missing(&'static str),
    #[error("{what}: {actual} {unit} exceed the limit of {max}")]
    TooMany {
        what: &'static str,
        actual: usize,
        max: usize,
        unit: &'static str,
    },
    #[error("invalid {0}")]
    Filter(#[from] FilterError),
    #[error(transparent)]
    Config(#[from] SpaceConfigError),
    #[error(transparent)]
    Spread(#[from] SpreadParametersError),
    #[error("{what} is {actual}; it must be between {min} and {max}")]
    OutOfRange {
        what: &'static str,
        actual: f64,
        min: f64,
        max: f64,
    },
    #[error(transparent)]
    Decode(#[from] DecodeError),
    #[error(transparent)]
    NotLinear(#[from] NotLinear),
    #[error("a cut-off requires async mode; in exact mode, use a threshold")]
    CutOff,
    #[error("reinforcement requires exact mode, because async mode does not record paths")]
    ReinforcedAsync,
    #[error("the directions `in` and `both` require exact mode")]
    DirectedAsync,
    #[error("the space has a refractory period, which requires exact mode")]
    RefractoryAsync,
    #[error(transparent)]
    Value(#[from] ValueError),
    /// For a mistake that only one operation knows, and that needs no code of its own.
    #[error("{0}")]
    Invalid(String),
    /// The same for a limit.
    #[error("{0}")]
    OverLimit(String),
    #[error(
        "the association would have more than {EDGE_PROPERTIES_MAX} properties or {EDGE_PROPERTIES_BYTES_MAX} bytes of properties"
    )]
    EdgeOverLimit,
    #[error(
        "the edge {relation:?} to {to:?} has a \"source\" property other than the request's source"
    )]
    OtherSource { to: String, relation: String },
    #[error("{0} is reserved for Engram; use another one")]
    Reserved(String),
    #[error("page_token is not the next_page_token of a listing")]
    PageToken,
    #[error(
        "the space has changed its model, so a vector must name its embedding_model, which is now {0:?}"
    )]
    ModelUnnamed(String),
    #[error("the space has no dimension, so it holds no embeddings")]
    NoDimension,
}

/// Why a spread has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SpreadFailure {
    #[error("the spread did not finish in time after {attempts} attempts: {cause}")]
    Lost { attempts: u32, cause: String },
    /// Nobody was lost: it is a matter of its size.
    #[error("the spread exceeded the request deadline")]
    Slow,
    #[error("more than {max} memories were activated; hops 0 to {hop} are complete")]
    TooManyActivated { hop: u32, max: usize },
    /// What a participant ran out of.
    #[error("{0}")]
    Exhausted(String),
}
