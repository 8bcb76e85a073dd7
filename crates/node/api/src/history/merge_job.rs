//! Drives a merge or revert that the cluster map holds. The call that started it does so, and after
//! any failure the leader of the control group. Partitions keep the progress, so both may at once.

use engram_cluster::control::{HistoryChange, MergeJob, PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, ReadError, WriteError};
use engram_core::history::{HistoryCommand, HistoryOutcome, MergeProgress, MergeSpec};
use engram_core::types::Sequence;
use futures::future::{join_all, try_join_all};

use super::HistoryRoom;
use super::merge_plan::Plan;
use crate::base::failure::Failure;
use crate::base::reads::unfit;
use crate::base::token::Positions;

#[derive(Default)]
pub struct Applied {
    pub memories: u64,
    pub edges: u64,
    pub open_conflicts: u64,
    pub positions: Positions,
    /// Why the job has ended without its repairs.
    pub unrepaired: Option<String>,
}

/// Whether another attempt may succeed. Any other failure would keep the job in the map for ever.
fn is_passing(failure: &Failure) -> bool {
    matches!(
        failure,
        Failure::Read(ReadError::Unavailable { .. } | ReadError::Behind { .. })
            | Failure::Write(
                WriteError::NotApplied { .. }
                    | WriteError::Unknown { .. }
                    | WriteError::Overloaded { .. }
            )
            | Failure::Control(_)
            | Failure::Busy { .. }
            | Failure::Incomplete { .. }
    )
}

impl HistoryRoom {
    /// Adds to `applied` what the whole job has done. The repairs start anew with each attempt, so they
    /// have a deadline of their own.
    pub(super) async fn drive_merge(
        &self,
        (space, job): (&SpaceRecord, &MergeJob),
        plan: Option<&Plan>,
        applied: &mut Applied,
        [deadline, repair_by]: [Deadline; 2],
    ) -> Result<(), Failure> {
        let parts = || space.partitions.iter().copied().zip(&job.parts);
        let finish = HistoryChange::FinishMerge { job: job.id };
        let merged =
            join_all(parts().map(|(place, spec)| self.merge_part(place, spec, deadline))).await;
        // A part that has lost its history can never go on, so the job ends with the other parts.
        let is_lost = |part: &Result<_, Failure>| matches!(part, Err(Failure::History(_)));
        if merged.iter().any(is_lost) && merged.iter().all(|part| part.is_ok() || is_lost(part)) {
            self.change_history(space, finish.clone(), deadline).await?;
        }
        let merged: Vec<_> = merged.into_iter().collect::<Result<_, _>>()?;
        if merged
            .iter()
            .all(|(progress, _)| progress.open_conflicts == 0)
        {
            let dropping = parts().filter(|(_, spec)| !spec.dropped.is_empty());
            let dropping = dropping.map(async |(place, spec)| {
                let command = HistoryCommand::DropEdges(spec.clone());
                let (_, sequence) = self.command_history(place, command, deadline).await?;
                Ok::<_, Failure>(Positions::written(place.id, sequence))
            });
            try_join_all(dropping)
                .await?
                .iter()
                .for_each(|it| applied.positions.join(it));
            // Another driver may have finished meanwhile, and users may have written since.
            let now = self.base.current_space(space)?;
            if now.merge_job().is_some_and(|it| it.id == job.id) {
                let repair =
                    self.repair_merged((space, job), plan, &mut applied.positions, repair_by);
                match Box::pin(repair).await {
                    Err(failure) if is_passing(&failure) => return Err(failure),
                    Err(failure) => {
                        tracing::warn!(space = space.config.name, %failure, "a merge ends without its repairs");
                        applied.unrepaired = Some(failure.to_string());
                    }
                    Ok(()) => {}
                }
            }
        }
        Box::pin(self.base.align_schema(space.config.space, repair_by)).await?;
        self.change_history(space, finish, repair_by).await?;
        for ((place, _), (progress, sequence)) in parts().zip(merged) {
            applied
                .positions
                .join(&Positions::written(place.id, sequence));
            if progress.job != job.id {
                // A later job has replaced the counts, so only a new plan can rule conflicts out.
                applied.open_conflicts += 1;
            } else {
                applied.memories += progress.memories;
                applied.edges += progress.edges;
                applied.open_conflicts += progress.open_conflicts;
            }
        }
        Ok(())
    }

    async fn merge_part(
        &self,
        place: PartitionRecord,
        spec: &MergeSpec,
        deadline: Deadline,
    ) -> Result<(MergeProgress, Sequence), Failure> {
        loop {
            let applied = self
                .command_history(place, HistoryCommand::Merge(spec.clone()), deadline)
                .await?;
            let (HistoryOutcome::Merged(progress), sequence) = applied else {
                return Err(unfit("a merge"));
            };
            if progress.job != spec.job || progress.next.is_none() {
                return Ok((progress, sequence));
            }
        }
    }
}
