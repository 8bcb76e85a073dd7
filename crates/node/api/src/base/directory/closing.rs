//! Closes a directory that no write has asked to close: once its space has a scope, and after a repair.

use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_core::transaction::DirectoryCommand;
use engram_core::types::PartitionId;
use futures::future::join_all;

use super::JOB;
use super::filling::{StatusQuery, unfilled};
use crate::base::Base;
use crate::base::failure::Failure;
use crate::base::reads::linearizable;
use crate::jobs::{Job, Running};

const SCOPES_PERIOD: Duration = Duration::from_secs(1);

impl Base {
    /// A write within a scope cannot wait for other partitions, so the directory is closed before one brings a listed value.
    pub fn start_closing_for_scopes(&self) {
        self.job(JOB).every(
            SCOPES_PERIOD,
            (self.clone(), Running::default()),
            |(it, running), job| Box::pin(async move { it.close_for_scopes(running, job) }),
        );
    }

    fn close_for_scopes(&self, running: &Running<PartitionId>, job: &Job) {
        let (here, map) = (self.router().here(), self.router().map());
        for (group, replica) in here.open_partitions() {
            if let Some(epoch) = replica.directory_beside_scopes()
                && here.leads(group)
                && let Some((_, place)) = map.partition(replica.id())
            {
                let base = self.clone();
                let work = async move {
                    let closed =
                        (base.router()).close_directory(place, epoch, base.step_deadline());
                    base.unless_failed(closed.await.map_err(|it| unfilled(&it)));
                };
                job.run_for(place.id, running, Box::pin(work));
            }
        }
    }

    /// A partition that has lost entries may not know the epoch. Those that answer stop serving even while another is down.
    pub(crate) async fn close_in_any_epoch(&self, space: &SpaceRecord) -> Result<(), Failure> {
        let mut suspended = Vec::new();
        for place in &space.partitions {
            suspended.push(Box::pin(self.suspend(space, *place)));
        }
        let epochs: Result<Vec<u64>, Failure> = join_all(suspended).await.into_iter().collect();
        let (first, epoch) = (space.partitions[0], epochs?.into_iter().max().unwrap_or(0));
        if epoch == 0 {
            return Ok(());
        }
        let closed = (self.router()).close_directory(first, epoch, self.step_deadline());
        closed.await.map_err(|it| unfilled(&it))
    }

    /// Returns the partition's epoch, which is 0 if it never had a directory.
    async fn suspend(&self, space: &SpaceRecord, place: PartitionRecord) -> Result<u64, Failure> {
        let reading = linearizable(space, self.step_deadline());
        let status = Box::pin(self.read_one(&reading, place, StatusQuery)).await?;
        let directory = status.answer.directory;
        if directory.is_open() {
            let suspend = DirectoryCommand::Suspend {
                epoch: directory.epoch,
            };
            let told = (self.router()).tell_directory(place, suspend, self.step_deadline());
            told.await.map_err(|it| unfilled(&it))?;
        }
        Ok(directory.epoch)
    }
}
