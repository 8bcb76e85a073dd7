//! Prepares a space for lookups before any is made, because that needs all partitions and a lookup must not.
//!
//! A unique key needs a complete directory. An id needs every stored property `_id` to be announced, which a bulk load
//! and the releases before 0.4 did not do.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::partition::{DirectoryStage, LoadState, Partition, StoredIds};
use engram_core::types::{PartitionId, Sequence, SpaceId};
use parking_lot::Mutex;

use super::JOB;
use super::filling::{unfilled, wanted_keys};
use crate::base::Base;
use crate::base::failure::Failure;
use crate::jobs::{Job, Running};

const PREPARE_PERIOD: Duration = Duration::from_secs(1);

/// How far each partition was when its leader here last found it prepared.
type Prepared = Arc<Mutex<BTreeMap<PartitionId, Sequence>>>;

impl Base {
    pub fn start_preparing_lookups(&self) {
        self.job(JOB).every(
            PREPARE_PERIOD,
            (self.clone(), Running::default(), Prepared::default()),
            |(it, running, prepared), job| {
                Box::pin(async move { it.prepare_led_partitions(running, prepared, job) })
            },
        );
    }

    fn prepare_led_partitions(
        &self,
        running: &Running<PartitionId>,
        prepared: &Prepared,
        job: &Job,
    ) {
        let (here, map) = (self.router().here(), self.router().map());
        prepared.lock().retain(|id, _| map.partition(*id).is_some());
        for (group, replica) in here.open_partitions() {
            let (id, sequence) = (replica.id(), replica.sequence());
            let last = prepared.lock().get(&id).copied();
            let Some((space, _)) = map.partition(id).filter(|it| it.0.partitions.len() > 1) else {
                continue;
            };
            // Once its ids are in order they stay so, and only the first partition looks after the directory.
            let keeps_directory = space.partitions[0].id == id && replica.has_space_schema();
            let is_due = last.is_none_or(|last| keeps_directory && last != sequence)
                && !matches!(replica.load_state(), LoadState::Fresh)
                && replica.takes_changes()
                && here.leads(group)
                && !self.router().lacks_a_partition(space);
            if is_due {
                let (base, prepared) = (self.clone(), Arc::clone(prepared));
                let (space, due) = (space.config.space, (last.is_none(), keeps_directory));
                let work = async move {
                    if base.unless_failed(base.prepare_lookups(space, replica, due).await)
                        == Some(true)
                    {
                        prepared.lock().insert(id, sequence);
                    }
                };
                job.run_for(id, running, Box::pin(work));
            }
        }
    }

    /// Returns whether nothing is left to do.
    async fn prepare_lookups(
        &self,
        space: SpaceId,
        replica: Arc<Partition>,
        (with_ids, with_directory): (bool, bool),
    ) -> Result<bool, Failure> {
        let is_loaded = matches!(replica.load_state(), LoadState::Loaded { .. });
        let read = self.router().seams().blocking(move || {
            let ids = with_ids.then(|| replica.stored_ids()).transpose()?;
            let status = with_directory.then(|| replica.directory_status());
            status.transpose().map(|status| (ids, status))
        });
        let (ids, status) = read.await.map_err(|it| Failure::Disk(it.to_string()))?;
        let mut is_done = true;
        if ids == Some(StoredIds::Unannounced) {
            is_done = self.announce_stored_ids(space, is_loaded).await?;
        }
        if let Some(status) = status {
            let (keys, directory) = (wanted_keys(&status), status.directory);
            let serves = directory.stage == DirectoryStage::Complete && directory.keys == keys;
            if !serves && !keys.is_empty() {
                self.fill_directory(space).await;
                is_done = false;
            }
        }
        Ok(is_done)
    }

    /// Announces the properties `_id` that were stored unannounced, and returns whether it has. An announcement would
    /// end a bulk load, so while one `may_be_loading` it waits until no partition is left to load.
    pub(crate) async fn announce_stored_ids(
        &self,
        space: SpaceId,
        may_be_loading: bool,
    ) -> Result<bool, Failure> {
        let space = self.space_with_id(space)?;
        if space.partitions.len() == 1 {
            return Ok(true);
        }
        let all = self.stored_ids(&space).await?;
        if may_be_loading && all.contains(&StoredIds::Loadable) {
            return Ok(false);
        }
        if let Some(at) = all.iter().position(|it| *it == StoredIds::Unannounced) {
            let (router, place) = (self.router(), space.partitions[at]);
            let announced = router.announce_id_properties(place, self.step_deadline());
            announced.await.map_err(|it| unfilled(&it))?;
        }
        Ok(true)
    }
}
