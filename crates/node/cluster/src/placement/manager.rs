//! What the control plane's leader does about placement: starts the moves that are due, calls off
//! those that cannot come about, and lets nodes go that have nothing left.
//!
//! [`due`] is pure; [`Manager`] runs on every node and acts where the control group is led. A new
//! leader finds all that it needs in the map, but since when nodes are down.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_core::planted;
use engram_core::types::{GroupId, NodeId};
use tokio_util::sync::CancellationToken;

use super::health::Downtimes;
use super::planner::{Health, Healths, PlannedMove, Sizes, health_of, required};
use crate::consensus::{Consensus, Members};
use crate::control::tenancy::TenancyChange;
use crate::control::{
    ClusterMap, ControlCommand, ControlPlane, GroupRecord, MoveRecord, NewMove, NodeState,
};
use crate::liveness::Heartbeats;
use crate::membership::{Liveness, LivenessView, Membership};
use crate::placement::members::voters_due;
use crate::seams::Seams;

/// How often the leader looks.
const PERIOD: Duration = Duration::from_millis(500);
/// Moves that one look starts; the next one starts more.
const STARTS_MAX: usize = 32;
/// Longest wait for a command.
const COMMAND_WAIT: Duration = Duration::from_secs(5);

/// The commands that are due. `control` are the members of the control group that vote; `is_bare` tells
/// of a node that it has handed over and deleted all replicas it had.
#[must_use]
pub fn due(
    map: &ClusterMap,
    healths: &Healths,
    control: &BTreeSet<NodeId>,
    is_bare: impl Fn(NodeId) -> bool,
    now_millis: u64,
) -> Vec<ControlCommand> {
    let mut commands: Vec<ControlCommand> = Vec::new();
    for group in map.groups.values() {
        if let Some(change) = group
            .change
            .as_ref()
            .filter(|it| is_hopeless(map, healths, group, it))
        {
            commands.push(ControlCommand::CancelMove {
                group: group.id,
                id: change.id,
            });
        }
        if is_given_up(map, healths, group) {
            let dropped = map.dropping_of(group.id);
            commands.extend(dropped.map(|partition| ControlCommand::FinishDrop {
                partition,
                frees_groups: true,
            }));
        }
    }
    let plan = required(map, healths, &Sizes::new());
    let starts = plan.moves.into_iter().take(STARTS_MAX);
    commands.extend(starts.map(|planned| start(planned, now_millis)));
    let readers = super::readers::due(map, healths)
        .into_iter()
        .take(STARTS_MAX);
    commands.extend(readers.map(|it| ControlCommand::ChangeTenancy(TenancyChange::Scaling(it))));

    let gone = map.nodes.values().filter(|node| {
        let is_empty = map.group_on(node.id).is_none();
        // Whoever sees it removed stops it: before that the others have what it alone had. One that does
        // not answer has as long as its replicas had.
        let is_gone = || health_of(healths, node.id) == Health::Gone;
        let may_go = || is_bare(node.id) || (is_gone() && !planted!("lost-node-waited-for"));
        node.state == NodeState::Leaving && !control.contains(&node.id) && is_empty && may_go()
    });
    commands.extend(gone.map(|node| ControlCommand::RemoveNode { node: node.id }));
    commands
}

/// The command that gives the vote of a lost node in the control group to another one, if that is due.
fn replace_voters(
    map: &ClusterMap,
    healths: &Healths,
    voting: &BTreeSet<NodeId>,
) -> Option<ControlCommand> {
    let voters = voters_due(map, voting, |node| health_of(healths, node))?;
    let expected = map.control_voters().into_iter().collect();
    Some(ControlCommand::SetVoters { expected, voters })
}

/// The command that starts a planned move.
#[must_use]
pub fn start(planned: PlannedMove, now_millis: u64) -> ControlCommand {
    ControlCommand::StartMove(NewMove {
        group: planned.group,
        expected: planned.from,
        goal: planned.goal,
        cause: planned.cause,
        now_millis,
    })
}

