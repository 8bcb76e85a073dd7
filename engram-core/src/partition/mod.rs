//! One replica's copy of one partition: a deterministic function of the partition's log.
//!
//! The node's state machine (or the embedded facade) feeds [`Partition::apply`] with the log;
//! services read; the node's pools run the index jobs. What must hold: replicas that applied the
//! same commands have the same state and digests; a command is there whole or not at all; a read
//! shows one sequence and one overlay; nothing here knows a clock, a random number or a thread.
//!
//! ```text
//! log -> apply -> operations -> ChangeSet -> sync, history, journal -> batch -> storage
//!                                        \-> indexes, tracker, published state
//! ```
//!
//! `open` makes a partition and `apply` changes it, through `evaluate`. Each folder imports only from those listed before it, except that
//! `indexes` builds the arrays from a view of `reads`.
//!
//! | Folder | Subject |
//! | --- | --- |
//! | `records` | What is stored: formats, typed reads, digests, applied request ids and locks |
//! | `migrate` | Converts the records of earlier releases |
//! | `overlay` | Edge changes that the log does not have yet |
//! | `indexes` | Labels and properties, keywords, the edges as arrays, and columns |
//! | `reads` | One state as readers see it, and the queries on it |
//! | `changes` | What one command has changed, for all that follows it |
//! | `writes` | What operations do to memories and edges |
//! | `maintenance` | Purges, folding, scrubs, usage, and changes of model or codes |
//! | `checkpoint` | The indexes in files |
//! | `history` | The change feed, past states, branches and merges |
//! | `device_sync` | Versions and queues for devices |
//! | `transaction` | The reads and the commit of a query |
//! | `transfer` | A whole partition in or out: snapshots, backups and loads |
//! | `split` | Copying into children |

mod apply;
mod changes;
mod checkpoint;
mod device_sync;
mod evaluate;
mod history;
mod indexes;
mod maintenance;
mod migrate;
mod open;
mod overlay;
mod reads;
mod records;
pub mod shared;
mod split;
#[cfg(test)]
mod tests;
mod transaction;
pub(crate) mod transfer;
mod writes;

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use roaring::RoaringTreemap;

pub use apply::ApplyError;
pub use changes::ChangePin;
pub use checkpoint::restore::{Restored, Verify};
pub use history::{
    AddedEdge, ChangePage, ChangeQuery, DiffPlace, EarlierVersions, HistoryStatus, MergeGrowth,
    MergedSide, PlanPage, RestorePin,
};
pub(crate) use history::{loaded_changes, loaded_undo};
pub use indexes::columns::{
    CellOrder, ColumnCopy, ColumnView, CopyBuilder, CopyLayout, CopyMark, CopySource, EdgeSample,
    JoinedColumns, Name, PendingColumns,
};
pub use indexes::declared;
pub use indexes::graph::GraphJob;
pub use maintenance::folding::{FoldScan, NumberedConflict};
pub use maintenance::purges::DeadVectors;
pub use maintenance::reembed::Unstaged;
pub use maintenance::scrub::{Digests, MarkDigests, Scrub, Scrubbed};
pub use maintenance::usage::Usage;
pub use open::{OpenError, Opened, Parents, PartitionOptions};
pub(crate) use overlay::OverlayStats;
pub use overlay::delta_bytes;
pub use overlay::local::{LocalChange, LocalError, ReceivedOverlay, ReplicaPosition};
pub use reads::adjacency::{EdgeAges, PartitionAdjacency};
pub use reads::compare::Compared;
pub use reads::recall::{RecallHit, RecallQuery, Recalled, RecalledId};
pub use reads::search::Scored;
pub use reads::search_edges::{Surroundings, VertexKind};
pub use reads::select::{Counted, Listed, Selection};
pub use reads::view::{
    Direction, Found, FoundEdge, FoundMemory, Neighbors, NeighborsQuery, PartitionView, ReadError,
};
pub use records::directory::{Directory, DirectoryStage};
pub(crate) use records::history::{ENTRIES_PER_RECORD, Entry as LogEntry};
pub use records::locks::{Decision, Lock, Locks, Progress, read_decisions};
pub(crate) use records::numbered::{HASHES_POSITION, Numbered};
pub(crate) use records::packed::put_loaded_memory;
pub use records::requests::RequestBounds;
pub use split::{SourceError as SplitSourceError, SplitPage, SplitSource};
pub use transaction::{
    Claim, ClaimAnswer, DirectoryStatus, Duplicate, DuplicateAnswer, DuplicateQuestion, Excerpt,
    Excerpted, GraphAnswer, GraphEdge, GraphNode, GraphQuestion, GraphSummary, GraphView, Intent,
    Neighbor, NumberHolder, ScannedValues, SchemaAnswer, Sought, Standing, StoredIds, StoredSchema,
    ValueHolders, WholeEdge, WholeMemory, WholeRecord, home_slot,
};
pub use transfer::backup::{BackupKey, BackupRecord, restore_op};
pub use transfer::load::LoadState;
pub(crate) use transfer::load::{loaded_vector, record_digest};
pub use transfer::snapshot::{InstallError, PartitionSnapshot, SnapshotWriteError};
#[cfg(test)]
pub(crate) use {indexes::graph::InEdge, records::stream::StreamError};

