//! Applying control commands: a pure function of the map and the command.
//!
//! Called by [`super::machine`] on every replica, in log order. What must hold: a refused command
//! changes nothing but the count of commands; ids are given out in order and never again; the same
//! commands give the same map everywhere.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_core::limits::{PARTITIONS_MAX, REPLICAS_MAX};
use engram_core::migrate::Rule;
use engram_core::planted;
use engram_core::transaction::Numbering;
use engram_core::types::{
    GroupId, MarkId, NodeId, PartitionId, Release, SlotRange, SpaceConfig, SpaceId,
};

use super::command::{
    ControlCommand, ControlOutcome, ControlRefusal, ControlReply, NewSpace, NodeDescription,
};
use super::history::SpaceHistory;
use super::map::{
    CONTROL_VOTERS_MAX, ClusterId, ClusterMap, GroupRecord, LocalFallback, NodeRecord,
    PartitionRecord, SpaceRecord, TextSettings,
};

mod extensions;
mod history;
mod moves;
mod reembed;
mod scaling;
mod splits;
mod tenancy;

pub use splits::check_split;
pub use tenancy::KEYS_MAX;

/// Groups that small spaces share, per number of replicas. A group costs memory and ticks, and
/// batches its own writes only: many small spaces do better in few groups.
pub(crate) const SHARED_GROUPS_MAX: usize = 16;
/// Nodes of one cluster.
pub(crate) const NODES_MAX: usize = 1_024;
/// Spaces of one cluster.
pub const SPACES_MAX: usize = 131_072;
/// Partitions of all spaces.
pub(crate) const CLUSTER_PARTITIONS_MAX: usize = 262_144;
/// Longest address, zone or version of a node, in bytes.
pub(crate) const NODE_TEXT_BYTES_MAX: usize = 256;

type Outcome = Result<ControlOutcome, ControlRefusal>;

/// Applies one command.
pub fn apply(map: &mut ClusterMap, command: &ControlCommand) -> ControlReply {
    map.index += 1;
    let outcome = match command {
        ControlCommand::InitCluster { cluster, founder } => init_cluster(map, *cluster, founder),
        _ if !map.is_founded() => Err(ControlRefusal::NotInitialized),
        ControlCommand::RegisterNode(node) => register_node(map, node),
        ControlCommand::CreateSpace(space) => create_space(map, space, None, None),
        ControlCommand::CreateTextSpace(space, text) => create_space(map, space, Some(text), None),
        ControlCommand::CreateSpaceWithHistory(space, text, retention) => {
            create_space(map, space, text.as_ref(), Some(*retention))
        }
        ControlCommand::ChangeHistory(space, change) => history::change(map, *space, change),
        ControlCommand::Split(space, change) => splits::change(map, *space, change),
        ControlCommand::CreateRefractorySpace(space, text, retention, millis, restore) => {
            create_space(map, space, text.as_ref(), *retention).and_then(|created| {
                extensions::of_new_space(map, created, (*millis, restore.as_ref()))
            })
        }
        ControlCommand::ChangeExtensions(space, change) => extensions::change(map, *space, change),
        ControlCommand::ChangeTenancy(change) => tenancy::change(map, change),
        ControlCommand::IndexKeywords { space } => index_keywords(map, *space),
        ControlCommand::StartReembed { space, target } => reembed::start(map, *space, target),
        ControlCommand::AdvanceReembed {
            space,
            round,
            next,
            failure,
        } => reembed::advance(map, *space, *round, *next, failure),
        ControlCommand::CancelReembed { space } => reembed::cancel(map, *space),
        ControlCommand::DropSpace { name } => drop_space(map, name),
        ControlCommand::FinishDrop {
            partition,
            frees_groups,
        } => Ok(finish_drop(map, *partition, *frees_groups)),
        ControlCommand::AllocateMark => {
            let mark = take(&mut map.next_mark);
            Ok(ControlOutcome::MarkAllocated { mark: MarkId(mark) })
        }
        ControlCommand::SetNodeState { node, state } => moves::set_state(map, *node, *state),
        ControlCommand::RemoveNode { node } => moves::remove_node(map, *node),
        ControlCommand::StartMove(new) => moves::start(map, new),
        ControlCommand::CancelMove { group, id } => Ok(moves::cancel(map, *group, *id)),
        ControlCommand::FinishMove { group, id } => Ok(moves::finish(map, *group, *id)),
        ControlCommand::PreferPrimary { group, node } => moves::prefer(map, *group, *node),
        ControlCommand::AlterSpace { name, replicas } => moves::alter_space(map, name, *replicas),
        ControlCommand::SetVoters { expected, voters } => set_voters(map, expected, voters),
        ControlCommand::FinishUpgrade { to } => finish_upgrade(map, *to),
    };
    if matches!(
        command,
        ControlCommand::DropSpace { .. }
            | ControlCommand::FinishDrop { .. }
            | ControlCommand::FinishMove { .. }
            | ControlCommand::Split(..)
    ) {
        scaling::prune(map);
    }
    ControlReply {
        index: map.index,
        outcome,
    }
}

