//! Fills the directory of a space. Any node may do so, and stores nothing: another starts again with a later epoch.
//!
//! What must hold: the scan begins after every partition is open, and waits for the locks that it finds. So it sees each
//! value that its writer has not entered since.

use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::partition::{
    DirectoryStage, DirectoryStatus, Lock, Partition, ReadError, ScannedValues, StoredIds,
};
use engram_core::transaction::{DirectoryCommand, UniqueKey};
use engram_core::types::{MemoryHash, SpaceId};
use engram_cypher::store::NODE_FIELDS;
use futures::future::BoxFuture;
use futures::future::try_join_all;

use crate::base::Base;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;

/// For each read and each command.
const STEP_WAIT: Duration = Duration::from_secs(10);
/// A scan that has entered nothing for so long counts as abandoned.
const SCAN_PATIENCE: Duration = Duration::from_secs(20);
const PARTITIONS_SCANNED_AT_ONCE: usize = 8;

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct StatusQuery;

impl PartitionRead for StatusQuery {
    fn answer(&self, partition: &Partition) -> Result<DirectoryStatus, Refusal> {
        Ok(partition.directory_status().map_err(ReadError::from)?)
    }

    fn awaits(&self, _: &Lock) -> bool {
        false
    }
}

/// Asks for the values under a constraint, behind a memory.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct ValuesQuery(UniqueKey, Option<MemoryHash>);

impl PartitionRead for ValuesQuery {
    fn answer(&self, partition: &Partition) -> Result<ScannedValues, Refusal> {
        let page = partition.scan_values(&self.0, self.1);
        Ok(page.map_err(ReadError::from)?)
    }
}

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct PlainIdsQuery;

impl PartitionRead for PlainIdsQuery {
    fn answer(&self, partition: &Partition) -> Result<StoredIds, Refusal> {
        Ok(partition.stored_ids().map_err(ReadError::from)?)
    }

    /// A transaction cannot store the property.
    fn awaits(&self, _: &Lock) -> bool {
        false
    }
}

/// The constraints that a directory serves, which may be none.
pub(super) enum Looked {
    Serves(Vec<UniqueKey>),
    /// After an attempt to fill it.
    Filled(Vec<UniqueKey>),
}

/// The constraints whose keys are all top-level properties.
pub(super) fn wanted_keys(status: &DirectoryStatus) -> Vec<UniqueKey> {
    let is_property = |key: &String| !key.contains('.') && !NODE_FIELDS.contains(&key.as_str());
    let mut keys = status.constraints.clone();
    keys.retain(|it| it.keys.iter().all(is_property));
    keys
}

pub(super) fn unfilled(cause: &dyn std::fmt::Display) -> Failure {
    Failure::Incomplete {
        what: "the directory of unique values is not complete",
        cause: cause.to_string(),
    }
}

impl Base {
    pub(super) fn step_deadline(&self) -> Deadline {
        self.router().deadline(STEP_WAIT)
    }

    async fn answers_of<R: PartitionRead>(
        &self,
        (space, places): (&SpaceRecord, &[PartitionRecord]),
        query: R,
    ) -> Result<Vec<R::Partial>, Failure> {
        let reads = Vec::from_iter(std::iter::zip(places.to_vec(), vec![query; places.len()]));
        let reading = linearizable(space, self.step_deadline());
        (self.read_each(&reading, reads, &mut Default::default())).await
    }

    pub(super) async fn are_ids_plain(&self, space: SpaceId) -> Result<bool, Failure> {
        let all = self.stored_ids(&self.space_with_id(space)?).await?;
        Ok(all.iter().all(|it| *it == StoredIds::Plain))
    }

    pub(super) async fn stored_ids(&self, space: &SpaceRecord) -> Result<Vec<StoredIds>, Failure> {
        (self.answers_of((space, &space.partitions), PlainIdsQuery)).await
    }

