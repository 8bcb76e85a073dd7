//! How the tools write records in batches. Files, diffs, backups, packs and the code index are
//! sources of [`Records`], and an [`Importer`] sends each batch with the call that can carry it.
//! Documents and messages are cut by the same [`Batcher`], but have calls of their own: the node
//! makes records of them, and answers for each one.

use std::pin::pin;

use engram_proto::v1;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt as _};

use super::{BatchReport, Importer};
use crate::error::Error;

/// One batch.
pub enum Records {
    Memories(Vec<v1::Memory>),
    Edges(Vec<v1::ImportEdge>),
    /// Memories and associations that `engram_types::rows` has packed.
    Rows(bytes::Bytes),
    /// Records with their own timestamps, as in a backup. Those that exist are left unchanged.
    Chunk(bytes::Bytes),
    /// The same, but a record that breaks a constraint is rejected.
    CheckedChunk(bytes::Bytes),
    /// Associations that have properties, or that replace.
    EdgeWrites(Vec<v1::EdgeWrite>),
    Updates(Vec<v1::UpdateRequest>),
}

/// Collects items into batches. A batch ends at `items_max` items, or with the item that brings its
/// weight to `target`. No batch is empty.
pub struct Batcher<T> {
    items: Vec<T>,
    weight: u64,
    items_max: usize,
    target: u64,
}

impl<T> Batcher<T> {
    pub fn new(items_max: usize, target: u64) -> Self {
        Self {
            items: Vec::new(),
            weight: 0,
            items_max,
            target,
        }
    }

    /// Returns the batch that `item` completes.
    #[must_use]
    pub fn push(&mut self, item: T, weight: u64) -> Option<Vec<T>> {
        self.items.push(item);
        self.weight += weight;
        let is_full = self.items.len() >= self.items_max || self.weight >= self.target;
        if is_full { self.take() } else { None }
    }

    /// Ends the current batch.
    #[must_use]
    pub fn take(&mut self) -> Option<Vec<T>> {
        self.weight = 0;
        (!self.items.is_empty()).then(|| std::mem::take(&mut self.items))
    }

    /// Takes the next batch from `items`.
    pub(crate) fn fill(
        &mut self,
        items: &mut impl Iterator<Item = T>,
        weight: impl Fn(&T) -> u64,
    ) -> Option<Vec<T>> {
        let full = items.find_map(|item| {
            let weight = weight(&item);
            self.push(item, weight)
        });
        full.or_else(|| self.take())
    }
}

/// Cuts `items` into batches by their weight alone.
pub fn batches<T>(
    items: impl IntoIterator<Item = T>,
    target: u64,
    weight: impl Fn(&T) -> u64,
) -> impl Iterator<Item = Vec<T>> {
    let mut items = items.into_iter().fuse();
    let mut batcher = Batcher::new(usize::MAX, target);
    std::iter::from_fn(move || batcher.fill(&mut items, &weight))
}

impl Importer {
    /// Sends all batches of `source`, and passes their reports to `accept` in order. Stops at the
    /// first error; `failed` converts those of the cluster.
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
    pub async fn store(&mut self, records: Records) -> Result<BatchReport, Error> {
        let mut reports = self.send_records(records).await?;
        reports.extend(self.finish().await?);
        Ok(reports.pop().unwrap_or_default())
    }

    /// As [`Self::send`]. The stream cannot carry edge writes and updates, whose order matters, so
    /// each such batch is a call of its own, made once all earlier batches are answered.
    pub fn send_records(
        &mut self,
        records: Records,
    ) -> BoxFuture<'_, Result<Vec<BatchReport>, Error>> {
        Box::pin(async move {
            let (mut reports, ack) = match records {
                Records::Memories(memories) => return self.send(memories, Vec::new()).await,
                Records::Edges(edges) => return self.send(Vec::new(), edges).await,
                Records::Rows(packed_rows) => {
                    let batch = v1::ImportBatch {
                        packed_rows,
                        ..Default::default()
                    };
                    return self.send_batch(batch).await;
                }
                Records::Chunk(chunk) => return self.send_chunk(chunk).await,
                Records::CheckedChunk(chunk) => {
                    let batch = v1::ImportBatch {
                        chunk,
                        checks_constraints: true,
                        ..Default::default()
                    };
                    return self.send_batch(batch).await;
                }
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
