//! The sweep that removes expired memories through the log.
//!
//! Reads hide a memory from its expiry on, so the sweep only frees its space. The leader of each
//! partition proposes the removals, and each replica checks the time again by the write's stamp.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Op, OpOutcome};
use engram_core::partition::{Partition, ReadError};
use engram_core::types::{MemoryId, SpaceId};

use super::MemoriesRoom;
use super::content::names::is_name;
use super::pipeline::Repair;
use crate::api::base::failure::Failure;
use crate::api::base::reads::linearizable;
use crate::api::base::token::Positions;
use crate::api::base::writes::write_of;

const JOB: &str = "expiry";
const SWEEP_PERIOD: Duration = Duration::from_secs(1);
const SWEEP_WAIT: Duration = Duration::from_secs(5);
/// Expired memories that one log entry removes.
const EXPIRED_PER_SWEEP_MAX: usize = 1_024;

impl MemoriesRoom {
    pub(in crate::api) fn start_expiry(&self) {
        self.job(JOB).every(SWEEP_PERIOD, self.clone(), |it, _| {
            Box::pin(async move {
                let mut stalled = BTreeSet::new();
                while it.sweep_partitions(&mut stalled).await {}
            })
        });
    }

    /// Says whether a partition may have more to remove at once. `stalled` collects the spaces whose names cannot be
    /// removed, so that a round waits for each only once.
    pub(crate) async fn sweep_partitions(&self, stalled: &mut BTreeSet<SpaceId>) -> bool {
        let (here, mut has_more) = (self.router().here(), false);
        let now_millis = self.router().seams().clock.wall_millis();
        for (group, partition) in here.open_partitions() {
            if !partition.has_expired(now_millis) || !here.leads(group) {
                continue;
            }
            let id = partition.id();
            match self.sweep(partition, now_millis, stalled).await {
                Ok(removed) => {
                    metrics::counter!("engram_memories_expired_total").increment(removed as u64);
                    has_more |= removed == EXPIRED_PER_SWEEP_MAX;
                }
                Err(error) => {
                    tracing::debug!(partition = %id, %error, "the expiry sweep failed");
                    self.job(JOB).record_failure();
                }
            }
        }
        has_more
    }

    async fn sweep(
        &self,
        partition: Arc<Partition>,
        now_millis: u64,
        stalled: &mut BTreeSet<SpaceId>,
    ) -> Result<usize, Failure> {
        let router = self.router();
        let map = router.map();
        let Some((space, place)) = map.partition(partition.id()) else {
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
        let has_text = space.text.is_some();
        if has_text {
            let due = (now_millis, EXPIRED_PER_SWEEP_MAX);
            let prepared = Box::pin(self.prepare_expiry(space, Arc::clone(&partition), due)).await;
            prepared.inspect_err(|_| stalled.extend([space.config.space]))?;
        }
        let find = move || {
            let ids = partition.expired(now_millis, EXPIRED_PER_SWEEP_MAX)?;
            let (mut plain, mut linking, mut names) = (Vec::new(), Vec::new(), BTreeSet::new());
            for id in ids {
                let own = match has_text {
                    true => partition.former_targets(&[id.hash()], is_name)?,
                    false => Vec::new(),
                };
                match own.is_empty() {
                    true => plain.push(id),
                    false => linking.push(id),
                }
                names.extend(own);
            }
            Ok((plain, linking, names))
        };
        let found: Result<_, ReadError> = router.seams().blocking(find).await;
        let (mut ids, linking, names) = found.map_err(|error| Failure::Disk(error.to_string()))?;
        if !names.is_empty() && !stalled.contains(&space.config.space) {
            // While another partition is down, the memories that lead to the names wait for a later sweep.
            match Box::pin(self.forget_names_of_expired(space, &names)).await {
                Ok(()) => ids.extend(linking),
                Err(error) => {
                    tracing::debug!(partition = %place.id, %error, "expired documents wait");
                    self.job(JOB).record_failure();
                    stalled.insert(space.config.space);
                }
            }
        }
        if ids.is_empty() {
            return Ok(0);
        }
        let ops = (0..).zip(ids.into_iter().map(Op::Expire)).collect();
        let write = write_of(self.requester(None)?, ops);
        let applied = router
            .write(place, write, router.deadline(SWEEP_WAIT))
            .await?;
        let removed =
            |(_, outcome): &&(u32, OpOutcome)| *outcome == OpOutcome::Forgotten { existed: true };
        Ok(applied.outcomes.iter().filter(removed).count())
    }

    /// Comes first: once the links are gone, not even a purge finds the names. A device gets this from its hub,
    /// which may have put the expiry off.
    async fn forget_names_of_expired(
        &self,
        space: &SpaceRecord,
        names: &BTreeSet<MemoryId>,
    ) -> Result<(), Failure> {
        let reading = linearizable(space, self.router().deadline(SWEEP_WAIT));
        if !self.device_status(&reading).await?.link.is_empty() {
            return Ok(());
        }
        let repair = Repair::of_names(names.iter().map(MemoryId::hash).collect());
        let positions = &mut Positions::default();
        self.repair(&reading, repair, positions).await.map(drop)
    }
}
