//! Spreading activation, on one partition and across many.
//!
//! There is one kernel, `engine`, which processes a hop at a partition by the rules of `rules.rs`
//! (docs/internals/protocols/spread.md). Integers only, every rounding is floor, sums commute: an `exact`
//! spread gives the same bits on every layout.
//!
//! [`run`] spreads over one adjacency. Across partitions, each node runs a [`Participant`], a pure step machine
//! (ADR 0005). Its frames go straight to the other participants, whose reports a [`Coordinator`] merges, or they go
//! through a [`RoundCoordinator`], which involves only the nodes that activation reaches (ADR 0005).
//! [`DirectedSpread`] fetches the edges instead, and runs the kernel on them in one place.
//!
//! Nothing here does I/O except through [`Adjacency`], which the caller pins to one state of its
//! partition for the length of the query.

mod annex;
mod coordinator;
mod crew;
mod dictionary;
mod directed;
mod engine;
mod ledger;
mod local;
mod numbered;
mod outcome;
mod packed;
mod parameters;
mod participant;
mod plan;
mod projection;
mod ranking;
mod reference;
mod refractory;
mod rounds;
mod rules;
mod scratch;
mod split;
mod wire;

pub use coordinator::{Coordinator, CoordinatorError, Directions, Finished};
pub use crew::{Alone, Crew};
pub use directed::{DirectedError, DirectedOutcome, DirectedSpread};
pub use ledger::{Accounting, Bound, Cell, Cells, INJECTED_MAX};
pub use outcome::{Activated, HopStats, PathStep, SpreadOutcome};
pub use packed::Frame;
pub use parameters::{Normalization, SpreadParameters, SpreadParametersError};
pub use participant::{Delivery, Pace, Participant, Step};
pub use plan::{PartitionPlan, PlanError, Seed, SpreadMode, SpreadPlan};
pub(crate) use projection::ProjectionError;
pub(crate) use projection::StoredProjection;
pub use projection::{ChangedVertices, Projected, Projection, ProjectionBuilder};
pub use ranking::Rank;
pub use reference::{Activation, SpreadError, activate, run, spread};
pub use refractory::{Claim, Firing, Firings};
pub use rounds::{Next, Round, RoundCoordinator};
pub use rules::{NotLinear, check_rules};
pub use wire::{Arrival, Best, Content, Message, QueryId, Report, ReportEnd, WireError};

use std::sync::Arc;

use crate::types::{EdgeContext, HashSlot, MemoryHash, MemoryId, Relation, Unit};

/// Activation that a seed of 1.0 injects.
pub const ONE: u64 = 1 << 32;

/// The graph of one partition as one query sees it: live edges at one pinned state, weights after
/// decay at the query's `now`, memories after its filter.
pub trait Adjacency: Sync {
    type Error: Send;

    /// Whether the memory exists here and passes the query's filter.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn resolve(&self, memory: MemoryHash) -> Result<bool, Self::Error>;

    /// Appends the memory's live out-edges, in any order, whether or not their targets exist.
    /// Called for memories that resolved only.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn out_edges(&self, memory: MemoryHash, sink: &mut Vec<OutEdge>) -> Result<(), Self::Error>;

    /// As [`Self::out_edges`], for ascending `sources`. `visit` gets each edge with the position of its source,
    /// and the edges of one source one after the other.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn visit_out_edges(
        &self,
        sources: &[MemoryHash],
        visit: &mut dyn FnMut(usize, OutEdge<&Relation>),
    ) -> Result<(), Self::Error> {
        let mut edges = Vec::new();
        for (position, source) in sources.iter().enumerate() {
            self.out_edges(*source, &mut edges)?;
            edges.drain(..).for_each(|it| visit(position, it.lend()));
        }
        Ok(())
    }

    /// The id of a memory that resolved.
    ///
    /// # Errors
    /// When the store cannot be read.
    fn id(&self, memory: MemoryHash) -> Result<MemoryId, Self::Error>;

    /// The same of several, in their order, if all can be told without reading.
    fn ids_at_hand(&self, _memories: &[MemoryHash]) -> Option<Vec<MemoryId>> {
        None
    }

    /// What this query reads: the pinned sequence and overlay context.
    fn pinned(&self) -> EdgeContext;

    /// The same graph as arrays, where there are any.
    fn projected(&self) -> Option<&Arc<Projected>> {
        None
    }
}

/// A live edge as spreading needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutEdge<R = Relation> {
    pub to: MemoryHash,
    /// Hash slot of the target's id, which cannot be had from its hash.
    pub slot: HashSlot,
    pub relation: R,
    /// After decay; the relation's factor is applied by spreading.
    pub weight: Unit,
}

impl OutEdge {
    pub(crate) fn lend(&self) -> OutEdge<&Relation> {
        OutEdge {
            to: self.to,
            slot: self.slot,
            relation: &self.relation,
            weight: self.weight,
        }
    }
}

#[cfg(test)]
mod tests;
