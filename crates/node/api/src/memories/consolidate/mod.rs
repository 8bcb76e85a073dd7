//! Consolidation: carries out the plans of `engram_core::consolidate` with ordinary writes (ADR 0031).
//!
//! A run keeps no state of its own. [`survey`] lists the space, [`settle`] writes the semantic
//! memories, and [`forgetting`] applies the policy. Each step has its own deadline and looks up the
//! space's partitions again, so a run can outlast a request timeout.
//!
//! # Cancel safety
//! A run can be dropped at any point. The next one reaches the same result.

pub(crate) mod combined;
mod explain;
pub(crate) mod follow;
mod forgetting;
pub(crate) mod lineage;
mod purge;
mod rules;
mod schedule;
mod settle;
mod stored;
mod successor;
mod summaries;
mod survey;
pub(crate) mod validity;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::consolidate::{Rules, plan};
use engram_core::scope::Scope;
use engram_core::types::{MemoryHash, MemoryId, SpaceConfig};
use engram_proto::v1;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::MemoriesRoom;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};
use crate::{Answers, WAIT_MAX};

/// Consolidations that one node has accepted. One of them runs, and the others wait.
const CONSOLIDATIONS_MAX: usize = 16;
/// Events that wait for a client that reads slowly.
const EVENTS_MAX: usize = 4;
const HEARTBEAT_PERIOD: Duration = Duration::from_millis(500);

type Sender = mpsc::Sender<Result<v1::ConsolidateEvent, Status>>;

/// Bounds the consolidations of a node.
pub(crate) struct Consolidations {
    accepted: Arc<Semaphore>,
    running: Arc<Semaphore>,
}

impl Default for Consolidations {
    fn default() -> Self {
        Self {
            accepted: Arc::new(Semaphore::new(CONSOLIDATIONS_MAX)),
            running: Arc::new(Semaphore::new(1)),
        }
    }
}

/// One consolidation of one space.
struct Run {
    services: MemoriesRoom,
    /// The space as it was at the start.
    config: SpaceConfig,
    scope: Option<Scope>,
    rules: Rules,
    dry_run: bool,
    summaries: BTreeMap<String, String>,
    /// `None` on a schedule.
    events: Option<Sender>,
    report: v1::ConsolidationReport,
    positions: Positions,
    may_have_written: bool,
    /// The semantic memory of each consolidated episode, by the episode's hash and digest.
    homes: BTreeMap<(MemoryHash, u64), MemoryId>,
    /// The semantic memories whose validity has an end. They take no further episodes, and stand for none.
    ended: BTreeSet<MemoryId>,
}

/// The space and the deadline of one step.
struct Step {
    space: SpaceRecord,
    deadline: Deadline,
}

impl Step {
    fn reading(&self) -> Reading<'_> {
        Reading::new(&self.space, &Freshness::Linearizable, self.deadline)
    }
}

impl MemoriesRoom {
    pub(crate) async fn consolidate(
        &self,
        request: v1::ConsolidateRequest,
        deadline: Deadline,
    ) -> Result<Answers<v1::ConsolidateEvent>, Failure> {
        let rules = rules::from_api(request.rules.unwrap_or_default())?;
        let summaries = summaries::checked(request.summaries)?;
        let space = self.space_to_consolidate(&request.space, deadline).await?;
        let accepted = Arc::clone(&self.state.consolidations.accepted).try_acquire_owned();
        let accepted = accepted.map_err(|_| Failure::Busy {
            what: "consolidations",
            limit: CONSOLIDATIONS_MAX,
        })?;
        let (sender, receiver) = mpsc::channel(EVENTS_MAX);
        let run = Run {
            dry_run: request.dry_run,
            summaries,
            events: Some(sender.clone()),
            ..Run::new(self, &space, rules)
        };
        let services = self.clone();
        self.base.seams().spawn("consolidation", async move {
            services.stream_run(run, &sender).await;
            drop(accepted);
        });
        Ok(Box::pin(ReceiverStream::new(receiver)))
    }

    async fn space_to_consolidate(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let space = self.base.space(name, deadline).await?;
        match space.config.dimension {
            0 => Err(Failure::NothingToConsolidate {
                name: space.config.name,
            }),
            _ => Ok(space),
        }
    }

