//! The plan of a merge over all partitions: its conflicts, and the associations that it drops.

use std::collections::BTreeSet;

use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::HistoryQuestion;
use engram_core::history::{MergeSpec, Position};
use engram_core::partition::{AddedEdge, PlanPage};
use engram_core::types::{MemoryHash, MemoryId, Sequence};
use engram_proto::v1;
use futures::future::try_join_all;
use prost::Message as _;

use super::HistoryRoom;
use crate::base::failure::history::MERGE_CHANGES_MAX;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::reads::Reading;
use crate::memories::documents::MergedDocument;

/// Conflicts, and dropped associations, that a reply lists.
const MERGE_LISTED_MAX: usize = 1_000;
/// Bytes after which a reply lists no further conflict.
const MERGE_LISTED_BYTES: usize = 2 << 20;
/// Associations that one merge removes. Reads hide further ones, as after any forget.
const MERGE_DROPPED_MAX: usize = 16_384;

#[derive(Default)]
pub struct Plan {
    pub memories: u64,
    pub edges: u64,
    pub conflict_count: u64,
    pub open_conflict_count: u64,
    /// The open ones first.
    pub conflicts: Vec<v1::MergeConflict>,
    /// Among all conflicts, those of documents.
    pub documents: Vec<MergedDocument>,
    /// Among all conflicts, the memories that one side has forgotten.
    pub contested: Vec<String>,
    pub dropped_count: u64,
    pub dropped: Vec<v1::Edge>,
}

/// What one side has changed in one partition.
#[derive(Default)]
struct Part {
    plan: Plan,
    planned_at: Option<Sequence>,
    written: Vec<MemoryHash>,
    forgotten: Vec<MemoryHash>,
    added: Vec<AddedEdge>,
}

impl Plan {
    fn list(&mut self, conflicts: Vec<v1::MergeConflict>) {
        if conflicts.is_empty() {
            return;
        }
        self.conflicts.extend(conflicts);
        self.conflicts.sort_by_key(|conflict| conflict.resolved);
        self.conflicts.truncate(MERGE_LISTED_MAX);
        let (mut bytes, mut count) = (0, 0);
        self.conflicts.retain(|conflict| {
            (bytes, count) = (bytes + conflict.encoded_len(), count + 1);
            count == 1 || bytes <= MERGE_LISTED_BYTES
        });
    }

    fn add(&mut self, other: Self) {
        self.memories += other.memories;
        self.edges += other.edges;
        self.conflict_count += other.conflict_count;
        self.open_conflict_count += other.open_conflict_count;
        self.documents.extend(other.documents);
        self.contested.extend(other.contested);
        self.list(other.conflicts);
    }

    fn drop_edge(&mut self, edge: &AddedEdge, spec: &mut MergeSpec) {
        if spec.dropped.contains(&edge.key) {
            return;
        }
        if (self.dropped_count as usize) < MERGE_DROPPED_MAX {
            spec.dropped.insert(edge.key.clone());
        }
        self.dropped_count += 1;
        if self.dropped.len() < MERGE_LISTED_MAX {
            self.dropped.push(v1::Edge {
                from: edge
                    .from
                    .as_ref()
                    .map(MemoryId::to_string)
                    .unwrap_or_default(),
                to: edge.to.to_string(),
                relation: edge.key.relation.to_string(),
                ..v1::Edge::default()
            });
        }
    }
}

