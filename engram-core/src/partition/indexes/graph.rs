//! The partition's edges as arrays (`spread::Projection`), and what has changed since they were
//! made.
//!
//! Arrays are built by a job from one state of the partition: `graph_job`, `build_graph` (long, off
//! every lock), `commit_graph`. From the job's state on, each command and each local change notes
//! the memories whose existence or out-edges it touched. A reader pins arrays and notes together
//! with its view of the storage; what is noted is read from the store once, by the first reader
//! that meets it, and kept with the note until the next arrays. Readers take no lock but the short
//! one of every view. Memories to which an edge was changed are noted beside, for those who follow
//! edges backwards.
//!
//! What must hold: for every memory without a note the arrays say what the log's records say; the
//! edges into a memory that is not noted as a target are those of the arrays' sources, as their
//! notes have them. Changes in the overlay are noted too and always read from the store.

mod saved;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use super::names::Names;
use crate::edges::{EdgeRecord, decayed};
use crate::keys::{self, KeyRange};
use crate::partition::reads::view::{PartitionView, ReadError};
use crate::partition::records::read;
use crate::partition::{Partition, Published};
use crate::spread::{
    ChangedVertices, OutEdge, Projection, ProjectionBuilder, ProjectionError, StoredProjection,
};
use crate::storage::{Family, StorageError};
use crate::transaction::is_schema;
use crate::types::{
    Decay, EdgeKey, HashSlot, MemoryHash, MemoryId, PartitionId, Relation, Sequence, SpaceConfig,
    Unit,
};

/// Notes above which new arrays are due: this many, or one for so many vertices.
const REBUILD_NOTES_MIN: usize = 64;
const REBUILD_SHARE: usize = 16;
/// New arrays are also due once readers have followed so many edges of notes for each edge of the arrays, which has then
/// cost them as much as a build. A few hubs can have most of the edges.
const REBUILD_READS_PER_EDGE: usize = 4;
const REBUILD_READS_MIN: usize = if cfg!(test) { 1 << 12 } else { 1 << 16 };
/// Notes above which the arrays are let go: writers have outrun the job.
const NOTES_MAX: usize = 4 << 20;
/// Notes are copied on write in this many parts.
const SHARDS: usize = 256;

/// Arrays and notes at one moment. Cheap to clone.
#[derive(Clone, Default)]
pub struct GraphVersion {
    arrays: Option<Arc<Projection>>,
    /// The arrays in a checkpoint. After a start they are only here, until a job has verified them.
    stored: Option<Arc<StoredProjection>>,
    /// The arrays hold nothing that was removed up to this command.
    built_at: Sequence,
    /// Noted memories that have a number in the arrays.
    changed: ChangedVertices,
    /// `None`: nobody will build arrays that could need notes.
    notes: Option<Notes>,
    /// Memories to which an edge was changed, wherever `notes` are.
    targets: Targets,
    /// Edges of notes that readers of these arrays have followed.
    noted_reads: Arc<AtomicUsize>,
    /// Counts how often notes began: a job of an earlier time cannot be committed.
    era: u64,
}

#[derive(Clone)]
struct Notes {
    shards: Arc<[Shard; SHARDS]>,
    len: usize,
}

type Shard = Arc<BTreeMap<MemoryHash, Arc<Note>>>;

/// Memories to which a command changed an edge.
#[derive(Clone)]
struct Targets {
    shards: Arc<[TargetShard; SHARDS]>,
    len: usize,
}

type TargetShard = Arc<BTreeMap<MemoryHash, Sequence>>;

impl Default for Targets {
    fn default() -> Self {
        // Shared, because each view without arrays asks for it.
        static EMPTY: LazyLock<Arc<[TargetShard; SHARDS]>> =
            LazyLock::new(|| Arc::new(std::array::repeat(Arc::default())));
        Self {
            shards: EMPTY.clone(),
            len: 0,
        }
    }
}

impl Targets {
    fn contains(&self, memory: MemoryHash) -> bool {
        self.shards[shard(memory)].contains_key(&memory)
    }

    fn insert(&mut self, memory: MemoryHash, sequence: Sequence) {
        let shards = Arc::make_mut(&mut self.shards);
        let before = Arc::make_mut(&mut shards[shard(memory)]).insert(memory, sequence);
        self.len += usize::from(before.is_none());
    }

    fn retain_after(&mut self, sequence: Sequence) {
        let shards = Arc::make_mut(&mut self.shards);
        self.len = 0;
        for shard in shards {
            Arc::make_mut(shard).retain(|_, noted| *noted > sequence);
            self.len += shard.len();
        }
    }
}

