//! The purges that this node has finished.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{PartitionId, Sequence};
use parking_lot::Mutex;

/// Purges of which nothing is left here, by partition: those up to a command.
#[derive(Default)]
pub struct Cleared(pub(crate) Mutex<BTreeMap<PartitionId, Sequence>>);

impl Cleared {
    #[must_use]
    pub fn of(&self, partition: PartitionId) -> Sequence {
        self.0.lock().get(&partition).copied().unwrap_or_default()
    }

    /// Their records are others now: whether something is left is to be looked at again.
    pub(super) fn forget(&self, partitions: &BTreeSet<PartitionId>) {
        self.0.lock().retain(|id, _| !partitions.contains(id));
    }
}
