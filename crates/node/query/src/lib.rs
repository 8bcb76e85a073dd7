//! Cypher statements and transactions on the cluster (ADR 0050): a room above those of `engram-api`.
//!
//! The doors of `engram-server` call it. `engram-cypher` is the language, and reads the graph through `store`.
//!
//! ```text
//! statements   parse and check, or take from the cache
//! snapshot     one pinned state of each partition, here or on another node
//! running      the executor on a blocking thread: it reads through `store`, and buffers its writes
//! delivery     the rows of a large read leave in parts while it runs, through `streams` to the door (ADR 0068)
//! commit       `changes` as one log command, which validates what was read
//! coordinator  or, across partitions: lock the writes, check the reads, decide (ADR 0064)
//! ```
//!
//! What must hold: a caller without the role `write` runs no statement that can write; a statement that fails has
//! changed nothing, unless its error says otherwise.

mod activity;
mod algorithms;
mod bolt_reply;
pub mod bolt_routes;
mod catch_up;
mod changes;
mod commit;
mod coordinator;
mod csv_sources;
mod databases;
mod delivery;
mod documents;
mod duplicates;
mod environment;
mod indexes;
mod installed;
mod link;
mod lone_reads;
mod memory;
mod op_list;
mod pieces;
mod places;
mod point;
mod procedures;
mod processors;
mod reply;
mod rereads;
mod running;
mod schema;
mod session;
mod shares;
mod snapshot;
mod statements;
mod store;
mod streams;
mod tasks;
mod transactions;
mod turns;
mod waiting;

use std::sync::{Arc, OnceLock};

use engram_api::admin::AdminRoom;
use engram_api::base::Base;
use engram_api::base::access::{Principal, rules};
use engram_api::base::failure::{Failure, HistoryFailure, InputError, QueryFailure};
use engram_api::base::token::Freshness;
use engram_api::base::views::is_view_lost;
use engram_api::graph::GraphRoom;
use engram_api::memories::{MemoriesRoom, cypher_values};
use engram_api::text::TextRoom;
use engram_cluster::control::SpaceRecord;
use engram_cluster::memory::MemoryBudget;
use engram_cluster::replica::Hands;
use engram_cluster::routing::{Deadline, Pauses, ReadError};
use engram_core::transaction::DUPLICATES_STATEMENT;
use engram_cypher::{Map, Prepared};
use engram_proto::v1;

pub use self::activity::NodeActivityService;
pub use self::bolt_reply::bookmark;
pub use self::csv_sources::CsvSources;
pub use self::databases::{SYSTEM_DATABASE, new_database};
pub use self::installed::install_procedures;
use self::link::{Link, Owner};
pub use self::memory::{Memory, ReplyMemory};
pub use self::reply::{Messages, QueryReply, Reply};
use self::rereads::Rereads;
use self::running::Running;
pub use self::session::{Ran, SessionStatement, SessionTransaction, Target};
use self::snapshot::Settle;
pub use self::streams::{Outlet, Progress, Rest, stream};
use self::turns::{Attempts, Turn};

/// What the statements of one node share.
struct Queries {
    activity: Arc<activity::Activity>,
    algorithms: algorithms::Jobs,
    prepared: statements::Cache,
    samples: store::SharedSamples,
    schemas: store::SharedSchemas,
    /// The cores that large scans share.
    hands: OnceLock<Hands>,
    indexes: indexes::Indexes,
    memory: Arc<memory::Pool>,
    reruns: memory::Reruns,
    processors: processors::Processors,
    lone_reads: lone_reads::LoneReads,
    places: places::Places,
    streams: places::Places,
    workers: store::Workers,
    mirrors: store::Mirrors,
    copies: store::Copies,
    turns: turns::Turns,
    transactions: transactions::Registry,
    /// Random. The tags of the parallel relationships that this node creates come from it.
    tag_seed: OnceLock<u64>,
    /// Set once the node serves Bolt.
    bolt_address: OnceLock<String>,
    csv_sources: OnceLock<CsvSources>,
}

impl Queries {
    pub fn new(memory: MemoryBudget) -> Self {
        let pool = memory::Pool::new(memory);
        Self {
            activity: Arc::default(),
            algorithms: algorithms::Jobs::default(),
            prepared: statements::Cache::default(),
            samples: store::SharedSamples::default(),
            schemas: store::SharedSchemas::default(),
            hands: OnceLock::new(),
            indexes: indexes::Indexes::new(memory),
            streams: places::Places::for_streams(pool.bytes_max()),
            mirrors: store::Mirrors::new(pool.bytes_max()),
            copies: store::Copies::new(memory.copy_bytes()),
            memory: Arc::new(pool),
            reruns: memory::Reruns::default(),
            processors: processors::Processors::default(),
            lone_reads: lone_reads::LoneReads::default(),
            places: places::Places::default(),
            workers: store::Workers::default(),
            turns: turns::Turns::default(),
            transactions: transactions::Registry::default(),
            tag_seed: OnceLock::new(),
            bolt_address: OnceLock::new(),
            csv_sources: OnceLock::new(),
        }
    }
}

