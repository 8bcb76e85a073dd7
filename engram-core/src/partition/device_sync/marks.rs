//! What a side's records say about a memory, for the purges that reach across partitions.

use super::records::{Role, Settings, VersionRecord, stored};
use crate::device_sync::{DeviceId, Version};
use crate::keys::device_sync as keys;
use crate::partition::Partition;
use crate::storage::StorageError;
use crate::types::MemoryHash;

impl Partition {
    /// The identity under which this side writes, if it is a device.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn own_device(&self) -> Result<Option<DeviceId>, StorageError> {
        let settings: Option<Settings> = stored(&*self.view().reader, &keys::settings(self.id))?;
        Ok(match settings.unwrap_or_default().role {
            Role::Device { id, .. } => Some(id),
            Role::None | Role::Hub => None,
        })
    }

    /// The version of each memory or tombstone that has a record, and whether it waits for a push.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn sync_versions(
        &self,
        memories: &[MemoryHash],
    ) -> Result<Vec<(MemoryHash, Version, bool)>, StorageError> {
        let (view, mut found) = (self.view(), Vec::new());
        for hash in memories {
            let key = keys::memory(self.id, *hash);
            let record: Option<VersionRecord> = stored(&*view.reader, &key)?;
            found.extend(record.map(|it| (*hash, it.version, it.unsynced.is_some())));
        }
        Ok(found)
    }
}
