//! Looking at the nodes from outside, between two ticks.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{ClusterMap, PartitionRecord};
use engram_core::partition::Partition;
use engram_core::split::SplitStage;
use engram_core::types::{GroupId, HashSlot, Hlc};
use engram_server::server::Server;

use super::World;
use super::corruption::corrupt_groups;
use super::node::Node;
use crate::libc_seam::WALL_START;
use crate::observe::{
    DiskObservation, GroupObservation, LogObservation, MapObservation, NodeObservation,
    PartitionObservation, StoredObservation,
};
use crate::plan::Host;

/// More than the offset and all jumps of a node's clock.
const CLOCKS_BEHIND_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

impl World {
    /// All nodes that serve.
    #[must_use]
    pub fn observe(&self) -> Vec<NodeObservation> {
        self.observe_all(false)
    }

    /// As [`World::observe`], and with what the partitions' records on disk come to, which takes
    /// long.
    #[must_use]
    pub fn observe_records(&self) -> Vec<NodeObservation> {
        self.observe_all(true)
    }

    fn observe_all(&self, with_records: bool) -> Vec<NodeObservation> {
        let observed = self.nodes.iter().filter_map(|node| {
            // What a failed write or damage left behind is the node's to find.
            let with_records = with_records && node.platter.is_sound();
            node.with_server(|server| observe_node(node, server, with_records))
        });
        observed.collect()
    }

    /// The open replicas of all nodes. They must be dropped before the next step.
    pub(crate) fn open_replicas(&self) -> Vec<Arc<Partition>> {
        let nodes = self.nodes.iter();
        let held = nodes.filter_map(|node| node.with_server(|it| it.replicas().partitions()));
        held.flatten().map(|(_, replica)| replica).collect()
    }

    pub(crate) fn partition_of(&self, space: &str, slot: HashSlot) -> Option<PartitionRecord> {
        Some(self.newest_map()?.space(space)?.partition_of(slot))
    }

    pub(crate) fn leader_of(&self, group: GroupId) -> Option<Host> {
        let led = self.led().into_iter().find(|it| it.1 == group);
        led.map(|it| Host(it.0))
    }

    /// Calls that all nodes together are working on.
    #[must_use]
    pub fn calls_under_way(&self) -> usize {
        let nodes = self.nodes.iter();
        nodes
            .filter_map(|node| node.with_server(Server::calls_under_way))
            .sum()
    }

    /// Complaints about spaces that are not what was asked for when they were made.
    #[must_use]
    pub fn altered_spaces(&self) -> Vec<String> {
        let Some(map) = self.newest_map() else {
            return Vec::new();
        };
        let asked = self.plan.spaces.iter();
        let altered = asked.filter_map(|asked| {
            let space = map.space(&asked.name)?;
            let held = (space.partitions.len() as u32, space.replicas);
            let wanted = (asked.partitions, asked.replicas);
            (!self.is_asked_for(asked, held.0) || held.1 != wanted.1).then(|| {
                let name = &asked.name;
                format!("{name} has {held:?} partitions and replicas, not {wanted:?}")
            })
        });
        altered.collect()
    }

    /// Complaints about changes of model that are not over.
    #[must_use]
    pub fn reembeddings(&self) -> Vec<String> {
        let map = self.newest_map();
        let spaces = map.iter().flat_map(|map| map.spaces.values());
        let jobs = spaces.filter_map(|space| Some((&space.config.name, space.reembedding()?)));
        jobs.map(|(name, job)| format!("{name} is still changing its model: {job:?}"))
            .collect()
    }

    /// Complaints about merges that are not over.
    #[must_use]
    pub fn merges(&self) -> Vec<String> {
        let map = self.newest_map();
        let spaces = map.iter().flat_map(|map| map.spaces.values());
        let jobs = spaces.filter_map(|space| Some((&space.config.name, space.merge_job()?.id)));
        jobs.map(|(name, job)| format!("merge {job} into {name} is not finished"))
            .collect()
    }

    /// What the nodes have on their disks, where all of it can be read.
    #[must_use]
    pub fn disks(&self) -> Vec<DiskObservation> {
        let sound = self.nodes.iter().filter(|node| node.platter.is_sound());
        let observed = sound.filter_map(|node| {
            let node_id = node.with_server(Server::node)?;
            let stored = node.platter.stored();
            Some(DiskObservation {
                node: node_id,
                stored,
            })
        });
        observed.collect()
    }

    /// The entries `first..end` of a group's log that a node has on its disk.
    #[must_use]
    pub fn log(&self, host: Host, group: GroupId, first: u64, end: u64) -> Vec<LogObservation> {
        // A damaged log is the node's to find: it has no entries to compare.
        let node = self.nodes.get(host.0);
        let node = node.filter(|node| !node.platter.reads_wrong());
        let entries = node.and_then(|node| {
            let before = first.saturating_sub(1);
            node.with_server(|server| server.consensus().log_entries(group, before, end))
        });
        let entries = entries.and_then(Result::ok).unwrap_or_default();
        let mut previous = None;
        let mut observed = Vec::new();
        for entry in entries {
            let follows = |before: &(u64, u64)| before.0 + 1 == entry.index;
            if entry.index >= first {
                observed.push(LogObservation {
                    index: entry.index,
                    term: entry.term,
                    content: entry.content,
                    previous_term: previous.filter(follows).map(|(_, term)| term),
                });
            }
            previous = Some((entry.index, entry.term));
        }
        observed
    }
}

