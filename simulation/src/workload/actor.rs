//! One client: it asks, and every question and answer is recorded.

mod copies;
mod edits;
mod history;
mod sync;
mod text;
mod walks;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_client::types as v1;
use engram_client::{Client, Error, Outcome as Happened, SpaceClient};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::history::{
    Answer, Certainty, ClientNumber, EdgeName, EdgeSeen, Expected, History, Level, Op, Outcome,
    Positions, Rows, SpreadBound,
};
use crate::invariant::{Births, CONTRIBUTIONS_MAX, SPREAD_LIMIT, confidence};
use crate::world::{ClientClock, ClientContext};
pub use copies::Shelf;
use history::Ambush;

use super::trappings;

/// Activation of 1 in the engine's unit.
const SPREAD_ONE: f64 = engram_core::spread::ONE as f64;
/// Share of changes that are asked of any node, which forwards them, and not of the primary.
const FORWARDED: f64 = 0.3;
/// And of removals of edges, whose late arrival can do the most harm.
const REMOVALS_FORWARDED: f64 = 0.7;
/// More edges than any memory of a workload has.
const EDGES_LIMIT: u32 = 10_000;
/// Rows in one part of a bulk load.
const PART_ROWS: usize = 30;
/// 1.0 in units of 2^-32.
pub const ONE: u64 = 1 << 32;

/// What all clients of a run share. They run on one thread, so that sharing changes nothing.
#[derive(Clone, Default)]
pub struct Shared {
    pub history: History,
    /// Contributions given out so far, per (space, source, target, relation).
    numbers: Arc<Mutex<BTreeMap<(String, EdgeName), u32>>>,
    /// When each memory was created, as answers said.
    pub births: Arc<Mutex<Births>>,
    /// Of the history workload's watcher, from which the audit goes on.
    pub cursor: Arc<Mutex<Option<String>>>,
    /// Set while a client waits for a merge whose coordinator is to crash.
    pub ambush: Arc<Mutex<Option<Ambush>>>,
}

impl Shared {
    /// The edge and number of the next contribution between two memories. An edge tells a few
    /// contributions apart; then a relation of the next name takes over.
    pub fn next_contribution(
        &self,
        space: &str,
        from: &str,
        to: &str,
        base: &str,
    ) -> (EdgeName, u32) {
        let key = EdgeName {
            from: from.to_owned(),
            to: to.to_owned(),
            relation: base.to_owned(),
        };
        let mut numbers = self.numbers.lock();
        let given = numbers.entry((space.to_owned(), key.clone())).or_insert(0);
        let (generation, number) = (*given / CONTRIBUTIONS_MAX, *given % CONTRIBUTIONS_MAX);
        *given += 1;
        (
            EdgeName {
                relation: format!("{base}-{generation}"),
                ..key
            },
            number,
        )
    }

    /// The edge that contributions go to at present.
    pub fn current_edge(&self, space: &str, from: &str, to: &str, base: &str) -> EdgeName {
        let relation = base.to_owned();
        let key = EdgeName {
            from: from.to_owned(),
            to: to.to_owned(),
            relation,
        };
        let numbers = self.numbers.lock();
        let given = numbers.get(&(space.to_owned(), key.clone())).copied();
        let generation = given.unwrap_or(1).max(1).div_ceil(CONTRIBUTIONS_MAX) - 1;
        EdgeName {
            relation: format!("{base}-{generation}"),
            ..key
        }
    }
}

/// Whom an actor asks.
pub struct Asked {
    client: Client,
    /// Its own client, which goes on with its session by itself.
    is_own: bool,
}

/// A client at work.
pub struct Actor {
    pub number: ClientNumber,
    pub client: Client,
    /// Clients that do not know who leads what, each beginning with another node.
    through: Vec<Client>,
    /// In the history workload, a client for each node that asks only that node, and only once.
    pub pinned: Vec<Client>,
    pub clock: ClientClock,
    pub rng: StdRng,
    pub shared: Shared,
    /// Time from one operation to the next, on average.
    pub every: Duration,
    context: ClientContext,
    /// Chunks of the backups that it took.
    shelf: Arc<Shelf>,
    /// Values made so far.
    values: u64,
}