fn space_of(map: &mut ClusterMap, id: SpaceId) -> Result<&mut SpaceRecord, ControlRefusal> {
    let unknown = || ControlRefusal::UnknownSpace {
        name: id.to_string(),
    };
    map.spaces.get_mut(&id).ok_or_else(unknown)
}

fn not_possible<T>(reason: impl Into<String>) -> Result<T, ControlRefusal> {
    Err(ControlRefusal::NotPossible {
        reason: reason.into(),
    })
}

fn take(next: &mut u64) -> u64 {
    let id = *next;
    *next += 1;
    id
}

fn init_cluster(map: &mut ClusterMap, cluster: ClusterId, founder: &NodeDescription) -> Outcome {
    if map.is_founded() && map.cluster != cluster {
        let reason = format!("this cluster is {}, not {cluster}", map.cluster);
        return Err(ControlRefusal::OtherCluster { reason });
    }
    if cluster == ClusterId::default() {
        return Err(ControlRefusal::OtherCluster {
            reason: "a cluster id must not be zero".into(),
        });
    }
    check_node(founder)?;
    if !map.is_founded() {
        map.cluster = cluster;
        map.release = Release::of(&founder.version).unwrap_or_default();
        for next in [
            &mut map.next_node,
            &mut map.next_space,
            &mut map.next_partition,
            &mut map.next_group,
            &mut map.next_mark,
            &mut map.next_move,
        ] {
            // 0 means "none" on the wire, and group 0 is the control plane's.
            *next = 1;
        }
    }
    register_node(map, founder)
}

fn set_voters(
    map: &mut ClusterMap,
    expected: &BTreeSet<NodeId>,
    voters: &BTreeSet<NodeId>,
) -> Outcome {
    if map.control == *voters {
        return Ok(ControlOutcome::Done);
    }
    if !map.control_voters().iter().eq(expected) {
        let reason = "others vote in the control group by now".into();
        return Err(ControlRefusal::Conflict { reason });
    }
    let known = |node: &NodeId| map.nodes.contains_key(node);
    if voters.len().is_multiple_of(2)
        || voters.len() > CONTROL_VOTERS_MAX
        || !voters.iter().all(known)
    {
        let reason = format!("{voters:?} cannot be the voters of the control group");
        return Err(ControlRefusal::NotPossible { reason });
    }
    map.control.clone_from(voters);
    Ok(ControlOutcome::Done)
}

