//! The records inside the calls of the `Sync` service. Field and variant order is their format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Fetch, Place, Pull, RecordsAfter, Sourced, Tick};
use crate::model::{MemoryHash, PartitionId};

/// How far a device has pulled each partition of the hub. The default is the beginning.
pub type Places = BTreeMap<PartitionId, Place>;

/// How far a push has read the queue of each partition of the device.
pub type Ticks = BTreeMap<PartitionId, Tick>;

/// The partition and the memory behind which a list of conflicts goes on.
pub type ConflictsAfter = Option<(PartitionId, Option<MemoryHash>)>;

/// What a device asks of the hub. The answer is a `Page`, the next `Places`, and whether more waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HubRead {
    Pull(Pull, Places),
    Fetch(Fetch),
    /// Answered by a `Tick` alone: the hub's horizon for a device that has pulled up to this tick, or 0.
    Horizon(Tick),
    /// Answered by a `Vec<(MemoryHash, u64)>` alone: the time of the last purge, for those that had one.
    Purges(Vec<Sourced<MemoryHash>>),
}

/// What is asked of a device's own space. Each variant names the record of its answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceRead {
    /// `(DeviceStatus, Model)`.
    Status,
    /// `(Pending, Ticks)`.
    Pending(Ticks),
    /// `(Vec<Conflict>, ConflictsAfter)`; `None` ends the list.
    Conflicts(ConflictsAfter),
    /// `(SyncRecords, RecordsAfter)`, also of a hub; `None` ends the list.
    Records(RecordsAfter),
}
