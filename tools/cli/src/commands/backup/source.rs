//! What a backup reads of one space: its settings, and each of its states.

use std::collections::BTreeMap;

use engram_backup::{
    BranchEntry, Brought, DecayEntry, Known, PartitionEntry, PointEntry, Pull, PullError,
    SpaceEntry, StateName,
};
use engram_client::{Client, types as v1};
use v1::decay::Law;

use crate::terminal::failure::Failure;
use crate::terminal::output::{metric_name, quantization_name};

/// What a space gets that is created without a retention: 24 hours.
const RETENTION_DEFAULT_MILLIS: i64 = 24 * 60 * 60 * 1_000;

pub struct Source {
    /// Its states have no partitions yet.
    entry: SpaceEntry,
    /// The newest state of the space comes first.
    states: Vec<State>,
    /// An estimate for the progress bar.
    pub records: u64,
}

struct State {
    name: StateName,
    revision: String,
    /// In slot order, so that one index has the same keys in every state.
    partitions: Vec<u64>,
}

impl Source {
    /// `name` is a space with all its tags and branches, or else one branch or one past state.
    pub async fn describe(client: &Client, name: &str, release: &str) -> Result<Self, Failure> {
        let line = name.split_once(':').map_or(name, |(line, _)| line);
        let root = line.split_once('@').map_or(line, |(root, _)| root);
        let described = client.describe_space(line).await?;
        let partitions = partition_ids(&described);
        let mut space = described.space.unwrap_or_default();
        if root != line {
            let root = client.describe_space(root).await?.space;
            space.history_millis = root.unwrap_or_default().history_millis;
        }
        let has_history = name == root && space.history_millis != 0;
        let mut source = Self {
            entry: space_entry(name, space, release),
            states: vec![State {
                name: StateName::Newest { branch: None },
                revision: name.to_owned(),
                partitions,
            }],
            records: described.memories + described.edges,
        };
        if has_history {
            source.add_history(client, name).await?;
        }
        source.records *= source.states.len() as u64;
        Ok(source)
    }

    async fn add_history(&mut self, client: &Client, root: &str) -> Result<(), Failure> {
        let history = client.space(root).describe_history().await?;
        let own = self.states[0].partitions.clone();
        self.entry.tags = self.add_tags((root, None), &own, history.tags);
        let mut lines = BTreeMap::from([(root.to_owned(), own)]);
        let short = |line: &str| Some(line.split_once('@')?.1.to_owned());
        for branch in history.branches {
            let name = short(&branch.name).unwrap_or_default();
            let own = partition_ids(&client.describe_space(&branch.name).await?);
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
            self.entry.branches.push(entry);
            self.states.push(State {
                name: StateName::Newest { branch: Some(name) },
                revision: branch.name.clone(),
                partitions: own.clone(),
            });
            lines.insert(branch.name, own);
        }
        if self
            .states
            .iter()
            .any(|it| it.partitions.len() != self.width())
        {
            let why = "a branch whose partitions differ from those of its parent";
            return Err(PullError::Unfit(why).into());
        }
        Ok(())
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

    /// One partition in every state. `earlier` is the space in the previous backup.
    pub async fn pull(
        &self,
        pull: &Pull,
        index: usize,
        earlier: Option<&SpaceEntry>,
    ) -> Result<Vec<(PartitionEntry, Brought)>, PullError> {
        let mut pulled: Vec<(PartitionEntry, Brought)> = Vec::new();
        for state in &self.states {
            let before = earlier.and_then(|earlier| earlier.state(&state.name));
            let before = before.and_then(|partitions| partitions.get(index));
            let related = pulled.first().into_iter().chain(pulled.last());
            let related = related.map(|(entry, _)| entry).chain(before);
            let chunks = related.flat_map(|entry| &entry.chunks);
            let mut known: Known = chunks.map(|chunk| (chunk.hash, chunk.bytes)).collect();
            known.sort_unstable();
            known.dedup();
            let model = Some(self.entry.embedding_model.as_str());
            let partition = state.partitions[index];
            pulled.push(
                pull.partition_of_model((&state.revision, model), partition, known)
                    .await?,
            );
        }
        Ok(pulled)
    }

    /// `pulled` has the results of [`Self::pull`], in the order of their indexes.
    pub fn into_entry(
        mut self,
        pulled: impl Iterator<Item = Vec<(PartitionEntry, Brought)>>,
    ) -> SpaceEntry {
        for (state, (partition, _)) in pulled.flat_map(|each| self.states.iter().zip(each)) {
            if let Some(partitions) = self.entry.state_mut(&state.name) {
                partitions.push(partition);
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

fn space_entry(name: &str, space: v1::Space, release: &str) -> SpaceEntry {
    let law = space.decay.as_ref().and_then(|decay| decay.law.as_ref());
    let is_default = match release {
        "" | "0.1" => space.history_millis == 0,
        _ => space.history_millis == RETENTION_DEFAULT_MILLIS,
    };
    SpaceEntry {
        metric: metric_name(space.metric()).to_owned(),
        quantization: quantization_name(space.quantization()).to_owned(),
        refuses_local_fallback: space.local_fallback() == v1::LocalFallback::Refused,
        decay: law.map(|law| match law {
            Law::Exponential(law) => DecayEntry::Exponential {
                half_life_millis: law.half_life_millis,
            },
            Law::PowerLaw(law) => DecayEntry::PowerLaw {
                scale_millis: law.scale_millis,
                exponent: law.exponent,
            },
        }),
        name: name.to_owned(),
        dimension: space.dimension,
        replicas: space.replicas,
        m: space.m,
        ef_construction: space.ef_construction,
        embedding_model: space.embedding_model,
        embedder: space.embedder,
        keywords: space.keywords,
        history_millis: (!is_default).then_some(space.history_millis),
        refractory_millis: (space.refractory_millis > 0).then_some(space.refractory_millis),
        partitions: Vec::new(),
        tags: BTreeMap::new(),
        branches: Vec::new(),
    }
}