impl Actor {
    #[must_use]
    pub fn new(
        mut context: ClientContext,
        through: Vec<Client>,
        shared: Shared,
        every: Duration,
    ) -> Self {
        let number = u32::try_from(context.number).unwrap_or(u32::MAX);
        Self {
            number: ClientNumber(number),
            client: context.client.clone(),
            through,
            pinned: Vec::new(),
            clock: context.clock.clone(),
            rng: StdRng::from_rng(&mut context.rng),
            shared,
            every,
            context,
            shelf: Arc::default(),
            values: 0,
        }
    }

    /// Some time within an operation.
    pub async fn pause(&mut self) {
        self.pause_for(self.every).await;
    }

    /// Until `due` on average. Who is late, since it waited out a fault, goes on at once.
    pub async fn pause_until_about(&mut self, due: Duration) {
        let early = due.saturating_sub(self.clock.now());
        self.pause_for(early * 2).await;
    }

    async fn pause_for(&mut self, longest: Duration) {
        let micros = self.rng.random_range(0..=longest.as_micros() as u64);
        self.clock.sleep(Duration::from_micros(micros)).await;
    }

    /// A value that nobody else writes, and that is part of no other: what is purged is looked for on disks.
    pub fn fresh_value(&mut self) -> String {
        self.values += 1;
        format!("value {}.{};", self.number.0, self.values)
    }

    pub fn draw_level(&mut self) -> Level {
        match self.rng.random_range(0..10) {
            0..=4 => Level::Linearizable,
            5..=7 => Level::Session,
            _ => Level::Stale,
        }
    }

    /// Records the question, asks, and records the answer, which it returns when it is positive.
    async fn ask<T>(
        &self,
        space: &str,
        op: Op,
        call: impl Future<Output = Result<T, Error>>,
        read: impl FnOnce(T) -> (Answer, Option<v1::SessionToken>),
    ) -> Option<Answer> {
        let is_read = op.is_read();
        let history = &self.shared.history;
        self.context.note(&format!("asks {space}: {op:?}"));
        let ticket = history.invoke(self.number, space, op, self.clock.now());
        let outcome = match call.await {
            Ok(message) => {
                let (answer, token) = read(message);
                let positions = positions(token);
                Outcome::Acked { answer, positions }
            }
            Err(error) if is_read || error.outcome == Happened::NotApplied => {
                Outcome::Refused(error.code)
            }
            Err(error) => Outcome::Unknown(error.code),
        };
        self.context.note(&format!("hears {outcome:?}"));
        history.complete(ticket, self.clock.now(), outcome.clone());
        match outcome {
            Outcome::Acked { answer, .. } => Some(answer),
            Outcome::Refused(_) | Outcome::Unknown(_) => None,
        }
    }

    fn space(&self, name: &str) -> SpaceClient {
        self.client.space(name)
    }

    /// Version and value of a memory that was read; notes since when it has been there.
    fn seen(&self, space: &str, memory: &v1::Memory) -> (u64, String) {
        let mut births = self.shared.births.lock();
        let born = births.entry((space.to_owned(), memory.id.clone()));
        born.or_default().insert(memory.created_millis);
        (memory.version, trappings::value_of(memory))
    }

    // ---- writes -------------------------------------------------------------------------------

    /// The version written.
    pub async fn remember(&mut self, space: &str, wanted: Remember) -> Option<u64> {
        let through = self.asked_to_change(FORWARDED);
        self.remember_through(&through, space, wanted).await
    }

    /// A session goes on with what was heard from others.
    fn hear(&self, from: &Asked, token: Option<&v1::SessionToken>) {
        if !from.is_own {
            self.client.absorb(token);
        }
    }

