//! The log commands of the directory of unique values (ADR 0066). Field and variant order is their format.

use serde::{Deserialize, Serialize};

use super::UniqueKey;
use crate::model::{PartitionId, Sequence};

/// Each answers `DONE`, or `CONFLICT` if the partition's directory is in another stage or epoch. Any may be repeated.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum DirectoryCommand {
    /// From now on, the values that this partition gains under these constraints must be entered. It succeeds
    /// once, so that only one node goes on to fill the directory.
    Open { epoch: u64, keys: Vec<UniqueKey> },
    /// Notes that other partitions may have the values with these digests.
    Enter {
        entries: Vec<(u128, PartitionId)>,
        /// The epoch, if they come from the scan that fills the directory.
        scanned: Option<u64>,
    },
    /// All partitions were opened and then scanned, so readers may rely on the entries.
    Complete { epoch: u64 },
    /// Replaces the holders of an entry, unless it was written after `seen`.
    Prune {
        digest: u128,
        seen: Sequence,
        holders: Vec<PartitionId>,
    },
    /// Readers may no longer rely on this epoch or an earlier one.
    Suspend { epoch: u64 },
    /// Follows `Suspend` in all partitions. It deletes the entries, and lets any write through.
    Close { epoch: u64 },
}