use self::checkpoint::Checkpoints;
use self::checkpoint::journal::Journal;
use self::history::{Heirs, Inherited, PastStates, RecentChanges};
use self::indexes::attributes::Attributes;
use self::indexes::columns::ColumnIndex;
use self::indexes::graph::GraphVersion;
use self::indexes::names::Names;
use self::indexes::text_index::TextIndex;
use self::maintenance::{purges, usage};
use self::overlay::Overlay;
use self::records::history::History;
use self::records::locks::Decisions;
use self::records::requests::RequestTable;
use self::records::{LoadRecord, PurgeRecord, ReembedRecord, StateRecord, read};
use crate::checkpoint::Health;
use crate::command::PartitionCommand;
use crate::index::{
    Crew, Generation, IndexPosition, IndexStatus, Job, LinkedWindow, PartitionIndex,
    TopologyDigest, VectorId,
};
use crate::keys;
use crate::planted;
use crate::split::SplitState;
use crate::storage::{Batch, Durability, Family, Reader, Storage, StorageError};
use crate::types::{
    ActorId, EdgeContext, MarkId, OverlayContext, PartitionId, Sequence, SlotRange, SpaceConfig,
};

/// Bytes of a memory's record beside its vector, and of an edge in both directions, as estimated
/// for planning.
const MEMORY_BYTES: u64 = 384;
const EDGE_BYTES: u64 = 256;

/// A command, and its bytes in the log.
pub type Logged<'a> = (&'a PartitionCommand, &'a [u8]);

/// One replica's copy of one partition.
pub struct Partition {
    id: PartitionId,
    /// Shows a branch or a past state with what it inherits.
    storage: Arc<dyn Storage>,
    /// The node's store as it is.
    store: Arc<dyn Storage>,
    index: Arc<PartitionIndex>,
    /// Empty unless this is a branch or a past state.
    inherited: Inherited,
    heirs: Heirs,
    past_states: PastStates,
    recent_changes: RecentChanges,
    checkpoints: Checkpoints,
    health: Health,
    /// See [`Partition::prepare_text`].
    is_text_prepared: AtomicBool,
    change_tracker: Arc<changes::ChangeTracker>,
    usage: usage::UsageCounter,
    /// What only the applier needs; held for the length of a command.
    applier: Mutex<Applier>,
    /// Held while overlay changes are written, so that dots become visible in their order.
    overlay_writer: Mutex<()>,
    /// See [`Partition::doubt_directory_while`].
    directory_doubt: OnceLock<Arc<AtomicBool>>,
    /// See [`Partition::actor`].
    actor: OnceLock<ActorId>,
    /// Held for writing from before a batch is written until its effects are visible, so that a
    /// storage view taken under it fits what it says.
    published: RwLock<Published>,
    /// Changed under `published`. A reader that needs both takes `published` first.
    text: RwLock<TextIndex>,
    /// Overlay changes that carried the dot of another one.
    overlay_conflicts: AtomicU64,
    /// The oldest generation whose records are kept. Held while records are deleted.
    oldest_generation: Mutex<u64>,
    /// The same, for readers that do not wait.
    kept_from: AtomicU64,
    /// Held while the links are stored.
    storing_links: Mutex<()>,
    /// A reader has missed the edges as arrays.
    graph_wanted: AtomicBool,
    /// A job that makes them is under way.
    graph_building: AtomicBool,
    /// What answers of spreads name again and again.
    names: Arc<Names>,
    /// See [`Partition::set_time`].
    now_millis: AtomicU64,
}