    /// As [`Actor::remember`], beside whatever else it does.
    pub async fn remember_through(
        &self,
        through: &Asked,
        space: &str,
        wanted: Remember,
    ) -> Option<u64> {
        let Remember {
            id,
            value,
            embedding,
            expected,
            edges,
        } = wanted;
        let request = v1::RememberRequest {
            memory: Some(trappings::memory(&id, &value, embedding.clone())),
            edges: edges.iter().map(out_edge).collect(),
            expected_version: expected.as_ref().map(|expected| expected.version),
            ..Default::default()
        };
        let op = Op::Remember {
            id,
            value,
            embedding,
            expected,
            edges,
        };
        let to = through.client.space(space);
        let call = Box::pin(to.remember_with(request));
        let answer = self
            .ask(space, op, call, |message| {
                self.hear(through, message.token.as_ref());
                let version = message.version;
                (Answer::Written { version }, message.token)
            })
            .await;
        match answer {
            Some(Answer::Written { version }) => Some(version),
            _ => None,
        }
    }

    /// Forgets a memory, one in five with a purge; some of these only after they were forgotten without.
    pub async fn forget_somehow(&mut self, space: &str, id: &str) {
        let purge = self.rng.random_bool(0.2);
        if purge && self.rng.random_bool(0.5) {
            self.forget(space, id, false).await;
        }
        self.forget(space, id, purge).await;
    }

    /// Forgets a memory under a version that it has no more. The history does not know of it: what is gone
    /// then is lost.
    pub async fn forget_in_vain(&mut self, space: &str, id: &str, outdated: u64) {
        let through = self.asked_to_change(FORWARDED);
        let request = v1::ForgetRequest {
            id: id.to_owned(),
            expected_version: Some(outdated),
            ..Default::default()
        };
        let done = through.client.space(space).forget_with(request).await;
        let refused = done.is_err();
        self.context
            .note(&format!("forgot {id} in vain: {refused}"));
    }

    /// With `purge`, what is forgotten is to leave index, log and snapshots too.
    pub async fn forget(&mut self, space: &str, id: &str, purge: bool) -> bool {
        let op = Op::Forget {
            id: id.to_owned(),
            purge,
        };
        let through = self.asked_to_change(FORWARDED);
        let to = through.client.space(space);
        let request = v1::ForgetRequest {
            id: id.to_owned(),
            purge,
            ..v1::ForgetRequest::default()
        };
        let answer = self.ask(space, op, to.forget_with(request), |message| {
            self.hear(&through, message.token.as_ref());
            let existed = message.existed;
            (Answer::Forgotten { existed }, message.token)
        });
        answer.await.is_some()
    }

    /// Weight and confidence in units of 2^-32.
    pub async fn contribute(
        &mut self,
        space: &str,
        edge: EdgeName,
        given: (u64, u64),
        local: bool,
    ) -> bool {
        // One replica's word, of any replica.
        let through = match local {
            true => self.asked(true),
            false => self.asked_to_change(FORWARDED),
        };
        let call = self.contribute_through(&through, space, edge, given, local);
        call.await
    }

    /// As [`Actor::contribute`], of somebody in particular.
    pub async fn contribute_through(
        &self,
        through: &Asked,
        space: &str,
        edge: EdgeName,
        (weight, confidence): (u64, u64),
        local: bool,
    ) -> bool {
        let request = v1::AssociateRequest {
            edge: Some(edge_ref(&edge)),
            weight: Some(share(weight)),
            confidence: Some(share(confidence)),
            durability: durability(local),
            ..Default::default()
        };
        let strengthen = v1::StrengthenRequest {
            edge: Some(edge_ref(&edge)),
            confidence: Some(share(confidence)),
            durability: durability(local),
            ..Default::default()
        };
        let op = Op::Contribute {
            edge,
            weight,
            confidence,
            local,
        };
        let to = through.client.space(space);
        let call = async {
            // The same by its other name.
            if weight == ONE && confidence.trailing_zeros() % 4 == 0 {
                to.strengthen(strengthen).await
            } else {
                to.associate(request).await
            }
        };
        let answer = self.ask(space, op, call, |message| {
            self.hear(through, message.token.as_ref());
            edge_changed(message)
        });
        answer.await.is_some()
    }

    /// Whether a majority has it, when it is acknowledged.
    pub async fn dissociate(&mut self, space: &str, edge: EdgeName, local: bool) -> Option<bool> {
        let through = self.asked_to_change(REMOVALS_FORWARDED);
        self.dissociate_through(&through, space, edge, local).await
    }