impl HistoryRoom {
    /// Plans each partition's part, and puts the associations to drop into it.
    pub(super) async fn plan_merge(
        &self,
        target: &Reading<'_>,
        specs: &mut [MergeSpec],
        is_revert: bool,
    ) -> Result<Plan, Failure> {
        let mut theirs = self
            .parts(target, specs, HistoryQuestion::Plan, &|_| {})
            .await?;
        let mut plan = Plan::default();
        for (part, spec) in theirs.iter_mut().zip(specs.iter_mut()) {
            plan.add(std::mem::take(&mut part.plan));
            spec.planned_at = part.planned_at.unwrap_or_default();
        }
        if is_revert
            || theirs
                .iter()
                .all(|part| part.added.is_empty() && part.forgotten.is_empty())
        {
            return Ok(plan);
        }
        let forgotten = |parts: &[Part]| -> BTreeSet<MemoryHash> {
            parts
                .iter()
                .flat_map(|part| &part.forgotten)
                .copied()
                .collect()
        };
        let has_end_in = |gone: &BTreeSet<MemoryHash>, edge: &AddedEdge| {
            gone.contains(&edge.key.from) || gone.contains(&edge.key.to)
        };
        let (by_theirs, added) = (
            forgotten(&theirs),
            theirs.iter().flat_map(|part| &part.added),
        );
        let mut ends = BTreeSet::from_iter(added.flat_map(|edge| [edge.key.from, edge.key.to]));
        for written in theirs.iter().flat_map(|part| &part.written) {
            ends.remove(written);
        }
        // The target may have changed far more than the source.
        let keep_relevant = |page: &mut PlanPage| {
            page.forgotten.retain(|memory| ends.contains(memory));
            page.added_edges.retain(|edge| has_end_in(&by_theirs, edge));
        };
        let ours = self
            .parts(target, specs, HistoryQuestion::OwnChanges, &keep_relevant)
            .await?;
        let by_ours = forgotten(&ours);
        for ((theirs, ours), spec) in theirs.iter().zip(&ours).zip(specs) {
            for edge in theirs
                .added
                .iter()
                .filter(|edge| has_end_in(&by_ours, edge))
            {
                plan.edges -= 1;
                plan.drop_edge(edge, spec);
            }
            for edge in &ours.added {
                plan.drop_edge(edge, spec);
            }
        }
        Ok(plan)
    }

    /// The conflicts of a merge that has been applied.
    pub(super) async fn resolved_by(
        &self,
        target: &Reading<'_>,
        specs: &[MergeSpec],
    ) -> Result<Plan, Failure> {
        let mut plan = Plan::default();
        for part in self
            .parts(target, specs, HistoryQuestion::Resolved, &|_| {})
            .await?
        {
            plan.add(part.plan);
        }
        Ok(plan)
    }

    async fn parts(
        &self,
        target: &Reading<'_>,
        specs: &[MergeSpec],
        question: fn(MergeSpec, Position) -> HistoryQuestion,
        trim: &(dyn Fn(&mut PlanPage) + Sync),
    ) -> Result<Vec<Part>, Failure> {
        let places = target.space.partitions.iter().zip(specs);
        try_join_all(places.map(|(place, spec)| self.part(target, *place, spec, question, trim)))
            .await
    }

    async fn part(
        &self,
        target: &Reading<'_>,
        place: PartitionRecord,
        spec: &MergeSpec,
        question: fn(MergeSpec, Position) -> HistoryQuestion,
        trim: &(dyn Fn(&mut PlanPage) + Sync),
    ) -> Result<Part, Failure> {
        let (mut part, mut next) = (Part::default(), Some(Position::default()));
        while let Some(from) = next {
            let question = question(spec.clone(), from);
            let (mut page, answer): (PlanPage, _) = self
                .base
                .ask_history(target, place, (&question, None))
                .await?;
            trim(&mut page);
            part.planned_at.get_or_insert(page.sequence);
            let conflicts = answer.conflicts.iter();
            let contested = conflicts.filter(|it| it.ours.is_some() != it.theirs.is_some());
            let contested = Vec::from_iter(contested.map(|it| it.id.clone()));
            part.plan.add(Plan {
                contested,
                memories: (page.written.len() + page.forgotten.len()) as u64,
                edges: page.changed_edges,
                conflict_count: answer.conflicts.len() as u64,
                open_conflict_count: answer.conflicts.iter().filter(|it| !it.resolved).count()
                    as u64,
                documents: Vec::from_iter(answer.conflicts.iter().filter_map(MergedDocument::of)),
                conflicts: answer.conflicts,
                ..Plan::default()
            });
            part.written.extend(page.written);
            part.forgotten.extend(page.forgotten);
            part.added.extend(page.added_edges);
            let held = part.written.len() + part.forgotten.len() + part.added.len();
            if held * target.space.partitions.len() > MERGE_CHANGES_MAX {
                return Err(HistoryFailure::TooManyChanges.into());
            }
            next = page.next;
        }
        Ok(part)
    }
}