/// Decided here, since a node may go back to the older release at any time before.
fn finish_upgrade(map: &mut ClusterMap, to: Release) -> Outcome {
    // A node that is still listed with 0.4 or earlier has stopped, and cannot register with that again.
    let older = |node: &&NodeRecord| node.release() < to && to != Release::OLDEST_RUNNING;
    if let Some(node) = map.nodes.values().find(older)
        && !planted!("upgrade-not-checked-again")
    {
        let reason = format!("node {} runs {}, not {to} or later", node.id, node.version);
        return Err(ControlRefusal::NotPossible { reason });
    }
    map.release = map.release.max(to);
    Ok(ControlOutcome::Done)
}

fn check_node(node: &NodeDescription) -> Result<(), ControlRefusal> {
    let invalid = |reason: String| Err(ControlRefusal::InvalidNode { reason });
    if node.identity == [0; 16] {
        return invalid("a node's identity must not be zero".into());
    }
    let addresses = [&node.client_address, &node.peer_address, &node.http_address];
    for address in addresses {
        let port = address
            .rsplit_once(':')
            .map(|(host, port)| (host, port.parse::<u16>()));
        if !matches!(port, Some((host, Ok(1..))) if !host.is_empty()) {
            return invalid(format!("{address:?} is not of the form HOST:PORT"));
        }
    }
    let texts = addresses.into_iter().chain([&node.zone, &node.version]);
    for text in texts {
        if text.len() > NODE_TEXT_BYTES_MAX {
            return invalid(format!(
                "{text:?} is longer than {NODE_TEXT_BYTES_MAX} bytes"
            ));
        }
    }
    Ok(())
}

fn register_node(map: &mut ClusterMap, node: &NodeDescription) -> Outcome {
    check_node(node)?;
    if let Some((id, _)) = map.left.iter().find(|(_, it)| **it == node.identity) {
        let reason = format!(
            "node {id} was removed from the cluster: start it with an empty data directory"
        );
        return Err(ControlRefusal::InvalidNode { reason });
    }
    let known = map.node_by_identity(&node.identity);
    let state = known.map(|record| record.state).unwrap_or_default();
    let known = known.map(|record| record.id);
    if known.is_none() && map.nodes.len() >= NODES_MAX {
        return Err(ControlRefusal::Limit {
            reason: format!("a cluster can have at most {NODES_MAX} nodes"),
        });
    }
    let id = known.unwrap_or(NodeId(map.next_node));
    let node = node.clone();
    let record = NodeRecord {
        id,
        identity: node.identity,
        client_address: node.client_address,
        peer_address: node.peer_address,
        http_address: node.http_address,
        zone: node.zone,
        version: node.version,
        state,
    };
    if record.release() < map.release {
        let (version, of) = (record.version, map.release);
        let reason =
            format!("the node runs {version}, but the cluster is at release {of}: upgrade it");
        return Err(ControlRefusal::InvalidNode { reason });
    }
    if known.is_none() {
        map.next_node += 1;
    }
    map.nodes.insert(id, record);
    Ok(ControlOutcome::NodeRegistered {
        node: id,
        known: known.is_some(),
    })
}

fn index_keywords(map: &mut ClusterMap, id: SpaceId) -> Outcome {
    let analyser = map.newest_analyser();
    let space = space_of(map, id)?;
    if space.text.is_none() {
        history::check_unpinned(space, "get a keyword index")?;
    }
    space.text.get_or_insert_default();
    // Branches move with their space, so that their answers stay comparable.
    change_family(map, id, |member| {
        member
            .text
            .iter_mut()
            .for_each(|text| text.analyser = analyser);
    });
    Ok(ControlOutcome::Done)
}

/// Changes a space together with its root and all branches of that.
fn change_family(map: &mut ClusterMap, member: SpaceId, change: impl Fn(&mut SpaceRecord)) {
    let family = map
        .spaces
        .get(&member)
        .into_iter()
        .flat_map(|it| map.family(it));
    for id in Vec::from_iter(family.map(|it| it.config.space)) {
        map.spaces.entry(id).and_modify(&change);
    }
}

