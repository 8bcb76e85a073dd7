//! DescribeDisks and Compact, and what other nodes ask of this one's disk.

use std::time::Duration;

use async_trait::async_trait;
use engram_cluster::replica::Reclaimer;
use engram_cluster::routing::Deadline;
use engram_cluster::staging::Staging;
use engram_core::types::NodeId;
use engram_proto::peer::node_disk_client::NodeDiskClient;
use engram_proto::peer::node_disk_server::NodeDisk;
use engram_proto::peer::{GetRoomRequest, GetRoomResponse};
use engram_proto::v1;
use futures::future::join_all;
use tonic::{Request, Response, Status};

use super::AdminRoom;
use crate::base::access::Principal;
use crate::base::failure::Failure;

/// How long a node may take to say how far its compaction is.
const NODE_WAIT: Duration = Duration::from_secs(5);

impl AdminRoom {
    #[allow(clippy::unused_async, reason = "the form of every handler")]
    pub(crate) async fn describe_disks(
        &self,
        _request: v1::DescribeDisksRequest,
        _deadline: Deadline,
        _viewer: &Principal,
    ) -> Result<v1::DescribeDisksResponse, Failure> {
        let full = self.base.inner.beats.full_nodes();
        let full_nodes = full.into_iter().map(|node| node.0).collect();
        Ok(v1::DescribeDisksResponse { full_nodes })
    }

    pub fn reclaimer(&self) -> &Reclaimer {
        &self.state.reclaimer
    }

    pub(crate) async fn compact(
        &self,
        request: v1::CompactRequest,
        _deadline: Deadline,
    ) -> Result<v1::CompactResponse, Failure> {
        let nodes = Vec::from_iter(self.base.router().map().nodes.keys().copied());
        let nodes = join_all(nodes.into_iter().map(|node| self.compact_on(node, request)));
        Ok(v1::CompactResponse { nodes: nodes.await })
    }

    async fn compact_on(&self, node: NodeId, request: v1::CompactRequest) -> v1::NodeCompaction {
        let progress = match node == self.base.router().local() {
            true => Ok(self.reclaimer().compact(request.run).await),
            false => self.ask_to_compact(node, request).await,
        };
        let progress = progress.unwrap_or_else(|problem| v1::NodeCompaction {
            finished: true,
            problem,
            ..Default::default()
        });
        v1::NodeCompaction {
            node: node.0,
            ..progress
        }
    }

    async fn ask_to_compact(
        &self,
        node: NodeId,
        request: v1::CompactRequest,
    ) -> Result<v1::NodeCompaction, String> {
        let channel = self.base.inner.links.channel(node);
        let mut client = NodeDiskClient::new(channel.ok_or("its address is not known")?);
        let asked = (self.base.seams()).timeout(NODE_WAIT, client.compact_node(request));
        match asked.await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(format!("it cannot be reached: {}", status.message())),
            Err(timed_out) => Err(format!("it cannot be reached: {timed_out}")),
        }
    }
}

/// What other nodes ask of this one's disk.
pub struct NodeDiskService(pub Reclaimer, pub Staging);

#[async_trait]
impl NodeDisk for NodeDiskService {
    async fn compact_node(
        &self,
        request: Request<v1::CompactRequest>,
    ) -> Result<Response<v1::NodeCompaction>, Status> {
        let run = request.into_inner().run;
        Ok(Response::new(self.0.compact(run).await))
    }

    async fn get_room(
        &self,
        _request: Request<GetRoomRequest>,
    ) -> Result<Response<GetRoomResponse>, Status> {
        let spare_bytes = self.1.storage().room().map(|room| room.spare_bytes);
        Ok(Response::new(GetRoomResponse { spare_bytes }))
    }
}
