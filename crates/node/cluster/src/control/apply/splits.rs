//! Applies the steps of a split to the cluster map.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_core::limits::PARTITIONS_MAX;
use engram_core::split::divide;
use engram_core::types::{NodeId, PartitionId, SlotRange, SpaceId};

use super::{Outcome, check_placement, check_room, free_unused_groups, new_group, take};
use crate::control::command::{ControlOutcome, ControlRefusal};
use crate::control::map::{ClusterMap, PartitionRecord, SpaceRecord};
use crate::control::splits::{SplitChange, Splits};

fn splits_of(space: &mut SpaceRecord) -> &mut Splits {
    &mut Arc::make_mut(&mut space.extensions).splits
}

/// Refuses what would change the family of a space, or all of its records, while it is being copied.
pub(super) fn check_not_splitting(space: &SpaceRecord, what: &str) -> Result<(), ControlRefusal> {
    if space.splits().pending.is_empty() {
        return Ok(());
    }
    let name = &space.config.name;
    let reason =
        format!("space {name:?} cannot {what} while it is being split; wait for that to finish");
    Err(ControlRefusal::NotPossible { reason })
}

pub(super) fn change(map: &mut ClusterMap, id: SpaceId, change: &SplitChange) -> Outcome {
    let name = id.to_string();
    let root = map.spaces.get(&id).cloned();
    let root = root.ok_or(ControlRefusal::UnknownSpace { name })?;
    let family = Vec::from_iter(map.family(&root).map(|space| space.config.space));
    match change {
        SplitChange::Start(placement) if placement.len() == root.target_partitions() => {}
        SplitChange::Start(placement) => {
            check_split(map, &root, placement.len())?;
            check_placement(map, placement, root.replicas)?;
            let ranges = Vec::from_iter(root.partitions.iter().map(|place| place.slots));
            // The placement has an entry for each partition that stays whole, too.
            let mut nodes = placement.iter();
            for (index, parts) in divide(&ranges, placement.len()).into_iter().enumerate() {
                let parts = Vec::from_iter(parts.into_iter().zip(&mut nodes));
                start(map, &family, index, &parts);
            }
        }
        SplitChange::Cut(parent, at, nodes) => {
            let index = root.partitions.iter().position(|it| it.id == *parent);
            if let Some(index) = index.filter(|_| !root.splits().pending.contains_key(parent)) {
                let SlotRange { start: first, end } = root.partitions[index].slots;
                if !(first + 1..end).contains(at) {
                    let reason = format!("partition {parent} cannot be cut at slot {at}");
                    return Err(ControlRefusal::NotPossible { reason });
                }
                check_split(map, &root, root.partitions.len() + 1)?;
                check_placement(map, nodes, root.replicas)?;
                let halves =
                    [(first, *at), (*at, end)].map(|(start, end)| SlotRange { start, end });
                start(
                    map,
                    &family,
                    index,
                    &Vec::from_iter(halves.into_iter().zip(nodes)),
                );
            }
        }
        SplitChange::Switch(parent) => {
            let place = root.partitions.iter().find(|place| place.id == *parent);
            if let Some(place) = place.filter(|_| root.splits().pending.contains_key(parent)) {
                switch(map, &family, *place);
            }
        }
        SplitChange::Drained(parent, node) => {
            if let Some(root) = map.spaces.get_mut(&id) {
                let draining = &mut splits_of(root).draining;
                draining.get_mut(parent).map(|nodes| nodes.remove(node));
                draining.retain(|_, nodes| !nodes.is_empty());
            }
            free_unused_groups(map);
        }
    }
    Ok(ControlOutcome::Done)
}

/// Whether a split of this space into so many partitions can start.
///
/// # Errors
/// With the reason and the next step.
pub fn check_split(
    map: &ClusterMap,
    root: &SpaceRecord,
    wanted: usize,
) -> Result<(), ControlRefusal> {
    let (name, have) = (&root.config.name, root.partitions.len());
    let not_possible = |reason| Err(ControlRefusal::NotPossible { reason });
    if root.parent().is_some() {
        let root = root.root_name();
        return not_possible(format!(
            "a branch has the partitions of its space; split {root:?}"
        ));
    }
    check_not_splitting(root, "get another number of partitions")?;
    if !(have..=PARTITIONS_MAX as usize).contains(&wanted) {
        let reason = format!(
            "partitions is {wanted}; it must be between {have} and {PARTITIONS_MAX}, because partitions can be split but not merged"
        );
        return Err(ControlRefusal::InvalidConfig { reason });
    }
    let is_busy = |space: &SpaceRecord| {
        let is_pinning = space
            .history
            .as_ref()
            .is_some_and(|it| !it.reserved.is_empty());
        is_pinning || space.merge_job().is_some() || space.reembedding().is_some()
    };
    let is_dropped_branch = |space: &SpaceRecord| space.root_name() == name;
    if map.family(root).any(is_busy) || map.dropping.values().any(is_dropped_branch) {
        return not_possible(format!(
            "space {name:?} is changing its model, its tags or its branches; wait for that to finish"
        ));
    }
    check_room(map, (wanted - have) * map.family(root).count())
}

/// Begins to divide the partition at this index into these parts, each with its nodes.
fn start(
    map: &mut ClusterMap,
    family: &[SpaceId],
    index: usize,
    parts: &[(SlotRange, &Vec<NodeId>)],
) {
    if parts.len() == 1 {
        return;
    }
    let groups = Vec::from_iter(parts.iter().map(|(_, nodes)| new_group(map, nodes, false)));
    for member in family {
        let child = |((slots, _), group): (&(SlotRange, _), &_)| PartitionRecord {
            id: PartitionId(take(&mut map.next_partition)),
            group: *group,
            slots: *slots,
        };
        let children = parts.iter().zip(&groups).map(child).collect();
        if let Some(space) = map.spaces.get_mut(member) {
            let parent = space.partitions[index].id;
            splits_of(space).pending.insert(parent, children);
        }
    }
}

fn switch(map: &mut ClusterMap, family: &[SpaceId], parent: PartitionRecord) {
    let hosts: BTreeSet<NodeId> = map.hosts(parent.group);
    for member in family {
        let Some(mut space) = map.spaces.remove(member) else {
            continue;
        };
        let index = space
            .partitions
            .partition_point(|it| it.slots.start < parent.slots.start);
        let place = space.partitions[index];
        let splits = splits_of(&mut space);
        let children = splits.pending.remove(&place.id).unwrap_or_default();
        splits.replaced.push(place);
        if place.id == parent.id {
            splits.draining.insert(parent.id, hosts.clone());
        }
        space.partitions.splice(index..=index, children);
        if let Some(mut history) = space.history.take() {
            let pins = Arc::make_mut(&mut history);
            for tag in pins.tags.values_mut() {
                tag.cursor.positions = space.inherit(&tag.cursor.positions);
            }
            // The parent comes first in the family, so it has switched.
            if let Some((of, fork)) = &mut pins.parent
                && let Some(forked) = map.spaces.get(of)
            {
                fork.cursor.positions = forked.inherit(&fork.cursor.positions);
            }
            space.history = Some(history);
        }
        map.spaces.insert(*member, space);
    }
}