    /// As [`Actor::dissociate`], of somebody in particular.
    pub async fn dissociate_through(
        &self,
        through: &Asked,
        space: &str,
        edge: EdgeName,
        local: bool,
    ) -> Option<bool> {
        let request = v1::DissociateRequest {
            edge: Some(edge_ref(&edge)),
            durability: durability(local),
            ..Default::default()
        };
        let op = Op::Dissociate { edge, local };
        let to = through.client.space(space);
        let answer = self.ask(space, op, to.dissociate(request), |message| {
            self.hear(through, message.token.as_ref());
            edge_changed(message)
        });
        match answer.await {
            Some(Answer::EdgeChanged { majority }) => Some(majority),
            _ => None,
        }
    }

    // ---- reads --------------------------------------------------------------------------------

    /// Version and value; the inner `None` when there is no such memory, the outer without an
    /// answer.
    pub async fn get(&self, space: &str, id: &str, level: Level) -> Option<Option<(u64, String)>> {
        self.get_through(&self.client, space, id, level, false)
            .await
    }

    /// As [`Actor::get`] of what is now, asked at any node, by one who knows nothing of the space.
    pub async fn get_anywhere(&mut self, space: &str, id: &str) {
        let client = self.anywhere();
        self.get_through(&client, space, id, Level::Linearizable, false)
            .await;
    }

    /// Reads a memory linearizably through every node at once.
    pub async fn get_everywhere(&self, space: &str, id: &str) {
        let get = |client| self.get_through(client, space, id, Level::Linearizable, true);
        futures::future::join_all(self.through.iter().map(get)).await;
    }

    /// Its own client, or one that begins with any node.
    pub fn asked(&mut self, anywhere: bool) -> Asked {
        let client = match anywhere {
            true => self.anywhere(),
            false => self.client.clone(),
        };
        Asked {
            client,
            is_own: !anywhere,
        }
    }

    /// Its own client, which goes to the primary, or any node.
    fn asked_to_change(&mut self, forwarded: f64) -> Asked {
        let forwarded = self.rng.random_bool(forwarded);
        self.asked(forwarded)
    }

    /// Clients that begin with each of the nodes.
    pub fn everywhere(&self) -> Vec<Asked> {
        let clients = self.through.iter().cloned();
        let asked = |client| Asked {
            client,
            is_own: false,
        };
        clients.map(asked).collect()
    }

    /// A client that begins with any node.
    pub fn anywhere(&mut self) -> Client {
        let node = self.rng.random_range(0..self.through.len());
        self.through[node].clone()
    }

    /// `joins_session`: the actor's own session goes on with what this other client has read.
    async fn get_through(
        &self,
        client: &Client,
        space: &str,
        id: &str,
        level: Level,
        joins_session: bool,
    ) -> Option<Option<(u64, String)>> {
        let request = v1::GetRequest {
            ids: vec![id.to_owned()],
            consistency: consistency(level),
            ..Default::default()
        };
        let id = id.to_owned();
        let to = client.space(space);
        let answer = self
            .ask(
                space,
                Op::Get { id, level },
                to.get_with(request),
                |message| {
                    if joins_session {
                        self.client.absorb(message.token.as_ref());
                    }
                    let found = message.memories.first();
                    let found = found.map(|memory| self.seen(space, memory));
                    (Answer::Got(found), message.token)
                },
            )
            .await;
        match answer {
            Some(Answer::Got(found)) => Some(found),
            _ => None,
        }
    }

    /// Memories of one partition as they are now, in one call: each a question of its own in the history.
    pub async fn get_together(&self, space: &str, ids: &[String]) -> bool {
        let level = Level::Linearizable;
        let request = v1::GetRequest {
            ids: ids.to_vec(),
            consistency: consistency(level),
            ..Default::default()
        };
        let history = &self.shared.history;
        self.context.note(&format!("asks {space}: {ids:?}"));
        let invoke = |id: &String| {
            let op = Op::Get {
                id: id.clone(),
                level,
            };
            history.invoke(self.number, space, op, self.clock.now())
        };
        let tickets: Vec<_> = ids.iter().map(invoke).collect();
        let answer = self.space(space).get_with(request).await;
        let (mut found, refusal, positions) = match answer {
            Ok(message) => {
                let memories = message.memories.iter();
                let found: BTreeMap<_, _> = memories
                    .map(|memory| (memory.id.clone(), self.seen(space, memory)))
                    .collect();
                (found, None, positions(message.token))
            }
            Err(error) => (BTreeMap::new(), Some(error.code), Positions::default()),
        };
        self.context.note(&format!("hears {refusal:?}, {found:?}"));
        for (ticket, id) in tickets.into_iter().zip(ids) {
            let outcome = match &refusal {
                Some(code) => Outcome::Refused(code.clone()),
                None => Outcome::Acked {
                    answer: Answer::Got(found.remove(id)),
                    positions: positions.clone(),
                },
            };
            history.complete(ticket, self.clock.now(), outcome);
        }
        refusal.is_none()
    }

