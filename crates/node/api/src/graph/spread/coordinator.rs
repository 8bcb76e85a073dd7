//! A client's spread, coordinated here: choose a replica of each partition, start the participants,
//! collect their reports. On a lost participant start again with fresh routing while time is left;
//! the last attempt goes on without it, and the answer says what it lacks.
//!
//! Each node with a replica is as good as any other, so this one takes all partitions that it may
//! read, and asks others for the rest. What it can do alone is done in the call's own task, without a
//! message.
//!
//! # Cancel safety
//! A client that goes away drops the query, and with it its [`Lead`], which lets all participants go.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, Point, SpaceRecord};
use engram_cluster::routing::{Deadline, Pauses};
use engram_cluster::seams::BoxFuture;
use engram_cluster::telemetry;
use engram_core::limits::ACTIVATED_MAX;
use engram_core::spread::{
    Claim, Content, Coordinator, Finished, HopStats, Message, PartitionPlan, QueryId, ReportEnd,
    SpreadMode, SpreadPlan,
};
use engram_core::types::NodeId;
use engram_core::walk::WalkDirection;
use engram_proto::peer::StatusQuery;
use engram_proto::v1::{self, neighbors_request::Direction, spread_event::Event};
use futures::future::{Fuse, join_all};
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use super::hybrid::Hybrid;
use super::parameters::{self, Query};
use super::part::Views;
use super::refractory::claim_of;
use super::registry::{Heard, Listening, Registry};
use super::rounds::ROUNDS_ATTEMPT;
use super::{answer, sparse};
use crate::Answers;
use crate::base::failure::{Failure, HistoryFailure, SpreadFailure};
use crate::base::input::Requester;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::graph::GraphRoom;

/// Share of the time left that one attempt may take while it is not the last; and the share that
/// the last one waits before it ends with what it has.
const ATTEMPT_SHARE: f64 = 0.6;
const LAST_SHARE: f64 = 0.9;
/// What is refused while more than this share of the time is left may begin again.
const SOON_SHARE: f64 = 0.9;
/// Share of the time left that the search of a hybrid recall may take.
const SEARCH_SHARE: f64 = 0.4;
/// Shorter attempts are not worth making: the whole time left is one.
const ATTEMPT_MIN: Duration = Duration::from_millis(1_500);
/// Attempts of one query. The last one goes on without what is lost.
const ATTEMPTS_MAX: u32 = 3;
/// Number of the attempt of a query that never starts again.
const ONLY_ATTEMPT: u32 = 1;
/// Events that wait for a client that reads slowly.
const EVENTS_MAX: usize = 64;

/// The node chosen for each partition, and what it has shown of them.
#[derive(Default)]
pub(super) struct Route {
    /// A partition of which no replica answered in time has no node.
    partitions: Vec<PartitionPlan>,
    positions: BTreeMap<NodeId, Views>,
}

impl Route {
    pub fn assign(&mut self, space: &SpaceRecord, place: PartitionRecord, node: Option<NodeId>) {
        self.partitions.push(PartitionPlan {
            partition: place.id,
            slots: space.slots_sought_in(place),
            node,
        });
    }

    /// Whether the partitions are in several places. All that are unreachable count as one place.
    pub fn is_scattered(&self) -> bool {
        (self.partitions.windows(2)).any(|pair| pair[0].node != pair[1].node)
    }
}

/// One attempt of a query that this node coordinates. However it ends, it lets its participants go: also when the
/// client went away, and the query was dropped in the middle.
pub(super) struct Lead {
    pub machine: Coordinator,
    pub registry: Registry,
}

impl Drop for Lead {
    fn drop(&mut self) {
        self.registry.direct(self.machine.farewell());
    }
}

/// How an attempt ended without an answer.
pub(super) enum Lost {
    /// Another attempt may do better.
    Participant(String),
    /// The same, and there is hardly less time for it than there was.
    AtOnce(String),
    Final(Failure),
}

