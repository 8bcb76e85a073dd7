//! Tells the callers of a node apart, for their shares of its memory and processors.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// For so long after a call, its caller counts as present.
const PRESENCE: Duration = Duration::from_secs(10);

/// A caller as the nodes name it to each other.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Tenant {
    /// Everyone in an open cluster, and the node itself.
    #[default]
    Anonymous,
    Token(u64),
    Key(u64),
}

/// The two latest different callers with the times of their last calls, the latest first.
#[derive(Default)]
pub(super) struct RecentTenants([Option<(Tenant, Duration)>; 2]);

impl RecentTenants {
    pub fn note(&mut self, tenant: Tenant, now: Duration) {
        if self.0[0].is_some_and(|it| it.0 != tenant) {
            self.0[1] = self.0[0];
        }
        self.0[0] = Some((tenant, now));
    }

    pub fn has_other_than(&self, tenant: Tenant, now: Duration) -> bool {
        let mut recent = self.0.iter().flatten();
        recent.any(|(other, at)| *other != tenant && now < *at + PRESENCE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_caller_does_not_hide_a_quiet_one() {
        let (busy, quiet, mut recent) = (Tenant::Key(1), Tenant::Key(2), RecentTenants::default());
        recent.note(busy, Duration::ZERO);
        assert!(!recent.has_other_than(busy, Duration::ZERO));
        recent.note(quiet, Duration::ZERO);
        (0..3).for_each(|_| recent.note(busy, PRESENCE / 2));
        assert!(recent.has_other_than(busy, PRESENCE / 2));
        assert!(!recent.has_other_than(busy, PRESENCE));
    }
}