    /// The constraints that the directory serves according to one partition that this node reaches.
    pub fn keys_in_reach<'a>(
        &'a self,
        space: &'a SpaceRecord,
        deadline: Deadline,
    ) -> BoxFuture<'a, Result<Vec<UniqueKey>, Failure>> {
        Box::pin(async move {
            let is_reached = |it: &&PartitionRecord| !self.router().lacks_majority(it.group);
            let Some(place) = space.partitions.iter().find(is_reached) else {
                return Ok(Vec::new());
            };
            let reading = linearizable(space, deadline);
            let status = Box::pin(self.read_one(&reading, *place, StatusQuery)).await?;
            Ok(status.answer.directory.keys)
        })
    }

    /// `served` is what this node has found last, unless a partition has contradicted it since.
    pub(super) async fn look_at_directory(
        &self,
        space: SpaceId,
        served: &[UniqueKey],
        may_fill: bool,
    ) -> Result<Looked, Failure> {
        let space = self.space_with_id(space)?;
        let (first, others) = space.partitions.split_at(1);
        let mut all = self.answers_of((&space, first), StatusQuery).await?;
        let mut keys = wanted_keys(&all[0]);
        if keys.is_empty() || keys == served {
            return Ok(Looked::Serves(keys));
        }
        all.extend(self.answers_of((&space, others), StatusQuery).await?);
        keys.retain(|key| all.iter().all(|it| it.constraints.contains(key)));
        let epoch = all.iter().map(|it| it.directory.epoch).max().unwrap_or(0);
        let newest = Vec::from_iter(
            all.iter()
                .map(|it| &it.directory)
                .filter(|it| it.epoch == epoch),
        );
        let count = |stage: DirectoryStage| newest.iter().filter(|it| it.stage == stage).count();
        let is_complete = count(DirectoryStage::Complete) == all.len();
        let scanned = newest.iter().map(|it| it.scanned_millis).max().unwrap_or(0);
        let idle =
            Duration::from_millis(self.router().seams().clock.wall_millis().abs_diff(scanned));
        let is_being_filled = count(DirectoryStage::Filling) > 0
            && count(DirectoryStage::Suspended) == 0
            && idle < SCAN_PATIENCE;
        let listed = if is_complete {
            newest[0].keys.clone()
        } else {
            Vec::new()
        };
        if listed == keys || keys.is_empty() || is_being_filled || !may_fill {
            return Ok(Looked::Serves(listed));
        }
        let (router, first) = (self.router(), first[0]);
        if all.iter().any(|it| it.directory.is_open()) {
            let closed = router.close_directory(first, epoch, self.step_deadline());
            closed.await.map_err(|it| unfilled(&it))?;
        }
        let open = DirectoryCommand::Open {
            epoch: epoch + 1,
            keys: keys.clone(),
        };
        let opened = router.tell_directory(first, open.clone(), self.step_deadline());
        if opened.await.is_err() {
            // Probably another node came first.
            return Ok(Looked::Serves(Vec::new()));
        }
        let filled = Box::pin(self.fill(&space, open, (epoch + 1, &keys))).await;
        if filled.is_err() {
            drop(
                router
                    .close_directory(first, epoch + 1, self.step_deadline())
                    .await,
            );
        }
        filled.map(|()| Looked::Filled(keys))
    }

    /// The first partition is open already.
    async fn fill(
        &self,
        space: &SpaceRecord,
        open: DirectoryCommand,
        (epoch, keys): (u64, &[UniqueKey]),
    ) -> Result<(), Failure> {
        let (router, places) = (self.router(), &space.partitions);
        let opened = router.tell_directories(&places[1..], open, self.step_deadline());
        opened.await.map_err(|it| unfilled(&it))?;
        for key in keys {
            for some in places.chunks(PARTITIONS_SCANNED_AT_ONCE) {
                let mut scans = Vec::new();
                for place in some {
                    scans.push(self.scan((space, *place), key, epoch));
                }
                try_join_all(scans).await?;
            }
        }
        let complete = DirectoryCommand::Complete { epoch };
        let completed = router.tell_directories(places, complete, self.step_deadline());
        completed.await.map_err(|it| unfilled(&it))
    }

    async fn scan(
        &self,
        (space, place): (&SpaceRecord, PartitionRecord),
        key: &UniqueKey,
        epoch: u64,
    ) -> Result<(), Failure> {
        let mut after = None;
        loop {
            let reading = linearizable(space, self.step_deadline());
            let page = self.read_one(&reading, place, ValuesQuery(key.clone(), after));
            let page = Box::pin(page).await?.answer;
            if page.has_scoped_nodes {
                return Err(unfilled(&"a scope has one of its values"));
            }
            let entries = Vec::from_iter(page.digests.into_iter().map(|it| (it, place.id)));
            let entered = self.enter(place, entries, Some(epoch), self.step_deadline());
            entered.await.map_err(|it| unfilled(&it))?;
            after = page.last;
            if after.is_none() {
                return Ok(());
            }
        }
    }
}
