//! The cluster map: the control plane's replicated state, held by every node.
//!
//! Applied commands change it ([`super::apply`]); routing, placement and the services read it.
//! What must hold: ids are never reused; every partition's group exists; the slot ranges of a
//! space's partitions cover all slots in order.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_core::command::ReembedPhase;
use engram_core::history::{Cursor, PinId};
use engram_core::migrate::Rule;
use engram_core::planted;
use engram_core::text::AnalyserVersion;
use engram_core::types::{
    GroupId, HashSlot, NodeId, PartitionId, Release, SlotRange, SpaceConfig, SpaceId,
};
use serde::{Deserialize, Serialize};

use super::extensions::SpaceExtensions;
use super::history::{BRANCH_SEPARATOR, MergeJob, Pinned, SpaceHistory};
use super::tenancy::Tenancy;

/// Most voters of the control group; all other nodes follow it as learners.
pub(crate) const CONTROL_VOTERS_MAX: usize = 5;

/// Random and durable: a node of another cluster is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub [u8; 16]);

/// Format of the encoded map; the first byte of every copy on disk and in snapshots.
const MAP_FORMAT: u8 = 12;

/// Why bytes are no cluster map.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MapError {
    #[error("the cluster map is empty")]
    Empty,
    #[error(
        "the cluster map has format {0}, but this release reads format {MAP_FORMAT}; run the same release on all nodes"
    )]
    Format(u8),
    #[error("the cluster map is damaged: {0}")]
    Damaged(#[from] engram_core::keys::Undecodable),
}

/// All of the control plane's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterMap {
    pub cluster: ClusterId,
    /// Control commands that this map reflects, refused ones included.
    pub index: u64,
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    pub spaces: BTreeMap<SpaceId, SpaceRecord>,
    /// Spaces that were dropped, with those of their partitions whose groups may not know it yet.
    /// Until they all do, a node with an older map finds the old space under its name, and replicas
    /// that serve it; so nobody gets the name before.
    pub dropping: BTreeMap<SpaceId, SpaceRecord>,
    pub groups: BTreeMap<GroupId, GroupRecord>,
    pub next_node: u64,
    pub next_space: u64,
    pub next_partition: u64,
    pub next_group: u64,
    pub next_mark: u64,
    pub next_move: u64,
    /// Nodes that left, with their identities: they do not come back as themselves.
    pub left: BTreeMap<NodeId, [u8; 16]>,
    /// Who votes in the control group, once a lost voter had to be replaced; see [`Self::control_voters`].
    pub control: BTreeSet<NodeId>,
    /// Every node reads what this release writes, and nobody writes anything newer (ADR 0015).
    pub release: Release,
    pub tenancy: Arc<Tenancy>,
}

/// A move of a group's replicas; never reused.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct MoveId(pub u64);

impl std::fmt::Display for MoveId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// What an operator wants of a node.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum NodeState {
    #[default]
    Active,
    /// Leads nothing and takes no new replicas.
    Draining,
    /// As draining; and while it is down, its replicas are not created elsewhere.
    Maintenance,
    /// Its replicas go elsewhere, then it leaves the cluster.
    Leaving,
}

impl NodeState {
    /// Whether it may be given replicas and leaderships.
    #[must_use]
    pub fn is_active(self) -> bool {
        self == Self::Active
    }
}

impl std::fmt::Display for ClusterId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// A node as it described itself when it last joined or restarted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub id: NodeId,
    /// Random, durable in the node's data directory.
    pub identity: [u8; 16],
    /// `host:port`, as others reach it.
    pub client_address: String,
    pub peer_address: String,
    pub http_address: String,
    pub zone: String,
    pub version: String,
    pub state: NodeState,
}

/// A space and its partitions in slot order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpaceRecord {
    pub config: SpaceConfig,
    pub replicas: u32,
    pub partitions: Vec<PartitionRecord>,
    pub local_fallback: LocalFallback,
    /// Set if the space has a keyword index.
    pub text: Option<TextSettings>,
    /// Set if the space keeps its changes.
    pub history: Option<Arc<SpaceHistory>>,
    pub extensions: Arc<SpaceExtensions>,
    /// Never in the map: set in the copy of a call that reads the past.
    #[serde(skip)]
    pub as_of: Option<Arc<Point>>,
}