fn observe_node(node: &Node, server: &Server, with_records: bool) -> NodeObservation {
    let map = server.plane().map();
    let consensus = server.consensus();
    let groups = consensus.status();
    let corrupt = corrupt_groups(node, server);
    NodeObservation {
        host: node.host,
        node: server.node(),
        incarnation: node.lives(),
        disk_was_damaged: node.platter.was_damaged(),
        was_corrupted: node.platter.was_corrupted(),
        corrupt: corrupt.clone(),
        went_back: node.went_back,
        kept_stamp: kept_stamp(node, server),
        damaged: consensus.damaged(),
        remains: consensus.remains(),
        map: map
            .is_founded()
            .then(|| observe_map(&map, node.map_digest(&map))),
        groups: groups
            .into_iter()
            .map(|group| GroupObservation {
                group: group.group,
                repairs: group.repairs,
                deletions: group.deletions,
                opening: group.opening,
                term: group.term,
                stored_term: consensus.stored_term(group.group).ok().flatten(),
                leads: group.leads,
                last_log_index: group.last_log_index,
                committed_index: group.committed_index,
                applied_index: group.applied_index,
                voters: group.voters,
                learners: group.learners,
                stopped: group.stopped,
                rests: group.rests,
                built_while_sending: group.built_while_sending,
            })
            .collect(),
        partitions: server
            .replicas()
            .partitions()
            .into_iter()
            // A child has no state of its own before its last page.
            .filter(|(_, partition)| partition.split_state().stage != SplitStage::Filling)
            .map(|(group, partition)| {
                let with_records = with_records && !corrupt.contains(&group);
                let purged = server.replicas().cleared().of(partition.id());
                PartitionObservation {
                    purging: purged < partition.purges().last,
                    ..observe_partition(group, &partition, with_records)
                }
            })
            .collect(),
    }
}

fn kept_stamp(node: &Node, server: &Server) -> Option<u64> {
    let kept = server.replicas().kept_stamp().ok().flatten();
    kept.filter(|_| node.platter.is_sound()).map(Hlc::millis)
}

/// `whole` is the digest of its bytes.
fn observe_map(map: &ClusterMap, whole: u64) -> MapObservation {
    let placed = map.partitions().map(|(space, partition)| {
        let place = (partition.group, space.config.space, space.replicas);
        (partition.id, place)
    });
    let inactive = map.nodes.values().filter(|it| !it.state.is_active());
    let outdated = map.nodes.values().filter(|it| it.release() < map.release);
    MapObservation {
        index: map.index,
        nodes: map.nodes.keys().copied().collect(),
        left: map.left.keys().copied().collect(),
        inactive: inactive.map(|it| it.id).collect(),
        outdated: outdated.map(|it| it.id).collect(),
        groups: map
            .groups
            .values()
            .map(|group| (group.id, group.replicas.clone()))
            .collect(),
        readers: (map.groups.keys())
            .flat_map(|group| {
                map.readers(*group)
                    .map(|(node, state)| ((*group, node), state))
            })
            .collect(),
        dropping: map
            .groups
            .keys()
            .flat_map(|group| map.dropping_of(*group))
            .collect(),
        partitions: placed.collect(),
        control: map.control_voters(),
        whole,
    }
}

fn observe_partition(
    group: GroupId,
    partition: &Partition,
    with_records: bool,
) -> PartitionObservation {
    let status = partition.summary();
    let topology = partition
        .topology()
        .map(|(at, digest)| (at.generation, at.jobs, digest.to_string()));
    let overlay = format!("{:?}", partition.overlay_context());
    let log = u64::from_be_bytes([0, 1, 2, 3, 4, 5, 6, 7].map(|at: usize| status.log_hash[at]));
    PartitionObservation {
        space: partition.config().space,
        partition: partition.id(),
        group,
        sequence: status.sequence,
        attempt: partition.split_state().attempt,
        digests: format!(
            "log {log:016x} memories {} {:032x} edges {} {:032x} requests {:032x}",
            status.memories,
            status.memory_digest,
            status.edges,
            status.edge_digest,
            status.request_digest
        ),
        topology,
        beside: partition.overlay_stats().deltas,
        overlay: format!("{:016x}", super::trace::digest(overlay.as_bytes())),
        seen: partition.context(),
        stored: with_records.then(|| observe_stored(partition)).flatten(),
        jobs: usize::try_from(partition.jobs_waiting()).unwrap_or(usize::MAX),
        purging: false,
        holds_expired: partition.has_expired((WALL_START - CLOCKS_BEHIND_MAX).as_millis() as u64),
    }
}

fn observe_stored(partition: &Partition) -> Option<StoredObservation> {
    let (records, view) = partition.recompute_digests().ok()?;
    let held = view.digests();
    Some(StoredObservation {
        held: (held.memory, held.edge),
        records: (records.memory, records.edge),
        reached: partition.index_reach(),
    })
}
