//! The work of a load: each job reads the sorted rows once, and writes the tables of one kind of record.

use std::io;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_sort::Sorted;

use super::Loader;
use super::change_log::ChangeLog;
use super::edges::{Edges, ReverseEdges};
use super::history::Undos;
use super::memories::{Memories, Vectors};
use crate::command::{Load, LoadId};
use crate::limits::TABLE_BYTES_MAX;
use crate::planted;
use crate::storage::{Family, Storage, StorageError, TableRef, TableUse};
use crate::types::{ClientId, Hlc, PartitionId};

const TABLE_BYTES: planted::Limit = planted::limit(TABLE_BYTES_MAX, 4 << 10);

/// Rows that wait to be written.
pub struct SealedLoad {
    jobs: Vec<LoadJob>,
    /// Jobs that there were in the beginning.
    count: usize,
}

/// What all jobs read.
#[derive(Clone)]
struct Rows {
    partition: PartitionId,
    stamp: Hlc,
    is_recorded: bool,
    memories: Sorted,
    vectors: Sorted,
    edges: Sorted,
    reverse_edges: Sorted,
    /// Set once the change log has found every source among the memories.
    needs_no_undos: Arc<AtomicBool>,
}

#[derive(Clone, Copy)]
enum Kind {
    Memories,
    Vectors,
    Edges,
    ReverseEdges,
    ChangeLog(ClientId),
    Undos,
}

/// A record of a table, and the buffers with which a source makes it.
#[derive(Default)]
pub(super) struct Record {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The key under which its rows were sorted.
    pub group: Vec<u8>,
    pub buffer: Vec<u8>,
}

/// Makes the records of one kind, in key order.
pub(super) trait Source: Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Replaces `record` by the next one, and counts it in `part`. Returns false at the end.
    fn next(&mut self, record: &mut Record, part: &mut LoadPart) -> io::Result<bool>;
}

/// One kind of record. Jobs can run at once, on any threads.
pub struct LoadJob {
    rows: Rows,
    kind: Kind,
    /// The number of rows that it writes records for, at most.
    records: u64,
    /// Opened for the first table.
    source: Option<Box<dyn Source>>,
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

pub(super) fn failed(reason: impl std::fmt::Display) -> StorageError {
    StorageError::Table {
        what: "the rows of a load".into(),
        reason: reason.to_string(),
    }
}

impl Rows {
    fn source(&self, kind: Kind) -> io::Result<Box<dyn Source>> {
        let (partition, stamp) = (self.partition, self.stamp);
        Ok(match kind {
            Kind::Memories => Box::new(Memories {
                partition,
                rows: self.memories.merge()?,
                refuses_repeats: self.is_recorded || self.vectors.records() > 0,
            }),
            Kind::Vectors => Box::new(Vectors {
                partition,
                rows: self.vectors.merge()?,
            }),
            Kind::Edges => Box::new(Edges::new(partition, stamp, self.edges.merge()?)),
            Kind::ReverseEdges => Box::new(ReverseEdges {
                partition,
                rows: self.reverse_edges.merge()?,
            }),
            Kind::ChangeLog(writer) => Box::new(ChangeLog::new(
                (partition, writer),
                stamp,
                self.memories.merge_keys()?,
                self.edges.merge_keys()?,
                Arc::clone(&self.needs_no_undos),
            )?),
            Kind::Undos => Box::new(Undos {
                partition,
                memories: self.memories.merge_keys()?,
                edges: self.edges.merge()?,
            }),
        })
    }
}

impl SealedLoad {
    pub(super) fn new(loader: Loader) -> Self {
        let rows = Rows {
            partition: loader.partition,
            stamp: loader.stamp,
            is_recorded: loader.writer.is_some(),
            memories: loader.memories.finish(),
            vectors: loader.vectors.finish(),
            edges: loader.edges.finish(),
            reverse_edges: loader.reverse_edges.finish(),
            needs_no_undos: Arc::default(),
        };
        let (memories, edges) = (rows.memories.records(), rows.edges.records());
        // The first two can refuse the rows.
        let mut kinds = vec![
            (Kind::Memories, memories),
            (Kind::Edges, edges),
            (Kind::ReverseEdges, edges),
            (Kind::Vectors, rows.vectors.records()),
        ];
        if let Some(writer) = loader.writer {
            // Early, because it usually spares the last job its pass.
            kinds.insert(2, (Kind::ChangeLog(writer), memories + edges));
            kinds.push((Kind::Undos, edges));
        }
        kinds.retain(|(_, records)| *records > 0);
        let job = |(kind, records)| LoadJob {
            rows: rows.clone(),
            kind,
            records,
            source: None,
        };
        let jobs = Vec::from_iter(kinds.into_iter().map(job));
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
    /// Writes the tables.
    ///
    /// # Errors
    /// When storage fails, or rows of one memory or edge cannot be combined. Tables that were written before stay.
    ///
    /// # Durability
    /// The tables are on disk when this returns.
    pub fn run(mut self, storage: &dyn Storage) -> Result<LoadPart, StorageError> {
        let mut part = LoadPart::default();
        while self.write_table(storage, &mut part)?.is_some() {}
        Ok(part)
    }

    /// One step of [`Self::run`], which takes seconds. Adds the next table to `part`, unless all are written.
    ///
    /// # Errors
    /// As [`Self::run`]. The job must not go on.
    pub fn write_table(
        &mut self,
        storage: &dyn Storage,
        part: &mut LoadPart,
    ) -> Result<Option<TableRef>, StorageError> {
        if matches!(self.kind, Kind::Undos) && self.rows.needs_no_undos.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let source = match &mut self.source {
            Some(source) => source,
            unopened => unopened.insert(self.rows.source(self.kind).map_err(failed)?),
        };
        let (mut record, records) = (Record::default(), self.records);
        if !source.next(&mut record, part).map_err(failed)? {
            return Ok(None);
        }
        let (family, table_use) = match self.kind {
            Kind::Memories => (Family::Memories, TableUse::Lookups { records }),
            Kind::Vectors => (Family::Vectors, TableUse::Lookups { records }),
            Kind::Edges => (Family::Edges, TableUse::Lookups { records }),
            Kind::ReverseEdges | Kind::Undos | Kind::ChangeLog(_) => {
                (Family::Edges, TableUse::ShortScans)
            }
        };
        let table = storage
            .tables()
            .create_for(family, table_use, &mut |sink| {
                let mut bytes = 0;
                loop {
                    sink.put(&record.key, &record.value)?;
                    bytes += record.key.len() + record.value.len();
                    if bytes >= TABLE_BYTES.get()
                        || !source.next(&mut record, part).map_err(failed)?
                    {
                        return Ok(());
                    }
                }
            })?;
        part.tables.push(table);
        Ok(Some(table))
    }
}
