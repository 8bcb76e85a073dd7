//! One erasure: the stages by which the purges of a partition and its branches leave every file of this node.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use engram_core::partition::{DeadVectors, Partition};
use engram_core::storage::{
    Family, Reclaimed, StorageError, StoredRange, TableName, WritePosition,
};
use engram_core::types::{GroupId, PartitionId, Sequence};
use engram_core::{keys, planted};

use super::Purging;
use super::logs::Cut;
use crate::consensus::{Compaction, Consensus};

pub(super) struct Erasure {
    group: GroupId,
    /// Each with its last purge when the erasure began.
    partitions: Vec<(Arc<Partition>, Sequence)>,
    stage: Stage,
}

enum Stage {
    /// The dead vectors leave the index and the records, and the checkpoints are rewritten.
    Deleting,
    /// The copies that a split, a move or a dropped branch holds go.
    AwaitingCopies,
    /// A new snapshot replaces the old one and the log.
    Cutting(Cut),
    /// Older snapshots go, and the tables of bulk loads that no log named when the stage began.
    Sweeping(Option<BTreeSet<TableName>>),
    /// What was deleted up to a position leaves the store's files. The number counts the removals until then.
    Rewriting(WritePosition, u64),
    /// The repairs of documents that were pending when the stage began end. Their files can hold text.
    AwaitingRepairs(Option<BTreeSet<String>>),
}

pub(super) enum Step {
    Waits,
    Advanced,
    Finished,
}

impl Erasure {
    pub fn new(group: GroupId, partitions: Vec<Arc<Partition>>) -> Self {
        let with_last = |partition: Arc<Partition>| {
            let last = partition.purges().last;
            (partition, last)
        };
        Self {
            group,
            partitions: partitions.into_iter().map(with_last).collect(),
            stage: Stage::Deleting,
        }
    }

    /// Whether a partition was dropped or replaced. A snapshot may have brought back what was deleted.
    pub fn is_outdated(&self) -> bool {
        self.partitions.iter().any(|(it, _)| it.is_retired())
    }

    /// Whether other tasks work for it, on an index or a snapshot.
    pub fn is_working(&self, consensus: &Consensus) -> bool {
        let mut partitions = self.partitions.iter();
        match self.stage {
            Stage::Deleting => partitions.any(|(it, _)| it.status().index.generations > 1),
            Stage::Cutting(_) => consensus.builds_snapshot(self.group),
            Stage::AwaitingCopies | Stage::AwaitingRepairs(_) => false,
            Stage::Sweeping(_) | Stage::Rewriting(..) => false,
        }
    }

    fn ids(&self) -> Vec<PartitionId> {
        self.partitions.iter().map(|(it, _)| it.id()).collect()
    }
}

impl Purging {
    pub(super) async fn step(&mut self, erasure: &mut Erasure) -> Result<Step, StorageError> {
        let (group, ids) = (erasure.group, erasure.ids());
        let next = match &mut erasure.stage {
            Stage::Deleting => {
                let mut are_deleted = true;
                for (partition, last) in &erasure.partitions {
                    are_deleted &= self.delete(group, partition, *last).await?;
                }
                are_deleted.then_some(Stage::AwaitingCopies)
            }
            Stage::AwaitingCopies => {
                let has_copies = self.has_copies(group, &ids).await;
                (!has_copies).then(|| Stage::Cutting(Cut::default()))
            }
            Stage::Cutting(cut) => match self.cut(group, cut).await {
                Some(Compaction::Done) => Some(Stage::Sweeping(None)),
                // Also where another node leads: it may have been done before this one began.
                Some(Compaction::WantsEntry) => {
                    self.renew(ids[0]).await;
                    None
                }
                Some(Compaction::UnderWay | Compaction::Cutting) | None => None,
            },
            Stage::Sweeping(tables) => self.sweep(group, tables).await?.then(|| {
                let removals = self.replicas.cleared().removals();
                Stage::Rewriting(self.replicas.storage().write_position(), removals)
            }),
            Stage::Rewriting(position, removals) => {
                let is_rewritten = self.rewrite(group, &ids, *position, *removals).await?;
                is_rewritten.then_some(Stage::AwaitingRepairs(None))
            }
            Stage::AwaitingRepairs(awaited) => {
                let pending = self.pending_repairs(&ids).await?;
                let awaited = awaited.get_or_insert_with(|| pending.clone());
                if awaited.is_disjoint(&pending) {
                    self.finish(erasure).await?;
                    return Ok(Step::Finished);
                }
                None
            }
        };
        Ok(next.map_or(Step::Waits, |next| {
            erasure.stage = next;
            Step::Advanced
        }))
    }

