//! The steward of a space is the one node that decides on its quota, so that calls through different nodes do not
//! share out the same room. The others borrow room from its meter, renew the loan while they write, and return it.
//!
//! It is the first node that lives, in an order that follows from the name of the space. It stores nothing: a new
//! steward measures, and hears of the writes under way when their loans are renewed.
//!
//! What must hold: room is returned only to a steward whose cluster map shows what the write has changed in it.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::tenancy::Quota;
use engram_cluster::membership::Liveness;
use engram_cluster::seams::BoxFuture;
use engram_core::planted;
use engram_core::types::{MemoryHash, NodeId};
use engram_proto::convert::{decode_record, encode_record};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tonic::Status;

use super::meter::{Amount, Estimate, Room, Verdict};
use crate::base::Base;
use crate::base::peer_method::{PeerMethod, call_peer};
use crate::jobs::Job;

/// How long a steward waits for its cluster map to be as new as the sender's.
const STEWARD_MAP_WAIT: Duration = Duration::from_secs(1);
/// How long it may take to answer. That covers the waits for its map and for its meter.
const STEWARD_WAIT: Duration = Duration::from_secs(6);
const RENEWAL_PERIOD: Duration = Duration::from_secs(1);
/// A loan that is not renewed ends after this time, since its node may have died.
const LOAN_LIFETIME: Duration = Duration::from_secs(10);

type LoanId = [u8; 16];

/// What a write asks of a quota.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Claim {
    pub space: String,
    pub quota: Quota,
    /// It is refused unless this fits.
    pub checked: Amount,
    /// What other writes must reckon with until it has ended.
    pub held: Estimate,
    /// The write holds room already, and has found that it adds more.
    pub is_more: bool,
}

impl Claim {
    pub fn new(space: &str, quota: Quota, checked: Amount, held: Estimate) -> Self {
        Self {
            space: space.to_owned(),
            quota,
            checked,
            held,
            is_more: false,
        }
    }
}

/// Field and variant order is the wire format, here and in all that it contains.
#[derive(Serialize, Deserialize)]
struct Message {
    loan: LoanId,
    map_index: u64,
    step: Step,
}

#[derive(Clone, Serialize, Deserialize)]
enum Step {
    Borrow(Claim),
    /// A steward that does not know the loan takes it over, whatever the quota.
    Renew(Claim),
    Return,
}

/// The room that an admitted write holds until it ends, however it ends.
#[derive(Default)]
pub struct Reservation {
    pub(super) _held: Vec<Held>,
}

/// The room in one quota.
pub(super) struct Held {
    _here: Option<Room>,
    /// Dropping it returns the loan.
    _borrowed: Option<oneshot::Sender<()>>,
}

/// The room that this node has lent.
#[derive(Default)]
pub(super) struct Loans {
    /// Each with the time of its last renewal.
    open: BTreeMap<LoanId, (Room, Duration)>,
    is_swept: bool,
}

enum Silence {
    Unreachable,
    /// It may be deciding still, so no other node may.
    Slow,
}

impl Base {
    /// The error is a verdict other than [`Verdict::Admit`].
    pub(super) async fn claim(&self, claim: Claim) -> Result<Held, Verdict> {
        if self.stewards_before_this(&claim.space).is_empty() {
            return Ok(Held {
                _here: Some(self.claim_here(&claim).await?),
                _borrowed: None,
            });
        }
        let ((told, verdict), (ends, ended)) = (oneshot::channel(), oneshot::channel());
        // A task, so that a call that is cancelled while it waits returns its loan too.
        let borrowing = self.clone().borrow_room(claim, told, ended);
        self.router().seams().spawn("quota-loan", borrowing);
        match verdict.await.unwrap_or(Verdict::Undecided) {
            Verdict::Admit => Ok(Held {
                _here: None,
                _borrowed: Some(ends),
            }),
            other => Err(other),
        }
    }

    /// The nodes to try, in order, before this one decides by itself.
    fn stewards_before_this(&self, space: &str) -> Vec<NodeId> {
        let (map, local) = (self.router().map(), self.router().local());
        let count = map.nodes.len();
        let first = u128::from_be_bytes(MemoryHash::of(space).0) % count.max(1) as u128;
        let order = map.nodes.keys().cycle().skip(first as usize).take(count);
        // A short silence is no reason for a second steward, so both detectors must miss a node.
        let lives = |node: &NodeId| {
            self.inner.beats.is_alive(*node)
                || self.inner.membership.liveness(*node) == Liveness::Alive
        };
        let before = order.copied().take_while(|node| *node != local);
        before.filter(lives).collect()
    }

