//! What a partition's log says, and what applying it answers. The bytes are fixed in
//! `engram-proto` (`engram/log/v1/log.proto`, ADR 0001); this is the same content as types.
//!
//! A command is proposed by the group's leader and applied by every replica. Everything that
//! applying needs is in it: no replica looks at a clock or draws a random number.
//!
//! A [`Write`] is stored as a record, so the order of the operations and of their fields is a format.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::device_sync::{SyncCommand, SyncOutcome};
pub use crate::edges::EvidenceSums;
use crate::history::{Fork, HistoryCommand, HistoryOutcome};
use crate::model::{
    ClientId, EdgeContext, EdgeKey, Embedding, HashSlot, Hlc, IndexCodes, MarkId, MemoryHash,
    MemoryId, OverlayDot, Relation, RequestId, Sequence, SimpleValues, SlotRange, SpaceConfig,
    Unit, Values, values_bytes,
};
use crate::split::{SplitCommand, SplitOutcome};
use crate::storage::TableRef;
use crate::text::{MemoryText, VectorKey};
use crate::transaction::{
    Claimed, Commit, DirectoryCommand, EdgeEdit, Piece, Prepare, TransactionId,
};

/// One entry of a partition's log. Each applied command, whatever its outcome, takes one sequence.
#[derive(Clone, Debug, PartialEq)]
pub enum PartitionCommand {
    /// The first command of every partition.
    Create {
        config: SpaceConfig,
        slots: SlotRange,
    },
    /// A client's request, or the part of it that falls to this partition.
    Write(Write),
    /// Overlay deltas that the primary brings into the log.
    Adopt { deltas: Vec<OverlayDelta> },
    /// Contributions of these edges that every replica has passed become sums. The frontier is the
    /// log's context at a sequence that all of them have reached.
    Fold {
        frontier: EdgeContext,
        edges: Vec<EdgeKey>,
    },
    /// Every replica notes its digests at this point, under this mark.
    Mark { mark: MarkId },
    /// Takes in tables that the replicas have already, if no client has written anything yet.
    Load(Load),
    /// If purges wait, a generation of the index begins without what they are about.
    Renew,
    /// A step of a change of the space's model.
    Reembed(Reembed),
    /// As `Create`, for a partition that records its changes, or for one of a branch.
    CreateWithHistory {
        config: SpaceConfig,
        slots: SlotRange,
        fork: Option<Fork>,
        stamp: Hlc,
    },
    /// The proposing leader fills in the stamp.
    History { stamp: Hlc, command: HistoryCommand },
    /// The proposing leader fills in the stamp.
    Sync { stamp: Hlc, command: SyncCommand },
    /// A step of a split. It takes no sequence.
    Split(SplitCommand),
    /// The last command: the partition and all its state go away.
    Drop,
    /// A transaction of one partition.
    Commit(Box<Commit>),
    /// The proposing leader fills in the stamp, unless the command has a [`Write`].
    Internal {
        stamp: Hlc,
        command: InternalCommand,
    },
}

impl PartitionCommand {
    #[must_use]
    pub fn internal(&self) -> Option<&InternalCommand> {
        match self {
            Self::Internal { command, .. } => Some(command),
            _ => None,
        }
    }

    /// What it locks for a transaction, whole or as a piece.
    #[must_use]
    pub fn prepare(&self) -> Option<&Prepare> {
        match self.internal()? {
            InternalCommand::Prepare(prepare) | InternalCommand::PreparePiece(prepare, _) => {
                Some(prepare)
            }
            _ => None,
        }
    }

    /// The operations of a client's request that it carries, by themselves or in a transaction.
    #[must_use]
    pub fn write(&self) -> Option<&Write> {
        match (self, self.internal()) {
            (Self::Write(write), _) => Some(write),
            (Self::Commit(commit), _) => Some(&commit.write),
            (_, Some(InternalCommand::Claimed(claimed))) => Some(&claimed.write),
            _ => Some(&self.prepare()?.write),
        }
    }

    #[must_use]
    pub fn write_mut(&mut self) -> Option<&mut Write> {
        match self {
            Self::Write(write) => Some(write),
            Self::Commit(commit) => Some(&mut commit.write),
            Self::Internal { command, .. } => match command {
                InternalCommand::Prepare(prepare) | InternalCommand::PreparePiece(prepare, _) => {
                    Some(&mut prepare.write)
                }
                InternalCommand::Claimed(claimed) => Some(&mut claimed.write),
                _ => None,
            },
            _ => None,
        }
    }

