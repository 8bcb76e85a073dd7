//! Linearizable reads: how far a replica must have applied the log before it may answer one.
//!
//! A leader asks a majority whether it still leads (ReadIndex). A follower saves that round trip,
//! because it is half of the answer itself:
//!
//! ```text
//! follower   a read begins ── whom do I follow now? ──┐                ┌── applied that far: answer
//! leader                                              └─ I lead in ────┘
//!                                                        this term, and have committed so much
//! ```
//!
//! Why that is enough where the two are a majority: neither had voted in a later term when it spoke,
//! which was after the read had begun. A later leader needs the vote of one of them, so none had
//! committed anything by then: what was acknowledged before the read is in what the leader has
//! committed. Where they are none, in groups of more than three and while members change, the leader
//! asks a majority as for its own reads.
//!
//! Where this node is the only voter nobody needs to be asked ([`Alone`]).

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_core::planted;
use engram_core::types::NodeId;
use engram_proto::peer::RaftVote;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::linearizable_read::Linearizer;

use super::codec::{LogIdRecord, VoteRecord};
use super::group::Group;
use super::runtime::{LogId, Types, Vote};
use super::{BarrierError, wire};

/// Whether reads need no barrier because this replica is the only voter.
///
/// It is from the first barrier that it passed as such, until its log has another configuration.
/// Meanwhile nobody else can have committed anything: that takes a configuration with another voter,
/// which takes this log first. And what was committed here is acknowledged after it was applied here.
#[derive(Debug, Default)]
pub struct Alone {
    /// One more than [`LogStore::configurations`] then; 0: it was never seen.
    ///
    /// [`LogStore::configurations`]: super::log::LogStore::configurations
    since: AtomicU64,
}

impl Alone {
    fn holds(&self, configurations: u64) -> bool {
        let since = self.since.load(Ordering::Acquire);
        since == configurations + 1 || (since > 0 && planted!("old-owner-serves"))
    }

    fn begin(&self, configurations: u64) {
        self.since.store(configurations + 1, Ordering::Release);
    }
}

/// What a leader knows of itself at one moment.
struct Standing {
    vote: VoteRecord,
    committed: Option<LogIdRecord>,
    /// Of each configuration that is in force.
    voters: Vec<BTreeSet<u64>>,
}

impl Standing {
    /// Index of the last entry that any read must show which began before `follower` said that its
    /// vote is `vote`; `None` when the word of the two proves nothing.
    fn position_for(&self, leader: u64, follower: u64, vote: VoteRecord) -> Option<u64> {
        let leads = self.vote.committed && self.vote.node == leader;
        if !leads || vote != self.vote {
            return None;
        }
        let is_majority = |voters: &BTreeSet<u64>| {
            let both = [leader, follower];
            let agree = both.iter().filter(|node| voters.contains(node)).count();
            leader != follower
                && (agree > voters.len() / 2
                    || (agree == 2 && planted!("one-follower-confirms-five")))
        };
        // Before its first own entry is committed, a leader may not know all that is.
        let committed = self.committed.filter(|last| last.term == self.vote.term)?;
        let is_proved = !self.voters.is_empty() && self.voters.iter().all(is_majority);
        is_proved.then_some(committed.index)
    }
}

impl Group {
    /// Returns when this replica leads and shows all that was acknowledged before the call.
    pub(crate) async fn read_barrier(&self, wait: Duration) -> Result<(), BarrierError> {
        let configurations = self.log.configurations();
        if self.alone.holds(configurations) {
            return self.check_runs();
        }
        let barrier = async {
            let linearizer = self.confirmed(wait).await?;
            if planted!("barrier-without-wait") {
                return Ok(());
            }
            let ready = linearizer.await_ready(&self.raft).await;
            ready.map_err(|fatal| self.gone(&fatal))?;
            if self.is_only_voter().await? && self.log.configurations() == configurations {
                self.alone.begin(configurations);
            }
            Ok(())
        };
        // Boxed, so that the future of the only voter is small.
        Box::pin(self.in_time(wait, barrier)).await
    }

    /// As the core has it, which knows of a configuration before the log does.
    async fn is_only_voter(&self) -> Result<bool, BarrierError> {
        let only = BTreeSet::from([*self.raft.node_id()]);
        if self.raft.voter_ids().any(|voter| !only.contains(&voter)) {
            return Ok(false);
        }
        let asked = self.raft.with_raft_state(move |state| {
            let voters = state.membership_state.effective().get_joint_config();
            !voters.is_empty() && voters.iter().all(|voters| *voters == only)
        });
        asked.await.map_err(|fatal| self.gone(&fatal))
    }

    /// This replica's vote as of now, for [`Self::read_position`] on the leader.
    pub fn followed(&self) -> Result<RaftVote, BarrierError> {
        self.check_runs()?;
        let group = self.id;
        // Who has lost the end of its log may have lost its votes, too: its word proves nothing.
        if self
            .recovery
            .as_ref()
            .is_some_and(|it| !it.is_over(self.log_end()))
        {
            return Err(BarrierError::NotLeader { group, hint: None });
        }
        // What the core publishes may be older than a vote that it has given. The log is not: a vote is
        // given once it is saved.
        let vote = self.log.saved_vote().map(wire::vote);
        vote.ok_or(BarrierError::NotLeader { group, hint: None })
    }

