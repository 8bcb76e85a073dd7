//! Which nodes have the read replicas of each group, and how its leader brings that about. Both are pure.
//!
//! What must hold: a read replica is a learner for good, so no majority ever counts it.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{GroupId, NodeId};

use super::change::has_caught_up;
use super::mover::MOVES_PER_NODE_MAX;
use super::planner::{Health, Healths, health_of};
use crate::consensus::Members;
use crate::control::scaling::{ReaderState, ScalingChange};
use crate::control::{ClusterMap, NodeState};

/// The changes that bring the read replicas nearer to what the spaces ask for. A node fills few at a time.
pub(super) fn due(map: &ClusterMap, healths: &Healths) -> Vec<ScalingChange> {
    let mut wanted = BTreeMap::from_iter(map.groups_with_readers().map(|group| (group, 0)));
    for (space, settings) in map.scaling_spaces() {
        for place in &space.partitions {
            // Small spaces share groups.
            let count = wanted.entry(place.group).or_default();
            *count = (settings.read_replicas as usize).max(*count);
        }
    }
    let mut loads = Loads::of(map, healths);
    let change = |(group, count): (GroupId, usize)| {
        let voters = map.groups.get(&group)?.hosts();
        let mut kept = Vec::from_iter(map.readers(group).map(|(node, state)| (state, node)));
        let before = BTreeSet::from_iter(kept.iter().map(|(_, node)| *node));
        kept.retain(|(_, node)| !voters.contains(node) && !is_lost(map, healths, *node));
        kept.sort_unstable();
        let mut nodes = BTreeSet::from_iter(kept.iter().take(count).map(|(_, node)| *node));
        while nodes.len() < count
            && let Some(node) = loads.take(|it| !voters.contains(it) && !nodes.contains(it))
        {
            nodes.insert(node);
        }
        (nodes != before).then_some(ScalingChange::SetReaders(group, nodes))
    };
    wanted.into_iter().filter_map(change).collect()
}

pub(super) fn is_lost(map: &ClusterMap, healths: &Healths, node: NodeId) -> bool {
    let state = map.nodes.get(&node).map(|it| it.state);
    state == Some(NodeState::Leaving) || health_of(healths, node) == Health::Gone
}

/// For each node that takes replicas: how many it has, and how many of them are being filled.
struct Loads(BTreeMap<NodeId, (usize, usize)>);

impl Loads {
    fn of(map: &ClusterMap, healths: &Healths) -> Self {
        let usable = (map.nodes.values())
            .filter(|node| node.state.is_active() && health_of(healths, node.id) == Health::Alive);
        let mut loads = BTreeMap::from_iter(usable.map(|node| (node.id, (0, 0))));
        for group in map.groups.keys() {
            for node in map.hosts(*group) {
                loads.entry(node).and_modify(|load| load.0 += 1);
            }
            for node in map.readers_in(*group, ReaderState::Joining) {
                loads.entry(node).and_modify(|load| load.1 += 1);
            }
        }
        Self(loads)
    }

    /// The free node with the fewest replicas, unless that is busy.
    fn take(&mut self, is_free: impl Fn(&NodeId) -> bool) -> Option<NodeId> {
        let free = self.0.iter_mut().filter(|(node, _)| is_free(node));
        let (node, load) = free.min_by_key(|(_, load)| **load)?;
        (load.1 < MOVES_PER_NODE_MAX).then(|| {
            *load = (load.0 + 1, load.1 + 1);
            *node
        })
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReaderStep {
    Add(NodeId),
    Serve(NodeId),
}

/// What the leader of a group does next, once its voters are as wanted.
pub(super) fn next_step(
    mut readers: impl Iterator<Item = (NodeId, ReaderState)>,
    members: &Members,
) -> Option<ReaderStep> {
    readers.find_map(|(node, state)| {
        if !members.learners.contains(&node) && !members.voters.contains(&node) {
            return Some(ReaderStep::Add(node));
        }
        let is_level = has_caught_up(members, node);
        (is_level && state == ReaderState::Joining).then_some(ReaderStep::Serve(node))
    })
}
