//! Linearizable reads of what others lead, answered by the replica here: its leader says how far it
//! must have applied the log (`consensus/reads.rs`), in one round trip, and the answer itself travels
//! nowhere. What one node leads is asked about in one call, which also brings back its votes: they
//! confirm what this node leads, so that its own groups need no round trip besides.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::limits::PARTITIONS_MAX;
use engram_core::partition::GraphView;
use engram_core::scope::Scope;
use engram_core::spread::Claim;
use engram_core::types::{EdgeContext, GroupId, NodeId, PartitionId};
use engram_proto::peer::{
    BackUpOpenQuery, BackUpPageQuery, ConfirmRequest, ConfirmResponse, ConfirmedGroup,
    ConflictsQuery, FollowedGroup, MarkQuery, StatusQuery, confirmed_group,
};
use futures::future::{join, join_all};

use super::reads::{Read, ReadAt};
use super::refusal::Refusal;
use super::transactions::LeaseRequest;
use super::wire::{Ask as _, ReadQuery};
use super::{Deadline, Router};
use crate::control::scaling::ReaderState;
use crate::control::{ClusterMap, PartitionRecord};
use crate::replica::Purpose;
use crate::telemetry::{self, Step};

/// Groups of one question: a space has no more.
pub const CONFIRM_GROUPS_MAX: usize = PARTITIONS_MAX as usize;
/// How long the replicas here may take to be as far as their leaders say. Then leaders are asked for
/// the answer.
const CATCH_UP_MAX: Duration = Duration::from_millis(20);
/// How long leaders may take to say it, where another way is left.
const CONFIRM_MAX: Duration = Duration::from_millis(250);

/// Members of a group of which two are a majority. A larger group asks its majority at once instead of
/// waiting for one vote first. Safety does not depend on this: `read_position` counts the voters itself.
const WITNESSED_MAX: usize = 3;

/// What another node is asked about: groups that it leads, and groups that it follows this node in.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Question {
    followed: Vec<GroupId>,
    led: Vec<GroupId>,
}

impl Router {
    /// Of these partitions those that may be read here at once, and what their replicas have seen.
    pub async fn ready_here(
        &self,
        places: &[PartitionRecord],
        at: impl Fn(PartitionId) -> ReadAt,
        deadline: Deadline,
    ) -> BTreeMap<PartitionId, EdgeContext> {
        let replica = |place: &PartitionRecord| self.here().partition(place.id);
        let mut before = Vec::with_capacity(places.len());
        for place in places {
            before.push(self.here().fetch(place.id, Purpose::Use).await);
        }
        let to_confirm = places.iter().zip(&before);
        let to_confirm = to_confirm
            .filter(|(place, replica)| at(place.id) == ReadAt::Linearizable && replica.is_some());
        let to_confirm = to_confirm.map(|(place, _)| place.group).collect();
        let confirmed = self.caught_up(to_confirm, deadline).await;
        let ready = places.iter().zip(before).filter_map(|(place, before)| {
            // One that was replaced meanwhile may have begun anew, and be behind what was confirmed.
            let replica = replica(place)
                .filter(|now| before.as_ref().is_some_and(|it| Arc::ptr_eq(now, it)))?;
            let position = replica.context();
            let is_ready = match at(place.id) {
                ReadAt::Linearizable => confirmed.contains(&place.group),
                ReadAt::Session(wanted) => super::here::covers(&position, &wanted),
                ReadAt::Stale => {
                    let joining = (self.local(), ReaderState::Joining);
                    !self.map().readers(place.group).any(|it| it == joining)
                }
            };
            (is_ready && !replica.is_retired() && replica.serves_reads())
                .then_some((place.id, position))
        });
        ready.collect()
    }

    /// A linearizable snapshot of a partition that this node leads, and a position that covers it. `None` if the
    /// caller has to send a [`SnapshotRequest`], which finds the leader and reports failures.
    pub async fn leader_view(
        &self,
        place: PartitionRecord,
        scope: Option<&Scope>,
        deadline: Deadline,
    ) -> Option<(Arc<GraphView>, EdgeContext)> {
        let here = self.here();
        if !here.leads(place.group) {
            return None;
        }
        let _step = telemetry::step(Step::Read(place.id));
        let (group, replica) = here.replica(place.id, Purpose::Use).await.ok()?;
        let wait = deadline.left(self.seams()).min(CONFIRM_MAX);
        self.inner.groups.read_barrier(group, wait).await.ok()?;
        if !replica.serves_reads() {
            return None;
        }
        here.hide_expired(&replica);
        let view = Arc::new(replica.graph_view(scope.map(|it| it.name().to_owned())));
        here.after_snapshot(&replica).ok()?;
        Some((view, replica.context()))
    }