/// A client's query on its way.
struct Asked {
    query: Query,
    hybrid: Option<Hybrid>,
    freshness: Freshness,
    space: SpaceRecord,
    /// In whose name associations are strengthened.
    requester: Requester,
    id: QueryId,
    /// Set if the space has a refractory period.
    claim: Option<Claim>,
    now_millis: u64,
    deadline: Deadline,
}

impl Asked {
    fn reading(&self) -> Reading<'_> {
        Reading::new(&self.space, &self.freshness, self.deadline)
    }

    fn plan(&self, coordinator: NodeId, attempt: u32, route: &Route) -> SpreadPlan {
        SpreadPlan {
            query: self.id,
            attempt,
            coordinator,
            partitions: route.partitions.clone(),
            mode: self.query.mode,
            parameters: self.query.parameters.clone(),
            filter: self.query.filter.clone(),
            now_millis: self.now_millis,
            seeds: self.query.seeds.clone(),
        }
    }
}

/// One attempt of it.
#[derive(Clone, Copy)]
struct Attempt {
    number: u32,
    is_last: bool,
}

type Sender = mpsc::Sender<Result<v1::SpreadEvent, tonic::Status>>;

/// Where events of a query go.
pub(super) struct Events {
    sender: Sender,
    /// Hops of this attempt that the client has been told.
    told: u32,
    /// Hops that are complete, and not told yet.
    complete: Vec<HopStats>,
}

impl Events {
    /// When the client does not listen any more, the query is dropped from outside.
    async fn send(&self, event: Event) {
        let event = v1::SpreadEvent { event: Some(event) };
        drop(self.sender.send(Ok(event)).await);
    }

    /// Tells those of the hops that have not been told, for a query that makes one attempt.
    pub(super) async fn tell_completed(&mut self, hops: &[HopStats]) {
        self.complete = hops.to_vec();
        self.tell_hops(ONLY_ATTEMPT).await;
    }

    fn begin_attempt(&mut self) {
        self.told = 0;
        self.complete.clear();
    }

    /// Tells the hops that are complete, in their order, each once: several participants know of each.
    async fn tell_hops(&mut self, attempt: u32) {
        for stats in std::mem::take(&mut self.complete) {
            if stats.hop == self.told {
                self.send(Event::Hop(answer::hop(&stats, attempt))).await;
                self.told += 1;
            }
        }
    }
}

