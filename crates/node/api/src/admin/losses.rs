//! Closes the directories of unique values that may lack entries after `engram repair` (ADR 0066).

use std::sync::Arc;
use std::time::Duration;

use engram_core::types::GroupId;

use super::AdminRoom;
use crate::base::directory::JOB;
use crate::base::failure::Failure;

const MAP_WAIT: Duration = Duration::from_secs(10);
const ATTEMPT_PAUSE: Duration = Duration::from_millis(500);

impl AdminRoom {
    pub fn start_closing_after_repair(&self) {
        for group in self.state.replicas.groups_with_losses() {
            let (room, job) = (self.clone(), self.base.job(JOB));
            self.base.job(JOB).spawn(Box::pin(async move {
                while let Err(error) = Box::pin(room.close_directories_of(group)).await {
                    tracing::debug!(%group, %error, "a directory is still open after a repair");
                    job.record_failure();
                    job.seams.clock.sleep(ATTEMPT_PAUSE).await;
                }
            }));
        }
    }

    async fn close_directories_of(&self, group: GroupId) -> Result<(), Failure> {
        let router = self.base.router();
        // The repair may have left an old map, without the space or its latest partitions.
        if !Box::pin(router.confirm_map(MAP_WAIT)).await {
            return Err(Failure::Internal("the cluster map is not confirmed".into()));
        }
        let map = router.map();
        let spaces = Vec::from_iter(map.partitions_of(group).map(|it| it.0));
        for space in spaces {
            if space.partitions.len() > 1 {
                Box::pin(self.base.close_in_any_epoch(space)).await?;
            }
        }
        let replicas = Arc::clone(&self.state.replicas);
        let forgotten = router.seams().blocking(move || replicas.forget_loss(group));
        (forgotten.await).map_err(|it| Failure::Internal(it.to_string()))
    }
}
