//! Holds and turns at a partition's leader, for a caller on any node. Each ends when its caller drops it, or expires.
//!
//! The leader does not prove that it leads: a lease from a former leader only has no effect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_core::partition::{Locks, Partition};
use engram_core::transaction::TransactionId;
use engram_core::types::{GroupId, NodeId, PartitionId, Sequence};
use futures::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::queues::QUEUED_KEYS_MAX;
use crate::control::PartitionRecord;
use crate::routing::splits::SPLITTING;
use crate::routing::wire::{Answer, Ask, Query, Record};
use crate::routing::{Deadline, Here, ReadAt, Refusal, Router};
use crate::seams::Seams;

/// How long a hold may delay the writers of a partition.
pub const HOLD_MAX: Duration = Duration::from_secs(1);
/// How long a transaction keeps its turn. Its client may have vanished.
pub const TRANSACTION_TURN_MAX: Duration = Duration::from_millis(500);

type LeaseId = [u8; 16];

/// Field order is part of the peer protocol.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct HoldTerms {
    /// Counts from its arrival at a leader. At most [`HOLD_MAX`].
    pub lasts: Duration,
    /// The request id of the caller's own commit, which is let through.
    pub passes: Option<TransactionId>,
}

/// Variant order is part of the peer protocol.
#[derive(Clone, Serialize, Deserialize)]
pub enum LeaseRequest {
    Hold(HoldTerms),
    Turn(BTreeSet<u64>),
    /// Answered, without a lease, when the leader takes Prepares.
    Admission,
    Release(LeaseId),
}

#[derive(Serialize, Deserialize)]
pub struct Grant {
    id: LeaseId,
    has_waited: bool,
}

impl Ask for LeaseRequest {
    const NAME: &'static str = "lease";
    type Partial = Option<Grant>;
    type Codec = Record;
}

/// The guards that this node keeps for its callers.
#[derive(Clone, Default)]
pub(super) struct Leases(Arc<Mutex<BTreeMap<LeaseId, Box<dyn Send>>>>);

impl Leases {
    fn grant(&self, seams: &Seams, guard: impl Send + 'static, expiry: Deadline) -> LeaseId {
        let (id, (ends, ended)) = (seams.random_id(), oneshot::channel::<()>());
        self.0.lock().insert(id, Box::new((guard, ends)));
        let (leases, timer) = (self.clone(), seams.clone());
        seams.spawn("lease", async move {
            if timer.timeout(expiry.left(&timer), ended).await.is_err() {
                leases.release(id);
            }
        });
        id
    }

    fn release(&self, id: LeaseId) {
        let _guard = self.0.lock().remove(&id);
    }
}

impl Here {
    pub(in crate::routing) async fn serve_lease(
        &self,
        group: GroupId,
        replica: &Partition,
        query: &Query,
        wait: Duration,
    ) -> Result<Answer, Refusal> {
        let (seams, state) = (self.seams(), self.transactions());
        let request = LeaseRequest::parse(query)?.clone();
        if !matches!(request, LeaseRequest::Release(_)) {
            self.check_leads(group)?;
        }
        let grant = match request {
            LeaseRequest::Hold(terms) => self.grant_hold(replica, terms, wait).await,
            LeaseRequest::Turn(keys) if keys.len() > QUEUED_KEYS_MAX => None,
            LeaseRequest::Turn(keys) => {
                let front = seams.timeout(wait, state.queues.wait(&keys)).await;
                front.ok().map(|front| Grant {
                    has_waited: front.has_waited,
                    id: state.leases.grant(
                        seams,
                        front,
                        Deadline::after(seams, TRANSACTION_TURN_MAX),
                    ),
                })
            }
            LeaseRequest::Admission => {
                let _ = seams
                    .timeout(wait, state.gates.until_open(replica.id()))
                    .await;
                if !replica.takes_changes() {
                    return Err(Refusal::Stopped(SPLITTING.into()));
                }
                None
            }
            LeaseRequest::Release(id) => {
                state.leases.release(id);
                None
            }
        };
        Ok(LeaseRequest::wrap_answer(grant))
    }

