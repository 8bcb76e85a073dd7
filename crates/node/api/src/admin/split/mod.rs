//! Splitting the partitions of a space online (ADR 0029).
//!
//! `copy` runs on the leader of each parent, and `upkeep` on every node.

mod automatic;
mod copy;
mod upkeep;

use engram_cluster::control::apply::check_split;
use engram_cluster::control::{ControlCommand, ControlRefusal, SpaceRecord, SplitChange};
use engram_cluster::placement::planner::plan_space;
use engram_cluster::routing::Deadline;
use engram_core::device_sync::{DeviceStatus, SyncQuestion};
use engram_core::limits::PARTITIONS_MAX;
use engram_core::types::NodeId;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::Failure;
use crate::base::input::in_range;
use crate::base::reads::linearizable;

fn progress(space: &SpaceRecord) -> v1::SplitProgress {
    let draining = space.splits().draining.values().flatten();
    let nodes = std::collections::BTreeSet::from_iter(draining.map(|node| node.0));
    v1::SplitProgress {
        partitions: space.partitions.len() as u32,
        target_partitions: space.target_partitions() as u32,
        draining_nodes: nodes.into_iter().collect(),
    }
}

impl AdminRoom {
    pub(crate) async fn split_space(
        &self,
        request: v1::SplitSpaceRequest,
        deadline: Deadline,
    ) -> Result<v1::SplitProgress, Failure> {
        in_range("partitions", request.partitions, 1, PARTITIONS_MAX)?;
        let space = self.base.space(&request.name, deadline).await?;
        let space = self.base.confirmed_space(&space, deadline).await?;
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
        let map = self.base.router().map();
        check_split(&map, space, total)?;
        for member in map.family(space) {
            self.check_no_device(member, deadline).await?;
        }
        Ok(plan_space(
            &map,
            &self.base.hosts(),
            placed,
            space.replicas,
        )?)
    }

    pub(crate) async fn get_split(
        &self,
        request: v1::GetSplitRequest,
        deadline: Deadline,
    ) -> Result<v1::SplitProgress, Failure> {
        Ok(progress(&self.base.space(&request.name, deadline).await?))
    }

    async fn check_no_device(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let reading = linearizable(space, deadline);
        let asked = self
            .base
            .ask_sync(&reading, space.partitions[0], &SyncQuestion::Status);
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
}
