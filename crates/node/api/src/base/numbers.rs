//! Keeps Cypher's `id()` unique (ADR 0074). Of two nodes or relationships whose hashes give the same number, the younger
//! gets another one, which the cluster map stores.
//!
//! A write looks for the twin of each node in the replicas on this node. A job finds all other twins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::command::Write;
use engram_core::partition::{Lock, NumberHolder, Partition, ReadError};
use engram_core::planted;
use engram_core::transaction::{DigestPage, Numbering};
use engram_core::types::{Hlc, MemoryHash, PartitionId, Sequence, SpaceId};

use super::Base;
use super::failure::Failure;
use super::partition_read::PartitionRead;
use super::reads::linearizable;

const JOB: &str = "shared-ids";
const PERIOD: Duration = Duration::from_secs(2);
/// A search reads the whole space, so it waits so long for each node and relationship after it notices a change.
const WAIT_PER_ENTITY: Duration = Duration::from_millis(1);
/// The least time that a search is given.
const SEARCH_WAIT: Duration = Duration::from_secs(30);
/// Digests of unique values or of ids that one partition lists at a time.
const DIGESTS_PER_PAGE_MAX: planted::Limit = planted::limit(1 << 20, 8);
/// Digests of unique values or of ids that a node compares at a time.
const DIGESTS_COMPARED_MAX: usize = 8 << 20;

/// The room in the page of each of so many partitions.
pub(crate) fn page_room(partitions: usize) -> usize {
    (DIGESTS_PER_PAGE_MAX.get()).min(DIGESTS_COMPARED_MAX / partitions)
}

/// Fills a page with the digests of a partition's numbers.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct NumbersQuery(Arc<Numbering>, DigestPage);

impl PartitionRead for NumbersQuery {
    fn answer(&self, partition: &Partition) -> Result<DigestPage, Refusal> {
        let mut page = self.1.clone();
        let listed = partition.record_view().list_numbers(&self.0, &mut page);
        Ok(listed.map(|()| page).map_err(ReadError::from)?)
    }

    /// The end of a transaction is a change, which causes another search.
    fn awaits(&self, _: &Lock) -> bool {
        false
    }
}

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct HoldersQuery(Arc<Numbering>, BTreeSet<u64>);

impl PartitionRead for HoldersQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<NumberHolder>, Refusal> {
        let holders = partition.record_view().number_holders(&self.0, &self.1);
        Ok(holders.map_err(ReadError::from)?)
    }
}

/// What the job remembers.
#[derive(Default)]
struct Searched {
    /// The state of each partition when the last search of its space began.
    sequences: BTreeMap<PartitionId, Sequence>,
    /// When the job noticed the first change since then.
    changed_at: BTreeMap<SpaceId, Duration>,
}

impl Base {
    /// Whether an open replica on this node has another memory with the number of one of these.
    pub fn has_twin(
        &self,
        places: &[PartitionRecord],
        numbering: &Numbering,
        hashes: &[MemoryHash],
    ) -> bool {
        let mut replicas =
            (places.iter()).filter_map(|it| self.router().here().open_partition(it.id));
        replicas.any(|replica| hashes.iter().any(|it| replica.has_twin(numbering, *it)))
    }

    /// To be called before a write outside a transaction is proposed.
    pub(super) async fn number_memories(
        &self,
        place: PartitionRecord,
        write: &Write,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let written = write
            .ops
            .iter()
            .filter_map(|it| Some(it.1.memory()?.id.hash()));
        let (hashes, map) = (Vec::from_iter(written), self.router().map());
        let Some((space, _)) = (!hashes.is_empty())
            .then(|| map.partition(place.id))
            .flatten()
        else {
            return Ok(());
        };
        let numbering = &space.extensions.numbering;
        let mut numbered = Vec::from_iter(hashes.iter().map(|it| (numbering.of(*it), *it)));
        numbered.sort_unstable();
        if (numbered.windows(2)).any(|it| it[0].0 == it[1].0 && it[0].1 != it[1].1)
            || self.has_twin(&space.partitions, numbering, &hashes)
        {
            Box::pin(self.number_nodes(space.config.space, &hashes, deadline)).await?;
        }
        Ok(())
    }

