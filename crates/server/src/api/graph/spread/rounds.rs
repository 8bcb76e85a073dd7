//! This node's part in the spreads that run in rounds (ADR 0045). [`sparse`](super::sparse) is their coordinator.
//!
//! What must hold: a query's state goes with its last reply, with any failure, when its coordinator says so, and at its
//! deadline at the latest.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engram_cluster::replica::Hands;
use engram_cluster::routing::{Deadline, ReadAt, Router};
use engram_cluster::telemetry::{self, Step};
use engram_core::partition::PartitionAdjacency;
use engram_core::spread::{Pace, QueryId, Round, RoundParticipant, RoundReply, RoundRules};
use engram_core::types::{EdgeContext, PartitionId};
use engram_proto::peer::spread_rounds_server::SpreadRounds;
use engram_proto::peer::{
    SpreadAnswer, SpreadForgetRequest, SpreadRoundRequest, SpreadRoundResponse,
};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::{Request, Response, Status};

use super::SPREAD_MESSAGE_BYTES_MAX;
use super::messages::positions_of;
use super::part::Views;
use super::registry::{PARTICIPANTS_MAX, Traffic};
use crate::api::WAIT_MAX;
use crate::jobs::Job;

/// How often queries are looked for whose coordinator has fallen silent.
pub(super) const SWEEP_PERIOD: Duration = Duration::from_secs(1);

/// How fresh the partitions of a round have to be. Those that it does not name may be stale.
#[derive(Default)]
pub(super) struct Wanted {
    pub linearizable: BTreeSet<PartitionId>,
    pub positions: HashMap<PartitionId, EdgeContext>,
}

impl Wanted {
    fn at(&self, partition: PartitionId) -> ReadAt {
        match self.positions.get(&partition) {
            _ if self.linearizable.contains(&partition) => ReadAt::Linearizable,
            Some(position) => ReadAt::Session(position.clone()),
            None => ReadAt::Stale,
        }
    }
}

/// Cheap to clone.
#[derive(Clone)]
pub struct Rounds(Arc<Inner>);

struct Inner {
    router: Router,
    hands: Arc<Hands>,
    seats: Arc<Semaphore>,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    queries: BTreeMap<QueryId, Entry>,
    is_swept: bool,
}

struct Entry {
    until: Deadline,
    called_off: Arc<AtomicBool>,
    /// `None` while it works on a round.
    part: Option<Box<Part>>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.called_off.store(true, Ordering::Relaxed);
    }
}

struct Part {
    machine: RoundParticipant<PartitionAdjacency>,
    rules: RoundRules,
    called_off: Arc<AtomicBool>,
    traffic: Traffic,
    /// Given back only when no step runs any more.
    _seat: OwnedSemaphorePermit,
}

impl Drop for Part {
    fn drop(&mut self) {
        // The coordinator records what its own node has sent.
        if self.traffic.messages > 0 {
            self.traffic.record();
        }
    }
}

/// Forgets a query whose round fails or is cancelled.
struct Turn<'a>(&'a Rounds, Option<QueryId>);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.1.inspect(|query| self.0.forget(*query));
    }
}

impl Rounds {
    pub(super) fn new(router: Router, hands: Arc<Hands>) -> Self {
        Self(Arc::new(Inner {
            router,
            hands,
            seats: Arc::new(Semaphore::new(PARTICIPANTS_MAX)),
            table: Mutex::default(),
        }))
    }

    pub(super) fn forget(&self, query: QueryId) {
        let _entry = self.0.table.lock().queries.remove(&query);
    }

    /// Answers a round. `send` makes of the reply what the caller returns, and says how many bytes that sends.
    ///
    /// # Errors
    /// Why this node cannot go on; it has forgotten the query then.
    pub(super) async fn answer<T>(
        &self,
        round: Round,
        (wanted, deadline): (Wanted, Deadline),
        send: impl FnOnce(RoundReply) -> (T, usize),
    ) -> Result<T, String> {
        let query = round.query;
        let mut turn = Turn(self, Some(query));
        let step = telemetry::step(Step::Spread { attempt: 1 });
        let (mut part, reply) = step.scope(self.work(round, wanted, deadline)).await?;
        let is_last = reply.is_last();
        let (sent, bytes) = send(reply);
        part.traffic.steps += 1;
        part.traffic.messages += u64::from(bytes > 0);
        part.traffic.bytes += bytes as u64;
        if !is_last && let Some(entry) = self.0.table.lock().queries.get_mut(&query) {
            (entry.part, turn.1) = (Some(part), None);
        }
        Ok(sent)
    }

