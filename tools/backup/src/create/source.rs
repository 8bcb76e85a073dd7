//! What a backup reads of one space: its settings, and each of its states.

use std::collections::BTreeMap;

use engram_client::{Client, types as v1};
use engram_types::history::Cursor;
use engram_types::model::PartitionId;
use engram_types::state::StateKind;

use super::capture::Pulled;
use crate::system::unless_refused;
use crate::{
    BackupError, BranchEntry, Known, MergeBaseEntry, MergesEntry, Omission, PartitionEntry,
    PointEntry, Pull, SpaceEntry, StateName,
};

pub struct Source {
    /// Its states have no partitions yet.
    entry: SpaceEntry,
    /// The newest state of the space comes first.
    states: Vec<State>,
    /// The space and its branches, with the refractory periods that differ from the space's.
    lines: Vec<(String, Option<u64>)>,
    /// Why a branch has no record of its merges.
    unrecorded: BTreeMap<String, String>,
    /// The first slot of each partition.
    pub slot_starts: Vec<u32>,
    /// An estimate for the progress bar.
    pub records: u64,
}

struct State {
    name: StateName,
    revision: String,
    /// In slot order, so that one index has the same keys in every state.
    partitions: Vec<u64>,
}

/// One range of slots in every state of a space: the partition, and the sequence of a past state. What was
/// pulled for it stays valid while it is the same.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Slice(String, Vec<(StateName, u64, Option<u64>)>);

/// The partitions of the states that writers change, by the position of the state in its source.
pub type Newest = BTreeMap<usize, Vec<PartitionEntry>>;

impl State {
    /// Returns the chunks that a partition probably shares with `related` states and the previous backup.
    fn known(
        &self,
        index: usize,
        related: [Option<&PartitionEntry>; 2],
        earlier: Option<&SpaceEntry>,
    ) -> Known {
        let before = earlier.and_then(|earlier| earlier.state(&self.name));
        let before = before.and_then(|partitions| partitions.get(index));
        let related = related.into_iter().flatten().chain(before);
        let chunks = related.flat_map(|entry| &entry.chunks);
        let mut known: Known = chunks.map(|chunk| (chunk.hash, chunk.bytes)).collect();
        known.sort_unstable();
        known.dedup();
        known
    }

    fn sequence(&self, index: usize) -> Option<u64> {
        let cursor = Cursor::parse(self.revision.split_once(':')?.1)?;
        Some(cursor.sequence(PartitionId(self.partitions[index])).0)
    }
}

impl Source {
    /// `name` is a space with all its tags and branches, or else one branch or one past state.
    pub async fn describe(client: &Client, name: &str) -> Result<Self, BackupError> {
        let line = name.split_once(':').map_or(name, |(line, _)| line);
        let root = line.split_once('@').map_or(line, |(root, _)| root);
        let described = client.describe_space(line).await?;
        let partitions = partition_ids(&described);
        let mut slot_starts = Vec::from_iter(described.partitions.iter().map(|it| it.slot_start));
        slot_starts.sort_unstable();
        let mut space = described.space.unwrap_or_default();
        if root != line {
            let root = client.describe_space(root).await?.space;
            space.history_millis = root.unwrap_or_default().history_millis;
        }
        let has_history = name == root && space.history_millis != 0;
        let mut source = Self {
            entry: SpaceEntry::of(name, space),
            states: vec![State {
                name: StateName::Newest { branch: None },
                revision: name.to_owned(),
                partitions,
            }],
            lines: Vec::from_iter((name == line).then(|| (name.to_owned(), None))),
            unrecorded: BTreeMap::new(),
            slot_starts,
            records: described.memories + described.edges,
        };
        if has_history {
            source.add_history(client, name).await?;
        }
        source.records *= source.states.len() as u64;
        Ok(source)
    }