impl GraphRoom {
    pub async fn spread(
        &self,
        request: v1::SpreadRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::SpreadEvent>, Failure> {
        let mut query = parameters::query(&request)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let seams = self.base.seams();
        let now_millis = match request.now_millis {
            Some(now) => u64::try_from(now).unwrap_or(0),
            None => seams.clock.wall_millis(),
        };
        let reinforcement = request.reinforcement.as_ref();
        if reinforcement.is_some() && space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(request.space).into());
        }
        let requester = reinforcement.and_then(|asked| asked.request.as_ref());
        let requester = self.base.requester(requester)?;
        let id = QueryId(seams.random_id());
        let claim = claim_of(&space, &query, id)?;
        query.require_complete |= claim.is_some();
        let hybrid = match request.nearest {
            Some(nearest) => {
                let reading =
                    Reading::new(&space, &freshness, self.search_deadline(&query, deadline));
                Some(self.begin_nearest(nearest, &mut query, &reading).await?)
            }
            None => None,
        };
        let asked = Asked {
            query,
            hybrid,
            freshness,
            space,
            requester,
            id,
            claim,
            now_millis,
            deadline,
        };
        let listening = self.state.spreads.listen(asked.id);
        let listening = listening.map_err(SpreadFailure::Exhausted)?;
        let (sender, receiver) = mpsc::channel(EVENTS_MAX);
        let (services, gone) = (self.clone(), sender.clone());
        let mut conducted = Box::pin(async move {
            services.conduct(asked, listening, sender).await;
        });
        let mut events = ReceiverStream::new(receiver);
        // What fails before anything is known fails the call itself. An answer that is there at once is
        // there whole.
        let first = tokio::select! {
            biased;
            () = &mut conducted => {
                drop(gone);
                events.next().await
            }
            first = events.next() => {
                // It goes on by itself, however slowly the client reads.
                seams.spawn("spread coordinator", telemetry::carry(async move {
                    tokio::select! {
                        biased;
                        () = conducted => {}
                        () = gone.closed() => {}
                    }
                }));
                first
            }
        };
        Ok(Box::pin(stream::iter(first).chain(events)))
    }

    /// Runs a query to its end: hops in order as long as it takes, then the result, or why there is none.
    async fn conduct(&self, mut asked: Asked, mut listening: Listening, sender: Sender) {
        let mut events = Events {
            sender,
            told: 0,
            complete: Vec::new(),
        };
        let failure = loop {
            let failure = match self.result_of(&asked, &mut listening, &mut events).await {
                Ok(result) => return events.send(Event::Result(result)).await,
                Err(failure) => failure,
            };
            // It starts again on the new partitions, under an id that no late message has.
            let Some(space) = self.base.after_split(&asked.space) else {
                break failure;
            };
            (asked.space, asked.id) = (space, QueryId(self.base.seams().random_id()));
            match self.state.spreads.listen(asked.id) {
                Ok(again) => listening = again,
                Err(_) => break failure,
            }
            events.begin_attempt();
        };
        self.fail(&events, &failure).await;
    }

    async fn result_of(
        &self,
        asked: &Asked,
        listening: &mut Listening,
        events: &mut Events,
    ) -> Result<v1::SpreadResult, Failure> {
        let searched = asked.hybrid.as_ref().map(|hybrid| hybrid.positions.clone());
        // All that the answer shows and has changed.
        let mut positions = searched.unwrap_or_default();
        let (is_out, mut refractory) = (asked.query.direction == WalkDirection::Out, 0);
        let (finished, reversed, attempt) =
            if is_out && asked.claim.is_none() && self.base.pack().is_none() {
                let (mut finished, attempt) = self.attempts(asked, listening, events).await?;
                if asked.query.mode != SpreadMode::Exact {
                    finished.outcome.hops.clear();
                }
                (finished, Vec::new(), attempt)
            } else {
                let (reading, query) = (
                    asked.reading(),
                    (&asked.query, asked.now_millis, asked.claim.as_ref()),
                );
                let spread =
                    Box::pin(self.spread_directed(&reading, query, &mut positions, events));
                let outcome;
                (outcome, refractory) = spread.await?;
                let reversed = if is_out { Vec::new() } else { outcome.reversed };
                (outcome.finished, reversed, ONLY_ATTEMPT)
            };
        if let ReportEnd::TooManyActivated { hop } = finished.end {
            events.complete = finished.outcome.hops;
            events.tell_hops(attempt).await;
            let max = ACTIVATED_MAX;
            return Err(SpreadFailure::TooManyActivated { hop, max }.into());
        }
        let result = self.answer_of(asked, (finished, reversed), attempt, positions);
        Ok(v1::SpreadResult {
            refractory,
            ..result.await?
        })
    }

    async fn answer_of(
        &self,
        asked: &Asked,
        (finished, reversed): (Finished, Vec<Vec<bool>>),
        attempt: u32,
        mut positions: Positions,
    ) -> Result<v1::SpreadResult, Failure> {
        let hybrid = asked.hybrid.as_ref();
        let mut reinforced = 0;
        if let Some(reinforcement) = asked.query.reinforcement {
            let how = (reinforcement, asked.requester);
            let paths = (&finished.outcome.activated[..], &reversed[..]);
            reinforced = self
                .reinforce(&asked.space, how, paths, asked.deadline, &mut positions)
                .await;
        }
        let mut result = answer::result(finished, &asked.query.ids, attempt, &mut positions);
        result.reinforced = reinforced;
        match asked.query.direction {
            WalkDirection::Out => {}
            WalkDirection::In => result.set_direction(Direction::In),
            WalkDirection::Both => result.set_direction(Direction::Both),
        }
        if asked.query.shows_paths {
            for (memory, steps) in result.activated.iter_mut().zip(reversed) {
                memory.path_reversed = steps;
            }
        } else {
            result
                .activated
                .iter_mut()
                .for_each(|memory| memory.path.clear());
        }
        let reading = asked.reading();
        let read = self.complete_answer(&reading, &asked.query, hybrid, &mut result);
        positions.join(&read.await?);
        result.token = Some(positions.token());
        Ok(result)
    }

    /// Where losses are allowed a search leaves time for the spread. A pack has no part that could be left out.
    fn search_deadline(&self, query: &Query, deadline: Deadline) -> Deadline {
        if query.require_complete || self.base.pack().is_some() {
            return deadline;
        }
        let left = deadline.left(self.base.seams());
        let share = self.base.router().deadline(left.mul_f64(SEARCH_SHARE));
        share.min(deadline)
    }

    async fn fail(&self, events: &Events, failure: &Failure) {
        drop(events.sender.send(Err(self.base.status(failure))).await);
    }

    async fn attempts(
        &self,
        asked: &Asked,
        listening: &mut Listening,
        events: &mut Events,
    ) -> Result<(Finished, u32), Failure> {
        let (router, seams) = (self.base.router(), self.base.seams());
        // Without a cut-off, the exact answer is also the best one that `async` can give.
        if let SpreadMode::Exact | SpreadMode::Async { cut_off: 0 } = asked.query.mode
            && let Some(route) = sparse::route(router, &asked.space)
        {
            let plan = asked.plan(router.local(), ROUNDS_ATTEMPT, &route);
            match Box::pin(self.spread_in_rounds(plan, &asked.reading())).await {
                Ok(Some(finished)) => return Ok((finished, ONLY_ATTEMPT)),
                Ok(None) => {}
                Err(cause) => tracing::debug!(cause, "a spread cannot go on in rounds"),
            }
        }
        let mut pauses = Pauses::default();
        let mut number = 0;
        loop {
            number += 1;
            let left = asked.deadline.left(seams);
            let is_short = left.mul_f64(ATTEMPT_SHARE) < ATTEMPT_MIN;
            let attempt = Attempt {
                number,
                is_last: number == ATTEMPTS_MAX || is_short,
            };
            events.begin_attempt();
            let (lost, is_over) = match self.attempt(asked, attempt, listening, events).await {
                Ok(finished) => return Ok((finished, number)),
                Err(Lost::Final(failure)) => return Err(failure),
                Err(Lost::Participant(cause)) => (cause, attempt.is_last),
                Err(Lost::AtOnce(cause)) => (cause, false),
            };
            tracing::debug!(
                attempt = number,
                cause = lost,
                "a spread lost a participant"
            );
            pauses.pause(seams, asked.deadline).await;
            if asked.deadline.has_passed(seams) || is_over {
                return Err(SpreadFailure::Lost {
                    attempts: number,
                    cause: lost,
                }
                .into());
            }
        }
    }

    async fn attempt(
        &self,
        asked: &Asked,
        attempt: Attempt,
        listening: &mut Listening,
        events: &mut Events,
    ) -> Result<Finished, Lost> {
        let seams = self.base.seams();
        let left = asked.deadline.left(seams);
        let allows_loss = !asked.query.require_complete;
        let route_wait = if allows_loss {
            left.mul_f64(ATTEMPT_SHARE)
        } else {
            left
        };
        let reading = Reading::new(
            &asked.space,
            &asked.freshness,
            self.base.router().deadline(route_wait).min(asked.deadline),
        );
        let route = self
            .route(&reading, allows_loss)
            .await
            .map_err(Lost::Final)?;
        let plan = asked.plan(self.base.router().local(), attempt.number, &route);
        let machine = Coordinator::new(plan)
            .map_err(|error| Lost::Final(Failure::Internal(error.to_string())))?;
        let registry = self.state.spreads.clone();
        let mut lead = Lead { machine, registry };
        // Who works alone is not lost, only slow: another attempt would take as long.
        let local = self.base.router().local();
        let is_alone = route.positions.keys().eq([&local]);
        let left = asked.deadline.left(seams);
        let share = match attempt.is_last || is_alone {
            true => LAST_SHARE,
            false => ATTEMPT_SHARE,
        };
        let over = self.base.router().deadline(left.mul_f64(share));
        // Who can be left behind in this attempt.
        let may_exclude = allows_loss && attempt.is_last;
        let (refused, mut own) = self.start_all(&lead, &route, left).await;
        let mut causes: Vec<String> = refused.iter().map(|(_, cause)| cause.clone()).collect();
        let soon = asked.deadline.left(seams) > left.mul_f64(SOON_SHARE);
        if !refused.is_empty() && soon && attempt.number < ATTEMPTS_MAX {
            return Err(Lost::AtOnce(causes.join("; ")));
        }
        if !refused.is_empty() {
            let nodes: Vec<NodeId> = refused.into_iter().map(|(node, _)| node).collect();
            if let Some(finished) = exclude(&mut lead, &nodes, may_exclude, &causes)? {
                return Ok(finished);
            }
        }
        loop {
            let heard = heard_while(&mut own, &mut listening.heard);
            let heard = seams.timeout(over.left(seams), heard).await;
            let Ok(Some(heard)) = heard else {
                let silent = Vec::from_iter(lead.machine.outstanding().map(|it| it.to_string()));
                causes.push(format!("no report from nodes {}", silent.join(", ")));
                let cause = causes.join("; ");
                if is_alone && !allows_loss {
                    return Err(Lost::Final(SpreadFailure::Slow.into()));
                }
                if !may_exclude && !is_alone {
                    return Err(Lost::Participant(cause));
                }
                let finished = lead.machine.finish();
                let finished = finished.map_err(|it| Lost::Participant(it.to_string()))?;
                return match of_something(finished, &cause) {
                    Err(_) if is_alone => Err(Lost::Final(SpreadFailure::Slow.into())),
                    ended => ended,
                };
            };
            let Message {
                attempt: of,
                source,
                content,
                ..
            } = match heard {
                Heard::Hop { attempt: of, stats } => {
                    if of == attempt.number {
                        events.complete.push(stats);
                    }
                    // What comes at once may be the result, which tells all hops.
                    if listening.heard.is_empty() {
                        events.tell_hops(attempt.number).await;
                    }
                    continue;
                }
                Heard::Message(message) => message,
            };
            if of != attempt.number || lead.machine.has_excluded(source) {
                continue;
            }
            let finished = match content {
                Content::Report(report) => (lead.machine.on_report(source, *report))
                    .map_err(|error| Lost::Participant(blame(source, &error.to_string())))?,
                Content::Fault { node, reason } => {
                    causes.push(blame(source, &reason));
                    exclude(&mut lead, &[node], may_exclude, &causes)?
                }
                Content::Exhausted(reason) => {
                    return Err(Lost::Final(SpreadFailure::Exhausted(reason).into()));
                }
                Content::Frame(_) | Content::Excluded(_) | Content::Over => None,
            };
            if let Some(finished) = finished {
                return Ok(finished);
            }
        }
    }

    /// A replica of each partition that may serve such a read now: the one here, else one that has just
    /// served one. Without any, a partition is unreachable where losses are allowed, as long as any
    /// partition is left.
    async fn route(&self, reading: &Reading<'_>, allows_loss: bool) -> Result<Route, Failure> {
        let (router, places) = (self.base.router(), &reading.space.partitions);
        let at = |partition| reading.at_id(partition);
        let ready = router.unlocked_here(places, at, reading.deadline).await;
        let as_of = reading.space.as_of.as_deref();
        let ready_at = |partition| {
            let newest = ready.get(&partition)?;
            let Some(Point { cursor, pin }) = as_of else {
                return Some(newest.clone());
            };
            let replica = router.here().partition(partition)?;
            let past = replica.kept_as_of(cursor.sequence(partition), cursor.millis)?;
            pin.is_none_or(|pin| replica.has_pin(pin))
                .then(|| past.context())
        };
        let asked = places.iter().map(async |place| {
            if let Some(position) = ready_at(place.id) {
                return (place, Ok((router.local(), position)));
            }
            let read = self.base.ask(reading, *place, StatusQuery::default());
            let read = read.await.map(|read| (read.node, read.position));
            (place, read)
        });
        let (mut route, mut failed) = (Route::default(), None);
        for (place, read) in join_all(asked).await {
            match read {
                Ok((node, position)) => {
                    route.assign(reading.space, *place, Some(node));
                    let views = route.positions.entry(node).or_default();
                    views.positions.insert(place.id, position);
                    views.as_of_millis = as_of.map(|point| point.cursor.millis);
                }
                Err(failure) => {
                    tracing::debug!(partition = %place.id, ?failure, "no replica for a spread");
                    route.assign(reading.space, *place, None);
                    failed.get_or_insert(failure);
                }
            }
        }
        if let Some(failure) = failed
            && (!allows_loss || route.positions.is_empty() || self.base.was_split(reading.space))
        {
            return Err(failure);
        }
        Ok(route)
    }

    /// Those that do not take part, and why; and this node's own work, if nobody else takes part: it
    /// goes on while the coordinator listens.
    async fn start_all(
        &self,
        lead: &Lead,
        route: &Route,
        wait: Duration,
    ) -> (Vec<(NodeId, String)>, Own) {
        let starts = lead.machine.starts();
        let none = Views::default();
        let positions = |node| route.positions.get(node).unwrap_or(&none);
        if let [(node, start)] = &*starts
            && *node == self.base.router().local()
        {
            let spreads = &self.state.spreads;
            return match spreads.take_part(start.clone(), positions(node), wait) {
                Ok(work) => (
                    Vec::new(),
                    work.map_or_else(Fuse::terminated, |it| it.fuse()),
                ),
                Err(reason) => (vec![(*node, blame(*node, &reason))], Fuse::terminated()),
            };
        }
        let started = starts.iter().map(async |(node, start)| {
            let started = self.start_one(*node, start, positions(node), wait).await;
            started.err().map(|reason| (*node, blame(*node, &reason)))
        });
        let refused = join_all(started).await.into_iter().flatten().collect();
        (refused, Fuse::terminated())
    }

    async fn start_one(
        &self,
        node: NodeId,
        start: &SpreadPlan,
        positions: &Views,
        wait: Duration,
    ) -> Result<(), String> {
        let spreads = &self.state.spreads;
        if node == self.base.router().local() {
            return spreads.start(start.clone(), positions, wait);
        }
        let messenger = spreads.messenger();
        messenger.start(node, start, positions, wait).await
    }
}

