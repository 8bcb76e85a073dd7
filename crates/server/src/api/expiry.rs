//! The sweep that removes expired memories through the log.
//!
//! Reads hide a memory from its expiry on, so the sweep only frees its space. The leader of each
//! partition proposes the removals, and each replica checks the time again by the write's stamp.

use std::sync::Arc;
use std::time::Duration;

use engram_core::command::{Op, OpOutcome};
use engram_core::partition::Partition;

use super::Services;
use super::failure::Failure;
use super::writes::write_of;

const SWEEP_PERIOD: Duration = Duration::from_secs(1);
const SWEEP_WAIT: Duration = Duration::from_secs(5);
/// Expired memories that one log entry removes.
const EXPIRED_PER_SWEEP_MAX: usize = 1_024;

impl Services {
    /// Runs until the node stops.
    pub(super) async fn sweep_expired(self) {
        let sweeping = async {
            loop {
                self.router().seams().until_next_look(SWEEP_PERIOD).await;
                while self.sweep_partitions().await {}
            }
        };
        self.stops().run_until_cancelled(Box::pin(sweeping)).await;
    }

    /// Says whether a partition may have more to remove at once.
    pub(crate) async fn sweep_partitions(&self) -> bool {
        let (here, mut has_more) = (self.router().here(), false);
        let now_millis = self.router().seams().clock.wall_millis();
        for (group, partition) in here.partitions() {
            if !partition.has_expired(now_millis) || !here.leads(group) {
                continue;
            }
            let id = partition.id();
            match self.sweep(partition, now_millis).await {
                Ok(removed) => {
                    metrics::counter!("engram_memories_expired_total").increment(removed as u64);
                    has_more |= removed == EXPIRED_PER_SWEEP_MAX;
                }
                Err(error) => tracing::debug!(partition = %id, %error, "the expiry sweep failed"),
            }
        }
        has_more
    }

    async fn sweep(&self, partition: Arc<Partition>, now_millis: u64) -> Result<usize, Failure> {
        let router = self.router();
        let Some(place) = router
            .map()
            .partition(partition.id())
            .map(|(_, place)| place)
        else {
            return Ok(0);
        };
        let find = move || partition.expired(now_millis, EXPIRED_PER_SWEEP_MAX);
        let ids = router.seams().blocking(find).await;
        let ids = ids.map_err(|error| Failure::Disk(error.to_string()))?;
        let ops = (0..).zip(ids.into_iter().map(Op::Expire)).collect();
        let write = write_of(self.requester(None)?, ops);
        let applied = router
            .write(place, write, router.deadline(SWEEP_WAIT))
            .await?;
        let removed =
            |(_, outcome): &&(u32, OpOutcome)| *outcome == OpOutcome::Forgotten { existed: true };
        Ok(applied.outcomes.iter().filter(removed).count())
    }
}
