//! Which groups keep a snapshot file (ADR 0044).
//!
//! The file of a large group would double its disk space. So its snapshot is only a position in the log, up to which the
//! store is synced. A file is written when another replica needs one, and removed soon after.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engram_core::types::GroupId;

/// How long a file stays after it was last asked for or sent. It covers the pauses between two attempts.
const NEED_LASTS: Duration = Duration::from_secs(30);

/// What one node knows of its groups' files. Times are monotonic.
pub struct Keeping {
    /// The largest state whose file stays.
    pub bytes_max: u64,
    needed_at: BTreeMap<GroupId, Duration>,
    /// Groups whose snapshot has no file.
    lacking: BTreeSet<GroupId>,
    /// Large groups that have one for the moment.
    temporary: BTreeSet<GroupId>,
}

impl Default for Keeping {
    fn default() -> Self {
        Self {
            bytes_max: u64::MAX,
            needed_at: BTreeMap::new(),
            lacking: BTreeSet::new(),
            temporary: BTreeSet::new(),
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
        self.forget(group);
        if !has_file {
            self.lacking.insert(group);
        } else if is_large {
            self.temporary.insert(group);
        }
    }

    pub fn forget(&mut self, group: GroupId) {
        self.lacking.remove(&group);
        self.temporary.remove(&group);
    }

    pub fn lacks_file(&self, group: GroupId) -> bool {
        self.lacking.contains(&group)
    }

    /// Whether the group lacks a file that is needed, or has one that is not.
    pub fn wants_another(&self, group: GroupId, now: Duration) -> bool {
        match self.is_needed(group, now) {
            true => self.lacking.contains(&group),
            false => self.temporary.contains(&group),
        }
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
        // It has shrunk meanwhile.
        keeping.note_snapshot(group, true, false);
        assert!(!keeping.wants_another(group, start + NEED_LASTS));
    }
}
