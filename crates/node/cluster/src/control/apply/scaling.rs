//! Applying changes of read replicas and automatic splits.

use std::sync::Arc;

use super::{Outcome, takes_replicas};
use crate::control::scaling::{ReaderState, Readers, Scaling, ScalingChange, ScalingSettings};
use crate::control::{ClusterMap, ControlOutcome, ControlRefusal};

/// Spaces of one cluster that have read replicas or split automatically.
const SCALING_SPACES_MAX: usize = 4_096;

fn scaling_of(map: &mut ClusterMap) -> &mut Scaling {
    &mut Arc::make_mut(&mut map.tenancy).scaling
}

pub(super) fn change(map: &mut ClusterMap, change: &ScalingChange) -> Outcome {
    match change {
        ScalingChange::Set {
            space,
            read_replicas,
            split_bytes,
        } => {
            let name = space.to_string();
            let record = map.spaces.get(space);
            let record = record.ok_or(ControlRefusal::UnknownSpace { name })?;
            if record.parent().is_some() {
                let root = record.root_name();
                let reason = format!("a branch has the layout of its space; alter {root:?}");
                return Err(ControlRefusal::NotPossible { reason });
            }
            let before = map.scaling_of(record);
            let settings = ScalingSettings {
                read_replicas: read_replicas.unwrap_or(before.read_replicas),
                split_bytes: split_bytes.unwrap_or(before.split_bytes),
            };
            let spaces = &mut scaling_of(map).spaces;
            if settings == ScalingSettings::default() {
                spaces.remove(space);
            } else if spaces.contains_key(space) || spaces.len() < SCALING_SPACES_MAX {
                spaces.insert(*space, settings);
            } else {
                let reason = format!(
                    "at most {SCALING_SPACES_MAX} spaces can have read replicas or automatic splits"
                );
                return Err(ControlRefusal::Limit { reason });
            }
        }
        ScalingChange::SetReaders(group, nodes) => {
            let before = Readers::from_iter(map.readers(*group));
            let state = |node| match before.get(&node) {
                Some(state) => Some((node, *state)),
                None => takes_replicas(map, node).then_some((node, ReaderState::Joining)),
            };
            let readers = nodes.iter().copied().filter_map(state).collect();
            scaling_of(map).readers.insert(*group, readers);
            prune(map);
        }
        ScalingChange::CaughtUp(group, node) => {
            let readers = scaling_of(map).readers.get_mut(group);
            if let Some(state) = readers.and_then(|it| it.get_mut(node)) {
                *state = ReaderState::Serving;
            }
        }
    }
    Ok(ControlOutcome::Done)
}

/// Removes what belongs to spaces and groups that are gone, and read replicas that have become voters.
pub(super) fn prune(map: &mut ClusterMap) {
    let mut scaling = map.tenancy.scaling.clone();
    scaling.spaces.retain(|id, _| map.spaces.contains_key(id));
    scaling.readers.retain(|group, readers| {
        *readers = map.readers(*group).collect();
        map.groups.contains_key(group) && !readers.is_empty()
    });
    if scaling != map.tenancy.scaling {
        *scaling_of(map) = scaling;
    }
}
