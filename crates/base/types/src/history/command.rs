//! The log commands of history and their outcomes. Field and variant order is their format.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Policy, Position};
use crate::model::{ClientId, EdgeKey, MemoryHash, PartitionId, Sequence};

/// Names what keeps history from being trimmed: a tag, or the start of a branch. Never reused.
pub type PinId = u64;

/// A partition as it was after a command.
pub type Revision = (PartitionId, Sequence);

/// Where a branch's partition begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Fork {
    pub parent: PartitionId,
    pub at: Sequence,
    pub pin: PinId,
}

impl Fork {
    #[must_use]
    pub fn new((parent, at): Revision, pin: PinId) -> Self {
        Self { parent, at, pin }
    }
}

/// Each can be applied again without harm.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum HistoryCommand {
    /// Starts or stops recording, as the cluster map of this index says, unless a later map has spoken.
    /// A partition with pins does not stop.
    Configure {
        is_on: bool,
        map_index: u64,
    },
    /// Deletes some of the oldest changes that are older than this and not pinned.
    Trim {
        retention_millis: u64,
    },
    /// Keeps the state after a command, by default this one. The first command for a pin decides.
    Pin {
        pin: PinId,
        at: Option<Sequence>,
    },
    Unpin {
        pin: PinId,
    },
    /// Applies the next page of a merge or revert.
    Merge(MergeSpec),
    /// Removes the associations that a merge drops, once all partitions have merged.
    DropEdges(MergeSpec),
    /// Puts the conflicts of a merge that did not start on the change feed.
    Announce(MergeSpec, Vec<MemoryHash>),
}

/// One partition's part of a merge or revert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeSpec {
    /// Grows from job to job. A partition ignores a job before its latest.
    pub job: u64,
    pub kind: MergeKind,
    pub policy: Policy,
    /// Associations that one side added and of which the other side forgot an end.
    pub dropped: BTreeSet<EdgeKey>,
    /// The target's sequence when they were found.
    pub planned_at: Sequence,
    pub writer: ClientId,
}

impl MergeSpec {
    #[must_use]
    pub fn new(kind: MergeKind, policy: Policy, writer: ClientId) -> Self {
        Self {
            job: 0,
            kind,
            policy,
            dropped: BTreeSet::new(),
            planned_at: Sequence(0),
            writer,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MergeKind {
    /// Takes the changes of the partition's parent, or of one of its branches.
    From(Revision),
    /// Undoes the partition's own changes after `to` and up to `until`.
    Revert { to: Sequence, until: Sequence },
}

/// How far a partition is with its latest job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeProgress {
    pub job: u64,
    /// In the changes of the source; `None` when all are merged.
    pub next: Option<Position>,
    pub memories: u64,
    pub edges: u64,
    /// Conflicts that the policy did not resolve. Their memories are unchanged.
    pub open_conflicts: u64,
    pub has_dropped_edges: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum HistoryOutcome {
    Done,
    Pinned(Sequence),
    Merged(MergeProgress),
    /// The partition records no changes.
    Off,
    /// The command needs history that is not kept.
    Expired,
    /// What a transaction has read has changed, so nothing of it was applied.
    Conflict,
}
