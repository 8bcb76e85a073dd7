//! Version vectors, and the table that decides a push.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{InvalidChange, TICK_MAX, require};
use crate::planted;

/// Counters of a version's latest ancestors that it names.
pub(super) const RECENT_MAX: usize = 8;

/// The random identity of a device.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DeviceId(pub [u8; 16]);

impl DeviceId {
    /// Stands for the writes that are made directly on the hub.
    pub const HUB: Self = Self([0; 16]);
    /// No device: its counter is [`Version::erased_before`], which so travels and joins as changes do.
    const ERASURE: Self = Self([0xff; 16]);

    #[must_use]
    pub fn new(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// `None` unless the text is a UUID.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Some(Self(uuid::Uuid::try_parse(text).ok()?.into_bytes()))
    }
}

impl fmt::Display for DeviceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        uuid::Uuid::from_bytes(self.0).fmt(f)
    }
}

impl fmt::Debug for DeviceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// For each device, the counter of its last change that a version includes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct VersionVector(BTreeMap<DeviceId, u64>);

impl VersionVector {
    pub(super) fn get(&self, device: DeviceId) -> u64 {
        self.0.get(&device).copied().unwrap_or(0)
    }

    /// Whether it includes every change that `other` does.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        (other.0.iter()).all(|(device, counter)| self.get(*device) >= *counter)
    }

    pub fn devices(&self) -> impl ExactSizeIterator<Item = DeviceId> + '_ {
        self.0.keys().copied()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.len() * 26
    }

    /// The devices for which it has changes that `base` lacks.
    pub(super) fn beyond<'a>(&'a self, base: &'a Self) -> impl Iterator<Item = DeviceId> + 'a {
        let devices = self.0.keys().copied();
        devices.filter(|device| self.get(*device) > base.get(*device))
    }

    /// Whether both go beyond `base` for one device.
    pub fn shares_changes(&self, other: &Self, base: &Self) -> bool {
        (self.beyond(base)).any(|device| other.get(device) > base.get(device))
    }
}

impl FromIterator<(DeviceId, u64)> for VersionVector {
    fn from_iter<I: IntoIterator<Item = (DeviceId, u64)>>(counters: I) -> Self {
        Self(counters.into_iter().collect())
    }
}

/// The version of a memory, or of its tombstone. The default precedes all others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    pub vector: VersionVector,
    /// The counters of its latest changes, its own last. Two copies of a directory count under one
    /// identity, so a greater counter alone does not prove descent.
    pub recent: Vec<u64>,
    /// Who made it, and when.
    pub device: DeviceId,
    pub millis: u64,
    /// The time of the last purge among its ancestors, or 0.
    pub purged_millis: u64,
}

impl Version {
    /// Of a memory that the hub has not changed since its first device registered.
    pub fn initial(millis: u64) -> Self {
        Self::default().next(DeviceId::HUB, 1, millis)
    }

    /// The version after a change. Its counter is `counter`, unless that would not be an increase.
    #[must_use]
    pub fn next(mut self, device: DeviceId, counter: u64, millis: u64) -> Self {
        let counter = counter.max(self.vector.get(device) + 1);
        self.vector.0.insert(device, counter);
        self.recent.push(counter);
        self.recent
            .drain(..self.recent.len().saturating_sub(RECENT_MAX));
        (self.device, self.millis) = (device, millis.max(self.millis));
        self
    }

    /// A purge has erased versions that were written before this time, and has left the memory. Otherwise 0.
    #[must_use]
    pub fn erased_before(&self) -> u64 {
        self.vector.get(DeviceId::ERASURE)
    }

    /// Raises [`Self::erased_before`] to this time.
    pub fn erase_before(&mut self, millis: u64) {
        if millis > self.erased_before() {
            self.vector.0.insert(DeviceId::ERASURE, millis);
        }
    }

