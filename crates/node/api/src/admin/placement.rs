//! What operators ask of placement: states of nodes, moves, transfers, rebalancing, other numbers of
//! replicas. Each call plans on this node's map, says what stands in the way by name, and proposes
//! commands to the control plane; the moves themselves go on without the caller.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::{
    ClusterMap, ControlCommand, ControlOutcome, ControlRefusal, GroupRecord, MoveCause, NodeState,
    PartitionRecord,
};
use engram_cluster::placement::health::snapshot;
use engram_cluster::placement::manager::start;
use engram_cluster::placement::members::voters_due;
use engram_cluster::placement::mover::active_moves;
use engram_cluster::placement::planner::{
    BlockReason, Blocked, Health, Healths, Plan, PlannedMove, Sizes, Stopped, health_of, rebalance,
    required, stopping_blocks, with_load,
};
use engram_cluster::routing::Deadline;
use engram_core::limits::REPLICAS_MAX;
use engram_core::types::Release;
use engram_core::types::{GroupId, NodeId, PartitionId};
use engram_proto::v1;
use futures::future::join_all;

use super::AdminRoom;
use crate::WAIT_DEFAULT;
use crate::base::access::Principal;
use crate::base::controls::ControlFailure;
use crate::base::failure::{Failure, InputError};
use crate::base::input::{self, in_range};
use crate::base::spaces::api_space_of;

/// How long the leader of a group may take to say how far a move is.
const PROGRESS_WAIT: Duration = Duration::from_millis(1_000);

impl AdminRoom {
    pub(crate) async fn set_node_state(
        &self,
        request: v1::SetNodeStateRequest,
        deadline: Deadline,
    ) -> Result<v1::SetNodeStateResponse, Failure> {
        let (node, map) = (NodeId(request.node), self.base.router().map());
        let state = node_state(request.state())?;
        if !map.nodes.contains_key(&node) {
            return Err(ControlRefusal::UnknownNode { node }.into());
        }
        let (sizes, healths, stopped) = self.look_around(&map, deadline).await;
        // Another node may have been drained while the replicas were asked.
        let map = self.base.router().map();
        let voters: Vec<NodeId> = self.base.inner.controls.voters().into_iter().collect();
        let plan = plan_of_state(&map, &healths, &sizes, &stopped, &voters, node, state);
        let led = |group: &&GroupRecord| self.base.router().believed_leader(group.id) == Some(node);
        let led: Vec<GroupId> = match state {
            NodeState::Active => Vec::new(),
            _ => map.groups.values().filter(led).map(|it| it.id).collect(),
        };
        let primaries = map
            .partitions()
            .filter(|(_, partition)| led.contains(&partition.group));
        let primaries = primaries.count() as u32;
        let stands = request.force || plan.blocked.is_empty();
        let done = stands && !request.dry_run;
        if done {
            let command = ControlCommand::SetNodeState { node, state };
            self.control(command, deadline).await?;
        }
        Ok(v1::SetNodeStateResponse {
            done,
            blocked: api_blocked(&map, &plan.blocked),
            moves: api_moves(&map, &sizes, &plan.moves),
            primaries,
        })
    }

    pub(crate) async fn rebalance(
        &self,
        request: v1::RebalanceRequest,
        deadline: Deadline,
    ) -> Result<v1::RebalanceResponse, Failure> {
        let map = self.base.router().map();
        let (sizes, healths, _) = self.look_around(&map, deadline).await;
        let mut others = Vec::from_iter(map.nodes.keys().copied());
        others.retain(|node| *node != self.base.router().local());
        let calls = self
            .base
            .router()
            .here()
            .volatile()
            .calls_with(&others)
            .await;
        let plan = rebalance(&map, &healths, &with_load(&sizes, &calls));
        let mut answer = v1::RebalanceResponse {
            moves: api_moves(&map, &sizes, &plan.moves),
            transfers: api_transfers(&map, &plan.transfers),
            started: 0,
        };
        if request.dry_run {
            return Ok(answer);
        }
        for planned in plan.moves {
            let command = start(planned, self.base.seams().clock.wall_millis());
            match self.control(command, deadline).await {
                Ok(_) => answer.started += 1,
                // Something else moves it meanwhile, or its nodes take no replicas any more.
                Err(Failure::Refused(_)) => {}
                Err(failure) => return Err(after(answer.started > 0, failure)),
            }
        }
        let mut has_changed = answer.started > 0;
        for (group, node) in plan.transfers {
            let command = ControlCommand::PreferPrimary { group, node };
            match self.control(command, deadline).await {
                Ok(_) => has_changed = true,
                Err(Failure::Refused(_)) => {}
                Err(failure) => return Err(after(has_changed, failure)),
            }
        }
        Ok(answer)
    }

