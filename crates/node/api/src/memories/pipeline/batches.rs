//! Writes many operations, in as many log entries of as many partitions as they need.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::derivation::{is_name_id, is_semantic_id};
use engram_core::limits::OPS_PER_COMMAND_MAX;
use engram_core::planted;
use engram_core::scope::split_id;
use engram_core::types::MemoryId;
use futures::future::BoxFuture;
use futures::future::try_join_all;

use crate::base::failure::Failure;
use crate::base::input::Requester;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::base::writes::{home_of, write_of};
use crate::memories::MemoriesRoom;
use crate::memories::consolidate::follow::Touched;

/// Estimated size at which a partition's part of a batch is cut into another log entry.
pub const COMMAND_BYTES_TARGET: planted::Limit = planted::limit(2 << 20, 256);
/// How long a commit waits to learn whether its new ids are those of expired memories.
const EXPIRY_WAIT: Duration = Duration::from_millis(500);

impl MemoriesRoom {
    /// Writes operations of the server's own. Those of one partition apply in their order, and the
    /// outcomes are in the order of the operations.
    pub(crate) async fn write_all(
        &self,
        space: &SpaceRecord,
        ops: Vec<Op>,
        deadline: Deadline,
        positions: &mut Positions,
    ) -> Result<Vec<OpOutcome>, Failure> {
        let (count, request) = (ops.len(), (self.base.requester(None)?, deadline));
        let ops = Vec::from_iter((0..).zip(ops));
        let outcomes = self.write_numbered(space, ops, request, positions).await?;
        let too_old = OpOutcome::Rejected(Rejection::RequestTooOld);
        if outcomes.len() != count || outcomes.values().any(|outcome| *outcome == too_old) {
            return Err(Rejection::RequestTooOld.into());
        }
        Ok(outcomes.into_values().collect())
    }

    /// As [`Self::write_all`]; a rejection is a failure.
    pub(crate) async fn write_or_fail(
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

    /// Writes the operations of one request, each under its index in that request. Semantic memories follow them.
    pub(in crate::memories) async fn write_numbered(
        &self,
        space: &SpaceRecord,
        ops: Vec<(u32, Op)>,
        (requester, deadline): (Requester, Deadline),
        positions: &mut Positions,
    ) -> Result<BTreeMap<u32, OpOutcome>, Failure> {
        let reading = linearizable(space, deadline);
        let touched = self.before_write(&reading, &ops).await?;
        let outcomes = self.write_shares(space, ops, (requester, deadline), positions);
        let outcomes = outcomes.await?;
        self.follow(&reading, touched, positions).await?;
        Ok(outcomes)
    }

    /// Removes the expired memories that the operations would meet. Returns what to [follow](Self::follow) afterwards.
    pub(crate) async fn before_write(
        &self,
        reading: &Reading<'_>,
        ops: &[(u32, Op)],
    ) -> Result<Touched, Failure> {
        let ids = Vec::from_iter(ops.iter().filter_map(|(_, op)| replaced_by(op)));
        Box::pin(self.remove_expired_among(reading, ids)).await?;
        self.touched_by(reading, ops).await
    }

    /// The same for a transaction. It has seen the nodes that it changes and a UUID is new, so only a node that it
    /// creates under another id can meet an expired memory. That saves most commits a round.
    pub fn before_commit<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        ops: &'a [(u32, Op)],
    ) -> BoxFuture<'a, Result<Touched, Failure>> {
        Box::pin(async move {
            let created = ops.iter().filter(|(_, op)| op.memory().is_some());
            let mut ids = Vec::from_iter(created.filter_map(|(_, op)| replaced_by(op)));
            ids.retain(|it| uuid::Uuid::try_parse(split_id(it.as_str()).1).is_err());
            let deadline = reading
                .deadline
                .min(self.base.router().deadline(EXPIRY_WAIT));
            let soon = linearizable(reading.space, deadline);
            // A partition that is down or has split is left to the commit, which reports it rightly.
            let expired = Box::pin(self.expired_among(&soon, &ids)).await;
            if expired.is_ok_and(|it| !it.is_empty()) {
                Box::pin(self.remove_expired_among(reading, ids)).await?;
            }
            self.touched_by(reading, ops).await
        })
    }

    async fn touched_by(
        &self,
        reading: &Reading<'_>,
        ops: &[(u32, Op)],
    ) -> Result<Touched, Failure> {
        let ops = || ops.iter().map(|(_, op)| op);
        if ops().any(|op| op.memory().is_some_and(|it| is_semantic_id(it.id.as_str()))) {
            Box::pin(self.note_semantics(reading, true)).await?;
        }
        Ok(Touched::by(reading.space, ops()))
    }

    /// As [`Self::write_numbered`], but nothing follows the operations.
    pub(in crate::memories) async fn write_shares(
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
                answers.push(self.base.write_checked(place, write, deadline).await?);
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

/// The memory that an operation replaces or changes. Derived memories are left out, because removals write them.
/// So is what a restore brings, which is the expired memory itself.
fn replaced_by(op: &Op) -> Option<&MemoryId> {
    let id = match op {
        Op::Update(update) => &update.id,
        Op::Remember(memory) | Op::RememberText(memory, _) => &memory.id,
        _ => return None,
    };
    (!is_semantic_id(id.as_str()) && !is_name_id(id.as_str())).then_some(id)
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
