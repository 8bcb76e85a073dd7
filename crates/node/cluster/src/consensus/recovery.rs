//! A replica whose log ends short of its mark has lost entries that it may have acknowledged. Until
//! it has them again it must not help to elect a leader that lacks them, too.
//!
//! ```text
//! short -> all others that vote have told their last position -> votes for who has reached the furthest
//!   \                                                             of them
//!    `--> a leader has brought the log to the mark: as any other replica (from either state)
//! ```
//!
//! After a repair of the store the mark is only a lower bound, and the replica is fenced: it first learns how
//! far its log may have reached, from a leader that proves its leadership or from all other voters (ADR 0018).
//!
//! While it is short it announces itself to the other members, again and again. A leader then
//! accepts that this log went back; before that its entries are refused, since openraft takes a log
//! that went back for a bug. [`Recovery`] decides and knows no network; [`Inner::recover`] drives it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::planted;
use engram_core::types::{GroupId, NodeId};
use parking_lot::Mutex;

use super::group::Group;
use super::log::Mark;
use super::{Inner, wire};

/// Pause between two rounds of announcing, and how long one announcement may take.
const PERIOD: Duration = Duration::from_millis(200);
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(1);

/// What a short replica may do.
pub struct Recovery {
    local: NodeId,
    /// The store was repaired: the log may have lost more than its mark shows, and the vote too.
    is_fenced: bool,
    /// Who may vote, by the cluster map.
    on_the_map: BTreeSet<NodeId>,
    state: Mutex<State>,
}

/// What another node has said.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// Where its log ends; `None` of an empty one.
    pub last: Option<Mark>,
    /// Who votes, by its log.
    pub voters: BTreeSet<NodeId>,
}

#[derive(Default)]
struct State {
    /// The position that the log must reach again.
    mark: Option<Mark>,
    /// `mark` is only a lower bound so far.
    is_unbounded: bool,
    told: BTreeMap<NodeId, Told>,
    /// Who has sent entries before it knew.
    refused: BTreeSet<NodeId>,
    /// The log has reached its mark again.
    over: bool,
}

impl State {
    /// All others that may vote: by this log, by the map, and by the logs that go the furthest. This log
    /// may have lost the entry that made it one of many, and must not go by itself alone.
    fn electors(&self, recovery: &Recovery, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let furthest = self.told.values().map(|told| told.last).max();
        let tellers = self.told.values();
        let tellers = tellers.filter(|told| Some(told.last) == furthest);
        let mut electors = recovery.on_the_map.clone();
        electors.extend(tellers.flat_map(|told| &told.voters));
        if !electors.is_subset(voters) && planted!("short-log-believed") {
            electors.clear();
        }
        electors.extend(voters);
        electors.remove(&recovery.local);
        electors
    }

    /// Once all of them have told: the furthest of their logs' ends. Never while this log names no
    /// voter, unless it is fenced and the map names them.
    fn floor(&self, recovery: &Recovery, voters: &BTreeSet<NodeId>) -> Option<Option<Mark>> {
        if voters.is_empty() && (!recovery.is_fenced || recovery.on_the_map.is_empty()) {
            return None;
        }
        let electors = self.electors(recovery, voters);
        let ends = electors.iter().map(|node| self.told.get(node));
        let ends: Option<Vec<&Told>> = ends.collect();
        Some(ends?.into_iter().map(|told| told.last).max().flatten())
    }
}

impl Recovery {
    /// What a replica whose log ends at `last` has to go through; `None` when it has lost nothing.
    pub fn needed(
        local: NodeId,
        mark: Option<Mark>,
        last: Option<Mark>,
        on_the_map: BTreeSet<NodeId>,
    ) -> Option<Self> {
        let mark = mark.filter(|mark| last < Some(*mark))?;
        Some(Self {
            local,
            is_fenced: false,
            on_the_map,
            state: Mutex::new(State {
                mark: Some(mark),
                ..State::default()
            }),
        })
    }

    /// The recovery of a replica whose log reached `mark` at least, and possibly further.
    pub(crate) fn fenced(local: NodeId, mark: Option<Mark>, on_the_map: BTreeSet<NodeId>) -> Self {
        Self {
            local,
            is_fenced: true,
            on_the_map,
            state: Mutex::new(State {
                mark,
                is_unbounded: true,
                ..State::default()
            }),
        }
    }

    pub fn mark(&self) -> Option<Mark> {
        self.state.lock().mark
    }