    /// Its write, if each operation applies or is rejected by itself.
    #[must_use]
    pub fn plain_write(&self) -> Option<&Write> {
        match (self, self.internal()) {
            (Self::Write(write), _) => Some(write),
            (_, Some(InternalCommand::Claimed(claimed))) => Some(&claimed.write),
            _ => None,
        }
    }

    /// The edits that a transaction applies before its [`Self::write`].
    #[must_use]
    pub fn edge_edits(&self) -> &[(EdgeKey, EdgeEdit)] {
        match (self, self.prepare()) {
            (Self::Commit(commit), _) => &commit.edges,
            (_, Some(prepare)) => &prepare.edges,
            _ => &[],
        }
    }
}

impl From<InternalCommand> for PartitionCommand {
    fn from(command: InternalCommand) -> Self {
        let stamp = Hlc::default();
        Self::Internal { stamp, command }
    }
}

/// The steps of transactions across partitions, and other commands that no client sends. Variant order is the format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum InternalCommand {
    /// Answers `DONE`, `CONFLICT`, or why an operation cannot apply. While the directory of unique values is open, `DONE`
    /// is followed by [`OpOutcome::Unclaimed`] with the digests that have to be entered.
    Prepare(Box<Prepare>),
    /// Ends a transaction at its home, where the first decision stands. Answers `DONE` if it is committed, `CONFLICT` if
    /// it is aborted, and `CommitUnknown` if the partition has forgotten it. It applies one piece, and a second
    /// outcome says that others remain.
    Decide { id: TransactionId, commit: bool },
    /// Carries out the home's decision in another partition. Answers `DONE`, and as `Decide` about pieces.
    Resolve { id: TransactionId, commit: bool },
    /// Deletes the decisions of transactions that hold no lock any more. Answers `DONE`.
    DeleteDecisions(Vec<TransactionId>),
    /// Answers as a [`Write`] does.
    Claimed(Box<Claimed>),
    /// Notes that memories of the space may get a property `_id`. `is_complete`: all other partitions have noted that, so
    /// this one may store such memories. Answers `DONE`.
    AnnounceIdProperties { is_complete: bool },
    /// Changes the partition's part of the directory of unique values.
    Directory(DirectoryCommand),
    /// Purges earlier versions of memories, each named by the command that replaced it. Answers `DONE`.
    EraseVersions(Vec<(MemoryHash, Sequence)>),
    /// Gives the vector index the codes that the cluster map of this index names.
    SetCodes { codes: IndexCodes, map_index: u64 },
    /// As `Prepare`. A piece after the first answers `CONFLICT` unless the partition holds those before it.
    PreparePiece(Box<Prepare>, Piece),
}

/// Operations of one client request. Each applies or is rejected by itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Write {
    pub client: ClientId,
    pub counter: u64,
    /// Whether this is a second or later attempt of the same request.
    pub retried: bool,
    /// The proposer's hybrid logical clock, clamped to its allowed drift.
    pub stamp: Hlc,
    /// Each with its index within the client's request, ascending.
    pub ops: Vec<(u32, Op)>,
}

impl Write {
    #[must_use]
    pub fn request_id(&self, index: u32) -> RequestId {
        RequestId {
            client: self.client,
            counter: self.counter,
            index,
        }
    }
}

/// 128 bits made for one load alone, by which a partition knows it again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct LoadId(pub [u8; 16]);

impl fmt::Debug for LoadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The contents of a partition as tables (ADR 0059), and what they add up to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Load {
    pub id: LoadId,
    pub tables: Vec<TableRef>,
    pub memories: u64,
    pub edges: u64,
    pub memory_digest: u128,
    pub edge_digest: u128,
}

/// Brings a partition into a phase of a change of model, and stages vectors (ADR 0025).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Reembed {
    /// Grows with every change of phase, from 1. A partition refuses a round before its latest.
    pub round: u64,
    pub phase: ReembedPhase,
    /// The identity of the new model.
    pub model: String,
    pub dimension: u32,
    /// Each is staged if its memory still has the content that it was made of.
    pub vectors: BTreeMap<MemoryHash, StagedVector>,
}

impl Reembed {
    /// A command without vectors.
    #[must_use]
    pub fn new(round: u64, phase: ReembedPhase, model: String, dimension: u32) -> Self {
        Self {
            round,
            phase,
            model,
            dimension,
            vectors: BTreeMap::new(),
        }
    }
}

