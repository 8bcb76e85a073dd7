//! Everything in a pack, a page at a time: for an export and for a restore.

use std::ops::Range;

use engram_core::command::{Op, RestoreEdge};
use engram_core::partition::{Direction, restore_op};
use engram_core::text::BatchAnalyser;
use engram_core::types::{Decay, Embedding, Memory, MemoryId};
use engram_proto::convert::memory_to_api;
use engram_proto::v1;
use futures::try_join;

use super::Pack;
use super::vertices::Link;
use crate::format::Row;
use crate::format::pages::Text;
use crate::{Error, Result};

impl Pack {
    /// The number of pages that the other methods here take.
    pub fn page_count(&self) -> usize {
        self.first_rows.len()
    }

    pub(super) fn page_rows(&self, page: usize) -> Range<Row> {
        let rows = self.totals.rows;
        let first = |page: usize| self.first_rows.get(page).map_or(rows, |it| rows.min(*it));
        first(page)..first(page + 1)
    }

    /// The rows of a page that have a record.
    pub(super) async fn rows_of_page(&self, page: usize) -> Result<Vec<Row>> {
        Ok(self
            .all_records()
            .await?
            .range(self.page_rows(page))
            .collect())
    }

    /// With their sources and targets.
    async fn out_edges(&self, page: usize) -> Result<Vec<((MemoryId, Link), MemoryId)>> {
        let rows = self.rows_of_page(page).await?;
        let lists = self.map_vertices(&rows, |_, it| {
            Vec::from_iter(it.links(Direction::Out).map(|link| (it.id().clone(), link)))
        });
        let edges = Vec::from_iter(lists.await?.into_iter().flatten());
        let targets = Vec::from_iter(edges.iter().map(|it| it.1.other));
        let targets = self.ids(&targets).await?;
        Ok(edges.into_iter().zip(targets).collect())
    }

    pub async fn export_memories(
        &self,
        page: usize,
        with_embeddings: bool,
    ) -> Result<Vec<v1::Memory>> {
        let found = self
            .found(&self.rows_of_page(page).await?, with_embeddings)
            .await?;
        Ok(found
            .into_iter()
            .map(|it| memory_to_api(&it.memory, it.embedding))
            .collect())
    }

    /// Without decay, and with those whose target is missing.
    pub async fn export_edges(&self, page: usize) -> Result<Vec<v1::Edge>> {
        let edges = self.out_edges(page).await?;
        edges
            .iter()
            .map(|((from, link), to)| link.to_api([from, to], link.weight(&Decay::None, 0)))
            .collect()
    }

    /// The operations that restore the memories of a page.
    pub async fn restore_memories(&self, page: usize) -> Result<Vec<Op>> {
        let rows = self.rows_of_page(page).await?;
        let (memories, embeddings) = try_join!(self.memories(&rows), self.embeddings(&rows))?;
        let mut analyser = BatchAnalyser::default();
        memories
            .into_iter()
            .zip(embeddings)
            .map(|(memory, embedding)| restoring(memory, embedding, &mut analyser))
            .collect()
    }

    pub async fn restore_edges(&self, page: usize) -> Result<Vec<Op>> {
        let restoring = |((from, link), to): ((_, Link), _)| {
            let edge = RestoreEdge {
                from,
                to,
                relation: link.kind.relation.clone(),
                evidence: link.evidence(),
            };
            Ok(match link.properties()? {
                none if none.is_empty() => Op::RestoreEdge(edge),
                properties => Op::RestoreEdgeWithProperties(edge, properties),
            })
        };
        self.out_edges(page)
            .await?
            .into_iter()
            .map(restoring)
            .collect()
    }
}

fn restoring(
    (memory, text): (Memory, Text),
    embedding: Option<Vec<f32>>,
    analyser: &mut BatchAnalyser,
) -> Result<Op> {
    let text = match text {
        Text::None => None,
        Text::Stored(text) => Some(text),
        Text::Derived(vector_key) => {
            let mut text = analyser.text(&memory.content);
            text.vector_key = vector_key;
            Some(text)
        }
    };
    let embedding = embedding.map(Embedding::from_log).transpose();
    Ok(restore_op(
        memory,
        embedding.map_err(|_| Error::Malformed)?,
        text,
    ))
}
