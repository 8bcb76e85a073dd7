//! Algorithms on a graph whose shards stay where they are stored (ADR 0067).
//!
//! ```text
//! worker       one shard's part of a round, as a pure step: an order and messages in, totals and messages out
//! sweeps       the default PageRank, with `places` and `parcels`, which prepare it
//! ranks        the partitioned PageRank
//! components   weak components
//! gather       the whole graph as arrays, for the other algorithms
//! rows         the results of all shards, in the order of their nodes
//! ```
//!
//! The statement sends one [`Order`] to all shards and adds up their totals. A shard reads what the others wrote for it
//! in the round before. In a round of turns the shards step one after another, and read what was written last.
//!
//! What must hold: no result depends on how the graph is divided, or on the order of edges that were loaded unordered.

mod components;
mod gather;
mod order;
mod parcels;
mod places;
mod ranks;
mod rows;
mod sweeps;
#[cfg(test)]
mod tests;
mod wire;
mod worker;

use std::ops::Range;
use std::sync::Arc;

pub(crate) use self::components::weak_components;
pub(crate) use self::gather::{Relations, gather};
pub use self::order::{Order, Top, Written};
pub(crate) use self::ranks::{Settings, page_rank};
pub(crate) use self::rows::{Handles, NodeRows};
pub(crate) use self::sweeps::{divide, swept_page_rank};
pub use self::worker::Worker;
use super::Meter;
use crate::store::{Projection, Topology};
use crate::{NodeId, RelationshipId, Result};

/// Names a node in all shards. Keys ascend as [`Store::id`](crate::Store::id) does.
pub type Key = u128;

/// What a round reports. Each order gives the numbers their meaning, and those of all shards are added.
pub type Totals = [i64; 4];

pub fn add_totals(a: Totals, b: Totals) -> Totals {
    std::array::from_fn(|at| a[at].wrapping_add(b[at]))
}

/// Some nodes of a graph, and the edges that start at them.
///
/// An edge ends at a *slot*. The first slots are the shard's own nodes, and the ghosts follow.
#[derive(Default)]
pub struct Shard {
    /// Ascending.
    pub keys: Vec<Key>,
    /// For each node, the part of the store that has it.
    pub parts: Vec<u16>,
    /// For each shard, the ascending keys of the targets that may be there.
    pub ghosts: Vec<Vec<Key>>,
    /// In the order of their sources.
    pub edges: Edges,
    /// The names of [`Edges::relations`].
    pub relations: Vec<Arc<str>>,
}

#[derive(Default)]
pub struct Edges {
    pub sources: Vec<u32>,
    pub targets: Vec<u32>,
    /// May be empty if every edge weighs 1.
    pub weights: Vec<f64>,
    /// Empty unless paths are wanted.
    pub relations: Vec<u32>,
}

impl Edges {
    #[inline]
    pub fn push(&mut self, source: u32, target: u32, weight: f64) {
        if weight != 1.0 || !self.weights.is_empty() {
            self.weights.resize(self.sources.len(), 1.0);
            self.weights.push(weight);
        }
        self.sources.push(source);
        self.targets.push(target);
    }

    #[inline]
    fn weight(&self, edge: usize) -> f64 {
        self.weights.get(edge).copied().unwrap_or(1.0)
    }
}

impl Shard {
    /// A whole graph as the only shard, and the node of each key.
    pub(crate) fn of(topology: Topology, meter: &mut dyn Meter) -> Result<(Self, Vec<NodeId>)> {
        let (count, edges) = (topology.nodes.len(), topology.targets.len());
        meter.charge(count * wire::NODE_BYTES + edges * size_of::<u32>())?;
        let mut sources = Vec::with_capacity(edges);
        for (node, end) in (0..).zip(topology.offsets.iter().skip(1)) {
            sources.resize(*end, node);
        }
        let shard = Self {
            keys: (0..count as Key).collect(),
            parts: vec![0; count],
            ghosts: vec![Vec::new()],
            edges: Edges {
                sources,
                targets: topology.targets,
                weights: topology.weights,
                relations: Vec::new(),
            },
            relations: Vec::new(),
        };
        Ok((shard, topology.nodes))
    }
}

/// The workers of all shards of a graph. Dropping it releases them.
pub trait Shards {
    fn count(&self) -> usize;

    /// Runs a round on all. `meter` pays for the workers that have none of their own.
    fn step(&mut self, order: &Order, meter: &mut dyn Meter) -> Result<Totals> {
        self.step_some(0..self.count(), order, meter)
    }