/// How far a change of model is. The order is part of the cluster map's format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReembedPhase {
    /// Vectors of the new model are stored beside those in use.
    Staging,
    /// As `Staging`, while writes of contents and vectors are refused.
    Sealed,
    /// The staged vectors replace those in use, if every content has one.
    Switching,
    /// The staged vectors are removed.
    Cancelling,
}

/// The new model's vector of a memory's content.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct StagedVector {
    pub key: VectorKey,
    pub embedding: Embedding,
}

impl StagedVector {
    #[must_use]
    pub fn new(key: VectorKey, embedding: Embedding) -> Self {
        Self { key, embedding }
    }
}

/// One operation of a request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Op {
    Remember(Remember),
    Forget(Forget),
    Associate(Associate),
    Dissociate(Dissociate),
    RestoreMemory(RestoreMemory),
    RestoreEdge(RestoreEdge),
    Update(Update),
    /// Removes a memory and its out-edges if it has expired by the stamp of the write.
    Expire(MemoryId),
    PutEdge(PutEdge),
    ReplaceEdges(ReplaceEdges),
    Detach(Detach),
    /// As `RestoreEdge`, for an edge that has properties.
    RestoreEdgeWithProperties(RestoreEdge, Values),
    /// As `Remember`, in a space with a keyword index.
    RememberText(Remember, MemoryText),
    /// As `RestoreMemory`, for a memory that has terms.
    RestoreText(RestoreMemory, MemoryText),
    IndexText(IndexText),
}

/// What routing and applying need to know about an operation. Each match is exhaustive, so a new
/// operation does not compile before it has answered all of them.
impl Op {
    /// A hash slot of the partition that takes the operation.
    #[must_use]
    pub fn home(&self) -> HashSlot {
        match self.memory_or_slot() {
            Ok(id) => id.hash_slot(),
            Err(slot) => slot,
        }
    }

    /// The memory that it changes, or whose out-edges it changes; otherwise its slot.
    pub fn memory_or_slot(&self) -> Result<&MemoryId, HashSlot> {
        Ok(match self {
            Self::Detach(detach) => return Err(detach.slot),
            Self::Remember(Remember { id, .. })
            | Self::Forget(Forget { id, .. })
            | Self::RememberText(Remember { id, .. }, _)
            | Self::IndexText(IndexText { id, .. })
            | Self::Update(Update { id, .. })
            | Self::Expire(id) => id,
            Self::Associate(Associate { from, .. })
            | Self::Dissociate(Dissociate { from, .. })
            | Self::PutEdge(PutEdge { from, .. })
            | Self::ReplaceEdges(ReplaceEdges { from, .. })
            | Self::RestoreEdgeWithProperties(RestoreEdge { from, .. }, _)
            | Self::RestoreEdge(RestoreEdge { from, .. }) => from,
            Self::RestoreMemory(restore) | Self::RestoreText(restore, _) => &restore.memory.id,
        })
    }

    /// Whether it removes evidence under a context that the proposing leader fills in.
    #[must_use]
    pub fn needs_context(&self) -> bool {
        match self {
            Self::Forget(_) | Self::Dissociate(_) => true,
            Self::Remember(_)
            | Self::Associate(_)
            | Self::RestoreMemory(_)
            | Self::RestoreEdge(_)
            | Self::Update(_)
            | Self::Expire(_)
            | Self::PutEdge(_)
            | Self::ReplaceEdges(_)
            | Self::Detach(_)
            | Self::RememberText(..)
            | Self::RestoreText(..)
            | Self::IndexText(_)
            | Self::RestoreEdgeWithProperties(..) => false,
        }
    }

    /// Whether the leader first brings the overlay deltas of its edges into the log.
    #[must_use]
    pub fn follows_adoption(&self) -> bool {
        match self {
            Self::PutEdge(_) | Self::ReplaceEdges(_) | Self::Detach(_) => true,
            Self::Remember(_)
            | Self::Forget(_)
            | Self::Associate(_)
            | Self::Dissociate(_)
            | Self::RestoreMemory(_)
            | Self::RestoreEdge(_)
            | Self::RestoreEdgeWithProperties(..)
            | Self::Update(_)
            | Self::RememberText(..)
            | Self::RestoreText(..)
            | Self::IndexText(_)
            | Self::Expire(_) => false,
        }
    }

