//! The calls of one connection. Each is authenticated anew, so it counts against its key's rate, and fails once the key is revoked.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engram_api::WAIT_DEFAULT;
use engram_api::base::access::Principal;
use engram_api::base::access::rules::{self, Need};
use engram_api::base::failure;
use engram_api::base::failure::QueryFailure;
use engram_bolt::{
    Answer, Backlog, Call, Cursor, Failure, RoutingTable, Secret, Session, Settings, Statement,
};
use engram_cluster::control::tenancy::root_space;
use engram_cluster::routing::Deadline;
use engram_cluster::telemetry::Observation;
use engram_core::scope::split_space;
use engram_query::{
    Memory, Outlet, Progress, Ran, Rest, SYSTEM_DATABASE, SessionStatement, SessionTransaction,
    Target, bookmark, new_database, stream,
};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use tokio::sync::Mutex;

use super::BoltDoor;
use super::errors::{self, Circumstances};

/// The methods whose roles and names the calls have.
const QUERY: &str = "/engram.v1.Cypher/Query";
const BEGIN: &str = "/engram.v1.Cypher/Begin";
const COMMIT: &str = "/engram.v1.Cypher/Commit";
const ROUTE: &str = "/engram.v1.Cluster/ListNodes";
const CREATE: &str = "/engram.v1.Spaces/CreateSpace";

/// How long a driver keeps a routing table. It asks earlier when a node fails.
const TABLE_LIFETIME: Duration = Duration::from_secs(30);

pub struct Client {
    caller: Arc<Caller>,
    /// With the end of the time that the client gave it. A statement has the lock while it runs.
    transaction: Option<(Arc<Mutex<SessionTransaction>>, Option<Deadline>)>,
    /// The statement that has yet to produce its last rows, with its database. Dropping it cancels the statement.
    running: Option<(Rest<Box<Cursor>, Ended>, String)>,
    /// The end of the time that the client gave the latest statement, or its transaction.
    statement_ends: Option<Deadline>,
    /// Whether the key was valid at some time since the connection last waited for its client.
    pub is_confirmed: bool,
}

/// What the call of a statement returns.
type Ended = Result<Ran<Box<Cursor>>, Failure>;

#[derive(Clone)]
struct Caller {
    door: Arc<BoltDoor>,
    address: SocketAddr,
    /// The password, as the other doors get it.
    headers: HeaderMap,
    /// Since authentication.
    principal: Option<Principal>,
}

/// How long a call may take.
#[derive(Clone, Copy)]
struct Allowance {
    most: Duration,
    clients: Option<Deadline>,
    /// A refusal would end an open transaction. One with more statements than its key's burst could then never commit.
    waits_for_rate: bool,
}

impl Allowance {
    fn in_transaction(self) -> Self {
        Self {
            waits_for_rate: true,
            ..self
        }
    }
}

fn need<'a>(operation: &'static str, database: &'a str) -> Need<'a> {
    rules::in_session(
        operation,
        Some(database).filter(|it| *it != SYSTEM_DATABASE),
    )
}

impl Client {
    pub fn new(door: Arc<BoltDoor>, address: SocketAddr) -> Self {
        Self {
            caller: Arc::new(Caller {
                door,
                address,
                headers: HeaderMap::new(),
                principal: None,
            }),
            transaction: None,
            running: None,
            statement_ends: None,
            is_confirmed: false,
        }
    }

    /// Lets go of what the session has ended.
    pub fn follow(&mut self, session: &Session) {
        if !session.is_in_transaction() {
            self.transaction = None;
        }
        if !session.has_running_statement() {
            self.running = None;
        }
        if !session.is_authenticated() {
            let caller = Arc::make_mut(&mut self.caller);
            caller.headers.clear();
            caller.principal = None;
        }
    }