/// A point in the history of a space.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Point {
    pub cursor: Cursor,
    /// Of the tag that names it.
    pub pin: Option<PinId>,
}

/// How a space treats the content of its memories (ADR 0024).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TextSettings {
    /// Its identity is the space's `embedding_model`.
    pub embedder: Option<String>,
    pub reembedding: Option<Reembedding>,
    /// The space has switched to another model at least once.
    pub is_reembedded: bool,
    /// The control group sets it, by the cluster's release (ADR 0038).
    pub analyser: AnalyserVersion,
}

/// A change of model that is under way (ADR 0025).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reembedding {
    pub target: ReembedTarget,
    /// The index of the map at which the phase was entered.
    pub round: u64,
    pub phase: ReembedPhase,
    /// Why it cannot go on; empty if it can.
    pub failure: String,
}

/// What a change of model was asked to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReembedTarget {
    pub embedder: String,
    /// The embedder's identity.
    pub model: String,
    pub dimension: u32,
    /// Memories without content may lose their vectors.
    pub drops_vectors: bool,
    /// Memories to embed at the start, for showing progress.
    pub total: u64,
}

impl TextSettings {
    #[must_use]
    pub fn new(embedder: Option<String>) -> Self {
        Self {
            embedder,
            ..Self::default()
        }
    }
}

/// What becomes of a change of an edge that names no durability when no majority answers. Variant order is stored.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum LocalFallback {
    /// It fails. Up to release 0.4 this default allowed the fallback, which nobody had asked for.
    #[default]
    Unasked,
    /// It fails. Only releases up to 0.4 wrote this.
    Refused,
    /// One replica accepts it, and the answer says so.
    Allowed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionRecord {
    pub id: PartitionId,
    pub group: GroupId,
    pub slots: SlotRange,
}

/// A data group and where its replicas belong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRecord {
    pub id: GroupId,
    /// Where its replicas are; the first is the preferred primary. They vote, unless a move is
    /// under way: then it is between these and its goal who does.
    pub replicas: Vec<NodeId>,
    /// Carries partitions of several small spaces.
    pub shared: bool,
    /// The members that it began with. Only they write its first log entry, and the same one,
    /// however late they are and wherever the group has moved since.
    pub founders: Vec<NodeId>,
    pub change: Option<MoveRecord>,
}

/// A move under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveRecord {
    pub id: MoveId,
    /// Where the replicas are to be; the first is the preferred primary.
    pub goal: Vec<NodeId>,
    /// Every node that may be a member of the group before the move has ended. None of them may
    /// delete its replica.
    pub touched: BTreeSet<NodeId>,
    pub cause: MoveCause,
    /// Milliseconds since the Unix epoch, for people.
    pub started_millis: u64,
    /// It was called off: its goal is where the replicas were.
    pub cancelled: bool,
}

/// Why a group moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MoveCause {
    Operator,
    Rebalance,
    /// A node leaves the cluster.
    Leaving,
    /// A node is dead for longer than the grace period.
    Dead,
    /// The space has another number of replicas now.
    Replicas,
}