    async fn stream_run(&self, run: Run, sender: &Sender) {
        let seams = self.base.seams();
        let heartbeats = async {
            loop {
                drop(sender.try_send(Ok(v1::ConsolidateEvent::default())));
                seams.clock.sleep(HEARTBEAT_PERIOD).await;
            }
        };
        let ended = tokio::select! {
            biased;
            () = sender.closed() => return,
            () = self.base.stops().cancelled() => Err(interrupted("the node is shutting down")),
            () = heartbeats => return,
            ended = Box::pin(run.finish()) => ended,
        };
        let last = match ended {
            Ok(report) => Ok(v1::ConsolidateEvent {
                report: Some(report),
                ..Default::default()
            }),
            Err(failure) => Err(self.base.status(&failure)),
        };
        drop(seams.timeout(WAIT_MAX, sender.send(last)).await);
    }
}

impl Run {
    fn new(services: &MemoriesRoom, space: &SpaceRecord, rules: Rules) -> Self {
        Self {
            services: services.clone(),
            config: space.config.clone(),
            scope: space.scope().cloned(),
            rules,
            dry_run: false,
            summaries: BTreeMap::new(),
            events: None,
            report: v1::ConsolidationReport::default(),
            positions: Positions::default(),
            may_have_written: false,
            homes: BTreeMap::new(),
            ended: BTreeSet::new(),
        }
    }

    async fn finish(mut self) -> Result<v1::ConsolidationReport, Failure> {
        match Box::pin(self.all_steps()).await {
            Ok(()) => Ok(v1::ConsolidationReport {
                token: Some(self.positions.token()),
                ..self.report
            }),
            Err(failure @ Failure::Incomplete { .. }) => Err(failure),
            Err(failure) if self.may_have_written => Err(interrupted(&failure.to_string())),
            Err(failure) => Err(failure),
        }
    }

    async fn all_steps(&mut self) -> Result<(), Failure> {
        let turn = Arc::clone(&self.services.state.consolidations.running).acquire_owned();
        let turn = turn.await;
        let mut survey = survey::Survey::default();
        self.list_semantics(&mut survey).await?;
        let committed = survey.committed();
        if !committed.is_empty() {
            Box::pin(self.settle_all(committed)).await?;
            match self.dry_run {
                true => survey.assume_settled(),
                false => self.list_semantics(&mut survey).await?,
            }
        }
        self.list_episodes(&mut survey).await?;
        if !survey.changed.is_empty() && !self.dry_run {
            Box::pin(self.follow_changed(&mut survey)).await?;
        }
        let (rules, episodes) = (self.rules.clone(), survey.free);
        let semantics = survey.semantics;
        // The computation outlives a run that is dropped, so it holds the turn.
        let planning = move || (plan(&rules, episodes, semantics), turn);
        let (plan, _turn) = self.services.base.seams().blocking(planning).await;
        let staged = self.stage(plan, &survey.stored).await?;
        Box::pin(self.settle_all(staged)).await?;
        Box::pin(self.summarize()).await?;
        Box::pin(self.forget_weak(&survey.old)).await
    }

    fn step(&self) -> Result<Step, Failure> {
        let space = self.services.base.space_with_id(self.config.space)?;
        let space = space.narrowed_to(self.scope.as_ref());
        let model = |config: &SpaceConfig| (config.dimension, config.embedding_model.clone());
        if model(&space.config) != model(&self.config) {
            return Err(interrupted("the space has changed its model"));
        }
        let deadline = self.services.base.router().deadline(WAIT_MAX);
        Ok(Step { space, deadline })
    }

    async fn emit(&self, event: v1::ConsolidateEvent) -> Result<(), Failure> {
        let Some(events) = &self.events else {
            return Ok(());
        };
        let seams = self.services.base.seams();
        match seams.timeout(WAIT_MAX, events.send(Ok(event))).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(interrupted("the client has stopped reading")),
        }
    }
}

fn interrupted(cause: &str) -> Failure {
    Failure::Incomplete {
        what: "the consolidation did not finish",
        cause: cause.to_owned(),
    }
}
