//! The merge base of a branch, which a backup reads and a restore pins again (ADR 0010).

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::{HistoryCommand, PinId};
use engram_core::partition::{MergedSide, RestorePin};
use engram_core::types::Sequence;
use engram_proto::v1;
use futures::future::try_join_all;

use super::HistoryRoom;
use crate::base::failure::{Failure, HistoryFailure, InputError};
use crate::base::past::POINT_SEPARATOR;
use crate::base::reads::linearizable;

const PARENT: usize = 0;
const BRANCH: usize = 1;

impl HistoryRoom {
    pub(crate) async fn get_merge_base(
        &self,
        request: v1::GetMergeBaseRequest,
        deadline: Deadline,
    ) -> Result<v1::MergeBase, Failure> {
        let (lines, _) = self.parent_and_branch(&request.space, deadline).await?;
        let reading = linearizable(&lines[BRANCH], deadline);
        let parts: Vec<([MergedSide; 2], Sequence)> = self
            .base
            .ask_all_history(&reading, &HistoryQuestion::MergedSides)
            .await?;
        let all = || parts.iter().map(|(sides, _)| sides);
        // The side that was merged last had by then taken all that it has taken from the other.
        let was_last = |line: &usize| all().all(|it| it[*line].taken <= it[*line].given);
        let is_whole = all().flatten().all(|side| !side.is_partial);
        let Some(source) = [BRANCH, PARENT]
            .into_iter()
            .find(was_last)
            .filter(|_| is_whole)
        else {
            return Ok(v1::MergeBase::default());
        };
        let mut base = v1::MergeBase {
            known: true,
            ..v1::MergeBase::default()
        };
        if parts
            .iter()
            .any(|(sides, fork)| sides[source].given > *fork)
        {
            let sequences = |line: usize| {
                all().map(move |it| match line == source {
                    true => it[line].given,
                    false => it[line].taken,
                })
            };
            let cursor = self.base.cursor_of(&lines[source], None, sequences(source));
            base.revision = format!("{}{POINT_SEPARATOR}{cursor}", lines[source].config.name);
            base.parent_sequences = sequences(PARENT).map(|it| it.0).collect();
            base.branch_sequences = sequences(BRANCH).map(|it| it.0).collect();
        }
        Ok(base)
    }

    pub(crate) async fn mark_restore(
        &self,
        request: v1::MarkRestoreRequest,
        deadline: Deadline,
    ) -> Result<v1::MarkRestoreResponse, Failure> {
        let (lines, fork) = self.parent_and_branch(&request.space, deadline).await?;
        let (marked, point): (&[usize], _) = match request.mark() {
            v1::RestoreMark::ParentAtBase => (&[PARENT], RestorePin::Base),
            v1::RestoreMark::BranchAtBase => (&[BRANCH], RestorePin::Base),
            v1::RestoreMark::Finished => (&[PARENT, BRANCH], RestorePin::End),
            v1::RestoreMark::Unspecified => return Err(InputError::Missing("a mark").into()),
        };
        for line in marked {
            let pin = [point.in_parent(fork), point.in_branch()][*line];
            let told = lines[*line].partitions.iter().map(async |place| {
                // A resumed restore repeats its last writes, so its end moves.
                if point == RestorePin::End {
                    self.command_history(*place, HistoryCommand::Unpin { pin }, deadline)
                        .await?;
                }
                self.command_history(*place, HistoryCommand::Pin { pin, at: None }, deadline)
                    .await
            });
            try_join_all(told).await?;
        }
        Ok(v1::MarkRestoreResponse {})
    }

    /// Both from one map, so that their partitions correspond, and the pin of the fork.
    async fn parent_and_branch(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<([SpaceRecord; 2], PinId), Failure> {
        let branch = self.base.space_with_history(name, deadline).await?;
        let map = self.base.router().map();
        let found = map.spaces.get(&branch.config.space).and_then(|branch| {
            let (parent, fork) = branch.parent()?;
            Some(([map.spaces.get(parent)?.clone(), branch.clone()], fork.pin))
        });
        let why = || format!("{:?} is not a branch", branch.config.name);
        found.ok_or_else(|| HistoryFailure::Invalid(why()).into())
    }
}
