//! The way of a write.
//!
//! 1. [`MemoriesRoom::stage`] applies the rules of documents to a caller's operations, holds room in the quota for the
//!    chunks and names that they add, and gives them terms and vectors. The request itself was admitted by its access rule.
//! 2. The log applies them (`batches`), and checks unique constraints. A transaction, a merge and a sync propose
//!    commands of their own.
//! 3. [`MemoriesRoom::repair`] makes the documents whole, from the call's description of what it has touched. That
//!    description is stored before step 2 (`intents`), so that a job can finish what the call does not.

mod batches;
mod intents;
mod repair;

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome};
use engram_core::types::MemoryHash;
use engram_proto::v1;
use futures::future::BoxFuture;

pub(super) use self::batches::by_home;
#[cfg(test)]
pub(super) use self::batches::{COMMAND_BYTES_TARGET, cut};
pub(crate) use self::intents::Intent;
pub(super) use self::intents::Intents;
pub use self::repair::Chunks;
pub(crate) use self::repair::Repair;
use super::MemoriesRoom;
use super::documents::Revision;
use crate::base::access::{Additions, Reservation};
use crate::base::failure::Failure;
use crate::base::input::Requester;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// The memory that an operation forgets.
pub fn forgotten_by(op: &Op) -> Option<MemoryHash> {
    match op {
        Op::Forget(forget) => Some(forget.id.hash()),
        _ => None,
    }
}

/// The kind of call that writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Door {
    /// One refusal fails the call. The first `exempt` operations are known to leave documents whole.
    Atomic { exempt: usize },
    /// Each operation is refused by itself.
    Batch,
    /// A batch whose memories may be exported chunks, which come with their marks.
    Import,
}

/// A caller's operations, ready for the log. Each has its index in the request.
#[derive(Default)]
pub struct Staged {
    pub ops: Vec<(u32, Op)>,
    pub refused: BTreeMap<u32, Failure>,
    /// Contents of which only the beginning is embedded or indexed.
    pub truncated: u64,
    /// The embedder has made vectors for them, which exist nowhere else.
    pub is_embedded: bool,
    /// Due once they are written.
    pub repair: Repair<'static>,
}

impl MemoriesRoom {
    /// Does all that comes before the log, and writes nothing.
    pub fn stage<'a>(
        &'a self,
        space: &'a SpaceRecord,
        mut ops: Vec<(u32, Op)>,
        door: Door,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<Staged, Failure>> {
        Box::pin(async move {
            if space.text.is_none() {
                return Ok(Staged {
                    ops,
                    ..Staged::default()
                });
            }
            let reading = Reading::new(space, &Freshness::Linearizable, deadline);
            let checked = match door {
                Door::Atomic { exempt } => &mut ops[exempt..],
                Door::Batch | Door::Import => &mut ops[..],
            };
            let mut revisions = Box::pin(self.revise(&reading, checked, door)).await?;
            if matches!(door, Door::Atomic { .. })
                && let Some((_, why)) = revisions.refused.pop_first()
            {
                return Err(why);
            }
            ops.retain(|(index, _)| !revisions.refused.contains_key(index));
            let room = Box::pin(self.reserve_derived(&reading, &revisions.documents)).await?;
            let last_purges = match revisions.documents.iter().all(|it| it.chunks.is_empty()) {
                true => BTreeMap::new(),
                false => Box::pin(self.last_purges(&reading)).await?,
            };
            // The later chunks are embedded in the same call, because only a call that fails keeps the vectors that were paid for.
            let (indexes, mut ops): (Vec<u32>, Vec<Op>) = ops.into_iter().unzip();
            let mut starts = Vec::new();
            for revision in &mut revisions.documents {
                starts.push(ops.len());
                ops.append(&mut revision.chunks);
            }
            let mut prepared = Box::pin(self.prepare(space, ops, deadline)).await?;
            for (revision, start) in revisions.documents.iter_mut().zip(starts).rev() {
                revision.chunks = prepared.ops.split_off(start);
            }
            let mut repair = Repair {
                room,
                last_purges,
                ..Repair::default()
            };
            if !revisions.documents.is_empty() {
                repair.chunks.push(Chunks::Revised(revisions.documents));
            }
            (repair.chunks).extend(revisions.spreads.into_iter().map(Chunks::Spread));
            if !revisions.imported.is_empty() {
                let documents = revisions.imported.into_values().collect();
                repair.chunks.push(Chunks::Imported(documents));
            }
            Ok(Staged {
                ops: indexes.into_iter().zip(prepared.ops).collect(),
                refused: revisions.refused,
                truncated: prepared.truncated,
                is_embedded: prepared.embedded > 0,
                repair,
            })
        })
    }

