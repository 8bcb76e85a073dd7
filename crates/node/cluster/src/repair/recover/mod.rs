//! Makes a new cluster of the stopped survivors of one that has lost its majority (ADR 0073).
//!
//! Each group goes on from the survivor whose log reaches furthest, and placement copies it to the others. The new
//! cluster has another id, which keeps the nodes of the old one out.

mod survivor;
mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;

use engram_core::partition::Partition;
use engram_core::storage::{RocksOptions, StorageError};
use engram_core::types::{GroupId, NodeId, PartitionId};

use self::survivor::Survivor;
use self::transactions::Evidence;
pub use self::transactions::{Fate, InDoubt};
use crate::consensus::log::{salvage, takeover};
use crate::control::{ClusterId, ClusterMap, NodeRecord};
use crate::seams::{Disk, Seams};

#[derive(Debug, thiserror::Error)]
pub enum RecoveryFailure {
    #[error("{} is not the data directory of a member of a cluster", .0.display())]
    NoMember(PathBuf),
    #[error("{} and {} belong to different clusters", .0.display(), .1.display())]
    Strangers(PathBuf, PathBuf),
    #[error("{} and {} hold the same node", .0.display(), .1.display())]
    Twice(PathBuf, PathBuf),
    #[error("the node in {} is not in the newest cluster map: it was removed, or had not finished joining", .0.display())]
    Unlisted(PathBuf),
    #[error("none of the directories has a usable log of the cluster map")]
    NoMap,
    #[error("the cluster is of a later release than this program")]
    LaterRelease,
    #[error("{}: {source}", path.display())]
    Storage { path: PathBuf, source: StorageError },
    #[error("cannot read or write {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
}

/// What is left of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionReport {
    pub space: String,
    pub partition: PartitionId,
    /// The survivor that has it, and its last log entry. `None`: all of its data is lost.
    pub kept: Option<(NodeId, u64)>,
    /// The time of the newest write in that log.
    pub written_millis: Option<u64>,
    /// Every majority of its voters has a survivor, so no acknowledged write is lost.
    pub is_whole: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryReport {
    pub old_cluster: ClusterId,
    pub new_cluster: ClusterId,
    pub survivors: Vec<NodeRecord>,
    pub lost_nodes: Vec<NodeRecord>,
    pub partitions: Vec<PartitionReport>,
    pub transactions: Vec<InDoubt>,
}

/// A recovery that has been worked out. It holds the stores' locks, and has changed nothing.
pub struct Recovery {
    pub report: RecoveryReport,
    /// The first one takes over the control group.
    survivors: Vec<Survivor>,
    map: ClusterMap,
}

