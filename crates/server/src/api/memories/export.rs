//! Export: all memories and associations of a space, as a stream.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engram_cluster::control::{PartitionRecord, Point, SpaceRecord};
use engram_cluster::routing::{self, Deadline, Refusal};
use engram_core::history::Cursor;
use engram_core::partition::Partition;
use engram_core::planted;
use engram_proto::peer::{ExistsQuery, ExportAnswer, ExportQuery};
use engram_proto::v1;
use futures::future::try_join_all;
use futures::{TryStreamExt as _, stream};

use super::MemoriesRoom;
use super::import::BATCH_WAIT;
use crate::api::Answers;
use crate::api::base::failure::Failure;
use crate::api::base::kept::KeptCut;
use crate::api::base::partition_read::PartitionRead;
use crate::api::base::reads::{Reading, by_partition};
use crate::api::base::scopes;
use crate::api::base::token::{Freshness, Positions};

/// Size of one page of an export.
const EXPORT_PAGE_BYTES: planted::Limit<u64> = planted::limit(1 << 20, 512);
/// Snapshots that an export may lose before one page.
const CUTS_LOST_MAX: u32 = 3;

/// An export under way.
struct Export {
    space: SpaceRecord,
    flags: ExportQuery,
    /// The states that it reads, and their point in the history. Without them it reads `space`.
    cut: Option<(KeptCut, Cursor)>,
    /// The partitions that are not finished, each with its own cursor.
    left: VecDeque<(PartitionRecord, Bytes)>,
}

impl MemoriesRoom {
    /// Partition by partition, in the order of keys. All pages are of one cut, except before the upgrade to 0.4,
    /// when each is read from the newest state.
    pub(crate) async fn export(
        &self,
        request: v1::ExportRequest,
        with_dangling_edges: bool,
        deadline: Deadline,
    ) -> Result<Answers<v1::ExportBatch>, Failure> {
        let flags = request_flags(&request, with_dangling_edges);
        let begin = || Box::pin(self.begin_export(&request.space, flags.clone(), deadline));
        let export = self.across_splits(begin).await?;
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

    async fn begin_export(
        &self,
        name: &str,
        flags: ExportQuery,
        deadline: Deadline,
    ) -> Result<Export, Failure> {
        let space = self.space_for(name, &Freshness::Linearizable, deadline);
        let (space, mut cut) = (space.await?, None);
        self.learn_of_upgrade().await;
        if self.takes_cuts(&space) {
            let (kept, sequences) = self.keep_cut(&space, deadline).await?;
            cut = Some((kept, self.cursor_of(&space, None, sequences.into_iter())));
        }
        let left = space.partitions.iter().map(|place| (*place, Bytes::new()));
        Ok(Export {
            left: left.collect(),
            space,
            flags,
            cut,
        })
    }

    /// Goes on at the same moment after a state of the cut was lost: with a new cut if nothing has changed since, and
    /// otherwise from the history. Returns false if there is none.
    async fn replace_cut(&self, export: &mut Export, cursor: Cursor) -> bool {
        let (space, deadline) = (&export.space, self.router().deadline(BATCH_WAIT));
        if let Ok((kept, _)) = self.keep_cut(space, deadline).await
            && let Ok(standings) = self.standings(space, deadline).await
            && (standings.iter().zip(&space.partitions))
                .all(|(now, place)| now.confirms(cursor.sequence(place.id)))
        {
            export.cut = Some((kept, cursor));
            return true;
        }
        export.space.as_of = Some(Arc::new(Point { cursor, pin: None }));
        export.space.history.is_some()
    }

    async fn next_export_page(
        &self,
        export: &mut Export,
    ) -> Result<Option<v1::ExportBatch>, Failure> {
        let mut losses = 0;
        while let Some((place, after)) = export.left.front().cloned() {
            let query = ExportQuery {
                after,
                ..export.flags.clone()
            };
            let page = match &mut export.cut {
                Some((cut, _)) => {
                    cut.renew();
                    let deadline = self.router().deadline(BATCH_WAIT);
                    Box::pin(kept_page(cut, &export.space, place, query, deadline)).await
                }
                None => self.export_page(&export.space, place, query).await,
            };
            match page {
                Ok((mut page, next)) => {
                    page.edges.iter_mut().for_each(v1::Edge::show_decimals);
                    export.left.pop_front();
                    if !next.is_empty() {
                        export.left.push_front((place, next));
                    }
                    return Ok(Some(page));
                }
                Err(failure) => {
                    if let Some(cursor) = export.cut.take().map(|(_, cursor)| cursor) {
                        losses += 1;
                        if losses > CUTS_LOST_MAX
                            || !Box::pin(self.replace_cut(export, cursor)).await
                        {
                            return Err(failure);
                        }
                        continue;
                    }
                    // A child has the keys of its parent, so it goes on behind the same one.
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
        Ok((v1::ExportBatch { memories, edges }, next))
    }
}

/// As [`MemoriesRoom::export_page`], from the states of a cut.
async fn kept_page(
    cut: &KeptCut,
    space: &SpaceRecord,
    place: PartitionRecord,
    query: ExportQuery,
    deadline: Deadline,
) -> Result<(v1::ExportBatch, Bytes), Failure> {
    let has_dangling_edges = query.dangling_edges;
    let ExportAnswer {
        memories,
        mut edges,
        next,
    } = cut.ask(place.id, query, deadline).await?.answer;
    if !has_dangling_edges {
        let targets = BTreeSet::from_iter(edges.iter().map(|edge| edge.to.clone()));
        let (places, mut asked) = (by_partition(space, &Vec::from_iter(targets))?, Vec::new());
        for (place, ids) in places.values() {
            asked.push(cut.ask(place.id, ExistsQuery { ids: ids.clone() }, deadline));
        }
        let (parts, mut there) = (try_join_all(asked).await?, BTreeSet::new());
        for ((_, ids), part) in places.into_values().zip(parts) {
            let ids = ids.into_iter().zip(part.answer.exists);
            there.extend(ids.filter_map(|(id, exists)| exists.then_some(id)));
        }
        edges.retain(|edge| there.contains(&edge.to));
    }
    Ok((v1::ExportBatch { memories, edges }, next))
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
