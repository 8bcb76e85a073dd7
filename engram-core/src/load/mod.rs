//! Bulk load: the rows of one partition, held in compact form and written as tables (ADR 0012).
//!
//! ```text
//! rows -> Loader -> seal -> jobs, one run of keys each -> tables -> PartitionCommand::Load
//! ```
//!
//! The node that loads a partition pushes rows, seals, runs the jobs on as many threads as it has and
//! proposes their sum. What must hold: the tables hold exactly the records, and the sum the digests,
//! that `RestoreMemory` and `RestoreEdge` of the same rows would leave at [`LOAD_SEQUENCE`]. A memory
//! that comes twice is as it came last; evidence for one edge adds up, and its properties merge.

mod arena;
mod history;
mod jobs;
mod names;
mod properties;
mod relations;
mod rows;
mod runs;

use self::arena::Arena;
use self::names::{Handle, Names};
use self::relations::Relations;
use self::rows::{BUCKETS, Bucket, EdgeRow, InRow, MemoryRow, PropertyRow, bucket};
use crate::command::{Expected, Remember};
use crate::partition;
use crate::types::{
    ClientId, HashSlot, Hlc, Memory, MemoryHash, MemoryId, MemoryIdError, PartitionId, SlotRange,
    Unit, Values,
};

pub use crate::partition::transfer::load::LOAD_SEQUENCE;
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
    #[error("memory {id} has an embedding, which a bulk load does not support")]
    Embedding { id: MemoryId },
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
    names: Names,
    relations: Relations,
    /// Present if the load is recorded in history.
    writer: Option<ClientId>,
    /// Takes the place of `stamp`, with which the memories are encoded.
    final_stamp: Option<Hlc>,
    /// Encoded memories and edge properties.
    records: Arena,
    buckets: [Bucket; BUCKETS],
    memory_rows: usize,
    edge_rows: usize,
    property_rows: usize,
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
            names: Names::default(),
            relations: Relations::default(),
            records: Arena::default(),
            buckets: std::array::from_fn(|_| Bucket::default()),
            memory_rows: 0,
            edge_rows: 0,
            property_rows: 0,
            writer: None,
            final_stamp: None,
        }
    }

    /// Records the load in history as one write by `writer` (ADR 0059). Every replica must run 0.4.
    /// A job then fails if a memory comes twice, because history would lack its earlier version.
    #[doc(hidden)]
    #[must_use]
    pub fn recorded(self, writer: Option<ClientId>) -> Self {
        Self { writer, ..self }
    }

    /// Gives all rows another time, including those that were taken already.
    #[doc(hidden)]
    pub fn redate(&mut self, stamp: Hlc) {
        self.final_stamp = Some(stamp);
    }

    /// Takes a memory, in the place of an earlier one with its id, and the edges that it carries.
    ///
    /// # Errors
    /// See [`LoadRefusal`]; edges that it carries may have been taken.
    pub fn memory(&mut self, row: Remember) -> Result<(), LoadRefusal> {
        let id = row.id;
        self.check_owner(id.as_str())?;
        if row.embedding.is_some() {
            return Err(LoadRefusal::Embedding { id });
        }
        if row.expected != Expected::Anything {
            return Err(LoadRefusal::Expected { id });
        }
        for edge in &row.edges {
            self.edge(LoadEdge {
                from: id.as_str(),
                to: edge.to.as_str(),
                relation: edge.relation.as_str(),
                weight: edge.weight,
                confidence: edge.confidence,
            })?;
        }
        self.check_room()?;
        let (name, hash) = self.intern(id.as_str())?;
        let record = partition::loaded_memory(Memory {
            id,
            content: row.content,
            embedding_model: row.embedding_model,
            labels: row.labels,
            properties: row.properties,
            values: row.values,
            expires_at_millis: row.expires_at_millis,
            confidence: row.confidence,
            version: LOAD_SEQUENCE,
            created: self.stamp,
            updated: self.stamp,
        });
        let record = self.records.push(&record);
        self.buckets[bucket(hash)]
            .memories
            .push(MemoryRow { name, record });
        self.memory_rows += 1;
        Ok(())
    }

    /// Takes one observation of an edge.
    ///
    /// # Errors
    /// See [`LoadRefusal`]; nothing was taken.
    pub fn edge(&mut self, edge: LoadEdge<'_>) -> Result<(), LoadRefusal> {
        self.edge_with(edge, Values::new())
    }

    /// As [`Self::edge`], with properties that the caller has checked. Every replica must run 0.4.
    ///
    /// # Errors
    /// See [`LoadRefusal`]; nothing was taken.
    #[doc(hidden)]
    pub fn edge_with(&mut self, edge: LoadEdge<'_>, values: Values) -> Result<(), LoadRefusal> {
        MemoryId::check(edge.from)?;
        MemoryId::check(edge.to)?;
        self.check_owner(edge.from)?;
        self.check_room()?;
        let relation = self.relations.number(edge.relation);
        let relation = relation.ok_or_else(|| LoadRefusal::Relation {
            name: edge.relation.to_owned(),
        })?;
        let (from, from_hash) = self.intern(edge.from)?;
        let (to, to_hash) = self.intern(edge.to)?;
        let wc = edge.weight.times(edge.confidence);
        let row = EdgeRow::new((from, to), relation, wc, edge.confidence);
        self.buckets[bucket(from_hash)].edges.push(row);
        let row = InRow { from, to, relation };
        self.buckets[bucket(to_hash)].edges_in.push(row);
        self.edge_rows += 1;
        if !values.is_empty() {
            let record = self.records.push(&properties::encode(values));
            let row = PropertyRow { edge: row, record };
            self.buckets[bucket(from_hash)].properties.push(row);
            self.property_rows += 1;
        }
        Ok(())
    }

    /// Memory that the rows take: an estimate. A job needs a sixteenth of it more.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.names.bytes()
            + self.relations.bytes()
            + self.records.bytes()
            + self.memory_rows * size_of::<MemoryRow>()
            + self.edge_rows * (size_of::<EdgeRow>() + size_of::<InRow>())
            + self.property_rows * size_of::<PropertyRow>()
    }

    /// Ends the rows, and hands them out as work.
    #[must_use]
    pub fn seal(self) -> SealedLoad {
        SealedLoad::new(self)
    }

    fn intern(&mut self, id: &str) -> Result<(Handle, MemoryHash), LoadRefusal> {
        let bytes_max = self.bytes_max;
        self.names.intern(id).ok_or(LoadRefusal::Full { bytes_max })
    }

    fn check_room(&self) -> Result<(), LoadRefusal> {
        if self.bytes() < self.bytes_max {
            return Ok(());
        }
        let bytes_max = self.bytes_max;
        Err(LoadRefusal::Full { bytes_max })
    }

    fn check_owner(&self, id: &str) -> Result<(), LoadRefusal> {
        if self.slots.contains(HashSlot::of(id)) {
            return Ok(());
        }
        Err(LoadRefusal::NotInPartition { id: id.to_owned() })
    }
}
