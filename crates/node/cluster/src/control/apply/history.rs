//! Applies changes of retention, tags, branches and merges to the cluster map.

use std::sync::Arc;

use engram_core::limits::{BRANCH_DEPTH_MAX, PINS_PER_SPACE_MAX};
use engram_core::types::{PartitionId, SpaceConfig, SpaceId};

use super::splits::check_not_splitting;
use super::{Outcome, check_room, not_possible, space_of, take};
use crate::control::command::{ControlOutcome, ControlRefusal};
use crate::control::history::{
    BRANCH_SEPARATOR, FOREVER, HistoryChange, MergeJob, Pinned, SpaceHistory,
};
use crate::control::map::{ClusterMap, PartitionRecord, SpaceRecord};

fn history_of(map: &mut ClusterMap, id: SpaceId) -> Result<&mut SpaceHistory, ControlRefusal> {
    let SpaceRecord {
        config, history, ..
    } = space_of(map, id)?;
    match history {
        Some(history) => Ok(Arc::make_mut(history)),
        None => not_possible(format!("space {:?} keeps no history", config.name)),
    }
}

/// Refuses what would change records under a tag, a branch or a merge.
pub(super) fn check_unpinned(space: &SpaceRecord, what: &str) -> Result<(), ControlRefusal> {
    match space.history.as_ref().and_then(|history| history.holders()) {
        Some(why) => not_possible(format!(
            "space {:?} cannot {what}: {why}",
            space.config.name
        )),
        None => Ok(()),
    }
}

pub(super) fn check_drop(map: &ClusterMap, space: &SpaceRecord) -> Result<(), ControlRefusal> {
    let (name, id) = (&space.config.name, space.config.space);
    let Some(history) = &space.history else {
        return Ok(());
    };
    if history.parent.is_some() {
        check_not_splitting(space, "be dropped")?;
    }
    if let Some(branch) = history.branches.values().next() {
        return not_possible(format!(
            "space {name:?} has branches, such as {branch:?}; drop them first"
        ));
    }
    let parent = history
        .parent
        .as_ref()
        .and_then(|(parent, _)| map.spaces.get(parent));
    match parent
        .and_then(SpaceRecord::merge_job)
        .is_some_and(|job| job.source == id)
    {
        true => not_possible(format!(
            "branch {name:?} is being merged; wait for the merge to finish"
        )),
        false => Ok(()),
    }
}

/// The partitions of a branch are all dropped, so its parent can release the fork.
pub(super) fn release_fork(map: &mut ClusterMap, branch: &SpaceRecord) {
    if let Some((parent, fork)) = branch.parent()
        && let Ok(history) = history_of(map, *parent)
    {
        history.branches.remove(&fork.pin);
    }
}

pub(super) fn change(map: &mut ClusterMap, id: SpaceId, change: &HistoryChange) -> Outcome {
    let index = map.index;
    match change {
        HistoryChange::SetRetention(retention) => set_retention(space_of(map, id)?, *retention)?,
        HistoryChange::Reserve { now_millis } => {
            let history = idle_history(map, id)?;
            if history.reserved.len() + history.tags.len() + history.branches.len()
                >= PINS_PER_SPACE_MAX
            {
                let reason =
                    format!("a space can have at most {PINS_PER_SPACE_MAX} tags and branches");
                return Err(ControlRefusal::Limit { reason });
            }
            history.reserved.insert(index, *now_millis);
        }
        HistoryChange::Abandon(pin) => {
            history_of(map, id)?.reserved.remove(pin);
        }
        HistoryChange::DropTag(pin) => {
            let history = history_of(map, id)?;
            if history.merge.is_some() && history.is_named(*pin) {
                return not_possible("a merge or revert is being applied; wait for it to finish");
            }
            history.tags.retain(|_, tag| tag.pin != *pin);
        }
        HistoryChange::CreateTag(name, pinned) => {
            let history = history_of(map, id)?;
            if !history.is_named(pinned.pin) {
                check_reserved(history, pinned)?;
                if history.tags.contains_key(name) {
                    return not_possible(format!(
                        "tag {name:?} exists; drop it first, or choose another name"
                    ));
                }
                history.reserved.remove(&pinned.pin);
                history.tags.insert(name.clone(), pinned.clone());
            }
        }
        HistoryChange::CreateBranch(name, pinned) => create_branch(map, id, name, pinned)?,
        HistoryChange::StartMerge(job) => start_merge(map, id, job)?,
        HistoryChange::FinishMerge { job } => {
            history_of(map, id)?
                .merge
                .take_if(|running| running.id == *job);
        }
    }
    Ok(ControlOutcome::Done)
}

