//! From a request to the replica that can serve it: space and id -> partition -> group -> node.
//!
//! The services call [`Router`]; it serves here ([`Here`]) or passes the request to the right node
//! ([`Dialer`]), follows hints, waits for a leader and retries until the deadline, or until no
//! majority can be reached. A forwarded
//! request is served where it arrives or refused ([`Refusal`]), never forwarded again.
//!
//! What must hold: repeating is safe because a write keeps its request id; an error says whether
//! the write may have happened; a linearizable read passed a read barrier on the leader after the
//! request came in, or was answered by a replica that the leader had told how far to be.

mod accepted;
mod answer;
mod backups;
mod closed;
pub mod cuts;
mod deadline;
mod dialer;
mod digests;
mod expiring;
#[cfg(any(test, feature = "fakes"))]
pub mod fakes;
mod follower;
mod here;
mod history;
mod ports;
mod purging;
mod pursuit;
mod reader;
mod reads;
mod refusal;
mod server;
mod shared;
pub mod snapshots;
mod splits;
mod stamps;
mod sync;
pub mod tasks;
#[cfg(test)]
mod tests;
pub mod transactions;
mod turns;
mod volatile;
pub mod wire;
mod writes;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::types::{GroupId, NodeId, PartitionId};
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::control::{ClusterMap, SpaceRecord};
use crate::seams::Seams;
use crate::transport::{MAJORITY_WAIT, lacks_majority};

pub use self::closed::closed_answers;
pub use accepted::Accepted;
pub use answer::{api_edge, export, parse_filter, usage};
pub use backups::{CHUNK_RECORDS_MAX, KNOWN_CHUNKS_MAX};
pub use deadline::{Deadline, Pauses};
pub use dialer::Dialer;
pub use here::Here;
pub use history::HistoryQuestion;
#[cfg(test)]
pub(crate) use ports::Locals;
pub use ports::{Groups, LinkError, Links, Remote};
pub use purging::Purging;
pub use reader::Reader;
pub use reads::{Read, ReadAt, ReadError};
pub use refusal::{Reason, Refusal};
pub use server::ForwardService;
pub use writes::{LocalWriteError, WriteError};

/// Largest message that is sent or read, in bytes, between nodes and from clients.
pub const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Largest message of a stream that the node can cut: what gRPC clients accept by default, less room for framing.
pub const STREAMED_BYTES_MAX: usize = (4 << 20) - 1_024;

/// The cause of a failure that did not wait for its deadline.
const NO_MAJORITY: &str = "this node cannot reach a majority of its replicas";

/// How long any call may take.
pub const WAIT_MAX: Duration = Duration::from_secs(60);

/// How long one attempt at one node may take, so that a node that hangs does not eat the whole
/// time of a request.
pub const ATTEMPT_MAX: Duration = Duration::from_millis(2_000);

/// How long a node that did not answer is asked after the others.
const SILENCE_KEPT: Duration = Duration::from_secs(5);

/// Finds the replica that can serve a request. Cheap to clone.
#[derive(Clone)]
pub struct Router {
    inner: Arc<Inner>,
}

struct Inner {
    seams: Seams,
    local: NodeId,
    map: watch::Receiver<Arc<ClusterMap>>,
    groups: Arc<dyn Groups>,
    remote: Arc<dyn Remote>,
    here: Here,
    /// Who last served as leader of a group that has no replica here.
    leaders: Mutex<HashMap<GroupId, NodeId>>,
    /// When a node last did not answer.
    silent: Mutex<HashMap<NodeId, Duration>>,
    confirmations: shared::Shared<(NodeId, follower::Question), Vec<Result<(), Refusal>>>,
}

impl Router {
    #[must_use]
    pub fn new(
        seams: Seams,
        map: watch::Receiver<Arc<ClusterMap>>,
        groups: Arc<dyn Groups>,
        remote: Arc<dyn Remote>,
        here: Here,
    ) -> Self {
        let (local, leaders) = (here.node(), Mutex::default());
        Self {
            inner: Arc::new(Inner {
                seams,
                local,
                map,
                groups,
                remote,
                here,
                leaders,
                silent: Mutex::default(),
                confirmations: shared::Shared::default(),
            }),
        }
    }

    #[must_use]
    pub fn seams(&self) -> &Seams {
        &self.inner.seams
    }

    #[must_use]
    pub fn here(&self) -> &Here {
        &self.inner.here
    }

    #[must_use]
    pub fn local(&self) -> NodeId {
        self.inner.local
    }