/// A memory that a command touched, and what the log says of it since, once somebody asked.
struct Note {
    sequence: Sequence,
    state: OnceLock<SourceState>,
}

/// A memory as the log has it.
struct SourceState {
    exists: bool,
    edges: Vec<StoredEdge>,
}

struct StoredEdge {
    to: MemoryHash,
    slot: HashSlot,
    relation: Relation,
    weight: Unit,
    stamp_millis: u64,
}

/// A state of which arrays are to be made.
pub struct GraphJob {
    view: PartitionView,
    /// These records are no vertices.
    schemas: BTreeSet<MemoryHash>,
    names: Arc<Names>,
    era: u64,
    /// They save the build unless they are damaged.
    stored: Option<Arc<StoredProjection>>,
}

/// Arrays that wait for their commit.
pub struct BuiltGraph {
    arrays: Projection,
    /// `None` for those of the checkpoint.
    sequence: Option<Sequence>,
    era: u64,
}

/// Why arrays were not made. Spreading reads the store instead.
#[derive(Debug, thiserror::Error)]
pub enum GraphError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Projection(#[from] ProjectionError),
}

fn shard(memory: MemoryHash) -> usize {
    usize::from(memory.0[0]) % SHARDS
}

impl Notes {
    fn new() -> Self {
        Self {
            shards: Arc::new(std::array::repeat(Arc::default())),
            len: 0,
        }
    }

    fn get(&self, memory: MemoryHash) -> Option<&Arc<Note>> {
        self.shards[shard(memory)].get(&memory)
    }

    fn insert(&mut self, memory: MemoryHash, sequence: Sequence) {
        let note = Arc::new(Note {
            sequence,
            state: OnceLock::new(),
        });
        let shards = Arc::make_mut(&mut self.shards);
        let before = Arc::make_mut(&mut shards[shard(memory)]).insert(memory, note);
        self.len += usize::from(before.is_none());
    }

    /// Lets go of what arrays of this sequence say themselves.
    fn retain_after(&mut self, sequence: Sequence) {
        let shards = Arc::make_mut(&mut self.shards);
        self.len = 0;
        for shard in shards {
            Arc::make_mut(shard).retain(|_, note| note.sequence > sequence);
            self.len += shard.len();
        }
    }

    fn memories(&self) -> impl Iterator<Item = MemoryHash> + '_ {
        self.shards.iter().flat_map(|shard| shard.keys().copied())
    }
}

impl GraphVersion {
    pub fn arrays(&self) -> Option<&Arc<Projection>> {
        self.arrays.as_ref()
    }

    pub fn changed(&self) -> &ChangedVertices {
        &self.changed
    }

    /// Notes that `sequence` touched these memories.
    pub fn note(&mut self, memories: impl IntoIterator<Item = MemoryHash>, sequence: Sequence) {
        let Some(notes) = &mut self.notes else {
            return;
        };
        for memory in memories {
            notes.insert(memory, sequence);
            if let Some(vertex) = self.arrays.as_ref().and_then(|arrays| arrays.find(memory)) {
                self.changed.insert(vertex);
            }
        }
        if notes.len > NOTES_MAX {
            self.let_go();
        }
    }

    /// Notes that `sequence` changed edges to these memories.
    pub fn note_targets(
        &mut self,
        memories: impl IntoIterator<Item = MemoryHash>,
        sequence: Sequence,
    ) {
        if self.notes.is_none() {
            return;
        }
        for memory in memories {
            self.targets.insert(memory, sequence);
        }
        if self.targets.len > NOTES_MAX {
            self.let_go();
        }
    }

    /// For a branch or a past state, which shares the arrays. Its notes are its own, since each keeps
    /// what was read for it.
    pub fn detach(&mut self) {
        let Some(notes) = self.notes.take().filter(|_| self.vertices().is_some()) else {
            return self.let_go();
        };
        let mut own = Notes::new();
        notes
            .memories()
            .for_each(|memory| own.insert(memory, Sequence(0)));
        self.notes = Some(own);
        self.noted_reads = Arc::default();
    }

    /// Takes the place of another version of the same state. A job that is under way cannot be committed.
    pub fn swap(&mut self, other: &mut Self) {
        std::mem::swap(self, other);
        self.era = other.era + 1;
    }