/// The history of a space that is not changing its model, which would start it again.
fn idle_history(map: &mut ClusterMap, id: SpaceId) -> Result<&mut SpaceHistory, ControlRefusal> {
    check_not_splitting(space_of(map, id)?, "get a tag, a branch or a merge")?;
    if space_of(map, id)?.reembedding().is_some() {
        return not_possible("the space is changing its model; wait for that to finish");
    }
    history_of(map, id)
}

fn set_retention(space: &mut SpaceRecord, retention: Option<u64>) -> Result<(), ControlRefusal> {
    match retention {
        _ if space.parent().is_some() => {
            return not_possible("a branch keeps all its changes until it is dropped");
        }
        Some(millis) => {
            Arc::make_mut(space.history.get_or_insert_default()).retention_millis = millis
        }
        None => {
            check_unpinned(space, "stop its history")?;
            space.history = None;
        }
    }
    Ok(())
}

fn check_reserved(history: &SpaceHistory, pinned: &Pinned) -> Result<(), ControlRefusal> {
    match history.reserved.contains_key(&pinned.pin) {
        true => Ok(()),
        false => Err(ControlRefusal::Conflict {
            reason: "the point was released before it got its name; repeat the call".into(),
        }),
    }
}

fn create_branch(
    map: &mut ClusterMap,
    id: SpaceId,
    name: &str,
    pinned: &Pinned,
) -> Result<(), ControlRefusal> {
    if history_of(map, id)?.is_named(pinned.pin) {
        return Ok(());
    }
    check_reserved(history_of(map, id)?, pinned)?;
    let parent = space_of(map, id)?.clone();
    let name = format!("{}{BRANCH_SEPARATOR}{name}", parent.root_name());
    if map.space(&name).is_some() {
        let reason = format!("{name:?}; drop it first, or choose another name");
        return Err(ControlRefusal::SpaceExistsDifferent { reason });
    }
    if map.being_dropped(&name).is_some() {
        return Err(ControlRefusal::SpaceBeingDropped { name });
    }
    let ancestors =
        std::iter::successors(Some(&parent), |space| map.spaces.get(&space.parent()?.0));
    if ancestors.count() > BRANCH_DEPTH_MAX {
        let reason = format!("branches can be nested at most {BRANCH_DEPTH_MAX} deep");
        return Err(ControlRefusal::Limit { reason });
    }
    // Otherwise one writer could use up the spaces of the whole cluster.
    if map.family(&parent).count() > PINS_PER_SPACE_MAX {
        let reason =
            format!("a space can have at most {PINS_PER_SPACE_MAX} branches, nested ones included");
        return Err(ControlRefusal::Limit { reason });
    }
    check_room(map, parent.partitions.len())?;
    let history = history_of(map, id)?;
    history.reserved.remove(&pinned.pin);
    history.branches.insert(pinned.pin, name.clone());
    let space = SpaceId(take(&mut map.next_space));
    let beside = |place: &PartitionRecord| PartitionRecord {
        id: PartitionId(take(&mut map.next_partition)),
        ..*place
    };
    let mut extensions = Arc::clone(&parent.extensions);
    let own = Arc::make_mut(&mut extensions);
    (own.splits, own.schedule, own.last_run, own.is_protected) = Default::default();
    (own.restores, own.is_schedule_paused) = Default::default();
    let branch = SpaceRecord {
        extensions,
        partitions: parent.partitions.iter().map(beside).collect(),
        config: SpaceConfig {
            space,
            name,
            ..parent.config
        },
        history: Some(Arc::new(SpaceHistory {
            parent: Some((id, pinned.clone())),
            ..SpaceHistory::new(FOREVER)
        })),
        ..parent
    };
    map.spaces.insert(space, branch);
    Ok(())
}

fn start_merge(map: &mut ClusterMap, id: SpaceId, job: &MergeJob) -> Result<(), ControlRefusal> {
    if space_of(map, job.source)?.partitions.len() != job.parts.len() {
        let reason = "the space has been split since the merge was planned; repeat the call".into();
        return Err(ControlRefusal::Conflict { reason });
    }
    let (index, history) = (map.index, idle_history(map, id)?);
    match &history.merge {
        Some(running) if running.nonce == job.nonce => {}
        Some(_) => {
            let reason =
                "another merge or revert is being applied to the space; repeat the call".into();
            return Err(ControlRefusal::Conflict { reason });
        }
        None => {
            let mut job = MergeJob {
                id: index,
                ..job.clone()
            };
            job.parts.iter_mut().for_each(|part| part.job = index);
            history.merge = Some(job);
        }
    }
    Ok(())
}
