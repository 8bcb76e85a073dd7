//! The rows of a load on their way into tables: checked, and with the loader of their partition.
//!
//! What is done here is done for every row: nothing is allocated for an association with scalar properties.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::staging::Pinned;
use engram_core::command::{Load, Op, Remember};
use engram_core::load::{LoadEdge, LoadRefusal, Loader};
use engram_core::rows::{EdgeRow, MemoryRow, PackedRow, PackedValue};
use engram_core::storage::{Scratch, Storage};
use engram_core::text::{BatchAnalyser, MemoryText};
use engram_core::time::{VALID_FROM, VALID_TO};
use engram_core::transaction::is_schema_id;
use engram_core::types::{
    ClientId, Embedding, HashSlot, Hlc, MemoryId, Metric, NodeId, PropertyValue,
    check_parts_with_values,
};
use engram_core::value::{ListRef, ValueRef, split_properties};
use engram_core::{kernel, limits, planted};
use engram_proto::v1;

use super::mode::declined;
use super::{Begun, Place, TABLES_AT_ONCE, disk_failure, table_failure};
use crate::api::base::budget::Room;
use crate::api::base::failure::{Failure, InputError};
use crate::api::base::input::{self, Requester};
use crate::api::base::schemas;
use crate::api::memories::content::text_writes::with_terms;

/// Rows of one part.
const PART_ROWS_MAX: usize = 65_536;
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
    is_import: bool,
    room: Arc<Room>,
    /// `None` for a partition that has its rows already, or takes none.
    loaders: Vec<(PartitionRecord, Option<Loader>)>,
    /// One file for all partitions, opened at the first spill.
    scratch: Option<Arc<dyn Scratch>>,
    node: NodeId,
    storage: Arc<dyn Storage>,
    analyser: Box<BatchAnalyser>,
    /// The memory that a replica needs to index the rows.
    index_bytes: usize,
    pub memories: u64,
    pub edges: u64,
    /// Memories of which only the beginning is indexed.
    pub truncated: u64,
}

impl Rows {
    pub fn new(
        begun: &Begun,
        stamp: Hlc,
        room: Arc<Room>,
        (node, storage): (NodeId, Arc<dyn Storage>),
    ) -> Self {
        let loader = |place: &Place| {
            let PartitionRecord { id, slots, .. } = place.record;
            let loader = || Loader::new(id, slots, stamp, usize::MAX).recorded(begun.writer());
            let takes_rows = place.loaded.is_none() && !place.is_used;
            (place.record, takes_rows.then(loader))
        };
        Self {
            space: begun.space.clone(),
            room,
            is_import: begun.mode.is_import(),
            loaders: begun.places.iter().map(loader).collect(),
            scratch: None,
            node,
            storage,
            analyser: Box::default(),
            index_bytes: 0,
            memories: 0,
            edges: 0,
            truncated: 0,
        }
    }

    /// Blocks. Takes all rows of a part.
    pub fn take(&mut self, part: v1::BulkLoadPart) -> Result<(), Failure> {
        let mut rows = part.memories.len() + part.edges.len();
        input::at_most("the part", "rows", rows, PART_ROWS_MAX)?;
        for memory in part.memories {
            self.memory(self.checked(memory)?, &[])?;
        }
        for edge in &part.edges {
            self.edge(&EdgeRow {
                from: &edge.from,
                to: &edge.to,
                relation: &edge.relation,
                weight: edge.weight,
                confidence: edge.confidence,
                ..EdgeRow::default()
            })?;
        }
        let mut packed = &part.load[..];
        while self.is_import
            && let Some(row) = PackedRow::take(&mut packed)
        {
            rows += 1;
            input::at_most("the part", "rows", rows, PART_ROWS_MAX)?;
            match row.map_err(declined)? {
                PackedRow::Memory(row) => self.packed_memory(row)?,
                PackedRow::Edge(row) => self.edge(&row)?,
            }
        }
        metrics::counter!("engram_bulk_load_rows_total").increment(rows as u64);
        self.keep_within_budget()
    }

    fn checked(&self, memory: v1::Memory) -> Result<Remember, Failure> {
        // Without a request there is nothing to derive an id from.
        MemoryId::check(&memory.id).map_err(LoadRefusal::Id)?;
        if self.is_import && is_schema_id(&memory.id) {
            return Err(declined("the rows hold a schema"));
        }
        let request = Requester {
            client: ClientId([0; 16]),
            counter: 0,
            retried: false,
            checks_restores: false,
        };
        Ok(schemas::imported(
            &self.space.config,
            request.request_id(0),
            memory,
        )?)
    }

    /// The properties stay packed, unless they need a closer look.
    fn packed_memory(&mut self, row: MemoryRow<'_>) -> Result<(), Failure> {
        input::at_most("labels", "labels", row.labels.len(), limits::LABELS_MAX)?;
        let mut memory = self.checked(v1::Memory {
            id: row.id.to_owned(),
            content: row.content.to_owned(),
            embedding: row.embedding,
            embedding_model: row.embedding_model.to_owned(),
            labels: row.labels.into_iter().map(str::to_owned).collect(),
            confidence: row.confidence,
            expires_at_millis: row.expires_at_millis,
            ..Default::default()
        })?;
        if let Some(properties) = row.properties.checked_for_memory()
            && !properties
                .iter()
                .any(|it| matches!(it.0, VALID_FROM | VALID_TO))
        {
            return self.memory(memory, &properties);
        }
        let all = row.properties.to_values().map_err(declined)?;
        input::check_values(&all)?;
        let (properties, values) = split_properties(all);
        check_parts_with_values(&memory.content, &memory.labels, &properties, &values)
            .map_err(InputError::from)?;
        (memory.properties, memory.values) = (properties, values);
        self.memory(memory, &[])
    }