    /// Returns whether no record and no checkpoint file holds what was purged up to `last`.
    async fn delete(
        &mut self,
        group: GroupId,
        partition: &Arc<Partition>,
        last: Sequence,
    ) -> Result<bool, StorageError> {
        let (open, began) = (Arc::clone(partition), self.seams.clock.monotonic());
        let dead = self
            .seams
            .blocking(move || open.delete_dead_vectors(last))
            .await?;
        (self.pace).worked(self.seams.clock.monotonic().saturating_sub(began));
        let needs_renewal = match dead {
            DeadVectors::Deleted => {
                let began = self.seams.clock.monotonic();
                let is_clean = self.replicas.purge_files(partition, last).await;
                (self.pace).worked(self.seams.clock.monotonic().saturating_sub(began));
                return Ok(is_clean);
            }
            DeadVectors::AwaitRenewal => true,
            DeadVectors::AwaitLinking => false,
        };
        if needs_renewal && self.consensus.leadership(group).leader == Some(self.router.local()) {
            self.renew(partition.id()).await;
        }
        Ok(false)
    }

    /// Whether there are copies of the partitions that purges do not reach, or whose replicas report none.
    async fn has_copies(&self, group: GroupId, ids: &[PartitionId]) -> bool {
        let map = self.router.map();
        let is_moving =
            (map.groups.get(&group)).is_some_and(|it| it.hosts().len() > it.replicas.len());
        let is_dropped =
            |id: &PartitionId| map.group_of(*id).is_none() && map.replaced(*id).is_none();
        let neighbours = self.replicas.by_group().remove(&group);
        if is_moving || neighbours.iter().flatten().any(is_dropped) {
            return true;
        }
        for id in ids {
            let space = map.partition(*id).map(|(space, _)| space);
            let is_splitting = space.is_some_and(|it| it.splits().pending.contains_key(id));
            if is_splitting || map.awaits_edges(*id) || self.holds_ancestor(*id).await {
                return true;
            }
        }
        false
    }

    /// The server's files in `repairs/` for the spaces of these partitions. A name begins with the id of its space.
    async fn pending_repairs(&self, ids: &[PartitionId]) -> Result<BTreeSet<String>, StorageError> {
        let directory = self.consensus.data_dir().join("repairs");
        let disk = Arc::clone(&self.seams.disk);
        let listed = self.seams.blocking(move || disk.list_files(&directory));
        let names = listed.await.map_err(|error| StorageError::Read {
            family: "the pending repairs",
            reason: error.to_string(),
        })?;
        let map = self.router.map();
        let places = ids.iter().filter_map(|id| map.partition(*id));
        let starts = Vec::from_iter(places.map(|(it, _)| format!("{}-", it.config.space)));
        let is_own = |name: &String| starts.iter().any(|it| name.starts_with(it));
        // A file has an extension only while it is being written.
        let stem = |name: String| name.split('.').next().map(str::to_owned);
        Ok(names.into_iter().filter(is_own).filter_map(stem).collect())
    }

    /// Returns whether the files beside the store are gone. `tables` keeps those that are still awaited.
    async fn sweep(
        &self,
        group: GroupId,
        tables: &mut Option<BTreeSet<TableName>>,
    ) -> Result<bool, StorageError> {
        Ok(self.consensus.clear_leftovers(group).await && self.sweep_tables(tables).await?)
    }