    /// A leader has proved its leadership, so its log, which ends at `last`, holds every committed entry.
    fn bound_by_leader(&self, last: Option<Mark>) {
        let mut state = self.state.lock();
        if std::mem::take(&mut state.is_unbounded) {
            state.mark = state.mark.max(last);
        }
    }

    /// Bounds the mark by the furthest log once all other voters have answered. Returns whether it is bounded.
    fn bound_by_voters(&self, voters: &BTreeSet<NodeId>) -> bool {
        let mut state = self.state.lock();
        if state.is_unbounded
            && let Some(floor) = state.floor(self, voters)
        {
            state.mark = state.mark.max(floor);
            state.is_unbounded = false;
        }
        !state.is_unbounded
    }

    /// Whether a leader of this term may be followed. The vote that went with what was lost may be gone,
    /// too: one of an earlier term was deposed with this replica's help, and must not find it behind
    /// itself again before all others have told how far they are.
    pub(crate) fn admits_term(&self, term: u64, voters: &BTreeSet<NodeId>) -> bool {
        let state = self.state.lock();
        let reaches = |mark: Option<Mark>| mark.is_none_or(|mark| term >= mark.term);
        let floor = state.floor(self, voters);
        state.over
            || (!state.is_unbounded && reaches(state.mark))
            || floor.is_some_and(|floor| !self.is_fenced || reaches(floor))
    }

    /// Whether entries may be taken from a node: it knows that this log went back. If not, it will be
    /// told, whoever it is: a map that is behind may not name it.
    pub(crate) fn admits_entries(&self, from: NodeId) -> bool {
        let mut state = self.state.lock();
        let admitted = state.over || state.told.contains_key(&from);
        if !admitted {
            state.refused.insert(from);
        }
        admitted
    }

    /// Whether a candidate whose log ends at `last` may get this replica's vote; `voters` are those
    /// that this log names now.
    pub(crate) fn admits_candidate(&self, last: Option<Mark>, voters: &BTreeSet<NodeId>) -> bool {
        let state = self.state.lock();
        state.over || state.floor(self, voters).is_some_and(|floor| last >= floor)
    }

    /// Whether the replica itself may campaign, its log ending at `last`.
    pub(crate) fn may_campaign(&self, last: Option<Mark>, voters: &BTreeSet<NodeId>) -> bool {
        self.admits_candidate(last, voters)
    }

    pub fn told(&self, node: NodeId, told: Told) {
        self.state.lock().told.insert(node, told);
    }

    /// Looks whether it is over, now that the log ends at `last`.
    pub fn is_over(&self, last: Option<Mark>) -> bool {
        let mut state = self.state.lock();
        state.over |= !state.is_unbounded && last >= state.mark;
        state.over
    }

    /// Who has to be told: who may vote, who may have a replica, and who has sent entries.
    fn silent(&self, voters: &BTreeSet<NodeId>, hosts: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let state = self.state.lock();
        let mut silent = state.electors(self, voters);
        silent.extend(hosts.iter().chain(&state.refused));
        // A node that has answered may have become leader since.
        let is_wanted = |node: &NodeId| state.is_unbounded || !state.told.contains_key(node);
        silent.retain(|node| *node != self.local && is_wanted(node));
        silent
    }
}

impl Inner {
    /// Brings a short replica back, however long it takes. One that `returns` has lost nothing: what there
    /// was of it here was deleted on purpose.
    pub(super) async fn recover(self: Arc<Self>, group: Arc<Group>, returns: bool) {
        let Some(recovery) = &group.recovery else {
            return;
        };
        let (mark, last) = (recovery.mark(), group.log_end());
        if returns {
            tracing::info!(group = %group.id, ?mark, "a new replica replaces an earlier one on this node");
        } else if last >= mark {
            tracing::warn!(group = %group.id, "the store was repaired: this replica does not vote until it has caught up");
        } else {
            metrics::counter!("engram_log_short_total").increment(1);
            tracing::error!(group = %group.id, ?mark, ?last, "the log ends short of what was on disk");
        }
        let (mut campaigns, mut warned) = (false, returns);
        let mut is_fenced = recovery.is_fenced;
        while group.stopped().is_none() {
            let silent = recovery.silent(&group.voters(), &group.hosts);
            let announced = silent
                .into_iter()
                .map(|node| self.announce(&group, recovery, node));
            futures::future::join_all(announced).await;
            if is_fenced && recovery.bound_by_voters(&group.voters()) {
                is_fenced = false;
                self.lift_fence(group.id, recovery.mark()).await;
            }
            let last = group.log_end();
            if recovery.is_over(last) {
                group.allow_campaigns(true);
                self.writer.marks.release(group.id);
                tracing::info!(group = %group.id, "the log has recovered its lost entries");
                if group.id == GroupId::CONTROL {
                    self.fences.stop_covering_new_groups();
                }
                return;
            }
            let may_campaign = recovery.may_campaign(last, &group.voters());
            if may_campaign && !warned && !is_fenced {
                warned = true;
                tracing::error!(
                    group = %group.id,
                    "no replica has the entries that this log lost: the group continues without them"
                );
                metrics::counter!("engram_log_tail_lost_total").increment(1);
            }
            if may_campaign != campaigns {
                campaigns = may_campaign;
                group.allow_campaigns(campaigns);
            }
            self.seams.clock.sleep(PERIOD).await;
        }
    }

