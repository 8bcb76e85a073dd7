//! Pinned states of partitions, on this node or another, and what has happened since they were pinned (ADR 0064).
//!
//! What must hold: a barrier begins only after all views were pinned, and a replica that cannot tell reports a conflict.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::snapshots::{Since, SnapshotId, SnapshotReply, SnapshotRequest};
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{Deadline, Read, ReadAt, ReadError, Refusal, Router};
use engram_core::partition::{ChangePin, GraphAnswer, GraphQuestion, GraphSummary, GraphView};
use engram_core::planted;
use engram_core::transaction::{ReadKeys, TransactionId, Verdict, WriteKeys};
use engram_core::types::{EdgeContext, NodeId, PartitionId, Sequence};
use futures::future::BoxFuture;
use futures::future::{join, join_all};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Base;
use super::failure::Failure;
use super::reads::{Reading, unfit};
use super::token::{Freshness, Positions};
use crate::WAIT_DEFAULT;

/// How long the replica with a transaction's view may take to catch up with its leader.
const VIEW_BARRIER_WAIT_MAX: Duration = Duration::from_secs(3);
const CATCH_UP_POLL: Duration = Duration::from_millis(5);
const RENEW_EVERY: Duration = Duration::from_secs(20);
pub const VIEW_LOST: &str = "the snapshot on that node is lost";

/// One state of a partition. Cheap to clone.
#[derive(Clone)]
pub struct View {
    pub place: PartitionRecord,
    pub summary: GraphSummary,
    pub position: EdgeContext,
    router: Router,
    site: Site<Arc<GraphView>>,
}

/// As much of a [`View`] as a commit needs. It holds no index of this node, which writes would have to copy.
#[derive(Clone)]
pub struct Pin {
    pub place: PartitionRecord,
    pub summary: GraphSummary,
    site: Site<ChangePin>,
}

#[derive(Clone)]
enum Site<T> {
    Here(T),
    There(Arc<Remote>),
}

/// A view that another node keeps until this is dropped, or is not asked for a while.
struct Remote {
    router: Router,
    node: NodeId,
    partition: PartitionId,
    id: SnapshotId,
    locked: WriteKeys,
    renewed: Mutex<Duration>,
}

/// Where a node keeps a view. Any node can ask about the view while its owner holds it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Address {
    pub node: NodeId,
    pub partition: PartitionId,
    pub id: SnapshotId,
}

impl Address {
    /// The failure of a read whose question the node has refused.
    pub fn failure(&self, refusal: Refusal) -> Failure {
        let cause = match refusal {
            Refusal::Invalid(reason) => return ReadError::Invalid(reason).into(),
            Refusal::Storage(_) => refusal.to_string(),
            Refusal::Stopped(reason) if reason.ends_with(VIEW_LOST) => reason,
            _ => format!("{refusal}; {VIEW_LOST}"),
        };
        unavailable(self.partition, format!("node {}: {cause}", self.node))
    }
}

pub fn unavailable(partition: PartitionId, cause: String) -> Failure {
    Failure::Read(ReadError::Unavailable {
        partition,
        cause,
        leader: None,
    })
}

/// Whether a read failed only because another node has stopped serving its view, so that a new view may help.
pub fn is_view_lost(failure: &Failure) -> bool {
    matches!(failure, Failure::Read(ReadError::Unavailable { cause, .. }) if cause.ends_with(VIEW_LOST))
}

impl View {
    /// `None` if another node has it.
    #[inline]
    pub fn local(&self) -> Option<&Arc<GraphView>> {
        match &self.site {
            Site::Here(view) => Some(view),
            Site::There(_) => None,
        }
    }

    /// `None` for a view of this node that is not [`Self::expiring`].
    pub fn address(&self) -> Option<Address> {
        match &self.site {
            Site::Here(_) => None,
            Site::There(remote) => Some(remote.address()),
        }
    }

    pub fn pin(&self) -> Pin {
        Pin {
            place: self.place,
            summary: self.summary,
            site: match &self.site {
                Site::Here(view) => Site::Here(view.pin()),
                Site::There(remote) => Site::There(Arc::clone(remote)),
            },
        }
    }

    /// The keys of the transactions that are prepared in this state.
    pub fn locked_keys(&self) -> WriteKeys {
        match &self.site {
            Site::Here(view) => view.locked_keys(),
            Site::There(remote) => remote.locked.clone(),
        }
    }