    /// Whether this node's cluster map shows every change that was acknowledged before the call.
    pub async fn confirm_map(&self, wait: Duration) -> bool {
        self.confirm_replica(GroupId::CONTROL, wait).await
    }

    /// Whether the replica here shows every change of its group that was acknowledged before the call.
    pub async fn confirm_replica(&self, group: GroupId, wait: Duration) -> bool {
        match self.inner.groups.leadership(group).leader {
            None => false,
            Some(leader) if leader == self.local() => {
                self.inner.groups.read_barrier(group, wait).await.is_ok()
            }
            Some(leader) => {
                let question = Question {
                    followed: vec![group],
                    led: Vec::new(),
                };
                let answers = self.catch_up_with(leader, &question, wait).await;
                matches!(answers[..], [Ok(())])
            }
        }
    }

    /// Of these groups those whose replica here shows all that was acknowledged before the call.
    async fn caught_up(&self, groups: BTreeSet<GroupId>, deadline: Deadline) -> BTreeSet<GroupId> {
        let wait = deadline.left(self.seams()).min(CONFIRM_MAX);
        let mut by_leader: BTreeMap<NodeId, Question> = BTreeMap::new();
        for group in groups {
            if let Some(leader) = self.believed_leader(group) {
                by_leader.entry(leader).or_default().followed.push(group);
            }
        }
        let own = by_leader.remove(&self.local()).unwrap_or_default();
        let unwitnessed = assign_witnesses(&self.map(), own.followed, &mut by_leader);
        let asked = by_leader.iter().map(async |(leader, groups)| {
            let answers = self.catch_up_with(*leader, groups, wait).await;
            let answers = groups.followed.iter().chain(&groups.led).zip(answers);
            let ready = answers.filter_map(|(group, answer)| answer.ok().map(|()| *group));
            ready.collect::<Vec<GroupId>>()
        });
        let led = unwitnessed.iter().map(async |group| {
            let passed = self.inner.groups.read_barrier(*group, wait).await;
            passed.ok().map(|()| *group)
        });
        let (caught_up, led) = join(join_all(asked), join_all(led)).await;
        caught_up
            .into_iter()
            .flatten()
            .chain(led.into_iter().flatten())
            .collect()
    }

    /// Brings the replicas here as far as their leaders are now, each group by itself: those that
    /// `leader` leads, then those that this node leads and `leader` follows.
    ///
    /// [`Refusal::Behind`]: the replica here cannot answer. All others are the leader's.
    async fn catch_up_with(
        &self,
        leader: NodeId,
        question: &Question,
        wait: Duration,
    ) -> Vec<Result<(), Refusal>> {
        let has_readers = |group: &GroupId| self.map().readers(*group).next().is_some();
        let ask = || self.ask_leader(leader, question, wait);
        if !question.followed.iter().any(has_readers) {
            return ask().await;
        }
        // Without sharing, the leader would get a call for each read of all its read replicas.
        let shared = (self.inner.confirmations).answer((leader, question.clone()), ask);
        let shared = self.seams().timeout(2 * wait, shared).await;
        let groups = question.followed.len() + question.led.len();
        shared.unwrap_or_else(|late| vec![Err(Refusal::Silent(late.to_string())); groups])
    }

    async fn ask_leader(
        &self,
        leader: NodeId,
        Question { followed, led }: &Question,
        wait: Duration,
    ) -> Vec<Result<(), Refusal>> {
        let vote = |group: &GroupId| self.here().followed(*group);
        let request = ConfirmRequest {
            node: self.local().0,
            wait_millis: wait.as_millis() as u64,
            groups: followed.iter().map(vote).collect(),
            led: led.iter().map(|group| group.0).collect(),
        };
        let response = match request.groups.iter().all(|group| group.vote.is_some()) {
            true => self.inner.remote.confirm(leader, request, wait).await,
            false => Ok(ConfirmResponse::default()),
        };
        let response = match response {
            Ok(response) => response,
            Err(error) => {
                let silent = |_| Err(Refusal::Silent(error.to_string()));
                let mut answers: Vec<_> = followed.iter().map(silent).collect();
                answers.extend(self.still_led(led, leader, &[], wait).await);
                return answers;
            }
        };
        let mut answers = response.groups.into_iter();
        let reached = followed.iter().map(|group| (group, answers.next()));
        let reached = reached.map(async |(group, answer)| {
            let position = position(answer)?;
            let applied = self
                .inner
                .groups
                .applied(*group, position, wait.min(CATCH_UP_MAX));
            applied.await.map_err(|_| Refusal::Behind)
        });
        let led = self.still_led(led, leader, &response.votes, wait);
        let (mut reached, led) = join(join_all(reached), led).await;
        reached.extend(led);
        reached
    }

