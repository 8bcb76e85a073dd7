//! Groups that have lost entries for good in a repair, until the directories of their spaces are closed (ADR 0066).
//!
//! The repair stores a note for each group in the salvaged store, as the program's record `lost/GROUP`. It cannot
//! change the directory itself: other nodes have parts of that, and replaying the log would undo the change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_core::keys;
use engram_core::partition::Partition;
use engram_core::storage::{Batch, Durability, Family, Order, StorageError};
use engram_core::types::GroupId;
use parking_lot::Mutex;

use super::Replicas;

const PREFIX: &str = "lost/";

/// The partitions of each group share its flag, which is set until the note is deleted.
#[derive(Default)]
pub(super) struct Losses(Mutex<BTreeMap<GroupId, Arc<AtomicBool>>>);

fn key(group: GroupId) -> Vec<u8> {
    keys::program(&format!("{PREFIX}{:016x}", group.0))
}

pub(crate) fn note_loss(group: GroupId, batch: &mut Batch) {
    batch.put(Family::Metadata, key(group), keys::encode(&group));
}

impl Losses {
    /// To be called before the partition serves.
    pub fn tell(&self, group: GroupId, partition: &Partition) {
        if let Some(flag) = self.0.lock().get(&group) {
            partition.doubt_directory_while(Arc::clone(flag));
        }
    }
}

impl Replicas {
    /// Blocks. To be called before any group is started.
    pub fn load_losses(&self) -> Result<(), StorageError> {
        let (range, storage) = (keys::programs(PREFIX), &self.shared.storage);
        for record in storage.scan(Family::Metadata, &range.start, &range.end, Order::Ascending) {
            let group = keys::decode(&record?.1).map_err(|it| it.at("the note of a repair"))?;
            (self.shared.losses.0.lock()).insert(group, Arc::new(AtomicBool::new(true)));
        }
        Ok(())
    }

    #[must_use]
    pub fn groups_with_losses(&self) -> Vec<GroupId> {
        self.shared.losses.0.lock().keys().copied().collect()
    }

    /// Blocks. To be called once the directories are closed. A crash may bring the note back, which only repeats that.
    pub fn forget_loss(&self, group: GroupId) -> Result<(), StorageError> {
        let mut batch = Batch::new();
        batch.delete(Family::Metadata, key(group));
        self.shared.storage.write(batch, Durability::Buffered)?;
        if let Some(flag) = self.shared.losses.0.lock().remove(&group) {
            flag.store(false, Ordering::Release);
        }
        Ok(())
    }
}
