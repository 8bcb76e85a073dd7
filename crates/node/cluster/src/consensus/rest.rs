//! Groups that nobody writes to rest: no ticks, no heartbeats, no timers (ADR 0014).
//!
//! ```text
//! leader    quiet for a while, everybody has its log ── rest? ──> members: no more ticks
//!           nothing has stirred since: no more ticks  <── yes ───
//! ```
//!
//! Meanwhile the heartbeat of the two nodes ([`Pulses`]) stands for that of the group. A proposal wakes the
//! leader, news wake a follower, and so does whatever could mean that the other side is lost. What must hold:
//! Raft alone decides what is committed and who leads, asleep or not; resting only decides who ticks. A
//! replica looks at how its nodes are, not at events, which may come once or never.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::planted;
use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::raft_message::Body;
use engram_proto::peer::{RaftRest, RaftRestAnswer};
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::group::Group;
use super::runtime::{LogId, Vote};
use super::{Consensus, wire};
use crate::seams::Seams;

/// How often a node looks whether its groups may rest, or have to wake.
const PERIOD: Duration = Duration::from_millis(500);
/// Longest wait for a member's word that it rests, too.
const ASK_WAIT: Duration = Duration::from_secs(1);
/// How long a follower waits for a heartbeat once its leader's node has lost some replica. The node itself
/// wakes all that it leads, so that those who still have a leader hear of it.
const DOUBT_MAX: Duration = Duration::from_millis(1_500);
/// How long it waits once that node is silent. Who is awake waits as long altogether.
const SILENCE_MAX: Duration = Duration::from_millis(500);

/// What a node says of itself, as far as it matters to those who rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pulse {
    /// Drawn at each process start.
    pub incarnation: u64,
    /// Replicas there that stopped, lost leadership or could not use it since.
    pub lost_replicas: u64,
}

/// The heartbeats between nodes.
pub trait Pulses: Send + Sync {
    /// Of a node, this one included; `None` while it is silent.
    fn of(&self, node: NodeId) -> Option<Pulse>;
}

/// Whether one replica rests.
#[derive(Debug, Default)]
pub struct Rest(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// Counts what wakes, or would have.
    stirs: u64,
    /// The log's end, as it was looked at last, and since when it is there.
    quiet: Option<(Option<LogId>, Duration)>,
    asleep: Option<Asleep>,
    /// Whether the replica may start an election while it is awake.
    may_campaign: bool,
    /// It led in its sleep: until its members have heard of it again it may not write.
    lapsed: bool,
    /// How often it led and could do nothing with it. Those who rest have to hear of that.
    troubles: u64,
    /// The last vote under which it began to give leadership away. It serves nothing more under that one.
    abdicated: Option<Vote>,
}

#[derive(Debug)]
struct Asleep {
    leads: bool,
    /// Those on whom it depends, as they were.
    trusted: BTreeMap<NodeId, Pulse>,
    /// Since when one of them is silent, or not what it was.
    doubted: Option<Duration>,
}

/// What a look at a resting replica comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Rests,
    Wakes,
}

impl Asleep {
    fn judge(&mut self, now: Duration, pulses: impl Fn(NodeId) -> Option<Pulse>) -> Verdict {
        let are = |hold: fn(Pulse, Pulse) -> bool| {
            let holds =
                |(node, then): (&NodeId, &Pulse)| pulses(*node).is_some_and(|now| hold(now, *then));
            self.trusted.iter().all(holds)
        };
        if are(|now, then| now == then) {
            self.doubted = None;
            return Verdict::Rests;
        }
        // Another process leads nothing that this one follows.
        let is_other = |(node, then): (&NodeId, &Pulse)| {
            pulses(*node).is_some_and(|now| now.incarnation != then.incarnation)
        };
        let is_restarted = self.trusted.iter().any(is_other);
        let patience = match are(|_, _| true) {
            true if planted!("stopped-leader-believed") => return Verdict::Rests,
            true => DOUBT_MAX,
            false => SILENCE_MAX,
        };
        let since = *self.doubted.get_or_insert(now);
        match self.leads || is_restarted || now.saturating_sub(since) >= patience {
            true => Verdict::Wakes,
            false => Verdict::Rests,
        }
    }
}

