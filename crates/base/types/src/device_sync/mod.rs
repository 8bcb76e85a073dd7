//! The types and rules of device sync (ADR 0027): versions, what travels, and how two concurrent
//! versions are reconciled. `partition/device_sync` stores them.
//!
//! The *hub* is the space that devices register with. A *device* is a space that tracks it.

mod call;
mod command;
mod edge;
mod edge_base;
mod incoming;
mod memory;
mod question;
mod reconcile;
mod rejoin;
mod resend;
mod version;

pub use call::{ConflictsAfter, DeviceRead, HubRead, Places, Ticks};
pub use command::{
    CheckIn, Device, Model, Push, Pushed, PushedMemory, Receive, Received, SyncCommand,
    SyncOutcome, SyncRefusal,
};
pub use edge::{Addition, EdgeOp, OpId, Seen, SharedEdge, Stream};
pub use edge_base::{Contested, EdgeBase};
pub use incoming::{Fate, Fates, Ruling, Undecided};
pub use memory::{Image, MemoryState};
pub use question::{
    Conflict, DeviceStatus, Fetch, NewPurge, Page, Pending, Place, Pull, Purge, Sourced,
    SyncQuestion,
};
pub use reconcile::{Ancestor, Reconciled, reconcile};
pub use rejoin::{KnownMemory, RecordsAfter, Rejoin, Standing, SyncRecords};
pub use resend::Resending;
pub use version::{DeviceId, Verdict, Version, VersionVector, judge};

/// A partition's own clock for sync: a hybrid logical time that grows with every recorded change.
pub type Tick = u64;

/// Why a message of another side is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
#[non_exhaustive]
pub struct InvalidChange(String);

fn require(holds: bool, otherwise: &str) -> Result<(), InvalidChange> {
    match holds {
        true => Ok(()),
        false => Err(InvalidChange(otherwise.to_owned())),
    }
}

fn invalid(cause: impl std::fmt::Display) -> InvalidChange {
    InvalidChange(cause.to_string())
}

/// Greater times and counters are refused, so that counting on from one cannot overflow.
pub const TICK_MAX: Tick = u64::MAX / 2;