impl ClusterMap {
    /// The bytes that are stored, put into snapshots and sent to joining nodes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut map = Cow::Borrowed(self);
        if planted!("protection-not-stored") {
            for space in map.to_mut().spaces.values_mut() {
                Arc::make_mut(&mut space.extensions).is_protected = false;
            }
        }
        postcard::serialize_with_flavor(&*map, vec![MAP_FORMAT])
            .unwrap_or_else(|error| panic!("a map of plain values is encodable: {error}"))
    }

    /// # Errors
    /// When the bytes are of another format or damaged.
    pub fn decode(bytes: &[u8]) -> Result<Self, MapError> {
        match bytes.split_first().ok_or(MapError::Empty)? {
            (&MAP_FORMAT, rest) => Ok(postcard::from_bytes(rest)?),
            (other, _) => Err(MapError::Format(*other)),
        }
    }

    /// The release whose rules apply new entries of the data groups.
    #[must_use]
    pub(crate) fn entry_release(&self) -> Release {
        self.release.max(Release::OLDEST_RUNNING)
    }

    /// The analyser of a new keyword index: the newest that every node has.
    #[must_use]
    pub fn newest_analyser(&self) -> AnalyserVersion {
        match Rule::SecondAnalyser.holds_in(self.release) {
            true => AnalyserVersion::Second,
            false => AnalyserVersion::First,
        }
    }

    /// Whether the cluster has been founded.
    #[must_use]
    pub fn is_founded(&self) -> bool {
        self.cluster != ClusterId::default()
    }

    #[must_use]
    pub(crate) fn node_by_identity(&self, identity: &[u8; 16]) -> Option<&NodeRecord> {
        self.nodes.values().find(|node| node.identity == *identity)
    }

    /// All partitions with their spaces, in order of spaces and slots.
    pub fn partitions(&self) -> impl Iterator<Item = (&SpaceRecord, PartitionRecord)> {
        self.spaces.values().flat_map(|space| {
            let partitions = space.partitions.iter();
            partitions.map(move |it| (space, *it))
        })
    }

    /// The partitions that `group` carries, with their spaces.
    pub fn partitions_of(
        &self,
        group: GroupId,
    ) -> impl Iterator<Item = (&SpaceRecord, PartitionRecord)> {
        let spaces = self.candidates(move |it| {
            let load = it.groups.get(&group);
            load.into_iter()
                .flat_map(|load| load.spaces.iter().copied())
        });
        spaces.flat_map(move |space| {
            let partitions = space.partitions.iter().filter(move |it| it.group == group);
            partitions.map(move |it| (space, *it))
        })
    }

    /// The number of [`Self::partitions`].
    #[must_use]
    pub fn partition_count(&self) -> usize {
        (self.directory()).map_or_else(|| self.partitions().count(), |it| it.partitions.len())
    }

    /// The number of [`Self::partitions_of`] a group.
    pub(super) fn partition_count_of(&self, group: GroupId) -> usize {
        match self.directory() {
            Some(directory) => {
                (directory.groups.get(&group)).map_or(0, |it| it.partitions.values().sum())
            }
            None => self.partitions_of(group).count(),
        }
    }

    /// The partitions of dropped spaces that `group` may still serve.
    pub fn dropping_of(&self, group: GroupId) -> impl Iterator<Item = PartitionId> {
        let spaces = self.dropping.values();
        let partitions = spaces.flat_map(|space| &space.partitions);
        partitions
            .filter(move |partition| partition.group == group)
            .map(|partition| partition.id)
    }

    /// The dropped space that still has this name, if there is one.
    #[must_use]
    pub fn being_dropped(&self, name: &str) -> Option<&SpaceRecord> {
        self.dropping.values().find(|it| it.config.name == name)
    }

    #[must_use]
    pub fn partition(&self, id: PartitionId) -> Option<(&SpaceRecord, PartitionRecord)> {
        let mut candidates = self.candidates(|it| it.partitions.get(&id).copied());
        candidates.find_map(|space| Some((space, *space.partitions.iter().find(|it| it.id == id)?)))
    }

    /// The nodes that vote in the control group: the first 1, 3 or 5 that joined and stay, until one of
    /// them is lost and has to be replaced (ADR 0017). From then on the map names them.
    #[must_use]
    pub fn control_voters(&self) -> Vec<NodeId> {
        if !self.control.is_empty() {
            return self.control.iter().copied().collect();
        }
        let staying = self.staying();
        if staying.is_empty() {
            // The last node keeps the control plane, whatever it was told.
            return self.nodes.keys().copied().take(1).collect();
        }
        let voters = control_voters_of(staying.len());
        staying.into_iter().take(voters).collect()
    }

    /// Nodes that are not leaving, the oldest first.
    #[must_use]
    pub fn staying(&self) -> Vec<NodeId> {
        let stays = |node: &&NodeRecord| node.state != NodeState::Leaving;
        self.nodes.values().filter(stays).map(|it| it.id).collect()
    }

    /// Copies that the spaces of a group ask for; what it has, where no space does.
    #[must_use]
    pub(crate) fn wanted_replicas(&self, group: &GroupRecord) -> usize {
        let asked = match self.directory() {
            Some(directory) => {
                (directory.groups.get(&group.id)).and_then(|it| it.partitions.keys().max().copied())
            }
            None => self
                .partitions_of(group.id)
                .map(|(space, _)| space.replicas)
                .max(),
        };
        asked.map_or(group.replicas.len(), |replicas| replicas as usize)
    }

    /// Nodes that hold, or may hold, a replica of `group`: read replicas and those of a move under way included.
    #[must_use]
    pub fn hosts(&self, group: GroupId) -> BTreeSet<NodeId> {
        let voters = self
            .groups
            .get(&group)
            .into_iter()
            .flat_map(GroupRecord::hosts);
        voters.chain(self.readers(group).map(|it| it.0)).collect()
    }

    /// Some group that has, or may have, a replica on `node`; none when the node is empty.
    #[must_use]
    pub(crate) fn group_on(&self, node: NodeId) -> Option<GroupId> {
        let mut groups = self.groups.values();
        let found = groups.find(|group| self.hosts(group.id).contains(&node));
        found.map(|group| group.id)
    }

    /// Checks what must hold of every map.
    ///
    /// # Panics
    /// When it does not: the map was changed by something else than its commands.
    pub fn validate(&self) {
        self.validate_directory();
        let (mut partitions, mut last) = (BTreeSet::new(), None);
        for space in self.spaces.values() {
            let mut next = 0;
            for partition in &space.partitions {
                let is_split = !space.splits().replaced.is_empty();
                assert!(
                    partitions.insert(partition.id)
                        && (is_split || last.replace(partition.id) < Some(partition.id)),
                    "partition {} is out of order",
                    partition.id
                );
                assert!(
                    partition.id.0 < self.next_partition,
                    "a partition id was never assigned"
                );
                assert!(
                    self.groups.contains_key(&partition.group),
                    "partition without a group"
                );
                assert!(
                    partition.slots.start == next,
                    "a gap in the slots of a space"
                );
                next = partition.slots.end;
            }
            assert!(
                next == SlotRange::ALL.end,
                "the slots of a space are not covered"
            );
        }
        for partition in self
            .pending_children()
            .map(|it| it.1)
            .chain(self.draining())
        {
            assert!(
                partitions.insert(partition.id) && self.groups.contains_key(&partition.group),
                "partition {} of a split is there twice, or has no group",
                partition.id
            );
        }
        for space in self.dropping.values() {
            assert!(!space.partitions.is_empty(), "a dropped space is over");
            let name = &space.config.name;
            assert!(self.space(name).is_none(), "a name that is taken twice");
            for partition in &space.partitions {
                assert!(
                    partitions.insert(partition.id),
                    "partition {} twice",
                    partition.id
                );
                assert!(
                    self.groups.contains_key(&partition.group),
                    "a partition is being dropped from no group"
                );
            }
        }
        for group in self.groups.values() {
            assert!(group.id.0 < self.next_group, "group id was never given out");
            assert!(!group.replicas.is_empty(), "a group without replicas");
            let known = |node: &NodeId| self.nodes.contains_key(node);
            assert!(
                self.hosts(group.id).iter().all(known),
                "a replica on an unknown node"
            );
            let distinct =
                |nodes: &[NodeId]| nodes.iter().collect::<BTreeSet<_>>().len() == nodes.len();
            assert!(distinct(&group.replicas), "two replicas on one node");
            if let Some(change) = &group.change {
                assert!(change.id.0 < self.next_move, "move id was never given out");
                assert!(
                    !change.goal.is_empty() && distinct(&change.goal),
                    "a move has no target or a duplicate target"
                );
                let nodes = group.replicas.iter().chain(&change.goal);
                assert!(
                    nodes.into_iter().all(|node| change.touched.contains(node)),
                    "a move touches all its nodes"
                );
            }
        }
        assert!(
            self.nodes
                .values()
                .all(|node| node.release().max(Release::OLDEST_RUNNING) >= self.release),
            "a node is older than the cluster's release"
        );
        for node in self.left.keys() {
            assert!(!self.nodes.contains_key(node), "a node that left is there");
        }
        assert!(
            self.control
                .iter()
                .all(|node| self.nodes.contains_key(node)),
            "a removed node is still a voter"
        );
    }

    #[must_use]
    pub fn space(&self, name: &str) -> Option<&SpaceRecord> {
        let mut candidates = self.candidates(|it| it.named(name));
        candidates.find(|space| space.config.name == name)
    }

    /// Nodes that hold a replica of `group`, the preferred primary first.
    #[must_use]
    pub fn replicas(&self, group: GroupId) -> &[NodeId] {
        self.groups.get(&group).map_or(&[], |group| &group.replicas)
    }
}

