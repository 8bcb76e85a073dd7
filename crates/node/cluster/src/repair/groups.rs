//! Turns a salvaged store into one that a node can run: every group gets a log without holes and a state
//! that matches it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_core::keys;
use engram_core::partition::{Parents, Partition, PartitionOptions};
use engram_core::storage::{
    Batch, BatchOp, Durability, Family, Order, Salvage, Storage, StorageError,
};
use engram_core::types::{GroupId, NodeId, PartitionId};

use super::{GroupReport, INDEXES, Outcome, RepairFailure, Report, SNAPSHOTS};
use crate::consensus::log::Mark;
use crate::consensus::log::salvage::{self as logs, LogRecord, TrimmedLog};
use crate::control::ClusterMap;
use crate::control::identity;
use crate::control::machine::{BEHIND_KEY, MAP_KEY};
use crate::replica::{CACHES, GroupPartitions, note_loss};
use crate::seams::Disk;

/// Changes to the files beside the store.
#[derive(Default)]
pub struct Changes {
    pub marks: BTreeMap<GroupId, Mark>,
    pub fenced: BTreeSet<GroupId>,
    /// Relative to the data directory.
    pub obsolete_files: Vec<PathBuf>,
}

struct Reconciler<'a> {
    disk: &'a dyn Disk,
    data_dir: &'a Path,
    storage: Arc<dyn Storage>,
    is_consistent: bool,
    local: NodeId,
    map: ClusterMap,
    snapshots: Vec<String>,
    /// Entries of the cluster map's log are lost for good, so group ids will be used again.
    reuses_ids: bool,
    changes: Changes,
}

pub fn reconcile(
    disk: &dyn Disk,
    data_dir: &Path,
    salvage: &Salvage,
    report: &mut Report,
) -> Result<Changes, RepairFailure> {
    let storage: Arc<dyn Storage> = Arc::new(salvage.storage.clone());
    let mut marks = logs::read_marks(disk, data_dir);
    salvage.batches_after_gap(&mut |batch| {
        storage.write(self_contained(batch, &mut marks), Durability::Buffered)
    })?;
    let member = crate::migrate::read_identity(&*storage)
        .ok()
        .flatten()
        .and_then(|it| it.member);
    let member = member.ok_or(RepairFailure::Unsalvageable("node identity"))?;
    let map = crate::migrate::read_map(&*storage).ok().flatten();
    let map = map.ok_or(RepairFailure::Unsalvageable("cluster map"))?;

    let mut groups = logs::groups(&*storage);
    groups.extend(marks.keys());
    let hosted = map.groups.values();
    let hosted = hosted.filter(|group| map.hosts(group.id).contains(&member.node));
    groups.extend(hosted.map(|group| group.id));
    groups.remove(&GroupId::CONTROL);
    // A group that the map has removed is deleted when the node starts.
    groups.retain(|group| map.groups.contains_key(group) || group.0 >= map.next_group);
    let mut reconciler = Reconciler {
        disk,
        data_dir,
        storage,
        is_consistent: salvage.is_consistent,
        local: member.node,
        map,
        snapshots: disk.list_files(&data_dir.join(SNAPSHOTS))?,
        reuses_ids: false,
        changes: Changes {
            marks,
            fenced: logs::read_fences(disk, data_dir).unwrap_or_default(),
            obsolete_files: Vec::new(),
        },
    };
    for group in [GroupId::CONTROL].into_iter().chain(groups) {
        report.groups.push(reconciler.group(group)?);
    }
    let mut notes = Batch::new();
    (report.groups_with_losses()).for_each(|group| note_loss(group, &mut notes));
    reconciler.storage.write(notes, Durability::Buffered)?;
    reconciler.delete_strays(&report.groups)?;
    let mut changes = reconciler.changes;
    // A saved index may belong to entries that are lost, and other entries will take their places.
    if !report.groups.iter().all(|it| it.outcome.is_restored()) {
        let indexes = disk.list_files(&data_dir.join(INDEXES))?.into_iter();
        let indexes = indexes.map(|name| Path::new(INDEXES).join(name));
        changes.obsolete_files.extend(indexes);
    }
    // A checkpoint may have been made from damaged records.
    let caches = disk.list_files(&data_dir.join(CACHES))?.into_iter();
    let caches = caches.map(|name| Path::new(CACHES).join(name));
    changes.obsolete_files.extend(caches);
    Ok(changes)
}