    /// Runs a part of a round. Its parts follow each other from the first shard to the last.
    fn step_some(
        &mut self,
        shards: Range<usize>,
        order: &Order,
        meter: &mut dyn Meter,
    ) -> Result<Totals>;

    /// For each shard and offset, at most `len` bytes of the result of the last round. Fewer show that it has ended.
    fn read(&mut self, from: &[(usize, usize)], len: usize) -> Result<Vec<Vec<u8>>>;
}

/// Which nodes of a shard have their edges in the order of [`Store::topology`](crate::Store::topology).
#[derive(Clone, Copy, PartialEq)]
pub enum Ordered {
    Never,
    /// At least those with a weight other than 1.
    IfWeighted,
    Always,
}

/// A store that can divide its graph into shards.
pub trait Sharded {
    /// Whether another node has a part of the graph.
    fn is_spread(&self) -> bool;

    /// Reads what [`Store::topology`](crate::Store::topology) reads, or returns `None` if only that can.
    fn load(
        &self,
        projection: &Projection,
        ordered: Ordered,
        meter: &mut dyn Meter,
    ) -> Result<Option<Box<dyn Shards + '_>>>;

    fn key(&self, node: NodeId) -> Key;

    /// The handles of nodes, from their parts and keys.
    fn handles(&self, nodes: &mut dyn Iterator<Item = (u16, Key)>) -> Result<Vec<NodeId>>;

    /// The handle of the relationship with this start, end and name in [`Shard::relations`].
    fn relationship(&self, ends: [NodeId; 2], relation: &str) -> Result<RelationshipId>;
}

/// Shards whose workers run on the caller's thread.
pub struct InProcess {
    workers: Vec<Worker>,
    /// By sender and receiver.
    sent: Vec<Vec<Vec<u8>>>,
}

impl InProcess {
    pub fn new(shards: Vec<Shard>) -> Self {
        let count = shards.len();
        Self {
            workers: (0..)
                .zip(shards)
                .map(|(number, it)| Worker::new(number, it))
                .collect(),
            sent: vec![vec![Vec::new(); count]; count],
        }
    }
}

impl Shards for InProcess {
    fn count(&self) -> usize {
        self.workers.len()
    }

    fn step_some(
        &mut self,
        shards: Range<usize>,
        order: &Order,
        meter: &mut dyn Meter,
    ) -> Result<Totals> {
        let (mut all, mut sent) = (Totals::default(), Vec::new());
        for to in shards.clone() {
            let read = |from| {
                order
                    .reads(from, to)
                    .map_or(&[][..], |_| &self.sent[from][to])
            };
            let inbox = Vec::from_iter((0..self.sent.len()).map(read));
            let (totals, outbox) = self.workers[to].step(order, &inbox, meter)?;
            all = add_totals(all, totals);
            sent.push(outbox);
        }
        self.sent.splice(shards, sent);
        Ok(all)
    }

    fn read(&mut self, from: &[(usize, usize)], len: usize) -> Result<Vec<Vec<u8>>> {
        let page = |&(shard, offset): &(usize, usize)| {
            let rest = self.sent[shard][shard].get(offset..).unwrap_or_default();
            rest[..len.min(rest.len())].to_vec()
        };
        Ok(from.iter().map(page).collect())
    }
}

/// Which way an algorithm follows edges.
#[derive(Clone, Copy)]
pub(crate) struct Ways {
    pub forward: bool,
    pub backward: bool,
}

impl Ways {
    pub const FORWARD: Self = Self {
        forward: true,
        backward: false,
    };
}

/// The whole graph, without the edges whose target no shard has.
struct Census {
    nodes: usize,
    /// One that is followed both ways counts twice.
    edges: usize,
    is_weighted: bool,
    has_invalid_weights: bool,
}

/// The first rounds of every algorithm. They find each ghost's node once, so that later messages need no keys.
fn connect(shards: &mut dyn Shards, ways: Ways, meter: &mut dyn Meter) -> Result<Census> {
    let Ways { forward, backward } = ways;
    shards.step(&Order::Announce, meter)?;
    shards.step(&Order::Locate, meter)?;
    let [nodes, edges, weighted, invalid] =
        shards.step(&Order::Connect { forward, backward }, meter)?;
    Ok(Census {
        nodes: nodes as usize,
        edges: edges as usize * (usize::from(forward) + usize::from(backward)),
        is_weighted: weighted > 0,
        has_invalid_weights: invalid > 0,
    })
}