    /// How far `follower`, whose vote was `vote` after its read began, must have applied the log to
    /// answer it in this leader's place.
    pub(crate) async fn read_position(
        &self,
        follower: NodeId,
        vote: Vote,
        wait: Duration,
    ) -> Result<u64, BarrierError> {
        self.check_runs()?;
        let standing = self.raft.with_raft_state(|state| Standing {
            vote: (*state.vote_ref()).into(),
            committed: state.local_committed().copied().map(LogIdRecord::from),
            voters: state
                .membership_state
                .effective()
                .get_joint_config()
                .clone(),
        });
        let standing = standing.await.map_err(|fatal| self.gone(&fatal))?;
        let leader = *self.raft.node_id();
        if let Some(position) = standing.position_for(leader, follower.0, vote.into()) {
            return Ok(position);
        }
        let confirmed = self.in_time(wait, self.confirmed(wait)).await?;
        Ok(confirmed.read_log_id().index())
    }

    /// Waits until this replica has applied the log up to an index.
    pub async fn applied(&self, position: u64, wait: Duration) -> Result<(), BarrierError> {
        self.check_runs()?;
        if planted!("follower-reads-early") {
            return Ok(());
        }
        let mut metrics = self.raft.data_metrics();
        let reached = async {
            loop {
                let last: Option<LogId> = metrics.borrow_watched().last_applied;
                if last.is_some_and(|last| last.index >= position) {
                    return;
                }
                if metrics.changed().await.is_err() {
                    // It has stopped and gets no further.
                    std::future::pending::<()>().await;
                }
            }
        };
        self.in_time(wait, async {
            reached.await;
            Ok(())
        })
        .await
    }

    fn check_runs(&self) -> Result<(), BarrierError> {
        let group = self.id;
        self.stopped().map_or(Ok(()), |reason| {
            Err(BarrierError::Stopped { group, reason })
        })
    }

    fn gone(&self, fatal: &impl std::fmt::Display) -> BarrierError {
        BarrierError::Stopped {
            group: self.id,
            reason: fatal.to_string(),
        }
    }

    async fn in_time<T>(
        &self,
        wait: Duration,
        work: impl Future<Output = Result<T, BarrierError>>,
    ) -> Result<T, BarrierError> {
        let done = self.seams.timeout(wait, work).await;
        done.unwrap_or(Err(BarrierError::NoQuorum {
            group: self.id,
            waited: wait,
        }))
    }

    /// A majority's word that this node leads, given after the call began.
    pub(super) async fn confirmed(
        &self,
        wait: Duration,
    ) -> Result<Linearizer<Types>, BarrierError> {
        self.check_runs()?;
        let (group, local) = (self.id, *self.raft.node_id());
        tokio::select! {
            biased;
            confirmed = self.raft.get_read_linearizer(ReadPolicy::ReadIndex) => {
                confirmed.map_err(|error| self.barrier_error(error, wait))
            }
            // Whoever waits for a majority's word that it leads is not told when it no longer does.
            hint = self.leader_other_than(Some(local)) => Err(BarrierError::NotLeader { group, hint }),
        }
    }

    fn barrier_error(
        &self,
        error: RaftError<Types, LinearizableReadError<Types>>,
        waited: Duration,
    ) -> BarrierError {
        let group = self.id;
        match error {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)) => {
                BarrierError::NotLeader {
                    group,
                    hint: self.hint(&forward),
                }
            }
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => {
                BarrierError::NoQuorum { group, waited }
            }
            RaftError::Fatal(fatal) => self.gone(&fatal),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADS: VoteRecord = VoteRecord {
        term: 4,
        node: 1,
        committed: true,
    };

    fn standing(voters: &[&[u64]]) -> Standing {
        Standing {
            vote: LEADS,
            committed: Some(LogIdRecord { term: 4, index: 9 }),
            voters: voters
                .iter()
                .map(|of| of.iter().copied().collect())
                .collect(),
        }
    }

    #[test]
    fn a_leader_and_a_follower_are_proof_where_they_are_a_majority() {
        let proof = |voters: &[&[u64]]| standing(voters).position_for(1, 2, LEADS);
        assert_eq!(proof(&[&[1, 2]]), Some(9));
        assert_eq!(proof(&[&[1, 2, 3]]), Some(9));
        assert_eq!(proof(&[&[1, 2, 3, 4]]), None);
        assert_eq!(proof(&[&[1, 3, 4]]), None, "the follower does not vote");
        assert_eq!(
            proof(&[&[1, 2, 3], &[1, 3, 4]]),
            None,
            "one of two configurations"
        );
        assert_eq!(proof(&[]), None);
        assert_eq!(standing(&[&[1, 2, 3]]).position_for(1, 1, LEADS), None);
    }

    #[test]
    fn the_word_of_another_term_proves_nothing() {
        let three: &[&[u64]] = &[&[1, 2, 3]];
        let later = VoteRecord { term: 5, ..LEADS };
        assert_eq!(standing(three).position_for(1, 2, later), None);
        let deposed = Standing {
            vote: VoteRecord {
                term: 5,
                node: 3,
                committed: false,
            },
            ..standing(three)
        };
        assert_eq!(deposed.position_for(1, 2, deposed.vote), None);
    }

    #[test]
    fn a_new_leader_does_not_know_yet_what_is_committed() {
        let new = Standing {
            committed: Some(LogIdRecord { term: 3, index: 9 }),
            ..standing(&[&[1, 2, 3]])
        };
        assert_eq!(new.position_for(1, 2, LEADS), None);
    }
}