    /// Without arrays, until readers miss them and a job makes new ones.
    pub fn let_go(&mut self) {
        let era = self.era;
        *self = Self {
            era,
            ..Self::default()
        };
    }

    /// Of the arrays, read or not.
    fn vertices(&self) -> Option<usize> {
        let stored = || self.stored.as_ref().map(|it| it.vertices());
        (self.arrays.as_ref().map(|it| it.vertices() as usize)).or_else(stored)
    }

    fn set_arrays(&mut self, arrays: Projection) {
        (self.changed, self.noted_reads) = Default::default();
        for memory in self.notes.iter().flat_map(Notes::memories) {
            (arrays.find(memory).into_iter()).for_each(|vertex| self.changed.insert(vertex));
        }
        self.arrays = Some(Arc::new(arrays));
    }

    /// Changes `beside` the log stay noted until the log has them, whatever is built.
    fn is_rebuild_due(&self, beside: usize) -> bool {
        let allowed = REBUILD_NOTES_MIN.max(self.vertices().unwrap_or(0) / REBUILD_SHARE);
        let notes = self.notes.as_ref().map_or(0, |notes| notes.len);
        let edges = self.arrays.as_ref().map_or(0, |it| it.edges() as usize);
        let reads_max = REBUILD_READS_MIN.max(edges * REBUILD_READS_PER_EDGE);
        notes > beside + allowed
            || notes > beside && self.noted_reads.load(Ordering::Relaxed) > reads_max
    }

    /// Whether the log holds the memory; `None` where neither arrays nor notes can tell.
    pub fn exists(
        &self,
        view: &PartitionView,
        memory: MemoryHash,
    ) -> Result<Option<bool>, ReadError> {
        let Some(arrays) = &self.arrays else {
            return Ok(None);
        };
        if let Some(note) = self.notes.as_ref().and_then(|notes| notes.get(memory)) {
            return Ok(Some(note.state(view, memory)?.exists));
        }
        let vertex = arrays.find(memory);
        Ok(Some(vertex.is_some_and(|vertex| arrays.is_here(vertex))))
    }

    /// Out-edges that the log has; `false` where neither arrays nor notes can tell.
    pub fn out_edges(
        &self,
        view: &PartitionView,
        memory: MemoryHash,
        (decay, now_millis): (&Decay, u64),
        mut push: impl FnMut(OutEdge),
    ) -> Result<bool, ReadError> {
        let Some(arrays) = &self.arrays else {
            return Ok(false);
        };
        if let Some(note) = self.notes.as_ref().and_then(|notes| notes.get(memory)) {
            let edges = &note.state(view, memory)?.edges;
            self.noted_reads.fetch_add(edges.len(), Ordering::Relaxed);
            for edge in edges {
                push(edge.at(decay, now_millis));
            }
            return Ok(true);
        }
        if let Some(vertex) = arrays.find(memory) {
            arrays.out_edges(vertex).for_each(|edge| {
                push(OutEdge {
                    to: arrays.name(edge.to),
                    slot: edge.slot,
                    relation: edge.relation.clone(),
                    weight: decayed(edge.weight, decay, now_millis, edge.stamp_millis),
                });
            });
        }
        Ok(true)
    }
}

impl GraphVersion {
    /// The sources that certainly have an edge into a memory: those of the arrays that have no note.
    pub fn unchanged_sources(&self, memory: MemoryHash) -> impl Iterator<Item = MemoryHash> {
        let arrays = self.arrays.as_ref().filter(|_| self.notes.is_some());
        arrays.into_iter().flat_map(move |arrays| {
            let sources = arrays.find(memory).map(|vertex| arrays.in_sources(vertex));
            (sources.into_iter().flatten().copied())
                .filter(move |source| arrays.is_here(*source) && !self.changed.contains(*source))
                .map(move |source| arrays.name(source))
        })
    }