    /// Makes a view of this node expire when it is idle, like one of another node.
    pub fn expiring(mut self) -> Result<Self, Failure> {
        if let Some(view) = self.local().cloned() {
            let (router, partition) = (&self.router, self.place.id);
            let locked = view.locked_keys();
            let id = router.here().snapshots().insert(view);
            self.site = Site::There(Arc::new(Remote {
                router: router.clone(),
                node: router.local(),
                partition,
                id: id.map_err(|it| unavailable(partition, it.to_string()))?,
                locked,
                renewed: Mutex::new(router.seams().clock.monotonic()),
            }));
        }
        Ok(self)
    }

    /// Keeps another node from dropping the view as idle.
    pub fn renew(&self) {
        if let Site::There(remote) = &self.site {
            remote.renew();
        }
    }

    pub async fn ask(
        self,
        deadline: Deadline,
        question: GraphQuestion,
    ) -> Result<GraphAnswer, Failure> {
        let partition = self.place.id;
        let remote = match self.site {
            Site::Here(view) => {
                let answer = self.router.seams().blocking(move || view.answer(&question));
                return (answer.await).map_err(|it| unavailable(partition, it.to_string()));
            }
            Site::There(remote) => remote,
        };
        let request = SnapshotRequest::Ask(remote.id, question);
        let refusal = match remote.send(request, &ReadAt::Stale, deadline).await {
            Ok(Some(SnapshotReply::Answer(answer))) => return Ok(answer),
            Ok(Some(SnapshotReply::Gone)) => Refusal::Stopped(VIEW_LOST.into()),
            Ok(_) => return Err(unfit("a question about a snapshot")),
            Err(refusal) => refusal,
        };
        Err(remote.address().failure(refusal))
    }
}

impl Pin {
    /// As [`View::renew`].
    pub fn renew(&self) {
        if let Site::There(remote) = &self.site {
            remote.renew();
        }
    }

    /// Of a view that this node keeps for another one.
    pub fn of_kept(place: PartitionRecord, view: &GraphView) -> Self {
        Self {
            place,
            summary: view.summary(),
            site: Site::Here(view.pin()),
        }
    }
}

impl Remote {
    fn renew(&self) {
        let (now, mut renewed) = (self.router.seams().clock.monotonic(), self.renewed.lock());
        if now >= *renewed + RENEW_EVERY {
            *renewed = now;
            let nothing = GraphQuestion::Exist(Vec::new());
            self.notify(SnapshotRequest::Ask(self.id, nothing));
        }
    }

    fn address(&self) -> Address {
        Address {
            node: self.node,
            partition: self.partition,
            id: self.id,
        }
    }

    async fn send(
        &self,
        request: SnapshotRequest,
        at: &ReadAt,
        deadline: Deadline,
    ) -> Result<Option<SnapshotReply>, Refusal> {
        let (query, wait) = (
            request.into_read_query(),
            deadline.left(self.router.seams()),
        );
        let read = (self.router).read_at(self.node, self.partition, &query, at, wait);
        Ok(SnapshotRequest::unwrap_answer(Box::pin(read).await?.answer))
    }

    /// Does not wait for the answer. If the request is lost, the view expires.
    fn notify(&self, request: SnapshotRequest) {
        let query = request.into_read_query();
        (self.router).notify(self.node, self.partition, query, WAIT_DEFAULT);
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        match self.node == self.router.local() {
            true => drop(self.router.here().snapshots().take(self.id)),
            false => self.notify(SnapshotRequest::Release(self.id)),
        }
    }
}

fn verdict_in(reply: Option<&SnapshotReply>) -> Verdict {
    match reply {
        Some(SnapshotReply::Checked(verdict)) => *verdict,
        _ => Verdict::CannotTell,
    }
}

fn keys_in(reply: Option<SnapshotReply>) -> WriteKeys {
    match reply {
        Some(SnapshotReply::Unsettled(keys)) => keys,
        _ => WriteKeys::everything(),
    }
}

/// The view of each partition, and what is unsettled in it.
type ViewsAndKeys = (Vec<View>, Vec<WriteKeys>);

impl Base {
    /// Whether this node has a replica of every partition.
    pub fn has_all_replicas(&self, space: &SpaceRecord) -> bool {
        let router = self.router();
        (space.partitions.iter()).all(|it| router.nearest(*it) == Some(router.local()))
    }