    pub(crate) async fn move_replica(
        &self,
        request: v1::MoveReplicaRequest,
        deadline: Deadline,
    ) -> Result<v1::MoveReplicaResponse, Failure> {
        let map = self.base.router().map();
        let group = group_of(&map, request.partition)?;
        let (from, to) = (NodeId(request.from), NodeId(request.to));
        let (sizes, healths, _) = self.look_around(&map, deadline).await;
        check_move(&map, &healths, group, from, to)?;
        let swap = |node: &NodeId| if *node == from { to } else { *node };
        let planned = PlannedMove {
            group: group.id,
            from: group.replicas.clone(),
            goal: group.replicas.iter().map(swap).collect(),
            cause: MoveCause::Operator,
        };
        let shown = api_move(&map, &sizes, &planned);
        let mut id = 0;
        if !request.dry_run {
            let command = start(planned, self.base.seams().clock.wall_millis());
            if let ControlOutcome::MoveStarted { id: started } =
                self.control(command, deadline).await?
            {
                id = started.0;
            }
        }
        Ok(v1::MoveReplicaResponse {
            r#move: id,
            planned: Some(shown),
        })
    }

    pub(crate) async fn transfer_primary(
        &self,
        request: v1::TransferPrimaryRequest,
        deadline: Deadline,
    ) -> Result<v1::TransferPrimaryResponse, Failure> {
        let map = self.base.router().map();
        let group = group_of(&map, request.partition)?;
        let node = NodeId(request.to);
        if health_of(&self.healths(&map), node) >= Health::Dead {
            return Err(not_possible(format!("node {node} is dead")));
        }
        let from = self.base.router().believed_leader(group.id);
        let group = group.id;
        let command = ControlCommand::PreferPrimary { group, node };
        self.control(command, deadline).await?;
        Ok(v1::TransferPrimaryResponse {
            from: from.map_or(0, |node| node.0),
        })
    }

