//! Spreading activation: the reference semantics on one partition, and the same across many.
//!
//! [`spread`] is the oracle: one adjacency, no messages; [`run`] does the same on a [`Projection`],
//! the graph as arrays. [`Participant`] and [`Coordinator`] are
//! the `exact` protocol as pure steps (ADR 0005): the node feeds them frames and reports, in any
//! order and any number of times, and carries what they emit. Integers only, every rounding is
//! floor, sums commute: both give the same bits on every layout, and so do the rounds of `sparse`,
//! which involve only the nodes that activation reaches. All of them, and the `async` and
//! directed spreads, take the rules from `rules.rs`; docs/internals/protocols/spread.md describes them.
//!
//! Nothing here does I/O except through [`Adjacency`], which the caller pins to one state of its
//! partition for the length of the query.

mod annex;
mod board;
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
mod push;
mod ranking;
mod reference;
mod refractory;
mod roster;
mod rules;
mod scanner;
mod scratch;
mod seen;
mod sparse;
mod split;
mod wire;
mod workbench;

pub use coordinator::{Coordinator, CoordinatorError, Directions, Finished, SpreadPlan};
pub use crew::{Alone, Crew};
pub use directed::{DirectedError, DirectedOutcome, DirectedSpread};
pub use ledger::{Accounting, Bound, ByRemaining, Cell, Cells, INJECTED_MAX};
pub use outcome::{Activated, HopStats, PathStep, SpreadOutcome};
#[doc(hidden)]
pub use packed::PackedFrame;
pub use parameters::{Normalization, SpreadParameters, SpreadParametersError};
pub use participant::{Pace, Participant, ParticipantError, Received, Step};
pub use plan::PlanError;
pub(crate) use projection::StoredProjection;
pub use projection::{
    ChangedVertices, PROJECTION_MAX, Projected, ProjectedEdge, Projection, ProjectionBuilder,
    ProjectionBytes, ProjectionError,
};
pub use push::{
    CREDIT_START, NotLinear, Push, PushCoordinator, PushReport, PushReportError, PushSection,
    PushStep, Pusher, PusherError, check_rules,
};
pub use ranking::Rank;
pub use reference::{Activation, SpreadError, activate, run, spread};
pub use refractory::{Claim, Firing, Firings};
pub use scanner::{Scan, ScannedEdge, ScannedPiece};
#[doc(hidden)]
pub use sparse::{
    Next, Round, RoundCoordinator, RoundError, RoundParticipant, RoundReply, RoundRules,
};
pub use wire::{
    Arrival, Best, Control, Frame, ParticipantPlan, PartitionPlan, QueryId, Report, ReportEnd,
    Section, Seed, SpreadMode, SpreadStart, TraceEntry, WireError,
};

use std::sync::Arc;

use crate::types::{EdgeContext, HashSlot, MemoryHash, MemoryId, Relation, Unit};

/// Activation that a seed of 1.0 injects.
pub const ONE: u64 = 1 << 32;

/// The graph of one partition as one query sees it: live edges at one pinned state, weights after
/// decay at the query's `now`, memories after its filter.
pub trait Adjacency {
    type Error;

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

    /// The same graph for reading many memories at once, where it has no arrays.
    fn scanned(&self) -> Option<&dyn Scan<Error = Self::Error>> {
        None
    }
}

/// A live edge as spreading needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutEdge {
    pub to: MemoryHash,
    /// Hash slot of the target's id, which cannot be had from its hash.
    pub slot: HashSlot,
    pub relation: Relation,
    /// After decay; the relation's factor is applied by spreading.
    pub weight: Unit,
}

#[cfg(test)]
mod tests;
