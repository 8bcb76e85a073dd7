//! The rows of a load on their way into tables: checked, and with the loader of their partition.
//!
//! What is done here is done for every row: nothing is allocated for an association with scalar properties.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::staging::Pinned;
use engram_core::command::{Expected, Load, Op, Remember};
use engram_core::load::{LoadEdge, Loader};
use engram_core::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow, PackedValue};
use engram_core::storage::{Scratch, Storage};
use engram_core::text::{BatchAnalyser, MemoryText};
use engram_core::time::{VALID_FROM, VALID_TO};
use engram_core::types::{ClientId, Embedding, HashSlot, Hlc, MemoryId, Metric, RequestId};
use engram_core::value::{PropertiesRef, ValueRef};
use engram_core::{kernel, limits, planted};
use engram_proto::v1;
use engram_proto::v1::load_progress::Phase;

use super::{Begun, Cause, Found, TABLES_AT_ONCE, counter_of, progress};
use crate::base::budget::Room;
use crate::base::input;
use crate::memories::content::text_writes::with_terms;
use crate::memories::import::{IMPORT_BATCH_ITEMS_MAX, memory_of};

/// Rows are spilled at this size, or at a third of the load's memory if that is less.
const UNSPILLED_BYTES_MAX: planted::Limit = planted::limit(1 << 30, 2 << 10);
/// Estimates of what the indexes need for a memory beside its id, for a label or a value beside its text, for a term
/// with its form, and for a vector beside its components.
const MEMORY_BYTES: usize = 48;
const ATTRIBUTE_BYTES: usize = 12;
const TERM_BYTES: usize = 24;
const VECTOR_BYTES: usize = 256;

/// The contents of a partition, written.
pub struct Table {
    pub place: PartitionRecord,
    pub load: Load,
    /// Present if the load is recorded in history.
    pub writer: Option<ClientId>,
    /// A log that is cut, or a copy that takes long, must not cost the loader its tables.
    pub _pinned: Vec<Pinned>,
}

/// Rows that were taken.
pub struct Rows {
    space: SpaceRecord,
    room: Arc<Room>,
    /// `None` for a partition that has its rows already, or takes none.
    loaders: Vec<(PartitionRecord, Option<Loader>)>,
    /// One file for all partitions, opened at the first spill.
    scratch: Option<Arc<dyn Scratch>>,
    storage: Arc<dyn Storage>,
    analyser: Box<BatchAnalyser>,
    /// The memory that a replica needs to index the rows.
    index_bytes: usize,
    /// Memories of which only the beginning is indexed.
    pub truncated: u64,
}

impl Rows {
    pub fn new(begun: &Begun, stamp: Hlc, room: Arc<Room>, storage: Arc<dyn Storage>) -> Self {
        let loader = |&(place, found): &(PartitionRecord, Found)| {
            let loader = || Loader::new(place.id, place.slots, stamp, usize::MAX);
            let loader = (found == Found::Fresh).then(loader);
            (place, loader.map(|it| it.recorded(begun.writer())))
        };
        Self {
            space: begun.space.clone(),
            room,
            loaders: begun.places.iter().map(loader).collect(),
            scratch: None,
            storage,
            analyser: Box::default(),
            index_bytes: 0,
            truncated: 0,
        }
    }

    /// Blocks. Takes all rows of a batch. One that the log would reject declines the load, so that only the log has to
    /// name such rows.
    pub fn take(&mut self, batch: v1::ImportBatch) -> Result<v1::ImportAck, Cause> {
        if !batch.chunk.is_empty() {
            return Err("a batch has a chunk of a backup".into());
        }
        let counter = counter_of(&batch);
        let (mut memories, mut edges) = (batch.memories.len(), batch.edges.len());
        let check = |rows| input::at_most("the batch", "items", rows, IMPORT_BATCH_ITEMS_MAX);
        check(memories + edges)?;
        for memory in batch.memories {
            self.memory(memory, &[])?;
        }
        for edge in &batch.edges {
            self.edge(&EdgeRow {
                from: &edge.from,
                to: &edge.to,
                relation: &edge.relation,
                weight: edge.weight,
                confidence: edge.confidence,
                ..EdgeRow::default()
            })?;
        }
        let mut packed = &batch.packed_rows[..];
        while let Some(row) = PackedRow::take(&mut packed) {
            check(memories + edges + 1)?;
            match row? {
                PackedRow::Memory(row) => self.packed_memory(row).map(|()| memories += 1)?,
                PackedRow::Edge(row) => self.edge(&row).map(|()| edges += 1)?,
            }
        }
        metrics::counter!("engram_bulk_load_rows_total").increment((memories + edges) as u64);
        self.keep_within_budget()?;
        Ok(v1::ImportAck {
            counter,
            memories: memories as u64,
            edges: edges as u64,
            load: Some(progress(Phase::Reading, Vec::new())),
            ..Default::default()
        })
    }

    /// The properties stay packed, unless they need a closer look.
    fn packed_memory(&mut self, mut row: MemoryRow<'_>) -> Result<(), Cause> {
        let packed = row.properties.checked_for_memory();
        let packed =
            packed.filter(|all| !all.iter().any(|it| matches!(it.0, VALID_FROM | VALID_TO)));
        if packed.is_some() {
            row.properties = PackedProperties::default();
        }
        self.memory(memory_of(row)?, &packed.unwrap_or_default())
    }