    /// The memory that it stores whole.
    #[must_use]
    pub fn memory(&self) -> Option<&Remember> {
        match self {
            Self::Remember(memory)
            | Self::RememberText(memory, _)
            | Self::RestoreText(RestoreMemory { memory, .. }, _)
            | Self::RestoreMemory(RestoreMemory { memory, .. }) => Some(memory),
            Self::Update(_)
            | Self::Forget(_)
            | Self::IndexText(_)
            | Self::Associate(_)
            | Self::Dissociate(_)
            | Self::RestoreEdge(_)
            | Self::Expire(_)
            | Self::PutEdge(_)
            | Self::ReplaceEdges(_)
            | Self::Detach(_)
            | Self::RestoreEdgeWithProperties(..) => None,
        }
    }

    /// The model that it names for its embedding, possibly empty; `None` without an embedding.
    #[must_use]
    pub fn embedding_model(&self) -> Option<&str> {
        if let Self::Update(update) = self {
            return matches!(update.embedding, Some(Some(_)))
                .then_some(update.embedding_model.as_str());
        }
        let memory = self.memory().filter(|memory| memory.embedding.is_some())?;
        Some(&memory.embedding_model)
    }

    /// Whether it gives the vector index work.
    #[must_use]
    pub fn has_embedding(&self) -> bool {
        self.embedding_model().is_some()
    }

    /// About how many bytes it takes in the log.
    #[must_use]
    pub fn estimated_bytes(&self) -> usize {
        const FIXED: usize = 64;
        let memory = |memory: &Remember| {
            let embedding = memory
                .embedding
                .as_ref()
                .map_or(0, |row| row.components().len() * 4);
            let labels: usize = memory.labels.iter().map(|label| label.len() + 4).sum();
            let properties = memory.properties.iter();
            let simple = properties.map(|(key, value)| key.len() + value.bytes() + 16);
            // A value that counts one byte takes up to six in the log.
            let properties = simple.sum::<usize>() + 6 * values_bytes(&memory.values);
            FIXED
                + memory.id.as_str().len()
                + memory.content.len()
                + embedding
                + labels
                + properties
        };
        match self {
            Self::Remember(remember) => memory(remember),
            Self::RestoreMemory(restore) => memory(&restore.memory),
            Self::RememberText(remember, text) => memory(remember) + text.terms.as_bytes().len(),
            Self::RestoreText(restore, text) => {
                memory(&restore.memory) + text.terms.as_bytes().len()
            }
            Self::IndexText(index) => {
                FIXED + index.id.as_str().len() + index.text.terms.as_bytes().len()
            }
            Self::ReplaceEdges(replace) => {
                let edge = |(edge, properties): &(OutEdge, _)| {
                    FIXED + edge.to.as_str().len() + 6 * values_bytes(properties)
                };
                FIXED + replace.from.as_str().len() + replace.edges.iter().map(edge).sum::<usize>()
            }
            Self::Update(update) => {
                let names = [
                    &update.add_labels,
                    &update.remove_labels,
                    &update.unset_properties,
                ];
                let names: usize = names.into_iter().flatten().map(|it| it.len() + 4).sum();
                let content = update.content.as_ref().map_or(0, String::len);
                let terms = update
                    .text
                    .as_ref()
                    .map_or(0, |it| it.terms.as_bytes().len());
                let embedding = update.embedding.iter().flatten();
                let embedding: usize = embedding.map(|it| it.components().len() * 4).sum();
                let properties = 6 * values_bytes(&update.set_properties);
                FIXED + update.id.as_str().len() + names + content + terms + embedding + properties
            }
            Self::Associate(edge) => FIXED + edge.from.as_str().len() + edge.to.as_str().len(),
            Self::RestoreEdge(edge) => {
                2 * FIXED + edge.from.as_str().len() + edge.to.as_str().len()
            }
            Self::RestoreEdgeWithProperties(RestoreEdge { from, to, .. }, properties)
            | Self::PutEdge(PutEdge {
                from,
                edge: OutEdge { to, .. },
                properties,
                ..
            }) => {
                2 * FIXED + from.as_str().len() + to.as_str().len() + 6 * values_bytes(properties)
            }
            Self::Forget(_) | Self::Dissociate(_) | Self::Expire(_) | Self::Detach(_) => FIXED,
        }
    }
}

/// Stores a memory, replacing the one with the same id, and adds its out-edges' evidence in the
/// same atomic step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Remember {
    pub id: MemoryId,
    pub content: String,
    pub embedding: Option<Embedding>,
    pub embedding_model: String,
    pub labels: BTreeSet<String>,
    pub properties: SimpleValues,
    pub confidence: Unit,
    pub edges: Vec<OutEdge>,
    pub expected: Expected,
    /// The properties that are no [`PropertyValue`].
    pub values: Values,
    pub expires_at_millis: Option<u64>,
}