    /// Edges into a memory that the log has; `false` where neither arrays nor notes can tell.
    pub fn in_edges(
        &self,
        view: &PartitionView,
        memory: MemoryHash,
        (decay, now_millis): (&Decay, u64),
        mut select: impl FnMut(MemoryHash) -> SourceChoice,
        mut push: impl FnMut(InEdge),
    ) -> Result<bool, ReadError> {
        let (Some(arrays), Some(notes)) = (&self.arrays, &self.notes) else {
            return Ok(false);
        };
        if self.targets.contains(memory) {
            return Ok(false);
        }
        let Some(vertex) = arrays.find(memory) else {
            return Ok(true);
        };
        let mut before = None;
        for source in arrays.in_sources(vertex) {
            // Once for each edge, ascending.
            if before.replace(*source) == Some(*source) {
                continue;
            }
            let from = arrays.name(*source);
            match select(from)? {
                ControlFlow::Break(()) => break,
                ControlFlow::Continue(false) => continue,
                ControlFlow::Continue(true) => {}
            }
            if let Some(note) = notes.get(from) {
                let state = note.state(view, from)?;
                // Ascending, as keys are.
                let first = state.edges.partition_point(|edge| edge.to < memory);
                let edges = state.edges[first..].iter();
                for edge in edges.take_while(|edge| edge.to == memory) {
                    push(InEdge {
                        from,
                        relation: edge.relation.clone(),
                        weight: decayed(edge.weight, decay, now_millis, edge.stamp_millis),
                    });
                }
                continue;
            }
            for edge in arrays.edges_between(*source, vertex) {
                push(InEdge {
                    from,
                    relation: edge.relation.clone(),
                    weight: decayed(edge.weight, decay, now_millis, edge.stamp_millis),
                });
            }
        }
        Ok(true)
    }
}

impl Published {
    /// Notes the sources of the overlay's edges, which arrays never hold.
    pub(in crate::partition) fn note_overlay(&mut self) {
        let edges = self.overlay.view();
        let sources = Vec::from_iter(edges.edges().into_iter().map(|key| key.from));
        self.graph.note(sources, self.state.sequence);
    }
}

/// Whether the edges of a source are wanted, or no further ones at all.
pub type SourceChoice = Result<ControlFlow<(), bool>, ReadError>;

/// An edge into a memory, from one of this partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InEdge {
    pub from: MemoryHash,
    pub relation: Relation,
    /// After decay.
    pub weight: Unit,
}

impl StoredEdge {
    /// The edge under a key, unless the log makes nothing visible of it.
    fn of(key: EdgeKey, record: &EdgeRecord) -> Option<Self> {
        let value = record.state.value();
        value.is_live().then(|| Self {
            to: key.to,
            slot: record.to.hash_slot(),
            relation: key.relation,
            weight: value.weight(&Decay::None, 0),
            stamp_millis: value.newest.millis(),
        })
    }

    fn at(&self, decay: &Decay, now_millis: u64) -> OutEdge {
        OutEdge {
            to: self.to,
            slot: self.slot,
            relation: self.relation.clone(),
            weight: decayed(self.weight, decay, now_millis, self.stamp_millis),
        }
    }
}

impl Note {
    /// What the log says since the note was made. Every view that holds the note shows the same.
    fn state(&self, view: &PartitionView, memory: MemoryHash) -> Result<&SourceState, ReadError> {
        if let Some(state) = self.state.get() {
            return Ok(state);
        }
        let mut edges = Vec::new();
        let range = keys::out_edges(view.partition, memory);
        for entry in read::edges(&*view.reader, &range) {
            let (key, value) = entry?;
            edges.extend(StoredEdge::of(key, &read::decode_edge(&value)?));
        }
        let exists = (view.record(memory)?).is_some_and(|it| !is_schema(&it.memory));
        Ok(self.state.get_or_init(|| SourceState { exists, edges }))
    }
}

impl Partition {
    /// The next arrays to be made, if readers miss them or too much has changed. Build and commit
    /// them, or give the job back with [`Self::abandon_graph`].
    #[must_use]
    pub fn graph_job(&self) -> Option<GraphJob> {
        {
            let published = self.published.read();
            let misses =
                published.graph.arrays.is_none() && self.graph_wanted.load(Ordering::Relaxed);
            let beside = published.overlay.stats().deltas;
            if published.dropped || !(misses || published.graph.is_rebuild_due(beside)) {
                return None;
            }
        }
        if self.graph_building.swap(true, Ordering::AcqRel) {
            return None;
        }
        let mut published = self.published.write();
        if published.graph.notes.is_none() {
            published.graph.era += 1;
            published.graph.notes = Some(Notes::new());
            published.graph.targets = Targets::default();
        }
        let is_due = published
            .graph
            .is_rebuild_due(published.overlay.stats().deltas);
        let attributes = &published.attributes;
        Some(GraphJob {
            schemas: attributes
                .schemas()
                .map(|row| attributes.hash(row))
                .collect(),
            stored: published.graph.stored.clone().filter(|_| !is_due),
            era: published.graph.era,
            view: self.view_of(&published),
            names: Arc::clone(&self.names),
        })
    }

