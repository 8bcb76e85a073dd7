//! Splits a partition that has outgrown the size that its space names (ADR 0047). Its primary decides.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{ControlCommand, SpaceRecord, SplitChange};
use engram_core::partition::{Partition, ReadError};
use engram_core::types::PartitionId;

use crate::WAIT_DEFAULT;
use crate::admin::AdminRoom;
use crate::base::failure::Failure;
use crate::jobs::Job;

const PERIOD: Duration = Duration::from_secs(2);
/// Pause after a split that could not begin.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The first memories in the order of their hashes are a uniform sample.
const SAMPLE_MEMORIES: usize = 1_000;
const SAMPLE_BYTES: usize = 32 << 20;
/// A split that leaves less than one memory in so many on one side is not worth its copy.
const SMALLER_SHARE: usize = 5;

/// The slot that divides a sample most evenly. There is none if one scope has nearly all of it.
fn median(mut sample: Vec<u16>) -> Option<u16> {
    sample.sort_unstable();
    let smaller = |below: &usize| (*below).min(sample.len() - below);
    let borders = (1..sample.len()).filter(|at| sample[at - 1] < sample[*at]);
    let best = borders.max_by_key(smaller)?;
    (smaller(&best) * SMALLER_SHARE >= sample.len()).then(|| sample[best])
}

impl AdminRoom {
    pub fn start_automatic_splits(&self) {
        self.base.job("automatic-splits").whenever(
            (self.clone(), BTreeMap::new()),
            |(it, _), _| Box::pin(it.until_size_check()),
            |(it, paused), job| Box::pin(it.split_large_partitions(paused, job)),
        );
    }

    /// Sets no timer while no space splits automatically.
    async fn until_size_check(&self) {
        let mut map = self.base.router().watch_map();
        let wanted = map.wait_for(|map| map.scaling_spaces().any(|it| it.1.split_bytes > 0));
        drop(wanted.await);
        self.base.seams().until_next_look(PERIOD).await;
    }

    async fn split_large_partitions(
        &self,
        paused: &mut BTreeMap<PartitionId, Duration>,
        job: &Job,
    ) {
        let clock = &self.base.seams().clock;
        paused.retain(|_, until| clock.monotonic() < *until);
        for (space, partition, bytes_max) in self.led_partitions() {
            let id = partition.id();
            if !paused.contains_key(&id)
                && let Err(reason) = Box::pin(self.cut_if_large(&space, partition, bytes_max)).await
            {
                tracing::warn!(partition = %id, %reason, "a large partition is not split yet");
                job.record_failure();
                paused.insert(id, clock.monotonic() + RETRY_PAUSE);
            }
        }
    }

    /// Those of spaces that split automatically, each with its limit. A closed partition does not grow.
    fn led_partitions(&self) -> Vec<(SpaceRecord, Arc<Partition>, u64)> {
        let (map, here) = (self.base.router().map(), self.base.router().here());
        let led = here
            .open_partitions()
            .into_iter()
            .filter_map(|(group, partition)| {
                let (space, _) = map.partition(partition.id())?;
                let bytes_max = map.scaling_of(space).split_bytes;
                (bytes_max > 0 && space.parent().is_none() && here.leads(group))
                    .then(|| (space.clone(), partition, bytes_max))
            });
        led.collect()
    }

    async fn cut_if_large(
        &self,
        space: &SpaceRecord,
        partition: Arc<Partition>,
        bytes_max: u64,
    ) -> Result<(), String> {
        let (router, id) = (self.base.router(), partition.id());
        let is_splitting = || {
            let map = router.map();
            (map.partition(id)).is_none_or(|(now, _)| !now.splits().pending.is_empty())
        };
        let sample = move || -> Result<Option<Vec<u16>>, ReadError> {
            if partition.usage()?.total() <= bytes_max {
                return Ok(None);
            }
            let listed =
                (partition.select(None)).list(None, SAMPLE_MEMORIES, SAMPLE_BYTES, false)?;
            Ok(Some(
                listed
                    .memories
                    .iter()
                    .map(|it| it.memory.id.hash_slot().0)
                    .collect(),
            ))
        };
        if is_splitting() {
            return Ok(());
        }
        let sample = router.seams().blocking(sample).await;
        let Some(sample) = sample.map_err(|error| error.to_string())? else {
            return Ok(());
        };
        let at = median(sample);
        let at = at.ok_or("nearly all of its memories share one hash slot")?;
        match self.cut(space, id, at).await {
            // Another primary may have been first.
            Err(failure) if !is_splitting() => Err(failure.to_string()),
            _ => Ok(()),
        }
    }

    async fn cut(&self, space: &SpaceRecord, parent: PartitionId, at: u16) -> Result<(), Failure> {
        let deadline = self.base.router().deadline(WAIT_DEFAULT);
        let nodes = self
            .plan_split(space, space.partitions.len() + 1, 2, deadline)
            .await?;
        let change = SplitChange::Cut(parent, at, [nodes[0].clone(), nodes[1].clone()]);
        let command = ControlCommand::Split(space.config.space, change);
        self.control(command, deadline).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_follows_the_data_and_never_divides_a_slot() {
        let cut = |sample: &[u16]| median(sample.to_vec());
        assert_eq!(cut(&[4, 1, 3, 2]), Some(3));
        assert_eq!(cut(&[7, 7, 7, 9_000]), Some(9_000));
        assert_eq!(cut(&[7, 7, 7, 7, 7, 9_000]), None);
        assert_eq!(cut(&[]), None);
    }
}