    /// A session goes on at any node.
    pub async fn neighbors(&mut self, space: &str, id: &str, level: Level) -> bool {
        let session = level == Level::Session;
        let request = v1::NeighborsRequest {
            id: id.to_owned(),
            limit: EDGES_LIMIT,
            consistency: consistency(level),
            token: session.then(|| self.client.session_token()).flatten(),
            ..Default::default()
        };
        let id = id.to_owned();
        let by = self.asked(session);
        let to = by.client.space(space);
        let answer = self.ask(
            space,
            Op::Neighbors { id, level },
            to.neighbors(request),
            |message| {
                self.hear(&by, message.token.as_ref());
                let edges = message.edges.iter().map(edge_seen).collect();
                let truncated = message.truncated;
                (Answer::Edges { edges, truncated }, message.token)
            },
        );
        answer.await.is_some()
    }

    /// The strongest edges at a memory, whichever way they lead.
    pub async fn strongest(&self, space: &str, id: &str, limit: usize) -> bool {
        let request = v1::NeighborsRequest {
            id: id.to_owned(),
            direction: v1::neighbors_request::Direction::Both.into(),
            limit: limit as u32,
            ..Default::default()
        };
        let op = Op::Strongest {
            id: id.to_owned(),
            limit,
        };
        let to = self.space(space);
        let answer = self.ask(space, op, to.neighbors(request), |message| {
            let edges = message.edges.iter().map(edge_seen).collect();
            let truncated = message.truncated;
            (Answer::Edges { edges, truncated }, message.token)
        });
        answer.await.is_some()
    }

    pub async fn recall(&self, space: &str, vector: Vec<f32>, limit: usize, level: Level) -> bool {
        let request = v1::RecallRequest {
            query: Some(v1::recall_request::Query::Vector(v1::Vector {
                components: vector.clone(),
            })),
            limit: limit as u32,
            filter: trappings::filter_of(limit).to_owned(),
            consistency: consistency(level),
            ..Default::default()
        };
        let op = Op::Recall {
            vector,
            limit,
            level,
        };
        let to = self.space(space);
        let answer = self.ask(space, op, to.recall(request), |message| {
            let hits = message.hits.into_iter().map(|hit| (hit.id, hit.score));
            (Answer::Recalled(hits.collect()), message.token)
        });
        answer.await.is_some()
    }

    /// `pushes`: in `async` mode.
    pub async fn spread(
        &self,
        space: &str,
        seeds: Vec<String>,
        hops: u32,
        level: Level,
        pushes: bool,
    ) -> bool {
        let mode = if pushes {
            v1::SpreadMode::Async
        } else {
            v1::SpreadMode::Exact
        };
        let seed = |id: &String| v1::Seed {
            id: id.clone(),
            activation: None,
        };
        let request = v1::SpreadRequest {
            seeds: seeds.iter().map(seed).collect(),
            hops,
            limit: SPREAD_LIMIT as u32,
            consistency: consistency(level),
            mode: mode.into(),
            // The least cut-off drops nothing, and keeps a small spread from running in rounds.
            cut_off: f64::from(u8::from(pushes && hops % 2 == 1)) / engram_core::spread::ONE as f64,
            ..Default::default()
        };
        let op = Op::Spread {
            seeds,
            hops,
            level,
            pushes,
        };
        let to = self.space(space);
        let answer = self.ask(space, op, Box::pin(to.spread(request)), |result| {
            let accounting = result.accounting.unwrap_or_default();
            let certainty = result.activated.iter().map(|one| Certainty {
                at_most: one.activation_at_most,
                before_next: one.certain_before_next,
            });
            let certainty = certainty.collect();
            let bound = accounting
                .error_bound
                .zip(accounting.error_bound_per_memory);
            let activated = result.activated.into_iter();
            let answer = Answer::Spread {
                certainty,
                activated: activated.map(|one| (one.id, one.activation)).collect(),
                total: result.activated_total,
                missing_seeds: result.missing_seeds,
                complete: accounting.excluded_partitions.is_empty() && accounting.missing <= 0.0,
                // Amounts are told in the unit of the seeds: a division by a power of two.
                bound: bound.map(|(all, each)| SpreadBound {
                    all: all * SPREAD_ONE,
                    each: each * SPREAD_ONE,
                }),
            };
            (answer, result.token)
        });
        Box::pin(answer).await.is_some()
    }

