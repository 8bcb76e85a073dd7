//! A transaction between its first read and its commit. Its statements run on blocking threads.

use std::cell::RefCell;

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::token::Freshness;
use engram_api::base::views::View;
use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Pauses;
use engram_core::partition::PendingColumns;
use engram_cypher::outcome::Counters;
use engram_cypher::{Changes, Error, ErrorKind, Limits, Options, RowSink, Store as _, Transaction};
use engram_proto::v1;

use super::catch_up::{CatchUp, follow_changes};
use super::changes::{Draft, draft};
use super::delivery::Delivery;
use super::environment::Surroundings;
use super::installed::installed;
use super::link::Link;
use super::memory::{Grant, Memory};
use super::procedures::Retrieval;
use super::snapshot::{Settle, Snapshot};
use super::store::EngineStore;
use super::turns::Overwritten;
use super::{Reply, Statement};

pub struct Running {
    store: EngineStore,
    transaction: Transaction,
    /// For the executor's buffers and the transaction's writes.
    memory: Grant,
    pub may_write: bool,
    /// Whether it is expected only to read, so that copies of columns have about all that it needs.
    pub may_copy: bool,
    /// Whether its client has seen the result of a statement.
    pub has_answered: bool,
    /// All its statements change the schema, and the cluster has holds.
    can_catch_up: bool,
    /// Whether beginning again would give it a settled snapshot.
    could_be_cut: bool,
}

/// Whether a statement may commit in batches.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Batches {
    Allowed,
    Refused,
}

impl Running {
    pub async fn open(
        link: &Link,
        space: SpaceRecord,
        may_write: bool,
        settle: Settle,
    ) -> Result<Box<Self>, Failure> {
        let snapshot = Snapshot::open(link, space, settle).await?;
        let observes = may_write || !snapshot.is_settled();
        let mut running = Self::on(link, snapshot, may_write, observes);
        running.could_be_cut =
            settle != Settle::Cut && matches!(link.call.freshness, Freshness::Linearizable);
        Ok(running)
    }

    pub fn on(link: &Link, snapshot: Snapshot, may_write: bool, observes: bool) -> Box<Self> {
        Box::new(Self {
            store: EngineStore::new(link.clone(), snapshot, observes),
            transaction: Transaction::new(),
            memory: Grant::new(&link.call.account),
            may_write,
            may_copy: !may_write,
            has_answered: false,
            can_catch_up: true,
            could_be_cut: false,
        })
    }

    pub fn space(&self) -> SpaceRecord {
        self.store.snapshot().whole_space()
    }

    pub(crate) fn is_on_excerpt(&self) -> bool {
        self.store.snapshot().excerpt().is_some()
    }

    /// Goes on from an excerpt to a full snapshot, for a further statement.
    pub async fn widen(mut self: Box<Self>, link: &Link) -> Result<Box<Self>, Failure> {
        let snapshot = Snapshot::reopen(link, &self.space(), Settle::Now).await?;
        self.attach(link.clone());
        (self.off_thread(move |mut running| running.store.widen(snapshot).map(|()| running))).await
    }

    pub fn token(&self) -> v1::SessionToken {
        self.store.snapshot().positions.token()
    }

    /// The columns that this node is building for parts of the snapshot.
    pub fn pending_columns(&self) -> Vec<PendingColumns> {
        let snapshot = self.store.snapshot();
        (snapshot.parts.iter())
            .filter_map(|it| it.view()?.pending_columns())
            .collect()
    }

    pub fn is_settled(&self) -> bool {
        self.store.snapshot().is_settled()
    }

    pub(crate) fn renew_views(&self) {
        self.store.snapshot().views().for_each(View::renew);
    }

    pub(crate) fn with_link(mut self: Box<Self>, link: Link) -> Box<Self> {
        self.attach(link);
        self
    }

    /// From now on it works for this call, which also answers for its memory.
    fn attach(&mut self, link: Link) {
        self.memory.move_to(&link.call.account);
        self.store.attach(link);
    }

    /// Runs the only statement, and returns its result with what is left to commit.
    pub(crate) async fn execute_alone<R: Reply>(
        self: Box<Self>,
        statement: &Statement,
    ) -> Result<(R, Option<Draft>), Failure> {
        let statement = statement.clone();
        self.off_thread(move |mut running| {
            let response = running.execute_here(&statement, Batches::Allowed);
            let outcome = response.and_then(|it| Ok((it, running.finish_here()?)));
            match outcome {
                // The commit checks the reads.
                Ok((_, Some(_))) => outcome,
                _ => running.if_settled(outcome),
            }
        })
        .await
    }

