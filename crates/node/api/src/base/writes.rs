//! One operation, or many of one request, to the partitions that own them.

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, WriteError};
use engram_core::command::{InternalCommand, Op, OpOutcome, PartitionCommand, Write};
use engram_core::text::MemoryText;
use engram_core::transaction::{Claimed, TransactionId, is_in_every_partition};
use engram_core::types::{Hlc, PartitionId, Sequence};
use engram_proto::v1;
use futures::future::join_all;

use super::Base;
use super::claims::claims_in;
use super::failure::Failure;
use super::input::Requester;
use super::schemas::outcome_without_write;
use super::token::Positions;

impl Base {
    /// Applies a command that has one outcome, and returns that with its sequence.
    pub(crate) async fn command_one(
        &self,
        place: PartitionRecord,
        command: PartitionCommand,
        deadline: Deadline,
    ) -> Result<(OpOutcome, Sequence), Failure> {
        let partition = place.id;
        let applied = self.router().command(place, command, deadline).await?;
        if applied.outcomes.is_empty() {
            return Err(WriteError::Gone { partition }.into());
        }
        Ok((only_outcome(partition, applied.outcomes)?, applied.sequence))
    }

    /// The outcome of a request's only operation.
    pub(crate) async fn write_one(
        &self,
        space: &SpaceRecord,
        requester: Requester,
        op: Op,
        deadline: Deadline,
    ) -> Result<(OpOutcome, v1::SessionToken), Failure> {
        let place = home_of(space, &op);
        let write = write_of(requester, vec![(0, op)]);
        let written = self.write_to(place, write, deadline).await?;
        Ok((
            only_outcome(place.id, written.outcomes)?,
            written.positions.token(),
        ))
    }

    /// Every write outside a transaction passes here, so none changes a schema.
    pub(crate) async fn write_to(
        &self,
        place: PartitionRecord,
        write: Write,
        deadline: Deadline,
    ) -> Result<Written, WriteError> {
        self.write_checked(place, (write, false), deadline).await
    }

    /// As [`Self::write_to`]. With `checks_restores`, the constraints also hold for the operations of a restore.
    pub(crate) async fn write_checked(
        &self,
        place: PartitionRecord,
        (mut write, checks_restores): (Write, bool),
        deadline: Deadline,
    ) -> Result<Written, WriteError> {
        let mut unwritten = Vec::new();
        write.ops.retain(|(index, op)| {
            let Some(outcome) = outcome_without_write(op) else {
                return true;
            };
            unwritten.push((*index, outcome));
            false
        });
        let numbered = self.number_memories(place, &write, deadline).await;
        numbered.map_err(|cause| WriteError::NotApplied {
            partition: place.id,
            cause: cause.to_string(),
            leader: None,
        })?;
        let mut written = match write.ops.is_empty() && !unwritten.is_empty() {
            true => Written::default(),
            false => (self.propose_write(place, (write, checks_restores), deadline)).await?,
        };
        if !unwritten.is_empty() {
            written.outcomes.extend(unwritten);
            written.outcomes.sort_by_key(|(index, _)| *index);
        }
        Ok(written)
    }

