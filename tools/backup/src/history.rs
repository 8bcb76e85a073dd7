//! The tags and branches of a space in a manifest. Each is a whole state, whose chunks the others share.

use std::collections::{BTreeMap, BTreeSet};

use engram_types::limits::REVISION_NAME_BYTES_MAX;
use serde::{Deserialize, Serialize};

use super::{ChunkEntry, ManifestError, PartitionEntry, SpaceEntry};

/// The state at a tag or at a fork.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PointEntry {
    /// The time of the point, in milliseconds since the Unix epoch.
    pub millis: u64,
    pub partitions: Vec<PartitionEntry>,
}

/// A branch, which comes after its parent in the manifest.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BranchEntry {
    /// Without the name of the space.
    pub name: String,
    /// The branch that it was forked from; `None`: the space itself.
    pub parent: Option<String>,
    /// The parent's state at the fork.
    pub fork: PointEntry,
    pub tags: BTreeMap<String, PointEntry>,
    /// Its newest state.
    pub partitions: Vec<PartitionEntry>,
    /// `None`: the backup does not know whether the branch was merged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merges: Option<MergesEntry>,
}

/// What the next merge between a branch and its parent needs to know of the earlier ones.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MergesEntry {
    /// `None`: there were none.
    pub base: Option<MergeBaseEntry>,
}

/// The latest state that a branch and its parent have both seen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MergeBaseEntry {
    pub state: PointEntry,
    /// For each partition, the sequence from which the parent includes the state.
    pub parent_sequences: Vec<u64>,
    pub branch_sequences: Vec<u64>,
}

impl MergeBaseEntry {
    /// A base whose partitions are yet to be added.
    #[must_use]
    pub fn new(parent_sequences: Vec<u64>, branch_sequences: Vec<u64>) -> Self {
        Self {
            state: PointEntry::new(0),
            parent_sequences,
            branch_sequences,
        }
    }
}

impl PointEntry {
    /// A point whose partitions are yet to be added.
    #[must_use]
    pub fn new(millis: u64) -> Self {
        let partitions = Vec::new();
        Self { millis, partitions }
    }
}

impl BranchEntry {
    /// A branch whose tags and partitions are yet to be added.
    #[must_use]
    pub fn new(name: String, parent: Option<String>, fork: PointEntry) -> Self {
        Self {
            name,
            parent,
            fork,
            tags: BTreeMap::new(),
            partitions: Vec::new(),
            merges: None,
        }
    }

    #[must_use]
    pub fn merge_base(&self) -> Option<&MergeBaseEntry> {
        self.merges.as_ref()?.base.as_ref()
    }
}

/// Names one state of a space. A branch of `None` is the space itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateName {
    Newest { branch: Option<String> },
    Tag { branch: Option<String>, tag: String },
    Fork { branch: String },
    MergeBase { branch: String },
}

impl SpaceEntry {
    #[must_use]
    pub fn has_tags_or_branches(&self) -> bool {
        !(self.tags.is_empty() && self.branches.is_empty())
    }

    /// Its tags and its branches, as revisions of a space with this name.
    #[must_use]
    pub fn revisions(&self, name: &str) -> (Vec<String>, Vec<String>) {
        let mut tags = Vec::from_iter(self.tags.keys().map(|tag| format!("{name}:{tag}")));
        let mut branches = Vec::new();
        for branch in &self.branches {
            let line = format!("{name}@{}", branch.name);
            tags.extend(branch.tags.keys().map(|tag| format!("{line}:{tag}")));
            branches.push(line);
        }
        (tags, branches)
    }

    /// The partitions of one state.
    #[must_use]
    pub fn state(&self, name: &StateName) -> Option<&[PartitionEntry]> {
        let branch_of = |name: &String| self.branches.iter().find(|it| it.name == *name);
        Some(match name {
            StateName::Newest { branch: None } => &self.partitions,
            StateName::Newest { branch: Some(name) } => &branch_of(name)?.partitions,
            StateName::Tag { branch: None, tag } => &self.tags.get(tag)?.partitions,
            StateName::Tag {
                branch: Some(name),
                tag,
            } => &branch_of(name)?.tags.get(tag)?.partitions,
            StateName::Fork { branch } => &branch_of(branch)?.fork.partitions,
            StateName::MergeBase { branch } => &branch_of(branch)?.merge_base()?.state.partitions,
        })
    }

    /// As [`Self::state`], to add partitions.
    pub(crate) fn state_mut(&mut self, name: &StateName) -> Option<&mut Vec<PartitionEntry>> {
        let mut branches = self.branches.iter_mut();
        let mut branch_of = |name: &String| branches.find(|it| it.name == *name);
        Some(match name {
            StateName::Newest { branch: None } => &mut self.partitions,
            StateName::Newest { branch: Some(name) } => &mut branch_of(name)?.partitions,
            StateName::Tag { branch: None, tag } => &mut self.tags.get_mut(tag)?.partitions,
            StateName::Tag {
                branch: Some(name),
                tag,
            } => &mut branch_of(name)?.tags.get_mut(tag)?.partitions,
            StateName::Fork { branch } => &mut branch_of(branch)?.fork.partitions,
            StateName::MergeBase { branch } => {
                let merges = branch_of(branch)?.merges.as_mut()?;
                &mut merges.base.as_mut()?.state.partitions
            }
        })
    }

    /// The partitions of every state: the newest, and those of tags, forks, merge bases and branches.
    pub(crate) fn states(&self) -> impl Iterator<Item = &Vec<PartitionEntry>> {
        let branches = self.branches.iter();
        let of_branches = branches.clone().flat_map(|branch| branch.tags.values());
        let forks = branches.clone().map(|branch| &branch.fork);
        let bases = branches
            .clone()
            .filter_map(|it| Some(&it.merge_base()?.state));
        let points = self
            .tags
            .values()
            .chain(of_branches)
            .chain(forks)
            .chain(bases);
        std::iter::once(&self.partitions)
            .chain(branches.map(|branch| &branch.partitions))
            .chain(points.map(|point| &point.partitions))
    }

    /// The chunks of all states, each once.
    pub fn all_chunks(&self) -> impl Iterator<Item = &ChunkEntry> {
        let chunks = self.states().flatten().flat_map(|it| &it.chunks);
        let mut seen = BTreeSet::new();
        // Entries that disagree about a chunk both stay, so that a check finds the wrong one.
        chunks.filter(move |it| seen.insert((it.hash, it.bytes, it.memories, it.edges)))
    }

    pub(crate) fn check_history(&self) -> Result<(), ManifestError> {
        let impossible = |why| Err(ManifestError::Impossible(why));
        if self.states().any(|it| it.len() != self.partitions.len()) {
            return impossible("the states of a space differ in their number of partitions");
        }
        let mut branches = BTreeSet::new();
        for BranchEntry { name, parent, .. } in &self.branches {
            if parent.as_ref().is_some_and(|it| !branches.contains(it)) || !branches.insert(name) {
                return impossible("the manifest lists a branch twice, or before its parent");
            }
        }
        let tags = self.branches.iter().flat_map(|branch| branch.tags.keys());
        let mut names = self.tags.keys().chain(tags).chain(branches);
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./".contains(&byte);
        let is_valid = |name: &String| {
            (1..=REVISION_NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
        };
        match names.all(is_valid) {
            true => Ok(()),
            false => impossible("the manifest has an invalid name of a tag or branch"),
        }
    }
}
