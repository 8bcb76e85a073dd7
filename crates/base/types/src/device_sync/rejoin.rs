//! How a device finds out what a restored hub has lost of its memories.
//!
//! The *horizon* is a tick of the hub up to which it has certainly kept its history.

use serde::{Deserialize, Serialize};

use super::version::RECENT_MAX;
use super::{
    Device, DeviceId, InvalidChange, SharedEdge, TICK_MAX, Tick, Version, VersionVector, require,
};
use crate::limits::HASH_SLOTS;
use crate::model::{HashSlot, Hlc, MemoryHash, PartitionId};

/// The partition and the key behind which a list of [`SyncRecords`] goes on.
pub type RecordsAfter = Option<(PartitionId, Vec<u8>)>;

/// A page of what a hub or a device has recorded. Backups hold it, so field order is a stored format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SyncRecords {
    pub is_hub: bool,
    /// In the first page: when it was read.
    pub first_read: Option<Hlc>,
    /// The partition's clock.
    pub tick: Tick,
    pub memories: Vec<KnownMemory>,
    /// On a device, `true` if a pending removal has taken from it.
    pub edges: Vec<(SharedEdge, bool)>,
    pub devices: Vec<Device>,
}

impl SyncRecords {
    /// # Errors
    /// When no hub could have them.
    pub fn check(&self) -> Result<(), InvalidChange> {
        let ticks = [self.tick, self.first_read.unwrap_or_default().0];
        require(
            ticks.iter().all(|tick| *tick <= TICK_MAX),
            "a tick is out of range",
        )?;
        (self.memories.iter()).try_for_each(|it| check_version(it.slot, &it.version))?;
        self.edges.iter().try_for_each(|(edge, _)| edge.check())
    }
}

/// The hub's versions of memories of which it has lost a later one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejoin {
    pub lineage: u64,
    pub horizon: Tick,
    pub memories: Vec<(MemoryHash, HashSlot, Version)>,
}

impl Rejoin {
    /// # Errors
    /// When no hub could have the versions.
    pub fn check(&self) -> Result<(), InvalidChange> {
        (self.memories.iter()).try_for_each(|(_, slot, version)| check_version(*slot, version))
    }
}

fn check_version(slot: HashSlot, version: &Version) -> Result<(), InvalidChange> {
    require(slot.0 < HASH_SLOTS, "a hash slot is out of range")?;
    version.check()
}

/// The version of a memory on one side, without its body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownMemory {
    pub hash: MemoryHash,
    pub slot: HashSlot,
    pub version: Version,
    /// When it was created and last updated, if the side holds it.
    pub times: Option<(Hlc, Hlc)>,
    /// If it has unpushed changes: the hub's version that they are based on.
    pub base: Option<VersionVector>,
    /// A later version that the hub has named, and that the device has not taken in.
    pub offered: VersionVector,
}

/// How the hub's version relates to the last one that a device had from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It is that version, or follows from it.
    Kept,
    /// It is an earlier one.
    Behind,
    /// The hub has lost that version, and has changed an earlier one.
    Diverged,
}

impl KnownMemory {
    #[must_use]
    pub fn standing(&self, hub: &Version, horizon: Tick) -> Standing {
        let known = self.base.as_ref().unwrap_or(&self.version.vector);
        let is_untracked = hub.vector == Version::initial(0).vector;
        // Versions from before the hub's first device differ only in their times.
        let is_same = self.base.is_some() || !is_untracked || hub.millis == self.version.millis;
        if *known == VersionVector::default() || *known == hub.vector && is_same {
            Standing::Kept
        } else if is_untracked {
            // An unpushed change hides the time of its base, which only a horizon makes up for.
            match hub.millis > self.version.millis || self.base.is_some() && horizon == 0 {
                true => Standing::Diverged,
                false => Standing::Behind,
            }
        } else if known.covers(&hub.vector) {
            Standing::Behind
        } else if includes(hub, known, horizon) {
            Standing::Kept
        } else {
            Standing::Diverged
        }
    }