impl NodeRecord {
    /// What it runs. A version that says nothing of use reads the first release at most.
    #[must_use]
    pub fn release(&self) -> Release {
        Release::of(&self.version).unwrap_or_default()
    }
}

/// How many of so many nodes vote in the control group.
#[must_use]
pub(crate) fn control_voters_of(nodes: usize) -> usize {
    match nodes {
        0..=2 => 1,
        3..=4 => 3,
        5 if planted!("five-nodes-three-voters") => 3,
        _ => CONTROL_VOTERS_MAX,
    }
}

impl GroupRecord {
    /// Nodes that hold, or may hold, a replica.
    #[must_use]
    pub fn hosts(&self) -> BTreeSet<NodeId> {
        let moving = self.change.iter().flat_map(|change| &change.touched);
        self.replicas.iter().chain(moving).copied().collect()
    }

    /// Where the replicas are to be when all that is under way has ended.
    #[must_use]
    pub fn settled(&self) -> &[NodeId] {
        self.change
            .as_ref()
            .map_or(&self.replicas, |change| &change.goal)
    }
}

impl SpaceRecord {
    /// Its own name, or that of the space that it is a branch of.
    #[must_use]
    pub fn root_name(&self) -> &str {
        let name = self.config.name.as_str();
        name.split_once(BRANCH_SEPARATOR)
            .map_or(name, |(root, _)| root)
    }

