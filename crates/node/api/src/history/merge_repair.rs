//! The last step of a merge job: repairs what spans partitions, which merge each subject by itself.
//!
//! It needs only what the job and history hold, and can be repeated, so whoever drives the job does it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_cluster::control::{MergeJob, Point, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::derivation::is_name_id;
use engram_core::history::{Cursor, MergeKind};
use engram_core::text::is_name_link;
use engram_core::types::Sequence;

use super::HistoryRoom;
use super::merge_plan::Plan;
use crate::base::failure::Failure;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::memories::consolidate::lineage::MergeSides;
use crate::memories::documents::Merged;
use crate::memories::pipeline::{Chunks, Repair};
use crate::memories::purge::{key_of, removal_of, restoration_of};

fn as_of(space: &SpaceRecord, cursor: Cursor) -> SpaceRecord {
    let mut space = space.clone();
    space.as_of = Some(Arc::new(Point { cursor, pin: None }));
    space
}

impl HistoryRoom {
    /// Only the call that has started the job has its plan.
    pub(super) async fn repair_merged(
        &self,
        (space, job): (&SpaceRecord, &MergeJob),
        plan: Option<&Plan>,
        positions: &mut Positions,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        // Release 0.2 did not always note the target's state.
        let is_planned = job.parts.iter().all(|it| it.planned_at > Sequence(0));
        if job.source == space.config.space || plan.is_none() && !is_planned {
            return Ok(());
        }
        let (target, source) = (
            linearizable(space, deadline),
            self.base.space_with_id(job.source)?,
        );
        let into_branch = space.parent().filter(|(parent, _)| *parent == job.source);
        let (parent, fork) = match (into_branch, source.parent()) {
            (Some((_, fork)), _) => (&source, fork),
            (None, Some((_, fork))) => (space, fork),
            (None, None) => return Ok(()),
        };
        let found;
        let plan = match plan {
            Some(plan) => plan,
            None => {
                found = self.resolved_by(&target, &job.parts).await?;
                &found
            }
        };
        let until = job.parts.iter().filter_map(|part| match part.kind {
            MergeKind::From((_, until)) => Some(until),
            MergeKind::Revert { .. } => None,
        });
        let before = job.parts.iter().map(|part| part.planned_at);
        let ours = as_of(space, self.base.cursor_of(space, None, before));
        let theirs = as_of(&source, self.base.cursor_of(&source, None, until));
        let fork = as_of(parent, fork.cursor.clone());
        let sides = MergeSides {
            ours: linearizable(&ours, deadline),
            theirs: linearizable(&theirs, deadline),
            fork: linearizable(&fork, deadline),
        };
        // The links to a name follow from the documents.
        for id in plan.contested.iter().filter(|id| !is_name_id(id)) {
            Box::pin(self.reattach(&target, &sides, id, positions)).await?;
        }
        let dropped = job.parts.iter().flat_map(|part| &part.dropped);
        let unlinked = dropped.filter(|key| is_name_link(&key.relation));
        let unlinked = Vec::from_iter(BTreeSet::from_iter(unlinked.map(|key| key.from)));
        let repair = Repair::of_chunks(Chunks::Merged(Merged {
            sides: [&sides.ours, &sides.theirs],
            documents: &plan.documents,
            dropped: &unlinked,
        }));
        self.memories.repair(&target, repair, positions).await?;
        Box::pin(self.memories.settle_successors_merged(
            &target,
            &sides,
            &plan.contested,
            positions,
        ))
        .await?;
        if into_branch.is_some() {
            let documents = Vec::from_iter(plan.documents.iter().map(|it| it.id.clone()));
            Box::pin(self.memories.repeat_purges(&target, job.source, &documents)).await?;
        }
        Box::pin(self.memories.follow_merged(&target, &sides, positions)).await
    }

    /// If a change has won against a forget, its memory gets the incoming associations that the forget
    /// had detached.
    async fn reattach(
        &self,
        target: &Reading<'_>,
        sides: &MergeSides<'_>,
        id: &str,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let (ids, read) = ([id.to_owned()], &mut Positions::default());
        if self
            .base
            .existing(target, ids.clone(), read)
            .await?
            .is_empty()
        {
            return Ok(());
        }
        let winner = match self.base.existing(&sides.ours, ids, read).await?.is_empty() {
            true => &sides.theirs,
            false => &sides.ours,
        };
        let mut wanted = Box::pin(self.graph.associations_of(winner, id)).await?;
        wanted.retain(|edge| edge.from != id);
        let sources = Vec::from_iter(wanted.iter().map(|edge| edge.from.clone()));
        let sources = self.base.existing(target, sources, read).await?;
        let merged = Box::pin(self.graph.associations_of(target, id)).await?;
        let merged = BTreeMap::from_iter(merged.iter().map(|it| (key_of(it), it.evidence)));
        let mut ops = Vec::new();
        for edge in wanted.into_iter().filter(|it| sources.contains(&it.from)) {
            let held = merged.get(&key_of(&edge)).copied();
            match held {
                Some(evidence) if evidence >= edge.evidence => continue,
                // Only the observations that the forget had not seen are left.
                Some(_) => ops.push(removal_of(&edge)?),
                None => {}
            }
            ops.push(restoration_of(edge)?);
        }
        self.memories
            .write_all(target.space, ops, target.deadline, positions)
            .await
            .map(drop)
    }
}
