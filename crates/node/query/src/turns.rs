//! Queues the transactions that would conflict. A driver sleeps for a second after a conflict, so waiting is far cheaper.
//!
//! ```text
//! records   A first statement shows what it overwrites. If others contend for that, it queues on this node and at the
//!           records' leaders, and then runs again. Its client sees only the second run.
//! alone     Where that has not prevented a conflict, such transactions run one at a time.
//! hold      A statement that still conflicts pauses all other writers. On several partitions, so may a transaction.
//! ```
//!
//! What must hold: turns only make conflicts rarer. Nobody waits for one beyond a fixed time, and an uncontended
//! transaction sends no message for it. All take their turns in one order: alone, this node's queues, the leaders' queues.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash};
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::input::Requester;
use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_cluster::routing::transactions::{
    HOLD_MAX, HoldTerms, QUEUED_KEYS_MAX, Queues, TRANSACTION_TURN_MAX,
};
use engram_core::transaction::TransactionId;
use engram_core::types::PartitionId;
use engram_cypher::{Prepared, Transaction};
use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::sync::{RwLock, oneshot};

use super::QueryRoom;
use super::link::Link;
use super::store::EngineStore;

/// Spaces share so many turns to run alone, by the ids of their first partitions.
const TURNS: usize = 64;
/// How long a conflict is remembered for an opening, and for a record.
const CONTENDED_FOR: Duration = Duration::from_secs(30);
const RECORD_CONTENDED_FOR: Duration = Duration::from_secs(5);
/// The conflicts that are remembered.
const CONTENDED_MAX: usize = 1_024;
/// How long a statement waits for one that runs alone. Then it goes ahead, since the commit alone decides.
const TURN_WAIT: Duration = Duration::from_millis(250);
/// How long a transaction waits for its records, or to run alone.
const TRANSACTION_TURN_WAIT_MAX: Duration = Duration::from_secs(2);
/// A statement runs under a hold after each so many conflicts.
const CONFLICTS_PER_HOLD: u32 = 3;
/// The transactions of one opening get a hold at most so often, because their clients decide how long it lasts.
const OPENING_HOLD_SPACING: Duration = Duration::from_secs(10);
/// Clients of gRPC and HTTP repeat a transaction at once, so their openings run alone only after more conflicts than this.
const CHEAP_CONFLICTS: u32 = 2;

fn key_of(subject: impl Hash) -> u64 {
    rustc_hash::FxBuildHasher.hash_one(subject)
}

/// Stands for the transactions that begin with one text in one space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Opening(u64);

impl Opening {
    pub fn of(space: &str, text: &str) -> Self {
        Self(key_of((space, text)))
    }

    /// Stands for all transactions of a partition.
    pub fn of_partition(partition: PartitionId) -> Self {
        Self(partition.0)
    }
}

/// The keys of the stored records that a transaction changes or deletes, by partition. Empty if they are too many.
#[derive(Default)]
pub struct Overwritten(BTreeMap<PartitionId, (PartitionRecord, BTreeSet<u64>)>);

impl Overwritten {
    pub fn of(store: &EngineStore, transaction: &Transaction) -> Self {
        let (nodes, edges) = transaction.overwritten(QUEUED_KEYS_MAX).unwrap_or_default();
        let nodes = nodes.into_iter().map(|node| store.place_of(node));
        let edges = edges.into_iter().filter_map(|edge| store.key_of(edge).ok());
        let nodes = nodes.map(|(part, hash)| (part, key_of(hash)));
        let mut all = Self::default();
        for (part, record) in nodes.chain(edges.map(|(part, edge)| (part, key_of(edge)))) {
            let place = store.snapshot().parts[part].place;
            let (_, keys) = all.0.entry(place.id).or_insert((place, BTreeSet::new()));
            keys.insert(key_of((place.id, record)));
        }
        all
    }

    fn keys(&self) -> BTreeSet<u64> {
        self.0
            .values()
            .flat_map(|(_, keys)| keys)
            .copied()
            .collect()
    }
}

/// Until when each key counts as contended.
#[derive(Default)]
struct Contended(Mutex<BTreeMap<u64, Duration>>);

