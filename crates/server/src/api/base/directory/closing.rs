//! Closes a directory that no write has asked to close, once its space has a scope.

use std::time::Duration;

use engram_core::types::PartitionId;

use super::JOB;
use super::filling::unfilled;
use crate::api::base::Base;
use crate::jobs::{Job, Running};

const SCOPES_PERIOD: Duration = Duration::from_secs(1);

impl Base {
    /// A write within a scope cannot wait for other partitions, so the directory is closed before one brings a listed value.
    pub(in crate::api) fn start_closing_for_scopes(&self) {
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
}