    /// Applies a write in a partition, or in those that a split puts in its place meanwhile. They
    /// know the parent's request ids, so nothing applies twice.
    pub(crate) async fn propose_write(
        &self,
        place: PartitionRecord,
        (write, checks_restores): (Write, bool),
        deadline: Deadline,
    ) -> Result<Written, WriteError> {
        let writes_schema = write.ops.iter().any(|(_, op)| is_in_every_partition(op));
        let copied = writes_schema
            .then(|| self.space_of_original(place))
            .flatten();
        let mut command = match checks_restores {
            false => PartitionCommand::Write(write),
            // It has reserved nothing, so it comes back with the unique values that it gains.
            true => PartitionCommand::from(InternalCommand::Claimed(Box::new(Claimed {
                reservation: TransactionId::of(&write),
                verdicts: Vec::new(),
                write,
            }))),
        };
        let result = self.router().pursue(place, &mut command, deadline).await;
        let result = match (result, command.write_mut()) {
            (Ok(applied), Some(write)) if claims_in(&applied).is_some() => {
                Box::pin(self.write_claimed(place, write, applied, deadline)).await
            }
            (result, _) => result,
        };
        let error = match result {
            Ok(applied) => {
                if let Some(space) = copied {
                    let aligned = Box::pin(self.align_schema(space, deadline)).await;
                    aligned.map_err(|cause| WriteError::Unknown {
                        partition: place.id,
                        waited: Default::default(),
                        cause: cause.to_string(),
                        leader: None,
                    })?;
                }
                return Ok(Written {
                    positions: Positions::written(place.id, applied.sequence),
                    outcomes: applied.outcomes,
                });
            }
            Err(error) => error,
        };
        match (command.write(), self.router().successors(place.id)) {
            (Some(write), Some(children)) => {
                let write = (write, checks_restores);
                Box::pin(self.write_to_children(&children, write, error, deadline)).await
            }
            _ => Err(error),
        }
    }

    /// `earlier` is why the parent did not answer.
    async fn write_to_children(
        &self,
        children: &[PartitionRecord],
        (write, checks_restores): (&Write, bool),
        earlier: WriteError,
        deadline: Deadline,
    ) -> Result<Written, WriteError> {
        let parts = children.iter().filter_map(|child| {
            let ops = write
                .ops
                .iter()
                .filter(|(_, op)| child.slots.contains(op.home()));
            let ops = Vec::from_iter(ops.cloned());
            let share = (!ops.is_empty()).then_some((Write { ops, ..*write }, checks_restores));
            share.map(|it| self.propose_write(*child, it, deadline))
        });
        let (mut whole, mut failure) = (Written::default(), None);
        let mut may_be_applied = matches!(earlier, WriteError::Unknown { .. });
        for part in join_all(parts).await {
            may_be_applied |= matches!(part, Ok(_) | Err(WriteError::Unknown { .. }));
            match part {
                Ok(part) => {
                    whole.positions.join(&part.positions);
                    whole.outcomes.extend(part.outcomes);
                }
                Err(error) => failure = Some(error),
            }
        }
        whole.outcomes.sort_by_key(|(index, _)| *index);
        match failure {
            None => Ok(whole),
            Some(error @ WriteError::Unknown { .. }) => Err(error),
            Some(error) if may_be_applied => Err(WriteError::Unknown {
                partition: children[0].id,
                waited: Default::default(),
                cause: error.to_string(),
                leader: None,
            }),
            Some(error) => Err(error),
        }
    }
}

/// What the partitions have answered to a write.
#[derive(Default)]
pub(crate) struct Written {
    pub outcomes: Vec<(u32, OpOutcome)>,
    pub positions: Positions,
}

/// The partition that takes an operation.
pub fn home_of(space: &SpaceRecord, op: &Op) -> PartitionRecord {
    space.partition_of(op.home())
}

/// A write whose stamp and contexts the proposing leader fills in.
pub fn write_of(requester: Requester, ops: Vec<(u32, Op)>) -> Write {
    let Requester {
        client,
        counter,
        retried,
        ..
    } = requester;
    Write {
        client,
        counter,
        retried,
        stamp: Hlc::default(),
        ops,
    }
}

/// The outcome of a write of one operation; a rejection is a failure.
pub fn only_outcome(
    partition: PartitionId,
    outcomes: Vec<(u32, OpOutcome)>,
) -> Result<OpOutcome, Failure> {
    match outcomes.into_iter().next() {
        Some((_, OpOutcome::Rejected(rejection))) => Err(rejection.into()),
        Some((_, outcome)) => Ok(outcome),
        None => Err(Failure::Internal(format!(
            "partition {partition} returned no result for the write"
        ))),
    }
}

pub fn unfit(outcome: &OpOutcome) -> Failure {
    Failure::Internal(format!("unexpected result for the operation: {outcome:?}"))
}

/// The text of a memory whose content is not searched, such as a name.
pub(crate) fn no_text() -> MemoryText {
    MemoryText::of("")
}
