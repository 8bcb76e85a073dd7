//! Bulk load: the rows of one partition, sorted and written as tables (ADR 0059).
//!
//! ```text
//! rows -> Loader (spills) -> seal -> jobs, one kind of record each -> tables -> PartitionCommand::Load
//! ```
//!
//! The node that loads a partition pushes rows, seals, runs the jobs on as many threads as it has and
//! proposes their sum. What must hold: the tables hold exactly the records, and the sum the digests,
//! that `RestoreMemory` and `RestoreEdge` of the same rows would leave at [`LOAD_SEQUENCE`]. A memory
//! that comes twice is as it came last; evidence for one edge adds up, and its properties merge.

mod change_log;
mod edges;
mod history;
mod jobs;
mod memories;

use std::sync::Arc;

use engram_sort::Sorter;

use crate::command::{Expected, Remember};
use crate::rows::{PackedProperties, PackedValue};
use crate::storage::{Scratch, StorageError};
use crate::text::MemoryText;
use crate::types::{
    ClientId, HashSlot, Hlc, MemoryId, MemoryIdError, PartitionId, Relation, SlotRange, Unit,
};

pub use crate::partition::transfer::load::LOAD_SEQUENCE;
pub use history::dated;
pub use jobs::{LoadJob, LoadPart, SealedLoad};

/// One observation of an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadEdge<'a> {
    pub from: &'a str,
    pub to: &'a str,
    pub relation: &'a str,
    pub weight: Unit,
    pub confidence: Unit,
}

/// Why a row is not taken. Those before it are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadRefusal {
    #[error(transparent)]
    Id(#[from] MemoryIdError),
    #[error("invalid relation {name:?}: it must be 1 to {max} bytes long", max = crate::limits::RELATION_BYTES_MAX)]
    Relation { name: String },
    #[error("memory {id} does not belong to the partition")]
    NotInPartition { id: String },
    #[error("memory {id} has an expected version, which a bulk load does not support")]
    Expected { id: MemoryId },
    #[error("the rows of one partition need more than {bytes_max} bytes of memory")]
    Full { bytes_max: usize },
}

/// Collects the rows of one partition.
pub struct Loader {
    partition: PartitionId,
    slots: SlotRange,
    stamp: Hlc,
    bytes_max: usize,
    /// Present if the load is recorded in history.
    writer: Option<ClientId>,
    memories: Sorter,
    vectors: Sorter,
    edges: Sorter,
    reverse_edges: Sorter,
    buffer: Vec<u8>,
}

impl Loader {
    /// `stamp` is the time of everything that is loaded; `bytes_max` bounds the memory of the rows.
    #[must_use]
    pub fn new(partition: PartitionId, slots: SlotRange, stamp: Hlc, bytes_max: usize) -> Self {
        Self {
            partition,
            slots,
            stamp,
            bytes_max,
            writer: None,
            memories: Sorter::default(),
            vectors: Sorter::default(),
            edges: Sorter::default(),
            reverse_edges: Sorter::default(),
            buffer: Vec::new(),
        }
    }

    /// Records the load in history as one write by `writer` (ADR 0059).
    /// A job then fails if a memory comes twice, because history would lack its earlier version.
    #[must_use]
    pub fn recorded(self, writer: Option<ClientId>) -> Self {
        Self { writer, ..self }
    }

    /// Takes a memory, in the place of an earlier one with its id, and the edges that it carries. The caller has checked
    /// the dimension of its embedding, and normalised it if the metric needs that.
    /// `properties` are from [`PackedProperties::checked_for_memory`], and empty if the row has its own.
    ///
    /// # Errors
    /// See [`LoadRefusal`]; edges that it carries may have been taken.
    pub fn memory(
        &mut self,
        row: Remember,
        properties: &[(&str, PackedValue<'_>)],
        text: Option<&MemoryText>,
    ) -> Result<(), LoadRefusal> {
        self.check_owner(row.id.as_str())?;
        if row.expected != Expected::Anything {
            return Err(LoadRefusal::Expected { id: row.id });
        }
        for edge in &row.edges {
            self.edge(
                LoadEdge {
                    from: row.id.as_str(),
                    to: edge.to.as_str(),
                    relation: edge.relation.as_str(),
                    weight: edge.weight,
                    confidence: edge.confidence,
                },
                PackedProperties::default(),
            )?;
        }
        self.check_room()?;
        self.push_memory(row, properties, text);
        Ok(())
    }

    /// Takes one observation of an edge, with properties that the caller has checked.
    ///
    /// # Errors
    /// See [`LoadRefusal`]; nothing was taken.
    pub fn edge(
        &mut self,
        edge: LoadEdge<'_>,
        properties: PackedProperties<'_>,
    ) -> Result<(), LoadRefusal> {
        MemoryId::check(edge.from)?;
        MemoryId::check(edge.to)?;
        self.check_owner(edge.from)?;
        self.check_room()?;
        if !Relation::is_name(edge.relation) {
            let name = edge.relation.to_owned();
            return Err(LoadRefusal::Relation { name });
        }
        self.push_edge(edge, properties);
        Ok(())
    }

    fn sorters(&self) -> [&Sorter; 4] {
        [
            &self.memories,
            &self.vectors,
            &self.edges,
            &self.reverse_edges,
        ]
    }

    /// Memory that the rows take: an estimate.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.sorters().into_iter().map(Sorter::bytes).sum()
    }

    /// The most memory that one job needs to read the spilled rows.
    #[must_use]
    pub fn job_bytes(&self) -> usize {
        self.sorters().into_iter().map(Sorter::merge_bytes).sum()
    }

    /// Moves the rows out of memory.
    ///
    /// # Errors
    /// When `scratch` fails.
    pub fn spill(&mut self, scratch: &Arc<dyn Scratch>) -> Result<(), StorageError> {
        let mut sorters = [
            &mut self.memories,
            &mut self.vectors,
            &mut self.edges,
            &mut self.reverse_edges,
        ];
        let spilled = sorters.iter_mut().try_for_each(|it| it.spill(scratch));
        spilled.map_err(jobs::failed)
    }

    /// Ends the rows, and hands them out as work.
    #[must_use]
    pub fn seal(self) -> SealedLoad {
        SealedLoad::new(self)
    }

    fn check_room(&self) -> Result<(), LoadRefusal> {
        if self.bytes() < self.bytes_max {
            return Ok(());
        }
        let bytes_max = self.bytes_max;
        Err(LoadRefusal::Full { bytes_max })
    }

    fn check_owner(&self, id: &str) -> Result<(), LoadRefusal> {
        if self.slots == SlotRange::ALL || self.slots.contains(HashSlot::of(id)) {
            return Ok(());
        }
        Err(LoadRefusal::NotInPartition { id: id.to_owned() })
    }
}
