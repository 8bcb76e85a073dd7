//! One operation, or many of one request, to the partitions that own them.

use engram_core::command::{Op, OpOutcome, Write};
use engram_core::types::{Hlc, PartitionId};
use engram_proto::v1;

use super::Services;
use super::failure::Failure;
use super::input::Requester;
use super::releases::op_for;
use super::token::Positions;
use crate::control::{PartitionRecord, SpaceRecord};
use crate::routing::Deadline;

impl Services {
    /// The outcome of a request's only operation.
    pub(super) async fn write_one(
        &self,
        space: &SpaceRecord,
        requester: Requester,
        op: Op,
        deadline: Deadline,
    ) -> Result<(OpOutcome, v1::SessionToken), Failure> {
        let op = op_for(self.router().map().release, op)?;
        let place = home_of(space, &op);
        let write = write_of(requester, vec![(0, op)]);
        let applied = self.router().write(place, write, deadline).await?;
        let token = Positions::written(place.id, applied.sequence).token();
        Ok((only_outcome(place.id, applied.outcomes)?, token))
    }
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