    /// Replaces a group's fence with an ordinary mark, which is on disk first.
    async fn lift_fence(&self, group: GroupId, mark: Option<Mark>) {
        let (marks, fences) = (self.writer.marks.clone(), self.fences.clone());
        let lifted = self.seams.blocking(move || {
            if let Some(mark) = mark {
                marks.require(group, mark);
                marks.reached(&[(group, mark)])?;
            }
            marks.save()?;
            fences.lift(group)
        });
        if let Err(error) = lifted.await {
            tracing::warn!(%group, %error, "cannot record the end of a fence: it applies again after a restart");
        }
    }

    async fn announce(&self, group: &Group, recovery: &Recovery, node: NodeId) {
        let last = group.log_end_id().map(wire::log_id);
        let asked = self.ask_log_end(group.id, node, last, ANNOUNCE_TIMEOUT);
        if let Some(end) = asked.await {
            let told = Told {
                last: end.last.map(|id| Mark::from(wire::read_log_id(id))),
                voters: end.voters.into_iter().map(NodeId).collect(),
            };
            if end.leads {
                recovery.bound_by_leader(told.last);
            }
            recovery.told(node, told);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(index: u64) -> Option<Mark> {
        Some(Mark { term: 2, index })
    }

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// Of node 1, which lost entries 6 to 9; the map names these.
    fn short(on_the_map: &[u64]) -> Recovery {
        let recovery = Recovery::needed(NodeId(1), at(9), at(5), nodes(on_the_map));
        recovery.expect("short")
    }

    fn end(index: u64, voters: &[u64]) -> Told {
        Told {
            last: at(index),
            voters: nodes(voters),
        }
    }

    #[test]
    fn only_a_log_that_ends_short_of_its_mark_has_lost_something() {
        let needed = |mark, last| Recovery::needed(NodeId(1), mark, last, BTreeSet::new());
        assert!(needed(None, None).is_none());
        assert!(needed(at(9), at(9)).is_none());
        let later = Some(Mark { term: 3, index: 1 });
        assert!(needed(at(9), later).is_none());
        assert!(needed(at(9), at(8)).is_some());
        assert!(needed(at(9), None).is_some());
    }

    #[test]
    fn it_votes_for_nobody_before_all_others_have_told() {
        let (recovery, all) = (short(&[]), nodes(&[1, 2, 3]));
        recovery.told(NodeId(2), end(7, &[1, 2, 3]));
        assert!(!recovery.admits_candidate(at(100), &all) && !recovery.may_campaign(at(5), &all));
        assert!(recovery.admits_entries(NodeId(2)) && !recovery.admits_entries(NodeId(3)));
        recovery.told(NodeId(3), end(4, &[1, 2, 3]));
        assert!(
            recovery.admits_candidate(at(7), &all),
            "the furthest of them"
        );
        assert!(!recovery.admits_candidate(at(6), &all));
        assert!(!recovery.may_campaign(at(5), &all));
    }

    #[test]
    fn a_leader_that_was_deposed_is_not_followed_again() {
        let (recovery, all) = (short(&[]), nodes(&[1, 2, 3]));
        assert!(recovery.admits_term(2, &all) && !recovery.admits_term(1, &all));
        recovery.told(NodeId(2), end(5, &[1, 2, 3]));
        assert!(
            !recovery.admits_term(1, &all),
            "node 3 may have what is lost"
        );
        recovery.told(NodeId(3), end(5, &[1, 2, 3]));
        assert!(recovery.admits_term(1, &all));
    }

    #[test]
    fn who_sends_entries_is_told_whoever_it_is() {
        let (recovery, voters) = (short(&[]), nodes(&[1, 2]));
        assert!(!recovery.admits_entries(NodeId(9)));
        let silent = || recovery.silent(&voters, &nodes(&[1, 2, 3]));
        assert_eq!(silent(), nodes(&[2, 3, 9]));
        recovery.told(NodeId(9), end(7, &[]));
        assert!(recovery.admits_entries(NodeId(9)));
        assert_eq!(silent(), nodes(&[2, 3]));
    }

    #[test]
    fn who_comes_to_vote_is_heard_at_once() {
        let recovery = short(&[]);
        recovery.told(NodeId(2), end(5, &[1, 2]));
        assert!(recovery.may_campaign(at(5), &nodes(&[1, 2])));
        let now = nodes(&[1, 2, 4]);
        assert!(!recovery.may_campaign(at(5), &now) && !recovery.admits_candidate(at(9), &now));
    }

    #[test]
    fn who_votes_by_a_log_that_goes_further_is_heard_too() {
        let (recovery, voters) = (short(&[]), nodes(&[1, 2, 3]));
        recovery.told(NodeId(2), end(4, &[1, 2, 3]));
        recovery.told(NodeId(3), end(8, &[1, 2, 4]));
        assert!(
            !recovery.admits_candidate(at(8), &voters),
            "node 4 may have more"
        );
        recovery.told(NodeId(4), end(9, &[1, 2, 4]));
        assert!(!recovery.admits_candidate(at(8), &voters));
        assert!(recovery.admits_candidate(at(9), &voters));
    }

    #[test]
    fn unknown_members_have_told_nothing() {
        let recovery = short(&[1, 2]);
        recovery.told(NodeId(2), end(9, &[1, 2]));
        assert!(!recovery.admits_candidate(at(100), &BTreeSet::new()));
    }

    #[test]
    fn a_founder_that_has_its_first_entries_again_is_not_alone() {
        let (recovery, first_members) = (short(&[1, 2, 3]), nodes(&[1]));
        assert!(!recovery.may_campaign(at(5), &first_members));
        assert_eq!(
            recovery.silent(&first_members, &BTreeSet::new()),
            nodes(&[2, 3])
        );
    }

    #[test]
    fn who_has_lost_no_more_than_the_others_goes_on() {
        let recovery = short(&[1, 2]);
        recovery.told(NodeId(2), end(5, &[1, 2]));
        assert!(recovery.may_campaign(at(5), &nodes(&[1, 2])));
        // Alone there is nobody to ask; a learner does not hold it up.
        let recovery = short(&[1]);
        recovery.told(NodeId(2), end(8, &[1]));
        assert!(recovery.may_campaign(at(5), &nodes(&[1])));
    }

    #[test]
    fn a_fenced_replica_does_not_trust_its_mark() {
        let all = nodes(&[1, 2, 3]);
        let recovery = Recovery::fenced(NodeId(1), at(5), all.clone());
        recovery.told(NodeId(2), end(5, &[1, 2, 3]));
        assert!(!recovery.bound_by_voters(&all) && !recovery.is_over(at(5)));
        assert!(!recovery.admits_candidate(at(5), &all) && !recovery.admits_term(2, &all));
        recovery.told(NodeId(3), end(9, &[1, 2, 3]));
        assert!(recovery.bound_by_voters(&all) && !recovery.admits_term(1, &all));
        assert!(!recovery.admits_candidate(at(8), &all) && !recovery.is_over(at(8)));
        assert!(recovery.is_over(at(9)));
    }

    #[test]
    fn a_proven_leader_bounds_a_fence_while_a_voter_is_down() {
        let all = nodes(&[1, 2, 3, 4, 5]);
        let recovery = Recovery::fenced(NodeId(1), None, all.clone());
        recovery.bound_by_leader(at(9));
        assert!(recovery.admits_term(2, &all) && !recovery.admits_candidate(at(9), &all));
        assert!(!recovery.is_over(at(8)) && recovery.is_over(at(9)));
    }

    #[test]
    fn at_its_mark_it_is_a_replica_like_any_other() {
        let recovery = short(&[1, 2]);
        assert!(!recovery.is_over(at(8)));
        assert!(recovery.is_over(at(9)));
        assert!(recovery.admits_candidate(None, &nodes(&[1, 2])));
        assert!(recovery.admits_entries(NodeId(8)));
    }
}
