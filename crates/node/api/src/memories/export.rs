//! Export: all memories and associations of a space, as a stream.
//!
//! What must hold: all batches show one moment. After a lost snapshot, an export goes on only if it finds that moment again.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use engram_cluster::control::{PartitionRecord, Point, SpaceRecord};
use engram_cluster::routing::{self, Deadline, Refusal};
use engram_core::history::Cursor;
use engram_core::partition::{Partition, Standing};
use engram_core::planted;
use engram_proto::peer::{ExistsQuery, ExportAnswer, ExportQuery};
use engram_proto::v1;
use futures::future::BoxFuture;
use futures::future::try_join_all;
use futures::stream;

use super::MemoriesRoom;
use super::import::BATCH_WAIT;
use crate::Answers;
use crate::base::failure::Failure;
use crate::base::kept::KeptCut;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::{Reading, by_partition};
use crate::base::scopes;
use crate::base::token::{Freshness, Positions};

/// Size of one page of an export.
const EXPORT_PAGE_BYTES: planted::Limit<u64> = planted::limit(1 << 20, 512);
/// Snapshots that an export may lose before one page.
const CUTS_LOST_MAX: u32 = 3;

/// An export under way.
struct Export {
    space: SpaceRecord,
    flags: ExportQuery,
    source: Source,
    /// The partitions that are not finished, each with its own cursor.
    left: VecDeque<(PartitionRecord, Bytes)>,
}

/// What an export reads.
enum Source {
    /// The space as the caller named it: a past state or a pack.
    Named,
    /// The states of a cut, and their point in the history.
    Cut(KeptCut, Cursor),
    /// That point, after a state was lost.
    History,
}

impl MemoriesRoom {
    /// Partition by partition, in the order of keys.
    pub fn export(
        &self,
        request: v1::ExportRequest,
        with_dangling_edges: bool,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<Answers<v1::ExportBatch>, Failure>> {
        Box::pin(async move {
            let flags = request_flags(&request, with_dangling_edges);
            let begin = || Box::pin(self.begin_export(&request.space, flags.clone(), deadline));
            let export = self.base.across_splits(begin).await?;
            let services = self.clone();
            let pages = stream::try_unfold(export, move |mut export| {
                let services = services.clone();
                async move {
                    let page = services.next_export_page(&mut export).await;
                    let page = page.map_err(|failure| services.base.status(&failure))?;
                    Ok(page.map(|page| (page, export)))
                }
            });
            Ok(Box::pin(pages) as Answers<_>)
        })
    }

    async fn begin_export(
        &self,
        name: &str,
        flags: ExportQuery,
        deadline: Deadline,
    ) -> Result<Export, Failure> {
        let space = self
            .base
            .space_for(name, &Freshness::Linearizable, deadline);
        let (space, mut source) = (space.await?, Source::Named);
        if self.base.takes_cuts(&space) {
            let (kept, sequences) = self.base.keep_cut(&space, deadline).await?;
            kept.outlast_pauses();
            source = Source::Cut(
                kept,
                self.base.cursor_of(&space, None, sequences.into_iter()),
            );
        }
        let left = space.partitions.iter().map(|place| (*place, Bytes::new()));
        Ok(Export {
            left: left.collect(),
            space,
            flags,
            source,
        })
    }

    /// Takes a new cut that shows the same as a lost one. `None` if the space has changed since.
    async fn same_cut(&self, space: &SpaceRecord, cursor: &Cursor) -> Option<KeptCut> {
        let deadline = self.base.router().deadline(BATCH_WAIT);
        let is_unchanged = |standings: Vec<Standing>| {
            (standings.iter().zip(&space.partitions))
                .all(|(now, place)| now.confirms(cursor.sequence(place.id)))
        };
        // The cut of a busy space would hold its writers in vain.
        if !is_unchanged(self.base.standings(space, deadline).await.ok()?) {
            return None;
        }
        let (kept, _) = self.base.keep_cut(space, deadline).await.ok()?;
        kept.outlast_pauses();
        is_unchanged(self.base.standings(space, deadline).await.ok()?).then_some(kept)
    }

    /// Finds the same moment elsewhere after a page has failed. Returns false if there is none.
    async fn recover_export(&self, export: &mut Export, may_cut: bool) -> bool {
        if let Source::Cut(_, cursor) = &export.source {
            let cursor = cursor.clone();
            if may_cut && let Some(kept) = self.same_cut(&export.space, &cursor).await {
                export.source = Source::Cut(kept, cursor);
            } else if export.space.history.is_some() {
                export.space.as_of = Some(Arc::new(Point { cursor, pin: None }));
                export.source = Source::History;
            } else {
                return false;
            }
        } else if let Some(space) = self.base.after_split(&export.space) {
            // A child has the keys of its parent, so it goes on behind the same one.
            let children = export.left.iter().flat_map(|(place, after)| {
                let children = space.partitions_within(place.slots);
                children.map(move |child| (child, after.clone()))
            });
            export.left = children.collect();
            export.space = space;
        } else {
            return false;
        }
        true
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
            let page = match &mut export.source {
                Source::Cut(cut, _) => {
                    cut.renew();
                    let deadline = self.base.router().deadline(BATCH_WAIT);
                    Box::pin(kept_page(cut, &export.space, place, query, deadline)).await
                }
                _ => self.export_page(&export.space, place, query).await,
            };
            match page {
                Ok((mut page, next)) => {
                    page.edges.retain(|it| export.space.has_in_scope(&it.to));
                    page.edges.iter_mut().for_each(v1::Edge::show_decimals);
                    export.left.pop_front();
                    if !next.is_empty() {
                        export.left.push_front((place, next));
                    }
                    if !page.memories.is_empty() || !page.edges.is_empty() {
                        return Ok(Some(page));
                    }
                    losses = 0;
                }
                Err(failure) => {
                    losses += 1;
                    if !Box::pin(self.recover_export(export, losses <= CUTS_LOST_MAX)).await {
                        return Err(match export.source {
                            Source::Named => failure,
                            _ => Failure::SnapshotLost(failure.to_string()),
                        });
                    }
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
        let deadline = self.base.router().deadline(BATCH_WAIT);
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let has_dangling_edges = query.dangling_edges;
        let ExportAnswer {
            memories,
            mut edges,
            next,
        } = match space.scope() {
            Some(scope) => {
                let (scope, query) = (scope.to_string(), Some(query));
                let read = self
                    .base
                    .read_one(&reading, place, ScopeExport { scope, query });
                read.await?.answer
            }
            None => self.base.ask(&reading, place, query).await?.answer,
        };
        if !has_dangling_edges {
            let targets = edges.iter().map(|edge| edge.to.clone());
            let there = self
                .base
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
pub(crate) struct ScopeExport {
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
