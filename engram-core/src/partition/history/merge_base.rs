//! What a backup keeps of earlier merges, and what a restore leaves in their place (ADR 0010).
//!
//! The marks of merges name sequences, which a restore does not keep. A backup holds the latest state
//! that both sides have seen instead. A restore takes both sides through that state, and pins it.

use serde::{Deserialize, Serialize};

use super::past::decode;
use super::timeline::Timeline;
use crate::history::{Fork, HistoryError, PinId};
use crate::keys;
use crate::partition::Partition;
use crate::partition::records::history::MergedMark;
use crate::partition::records::read;
use crate::storage::{Family, StorageError};
use crate::types::Sequence;

/// The pins of tags and forks are indexes of the cluster map, which never reach the two highest bits.
const OWNER_BITS: PinId = PinId::MAX >> 2;

/// A point that a restore pins in a branch and in its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestorePin {
    /// The side has the state of the merge base.
    Base,
    /// The side has its newest state.
    End,
}

impl RestorePin {
    /// It is released together with the pin of the fork.
    #[must_use]
    pub fn in_parent(self, fork: PinId) -> PinId {
        match self {
            Self::Base => fork | (1 << 62),
            Self::End => fork | (1 << 63),
        }
    }

    /// Its owner is beyond every map, so it lasts as long as the branch.
    #[must_use]
    pub fn in_branch(self) -> PinId {
        self.in_parent(OWNER_BITS)
    }

    /// The pin in the cluster map that decides when this one is released.
    pub(super) fn owner(pin: PinId) -> PinId {
        pin & OWNER_BITS
    }
}

/// How far one side of a fork has been merged into the other, in sequences of that side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MergedSide {
    /// The other side has all its changes up to here.
    pub given: Sequence,
    /// It has taken nothing from the other side after this.
    pub taken: Sequence,
    /// The other side also has some of its later changes.
    pub is_partial: bool,
}

impl Timeline {
    pub(crate) fn restore_pin(&self, fork: Fork, pin: RestorePin) -> Option<Sequence> {
        let pin = match self.partition == fork.parent {
            true => pin.in_parent(fork.pin),
            false => pin.in_branch(),
        };
        self.settings.pins.get(&pin).copied()
    }

    /// Where both sides had the same state, before any merge that has left marks.
    pub(crate) fn common_point(&self, fork: Fork) -> Sequence {
        self.restore_pin(fork, RestorePin::Base).unwrap_or(fork.at)
    }

    /// The greatest sequences in the marks of the merges into this side.
    fn latest_mark(&self, fork: Fork) -> Result<MergedMark, StorageError> {
        let mut latest = MergedMark {
            source: Sequence(0),
            target: Sequence(0),
        };
        let marks = keys::history::all_merged(self.partition, fork.pin);
        for record in read::range(&*self.reader, Family::Edges, &marks) {
            let mark: MergedMark = decode(&record?.1)?;
            latest.source = latest.source.max(mark.source);
            latest.target = latest.target.max(mark.target);
        }
        Ok(latest)
    }
}

impl Partition {
    /// The parent's side and this branch's side, and the sequence of the fork.
    ///
    /// # Errors
    /// When the partition belongs to no branch, or storage cannot be read.
    pub fn merged_sides(&self) -> Result<([MergedSide; 2], Sequence), HistoryError> {
        let store = self.store.view();
        let branch = Timeline::open(&store, self.id)?;
        let fork = branch.settings.fork.ok_or(HistoryError::Unrelated)?;
        let parent = Timeline::open(&store, fork.parent)?;
        let marks = [parent.latest_mark(fork)?, branch.latest_mark(fork)?];
        let lines = [&parent, &branch];
        let side = |own: usize, other: usize| {
            let common = lines[own].common_point(fork);
            let through = lines[other].settings.merged_through.get(&fork.pin);
            let given = through.copied().unwrap_or(common);
            MergedSide {
                given,
                taken: marks[own].target.max(common),
                is_partial: marks[other].source > given,
            }
        };
        Ok(([side(0, 1), side(1, 0)], fork.at))
    }
}
