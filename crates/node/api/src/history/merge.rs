//! Merge and revert: validate, plan, start the job and wait for it.

use engram_cluster::control::{ControlRefusal, HistoryChange, MergeJob, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::history::{EdgeConflict, HistoryCommand, MergeKind, MergeSpec, Policy};
use engram_core::scope::Scope;
use engram_core::types::{MemoryHash, MemoryId, SpaceId};
use engram_proto::convert::{choice_from_api, policy_from_api};
use engram_proto::v1::{self, merge_response::State};
use futures::future::join_all;

use super::HistoryRoom;
use super::merge_job::Applied;
use super::merge_plan::Plan;
use crate::base::failure::{Failure, HistoryFailure};
use crate::base::input;
use crate::base::past::POINT_SEPARATOR;
use crate::base::reads::linearizable;
use crate::base::views::unavailable;

const MERGE_RULES_MAX: usize = 256;
const MERGE_RESOLUTIONS_MAX: usize = 4_096;
/// Longest field of a rule, in bytes.
const MERGE_FIELD_BYTES_MAX: usize = 1_024;

/// A merge or revert that has passed validation.
struct Merging {
    target: SpaceRecord,
    source: SpaceId,
    /// In slot order.
    specs: Vec<MergeSpec>,
    dry_run: bool,
    max_conflicts: Option<u64>,
    /// What the job before it did, if this call had to finish one.
    applied: Applied,
    /// False if it is known that the result has no unique constraints.
    may_have_constraints: bool,
}

/// One policy for each partition of the target, in slot order.
fn policies(request: &v1::MergeRequest, target: &SpaceRecord) -> Result<Vec<Policy>, Failure> {
    input::at_most("rules", "rules", request.rules.len(), MERGE_RULES_MAX)?;
    input::at_most(
        "resolutions",
        "ids",
        request.resolutions.len(),
        MERGE_RESOLUTIONS_MAX,
    )?;
    for rule in &request.rules {
        input::at_most(
            "a rule's field",
            "bytes",
            rule.field.len(),
            MERGE_FIELD_BYTES_MAX,
        )?;
    }
    let policy = policy_from_api(&request.rules, &[]).map_err(HistoryFailure::InvalidRule)?;
    let mut policies = vec![policy; target.partitions.len()];
    for resolution in &request.resolutions {
        let choice = choice_from_api(resolution.choice).map_err(HistoryFailure::InvalidRule)?;
        // Ids can hold arrows too, so the name of an association does not tell its partition.
        let parts = match EdgeConflict::may_be_named(&resolution.id) {
            true => 0..=policies.len() - 1,
            false => {
                let part = part_of(
                    target,
                    &input::memory_id("a resolution's id", &resolution.id)?,
                );
                part..=part
            }
        };
        let hash = MemoryHash::of(&resolution.id);
        for policy in &mut policies[parts] {
            policy.by_memory.insert(hash, choice);
        }
    }
    Ok(policies)
}

fn part_of(space: &SpaceRecord, id: &MemoryId) -> usize {
    let slot = id.hash_slot().0;
    space
        .partitions
        .partition_point(|place| place.slots.end <= slot)
}

fn response(state: State, plan: Plan, applied: Option<&Applied>) -> v1::MergeResponse {
    v1::MergeResponse {
        state: state.into(),
        memories: applied.map_or(plan.memories, |it| it.memories),
        edges: applied.map_or(plan.edges, |it| it.edges),
        conflict_count: plan.conflict_count,
        open_conflict_count: plan.open_conflict_count,
        conflicts: plan.conflicts,
        dropped_edge_count: plan.dropped_count,
        dropped_edges: plan.dropped,
        token: applied.map(|it| it.positions.token()),
    }
}

impl HistoryRoom {
    pub(crate) async fn merge(
        &self,
        request: v1::MergeRequest,
        deadline: Deadline,
    ) -> Result<v1::MergeResponse, Failure> {
        let writer = self.base.requester(request.request.as_ref())?.client;
        let target = self
            .base
            .space_with_history(&request.target, deadline)
            .await?;
        let mut policies = policies(&request, &target)?;
        policies.iter_mut().for_each(Policy::combine_schemas);
        let (source, until) = self.base.resolved(&request.source, deadline).await?;
        let is_branch_of = |one: &SpaceRecord, other: &SpaceRecord| {
            one.parent()
                .is_some_and(|(parent, _)| *parent == other.config.space)
        };
        if !is_branch_of(&source, &target) && !is_branch_of(&target, &source) {
            let (source, target) = (&source.config.name, &target.config.name);
            let why = format!(
                "a merge takes a branch and its parent, which {source:?} and {target:?} are not"
            );
            return Err(HistoryFailure::Invalid(why).into());
        }
        let Some(applied) = self
            .finish_earlier(
                &target,
                (source.config.space, None),
                request.dry_run,
                deadline,
            )
            .await?
        else {
            return Ok(response(State::Running, Plan::default(), None));
        };
        let specs = source
            .partitions
            .iter()
            .zip(policies)
            .map(|(place, policy)| {
                MergeSpec::new(
                    MergeKind::From((place.id, until.sequence(place.id))),
                    policy,
                    writer,
                )
            });
        let merging = Merging {
            may_have_constraints: self.memories.has_schema(&target, deadline).await?
                || self.memories.has_schema(&source, deadline).await?,
            specs: specs.collect(),
            target,
            source: source.config.space,
            dry_run: request.dry_run,
            max_conflicts: request.max_conflicts,
            applied,
        };
        Box::pin(self.plan_and_apply(merging, deadline)).await
    }

    pub(crate) async fn revert(
        &self,
        request: v1::RevertRequest,
        deadline: Deadline,
    ) -> Result<v1::MergeResponse, Failure> {
        let writer = self.base.requester(request.request.as_ref())?.client;
        if !request.revision.contains(POINT_SEPARATOR) {
            let why = "a revert needs a point to go back to, as in notes:v1".into();
            return Err(HistoryFailure::Invalid(why).into());
        }
        let (reverted, to) = self.base.resolved(&request.revision, deadline).await?;
        let mut policy = Policy::default();
        if let Some(scope) = reverted.scope() {
            policy.confine_to(scope);
        }
        // A job has a part for each partition of its space.
        let target = match reverted.scope() {
            Some(_) => self.base.space_with_id(reverted.config.space)?,
            None => reverted.clone(),
        };
        let source = (target.config.space, reverted.scope());
        let Some(applied) = self
            .finish_earlier(&target, source, request.dry_run, deadline)
            .await?
        else {
            return Ok(response(State::Running, Plan::default(), None));
        };
        self.base.check_kept(&reverted, &to, deadline).await?;
        let cut = Box::pin(self.base.cut_sequences(&target, deadline)).await?;
        let now = self.base.cursor_of(&target, None, cut.into_iter());
        if !reverted
            .partitions
            .iter()
            .all(|it| target.partitions.contains(it))
        {
            return Err(unavailable(
                reverted.partitions[0].id,
                "it has just been split".into(),
            ));
        }
        let specs = target.partitions.iter().map(|place| {
            let until = now.sequence(place.id);
            let to = match reverted.partitions.contains(place) {
                true => to.sequence(place.id),
                false => until,
            };
            MergeSpec::new(MergeKind::Revert { to, until }, policy.clone(), writer)
        });
        let merging = Merging {
            specs: specs.collect(),
            source: target.config.space,
            target,
            dry_run: request.dry_run,
            max_conflicts: None,
            may_have_constraints: true,
            applied,
        };
        Box::pin(self.plan_and_apply(merging, deadline)).await
    }

    /// Finishes the job that the target has, if any. What it did counts for this call if it has the
    /// same source and scope. `None`: it has the same ones, and goes on.
    async fn finish_earlier(
        &self,
        target: &SpaceRecord,
        (source, scope): (SpaceId, Option<&Scope>),
        dry_run: bool,
        deadline: Deadline,
    ) -> Result<Option<Applied>, Failure> {
        let (target, mut applied) = (
            self.base.confirmed_space(target, deadline).await?,
            Applied::default(),
        );
        let Some(job) = target.merge_job().filter(|_| !dry_run) else {
            return Ok(Some(applied));
        };
        let is_done = self
            .wait_for_job((&target, job), None, &mut applied, deadline)
            .await?;
        applied.open_conflicts = 0;
        let has_scope = job
            .parts
            .iter()
            .all(|it| it.policy.scope().as_ref() == scope);
        match (job.source == source && has_scope, is_done) {
            (true, _) => Ok(is_done.then_some(applied)),
            (false, true) => Ok(Some(Applied::default())),
            // RUNNING would promise that this call's merge finishes by itself, but it has not started.
            (false, false) => Err(Failure::Busy {
                what: "merges into one space",
                limit: 1,
            }),
        }
    }

    /// False if the job is not finished. It goes on without this call.
    async fn wait_for_job(
        &self,
        job: (&SpaceRecord, &MergeJob),
        plan: Option<&Plan>,
        applied: &mut Applied,
        deadline: Deadline,
    ) -> Result<bool, Failure> {
        let driven = self.drive_merge(job, plan, applied, [deadline; 2]).await;
        match driven {
            Ok(()) => applied.unrepaired.take().map_or(Ok(true), |cause| {
                Err(Failure::Incomplete {
                    what: "the merge is applied, but documents that both sides changed must be added again, and the purges of a branch repeated",
                    cause,
                })
            }),
            Err(cause @ Failure::History(_)) => Err(Failure::Incomplete {
                what: "the changes were applied only in part",
                cause: cause.to_string(),
            }),
            Err(failure) => {
                tracing::debug!(%failure, "a merge goes on without its call");
                Ok(false)
            }
        }
    }

    async fn plan_and_apply(
        &self,
        merging: Merging,
        deadline: Deadline,
    ) -> Result<v1::MergeResponse, Failure> {
        let Merging {
            target,
            source,
            mut specs,
            dry_run,
            max_conflicts,
            mut applied,
            may_have_constraints,
        } = merging;
        let (reading, is_revert) = (
            linearizable(&target, deadline),
            source == target.config.space,
        );
        let plan = match is_revert && !dry_run {
            true => Plan::default(),
            false => self.plan_merge(&reading, &mut specs, is_revert).await?,
        };
        let state = match max_conflicts {
            Some(max) if plan.conflict_count > max => State::Blocked,
            _ if plan.open_conflict_count > 0 => State::Conflicts,
            _ => State::Merged,
        };
        if state == State::Merged && may_have_constraints && !is_revert {
            // A refusal says that nothing was applied.
            if applied.memories + applied.edges > 0 {
                self.memories.check_stayed_unique(&target, deadline).await?;
            }
            (self
                .memories
                .check_merge_is_unique(&target, &specs, deadline))
            .await?;
        }
        if is_revert {
            Box::pin(
                self.memories
                    .check_revert_is_unique(&target, &specs, deadline),
            )
            .await?;
        }
        if dry_run {
            return Ok(response(state, plan, None));
        }
        if state != State::Merged {
            self.announce(&target, &specs, &plan, deadline).await?;
            return Ok(response(state, plan, Some(&applied)));
        }
        let nonce = self.base.seams().random_id();
        let _room = Box::pin(self.reserve_merge(&reading, &specs, nonce)).await?;
        let job = MergeJob {
            id: 0,
            nonce,
            source,
            parts: specs.clone(),
        };
        let index = self
            .change_history(&target, HistoryChange::StartMerge(job), deadline)
            .await
            .map_err(|failure| match failure {
                // The proposal may have been repeated after its job had run and another had begun.
                Failure::Refused(cause @ ControlRefusal::Conflict { .. }) => Failure::Incomplete {
                    what: "the merge may not have started",
                    cause: cause.to_string(),
                },
                failure => failure,
            })?;
        let running = self.base.current_space(&target)?;
        let is_done = match running.merge_job().filter(|job| job.nonce == nonce) {
            Some(job) => {
                self.wait_for_job((&running, job), Some(&plan), &mut applied, deadline)
                    .await?
            }
            // This node's map is behind, or another node has finished the job: a repetition tells.
            None => {
                tracing::debug!(index, "a merge that was started is not in the map");
                false
            }
        };
        if !is_done {
            return Ok(response(State::Running, plan, Some(&applied)));
        }
        if applied.open_conflicts == 0 {
            // The target may have taken a value since the check.
            if may_have_constraints {
                let changed = target.clone().narrowed_to(specs[0].policy.scope().as_ref());
                self.memories
                    .check_stayed_unique(&changed, deadline)
                    .await?;
            }
            return Ok(response(State::Merged, plan, Some(&applied)));
        }
        // The target has changed since the plan.
        Ok(
            match self.plan_merge(&reading, &mut specs, is_revert).await {
                Ok(rest) if rest.open_conflict_count > 0 => {
                    response(State::Conflicts, rest, Some(&applied))
                }
                _ => response(State::Running, plan, Some(&applied)),
            },
        )
    }

    /// Puts the listed conflicts of memories on the target's change feed.
    async fn announce(
        &self,
        target: &SpaceRecord,
        specs: &[MergeSpec],
        plan: &Plan,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let mut memories = vec![Vec::new(); specs.len()];
        let is_of_memory = |it: &&v1::MergeConflict| it.ours.is_some() || it.theirs.is_some();
        for conflict in plan.conflicts.iter().filter(is_of_memory) {
            let id = input::memory_id("a conflict's id", &conflict.id)?;
            memories[part_of(target, &id)].push(id.hash());
        }
        let parts = target.partitions.iter().zip(specs).zip(memories);
        let told =
            parts
                .filter(|(_, memories)| !memories.is_empty())
                .map(|((place, spec), memories)| {
                    self.command_history(
                        *place,
                        HistoryCommand::Announce(spec.clone(), memories),
                        deadline,
                    )
                });
        join_all(told)
            .await
            .into_iter()
            .try_for_each(|told| told.map(drop))
    }
}
