//! The sweep that removes expired memories through the log.
//!
//! Reads hide a memory from its expiry on. The leader of each partition removes the associations that point to it and
//! then proposes its removal, and each replica checks the time again by the write's stamp. A write to the id of an
//! expired memory does not wait for the sweep, but takes the same steps first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::control::PartitionRecord;
use engram_cluster::routing::Refusal;
use engram_core::command::{Op, OpOutcome};
use engram_core::partition::{Lock, Partition, ReadError};
use engram_core::types::{MemoryId, SpaceId};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::MemoriesRoom;
use super::consolidate::follow::Touched;
use super::content::names::is_name;
use super::pipeline::Repair;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;

const JOB: &str = "expiry";
const SWEEP_PERIOD: Duration = Duration::from_secs(1);
const SWEEP_WAIT: Duration = Duration::from_secs(5);
/// Expired memories that one log entry removes.
const EXPIRED_PER_SWEEP_MAX: usize = 1_024;

/// One removal at a time runs in each space. A slower one could otherwise detach the memory that has taken the id.
#[derive(Default)]
pub(super) struct Turns(parking_lot::Mutex<BTreeMap<SpaceId, Weak<Mutex<()>>>>);

impl Turns {
    async fn take(&self, space: SpaceId) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.0.lock();
            turns.retain(|_, it| it.strong_count() > 0);
            let turn = turns
                .get(&space)
                .and_then(Weak::upgrade)
                .unwrap_or_default();
            turns.insert(space, Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }
}

/// Asks which of some memories are stored, but have expired by this time.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ExpiredQuery(Vec<MemoryId>, u64);

impl PartitionRead for ExpiredQuery {
    fn answer(&self, partition: &Partition) -> Result<Vec<MemoryId>, Refusal> {
        match partition.has_expired(self.1) {
            true => Ok(partition.expired_among(&self.0, self.1)?),
            false => Ok(Vec::new()),
        }
    }

    fn awaits(&self, _lock: &Lock) -> bool {
        false
    }
}

impl MemoriesRoom {
    /// Comes before a write to these ids, so that a new memory has none of the associations of an expired one.
    pub(super) async fn remove_expired_among(
        &self,
        reading: &Reading<'_>,
        ids: Vec<&MemoryId>,
    ) -> Result<(), Failure> {
        if self.expired_among(reading, &ids).await?.is_empty() {
            return Ok(());
        }
        let _turn = self.state.expiries.take(reading.space.config.space).await;
        let expired = self.expired_among(reading, &ids).await?;
        for part in expired.chunks(EXPIRED_PER_SWEEP_MAX) {
            Box::pin(self.release_expired(reading, part)).await?;
            self.expire(reading, part.to_vec()).await?;
        }
        Ok(())
    }

    /// Asks only the partitions of which no replica here shows that nothing has expired.
    pub(super) async fn expired_among(
        &self,
        reading: &Reading<'_>,
        ids: &[&MemoryId],
    ) -> Result<Vec<MemoryId>, Failure> {
        let now_millis = self.base.seams().clock.wall_millis();
        let mut shares = BTreeMap::<_, Option<(PartitionRecord, ExpiredQuery)>>::new();
        for id in ids {
            let place = reading.space.partition_of(id.hash_slot());
            let share = shares.entry(place.id).or_insert_with(|| {
                let here = self.base.router().here().open_partition(place.id);
                let is_asked = here.is_none_or(|it| it.has_expired(now_millis));
                is_asked.then(|| (place, ExpiredQuery(Vec::new(), now_millis)))
            });
            if let Some((_, query)) = share {
                query.0.push((*id).clone());
            }
        }
        let reads = Vec::from_iter(shares.into_values().flatten());
        let positions = &mut Positions::default();
        Ok(self
            .base
            .read_each(reading, reads, positions)
            .await?
            .concat())
    }

    /// Removes the associations that point to expired memories, and their part in semantic memories.
    async fn release_expired(
        &self,
        reading: &Reading<'_>,
        ids: &[MemoryId],
    ) -> Result<(), Failure> {
        let hashes = Vec::from_iter(ids.iter().map(MemoryId::hash));
        let positions = &mut Positions::default();
        self.graph
            .detach_if_needed(reading, &hashes, positions)
            .await?;
        let touched = Touched::removed(ids.iter().map(MemoryId::to_string));
        self.follow(reading, touched, positions).await
    }

