//! What routing does for transactions across partitions (ADR 0064).
//!
//! ```text
//! waiting    reads and writes that meet a lock wait for it
//! recovery   ends the locks of lost coordinators, and deletes decisions
//! announce   tells all partitions before one stores a property `_id`
//! directory  closes the directory of unique values for a write that it cannot follow
//! holds      a leader keeps a partition still for a moment
//! queues     contenders for one record run in turn
//! leases     how another node gets a hold or a turn, and loses it
//! ```
//!
//! What must hold: only the home's log decides a transaction. All state here lives in memory and all times are local, so
//! losing either costs a retry, never a wrong answer.

mod announce;
mod directory;
mod holds;
mod leases;
mod queues;
mod recovery;
#[cfg(test)]
mod tests;
mod waiting;

pub(super) use self::announce::is_unannounced;
pub(super) use self::directory::blocking_directory;
pub(super) use self::leases::LeaseRequest;
pub use self::leases::{HOLD_MAX, Hold, HoldTerms, Lease, TRANSACTION_TURN_MAX};
pub use self::queues::{QUEUED_KEYS_MAX, Queues};
pub(crate) use self::recovery::LocksQuery;
pub use self::recovery::{Drained, Unsettled, lock_patience};
pub(super) use self::waiting::{is_futile_to_repeat, lock_holder, turned_away};

/// What one node keeps for the transactions in its partitions.
#[derive(Default)]
pub(super) struct State {
    gates: holds::Gates,
    queues: Queues,
    leases: leases::Leases,
    sightings: recovery::Sightings,
}
