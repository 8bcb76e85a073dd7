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

use std::time::Duration;

use engram_core::command::{OpOutcome, PartitionCommand};
use engram_core::history::{HistoryCommand, HistoryOutcome};
use engram_core::types::{Hlc, Sequence};
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::peer::{HistoryAnswer, HistoryQuery};
use futures::future::try_join_all;
use serde::de::DeserializeOwned;

pub(super) use self::upkeep::due_command;
pub(super) use feeds::Feeds;
pub(super) use growth::MergeGrowthQuery;
pub(super) use merge_repair::MergeSides;
pub(super) use retention::{retention_in, retention_to_api};
pub(super) use watch::WATCHES_MAX;

use super::Services;
use super::base::failure::Failure;
use super::base::reads::{Reading, unfit};
use super::base::token::Freshness;
use super::base::writes::only_outcome;
use engram_cluster::control::{
    ControlCommand, HistoryChange, PartitionRecord, SpaceHistory, SpaceRecord,
};
use engram_cluster::routing::{
    Deadline, HISTORY_EXPIRED, HISTORY_OFF, HistoryQuestion, WriteError,
};

/// Longest attempt to confirm the cluster map, and the pause before the next.
const CONFIRM_WAIT: Duration = Duration::from_secs(1);
const CONFIRM_PAUSE: Duration = Duration::from_millis(25);

/// Why a call cannot use a space's history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryFailure {
    #[error("{HISTORY_OFF}")]
    Off,
    #[error("{HISTORY_EXPIRED}")]
    Expired,
    #[error(
        "the cursor belongs to another history: the space was restored, rolled back or created again"
    )]
    Diverged,
    #[error("space {space:?} has no tag {tag:?}")]
    UnknownTag { space: String, tag: String },
    #[error("{0:?} names a point in the past, which this call does not take")]
    PastIsReadOnly(String),
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    InvalidRule(String),
    #[error("the merge has more than {} changes", merge_plan::MERGE_CHANGES_MAX)]
    TooManyChanges,
    #[error("the node is stopping")]
    Stopping,
}

pub(super) fn history_of(space: &SpaceRecord) -> Result<&SpaceHistory, HistoryFailure> {
    space.history.as_deref().ok_or(HistoryFailure::Off)
}

pub(super) fn linearizable(space: &SpaceRecord, deadline: Deadline) -> Reading<'_> {
    Reading::new(space, &Freshness::Linearizable, deadline)
}

impl Services {
    /// The record of a partition's answer, and the rest of it.
    pub(super) async fn ask_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        (question, waits_beyond): (&HistoryQuestion, Option<Sequence>),
    ) -> Result<(T, HistoryAnswer), Failure> {
        let query = Query::History(HistoryQuery {
            question: encode_record(question),
            waits_beyond: waits_beyond.map(|sequence| sequence.0),
        });
        let Answer::History(answer) = self.ask(reading, place, query).await?.1.answer else {
            return Err(unfit("a question about history"));
        };
        let record =
            decode_record(&answer.record).map_err(|_| unfit("a question about history"))?;
        Ok((record, answer))
    }

    /// The records of all partitions' answers, in slot order.
    pub(super) async fn ask_all_history<T: DeserializeOwned>(
        &self,
        reading: &Reading<'_>,
        question: &HistoryQuestion,
    ) -> Result<Vec<T>, Failure> {
        let places = reading.space.partitions.iter();
        let asked = places.map(|place| self.ask_history(reading, *place, (question, None)));
        Ok(try_join_all(asked)
            .await?
            .into_iter()
            .map(|(record, _)| record)
            .collect())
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
        let applied = self.router().command(place, command, deadline).await?;
        if applied.outcomes.is_empty() {
            return Err(WriteError::Gone {
                partition: place.id,
            }
            .into());
        }
        match only_outcome(place.id, applied.outcomes)? {
            OpOutcome::History(HistoryOutcome::Off) => Err(HistoryFailure::Off.into()),
            OpOutcome::History(HistoryOutcome::Expired) => Err(HistoryFailure::Expired.into()),
            OpOutcome::History(outcome) => Ok((outcome, applied.sequence)),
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
        let wait = deadline.left(self.router().seams());
        let reply = self.inner.controls.execute(command, wait).await?;
        self.wait_for_map(deadline, |map| map.index >= reply.index)
            .await;
        reply.outcome?;
        Ok(reply.index)
    }

    /// The space as the control plane has it now, which this node's map may not have shown yet.
    pub(super) async fn confirmed_space(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let wait = deadline.left(self.router().seams());
        let reply = self
            .inner
            .controls
            .execute(ControlCommand::AllocateMark, wait)
            .await?;
        if !self
            .wait_for_map(deadline, |map| map.index >= reply.index)
            .await
        {
            return Err(Failure::Control(super::ControlFailure {
                unknown: false,
                leader: self.inner.controls.leader(),
                reason: "this node's cluster map is behind".into(),
            }));
        }
        self.current_space(space)
    }

    /// As [`Self::confirmed_space`], for a read: it adds nothing to the control log.
    pub(super) async fn space_as_read(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let router = self.router();
        loop {
            let left = deadline.left(router.seams());
            if Box::pin(router.confirm_map(left.min(CONFIRM_WAIT))).await {
                return self.current_space(space);
            }
            if deadline.left(router.seams()) <= CONFIRM_PAUSE {
                return Err(Failure::Control(super::ControlFailure {
                    unknown: false,
                    leader: self.inner.controls.leader(),
                    reason: "the control plane did not confirm this node's cluster map".into(),
                }));
            }
            router.seams().clock.sleep(CONFIRM_PAUSE).await;
        }
    }

    /// The same space in this node's newest map.
    pub(super) fn current_space(&self, space: &SpaceRecord) -> Result<SpaceRecord, Failure> {
        let found = self.router().map().spaces.get(&space.config.space).cloned();
        let found = found.map(|now| now.narrowed_to(space.scope()));
        found.ok_or_else(|| Failure::UnknownSpace {
            name: space.config.name.clone(),
        })
    }
}
