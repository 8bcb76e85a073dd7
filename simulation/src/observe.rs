//! What the invariants see of a node: plain data, filled in by the world from outside the node's
//! tasks, at moments when no task of it runs.

use std::collections::BTreeMap;

use engram_cluster::control::scaling::ReaderState;
use engram_core::types::{EdgeContext, GroupId, NodeId, PartitionId, Sequence, SpaceId};

use crate::plan::Host;

/// One node at one moment; a node that is down has no observation.
#[derive(Clone, Debug)]
pub struct NodeObservation {
    pub host: Host,
    pub node: NodeId,
    /// Counts the process's starts.
    pub incarnation: u64,
    /// Whether a fault has ever made records of its disk read wrong.
    pub disk_was_damaged: bool,
    /// Whether its store has ever held a record that no log wrote.
    pub was_corrupted: bool,
    /// Groups of which it holds such a record now.
    pub corrupt: Vec<GroupId>,
    /// Whether it runs an older release than before.
    pub went_back: bool,
    /// The bound of stamps on its disk, in milliseconds since 1970, when it can be read.
    pub kept_stamp: Option<u64>,
    /// Groups whose replica met damaged records and does not run because of it.
    pub damaged: Vec<GroupId>,
    /// Groups that do not run, and of which something may be on the disk.
    pub remains: Vec<GroupId>,
    /// What this node knows of the cluster map; none before it has joined.
    pub map: Option<MapObservation>,
    pub groups: Vec<GroupObservation>,
    pub partitions: Vec<PartitionObservation>,
}

/// A node's copy of the cluster map, as far as placement is concerned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapObservation {
    /// Control commands that it reflects.
    pub index: u64,
    pub nodes: Vec<NodeId>,
    /// Those that have left for good.
    pub left: Vec<NodeId>,
    /// Those that are drained, in maintenance or leaving.
    pub inactive: Vec<NodeId>,
    /// Those that run an older release than the cluster is of.
    pub outdated: Vec<NodeId>,
    /// Where the replicas of each data group belong.
    pub groups: BTreeMap<GroupId, Vec<NodeId>>,
    /// Of dropped spaces, whose groups may not know it yet.
    pub dropping: Vec<PartitionId>,
    /// Data group, space, and the replicas that the space asks for.
    pub partitions: BTreeMap<PartitionId, (GroupId, SpaceId, u32)>,
    /// Who is to vote in the control group.
    pub control: Vec<NodeId>,
    /// Digest of all of it.
    pub whole: u64,
    pub readers: BTreeMap<(GroupId, NodeId), ReaderState>,
}

impl MapObservation {
    /// The voters of a group, and its read replicas.
    #[must_use]
    pub fn hosts(&self, group: GroupId) -> Vec<NodeId> {
        let readers = self.readers.keys().filter(|(of, _)| *of == group);
        let voters = self.groups.get(&group).into_iter().flatten();
        voters
            .chain(readers.map(|(_, node)| node))
            .copied()
            .collect()
    }
}

/// One Raft group's replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupObservation {
    pub group: GroupId,
    /// How often it began anew within the process since its records were damaged.
    pub repairs: u64,
    /// How often what there was of it was deleted within the process.
    pub deletions: u64,
    /// Tells this opening of the replica from earlier ones in its process.
    pub opening: u64,
    pub term: u64,
    /// The term of the vote on this replica's disk, when it can be read.
    pub stored_term: Option<u64>,
    /// Whether this replica believes itself primary of `term`.
    pub leads: bool,
    pub last_log_index: u64,
    pub committed_index: u64,
    pub applied_index: u64,
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
    /// Why this replica does not run any more, if it does not.
    pub stopped: Option<String>,
    /// It has no timers.
    pub rests: bool,
    /// Snapshots that were written while the transfers went on that are under way now.
    pub built_while_sending: u64,
}

/// One partition's replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionObservation {
    pub space: SpaceId,
    pub partition: PartitionId,
    pub group: GroupId,
    pub sequence: Sequence,
    /// Of its latest split. A child begins anew with each.
    pub attempt: u64,
    /// Digests of memories, edges, requests and log at `sequence`, rendered.
    pub digests: String,
    /// (generation, job number, digest), when the topology is at rest at a job.
    pub topology: Option<(u64, u64, String)>,
    /// Changes of edges that the log does not have.
    pub beside: usize,
    /// Digest of the overlay's context, to compare where everyone is in touch.
    pub overlay: String,
    /// What it says that it has seen: its sequence, and the dots of local changes.
    pub seen: EdgeContext,
    /// What its records on disk come to, where that was asked for and they can be read.
    pub stored: Option<StoredObservation>,
    /// Structural jobs that wait.
    pub jobs: usize,
    /// Something that was purged may still be here.
    pub purging: bool,
    /// It stores a memory that has expired by the clock of every node.
    pub holds_expired: bool,
}

/// A partition's records, added up from the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredObservation {
    /// Digests of memories and edges as the replica holds them in memory, and as its records are.
    pub held: (u128, u128),
    pub records: (u128, u128),
    /// Embeddings in the links of the index: those that a search can get to, and all.
    pub reached: (usize, usize),
}

/// How far a space is with its splits.
#[derive(Clone, Debug)]
pub struct SplitObservation {
    pub name: String,
    pub partitions: usize,
    /// The most partitions that a map has promised it.
    pub agreed: usize,
    /// Replaced partitions, each with a node that the map still waits for.
    pub draining: Vec<(PartitionId, NodeId)>,
    /// Replaced partitions, each with a node that still has it open.
    pub parents: Vec<(PartitionId, NodeId)>,
}

/// All that is on a node's disk.
#[derive(Clone, Debug)]
pub struct DiskObservation {
    pub node: NodeId,
    pub stored: Vec<DiskEntry>,
}

/// A record or a file.
#[derive(Clone, Debug)]
pub struct DiskEntry {
    /// The family, or the path.
    pub place: String,
    /// Whose it is; none of a log, of the node itself, or of a file.
    pub partition: Option<PartitionId>,
    pub value: Vec<u8>,
}

/// A record of one group's log on one node, for log matching: read from the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogObservation {
    pub index: u64,
    pub term: u64,
    /// Checksum of the content.
    pub content: u32,
    /// Term of the entry before, when the store still has it: two entries of one index and term
    /// must agree in it.
    pub previous_term: Option<u64>,
}