    pub(super) async fn sweep_tables(
        &self,
        tables: &mut Option<BTreeSet<TableName>>,
    ) -> Result<bool, StorageError> {
        let (staging, logs) = (self.replicas.staging().clone(), self.consensus.clone());
        let sweep = move || staging.sweep_for_purge(&|group| logs.log_cut(group));
        let unnamed = self.seams.blocking(sweep).await?;
        let awaited = tables.get_or_insert_with(|| unnamed.clone());
        awaited.retain(|table| unnamed.contains(table));
        Ok(awaited.is_empty())
    }

    /// Returns whether the store's files hold nothing that was deleted up to `position` from the partitions,
    /// from their log, or with a whole partition.
    pub(super) async fn rewrite(
        &mut self,
        group: GroupId,
        ids: &[PartitionId],
        position: WritePosition,
        removals: u64,
    ) -> Result<bool, StorageError> {
        if planted!("purge-leaves-files") {
            return Ok(true);
        }
        self.replicas.cleared().await_views(position);
        // Earlier versions of a memory had other vector ids, which nothing records. So its keys are not enough.
        let content = |id: &PartitionId| keys::ranges_of(*id, |it| it.on_purge().holds_content());
        let mut ranges = Vec::from_iter(ids.iter().flat_map(content).map(stored));
        ranges.push(Consensus::log_range(group));
        if self.erased_removals < Some(removals) {
            let absent = gaps(self.replicas.ids().into_iter().map(|id| id.0));
            ranges.extend(absent.into_iter().flat_map(of_partitions));
            ranges.push(StoredRange::whole(Family::Log));
        }
        let (storage, began) = (
            Arc::clone(self.replicas.storage()),
            self.seams.clock.monotonic(),
        );
        let reclaim = move || storage.reclaim(&ranges, position);
        let reclaimed = self.seams.blocking(reclaim).await;
        (self.pace).worked(self.seams.clock.monotonic().saturating_sub(began));
        match reclaimed? {
            // The second is a store without files.
            Reclaimed::Done | Reclaimed::Unsupported => {
                self.erased_removals = self.erased_removals.max(Some(removals));
                Ok(true)
            }
            reason => {
                tracing::debug!(%group, ?reason, "a purge waits to rewrite the store's files");
                Ok(false)
            }
        }
    }

    async fn finish(&self, erasure: &Erasure) -> Result<(), StorageError> {
        let (replicas, partitions) = (Arc::clone(&self.replicas), erasure.partitions.clone());
        let note = move || (replicas.cleared()).note(&partitions, &**replicas.storage());
        self.seams.blocking(note).await
    }
}

fn stored((family, range): (Family, keys::KeyRange)) -> StoredRange {
    StoredRange::new(family, range.start, range.end)
}

/// All keys of the partitions with these ids.
fn of_partitions(ids: Range<u64>) -> impl Iterator<Item = StoredRange> {
    let [first, end] = [ids.start, ids.end].map(|id| keys::partition_ranges(PartitionId(id)));
    let ranges = first.into_iter().zip(end);
    ranges.map(|((family, first), (_, end))| StoredRange::new(family, first.start, end.start))
}

/// The runs of numbers that are not among these ascending ones.
fn gaps(taken: impl Iterator<Item = u64>) -> Vec<Range<u64>> {
    let (mut gaps, mut next) = (Vec::new(), 0);
    for number in taken.chain([u64::MAX]) {
        if next < number {
            gaps.push(next..number);
        }
        next = number.saturating_add(1);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_hold_every_absent_partition_and_no_other() {
        assert_eq!(gaps([1, 2, 5].into_iter()), [0..1, 3..5, 6..u64::MAX]);
        let ranges = Vec::from_iter(of_partitions(3..5));
        let covers = |id| {
            let own = keys::partition_ranges(PartitionId(id))
                .into_iter()
                .map(stored);
            let within = |own: &StoredRange| {
                let mut around = ranges.iter().filter(|it| it.family == own.family);
                around.any(|it| it.start <= own.start && own.end <= it.end)
            };
            own.filter(within).count()
        };
        assert_eq!([2, 3, 4, 5].map(covers), [0, 4, 4, 0]);
    }
}