/// A statement with its parameters.
#[derive(Clone)]
struct Statement {
    prepared: Arc<Prepared>,
    parameters: Map,
    /// For `LOAD CSV`, by name.
    files: Map,
    /// `None` if the door wants the result whole.
    outlet: Option<Outlet>,
}

impl Statement {
    fn new(prepared: Arc<Prepared>, parameters: Map, outlet: Option<Outlet>) -> Self {
        let (parameters, files) = environment::without_files(parameters);
        Self {
            prepared,
            parameters,
            files,
            outlet,
        }
    }

    fn creates_constraint(&self) -> bool {
        self.prepared.changes_schema() && !self.prepared.changes_index()
    }
}

/// The operations of Cypher.
#[derive(Clone)]
pub struct QueryRoom {
    base: Arc<Base>,
    graph: Arc<GraphRoom>,
    memories: Arc<MemoriesRoom>,
    text: Arc<TextRoom>,
    admin: Arc<AdminRoom>,
    queries: Arc<Queries>,
}

impl QueryRoom {
    pub fn new(
        base: Arc<Base>,
        graph: Arc<GraphRoom>,
        memories: Arc<MemoriesRoom>,
        text: Arc<TextRoom>,
        admin: Arc<AdminRoom>,
        memory: MemoryBudget,
    ) -> Arc<Self> {
        let room = Arc::new(Self {
            base,
            graph,
            memories,
            text,
            admin,
            queries: Arc::new(Queries::new(memory)),
        });
        room.serve_tasks();
        room
    }

    pub async fn query<R: Reply>(
        &self,
        mut request: v1::QueryRequest,
        outlet: Option<Outlet>,
        [deadline, client_waits]: [Deadline; 2],
        caller: &Principal,
    ) -> Result<R, Failure> {
        if !request.transaction.is_empty() {
            return Box::pin(self.query_in_transaction(request, outlet, deadline, caller)).await;
        }
        if request.text == DUPLICATES_STATEMENT
            && let Some(none) = Box::pin(self.without_duplicates(&request, deadline)).await?
        {
            return Ok(none);
        }
        let statement = self.statement(&mut request, outlet, caller).await?;
        let freshness = match statement.prepared.writes() {
            true => Freshness::Linearizable,
            false => Freshness::of(request.consistency, request.token.take())?,
        };
        let (listed, named) = (
            self.list_work(&request.space, caller),
            (&*request.space, &freshness),
        );
        let (link, _cancel) = Link::new(self, named, (caller, Owner::Work(&listed.work)), deadline);
        self.run_alone(&link, &statement, client_waits).await
    }

    /// Runs a statement as a transaction of its own.
    async fn run_alone<R: Reply>(
        &self,
        link: &Link,
        statement: &Statement,
        client_waits: Deadline,
    ) -> Result<R, Failure> {
        if statement.prepared.writes() {
            link.renew_with_batches(client_waits);
        }
        let measured = link.begin_statement(&statement.prepared);
        let mut may_try_excerpt = true;
        loop {
            match self.attempt_alone(link, statement).await {
                Ok(reply) => return measured.end(Ok(reply)),
                // The partition may have gone down unnoticed, before this attempt or during it.
                Err(Failure::Read(ReadError::Unavailable { .. }))
                    if std::mem::take(&mut may_try_excerpt)
                        && !link.is_streaming()
                        && !link.deadline().has_passed(link.seams())
                        && point::needs_excerpt(self, &link.call.space, statement) => {}
                Err(failure) => Box::pin(link.await_rerun(failure)).await?,
            }
        }
    }

    async fn attempt_alone<R: Reply>(
        &self,
        link: &Link,
        statement: &Statement,
    ) -> Result<R, Failure> {
        if statement.prepared.writes() {
            return Box::pin(self.query_alone(link, statement)).await;
        }
        let attempt = || async {
            match Box::pin(self.read_alone(link, statement)).await {
                // Its client has rows, so not even a split repeats it.
                Err(failure) if link.is_streaming() => Ok(Err(failure)),
                result => result.map(Ok),
            }
        };
        self.base.across_splits(attempt).await?
    }