    async fn add_history(&mut self, client: &Client, root: &str) -> Result<(), BackupError> {
        let history = client.space(root).describe_history().await?;
        let own = self.states[0].partitions.clone();
        self.entry.tags = self.add_tags((root, None), &own, history.tags);
        let mut lines = BTreeMap::from([(root.to_owned(), own)]);
        let short = |line: &str| Some(line.split_once('@')?.1.to_owned());
        for branch in history.branches {
            let name = short(&branch.name).unwrap_or_default();
            let described = client.describe_space(&branch.name).await?;
            let (own, space) = (
                partition_ids(&described),
                described.space.unwrap_or_default(),
            );
            let inherited = self.entry.refractory_millis.unwrap_or(0);
            let refractory = Some(space.refractory_millis).filter(|it| *it != inherited);
            self.lines.push((branch.name.clone(), refractory));
            let tags = client.space(&branch.name).describe_history().await?.tags;
            self.states.push(State {
                name: StateName::Fork {
                    branch: name.clone(),
                },
                revision: format!("{}:{}", branch.parent, branch.cursor),
                partitions: lines.get(&branch.parent).cloned().unwrap_or_default(),
            });
            let fork = PointEntry::new(branch.millis.unsigned_abs());
            let mut entry = BranchEntry::new(name.clone(), short(&branch.parent), fork);
            entry.tags = self.add_tags((&branch.name, Some(&name)), &own, tags);
            lines.insert(branch.name.clone(), own.clone());
            let base = unless_refused(client.space(&branch.name).merge_base().await)?;
            entry.merges = self.add_merges(&name, base, &lines);
            self.entry.branches.push(entry);
            self.states.push(State {
                name: StateName::Newest { branch: Some(name) },
                revision: branch.name,
                partitions: own,
            });
        }
        let bases = self
            .entry
            .branches
            .iter()
            .filter_map(BranchEntry::merge_base);
        let widths = self.states.iter().map(|it| it.partitions.len());
        if (widths.chain(bases.map(|it| it.branch_sequences.len()))).any(|it| it != self.width()) {
            let why = "a branch whose partitions differ from those of its parent";
            return Err(BackupError::Unfit(why));
        }
        Ok(())
    }

    fn add_merges(
        &mut self,
        branch: &str,
        base: Result<v1::MergeBase, String>,
        lines: &BTreeMap<String, Vec<u64>>,
    ) -> Option<MergesEntry> {
        let base = base.and_then(|base| match base.known {
            true => Ok(base),
            false => Err(
                "a merge with its parent is unfinished, or two have crossed; merge it once more"
                    .to_owned(),
            ),
        });
        let base = base
            .map_err(|why| self.unrecorded.insert(branch.to_owned(), why))
            .ok()?;
        let mut merges = MergesEntry::default();
        if let Some((line, _)) = base.revision.split_once(':') {
            self.states.push(State {
                name: StateName::MergeBase {
                    branch: branch.to_owned(),
                },
                partitions: lines.get(line).cloned().unwrap_or_default(),
                revision: base.revision,
            });
            merges.base = Some(MergeBaseEntry::new(
                base.parent_sequences,
                base.branch_sequences,
            ));
        }
        Some(merges)
    }

    fn add_tags(
        &mut self,
        (line, branch): (&str, Option<&str>),
        partitions: &[u64],
        tags: Vec<v1::Tag>,
    ) -> BTreeMap<String, PointEntry> {
        let add = |tag: v1::Tag| {
            self.states.push(State {
                name: StateName::Tag {
                    branch: branch.map(str::to_owned),
                    tag: tag.name.clone(),
                },
                // Not by its name, which may be given to another point during the backup.
                revision: format!("{line}:{}", tag.cursor),
                partitions: partitions.to_vec(),
            });
            (tag.name, PointEntry::new(tag.millis.unsigned_abs()))
        };
        tags.into_iter().map(add).collect()
    }

    pub fn name(&self) -> &str {
        &self.entry.name
    }

    /// The number of partitions in each state.
    pub fn width(&self) -> usize {
        self.states[0].partitions.len()
    }

    pub fn lines(&self) -> impl Iterator<Item = (&str, Option<u64>)> {
        self.lines
            .iter()
            .map(|(name, millis)| (name.as_str(), *millis))
    }

    pub fn slice(&self, index: usize) -> Slice {
        let part = |it: &State| (it.name.clone(), it.partitions[index], it.sequence(index));
        Slice(
            self.name().to_owned(),
            self.states.iter().map(part).collect(),
        )
    }

