//! One group as it runs here: membership, leadership; its proposals are in [`super::proposals`].

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_core::types::{GroupId, NodeId};
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::ForwardToLeader;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::Leadership;
use super::config::ConsensusConfig;
use super::log::{LogStore, Mark};
use super::proposals::Proposals;
use super::reads::Alone;
use super::recovery::Recovery;
use super::rest::Rest;
use super::runtime::{LogId, Raft, Types};
use crate::seams::Seams;

/// After so long it is told that a stopped group's state is still in use: a snapshot is being installed.
const LAST_USER_PATIENCE: Duration = Duration::from_secs(30);

/// A replica that was started here.
pub struct Group {
    pub id: GroupId,
    /// Each has another one in its process.
    pub opening: u64,
    pub raft: Raft,
    /// Who could be its members when it was started here, as far as the cluster map told.
    pub hosts: BTreeSet<NodeId>,
    /// What the replica has to go through when its log has lost its end.
    pub recovery: Option<Recovery>,
    /// A member that has not answered for longer is not counted on.
    pub(super) heard_within: Duration,
    /// The log that the core writes, to look at.
    pub(super) log: LogStore,
    /// See [`Self::read_barrier`].
    pub(super) alone: Alone,
    pub(super) seams: Seams,
    /// Held while entries of a leader are stored.
    pub(super) appending: tokio::sync::Mutex<()>,
    /// See [`Self::words_of_leaders`].
    words_of_leaders: AtomicU64,
    pub(super) proposals: Proposals,
    pub(super) rest: Rest,
    /// Held while a leader that rested is confirmed.
    pub(super) renewing: tokio::sync::Mutex<()>,
    /// Set when the node stopped the replica for a reason that Raft does not know.
    stop_reason: Mutex<Option<String>>,
    /// Answers when the last user of the replica's state has gone; `None` from then on.
    gone: tokio::sync::Mutex<Option<oneshot::Receiver<()>>>,
}

/// What is known of a replica when it is opened.
pub struct Opened {
    pub opening: u64,
    pub hosts: BTreeSet<NodeId>,
    pub recovery: Option<Recovery>,
    pub gone: oneshot::Receiver<()>,
}

impl Group {
    /// The last entry of the log here.
    pub(crate) fn log_end_id(&self) -> Option<LogId> {
        self.log.last()
    }

    pub(crate) fn log_end(&self) -> Option<Mark> {
        self.log_end_id().map(Into::into)
    }

    pub fn new(
        id: GroupId,
        raft: Raft,
        log: LogStore,
        opened: Opened,
        seams: &Seams,
        config: &ConsensusConfig,
    ) -> Self {
        let Opened {
            opening,
            hosts,
            recovery,
            gone,
        } = opened;
        Self {
            id,
            opening,
            raft,
            hosts,
            recovery,
            heard_within: config.election_max,
            log,
            alone: Alone::default(),
            seams: seams.clone(),
            appending: tokio::sync::Mutex::default(),
            words_of_leaders: AtomicU64::new(0),
            proposals: Proposals::new(config.proposals_max),
            rest: Rest::default(),
            renewing: tokio::sync::Mutex::default(),
            stop_reason: Mutex::new(None),
            gone: tokio::sync::Mutex::new(Some(gone)),
        }
    }

    pub fn leadership(&self) -> Leadership {
        // Both from the same vote: the one in the server's metrics is that of the last write, which
        // may be an earlier one than the leader's.
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        Leadership {
            leader: metrics.current_leader.map(NodeId),
            epoch: metrics.current_term,
        }
    }

    /// Messages of leaders, heartbeats among them, that this replica has taken for those of its own. While
    /// it grows there is one.
    pub(crate) fn words_of_leaders(&self) -> u64 {
        self.words_of_leaders.load(Ordering::Relaxed)
    }

    pub(crate) fn note_leader(&self) {
        self.words_of_leaders.fetch_add(1, Ordering::Relaxed);
    }

    pub fn voters(&self) -> BTreeSet<NodeId> {
        self.raft.voter_ids().map(NodeId).collect()
    }

    /// Why the replica does not run any more, if it does not.
    pub fn stopped(&self) -> Option<String> {
        if let Some(reason) = self.stop_reason.lock().clone() {
            return Some(reason);
        }
        let metrics = self.raft.metrics();
        let running = metrics.borrow_watched().running_state.clone();
        running.err().map(|fatal| fatal.to_string())
    }

    /// Stops the replica and waits until nothing acts on its behalf any more, however long that takes: what
    /// is deleted or opened again must not be written to by the replica before.
    pub async fn stop(&self, reason: &str) {
        self.stop_reason
            .lock()
            .get_or_insert_with(|| reason.to_owned());
        if let Err(error) = self.raft.try_shutdown().await {
            tracing::error!(group = %self.id, %error, "the replica's core had panicked");
        }
        let mut gone = self.gone.lock().await;
        while let Some(last) = gone.as_mut() {
            match self.seams.timeout(LAST_USER_PATIENCE, last).await {
                Ok(_) => *gone = None,
                Err(_) => tracing::warn!(group = %self.id, "the replica's state is still in use"),
            }
        }
    }

    /// The leader to ask instead. This node itself is none: it has just refused.
    pub(super) fn hint(&self, forward: &ForwardToLeader<Types>) -> Option<NodeId> {
        forward
            .leader_id
            .filter(|leader| leader != self.raft.node_id())
            .map(NodeId)
    }

    pub(crate) async fn wait_for_leader(&self, wait: Duration) -> Option<NodeId> {
        let known = self.leader_other_than(None);
        self.seams.timeout(wait, known).await.ok()?
    }

    /// Waits until the known leader is not `former`, and returns it.
    pub(super) async fn leader_other_than(&self, former: Option<u64>) -> Option<NodeId> {
        // The same source as of `leadership`: whoever asks one after the other must not spin.
        let mut metrics = self.raft.metrics();
        loop {
            let leader = metrics.borrow_watched().current_leader;
            if leader != former {
                return leader.map(NodeId);
            }
            if metrics.changed().await.is_err() {
                // The replica has stopped and will never know. The caller's timeout or barrier ends the wait.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Gives leadership, if it is here, to the voter that is furthest; returns when it has gone
    /// or `wait` has passed.
    pub async fn hand_over(&self, wait: Duration) {
        let local = *self.raft.node_id();
        let furthest = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
            let others = metrics.replication.iter().flatten();
            let others = others.filter(|(id, _)| **id != local && voters.contains(id));
            // One that is not known to answer is better than nobody: a leader that has just begun
            // has heard of none.
            others
                .max_by_key(|(id, matched)| (self.answers(&metrics, **id), **matched))
                .map(|(id, _)| *id)
        };
        let Some(target) = furthest else { return };
        // Not moved in time: the others elect after their timeouts.
        self.transfer(NodeId(target), wait).await;
    }

    /// Gives leadership to `target`; whether it has gone before `wait` has passed.
    pub async fn transfer(&self, target: NodeId, wait: Duration) -> bool {
        let local = *self.raft.node_id();
        self.abdicate();
        self.renew_lease(wait).await;
        if self.raft.trigger().transfer_leader(target.0).await.is_err() {
            return false;
        }
        let mut metrics = self.raft.server_metrics();
        let moved = async {
            while metrics.borrow_watched().current_leader == Some(local) {
                if metrics.changed().await.is_err() {
                    return;
                }
            }
        };
        let has_moved = self.seams.timeout(wait, moved).await.is_ok();
        if !has_moved {
            // Until the next election, a leader whose transfer failed takes no writes.
            self.note_trouble();
        }
        has_moved
    }
}