impl Rest {
    pub(crate) fn is_asleep(&self) -> bool {
        self.0.lock().asleep.is_some()
    }

    /// Something happens. `wake` is called where it finds the replica asleep, before anybody else can look.
    fn stir(&self, wake: impl FnOnce(&State)) {
        let mut state = self.0.lock();
        state.stirs += 1;
        state.quiet = None;
        if let Some(asleep) = state.asleep.take() {
            state.lapsed = asleep.leads;
            wake(&state);
        }
    }

    fn stirs(&self) -> u64 {
        self.0.lock().stirs
    }

    fn is_lapsed(&self) -> bool {
        self.0.lock().lapsed
    }

    /// How long the log has ended where it does.
    fn quiet_for(&self, end: Option<LogId>, now: Duration) -> Duration {
        let mut state = self.0.lock();
        match state.quiet {
            Some((seen, since)) if seen == end => now.saturating_sub(since),
            _ => {
                state.quiet = Some((end, now));
                Duration::ZERO
            }
        }
    }

    /// Whether the replica rests from now on: not when something stirred since `stirs`. `sleep` is called
    /// before anybody else can look.
    fn fall_asleep(&self, stirs: u64, asleep: Asleep, sleep: impl FnOnce(&State)) -> bool {
        let mut state = self.0.lock();
        if state.stirs != stirs {
            return false;
        }
        state.asleep = Some(asleep);
        sleep(&state);
        true
    }

    fn judge(&self, now: Duration, pulses: impl Fn(NodeId) -> Option<Pulse>) -> Verdict {
        let mut state = self.0.lock();
        let asleep = state.asleep.as_mut();
        asleep.map_or(Verdict::Rests, |asleep| asleep.judge(now, pulses))
    }
}

impl Group {
    /// Ends the replica's rest, if it rests, and keeps it awake for a while.
    pub(crate) fn stir(&self) {
        self.rest.stir(|state| self.set_timers(state));
    }

    /// Sets whether the replica may start an election by itself. It starts none before the first call.
    pub(super) fn allow_campaigns(&self, may_campaign: bool) {
        let mut state = self.rest.0.lock();
        state.may_campaign = may_campaign;
        self.set_timers(&state);
    }

    /// Raft has one timer for heartbeats and another for elections. A resting replica stops both.
    fn set_timers(&self, state: &State) {
        let (timers, is_awake) = (self.raft.runtime_config(), state.asleep.is_none());
        timers.tick(is_awake);
        timers.elect(is_awake && state.may_campaign);
    }

    /// A leader that woke has to be confirmed before it may write. Everybody waits for the first who asks.
    pub(super) async fn renew_lease(&self, wait: Duration) {
        if !self.rest.is_lapsed() {
            return;
        }
        let _turn = self.renewing.lock().await;
        if !self.rest.is_lapsed() {
            return;
        }
        let confirmed = self.seams.timeout(wait, self.confirmed(wait)).await;
        if !matches!(confirmed, Ok(Ok(_))) {
            // The proposal itself will say what is wrong.
            tracing::debug!(group = %self.id, "a leader that rested is not confirmed");
            self.note_trouble();
        }
        self.rest.0.lock().lapsed = false;
    }

    /// This replica leads, and it is of no use. Those of its group that rest would believe in it for ever.
    pub(super) fn note_trouble(&self) {
        self.rest.0.lock().troubles += 1;
    }

    /// This replica is about to give leadership away. Should that fail, its followers have to stay awake and elect.
    pub(super) fn abdicate(&self) {
        let vote = self.log.saved_vote();
        self.rest.0.lock().abdicated = vote;
        self.stir();
    }

    fn has_applied(&self, end: Option<LogId>) -> bool {
        end.is_some() && self.raft.data_metrics().borrow_watched().last_applied == end
    }

    /// Whether this replica rests, too, as the leader `from` has asked it to.
    fn agree_to_rest(&self, from: NodeId, vote: Vote, end: Option<LogId>, pulse: Pulse) -> bool {
        let stirs = self.rest.stirs();
        let follows = self.log.saved_vote() == Some(vote) && self.leadership().leader == Some(from);
        let recovery = self.recovery.as_ref();
        let has_log = recovery.is_none_or(|recovery| recovery.is_over(self.log_end()));
        let is_whole = has_log && self.stopped().is_none();
        if !follows || !is_whole || self.log_end_id() != end || !self.has_applied(end) {
            return false;
        }
        let asleep = Asleep {
            leads: false,
            trusted: [(from, pulse)].into(),
            doubted: None,
        };
        let sleep = |state: &State| self.set_timers(state);
        self.rest.fall_asleep(stirs, asleep, sleep)
    }