    /// Whether `later` still has all its partitions, tags and branches.
    pub(crate) fn is_part_of(&self, later: &Self) -> bool {
        let is_kept = |it: &State| {
            let is_same =
                |other: &State| other.name == it.name && other.partitions == it.partitions;
            later.states.iter().any(is_same)
        };
        self.states.iter().all(is_kept)
    }

    pub(crate) fn has_merge_records(&self) -> bool {
        self.entry.branches.iter().any(|it| it.merges.is_some())
    }

    /// The branches whose merge base is another one in `later`.
    pub(crate) fn merged_since(&self, later: &Self) -> Vec<String> {
        let has_moved = |it: &&BranchEntry| {
            let mut later = later.entry.branches.iter();
            it.merges.is_some()
                && !later.any(|other| other.name == it.name && other.merges == it.merges)
        };
        let moved = self.entry.branches.iter().filter(has_moved);
        moved.map(|it| it.name.clone()).collect()
    }

    pub(crate) fn forget_merges(&mut self, branches: &[String]) {
        for branch in self
            .entry
            .branches
            .iter_mut()
            .filter(|it| branches.contains(&it.name))
        {
            branch.merges = None;
            let why = "it was merged again and again during the backup";
            self.unrecorded.insert(branch.name.clone(), why.to_owned());
        }
    }

    pub(crate) fn omissions(&self) -> impl Iterator<Item = Omission> {
        self.unrecorded.iter().map(|(branch, why)| {
            let reason = format!("those of {}@{branch}: {why}", self.name());
            Omission::new(StateKind::MergeRecord.name(), reason)
        })
    }

    /// Pulls the newest state of the space and of each branch, each at one moment.
    pub(crate) async fn pull_newest(
        &self,
        pull: &Pull,
        parallel: usize,
        earlier: Option<&SpaceEntry>,
    ) -> Result<Newest, BackupError> {
        let mut newest = Newest::new();
        for (number, state) in self.states.iter().enumerate() {
            if state.revision.contains(':') {
                continue;
            }
            let mut partitions = Vec::with_capacity(self.width());
            for (index, partition) in state.partitions.iter().enumerate() {
                let related = [newest.first_key_value(), newest.last_key_value()];
                let related = related.map(|it| it.map(|(_, entries)| &entries[index]));
                partitions.push((*partition, state.known(index, related, earlier)));
            }
            let model = Some(self.entry.embedding_model.as_str());
            let entries = pull.space((&state.revision, model), partitions, parallel);
            newest.insert(number, entries.await?);
        }
        Ok(newest)
    }

    /// One partition in every state, of which `newest` are already pulled. `earlier` is the space in the previous backup.
    pub async fn pull(
        &self,
        pull: &Pull,
        (index, newest): (usize, &Newest),
        earlier: Option<&SpaceEntry>,
    ) -> Result<Vec<PartitionEntry>, BackupError> {
        let mut pulled: Vec<PartitionEntry> = Vec::new();
        for (number, state) in self.states.iter().enumerate() {
            if let Some(entries) = newest.get(&number) {
                pulled.push(entries[index].clone());
                continue;
            }
            let known = state.known(index, [pulled.first(), pulled.last()], earlier);
            let model = Some(self.entry.embedding_model.as_str());
            let partition = state.partitions[index];
            pulled.push(
                pull.partition((&state.revision, model), partition, known)
                    .await?,
            );
        }
        Ok(pulled)
    }

    /// `pulled` has all its slices.
    pub(crate) fn into_entry(mut self, pulled: &mut Pulled) -> SpaceEntry {
        for index in 0..self.width() {
            let slice = pulled.remove(&self.slice(index));
            let slice = slice.unwrap_or_else(|| panic!("every slice has been pulled"));
            for (state, partition) in self.states.iter().zip(slice) {
                if let Some(partitions) = self.entry.state_mut(&state.name) {
                    partitions.push(partition);
                }
            }
        }
        self.entry
    }
}

fn partition_ids(space: &v1::DescribeSpaceResponse) -> Vec<u64> {
    let mut partitions = Vec::from_iter(&space.partitions);
    partitions.sort_by_key(|partition| partition.slot_start);
    partitions.iter().map(|partition| partition.id).collect()
}
