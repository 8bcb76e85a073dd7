//! An index of the spaces in a cluster map, so that a lookup or a change does not visit them all (ADR 0043).
//!
//! Only the control machine builds one, for the maps that it publishes. Every other map, such as a changed copy, is
//! searched space by space, with the same results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use engram_core::planted;
use engram_core::types::{GroupId, PartitionId, SpaceId};

use super::apply::apply;
use super::command::{ControlCommand, ControlReply};
use super::history::BRANCH_SEPARATOR;
use super::map::{ClusterMap, SpaceRecord};
use super::splits::Splits;

/// Changes of spaces that a map remembers for those who follow it.
const CHANGES_KEPT: planted::Limit = planted::limit(4_096, 4);

#[derive(Clone, Default)]
pub(crate) struct Directory {
    /// See [`ClusterMap::identity`].
    owner: Option<(usize, usize)>,
    names: BTreeMap<Box<str>, SpaceId>,
    pub partitions: BTreeMap<PartitionId, SpaceId>,
    pub groups: BTreeMap<GroupId, Load>,
    /// Spaces that are being split, or have been.
    pub split: BTreeSet<SpaceId>,
    /// Each with the index of its command. They are complete for the commands after `changes_from`.
    changes: VecDeque<(u64, SpaceId)>,
    changes_from: u64,
}

/// What a group carries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Load {
    pub spaces: BTreeSet<SpaceId>,
    /// The number of its partitions, by the replicas that their spaces ask for.
    pub partitions: BTreeMap<u32, usize>,
}

/// It follows from the map, so it makes no two maps differ.
impl PartialEq for Directory {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Directory {}

impl std::fmt::Debug for Directory {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Directory").finish_non_exhaustive()
    }
}

impl Directory {
    fn add(&mut self, space: &SpaceRecord) {
        let id = space.config.space;
        self.names.insert(space.config.name.as_str().into(), id);
        self.split
            .extend((*space.splits() != Splits::default()).then_some(id));
        for place in &space.partitions {
            self.partitions.insert(place.id, id);
            let load = self.groups.entry(place.group).or_default();
            load.spaces.insert(id);
            *load.partitions.entry(space.replicas).or_default() += 1;
        }
    }

    fn remove(&mut self, space: &SpaceRecord) {
        let id = space.config.space;
        self.names.remove(space.config.name.as_str());
        self.split.remove(&id);
        for place in &space.partitions {
            self.partitions.remove(&place.id);
            let load = self.groups.entry(place.group).or_default();
            load.spaces.remove(&id);
            load.partitions
                .entry(space.replicas)
                .and_modify(|count| *count -= 1);
            load.partitions.retain(|_, count| *count > 0);
            if load.partitions.is_empty() {
                self.groups.remove(&place.group);
            }
        }
    }

    pub fn named(&self, name: &str) -> Option<SpaceId> {
        self.names.get(name).copied()
    }

    /// The space of this name and its branches.
    pub fn family(&self, root: &str) -> BTreeSet<SpaceId> {
        let prefix = format!("{root}{BRANCH_SEPARATOR}");
        let later = self
            .names
            .range::<str, _>((Bound::Included(&*prefix), Bound::Unbounded));
        let branches = later.take_while(|(name, _)| name.starts_with(&prefix));
        branches
            .map(|(_, id)| *id)
            .chain(self.named(root))
            .collect()
    }
}

impl ClusterMap {
    /// Tells these very spaces from those of a copy, which shares the directory and may be changed by anyone.
    fn identity(&self) -> (usize, usize) {
        let first = self.spaces.values().next();
        (
            first.map_or(0, |it| std::ptr::from_ref(it).addr()),
            self.spaces.len(),
        )
    }

    pub(super) fn directory(&self) -> Option<&Directory> {
        Some(&self.tenancy.directory).filter(|it| it.owner == Some(self.identity()))
    }

    /// The same map with a directory.
    pub(super) fn indexed(mut self) -> Self {
        let mut directory = Directory {
            owner: Some(self.identity()),
            changes_from: self.index,
            ..Directory::default()
        };
        self.spaces.values().for_each(|space| directory.add(space));
        Arc::make_mut(&mut self.tenancy).directory = directory;
        self
    }

    /// A copy of a map with a directory, which has one too.
    pub(super) fn indexed_copy(&self) -> Self {
        let mut copy = self.clone();
        let owner = Some(copy.identity());
        Arc::make_mut(&mut copy.tenancy).directory.owner = owner;
        copy
    }

