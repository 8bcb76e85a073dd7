//! How a partition comes into being: created by its log's first command, or opened from storage.

use std::collections::VecDeque;
use std::io::Read;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use roaring::RoaringTreemap;

use super::checkpoint::Checkpoints;
use super::checkpoint::journal::{Journal, vector_changes};
use super::checkpoint::records::RecordIndexes;
use super::checkpoint::restore::{Restored, Restoring, Verify};
use super::history::{Inheritance, LayeredStorage, PastStates};
use super::overlay::Overlay;
use super::records::history::{History, Settings};
use super::records::locks::{Decisions, Locks, read_decisions};
use super::records::requests::{RequestBounds, RequestTable};
use super::records::{MarkRecord, PurgeRecord, ReembedRecord, StateRecord, digest, read};
use super::{Applier, Newest, Partition, Published};
use crate::checkpoint::{Files, Health};
use crate::history::{Fork, HistoryError};
use crate::index::{Generation, IndexShape, PartitionIndex, RebuildError, SourceError, VectorId};
use crate::kernel::Kernel;
use crate::keys;
use crate::split::{SplitStage, SplitState};
use crate::storage::{Batch, Family, Reader, Storage, StorageError};
use crate::types::{
    EdgeContext, Hlc, MarkId, OverlayContext, PartitionId, Sequence, SlotRange, SpaceConfig,
};

/// What is chosen where the partition runs.
#[derive(Clone, Copy, Debug)]
pub struct PartitionOptions {
    /// Changes nothing but the speed.
    pub kernel: Kernel,
    /// Part of the state machine: the same on all replicas, for ever.
    pub requests: RequestBounds,
}

impl Default for PartitionOptions {
    fn default() -> Self {
        Self {
            kernel: Kernel::detect(),
            requests: RequestBounds::default(),
        }
    }
}

/// Finds the open partition that a branch was forked from.
pub type Parents<'a> = &'a dyn Fn(PartitionId) -> Option<Arc<Partition>>;

/// Why a partition cannot be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("partition {partition} is not in this store")]
    Missing { partition: PartitionId },
    /// A snapshot has to be installed again; only the overlay is whole.
    #[error("a snapshot of partition {partition} was only partly installed")]
    Incomplete { partition: PartitionId },
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the index of partition {partition} cannot be rebuilt: {source}")]
    Index {
        partition: PartitionId,
        source: RebuildError,
    },
}

/// An open partition, and what became of its checkpoint.
pub struct Opened {
    pub partition: Arc<Partition>,
    pub checkpoint: Restored,
}

/// What saves a partition that opens from deriving its indexes.
struct Sources<'a> {
    checkpoint: Option<(&'a dyn Files, Verify)>,
    links: Option<&'a mut dyn Read>,
}