/// The part of a batch from after the gap that is valid without the batches before it: votes, log entries
/// (which are verified later by their chain), the node's identity, and the cluster map where it is
/// written whole.
fn self_contained(batch: Batch, marks: &mut BTreeMap<GroupId, Mark>) -> Batch {
    let is_map = |key: &[u8]| key == MAP_KEY || key == BEHIND_KEY;
    let has_map = batch
        .ops()
        .iter()
        .any(|op| matches!(op, BatchOp::Put { family: Family::Metadata, key, .. } if is_map(key)));
    let mut kept = Batch::new();
    for op in batch.into_ops() {
        match op {
            BatchOp::Put { family, key, value } => {
                let keeps = match family {
                    Family::Log => {
                        let record = LogRecord::parse(&key, &value);
                        if let Some(LogRecord::Entry(group, mark)) = record {
                            let known = marks.entry(group).or_insert(mark);
                            *known = mark.max(*known);
                        }
                        record.is_some()
                    }
                    Family::Metadata => {
                        let is_position = has_map && logs::is_control_position(&key);
                        key == identity::KEY || is_map(&key) || is_position
                    }
                    Family::Memories | Family::Vectors | Family::Edges => false,
                };
                if keeps {
                    kept.put(family, key, value);
                }
            }
            BatchOp::Delete { family, key } if family == Family::Metadata && is_map(&key) => {
                kept.delete(family, key);
            }
            BatchOp::Delete { .. } | BatchOp::DeleteRange { .. } => {}
        }
    }
    kept
}

/// Those of a group among the names of snapshot files, relative to the data directory.
pub fn snapshots_of(group: GroupId, names: &[String]) -> Vec<PathBuf> {
    let prefix = format!("{:016x}-", group.0);
    let names = names
        .iter()
        .filter(|name| name.starts_with(&prefix) && name.ends_with(".snap"));
    names.map(|name| Path::new(SNAPSHOTS).join(name)).collect()
}

pub fn delete_state(
    group: GroupId,
    storage: &dyn Storage,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    for partition in GroupPartitions::load(group, storage)?.alive {
        Partition::drop_state(partition, batch);
    }
    GroupPartitions::delete(group, batch);
    logs::forget_position(group, batch);
    Ok(())
}