fn create_space(
    map: &mut ClusterMap,
    space: &NewSpace,
    text: Option<&TextSettings>,
    retention_millis: Option<u64>,
) -> Outcome {
    if let Some(existing) = map.space(&space.config.name) {
        let has_grown = map.scaling_of(existing).split_bytes > 0
            && existing.partitions.len() > space.placement.len();
        let difference = || difference(existing, space, has_grown);
        return match text_difference(existing, text).or_else(difference) {
            None => {
                // A repeated proposal of the creator itself carries the seed that it drew.
                let seed = space.config.index.level_seed;
                let existed =
                    existing.config.index.level_seed != seed && !planted!("creation-not-exclusive");
                Ok(ControlOutcome::SpaceCreated {
                    space: existing.config.space,
                    existed,
                })
            }
            Some(reason) => Err(ControlRefusal::SpaceExistsDifferent { reason }),
        };
    }
    check_space(map, space)?;
    if map.being_dropped(&space.config.name).is_some() {
        let name = space.config.name.clone();
        return Err(ControlRefusal::SpaceBeingDropped { name });
    }
    check_room(map, space.placement.len())?;
    let id = SpaceId(take(&mut map.next_space));
    let slots = SlotRange::split_evenly(space.placement.len() as u32);
    let mut partitions = Vec::with_capacity(slots.len());
    for (slots, nodes) in slots.into_iter().zip(&space.placement) {
        let group = if space.placement.len() == 1 {
            shared_group(map, nodes)
        } else {
            new_group(map, nodes, false)
        };
        let id = PartitionId(take(&mut map.next_partition));
        partitions.push(PartitionRecord { id, group, slots });
    }
    let config = SpaceConfig {
        space: id,
        ..space.config.clone()
    };
    let text = text.map(|text| TextSettings {
        analyser: map.newest_analyser(),
        ..text.clone()
    });
    let extensions = Arc::new(super::extensions::SpaceExtensions {
        numbering: Arc::new(Numbering {
            is_short: Rule::ShortIds.holds_in(map.release),
            ..Numbering::default()
        }),
        ..Default::default()
    });
    map.spaces.insert(
        id,
        SpaceRecord {
            config,
            replicas: space.replicas,
            partitions,
            local_fallback: space.local_fallback,
            text,
            history: retention_millis.map(|millis| Arc::new(SpaceHistory::new(millis))),
            extensions,
            as_of: None,
        },
    );
    Ok(ControlOutcome::SpaceCreated {
        space: id,
        existed: false,
    })
}

/// The limits on spaces and on partitions. Replicas of earlier releases must refuse the same commands.
fn limits(map: &ClusterMap) -> (usize, usize) {
    match Rule::MoreSpaces.holds_in(map.release) {
        true => (SPACES_MAX, CLUSTER_PARTITIONS_MAX),
        false => (16_384, 65_536),
    }
}

fn check_room(map: &ClusterMap, partitions: usize) -> Result<(), ControlRefusal> {
    let (spaces_max, partitions_max) = limits(map);
    if map.spaces.len() + map.dropping.len() >= spaces_max {
        return Err(ControlRefusal::Limit {
            reason: format!("a cluster can have at most {spaces_max} spaces"),
        });
    }
    if map.partition_count() + map.pending_children().count() + partitions > partitions_max {
        let reason = format!("a cluster can have at most {partitions_max} partitions");
        return Err(ControlRefusal::Limit { reason });
    }
    Ok(())
}

fn check_space(map: &ClusterMap, space: &NewSpace) -> Result<(), ControlRefusal> {
    let config = |reason: String| ControlRefusal::InvalidConfig { reason };
    space
        .config
        .check()
        .map_err(|error| config(error.to_string()))?;
    let partitions = space.placement.len();
    if !(1..=PARTITIONS_MAX as usize).contains(&partitions) {
        return Err(config(format!(
            "partitions is {partitions}; it must be between 1 and {PARTITIONS_MAX}"
        )));
    }
    if !(1..=REPLICAS_MAX).contains(&space.replicas) {
        let replicas = space.replicas;
        return Err(config(format!(
            "replicas is {replicas}; it must be between 1 and {REPLICAS_MAX}"
        )));
    }
    check_placement(map, &space.placement, space.replicas)
}

