//! Carries out the moves of the groups that are led here.
//!
//! The map says where a group's replicas are to be ([`crate::control::MoveRecord`]); the group's
//! leader brings it about with [`next_step`] and ends the move with a command once the members are
//! as wanted, for certain. What must hold: nothing about a move is remembered outside the map and
//! the group's own log, so any leader of either goes on where the last one stopped; a step that was
//! taken already changes nothing. A new leader may know an old map, and go on with a move that has
//! ended: groups without a move are looked at, too, and their members made those of the map.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use engram_core::types::{GroupId, NodeId};
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::change::{ChangeStep, View, next_step};
use super::readers::{self, ReaderStep};
use crate::consensus::{ChangeError, Consensus, LogMoment, Members, empty_replicas_vote};
use crate::control::scaling::{ReaderState, ScalingChange};
use crate::control::tenancy::TenancyChange;
use crate::control::{ClusterMap, ControlCommand, ControlPlane, GroupRecord, MoveId};
use crate::liveness::Heartbeats;
use crate::membership::{Liveness, LivenessView, Membership};
use crate::seams::{Seams, next_look};

/// How often a leader looks at its moves.
const PERIOD: Duration = Duration::from_millis(100);
/// How often it looks at the groups without a move, too.
const REVIEW_PERIOD: Duration = Duration::from_secs(2);
/// Longest wait for one step; it is taken again then.
const STEP_WAIT: Duration = Duration::from_secs(5);
/// Longest wait for a snapshot with which a new replica begins.
const SNAPSHOT_WAIT: Duration = Duration::from_secs(20);
/// Longest wait for leadership to go.
const HAND_OVER_WAIT: Duration = Duration::from_secs(2);
/// Moves that one node works on at a time, as source or target.
pub(crate) const MOVES_PER_NODE_MAX: usize = 2;
/// Moves of the whole cluster that are carried out at a time.
pub(crate) const MOVES_MAX: usize = 16;

/// Overlay deltas, as placement needs them.
#[async_trait]
pub trait Overlays: Send + Sync {
    /// Brings what this node holds of a group's overlays to another replica. An answer without an
    /// error means that the other one has everything that was here when the call began.
    ///
    /// # Errors
    /// When the other one did not confirm it: to be tried again.
    async fn push(&self, group: GroupId, to: NodeId) -> Result<(), String>;

    /// From now on this node accepts no local changes of the group's partitions.
    async fn retire(&self, group: GroupId);

    /// Brings what this node holds for partitions that a split has replaced into their children's logs.
    ///
    /// # Errors
    /// When a child did not confirm it: to be tried again.
    async fn pass_to_children(&self, group: GroupId) -> Result<(), String> {
        let _ = group;
        Ok(())
    }
}

/// The groups whose moves are carried out now; the others wait for theirs. The oldest go first, and
/// one whose nodes are busy lets others pass. A dead node has no work, and nobody can work on a group that
/// has lost its majority or waits for a dead node to come back: none of them holds the others up.
#[must_use]
pub fn active_moves(map: &ClusterMap, liveness: &LivenessView) -> BTreeSet<GroupId> {
    let lives = |node: &NodeId| liveness.get(node) != Some(&Liveness::Dead);
    let changing = map.groups.values();
    let changing = changing.filter_map(|group| Some((group.change.as_ref()?.id, group)));
    let mut changing: Vec<_> = changing.collect();
    changing.sort_by_key(|(id, _)| *id);
    let mut busy: BTreeMap<NodeId, usize> = BTreeMap::new();
    let (mut active, mut working) = (BTreeSet::new(), 0);
    for (_, group) in changing {
        let living = group.replicas.iter().filter(|node| lives(node)).count();
        let mut joining = group.settled().iter();
        let waits = joining.any(|node| !group.replicas.contains(node) && !lives(node));
        if waits || living * 2 <= group.replicas.len() {
            active.insert(group.id);
            continue;
        }
        let mut nodes = concerned(group);
        nodes.retain(lives);
        let free = |node: &NodeId| busy.get(node).copied().unwrap_or(0) < MOVES_PER_NODE_MAX;
        if working < MOVES_MAX && nodes.iter().all(free) {
            working += 1;
            for node in nodes {
                *busy.entry(node).or_default() += 1;
            }
            active.insert(group.id);
        }
    }
    active
}

fn has_moves(map: &ClusterMap) -> bool {
    map.groups.values().any(|group| group.change.is_some()) || joined_groups(map).next().is_some()
}

