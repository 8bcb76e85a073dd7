//! Opening a partition from its checkpoint: at its first use, and again when a read has found that damaged.
//!
//! Metrics: `engram_partition_open_seconds`, `engram_checkpoints_damaged_total`. All functions block.

use std::io::Read;
use std::sync::{Arc, OnceLock};

use engram_core::checkpoint::Files;
use engram_core::partition::{OpenError, Parents, Partition, PartitionOptions, Verify};
use engram_core::storage::{Batch, Durability, Family, StorageError};
use engram_core::types::{GroupId, PartitionId};
use parking_lot::Mutex;

use super::closing::SMALL_MEMORIES_MAX;
use super::registry::Purpose;
use super::summary::Summary;
use super::{Shared, jobs};
use crate::migrate::links_file;

impl Shared {
    /// The partition, which is opened if it is closed. `None` if this node does not have it.
    pub(super) fn fetch(
        &self,
        id: PartitionId,
        purpose: Purpose,
    ) -> Result<Option<Arc<Partition>>, OpenError> {
        let find = || self.registry.find(id, purpose);
        if let found @ (Ok(_) | Err(None)) = find() {
            return Ok(found.ok());
        }
        self.files.with(id, |files| match find() {
            Err(Some(group)) => self.open_closed((group, id), files, purpose).map(Some),
            found => Ok(found.ok()),
        })
    }

    fn open_closed(
        &self,
        (group, id): (GroupId, PartitionId),
        files: &dyn Files,
        purpose: Purpose,
    ) -> Result<Arc<Partition>, OpenError> {
        let began = self.seams.clock.monotonic();
        // Before anything that changes the partition. A store that refuses it refuses those too, and can still be read.
        let mut batch = Batch::new();
        batch.delete(Family::Metadata, Summary::key(group, id));
        drop(self.storage.write(batch, Durability::Buffered));
        let opened = self.open_with(id, files, Verify::AtFirstUse);
        let partition = opened.inspect_err(|error| {
            // As one that cannot be opened at a start: the next entry for it stops the replica, which is then repaired.
            let parent = self.registry.summary(id).and_then(|it| it.parent);
            let may_pass = matches!(error, OpenError::Storage(StorageError::Read { .. }))
                || parent.is_some_and(|it| self.registry.summary(it).is_some());
            if !may_pass {
                self.registry.remove(id);
            }
        })?;
        self.cleared.load(&partition, &*self.storage)?;
        if partition.summary().memories <= SMALL_MEMORIES_MAX.get() {
            jobs::link_few(&partition);
        }
        self.findings.note_opening(&partition);
        self.register_for(group, Arc::clone(&partition), purpose);
        let took = self.seams.clock.monotonic().saturating_sub(began);
        metrics::histogram!("engram_partition_open_seconds").record(took.as_secs_f64());
        Ok(partition)
    }

    pub(super) fn open_partition(
        &self,
        id: PartitionId,
        verify: Verify,
    ) -> Result<Arc<Partition>, OpenError> {
        self.files
            .with(id, |files| self.open_with(id, files, verify))
    }

    /// The parent of a branch, which is opened for it.
    pub(super) fn parent(&self, id: PartitionId) -> Option<Arc<Partition>> {
        self.fetch_or_warn(id, Purpose::Visit)
    }

    pub(super) fn fetch_or_warn(
        &self,
        id: PartitionId,
        purpose: Purpose,
    ) -> Option<Arc<Partition>> {
        let warn =
            |error: &OpenError| tracing::error!(partition = %id, %error, "cannot open a partition");
        self.fetch(id, purpose).inspect_err(warn).ok()?
    }

    fn open_with(
        &self,
        id: PartitionId,
        files: &dyn Files,
        verify: Verify,
    ) -> Result<Arc<Partition>, OpenError> {
        // Kept, so that the parent is not closed before the branch has made itself known to it.
        let parent = OnceLock::new();
        let parents = |id| parent.get_or_init(|| self.parent(id)).clone();
        let among = (PartitionOptions::default(), &parents as Parents<'_>);
        let mut links = self
            .seams
            .disk
            .open_file(&links_file(&self.data_dir, id))
            .ok();
        let links = links.as_mut().map(|links| links as &mut dyn Read);
        let storage = Arc::clone(&self.storage);
        let opened = Partition::open_checkpointed(storage, id, (files, verify), links, among)?;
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

    /// A left-over is harmless: it holds no content, and ids are never reused.
    pub(super) fn remove_links_file(&self, id: PartitionId) {
        if let Err(error) = self.seams.disk.remove_file(&links_file(&self.data_dir, id)) {
            tracing::warn!(partition = %id, %error, "cannot remove an index file");
        }
    }
}
