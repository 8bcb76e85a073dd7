//! The log commands of sync and their outcomes. Field and variant order is their format.

use serde::{Deserialize, Serialize};

use super::{DeviceId, EdgeOp, MemoryState, SharedEdge, Tick, Verdict, VersionVector};
use crate::history::Policy;
use crate::model::{HashSlot, MemoryHash, Metric, SpaceConfig};

/// What two spaces must have in common for their embeddings to be comparable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Model {
    pub name: String,
    pub dimension: u32,
    pub metric: Metric,
}

impl Model {
    #[must_use]
    pub fn of(config: &SpaceConfig) -> Self {
        Self {
            name: config.embedding_model.clone(),
            dimension: config.dimension,
            metric: config.metric,
        }
    }
}

impl std::fmt::Display for Model {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let metric = format!("{:?}", self.metric).to_lowercase();
        write!(f, "dimension {}, metric {metric} and ", self.dimension)?;
        match self.name.is_empty() {
            true => f.write_str("no model"),
            false => write!(f, "model {:?}", self.name),
        }
    }
}

/// Each can be applied again without harm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SyncCommand {
    /// Makes the partition record its changes for devices.
    BecomeHub,
    /// For the first partition of a hub, like `Retire`.
    CheckIn(CheckIn),
    Retire(DeviceId),
    Push(Model, Push),
    /// Stores a device's registration in its first partition, if it is still at this revision.
    SaveLink {
        revision: u64,
        link: Vec<u8>,
    },
    /// Makes the partition record its changes for the hub, under this identity, and queues some more of
    /// what it held before. `lineage` is random for each registration, and a copy keeps it.
    BecomeDevice {
        lineage: u64,
        device: DeviceId,
    },
    Receive(Model, Receive),
    /// Decides a page of the conflicts behind a memory, as far as the policy does.
    Resolve {
        policy: Policy,
        after: Option<MemoryHash>,
    },
    /// Deletes what a device has recorded. Its memories, associations and link stay.
    Unregister,
    /// Queues again what the hub has lost of these memories.
    Rejoin(super::Rejoin),
    /// Gives a hub that was restored from a backup its records.
    Restore(super::SyncRecords),
    /// For each partition of a device, since release 0.4. The outcome is `Resolved`, with the associations that it settled.
    Incoming(Vec<(MemoryHash, super::Ruling)>),
}

impl SyncCommand {
    /// The versions of memories that it brings.
    pub fn states(&self) -> impl Iterator<Item = &MemoryState> {
        let (pushed, received): (&[PushedMemory], &[MemoryState]) = match self {
            Self::Push(_, push) => (&push.memories, &[]),
            Self::Receive(_, receive) => (&[], &receive.memories),
            _ => (&[], &[]),
        };
        pushed.iter().map(|it| &it.state).chain(received)
    }
}

/// A device's call at the start of a sync. It replaces the device's token, so a copy of its
/// directory presents one that the hub no longer has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckIn {
    pub device: DeviceId,
    pub name: String,
    pub filter: String,
    /// 0 for a device that registers.
    pub token: u64,
    pub next_token: u64,
}

/// A device in the hub's registry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    pub id: DeviceId,
    pub name: String,
    pub filter: String,
    pub registered_millis: u64,
    pub seen_millis: u64,
    pub retired_millis: Option<u64>,
    pub token: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PushedMemory {
    pub state: MemoryState,
    /// The last vector of the hub that the device has seen.
    pub base: VersionVector,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Push {
    pub device: DeviceId,
    /// Random. A pull can leave out what this push wrote.
    pub id: u64,
    pub memories: Vec<PushedMemory>,
    /// In the order of each stream.
    pub edges: Vec<EdgeOp>,
}

/// The verdict on each memory of a push. Its operations on associations are all applied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pushed {
    pub verdicts: Vec<(MemoryHash, Verdict)>,
}

/// What the hub has told a device.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Receive {
    pub lineage: u64,
    pub policy: Policy,
    pub has_filter: bool,
    /// The device's own versions that the hub has stored.
    pub accepted: Vec<(MemoryHash, HashSlot, VersionVector)>,
    /// Those that the hub needs with their bodies.
    pub wanted: Vec<(MemoryHash, HashSlot)>,
    pub memories: Vec<MemoryState>,
    /// Each with the tick up to which it includes the device's operations, or 0.
    pub edges: Vec<(SharedEdge, Tick)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Received {
    /// Memories and associations that changed on the device.
    pub memories: u64,
    pub edges: u64,
    /// Concurrent versions whose changes combined.
    pub merged: u64,
    /// Conflicts that the policy decided.
    pub resolved: u64,
    /// Memories that came without a body which the device does not have.
    pub incomplete: Vec<(MemoryHash, HashSlot)>,
}

impl Received {
    pub fn add(&mut self, other: Self) {
        self.memories += other.memories;
        self.edges += other.edges;
        self.merged += other.merged;
        self.resolved += other.resolved;
        self.incomplete.extend(other.incomplete);
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SyncOutcome {
    Done,
    /// `BecomeDevice` has more to queue, or `SaveLink` met another revision.
    Again,
    /// The device's token is not the hub's: its directory is a copy, or was restored.
    Copied,
    Pushed(Pushed),
    Received(Received),
    /// The conflicts that were decided, and the memory behind which the next page begins.
    Resolved(u64, Option<MemoryHash>),
    Refused(SyncRefusal),
}

/// Why a partition takes no part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum SyncRefusal {
    #[error("the space is not registered for sync")]
    NotRegistered,
    #[error("the space does not know this device")]
    UnknownDevice,
    #[error("this device is retired")]
    Retired,
    #[error("a space cannot both have devices and be one")]
    OtherRole,
    #[error(
        "the space has {} devices, which is the limit",
        crate::limits::DEVICES_MAX
    )]
    TooManyDevices,
}