impl Recovery {
    /// Blocks, and reads all logs.
    pub fn plan(
        seams: &Seams,
        data_dirs: &[PathBuf],
        settings: RocksOptions,
    ) -> Result<Self, RecoveryFailure> {
        let opened = data_dirs
            .iter()
            .map(|it| Survivor::open(seams, it, settings));
        let mut survivors = opened.collect::<Result<Vec<_>, _>>()?;
        // After an interrupted recovery, a directory that it has changed comes first, and its map is the plan.
        survivors.sort_by_key(|it| std::cmp::Reverse((it.map.index, it.control.map(|it| it.last))));
        let first = survivors.first().filter(|it| it.control.is_some());
        let first = first.ok_or(RecoveryFailure::NoMap)?;
        check_members(&survivors)?;
        let (known, pending) = (
            first.map.clone(),
            survivors.iter().find(|it| it.cluster() != first.cluster()),
        );
        let (nodes, mut holders) = (
            BTreeSet::from_iter(survivors.iter().map(Survivor::node)),
            BTreeMap::new(),
        );
        let (mut evidence, mut ends) = (Evidence::new(&known), BTreeMap::new());
        let (mut next_group, mut next_partition) = (known.next_group, known.next_partition);
        for group in known.groups.values() {
            let is_candidate =
                |it: &&Survivor| pending.is_none() || group.replicas.contains(&it.node());
            let mut furthest = None;
            for survivor in survivors.iter().filter(is_candidate) {
                let end = survivor.log_end(group.id)?.map(|it| it.last);
                if end > furthest.map(|(_, end)| end) {
                    furthest = end.map(|end| (survivor, end));
                }
            }
            let Some((holder, end)) = furthest else {
                continue;
            };
            holders.insert(group.id, holder.node());
            ends.insert(group.id, (holder.node(), end.index));
            for (_, partition) in known.partitions_of(group.id) {
                holder.checked(evidence.read_state(partition.id, &holder.storage))?;
            }
            let log = takeover::read(group.id, &holder.storage, &mut |entry, is_applied| {
                if let Ok((partition, command)) =
                    crate::migrate::decode_entry(seams.release(), entry)
                {
                    next_partition = next_partition.max(partition.0 + 1);
                    evidence.note(partition, &command, is_applied);
                }
            });
            if holder.checked(log)?.is_some_and(|it| it.is_complete) {
                evidence.note_complete(group.id);
            }
        }
        // What a lost map has created here is removed at the start, and its ids are not used again.
        for survivor in &survivors {
            let groups = salvage::groups(&survivor.storage).into_iter();
            let groups = groups.filter(|it| *it != GroupId::CONTROL);
            next_group = groups.map(|it| it.0 + 1).fold(next_group, u64::max);
            let partitions = survivor.checked(Partition::list(&survivor.storage))?;
            next_partition = partitions
                .iter()
                .map(|it| it.0 + 1)
                .fold(next_partition, u64::max);
        }
        let map = match pending {
            Some(_) => known.clone(),
            None => ClusterMap {
                next_group,
                next_partition,
                ..known
                    .clone()
                    .successor(ClusterId(seams.random_id()), &nodes, &holders)
            },
        };
        let old = pending.map_or(&known, |it| &it.map);
        let (alive, lost_nodes) =
            (old.nodes.values().cloned()).partition(|it| nodes.contains(&it.id));
        let report = RecoveryReport {
            old_cluster: old.cluster,
            new_cluster: map.cluster,
            survivors: alive,
            lost_nodes,
            partitions: report_partitions((old, &survivors), &ends, &evidence),
            transactions: evidence.in_doubt(),
        };
        Ok(Self {
            report,
            survivors,
            map,
        })
    }

    /// Changes each directory in one write. If it fails, a recovery of the same directories finishes the work.
    pub fn apply(self, disk: &dyn Disk) -> Result<(), RecoveryFailure> {
        let lossy = self.report.partitions.iter().filter(|it| !it.is_whole);
        let lossy = lossy.filter_map(|it| Some(self.map.partition(it.partition)?.1.group));
        let lossy = BTreeSet::from_iter(lossy);
        let pending = self.survivors.iter().enumerate();
        pending
            .filter(|(_, it)| it.cluster() != self.map.cluster)
            .try_for_each(|(at, it)| it.join(disk, (&self.map, at == 0), &lossy))
    }
}

fn check_members(survivors: &[Survivor]) -> Result<(), RecoveryFailure> {
    let first = &survivors[0];
    for (at, it) in survivors.iter().enumerate() {
        let path = it.data_dir.clone();
        if it.cluster() != first.cluster() && Some(it.cluster()) != first.predecessor {
            return Err(RecoveryFailure::Strangers(first.data_dir.clone(), path));
        }
        if let Some(twin) = survivors[..at]
            .iter()
            .find(|other| other.node() == it.node())
        {
            return Err(RecoveryFailure::Twice(twin.data_dir.clone(), path));
        }
        if !first.map.nodes.contains_key(&it.node()) {
            return Err(RecoveryFailure::Unlisted(path));
        }
    }
    Ok(())
}

fn report_partitions(
    (map, survivors): (&ClusterMap, &[Survivor]),
    ends: &BTreeMap<GroupId, (NodeId, u64)>,
    evidence: &Evidence<'_>,
) -> Vec<PartitionReport> {
    let is_whole = |group: GroupId| {
        let voters = map.replicas(group);
        let intact = survivors
            .iter()
            .filter(|it| voters.contains(&it.node()) && it.is_intact(group));
        let is_settled = map.groups.get(&group).is_some_and(|it| it.change.is_none());
        is_settled && (voters.len() - intact.count()) * 2 <= voters.len()
    };
    let spaces = map.spaces.values();
    let partitions = spaces.flat_map(|space| space.partitions.iter().map(move |it| (space, it)));
    let reports = partitions.map(|(space, it)| PartitionReport {
        space: space.config.name.clone(),
        partition: it.id,
        kept: ends.get(&it.group).copied(),
        written_millis: evidence.written_millis(it.id),
        is_whole: ends.contains_key(&it.group) && is_whole(it.group),
    });
    reports.collect()
}