    /// Pins a view of each partition, in slot order. Together they need not show one moment.
    pub async fn pin_views(&self, reading: &Reading<'_>) -> Result<Vec<View>, Failure> {
        let (router, space) = (self.router(), reading.space);
        // Whatever the leader shows is fresh enough, but weaker reads must not wait for its barrier.
        if let ([place], None, Freshness::Linearizable) =
            (&space.partitions[..], &space.as_of, reading.freshness)
        {
            let view = router.leader_view(*place, space.scope(), reading.deadline);
            if let Some((view, position)) = view.await {
                return Ok(vec![View {
                    place: *place,
                    summary: view.summary(),
                    position,
                    router: router.clone(),
                    site: Site::Here(view),
                }]);
            }
        }
        let scope = space.scope().map(|it| it.name().to_owned());
        let query = SnapshotRequest::Pin(scope).into_query();
        let reads = Box::pin(self.send_all(reading, &query, false)).await;
        // All are taken before a failure is returned, so that all are released.
        let reads = space.partitions.iter().zip(reads);
        let views = Vec::from_iter(reads.map(|(place, (_, read))| self.take_view(*place, read?)));
        views.into_iter().collect()
    }

    fn take_view(&self, place: PartitionRecord, read: Read) -> Result<View, Failure> {
        let reply = SnapshotRequest::unwrap_answer(read.answer);
        let Some(SnapshotReply::Pinned(id, summary, locked)) = reply else {
            return Err(unfit("opening a snapshot"));
        };
        let router = self.router().clone();
        let here = (read.node == router.local()).then(|| router.here().snapshots().take(id));
        let site = match here.flatten() {
            Some(view) => Site::Here(view),
            None => Site::There(Arc::new(Remote {
                router: router.clone(),
                node: read.node,
                partition: place.id,
                id,
                locked,
                renewed: Mutex::new(router.seams().clock.monotonic()),
            })),
        };
        Ok(View {
            place,
            summary,
            position: read.position,
            router,
            site,
        })
    }