fn check_placement(
    map: &ClusterMap,
    partitions: &[Vec<NodeId>],
    replicas: u32,
) -> Result<(), ControlRefusal> {
    let placement = |reason: String| Err(ControlRefusal::InvalidPlacement { reason });
    for nodes in partitions {
        if nodes.len() != replicas as usize {
            return placement(format!("{} nodes for {replicas} replicas", nodes.len()));
        }
        if nodes.iter().collect::<BTreeSet<_>>().len() != nodes.len() {
            return placement("a node cannot hold two replicas of one partition".into());
        }
        if let Some(node) = nodes.iter().find(|node| !takes_replicas(map, **node)) {
            return placement(format!("node {node} does not accept new replicas"));
        }
    }
    Ok(())
}

/// Whether a node is part of the cluster and may be given replicas.
fn takes_replicas(map: &ClusterMap, node: NodeId) -> bool {
    map.nodes.get(&node).is_some_and(|it| it.state.is_active())
}

/// A keyword index that was not asked for is no difference: it may have been added later.
fn text_difference(existing: &SpaceRecord, wanted: Option<&TextSettings>) -> Option<String> {
    let (have, want) = (existing.embedder(), wanted?.embedder.as_deref());
    if have != want {
        let (have, want) = (have.unwrap_or("none"), want.unwrap_or("none"));
        return Some(format!("its embedder is {have}, not {want}"));
    }
    existing
        .text
        .is_none()
        .then(|| "it has no keyword index".to_owned())
}

/// What distinguishes the existing space from the wanted one. The level seed and the placement
/// were drawn by a proposer: a repeated request has others.
fn difference(existing: &SpaceRecord, wanted: &NewSpace, has_grown: bool) -> Option<String> {
    let name = |it: &dyn std::fmt::Debug| format!("{it:?}").to_lowercase();
    let settings = |config: &SpaceConfig, partitions: usize, replicas: u32, fallback| {
        [
            ("dimension", config.dimension.to_string()),
            ("metric", name(&config.metric)),
            ("partitions", partitions.to_string()),
            ("replicas", replicas.to_string()),
            ("m", config.index.m.to_string()),
            ("ef_construction", config.index.ef_construction.to_string()),
            ("quantization", name(&config.index.quantization)),
            ("embedding model", format!("{:?}", config.embedding_model)),
            ("decay", format!("{:?}", config.decay)),
            (
                "local fallback",
                match fallback {
                    LocalFallback::Allowed => "allowed".to_owned(),
                    LocalFallback::Unasked | LocalFallback::Refused => "refused".to_owned(),
                },
            ),
        ]
    };
    let (held, asked) = (existing.partitions.len(), wanted.placement.len());
    let asked = if has_grown { held } else { asked };
    let have = settings(
        &existing.config,
        held,
        existing.replicas,
        existing.local_fallback,
    );
    let want = settings(
        &wanted.config,
        asked,
        wanted.replicas,
        wanted.local_fallback,
    );
    let ((what, have), (_, want)) = have.iter().zip(&want).find(|(have, want)| have != want)?;
    Some(format!("its {what} is {have}, not {want}"))
}

fn new_group(map: &mut ClusterMap, nodes: &[NodeId], shared: bool) -> GroupId {
    let id = GroupId(take(&mut map.next_group));
    map.groups.insert(
        id,
        GroupRecord {
            id,
            replicas: nodes.to_vec(),
            shared,
            founders: nodes.to_vec(),
            change: None,
        },
    );
    id
}