/// What readers pair with a view of the storage.
struct Published {
    state: Arc<StateRecord>,
    /// What the log covers: its sequence and the overlay dots that it has adopted.
    log: Arc<EdgeContext>,
    overlay: Overlay,
    graph: GraphVersion,
    columns: ColumnIndex,
    declared: declared::DeclaredIndexes,
    /// Copied on write while a filtered read holds it.
    attributes: Arc<Attributes>,
    /// Conflicts that the log has brought about so far.
    conflicts: u64,
    /// Of the request table.
    requests: u128,
    /// Clients in it.
    clients: usize,
    locks: Locks,
    decisions: Decisions,
    /// Properties named `_id` were announced.
    has_id_properties: bool,
    directory: Arc<Directory>,
    loaded: Option<LoadRecord>,
    /// The storage as it was, while a load comes into it and once this object is retired.
    frozen: Option<Arc<dyn Reader>>,
    reembed: Arc<ReembedRecord>,
    history: History,
    purges: PurgeRecord,
    /// The last command that took a vector out of the index.
    last_kill: Sequence,
    /// See [`Standing::last_change`].
    last_change: Sequence,
    /// See [`Partition::last_foldable`].
    last_foldable: Sequence,
    split: SplitState,
    health: Health,
    dropped: bool,
}

impl Published {
    /// Readers that are under way go on with `storage`, which fits the state that they know.
    fn retire(&mut self, storage: Arc<dyn Reader>) {
        self.frozen.get_or_insert(storage);
        self.dropped = true;
    }
}

/// What applying needs besides storage and the published state.
struct Applier {
    requests: RequestTable,
    locks: Locks,
    /// Vectors without a death.
    alive: RoaringTreemap,
    newest: Newest,
    has_stand_ins: bool,
    /// Verification marks, in the order of the log.
    marks: VecDeque<MarkId>,
    /// How many there were: the number of the last one.
    conflicts: u64,
    purges: PurgeRecord,
    reembed: Arc<ReembedRecord>,
    history: History,
    journal: Journal,
    /// See [`Partition::set_release`].
    release: crate::types::Release,
    /// A run is being applied, or failed: this is ahead of what is written.
    is_ahead: bool,
}

/// The newest generation, as far as the next one depends on it.
struct Newest {
    number: u64,
    start: Sequence,
    base: u64,
    first: VectorId,
}

impl From<&Generation> for Newest {
    fn from(generation: &Generation) -> Self {
        Self {
            number: generation.number,
            start: generation.start,
            base: generation.base_len(),
            first: generation.first,
        }
    }
}

/// Purges: what was forgotten is to leave the index, too, and all records that only it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Purges {
    /// That the log has asked for, ever.
    pub asked: u64,
    /// The command that asked for the last one; 0 when none did.
    pub last: Sequence,
    /// The newest generation began after it.
    pub are_begun: bool,
    /// This replica serves a generation that began after it, and has deleted what only older ones
    /// need.
    pub are_served: bool,
}

/// How a partition is doing.
#[derive(Clone, Debug)]
pub struct PartitionStatus {
    pub sequence: Sequence,
    pub memories: u64,
    /// Edges with evidence in the log.
    pub edges: u64,
    /// What memories and edges take on the disk, as estimated for planning.
    pub bytes: u64,
    pub log_hash: [u8; 32],
    pub memory_digest: u128,
    pub edge_digest: u128,
    /// Of the applied request ids and their outcomes.
    pub request_digest: u128,
    /// Its `bytes` include the attribute index and the text index.
    pub index: IndexStatus,
    /// Edges of which some evidence was folded.
    pub folded_edges: u64,
    /// Changes that folding had made undecidable, over the partition's whole life.
    pub edge_conflicts: u64,
    /// Overlay changes that the log does not have yet.
    pub overlay_deltas: usize,
    pub overlay: OverlayStats,
    /// Overlay changes that came under the dot of another one, since this process started: never
    /// merged, an alarm.
    pub overlay_conflicts: u64,
    pub purges: Purges,
}

/// What a replica holds at its sequence: equal on all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateSummary {
    pub sequence: Sequence,
    pub memories: u64,
    pub edges: u64,
    pub log_hash: [u8; 32],
    pub memory_digest: u128,
    pub edge_digest: u128,
    pub request_digest: u128,
}

impl Partition {
    #[must_use]
    pub fn id(&self) -> PartitionId {
        self.id
    }

    #[must_use]
    pub fn sequence(&self) -> Sequence {
        self.published.read().state.sequence
    }

    #[must_use]
    pub fn config(&self) -> SpaceConfig {
        self.published.read().state.config.clone()
    }

