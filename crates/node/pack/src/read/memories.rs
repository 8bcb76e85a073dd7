//! Whole memories: by id, and in listings.

use std::ops::Range;
use std::sync::Arc;

use engram_core::filter::Filter;
use engram_core::partition::FoundMemory;
use engram_core::types::{Memory, MemoryHash, MemoryId};
use futures::try_join;

use super::Pack;
use super::blocks::Block;
use crate::format::pages::{Record, Text, take_number};
use crate::format::{Row, unpack};
use crate::{Error, Result};

/// Memories that a scan decodes at once.
pub const SCANNED_MEMORIES: usize = 256;

pub struct RecordPage {
    bytes: Vec<u8>,
    places: Vec<Range<usize>>,
}

impl Block for RecordPage {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        let (bytes, mut places) = (unpack(bytes)?, Vec::new());
        let mut rest = &bytes[..];
        while let Some(length) = take_number(&mut rest) {
            let start = bytes.len() - rest.len();
            let record = rest.split_off(..length as usize).ok_or(Error::Malformed)?;
            places.push(start..start + record.len());
        }
        let size = bytes.len() + size_of_val(&places[..]);
        Ok((Self { bytes, places }, size))
    }
}

fn memory_of((id, record): (MemoryId, Record)) -> (Memory, Text) {
    let memory = Memory {
        id,
        content: record.content,
        embedding_model: record.embedding_model,
        labels: record.labels,
        properties: record.properties,
        confidence: record.confidence,
        version: record.version,
        created: record.created,
        updated: record.updated,
        values: record.values,
        expires_at_millis: record.expires_at_millis,
    };
    (memory, record.text)
}

impl Pack {
    /// Each row has a memory.
    pub(super) async fn memories(&self, rows: &[Row]) -> Result<Vec<(Memory, Text)>> {
        let places = Vec::from_iter(rows.iter().map(|row| self.place_of(*row)));
        let extents = self.records.extents(places.iter().map(|place| place.0));
        let records = self.map(&extents, |at, page: &Arc<RecordPage>| {
            let place = page.places.get(places[at].1).ok_or(Error::Malformed)?;
            Ok(postcard::from_bytes::<Record>(&page.bytes[place.clone()])?)
        });
        let (ids, records) = try_join!(self.ids(rows), records)?;
        Ok(ids.into_iter().zip(records).map(memory_of).collect())
    }

    pub(super) async fn found(
        &self,
        rows: &[Row],
        with_embeddings: bool,
    ) -> Result<Vec<FoundMemory>> {
        let embedded = if with_embeddings { rows } else { &[] };
        let (memories, mut embeddings) = try_join!(self.memories(rows), self.embeddings(embedded))?;
        embeddings.resize(rows.len(), None);
        let found = |((memory, _), embedding)| FoundMemory { memory, embedding };
        Ok(memories.into_iter().zip(embeddings).map(found).collect())
    }

    /// Brings the records of rows into the cache. Awaited beside a read of their ids, it saves the next step a wait.
    pub(super) async fn prefetch(&self, rows: &[Row]) -> Result<()> {
        self.prefetch_pages(rows.iter().map(|row| self.place_of(*row).0).collect())
            .await
    }

    async fn prefetch_pages(&self, mut pages: Vec<usize>) -> Result<()> {
        pages.truncate(SCANNED_MEMORIES);
        self.visit::<RecordPage>(&self.records.extents(pages), &mut |_, _| Ok(()))
            .await
    }

    /// Those that exist, in the order of the ids.
    pub async fn get(&self, ids: &[MemoryId], with_embeddings: bool) -> Result<Vec<FoundMemory>> {
        let (rows, ()) = try_join!(
            self.rows_of_ids(ids),
            self.prefetch_pages(self.pages_of_ids(ids))
        )?;
        let rows = Vec::from_iter(rows.into_iter().flatten());
        self.found(&rows, with_embeddings).await
    }

    pub async fn count(&self, filter: Option<&Filter>) -> Result<u64> {
        Ok(self.select(filter).await?.len())
    }

    /// The first `limit` memories behind `after` in the order of their hashes, and whether more pass.
    pub async fn list(
        &self,
        filter: Option<&Filter>,
        (after, limit): (Option<MemoryHash>, usize),
        with_embeddings: bool,
    ) -> Result<(Vec<FoundMemory>, bool)> {
        let rows = self
            .about_first(&*self.select(filter).await?, after, limit + 1)
            .await?;
        let (first, ()) = try_join!(self.first_of(&rows, after, limit + 1), self.prefetch(&rows))?;
        let rows = Vec::from_iter(first.iter().take(limit).map(|it| it.1));
        Ok((
            self.found(&rows, with_embeddings).await?,
            first.len() > limit,
        ))
    }
}