    /// Whether the replica's rest is reason enough to give nobody its vote: the leader lives, as far as its
    /// node tells. A leader wakes, so that the candidate hears of it.
    pub(super) fn rests_well(&self, pulses: &dyn Pulses) -> bool {
        if !self.rest.is_asleep() {
            return false;
        }
        if self.leadership().leader == Some(NodeId(*self.raft.node_id())) {
            self.stir();
            return true;
        }
        self.judge_rest(pulses) == Verdict::Rests
    }

    pub(super) fn judge_rest(&self, pulses: &dyn Pulses) -> Verdict {
        let now = self.seams.clock.monotonic();
        self.rest.judge(now, |node| pulses.of(node))
    }
}

impl Consensus {
    /// Has data groups rest that nobody has written to for so long, until `stop`.
    pub async fn rest_when_quiet(
        self,
        pulses: Arc<dyn Pulses>,
        after: Duration,
        stop: CancellationToken,
    ) {
        let inner = Arc::clone(&self.inner);
        let first = inner.pulses.set(Arc::clone(&pulses)).is_ok();
        assert!(first, "a node has one set of heartbeats");
        // Whoever has to wake does not wait until others have been asked to rest.
        let waking = self
            .clone()
            .wake_doubtful(Arc::clone(&pulses), stop.clone());
        inner.seams.spawn("waking-groups", waking);
        while is_time_to_look(&inner.seams, &stop).await {
            for group in inner.all_groups() {
                let (end, now) = (group.log_end_id(), inner.seams.clock.monotonic());
                let is_tired = || group.rest.quiet_for(end, now) >= after;
                if group.id != GroupId::CONTROL && !group.rest.is_asleep() && is_tired() {
                    self.lay_to_rest(&group, &*pulses).await;
                }
            }
        }
    }

    async fn wake_doubtful(self, pulses: Arc<dyn Pulses>, stop: CancellationToken) {
        while is_time_to_look(&self.inner.seams, &stop).await {
            let mut resting = 0_u32;
            for group in self.inner.all_groups() {
                resting += u32::from(group.rest.is_asleep());
                if group.judge_rest(&*pulses) == Verdict::Wakes {
                    group.stir();
                }
            }
            metrics::gauge!("engram_groups_resting").set(f64::from(resting));
        }
    }

    /// How often a replica here led and could do nothing with it.
    #[must_use]
    pub fn troubles(&self) -> u64 {
        let groups = self.inner.all_groups();
        groups
            .iter()
            .map(|group| group.rest.0.lock().troubles)
            .sum()
    }

    /// Asks all members of a group that is led here whether they rest, and rests when they do.
    async fn lay_to_rest(&self, group: &Group, pulses: &dyn Pulses) {
        let (stirs, local) = (group.rest.stirs(), self.inner.config.node);
        // First: a loss that is counted by now shows below, a later one to those who trust this pulse.
        let Some(own) = pulses.of(local).filter(|_| group.stopped().is_none()) else {
            return;
        };
        let (end, vote) = (group.log_end_id(), group.log.saved_vote());
        let vote = vote.filter(|vote| group.rest.0.lock().abdicated != Some(*vote));
        let Some((members, vote)) = group.members().zip(vote) else {
            return;
        };
        let all = members.voters.union(&members.learners).copied();
        let all: BTreeSet<NodeId> = all.collect();
        let has_all = |node: &NodeId| *node == local || members.behind.get(node) == Some(&0);
        if !members.settled || !all.iter().all(has_all) || !group.has_applied(end) {
            return;
        }
        let beat = |node: &NodeId| pulses.of(*node).map(|pulse| (*node, pulse));
        let Some(trusted) = all.iter().map(beat).collect() else {
            return;
        };
        for node in all.iter().filter(|node| **node != local) {
            let question = Body::Rest(RaftRest {
                vote: Some(wire::vote(vote)),
                last: end.map(wire::log_id),
                incarnation: own.incarnation,
                lost_replicas: own.lost_replicas,
            });
            let link = self.inner.links.to(*node);
            let answer = link.call(group.id, question, ASK_WAIT).await;
            // Who fell asleep already is woken by the next entry, or goes on: the leader ticks.
            if !matches!(
                answer,
                Ok(Body::RestAnswer(RaftRestAnswer { agrees: true }))
            ) {
                return;
            }
        }
        let asleep = Asleep {
            leads: true,
            trusted,
            doubted: None,
        };
        let sleep = |state: &State| group.set_timers(state);
        if group.log_end_id() == end && group.rest.fall_asleep(stirs, asleep, sleep) {
            tracing::debug!(group = %group.id, "the group rests");
        }
    }
}