/// Whether a move will not come to its end: a node that is to get a replica is gone, or leaving itself, or
/// too few that are to have one are there.
fn is_hopeless(
    map: &ClusterMap,
    healths: &Healths,
    group: &GroupRecord,
    change: &MoveRecord,
) -> bool {
    let lost = |node: &NodeId| super::readers::is_lost(map, healths, *node);
    let mut added = change
        .goal
        .iter()
        .filter(|node| !group.replicas.contains(node));
    let gone = |node: &&NodeId| health_of(healths, **node) == Health::Gone;
    let has_no_majority = change.goal.iter().filter(gone).count() * 2 >= change.goal.len();
    !change.cancelled && (added.any(lost) || has_no_majority) && !planted!("hopeless-move-kept")
}

/// Whether a group will never have a leader again who could drop its partitions: it has no majority without nodes
/// that are gone, and that an operator has given up (ADR 0009).
fn is_given_up(map: &ClusterMap, healths: &Healths, group: &GroupRecord) -> bool {
    let is_lost = |node: &&NodeId| {
        let state = map.nodes.get(*node).map(|record| record.state);
        state == Some(NodeState::Leaving) && health_of(healths, **node) == Health::Gone
    };
    let lacks_majority = |nodes: &[NodeId]| nodes.iter().filter(is_lost).count() * 2 >= nodes.len();
    lacks_majority(&group.replicas) && lacks_majority(group.settled())
}

/// The manager of one node.
pub struct Manager {
    pub seams: Seams,
    pub plane: ControlPlane,
    pub consensus: Consensus,
    pub membership: Membership,
    pub heartbeats: Heartbeats,
    /// How long a node may be down before its replicas are created elsewhere.
    pub grace: Duration,
}