/// Changes the named parts of a memory and keeps the rest. Removals apply before additions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Update {
    pub id: MemoryId,
    pub expected: Expected,
    pub content: Option<String>,
    /// `Some(None)` removes the embedding.
    pub embedding: Option<Option<Embedding>>,
    /// The model of a new embedding.
    pub embedding_model: String,
    pub clear_labels: bool,
    pub remove_labels: BTreeSet<String>,
    pub add_labels: BTreeSet<String>,
    pub clear_properties: bool,
    pub unset_properties: BTreeSet<String>,
    pub set_properties: Values,
    pub confidence: Option<Unit>,
    /// `Some(None)` removes the expiry.
    pub expires_at_millis: Option<Option<u64>>,
    /// What was derived from a new content, in a space with a keyword index.
    pub text: Option<MemoryText>,
}

impl Update {
    /// An update that names no part yet.
    #[must_use]
    pub fn new(id: MemoryId) -> Self {
        Self {
            id,
            expected: Expected::Anything,
            content: None,
            embedding: None,
            embedding_model: String::new(),
            clear_labels: false,
            remove_labels: BTreeSet::new(),
            add_labels: BTreeSet::new(),
            clear_properties: false,
            unset_properties: BTreeSet::new(),
            set_properties: Values::new(),
            confidence: None,
            expires_at_millis: None,
            text: None,
        }
    }
}

/// Gives terms to a memory that was stored without them, if it still has this version. The version
/// stays: readers see no change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexText {
    pub id: MemoryId,
    pub version: Sequence,
    pub text: MemoryText,
}

impl IndexText {
    #[must_use]
    pub fn new(id: MemoryId, version: Sequence, text: MemoryText) -> Self {
        Self { id, version, text }
    }
}

/// An out-edge that travels with its memory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OutEdge {
    pub to: MemoryId,
    pub relation: Relation,
    pub weight: Unit,
    pub confidence: Unit,
}

/// The compare of compare-and-set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expected {
    #[default]
    Anything,
    Absent,
    Version(Sequence),
}

/// Removes a memory and, under the proposer's context, its out-edges.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Forget {
    pub id: MemoryId,
    pub expected: Expected,
    pub context: EdgeContext,
    /// Its embedding is to leave the index, too, with the next generation.
    pub purge: bool,
}

/// Adds one observation to an edge.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Associate {
    pub from: MemoryId,
    pub to: MemoryId,
    pub relation: Relation,
    pub weight: Unit,
    pub confidence: Unit,
}

/// Removes what the issuer's context covers of one edge.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Dissociate {
    pub from: MemoryId,
    pub to: MemoryId,
    pub relation: Relation,
    pub context: EdgeContext,
}

/// Adds one observation to an edge, and sets properties of the edge (ADR 0022).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PutEdge {
    pub from: MemoryId,
    pub edge: OutEdge,
    pub properties: Values,
    /// First removes the evidence and the properties that the edge has.
    pub replace: bool,
}

/// Replaces the out-edges of a memory whose `source` property is this text. An edge of another
/// source, or of none, stays as it is, even if it is listed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReplaceEdges {
    pub from: MemoryId,
    pub source: String,
    /// Distinct edges, each with its other properties.
    pub edges: Vec<(OutEdge, Values)>,
}

/// Removes edges of one partition that point to these memories, up to
/// [`EDGES_PER_DETACH_MAX`](crate::limits::EDGES_PER_DETACH_MAX).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Detach {
    /// Any slot of the partition.
    pub slot: HashSlot,
    /// Hashes, so that a purged id is not written to the logs of other partitions.
    pub targets: BTreeSet<MemoryHash>,
    /// What is removed is to leave the log and the snapshots, too. Without targets, whatever the
    /// partition has forgotten is.
    pub purge: bool,
}

/// Stores a memory of a backup as it was then. One that is there already is left alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RestoreMemory {
    /// Its embedding has the bits that were stored: it is not normalised again. It has no edges,
    /// and expects that there is no such memory.
    pub memory: Remember,
    pub created: Hlc,
    pub updated: Hlc,
}

/// Stores the evidence of an edge of a backup, as sums. An edge that is there already is left alone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreEdge {
    pub from: MemoryId,
    pub to: MemoryId,
    pub relation: Relation,
    pub evidence: EvidenceSums,
}