impl Partition {
    /// Whether storage holds the partition, whole or half installed.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn exists(reader: &dyn Reader, id: PartitionId) -> Result<bool, StorageError> {
        let has = |key: &[u8]| Ok::<_, StorageError>(reader.get(Family::Metadata, key)?.is_some());
        Ok(has(&keys::state(id))? || has(&keys::installing(id))?)
    }

    /// The partitions that storage holds.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn list(reader: &dyn Reader) -> Result<Vec<PartitionId>, StorageError> {
        let mut found = Vec::new();
        let mut range = keys::all_partitions();
        while let Some(entry) = read::range(reader, Family::Metadata, &range).next() {
            let (key, _) = entry?;
            let id = keys::parse_partition(&key).ok_or_else(|| read::bad_key("a partition"))?;
            found.push(id);
            range.start = keys::partition_metadata(id).end;
        }
        Ok(found)
    }

    /// Creates the partition at sequence 1. Its records are in `batch`, which the caller writes
    /// before anything else of this partition.
    pub fn create(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        config: SpaceConfig,
        slots: SlotRange,
        batch: &mut Batch,
    ) -> Arc<Self> {
        Self::create_with(
            storage,
            id,
            config,
            slots,
            batch,
            PartitionOptions::default(),
        )
    }

    /// As [`Self::create`], with other options than the default.
    pub fn create_with(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        config: SpaceConfig,
        slots: SlotRange,
        batch: &mut Batch,
        options: PartitionOptions,
    ) -> Arc<Self> {
        let state = first_state(config, slots);
        Self::empty(storage, id, state, Settings::default(), options).written(batch)
    }

    /// As [`Self::create`], for a partition that records its changes.
    pub fn create_with_history(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        (config, slots): (SpaceConfig, SlotRange),
        stamp: Hlc,
        batch: &mut Batch,
    ) -> Arc<Self> {
        let state = first_state(config, slots);
        let settings = Settings::starting(state.sequence, stamp.millis());
        Self::empty(storage, id, state, settings, PartitionOptions::default()).written(batch)
    }

    /// As [`Self::create`], for the child of a split. It serves nothing before it is complete.
    pub fn create_child(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        (config, slots): (SpaceConfig, SlotRange),
        batch: &mut Batch,
    ) -> Arc<Self> {
        let (state, options) = (first_state(config, slots), PartitionOptions::default());
        let mut child = Self::empty(storage, id, state, Settings::default(), options);
        let split = &mut child.published.get_mut().split;
        split.stage = SplitStage::Filling;
        batch.put(
            Family::Metadata,
            keys::split::state(id),
            keys::encode(&*split),
        );
        child.written(batch)
    }

    /// Creates a branch of this partition, which copies nothing. Its sequence goes on from the fork.
    /// Its records are in `batch`, which the caller writes before anything else of the branch.
    ///
    /// # Errors
    /// When the fork is not pinned here, or storage cannot be read.
    pub fn create_branch(
        &self,
        id: PartitionId,
        (config, fork): (SpaceConfig, Fork),
        stamp: Hlc,
        batch: &mut Batch,
    ) -> Result<Arc<Self>, HistoryError> {
        if self.history_status().pins.get(&fork.pin) != Some(&fork.at) {
            return Err(HistoryError::Expired);
        }
        let inheritance = Inheritance::of(self, fork.at, None)?;
        // The count of memories comes from the attribute index.
        self.health.check()?;
        let inherited = &inheritance.state;
        let state = StateRecord {
            sequence: fork.at,
            memories: inherited.memories,
            edges: inherited.edges,
            // Inherited evidence is in sums.
            folded_edges: inherited.edges,
            next_vector: inherited.next_vector,
            ..first_state(config, inherited.slots)
        };
        let settings = Settings {
            fork: Some(fork),
            first_vector: state.next_vector,
            ..Settings::starting(fork.at, stamp.millis())
        };
        let storage = LayeredStorage::branch(&self.store, id, &settings)?;
        let store = Arc::clone(&self.store);
        let mut branch = Self::empty(store, id, state, settings, PartitionOptions::default());
        branch.set_health(self.health.clone());
        branch.inherit(Arc::new(storage), inheritance);
        Ok(branch.written(batch))
    }

    /// A past state of this partition, which has no records or vectors of its own.
    pub(super) fn past_state(
        &self,
        storage: Arc<dyn Storage>,
        inheritance: Inheritance,
        past_states: PastStates,
    ) -> Arc<Self> {
        let (state, options) = (inheritance.state.clone(), PartitionOptions::default());
        let store = Arc::clone(&self.store);
        let mut past = Self::empty(store, self.id, state, Settings::default(), options);
        past.set_health(self.health.clone());
        past.inherit(storage, inheritance);
        past.past_states = past_states;
        Arc::new(past)
    }

    /// Opens the partition from its records. Links come from `index_snapshot` where it fits; the
    /// jobs that it does not have are offered again.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        index_snapshot: Option<&mut dyn Read>,
    ) -> Result<Arc<Self>, OpenError> {
        Self::open_among(
            storage,
            id,
            index_snapshot,
            (PartitionOptions::default(), &|_| None),
        )
    }

    /// As [`Self::open`], with options. A branch needs its parent from `parents`, and is incomplete without it.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open_among(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        index_snapshot: Option<&mut dyn Read>,
        among: (PartitionOptions, Parents<'_>),
    ) -> Result<Arc<Self>, OpenError> {
        let sources = Sources {
            checkpoint: None,
            links: index_snapshot.map(|it| it as &mut dyn Read),
        };
        Ok(Self::open_from(storage, id, sources, among)?.partition)
    }

    /// As [`Self::open_among`]. The indexes come from the files that [`Self::checkpoint`] wrote, as far as they fit,
    /// and only what followed is read from the records. Files that are of no use are removed. `index_snapshot` is read
    /// only if the checkpoint has no vector index.
    ///
    /// # Errors
    /// See [`OpenError`]. An unusable file is no error.
    pub fn open_checkpointed(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        (files, verify): (&dyn Files, Verify),
        index_snapshot: Option<&mut dyn Read>,
        among: (PartitionOptions, Parents<'_>),
    ) -> Result<Opened, OpenError> {
        let sources = Sources {
            checkpoint: Some((files, verify)),
            links: index_snapshot.map(|it| it as &mut dyn Read),
        };
        let opened = Self::open_from(storage, id, sources, among)?;
        opened.partition.checkpoints.remove_unused(files);
        Ok(opened)
    }

    fn open_from(
        storage: Arc<dyn Storage>,
        id: PartitionId,
        sources: Sources<'_>,
        (options, parents): (PartitionOptions, Parents<'_>),
    ) -> Result<Opened, OpenError> {
        Self::convert(&*storage, id)?;
        super::maintenance::switch::finish(&*storage, id)?;
        Self::sweep_unfinished_vectors(&*storage, id)?;
        let view = storage.view();
        let (mut partition, checkpoint) =
            Self::load(storage, &*view, id, sources, (options, parents))?;
        let settings = Arc::clone(&partition.applier.get_mut().history.settings);
        if let Some(fork) = settings.fork {
            let incomplete = || OpenError::Incomplete { partition: id };
            let first_vector = Some(settings.first_vector);
            let parent = parents(fork.parent).ok_or_else(incomplete)?;
            let mut inheritance =
                Inheritance::of(&parent, fork.at, first_vector).map_err(|error| match error {
                    HistoryError::Storage(error) => error.into(),
                    _ => incomplete(),
                })?;
            inheritance.add_own(&*view, id)?;
            let storage = LayeredStorage::branch(&partition.store, id, &settings)?;
            partition.inherit(Arc::new(storage), inheritance);
        }
        let partition = Arc::new(partition);
        partition.sweep_journal()?;
        // The arrays may come from a file, or from the parent.
        partition.published.write().note_overlay();
        partition.let_go()?;
        partition.sweep_unfinished_load()?;
        Ok(Opened {
            partition,
            checkpoint,
        })
    }
}

fn first_state(config: SpaceConfig, slots: SlotRange) -> StateRecord {
    let sequence = Sequence(1);
    // The command's meaning stands for its bytes: a function of the log all the same.
    let command = keys::encode(&(&config, slots));
    StateRecord {
        log_hash: digest::log_link(&[0; 32], sequence.0, &command),
        config,
        slots,
        sequence,
        memory_digest: 0,
        edge_digest: 0,
        memories: 0,
        edges: 0,
        folded_edges: 0,
        next_vector: 0,
        dropped_client: None,
    }
}

/// That of a branch begins behind the vectors that it inherits.
fn first_generation(state: &StateRecord) -> Generation {
    Generation {
        first: VectorId(state.next_vector),
        ..Generation::initial()
    }
}

fn shape(config: &SpaceConfig, options: PartitionOptions) -> IndexShape {
    let kernel = options.kernel;
    // A space without embeddings has an index that stays empty.
    let dimension = config.dimension.max(1);
    IndexShape {
        kernel,
        ..IndexShape::new(config.index, dimension, config.metric)
    }
}

impl Applier {
    fn new(requests: RequestTable, newest: Newest, history: History) -> Self {
        Self {
            requests,
            locks: Locks::default(),
            alive: RoaringTreemap::new(),
            newest,
            has_stand_ins: false,
            marks: VecDeque::new(),
            conflicts: 0,
            purges: PurgeRecord::default(),
            reembed: Arc::default(),
            history,
            journal: Journal::default(),
            release: crate::types::Release::CURRENT,
            is_ahead: false,
        }
    }
}

impl Partition {
    fn empty(
        store: Arc<dyn Storage>,
        id: PartitionId,
        state: StateRecord,
        settings: Settings,
        options: PartitionOptions,
    ) -> Self {
        let generation = first_generation(&state);
        let history = History {
            settings: Arc::new(settings),
            ..History::default()
        };
        let requests = RequestTable::new(id, options.requests);
        let applier = Applier::new(requests, Newest::from(&generation), history);
        let index = PartitionIndex::beginning_with(shape(&state.config, options), generation);
        Self::assemble(store, id, state, OverlayContext::default(), applier, index)
    }

    /// Puts the records of a new partition into `batch`.
    fn written(mut self, batch: &mut Batch) -> Arc<Self> {
        let (id, published) = (self.id, self.published.get_mut());
        let state = Arc::make_mut(&mut published.state);
        state.memory_digest = published.history.settings.digest();
        let generation = first_generation(state);
        let key = keys::generation(id, generation.number);
        batch.put(Family::Metadata, key, generation.encode());
        state.write(None, id, batch);
        published.history.write(&History::default(), id, batch);
        Arc::new(self)
    }

    /// The overlay and the indexes of the records are empty, and nothing is inherited.
    fn assemble(
        store: Arc<dyn Storage>,
        id: PartitionId,
        state: StateRecord,
        adopted: OverlayContext,
        mut applier: Applier,
        index: PartitionIndex,
    ) -> Self {
        let (health, oldest) = (Health::default(), applier.newest.number);
        let published = Published {
            // Nobody has searched yet, so no kill can have been missed.
            last_kill: Sequence(0),
            last_change: state.sequence,
            last_foldable: if state.edges > 0 {
                state.sequence
            } else {
                Sequence(0)
            },
            overlay: Overlay::new(adopted.clone()),
            log: Arc::new(EdgeContext {
                sequence: state.sequence,
                overlay: adopted,
            }),
            state: Arc::new(state),
            graph: Default::default(),
            columns: Default::default(),
            declared: Default::default(),
            attributes: Arc::default(),
            history: applier.history.clone(),
            conflicts: applier.conflicts,
            requests: applier.requests.digest(),
            clients: applier.requests.clients(),
            locks: applier.locks.clone(),
            decisions: Decisions::new(),
            has_id_properties: false,
            directory: Arc::default(),
            loaded: None,
            frozen: None,
            reembed: Arc::clone(&applier.reembed),
            purges: applier.purges,
            split: SplitState::default(),
            health: health.clone(),
            dropped: false,
        };
        Self {
            id,
            storage: Arc::clone(&store),
            store,
            index: Arc::new(index),
            checkpoints: Checkpoints::default(),
            health,
            is_text_prepared: AtomicBool::new(true),
            change_tracker: Default::default(),
            usage: Default::default(),
            inherited: Vec::new(),
            heirs: Default::default(),
            past_states: PastStates::default(),
            recent_changes: Default::default(),
            applier: Mutex::new(applier),
            overlay_writer: Mutex::new(()),
            directory_doubt: OnceLock::new(),
            actor: OnceLock::new(),
            published: RwLock::new(published),
            text: RwLock::default(),
            overlay_conflicts: AtomicU64::new(0),
            oldest_generation: Mutex::new(oldest),
            kept_from: AtomicU64::new(oldest),
            storing_links: Mutex::new(()),
            graph_wanted: AtomicBool::new(false),
            graph_building: AtomicBool::new(false),
            names: Arc::default(),
            now_millis: AtomicU64::new(0),
        }
    }

    fn set_health(&mut self, health: Health) {
        self.published.get_mut().health = health.clone();
        self.health = health;
    }

    fn set_indexes(&mut self, indexes: RecordIndexes) {
        let published = self.published.get_mut();
        published.attributes = indexes.attributes;
        published.graph = indexes.graph;
        published.columns = indexes.columns;
        published.declared = indexes.declared;
        self.text = RwLock::new(indexes.text);
    }

    /// Makes this a branch or a past state.
    fn inherit(&mut self, storage: Arc<dyn Storage>, inheritance: Inheritance) {
        self.storage = storage;
        self.set_indexes(inheritance.indexes);
        self.inherited = inheritance.vectors;
        self.is_text_prepared = AtomicBool::new(false);
    }

    /// Reads what this replica holds beside the log. What the log has adopted since it was written (a
    /// snapshot may have brought that) is passed over.
    fn load_overlay(&mut self, reader: &dyn Reader) -> Result<(), StorageError> {
        let published = self.published.get_mut();
        for delta in Self::stored_overlay(reader, self.id)? {
            if !published.log.overlay.covers(delta.dot) {
                published.overlay.insert(delta);
            }
        }
        Ok(())
    }

    fn load(
        store: Arc<dyn Storage>,
        reader: &dyn Reader,
        id: PartitionId,
        sources: Sources<'_>,
        (options, parents): (PartitionOptions, Parents<'_>),
    ) -> Result<(Self, Restored), OpenError> {
        if reader
            .get(Family::Metadata, &keys::installing(id))?
            .is_some()
        {
            return Err(OpenError::Incomplete { partition: id });
        }
        let metadata = Family::Metadata;
        let state = StateRecord::read(reader, id)?.ok_or(OpenError::Missing { partition: id })?;
        let split = read::split_state(reader, id)?;
        if split.stage == SplitStage::Filling {
            // Its records do not fit together before the last page.
            let mut child = Self::empty(store, id, state, Settings::default(), options);
            child.published.get_mut().split = split;
            child.load_overlay(reader)?;
            return Ok((child, Restored::default()));
        }
        let adopted: OverlayContext =
            read::record(reader, metadata, &keys::adopted(id), "the adopted dots")?
                .unwrap_or_default();
        let requests = RequestTable::load(reader, id, options.requests, state.dropped_client)?;
        let generations = load_generations(reader, id)?;
        let (Some(oldest), Some(newest)) = (generations.first(), generations.last()) else {
            let source = RebuildError::NoGeneration;
            return Err(OpenError::Index {
                partition: id,
                source,
            });
        };
        let (oldest, alive) = (
            oldest.number,
            load_alive(reader, id, newest, state.next_vector)?,
        );
        let newest = Newest::from(newest);
        let history = History::read(reader, id)?;
        let fork = history.settings.fork;
        let parent = fork.and_then(|fork| parents(fork.parent));
        let health = parent.map(|it| it.health.clone()).unwrap_or_default();
        let mut restoring = Restoring::begin(sources.checkpoint, &health, id, (reader, &state));
        let shape = shape(&state.config, options);
        let index = match restoring.vector_index(shape, &generations) {
            Some(index) => index,
            None => {
                restoring.replayed += vector_changes(alive.len(), shape.dimension);
                rebuild_index(reader, id, (shape, generations), sources.links)?
            }
        };
        let stand_ins = read::record(reader, metadata, &keys::stand_ins(id), "the stand-ins")?;
        index.use_stand_ins(stand_ins.unwrap_or_default());
        // Windows that the last commands sealed are offered again as jobs.
        let _due = index.applied(state.sequence);
        let purges: PurgeRecord =
            read::record(reader, metadata, &keys::purges(id), "the purges")?.unwrap_or_default();
        // Records that the state does not count are those of an unfinished load.
        // A branch derives its indexes from its parent's.
        let indexes = match (restoring.record_indexes(), state.memories, fork) {
            (Some(saved), ..) => saved,
            (None, 0, _) | (None, _, Some(_)) => RecordIndexes::default(),
            (None, memories, None) => {
                restoring.replayed += memories;
                RecordIndexes::read(reader, id)?
            }
        };
        let (checkpoints, restored) = restoring.finish();
        let applier = Applier {
            alive,
            has_stand_ins: stand_ins.is_some(),
            locks: Locks::read(reader, id)?,
            marks: load_marks(reader, id)?,
            conflicts: load_conflicts(reader, id)?,
            purges,
            reembed: Arc::new(ReembedRecord::read(reader, id)?),
            journal: Journal {
                is_on: restored.has_record_indexes,
                pending: None,
            },
            ..Applier::new(requests, newest, history)
        };
        let mut partition = Self::assemble(store, id, state, adopted, applier, index);
        partition.load_overlay(reader)?;
        partition.set_indexes(indexes);
        partition.set_health(health);
        partition.checkpoints = checkpoints;
        partition.oldest_generation = Mutex::new(oldest);
        partition.kept_from = AtomicU64::new(oldest);
        let published = partition.published.get_mut();
        published.split = split;
        published.decisions = read_decisions(reader, id)?;
        published.has_id_properties = super::transaction::announcement(reader, id)?.is_some();
        published.directory = Arc::new(super::Directory::read(reader, id)?);
        published.loaded = read::record(reader, metadata, &keys::loaded(id), "the load")?;
        Ok((partition, restored))
    }
}

/// Reads all vectors. The links come from `links` or from the store where they fit.
fn rebuild_index(
    reader: &dyn Reader,
    id: PartitionId,
    (shape, generations): (IndexShape, Vec<Generation>),
    links: Option<&mut dyn Read>,
) -> Result<PartitionIndex, OpenError> {
    let stored_links = super::maintenance::purges::stored_links(reader, id)?;
    let rebuilt = PartitionIndex::rebuild(
        shape,
        generations,
        &mut read::vectors(reader, id, VectorId(0)),
        &mut read::deaths(reader, id).map(|entry| entry.map_err(SourceError::new)),
        (links, stored_links.as_deref()),
    );
    let partition = id;
    Ok(rebuilt
        .map_err(|source| OpenError::Index { partition, source })?
        .index)
}

fn load_generations(reader: &dyn Reader, id: PartitionId) -> Result<Vec<Generation>, StorageError> {
    let range = keys::generations(id);
    let records = read::range(reader, Family::Metadata, &range);
    records
        .map(|entry| read::decode_generation(&entry?.1))
        .collect()
}

/// The base of the newest generation and everything since, without the dead.
fn load_alive(
    reader: &dyn Reader,
    id: PartitionId,
    newest: &Generation,
    next_vector: u64,
) -> Result<RoaringTreemap, StorageError> {
    let mut alive = newest.base.clone();
    alive.insert_range(newest.first.0..next_vector);
    for death in read::deaths(reader, id) {
        alive.remove(death?.0.0);
    }
    Ok(alive)
}

/// Marks in the order of the log.
fn load_marks(reader: &dyn Reader, id: PartitionId) -> Result<VecDeque<MarkId>, StorageError> {
    let mut noted = Vec::new();
    for entry in read::range(reader, Family::Metadata, &keys::marks(id)) {
        let (key, value) = entry?;
        let mark = keys::parse_number(&key).ok_or_else(|| read::bad_key("a verification mark"))?;
        let record: MarkRecord =
            keys::decode(&value).map_err(|error| error.at("a verification mark"))?;
        noted.push((record.sequence, MarkId(mark)));
    }
    noted.sort_unstable();
    Ok(noted.into_iter().map(|(_, mark)| mark).collect())
}

/// How many conflicts there ever were: the number of the last one.
fn load_conflicts(reader: &dyn Reader, id: PartitionId) -> Result<u64, StorageError> {
    let mut records = read::reversed(reader, Family::Metadata, &keys::conflicts(id));
    let Some(entry) = records.next() else {
        return Ok(0);
    };
    keys::parse_number(&entry?.0).ok_or_else(|| read::bad_key("a conflict"))
}
