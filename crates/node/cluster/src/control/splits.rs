//! Splits in the cluster map (ADR 0029). Field and variant order is the format of the map and of the
//! control log.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::history::Cursor;
use engram_core::types::{GroupId, NodeId, PartitionId, SlotRange};
use serde::{Deserialize, Serialize};

use super::map::{ClusterMap, PartitionRecord, SpaceRecord};

/// The partitions that a space is about to have, and those that it had.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Splits {
    /// The children that are to replace a partition, in slot order.
    pub pending: BTreeMap<PartitionId, Vec<PartitionRecord>>,
    /// Kept for ever, because cursors, session tokens and devices name them.
    pub replaced: Vec<PartitionRecord>,
    /// In a root space: the nodes that may still hold edge changes for a replaced partition or for
    /// its branches.
    pub draining: BTreeMap<PartitionId, BTreeSet<NodeId>>,
}

/// A change of the [`Splits`] of a root space and its branches. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitChange {
    /// The nodes of each partition that the space is to have; the first is the preferred primary.
    Start(Vec<Vec<NodeId>>),
    /// The parent is retired, and its children take its place.
    Switch(PartitionId),
    /// The node holds nothing any more that the children lack.
    Drained(PartitionId, NodeId),
    /// Splits one partition before this slot, onto these nodes. Releases before 0.3 do not read it.
    Cut(PartitionId, u16, [Vec<NodeId>; 2]),
}

fn lies_within(inner: SlotRange, outer: SlotRange) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

impl SpaceRecord {
    #[must_use]
    pub fn splits(&self) -> &Splits {
        &self.extensions.splits
    }

    /// The number of its partitions once the split that is under way has ended.
    #[must_use]
    pub fn target_partitions(&self) -> usize {
        let added = self.splits().pending.values().map(|it| it.len() - 1);
        self.partitions.len() + added.sum::<usize>()
    }

    /// The partitions that have these slots now.
    pub fn partitions_within(&self, slots: SlotRange) -> impl Iterator<Item = PartitionRecord> {
        let places = self.partitions.iter().copied();
        places.filter(move |place| lies_within(place.slots, slots))
    }

    /// A partition, then those that had its slots before, the latest first.
    pub fn lineage(&self, place: PartitionRecord) -> impl Iterator<Item = PartitionId> {
        let replaced = self.splits().replaced.iter().rev();
        let ancestors = replaced.filter(move |it| lies_within(place.slots, it.slots));
        std::iter::once(place.id).chain(ancestors.map(|it| it.id))
    }

    /// Gives each partition the value that `known` has for it or for its latest ancestor.
    pub fn inherit<T: Clone>(&self, known: &BTreeMap<PartitionId, T>) -> BTreeMap<PartitionId, T> {
        let inherited = |place: &PartitionRecord| {
            let value = self.lineage(*place).find_map(|id| known.get(&id))?;
            Some((place.id, value.clone()))
        };
        self.partitions.iter().filter_map(inherited).collect()
    }

    /// A cursor of any time for the partitions of today; `None` if it is not one of this space.
    #[must_use]
    pub fn translate(&self, cursor: &Cursor) -> Option<Cursor> {
        let mut translated = cursor.clone();
        translated.positions = self.inherit(&cursor.positions);
        (translated.positions.len() == self.partitions.len()).then_some(translated)
    }
}

impl ClusterMap {
    /// A root space and its branches, parents first.
    pub fn family<'a>(&'a self, member: &'a SpaceRecord) -> impl Iterator<Item = &'a SpaceRecord> {
        self.family_named(member.root_name())
    }

    /// As [`Self::family`], by the name of the root.
    pub fn family_named<'a>(&'a self, root: &'a str) -> impl Iterator<Item = &'a SpaceRecord> {
        let spaces = self.candidates(move |it| it.family(root));
        spaces.filter(move |space| space.root_name() == root)
    }

    /// The spaces that are being split, or have been.
    pub fn split_spaces(&self) -> impl Iterator<Item = &SpaceRecord> {
        let spaces = self.candidates(|it| it.split.iter().copied());
        spaces.filter(|space| *space.splits() != Splits::default())
    }

    /// Children that have not taken their parent's place yet.
    pub fn pending_children(&self) -> impl Iterator<Item = (&SpaceRecord, PartitionRecord)> {
        self.split_spaces().flat_map(|space| {
            let children = space.splits().pending.values().flatten();
            children.map(move |child| (space, *child))
        })
    }

    /// The group of a partition, or of a pending child.
    #[must_use]
    pub fn group_of(&self, id: PartitionId) -> Option<GroupId> {
        let child = || self.pending_children().find(|(_, it)| it.id == id);
        Some(self.partition(id).or_else(child)?.1.group)
    }

    /// A partition that a split has replaced, and its space as it is now.
    #[must_use]
    pub fn replaced(&self, id: PartitionId) -> Option<(&SpaceRecord, PartitionRecord)> {
        self.all_replaced().find(|(_, place)| place.id == id)
    }

    pub fn all_replaced(&self) -> impl Iterator<Item = (&SpaceRecord, PartitionRecord)> {
        self.split_spaces().flat_map(|space| {
            let replaced = space.splits().replaced.iter();
            replaced.map(move |place| (space, *place))
        })
    }

    /// The replaced partitions of a family that had the slots of `parent`.
    pub fn replaced_with<'a>(
        &'a self,
        root: &'a SpaceRecord,
        parent: PartitionId,
    ) -> impl Iterator<Item = PartitionRecord> + 'a {
        let parent = root.splits().replaced.iter().find(|it| it.id == parent);
        let replaced = self.family(root).flat_map(|space| &space.splits().replaced);
        (replaced.copied()).filter(move |place| parent.is_some_and(|it| it.slots == place.slots))
    }

    /// Replaced partitions that cannot be dropped yet.
    pub fn draining(&self) -> impl Iterator<Item = PartitionRecord> {
        self.split_spaces().flat_map(|root| {
            let parents = root.splits().draining.keys();
            parents.flat_map(|parent| self.replaced_with(root, *parent))
        })
    }

    /// Whether replicas of an ancestor may still hold edge changes for this partition.
    #[must_use]
    pub fn awaits_edges(&self, id: PartitionId) -> bool {
        let Some((space, place)) = self.partition(id) else {
            return true;
        };
        let is_draining = |ancestor| self.draining().any(|it| it.id == ancestor);
        space.lineage(place).skip(1).any(is_draining)
    }
}
