//! Read replicas and automatic splits in the cluster map (ADR 0047). Field and variant order is their format.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{GroupId, NodeId, SpaceId};
use serde::{Deserialize, Serialize};

use super::map::{ClusterMap, SpaceRecord};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scaling {
    /// By root space.
    pub spaces: BTreeMap<SpaceId, ScalingSettings>,
    pub readers: BTreeMap<GroupId, Readers>,
}

/// The read replicas of a group.
pub type Readers = BTreeMap<NodeId, ReaderState>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReaderState {
    Serving,
    /// It has not caught up yet, so no read is sent to it.
    Joining,
}

/// What a space and its branches ask for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ScalingSettings {
    /// Of each partition; it may exceed the number of nodes.
    pub read_replicas: u32,
    /// 0 if partitions are not split automatically.
    pub split_bytes: u64,
}

/// Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScalingChange {
    /// `None` leaves a setting as it is.
    Set {
        space: SpaceId,
        read_replicas: Option<u32>,
        split_bytes: Option<u64>,
    },
    /// Nodes that are new among them begin as [`ReaderState::Joining`].
    SetReaders(GroupId, BTreeSet<NodeId>),
    CaughtUp(GroupId, NodeId),
}

impl ClusterMap {
    #[must_use]
    pub fn scaling_of(&self, space: &SpaceRecord) -> ScalingSettings {
        let root = self.space(space.root_name());
        let settings = root.and_then(|it| self.tenancy.scaling.spaces.get(&it.config.space));
        settings.copied().unwrap_or_default()
    }

    /// The root spaces that have read replicas or split automatically.
    pub fn scaling_spaces(&self) -> impl Iterator<Item = (&SpaceRecord, ScalingSettings)> {
        let spaces = self.tenancy.scaling.spaces.iter();
        spaces.filter_map(|(id, settings)| Some((self.spaces.get(id)?, *settings)))
    }

    /// A node that a move has made a voter is none of them.
    pub fn readers(&self, group: GroupId) -> impl Iterator<Item = (NodeId, ReaderState)> {
        let readers = self.tenancy.scaling.readers.get(&group).into_iter();
        (readers.flatten().map(|(node, state)| (*node, *state)))
            .filter(move |(node, _)| !self.replicas(group).contains(node))
    }

    pub fn readers_in(&self, group: GroupId, state: ReaderState) -> impl Iterator<Item = NodeId> {
        (self.readers(group)).filter_map(move |(node, it)| (it == state).then_some(node))
    }

    /// The voters, the preferred primary first, and then the read replicas that serve.
    #[must_use]
    pub fn serving(&self, group: GroupId) -> Vec<NodeId> {
        let readers = self.readers_in(group, ReaderState::Serving);
        self.replicas(group)
            .iter()
            .copied()
            .chain(readers)
            .collect()
    }

    pub(crate) fn groups_with_readers(&self) -> impl Iterator<Item = GroupId> {
        self.tenancy.scaling.readers.keys().copied()
    }
}
