//! The order in which the states of a space are rebuilt, and the branches that must not be merged.

use std::collections::{BTreeMap, BTreeSet};

use engram_types::limits::{BRANCH_DEPTH_MAX, REVISION_NAME_BYTES_MAX};
use engram_types::model::EdgeKey;

use super::delta::Delta;
use crate::{
    Backup, BackupError, BranchEntry, MergeBaseEntry, PartitionEntry, PointEntry, SpaceEntry,
};

/// Bytes of a base's name that are left for its suffix.
const BASE_SUFFIX_BYTES: usize = 16;

pub struct Plan<'a> {
    pub space: &'a SpaceEntry,
    /// The space itself, then each branch after its parent.
    pub lines: Vec<Line<'a>>,
    /// The branches whose merges go on where they were.
    pub continued: BTreeSet<&'a str>,
    /// Some of the others, by name.
    pub unmergeable: BTreeMap<&'a str, Unmergeable>,
}

/// The tags and branches that a restore makes, under the new name of their space.
pub struct History {
    pub tags: Vec<String>,
    pub branches: Vec<String>,
    /// The branches whose next merge starts at the fork again, without the name of the space.
    pub restarted: Vec<String>,
    /// A branch, the associations that a merge would miscount, and the parent that prevents the merge.
    pub unmergeable: Vec<(String, u64, Option<String>)>,
}

/// The space or one branch, from its fork to its newest state.
pub struct Line<'a> {
    pub branch: Option<&'a BranchEntry>,
    pub points: Vec<(Pin<'a>, &'a PointEntry)>,
    newest: &'a [PartitionEntry],
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Pin<'a> {
    Tag(&'a str),
    Fork(&'a str),
    /// The merge base of this branch, which the branch and its parent both go through.
    Base(&'a str),
}

/// A branch without a record of its merges, in which a restore rewrites associations that it also rewrites in the parent after the
/// fork. A merge would take all their evidence for new on both sides, and count it twice.
pub struct Unmergeable {
    associations: u64,
    /// The branch that is put between it and its parent, so that the cluster refuses such a merge.
    /// `None`: the nesting is too deep for that.
    pub base: Option<String>,
}

/// The last step of a line that removes or writes an association.
struct Rewrite {
    step: usize,
    exists: bool,
}

impl<'a> Line<'a> {
    fn new(space: &'a SpaceEntry, branch: Option<&'a BranchEntry>) -> Self {
        let tags = branch.map_or(&space.tags, |it| &it.tags).iter();
        let tags = tags.map(|(name, point)| (Pin::Tag(name), point));
        let children = space.branches.iter();
        let children = children.filter(|it| it.parent.as_ref() == branch.map(|it| &it.name));
        let mut points =
            Vec::from_iter(tags.chain(children.map(|it| (Pin::Fork(&it.name), &it.fork))));
        points.sort_by_cached_key(|(_, point)| {
            let sequences = point.partitions.iter().map(|it| u128::from(it.sequence));
            (sequences.sum::<u128>(), point.millis)
        });
        Self {
            branch,
            points,
            newest: branch.map_or(&space.partitions, |it| &it.partitions),
        }
    }

    /// Puts a merge base behind the points that do not include it.
    fn add_base(&mut self, branch: &'a BranchEntry, base: &'a MergeBaseEntry) {
        let sequences = if self.name() == Some(branch.name.as_str()) {
            &base.branch_sequences
        } else if self.name() == branch.parent.as_deref() {
            &base.parent_sequences
        } else {
            return;
        };
        let precedes = |(pin, point): &(Pin<'_>, &PointEntry)| match pin {
            Pin::Base(_) => false,
            Pin::Fork(name) if *name == branch.name => true,
            Pin::Fork(_) | Pin::Tag(_) => {
                (point.partitions.iter().zip(sequences)).any(|(it, from)| it.sequence < *from)
            }
        };
        let step = self
            .points
            .iter()
            .rposition(precedes)
            .map_or(0, |it| it + 1);
        self.points
            .insert(step, (Pin::Base(&branch.name), &base.state));
    }

    pub fn name(&self) -> Option<&'a str> {
        self.branch.map(|branch| branch.name.as_str())
    }

    /// The state after a step. There is one step for each point, and one more to the newest state.
    pub fn after(&self, step: usize) -> &'a [PartitionEntry] {
        let point = self.points.get(step);
        point.map_or(self.newest, |(_, point)| &point.partitions)
    }

    /// The state before a step; `None`: the space is empty.
    pub fn before(&self, step: usize) -> Option<&'a [PartitionEntry]> {
        match step.checked_sub(1) {
            Some(step) => Some(self.after(step)),
            None => self.branch.map(|it| it.fork.partitions.as_slice()),
        }
    }

    /// The associations that the steps from `first` on rewrite.
    fn rewritten(
        &self,
        backup: &Backup<'_>,
        first: usize,
    ) -> Result<BTreeMap<EdgeKey, Rewrite>, BackupError> {
        let mut edges = BTreeMap::new();
        for step in first..=self.points.len() {
            if let Some(before) = self.before(step) {
                let delta = Delta::between(backup, before, self.after(step))?;
                for (edge, exists) in delta.into_edges() {
                    edges.insert(edge, Rewrite { step, exists });
                }
            }
        }
        Ok(edges)
    }
}

