//! The change feed, revisions, tags, branches and merges (ADR 0026).

mod diff;
mod feeds;
mod growth;
mod merge;
mod merge_base;
mod merge_job;
mod merge_plan;
mod merge_repair;
mod pins;
mod retention;
pub(super) mod sync;
mod upkeep;
mod watch;

use std::sync::Arc;

use engram_core::command::{OpOutcome, PartitionCommand};
use engram_core::history::{HistoryCommand, HistoryOutcome};
use engram_core::types::{Hlc, Sequence};
use tokio::sync::Semaphore;

pub(super) use self::upkeep::due_command;
pub(super) use growth::MergeGrowthQuery;

use super::base::Base;
use super::base::failure::{Failure, HistoryFailure};
use super::graph::GraphRoom;
use super::memories::MemoriesRoom;
use engram_cluster::control::{ControlCommand, HistoryChange, PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;

/// The operations of history and sync.
#[derive(Clone)]
pub struct HistoryRoom {
    base: Arc<Base>,
    graph: Arc<GraphRoom>,
    memories: Arc<MemoriesRoom>,
    state: Arc<State>,
}

struct State {
    watches: Arc<Semaphore>,
    feeds: feeds::Feeds,
}

impl HistoryRoom {
    pub fn new(base: Arc<Base>, graph: Arc<GraphRoom>, memories: Arc<MemoriesRoom>) -> Self {
        let state = State {
            watches: Arc::new(Semaphore::new(watch::WATCHES_MAX)),
            feeds: Default::default(),
        };
        Self {
            base,
            graph,
            memories,
            state: Arc::new(state),
        }
    }

    /// Applies a command to a partition, and returns its outcome and sequence.
    pub(super) async fn command_history(
        &self,
        place: PartitionRecord,
        command: HistoryCommand,
        deadline: Deadline,
    ) -> Result<(HistoryOutcome, Sequence), Failure> {
        let stamp = Hlc::default();
        let command = PartitionCommand::History { stamp, command };
        let (outcome, sequence) = self.base.command_one(place, command, deadline).await?;
        match outcome {
            OpOutcome::History(HistoryOutcome::Off) => Err(HistoryFailure::Off.into()),
            OpOutcome::History(HistoryOutcome::Expired) => Err(HistoryFailure::Expired.into()),
            OpOutcome::History(outcome) => Ok((outcome, sequence)),
            other => Err(super::base::writes::unfit(&other)),
        }
    }

    /// Changes the cluster map, and returns the index of the change once this node's map may show it.
    async fn change_history(
        &self,
        space: &SpaceRecord,
        change: HistoryChange,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        let command = ControlCommand::ChangeHistory(space.config.space, change);
        self.base.change_map(command, deadline).await
    }
}