    async fn reserve_derived(
        &self,
        reading: &Reading<'_>,
        revisions: &[Revision],
    ) -> Result<Option<Reservation>, Failure> {
        if revisions.is_empty() || !self.base.has_quota(reading.space) {
            return Ok(None);
        }
        let ids = BTreeSet::from_iter(revisions.iter().flat_map(|it| &it.derived).cloned());
        let positions = &mut Positions::default();
        let existing = self.base.existing(reading, ids.clone(), positions).await?;
        let mut added = Additions::default();
        ids.difference(&existing).for_each(|id| added.add(id, 1, 0));
        self.base
            .reserve_more(reading.space, &added)
            .await
            .map(Some)
    }

    /// Runs the repair of staged operations. Returns the token of their write, with the repair's writes in it.
    pub(super) async fn finish_staged(
        &self,
        space: &SpaceRecord,
        repair: (Repair<'_>, Intent),
        mut positions: Positions,
        deadline: Deadline,
    ) -> Result<v1::SessionToken, Failure> {
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let repaired = self.fulfil(&reading, repair, &mut positions).await;
        repaired.map_err(|cause| Failure::Incomplete {
            what: "the text was changed, but not all of its chunks and links",
            cause: cause.to_string(),
        })?;
        Ok(positions.token())
    }

    /// Writes operations that remove links to `targets`, and then forgets the names that are no longer used.
    pub(super) async fn write_unlinking(
        &self,
        reading: &Reading<'_>,
        ops: Vec<Op>,
        targets: Vec<MemoryHash>,
        positions: &mut Positions,
    ) -> Result<Vec<OpOutcome>, Failure> {
        let departure = self
            .departure_of(reading, ops.iter().filter_map(forgotten_by))
            .await?;
        self.settle_departure(reading, departure, false).await?;
        let repair = Repair::of_names(targets);
        let intent = self.intend(reading.space, &repair).await;
        let outcomes = self
            .write_all(reading.space, ops, reading.deadline, positions)
            .await?;
        self.fulfil(reading, (repair, intent), positions).await?;
        Ok(outcomes)
    }

    /// Takes the write of one memory all the way. Also says whether its content was truncated.
    pub(super) async fn write_memory(
        &self,
        space: &SpaceRecord,
        requester: Requester,
        op: Op,
        deadline: Deadline,
    ) -> Result<(OpOutcome, v1::SessionToken, bool), Failure> {
        let door = Door::Atomic { exempt: 0 };
        let mut staged = self.stage(space, vec![(0, op)], door, deadline).await?;
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let touched = self.before_write(&reading, &staged.ops).await?;
        let (_, op) = staged.ops.swap_remove(0);
        let mut intent = self.intend(space, &staged.repair).await;
        let written = self.base.write_one(space, requester, op, deadline).await;
        self.discard_if_refused(&mut intent, written.as_ref().err())
            .await;
        let (outcome, mut token) = written?;
        if space.text.is_some() && matches!(outcome, OpOutcome::Remembered { .. }) {
            let positions = Positions::from_token(Some(token))?;
            let finished = self.finish_staged(space, (staged.repair, intent), positions, deadline);
            token = finished.await?;
        } else {
            self.discard(&mut intent).await;
        }
        if matches!(outcome, OpOutcome::Remembered { .. }) && !touched.is_empty() {
            let mut positions = Positions::from_token(Some(token))?;
            self.follow(&reading, touched, &mut positions).await?;
            token = positions.token();
        }
        Ok((outcome, token, staged.truncated > 0))
    }
}