    /// The parent of a branch, and the fork in it.
    #[must_use]
    pub fn parent(&self) -> Option<&(SpaceId, Pinned)> {
        self.history.as_ref()?.parent.as_ref()
    }

    #[must_use]
    pub fn merge_job(&self) -> Option<&MergeJob> {
        self.history.as_ref()?.merge.as_ref()
    }

    /// The name of the embedder that the space's vectors come from.
    #[must_use]
    pub fn embedder(&self) -> Option<&str> {
        self.text.as_ref()?.embedder.as_deref()
    }

    /// Whether the space's vectors come from this embedder with this identity.
    #[must_use]
    pub fn has_embedder(&self, embedder: &str, model: &str) -> bool {
        self.embedder() == Some(embedder) && self.config.embedding_model == model
    }

    /// `None` without a keyword index.
    #[must_use]
    pub fn analyser(&self) -> Option<AnalyserVersion> {
        self.text.as_ref().map(|text| text.analyser)
    }

    #[must_use]
    pub fn reembedding(&self) -> Option<&Reembedding> {
        self.text.as_ref()?.reembedding.as_ref()
    }

    #[must_use]
    pub fn is_reembedded(&self) -> bool {
        self.text.as_ref().is_some_and(|text| text.is_reembedded)
    }

    /// The partition that owns `slot`; in a scope, the scope's.
    ///
    /// # Panics
    /// When the partitions do not cover all slots, which [`ClusterMap`] rules out.
    #[must_use]
    pub fn partition_of(&self, slot: HashSlot) -> PartitionRecord {
        let owner = self
            .partitions
            .iter()
            .find(|partition| self.slots_sought_in(**partition).contains(slot));
        *owner.unwrap_or_else(|| panic!("no partition of {} owns {slot:?}", self.config.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::apply::apply;
    use crate::control::{ControlCommand, samples};

    #[test]
    fn the_second_analyser_waits_for_the_upgrade_and_survives_encoding() {
        let mut map = ClusterMap::default();
        apply(&mut map, &samples::init());
        let create = |name: &str| {
            ControlCommand::CreateTextSpace(samples::space(name, &[&[1]]), TextSettings::default())
        };
        let index = ControlCommand::IndexKeywords { space: SpaceId(1) };
        let analysers = |map: &ClusterMap| {
            let decoded = ClusterMap::decode(&map.encode()).unwrap();
            assert_eq!(decoded, *map);
            Vec::from_iter(decoded.spaces.values().filter_map(SpaceRecord::analyser))
        };
        let [first, second] = [AnalyserVersion::First, AnalyserVersion::Second];

        map.release = Release::SECOND;
        apply(&mut map, &create("old"));
        apply(&mut map, &index);
        map.release = Release::THIRD;
        apply(&mut map, &create("new"));
        assert_eq!(analysers(&map), [first, second]);
        apply(&mut map, &index);
        assert_eq!(analysers(&map), [second, second]);
    }
}