/// False when it is time to stop.
async fn is_time_to_look(seams: &Seams, stop: &CancellationToken) -> bool {
    tokio::select! {
        biased;
        () = stop.cancelled() => false,
        () = seams.clock.sleep(PERIOD) => true,
    }
}

impl super::Inner {
    /// The answer to a leader that asks whether this replica rests.
    pub(super) fn rest(
        &self,
        from: NodeId,
        group: &Group,
        question: RaftRest,
    ) -> Result<RaftRestAnswer, wire::Malformed> {
        let vote = wire::read_vote(question.vote)?;
        let end = question.last.map(wire::read_log_id);
        let pulse = self.pulses.get().and_then(|pulses| pulses.of(from));
        let asked_with = Pulse {
            incarnation: question.incarnation,
            lost_replicas: question.lost_replicas,
        };
        let agrees = pulse == Some(asked_with) && group.agree_to_rest(from, vote, end, asked_with);
        Ok(RaftRestAnswer { agrees })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);

    fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn pulse(incarnation: u64, lost_replicas: u64) -> Pulse {
        Pulse {
            incarnation,
            lost_replicas,
        }
    }

    fn asleep(leads: bool) -> Asleep {
        Asleep {
            leads,
            trusted: [(LEADER, pulse(7, 0))].into(),
            doubted: None,
        }
    }

    #[test]
    fn a_replica_rests_while_those_are_well_on_whom_it_depends() {
        let rest = Rest::default();
        assert!(rest.fall_asleep(0, asleep(false), |_| ()));
        let judge = |now, pulse| rest.judge(at(now), |_| pulse);
        assert_eq!(judge(0, Some(pulse(7, 0))), Verdict::Rests);
        assert_eq!(
            judge(500, Some(pulse(7, 1))),
            Verdict::Rests,
            "it may be another's"
        );
        assert_eq!(
            judge(2_000, Some(pulse(7, 1))),
            Verdict::Wakes,
            "it heard of no leader"
        );
        assert_eq!(judge(3_000, Some(pulse(7, 0))), Verdict::Rests);
        assert_eq!(judge(4_000, None), Verdict::Rests, "it may answer again");
        assert_eq!(judge(4_500, None), Verdict::Wakes);
        assert_eq!(
            judge(0, Some(pulse(8, 0))),
            Verdict::Wakes,
            "another process leads nothing"
        );
    }

    #[test]
    fn a_leader_that_may_be_doubted_wakes_at_once() {
        let rest = Rest::default();
        assert!(rest.fall_asleep(0, asleep(true), |_| ()));
        assert_eq!(rest.judge(at(0), |_| Some(pulse(7, 1))), Verdict::Wakes);
        assert!(!rest.is_lapsed());
        rest.stir(|_| ());
        assert!(!rest.is_asleep() && rest.is_lapsed());
    }

    #[test]
    fn nothing_is_slept_through() {
        let rest = Rest::default();
        let stirs = rest.stirs();
        rest.stir(|_| panic!("it is awake"));
        assert!(!rest.fall_asleep(stirs, asleep(true), |_| panic!("it has to stay awake")));
    }

    #[test]
    fn quiet_is_a_log_that_ends_where_it_did() {
        let rest = Rest::default();
        assert_eq!(rest.quiet_for(None, at(100)), at(0));
        assert_eq!(rest.quiet_for(None, at(900)), at(800));
        rest.stir(|_| ());
        assert_eq!(rest.quiet_for(None, at(1_000)), at(0));
    }
}