    /// Makes it include a concurrent version.
    pub fn join(&mut self, other: &Self) {
        for (device, counter) in &other.vector.0 {
            let own = self.vector.0.entry(*device).or_default();
            *own = (*own).max(*counter);
        }
        self.millis = self.millis.max(other.millis);
        self.purged_millis = self.purged_millis.max(other.purged_millis);
    }

    fn names(&self, ancestor: &Self) -> bool {
        (ancestor.recent.last()).is_some_and(|counter| self.recent.contains(counter))
    }

    pub(super) fn check(&self) -> Result<(), InvalidChange> {
        self.check_below(TICK_MAX)
    }

    /// The bound for a push is far below that for a pull, and grows with time. So whatever follows from
    /// an accepted version can be pulled and pushed.
    ///
    /// # Errors
    /// When a counter or a time is beyond it.
    pub fn check_pushed(&self, now_millis: u64) -> Result<(), InvalidChange> {
        self.check_below(TICK_MAX / 2 + now_millis.min(TICK_MAX / 2))
    }

    fn check_below(&self, bound: u64) -> Result<(), InvalidChange> {
        let mut numbers = (self.vector.0.values()).chain([&self.millis, &self.purged_millis]);
        let fits = self.recent.len() <= RECENT_MAX && numbers.all(|number| *number <= bound);
        require(fits, "a version is out of range")
    }
}

/// What the hub does with a pushed version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Accept,
    /// It has this version already.
    Unchanged,
    Stale,
    Conflict,
    /// It would accept the version, but does not have the body that was left out.
    NeedsBody,
}

/// Compares a device's version with the hub's. `base` is the last vector of the hub that the device
/// has seen. Where a copy of the device has made changes under the same identity, the vectors seem
/// ordered but the versions are not: that is a conflict.
#[must_use]
pub fn judge(pushed: &Version, base: &VersionVector, stored: &Version) -> Verdict {
    let (ours, theirs) = (&pushed.vector, &stored.vector);
    let has_our_changes =
        || (ours.beyond(base)).all(|device| theirs.get(device) == ours.get(device));
    match (ours.covers(theirs), theirs.covers(ours)) {
        (true, true) => Verdict::Unchanged,
        (true, false) if base.covers(theirs) || pushed.names(stored) => Verdict::Accept,
        (false, true) if has_our_changes() || stored.names(pushed) => Verdict::Stale,
        _ if planted!("sync-conflict-overwrites") => Verdict::Accept,
        _ => Verdict::Conflict,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: DeviceId = DeviceId([1; 16]);
    const B: DeviceId = DeviceId([2; 16]);

    fn after(version: &Version, changes: &[(DeviceId, u64)]) -> Version {
        let next = |version: Version, (device, counter): &_| version.next(*device, *counter, 0);
        changes.iter().fold(version.clone(), next)
    }

    #[test]
    fn a_push_is_decided_by_the_table() {
        let first = after(&Version::default(), &[(A, 1), (B, 1)]);
        let (by_a, by_b) = (after(&first, &[(A, 2)]), after(&first, &[(B, 2)]));
        let both = after(&by_a, &[(B, 2)]);
        for (pushed, stored, verdict) in [
            (&by_a, &first, Verdict::Accept),
            (&first, &by_a, Verdict::Stale),
            (&by_a, &by_b, Verdict::Conflict),
            (&both, &both, Verdict::Unchanged),
        ] {
            assert_eq!(judge(pushed, &first.vector, stored), verdict);
        }
    }

    #[test]
    fn a_lost_acknowledgement_is_no_conflict_but_a_copy_of_the_device_is() {
        let base = after(&Version::default(), &[(B, 5)]);
        let sent = after(&base, &[(A, 10)]);
        let later = after(&sent, &[(A, 30)]);
        assert_eq!(judge(&later, &base.vector, &sent), Verdict::Accept);
        assert_eq!(judge(&sent, &base.vector, &later), Verdict::Stale);
        for counter in [7, 20] {
            let copied = after(&base, &[(A, counter)]);
            assert_eq!(judge(&copied, &base.vector, &sent), Verdict::Conflict);
        }
    }
}