/// One change to an edge that a replica accepted on its own (ADR 0003).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OverlayDelta {
    pub dot: OverlayDot,
    pub request: RequestId,
    pub from: MemoryId,
    pub to: MemoryId,
    pub relation: Relation,
    pub stamp: Hlc,
    /// Whether this is a second or later attempt of the same request.
    pub retried: bool,
    pub change: EdgeChange,
}

/// What a delta does to its edge.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum EdgeChange {
    Contribute { weight: Unit, confidence: Unit },
    Remove { context: EdgeContext },
}

/// The answer to an applied command.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The partition's sequence after the command.
    pub sequence: Sequence,
    /// One per operation of a [`Write`], by its index; one, under index 0, for a [`Load`], a
    /// [`HistoryCommand`], a [`SyncCommand`] and a refused [`Reembed`]; none for other commands.
    pub outcomes: Vec<(u32, OpOutcome)>,
}

/// What one operation did.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum OpOutcome {
    Remembered {
        version: Sequence,
        created: bool,
    },
    Forgotten {
        existed: bool,
    },
    /// `Associate` and `Dissociate`.
    EdgeChanged,
    Rejected(Rejection),
    /// `RestoreMemory` and `RestoreEdge`. False: there was one already, and it was left alone.
    Restored {
        fresh: bool,
    },
    /// A [`Load`]: so much is there now.
    Loaded {
        memories: u64,
        edges: u64,
    },
    /// An [`Update`] of a memory that does not exist. One that applies is `Remembered`.
    NoSuchMemory,
    /// An [`Update`] or a [`PutEdge`] that would leave too many labels or properties; nothing
    /// changed.
    OverLimit,
    EdgesReplaced {
        /// Edges of the source that were not listed again.
        removed: u64,
        /// Positions of the listed edges that exist with another source or none.
        skipped: Vec<u32>,
    },
    Detached {
        removed: u64,
        /// No edge to the targets is left in the partition.
        complete: bool,
    },
    /// Nothing of the command was applied or recorded, because the space is changing its model or
    /// has changed it since the command was prepared.
    ModelChanging,
    History(HistoryOutcome),
    Sync(SyncOutcome),
    Split(SplitOutcome),
    /// The command has met this transaction's lock. Nothing was applied or recorded, so it can be proposed again.
    Locked(TransactionId),
    /// The home has forgotten the transaction. If it was committed, it holds no lock any more.
    CommitUnknown,
    /// The command has to follow [`InternalCommand::AnnounceIdProperties`]. Nothing was applied or recorded.
    Unannounced,
    /// The command has to wait until the directory of this epoch is closed. Nothing was applied or recorded.
    Unlisted(u64),
    /// A plain write gains these encoded unique values, which other partitions may hold. Nothing was applied or recorded.
    Unclaimed(Vec<u8>),
}

/// The request table stores these two, and its digest covers their bytes.
impl OpOutcome {
    /// A transaction or an internal command was applied.
    pub const DONE: Self = Self::History(HistoryOutcome::Done);
    /// What a transaction has read has changed, so nothing of it was applied.
    pub const CONFLICT: Self = Self::History(HistoryOutcome::Conflict);

    #[must_use]
    pub fn lock_holder(&self) -> Option<TransactionId> {
        match self {
            Self::Locked(holder) => Some(*holder),
            _ => None,
        }
    }
}

/// Why an operation changed nothing. Only what depends on state is decided at apply; the form of
/// a request is checked before it is proposed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Rejection {
    #[error("expected {expected}, but the memory {found}")]
    VersionMismatch { expected: String, found: String },
    /// The request id is below what this partition still remembers: the outcome is unknown.
    #[error(
        "the request id is older than the partition's deduplication window; it is unknown whether the request was applied"
    )]
    RequestTooOld,
    #[error("the memory's hash slot does not belong to this partition")]
    NotInPartition,
    #[error("the embedding has {actual} components, but the space has dimension {expected}")]
    WrongDimension { expected: u32, actual: u32 },
    #[error("the id has the same BLAKE3-128 hash as another memory's id; use a different id")]
    HashCollision,
    #[error("a bulk load requires a partition that has never been written to")]
    NotFresh,
    /// Unlike a mismatch of versions, it is no race that a repetition could win.
    #[error("expected {expected}, but the memory {found}")]
    Constraint { expected: String, found: String },
}
