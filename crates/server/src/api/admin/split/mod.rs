//! Splitting the partitions of a space online (ADR 0029): the calls, and how other calls get across
//! a split. `copy` runs on the leader of each parent, and `upkeep` on every node.

mod automatic;
mod copy;
mod upkeep;

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::apply::check_split;
use engram_cluster::control::{
    ControlCommand, ControlRefusal, PartitionRecord, SpaceRecord, SplitChange,
};
use engram_cluster::placement::planner::plan_space;
use engram_cluster::routing::Deadline;
use engram_core::device_sync::{DeviceStatus, SyncQuestion};
use engram_core::limits::PARTITIONS_MAX;
use engram_core::types::{NodeId, PartitionId};
use engram_proto::v1;

use super::spaces::in_range;
use crate::api::Services;
use crate::api::base::failure::Failure;
use crate::api::history::linearizable;

/// How long a write that no replica of a parent accepts waits for the map that replaces it.
const SWITCH_WAIT: Duration = Duration::from_secs(2);

fn progress(space: &SpaceRecord) -> v1::SplitProgress {
    let draining = space.splits().draining.values().flatten();
    let nodes = std::collections::BTreeSet::from_iter(draining.map(|node| node.0));
    v1::SplitProgress {
        partitions: space.partitions.len() as u32,
        target_partitions: space.target_partitions() as u32,
        draining_nodes: nodes.into_iter().collect(),
    }
}

impl Services {
    pub(crate) async fn split_space(
        &self,
        request: v1::SplitSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::SplitProgress, Failure> {
        in_range("partitions", request.partitions, 1, PARTITIONS_MAX)?;
        self.require_finished_upgrade("splitting partitions")?;
        let space = self.space(&request.name, deadline).await?;
        let space = self.confirmed_space(&space, deadline).await?;
        if request.partitions as usize == space.target_partitions() {
            return Ok(progress(&space));
        }
        let wanted = request.partitions;
        let placement = self
            .plan_split(&space, wanted as usize, wanted, deadline)
            .await?;
        if !request.dry_run {
            let start = ControlCommand::Split(space.config.space, SplitChange::Start(placement));
            self.control(start, deadline).await?;
        }
        Ok(v1::SplitProgress {
            target_partitions: request.partitions,
            ..progress(&space)
        })
    }

    /// The nodes of so many new partitions, if the space can have `total`.
    async fn plan_split(
        &self,
        space: &SpaceRecord,
        total: usize,
        placed: u32,
        deadline: Deadline,
    ) -> Result<Vec<Vec<NodeId>>, Failure> {
        let map = self.router().map();
        check_split(&map, space, total)?;
        for member in map.family(space) {
            self.check_no_device(member, deadline).await?;
            if member.partitions.len() == 1 {
                self.check_no_constraint(member, deadline).await?;
            }
        }
        Ok(plan_space(&map, &self.hosts(), placed, space.replicas)?)
    }

    pub(crate) async fn get_split(
        &self,
        request: v1::GetSplitRequest,
        deadline: Deadline,
    ) -> Result<v1::SplitProgress, Failure> {
        Ok(progress(&self.space(&request.name, deadline).await?))
    }

    async fn check_no_device(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let reading = linearizable(space, deadline);
        let asked = self.ask_sync(&reading, space.partitions[0], &SyncQuestion::Status);
        let status: DeviceStatus = asked.await?;
        if status.link.is_empty() {
            return Ok(());
        }
        let name = &space.config.name;
        let reason = format!(
            "space {name:?} is a device of a sync, which cannot be split; unregister it first"
        );
        Err(ControlRefusal::NotPossible { reason }.into())
    }

    /// Whether a split has replaced partitions of a space since a call took this record of it.
    pub(in crate::api) fn was_split(&self, space: &SpaceRecord) -> bool {
        let map = self.router().map();
        let now = map.spaces.get(&space.config.space);
        now.is_some_and(|now| !(space.partitions.iter()).all(|it| now.partitions.contains(it)))
    }

    /// The space with its new partitions and at the same point in time, if [`Self::was_split`].
    pub(in crate::api) fn after_split(&self, space: &SpaceRecord) -> Option<SpaceRecord> {
        let now = self.router().map().spaces.get(&space.config.space)?.clone();
        let mut now = now.narrowed_to(space.scope());
        if let Some(mut point) = space.as_of.clone() {
            Arc::make_mut(&mut point).cursor = now.translate(&point.cursor)?;
            now.as_of = Some(point);
        }
        (now.partitions != space.partitions).then_some(now)
    }

    /// The partitions that have replaced this one. Other nodes may learn of that a moment earlier.
    pub(in crate::api) async fn await_successors(
        &self,
        partition: PartitionId,
        deadline: Deadline,
    ) -> Option<Vec<PartitionRecord>> {
        let router = self.router();
        let wait = router.deadline(deadline.left(router.seams()).min(SWITCH_WAIT));
        self.wait_for_map(wait, |map| {
            let space = map.partition(partition).map(|(space, _)| space);
            !space.is_some_and(|space| space.splits().pending.contains_key(&partition))
        })
        .await;
        router.successors(partition)
    }

    /// Makes a call again if it fails while a split replaces partitions. Only for calls that can be
    /// repeated without a request id.
    pub(crate) async fn across_splits<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        call: impl Fn() -> F,
    ) -> Result<T, Failure> {
        loop {
            let before = self.router().map();
            let failure = match call().await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let now = self.router().map();
            if now.index == before.index
                || now.all_replaced().count() <= before.all_replaced().count()
            {
                return Err(failure);
            }
        }
    }
}
