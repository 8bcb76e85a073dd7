//! What a backup or a restore says that it has covered and left out, for every kind of state.

use std::collections::BTreeMap;

use engram_types::state::{OnBackup, StateKind};

use crate::{LineEntry, Omission, SpaceEntry, SystemEntry};

#[derive(Default)]
pub struct Inventory {
    /// The spaces and branches whose schedules a restore has paused.
    pub paused: Vec<String>,
    pub counts: BTreeMap<StateKind, u64>,
    pub left_out: Vec<Omission>,
}

/// Where a report finds a kind of state.
enum Source {
    Space(fn(&SpaceEntry) -> u64),
    System(fn(&SystemEntry) -> u64),
    /// It is counted with another kind, or derived again from one.
    Implied,
    /// No backup has it, for this reason.
    Never(&'static str),
}

fn lines(system: &SystemEntry, count: fn(&LineEntry) -> u64) -> u64 {
    system
        .lines
        .values()
        .map(count)
        .fold(0, u64::saturating_add)
}

fn source(kind: StateKind) -> Source {
    use StateKind as Kind;
    match kind {
        Kind::Memory => Source::Space(SpaceEntry::memories),
        Kind::Association => Source::Space(SpaceEntry::edges),
        Kind::SpaceSettings => Source::Space(|_| 1),
        Kind::Tag => Source::Space(|space| {
            let of_branches = space.branches.iter().map(|it| it.tags.len());
            (space.tags.len() + of_branches.sum::<usize>()) as u64
        }),
        Kind::Branch => Source::Space(|space| space.branches.len() as u64),
        Kind::MergeRecord => Source::Space(|space| {
            space
                .branches
                .iter()
                .filter_map(|it| it.merge_base())
                .count() as u64
        }),
        Kind::Key => Source::System(|system| system.keys.len() as u64),
        Kind::Quota => Source::System(|system| system.quotas.len() as u64),
        Kind::Schedule => Source::System(|system| lines(system, |it| it.schedule.is_some().into())),
        Kind::Device => Source::System(|system| lines(system, |it| it.devices)),
        Kind::Chunk
        | Kind::Name
        | Kind::SemanticMemory
        | Kind::Schema
        | Kind::Vector
        | Kind::LocalChange
        | Kind::SyncVersion
        | Kind::PartitionState
        | Kind::IndexFile => Source::Implied,
        Kind::HistoryRecord => Source::Never(
            "only the states of tags, forks and branches are kept, not the changes between them",
        ),
        Kind::StagedVector => Source::Never("an unfinished change of model must be started again"),
        Kind::StagedTable => Source::Never("an unfinished bulk load must be started again"),
        Kind::RequestRecord => {
            Source::Never("clients must not retry writes from before the backup")
        }
        // A backup is of a moment without locks, so it lacks nothing.
        Kind::Transaction => Source::Implied,
        Kind::LogEntry => Source::Never("a restored space starts new ones"),
        Kind::AuditRecord => Source::Never("it is a file of each node"),
    }
}

impl Inventory {
    pub fn of<'a>(spaces: impl Iterator<Item = &'a SpaceEntry>, system: &SystemEntry) -> Self {
        let spaces = Vec::from_iter(spaces);
        let mut inventory = Self {
            left_out: system.left_out.clone(),
            ..Self::default()
        };
        for &kind in StateKind::ALL {
            let count = match source(kind) {
                Source::Space(count) => spaces.iter().copied().map(count).sum(),
                Source::System(count) => count(system),
                Source::Implied | Source::Never(_) => continue,
            };
            inventory.counts.insert(kind, count);
        }
        for space in spaces {
            let branches = space.branches.iter().flat_map(|it| &it.partitions);
            let partitions = space.partitions.iter().chain(branches);
            let count: u64 = partitions.map(|it| it.edges_without_source).sum();
            if count > 0 {
                let reason = format!("{count} of {} whose source does not exist", space.name);
                inventory.omit(StateKind::Association, 0, reason);
            }
        }
        inventory
    }

    /// Moves some of a kind to what is left out.
    pub(crate) fn omit(&mut self, kind: StateKind, count: u64, reason: impl Into<String>) {
        let covered = self.counts.entry(kind).or_default();
        *covered = covered.saturating_sub(count);
        self.left_out.push(Omission::new(kind.name(), reason));
    }

    /// What no backup has.
    pub fn never() -> impl Iterator<Item = Omission> {
        StateKind::ALL.iter().filter_map(|&kind| {
            let reason = match source(kind) {
                Source::Never(reason) => Some(reason),
                Source::Space(_) | Source::System(_) | Source::Implied => None,
            };
            let is_lost = kind.on_backup() == OnBackup::LeftOut && kind != StateKind::Transaction;
            debug_assert_eq!(reason.is_some(), is_lost);
            Some(Omission::new(kind.name(), reason?))
        })
    }
}
