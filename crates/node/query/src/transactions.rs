//! Explicit transactions. Each lives on the node that began it, and holds no lock before its commit, so one that is
//! abandoned delays others only until its turn expires.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::access::Principal;
use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::token::Freshness;
use engram_cluster::routing::Deadline;
use engram_cluster::routing::snapshots::SNAPSHOT_IDLE_MAX;
use engram_core::types::NodeId;
use engram_proto::v1;
use parking_lot::Mutex;

use super::activity::{Listed, Work};
use super::link::{Link, Owner};
use super::point::{open_point, unless_beyond_excerpt};
use super::rereads::Rereads;
use super::running::Running;
use super::snapshot::Settle;
use super::turns::{Contender, Opening};
use super::{Outlet, QueryRoom, Reply, Statement};

/// Transactions that are open on one node.
const TRANSACTIONS_MAX: usize = 1_024;
/// Those of them that one API key may have.
const TRANSACTIONS_PER_KEY_MAX: usize = 512;
/// How long a transaction stays open without a statement.
const TRANSACTION_IDLE_MAX: Duration = Duration::from_secs(60);
/// How long a transaction stays open. A purge waits for its snapshot.
const TRANSACTION_AGE_MAX: Duration = Duration::from_secs(600);
const SWEEP_EVERY: Duration = Duration::from_secs(5);

const _: () = assert!(TRANSACTION_IDLE_MAX.as_secs() < SNAPSHOT_IDLE_MAX.as_secs());

#[derive(Default)]
pub struct Registry(Mutex<State>);

#[derive(Default)]
struct State {
    open: BTreeMap<String, Entry>,
    is_swept: bool,
}

struct Entry {
    /// As `Begin` named it. Each later call is authorized for the space that it names.
    space: String,
    /// The name of the key that began it.
    key: Option<String>,
    work: Arc<Work>,
    /// `None` once it was ended from outside. The entry then stays only to tell its client.
    listed: Option<Listed>,
    /// `None` while a statement runs.
    running: Option<Box<Running>>,
    contender: Option<Contender>,
    begun: Duration,
    used: Duration,
}

/// What a transaction is opened for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Writes,
    /// In the past, it can only read.
    WritesIfPossible,
    /// As `WritesIfPossible`, but the caller expects a single statement, which reads.
    ProbablyReads,
    /// The caller gives it no statement that writes.
    Reads,
    /// As `Reads`, and the caller expects a single statement.
    ReadsOnce,
}

/// A transaction while a call has it. Unless it is given back, it has ended.
pub struct Borrowed<'a> {
    registry: &'a Registry,
    id: Option<&'a str>,
    work: Arc<Work>,
    /// `None` before the first statement, and in a transaction that is declared read-only.
    pub contender: Option<Contender>,
}

impl Borrowed<'_> {
    fn note_failure(&self, room: &QueryRoom, failure: &Failure) {
        if let Some(contender) = &self.contender {
            contender.note_failure(room, failure);
        }
    }

    /// Fails if the transaction was rolled back or terminated meanwhile.
    fn give_back(mut self, running: Box<Running>, now: Duration) -> Result<(), Failure> {
        let mut state = self.registry.0.lock();
        self.work.check()?;
        let entry = self.id.take().and_then(|id| state.open.get_mut(id));
        let entry = entry.ok_or(QueryFailure::UnknownTransaction)?;
        (entry.running, entry.used) = (Some(running), now);
        entry.contender = self.contender.take();
        Ok(())
    }
}

impl Drop for Borrowed<'_> {
    fn drop(&mut self) {
        if let Some(id) = self.id {
            self.registry.0.lock().open.remove(id);
        }
    }
}