    /// As [`Self::standing`], but it allows for a hub that has returned to a history which an earlier restore
    /// abandoned: a lower counter of the hub then proves no descent. `in_doubt` is the answer where merges or many
    /// changes hide whether the device has the hub's last write, and that write is beyond the horizon.
    #[must_use]
    pub fn standing_by_descent(
        &self,
        hub: &Version,
        horizon: Tick,
        in_doubt: Standing,
    ) -> Standing {
        let standing = self.standing(hub, horizon);
        let known = self.base.as_ref().unwrap_or(&self.version.vector);
        let (ours, theirs) = (known.get(DeviceId::HUB), hub.vector.get(DeviceId::HUB));
        let names = |counter: &u64| self.version.recent.contains(counter);
        if standing != Standing::Behind || theirs <= 1 || theirs == ours || names(&theirs) {
            return standing;
        }
        // A device's merge does not name the changes that it took in, but the hub names all of its own.
        let only_hub_wrote = known.beyond(&hub.vector).all(|it| it == DeviceId::HUB);
        let last_is_hubs = hub.recent.last() == Some(&theirs);
        let reaches_back = self.version.recent.len() < RECENT_MAX || hub.recent.iter().any(names);
        match only_hub_wrote && last_is_hubs && names(&ours) && reaches_back {
            true => Standing::Diverged,
            false if theirs <= horizon => Standing::Behind,
            false => in_doubt,
        }
    }

    #[must_use]
    pub fn has_lost_offer(&self, hub: &Version, horizon: Tick) -> bool {
        !includes(hub, &self.offered, horizon)
    }
}

/// The hub's own counter is its clock. After a restore, its next write therefore exceeds the counters
/// of the lost ones, and a counter beyond the horizon counts only if the version names it.
fn includes(hub: &Version, known: &VersionVector, horizon: Tick) -> bool {
    let counter = known.get(DeviceId::HUB);
    let is_confirmed = counter <= horizon.max(1)
        || counter == hub.vector.get(DeviceId::HUB)
        || hub.recent.contains(&counter);
    hub.vector.covers(known) && is_confirmed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_after_a_restore_does_not_pass_for_a_descendant_of_a_lost_one() {
        let kept = Version::default().next(DeviceId::HUB, 10, 0);
        let lost = kept.clone().next(DeviceId::HUB, 30, 0);
        let known = KnownMemory {
            hash: MemoryHash([0; 16]),
            slot: HashSlot(0),
            version: lost.clone(),
            times: None,
            base: None,
            offered: VersionVector::default(),
        };
        let later = |version: &Version, changes: u64| {
            let next = |version: Version, counter| version.next(DeviceId::HUB, counter, 0);
            (50..50 + changes).fold(version.clone(), next)
        };
        for (hub, horizon, standing) in [
            (lost.clone(), 20, Standing::Kept),
            (later(&lost, 1), 20, Standing::Kept),
            (later(&lost, 20), 40, Standing::Kept),
            (kept.clone(), 20, Standing::Behind),
            (Version::default(), 20, Standing::Behind),
            (later(&kept, 1), 20, Standing::Diverged),
        ] {
            assert_eq!(known.standing(&hub, horizon), standing, "{hub:?}");
        }
    }

    #[test]
    fn a_write_of_an_abandoned_history_does_not_pass_for_an_ancestor() {
        let after = |version: &Version, counters: std::ops::Range<u64>| {
            counters.fold(version.clone(), |it, counter| {
                it.next(DeviceId::HUB, counter, 0)
            })
        };
        let shared = after(&Version::default(), 10..30);
        let restored = after(&shared, 30..31);
        let mut merged = shared.clone().next(DeviceId([1; 16]), 40, 0);
        merged.join(&restored);
        let merged = merged.next(DeviceId([1; 16]), 41, 0);
        for (version, certain) in [
            (after(&restored, 50..52), Some(Standing::Behind)),
            (merged.clone(), Some(Standing::Behind)),
            (after(&shared, 50..52), Some(Standing::Diverged)),
            (after(&Version::default(), 50..52), Some(Standing::Diverged)),
            (after(&restored, 50..70), None),
            (after(&merged, 50..52), None),
        ] {
            let known = KnownMemory {
                hash: MemoryHash([0; 16]),
                slot: HashSlot(0),
                version,
                times: None,
                base: None,
                offered: VersionVector::default(),
            };
            for in_doubt in [Standing::Behind, Standing::Diverged] {
                let standing = known.standing_by_descent(&restored, 29, in_doubt);
                assert_eq!(standing, certain.unwrap_or(in_doubt), "{known:?}");
                let standing = known.standing_by_descent(&restored, 30, in_doubt);
                assert_eq!(standing, certain.unwrap_or(Standing::Behind), "{known:?}");
            }
        }
    }
}
