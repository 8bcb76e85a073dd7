//! This node's participant in one attempt of a spread, and the states of the partitions that it reads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use engram_cluster::routing::{Here, ReadAt};
use engram_core::filter::Filter;
use engram_core::partition::{EdgeAges, PartitionAdjacency};
use engram_core::spread::{Delivery, Participant, SpreadPlan};
use engram_core::types::{EdgeContext, NodeId, PartitionId};

/// Queries in which a node takes part at once with direct delivery, and as many in rounds.
pub(super) const PARTICIPANTS_MAX: usize = 128;

/// The states of a node's partitions that a spread reads. Partitions that it does not name may be stale.
#[derive(Clone, Debug, Default)]
pub struct Views {
    /// Nothing older is read.
    pub positions: BTreeMap<PartitionId, EdgeContext>,
    /// Those that must show all acknowledged writes. Only a round names any: they are confirmed before they are pinned.
    pub linearizable: BTreeSet<PartitionId>,
    /// If set, the past states at exactly these positions are read, as of this time.
    pub as_of_millis: Option<u64>,
}

impl Views {
    pub fn at(&self, partition: PartitionId) -> ReadAt {
        match self.positions.get(&partition) {
            _ if self.linearizable.contains(&partition) => ReadAt::Linearizable,
            Some(position) => ReadAt::Session(position.clone()),
            None => ReadAt::Stale,
        }
    }
}

/// What a node has done for one query, recorded when it is dropped.
#[derive(Default)]
pub(super) struct Traffic {
    bytes: usize,
    messages: u64,
    pub steps: u64,
}

impl Traffic {
    pub fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.messages += 1;
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        if self.steps > 0 {
            metrics::histogram!("engram_spread_sent_bytes").record(self.bytes as f64);
            metrics::histogram!("engram_spread_sent_messages").record(self.messages as f64);
            metrics::histogram!("engram_spread_steps").record(self.steps as f64);
        }
    }
}

pub(super) struct Part {
    pub machine: Participant<PartitionAdjacency>,
    /// It reads no more records from when this is set.
    pub called_off: Arc<AtomicBool>,
    pub traffic: Traffic,
}

impl Part {
    /// # Errors
    /// Why this node cannot take part.
    pub fn new(plan: SpreadPlan, node: NodeId, delivery: Delivery) -> Result<Self, String> {
        Ok(Self {
            machine: Participant::new(plan, node, delivery).map_err(|it| it.to_string())?,
            called_off: Arc::default(),
            traffic: Traffic::default(),
        })
    }

    /// Pins the partitions that the next step needs, as the query reads them.
    ///
    /// # Errors
    /// Why one cannot be read here.
    pub fn pin(&mut self, here: &Here, views: &Views) -> Result<(), String> {
        let filter = &self.machine.plan().filter;
        let filter = (!filter.is_empty()).then(|| Filter::parse(filter));
        let filter = filter.transpose().map_err(|error| error.to_string())?;
        for (place, id) in self.machine.lacking() {
            let (replica, position) = (here.partition(id), views.positions.get(&id));
            let replica = replica.ok_or_else(|| format!("no replica of partition {id}"))?;
            if position.is_some_and(|position| !here.covers(&replica, position)) {
                return Err(format!(
                    "the replica of partition {id} fell back behind the requested position"
                ));
            }
            let replica = match views.as_of_millis.zip(position) {
                // Finding the replica has derived the state.
                Some((millis, at)) => (replica.kept_as_of(at.sequence, millis))
                    .ok_or_else(|| format!("the past state of partition {id} was evicted"))?,
                None => replica,
            };
            let plan = self.machine.plan();
            let ages = EdgeAges {
                now_millis: plan.now_millis,
                decay: plan.parameters.edge_decay,
            };
            here.hide_expired(&replica);
            let relations = plan.parameters.relations.clone();
            let adjacency = replica.adjacency(filter.clone(), relations, ages);
            here.want_arrays(&replica);
            if replica.is_retired() {
                // Its records may have been replaced before they were pinned.
                return Err(format!("the replica of partition {id} was removed"));
            }
            (self.machine).open(place, adjacency.until(Arc::clone(&self.called_off)));
        }
        Ok(())
    }
}
