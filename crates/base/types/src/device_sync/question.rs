//! The reads of sync and their answers. Field and variant order is their format.

use serde::{Deserialize, Serialize};

use super::{DeviceId, EdgeOp, MemoryState, PushedMemory, SharedEdge, Tick};
use crate::history::EdgeConflict;
use crate::model::{EdgeKey, HashSlot, MemoryHash, MemoryId};

/// A subject, and the hash slot that routes to its partition.
pub type Sourced<T> = (T, HashSlot);

/// How far a device has pulled one partition of the hub. It never expires.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Place {
    /// First come the memories that have not changed since the hub's first device registered.
    Memories(Option<MemoryHash>),
    /// Then those associations.
    Edges(Option<EdgeKey>),
    /// Then the last change of each memory and association, in the order of ticks.
    Changes {
        tick: Tick,
        /// Where the last pull ended that left nothing waiting. The device has the bodies up to it.
        complete: Tick,
    },
}

impl Default for Place {
    fn default() -> Self {
        Self::Memories(None)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pull {
    pub filter: String,
    /// Pushes whose results the device has.
    pub own_pushes: Vec<u64>,
}

/// States that a device asks for by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    pub filter: String,
    pub memories: Vec<Sourced<MemoryHash>>,
    pub edges: Vec<Sourced<EdgeKey>>,
    /// All out-edges of these memories, behind an edge.
    pub sources: Vec<Sourced<(MemoryHash, Option<EdgeKey>)>>,
}

impl Fetch {
    #[must_use]
    pub fn len(&self) -> usize {
        self.memories.len() + self.edges.len() + self.sources.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn append(&mut self, other: Self) {
        self.memories.extend(other.memories);
        self.edges.extend(other.edges);
        self.sources.extend(other.sources);
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Page {
    pub memories: Vec<MemoryState>,
    pub edges: Vec<SharedEdge>,
    /// What the device has yet to fetch: what did not fit, and the out-edges of memories that may
    /// have entered its filter.
    pub rest: Fetch,
}

impl Page {
    /// About the size of its encoding.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let memories = self.memories.iter().map(MemoryState::bytes);
        memories
            .chain(self.edges.iter().map(SharedEdge::bytes))
            .sum()
    }

    pub fn append(&mut self, other: Self) {
        self.memories.extend(other.memories);
        self.edges.extend(other.edges);
        self.rest.append(other.rest);
    }
}

/// A device's changes that the hub has not acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Pending {
    pub memories: Vec<PushedMemory>,
    pub edges: Vec<EdgeOp>,
    /// The tick behind which the next page begins.
    pub next: Tick,
    pub has_more: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceStatus {
    /// The registration as the client stored it; empty if there is none.
    pub link: Vec<u8>,
    pub revision: u64,
    pub pending_memories: u64,
    /// Operations, of which one association can have several.
    pub pending_edges: u64,
    pub conflicts: u64,
}

/// Two versions of a memory that do not combine. The device shows `ours`, and the hub `theirs`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Conflict {
    pub fields: Vec<String>,
    pub ours: MemoryState,
    pub theirs: MemoryState,
    /// Set if it is about an association. The two states then have only their authors and times.
    pub edge: Option<EdgeConflict>,
}

/// A purge that another side reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Purge {
    pub hash: MemoryHash,
    pub millis: u64,
    /// The other side has created the memory again since.
    pub is_recreated: bool,
}

impl MemoryState {
    #[must_use]
    pub fn purge(&self) -> Option<Purge> {
        (self.version.purged_millis > 0).then_some(Purge {
            hash: self.hash,
            millis: self.version.purged_millis,
            is_recreated: self.image.is_some() || self.is_outside,
        })
    }
}

/// A purge that a partition has not applied yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewPurge {
    pub hash: MemoryHash,
    /// If the memory or its history is there, and it was not created again since.
    pub id: Option<MemoryId>,
    /// Neither side has created the memory again, so no association to it is to stay.
    pub detaches: bool,
}

/// What one partition is asked. Each variant names the record of its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SyncQuestion {
    /// `Vec<Device>`: one of them, or all.
    Devices(Option<DeviceId>),
    /// `(Page, Place, bool)`; the last says whether more waits. The answer is limited to one of so many
    /// equal shares of a page.
    Pull(Pull, Place, usize),
    /// `Page`.
    Fetch(Fetch, usize),
    /// `DeviceStatus`.
    Status,
    /// `Pending`, behind a tick.
    Pending(Tick),
    /// `(Vec<Conflict>, bool)`, behind a memory.
    Conflicts(Option<MemoryHash>),
    /// `Vec<NewPurge>`. With `true`, also those of memories that the partition has never heard of.
    NewPurges(Vec<Purge>, bool),
    /// `(SyncRecords, Option<Vec<u8>>)`, behind a key; the key behind which more wait.
    Records(Vec<u8>),
    /// `Tick`: when the backup began from which the hub was restored, or 0.
    BackupTick,
    /// `Vec<Undecided>`, behind a memory. An empty page is the last.
    Undecided(Option<MemoryHash>),
    /// `Vec<Fates>`: those of the operations that depend on each of the partition's own memories.
    Fates(Vec<MemoryHash>),
}
