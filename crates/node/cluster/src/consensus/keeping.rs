//! Which groups keep a snapshot file (ADR 0044).
//!
//! The file of a large group would double its disk space. So its snapshot is only a position in the log, up to which the
//! store is synced. A file is written when another replica needs one, and removed soon after.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_core::types::GroupId;

/// How long a file stays after it was last asked for or sent. It covers the pauses between two attempts.
const NEED_LASTS: Duration = Duration::from_secs(30);

/// What one node knows of its groups' files. Times are monotonic.
pub struct Keeping {
    /// The size from which a group is large.
    pub large_bytes: u64,
    needed_at: BTreeMap<GroupId, Duration>,
    /// Of the groups that have a snapshot.
    current: BTreeMap<GroupId, Current>,
}

struct Current {
    has_file: bool,
    is_large: bool,
}

impl Default for Keeping {
    fn default() -> Self {
        Self {
            large_bytes: u64::MAX,
            needed_at: BTreeMap::new(),
            current: BTreeMap::new(),
        }
    }
}

impl Keeping {
    pub fn note_need(&mut self, group: GroupId, now: Duration) {
        self.needed_at.insert(group, now);
    }

    pub fn is_needed(&self, group: GroupId, now: Duration) -> bool {
        let needed_at = self.needed_at.get(&group);
        needed_at.is_some_and(|at| now.saturating_sub(*at) < NEED_LASTS)
    }

    /// The group has another snapshot from now on.
    pub fn note_snapshot(&mut self, group: GroupId, has_file: bool, is_large: bool) {
        self.current.insert(group, Current { has_file, is_large });
    }

    pub fn note_size(&mut self, group: GroupId, is_large: bool) {
        (self.current.entry(group)).and_modify(|it| it.is_large = is_large);
    }

    pub fn forget(&mut self, group: GroupId) {
        self.current.remove(&group);
    }

    pub fn lacks_file(&self, group: GroupId) -> bool {
        self.current.get(&group).is_some_and(|it| !it.has_file)
    }

    /// Whether the group lacks a file that it should have, or has one that it should not.
    pub fn wants_another(&self, group: GroupId, now: Duration) -> bool {
        let current = self.current.get(&group);
        current.is_some_and(|it| it.has_file != (!it.is_large || self.is_needed(group, now)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_group_has_a_file_only_while_it_is_needed() {
        let (mut keeping, group, start) = (Keeping::default(), GroupId(1), Duration::ZERO);
        keeping.note_snapshot(group, false, true);
        assert!(!keeping.wants_another(group, start));
        keeping.note_need(group, start);
        assert!(keeping.wants_another(group, start));
        keeping.note_snapshot(group, true, true);
        assert!(!keeping.wants_another(group, start + NEED_LASTS / 2));
        assert!(keeping.wants_another(group, start + NEED_LASTS));
    }

    #[test]
    fn a_group_that_shrinks_gets_its_file_back() {
        let (mut keeping, group) = (Keeping::default(), GroupId(1));
        keeping.note_snapshot(group, false, true);
        keeping.note_size(group, false);
        assert!(keeping.wants_another(group, Duration::ZERO));
        keeping.note_snapshot(group, true, false);
        assert!(!keeping.wants_another(group, Duration::ZERO));
    }
}
