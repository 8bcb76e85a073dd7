//! Opening a partition from its checkpoint, and opening it again when a read has found that damaged.
//!
//! Metric: `engram_checkpoints_damaged_total`. All functions block.

use std::io::Read;
use std::path::PathBuf;
use std::sync::Arc;

use engram_core::partition::{OpenError, Parents, Partition, PartitionOptions, Verify};
use engram_core::types::{GroupId, PartitionId};
use parking_lot::Mutex;

use super::{Shared, jobs};

impl Shared {
    pub(super) fn open_partition(
        &self,
        id: PartitionId,
        verify: Verify,
    ) -> Result<Arc<Partition>, OpenError> {
        let parents = |parent| self.get(parent);
        let among = (PartitionOptions::default(), &parents as Parents<'_>);
        let mut links = self.seams.disk.open_file(&self.links_file(id)).ok();
        let links = links.as_mut().map(|links| links as &mut dyn Read);
        let opened = self.files.with(id, |files| {
            Partition::open_checkpointed(
                Arc::clone(&self.storage),
                id,
                (files, verify),
                links,
                among,
            )
        })?;
        for (what, reason) in &opened.checkpoint.refused {
            tracing::info!(partition = %id, %reason, "{what} will be rebuilt from the records");
        }
        jobs::report_arrays(&opened.partition);
        Ok(opened.partition)
    }

    /// Puts a new object in the place of a retired one, or none if that fails.
    pub(super) fn reopen(
        &self,
        group: GroupId,
        id: PartitionId,
        verify: Verify,
    ) -> Result<(), OpenError> {
        let opened = self
            .open_partition(id, verify)
            .inspect_err(|_| self.unregister(id))?;
        self.register(group, opened);
        Ok(())
    }

    /// Held while the entries of a group are applied, or its partitions are replaced.
    pub(super) fn group_lock(&self, group: GroupId) -> Arc<Mutex<()>> {
        Arc::clone(self.group_locks.lock().entry(group).or_default())
    }

    /// Opens the damaged partitions of a group again, parents first. The caller holds the group's lock.
    pub(super) fn reopen_damaged(&self, group: GroupId) -> Result<(), (PartitionId, OpenError)> {
        let mut damaged = self.all();
        damaged.retain(|(of, partition)| *of == group && partition.has_damaged_index());
        damaged.iter().for_each(|(_, partition)| partition.retire());
        for id in damaged.iter().map(|(_, partition)| partition.id()) {
            tracing::warn!(partition = %id, "a checkpoint file is damaged: opening the partition again");
            metrics::counter!("engram_checkpoints_damaged_total").increment(1);
            self.reopen(group, id, Verify::AtOnce)
                .map_err(|error| (id, error))?;
        }
        Ok(())
    }

    /// Where releases 0.1 and 0.2 saved the links. It is read until the partition has a checkpoint.
    fn links_file(&self, id: PartitionId) -> PathBuf {
        self.index_dir.join(format!("{:016x}.snap", id.0))
    }

    /// A left-over is harmless: it holds no content, and ids are never reused.
    pub(super) fn remove_links_file(&self, id: PartitionId) {
        if let Err(error) = self.seams.disk.remove_file(&self.links_file(id)) {
            tracing::warn!(partition = %id, %error, "cannot remove an index file");
        }
    }
}