impl Reconciler<'_> {
    fn group(&mut self, group: GroupId) -> Result<GroupReport, StorageError> {
        let mut batch = Batch::new();
        let log = logs::trim(group, &*self.storage, &mut batch)?;
        let mut kept = log.last.max(log.applied);
        let marked = self.changes.marks.remove(&group);
        let known = marked.max(log.furthest).max(kept);
        let outcome = self.decide(group, &log, &mut batch)?;
        if matches!(outcome, Outcome::Reset | Outcome::Removed) {
            delete_state(group, &*self.storage, &mut batch)?;
            logs::delete_log(group, &mut batch);
            let snapshots = snapshots_of(group, &self.snapshots);
            self.changes.obsolete_files.extend(snapshots);
            kept = None;
        }
        if outcome == Outcome::Removed {
            logs::delete_vote(group, &mut batch);
        } else if let Some(known) = known {
            logs::raise_vote(group, self.local, known.term, &*self.storage, &mut batch)?;
        }
        self.storage.write(batch, Durability::Buffered)?;

        if outcome.is_restored() {
            self.changes.fenced.insert(group);
            self.changes.marks.extend(known.map(|mark| (group, mark)));
        } else {
            self.changes.fenced.remove(&group);
        }
        let count = |mark: Option<Mark>| mark.map_or(0, |mark| mark.index + 1);
        let lost_entries = count(known).saturating_sub(count(kept));
        if group == GroupId::CONTROL {
            let replays_entries = log.last > log.applied && lost_entries == 0;
            self.reuses_ids = !outcome.is_restored() && !replays_entries;
        }
        let partitions = self.map.partitions_of(group);
        Ok(GroupReport {
            group,
            partitions: partitions
                .map(|(space, partition)| (space.config.name.clone(), partition.id))
                .collect(),
            kept_index: kept.map(|mark| mark.index),
            lost_entries,
            outcome,
        })
    }

    fn decide(
        &self,
        group: GroupId,
        log: &TrimmedLog,
        batch: &mut Batch,
    ) -> Result<Outcome, StorageError> {
        let has_peers = self.has_other_voters(group, log);
        let usable = match has_peers {
            true => Outcome::Fenced,
            false => Outcome::Continues,
        };
        // The cluster map is written together with its position.
        if group == GroupId::CONTROL {
            return Ok(usable);
        }
        let reaches = |path: &PathBuf| logs::reaches(self.disk, &self.data_dir.join(path), log);
        let has_snapshot = snapshots_of(group, &self.snapshots).iter().any(reaches);
        let is_empty = log.last.is_none() && log.applied.is_none() && !has_snapshot;
        let is_unknown = self.reuses_ids && !self.map.groups.contains_key(&group);
        if !has_peers && (is_empty || is_unknown) {
            return Ok(Outcome::Removed);
        }
        if self.is_consistent {
            return Ok(usable);
        }
        let can_replay = log.last >= log.applied && (log.purged.is_none() || has_snapshot);
        if can_replay && log.last.is_some() {
            delete_state(group, &*self.storage, batch)?;
            return Ok(usable);
        }
        if has_peers {
            return Ok(Outcome::Reset);
        }
        logs::skip_purged((group, self.local), log, batch);
        let partitions = GroupPartitions::load(group, &*self.storage)?.alive;
        let mut expected = self.map.partitions_of(group);
        let is_whole = log.applied >= log.purged
            && expected.all(|(_, partition)| partitions.contains(&partition.id))
            && self.match_digests(&partitions);
        Ok(if is_whole {
            usable
        } else {
            Outcome::Incomplete
        })
    }

    /// By the map or by the log, since either can be out of date.
    fn has_other_voters(&self, group: GroupId, log: &TrimmedLog) -> bool {
        let on_the_map: BTreeSet<NodeId> = match self.map.groups.get(&group) {
            Some(record) => record.hosts(),
            None => self.map.control_voters().into_iter().collect(),
        };
        on_the_map.union(&log.voters).any(|it| *it != self.local)
    }

    /// Branches come after their parents, which stay open for them.
    fn match_digests(&self, partitions: &BTreeSet<PartitionId>) -> bool {
        let mut open: Vec<Arc<Partition>> = Vec::new();
        partitions.iter().all(|id| {
            let parents = |parent| open.iter().find(|it| it.id() == parent).cloned();
            let among = (PartitionOptions::default(), &parents as Parents<'_>);
            let Ok(partition) = Partition::open_among(Arc::clone(&self.storage), *id, None, among)
            else {
                return false;
            };
            let recomputed = partition.recompute_digests();
            open.extend(Some(partition).filter(|it| !it.history_status().pins.is_empty()));
            recomputed.is_ok_and(|(digests, view)| digests == view.digests())
        })
    }

    /// Deletes the records of partitions that no group lists. They would show up in a new partition with the
    /// same id. The write also syncs everything before it.
    fn delete_strays(&self, reports: &[GroupReport]) -> Result<(), StorageError> {
        let mut listed = BTreeSet::new();
        for group in logs::groups(&*self.storage) {
            listed.extend(GroupPartitions::load(group, &*self.storage)?.alive);
        }
        // What is left of an incomplete group may be the only copy.
        let incomplete = reports
            .iter()
            .filter(|it| it.outcome == Outcome::Incomplete);
        listed.extend(incomplete.flat_map(|it| it.partitions.iter().map(|(_, id)| *id)));
        let mut found = BTreeSet::from_iter(Partition::list(&*self.storage)?);
        for family in [Family::Memories, Family::Vectors, Family::Edges] {
            let mut start = Vec::new();
            loop {
                let mut records =
                    self.storage
                        .scan(family, &start, &[u8::MAX; 8], Order::Ascending);
                let first = records.next().transpose()?;
                let Some(id) = first.and_then(|(key, _)| key.first_chunk::<8>().copied()) else {
                    break;
                };
                let partition = PartitionId(u64::from_be_bytes(id));
                found.insert(partition);
                start = keys::partition_records(partition).end;
            }
        }
        let mut batch = Batch::new();
        // They may tell of records that are lost.
        let summaries = crate::replica::Summary::all_keys();
        batch.delete_range(Family::Metadata, summaries.start, summaries.end);
        for partition in found.difference(&listed) {
            Partition::drop_state(*partition, &mut batch);
        }
        self.storage.write(batch, Durability::Sync)
    }
}