    /// Adds the terms and normalises the embedding, as the way through the log does.
    fn prepared(&mut self, memory: Remember) -> Result<(Remember, Option<MemoryText>), Failure> {
        let (mut memory, text) = match self.is_import && self.space.text.is_some() {
            false => (memory, None),
            true => match with_terms(&self.space, Op::Remember(memory), &mut self.analyser)? {
                Some(Op::RememberText(memory, text)) => (memory, Some(text)),
                // A load that does not finish stores nothing, and embeddings cost too much to lose.
                None => return Err(declined("a memory needs the embedder")),
                _ => return Err(Failure::Internal("a memory got no terms".into())),
            },
        };
        if let Some(embedding) = &mut memory.embedding {
            if !self.is_import {
                return Err(LoadRefusal::Embedding { id: memory.id }.into());
            }
            let mut components = embedding.components().to_vec();
            if self.space.config.metric == Metric::Cosine && kernel::normalise(&mut components) {
                *embedding = Embedding::from_log(components).map_err(declined)?;
            }
        }
        Ok((memory, text))
    }

    fn memory(
        &mut self,
        memory: Remember,
        packed: &[(&str, PackedValue<'_>)],
    ) -> Result<(), Failure> {
        let (memory, text) = self.prepared(memory)?;
        self.memories += 1;
        self.truncated += u64::from(text.as_ref().is_some_and(|it| it.terms.is_full()));
        let packed_bytes: usize = packed.iter().map(|it| value_bytes(it.1.view())).sum();
        let bytes = index_bytes(&memory, text.as_ref()) + packed_bytes;
        if let Some(loader) = self.loader(memory.id.as_str()) {
            loader.memory_with(memory, packed, text.as_ref())?;
            self.index_bytes += bytes;
        }
        Ok(())
    }

    fn edge(&mut self, edge: &EdgeRow<'_>) -> Result<(), Failure> {
        let row = LoadEdge {
            from: edge.from,
            to: edge.to,
            relation: edge.relation,
            weight: input::unit("the weight", edge.weight)?,
            confidence: input::unit("the confidence", edge.confidence)?,
        };
        edge.properties.check_for_edge().map_err(declined)?;
        self.edges += 1;
        match self.loader(edge.from) {
            Some(loader) => Ok(loader.edge_with(row, edge.properties)?),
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
    fn keep_within_budget(&mut self) -> Result<(), Failure> {
        let max = self.room.load_bytes_max();
        let loaders = || self.loaders.iter().filter_map(|(_, it)| it.as_ref());
        let bytes: usize = loaders().map(Loader::bytes).sum();
        let job_bytes = loaders().map(Loader::job_bytes).max().unwrap_or(0);
        self.room.set_load_bytes(bytes);
        // `max` is two thirds of the free budget. The rows are gone when the indexes are built, so those get it all.
        if job_bytes * TABLES_AT_ONCE > max / 3 * 2 || self.index_bytes / 3 * 2 >= max {
            return Err(Failure::LoadTooLarge { max });
        }
        if bytes < UNSPILLED_BYTES_MAX.get().min(max / 3) {
            return Ok(());
        }
        if (self.storage.room()).is_some_and(|room| room.spare_bytes < bytes as u64) {
            return Err(Failure::DiskFull { node: self.node });
        }
        let scratch = match &mut self.scratch {
            Some(scratch) => scratch,
            unopened => unopened.insert(self.storage.tables().scratch().map_err(disk_failure)?),
        };
        let mut loaders = self.loaders.iter_mut().filter_map(|(_, it)| it.as_mut());
        loaders
            .try_for_each(|it| it.spill(scratch))
            .map_err(|it| table_failure(it, self.node))
    }

    /// Those with rows to be written.
    pub fn into_loaders(self) -> impl Iterator<Item = (PartitionRecord, Loader)> {
        let loaders = self.loaders.into_iter();
        loaders.filter_map(|(place, loader)| Some((place, loader?)))
    }
}

fn index_bytes(memory: &Remember, text: Option<&MemoryText>) -> usize {
    let simple = memory.properties.values().map(|value| match value {
        PropertyValue::Text(text) => value_bytes(ValueRef::Text(text)),
        PropertyValue::List(texts) => value_bytes(ValueRef::List(ListRef::Texts(texts))),
        PropertyValue::Number(_) | PropertyValue::Boolean(_) => ATTRIBUTE_BYTES,
    });
    let exact = memory.values.values().map(|it| value_bytes(it.view()));
    // Codes take up to one byte for each component.
    let vector = |it: &Embedding| VECTOR_BYTES + it.components().len() * (size_of::<f32>() + 1);
    MEMORY_BYTES
        + memory.id.as_str().len()
        + memory.labels.len() * ATTRIBUTE_BYTES
        + simple.chain(exact).sum::<usize>()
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