    async fn borrow_room(
        self,
        claim: Claim,
        told: oneshot::Sender<Verdict>,
        mut ended: oneshot::Receiver<()>,
    ) {
        let (seams, space) = (self.router().seams(), claim.space.clone());
        let (loan, holds) = (seams.random_id(), claim.held != Estimate::default());
        let borrow = Step::Borrow(claim.clone());
        let (mut steward, verdict) = self.tell_steward(&space, loan, &borrow).await;
        if told.send(verdict).is_ok() && verdict == Verdict::Admit && holds {
            let renew = Step::Renew(claim);
            while seams.timeout(RENEWAL_PERIOD, &mut ended).await.is_err() {
                steward = self.tell_steward(&space, loan, &renew).await.0;
            }
        }
        if holds && !matches!(verdict, Verdict::Refuse(_)) {
            let message = self.loan_message(loan, Step::Return);
            // If this is lost, the loan expires.
            match steward {
                Some(node) => _ = self.tell_node(node, &message).await,
                None => _ = self.hear_loan(message).await,
            }
        }
    }

    fn loan_message(&self, loan: LoanId, step: Step) -> Message {
        Message {
            loan,
            map_index: self.router().map().index,
            step,
        }
    }

    /// Returns the steward, unless that is this node, and its answer.
    async fn tell_steward(
        &self,
        space: &str,
        loan: LoanId,
        step: &Step,
    ) -> (Option<NodeId>, Verdict) {
        let message = self.loan_message(loan, step.clone());
        for node in self.stewards_before_this(space) {
            match self.tell_node(node, &message).await {
                Ok(verdict) => return (Some(node), verdict),
                Err(Silence::Slow) => return (Some(node), Verdict::Undecided),
                Err(Silence::Unreachable) => {}
            }
        }
        (None, self.hear_loan(message).await)
    }

    async fn tell_node(&self, node: NodeId, message: &Message) -> Result<Verdict, Silence> {
        let channel = self.inner.links.channel(node);
        let channel = channel.ok_or(Silence::Unreachable)?;
        let request = encode_record(message).to_vec();
        let asked = Box::pin(async {
            decode_record::<Verdict>(&call_peer::<TellSteward>(channel, request).await?).ok()
        });
        let answer = self.router().seams().timeout(STEWARD_WAIT, asked).await;
        answer
            .map_err(|_| Silence::Slow)?
            .ok_or(Silence::Unreachable)
    }

    async fn hear_loan(&self, message: Message) -> Verdict {
        let (loans, loan, index) = (&self.state.access.loans, message.loan, message.map_index);
        // Branches and splits decide which partitions a measurement asks.
        let deadline = self.router().deadline(STEWARD_MAP_WAIT);
        self.wait_for_map(deadline, |map| map.index >= index).await;
        match message.step {
            Step::Borrow(claim) => match Box::pin(self.claim_here(&claim)).await {
                Ok(room)
                    if room.write == Estimate::default() || planted!("quota-loan-not-held") => {}
                Ok(room) => self.lend(loan, || room),
                Err(verdict) => return verdict,
            },
            Step::Renew(claim) => self.lend(loan, || self.take_over(&claim)),
            Step::Return => drop(loans.lock().open.remove(&loan)),
        }
        Verdict::Admit
    }

    /// Begins a loan, or renews it.
    fn lend(&self, loan: LoanId, room: impl FnOnce() -> Room) {
        let seams = self.router().seams();
        let (mut loans, now) = (self.state.access.loans.lock(), seams.clock.monotonic());
        loans.open.entry(loan).or_insert_with(|| (room(), now)).1 = now;
        if !std::mem::replace(&mut loans.is_swept, true) {
            let (job, services) = (Job::new("quota-loan-sweep", seams), self.clone());
            job.sweep(RENEWAL_PERIOD, move |_| services.sweep_loans());
        }
    }

    /// Ends the loans that were not renewed, and returns whether any is left.
    fn sweep_loans(&self) -> bool {
        let clock = &self.router().seams().clock;
        let (mut loans, now) = (self.state.access.loans.lock(), clock.monotonic());
        (loans.open).retain(|_, (_, renewed)| {
            now < *renewed + LOAN_LIFETIME || planted!("quota-loan-never-expires")
        });
        loans.is_swept = !loans.open.is_empty();
        loans.is_swept
    }
}

/// It takes a record of [`Message`] and returns one of [`Verdict`], each as a `google.protobuf.BytesValue`.
#[derive(Clone)]
pub struct TellSteward(pub Base);

impl PeerMethod for TellSteward {
    const SERVICE: &'static str = "engram.peer.v1.Quota";
    const PATH: &'static str = "/engram.peer.v1.Quota/Tell";
    type Request = Vec<u8>;
    type Response = Vec<u8>;

    fn answer(self, request: Vec<u8>) -> BoxFuture<Result<Vec<u8>, Status>> {
        Box::pin(async move {
            let message = decode_record::<Message>(&request);
            let message = message.map_err(|error| Status::invalid_argument(error.to_string()))?;
            let verdict = self.0.hear_loan(message).await;
            Ok(encode_record(&verdict).to_vec())
        })
    }
}