    pub fn call(&mut self, call: Call) -> BoxFuture<'_, Result<Answer, Failure>> {
        let was_confirmed = std::mem::replace(&mut self.is_confirmed, true);
        let stops = self.caller.door.services.base.stops().is_cancelled();
        match call {
            Call::Confirm if was_confirmed => async { Ok(Answer::Done) }.boxed(),
            Call::Confirm => self.confirm().boxed(),
            Call::Commit => self.commit().boxed(),
            _ if stops => async { Err(errors::unavailable("the node is shutting down")) }.boxed(),
            Call::Authenticate(secret) => Arc::make_mut(&mut self.caller).log_on(secret).boxed(),
            Call::Route { database, dialled } => self.caller.route(database, dialled).boxed(),
            Call::Run(statement, settings) => self.run(statement, settings).boxed(),
            Call::Begin(settings) => self.begin(settings).boxed(),
            Call::RunInTransaction(statement) => self.run_in_transaction(statement).boxed(),
        }
    }

    async fn confirm(&mut self) -> Result<Answer, Failure> {
        let services = &self.caller.door.services;
        let principal = self.caller.principal.as_ref().expect("it is authenticated");
        if principal.key().is_some() {
            services.base.wait_for_lease().await;
        }
        if let Err(why) = services.base.recheck(principal) {
            return Err(errors::interruption(
                &services.base.end_stream(principal, why),
            ));
        }
        if let Some(Ok(transaction)) = self.transaction.as_ref().map(|it| it.0.try_lock()) {
            transaction.keep();
        }
        self.running.iter().for_each(|(rest, _)| rest.keep());
        Ok(Answer::Done)
    }

    async fn begin(&mut self, settings: Settings) -> Result<Answer, Failure> {
        let (caller, services) = (&self.caller, &self.caller.door.services);
        let (target, ends) = caller.prepare(settings).await?;
        let name = target.database.clone();
        let begun = caller.call(
            (BEGIN, need("begin_transaction", &name)),
            caller.allowance(WAIT_DEFAULT, ends),
            |deadline, _| {
                services
                    .query
                    .begin_session_transaction(target, deadline)
                    .boxed()
            },
        );
        self.transaction = Some((Arc::new(Mutex::new(begun.await?)), ends));
        Ok(Answer::Done)
    }

    async fn run(&mut self, statement: Statement, settings: Settings) -> Result<Answer, Failure> {
        let (caller, began) = (Arc::clone(&self.caller), self.now());
        let (target, ends) = caller.prepare(settings).await?;
        let name = target.database.clone();
        self.statement_ends = ends;
        let first = stream(self.caller.door.seams(), |outlet| {
            async move { caller.run(statement, outlet, &target, ends).await }.boxed()
        });
        let first = first.await;
        self.first_cursor(first, name, began)
    }

    async fn run_in_transaction(&mut self, statement: Statement) -> Result<Answer, Failure> {
        let (caller, began) = (Arc::clone(&self.caller), self.now());
        let (transaction, ends) = self.transaction.clone().expect("it has begun");
        let mut transaction = transaction.lock_owned().await;
        let name = transaction.target().database.clone();
        self.statement_ends = ends;
        let first = stream(self.caller.door.seams(), |outlet| {
            async move {
                caller
                    .run_in(&mut transaction, statement, outlet, ends)
                    .await
            }
            .boxed()
        });
        let first = first.await;
        self.first_cursor(first, name, began)
    }

    fn now(&self) -> Duration {
        self.caller.door.seams().clock.monotonic()
    }

    fn first_cursor(
        &mut self,
        first: Progress<Box<Cursor>, Ended>,
        database: String,
        began: Duration,
    ) -> Result<Answer, Failure> {
        let mut cursor = self.cursor(first, database)?;
        cursor.took = self.now().saturating_sub(began);
        Ok(Answer::Result(cursor))
    }

    fn cursor(
        &mut self,
        progress: Progress<Box<Cursor>, Ended>,
        database: String,
    ) -> Result<Box<Cursor>, Failure> {
        let mut cursor = match progress {
            Progress::Part(mut cursor, rest) => {
                cursor.is_partial = true;
                self.running = Some((rest, database.clone()));
                cursor
            }
            Progress::End(ended) => {
                let mut ran = ended?;
                ran.reply.system_updates = ran.database_changes as u64;
                ran.reply
            }
        };
        cursor.database = database;
        if self.transaction.is_some() {
            cursor.bookmark = None;
        }
        Ok(cursor)
    }

    /// Gets what the session needs of the running statement. `None` if it was cancelled.
    pub async fn fetch(&mut self, need: engram_bolt::Need) -> Result<Option<Box<Cursor>>, Failure> {
        match need {
            engram_bolt::Need::Part => {
                // One `PULL` can outlast the key.
                self.confirm().await?;
                self.next_part().await.map(Some)
            }
            engram_bolt::Need::End => self.discard_rest().await,
            engram_bolt::Need::Rest => self.gather_rest().await.map(Some),
        }
    }

    async fn next_part(&mut self) -> Result<Box<Cursor>, Failure> {
        let (rest, database) = self.running.take().expect("a statement is running");
        if (self.statement_ends).is_some_and(|it| it.has_passed(self.caller.door.seams())) {
            return Err(errors::timed_out());
        }
        let lost = || errors::unavailable("the statement ended before its last row");
        let progress = rest.next().await.ok_or_else(lost)?;
        self.cursor(progress, database)
    }

    async fn discard_rest(&mut self) -> Result<Option<Box<Cursor>>, Failure> {
        self.running.take_if(|(rest, _)| !rest.must_finish());
        let mut last = None;
        while let Some((rest, _)) = &self.running {
            rest.discard();
            last = Some(self.next_part().await?);
        }
        Ok(last)
    }

    async fn gather_rest(&mut self) -> Result<Box<Cursor>, Failure> {
        let tenant = self.caller.principal.as_ref().map(Principal::tenant);
        let mut backlog = Backlog::new(Memory::new(
            &self.caller.door.services.query,
            tenant.unwrap_or_default(),
        ));
        loop {
            let part = self.next_part().await?;
            if !part.is_partial {
                return backlog.finish(part).map_err(|it| errors::unread(&it));
            }
            backlog.push(&part).map_err(|it| errors::unread(&it))?;
        }
    }

    async fn commit(&mut self) -> Result<Answer, Failure> {
        let caller = &self.caller;
        let (transaction, ends) = self.transaction.take().expect("it has begun");
        let mut transaction = transaction.lock_owned().await;
        if ends.is_some_and(|it| it.has_passed(caller.door.seams())) {
            return Err(errors::timed_out());
        }
        let name = transaction.target().database.clone();
        // The client's timeout does not cut a commit short, which would make its outcome unknown.
        let token = caller.call(
            (COMMIT, need("commit_transaction", &name)),
            caller.allowance(Duration::MAX, None).in_transaction(),
            |deadline, who| async move { transaction.commit(deadline, &who).await }.boxed(),
        );
        let bookmark = token.await?.as_ref().map(bookmark);
        Ok(Answer::Committed { bookmark })
    }
}

