//! SetScaling and GetLayout: read replicas, automatic splits, and what clients route by (ADR 0047).

use engram_cluster::control::scaling::{ReaderState, ScalingChange};
use engram_cluster::control::tenancy::TenancyChange;
use engram_cluster::control::{ControlCommand, PartitionRecord, SpaceRecord};
use engram_cluster::membership::Liveness;
use engram_cluster::routing::Deadline;
use engram_core::scope::split_space;
use engram_core::types::NodeId;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::{Failure, InputError};

/// The smallest size at which partitions can be set to split, in bytes.
const SPLIT_BYTES_MIN: u64 = 1 << 20;

fn ids(nodes: impl IntoIterator<Item = NodeId>) -> Vec<u64> {
    nodes.into_iter().map(|node| node.0).collect()
}

impl AdminRoom {
    pub(crate) async fn set_scaling(
        &self,
        request: v1::SetScalingRequest,
        deadline: Deadline,
    ) -> Result<v1::Layout, Failure> {
        if (request.split_bytes).is_some_and(|it| (1..SPLIT_BYTES_MIN).contains(&it)) {
            let reason =
                format!("the size of a split must be 0, or at least {SPLIT_BYTES_MIN} bytes");
            return Err(InputError::Invalid(reason).into());
        }
        let space = self
            .base
            .space(&request.space, deadline)
            .await?
            .config
            .space;
        let change = TenancyChange::Scaling(ScalingChange::Set {
            space,
            read_replicas: request.read_replicas,
            split_bytes: request.split_bytes,
        });
        let command = ControlCommand::ChangeTenancy(change);
        self.base.change_map(command, deadline).await?;
        Ok(self
            .layout_of(&self.base.space_with_id(space)?, deadline)
            .await)
    }

    pub(crate) async fn get_layout(
        &self,
        request: v1::GetLayoutRequest,
        deadline: Deadline,
    ) -> Result<v1::Layout, Failure> {
        let space = self
            .base
            .space(split_space(&request.space).0, deadline)
            .await?;
        Ok(self.layout_of(&space, deadline).await)
    }

    async fn layout_of(&self, space: &SpaceRecord, deadline: Deadline) -> v1::Layout {
        let (router, map, liveness) = (
            self.base.router(),
            self.base.router().map(),
            self.base.hosts(),
        );
        // Only a replica knows who leads.
        let is_remote = |it: &&PartitionRecord| !map.serving(it.group).contains(&router.local());
        let remote = Vec::from_iter(
            space
                .partitions
                .iter()
                .filter(is_remote)
                .map(|it| (space, *it)),
        );
        let surveyed = self.base.survey(&remote, deadline).await;
        let partition = |place: &PartitionRecord| v1::PartitionLayout {
            id: place.id.0,
            slot_start: place.slots.start.into(),
            slot_end: place.slots.end.into(),
            primary: match surveyed.iter().find(|it| it.id == place.id.0) {
                Some(surveyed) => surveyed.primary,
                None => router.believed_leader(place.group).map_or(0, |it| it.0),
            },
            voters: ids(map.replicas(place.group).iter().copied()),
            read_replicas: ids(map.readers_in(place.group, ReaderState::Serving)),
            joining: ids(map.readers_in(place.group, ReaderState::Joining)),
        };
        let living =
            (map.nodes.values()).filter(|it| liveness.get(&it.id) != Some(&Liveness::Dead));
        let settings = map.scaling_of(space);
        v1::Layout {
            read_replicas: settings.read_replicas,
            split_bytes: settings.split_bytes,
            partitions: space.partitions.iter().map(partition).collect(),
            addresses: living
                .map(|it| (it.id.0, it.client_address.clone()))
                .collect(),
        }
    }
}
