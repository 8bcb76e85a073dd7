//! Retention, tags, branches and merges in the cluster map (ADR 0026). Field and variant order is
//! the format of the map and of the control log.

use std::collections::BTreeMap;

use engram_core::history::{Cursor, MergeSpec, PinId};
use engram_core::types::SpaceId;
use serde::{Deserialize, Serialize};

/// Separates a branch's name from that of its root space.
pub const BRANCH_SEPARATOR: char = '@';
/// The retention of a history that is never trimmed.
pub const FOREVER: u64 = u64::MAX;

/// The history of a space that keeps one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SpaceHistory {
    pub retention_millis: u64,
    /// Pins that partitions are being given, with the time since when.
    pub reserved: BTreeMap<PinId, u64>,
    pub tags: BTreeMap<String, Pinned>,
    /// The names of its own branches, until their partitions are dropped.
    pub branches: BTreeMap<PinId, String>,
    /// Set in a branch: its parent, and the fork in it.
    pub parent: Option<(SpaceId, Pinned)>,
    pub merge: Option<MergeJob>,
}

/// A point that every partition of a space has pinned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pinned {
    pub pin: PinId,
    pub cursor: Cursor,
}

/// A merge or revert that is being applied to a space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MergeJob {
    /// The index of the map at which it started.
    pub id: u64,
    /// Drawn by the proposer, so that a repeated proposal is known.
    pub nonce: [u8; 16],
    /// The space itself in a revert.
    pub source: SpaceId,
    /// One for each partition, in slot order.
    pub parts: Vec<MergeSpec>,
}

/// A change of one space's [`SpaceHistory`]. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HistoryChange {
    /// `None`: no history.
    SetRetention(Option<u64>),
    /// Reserves the index of this command as a pin.
    Reserve {
        now_millis: u64,
    },
    /// Ends a reservation that has no name yet.
    Abandon(PinId),
    DropTag(PinId),
    CreateTag(String, Pinned),
    CreateBranch(String, Pinned),
    StartMerge(MergeJob),
    FinishMerge {
        job: u64,
    },
}

impl SpaceHistory {
    #[must_use]
    pub fn new(retention_millis: u64) -> Self {
        Self {
            retention_millis,
            ..Self::default()
        }
    }

    /// Whether a tag or a branch has the pin.
    #[must_use]
    pub fn is_named(&self, pin: PinId) -> bool {
        self.branches.contains_key(&pin) || self.tags.values().any(|tag| tag.pin == pin)
    }

    /// Why the records that the history holds cannot be rewritten, if they cannot.
    pub(super) fn holders(&self) -> Option<&'static str> {
        if self.parent.is_some() {
            Some("it is a branch")
        } else if self.merge.is_some() {
            Some("a merge is being applied to it")
        } else {
            let is_free =
                self.reserved.is_empty() && self.tags.is_empty() && self.branches.is_empty();
            (!is_free).then_some("it has tags or branches; drop them first")
        }
    }
}