    /// Gives each of these nodes, and each twin of one, a number of its own. Those that are not stored yet count as
    /// created in this order.
    pub async fn number_nodes(
        &self,
        space: SpaceId,
        nodes: &[MemoryHash],
        deadline: Deadline,
    ) -> Result<Arc<Numbering>, Failure> {
        let space = self.space_with_id(space)?;
        let holders = (0..).zip(nodes).map(|(at, hash)| NumberHolder {
            digest: space.extensions.numbering.of(*hash) as u64,
            created: Hlc(u64::MAX / 2 + at),
            hash: *hash,
        });
        let holders = Vec::from_iter(holders);
        let digests = holders.iter().map(|it| it.digest).collect();
        self.separate(&space, (digests, holders), deadline).await
    }

    /// Moves all but the oldest holder of each digest. `holders` are those that may not be stored.
    async fn separate(
        &self,
        space: &SpaceRecord,
        (digests, mut holders): (BTreeSet<u64>, Vec<NumberHolder>),
        deadline: Deadline,
    ) -> Result<Arc<Numbering>, Failure> {
        let (before, reading) = (&space.extensions.numbering, linearizable(space, deadline));
        let stored = self.ask_all(&reading, HoldersQuery(Arc::clone(before), digests));
        holders.extend(stored.await?.concat());
        holders.sort_unstable();
        let (mut after, mut seen) = (Numbering::clone(before), BTreeSet::new());
        holders.retain(|it| seen.insert(it.hash));
        for twins in holders.chunk_by(|a, b| a.digest == b.digest) {
            for younger in &twins[1..] {
                after.move_aside(younger.hash, twins[0].hash);
            }
        }
        after
            .moved
            .retain(|hash, number| before.of(*hash) != *number);
        if after.moved.is_empty() {
            return Ok(Arc::clone(before));
        }
        let change = ExtensionChange::Renumber(after);
        let space = self
            .change_extensions(space.config.space, change, deadline)
            .await?;
        Ok(Arc::clone(&space.extensions.numbering))
    }

    async fn search(&self, space: &SpaceRecord, deadline: Deadline) -> Result<(), Failure> {
        let (reading, mut next) = (linearizable(space, deadline), Some(None));
        while let Some(after) = next {
            let page = DigestPage::new(after, page_room(space.partitions.len()));
            let query = NumbersQuery(Arc::clone(&space.extensions.numbering), page);
            let (repeated, end) = DigestPage::repeated(self.ask_all(&reading, query).await?);
            if !repeated.is_empty() {
                let (now, digests) = (
                    self.space_with_id(space.config.space)?,
                    repeated.into_iter(),
                );
                self.separate(&now, (digests.collect(), Vec::new()), deadline)
                    .await?;
            }
            next = end.map(Some);
        }
        Ok(())
    }

    pub fn start_searching_ids(&self) {
        let state = (self.clone(), Searched::default());
        self.job(JOB).every(PERIOD, state, |(base, searched), _| {
            Box::pin(base.search_changed_spaces(searched))
        });
    }

    async fn search_changed_spaces(&self, searched: &mut Searched) {
        let (here, map) = (self.router().here(), self.router().map());
        searched
            .sequences
            .retain(|id, _| map.partition(*id).is_some());
        searched
            .changed_at
            .retain(|id, _| map.spaces.contains_key(id));
        let mut due = BTreeMap::new();
        for (group, partition) in here.open_partitions() {
            let (id, sequence, count) = (
                partition.id(),
                partition.sequence(),
                partition.numbered_count(),
            );
            let has_changed = count > 0 && searched.sequences.get(&id) != Some(&sequence);
            if has_changed
                && here.leads(group)
                && let Some((space, _)) = map.partition(id)
            {
                let size = u32::try_from(count * space.partitions.len() as u64);
                let (wait, now) = (
                    WAIT_PER_ENTITY * size.unwrap_or(u32::MAX),
                    self.seams().clock.monotonic(),
                );
                let since = *searched.changed_at.entry(space.config.space).or_insert(now);
                if now + PERIOD >= since + wait {
                    let entry = due
                        .entry(space.config.space)
                        .or_insert((space, wait, Vec::new()));
                    entry.2.push((id, sequence));
                }
            }
        }
        for (id, (space, wait, sequences)) in due {
            match self
                .search(space, self.router().deadline(wait.max(SEARCH_WAIT)))
                .await
            {
                Ok(()) => searched.sequences.extend(sequences),
                Err(error) => {
                    tracing::debug!(space = %id, %error, "a space was not searched for shared ids");
                    self.job(JOB).record_failure();
                }
            }
            searched.changed_at.remove(&id);
        }
    }
}