impl Caller {
    async fn log_on(&mut self, secret: Secret) -> Result<Answer, Failure> {
        // No key or token has the bytes that a header cannot hold.
        if let Ok(mut value) = HeaderValue::try_from(format!("Bearer {}", secret.0)) {
            value.set_sensitive(true);
            self.headers.insert(AUTHORIZATION, value);
        }
        self.principal = Some(self.authenticate(QUERY, false).await?);
        Ok(Answer::Done)
    }

    async fn authenticate(&self, path: &str, waits_for_rate: bool) -> Result<Principal, Failure> {
        let (services, seams) = (&self.door.services, self.door.seams());
        let patience = Deadline::after(seams, WAIT_DEFAULT);
        loop {
            let found = services
                .base
                .authenticate(path, &self.headers, Some(self.address));
            let status = match found.await {
                Ok(principal) => return Ok(principal),
                Err(status) => status,
            };
            let pause = engram_proto::errors::retry_after(&status);
            if !waits_for_rate || pause.is_zero() || pause > patience.left(seams) {
                return Err(errors::failure(&status, Circumstances::default()));
            }
            seams.clock.sleep(pause).await;
        }
    }

    fn allowance(&self, most: Duration, clients: Option<Deadline>) -> Allowance {
        Allowance {
            most: most.min(self.door.request_timeout),
            clients,
            waits_for_rate: false,
        }
    }