/// Groups that a space with one partition may join, the emptiest first; none until there are enough.
#[must_use]
pub(crate) fn shared_groups(map: &ClusterMap, replicas: usize) -> Vec<&GroupRecord> {
    let fits = |group: &&GroupRecord| group.shared && map.wanted_replicas(group) == replicas;
    let mut shared: Vec<&GroupRecord> = map.groups.values().filter(fits).collect();
    if shared.len() < planted::limit(SHARED_GROUPS_MAX, 2).get() {
        return Vec::new();
    }
    shared.sort_by_cached_key(|group| (map.partition_count_of(group.id), group.id));
    shared
}

/// The group of a space with one partition. The planner has looked who lives, and named the nodes of a
/// group that works, if there is one.
fn shared_group(map: &mut ClusterMap, nodes: &[NodeId]) -> GroupId {
    let works = |group: &&GroupRecord| {
        let there = group.replicas.iter().filter(|node| nodes.contains(node));
        there.count() * 2 > group.replicas.len()
    };
    let groups = shared_groups(map, nodes.len());
    let named = groups.iter().find(|group| group.replicas == nodes);
    let joined = named.or(groups.iter().find(|group| works(group)));
    match joined.map(|group| group.id) {
        Some(group) => group,
        None => new_group(map, nodes, true),
    }
}

/// The first half: nobody who knows this map serves the space any more.
fn drop_space(map: &mut ClusterMap, name: &str) -> Outcome {
    if let Some(space) = map.being_dropped(name) {
        let space = space.config.space;
        return Ok(ControlOutcome::SpaceDropped { space });
    }
    let Some(space) = map.space(name) else {
        return Err(ControlRefusal::UnknownSpace {
            name: name.to_owned(),
        });
    };
    if space.extensions.is_protected {
        let reason = format!(
            "space {name:?} is protected; to drop it, first run engram space alter {name} --unprotect"
        );
        return Err(ControlRefusal::NotPossible { reason });
    }
    history::check_drop(map, space)?;
    let id = space.config.space;
    if space.parent().is_some() {
        extensions::abandon_restore(map, id);
    }
    let dropped = map.spaces.remove_entry(&id);
    if !planted!("name-free-at-once") {
        map.dropping.extend(dropped);
    }
    Ok(ControlOutcome::SpaceDropped { space: id })
}

/// The second half, partition by partition: the group has dropped it.
fn finish_drop(map: &mut ClusterMap, partition: PartitionId, frees_groups: bool) -> ControlOutcome {
    let (mut groups, mut finished) = (Vec::new(), None);
    map.dropping.retain(|_, space| {
        let gone = space.partitions.extract_if(.., |it| it.id == partition);
        groups.extend(gone.map(|it| it.group));
        if space.partitions.is_empty() {
            finished = Some(space.clone());
        }
        !space.partitions.is_empty()
    });
    finished.inspect(|space| history::release_fork(map, space));
    if frees_groups {
        free_unused_groups(map);
        return ControlOutcome::Done;
    }
    for group in groups {
        if map.groups.get(&group).is_some_and(|group| !group.shared) {
            map.groups.remove(&group);
        }
    }
    ControlOutcome::Done
}

/// An empty group would keep its nodes from leaving, and its replicas at the number that they had.
fn free_unused_groups(map: &mut ClusterMap) {
    let partitions = map
        .dropping
        .values()
        .flat_map(|space| &space.partitions)
        .copied();
    let splitting = map.pending_children().map(|(_, child)| child);
    let all = partitions.chain(splitting).chain(map.draining());
    let mut used: BTreeSet<GroupId> = all.map(|it| it.group).collect();
    used.extend(
        map.groups
            .keys()
            .filter(|it| map.partitions_of(**it).next().is_some()),
    );
    map.groups.retain(|group, _| used.contains(group));
}

#[cfg(test)]
mod tests;
