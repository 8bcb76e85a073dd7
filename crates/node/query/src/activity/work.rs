//! One transaction, or one statement outside any, as operators see it.

use std::sync::Arc;
use std::time::Duration;

use engram_api::base::access::Principal;
use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::status;
use engram_cluster::seams::Clock;
use engram_cluster::telemetry;
use engram_core::types::NodeId;
use engram_cypher::Prepared;
use engram_proto::v1;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::statistics::Cost;
use crate::link::Link;
use crate::memory::Account;

/// What a listing shows of a statement's text.
const SHOWN_TEXT_BYTES_MAX: usize = 1 << 10;
/// The different changes of the schema that the audit log gets from one transaction. One more line stands for the rest.
const AUDITED_SCHEMA_CHANGES_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Idle,
    Running,
    /// For a place or a core.
    Queued,
    WaitingForMemory,
    WaitingForClient,
    Committing,
}

pub struct Work {
    number: u64,
    space: String,
    pub(super) caller: Principal,
    clock: Arc<dyn Clock>,
    began_millis: u64,
    began: Duration,
    pub ended: CancellationToken,
    state: Mutex<State>,
}

struct State {
    phase: Phase,
    phase_began: Duration,
    /// Of the present statement, without its waits.
    busy: Duration,
    statement: Option<Arc<Prepared>>,
    /// Of the latest statement, which keeps what the transaction holds.
    account: Option<Arc<Account>>,
    end: Option<Failure>,
    schema_changes: Vec<Arc<str>>,
}

impl State {
    /// Returns the phase before.
    fn enter(&mut self, phase: Phase, now: Duration) -> Phase {
        if matches!(self.phase, Phase::Running | Phase::Committing) {
            self.busy += now.saturating_sub(self.phase_began);
        }
        self.phase_began = now;
        std::mem::replace(&mut self.phase, phase)
    }
}

impl Work {
    pub(super) fn new(
        number: u64,
        space: &str,
        caller: &Principal,
        clock: &Arc<dyn Clock>,
    ) -> Self {
        let began = clock.monotonic();
        Self {
            number,
            space: space[..space.floor_char_boundary(SHOWN_TEXT_BYTES_MAX)].to_owned(),
            caller: caller.clone(),
            clock: Arc::clone(clock),
            began_millis: clock.wall_millis(),
            began,
            ended: CancellationToken::new(),
            state: Mutex::new(State {
                phase: Phase::Idle,
                phase_began: began,
                busy: Duration::ZERO,
                statement: None,
                account: None,
                end: None,
                schema_changes: Vec::new(),
            }),
        }
    }

    /// Later work of a node has a greater one.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns the phase that it was in.
    pub(super) fn end(&self, cause: Failure) -> Phase {
        let mut state = self.state.lock();
        state.end.get_or_insert(cause);
        self.ended.cancel();
        state.phase
    }

    /// Fails if it was terminated, or its key was revoked.
    pub fn check(&self) -> Result<(), Failure> {
        self.state.lock().end.clone().map_or(Ok(()), Err)
    }

    /// The phase lasts until [`Self::resume`], since a statement that has committed can no longer be ended.
    pub(crate) fn begin_commit(&self) -> Result<(), Failure> {
        let mut state = self.state.lock();
        state.end.clone().map_or(Ok(()), Err)?;
        state.enter(Phase::Committing, self.clock.monotonic());
        Ok(())
    }

    pub fn resume(&self) {
        self.state
            .lock()
            .enter(Phase::Running, self.clock.monotonic());
    }

    pub(crate) fn note_schema_change(&self, shape: &Arc<str>) {
        let changes = &mut self.state.lock().schema_changes;
        match changes.len() {
            _ if changes.contains(shape) => {}
            ..AUDITED_SCHEMA_CHANGES_MAX => changes.push(Arc::clone(shape)),
            AUDITED_SCHEMA_CHANGES_MAX => changes.push("further statements".into()),
            _ => {}
        }
    }