    async fn read_alone<R: Reply>(&self, link: &Link, statement: &Statement) -> Result<R, Failure> {
        let (mut rereads, mut settle) = (Rereads::new(link), Settle::WithSurvey);
        loop {
            let space =
                self.base
                    .space_for(&link.call.space, &link.call.freshness, link.deadline());
            let failure = match waiting::read_alone(link, space.await?, statement, settle).await {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };
            settle = rereads.after(link, failure).await?;
        }
    }

    /// The statement of a request, if the caller may run it.
    async fn statement(
        &self,
        request: &mut v1::QueryRequest,
        outlet: Option<Outlet>,
        caller: &Principal,
    ) -> Result<Statement, Failure> {
        let prepared = self.prepared(std::mem::take(&mut request.text)).await?;
        if let Some(other) = prepared.database().filter(|it| **it != request.space) {
            let why = format!(
                "USE names {other:?}, but the request is for {:?}; send it to that space",
                request.space
            );
            return Err(InputError::Invalid(why).into());
        }
        if prepared.writes() {
            if request.read_only {
                return Err(QueryFailure::ReadOnly.into());
            }
            self.permit_writing(&request.space, caller).await?;
        }
        let parameters = cypher_values::parameters(std::mem::take(&mut request.parameters))?;
        Ok(Statement::new(prepared, parameters, outlet))
    }

    async fn permit_writing(&self, space: &str, caller: &Principal) -> Result<(), Failure> {
        self.base
            .permit(caller, &rules::may_write(space))
            .await
            .map(drop)
    }

    /// Runs a statement as a transaction of its own, again and again while its commit meets conflicts.
    async fn query_alone<R: Reply>(
        &self,
        link: &Link,
        statement: &Statement,
    ) -> Result<R, Failure> {
        let seams = self.base.seams();
        let (mut pauses, mut attempts) = (Pauses::default(), Attempts::default());
        link.set_first_attempt(true);
        loop {
            let space =
                self.base
                    .space_for(&link.call.space, &link.call.freshness, link.deadline());
            let space = space.await?;
            Self::check_writable(&space, &link.call.space)?;
            let mut turn = attempts.next(link, &space, &statement.prepared).await;
            let written = Box::pin(self.write_alone(link, space, statement, &mut turn)).await;
            // Batches that change nothing postpone it too.
            let deadline = link.deadline();
            match written {
                Err(failure) if link.has_committed() => {
                    let what = "earlier batches of the statement were committed";
                    let cause = failure.to_string();
                    return Err(QueryFailure::PartlyCommitted { what, cause }.into());
                }
                Err(Failure::Query(QueryFailure::Conflict)) if !deadline.has_passed(seams) => {}
                Err(Failure::Read(ReadError::Unavailable { partition, .. }))
                    if self.base.router().successors(partition).is_some()
                        && !deadline.has_passed(seams) => {}
                Err(failure) if is_view_lost(&failure) && !deadline.has_passed(seams) => {}
                Err(Failure::Query(QueryFailure::Timeout)) if attempts.conflicts > 0 => {
                    return Err(QueryFailure::Conflict.into());
                }
                result => return result,
            }
            metrics::counter!("engram_transaction_retries_total").increment(1);
            attempts.note_conflict(&turn);
            link.set_first_attempt(false);
            drop(turn);
            // The other writer then takes no turns.
            if attempts.conflicts > 1 {
                pauses.pause(seams, deadline).await;
            }
        }
    }

    async fn write_alone<R: Reply>(
        &self,
        link: &Link,
        mut space: SpaceRecord,
        statement: &Statement,
        turn: &mut Turn,
    ) -> Result<R, Failure> {
        // Beside writers, only a cut can show that a scan has found a real duplicate.
        let settle = match statement.creates_constraint() && !link.is_first_attempt() {
            true => Settle::Cut,
            false => Settle::Later,
        };
        let (mut response, draft) = loop {
            let executed = match point::execute_point::<R>(link, &space, statement).await? {
                Some(executed) => executed,
                None => {
                    let running = Running::open(link, space, true, settle).await?;
                    running.execute_alone::<R>(statement).await?
                }
            };
            match &executed.1 {
                Some(draft) if turn.must_queue(link) => space = draft.space.clone(),
                _ => break executed,
            }
            drop(executed);
            Box::pin(turn.queue(link.deadline())).await;
        };
        if let Some(draft) = draft {
            response.set_token(link.commit(draft).await?.token());
        }
        Ok(response)
    }

    /// `name` is the space as the request names it.
    fn check_writable(space: &SpaceRecord, name: &str) -> Result<(), Failure> {
        if space.as_of.is_some() {
            return Err(HistoryFailure::PastIsReadOnly(name.to_owned()).into());
        }
        Ok(())
    }
}