    /// `None` if the partition does not become quiet in time.
    async fn grant_hold(
        &self,
        replica: &Partition,
        terms: HoldTerms,
        wait: Duration,
    ) -> Option<Grant> {
        metrics::counter!("engram_holds_total").increment(1);
        let (seams, state) = (self.seams(), self.transactions());
        let ends = Deadline::after(seams, terms.lasts.min(HOLD_MAX));
        let hold = state.gates.hold(replica.id(), terms.passes);
        let quiet = async {
            hold.until_prepares_are_answered().await;
            self.until_locks(replica, Locks::is_empty).await;
            hold.delay_changes().await;
        };
        seams
            .timeout(wait.min(ends.left(seams)), quiet)
            .await
            .ok()?;
        Some(Grant {
            id: state.leases.grant(seams, hold, ends),
            has_waited: false,
        })
    }
}

/// A hold or a turn at one leader. Dropping it releases it.
pub struct Lease {
    router: Router,
    node: NodeId,
    partition: PartitionId,
    grant: Grant,
    /// What the leader had applied when it answered.
    sequence: Sequence,
}

impl Lease {
    /// Whether another transaction had the turn when this one asked.
    #[must_use]
    pub fn has_waited(&self) -> bool {
        self.grant.has_waited
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if self.node == self.router.local() {
            self.router
                .here()
                .transactions()
                .leases
                .release(self.grant.id);
            return;
        }
        let (router, node, partition) = (self.router.clone(), self.node, self.partition);
        let query = LeaseRequest::Release(self.grant.id).into_read_query();
        self.router.seams().spawn("lease-release", async move {
            // If this is lost, the lease expires.
            drop(
                router
                    .read_at(node, partition, &query, &ReadAt::Stale, HOLD_MAX)
                    .await,
            );
        });
    }
}

/// The holds of several partitions. Dropping it releases them.
pub struct Hold {
    leases: Vec<Lease>,
    is_quiet: bool,
}

impl Hold {
    /// Whether every leader has answered that it has no lock and no proposal in flight.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// Whether all partitions, in the order of the request, had these sequences when their leaders answered.
    #[must_use]
    pub fn stopped_at(&self, sequences: &[Sequence]) -> bool {
        self.is_quiet && self.leases.iter().map(|it| &it.sequence).eq(sequences)
    }
}

impl Router {
    /// Asks the leaders of these partitions to keep them unchanged and without locks.
    pub async fn hold(
        &self,
        places: &[PartitionRecord],
        terms: HoldTerms,
        deadline: Deadline,
    ) -> Hold {
        let deadline = deadline.min(self.deadline(terms.lasts.min(HOLD_MAX)));
        let mut asked = Vec::with_capacity(places.len());
        for place in places {
            asked.push(self.lease(*place, LeaseRequest::Hold(terms), deadline));
        }
        let leases = Vec::from_iter(join_all(asked).await.into_iter().flatten());
        Hold {
            is_quiet: leases.len() == places.len(),
            leases,
        }
    }

    /// Waits until a Prepare that was turned away is worth repeating, or until the deadline.
    pub async fn await_admission(&self, places: &[PartitionRecord], deadline: Deadline) {
        let mut asked = Vec::with_capacity(places.len());
        for place in places {
            asked.push(self.lease(*place, LeaseRequest::Admission, deadline));
        }
        join_all(asked).await;
    }

    /// Queues for these keys at the partition's leader. `None` if the turn has not come by the deadline.
    pub async fn turn(
        &self,
        place: PartitionRecord,
        keys: BTreeSet<u64>,
        deadline: Deadline,
    ) -> Option<Lease> {
        // Another node grants the turn even if the caller has gone. The task then releases it at once.
        let (router, (granted, lease)) = (self.clone(), oneshot::channel());
        self.seams().spawn("lease-request", async move {
            let lease = router.lease(place, LeaseRequest::Turn(keys), deadline);
            drop(granted.send(lease.await));
        });
        lease.await.ok()?
    }

    async fn lease(
        &self,
        place: PartitionRecord,
        request: LeaseRequest,
        deadline: Deadline,
    ) -> Option<Lease> {
        let query = request.into_read_query();
        let read = Box::pin(self.read(place, &query, &ReadAt::Linearizable, deadline));
        let read = read.await.ok()?;
        Some(Lease {
            grant: LeaseRequest::unwrap_answer(read.answer)??,
            router: self.clone(),
            node: read.node,
            sequence: read.position.sequence,
            partition: place.id,
        })
    }
}