    /// Runs one statement of several, for the call of `link`.
    pub async fn execute<R: Reply>(
        mut self: Box<Self>,
        link: &Link,
        statement: Statement,
    ) -> Result<(R, Box<Self>), Failure> {
        self.attach(link.clone());
        self.off_thread(move |mut running| {
            let response = running.execute_here(&statement, Batches::Refused);
            let response = running.if_settled(response)?;
            running.has_answered = true;
            // The client may stay away for long, and others need the memory.
            running.store.rest();
            if !running.transaction.has_writes() {
                running.memory.shrink(0);
            }
            Ok((response, running))
        })
        .await
    }

    /// Lets go of the snapshot, and returns what is left to commit.
    pub async fn finish(mut self: Box<Self>, link: &Link) -> Result<Option<Draft>, Failure> {
        self.attach(link.clone());
        match self.transaction.has_writes() {
            true => {
                let finish = |mut running: Box<Self>| match running.finish_here() {
                    Ok(Some(draft)) => Ok(Some(draft)),
                    outcome => running.if_settled(outcome),
                };
                self.off_thread(finish).await
            }
            false => Ok(None),
        }
    }

    async fn off_thread<T: Send + 'static>(
        self: Box<Self>,
        work: impl FnOnce(Box<Self>) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Failure> {
        let link = self.store.link.clone();
        link.off_thread(move || work(self)).await
    }

    fn execute_here<R: Reply>(
        &mut self,
        statement: &Statement,
        batches: Batches,
    ) -> Result<R, Error> {
        let began = self.store.link.seams().clock.monotonic();
        let mut outcome = self.attempt(statement, batches);
        self.store.allow_giving_up(false);
        if self.store.check_copies_suffice().is_err() {
            (self.store, self.transaction) = (self.store.renewed(), Transaction::new());
            self.may_copy = false;
            outcome = self.attempt(statement, batches);
        } else if self.may_copy {
            let is_lost = (outcome.as_ref()).is_err_and(|it| it.kind() == ErrorKind::Interrupted);
            let lost = is_lost.then(|| self.store.link.seams().clock.monotonic() - began);
            self.store.weigh_copies(lost.unwrap_or_default());
        }
        outcome
    }

    fn attempt<R: Reply>(&mut self, statement: &Statement, batches: Batches) -> Result<R, Error> {
        self.can_catch_up &= statement.prepared.changes_schema();
        if self.can_catch_up && statement.creates_constraint() {
            follow_changes(&self.store)?;
        }
        (self.store).begin_statement(statement.prepared.commits_batches(), self.may_copy)?;
        // A commit has to check the reads of the earlier statements.
        (self.store).allow_giving_up(!self.may_write || !self.has_answered);
        let (store, link) = (&self.store, &self.store.link);
        let entropy = RefCell::new(None);
        let random = || {
            let mut entropy = entropy.borrow_mut();
            let stream = entropy.get_or_insert_with(|| {
                let mut seed = blake3::Hasher::new();
                seed.update(&link.seams().random_id()).finalize_xof()
            });
            let mut bits = [0; 8];
            stream.fill(&mut bits);
            u64::from_le_bytes(bits)
        };
        let now_nanos = i128::from(link.seams().clock.wall_millis()) * 1_000_000;
        let interrupt = || link.pace();
        let memory = |bytes| link.cover(&self.memory, bytes);
        let pauses = RefCell::new(Pauses::default());
        let commit_batch = |mut changes| {
            // After a failure, the next batch must validate its own reads.
            let committed = commit_batch(store, &mut changes, &mut pauses.borrow_mut());
            committed.inspect_err(|_| store.forget_reads())
        };
        let (own, installed) = (Retrieval(store), installed());
        let may_take_cut = self.could_be_cut && !self.has_answered;
        let delivery = Delivery::new(store, statement, may_take_cut);
        let surroundings = Surroundings(link, statement);
        let mut options = Options::new(now_nanos, &random);
        options.environment = Some(&surroundings);
        options.sink = delivery.as_ref().map(|it| it as &dyn RowSink);
        options.parameters = statement.parameters.clone();
        (options.interrupt, options.memory) = (&interrupt, &memory);
        options.limits = limits(link);
        options.procedures = Some(match &installed {
            Some(installed) => &*installed.1,
            None => &own,
        });
        if batches == Batches::Allowed {
            options.commit_batch = Some(&commit_batch);
        }
        let outcome = (self.transaction).execute(store, &statement.prepared, &options);
        // A damaged index may be the cause of an error, too.
        store.snapshot().check().map_err(|it| link.fail(it))?;
        let outcome = outcome?;
        if let Some(work) = link
            .call
            .work
            .as_ref()
            .filter(|_| changes_schema(&outcome.counters))
        {
            work.note_schema_change(statement.prepared.shape());
        }
        let mut response = R::of(outcome, &statement.prepared, Memory::for_result(link))?;
        response.set_token(self.token());
        if statement.prepared.writes() && !statement.prepared.commits_batches() {
            *link.call.overwritten.lock() = Overwritten::of(store, &self.transaction);
        }
        Ok(response)
    }