impl Contended {
    fn note(&self, key: u64, now: Duration, lasts: Duration) {
        let mut contended = self.0.lock();
        if contended.len() == CONTENDED_MAX {
            contended.retain(|other, until| *other != key && now < *until);
        }
        if contended.len() < CONTENDED_MAX {
            contended.insert(key, now + lasts);
        }
    }

    fn has(&self, key: u64, now: Duration) -> bool {
        self.0.lock().get(&key).is_some_and(|until| now < *until)
    }
}

/// What the turns of one node share.
pub struct Turns {
    /// Writers share one of these, so that they overtake none that runs alone.
    alone: [Arc<RwLock<()>>; TURNS],
    queues: Queues,
    openings: Contended,
    /// The openings that have lately had a hold.
    held: Contended,
    records: Contended,
}

impl Default for Turns {
    fn default() -> Self {
        Self {
            alone: std::array::from_fn(|_| Arc::default()),
            queues: Queues::default(),
            openings: Contended::default(),
            held: Contended::default(),
            records: Contended::default(),
        }
    }
}

/// The guards of an explicit transaction. They expire together, some time after the last was taken.
#[derive(Default)]
struct Expiring {
    guards: Vec<Box<dyn Send + Sync>>,
    until: Duration,
}

impl Expiring {
    /// The time that is left. Frees the guards if there is none.
    fn left(&mut self, now: Duration) -> Option<Duration> {
        if now >= self.until {
            self.guards.clear();
        }
        (!self.guards.is_empty()).then(|| self.until.saturating_sub(now))
    }
}

/// The turn of one attempt of a transaction. It ends when it is dropped, at the latest.
pub struct Turn {
    room: QueryRoom,
    /// A client decides when the transaction ends, so its turn expires.
    expiring: Option<Arc<Mutex<Expiring>>>,
    guards: Vec<Box<dyn Send + Sync>>,
    records: Overwritten,
    /// It has queued at the leaders, or has a hold.
    has_queued: bool,
    /// It has waited for other writers or paused them, so an earlier snapshot is probably out of date.
    has_met_writers: bool,
    /// The request id that its hold lets through.
    pub requester: Option<Requester>,
}

impl Turn {
    fn new(room: &QueryRoom, is_explicit: bool) -> Self {
        Self {
            room: room.clone(),
            expiring: is_explicit.then(Arc::default),
            guards: Vec::new(),
            records: Overwritten::default(),
            has_queued: false,
            has_met_writers: false,
            requester: None,
        }
    }

    /// Pauses the writers of these partitions, except for the call's next commit.
    pub async fn holding(link: &Link, places: &[PartitionRecord]) -> Self {
        let mut turn = Self::new(&link.call.services, false);
        turn.hold(places, link.deadline()).await;
        link.set_requester(turn.requester);
        turn
    }

    fn keep(&mut self, guard: impl Send + Sync + 'static) {
        let Some(expiring) = &self.expiring else {
            self.guards.push(Box::new(guard));
            return;
        };
        let mut kept = expiring.lock();
        kept.until = self.room.now() + TRANSACTION_TURN_MAX;
        kept.guards.push(Box::new(guard));
        if kept.guards.len() > 1 {
            return;
        }
        // Dropping the turn frees the guards at once, so that the client's next transaction does not meet them.
        let (expiring, (ends, mut ended)) = (Arc::downgrade(expiring), oneshot::channel::<()>());
        kept.guards.push(Box::new(ends));
        drop(kept);
        let seams = self.room.base.seams().clone();
        seams.clone().spawn("transaction-turn", async move {
            let left =
                || (expiring.upgrade()).and_then(|it| it.lock().left(seams.clock.monotonic()));
            while let Some(left) = left() {
                if seams.timeout(left, &mut ended).await.is_ok() {
                    return;
                }
            }
        });
    }

    async fn share(&mut self, first: PartitionRecord, wait: Duration) {
        let shared = self.room.turn_of(first).read_owned();
        let shared = self.room.base.seams().timeout(wait, shared).await;
        self.keep(shared);
    }