    #[must_use]
    pub fn slots(&self) -> SlotRange {
        self.published.read().state.slots
    }

    /// Log sequence and overlay dots seen here: what a session that reads here has seen.
    #[must_use]
    pub fn context(&self) -> EdgeContext {
        let published = self.published.read();
        let mut overlay = published.overlay.seen().clone();
        if planted!("overlay-dots-unseen") {
            overlay = OverlayContext::default();
        }
        EdgeContext {
            sequence: published.state.sequence,
            overlay,
        }
    }

    /// A small part of the status, which costs nothing.
    #[must_use]
    pub fn summary(&self) -> StateSummary {
        let published = self.published.read();
        let state = &published.state;
        StateSummary {
            sequence: state.sequence,
            memories: state.memories,
            edges: state.edges,
            log_hash: state.log_hash,
            memory_digest: state.memory_digest,
            edge_digest: state.edge_digest,
            request_digest: published.requests,
        }
    }

    /// Structural jobs of the index that wait.
    #[must_use]
    pub fn jobs_waiting(&self) -> u64 {
        self.index.progress().1
    }

    /// Whether a structural job of the index waits: cheap enough for every command.
    #[must_use]
    pub fn has_jobs(&self) -> bool {
        self.index.has_jobs()
    }

    #[must_use]
    pub fn status(&self) -> PartitionStatus {
        let (state, overlay, edge_conflicts, request_digest, schemas) = {
            let published = self.published.read();
            let (overlay, conflicts) = (published.overlay.stats(), published.conflicts);
            let state = Arc::clone(&published.state);
            let schemas = published.attributes.schemas().count() as u64;
            (state, overlay, conflicts, published.requests, schemas)
        };
        let purges = self.purges();
        let mut index = self.index.status();
        index.bytes += self.attribute_bytes() as u64;
        index.bytes += self.text.read().bytes() as u64;
        let memory_bytes = u64::from(self.config().dimension) * 4 + MEMORY_BYTES;
        PartitionStatus {
            sequence: state.sequence,
            memories: state.memories.saturating_sub(schemas),
            edges: state.edges,
            bytes: state.memories * memory_bytes + state.edges * EDGE_BYTES,
            log_hash: state.log_hash,
            memory_digest: state.memory_digest,
            edge_digest: state.edge_digest,
            request_digest,
            index,
            folded_edges: state.folded_edges,
            edge_conflicts,
            overlay_deltas: overlay.deltas,
            overlay,
            overlay_conflicts: self.overlay_conflicts.load(Ordering::Relaxed),
            purges,
        }
    }

    /// Tells the partition the wall time: views taken from now on hide the memories that have
    /// expired by then. It affects reads only; applying goes by the stamp of each write.
    pub fn set_time(&self, now_millis: u64) {
        if !self.past_states.is_past() {
            self.now_millis.store(now_millis, Ordering::Relaxed);
        }
    }

    /// Memory that the attribute index takes.
    #[must_use]
    pub(crate) fn attribute_bytes(&self) -> usize {
        self.published.read().attributes.bytes()
    }

    /// The state as it is now, for any number of reads.
    #[must_use]
    pub fn view(&self) -> PartitionView {
        let published = self.published.read();
        self.view_of(&published)
    }

    /// Names the release whose rules apply the next commands (ADR 0015). It is the newest until then.
    pub fn set_release(&self, release: crate::types::Release) {
        self.applier.lock().release = release;
    }

    fn view_of(&self, published: &Published) -> PartitionView {
        PartitionView {
            partition: self.id,
            reader: match &published.frozen {
                None => self.storage.view(),
                Some(reader) => Arc::clone(reader),
            },
            state: Arc::clone(&published.state),
            log: Arc::clone(&published.log),
            overlay: published.overlay.view(),
            history: Arc::clone(&published.history.settings),
            now_millis: self.now_millis.load(Ordering::Relaxed),
        }
    }

    /// The last job done in the newest generation, and the digest of the topology after it.
    #[must_use]
    pub fn topology(&self) -> Option<(IndexPosition, TopologyDigest)> {
        let (position, _) = self.index.progress();
        let digest = self.index.digest_at(position)?;
        Some((position, digest))
    }

    /// Embeddings that are linked: those that a search can get to, and all. Takes long; for checks.
    #[must_use]
    pub fn index_reach(&self) -> (usize, usize) {
        self.index.reachable()
    }

    /// The part of [`Self::index_tail`] that writers have to wait for.
    #[must_use]
    pub fn index_backlog(&self) -> u32 {
        self.index.backlog()
    }

