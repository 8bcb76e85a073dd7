//! `restore --only` and `--without`: which of keys, quotas, schedules and devices a restore writes.

use clap::{Arg, ArgAction, ArgMatches};
use engram_backup::{Omission, SystemEntry};
use engram_types::state::StateKind;

const ONLY: &str = "only";
const WITHOUT: &str = "without";
const KINDS: [StateKind; 4] = [
    StateKind::Key,
    StateKind::Quota,
    StateKind::Schedule,
    StateKind::Device,
];

/// The released type of the command can gain no field, so these are read from the matches.
pub fn part_args() -> [Arg; 2] {
    let arg = |name: &'static str| {
        Arg::new(name)
            .long(name)
            .value_name("KIND")
            .value_parser(KINDS.map(StateKind::name))
            .action(ArgAction::Append)
    };
    [
        arg(ONLY)
            .conflicts_with(WITHOUT)
            .help("Restore only this, for spaces that exist, and no records; may be repeated"),
        arg(WITHOUT).help("Leave this out; may be repeated"),
    ]
}

pub struct Parts {
    /// Whether the spaces are created and filled.
    pub has_spaces: bool,
    left_out: Vec<StateKind>,
}

impl Parts {
    pub fn of(matches: Option<&ArgMatches>) -> Self {
        let named = |option: &str| {
            let names = matches.and_then(|it| it.try_get_many::<String>(option).ok()?);
            Vec::from_iter(names.into_iter().flatten().map(String::as_str))
        };
        let (only, without) = (named(ONLY), named(WITHOUT));
        let is_left_out = |kind: &StateKind| {
            without.contains(&kind.name()) || !only.is_empty() && !only.contains(&kind.name())
        };
        Self {
            has_spaces: only.is_empty(),
            left_out: KINDS.into_iter().filter(is_left_out).collect(),
        }
    }

    pub fn narrow(&self, system: &mut SystemEntry) {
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
