//! What a cut asks a partition, to confirm that a pinned state is still its newest (ADR 0064).

use serde::{Deserialize, Serialize};

use crate::partition::Partition;
use crate::types::Sequence;

/// Describes one published state. Field order is its format between nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    pub sequence: Sequence,
    /// No later command has changed a memory or an edge.
    pub last_change: Sequence,
    pub has_locks: bool,
}

impl Standing {
    /// Whether the records are still those of the `pinned` state, and no transaction is about to change them.
    #[must_use]
    pub fn confirms(self, pinned: Sequence) -> bool {
        (self.last_change..=self.sequence).contains(&pinned) && !self.has_locks
    }
}

impl Partition {
    #[must_use]
    pub fn standing(&self) -> Standing {
        let published = self.published.read();
        Standing {
            sequence: published.state.sequence,
            last_change: published.last_change,
            has_locks: !published.locks.is_empty(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_change_or_a_lock_refutes_a_pin() {
        let mut standing = Standing {
            sequence: Sequence(7),
            last_change: Sequence(5),
            has_locks: false,
        };
        let confirmed = (0..10).filter(|it| standing.confirms(Sequence(*it)));
        assert_eq!(Vec::from_iter(confirmed), [5, 6, 7]);
        standing.has_locks = true;
        assert!(!standing.confirms(Sequence(7)));
    }
}