    /// [`apply`] for a map with a directory. Within one command, its lookups see the spaces as they were before.
    pub(super) fn apply_indexed(&mut self, command: &ControlCommand) -> ControlReply {
        let subject = self.subject_of(command);
        let before = Vec::from_iter(subject.into_iter().flat_map(|it| self.family(it)).cloned());
        let first_new = SpaceId(self.next_space);
        let reply = apply(self, command);
        let (owner, spaces) = (self.identity(), &self.spaces);
        let directory = &mut Arc::make_mut(&mut self.tenancy).directory;
        let mut changed = Vec::from_iter(spaces.range(first_new..).map(|(id, _)| *id));
        for space in before
            .iter()
            .filter(|it| spaces.get(&it.config.space) != Some(it))
        {
            directory.remove(space);
            changed.push(space.config.space);
        }
        for id in changed {
            spaces.get(&id).inspect(|space| directory.add(space));
            directory.changes.push_back((self.index, id));
        }
        let excess = directory.changes.len().saturating_sub(CHANGES_KEPT.get());
        if let Some((index, _)) = directory.changes.drain(..excess).next_back() {
            directory.changes_from = index;
        }
        directory.owner = Some(owner);
        reply
    }

    /// A space of the only family that a command may change, beside the spaces that it creates.
    fn subject_of(&self, command: &ControlCommand) -> Option<&SpaceRecord> {
        match command {
            ControlCommand::ChangeHistory(space, _)
            | ControlCommand::Split(space, _)
            | ControlCommand::ChangeExtensions(space, _)
            | ControlCommand::IndexKeywords { space }
            | ControlCommand::StartReembed { space, .. }
            | ControlCommand::AdvanceReembed { space, .. }
            | ControlCommand::CancelReembed { space } => self.spaces.get(space),
            ControlCommand::DropSpace { name } | ControlCommand::AlterSpace { name, .. } => {
                self.space(name)
            }
            ControlCommand::CreateRefractorySpace(space, ..) => self.space(&space.config.name),
            // The end of a branch releases its fork.
            ControlCommand::FinishDrop { partition, .. } => {
                let mut dropping = self.dropping.values();
                let branch =
                    dropping.find(|it| it.partitions.iter().any(|it| it.id == *partition))?;
                self.spaces.get(&branch.parent()?.0)
            }
            ControlCommand::CreateSpace(_)
            | ControlCommand::CreateTextSpace(..)
            | ControlCommand::CreateSpaceWithHistory(..)
            | ControlCommand::InitCluster { .. }
            | ControlCommand::RegisterNode(_)
            | ControlCommand::ChangeTenancy(_)
            | ControlCommand::AllocateMark
            | ControlCommand::SetNodeState { .. }
            | ControlCommand::RemoveNode { .. }
            | ControlCommand::StartMove(_)
            | ControlCommand::CancelMove { .. }
            | ControlCommand::FinishMove { .. }
            | ControlCommand::PreferPrimary { .. }
            | ControlCommand::SetVoters { .. }
            | ControlCommand::FinishUpgrade { .. } => None,
        }
    }

    /// The spaces that were created, changed or dropped after the map of this index; `None` if that is not known.
    #[must_use]
    pub fn changed_since(&self, index: u64) -> Option<BTreeSet<SpaceId>> {
        let directory = self.directory().filter(|it| it.changes_from <= index)?;
        let later = directory
            .changes
            .iter()
            .rev()
            .take_while(|(at, _)| *at > index);
        Some(later.map(|(_, id)| *id).collect())
    }

    /// The spaces that `select` names in the directory, or all without one. So the caller still has to filter them.
    pub(super) fn candidates<'a, I: IntoIterator<Item = SpaceId>, F: FnOnce(&'a Directory) -> I>(
        &'a self,
        select: F,
    ) -> impl Iterator<Item = &'a SpaceRecord> + use<'a, I, F> {
        let selected = self.directory().map(select);
        let all = selected.is_none().then(|| self.spaces.values());
        let selected = selected
            .into_iter()
            .flatten()
            .filter_map(|id| self.spaces.get(&id));
        selected.chain(all.into_iter().flatten())
    }

    /// Panics unless the directory, if there is one, is the one that would be built now.
    pub(super) fn validate_directory(&self) {
        if let Some(kept) = self.directory() {
            let mut built = Directory::default();
            self.spaces.values().for_each(|space| built.add(space));
            assert!(
                (&kept.names, &kept.partitions, &kept.groups, &kept.split)
                    == (&built.names, &built.partitions, &built.groups, &built.split),
                "the directory of the spaces is out of date"
            );
        }
    }
}