    // ---- bulk loads ---------------------------------------------------------------------------

    /// Whether all partitions are filled; `None` when it is not known what became of the load.
    pub async fn bulk_load(
        &self,
        through: &Client,
        space: &str,
        load: &Arc<Rows>,
        partitions: u32,
    ) -> Option<bool> {
        let op = Op::BulkLoad {
            load: Arc::clone(load),
            partitions,
        };
        let call = Box::pin(send_load(through.space(space), load));
        let answer = self.ask(space, op, call, |mut done| {
            done.sort_by_key(|one| one.id);
            let filled = done.iter().map(|one| one.failure.is_empty());
            (Answer::BulkLoaded(filled.collect()), None)
        });
        match answer.await {
            Some(Answer::BulkLoaded(filled)) => Some(filled.into_iter().all(|filled| filled)),
            _ => None,
        }
    }

    // ---- spaces -------------------------------------------------------------------------------

    pub async fn create_space(&self, request: v1::CreateSpaceRequest) -> bool {
        let name = request.name.clone();
        let exclusive = !request.if_not_exists;
        let call = self.client.create_space(request);
        let answer = self.ask(&name, Op::CreateSpace { exclusive }, call, |space| {
            (Answer::Space { id: space.id }, None)
        });
        answer.await.is_some()
    }

    pub async fn drop_space(&self, name: &str) -> bool {
        let call = self.client.drop_space(name);
        let answer = self.ask(name, Op::DropSpace, call, |()| (Answer::Dropped, None));
        answer.await.is_some()
    }

    pub async fn describe_space(&self, name: &str) -> bool {
        let call = self.client.describe_space(name);
        let answer = self.ask(name, Op::DescribeSpace, call, |answer| {
            let id = answer.space.map_or(0, |space| space.id);
            let answer = match answer.confirmed {
                true => Answer::Space { id },
                // One node's knowledge, which may be old: it promises nothing.
                false => Answer::Hearsay { id },
            };
            (answer, None)
        });
        answer.await.is_some()
    }
}

async fn send_load(to: SpaceClient, load: &Rows) -> Result<Vec<v1::LoadPartition>, Error> {
    let memory = |(id, value): &(String, String)| trappings::memory(id, value, Vec::new());
    // Some evidence comes in two halves.
    let edge = |seen: &EdgeSeen| {
        let times = 1 + usize::from(seen.evidence < ONE);
        let observed = v1::ImportEdge {
            from: seen.edge.from.clone(),
            to: seen.edge.to.clone(),
            relation: seen.edge.relation.clone(),
            weight: Some(share(seen.weight)),
            confidence: Some(share(seen.evidence / times as u64)),
        };
        std::iter::repeat_n(observed, times)
    };
    // Half of the loads pack their edges. Any call may be a repetition, since two can run at once.
    let is_plain = load.id[0].is_multiple_of(2);
    let mut loading = super::load::held(&to, load.id, true).await?;
    // In several parts, and edges before the memories that they join.
    for edges in load.edges.chunks(PART_ROWS) {
        let properties = edges
            .iter()
            .flat_map(|it| super::load::properties(edge(it).len()));
        let properties = Vec::from_iter(properties);
        let edges = edges.iter().flat_map(edge).collect();
        match is_plain {
            true => loading.send(Vec::new(), edges).await?,
            false => {
                loading
                    .send_records(super::load::packed_edges(edges, &properties))
                    .await?
            }
        };
    }
    for memories in load.memories.chunks(PART_ROWS) {
        let memories = memories.iter().map(memory).collect();
        loading.send(memories, Vec::new()).await?;
    }
    loading.commit(|_| ()).await
}