/// Groups with a read replica that is being filled.
fn joined_groups(map: &ClusterMap) -> impl Iterator<Item = GroupId> {
    let is_joined = |it: &GroupId| map.readers_in(*it, ReaderState::Joining).next().is_some();
    map.groups_with_readers().filter(is_joined)
}

/// Whether the step takes votes or replicas away: by an old map, it would take those that count.
fn removes_members(step: &ChangeStep) -> bool {
    matches!(
        step,
        ChangeStep::ChangeVoters(_) | ChangeStep::DropLearners(_)
    )
}

/// Nodes that get a replica or give theirs up.
fn concerned(group: &GroupRecord) -> BTreeSet<NodeId> {
    let before: BTreeSet<NodeId> = group.replicas.iter().copied().collect();
    let after: BTreeSet<NodeId> = group.settled().iter().copied().collect();
    before.symmetric_difference(&after).copied().collect()
}

/// The mover of one node.
pub struct Mover {
    pub seams: Seams,
    pub plane: ControlPlane,
    pub consensus: Consensus,
    pub membership: Membership,
    pub heartbeats: Heartbeats,
    pub overlays: Arc<dyn Overlays>,
    /// Learners that had the overlay pushed to them, by move: once is enough, the exchange between
    /// replicas does the rest.
    pub pushed: Mutex<BTreeSet<(u64, NodeId)>>,
    /// Moves whose new replicas wait for a snapshot.
    pub begun: Mutex<BTreeMap<GroupId, Begun>>,
}

/// A move that was looked at here.
#[derive(Clone, Copy)]
pub struct Begun {
    id: MoveId,
    since: Duration,
    /// Its group's log then: new replicas get a snapshot that is as new.
    moment: LogMoment,
}