    /// The cluster map as this node knows it.
    #[must_use]
    pub fn map(&self) -> Arc<ClusterMap> {
        Arc::clone(&self.inner.map.borrow())
    }

    #[must_use]
    pub fn watch_map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        self.inner.map.clone()
    }

    #[must_use]
    pub fn deadline(&self, wait: Duration) -> Deadline {
        Deadline::after(&self.inner.seams, wait)
    }

    /// Who leads a group, as far as this node knows.
    #[must_use]
    pub fn believed_leader(&self, group: GroupId) -> Option<NodeId> {
        let known = self.inner.groups.leadership(group).leader;
        known.or_else(|| self.inner.leaders.lock().get(&group).copied())
    }

    /// Whether this node cannot reach a majority of the group, neither where it is nor where it is moving to.
    #[must_use]
    pub fn lacks_majority(&self, group: GroupId) -> bool {
        let is_unreachable = |node| self.inner.remote.is_unreachable(node);
        let lacks = |voters: &[NodeId]| lacks_majority(voters.iter().copied(), is_unreachable);
        (self.map().groups.get(&group)).is_some_and(|it| lacks(&it.replicas) && lacks(it.settled()))
    }

    /// Whether that holds for some partition of the space.
    #[must_use]
    pub fn lacks_a_partition(&self, space: &SpaceRecord) -> bool {
        (space.partitions.iter()).any(|it| self.lacks_majority(it.group))
    }

    /// Whether a request that began at `started` is to fail now, so that its client can try another node.
    fn waits_in_vain(&self, group: GroupId, started: Duration) -> bool {
        self.seams().clock.monotonic() >= started + MAJORITY_WAIT && self.lacks_majority(group)
    }

    /// The leader that a failure names. Clients follow it, so without a majority it is none.
    fn leader_hint(&self, group: GroupId) -> Option<NodeId> {
        (self.believed_leader(group)).filter(|_| !self.lacks_majority(group))
    }

    /// Nodes with a replica of the group, the preferred primary first, and last those that have just not
    /// answered; empty when the partition is gone.
    fn replicas(&self, partition: PartitionId, group: GroupId) -> Vec<NodeId> {
        let map = self.map();
        if map.group_of(partition).is_none() {
            return Vec::new();
        }
        let mut nodes = map.replicas(group).to_vec();
        nodes.sort_by_key(|node| self.is_silent(*node));
        nodes
    }

    /// Whether it did not answer a moment ago.
    fn is_silent(&self, node: NodeId) -> bool {
        let since = self.inner.silent.lock().get(&node).copied();
        let now = self.seams().clock.monotonic();
        since.is_some_and(|since| now.saturating_sub(since) < SILENCE_KEPT)
    }

    /// The node has just not answered: for a while, others are asked first, also where it was known to lead.
    pub fn avoid(&self, node: NodeId) {
        self.note_silent(node);
        self.inner
            .leaders
            .lock()
            .retain(|_, leader| *leader != node);
    }

    fn note_silent(&self, node: NodeId) {
        let now = self.seams().clock.monotonic();
        self.inner.silent.lock().insert(node, now);
    }

    fn note_leader(&self, group: GroupId, leader: Option<NodeId>) {
        let mut leaders = self.inner.leaders.lock();
        match leader {
            Some(node) => leaders.insert(group, node),
            None => leaders.remove(&group),
        };
    }

    /// The pause before the next attempt: the next leader's appearance when there is a replica
    /// here, which also wakes a group that has gone quiet, else a while.
    async fn pause(&self, group: GroupId, pauses: &mut Pauses, deadline: Deadline) {
        let inner = &self.inner;
        if inner.groups.leadership(group) == crate::consensus::Leadership::default() {
            pauses.pause(&inner.seams, deadline).await;
            return;
        }
        let pause = pauses.next(&inner.seams).min(deadline.left(&inner.seams));
        if inner.groups.leadership(group).leader.is_some() {
            inner.seams.clock.sleep(pause).await;
        } else {
            inner.groups.wait_for_leader(group, pause).await;
        }
    }

    /// The same where each of the `others` is asked after it, if need be.
    fn shared_wait(&self, deadline: Deadline, others: u32) -> Duration {
        let share = deadline.left(&self.inner.seams) / (others + 1);
        self.attempt_wait(deadline).min(share)
    }

    fn attempt_wait(&self, deadline: Deadline) -> Duration {
        deadline.left(&self.inner.seams).min(ATTEMPT_MAX)
    }
}
