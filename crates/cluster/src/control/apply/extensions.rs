//! Applying changes of a space's consolidation schedule, refractory period and codes.

use std::sync::Arc;

use engram_core::types::SpaceId;

use super::{Outcome, space_of};
use crate::control::extensions::ExtensionChange;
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
        ExtensionChange::KeepLongIds => super::change_family(map, id, |member| {
            Arc::make_mut(&mut member.extensions).has_short_ids = false;
        }),
        ExtensionChange::NoteConsolidated => extensions.was_consolidated = true,
        ExtensionChange::SetSchedule(schedule) if extensions.schedule == *schedule => {}
        ExtensionChange::SetSchedule(schedule) => {
            extensions.schedule.clone_from(schedule);
            extensions.last_run = None;
        }
        ExtensionChange::FinishRun(schedule, run) => {
            if extensions.schedule.as_ref() == Some(schedule) {
                extensions.last_run = Some(run.clone());
            }
        }
    }
    Ok(ControlOutcome::Done)
}

/// Gives a space that was just created its refractory period; one that existed must have it.
pub(super) fn with_refractory(
    map: &mut ClusterMap,
    created: ControlOutcome,
    millis: u64,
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
        None => change(map, space, &ExtensionChange::SetRefractory(millis)).map(|_| created),
    }
}