    /// Returns how many it has removed.
    async fn expire(&self, reading: &Reading<'_>, ids: Vec<MemoryId>) -> Result<usize, Failure> {
        let ops = (0..).zip(ids.into_iter().map(Op::Expire)).collect();
        let (request, positions) = (
            (self.base.requester(None)?, reading.deadline),
            &mut Positions::default(),
        );
        let outcomes = self
            .write_shares(reading.space, ops, request, positions)
            .await?;
        let is_removed = |it: &&OpOutcome| **it == OpOutcome::Forgotten { existed: true };
        let removed = outcomes.values().filter(is_removed).count();
        metrics::counter!("engram_memories_expired_total").increment(removed as u64);
        Ok(removed)
    }

    pub fn start_expiry(&self) {
        self.base
            .job(JOB)
            .every(SWEEP_PERIOD, self.clone(), |it, _| {
                Box::pin(async move {
                    let mut stalled = BTreeSet::new();
                    while it.sweep_partitions(&mut stalled).await {}
                })
            });
    }

    /// Says whether a partition may have more to remove at once. `stalled` collects the spaces whose sweep has
    /// failed, so that a round waits for each only once.
    pub fn sweep_partitions<'a>(
        &'a self,
        stalled: &'a mut BTreeSet<SpaceId>,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let (here, mut has_more) = (self.base.router().here(), false);
            let now_millis = self.base.seams().clock.wall_millis();
            for (group, partition) in here.open_partitions() {
                if !partition.has_expired(now_millis) || !here.leads(group) {
                    continue;
                }
                let id = partition.id();
                match self.sweep(partition, now_millis, stalled).await {
                    Ok(removed) => has_more |= removed == EXPIRED_PER_SWEEP_MAX,
                    Err(error) => {
                        tracing::debug!(partition = %id, %error, "the expiry sweep failed");
                        self.base.job(JOB).record_failure();
                    }
                }
            }
            has_more
        })
    }

    async fn sweep(
        &self,
        partition: Arc<Partition>,
        now_millis: u64,
        stalled: &mut BTreeSet<SpaceId>,
    ) -> Result<usize, Failure> {
        let router = self.base.router();
        let map = router.map();
        let Some((space, _)) = map.partition(partition.id()) else {
            return Ok(0);
        };
        // A restore rebuilds tags and branches with the memories that they had, even if those have expired since.
        let root = map.space(space.root_name()).unwrap_or(space);
        if root
            .extensions
            .restores
            .iter()
            .any(|it| it.scope.is_empty())
        {
            return Ok(0);
        }
        if stalled.contains(&space.config.space) {
            return Ok(0);
        }
        // Until a read sets the time, the partition does not hide what has expired.
        partition.set_time(now_millis);
        let has_text = space.text.is_some();
        if has_text {
            let due = (now_millis, EXPIRED_PER_SWEEP_MAX);
            let prepared = Box::pin(self.prepare_expiry(space, Arc::clone(&partition), due)).await;
            prepared.inspect_err(|_| stalled.extend([space.config.space]))?;
        }
        let find = move || {
            let ids = partition.expired(now_millis, EXPIRED_PER_SWEEP_MAX)?;
            let (mut hashes, mut own) =
                (Vec::from_iter(ids.iter().map(MemoryId::hash)), ids.clone());
            if partition.own_device()?.is_some() {
                // The hub may have put the expiry off, so a device gets the rest from there.
                let mut unsent = partition.sync_versions(&hashes)?;
                unsent.retain(|(_, _, is_pending)| *is_pending);
                let unsent = BTreeSet::from_iter(unsent.into_iter().map(|(hash, ..)| hash));
                own.retain(|id| unsent.contains(&id.hash()));
                hashes.clear();
            }
            let names = match has_text {
                true => partition.former_targets(&hashes, is_name)?,
                false => Vec::new(),
            };
            Ok((ids, own, names))
        };
        let found: Result<_, ReadError> = router.seams().blocking(find).await;
        let (ids, own, names) = found.map_err(|error| Failure::Disk(error.to_string()))?;
        let reading = linearizable(space, router.deadline(SWEEP_WAIT));
        let released = async {
            // First: once the links are gone, not even a purge finds the names.
            let repair = Repair::of_names(names.iter().map(MemoryId::hash).collect());
            if !names.is_empty() {
                self.repair(&reading, repair, &mut Positions::default())
                    .await?;
            }
            // A write may have taken one of the ids meanwhile.
            let turn = self.state.expiries.take(space.config.space).await;
            let own = Vec::from_iter(&own);
            let own = self.expired_among(&reading, &own).await?;
            self.release_expired(&reading, &own).await.map(|()| turn)
        };
        // While another partition is down, the memories wait for a later sweep.
        let _turn =
            (Box::pin(released).await).inspect_err(|_| stalled.extend([space.config.space]))?;
        let reading = linearizable(space, router.deadline(SWEEP_WAIT));
        self.expire(&reading, ids).await
    }
}
