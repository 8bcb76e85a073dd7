//! Which of keys, quotas, schedules and devices a restore writes.

use engram_types::state::StateKind;

use crate::{Omission, SystemEntry};

pub const KINDS: [StateKind; 4] = [
    StateKind::Key,
    StateKind::Quota,
    StateKind::Schedule,
    StateKind::Device,
];

#[derive(Clone)]
pub struct Parts {
    /// Whether the spaces are created and filled.
    pub has_spaces: bool,
    left_out: Vec<StateKind>,
}

impl Parts {
    /// Both name some of [`KINDS`]. With `only`, no space is restored.
    pub fn new(only: &[String], without: &[String]) -> Self {
        let is_left_out = |kind: &StateKind| {
            let name = kind.name().to_owned();
            without.contains(&name) || !only.is_empty() && !only.contains(&name)
        };
        Self {
            has_spaces: only.is_empty(),
            left_out: KINDS.into_iter().filter(is_left_out).collect(),
        }
    }

    pub(super) fn narrow(&self, system: &mut SystemEntry) {
        let lacks = |kind| self.left_out.contains(&kind);
        system.keys.retain(|_| !lacks(StateKind::Key));
        system.quotas.retain(|_, _| !lacks(StateKind::Quota));
        for line in system.lines.values_mut() {
            if !self.has_spaces {
                (line.refractory_millis, line.is_protected) = (None, false);
                (line.read_replicas, line.split_bytes) = (None, None);
            }
            line.schedule.take_if(|_| lacks(StateKind::Schedule));
            if lacks(StateKind::Device) {
                (line.devices, line.sync_records) = (0, Vec::new());
            }
        }
        let is_said = |it: &Omission| self.left_out.iter().all(|kind| kind.name() != it.kind);
        system.left_out.retain(is_said);
        if self.has_spaces {
            let omission = |kind: &StateKind| Omission::new(kind.name(), "by --without");
            system.left_out.extend(self.left_out.iter().map(omission));
        }
    }
}
