//! The phases of a change of model in the cluster map (ADR 0025).

use engram_core::command::ReembedPhase;
use engram_core::types::{SpaceConfig, SpaceId};

use super::{Outcome, space_of};
use crate::control::command::{ControlOutcome, ControlRefusal};
use crate::control::map::{ClusterMap, ReembedTarget, Reembedding, SpaceRecord, TextSettings};

fn conflict(reason: String) -> Outcome {
    Err(ControlRefusal::Conflict { reason })
}

/// Starting the change that is under way again clears its failure.
pub(super) fn start(map: &mut ClusterMap, id: SpaceId, target: &ReembedTarget) -> Outcome {
    let (round, analyser) = (map.index, map.newest_analyser());
    let space = space_of(map, id)?;
    super::splits::check_not_splitting(space, "change its model")?;
    let invalid = |reason: String| ControlRefusal::InvalidConfig { reason };
    if target.dimension == 0 || target.model.is_empty() {
        return Err(invalid(
            "the embedder has no dimension or no identity".into(),
        ));
    }
    (target.config(&space.config).check()).map_err(|error| invalid(error.to_string()))?;
    match space.reembedding() {
        None if space.has_embedder(&target.embedder, &target.model) => {}
        Some(job) if job.phase == ReembedPhase::Cancelling => {
            return conflict("the last change of model is still being cancelled".into());
        }
        Some(job) if !job.is_to(&target.embedder, &target.model) => {
            let embedder = &job.target.embedder;
            return conflict(format!(
                "the space is being re-embedded with {embedder:?}; wait for that, or cancel it with engram space reembed --cancel"
            ));
        }
        Some(job) if job.phase != ReembedPhase::Staging => {}
        None | Some(_) => {
            super::history::check_unpinned(space, "change its model")?;
            let text = space.text.get_or_insert_with(|| TextSettings {
                analyser,
                ..TextSettings::default()
            });
            text.reembedding = Some(Reembedding {
                target: target.clone(),
                round,
                phase: ReembedPhase::Staging,
                failure: String::new(),
            });
        }
    }
    Ok(ControlOutcome::Done)
}

pub(super) fn cancel(map: &mut ClusterMap, id: SpaceId) -> Outcome {
    match space_of(map, id)?.reembedding().map(|job| (job.round, job.phase)) {
        None | Some((_, ReembedPhase::Cancelling)) => Ok(ControlOutcome::Done),
        Some((_, ReembedPhase::Switching)) => Err(ControlRefusal::NotPossible {
            reason: "the space is already switching to the new model; when it has, re-embed it with the old one".into(),
        }),
        Some((round, _)) => advance(map, id, round, Some(ReembedPhase::Cancelling), ""),
    }
}

/// Ends `round`, and begins one in the `next` phase. Without one, the change is over.
pub(super) fn advance(
    map: &mut ClusterMap,
    id: SpaceId,
    round: u64,
    next: Option<ReembedPhase>,
    failure: &str,
) -> Outcome {
    use ReembedPhase::{Cancelling, Sealed, Staging, Switching};
    let index = map.index;
    let SpaceRecord { config, text, .. } = space_of(map, id)?;
    let moved_on = || conflict("the change of model has moved on".into());
    let Some(text) = text else {
        return moved_on();
    };
    let Some(job) = text.reembedding.as_mut().filter(|job| job.round == round) else {
        return moved_on();
    };
    match (job.phase, next) {
        (Staging | Sealed, Some(phase @ (Staging | Sealed | Cancelling)))
        | (Sealed, Some(phase @ Switching)) => {
            (job.round, job.phase) = (index, phase);
            failure.clone_into(&mut job.failure);
        }
        (Switching, None) => {
            *config = job.target.config(config);
            text.embedder = Some(job.target.embedder.clone());
            (text.is_reembedded, text.reembedding) = (true, None);
        }
        (Cancelling, None) => text.reembedding = None,
        (phase, next) => return conflict(format!("{next:?} cannot follow {phase:?}")),
    }
    Ok(ControlOutcome::Done)
}

impl ReembedTarget {
    /// The configuration of a space after the change.
    #[must_use]
    pub fn config(&self, before: &SpaceConfig) -> SpaceConfig {
        SpaceConfig {
            dimension: self.dimension,
            embedding_model: self.model.clone(),
            ..before.clone()
        }
    }
}

impl Reembedding {
    #[must_use]
    pub(crate) fn is_to(&self, embedder: &str, model: &str) -> bool {
        self.target.embedder == embedder && self.target.model == model
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::apply::apply;
    use crate::control::wire::{decode_command, encode_command};
    use crate::control::{ControlCommand, samples};

    const SPACE: SpaceId = SpaceId(1);

    /// Through the bytes of the command and of the map.
    fn run(map: &mut ClusterMap, command: &ControlCommand) -> Outcome {
        let reply = apply(map, &decode_command(&encode_command(command)).unwrap());
        assert_eq!(ClusterMap::decode(&map.encode()).as_ref(), Ok(&*map));
        reply.outcome
    }

    fn start_with(embedder: &str) -> ControlCommand {
        let target = ReembedTarget {
            embedder: embedder.into(),
            model: format!("{embedder}@1"),
            dimension: 7,
            drops_vectors: true,
            total: 3,
        };
        ControlCommand::StartReembed {
            space: SPACE,
            target,
        }
    }

    fn started() -> ClusterMap {
        let mut map = ClusterMap::default();
        let create = ControlCommand::CreateSpace(samples::space("s", &[&[1]]));
        for command in [samples::init(), create, start_with("new")] {
            run(&mut map, &command).unwrap();
        }
        map
    }

    fn step(map: &ClusterMap, next: Option<ReembedPhase>) -> ControlCommand {
        ControlCommand::AdvanceReembed {
            space: SPACE,
            round: map.spaces[&SPACE].reembedding().unwrap().round,
            next,
            failure: String::new(),
        }
    }

    fn go(map: &mut ClusterMap, next: Option<ReembedPhase>) -> Outcome {
        run(map, &step(map, next))
    }

    #[test]
    fn the_space_takes_the_model_after_the_seal_and_the_switch() {
        let mut map = started();
        assert!(go(&mut map, Some(ReembedPhase::Switching)).is_err());
        assert!(run(&mut map, &start_with("other")).is_err());
        go(&mut map, Some(ReembedPhase::Sealed)).unwrap();
        go(&mut map, Some(ReembedPhase::Switching)).unwrap();
        assert!(run(&mut map, &ControlCommand::CancelReembed { space: SPACE }).is_err());
        assert_eq!(map.spaces[&SPACE].embedder(), None);
        go(&mut map, None).unwrap();
        run(&mut map, &start_with("new")).unwrap();
        let space = &map.spaces[&SPACE];
        assert!(space.has_embedder("new", "new@1") && space.is_reembedded());
        assert_eq!((space.config.dimension, space.reembedding()), (7, None));
    }

    #[test]
    fn a_driver_cannot_switch_what_was_cancelled_meanwhile() {
        let mut map = started();
        let config = map.spaces[&SPACE].config.clone();
        go(&mut map, Some(ReembedPhase::Sealed)).unwrap();
        let late = step(&map, Some(ReembedPhase::Switching));
        run(&mut map, &ControlCommand::CancelReembed { space: SPACE }).unwrap();
        assert!(run(&mut map, &late).is_err());
        go(&mut map, None).unwrap();
        let space = &map.spaces[&SPACE];
        assert_eq!((&space.config, space.reembedding()), (&config, None));
    }
}
