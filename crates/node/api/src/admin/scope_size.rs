//! What DescribeSpace says of one scope.

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::filter::Filter;
use engram_core::partition::Partition;
use engram_core::scope::Scope;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;
use crate::base::spaces::api_space_of;

/// Associations that are held at once while they are counted.
const EDGES_PER_PAGE: usize = 65_536;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ScopeSize {
    #[prost(string, tag = "1")]
    scope: String,
}

impl PartitionRead for ScopeSize {
    fn answer(&self, partition: &Partition) -> Result<Self::Partial, Refusal> {
        let selection = partition.select(Some(Filter::of_scope(&crate::base::scopes::checked(
            &self.scope,
        )?)));
        let (mut edges, mut after) = (0, None);
        loop {
            let page = selection.export_edges(after.as_ref(), EDGES_PER_PAGE, true)?;
            (edges, after) = (edges + page.edges.len() as u64, page.next);
            if after.is_none() {
                return Ok(v1::DescribeSpaceResponse {
                    memories: selection.count()?.matches,
                    edges,
                    ..Default::default()
                });
            }
        }
    }
}

/// What a wait for purges needs of a partition.
fn only_purges(partition: v1::Partition) -> v1::Partition {
    let replica = |it: v1::Replica| v1::Replica {
        node: it.node,
        reachable: it.reachable,
        stopped: it.stopped,
        purge_last: it.purge_last,
        purge_done: it.purge_done,
        ..Default::default()
    };
    v1::Partition {
        id: partition.id,
        primary: partition.primary,
        replicas: partition.replicas.into_iter().map(replica).collect(),
        ..Default::default()
    }
}

impl AdminRoom {
    /// The settings of the space and the counts of the scope. The partition's figures would tell of other scopes.
    pub(crate) async fn describe_scope(
        &self,
        (space, scope): (&SpaceRecord, &Scope),
        had_purge: bool,
        deadline: Deadline,
    ) -> Result<v1::DescribeSpaceResponse, Failure> {
        // A purge in a scope also removes what points to it from other partitions.
        let name = space.config.name.clone();
        let whole = match had_purge {
            true => {
                Box::pin(self.describe_space(v1::DescribeSpaceRequest { name }, deadline)).await?
            }
            false => v1::DescribeSpaceResponse::default(),
        };
        let (reading, scope) = (linearizable(space, deadline), scope.to_string());
        let size = self
            .base
            .read_one(&reading, space.partitions[0], ScopeSize { scope });
        Ok(v1::DescribeSpaceResponse {
            space: Some(api_space_of(&self.base.space_with_id(space.config.space)?)),
            purging: whole.purging,
            partitions: whole.partitions.into_iter().map(only_purges).collect(),
            confirmed: true,
            ..size.await?.answer
        })
    }
}
