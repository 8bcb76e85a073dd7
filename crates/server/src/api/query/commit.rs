//! Commits a transaction: quota and embedder, then one command for the log.

use engram_cluster::routing::{Deadline, WriteError};
use engram_core::command::{InternalCommand, Op, OpOutcome, PartitionCommand, Rejection};
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::transaction::Commit;
use engram_proto::log;
use prost::Message as _;

use super::QueryRoom;
use super::changes::Draft;
use super::link::Link;
use super::turns::Opening;
use crate::api::base::access::rules;
use crate::api::base::failure::{Failure, QueryFailure};
use crate::api::base::reads::Reading;
use crate::api::base::token::{Freshness, Positions};
use crate::api::base::writes::{only_outcome, unfit, write_of};
use crate::api::memories::content::text_writes::has_content;
use crate::api::memories::documents::Forgotten;
use crate::api::memories::pipeline::{Chunks, Door};
use crate::api::memories::update::over_limit;

/// What the leader adds to a command: its envelope, and a context for each removal.
const LEADER_BYTES: usize = 64 << 10;
/// More than the estimate of any commit that fits into the log.
const ROOMY_BYTES: u64 = 16 * COMMAND_BYTES_MAX as u64;

impl Link {
    pub async fn commit(&self, draft: Draft) -> Result<Positions, Failure> {
        let services = &self.services;
        let ops = draft.ops.iter().chain(&draft.revised);
        // The exact size takes a copy of each operation, and matters only near a limit.
        let is_limited =
            services.has_quota(&draft.space) || !services.has_room_to_write(ROOMY_BYTES);
        let bytes_of: fn(&Op) -> usize = match is_limited {
            true => |op| log::op::Op::from(op).encoded_len(),
            false => Op::estimated_bytes,
        };
        let need = rules::commits(&self.space, ops, &draft.edges, bytes_of);
        let receipt = services.authorize_step(&self.caller, need).await?;
        let committed = Box::pin(services.commit_draft(draft, self.deadline)).await;
        if matches!(committed, Err(Failure::Query(QueryFailure::Conflict))) {
            self.set_first_attempt(false);
        }
        receipt.finish(
            committed
                .as_ref()
                .err()
                .map(|it| services.status(it))
                .as_ref(),
        );
        committed
    }
}

impl QueryRoom {
    async fn commit_draft(
        &self,
        mut draft: Draft,
        deadline: Deadline,
    ) -> Result<Positions, Failure> {
        let space = draft.space.clone();
        let embeds = |op: &Op| op.has_embedding() || space.embedder().is_some() && has_content(op);
        if draft.ops.iter().chain(&draft.revised).any(embeds) {
            self.inner.room.admit_embeddings().await?;
        }
        let exempt = draft.ops.len();
        draft.ops.append(&mut draft.revised);
        let ops = Vec::from_iter((0..).zip(draft.ops));
        let door = Door::Atomic { exempt };
        let staged = self.stage(&space, ops, door, deadline).await?;
        draft.ops = staged.ops.into_iter().map(|(_, op)| op).collect();
        let mut repair = staged.repair;
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        for id in &draft.orphans.documents {
            let mut first = Forgotten::detached(id.to_string());
            first.newest_millis = self.newest_chunk_millis(&reading, &first.id).await?;
            repair.chunks.push(Chunks::Forgotten(first));
        }
        repair.unlinked.extend(&draft.orphans.names);
        let mut intent = self.intend(&space, &repair).await;
        let committed = self.propose_commit(draft, deadline).await;
        self.discard_if_refused(&mut intent, committed.as_ref().err())
            .await;
        let mut positions = committed?;
        let repaired = self
            .fulfil(&reading, (repair, intent), &mut positions)
            .await;
        repaired.map(|()| positions).map_err(|cause| {
            let what = "the transaction was committed, but the chunks and names of its documents are not up to date";
            let cause = cause.to_string();
            QueryFailure::PartlyCommitted { what, cause }.into()
        })
    }

    async fn propose_commit(&self, draft: Draft, deadline: Deadline) -> Result<Positions, Failure> {
        let place = draft.space.partitions[0];
        // The operations now have their terms and vectors.
        let estimate = draft.bytes + draft.ops.iter().map(Op::estimated_bytes).sum::<usize>();
        let commit = Box::new(Commit {
            premises: draft.premises,
            edges: draft.edges,
            write: write_of(self.requester(None)?, (0..).zip(draft.ops).collect()),
        });
        let mut command = PartitionCommand::from(InternalCommand::Commit(commit));
        if estimate > COMMAND_BYTES_MAX / 4 {
            let bytes = log::PartitionCommand::from(&command).encoded_len() + LEADER_BYTES;
            if bytes > COMMAND_BYTES_MAX {
                return Err(QueryFailure::TooLarge { bytes }.into());
            }
        }
        let was_split = || self.router().successors(place.id).is_some();
        let applied = match self.router().pursue(place, &mut command, deadline).await {
            Ok(applied) => applied,
            Err(unknown @ WriteError::Unknown { .. }) => {
                return Err(QueryFailure::CommitUnknown(unknown.to_string()).into());
            }
            Err(WriteError::NotApplied { .. }) if was_split() => {
                return Err(QueryFailure::Conflict.into());
            }
            Err(error) => return Err(error.into()),
        };
        match only_outcome(place.id, applied.outcomes) {
            Ok(OpOutcome::DONE) => Ok(Positions::written(place.id, applied.sequence)),
            Ok(OpOutcome::CONFLICT) => {
                metrics::counter!("engram_transaction_conflicts_total").increment(1);
                self.note_conflict(Opening::of_partition(place.id));
                Err(QueryFailure::Conflict.into())
            }
            Ok(OpOutcome::OverLimit) => Err(over_limit().into()),
            Ok(other) => Err(unfit(&other)),
            Err(old @ Failure::Rejected(Rejection::RequestTooOld)) => {
                Err(QueryFailure::CommitUnknown(old.to_string()).into())
            }
            Err(failure) => Err(failure),
        }
    }
}