    /// Whether this node still leads these groups, and shows all that they have committed. `votes` are
    /// those of `follower`, given since the reads began; without one a majority is asked.
    async fn still_led(
        &self,
        groups: &[GroupId],
        follower: NodeId,
        votes: &[FollowedGroup],
        wait: Duration,
    ) -> Vec<Result<(), Refusal>> {
        let still_led = groups.iter().map(async |group| {
            let given = votes.iter().find(|given| given.group == group.0);
            let Some(vote) = given.and_then(|given| given.vote) else {
                return Ok(self.inner.groups.read_barrier(*group, wait).await?);
            };
            let position = self.here().read_position(*group, follower, vote, wait);
            let position = position.await?;
            Ok(self.inner.groups.applied(*group, position, wait).await?)
        });
        join_all(still_led).await
    }

    /// A linearizable read under a leader: by the replica here if it can answer, else by the leader.
    pub(super) async fn read_under(
        &self,
        leader: NodeId,
        place: PartitionRecord,
        query: &ReadQuery,
        wait: Duration,
    ) -> Result<Read, Refusal> {
        let can_answer = leader != self.local()
            && is_of_state(query)
            && self.here().fetch(place.id, Purpose::Use).await.is_some();
        if can_answer {
            let question = Question {
                followed: vec![place.group],
                led: Vec::new(),
            };
            let mut caught_up = self.catch_up_with(leader, &question, wait).await;
            match caught_up.pop().unwrap_or(Err(Refusal::Behind)) {
                Ok(()) => {
                    // Any position will do, but a stale read would not wait for locks.
                    let at = ReadAt::Session(EdgeContext::default());
                    let here = self.read_at(self.local(), place.id, query, &at, wait);
                    if let answer @ (Ok(_) | Err(Refusal::Invalid(_))) = here.await {
                        return answer;
                    }
                }
                Err(Refusal::Behind) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        self.read_at(leader, place.id, query, &ReadAt::Linearizable, wait)
            .await
    }
}

/// Whether the answer follows from the partition's state, which replicas share. The rest is known to
/// the leader alone, or goes on where it began.
fn is_of_state(read: &ReadQuery) -> bool {
    !matches!(
        read.query.name(),
        LeaseRequest::NAME
            | Claim::NAME
            | StatusQuery::NAME
            | MarkQuery::NAME
            | ConflictsQuery::NAME
            | BackUpOpenQuery::NAME
            | BackUpPageQuery::NAME
    )
}

/// Adds each group that this node leads to the question for one of its followers, where that follower's
/// vote is enough. Returns the other groups.
fn assign_witnesses(
    map: &ClusterMap,
    led: Vec<GroupId>,
    questions: &mut BTreeMap<NodeId, Question>,
) -> Vec<GroupId> {
    let mut unwitnessed = Vec::new();
    for group in led {
        let members = map.replicas(group);
        // Only one that is asked anyway: it leads, so it was there a moment ago.
        let mut asked = questions.iter_mut();
        match asked.find(|(node, _)| members.contains(node)) {
            Some((_, question)) if members.len() <= WITNESSED_MAX => question.led.push(group),
            _ => unwitnessed.push(group),
        }
    }
    unwitnessed
}

fn position(answer: Option<ConfirmedGroup>) -> Result<u64, Refusal> {
    match answer.and_then(|answer| answer.answer) {
        Some(confirmed_group::Answer::Position(position)) => Ok(position),
        Some(confirmed_group::Answer::NotServed(refusal)) => Err(refusal.into()),
        None => Err(Refusal::Behind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::GroupRecord;

    #[test]
    fn one_follower_is_asked_to_confirm_only_groups_of_up_to_three() {
        let group = |size: u64| {
            let replicas: Vec<NodeId> = (1..=size).map(NodeId).collect();
            let record = GroupRecord {
                id: GroupId(size),
                founders: replicas.clone(),
                replicas,
                shared: false,
                change: None,
            };
            (record.id, record)
        };
        let map = ClusterMap {
            groups: (1..=5).map(group).collect(),
            ..ClusterMap::default()
        };
        let mut questions = BTreeMap::from([(NodeId(2), Question::default())]);
        let led = map.groups.keys().copied().collect();
        let unwitnessed = assign_witnesses(&map, led, &mut questions);
        assert_eq!(questions[&NodeId(2)].led, [2, 3].map(GroupId));
        assert_eq!(unwitnessed, [1, 4, 5].map(GroupId));
    }
}