    async fn be_alone(&mut self, first: PartitionRecord, wait: Duration) {
        let router = self.room.base.router();
        let (until, key) = (router.deadline(wait), BTreeSet::from([key_of(first.id)]));
        let is_taken = self.room.turn_of(first).try_write().is_err();
        let here = router
            .seams()
            .timeout(wait, self.room.turn_of(first).write_owned())
            .await;
        let everywhere = Box::pin(router.turn(first, key, until)).await;
        self.has_met_writers = is_taken || everywhere.as_ref().is_some_and(|it| it.has_waited());
        self.keep((here, everywhere));
    }

    async fn hold(&mut self, places: &[PartitionRecord], deadline: Deadline) {
        self.requester = self.room.base.requester(None).ok();
        let Some(Requester {
            client, counter, ..
        }) = self.requester
        else {
            return;
        };
        let terms = HoldTerms {
            lasts: HOLD_MAX,
            passes: Some(TransactionId { client, counter }),
        };
        let hold = Box::pin(self.room.base.router().hold(places, terms, deadline)).await;
        self.has_queued = hold.is_quiet();
        self.has_met_writers = true;
        self.keep(hold);
    }

    /// Takes the turn of the records that the call's statement has overwritten, if nobody contends for them. Otherwise
    /// the caller discards that run, calls [`Self::queue`], and runs the statement again.
    pub(crate) fn must_queue(&mut self, link: &Link) -> bool {
        if self.has_queued || !self.records.0.is_empty() {
            return false;
        }
        self.records = std::mem::take(&mut *link.call.overwritten.lock());
        let (turns, keys) = (&link.queries().turns, self.records.keys());
        if keys.is_empty() {
            return false;
        }
        let now = self.room.now();
        if keys.iter().any(|key| turns.records.has(*key, now)) {
            return true;
        }
        let Some(front) = turns.queues.wait(&keys).now_or_never() else {
            return true;
        };
        self.keep(front);
        false
    }

    pub async fn queue(&mut self, deadline: Deadline) {
        let (router, keys) = (self.room.base.router(), self.records.keys());
        let wait = self.room.wait_within(deadline, TRANSACTION_TURN_WAIT_MAX);
        let (until, queues) = (router.deadline(wait), &self.room.queries.turns.queues);
        let front = router.seams().timeout(wait, queues.wait(&keys)).await.ok();
        let mut leases = Vec::new();
        for (place, keys) in self.records.0.values() {
            leases.extend(router.turn(*place, keys.clone(), until).await);
        }
        if front.as_ref().is_none_or(|it| it.has_waited) || leases.iter().any(|it| it.has_waited())
        {
            metrics::counter!("engram_transaction_turn_waits_total").increment(1);
            self.note_contention();
        }
        self.has_queued = true;
        self.keep((leases, front));
    }

    fn note_contention(&self) {
        let (records, now) = (&self.room.queries.turns.records, self.room.now());
        for key in self.records.keys() {
            records.note(key, now, RECORD_CONTENDED_FOR);
        }
    }

    /// Notes a conflict. Returns whether the next attempt should run alone, because queues are of no further help.
    pub fn note_conflict(&self) -> bool {
        self.note_contention();
        self.has_queued || self.records.0.is_empty()
    }
}

/// An explicit transaction among its rivals, from its first statement on.
pub struct Contender {
    opening: Opening,
    pub turn: Option<Turn>,
    pub statements: usize,
    /// It has pinned its snapshot before it took its turn, as `Begin` does.
    pub has_pinned: bool,
}

impl Contender {
    /// Whether its first statement should read a new snapshot.
    pub fn is_outdated(&self) -> bool {
        self.has_pinned && self.turn.as_ref().is_some_and(|it| it.has_met_writers)
    }

    pub fn note_failure(&self, room: &QueryRoom, failure: &Failure) {
        // Only the first statement queues for its records.
        if matches!(failure, Failure::Query(QueryFailure::Conflict))
            && (self.turn.as_ref().is_none_or(Turn::note_conflict) || self.statements > 1)
        {
            let (recent, now) = (&room.queries.turns.openings, room.now());
            let mut cheap = (0..CHEAP_CONFLICTS).map(|number| key_of((self.opening.0, number)));
            match cheap.find(|it| self.has_pinned && !recent.has(*it, now)) {
                Some(key) => recent.note(key, now, RECORD_CONTENDED_FOR),
                None => room.note_conflict(self.opening),
            }
        }
    }
}