    pub(crate) async fn alter_space(
        &self,
        request: v1::AlterSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::AlterSpaceResponse, Failure> {
        let space = self.base.space(&request.name, deadline).await?;
        let replicas = input::or_default(request.replicas, space.replicas);
        in_range("replicas", replicas, 1, REPLICAS_MAX)?;
        let map = self.base.router().map();
        let mut wanted = ClusterMap::clone(&map);
        if let Some(space) = wanted.spaces.get_mut(&space.config.space) {
            space.replicas = replicas;
        }
        let (sizes, healths, _) = self.look_around(&map, deadline).await;
        let plan = required(&wanted, &healths, &sizes);
        let ours = |group: GroupId| space.partitions.iter().any(|it| it.group == group);
        let blocked: Vec<Blocked> = plan
            .blocked
            .into_iter()
            .filter(|it| ours(it.group))
            .collect();
        let moves: Vec<PlannedMove> = plan.moves.into_iter().filter(|it| ours(it.group)).collect();
        let mut altered = space.clone();
        if blocked.is_empty() && !request.dry_run && replicas != space.replicas {
            let name = request.name.clone();
            let command = ControlCommand::AlterSpace { name, replicas };
            self.control(command, deadline).await?;
            altered.replicas = replicas;
        }
        Ok(v1::AlterSpaceResponse {
            space: Some(api_space_of(&altered)),
            moves: api_moves(&map, &sizes, &moves),
            blocked: api_blocked(&map, &blocked),
        })
    }

    pub(crate) async fn list_moves(
        &self,
        _request: v1::ListMovesRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListMovesResponse, Failure> {
        let map = self.base.router().map();
        let active = active_moves(&map, &self.base.hosts());
        let (sizes, ..) = self.look_around(&map, deadline).await;
        let changing = map.groups.values().filter(|group| group.change.is_some());
        let moves = changing.map(|group| {
            let queued = !active.contains(&group.id);
            self.describe_move(&map, group, queued, &sizes, deadline)
        });
        let mut moves: Vec<v1::Move> = join_all(moves).await.into_iter().flatten().collect();
        if !viewer.sees_all_spaces() {
            moves.retain_mut(|it| {
                let carried = it.partitions.len();
                it.partitions
                    .retain(|partition| viewer.sees(&partition.space));
                if it.partitions.len() < carried {
                    // The sizes include the spaces of others.
                    (it.bytes, it.bytes_sent, it.entries_left) = (0, 0, 0);
                }
                !it.partitions.is_empty()
            });
        }
        Ok(v1::ListMovesResponse { moves })
    }

    async fn describe_move(
        &self,
        map: &ClusterMap,
        group: &GroupRecord,
        queued: bool,
        sizes: &Sizes,
        deadline: Deadline,
    ) -> Option<v1::Move> {
        use v1::r#move::{Cause, Phase};
        let change = group.change.as_ref()?;
        let before: Vec<NodeId> = match change.cancelled {
            // It goes back from where it was going.
            true => change.touched.iter().copied().collect(),
            false => group.replicas.clone(),
        };
        let gone = before.iter().filter(|node| !change.goal.contains(node));
        let new = change
            .goal
            .iter()
            .filter(|node| !group.replicas.contains(node));
        let (from, to): (Vec<u64>, Vec<u64>) = (
            gone.map(|node| node.0).collect(),
            new.map(|node| node.0).collect(),
        );
        let cause = match change.cause {
            MoveCause::Operator => Cause::Operator,
            MoveCause::Rebalance => Cause::Rebalance,
            MoveCause::Leaving => Cause::Leaving,
            MoveCause::Dead => Cause::Dead,
            MoveCause::Replicas => Cause::Replicas,
        };
        let mut described = v1::Move {
            id: change.id.0,
            group: group.id.0,
            partitions: names(map, group.id),
            bytes: sizes.get(&group.id).copied().unwrap_or(0) * to.len() as u64,
            from,
            to,
            cause: cause.into(),
            phase: Phase::Queued.into(),
            cancelled: change.cancelled,
            started_millis: change.started_millis as i64,
            bytes_sent: 0,
            entries_left: 0,
        };
        if !queued {
            self.add_progress(map, group, &mut described, deadline)
                .await;
        }
        Some(described)
    }

    async fn add_progress(
        &self,
        map: &ClusterMap,
        group: &GroupRecord,
        described: &mut v1::Move,
        deadline: Deadline,
    ) {
        use v1::r#move::Phase;
        described.set_phase(Phase::Unreachable);
        let wait = deadline.left(self.base.seams()).min(PROGRESS_WAIT);
        let Some((_, place)) = map.partitions_of(group.id).next() else {
            return;
        };
        let asked = group.hosts().into_iter().map(|node| async move {
            let answer = self.base.ask_status(node, place, wait).await.status();
            answer.filter(|(_, status)| status.leader == node.0)
        });
        let answers = join_all(asked).await.into_iter().flatten();
        let Some((_, leader)) = answers.max_by_key(|(_, status)| status.epoch) else {
            return;
        };
        let new = leader
            .catching_up
            .iter()
            .filter(|it| described.to.contains(&it.node));
        let new: Vec<_> = new.copied().collect();
        described.set_phase(match new.is_empty() {
            true => Phase::Switching,
            false => Phase::CatchingUp,
        });
        described.bytes_sent = new.iter().map(|it| it.snapshot_bytes_sent).sum();
        described.entries_left = new.iter().map(|it| it.entries_left).max().unwrap_or(0);
    }

    pub(crate) async fn cancel_moves(
        &self,
        request: v1::CancelMovesRequest,
        deadline: Deadline,
    ) -> Result<v1::CancelMovesResponse, Failure> {
        let map = self.base.router().map();
        let asked = |group: GroupId| request.groups.is_empty() || request.groups.contains(&group.0);
        let mut cancelled = 0;
        for group in map.groups.values().filter(|group| asked(group.id)) {
            let Some(change) = group.change.as_ref().filter(|it| !it.cancelled) else {
                continue;
            };
            let (group, id) = (group.id, change.id);
            let command = ControlCommand::CancelMove { group, id };
            let called_off = self.control(command, deadline).await;
            called_off.map_err(|failure| after(cancelled > 0, failure))?;
            cancelled += 1;
        }
        Ok(v1::CancelMovesResponse { cancelled })
    }

    pub(crate) async fn finish_upgrade(
        &self,
        request: v1::FinishUpgradeRequest,
        deadline: Deadline,
    ) -> Result<v1::FinishUpgradeResponse, Failure> {
        let map = self.base.router().map();
        let releases = map.nodes.values().map(|node| node.release());
        // That of the node that is behind the others.
        let to = releases.min().unwrap_or_default().max(map.release);
        if to > map.release && !request.dry_run {
            let command = ControlCommand::FinishUpgrade { to };
            self.control(command, deadline).await?;
        }
        Ok(v1::FinishUpgradeResponse {
            before: map.release.to_string(),
            after: to.to_string(),
        })
    }

    /// Takes a cluster of 0.4 or earlier to the oldest release that this program runs. False if it has to be repeated.
    pub async fn leave_old_release(&self) -> bool {
        let (to, deadline) = (
            Release::OLDEST_RUNNING,
            self.base.router().deadline(WAIT_DEFAULT),
        );
        self.base.router().map().release >= to
            || (self
                .control(ControlCommand::FinishUpgrade { to }, deadline)
                .await)
                .is_ok()
                && self
                    .base
                    .wait_for_map(deadline, |map| map.release >= to)
                    .await
    }

    /// Executes a command of the control plane.
    pub(crate) async fn control(
        &self,
        command: ControlCommand,
        deadline: Deadline,
    ) -> Result<ControlOutcome, Failure> {
        Ok(self.base.control_reply(command, deadline).await?.outcome?)
    }

    fn healths(&self, map: &ClusterMap) -> Healths {
        snapshot(map, &self.base.hosts())
    }

    /// Estimated bytes of each group, the health of nodes and what has stopped, by asking all replicas.
    async fn look_around(&self, map: &ClusterMap, deadline: Deadline) -> (Sizes, Healths, Stopped) {
        let places: Vec<_> = map.partitions().collect();
        let partitions = self.base.survey(&places, deadline).await;
        let mut sizes: BTreeMap<GroupId, u64> = BTreeMap::new();
        for partition in &partitions {
            let size = partition.replicas.iter().map(|replica| replica.bytes).max();
            *sizes.entry(GroupId(partition.group)).or_default() += size.unwrap_or(0);
        }
        let healths = as_surveyed(self.healths(map), &partitions);
        (sizes, healths, stopped_of(&partitions))
    }
}

/// Membership notices a death after seconds only, and a full disk never: a node none of whose replicas
/// serves now counts as dead.
fn as_surveyed(mut healths: Healths, partitions: &[v1::Partition]) -> Healths {
    let asked = partitions.iter().flat_map(|partition| &partition.replicas);
    let (serving, out): (Vec<_>, Vec<_>) =
        asked.partition(|replica| replica.reachable && replica.stopped.is_empty());
    for replica in out {
        let elsewhere = serving.iter().any(|other| other.node == replica.node);
        if let Some(health) = healths.get_mut(&NodeId(replica.node))
            && !elsewhere
        {
            *health = (*health).max(Health::Dead);
        }
    }
    healths
}

fn stopped_of(partitions: &[v1::Partition]) -> Stopped {
    let mut stopped = Stopped::new();
    for partition in partitions {
        let out = partition
            .replicas
            .iter()
            .filter(|it| !it.stopped.is_empty());
        stopped.extend(out.map(|it| (GroupId(partition.group), NodeId(it.node))));
    }
    stopped
}

/// What setting a node's state leads to, and what stands in its way.
fn plan_of_state(
    map: &ClusterMap,
    healths: &Healths,
    sizes: &Sizes,
    stopped: &Stopped,
    voters: &[NodeId],
    node: NodeId,
    state: NodeState,
) -> Plan {
    match state {
        NodeState::Active => Plan::default(),
        NodeState::Draining | NodeState::Maintenance => Plan {
            blocked: stopping_blocks(map, healths, stopped, voters, node),
            ..Plan::default()
        },
        NodeState::Leaving => plan_of_leaving(map, healths, sizes, voters, node),
    }
}

/// What has to move for a node to leave, once the moves under way have ended.
fn plan_of_leaving(
    map: &ClusterMap,
    healths: &Healths,
    sizes: &Sizes,
    voters: &[NodeId],
    node: NodeId,
) -> Plan {
    let mut then = map.clone();
    if let Some(record) = then.nodes.get_mut(&node) {
        record.state = NodeState::Leaving;
    }
    for group in then.groups.values_mut() {
        if let Some(change) = group.change.take_if(|_| group.replicas.contains(&node)) {
            group.replicas = change.goal;
        } else if group.settled().contains(&node) {
            // One that would bring it a replica is called off.
            group.change = None;
        }
    }
    let concerned = |group: GroupId| then.replicas(group).contains(&node);
    let mut plan = required(&then, healths, sizes);
    // Who calls the departure off cancels these by their groups, and must not meet the moves of others.
    let begins_now = |group: GroupId| map.replicas(group) == then.replicas(group);
    plan.moves
        .retain(|it| concerned(it.group) && begins_now(it.group));
    let counts_on_it = |group: &GroupRecord| group.settled().contains(&node);
    plan.blocked
        .retain(|it| map.groups.get(&it.group).is_some_and(counts_on_it));
    if keeps_vote(&then, healths, voters, node) {
        plan.blocked.push(Blocked {
            group: GroupId::CONTROL,
            reason: BlockReason::NoHeir { node },
        });
    }
    plan
}

/// Whether a node that leaves by `map` has to keep its vote in the control group, if the dead stay dead.
fn keeps_vote(map: &ClusterMap, healths: &Healths, voters: &[NodeId], node: NodeId) -> bool {
    let is_given_up = |node| {
        let record = map.nodes.get(&node);
        record.is_none_or(|it| it.state != NodeState::Maintenance)
    };
    let health = |node| match health_of(healths, node) {
        Health::Dead if is_given_up(node) => Health::Gone,
        health => health,
    };
    let is_awaited = |heir: &NodeId| !voters.contains(heir) && health(*heir) >= Health::Dead;
    let waits = voters.contains(&node) && map.control_voters().iter().any(is_awaited);
    let voting = voters.iter().copied().collect();
    (waits || map.control.contains(&node)) && voters_due(map, &voting, health).is_none()
}

fn node_state(state: v1::NodeState) -> Result<NodeState, InputError> {
    match state {
        v1::NodeState::Active => Ok(NodeState::Active),
        v1::NodeState::Draining => Ok(NodeState::Draining),
        v1::NodeState::Maintenance => Ok(NodeState::Maintenance),
        v1::NodeState::Leaving => Ok(NodeState::Leaving),
        v1::NodeState::Unspecified => Err(InputError::Missing("the state")),
    }
}

/// A node's state as the API shows it.
pub fn api_state(state: NodeState) -> v1::NodeState {
    match state {
        NodeState::Active => v1::NodeState::Active,
        NodeState::Draining => v1::NodeState::Draining,
        NodeState::Maintenance => v1::NodeState::Maintenance,
        NodeState::Leaving => v1::NodeState::Leaving,
    }
}

/// Why a call of several commands failed, of which some may be carried out already: then it has not left
/// things as they were.
fn after(some: bool, failure: Failure) -> Failure {
    match failure {
        Failure::Control(failure) if some => Failure::Control(ControlFailure {
            unknown: true,
            ..failure
        }),
        failure => failure,
    }
}

fn not_possible(reason: String) -> Failure {
    ControlRefusal::NotPossible { reason }.into()
}

fn group_of(map: &ClusterMap, partition: u64) -> Result<&GroupRecord, Failure> {
    let found = map.partition(PartitionId(partition));
    let group = found.and_then(|(_, record): (_, PartitionRecord)| map.groups.get(&record.group));
    group.ok_or_else(|| not_possible(format!("partition {partition} does not exist")))
}

fn check_move(
    map: &ClusterMap,
    healths: &Healths,
    group: &GroupRecord,
    from: NodeId,
    to: NodeId,
) -> Result<(), Failure> {
    if !group.replicas.contains(&from) {
        let id = group.id;
        return Err(not_possible(format!(
            "node {from} has no replica of group {id}"
        )));
    }
    if !map.nodes.contains_key(&to) {
        return Err(ControlRefusal::UnknownNode { node: to }.into());
    }
    if health_of(healths, to) >= Health::Dead {
        return Err(not_possible(format!("node {to} is dead")));
    }
    let alive = |node: &&NodeId| health_of(healths, **node) < Health::Dead;
    let living = group.replicas.iter().filter(alive).count();
    let replicas = group.replicas.len();
    if living * 2 <= replicas {
        let id = group.id;
        return Err(not_possible(format!(
            "{living} of {replicas} replicas of group {id} are alive, which is not a majority"
        )));
    }
    Ok(())
}

fn names(map: &ClusterMap, group: GroupId) -> Vec<v1::PartitionName> {
    let partitions = map.partitions_of(group);
    let name = |(space, partition): (&engram_cluster::control::SpaceRecord, PartitionRecord)| {
        v1::PartitionName {
            partition: partition.id.0,
            space: space.config.name.clone(),
        }
    };
    partitions.map(name).collect()
}

fn api_blocked(map: &ClusterMap, blocked: &[Blocked]) -> Vec<v1::Blocked> {
    let shown = blocked.iter().map(|blocked| v1::Blocked {
        group: blocked.group.0,
        partitions: names(map, blocked.group),
        reason: blocked.reason.to_string(),
    });
    shown.collect()
}

fn api_move(map: &ClusterMap, sizes: &Sizes, planned: &PlannedMove) -> v1::PlannedMove {
    let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
    v1::PlannedMove {
        group: planned.group.0,
        partitions: names(map, planned.group),
        to: ids(planned.added()),
        from: ids(planned.removed()),
        bytes: sizes.get(&planned.group).copied().unwrap_or(0),
    }
}

fn api_moves(map: &ClusterMap, sizes: &Sizes, moves: &[PlannedMove]) -> Vec<v1::PlannedMove> {
    moves.iter().map(|it| api_move(map, sizes, it)).collect()
}

fn api_transfers(map: &ClusterMap, transfers: &[(GroupId, NodeId)]) -> Vec<v1::PlannedTransfer> {
    let shown = transfers.iter().map(|(group, node)| v1::PlannedTransfer {
        group: group.0,
        partitions: names(map, *group),
        to: node.0,
    });
    shown.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use engram_cluster::control::apply::apply;
    use engram_cluster::control::samples;

    fn map_after(nodes: u8, commands: &[ControlCommand]) -> ClusterMap {
        let mut map = ClusterMap::default();
        let mut all = vec![samples::init()];
        all.extend((2..=nodes).map(|n| ControlCommand::RegisterNode(samples::node(n))));
        for command in all.iter().chain(commands) {
            apply(&mut map, command).outcome.expect("accepted");
        }
        map
    }

    /// The groups that keep node 1 from a state.
    fn in_the_way(map: &ClusterMap, dead: &[u64], state: NodeState) -> Vec<GroupId> {
        let mut healths: Healths = map.nodes.keys().map(|it| (*it, Health::Alive)).collect();
        healths.extend(dead.iter().map(|it| (NodeId(*it), Health::Dead)));
        let (sizes, stopped, voters) = (Sizes::new(), Stopped::new(), map.control_voters());
        let plan = plan_of_state(map, &healths, &sizes, &stopped, &voters, NodeId(1), state);
        plan.blocked.iter().map(|it| it.group).collect()
    }

    #[test]
    fn a_node_does_not_stop_that_is_needed_once_a_move_has_ended() {
        let space = ControlCommand::CreateSpace(samples::space("words", &[&[1, 2, 3]]));
        let map = map_after(4, &[space, samples::start_move(1, &[1, 2, 3], &[1, 2, 4])]);
        assert_eq!(in_the_way(&map, &[], NodeState::Maintenance), []);
        assert_eq!(in_the_way(&map, &[4], NodeState::Maintenance), [GroupId(1)]);
    }

    #[test]
    fn a_node_does_not_leave_that_is_needed_once_a_move_has_ended() {
        let growth = [
            ControlCommand::CreateSpace(samples::space("words", &[&[1]])),
            ControlCommand::AlterSpace {
                name: "words".into(),
                replicas: 3,
            },
            samples::start_move(1, &[1], &[1, 2, 3]),
        ];
        let leaving = |nodes| in_the_way(&map_after(nodes, &growth), &[], NodeState::Leaving);
        assert_eq!(leaving(3), [GroupId(1)]);
        assert_eq!(leaving(4), []);
    }

    #[test]
    fn a_node_does_not_leave_that_a_move_is_filling() {
        let growth = [
            ControlCommand::CreateSpace(samples::space("words", &[&[2]])),
            ControlCommand::AlterSpace {
                name: "words".into(),
                replicas: 3,
            },
            samples::start_move(1, &[2], &[1, 2, 3]),
        ];
        let leaving = |nodes| in_the_way(&map_after(nodes, &growth), &[], NodeState::Leaving);
        assert_eq!(leaving(3), [GroupId(1)]);
        assert_eq!(leaving(4), []);
    }

    #[test]
    fn a_voter_does_not_leave_whose_heir_is_down_for_maintenance() {
        let (node, state) = (NodeId(6), NodeState::Maintenance);
        let map = map_after(6, &[ControlCommand::SetNodeState { node, state }]);
        let leaving = |dead| in_the_way(&map, dead, NodeState::Leaving);
        assert_eq!(leaving(&[6]), [GroupId::CONTROL]);
        assert_eq!(leaving(&[]), []);
    }

    #[test]
    fn a_node_does_not_leave_whose_vote_nobody_can_take() {
        let mut map = map_after(4, &[]);
        map.control = [1, 3, 4].map(NodeId).into();
        assert_eq!(
            in_the_way(&map, &[2], NodeState::Leaving),
            [GroupId::CONTROL]
        );
        assert_eq!(in_the_way(&map, &[], NodeState::Leaving), []);
    }

    #[test]
    fn a_voter_whose_heir_is_dead_leaves_only_if_three_others_vote() {
        let leaving = |nodes, dead| in_the_way(&map_after(nodes, &[]), &[dead], NodeState::Leaving);
        assert_eq!(leaving(4, 4), [GroupId::CONTROL]);
        assert_eq!(leaving(6, 6), []);
        assert_eq!(leaving(4, 1), [], "it is the dead one itself");
    }

    #[test]
    fn a_replica_that_answers_and_has_stopped_is_not_alive() {
        let partition = |group: u64, reasons: [&str; 2]| {
            let replicas = (1..).zip(reasons).map(|(node, reason)| v1::Replica {
                node,
                reachable: true,
                stopped: reason.to_owned(),
                ..Default::default()
            });
            v1::Partition {
                group,
                replicas: replicas.collect(),
                ..Default::default()
            }
        };
        let partitions = [partition(1, ["", "full"]), partition(2, ["torn", "full"])];
        let believed = Healths::from([(NodeId(1), Health::Alive), (NodeId(2), Health::Alive)]);
        let healths = as_surveyed(believed, &partitions);
        assert_eq!(health_of(&healths, NodeId(1)), Health::Alive);
        assert_eq!(health_of(&healths, NodeId(2)), Health::Dead);
        let stopped = [(1, 2), (2, 1), (2, 2)].map(|(group, node)| (GroupId(group), NodeId(node)));
        assert_eq!(stopped_of(&partitions), Stopped::from(stopped));
    }
}