impl Mover {
    /// Runs until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let (mut watch, mut review_at) = (self.plane.watch(), Duration::ZERO);
        loop {
            let (map, now) = (self.plane.map(), self.seams.clock.monotonic());
            let hosts = self.heartbeats.without_failed(self.membership.view());
            let mut ours = active_moves(&map, &hosts);
            ours.extend(joined_groups(&map).filter(|it| map.groups[it].change.is_none()));
            if review_at <= now {
                review_at = next_look(now, REVIEW_PERIOD);
                let settled = map.groups.values().filter(|group| group.change.is_none());
                ours.extend(settled.map(|group| group.id));
            }
            ours.retain(|group| self.consensus.members(*group).is_some());
            let (this, map) = (&self, &map);
            stream::iter(ours)
                .for_each_concurrent(MOVES_MAX, |group| async move {
                    this.advance(map, group).await;
                })
                .await;
            let is_moving = has_moves(map);
            let pause = match is_moving {
                true => PERIOD,
                false => review_at.saturating_sub(self.seams.clock.monotonic()),
            };
            let moves = async { watch.wait_for(|map| has_moves(map)).await.is_ok() };
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                true = moves, if !is_moving => {}
                () = self.seams.clock.sleep(pause) => {}
            }
        }
    }

    /// Takes the next step to the members that the map wants.
    async fn advance(&self, map: &ClusterMap, group: GroupId) {
        let record = map.groups.get(&group);
        let Some((record, members)) = record.zip(self.consensus.members(group)) else {
            return;
        };
        let step = self.choose(map, record, &members);
        let is_settled = record.change.is_none();
        if is_settled && step == ChangeStep::Done {
            return self.advance_readers(map, record, &members).await;
        }
        let is_risky = is_settled || removes_members(&step);
        if is_risky && !self.is_newest(map, record).await {
            return;
        }
        let change = record.change.as_ref().map(|change| change.id.0);
        match self.take(map, record, &step).await {
            Ok(()) if matches!(step, ChangeStep::Wait(_)) => {}
            Ok(()) => tracing::info!(group = group.0, r#move = change, ?step, "move step"),
            Err(reason) => {
                tracing::debug!(
                    group = group.0,
                    r#move = change,
                    ?step,
                    reason,
                    "move step is tried again"
                );
            }
        }
    }

    async fn advance_readers(&self, map: &ClusterMap, record: &GroupRecord, members: &Members) {
        let group = record.id;
        let is_alive = |node| self.membership.liveness(node) == Liveness::Alive;
        let step = readers::next_step(map.readers(group).filter(|it| is_alive(it.0)), members);
        let taken = match step {
            Some(ReaderStep::Add(node)) if self.is_newest(map, record).await => {
                self.take(map, record, &ChangeStep::AddLearner(node)).await
            }
            Some(ReaderStep::Serve(node)) => {
                let change = TenancyChange::Scaling(ScalingChange::CaughtUp(group, node));
                let told = (self.plane).execute(ControlCommand::ChangeTenancy(change), STEP_WAIT);
                told.await.map(drop).map_err(|error| error.to_string())
            }
            Some(ReaderStep::Add(_)) | None => return,
        };
        tracing::debug!(group = group.0, ?step, ?taken, "read replica step");
    }

    fn choose(&self, map: &ClusterMap, record: &GroupRecord, members: &Members) -> ChangeStep {
        let alive = map.nodes.keys().copied();
        let alive = alive.filter(|node| self.membership.liveness(*node) == Liveness::Alive);
        let alive: BTreeSet<NodeId> = alive.collect();
        let may_lead = map.nodes.values().filter(|node| node.state.is_active());
        let may_lead: BTreeSet<NodeId> = may_lead.map(|node| node.id).collect();
        let view = View {
            local: self.plane.local(),
            members,
            alive: &alive,
            may_lead: &may_lead,
        };
        let readers = map.readers(record.id).map(|(node, _)| node).collect();
        next_step(&view, record.settled(), &readers)
    }

    async fn take(
        &self,
        map: &ClusterMap,
        record: &GroupRecord,
        step: &ChangeStep,
    ) -> Result<(), String> {
        let group = record.id;
        let text = |error: ChangeError| error.to_string();
        match step {
            ChangeStep::Wait(_) => Ok(()),
            ChangeStep::AddLearner(node) => {
                if !self.has_snapshot(record).await {
                    return Err("creating a snapshot for the new replica".to_owned());
                }
                let record = map
                    .nodes
                    .get(node)
                    .ok_or("the node is not in the cluster map")?;
                let address = record.peer_address.clone();
                let added = self.consensus.add_learner(group, *node, address, STEP_WAIT);
                added.await.map_err(text)
            }
            ChangeStep::ChangeVoters(voters) => {
                if !empty_replicas_vote() {
                    self.bring_overlays(record, voters).await?;
                }
                let changed = self.consensus.change_voters(group, voters, STEP_WAIT);
                changed.await.map_err(text)
            }
            ChangeStep::HandOver(node) => {
                let moved = self.consensus.transfer_to(group, *node, HAND_OVER_WAIT);
                moved.await.map_err(text)
            }
            ChangeStep::DropLearners(nodes) => {
                let dropped = self.consensus.drop_learners(group, nodes, STEP_WAIT);
                dropped.await.map_err(text)
            }
            ChangeStep::Done => {
                self.confirm(map, record).await?;
                self.finish(record).await
            }
        }
    }

    /// Whether the control plane still has this record: an old map must not undo what a later move has
    /// done. Its leader is given a command that changes nothing, and the map here comes to be as new.
    async fn is_newest(&self, known: &ClusterMap, record: &GroupRecord) -> bool {
        let nothing = ControlCommand::FinishMove {
            group: record.id,
            id: MoveId(u64::MAX),
        };
        let Ok(reply) = self.plane.execute(nothing, STEP_WAIT).await else {
            return false;
        };
        // An answer may come before the map here is as new.
        let map = self.plane.map();
        map.index >= reply.index
            && map.groups.get(&record.id) == Some(record)
            && map.hosts(record.id) == known.hosts(record.id)
    }

    /// Whether the members are as wanted for certain. Who was deposed and does not know it yet sees those
    /// of before. From then on every leader keeps them as they are, until the move has ended.
    async fn confirm(&self, map: &ClusterMap, record: &GroupRecord) -> Result<(), String> {
        let leads = self.consensus.read_barrier(record.id, STEP_WAIT).await;
        leads.map_err(|error| error.to_string())?;
        let members = self.consensus.members(record.id);
        let members = members.ok_or("this node is no longer the primary")?;
        match self.choose(map, record, &members) {
            ChangeStep::Done => Ok(()),
            step => Err(format!("the group's membership has changed: {step:?}")),
        }
    }

    /// Whether there is a snapshot of the group as it was when its move began here. It is not waited for
    /// for ever: the log does as well, and takes longer.
    async fn has_snapshot(&self, record: &GroupRecord) -> bool {
        let moment = self.consensus.log_moment(record.id);
        let Some((change, moment)) = record.change.as_ref().zip(moment) else {
            return true;
        };
        let now = self.seams.clock.monotonic();
        let begun = {
            let mut all = self.begun.lock();
            let known = all.get(&record.id).filter(|it| it.id == change.id);
            let first = Begun {
                id: change.id,
                since: now,
                moment,
            };
            let begun = known.copied().unwrap_or(first);
            all.insert(record.id, begun);
            begun
        };
        let is_late = now.saturating_sub(begun.since) > SNAPSHOT_WAIT
            && !self.consensus.builds_snapshot(record.id);
        is_late
            || self
                .consensus
                .offers_snapshot(record.id, begun.moment)
                .await
    }

    /// The last part of catching up: who is to vote gets the overlay deltas that are held here.
    async fn bring_overlays(
        &self,
        record: &GroupRecord,
        voters: &BTreeSet<NodeId>,
    ) -> Result<(), String> {
        let (group, change) = (record.id, record.change.as_ref());
        let members = self.consensus.members(group).unwrap_or_default();
        for node in voters.intersection(&members.learners) {
            let Some(change) = change else {
                self.overlays.push(group, *node).await?;
                continue;
            };
            let mark = (change.id.0, *node);
            if self.pushed.lock().contains(&mark) {
                continue;
            }
            self.overlays.push(group, *node).await?;
            let mut pushed = self.pushed.lock();
            // Of moves long gone.
            pushed.retain(|(id, _)| *id + 1_024 > change.id.0);
            pushed.insert(mark);
        }
        Ok(())
    }

    async fn finish(&self, record: &GroupRecord) -> Result<(), String> {
        let Some(change) = &record.change else {
            return Ok(());
        };
        let command = ControlCommand::FinishMove {
            group: record.id,
            id: change.id,
        };
        let reply = self.plane.execute(command, STEP_WAIT).await;
        let reply = reply.map_err(|error| error.to_string())?;
        metrics::counter!("engram_moves_finished_total").increment(1);
        reply
            .outcome
            .map(drop)
            .map_err(|refusal| refusal.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::apply::apply;
    use crate::control::samples;

    fn map(moves: &[(u64, &[u64], &[u64])]) -> ClusterMap {
        let mut map = ClusterMap::default();
        let mut run = |command: &ControlCommand| {
            apply(&mut map, command).outcome.expect("accepted");
        };
        run(&samples::init());
        for n in 2..=6 {
            run(&ControlCommand::RegisterNode(samples::node(n)));
        }
        for (number, from, _) in moves {
            let space = samples::space(&format!("space-{number}"), &[from]);
            run(&ControlCommand::CreateSpace(space));
        }
        for (group, from, to) in moves {
            run(&samples::start_move(*group, from, to));
        }
        map
    }

    fn active(map: &ClusterMap) -> Vec<u64> {
        active_but(map, &[])
    }

    fn active_but(map: &ClusterMap, dead: &[u64]) -> Vec<u64> {
        let dead = dead.iter().map(|node| (NodeId(*node), Liveness::Dead));
        let active = active_moves(map, &dead.collect());
        active.into_iter().map(|group| group.0).collect()
    }

    #[test]
    fn a_node_works_on_a_few_moves_and_others_pass() {
        let map = map(&[
            (1, &[1], &[2]),
            (2, &[1], &[3]),
            (3, &[1], &[4]),
            (4, &[5], &[6]),
        ]);
        assert_eq!(active(&map), [1, 2, 4]);
    }

    #[test]
    fn dead_nodes_hold_no_moves_up() {
        let away = |group, to| (group, &[1, 2, 3][..], [to, 2, 3]);
        let moves = [away(1, 4), away(2, 5), away(3, 6)];
        let moves: Vec<_> = moves
            .iter()
            .map(|(id, from, to)| (*id, *from, &to[..]))
            .collect();
        let map = map(&moves);
        assert_eq!(active(&map), [1, 2]);
        assert_eq!(active_but(&map, &[1]), [1, 2, 3]);
        assert_eq!(active_but(&map, &[2, 3]), [1, 2, 3], "without a majority");
        assert_eq!(active_but(&map, &[4]), [1, 2, 3], "one that is to join");
    }

    #[test]
    fn the_next_move_begins_when_an_older_one_has_ended() {
        let mut map = map(&[(1, &[1], &[2]), (2, &[1], &[3]), (3, &[1], &[4])]);
        assert_eq!(active(&map), [1, 2]);
        let group = GroupId(1);
        let id = map.groups[&group].change.as_ref().expect("a move").id;
        apply(&mut map, &ControlCommand::FinishMove { group, id })
            .outcome
            .expect("ended");
        assert_eq!(active(&map), [2, 3]);
    }
}