    pub(super) fn describe(&self, node: NodeId) -> v1::RunningTransaction {
        let state = self.state.lock();
        let text = state.statement.as_ref().map_or("", |it| it.text());
        let status = match state.phase {
            Phase::Committing => "committing",
            _ if state.end.is_some() => "terminating",
            Phase::Idle => "idle",
            Phase::Running => "running",
            Phase::Queued => "queued",
            Phase::WaitingForMemory => "waiting for memory",
            Phase::WaitingForClient => "waiting for the client",
        };
        v1::RunningTransaction {
            id: super::id_of(node, self.number),
            node: node.0,
            space: self.space.clone(),
            caller: self.caller.label(),
            address: (self.caller.address().map(|it| it.to_string())).unwrap_or_default(),
            statement: text[..text.floor_char_boundary(SHOWN_TEXT_BYTES_MAX)].to_owned(),
            status: status.to_owned(),
            started_millis: self.began_millis,
            elapsed_millis: self
                .clock
                .monotonic()
                .saturating_sub(self.began)
                .as_millis() as u64,
            memory_bytes: state.account.as_ref().map_or(0, |it| it.used() as u64),
        }
    }
}

/// Returns to running when it is dropped.
#[must_use]
pub struct InPhase(Option<(Arc<Work>, Phase)>);

impl Drop for InPhase {
    fn drop(&mut self) {
        if let Some((work, phase)) = &self.0 {
            let mut state = work.state.lock();
            if state.phase == *phase {
                state.enter(Phase::Running, work.clock.monotonic());
            }
        }
    }
}

/// A statement that is counted in the statistics when this is dropped, also if its call is cancelled.
#[must_use]
pub struct Measured<'a> {
    link: &'a Link,
    has_failed: bool,
}

impl Measured<'_> {
    pub fn end<T>(mut self, result: Result<T, Failure>) -> Result<T, Failure> {
        self.has_failed = result.is_err();
        result
    }
}

impl Drop for Measured<'_> {
    fn drop(&mut self) {
        let Some(work) = &self.link.call.work else {
            return;
        };
        let mut state = work.state.lock();
        if state.phase == Phase::Committing {
            state.enter(Phase::Committing, work.clock.monotonic());
        } else {
            state.enter(Phase::Idle, work.clock.monotonic());
        }
        let (statement, time) = (state.statement.take(), state.busy);
        drop(state);
        let cost = Cost {
            time,
            memory_bytes: self.link.call.account.peak(),
            has_failed: self.has_failed,
        };
        if let Some(statement) = statement {
            let statistics = &self.link.queries().activity.statistics;
            (statistics.lock()).add(statement.shape(), &work.space, &work.caller, &cost);
        }
    }
}

impl Link {
    pub(crate) fn begin_statement(&self, statement: &Arc<Prepared>) -> Measured<'_> {
        telemetry::note_statement(statement.shape());
        if let Some(work) = &self.call.work {
            let mut state = work.state.lock();
            state.enter(Phase::Running, work.clock.monotonic());
            (state.statement, state.busy) = (Some(Arc::clone(statement)), Duration::ZERO);
            state.account = Some(Arc::clone(&self.call.account));
        }
        Measured {
            link: self,
            has_failed: true,
        }
    }

    /// Has no effect unless the statement is running, so a commit stays one while it waits.
    pub fn enter(&self, phase: Phase) -> InPhase {
        InPhase(self.call.work.as_ref().and_then(|work| {
            let mut state = work.state.lock();
            (state.phase == Phase::Running).then(|| {
                state.enter(phase, work.clock.monotonic());
                (Arc::clone(work), phase)
            })
        }))
    }

    /// After a commit. One that met a conflict has changed nothing, and may be repeated.
    pub(crate) fn audit_schema_changes(&self, failure: Option<&Failure>) {
        let is_conflict = matches!(failure, Some(Failure::Query(QueryFailure::Conflict)));
        let Some(work) = self.call.work.as_ref().filter(|_| !is_conflict) else {
            return;
        };
        let changes = std::mem::take(&mut work.state.lock().schema_changes);
        for shape in changes {
            let (named, result) = (
                ("change_schema", &*self.call.space),
                failure.map_or("ok", status::code),
            );
            (self.base()).audit_change(&self.call.caller, named, &shape, result);
        }
    }
}
