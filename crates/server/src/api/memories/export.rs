//! Export: all memories and associations of a space, as a stream.

use std::collections::VecDeque;

use bytes::Bytes;
use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::{self, Deadline, Refusal};
use engram_core::partition::Partition;
use engram_core::planted;
use engram_proto::peer::{ExportAnswer, ExportQuery};
use engram_proto::v1;
use futures::{TryStreamExt as _, stream};

use super::MemoriesRoom;
use super::import::BATCH_WAIT;
use crate::api::Answers;
use crate::api::base::failure::Failure;
use crate::api::base::partition_read::PartitionRead;
use crate::api::base::reads::Reading;
use crate::api::base::scopes;
use crate::api::base::token::{Freshness, Positions};

/// Size of one page of an export.
const EXPORT_PAGE_BYTES: planted::Limit<u64> = planted::limit(1 << 20, 512);

/// An export under way.
struct Export {
    space: SpaceRecord,
    flags: ExportQuery,
    /// The partitions that are not finished, each with its own cursor.
    left: VecDeque<(PartitionRecord, Bytes)>,
}

impl MemoriesRoom {
    /// Partition by partition, in the order of keys. Each page is read from the newest state, so
    /// an export of a space that changes meanwhile is no snapshot.
    pub(crate) async fn export(
        &self,
        request: v1::ExportRequest,
        with_dangling_edges: bool,
        deadline: Deadline,
    ) -> Result<Answers<v1::ExportBatch>, Failure> {
        let space = self
            .space_for(&request.space, &Freshness::Linearizable, deadline)
            .await?;
        let flags = request_flags(&request, with_dangling_edges);
        let left = space.partitions.iter().map(|place| (*place, Bytes::new()));
        let export = Export {
            left: left.collect(),
            space,
            flags,
        };
        let services = self.clone();
        let pages = stream::try_unfold(export, move |mut export| {
            let services = services.clone();
            async move {
                let page = services.next_export_page(&mut export).await;
                let page = page.map_err(|failure| services.status(&failure))?;
                Ok(page.map(|page| (page, export)))
            }
        });
        let pages = pages.try_filter(|page| {
            std::future::ready(!page.memories.is_empty() || !page.edges.is_empty())
        });
        Ok(Box::pin(pages))
    }

    async fn next_export_page(
        &self,
        export: &mut Export,
    ) -> Result<Option<v1::ExportBatch>, Failure> {
        while let Some((place, after)) = export.left.front().cloned() {
            let query = ExportQuery {
                after,
                ..export.flags.clone()
            };
            match self.export_page(&export.space, place, query).await {
                Ok((page, next)) => {
                    export.left.pop_front();
                    if !next.is_empty() {
                        export.left.push_front((place, next));
                    }
                    return Ok(Some(page));
                }
                // A child has the keys of its parent, so it goes on behind the same one.
                Err(failure) => {
                    export.space = self.after_split(&export.space).ok_or(failure)?;
                    let children = export.left.iter().flat_map(|(place, after)| {
                        let children = export.space.partitions_within(place.slots);
                        children.map(move |child| (child, after.clone()))
                    });
                    export.left = children.collect();
                }
            }
        }
        Ok(None)
    }

    /// A page of one partition, and its cursor behind that page, which is empty at the end.
    async fn export_page(
        &self,
        space: &SpaceRecord,
        place: PartitionRecord,
        query: ExportQuery,
    ) -> Result<(v1::ExportBatch, Bytes), Failure> {
        let deadline = self.router().deadline(BATCH_WAIT);
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let has_dangling_edges = query.dangling_edges;
        let ExportAnswer {
            memories,
            mut edges,
            next,
        } = match space.scope() {
            Some(scope) => {
                let (scope, query) = (scope.to_string(), Some(query));
                let read = self.read_one(&reading, place, ScopeExport { scope, query });
                read.await?.answer
            }
            None => self.ask(&reading, place, query).await?.answer,
        };
        if !has_dangling_edges {
            let targets = edges.iter().map(|edge| edge.to.clone());
            let there = self
                .existing(&reading, targets, &mut Positions::default())
                .await?;
            edges.retain(|edge| there.contains(&edge.to));
        }
        edges.iter_mut().for_each(v1::Edge::show_decimals);
        Ok((v1::ExportBatch { memories, edges }, next))
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::api) struct ScopeExport {
    #[prost(string, tag = "1")]
    pub scope: String,
    #[prost(message, optional, tag = "2")]
    pub query: Option<ExportQuery>,
}

impl PartitionRead for ScopeExport {
    fn answer(&self, partition: &Partition) -> Result<ExportAnswer, Refusal> {
        let (scope, query) = (scopes::checked(&self.scope)?, self.query.clone());
        routing::export(partition, Some(&scope), &query.unwrap_or_default())
    }
}

fn request_flags(request: &v1::ExportRequest, dangling_edges: bool) -> ExportQuery {
    ExportQuery {
        memories: request.memories || request.embeddings,
        embeddings: request.embeddings,
        edges: request.edges,
        after: Bytes::new(),
        bytes_max: EXPORT_PAGE_BYTES.get(),
        now_millis: 0,
        dangling_edges,
    }
}