impl QueryRoom {
    pub async fn begin_transaction(
        &self,
        request: v1::BeginRequest,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<v1::BeginResponse, Failure> {
        let id = self.open_transaction(request.space, (Purpose::Writes, None), deadline, caller);
        Ok(v1::BeginResponse {
            transaction: id.await?,
        })
    }

    /// Returns its id. `lone` is its first statement, if that is probably the only one.
    pub(super) async fn open_transaction(
        &self,
        name: String,
        (purpose, lone): (Purpose, Option<&Statement>),
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<String, Failure> {
        let freshness = &Freshness::Linearizable;
        let listed = self.list_work(&name, caller);
        let (link, _cancel) = Link::new(
            self,
            (&name, freshness),
            (caller, Owner::Work(&listed.work)),
            deadline,
        );
        let running = self.base.across_splits(|| async {
            let space = self.base.space_for(&name, freshness, deadline).await?;
            let may_write = match purpose {
                Purpose::Writes => true,
                Purpose::WritesIfPossible | Purpose::ProbablyReads => space.as_of.is_none(),
                Purpose::Reads | Purpose::ReadsOnce => false,
            };
            if let Some(statement) = lone
                && let Some(running) = open_point(&link, &space, statement, may_write).await?
            {
                return Ok(running);
            }
            // No statement conflicts in a cut. Without one, only the first can be repeated.
            let settle = match purpose {
                Purpose::Reads => Settle::Cut,
                _ => Settle::Now,
            };
            let mut running = Running::open(&link, space, may_write, settle).await?;
            running.may_copy |= matches!(purpose, Purpose::ProbablyReads);
            Ok(running)
        });
        let running = Some(Box::pin(running).await?);
        let seams = self.base.seams();
        let secret = u128::from_be_bytes(seams.random_id());
        let id = format!("{}-{secret:032x}", self.base.router().local());
        let mut state = self.queries.transactions.0.lock();
        if state.open.len() >= TRANSACTIONS_MAX {
            let (what, limit) = ("transactions", TRANSACTIONS_MAX);
            return Err(Failure::Busy { what, limit });
        }
        let key = caller.key().map(|it| it.name.clone());
        let own = state.open.values().filter(|it| it.key == key);
        if key.is_some() && own.count() >= TRANSACTIONS_PER_KEY_MAX {
            let (what, limit) = ("transactions of one key", TRANSACTIONS_PER_KEY_MAX);
            return Err(Failure::Busy { what, limit });
        }
        let now = seams.clock.monotonic();
        let entry = Entry {
            space: name,
            key,
            work: Arc::clone(&listed.work),
            listed: Some(listed),
            running,
            contender: None,
            begun: now,
            used: now,
        };
        state.open.insert(id.clone(), entry);
        if !std::mem::replace(&mut state.is_swept, true) {
            let (job, services) = (self.base.job("transaction-sweep"), self.clone());
            job.sweep(SWEEP_EVERY, move |stops| services.sweep_transactions(stops));
        }
        Ok(id)
    }

    pub(super) async fn query_in_transaction<R: Reply>(
        &self,
        mut request: v1::QueryRequest,
        outlet: Option<Outlet>,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<R, Failure> {
        let id = std::mem::take(&mut request.transaction);
        let (running, mut borrowed) = self.borrow_transaction(&id, &request.space)?;
        let opening = Opening::of(&request.space, &request.text);
        let statement = self.statement(&mut request, outlet, caller).await?;
        if !running.has_answered {
            let space = running.space();
            let turn = self.contend(&space, (opening, &statement.prepared), deadline);
            let mut contender = Box::pin(turn).await;
            contender.has_pinned = true;
            borrowed.contender = Some(contender);
        }
        let borrowed = (running, borrowed);
        (self.execute_borrowed(borrowed, &request.space, statement, deadline, caller)).await
    }

    pub(super) async fn execute_borrowed<R: Reply>(
        &self,
        (mut running, mut borrowed): (Box<Running>, Borrowed<'_>),
        space: &str,
        mut statement: Statement,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<R, Failure> {
        if statement.prepared.writes() {
            Self::check_writable(&running.space(), space)?;
        }
        if let Some(outlet) = &mut statement.outlet {
            outlet.transaction = borrowed.id.map(Arc::from);
        }
        let named = (space, &Freshness::Linearizable);
        let (link, _cancel) =
            Link::new(self, named, (caller, Owner::Work(&borrowed.work)), deadline);
        let measured = link.begin_statement(&statement.prepared);
        if running.has_answered {
            link.forbid_running_again();
        }
        if let Some(contender) = &mut borrowed.contender {
            contender.statements += 1;
        }
        if running.has_answered && running.is_on_excerpt() {
            running = Box::pin(running.widen(&link)).await?;
        }
        let contender = borrowed.contender.as_mut().filter(|it| it.turn.is_some());
        let executed = match running.has_answered {
            true => running.execute(&link, statement).await,
            false => Box::pin(self.execute_first(running, &link, statement, contender)).await,
        };
        let (response, running) = measured
            .end(executed)
            .inspect_err(|it| borrowed.note_failure(self, it))?;
        borrowed.give_back(running, self.base.seams().clock.monotonic())?;
        Ok(response)
    }

    /// The client has seen nothing yet, so the transaction can begin again after a conflict, in its turn, or when there
    /// is memory for it.
    async fn execute_first<R: Reply>(
        &self,
        mut running: Box<Running>,
        link: &Link,
        statement: Statement,
        contender: Option<&mut Contender>,
    ) -> Result<(R, Box<Running>), Failure> {
        let (mut rereads, may_write) = (Rereads::new(link), running.may_write);
        if contender.as_deref().is_some_and(Contender::is_outdated) {
            running = self.begin_again(link, may_write, Settle::Now).await?;
        }
        // In a cut no statement conflicts, which a transaction that cannot write may rely on.
        let after_shortage = match running.is_settled() && !may_write {
            true => Settle::Cut,
            false => Settle::Now,
        };
        let is_final = running.is_settled() && !running.is_on_excerpt() && contender.is_none();
        let mut turn = contender.and_then(|it| it.turn.as_mut());
        loop {
            let is_on_excerpt = running.is_on_excerpt();
            let executed = running.execute(link, statement.clone()).await;
            let settle = if let Some(turn) = &mut turn
                && turn.must_queue(link)
            {
                drop(executed);
                Box::pin(turn.queue(link.deadline())).await;
                rereads = Rereads::new(link);
                Settle::Now
            } else if is_on_excerpt {
                match unless_beyond_excerpt(link, executed)? {
                    Some(executed) => return Ok(executed),
                    None => Settle::Now,
                }
            } else {
                match executed {
                    Ok(executed) => return Ok(executed),
                    Err(failure) => match link.await_rerun(failure).await {
                        Ok(()) => after_shortage,
                        Err(failure) if is_final => return Err(failure),
                        Err(failure) => rereads.after(link, failure).await?,
                    },
                }
            };
            running = self.begin_again(link, may_write, settle).await?;
        }
    }

    async fn begin_again(
        &self,
        link: &Link,
        may_write: bool,
        settle: Settle,
    ) -> Result<Box<Running>, Failure> {
        let reopened = self.base.across_splits(|| async {
            let space =
                self.base
                    .space_for(&link.call.space, &link.call.freshness, link.deadline());
            Running::open(link, space.await?, may_write, settle).await
        });
        Box::pin(reopened).await
    }

    pub async fn commit_transaction(
        &self,
        request: v1::TransactionRequest,
        deadline: Deadline,
        caller: &Principal,
    ) -> Result<v1::CommitResponse, Failure> {
        let (running, borrowed) = self.borrow_transaction(&request.transaction, &request.space)?;
        let named = (request.space.as_str(), &Freshness::Linearizable);
        let (link, _cancel) =
            Link::new(self, named, (caller, Owner::Work(&borrowed.work)), deadline);
        link.forbid_running_again();
        let turn = borrowed.contender.as_ref().and_then(|it| it.turn.as_ref());
        link.set_requester(turn.and_then(|it| it.requester));
        let read = running.token();
        let committed = match running.finish(&link).await {
            Ok(Some(draft)) => link.commit(draft).await.map(|it| it.token()),
            finished => finished.map(|_| read),
        };
        let token = committed.inspect_err(|it| borrowed.note_failure(self, it))?;
        Ok(v1::CommitResponse { token: Some(token) })
    }

    pub async fn roll_back(
        &self,
        request: v1::TransactionRequest,
        _: Deadline,
    ) -> Result<v1::RollbackResponse, Failure> {
        self.check_holder(&request.transaction)?;
        let open = &mut self.queries.transactions.0.lock().open;
        if (open.get(&request.transaction)).is_some_and(|it| it.space == request.space) {
            open.remove(&request.transaction);
        }
        Ok(v1::RollbackResponse {})
    }

    pub(super) fn discard_transaction(&self, id: &str) {
        let entry = self.queries.transactions.0.lock().open.remove(id);
        drop(entry);
    }

    pub(super) fn is_transaction_open(&self, id: &str) -> bool {
        self.queries.transactions.0.lock().open.contains_key(id)
    }

    /// Starts its idle time again.
    pub(super) fn keep_transaction(&self, id: &str) {
        if let Some(entry) = self.queries.transactions.0.lock().open.get_mut(id) {
            entry.used = self.base.seams().clock.monotonic();
        }
    }

    fn check_holder(&self, id: &str) -> Result<(), QueryFailure> {
        let holder = id.split_once('-').and_then(|(node, _)| node.parse().ok());
        match holder.map(NodeId) {
            Some(node) if node != self.base.router().local() => Err(QueryFailure::Elsewhere(node)),
            _ => Ok(()),
        }
    }

    pub(super) fn borrow_transaction<'a>(
        &'a self,
        id: &'a str,
        space: &str,
    ) -> Result<(Box<Running>, Borrowed<'a>), Failure> {
        self.check_holder(id)?;
        let registry = &self.queries.transactions;
        let mut state = registry.0.lock();
        let entry = state.open.get_mut(id).filter(|it| it.space == space);
        let entry = entry.ok_or(QueryFailure::UnknownTransaction)?;
        entry.work.check()?;
        let running = entry.running.take().ok_or(QueryFailure::InUse)?;
        let borrowed = Borrowed {
            registry,
            id: Some(id),
            work: Arc::clone(&entry.work),
            contender: entry.contender.take(),
        };
        Ok((running, borrowed))
    }

    /// Frees what the transactions hold that were ended between two statements.
    pub(super) fn release_ended_transactions(&self) {
        let open = &mut self.queries.transactions.0.lock().open;
        for entry in open.values_mut() {
            if entry.running.is_some() && entry.work.ended.is_cancelled() {
                (entry.running, entry.contender, entry.listed) = (None, None, None);
            }
        }
    }

    /// Ends the transactions that are past a time limit, and returns whether any is left.
    fn sweep_transactions(&self, stops: bool) -> bool {
        let clock = &self.base.seams().clock;
        let (mut state, now) = (self.queries.transactions.0.lock(), clock.monotonic());
        state.open.retain(|_, it| {
            let is_resting = it.running.is_some() || it.listed.is_none();
            let is_idle = is_resting && now - it.used >= TRANSACTION_IDLE_MAX;
            !stops && !is_idle && now - it.begun < TRANSACTION_AGE_MAX
        });
        let resting = state.open.values().filter_map(|it| it.running.as_deref());
        resting.for_each(Running::renew_views);
        state.is_swept = !state.open.is_empty();
        state.is_swept
    }
}