    /// The next structural job of the index, if one waits. Run and commit it, or drop it to have
    /// it offered again.
    #[must_use]
    pub fn next_job(&self) -> Option<Job> {
        self.with_vectors(self.can_link().then(|| self.index.next_job())??)
    }

    /// A job may have read a damaged file, and a commit would wait for a checkpoint that is being written.
    fn can_link(&self) -> bool {
        !self.has_damaged_index() && !self.index.is_paused()
    }

    /// Computes a job's links: takes long, changes nothing, runs beside everything else.
    #[must_use]
    pub fn run(&self, job: &Job) -> LinkedWindow {
        self.index.run(job)
    }

    /// As [`Self::run`], with the help of a crew: the links are the same.
    #[must_use]
    pub fn run_with(&self, job: &Job, crew: &dyn Crew) -> LinkedWindow {
        self.index.run_with(job, crew)
    }

    /// Puts a job's links into the index, and lets go of what no generation needs any more.
    ///
    /// # Errors
    /// When storage cannot let go of it; the links are in place all the same.
    pub fn commit(&self, linked: LinkedWindow) -> Result<(), StorageError> {
        // The job is offered again.
        if !self.can_link() {
            return Ok(());
        }
        let slots = linked.slots();
        self.index.commit(linked);
        self.checkpoints.count(slots.into());
        self.let_go()
    }

    /// Writes the links of the index, for [`Partition::open`].
    ///
    /// # Errors
    /// When the sink does not take it.
    pub fn save_index(
        &self,
        sink: &mut dyn std::io::Write,
    ) -> Result<(), crate::index::SnapshotError> {
        self.index.save(sink)
    }

    /// Deletes what only generations before the serving one linked: their records, and the
    /// vectors and deaths that no later generation has a slot for. Each replica does so at its
    /// own time: nothing of it is in a digest.
    ///
    /// Commits call it; after a generation without a single window somebody else has to.
    ///
    /// # Errors
    /// When storage cannot be read or written.
    pub fn let_go(&self) -> Result<(), StorageError> {
        let mut oldest = self.oldest_generation.lock();
        let serving = self.index.status().serving.generation;
        if serving <= *oldest {
            return Ok(());
        }
        let key = keys::generation(self.id, serving);
        let Some(bytes) = self.storage.get(Family::Metadata, &key)? else {
            // The partition was dropped meanwhile.
            return Ok(());
        };
        let serving_generation = read::decode_generation(&bytes)?;
        let mut batch = Batch::new();
        for entry in read::range(
            &*self.storage.view(),
            Family::Metadata,
            &keys::deaths(self.id),
        ) {
            let (key, _) = entry?;
            let vector =
                keys::parse_number(&key).ok_or_else(|| read::bad_key("an index tombstone"))?;
            if serving_generation.slot_of(VectorId(vector)).is_none() {
                if !planted!("purge-keeps-embeddings") {
                    batch.delete(Family::Vectors, keys::vector(self.id, vector));
                }
                batch.delete(Family::Metadata, key);
            }
        }
        let start = keys::generation(self.id, 0);
        batch.delete_range(Family::Metadata, start, keys::generation(self.id, serving));
        // They are of an older generation: none are stored before this has run.
        purges::delete_stored_links(self.id, &mut batch);
        self.storage.write(batch, Durability::Buffered)?;
        *oldest = serving;
        self.kept_from.store(serving, Ordering::Release);
        Ok(())
    }

    /// Ends this object before its records are replaced underneath it: from now on it applies
    /// nothing and accepts no local change. Waits for those that are under way.
    pub fn retire(&self) {
        let _applier = self.applier.lock();
        let _writer = self.overlay_writer.lock();
        self.published.write().retire(self.storage.view());
    }

    /// Whether the partition was dropped, replaced by a snapshot or switched to another model since
    /// this object was taken, or has a damaged index; of a past state, also whether its history has been trimmed or purged.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        let (dropped, sequence) = {
            let published = self.published.read();
            (published.dropped, published.state.sequence)
        };
        dropped || self.has_damaged_index() || self.past_states.is_outdated(sequence)
    }

    /// Adds to `batch` the deletion of everything that belongs to the partition, its overlay
    /// included.
    pub fn drop_state(id: PartitionId, batch: &mut Batch) {
        for (family, range) in keys::partition_ranges(id) {
            batch.delete_range(family, range.start, range.end);
        }
    }
}