impl<'a> Plan<'a> {
    pub fn new(backup: &Backup<'_>, space: &'a SpaceEntry) -> Result<Self, BackupError> {
        let branches = std::iter::once(None).chain(space.branches.iter().map(Some));
        let mut plan = Self {
            space,
            lines: branches.map(|branch| Line::new(space, branch)).collect(),
            continued: BTreeSet::new(),
            unmergeable: BTreeMap::new(),
        };
        for branch in space.branches.iter().filter(|it| it.merges.is_some()) {
            plan.continued.insert(&branch.name);
            if let Some(base) = branch.merge_base() {
                plan.lines
                    .iter_mut()
                    .for_each(|line| line.add_base(branch, base));
            }
        }
        if plan.continued.len() == space.branches.len() {
            return Ok(plan);
        }
        for (name, associations) in plan.shared_associations(backup)? {
            let base = plan.can_nest(name).then(|| plan.base_name(name));
            let unmergeable = Unmergeable { associations, base };
            plan.unmergeable.insert(name, unmergeable);
        }
        Ok(plan)
    }

    /// The branches that share rewritten associations with their parent, and how many.
    fn shared_associations(&self, backup: &Backup<'_>) -> Result<Vec<(&'a str, u64)>, BackupError> {
        let mut rewritten = BTreeMap::new();
        for line in &self.lines {
            let is_fork = |(pin, _): &(Pin<'_>, _)| matches!(pin, Pin::Fork(_));
            let first = match line.branch {
                Some(_) => 0,
                None => {
                    line.points
                        .iter()
                        .position(is_fork)
                        .unwrap_or(line.points.len())
                        + 1
                }
            };
            rewritten.insert(line.name(), line.rewritten(backup, first)?);
        }
        let mut shared = Vec::new();
        for line in &self.lines {
            let of_parent = &rewritten[&line.name()];
            for (step, (pin, _)) in line.points.iter().enumerate() {
                if let Pin::Fork(name) = *pin
                    && !self.continued.contains(name)
                {
                    // One that both have lost, by expiry for example, has no evidence to count.
                    let is_shared = |(edge, own): &(&EdgeKey, &Rewrite)| {
                        let other = of_parent.get(*edge);
                        other.is_some_and(|it| it.step > step && (it.exists || own.exists))
                    };
                    let count = rewritten[&Some(name)].iter().filter(is_shared).count();
                    shared.extend((count > 0).then_some((name, count as u64)));
                }
            }
        }
        Ok(shared)
    }

    pub fn base_of(&self, branch: &str) -> Option<&str> {
        self.unmergeable.get(branch)?.base.as_deref()
    }

    /// Whether a branch and its descendants stay within the depth limit with one more base.
    fn can_nest(&self, name: &str) -> bool {
        let mut depths = BTreeMap::from([(None, 0)]);
        self.space.branches.iter().all(|branch| {
            let has_base = branch.name == name || self.base_of(&branch.name).is_some();
            let parent = depths.get(&branch.parent.as_deref()).copied().unwrap_or(0);
            let depth = parent + 1 + usize::from(has_base);
            depths.insert(Some(&branch.name), depth);
            depth <= BRANCH_DEPTH_MAX
        })
    }

    fn base_name(&self, branch: &str) -> String {
        let bases = self.unmergeable.values().flat_map(|it| &it.base);
        let taken = BTreeSet::from_iter(self.space.branches.iter().map(|it| &it.name).chain(bases));
        let stem = branch
            .chars()
            .take(REVISION_NAME_BYTES_MAX - BASE_SUFFIX_BYTES);
        let stem = String::from_iter(stem);
        let (mut name, mut number) = (format!("{stem}.base"), 1);
        while taken.contains(&name) {
            number += 1;
            name = format!("{stem}.base{number}");
        }
        name
    }

    pub fn describe(&self, space: &str) -> History {
        let (tags, branches) = self.space.revisions(space);
        let names = self.space.branches.iter().map(|it| &it.name);
        let restarted = names.filter(|it| !self.continued.contains(it.as_str()));
        let unmergeable = self.unmergeable.iter().map(|(name, it)| {
            let base = it.base.as_ref().map(|base| format!("{space}@{base}"));
            (format!("{space}@{name}"), it.associations, base)
        });
        History {
            tags,
            branches,
            restarted: restarted.cloned().collect(),
            unmergeable: unmergeable.collect(),
        }
    }
}
