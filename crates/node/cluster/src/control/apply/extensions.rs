//! Applying changes of a space's consolidation schedule, refractory period and codes.

use std::sync::Arc;

use engram_core::limits::MOVED_IDS_MAX;
use engram_core::transaction::Numbering;
use engram_core::types::SpaceId;

use super::{Outcome, not_possible, space_of};
use crate::control::extensions::{ExtensionChange, RESTORES_PER_SPACE_MAX, Restore};
use crate::control::{ClusterMap, ControlOutcome, ControlRefusal};

pub(super) fn change(map: &mut ClusterMap, id: SpaceId, change: &ExtensionChange) -> Outcome {
    let space = space_of(map, id)?;
    let extensions = Arc::make_mut(&mut space.extensions);
    match change {
        ExtensionChange::SetRefractory(millis) => extensions.refractory_millis = *millis,
        ExtensionChange::SetCodes(codes) => super::change_family(map, id, |member| {
            let config = &mut member.config;
            if config.index.codes() != *codes {
                config.index = config.index.with_codes(*codes, config.metric);
            }
        }),
        ExtensionChange::SetProtected(is_protected) => extensions.is_protected = *is_protected,
        ExtensionChange::KeepLongIds => renumber(map, id, &Numbering::default())?,
        ExtensionChange::Renumber(added) => renumber(map, id, added)?,
        ExtensionChange::NoteConsolidated => extensions.was_consolidated = true,
        ExtensionChange::SetSchedule(schedule) => {
            extensions
                .last_run
                .take_if(|_| extensions.schedule != *schedule);
            (extensions.schedule, extensions.is_schedule_paused) = (schedule.clone(), false);
        }
        ExtensionChange::SetPausedSchedule(schedule) => {
            (extensions.schedule, extensions.is_schedule_paused) = (Some(schedule.clone()), true);
            extensions.last_run = None;
        }
        ExtensionChange::BeginRestore(restore) => begin_restore(&mut extensions.restores, restore)?,
        ExtensionChange::FinishRestore(restore) => {
            extensions.restores.retain(|it| it.run != restore.run);
            if extensions
                .restores
                .iter()
                .any(|it| it.scope == restore.scope)
            {
                return not_possible("another command has taken over this restore");
            }
        }
        ExtensionChange::FinishRun(schedule, run) => {
            if extensions.schedule.as_ref() == Some(schedule) {
                extensions.last_run = Some(run.clone());
            }
        }
    }
    Ok(ControlOutcome::Done)
}

fn renumber(map: &mut ClusterMap, id: SpaceId, added: &Numbering) -> Result<(), ControlRefusal> {
    let mut numbering = Arc::clone(&space_of(map, id)?.extensions.numbering);
    let own = Arc::make_mut(&mut numbering);
    own.is_short &= added.is_short;
    own.moved.extend(&added.moved);
    if own.moved.len() > MOVED_IDS_MAX {
        let reason = format!(
            "a space can have at most {MOVED_IDS_MAX} nodes and relationships whose id() an older one has; use other element ids"
        );
        return Err(ControlRefusal::Limit { reason });
    }
    super::change_family(map, id, |member| {
        Arc::make_mut(&mut member.extensions).numbering = Arc::clone(&numbering);
    });
    Ok(())
}

/// The restore of a whole space begins only with its creation.
fn begin_restore(restores: &mut Vec<Restore>, new: &Restore) -> Result<(), ControlRefusal> {
    let is_in_the_way = |it: &Restore| it.scope.is_empty() || it.scope == new.scope;
    match restores.iter().position(is_in_the_way) {
        Some(at) if (&restores[at].scope, &restores[at].source) == (&new.scope, &new.source) => {
            restores[at].run = new.run;
        }
        Some(at) => {
            return not_possible(format!(
                "the restore of {} is unfinished",
                restores[at].origin
            ));
        }
        None if new.scope.is_empty() => return not_possible("the space has no unfinished restore"),
        None if restores.len() >= RESTORES_PER_SPACE_MAX => {
            let reason =
                format!("a space can have at most {RESTORES_PER_SPACE_MAX} unfinished restores");
            return Err(ControlRefusal::Limit { reason });
        }
        None => restores.push(new.clone()),
    }
    Ok(())
}

/// A restore cannot rebuild a branch that was dropped, so no command may continue it.
pub(super) fn abandon_restore(map: &mut ClusterMap, member: SpaceId) {
    super::change_family(map, member, |it| {
        if it.extensions.restores.iter().any(|it| it.scope.is_empty()) {
            Arc::make_mut(&mut it.extensions).restores[0].source.clear();
        }
    });
}

/// Gives a space that was just created its refractory period and its restore; one that existed must have that period.
pub(super) fn of_new_space(
    map: &mut ClusterMap,
    created: ControlOutcome,
    (millis, restore): (u64, Option<&Restore>),
) -> Outcome {
    let ControlOutcome::SpaceCreated { space, existed } = created else {
        return Ok(created);
    };
    match map.spaces.get(&space).filter(|_| existed) {
        Some(existing) if existing.extensions.refractory_millis != millis => {
            let actual = existing.extensions.refractory_millis;
            let reason = format!("its refractory period is {actual} ms, not {millis} ms");
            Err(ControlRefusal::SpaceExistsDifferent { reason })
        }
        Some(_) => Ok(created),
        None => {
            let extensions = Arc::make_mut(&mut space_of(map, space)?.extensions);
            extensions.refractory_millis = millis;
            extensions.restores = Vec::from_iter(restore.cloned());
            Ok(created)
        }
    }
}