fn blame(node: NodeId, reason: &str) -> String {
    format!("node {node}: {reason}")
}

/// This node's part in a query that it works on alone.
type Own = Fuse<BoxFuture<()>>;

/// What the coordinator hears next, while this node's own part goes on.
async fn heard_while(own: &mut Own, heard: &mut mpsc::Receiver<Heard>) -> Option<Heard> {
    loop {
        tokio::select! {
            biased;
            // It has said all that it had to say.
            () = &mut *own => {}
            heard = heard.recv() => return heard,
        }
    }
}

/// Goes on without these nodes, or ends the attempt.
pub(super) fn exclude(
    lead: &mut Lead,
    nodes: &[NodeId],
    may_exclude: bool,
    causes: &[String],
) -> Result<Option<Finished>, Lost> {
    let cause = causes.join("; ");
    if !may_exclude {
        return Err(Lost::Participant(cause));
    }
    let directions = lead.machine.exclude(nodes);
    let directions = directions.map_err(|error| Lost::Participant(error.to_string()))?;
    lead.registry.direct(directions.messages);
    let finished = directions.finished.map(|it| of_something(it, &cause));
    finished.transpose()
}

/// An answer for which no partition was read is none.
fn of_something(finished: Finished, cause: &str) -> Result<Finished, Lost> {
    match finished.pinned.is_empty() {
        true => Err(Lost::Participant(cause.to_owned())),
        false => Ok(finished),
    }
}