impl Manager {
    /// Runs until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let mut downtimes = Downtimes::default();
        let mut watch = self.plane.watch();
        // Index of the map, healths and voters with which nothing was due: planning goes through all partitions.
        let mut content = None;
        loop {
            let map = watch.borrow_and_update().clone();
            let view = self.view(&map);
            match self.led_with(&map, &view).await {
                Some(members) => {
                    let now = self.seams.clock.monotonic();
                    let healths = downtimes.observe(&map, &view, now, self.grace);
                    let seen = Some((map.index, healths.clone(), members.voters.clone()));
                    if seen != content && !self.act(&map, &healths, &members).await {
                        content = seen;
                    }
                }
                // Whoever leads next measures anew.
                None => downtimes = Downtimes::default(),
            }
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = self.seams.until_next_look(PERIOD) => {}
            }
        }
    }

    /// Does what is due. False when nothing is, or can be before the map, the voters or somebody's health change.
    async fn act(&self, map: &ClusterMap, healths: &Healths, members: &Members) -> bool {
        let wall = self.seams.clock.wall_millis();
        let is_bare = |node| self.heartbeats.is_bare(node);
        let commands = due(map, healths, &members.voters, is_bare, wall);
        // Whether a node that leaves may go is not in the map.
        let mut is_busy = map.staying().len() < map.nodes.len();
        let voters = replace_voters(map, healths, &members.voters);
        for command in voters.into_iter().chain(commands) {
            self.execute(command).await;
            is_busy = true;
        }
        is_busy
    }

    /// Who lives: by membership, or since it answers here. Datagrams may be lost where calls are not.
    fn view(&self, map: &ClusterMap) -> LivenessView {
        let mut view = self.membership.view();
        let answers = |node: &&NodeId| self.heartbeats.is_alive(**node);
        view.extend(
            map.nodes
                .keys()
                .filter(answers)
                .map(|node| (*node, Liveness::Alive)),
        );
        self.heartbeats.without_failed(view)
    }

    /// The members of the control group, where this node leads it. Who was cut off from the others
    /// thinks so for a while yet, and takes them for dead: so it asks them when somebody seems to be.
    async fn led_with(&self, map: &ClusterMap, view: &LivenessView) -> Option<Members> {
        let members = self.consensus.members(GroupId::CONTROL)?;
        let lives = |node| view.get(node) == Some(&Liveness::Alive);
        if map.nodes.keys().all(lives) {
            return Some(members);
        }
        let leads = self.consensus.read_barrier(GroupId::CONTROL, COMMAND_WAIT);
        leads.await.is_ok().then_some(members)
    }

    async fn execute(&self, command: ControlCommand) {
        let what = format!("{command:?}");
        match self
            .plane
            .execute(command, COMMAND_WAIT)
            .await
            .map(|reply| reply.outcome)
        {
            Ok(Ok(_)) => tracing::info!(what, "placement changes"),
            // The map has changed in between: the next look sees how.
            Ok(Err(refusal)) => tracing::debug!(what, %refusal, "placement command refused"),
            Err(error) => tracing::debug!(what, %error, "placement command not answered"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::apply::apply;
    use crate::control::{ControlOutcome, MoveCause, samples};

    fn run(map: &mut ClusterMap, command: &ControlCommand) -> ControlOutcome {
        let outcome = apply(map, command).outcome.expect("accepted");
        map.validate();
        outcome
    }

    /// Four nodes; group 1 is on 1, 2 and 3.
    fn map() -> ClusterMap {
        let mut map = ClusterMap::default();
        run(&mut map, &samples::init());
        for n in 2..=4 {
            run(&mut map, &ControlCommand::RegisterNode(samples::node(n)));
        }
        let space = samples::space("words", &[&[1, 2, 3]]);
        run(&mut map, &ControlCommand::CreateSpace(space));
        map
    }

    fn alive(map: &ClusterMap) -> Healths {
        map.nodes
            .keys()
            .map(|node| (*node, Health::Alive))
            .collect()
    }

    fn leave(node: u64) -> ControlCommand {
        ControlCommand::SetNodeState {
            node: NodeId(node),
            state: NodeState::Leaving,
        }
    }

    fn voters(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_group_does_not_shrink_to_nodes_that_are_lost() {
        let mut map = map();
        let shrink = start(
            PlannedMove {
                group: GroupId(1),
                from: vec![NodeId(1), NodeId(2), NodeId(3)],
                goal: vec![NodeId(1), NodeId(2)],
                cause: MoveCause::Operator,
            },
            7,
        );
        run(&mut map, &shrink);
        let mut healths = alive(&map);
        let due = |healths: &Healths| due(&map, healths, &voters(&[1, 2, 3]), |_| true, 8);
        assert_eq!(due(&healths), []);
        healths.insert(NodeId(2), Health::Gone);
        let commands = due(&healths);
        assert!(
            matches!(commands[..], [ControlCommand::CancelMove { .. }]),
            "{commands:?}"
        );
    }

    #[test]
    fn a_space_is_dropped_without_its_group_once_that_is_given_up() {
        let mut map = map();
        run(
            &mut map,
            &ControlCommand::CreateSpace(samples::space("lost", &[&[4]])),
        );
        let drop = ControlCommand::DropSpace {
            name: "lost".into(),
        };
        let due = |map: &ClusterMap, health| {
            let mut healths = alive(map);
            healths.insert(NodeId(4), health);
            due(map, &healths, &voters(&[1, 2, 3]), |_| false, 7)
        };
        for alone in [&drop, &leave(4)] {
            let mut map = map.clone();
            run(&mut map, alone);
            assert_eq!(due(&map, Health::Gone), [], "after {alone:?}");
        }
        run(&mut map, &drop);
        run(&mut map, &leave(4));
        assert_eq!(due(&map, Health::Dead), [], "it may come back");
        for command in due(&map, Health::Gone) {
            run(&mut map, &command);
        }
        assert!(map.being_dropped("lost").is_none());
        assert_eq!(
            due(&map, Health::Gone),
            [ControlCommand::RemoveNode { node: NodeId(4) }]
        );
    }

    #[test]
    fn a_leaving_node_is_emptied_and_then_let_go() {
        let mut map = map();
        let healths = alive(&map);
        assert_eq!(due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7), []);
        run(&mut map, &leave(2));
        let commands = due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7);
        let [ControlCommand::StartMove(new)] = commands.as_slice() else {
            panic!("one move: {commands:?}");
        };
        assert_eq!(new.goal, [1, 3, 4].map(NodeId));
        run(&mut map, &commands[0]);
        assert_eq!(
            due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7),
            [],
            "it is under way"
        );
        let group = GroupId(1);
        let id = map.groups[&group].change.as_ref().expect("a move").id;
        run(&mut map, &ControlCommand::FinishMove { group, id });
        assert_eq!(
            due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7),
            [],
            "it still votes in the control group"
        );
        let voters = voters(&[1, 3, 4]);
        assert_eq!(
            due(&map, &healths, &voters, |_| false, 7),
            [],
            "it may have what nobody else has"
        );
        let remove = ControlCommand::RemoveNode { node: NodeId(2) };
        let gone: Healths = [(NodeId(2), Health::Gone)].into();
        let given_up = due(&map, &gone, &voters, |_| false, 7);
        assert!(given_up.contains(&remove), "{given_up:?}");
        assert_eq!(
            due(&map, &healths, &voters, |_| true, 7),
            std::slice::from_ref(&remove)
        );
        run(&mut map, &remove);
        assert_eq!(due(&map, &healths, &voters, |_| true, 7), []);
    }

    #[test]
    fn a_move_to_a_lost_node_is_called_off_once_and_planned_anew() {
        let mut map = map();
        let mut healths = alive(&map);
        run(&mut map, &samples::start_move(1, &[1, 2, 3], &[1, 2, 4]));
        healths.insert(NodeId(4), Health::Gone);
        let commands = due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7);
        let [cancel @ ControlCommand::CancelMove { .. }] = commands.as_slice() else {
            panic!("called off: {commands:?}");
        };
        run(&mut map, cancel);
        assert_eq!(due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7), []);
        let group = GroupId(1);
        let id = map.groups[&group].change.as_ref().expect("a move back").id;
        run(&mut map, &ControlCommand::FinishMove { group, id });
        assert_eq!(map.replicas(group), [1, 2, 3].map(NodeId));
    }

    #[test]
    fn nobody_goes_back_to_a_lost_node() {
        let mut map = map();
        let mut healths = alive(&map);
        run(&mut map, &samples::start_move(1, &[1, 2, 3], &[1, 2, 4]));
        let (group, id) = (GroupId(1), map.groups[&GroupId(1)].change.as_ref());
        let id = id.expect("a move").id;
        run(&mut map, &ControlCommand::CancelMove { group, id });
        assert_eq!(due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7), []);
        healths.insert(NodeId(3), Health::Gone);
        let commands = due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7);
        let [start @ ControlCommand::StartMove(new)] = commands.as_slice() else {
            panic!("another move: {commands:?}");
        };
        assert_eq!(new.goal, [1, 2, 4].map(NodeId));
        run(&mut map, start);
        assert_eq!(due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7), []);
    }

    #[test]
    fn a_dead_replica_is_replaced_when_its_time_is_over() {
        let mut map = map();
        let mut healths = alive(&map);
        healths.insert(NodeId(3), Health::Dead);
        assert_eq!(due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7), []);
        healths.insert(NodeId(3), Health::Gone);
        let commands = due(&map, &healths, &voters(&[1, 2, 3]), |_| true, 7);
        let [ControlCommand::StartMove(new)] = commands.as_slice() else {
            panic!("one move: {commands:?}");
        };
        assert_eq!(new.goal, [1, 2, 4].map(NodeId));
        run(&mut map, &commands[0]);
    }
}
