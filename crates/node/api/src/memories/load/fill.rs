//! From tables on this node to partitions that hold them: the replicas fetch them, and when a majority
//! has them, the command that takes them in is proposed.
//!
//! The log itself sees to it that no replica takes the command without its tables ([`engram_cluster::staging`]);
//! fetching them before only keeps the log from waiting. So a replica that is slow, or has just become
//! the primary, costs time and nothing else.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::routing::WriteError;
use engram_core::command::{Applied, Load, OpOutcome, PartitionCommand, Rejection};
use engram_core::load::dated;
use engram_core::storage::TableRef;
use engram_core::types::{NodeId, PartitionId, Sequence};
use engram_proto::peer::StageTablesRequest;
use engram_proto::peer::tables_client::TablesClient;
use engram_proto::v1::load_progress::Phase;
use futures::future::join_all;
use parking_lot::Mutex;

use super::rows::Table;
use super::told::Told;
use super::{Cause, NOT_FRESH};
use crate::memories::MemoriesRoom;

/// Between two questions how much a replica still lacks, and how long one may take.
const ASK_EVERY: Duration = Duration::from_millis(200);
const ASK_WAIT: Duration = Duration::from_secs(5);
/// How long one attempt at the log may take: taking in many tables is seconds.
const COMMIT_WAIT: Duration = Duration::from_secs(30);
/// How long a partition may make no progress before it is given up.
const STALL_MAX: Duration = Duration::from_secs(120);
/// A replica indexes the rows before it answers. It gets one more second for so many.
const MEMORIES_PER_SECOND: u64 = 10_000;
const EDGES_PER_SECOND: u64 = 200_000;

/// Tables on their way into their partitions.
pub struct Filling<'a> {
    services: &'a MemoriesRoom,
    told: &'a Told,
    tables: Vec<Table>,
    /// Bytes that each replica lacks.
    left: Mutex<BTreeMap<(PartitionId, NodeId), u64>>,
    total: u64,
}

/// A sequence at which a partition has its rows.
type Filled = Result<Sequence, Cause>;

impl<'a> Filling<'a> {
    pub fn new(services: &'a MemoriesRoom, told: &'a Told, tables: Vec<Table>) -> Self {
        let map = services.base.router().map();
        let mut left = BTreeMap::new();
        for table in &tables {
            let bytes: u64 = table.load.tables.iter().map(|table| table.bytes).sum();
            for node in map.replicas(table.place.group) {
                if *node != services.base.router().local() {
                    left.insert((table.place.id, *node), bytes);
                }
            }
        }
        let total = left.values().sum();
        Self {
            services,
            told,
            tables,
            left: Mutex::new(left),
            total,
        }
    }

    /// Fills all partitions at once: what they wait for is a node that fetches one table after the other.
    pub async fn run(&self) -> BTreeMap<PartitionId, Filled> {
        // Other nodes learn of the tables now, and may fetch them after this load has ended.
        let offered = Vec::from_iter(
            self.tables
                .iter()
                .flat_map(|it| &it.load.tables)
                .map(|it| it.name),
        );
        let _pinned = self.services.base.inner.staging.pin(offered);
        self.told.enter(Phase::Copying, self.total);
        let staging = self.tables.iter().map(|table| self.stage(table));
        let staged = tokio::select! {
            biased;
            staged = join_all(staging) => staged,
            // Replicas that have all would let go of it while others are copied to.
            never = self.ask_on(&self.tables) => match never {},
        };
        self.told.enter(Phase::Committing, self.tables.len() as u64);
        let filling = self.tables.iter().zip(staged);
        let filled = join_all(filling.map(|(table, staged)| self.take_in(table, staged))).await;
        let ids = self.tables.iter().map(|it| it.place.id);
        ids.zip(filled).collect()
    }

    async fn take_in(&self, table: &Table, staged: Result<(), Cause>) -> Filled {
        staged?;
        let filled = self.commit(table).await;
        self.told.advance(1);
        filled
    }

    /// Returns when a majority of the replicas, the primary among them, has the tables.
    async fn stage(&self, table: &Table) -> Result<(), Cause> {
        let router = self.services.base.router();
        let (id, group) = (table.place.id, table.place.group);
        let clock = &router.seams().clock;
        let (mut least, mut since) = (u64::MAX, clock.monotonic());
        loop {
            let replicas = router.map().replicas(group).to_vec();
            if replicas.is_empty() {
                return Err(WriteError::Gone { partition: id }.into());
            }
            let lacking = self.ask_all(table, &replicas).await;
            let complete = lacking.iter().filter(|left| **left == 0).count();
            let leader = router.believed_leader(group);
            let primary = replicas.iter().position(|node| Some(*node) == leader);
            if complete * 2 > replicas.len() && primary.is_none_or(|at| lacking[at] == 0) {
                return Ok(());
            }
            let left = lacking
                .iter()
                .fold(0, |sum: u64, left| sum.saturating_add(*left));
            if left < least {
                (least, since) = (left, clock.monotonic());
            }
            if clock.monotonic().saturating_sub(since) > STALL_MAX {
                let cause = format!(
                    "too few replicas of partition {id} have fetched the tables; no progress for {STALL_MAX:?}"
                );
                return Err(cause.into());
            }
            clock.sleep(ASK_EVERY).await;
        }
    }