/// What to remember.
#[derive(Clone, Debug, Default)]
pub struct Remember {
    pub id: String,
    pub value: String,
    pub embedding: Vec<f32>,
    pub expected: Option<Expected>,
    pub edges: Vec<(EdgeName, u64)>,
}

fn edge_changed(message: v1::EdgeChangeResponse) -> (Answer, Option<v1::SessionToken>) {
    let majority = message.durability() == v1::Durability::Majority;
    (Answer::EdgeChanged { majority }, message.token)
}

fn positions(token: Option<v1::SessionToken>) -> Positions {
    let positions = token.unwrap_or_default().positions.into_iter();
    positions
        .map(|position| (position.partition, position.sequence))
        .collect()
}

/// A multiple of 2^-32 as the API has it; exact.
fn share(units: u64) -> f64 {
    units as f64 / ONE as f64
}

/// Back, exact for what the engine's sums can be and for the decimals that stand for them.
fn units(share: f64) -> u64 {
    (share * ONE as f64).round() as u64
}

fn edge_ref(edge: &EdgeName) -> v1::EdgeRef {
    v1::EdgeRef {
        from: edge.from.clone(),
        to: edge.to.clone(),
        relation: edge.relation.clone(),
    }
}

/// The numbered observation of an edge, at full weight and kept by a majority.
fn observation(edge: &EdgeName, number: u32) -> v1::AssociateRequest {
    v1::AssociateRequest {
        edge: Some(edge_ref(edge)),
        weight: Some(1.0),
        confidence: Some(share(confidence(number))),
        durability: v1::Durability::Unspecified.into(),
        ..Default::default()
    }
}

fn out_edge((edge, confidence): &(EdgeName, u64)) -> v1::OutEdge {
    v1::OutEdge {
        to: edge.to.clone(),
        relation: edge.relation.clone(),
        weight: Some(1.0),
        confidence: Some(share(*confidence)),
    }
}

fn edge_seen(edge: &v1::Edge) -> EdgeSeen {
    let (weight, evidence) = edge.stored();
    EdgeSeen {
        edge: EdgeName {
            from: edge.from.clone(),
            to: edge.to.clone(),
            relation: match super::load::is_outdated(edge) {
                false => edge.relation.clone(),
                true => format!("{} with outdated properties", edge.relation),
            },
        },
        weight: units(weight),
        evidence: units(evidence),
    }
}

fn durability(local: bool) -> i32 {
    if local {
        v1::Durability::Local.into()
    } else {
        v1::Durability::Unspecified.into()
    }
}

fn consistency(level: Level) -> i32 {
    match level {
        Level::Linearizable => v1::Consistency::Linearizable.into(),
        Level::Session => v1::Consistency::Session.into(),
        Level::Stale => v1::Consistency::Stale.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_takes_sixteen_contributions_then_the_next_takes_over() {
        let shared = Shared::default();
        let next = || shared.next_contribution("s", "a", "b", "r");
        assert_eq!(shared.current_edge("s", "a", "b", "r").relation, "r-0");
        let first: Vec<_> = (0..16).map(|_| next()).collect();
        assert_eq!((first[0].1, first[15].1), (0, 15));
        assert!(first.iter().all(|(edge, _)| edge.relation == "r-0"));
        assert_eq!(shared.current_edge("s", "a", "b", "r").relation, "r-0");
        let (edge, number) = next();
        assert_eq!((edge.relation.as_str(), number), ("r-1", 0));
        assert_eq!(shared.current_edge("s", "a", "b", "r"), edge);
    }

    #[test]
    fn units_go_there_and_back() {
        for bits in [0, 1, ONE - 1, ONE, 3 * ONE, (1 << 34) + 7] {
            assert_eq!(units(share(bits)), bits);
        }
    }
}
