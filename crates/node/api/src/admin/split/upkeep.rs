//! What every node does while the map has a split: it copies the parents that it leads, and passes
//! on the edge changes that it holds for replaced ones.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{ClusterMap, ControlCommand, SpaceRecord, SplitChange};
use engram_core::types::{NodeId, PartitionId, SpaceId};
use tokio::sync::watch;

use super::copy::Copying;
use crate::WAIT_DEFAULT;
use crate::admin::AdminRoom;
use crate::jobs;

/// How often a node looks whether it has come to lead a parent, which may be sealed.
const PERIOD: Duration = Duration::from_millis(200);
/// After a job, so that the next one sees its result in the map, and a failure is not repeated at once.
const JOB_PAUSE: Duration = Duration::from_millis(500);

/// What is due for a parent in a root space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Job {
    Copy(SpaceId, PartitionId),
    /// Report this node as drained, or another one that no longer has a replica.
    Drain(SpaceId, PartitionId, NodeId),
}

fn is_splitting(space: &SpaceRecord) -> bool {
    let splits = space.splits();
    space.parent().is_none() && !(splits.pending.is_empty() && splits.draining.is_empty())
}

impl AdminRoom {
    pub fn start_splits(&self) {
        self.base.job("splits").whenever(
            (
                self.clone(),
                self.base.router().watch_map(),
                jobs::Running::default(),
            ),
            |(it, map, _), _| Box::pin(it.until_split_check(map)),
            |(it, _, running), upkeep| Box::pin(async move { it.start_due_jobs(running, upkeep) }),
        );
    }

    /// Waits for the period or a change of the map, and then for as long as no space splits.
    async fn until_split_check(&self, map: &mut watch::Receiver<Arc<ClusterMap>>) {
        tokio::select! {
            biased;
            Ok(()) = map.changed() => {}
            () = self.base.seams().clock.sleep(PERIOD) => {}
        }
        drop(
            map.wait_for(|map| map.split_spaces().any(is_splitting))
                .await,
        );
    }

    fn start_due_jobs(&self, running: &jobs::Running<Job>, upkeep: &jobs::Job) {
        let map = self.base.router().map();
        let splitting = map.split_spaces().filter(|it| is_splitting(it));
        for job in splitting.flat_map(|root| self.due_jobs(&map, root)) {
            let work = self.clone().run_job(job, upkeep.clone());
            upkeep.run_for(job, running, Box::pin(work));
        }
    }

    fn due_jobs(&self, map: &ClusterMap, root: &SpaceRecord) -> Vec<Job> {
        let (router, splits, space) = (self.base.router(), root.splits(), root.config.space);
        let parents = root
            .partitions
            .iter()
            .filter(|it| splits.pending.contains_key(&it.id));
        let led = parents.filter(|place| router.here().leads(place.group));
        let mut jobs = Vec::from_iter(led.map(|place| Job::Copy(space, place.id)));
        for place in &splits.replaced {
            for node in splits.draining.get(&place.id).into_iter().flatten() {
                // A node that has left the group passes its changes on before it removes its replica.
                let has_left =
                    router.here().leads(place.group) && !map.hosts(place.group).contains(node);
                if *node == router.local() || has_left {
                    jobs.push(Job::Drain(space, place.id, *node));
                }
            }
        }
        jobs
    }

    async fn run_job(self, job: Job, upkeep: jobs::Job) {
        let result = match job {
            Job::Copy(space, parent) => Box::pin(self.copy_parent(space, parent)).await,
            Job::Drain(space, parent, node) => Box::pin(self.drain(space, parent, node)).await,
        };
        if let Err(reason) = &result {
            tracing::info!(?job, reason, "a step of a split will be tried again");
            upkeep.record_failure();
        }
        let pause = if result.is_ok() { JOB_PAUSE } else { PERIOD };
        self.base.seams().clock.sleep(pause).await;
    }

    async fn copy_parent(&self, space: SpaceId, parent: PartitionId) -> Result<(), String> {
        let map = self.base.router().map();
        let (Some(root), Some((_, place))) = (map.spaces.get(&space), map.partition(parent)) else {
            return Ok(());
        };
        let copying = Copying::of(self, &map, root, place).ok_or("a replica is not open here")?;
        copying.run().await.map_err(|error| error.to_string())
    }

    async fn drain(&self, space: SpaceId, parent: PartitionId, node: NodeId) -> Result<(), String> {
        let (router, map) = (self.base.router(), self.base.router().map());
        let Some(root) = map.spaces.get(&space) else {
            return Ok(());
        };
        let held = map
            .replaced_with(root, parent)
            .filter(|_| node == router.local());
        for place in Vec::from_iter(held) {
            // Only an open replica can close its overlay. It is open after it has caught up.
            router
                .here()
                .partition(place.id)
                .ok_or("a replica is not open here")?;
            let children = router.successors(place.id).unwrap_or_default();
            router.pass_overlay(place.id, &children).await?;
        }
        let drained = ControlCommand::Split(space, SplitChange::Drained(parent, node));
        let reported = self.control(drained, router.deadline(WAIT_DEFAULT)).await;
        reported.map(drop).map_err(|error| error.to_string())
    }
}
