//! Runs the recovery of transactions across partitions, and lists the locks that it cannot resolve.

use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, ReadAt};
use engram_core::types::PartitionId;
use engram_proto::v1;
use futures::{StreamExt as _, stream};

use super::AdminRoom;
use crate::base::access::Principal;
use crate::base::failure::Failure;
use crate::jobs::{Job, Running};

const RECOVERY_PERIOD: Duration = Duration::from_millis(500);
/// The overdue locks of one partition that are listed.
const LISTED_LOCKS_MAX: usize = 4;
/// Partitions that are asked for their locks at once.
const ASKED_AT_ONCE: usize = 64;
const LISTING_WAIT: Duration = Duration::from_secs(1);

impl AdminRoom {
    pub fn start_transaction_recovery(&self) {
        self.base.job("transaction-recovery").every(
            RECOVERY_PERIOD,
            (self.clone(), Running::default()),
            |(it, running), job| Box::pin(async move { it.recover_partitions(running, job) }),
        );
    }

    fn recover_partitions(&self, running: &Running<PartitionId>, job: &Job) {
        for replica in self.base.router().here().survey_transactions() {
            let (partition, router, status) =
                (replica.id(), self.base.router().clone(), job.clone());
            let work = async move {
                if let Err(error) = router.recover(&replica).await {
                    tracing::debug!(%partition, %error, "transactions are not settled yet");
                    status.record_failure();
                }
            };
            job.run_for(partition, running, Box::pin(work));
        }
    }

    pub(crate) async fn list_overdue_locks(
        &self,
        _request: v1::ListOverdueLocksRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListOverdueLocksResponse, Failure> {
        let (map, mut asked) = (self.base.router().map(), Vec::new());
        for (space, place) in map.partitions() {
            if viewer.sees(&space.config.name) {
                asked.push(self.overdue_locks(space, place, deadline));
            }
        }
        let locks = stream::iter(asked).buffered(ASKED_AT_ONCE).concat().await;
        Ok(v1::ListOverdueLocksResponse { locks })
    }

    /// Any replica answers, since a partition without a leader has locks too.
    async fn overdue_locks(
        &self,
        space: &SpaceRecord,
        place: PartitionRecord,
        deadline: Deadline,
    ) -> Vec<v1::OverdueLock> {
        let deadline = deadline.min(self.base.router().deadline(LISTING_WAIT));
        let locks = self
            .base
            .router()
            .locks_of(place, ReadAt::Stale, deadline)
            .await;
        let overdue = locks.into_iter().flatten().filter(|lock| lock.is_overdue);
        let listed = overdue.take(LISTED_LOCKS_MAX).map(|lock| v1::OverdueLock {
            space: space.config.name.clone(),
            partition: place.id.0,
            transaction: lock.id.to_string(),
            deciding_partition: space.partition_of(lock.home).id.0,
            held_millis: lock.held.as_millis() as u64,
        });
        listed.collect()
    }
}
