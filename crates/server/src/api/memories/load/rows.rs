//! The rows of a load on their way into tables: checked, and with the loader of their partition.
//!
//! What is done here is done for every row: nothing is allocated for an association without properties.

use std::sync::Arc;

use engram_cluster::control::PartitionRecord;
use engram_cluster::staging::Pinned;
use engram_core::command::Load;
use engram_core::load::{LoadEdge, LoadRefusal, Loader};
use engram_core::transaction::is_schema_id;
use engram_core::types::{ClientId, HashSlot, Hlc, MemoryId, Release, SpaceConfig, Values};
use engram_proto::v1;
use prost::Message as _;

use super::mode::declined;
use super::{Begun, Place};
use crate::api::base::budget::Room;
use crate::api::base::failure::{Failure, InputError};
use crate::api::base::input::{self, Requester};
use crate::api::base::releases::fit_memory;
use crate::api::base::schemas;
use crate::api::graph::put_edge::edge_properties;

/// Rows of one part.
const PART_ROWS_MAX: usize = 65_536;

/// The contents of a partition, written.
pub struct Table {
    pub place: PartitionRecord,
    pub load: Load,
    /// A log that is cut, or a copy that takes long, must not cost the loader its tables.
    pub _pinned: Vec<Pinned>,
}

/// Rows that were taken.
pub struct Rows {
    config: SpaceConfig,
    release: Release,
    is_import: bool,
    room: Arc<Room>,
    /// `None` for a partition that has its rows already, or takes none.
    loaders: Vec<(PartitionRecord, Option<Loader>)>,
    pub memories: u64,
    pub edges: u64,
}

impl Rows {
    pub fn new(begun: &Begun, (stamp, release): (Hlc, Release), room: Arc<Room>) -> Self {
        let (space, is_import) = (&begun.space, begun.mode.is_import());
        let writer = (is_import && space.history.is_some()).then_some(ClientId(begun.id.0));
        let bytes_max = room.load_bytes_max();
        let loader = |place: &Place| {
            let PartitionRecord { id, slots, .. } = place.record;
            let loader = || Loader::new(id, slots, stamp, bytes_max).recorded(writer);
            let takes_rows = place.loaded.is_none() && !place.is_used;
            (place.record, takes_rows.then(loader))
        };
        Self {
            config: space.config.clone(),
            release,
            room,
            is_import,
            loaders: begun.places.iter().map(loader).collect(),
            memories: 0,
            edges: 0,
        }
    }

    /// Blocks. Takes all rows of a part.
    pub fn take(&mut self, part: v1::BulkLoadPart) -> Result<(), Failure> {
        let rows = part.memories.len() + part.edges.len();
        input::at_most("the part", "rows", rows, PART_ROWS_MAX)?;
        metrics::counter!("engram_bulk_load_rows_total").increment(rows as u64);
        let taken = part
            .memories
            .into_iter()
            .try_for_each(|memory| self.memory(memory));
        let taken = taken.and_then(|()| self.all_edges(&part.edges, &part.load));
        let (bytes, max) = (self.bytes(), self.room.load_bytes_max());
        self.room.set_load_bytes(bytes);
        match bytes < max {
            true => taken,
            false => Err(Failure::LoadTooLarge { max }),
        }
    }

    fn memory(&mut self, memory: v1::Memory) -> Result<(), Failure> {
        // Without a request there is nothing to derive an id from.
        MemoryId::check(&memory.id).map_err(LoadRefusal::Id)?;
        if self.is_import && is_schema_id(&memory.id) {
            return Err(declined("the rows hold a schema"));
        }
        let request = Requester {
            client: ClientId([0; 16]),
            counter: 0,
            retried: false,
        };
        let request = request.request_id(0);
        let mut memory = schemas::imported(&self.config, request, memory)?;
        fit_memory(self.release, &mut memory)?;
        self.memories += 1;
        match self.loader(memory.id.hash_slot()) {
            Some(loader) => Ok(loader.memory(memory)?),
            None => Ok(()),
        }
    }

    /// In an import, `properties` is empty or holds one length-delimited `EdgeWrite` for each edge.
    fn all_edges(
        &mut self,
        edges: &[v1::ImportEdge],
        mut properties: &[u8],
    ) -> Result<(), Failure> {
        if !self.is_import || properties.is_empty() {
            return edges
                .iter()
                .try_for_each(|edge| self.edge(edge, Values::new()));
        }
        for edge in edges {
            let given = v1::EdgeWrite::decode_length_delimited(&mut properties);
            let given = given
                .ok()
                .ok_or(InputError::Missing("an edge's property list"))?;
            self.edge(edge, edge_properties(given.properties)?)?;
        }
        Ok(())
    }

    fn edge(&mut self, edge: &v1::ImportEdge, values: Values) -> Result<(), Failure> {
        let row = LoadEdge {
            from: &edge.from,
            to: &edge.to,
            relation: &edge.relation,
            weight: input::unit("the weight", edge.weight)?,
            confidence: input::unit("the confidence", edge.confidence)?,
        };
        self.edges += 1;
        match self.loader(HashSlot::of(&edge.from)) {
            Some(loader) => Ok(loader.edge_with(row, values)?),
            None => Ok(()),
        }
    }

    fn loader(&mut self, slot: HashSlot) -> Option<&mut Loader> {
        let owner = |(place, _): &&mut (PartitionRecord, _)| place.slots.contains(slot);
        self.loaders.iter_mut().find(owner)?.1.as_mut()
    }

    /// Memory that the rows take.
    fn bytes(&self) -> usize {
        let loaders = self
            .loaders
            .iter()
            .filter_map(|(_, loader)| loader.as_ref());
        loaders.map(Loader::bytes).sum()
    }

    /// Those with rows to be written.
    pub fn into_loaders(self) -> impl Iterator<Item = (PartitionRecord, Loader)> {
        let loaders = self.loaders.into_iter();
        loaders.filter_map(|(place, loader)| Some((place, loader?)))
    }
}
