//! The associations that point to a memory which one side forgets while the other may have changed it. They are stored
//! with their sources, so a device tells all of its partitions how the memory stands. Field and variant order is their format.

use serde::{Deserialize, Serialize};

use crate::model::{HashSlot, MemoryHash};

/// What becomes of deferred operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    Waits,
    Released,
    Dropped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fates {
    /// Of the removals that the device's own forget has made.
    pub removals: Fate,
    /// Of the additions that undo another side's removals.
    pub copies: Fate,
}

/// What a partition of a device does with its associations to one memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ruling {
    /// The hub has forgotten the memory, and the device has changed it. It defers copies of them.
    Contested,
    Settled(Fates),
}

/// A memory on whose existence deferred operations of one partition depend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undecided {
    pub target: MemoryHash,
    pub slot: HashSlot,
    pub has_removals: bool,
    pub has_copies: bool,
}
