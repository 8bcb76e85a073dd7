//! How the tools write records in batches. Files, diffs, backups, packs and the code index are
//! sources of [`Records`], and an [`Importer`] sends each batch with the call that can carry it.

use std::pin::pin;

use engram_proto::v1;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt as _};

use super::{BatchReport, Importer};
use crate::error::Error;

/// One batch.
#[doc(hidden)]
pub enum Records {
    Memories(Vec<v1::Memory>),
    Edges(Vec<v1::ImportEdge>),
    /// Records with their own timestamps, as in a backup. Those that exist are left unchanged.
    Chunk(bytes::Bytes),
    /// Associations that have properties, or that replace.
    EdgeWrites(Vec<v1::EdgeWrite>),
    Updates(Vec<v1::UpdateRequest>),
}

/// Cuts `items` into batches. A batch ends with the item that brings its weight to `target`.
#[doc(hidden)]
pub fn batches<T>(
    items: impl IntoIterator<Item = T>,
    target: u64,
    weight: impl Fn(&T) -> u64,
) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter().fuse();
    std::iter::from_fn(move || {
        let (mut batch, mut sum) = (Vec::new(), 0);
        for item in items.by_ref() {
            sum += weight(&item);
            batch.push(item);
            if sum >= target {
                break;
            }
        }
        (!batch.is_empty()).then_some(batch)
    })
}

impl Importer {
    /// Sends all batches of `source`, and passes their reports to `accept` in order. Stops at the
    /// first error; `failed` converts those of the cluster.
    #[doc(hidden)]
    pub async fn load<E>(
        &mut self,
        source: impl Stream<Item = Result<Records, E>>,
        mut accept: impl FnMut(BatchReport) -> Result<(), E>,
        failed: impl Fn(Error) -> E,
    ) -> Result<(), E> {
        let mut source = pin!(source);
        while let Some(records) = source.next().await {
            let reports = self.send_records(records?).await.map_err(&failed)?;
            reports.into_iter().try_for_each(&mut accept)?;
        }
        let reports = self.finish().await.map_err(failed)?;
        reports.into_iter().try_for_each(accept)
    }

    /// Sends one batch and waits for its report. No other batch may be unanswered.
    #[doc(hidden)]
    pub async fn store(&mut self, records: Records) -> Result<BatchReport, Error> {
        let mut reports = self.send_records(records).await?;
        reports.extend(self.finish().await?);
        Ok(reports.pop().unwrap_or_default())
    }

    /// As [`Self::send`]. The stream cannot carry edge writes and updates, whose order matters, so
    /// each such batch is a call of its own, made once all earlier batches are answered.
    #[doc(hidden)]
    pub fn send_records(
        &mut self,
        records: Records,
    ) -> BoxFuture<'_, Result<Vec<BatchReport>, Error>> {
        Box::pin(async move {
            let (mut reports, ack) = match records {
                Records::Memories(memories) => return self.send(memories, Vec::new()).await,
                Records::Edges(edges) => return self.send(Vec::new(), edges).await,
                Records::Chunk(chunk) => return self.send_chunk(chunk).await,
                Records::EdgeWrites(edges) => {
                    let request = v1::ImportEdgesRequest {
                        edges,
                        ..Default::default()
                    };
                    (
                        self.finish().await?,
                        self.space.import_edges(request).await?,
                    )
                }
                Records::Updates(updates) => {
                    let request = v1::UpdateManyRequest {
                        updates,
                        ..Default::default()
                    };
                    (self.finish().await?, self.space.update_many(request).await?)
                }
            };
            reports.push(self.report(self.next, ack));
            self.next += 1;
            Ok(reports)
        })
    }
}