    async fn work(
        &self,
        mut round: Round,
        wanted: Wanted,
        deadline: Deadline,
    ) -> Result<(Box<Part>, RoundReply), String> {
        let mut part = match round.rules.take() {
            Some(rules) => self.join(round.query, rules, deadline)?,
            None => {
                let mut table = self.0.table.lock();
                let part = table
                    .queries
                    .get_mut(&round.query)
                    .and_then(|it| it.part.take());
                part.ok_or("the query's state on this node is gone")?
            }
        };
        let lacking = part.machine.lacking(&round);
        if !lacking.is_empty() {
            self.open(&mut part, &lacking, (&wanted, deadline)).await?;
        }
        part.machine.begin(round).map_err(|it| it.to_string())?;
        let hands = Arc::clone(&self.0.hands);
        let mut reply = part.machine.reply(Pace::Quick, &*hands);
        if matches!(reply, Ok(None)) {
            let whole = move || (part.machine.reply(Pace::Whole, &*hands), part);
            (reply, part) = self.0.router.seams().blocking(whole).await;
        }
        let reply = reply.map_err(|error| error.to_string())?;
        Ok((part, reply.ok_or("the round was left unfinished")?))
    }

    fn join(
        &self,
        query: QueryId,
        rules: RoundRules,
        until: Deadline,
    ) -> Result<Box<Part>, String> {
        let seat = Arc::clone(&self.0.seats).try_acquire_owned();
        let full = |_| format!("the node is already running {PARTICIPANTS_MAX} spreads");
        let part = Box::new(Part {
            _seat: seat.map_err(full)?,
            machine: RoundParticipant::new(query, self.0.router.local(), rules.parameters.clone()),
            rules,
            called_off: Arc::default(),
            traffic: Traffic::default(),
        });
        let entry = Entry {
            until,
            called_off: Arc::clone(&part.called_off),
            part: None,
        };
        let mut table = self.0.table.lock();
        table.queries.insert(query, entry);
        if !std::mem::replace(&mut table.is_swept, true) {
            let rounds = self.clone();
            Job::new("spread-sweep", self.0.router.seams())
                .sweep(SWEEP_PERIOD, move |_| rounds.sweep());
        }
        Ok(part)
    }

    /// Forgets the queries that are past their deadline, and returns whether any is left.
    fn sweep(&self) -> bool {
        let (seams, mut table) = (self.0.router.seams(), self.0.table.lock());
        table.queries.retain(|_, it| !it.until.has_passed(seams));
        table.is_swept = !table.queries.is_empty();
        table.is_swept
    }

    /// Pins the partitions that activation has just reached, once they are as fresh as the query wants.
    async fn open(
        &self,
        part: &mut Part,
        ids: &[PartitionId],
        (wanted, deadline): (&Wanted, Deadline),
    ) -> Result<(), String> {
        let router = &self.0.router;
        let places = {
            let map = router.map();
            Vec::from_iter(ids.iter().filter_map(|id| Some(map.partition(*id)?.1)))
        };
        let ready = router
            .unlocked_here(&places, |id| wanted.at(id), deadline)
            .await;
        if let Some(id) = ids.iter().find(|id| !ready.contains_key(id)) {
            return Err(format!("partition {id} cannot be read here now"));
        }
        let views = Views {
            positions: ready.into_iter().collect(),
            as_of_millis: None,
        };
        let rules = &part.rules;
        let rules = (&rules.parameters, rules.filter.as_str(), rules.now_millis);
        for (id, adjacency) in
            views.pin(router.here(), ids.iter().copied(), rules, &part.called_off)?
        {
            part.machine.add(id, adjacency);
        }
        Ok(())
    }
}

#[tonic::async_trait]
impl SpreadRounds for Rounds {
    async fn ask(
        &self,
        request: Request<SpreadRoundRequest>,
    ) -> Result<Response<SpreadRoundResponse>, Status> {
        let request = request.into_inner();
        let round = Round::decode(&request.round);
        let round = round.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let wanted = Wanted {
            linearizable: request.linearizable.into_iter().map(PartitionId).collect(),
            positions: positions_of(request.positions)?,
        };
        let wait = Duration::from_millis(request.wait_millis).min(WAIT_MAX);
        let encode = |reply: RoundReply| {
            let bytes = Some(reply.encode()).filter(|it| it.len() < SPREAD_MESSAGE_BYTES_MAX / 2);
            let bytes = bytes.unwrap_or_else(|| RoundReply::TooLarge.encode());
            let length = bytes.len();
            (bytes, length)
        };
        let mut response = SpreadRoundResponse::default();
        match self
            .answer(round, (wanted, self.0.router.deadline(wait)), encode)
            .await
        {
            Ok(reply) => response.reply = reply.into(),
            Err(reason) => response.refused = reason,
        }
        Ok(Response::new(response))
    }

    async fn forget(
        &self,
        request: Request<SpreadForgetRequest>,
    ) -> Result<Response<SpreadAnswer>, Status> {
        let query = request.get_ref().query.as_ref().try_into();
        let query =
            query.map_err(|_| Status::invalid_argument("the query's id must have 16 bytes"))?;
        Rounds::forget(self, QueryId(query));
        Ok(Response::new(SpreadAnswer::default()))
    }
}
