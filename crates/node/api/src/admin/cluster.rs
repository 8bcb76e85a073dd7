//! The cluster as a whole: nodes, partitions, and whether all is well.

use std::collections::BTreeMap;

use engram_cluster::control::{ClusterMap, PartitionRecord, SpaceRecord};
use engram_cluster::membership::Liveness;
use engram_cluster::routing::Deadline;
use engram_proto::v1::{self, node::Liveness as ApiLiveness};

use super::AdminRoom;
use super::placement::api_state;
use crate::base::access::Principal;
use crate::base::failure::Failure;

impl AdminRoom {
    pub async fn cluster_status(
        &self,
        _request: v1::StatusRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::StatusResponse, Failure> {
        let map = self.base.router().map();
        let places = visible_partitions(&map, viewer);
        let partitions = self.base.survey(&places, deadline).await;
        let headless = partitions
            .iter()
            .filter(|partition| partition.primary == 0)
            .count();
        let replicas = partitions.into_iter().flat_map(|it| it.replicas);
        Ok(v1::StatusResponse {
            cluster_id: map
                .cluster
                .0
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect(),
            node: self.base.router().local().0,
            version: self.base.seams().version.to_owned(),
            release: map.release.to_string(),
            control_leader: self.base.inner.controls.leader().map_or(0, |node| node.0),
            nodes: map.nodes.len() as u32,
            nodes_alive: self.alive_nodes(),
            spaces: map
                .spaces
                .values()
                .filter(|it| viewer.sees(&it.config.name))
                .count() as u32,
            partitions: places.len() as u32,
            partitions_without_primary: headless as u32,
            control_index: if viewer.sees_all_spaces() {
                map.index
            } else {
                0
            },
            verification_events: replicas.filter_map(|it| it.verification).collect(),
        })
    }

    pub(crate) async fn list_nodes(
        &self,
        _request: v1::ListNodesRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListNodesResponse, Failure> {
        let map = self.base.router().map();
        let places = visible_partitions(&map, viewer);
        let mut primaries: BTreeMap<u64, u32> = BTreeMap::new();
        for partition in self.base.survey(&places, deadline).await {
            *primaries.entry(partition.primary).or_default() += 1;
        }
        let voters = self.base.inner.controls.voters();
        let nodes = map.nodes.values().map(|node| {
            let held = places
                .iter()
                .filter(|(_, place)| map.replicas(place.group).contains(&node.id));
            v1::Node {
                id: node.id.0,
                client_address: node.client_address.clone(),
                peer_address: node.peer_address.clone(),
                http_address: node.http_address.clone(),
                zone: node.zone.clone(),
                liveness: api_liveness(self.base.inner.membership.liveness(node.id)).into(),
                replicas: held.count() as u32,
                primaries: primaries.get(&node.id.0).copied().unwrap_or(0),
                version: node.version.clone(),
                state: api_state(node.state).into(),
                votes: voters.contains(&node.id),
                certificate_expires_millis: self.base.inner.beats.certificate_expiry(node.id),
            }
        });
        Ok(v1::ListNodesResponse {
            nodes: nodes.collect(),
        })
    }

    pub(crate) async fn list_partitions(
        &self,
        request: v1::ListPartitionsRequest,
        deadline: Deadline,
        viewer: &Principal,
    ) -> Result<v1::ListPartitionsResponse, Failure> {
        if !request.space.is_empty() {
            let space = self.base.space(&request.space, deadline).await?;
            let places: Vec<_> = space
                .partitions
                .iter()
                .map(|place| (&space, *place))
                .collect();
            let partitions = self.base.survey(&places, deadline).await;
            return Ok(v1::ListPartitionsResponse { partitions });
        }
        let map = self.base.router().map();
        let places = visible_partitions(&map, viewer);
        Ok(v1::ListPartitionsResponse {
            partitions: self.base.survey(&places, deadline).await,
        })
    }
}

fn visible_partitions<'a>(
    map: &'a ClusterMap,
    viewer: &Principal,
) -> Vec<(&'a SpaceRecord, PartitionRecord)> {
    let places = map.partitions();
    places
        .filter(|(space, _)| viewer.sees(&space.config.name))
        .collect()
}

fn api_liveness(liveness: Liveness) -> ApiLiveness {
    match liveness {
        Liveness::Alive => ApiLiveness::Alive,
        Liveness::Suspect => ApiLiveness::Suspect,
        Liveness::Dead => ApiLiveness::Dead,
    }
}
