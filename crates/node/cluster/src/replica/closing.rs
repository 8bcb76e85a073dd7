//! Closing the partitions that nobody uses, the least recently used first (ADR 0043). All functions block.
//!
//! What must hold: a closed partition has no work to do before the time in its summary, and its summary is stored only
//! while it is closed. Metric: `engram_partition_closes_total`.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use engram_core::partition::Partition;
use engram_core::split::SplitStage;
use engram_core::storage::{Batch, Durability, Family};
use engram_core::types::{GroupId, PartitionId};
use engram_core::{keys, planted};

use super::registry::Purpose;
use super::summary::{Summary, Wake};
use super::{Replicas, Shared};

/// Partitions that stay open on a node. Its background tasks look at each of them every second.
pub const OPEN_PARTITIONS_MAX: usize = 1_024;

/// [`OPEN_PARTITIONS_MAX`], which the simulation shrinks.
#[must_use]
pub fn open_partitions_max() -> usize {
    planted::limit(OPEN_PARTITIONS_MAX, 2).get()
}
/// Roughly the memory of an open partition beside its indexes.
const OPEN_BYTES: u64 = 64 << 10;
/// A partition with at most so many memories links them while it opens.
pub(super) const SMALL_MEMORIES_MAX: planted::Limit<u64> = planted::limit(256, 8);

/// A closed one with at most so many is sent without its links: the snapshot of a group would open them all.
const UNLINKED_MEMORIES_MAX: planted::Limit<u64> = planted::limit(16_384, 16);

/// [`Summary::status`] and [`Summary::digests`].
type Answers = (Box<[u8]>, Option<Box<[u8]>>);

/// What may be closed.
#[derive(Clone, Copy)]
pub struct Closing<'a> {
    /// When a partition has work to do, by the settings of its space; `None` if it has to stay open.
    pub plan: &'a dyn Fn(&Partition) -> Option<Wake>,
    /// What it answers to a survey and to a comparison.
    pub answers: fn(&Partition) -> Answers,
}

impl Replicas {
    /// Closes partitions until few enough are open and they hold at most so many bytes, and those that were only
    /// visited. None is closed whose work is due, nor for its bytes one that was used since the last call.
    pub fn close_idle(&self, closing: Closing<'_>, bytes_max: u64) {
        let shared = &self.shared;
        let recent_from = shared
            .uses_seen
            .swap(shared.registry.uses(), Ordering::Relaxed);
        let (candidates, now_millis) = (
            shared.registry.by_last_use(),
            shared.seams.clock.wall_millis(),
        );
        let mut count = candidates.len();
        let mut bytes = shared.resident_bytes() + count as u64 * OPEN_BYTES;
        // More than is needed, so that not every opening is followed by a round.
        let count_max = match count > open_partitions_max() {
            true => open_partitions_max() - open_partitions_max() / 8,
            false => count,
        };
        for (used, id) in candidates {
            if used > 0 && count <= count_max && (bytes <= bytes_max || used > recent_from) {
                break;
            }
            if let Some(freed) = shared.close(id, closing, Some(now_millis)) {
                (count, bytes) = (count - 1, bytes.saturating_sub(freed + OPEN_BYTES));
            }
        }
    }

    /// Closes all that can be closed, so that the next start opens none of them.
    pub fn close_all(&self, closing: Closing<'_>) {
        // Branches come after their parents.
        let ids = Vec::from_iter(self.open_partitions().iter().map(|(_, it)| it.id()));
        for id in ids.into_iter().rev() {
            self.shared.close(id, closing, None);
        }
    }
}

impl Shared {
    /// Returns the bytes that its indexes held. With `busy_upto`, it stays open if it has work to do by that time.
    fn close(&self, id: PartitionId, closing: Closing<'_>, busy_upto: Option<u64>) -> Option<u64> {
        let group = self.registry.group_of(id)?;
        let partition = self.registry.find(id, Purpose::Visit).ok()?;
        // Once opened again it could not check the view, so a transaction that writes here would always conflict.
        if busy_upto.is_some() && partition.has_pinned_views() {
            return None;
        }
        let summary = self.summarise(&partition, closing)?;
        if (summary.wake.at_millis.zip(busy_upto)).is_some_and(|(at, now)| at <= now) {
            return None;
        }
        let bytes = partition.resident_bytes();
        // Its next call would have to rebuild the indexes. A node that stops has tried to save them.
        if busy_upto.is_some() && !self.save_before_closing(&partition) {
            return None;
        }
        // Under the lock of its files, it cannot be opened before the summary is written.
        let is_closed = self.files.with(id, |_| {
            let record = keys::encode(&summary);
            let is_closed = self.registry.close(&partition, summary);
            if is_closed {
                self.findings.note_closing(&partition);
                self.store_summary(group, id, record);
            }
            is_closed
        });
        metrics::counter!("engram_partition_closes_total").increment(is_closed.into());
        is_closed.then_some(bytes)
    }

    /// `None` while the partition is in a state that only an open one gets out of.
    fn summarise(&self, partition: &Arc<Partition>, closing: Closing<'_>) -> Option<Summary> {
        // First: it is compared again at the end, so all that follows is of this state.
        let (id, context) = (partition.id(), partition.context());
        let status = partition.status();
        let is_busy = status.overlay_deltas > 0
            || status.overlay_conflicts > 0
            || status.purges.last > self.cleared.of(id)
            || partition.split_state().stage != SplitStage::Serving
            || partition.has_branches()
            || partition.has_transactions()
            || partition.is_retired()
            || self
                .findings
                .last_scrub(partition)
                .is_some_and(|it| it.damage.is_some());
        if is_busy {
            return None;
        }
        let (mut wake, is_small) = (
            (closing.plan)(partition)?,
            status.memories <= UNLINKED_MEMORIES_MAX.get(),
        );
        if partition.has_jobs() {
            wake.at_millis = Some(0);
        }
        let (answer, digests) = (closing.answers)(partition);
        Some(Summary {
            wake,
            context,
            parent: partition.fork().map(|it| it.parent),
            is_small,
            bytes: status.bytes,
            index_bytes: status.index.bytes,
            index_counts: [
                status.index.tail.into(),
                status.index.jobs_waiting,
                status.index.generations.into(),
            ],
            status: answer,
            digests,
        })
    }

    /// Without it, the next start opens the partition.
    fn store_summary(&self, group: GroupId, id: PartitionId, record: Vec<u8>) {
        let mut batch = Batch::new();
        batch.put(Family::Metadata, Summary::key(group, id), record);
        if let Err(error) = self.storage.write(batch, Durability::Buffered) {
            tracing::warn!(partition = %id, %error, "cannot store the summary of a closed partition");
        }
    }
}