    /// Checks a memory, adds its terms and normalises its embedding, as the way through the log does.
    fn prepared(&mut self, memory: v1::Memory) -> Result<(Remember, Option<MemoryText>), Cause> {
        // A repetition of the load would derive another id from its request.
        MemoryId::check(&memory.id)?;
        let request = RequestId {
            client: ClientId([0; 16]),
            counter: 0,
            index: 0,
        };
        // This also refuses a schema, whose constraints a load cannot check.
        let memory = input::remember(&self.space.config, request, memory, &[], Expected::Anything)?;
        let (mut memory, text) = match self.space.text.is_some() {
            false => (memory, None),
            true => match with_terms(&self.space, Op::Remember(memory), &mut self.analyser)? {
                Some(Op::RememberText(memory, text)) => (memory, Some(text)),
                // A load that does not finish stores nothing, and embeddings cost too much to lose.
                _ => return Err("a memory needs the embedder".into()),
            },
        };
        if let Some(embedding) = &mut memory.embedding {
            let mut components = embedding.components().to_vec();
            if self.space.config.metric == Metric::Cosine && kernel::normalise(&mut components) {
                *embedding = Embedding::from_log(components)?;
            }
        }
        Ok((memory, text))
    }

    fn memory(
        &mut self,
        memory: v1::Memory,
        packed: &[(&str, PackedValue<'_>)],
    ) -> Result<(), Cause> {
        let (memory, text) = self.prepared(memory)?;
        self.truncated += u64::from(text.as_ref().is_some_and(|it| it.terms.is_full()));
        let packed_bytes: usize = packed.iter().map(|it| value_bytes(it.1.view())).sum();
        let bytes = index_bytes(&memory, text.as_ref()) + packed_bytes;
        if let Some(loader) = self.loader(memory.id.as_str()) {
            loader.memory(memory, packed, text.as_ref())?;
            self.index_bytes += bytes;
        }
        Ok(())
    }

    fn edge(&mut self, edge: &EdgeRow<'_>) -> Result<(), Cause> {
        if edge.replaces {
            return Err("an association replaces another".into());
        }
        let row = LoadEdge {
            from: edge.from,
            to: edge.to,
            relation: edge.relation,
            weight: input::unit("the weight", edge.weight)?,
            confidence: input::unit("the confidence", edge.confidence)?,
        };
        edge.properties.check_for_edge()?;
        match self.loader(edge.from) {
            Some(loader) => Ok(loader.edge(row, edge.properties)?),
            None => Ok(()),
        }
    }

    fn loader(&mut self, id: &str) -> Option<&mut Loader> {
        if self.loaders.len() == 1 {
            return self.loaders[0].1.as_mut();
        }
        let slot = HashSlot::of(id);
        let owner = |(place, _): &&mut (PartitionRecord, _)| place.slots.contains(slot);
        self.loaders.iter_mut().find(owner)?.1.as_mut()
    }

    /// Spills the rows when that is due. Refuses a load that could not be merged or indexed in the node's memory.
    fn keep_within_budget(&mut self) -> Result<(), Cause> {
        let max = self.room.load_bytes_max();
        let loaders = || self.loaders.iter().filter_map(|(_, it)| it.as_ref());
        let bytes: usize = loaders().map(Loader::bytes).sum();
        let job_bytes = loaders().map(Loader::job_bytes).max().unwrap_or(0);
        self.room.set_load_bytes(bytes);
        // `max` is two thirds of the free budget. The rows are gone when the indexes are built, so those get it all.
        if job_bytes * TABLES_AT_ONCE > max / 3 * 2 || self.index_bytes / 3 * 2 >= max {
            return Err(
                format!("they need more than the {max} bytes of memory that are free").into(),
            );
        }
        if bytes < UNSPILLED_BYTES_MAX.get().min(max / 3) {
            return Ok(());
        }
        if (self.storage.room()).is_some_and(|room| room.spare_bytes < bytes as u64) {
            return Err("the disk has no room to sort them".into());
        }
        let scratch = match &mut self.scratch {
            Some(scratch) => scratch,
            unopened => unopened.insert(self.storage.tables().scratch()?),
        };
        let mut loaders = self.loaders.iter_mut().filter_map(|(_, it)| it.as_mut());
        Ok(loaders.try_for_each(|it| it.spill(scratch))?)
    }

    /// Those with rows to be written.
    pub(crate) fn into_loaders(self) -> impl Iterator<Item = (PartitionRecord, Loader)> {
        let loaders = self.loaders.into_iter();
        loaders.filter_map(|(place, loader)| Some((place, loader?)))
    }
}

fn index_bytes(memory: &Remember, text: Option<&MemoryText>) -> usize {
    let properties = PropertiesRef::new(&memory.properties, &memory.values).iter();
    // Codes take up to one byte for each component.
    let vector = |it: &Embedding| VECTOR_BYTES + it.components().len() * (size_of::<f32>() + 1);
    MEMORY_BYTES
        + memory.id.as_str().len()
        + memory.labels.len() * ATTRIBUTE_BYTES
        + properties.map(|it| value_bytes(it.1)).sum::<usize>()
        + text.map_or(0, |it| it.terms.iter().count() * TERM_BYTES)
        + memory.embedding.as_ref().map_or(0, vector)
}

fn value_bytes(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::Text(text) => ATTRIBUTE_BYTES + text.len().min(limits::INDEXED_TEXT_BYTES_MAX),
        ValueRef::List(_) => value.members().map(value_bytes).sum(),
        ValueRef::Object(fields) => fields.values().map(|it| value_bytes(it.view())).sum(),
        ValueRef::Null | ValueRef::Boolean(_) | ValueRef::Number(_) => ATTRIBUTE_BYTES,
    }
}
