//! What history needs done in the background. The leader of each partition trims it, releases its
//! pins, switches its codes and ends long overlaps of transactions; the leader of the control group finishes merges and ends forgotten reservations.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::{ClusterMap, HistoryChange};
use engram_core::command::{InternalCommand, PartitionCommand};
use engram_core::history::{HistoryCommand, PinId};
use engram_core::partition::Partition;
use engram_core::planted;
use engram_core::types::{Hlc, SpaceId};
use futures::future::join_all;

use super::HistoryRoom;
use super::merge_job::Applied;
use crate::base::spaces::retention_in;
use crate::jobs::Job;
use crate::{WAIT_DEFAULT, WAIT_MAX};

const UPKEEP_PERIOD: Duration = Duration::from_secs(1);
/// Rounds after which unused past states are freed.
const EVICTION_ROUNDS: u64 = 60;
/// Commands for one partition in one round.
const COMMANDS_PER_ROUND: usize = 256;
/// Locks of one space on one node from which its transactions may overlap without end.
const OVERLAPPING_LOCKS: usize = 8;
/// A reservation that is older belongs to no call any more.
const RESERVATION_KEPT: Duration = Duration::from_secs(2 * WAIT_MAX.as_secs());

impl HistoryRoom {
    pub fn start_history_upkeep(&self) {
        let (history, merges) = (self.base.job("history"), self.base.job("merges"));
        history.every(UPKEEP_PERIOD, (self.clone(), 0_u64), |(it, round), job| {
            *round += 1;
            Box::pin(it.keep_partitions(round.is_multiple_of(EVICTION_ROUNDS), job))
        });
        let state = (self.clone(), BTreeMap::new());
        merges.every(UPKEEP_PERIOD, state, |(it, running), job| {
            Box::pin(async move { *running = it.keep_spaces(running, job).await })
        });
    }

    async fn keep_partitions(&self, evicts: bool, upkeep: &Job) {
        let (router, here) = (self.base.router(), self.base.router().here());
        for (group, partition) in here.open_partitions() {
            if evicts {
                partition.evict_history_caches();
            }
            for _ in 0..COMMANDS_PER_ROUND {
                let map = router.map();
                let due = due_command(&map, &partition, router.seams().clock.wall_millis())
                    .filter(|_| here.leads(group));
                let Some((command, (_, place))) = due.zip(map.partition(partition.id())) else {
                    break;
                };
                let applied = self
                    .base
                    .command_one(place, command, router.deadline(WAIT_DEFAULT));
                if let Err(error) = applied.await {
                    tracing::debug!(partition = %place.id, %error, "the upkeep of history failed");
                    upkeep.record_failure();
                    break;
                }
            }
        }
        self.end_overlaps().await;
    }

    /// A past point moves on to a moment without unfinished transactions. A cut makes such a moment in a busy space.
    async fn end_overlaps(&self) {
        let (router, mut locks) = (
            self.base.router(),
            BTreeMap::<SpaceId, (usize, bool)>::new(),
        );
        let map = router.map();
        for (group, partition) in router.here().open_partitions() {
            let count = partition.locks().len();
            let space = (count > 0).then(|| map.partition(partition.id())).flatten();
            if let Some((space, _)) = space.filter(|(it, _)| it.history.is_some()) {
                let (all, leads) = locks.entry(space.config.space).or_default();
                (*all, *leads) = (*all + count, *leads || router.here().leads(group));
            }
        }
        locks.retain(|_, (all, leads)| *leads && *all >= OVERLAPPING_LOCKS);
        let (deadline, mut cuts) = (router.deadline(WAIT_DEFAULT), Vec::new());
        for space in locks.keys().filter_map(|id| map.spaces.get(id)) {
            cuts.push(Box::pin(self.base.cut_sequences(space, deadline)));
        }
        for error in join_all(cuts).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "the transactions of a space did not pause");
        }
    }

    /// Drives the jobs that were running a round ago too, and returns those that run now.
    async fn keep_spaces(
        &self,
        before: &BTreeMap<SpaceId, u64>,
        upkeep: &Job,
    ) -> BTreeMap<SpaceId, u64> {
        let (router, mut jobs) = (self.base.router(), BTreeMap::new());
        if self.base.inner.controls.leader() != Some(router.local()) {
            return jobs;
        }
        let (map, now_millis) = (router.map(), router.seams().clock.wall_millis());
        for (id, space) in &map.spaces {
            let reserved = space.history.iter().flat_map(|history| &history.reserved);
            for (pin, _) in reserved.filter(|(_, since)| {
                now_millis.abs_diff(**since) > RESERVATION_KEPT.as_millis() as u64
            }) {
                let change = HistoryChange::Abandon(*pin);
                drop(
                    self.change_history(space, change, router.deadline(WAIT_DEFAULT))
                        .await,
                );
            }
            let Some(job) = space.merge_job() else {
                continue;
            };
            jobs.insert(*id, job.id);
            if before.get(id) != Some(&job.id) {
                continue;
            }
            let (deadline, mut applied) = (router.deadline(WAIT_DEFAULT), Applied::default());
            let driven = match planted!("orphaned-merge-is-abandoned") {
                true => self
                    .change_history(space, HistoryChange::FinishMerge { job: job.id }, deadline)
                    .await
                    .map(drop),
                false => {
                    let deadlines = [deadline, router.deadline(WAIT_MAX)];
                    self.drive_merge((space, job), None, &mut applied, deadlines)
                        .await
                }
            };
            if let Err(error) = driven {
                tracing::debug!(space = space.config.name, %error, "a merge is not finished yet");
                upkeep.record_failure();
            }
        }
        jobs
    }
}

/// What the leader of a partition has to propose next, by this map.
pub(crate) fn due_command(
    map: &ClusterMap,
    partition: &Partition,
    now_millis: u64,
) -> Option<PartitionCommand> {
    let (space, _) = map.partition(partition.id())?;
    let (codes, map_index) = (space.config.index.codes(), map.index);
    if partition.lacks_codes(codes, map_index) {
        return Some(InternalCommand::SetCodes { codes, map_index }.into());
    }
    // A map that is older than a pin does not know it.
    let is_released = |pin: PinId| {
        let is_held = |it: &engram_cluster::control::SpaceHistory| {
            it.reserved.contains_key(&pin) || it.is_named(pin)
        };
        pin <= map.index && !space.history.as_deref().is_some_and(is_held)
    };
    let command =
        partition.due_history_command((retention_in(space), map.index), is_released, now_millis)?;
    // A revert reads the history that it goes back through.
    let waits = space.merge_job().is_some() && matches!(command, HistoryCommand::Trim { .. });
    let stamp = Hlc::default();
    (!waits).then_some(PartitionCommand::History { stamp, command })
}
