//! The work of a load: each job puts one run of keys in order and writes its tables.

use std::sync::Arc;

use super::arena::Arena;
use super::names::{Handle, Names};
use super::rows::{Bucket, EdgeRow, InRow, MemoryRow, PropertyRow};
use super::{Loader, rows};
use crate::command::{Load, LoadId};
use crate::partition::ENTRIES_PER_RECORD;
use crate::storage::{Storage, StorageError, TableRef};
use crate::types::{ClientId, Hlc, PartitionId, Relation};

/// Runs with fewer rows are joined with the next, so that a small load has few tables.
const JOB_ROWS_MIN: usize = 1 << 18;

/// Rows that wait to be written.
pub struct SealedLoad {
    jobs: Vec<LoadJob>,
    /// Jobs that there were in the beginning.
    count: usize,
}

/// What all jobs read.
pub(super) struct Shared {
    pub partition: PartitionId,
    pub stamp: Hlc,
    pub names: Names,
    /// In the order of their names.
    pub relations: Vec<Relation>,
    /// The place in it of each number.
    pub relation_places: Vec<u32>,
    pub records: Arena,
    /// The memories in `records` have another time than `stamp`.
    pub is_redated: bool,
    /// Present if the load is recorded in history.
    pub writer: Option<ClientId>,
    /// The ids of the memories, sorted by handle. Empty unless the load is recorded.
    pub memories: Vec<Handle>,
}

enum Work {
    Memories(Vec<MemoryRow>),
    Edges(Vec<EdgeRow>),
    EdgesIn(Vec<InRow>),
    Properties(Vec<PropertyRow>),
}

impl Work {
    /// The positions that it may take in the change log, in whole records. Unused ones stay empty.
    fn log_positions(&self) -> usize {
        let rows = match self {
            Self::Memories(rows) => rows.len(),
            Self::Edges(rows) => rows.len(),
            Self::EdgesIn(_) | Self::Properties(_) => 0,
        };
        rows.next_multiple_of(ENTRIES_PER_RECORD.get())
    }
}

/// One run of keys. Jobs can run at once, on any threads.
pub struct LoadJob {
    shared: Arc<Shared>,
    work: Work,
    /// The position of its first entry in the change log.
    log_start: usize,
}

/// What came of a job.
#[derive(Clone, Debug, Default)]
pub struct LoadPart {
    pub tables: Vec<TableRef>,
    pub(super) memories: u64,
    pub(super) edges: u64,
    /// Edges that their targets know of.
    pub(super) edges_in: u64,
    pub(super) memory_digest: u128,
    pub(super) edge_digest: u128,
}

/// Joins the rows of neighbouring buckets.
fn joined<T>(rows: impl Iterator<Item = Vec<T>>, work: fn(Vec<T>) -> Work) -> Vec<Work> {
    let mut runs: Vec<Vec<T>> = Vec::new();
    for mut rows in rows.filter(|rows| !rows.is_empty()) {
        match runs.last_mut().filter(|run| run.len() < JOB_ROWS_MIN) {
            Some(run) => run.append(&mut rows),
            None => runs.push(rows),
        }
    }
    runs.into_iter().map(work).collect()
}

impl SealedLoad {
    pub(super) fn new(loader: Loader) -> Self {
        let (relations, relation_places) = loader.relations.in_order();
        let mut names = loader.names;
        names.seal();
        let mut memories = Vec::new();
        if loader.writer.is_some() {
            let rows = loader.buckets.iter().flat_map(|it| &it.memories);
            memories.extend(rows.map(|row| row.name));
            memories.sort_unstable();
        }
        let shared = Arc::new(Shared {
            writer: loader.writer,
            memories,
            partition: loader.partition,
            stamp: loader.final_stamp.unwrap_or(loader.stamp),
            is_redated: loader.final_stamp.is_some(),
            names,
            relations,
            relation_places,
            records: loader.records,
        });
        let mut buckets: [Bucket; rows::BUCKETS] = loader.buckets;
        // Watchers see the memories before the edges that join them.
        let memories = buckets
            .iter_mut()
            .map(|it| std::mem::take(&mut it.memories));
        let mut work = joined(memories, Work::Memories);
        let edges = buckets.iter_mut().map(|it| std::mem::take(&mut it.edges));
        work.append(&mut joined(edges, Work::Edges));
        let edges_in = buckets
            .iter_mut()
            .map(|it| std::mem::take(&mut it.edges_in));
        work.append(&mut joined(edges_in, Work::EdgesIn));
        let properties = buckets.into_iter().map(|it| it.properties);
        work.append(&mut joined(properties, Work::Properties));
        let mut log_end = 0;
        let jobs = work.into_iter().map(|work| {
            let log_start = log_end;
            log_end += work.log_positions();
            LoadJob {
                shared: Arc::clone(&shared),
                work,
                log_start,
            }
        });
        let jobs: Vec<LoadJob> = jobs.collect();
        let count = jobs.len();
        Self { jobs, count }
    }

    /// The work: run all of it, in any order. Empty when it was taken before.
    #[must_use]
    pub fn jobs(&mut self) -> Vec<LoadJob> {
        std::mem::take(&mut self.jobs)
    }

    /// The command that loads what all jobs have written.
    ///
    /// # Panics
    /// When a job is missing.
    #[must_use]
    pub fn finish(self, id: LoadId, parts: Vec<LoadPart>) -> Load {
        assert!(parts.len() == self.count, "a load is all of its jobs");
        let mut sum = LoadPart::default();
        for mut part in parts {
            sum.tables.append(&mut part.tables);
            sum.memories += part.memories;
            sum.edges += part.edges;
            sum.edges_in += part.edges_in;
            sum.memory_digest = sum.memory_digest.wrapping_add(part.memory_digest);
            sum.edge_digest = sum.edge_digest.wrapping_add(part.edge_digest);
        }
        assert!(
            sum.edges == sum.edges_in,
            "an edge is there for its source and for its target"
        );
        Load {
            id,
            tables: sum.tables,
            memories: sum.memories,
            edges: sum.edges,
            memory_digest: sum.memory_digest,
            edge_digest: sum.edge_digest,
        }
    }
}

impl LoadJob {
    /// Writes the tables: seconds of work.
    ///
    /// # Errors
    /// When storage fails, or rows of one memory or edge cannot be combined. Tables that were written before stay.
    ///
    /// # Durability
    /// The tables are on disk when this returns.
    pub fn run(self, storage: &dyn Storage) -> Result<LoadPart, StorageError> {
        match self.work {
            Work::Memories(rows) => self.shared.write_memories(storage, rows, self.log_start),
            Work::Edges(rows) => self.shared.write_edges(storage, rows, self.log_start),
            Work::Properties(rows) => self.shared.write_properties(storage, rows),
            Work::EdgesIn(rows) => self.shared.write_edges_in(storage, rows),
        }
    }
}
