//! Export: all memories and associations of a space, as a stream.

use super::failure::Failure;
use super::import::BATCH_WAIT;
use super::reads::{Reading, unfit};
use super::token::{Freshness, Positions};
use super::{Answers, Services};
use crate::control::SpaceRecord;
use crate::routing::Deadline;
use engram_core::planted;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::peer::{ExportAnswer, ExportQuery};
use engram_proto::v1;
use futures::{TryStreamExt as _, stream};

/// Size of one page of an export.
const EXPORT_PAGE_BYTES: u64 = planted::bound(1 << 20, 512) as u64;

impl Services {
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
        let first = Some((0, bytes::Bytes::new()));
        let (services, space) = (self.clone(), std::sync::Arc::new(space));
        let pages = stream::try_unfold(first, move |cursor| {
            let (services, space) = (services.clone(), std::sync::Arc::clone(&space));
            let flags = flags.clone();
            async move {
                let page = services.export_page(&space, flags, cursor).await;
                page.map_err(|failure| services.status(&failure))
            }
        });
        let pages = pages.try_filter(|page| {
            std::future::ready(!page.memories.is_empty() || !page.edges.is_empty())
        });
        Ok(Box::pin(pages))
    }

    /// The page at a cursor (partition's position in the space, its own cursor), and the next.
    async fn export_page(
        &self,
        space: &SpaceRecord,
        flags: ExportQuery,
        cursor: Option<(usize, bytes::Bytes)>,
    ) -> Result<Option<(v1::ExportBatch, Option<(usize, bytes::Bytes)>)>, Failure> {
        let Some((position, after)) = cursor else {
            return Ok(None);
        };
        let Some(place) = space.partitions.get(position) else {
            return Ok(None);
        };
        let deadline = self.router().deadline(BATCH_WAIT);
        let reading = Reading {
            space,
            freshness: &Freshness::Linearizable,
            deadline,
        };
        let query = ExportQuery { after, ..flags };
        let (_, read) = self.ask(&reading, *place, Query::Export(query)).await?;
        let Answer::Export(ExportAnswer {
            memories,
            mut edges,
            next,
        }) = read.answer
        else {
            return Err(unfit("an export"));
        };
        if !flags.dangling_edges {
            let targets = edges.iter().map(|edge| edge.to.clone());
            let there = self
                .existing(&reading, targets, &mut Positions::default())
                .await?;
            edges.retain(|edge| there.contains(&edge.to));
        }
        edges.iter_mut().for_each(v1::Edge::show_decimals);
        let next = if next.is_empty() {
            (position + 1, next)
        } else {
            (position, next)
        };
        Ok(Some((v1::ExportBatch { memories, edges }, Some(next))))
    }
}

fn request_flags(request: &v1::ExportRequest, dangling_edges: bool) -> ExportQuery {
    ExportQuery {
        memories: request.memories || request.embeddings,
        embeddings: request.embeddings,
        edges: request.edges,
        after: bytes::Bytes::new(),
        bytes_max: EXPORT_PAGE_BYTES,
        now_millis: 0,
        dangling_edges,
    }
}