    /// Pins the present state of each partition, and returns what is [`Self::unsettled`] in each.
    pub fn pin_and_settle<'a>(
        &'a self,
        space: &'a SpaceRecord,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<ViewsAndKeys, Failure>> {
        Box::pin(async move {
            let (router, places) = (self.router(), &space.partitions);
            let mut freshness = Freshness::Linearizable;
            // Replicas of this node are pinned before the barrier. If none has advanced after it, one barrier is enough.
            if self.has_all_replicas(space) {
                let stale = Reading::new(space, &Freshness::Stale, deadline);
                let views = self.pin_views(&stale).await?;
                let ready = router.ready_here(places, |_| ReadAt::Linearizable, deadline);
                let ready = Box::pin(ready).await;
                let is_current = |view: &View| {
                    let now = ready.get(&view.place.id).map(|it| it.sequence);
                    view.local().is_some() && now == Some(view.summary.sequence)
                };
                if views.iter().all(is_current) {
                    let mut unsettled = Vec::with_capacity(views.len());
                    for view in &views {
                        let pin = view.pin();
                        let reply = self.since(&pin, Since::Unsettled, Sequence(0), deadline);
                        unsettled.push(keys_in(reply.await));
                    }
                    return Ok((views, unsettled));
                }
                if ready.len() == places.len() {
                    let mut positions = Positions::default();
                    ready.iter().for_each(|(id, it)| positions.note(*id, it));
                    freshness = Freshness::Session(positions);
                }
            }
            let reading = Reading::new(space, &freshness, deadline);
            let views = self.pin_views(&reading).await?;
            let pins = views.iter().map(View::pin).collect();
            Ok((views, self.unsettled(pins, deadline).await))
        })
    }

    /// For each view, the keys of the changes since it was pinned and of the present locks. All else in the views was true
    /// at the moment of this call.
    pub async fn unsettled(&self, pins: Vec<Pin>, deadline: Deadline) -> Vec<WriteKeys> {
        let asked = Vec::from_iter(pins.into_iter().map(|it| (it, Since::Unsettled)));
        let replies = Box::pin(self.since_all(asked, deadline)).await;
        replies.into_iter().map(keys_in).collect()
    }

    /// Whether the reads of each view were still true at the moment of this call.
    pub async fn check_reads(
        &self,
        reads: &[(Pin, ReadKeys)],
        own: TransactionId,
        deadline: Deadline,
    ) -> Vec<Verdict> {
        let mut asked = Vec::with_capacity(reads.len());
        for (pin, keys) in reads {
            asked.push((pin.clone(), Since::Check(keys.clone(), Some(own))));
        }
        let replies = Box::pin(self.since_all(asked, deadline)).await;
        replies.iter().map(|it| verdict_in(it.as_ref())).collect()
    }

    /// Checks reads against the state that their replica has reached, without a barrier.
    pub async fn check_applied(
        &self,
        (pin, keys): &(Pin, ReadKeys),
        own: Option<TransactionId>,
        deadline: Deadline,
    ) -> Verdict {
        let reply = self.since(pin, Since::Check(keys.clone(), own), Sequence(0), deadline);
        verdict_in(reply.await.as_ref())
    }

    /// Asks each replica after a barrier. Those of this node share one.
    async fn since_all(
        &self,
        asked: Vec<(Pin, Since)>,
        deadline: Deadline,
    ) -> Vec<Option<SnapshotReply>> {
        let router = self.router();
        let deadline = deadline.min(router.deadline(VIEW_BARRIER_WAIT_MAX));
        let (mut here, mut there, mut places) = (Vec::new(), Vec::new(), Vec::new());
        let skips_barrier = planted!("check-without-barrier");
        let ask = |at: usize, pin: Pin, since: Since, is_ready: bool| async move {
            let reply = match is_ready || skips_barrier {
                true => self.since(&pin, since, Sequence(0), deadline).await,
                false => Box::pin(self.since_barrier(&pin, since, deadline)).await,
            };
            (at, reply)
        };
        for (at, (pin, since)) in asked.into_iter().enumerate() {
            if matches!(pin.site, Site::Here(_)) && !skips_barrier {
                places.push(pin.place);
                here.push((at, pin, since));
            } else {
                there.push(ask(at, pin, since, false));
            }
        }
        let here = async {
            let ready = router.ready_here(&places, |_| ReadAt::Linearizable, deadline);
            let (ready, mut asked) = (Box::pin(ready).await, Vec::new());
            for (at, pin, since) in here {
                let is_ready = ready.contains_key(&pin.place.id);
                asked.push(ask(at, pin, since, is_ready));
            }
            join_all(asked).await
        };
        let (mut replies, there) = join(here, join_all(there)).await;
        replies.extend(there);
        replies.sort_by_key(|it| it.0);
        replies.into_iter().map(|it| it.1).collect()
    }

    async fn since_barrier(
        &self,
        pin: &Pin,
        since: Since,
        deadline: Deadline,
    ) -> Option<SnapshotReply> {
        if let Site::There(remote) = &pin.site {
            let request = SnapshotRequest::Since(remote.id, since.clone());
            match remote.send(request, &ReadAt::Linearizable, deadline).await {
                Err(Refusal::NotLeader { .. }) => {}
                reply => return reply.ok().flatten(),
            }
        }
        let query = SnapshotRequest::Position.into_read_query();
        let read = (self.router()).read(pin.place, &query, &ReadAt::Linearizable, deadline);
        let sequence = Box::pin(read).await.ok()?.position.sequence;
        self.since(pin, since, sequence, deadline).await
    }

    /// Asks the replica with a view, once it has applied its log up to `sequence`.
    async fn since(
        &self,
        pin: &Pin,
        since: Since,
        sequence: Sequence,
        deadline: Deadline,
    ) -> Option<SnapshotReply> {
        let (router, seams) = (self.router(), self.router().seams());
        while !deadline.has_passed(seams) {
            match &pin.site {
                Site::Here(changes) => {
                    let replica = router.here().partition(pin.place.id)?;
                    if replica.sequence() >= sequence {
                        let pinned = (changes.clone(), pin.summary.sequence);
                        return Some(since.answer(seams, replica, pinned).await);
                    }
                }
                Site::There(remote) => {
                    let at = ReadAt::Session(EdgeContext {
                        sequence,
                        ..EdgeContext::default()
                    });
                    let request = SnapshotRequest::Since(remote.id, since.clone());
                    match remote.send(request, &at, deadline).await {
                        Err(Refusal::Behind) => {}
                        reply => return reply.ok().flatten(),
                    }
                }
            }
            seams.clock.sleep(CATCH_UP_POLL).await;
        }
        None
    }
}
