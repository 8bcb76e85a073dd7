//! The rows of a load on their way into tables: checked, and with the loader of their partition.
//!
//! What is done here is done for every row: nothing is allocated for an association.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::staging::Pinned;
use engram_core::command::Load;
use engram_core::load::{LoadEdge, LoadRefusal, Loader};
use engram_core::types::{ClientId, HashSlot, Hlc, MemoryId, Release, SpaceConfig};
use engram_proto::v1;

use super::Place;
use crate::api::base::budget::Room;
use crate::api::base::failure::Failure;
use crate::api::base::input::{self, Requester};
use crate::api::base::releases::fit_memory;
use crate::api::base::schemas;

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
    room: Arc<Room>,
    /// `None` for a partition that has its rows already.
    loaders: Vec<(PartitionRecord, Option<Loader>)>,
    pub memories: u64,
    pub edges: u64,
}

impl Rows {
    pub fn new(
        space: &SpaceRecord,
        places: &[Place],
        (stamp, release): (Hlc, Release),
        room: Arc<Room>,
    ) -> Self {
        let bytes_max = room.load_bytes_max();
        let loader = |place: &Place| {
            let PartitionRecord { id, slots, .. } = place.record;
            let loader = || Loader::new(id, slots, stamp, bytes_max);
            (place.record, place.loaded.is_none().then(loader))
        };
        Self {
            config: space.config.clone(),
            release,
            room,
            loaders: places.iter().map(loader).collect(),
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
        let taken = taken.and_then(|()| part.edges.iter().try_for_each(|edge| self.edge(edge)));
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

    fn edge(&mut self, edge: &v1::ImportEdge) -> Result<(), Failure> {
        let row = LoadEdge {
            from: &edge.from,
            to: &edge.to,
            relation: &edge.relation,
            weight: input::unit("the weight", edge.weight)?,
            confidence: input::unit("the confidence", edge.confidence)?,
        };
        self.edges += 1;
        match self.loader(HashSlot::of(&edge.from)) {
            Some(loader) => Ok(loader.edge(row)?),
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
