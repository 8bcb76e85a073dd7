//! What a purge needs beside [`Consensus::compact`]. Raft's metrics run behind the state and ahead of the log's
//! writer, so these ask the store and the disk.

use std::sync::Arc;

use engram_core::storage::{Family, Order, StorageError, StoredRange};
use engram_core::types::GroupId;

use super::codec::GroupPosition;
use super::compaction::LogMoment;
use super::keys;
use super::node::Consensus;

impl Consensus {
    /// As [`Self::log_moment`], but it covers every entry whose effect has been seen.
    pub(crate) async fn stored_moment(&self, group: GroupId) -> Option<LogMoment> {
        let moment = self.log_moment(group)?;
        let storage = Arc::clone(&self.inner().storage);
        let read = move || GroupPosition::load(group, &*storage);
        let position = self.inner().seams.blocking(read).await;
        let unread =
            |error: &StorageError| tracing::warn!(%group, %error, "cannot read a position");
        let applied = position.inspect_err(unread).ok()??.applied?;
        Some(moment.including(applied.index))
    }

    /// Drops the parts of snapshots that broken streams have left. Returns whether the group then has no snapshot
    /// here but its newest, and no entry before the beginning of its log.
    pub(crate) async fn clear_leftovers(&self, group: GroupId) -> bool {
        let inner = self.inner();
        let Some((_, purged)) = inner.group(group).map(|it| it.positions()) else {
            return false;
        };
        let (storage, snapshots) = (Arc::clone(&inner.storage), inner.snapshots.clone());
        let parts = Arc::clone(&inner.parts);
        let is_clear = move || {
            parts.discard(group);
            // 0 stands for a log that was never cut.
            let kept = purged + u64::from(purged > 0);
            let (start, end) = (keys::record(group, 0), keys::record(group, kept));
            let mut entries = storage.scan(Family::Log, &start, &end, Order::Ascending);
            let own = usize::from(!snapshots.lacks_file(group));
            entries.next().is_none() && snapshots.files_of(group).is_ok_and(|files| files <= own)
        };
        inner.seams.blocking(is_clear).await
    }

    /// The keys of a group's log.
    pub(crate) fn log_range(group: GroupId) -> StoredRange {
        let (start, end) = keys::log_range(group);
        StoredRange::new(Family::Log, start, end)
    }
}