/// The attempts of a statement that the node repeats after a conflict.
#[derive(Default)]
pub struct Attempts {
    pub conflicts: u32,
    runs_alone: bool,
    began: Duration,
    last_took: Duration,
}

impl Attempts {
    pub async fn next(&mut self, link: &Link, space: &SpaceRecord, statement: &Prepared) -> Turn {
        let (room, first) = (&link.call.services, space.partitions[0]);
        let (mut turn, wait) = (
            Turn::new(room, false),
            room.wait_within(link.deadline(), TURN_WAIT),
        );
        match self.runs_alone {
            true => turn.be_alone(first, wait).await,
            false => turn.share(first, wait).await,
        }
        // A hold lets only one commit through.
        if self.deserves_hold() && !statement.commits_batches() {
            turn.hold(&space.partitions, link.deadline()).await;
            link.set_requester(turn.requester);
        }
        self.began = room.now();
        turn
    }

    /// A statement that outlasts the hold would pause the others in vain.
    fn deserves_hold(&self) -> bool {
        self.conflicts > 0
            && self.conflicts.is_multiple_of(CONFLICTS_PER_HOLD)
            && self.last_took < HOLD_MAX
    }

    pub fn note_conflict(&mut self, turn: &Turn) {
        self.conflicts += 1;
        self.runs_alone = turn.note_conflict() || self.conflicts > 1;
        self.last_took = turn.room.now().saturating_sub(self.began);
    }
}

impl QueryRoom {
    fn now(&self) -> Duration {
        self.base.seams().clock.monotonic()
    }

    /// Half of the time is left for the transaction.
    fn wait_within(&self, deadline: Deadline, most: Duration) -> Duration {
        (deadline.left(self.base.seams()) / 2).min(most)
    }

    fn turn_of(&self, first: PartitionRecord) -> Arc<RwLock<()>> {
        Arc::clone(&self.queries.turns.alone[first.id.0 as usize % TURNS])
    }

    pub(super) fn note_conflict(&self, opening: Opening) {
        self.queries
            .turns
            .openings
            .note(opening.0, self.now(), CONTENDED_FOR);
    }

    pub(super) fn is_contended(&self, opening: Opening) -> bool {
        self.queries.turns.openings.has(opening.0, self.now())
    }

    /// Waits for the turn of an explicit transaction with this first statement.
    pub(super) async fn contend(
        &self,
        space: &SpaceRecord,
        first: (Opening, &Prepared),
        deadline: Deadline,
    ) -> Contender {
        Contender {
            opening: first.0,
            turn: self.take_turn(space, first, deadline).await,
            statements: 0,
            has_pinned: false,
        }
    }

    /// The turn of an explicit transaction. Changes of the schema all conflict with each other, and clients send many at
    /// once, so each runs alone.
    async fn take_turn(
        &self,
        space: &SpaceRecord,
        (opening, statement): (Opening, &Prepared),
        deadline: Deadline,
    ) -> Option<Turn> {
        let (mut turn, first) = (Turn::new(self, true), *space.partitions.first()?);
        if statement.changes_schema() || self.is_contended(opening) {
            turn.be_alone(first, self.wait_within(deadline, TRANSACTION_TURN_WAIT_MAX))
                .await;
            // Running alone stops only this node's writers, and drivers spread those of several partitions over all nodes.
            let (held, now) = (&self.queries.turns.held, self.now());
            if space.partitions.len() > 1 && self.is_contended(opening) && !held.has(opening.0, now)
            {
                held.note(opening.0, now, OPENING_HOLD_SPACING);
                Box::pin(turn.hold(&space.partitions, deadline)).await;
            }
        } else if statement.writes() {
            turn.share(first, self.wait_within(deadline, TURN_WAIT))
                .await;
        } else {
            return None;
        }
        Some(turn)
    }
}