    /// Replaces rows or an error by a conflict, if they may come from a state that never existed.
    fn if_settled<T>(&self, outcome: Result<T, Error>) -> Result<T, Error> {
        let link = &self.store.link;
        let is_final = match &outcome {
            // Each batch was checked, and the rows come from a cut.
            Ok(_) => link.has_committed(),
            Err(error) => error.kind() == ErrorKind::Interrupted || link.has_failed_in_commit(),
        };
        if !is_final {
            self.store.check_settled()?;
        }
        outcome
    }

    fn finish_here(&mut self) -> Result<Option<Draft>, Error> {
        if !self.transaction.has_writes() {
            return Ok(None);
        }
        let mut changes = std::mem::take(&mut self.transaction).finish(&self.store)?;
        let mut draft = draft(&self.store, &mut changes)?;
        if let Some(draft) = &mut draft
            && self.can_catch_up
        {
            draft.catch_up = CatchUp::new(&self.store, changes)?;
        }
        Ok(draft)
    }
}

fn changes_schema(it: &Counters) -> bool {
    it.indexes_added + it.indexes_removed + it.constraints_added + it.constraints_removed > 0
}

pub fn limits(link: &Link) -> Limits {
    let mut limits = Limits::default();
    limits.memory_bytes_max = link.queries().memory.statement_bytes_max();
    limits
}

/// After a conflict of the first batch, the whole statement runs again. After that of a later one, only the batch.
fn commit_batch(
    store: &EngineStore,
    changes: &mut Changes,
    pauses: &mut Pauses,
) -> Result<(), Error> {
    let draft = draft(store, changes)?;
    if draft.is_none() {
        match store.check_settled().map_err(|it| store.link.cause_of(it)) {
            Err(Failure::Query(QueryFailure::Conflict)) => {}
            Err(failure) => return Err(store.link.fail(failure)),
            Ok(()) => {
                // Otherwise each further batch would check these reads again.
                if store.checks_empty_batches() {
                    store.forget_reads();
                }
                store.link.begin_next_batch();
                return Ok(());
            }
        }
    }
    store.link.await_all_parts();
    let (pause, space) = (
        pauses.next(store.link.seams()),
        store.snapshot().space.clone(),
    );
    let (snapshot, is_committed) = store.link.wait_for_commit(|link| async move {
        let committed = match draft {
            Some(draft) => link.commit(draft).await,
            None => Err(QueryFailure::Conflict.into()),
        };
        let is_committed = match committed {
            Ok(_) => true,
            Err(Failure::Query(QueryFailure::Conflict)) if link.has_committed() => false,
            Err(failure) => return Err(failure),
        };
        if is_committed {
            link.note_committed_batch();
            link.begin_next_batch();
        } else {
            metrics::counter!("engram_transaction_retries_total").increment(1);
            let seams = link.seams();
            seams
                .clock
                .sleep(pause.min(link.deadline().left(seams)))
                .await;
        }
        let next = Snapshot::reopen(&link, &space, Settle::Later);
        Ok((next.await?, is_committed))
    })?;
    store.move_to(snapshot)?;
    if !is_committed {
        let message = QueryFailure::Conflict.to_string();
        return Err(Error::new(ErrorKind::Conflict, "BatchConflict", message));
    }
    *pauses = Pauses::default();
    store.retire_deleted(changes)
}
