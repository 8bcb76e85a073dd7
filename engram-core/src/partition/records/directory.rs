//! The records of the directory of unique values (ADR 0066).

use serde::{Deserialize, Serialize};

use super::read;
use crate::keys;
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::UniqueKey;
use crate::types::{PartitionId, Sequence};

/// Variant order is its format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryStage {
    #[default]
    Closed,
    Filling,
    Complete,
    /// Writers still treat it as open, because other partitions may be complete.
    Suspended,
}

/// One partition's part of the directory. Field order is its format.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Directory {
    pub epoch: u64,
    pub stage: DirectoryStage,
    /// The constraints whose values it lists.
    pub keys: Vec<UniqueKey>,
    /// When it was opened, or last got entries from the scan.
    pub scanned_millis: u64,
    /// Where it was opened. The children of a split get this record, but no entries.
    pub(in crate::partition) owner: Option<PartitionId>,
    pub(in crate::partition) entries: u64,
    /// What `entries` was when it became complete.
    pub(in crate::partition) filled: u64,
}

/// Field order is its format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct DirectoryEntry {
    pub written: Sequence,
    /// At least the partitions that have the value, apart from its home.
    pub holders: Vec<PartitionId>,
}

impl DirectoryEntry {
    pub(in crate::partition) fn read(
        reader: &dyn Reader,
        partition: PartitionId,
        digest: u128,
    ) -> Result<Option<Self>, StorageError> {
        let key = keys::directory_entry(partition, digest);
        read::record(reader, Family::Metadata, &key, "a directory entry")
    }
}

impl Directory {
    pub(in crate::partition) fn read(
        reader: &dyn Reader,
        partition: PartitionId,
    ) -> Result<Self, StorageError> {
        let key = keys::directory(partition);
        let stored = read::record(reader, Family::Metadata, &key, "the directory")?;
        let mut directory: Self = stored.unwrap_or_default();
        if directory.is_open() && directory.owner != Some(partition) {
            directory.stage = DirectoryStage::Suspended;
        }
        Ok(directory)
    }

    #[must_use]
    pub fn is_open(&self) -> bool {
        self.stage != DirectoryStage::Closed
    }
}