    /// Puts arrays in the place of those before.
    pub fn commit_graph(&self, built: BuiltGraph) {
        {
            let mut published = self.published.write();
            let graph = &mut published.graph;
            if graph.era == built.era
                && let Some(notes) = &mut graph.notes
            {
                if let Some(sequence) = built.sequence {
                    notes.retain_after(sequence);
                    graph.targets.retain_after(sequence);
                    (graph.built_at, graph.stored) = (sequence, None);
                    self.checkpoints.count_arrays(&built.arrays);
                }
                graph.set_arrays(built.arrays);
                published.note_overlay();
            }
        }
        self.graph_building.store(false, Ordering::Release);
    }

    /// Gives a job back whose arrays could not be made; it is offered again.
    pub fn abandon_graph(&self) {
        self.graph_building.store(false, Ordering::Release);
    }

    /// Bytes of the arrays, if there are any.
    #[must_use]
    pub fn graph_arrays(&self) -> Option<Arc<Projection>> {
        self.published.read().graph.arrays.clone()
    }
}

impl GraphJob {
    /// Reads the whole graph of the job's state: takes long, changes nothing.
    ///
    /// # Errors
    /// When storage fails, or the graph has more vertices or edges than can be numbered.
    pub fn build(&self) -> Result<BuiltGraph, GraphError> {
        if let Some(arrays) = self.stored.as_ref().and_then(|stored| stored.open()) {
            return Ok(BuiltGraph {
                arrays,
                sequence: None,
                era: self.era,
            });
        }
        let view = &self.view;
        let config: &SpaceConfig = &view.state.config;
        let mut builder = ProjectionBuilder::new(config.decay != Decay::None);
        vertices(view, &self.schemas, &mut builder)?;
        builder.seal_vertices();
        let mut keeps_names = true;
        let ranges = [keys::all_edges(view.partition)];
        read::visit_edges::<GraphError>(&*view.reader, &ranges, |_, edge| {
            // Spreads will ask for them.
            if keeps_names && let Ok(id) = MemoryId::new(edge.to_id) {
                keeps_names = self.names.offer(edge.to, &id);
            }
            if edge.value.is_live() {
                builder.edge(
                    edge.from,
                    edge.to,
                    || HashSlot::of(edge.to_id),
                    edge.relation,
                    edge.value.weight(&Decay::None, 0),
                    edge.value.newest.millis(),
                )?;
            }
            Ok(())
        })?;
        Ok(BuiltGraph {
            arrays: builder.finish(),
            sequence: Some(view.sequence()),
            era: self.era,
        })
    }
}

/// The distinct hashes of a range whose keys are in their order.
fn hashes(
    view: &PartitionView,
    family: Family,
    range: KeyRange,
    hash: impl Fn(&[u8]) -> Option<MemoryHash>,
) -> Result<Vec<MemoryHash>, StorageError> {
    let mut found = Vec::new();
    read::visit::<StorageError>(&*view.reader, family, &[range], |_, key, _| {
        let hash = hash(key).ok_or_else(|| read::bad_key("a memory or an edge"))?;
        if found.last() != Some(&hash) {
            found.push(hash);
        }
        Ok(())
    })?;
    Ok(found)
}

/// Every memory here and every end of an edge, once, in the order of hashes: three ranges of the
/// store that are in this order already.
fn vertices(
    view: &PartitionView,
    schemas: &BTreeSet<MemoryHash>,
    builder: &mut ProjectionBuilder,
) -> Result<(), GraphError> {
    let id: PartitionId = view.partition;
    let (records, reverse) = (keys::partition_records(id), keys::all_reverse_edges(id));
    let source = |key: &[u8]| keys::split_edge(key).map(|(from, ..)| from);
    let mut memories = hashes(view, Family::Memories, records, keys::parse_hash)?;
    memories.retain(|hash| !schemas.contains(hash));
    let lists = [
        memories,
        hashes(view, Family::Edges, keys::all_edges(id), source)?,
        hashes(view, Family::Edges, reverse, keys::reverse_edge_target)?,
    ];
    let mut streams = lists.map(|list| list.into_iter().peekable());
    loop {
        let heads = streams.each_mut().map(|stream| stream.peek().copied());
        let Some(least) = heads.into_iter().flatten().min() else {
            return Ok(());
        };
        builder.vertex(least, heads[0] == Some(least))?;
        for stream in &mut streams {
            stream.next_if_eq(&least);
        }
    }
}