    /// Takes an operation through authentication, authorization, admission and telemetry.
    async fn call<'a, T>(
        &self,
        (path, need): (&'static str, Need<'_>),
        allowance: Allowance,
        work: impl FnOnce(Deadline, Principal) -> BoxFuture<'a, Result<T, failure::Failure>>,
    ) -> Result<T, Failure> {
        let (services, seams) = (&self.door.services, self.door.seams());
        let principal = self.authenticate(path, allowance.waits_for_rate).await?;
        let left = allowance.clients.map(|it| it.left(seams));
        if left == Some(Duration::ZERO) {
            return Err(errors::timed_out());
        }
        let wait = left.map_or(allowance.most, |it| it.min(allowance.most));
        let mut circumstances = Circumstances::default();
        let mut observation = services.base.telemetry().observe_client(&path[1..], None);
        let answering = async {
            let operation = need.operation;
            let receipt = services.base.authorize(&principal, need).await?;
            let call = services
                .base
                .begin_authorized((operation, None), receipt, Some(wait))?;
            let result = work(call.deadline(), principal).await;
            if let Err(failure::Failure::Query(QueryFailure::Statement(error))) = &result {
                circumstances.cause = error.code();
            }
            circumstances.is_overdue = left == Some(wait) && call.deadline().has_passed(seams);
            call.end(result)
        };
        let answer = Observation::scope(observation.as_ref(), answering).await;
        if let Some(observation) = &mut observation {
            observation.status = (answer.as_ref()).map_or_else(|it| it.code(), |_| tonic::Code::Ok);
        }
        answer.map_err(|status| errors::failure(&status, circumstances))
    }

    /// The target of a transaction, and the end of its time.
    async fn prepare(&self, settings: Settings) -> Result<(Target, Option<Deadline>), Failure> {
        let default = &self.door.config.database;
        let target = Target {
            database: settings.database.unwrap_or_else(|| default.clone()),
            is_read_only: settings.is_read_only,
        };
        let [space, default] = [&target.database, default].map(|it| root_space(split_space(it).0));
        let router = self.door.services.base.router();
        if space == default && space != SYSTEM_DATABASE && router.map().space(space).is_none() {
            Box::pin(self.create_default(space)).await?;
        }
        Ok((target, settings.timeout.map(|it| router.deadline(it))))
    }

    /// A caller that may not create it is told by its statement that it does not exist.
    async fn create_default(&self, space: &str) -> Result<(), Failure> {
        let (services, request) = (&self.door.services, new_database(space.to_owned()));
        let created = self.call(
            (CREATE, rules::create_space(&request)),
            self.allowance(WAIT_DEFAULT, None),
            |deadline, _| {
                services
                    .admin
                    .create_space(request.clone(), deadline)
                    .boxed()
            },
        );
        match created.await {
            Err(why) if !why.code.starts_with("Neo.ClientError.") => {
                Err(errors::unavailable(&format!(
                    "the default database cannot be created now: {}",
                    why.message
                )))
            }
            _ => Ok(()),
        }
    }

    fn asked(&self, statement: Statement, outlet: Outlet) -> SessionStatement<'_> {
        SessionStatement {
            text: statement.text,
            parameters: statement.parameters,
            outlet,
            default_database: &self.door.config.database,
        }
    }

    async fn run(
        &self,
        statement: Statement,
        outlet: Outlet,
        target: &Target,
        ends: Option<Deadline>,
    ) -> Ended {
        let (services, asked) = (&self.door.services, self.asked(statement, outlet));
        let client_waits = ends.unwrap_or(Deadline::after(self.door.seams(), Duration::MAX));
        let ran = self.call(
            (QUERY, need("query", &target.database)),
            self.allowance(Duration::MAX, ends),
            |deadline, who| {
                let ends = [deadline, client_waits];
                async move {
                    (services
                        .query
                        .run_session_statement(target, asked, ends, &who))
                    .await
                }
                .boxed()
            },
        );
        ran.await
    }

    async fn run_in(
        &self,
        transaction: &mut SessionTransaction,
        statement: Statement,
        outlet: Outlet,
        ends: Option<Deadline>,
    ) -> Ended {
        let name = transaction.target().database.clone();
        let asked = self.asked(statement, outlet);
        let ran = self.call(
            (QUERY, need("query", &name)),
            self.allowance(Duration::MAX, ends).in_transaction(),
            |deadline, who| async move { transaction.run(asked, deadline, &who).await }.boxed(),
        );
        ran.await
    }

    async fn route(
        &self,
        database: Option<String>,
        dialled: Option<String>,
    ) -> Result<Answer, Failure> {
        let (services, config) = (&self.door.services, &self.door.config);
        let database = database.unwrap_or_else(|| config.database.clone());
        let name = &*database;
        // The default database is created at its first use, which needs a table.
        let is_built_in = name == SYSTEM_DATABASE
            || name == config.database
            || split_space(name).0 == root_space(split_space(&config.database).0);
        let required = (!is_built_in).then_some(name);
        let routes = self.call(
            (ROUTE, rules::in_session("route", required)),
            self.allowance(WAIT_DEFAULT, None),
            |deadline, who| {
                async move {
                    if let Some(name) = required {
                        services.query.require_database(name, deadline).await?;
                    }
                    Ok(services.query.bolt_routes(name, &who).await)
                }
                .boxed()
            },
        );
        let cut_off = || errors::unavailable("this node cannot reach a majority of the cluster");
        let routes = (routes.await.map_err(errors::unroutable)?).ok_or_else(cut_off)?;
        let mut table = RoutingTable {
            database,
            lifetime: TABLE_LIFETIME,
            routers: routes.routers,
            readers: routes.readers,
            writers: routes.writers,
        };
        // A single node is where the client has reached it, also behind a mapped port or a tunnel.
        let is_alone = config.advertise.is_none() && services.base.router().map().nodes.len() == 1;
        if let Some(dialled) = dialled.filter(|_| is_alone) {
            for addresses in [&mut table.routers, &mut table.readers, &mut table.writers] {
                *addresses = vec![dialled.clone()];
            }
        }
        Ok(Answer::Table(table))
    }
}
