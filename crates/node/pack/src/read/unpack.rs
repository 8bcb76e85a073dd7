//! Copies the graph of a pack that Cypher scans into a partition in memory, which has columns (ADR 0054).

use std::sync::atomic::Ordering;
use std::task::Poll;

use engram_core::partition::shared::{Embeddings, UnpackedRecords};
use engram_core::partition::{Direction, GraphAnswer};
use engram_core::types::{EdgeKey, MemoryHash, MemoryId};

use super::Pack;
use super::memories::RecordPage;
use super::vertices::{Link, VertexPage};
use crate::format::Row;
use crate::{Error, Result};

/// Bytes of records that a scanned pack is unpacked to in memory. Cypher reads a larger pack page by page.
pub const UNPACKED_PACK_BYTES_MAX: usize = 512 << 20;
/// The least that an unpacked memory and an unpacked association take.
const MEMORY_BYTES_MIN: u64 = 64;
const EDGE_BYTES_MIN: u64 = 144;
/// Unpacking is due once answers have held one item for so many records of the pack.
const RECORDS_PER_ANSWERED_ITEM: u64 = 8;

/// Lets other tasks run. A read of a file never does.
async fn yield_now() {
    let mut has_yielded = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

impl Pack {
    pub(super) fn note_answer(&self, answer: &GraphAnswer) {
        let items = match answer {
            GraphAnswer::Found(found) => found.len(),
            GraphAnswer::Nodes(nodes) => nodes.len(),
            GraphAnswer::Edges(edges) => edges.len(),
            GraphAnswer::Neighbors(lists, _) => lists.iter().map(|it| 1 + it.len()).sum(),
            _ => 1,
        };
        self.answered_items
            .fetch_add(items as u64, Ordering::Relaxed);
    }

    pub fn is_local(&self) -> bool {
        self.source.is_local()
    }

    /// Whether statements have read enough to pay for [`Self::unpack`], and that would fetch nothing from a server.
    pub fn is_worth_unpacking(&self) -> bool {
        let records = self.edge_count().saturating_add(self.memory_count());
        let is_fetched =
            || self.holds::<VertexPage>(&self.vertices) && self.holds::<RecordPage>(&self.records);
        self.answered_items.load(Ordering::Relaxed) > records / RECORDS_PER_ANSWERED_ITEM
            && (self.is_local() || is_fetched())
    }

    /// Returns all memories and associations as the records of a partition, unless they take more than `bytes_max`.
    /// `embeddings` is to call [`Self::embedding`].
    pub async fn unpack(
        &self,
        embeddings: Embeddings,
        bytes_max: usize,
    ) -> Result<Option<UnpackedRecords>> {
        let least = (self.edge_count().saturating_mul(EDGE_BYTES_MIN))
            .saturating_add(u64::from(self.totals.rows) * MEMORY_BYTES_MIN);
        if least > bytes_max as u64 {
            return Ok(None);
        }
        // Targets are spread over all pages, which the cache may not hold at once. So their ids are gathered first.
        let (mut records, mut ends) = (UnpackedRecords::new(embeddings), Vec::new());
        for page in 0..self.page_count() {
            let all = Vec::from_iter(self.page_rows(page));
            ends.extend(
                self.map_vertices(&all, |_, it| (it.hash(), it.id().clone()))
                    .await?,
            );
            let rows = self.rows_of_page(page).await?;
            for ((memory, _), row) in self.memories(&rows).await?.into_iter().zip(rows) {
                records.add_memory(memory, (self.vectors.head.slots > 0).then_some(row));
                if records.bytes() > bytes_max {
                    return Ok(None);
                }
            }
            yield_now().await;
        }
        for page in 0..self.page_count() {
            let all = Vec::from_iter(self.page_rows(page));
            let added = self.map_vertices(&all, |_, vertex| {
                for link in vertex.links(Direction::Out) {
                    if records.bytes() > bytes_max {
                        break;
                    }
                    add_edge(&mut records, vertex.hash(), &link, &ends)?;
                }
                Ok(())
            });
            added.await?.into_iter().collect::<Result<()>>()?;
            if records.bytes() > bytes_max {
                return Ok(None);
            }
            yield_now().await;
        }
        Ok(Some(records))
    }

    pub async fn embedding(&self, row: Row) -> Result<Option<Vec<f32>>> {
        Ok(self.embeddings(&[row]).await?.pop().flatten())
    }
}

fn add_edge(
    records: &mut UnpackedRecords,
    from: MemoryHash,
    link: &Link,
    ends: &[(MemoryHash, MemoryId)],
) -> Result<()> {
    let (to, id) = ends.get(link.other as usize).ok_or(Error::Malformed)?;
    let key = EdgeKey {
        from,
        to: *to,
        relation: link.kind.relation.clone(),
    };
    records.add_edge(&key, id.clone(), &link.evidence(), link.properties()?);
    Ok(())
}
