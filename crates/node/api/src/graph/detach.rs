//! Removes the associations that point to memories, on every partition (ADR 0022).

use std::collections::BTreeSet;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::command::{Detach, Op, OpOutcome};
use engram_core::types::{HashSlot, MemoryHash};
use engram_core::walk::Ask;
use futures::future::join_all;

use super::{GraphRoom, walk};
use crate::base::failure::Failure;
use crate::base::input::Requester;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::base::writes::{only_outcome, unfit, write_of};

/// What to detach, and under which request.
pub(crate) struct Detaching<'a> {
    pub space: &'a SpaceRecord,
    pub requester: Requester,
    pub targets: BTreeSet<MemoryHash>,
    pub purge: bool,
    pub deadline: Deadline,
}

impl GraphRoom {
    /// The number of associations removed. `positions` gets the partitions that had any.
    pub(crate) async fn detach(
        &self,
        detaching: &Detaching<'_>,
        positions: &mut Positions,
    ) -> Result<u64, Failure> {
        let places = detaching.space.partitions.iter();
        let ends = join_all(places.map(|place| self.detach_in(detaching, *place, 1))).await;
        let mut total = 0;
        for end in ends {
            let (removed, position) = end.map_err(|cause| Failure::Incomplete {
                what: "not all incoming associations were removed",
                cause: cause.to_string(),
            })?;
            if removed > 0 {
                total += removed;
                positions.join(&position);
            }
        }
        Ok(total)
    }

    /// Detaches memories under a request of its own. It writes nothing unless a memory points to one of them.
    pub(crate) async fn detach_if_needed(
        &self,
        reading: &Reading<'_>,
        targets: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        if targets.is_empty() {
            return Ok(());
        }
        let asks = Vec::from_iter(reading.space.partitions.iter().map(|place| Ask {
            partition: place.id,
            own: Vec::new(),
            out_edges: false,
            into: targets.to_vec(),
            edges_max: 1,
        }));
        let rules = walk::Rules {
            relations: Vec::new(),
            filter: String::new(),
            now_millis: self.base.seams().clock.wall_millis(),
            decay: None,
        };
        let answers = self.read_round(reading, &rules, &asks, positions).await?;
        if answers.iter().all(|it| it.edges.is_empty() && !it.is_cut) {
            return Ok(());
        }
        let detaching = Detaching {
            space: reading.space,
            requester: self.base.requester(None)?,
            targets: targets.iter().copied().collect(),
            purge: false,
            deadline: reading.deadline,
        };
        self.detach(&detaching, positions).await.map(drop)
    }

    /// Detaches memories that are about to be purged, under a request of its own.
    pub(crate) async fn detach_for_purge(
        &self,
        reading: &Reading<'_>,
        targets: BTreeSet<MemoryHash>,
    ) -> Result<(), Failure> {
        if targets.is_empty() {
            return Ok(());
        }
        let detaching = Detaching {
            space: reading.space,
            requester: self.base.requester(None)?,
            targets,
            purge: true,
            deadline: reading.deadline,
        };
        self.detach(&detaching, &mut Positions::default()).await?;
        Ok(())
    }

    /// Step n is operation n of the request, so a repeated request repeats no step, and a delayed
    /// step cannot remove what was written after the request had its answer.
    async fn detach_in(
        &self,
        detaching: &Detaching<'_>,
        place: PartitionRecord,
        mut step: u32,
    ) -> Result<(u64, Positions), Failure> {
        let op = Op::Detach(Detach {
            slot: HashSlot(place.slots.start),
            targets: detaching.targets.clone(),
            purge: detaching.purge,
        });
        let mut total = 0;
        loop {
            let write = write_of(detaching.requester, vec![(step, op.clone())]);
            let applied = match self
                .base
                .router()
                .write(place, write, detaching.deadline)
                .await
            {
                Ok(applied) => applied,
                Err(error) => {
                    let mut positions = Positions::default();
                    for child in self.base.router().successors(place.id).ok_or(error)? {
                        let (removed, position) =
                            Box::pin(self.detach_in(detaching, child, step)).await?;
                        total += removed;
                        positions.join(&position);
                    }
                    return Ok((total, positions));
                }
            };
            step += 1;
            let (removed, complete) = match only_outcome(place.id, applied.outcomes)? {
                OpOutcome::Detached { removed, complete } => (removed, complete),
                other => return Err(unfit(&other)),
            };
            total += removed;
            if complete {
                return Ok((total, Positions::written(place.id, applied.sequence)));
            }
        }
    }
}