    /// Has the replicas fetch what they lack, and answers how much that is of each.
    async fn ask_all(&self, table: &Table, replicas: &[NodeId]) -> Vec<u64> {
        let ask = |node: &NodeId| self.ask(*node, table.place.id, &table.load);
        join_all(replicas.iter().map(ask)).await
    }

    /// Has a replica fetch what it lacks, and answers how much that is.
    async fn ask(&self, node: NodeId, partition: PartitionId, load: &Load) -> u64 {
        let services = self.services;
        let router = services.base.router();
        if node == router.local() {
            return 0;
        }
        let request = StageTablesRequest {
            from: router.local().0,
            tables: load.tables.iter().map(Into::into).collect(),
        };
        let answer = match services.base.inner.links.channel(node) {
            None => None,
            Some(channel) => {
                let mut client = TablesClient::new(channel);
                let asking = client.stage_tables(request);
                let answer = router.seams().timeout(ASK_WAIT, asking).await;
                answer.ok().and_then(Result::ok)
            }
        };
        let mut left = self.left.lock();
        let bytes = |tables: &[TableRef]| -> u64 { tables.iter().map(|table| table.bytes).sum() };
        let known = left
            .entry((partition, node))
            .or_insert_with(|| bytes(&load.tables));
        if let Some(answer) = answer {
            *known = answer.into_inner().bytes_left;
        }
        let known = *known;
        let all: u64 = left.values().sum();
        self.told.set_done(self.total.saturating_sub(all));
        known
    }

    /// Does not end: what nobody asks for is neither fetched nor kept for long.
    async fn ask_on(&self, tables: &[Table]) -> Infallible {
        let router = self.services.base.router();
        loop {
            router.seams().clock.sleep(ASK_EVERY * 5).await;
            let asking = tables.iter().map(|table| async move {
                let replicas = router.map().replicas(table.place.group).to_vec();
                self.ask_all(table, &replicas).await;
            });
            join_all(asking).await;
        }
    }

    /// Gives a recorded load the present time, so that history does not show its rows while the tables were written
    /// and copied.
    async fn dated(&self, table: &Table) -> Result<Option<Table>, Cause> {
        let Some(writer) = table.writer else {
            return Ok(None);
        };
        let (router, staging) = (
            self.services.base.router(),
            &self.services.base.inner.staging,
        );
        let stamp = router.here().next_stamp().await?;
        let (load, place, storage) = (
            table.load.clone(),
            table.place,
            Arc::clone(staging.storage()),
        );
        let dating = move || dated(load, (place.id, writer), stamp, &*storage);
        let load = router.seams().blocking(dating).await?;
        let _pinned = vec![staging.pin(load.tables.iter().map(|it| it.name).collect())];
        let table = Table {
            load,
            _pinned,
            ..*table
        };
        self.stage(&table).await?;
        Ok(Some(table))
    }

    /// Has the log take the command, once, however often it is tried.
    async fn commit(&self, table: &Table) -> Filled {
        let router = self.services.base.router();
        let clock = &router.seams().clock;
        let started = clock.monotonic();
        let indexing =
            table.load.memories / MEMORIES_PER_SECOND + table.load.edges / EDGES_PER_SECOND;
        let patience = STALL_MAX + Duration::from_secs(indexing);
        loop {
            let dated = Box::pin(self.dated(table)).await?;
            let table = dated.as_ref().unwrap_or(table);
            let command = PartitionCommand::Load(table.load.clone());
            let deadline = router.deadline(COMMIT_WAIT);
            let taken = tokio::select! {
                biased;
                taken = router.command(table.place, command, deadline) => taken,
                // The next leader may be one that has not fetched all yet.
                never = self.ask_on(std::slice::from_ref(table)) => match never {},
            };
            let failure = match taken {
                Ok(applied) => return sequence_of(&applied),
                Err(error @ (WriteError::Invalid(_) | WriteError::Gone { .. })) => {
                    return Err(error.into());
                }
                Err(error) => error,
            };
            tracing::info!(partition = %table.place.id, error = %failure, "a bulk load is tried again");
            if clock.monotonic().saturating_sub(started) > patience {
                return Err(failure.into());
            }
            // Somebody else may lead now, who lacks the tables.
            self.stage(table).await?;
            // Each attempt may write a table.
            clock.sleep(ASK_EVERY).await;
        }
    }
}

fn sequence_of(applied: &Applied) -> Filled {
    match applied.outcomes.first() {
        Some((_, OpOutcome::Loaded { .. })) => Ok(applied.sequence),
        Some((_, OpOutcome::Rejected(Rejection::NotFresh))) => Err(NOT_FRESH.into()),
        other => Err(format!("the load was answered with {other:?}").into()),
    }
}
