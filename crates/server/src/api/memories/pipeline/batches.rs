//! Writes many operations, in as many log entries of as many partitions as they need.

use std::collections::BTreeMap;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::limits::OPS_PER_COMMAND_MAX;
use engram_core::planted;
use futures::future::try_join_all;

use crate::api::base::failure::Failure;
use crate::api::base::input::Requester;
use crate::api::base::reads::Reading;
use crate::api::base::token::Positions;
use crate::api::base::writes::{home_of, write_of};
use crate::api::memories::MemoriesRoom;

/// Estimated size at which a partition's part of a batch is cut into another log entry.
pub const COMMAND_BYTES_TARGET: planted::Limit = planted::limit(2 << 20, 256);

impl MemoriesRoom {
    /// Writes operations of the server's own. Those of one partition apply in their order, and the
    /// outcomes are in the order of the operations.
    pub(in crate::api) async fn write_all(
        &self,
        space: &SpaceRecord,
        ops: Vec<Op>,
        deadline: Deadline,
        positions: &mut Positions,
    ) -> Result<Vec<OpOutcome>, Failure> {
        let (count, request) = (ops.len(), (self.requester(None)?, deadline));
        let ops = Vec::from_iter((0..).zip(ops));
        let outcomes = self.write_numbered(space, ops, request, positions).await?;
        let too_old = OpOutcome::Rejected(Rejection::RequestTooOld);
        if outcomes.len() != count || outcomes.values().any(|outcome| *outcome == too_old) {
            return Err(Rejection::RequestTooOld.into());
        }
        Ok(outcomes.into_values().collect())
    }

    /// As [`Self::write_all`]; a rejection is a failure.
    pub(in crate::api) async fn write_or_fail(
        &self,
        reading: &Reading<'_>,
        ops: Vec<Op>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let outcomes = self.write_all(reading.space, ops, reading.deadline, positions);
        for outcome in outcomes.await? {
            if let OpOutcome::Rejected(rejection) = outcome {
                return Err(rejection.into());
            }
        }
        Ok(())
    }

    /// Writes the operations of one request, each under its index in that request.
    pub(in crate::api::memories) async fn write_numbered(
        &self,
        space: &SpaceRecord,
        ops: Vec<(u32, Op)>,
        (requester, deadline): (Requester, Deadline),
        positions: &mut Positions,
    ) -> Result<BTreeMap<u32, OpOutcome>, Failure> {
        let write_share = |(place, ops)| async move {
            let mut answers = Vec::new();
            for part in cut(ops) {
                let write = (write_of(requester, part), requester.checks_restores);
                answers.push(self.write_checked(place, write, deadline).await?);
            }
            Ok::<_, Failure>(answers)
        };
        let answers = try_join_all(by_home(space, ops).into_iter().map(write_share)).await?;
        let mut outcomes = Vec::new();
        for written in answers.into_iter().flatten() {
            positions.join(&written.positions);
            outcomes.extend(written.outcomes);
        }
        Ok(outcomes.into_iter().collect())
    }
}

/// The operations that each partition takes, in their order.
pub fn by_home(space: &SpaceRecord, ops: Vec<(u32, Op)>) -> Vec<(PartitionRecord, Vec<(u32, Op)>)> {
    let mut shares = BTreeMap::new();
    for (index, op) in ops {
        let place = home_of(space, &op);
        let (_, share) = shares.entry(place.id).or_insert((place, Vec::new()));
        share.push((index, op));
    }
    shares.into_values().collect()
}

/// Parts that each fit one log entry, in order. The cut depends on the operations alone.
pub fn cut(ops: Vec<(u32, Op)>) -> Vec<Vec<(u32, Op)>> {
    let mut parts: Vec<Vec<(u32, Op)>> = Vec::new();
    let mut bytes = 0;
    for (index, op) in ops {
        let size = op.estimated_bytes();
        let fits = |part: &Vec<_>| {
            bytes + size <= COMMAND_BYTES_TARGET.get() && part.len() < OPS_PER_COMMAND_MAX
        };
        match parts.last_mut().filter(|part| fits(part)) {
            Some(part) => {
                part.push((index, op));
                bytes += size;
            }
            None => {
                parts.push(vec![(index, op)]);
                bytes = size;
            }
        }
    }
    parts
}
