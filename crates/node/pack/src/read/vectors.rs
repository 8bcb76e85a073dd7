//! Recall: the engine's search on the stored graph.

use std::sync::Arc;

use engram_core::filter::Filter;
use engram_core::index::DEFAULT_EFFORT;
use engram_core::index::detached::{Buffers, Node, Nodes, Question};
use engram_core::partition::{Compared, RecallHit, RecallQuery};
use engram_core::types::{IndexCodes, MemoryHash, MemoryId};
use futures::try_join;

use super::Pack;
use super::blocks::{Block, Extent};
use crate::format::{CHECKSUM_BYTES, NO_SLOT, Row, ensure};
use crate::{Error, Result};

const WORD_BYTES: usize = size_of::<u32>();

/// An upper list, or an embedding.
struct Words(Vec<u32>);

fn words(bytes: &[u8]) -> Vec<u32> {
    bytes
        .as_chunks()
        .0
        .iter()
        .copied()
        .map(u32::from_le_bytes)
        .collect()
}

impl Block for Words {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        Ok((Self(words(bytes)), bytes.len()))
    }
}

impl Block for Node {
    fn decode(bytes: &[u8], pack: &Pack) -> Result<(Self, usize)> {
        let (head, row) = bytes.split_at(bytes.len() - pack.graph.row_bytes());
        let head = words(head);
        let node = Self {
            owner: head[0],
            upper: head[1],
            links: pack.list_of(&head[2..])?,
            row: words(row),
        };
        Ok((node, bytes.len() + size_of::<Self>()))
    }
}

/// Of a block in a table whose blocks hold so many words.
fn extent(table: u64, words: usize, number: u32) -> Extent {
    let size = (words * WORD_BYTES + CHECKSUM_BYTES) as u64;
    let start = table.saturating_add(size * u64::from(number));
    start..start.saturating_add(size)
}

impl Nodes for Pack {
    type Error = Error;

    fn held(&self, slots: &[u32]) -> Option<Vec<Arc<Node>>> {
        let (mut blocks, mut nodes) = (self.blocks.lock(), Vec::with_capacity(slots.len()));
        for extent in self.node_extents(slots) {
            nodes.push(blocks.get(&extent.start)?);
        }
        Some(nodes)
    }

    async fn nodes(&self, slots: &[u32]) -> Result<Vec<Arc<Node>>> {
        let extents = Vec::from_iter(self.node_extents(slots));
        self.load(&extents).await
    }

    async fn upper_list(&self, number: u32) -> Result<Vec<u32>> {
        let extent = extent(
            self.vectors.upper,
            self.origin.config.index.m as usize,
            number,
        );
        self.list_of(&self.load::<Words>(&[extent]).await?[0].0)
    }

    async fn vectors(&self, slots: &[u32]) -> Result<Vec<Vec<f32>>> {
        let dimension = self.origin.config.dimension as usize;
        let floats = |words: &[u32]| {
            Vec::from_iter(words.iter().take(dimension).copied().map(f32::from_bits))
        };
        if self.origin.config.index.codes() == IndexCodes::F32 {
            return Ok(self
                .nodes(slots)
                .await?
                .iter()
                .map(|node| floats(&node.row))
                .collect());
        }
        let extents = Vec::from_iter(
            slots
                .iter()
                .map(|slot| extent(self.vectors.embeddings, dimension, *slot)),
        );
        self.map(&extents, |_, words: &Arc<Words>| {
            ensure(words.0.len() == dimension).map(|()| floats(&words.0))
        })
        .await
    }
}

impl Pack {
    fn node_extents(&self, slots: &[u32]) -> impl Iterator<Item = Extent> {
        let words =
            2 + 2 * self.origin.config.index.m as usize + self.graph.row_bytes() / WORD_BYTES;
        slots
            .iter()
            .map(move |slot| extent(self.vectors.nodes, words, *slot))
    }

    fn list_of(&self, padded: &[u32]) -> Result<Vec<u32>> {
        let links = &padded[..padded.partition_point(|slot| *slot != NO_SLOT)];
        ensure(links.iter().all(|slot| *slot < self.vectors.head.slots))?;
        Ok(links.to_vec())
    }

    /// The slots of those rows that have one, and for each row whether it has.
    async fn slots_of(&self, rows: &[Row]) -> Result<(Vec<u32>, Vec<bool>)> {
        let mut slots = match self.vectors.head.slots {
            0 => vec![NO_SLOT; rows.len()],
            _ => self.column(&self.slots, rows).await?,
        };
        let has_slot = slots.iter().map(|slot| *slot != NO_SLOT).collect();
        slots.retain(|slot| *slot != NO_SLOT);
        Ok((slots, has_slot))
    }

    pub(super) async fn embeddings(&self, rows: &[Row]) -> Result<Vec<Option<Vec<f32>>>> {
        let (slots, has_slot) = self.slots_of(rows).await?;
        let mut vectors = self.vectors(&slots).await?.into_iter();
        Ok(has_slot
            .into_iter()
            .map(|has| has.then(|| vectors.next())?)
            .collect())
    }

    /// `None` for a row without a vector, and for all if the query is empty.
    pub(super) async fn distances(&self, query: &[f32], rows: &[Row]) -> Result<Vec<Option<f32>>> {
        if query.is_empty() {
            return Ok(vec![None; rows.len()]);
        }
        RecallQuery::new(query, 0)
            .check(self.origin.config.dimension)
            .map_err(Error::invalid)?;
        let ((slots, has_slot), mut buffers) = (self.slots_of(rows).await?, Buffers::default());
        let question = Question {
            query,
            limit: 0,
            effort: 0,
            accept: &|_| true,
        };
        let mut distances = self
            .graph
            .search(self, question, &mut buffers)
            .distances(&slots)
            .await?
            .into_iter();
        Ok(has_slot
            .into_iter()
            .map(|has| Some(has.then(|| distances.next())??.0))
            .collect())
    }

    /// Those of the memories that exist, with their distances from a vector.
    pub async fn compare(&self, vector: &[f32], ids: &[MemoryId]) -> Result<Vec<Compared>> {
        let rows = Vec::from_iter(self.rows_of_ids(ids).await?.into_iter().flatten());
        let (memories, distances) = try_join!(self.memories(&rows), self.distances(vector, &rows))?;
        Ok(memories
            .into_iter()
            .zip(distances)
            .map(|((memory, _), distance)| Compared { memory, distance })
            .collect())
    }

    /// The nearest first.
    pub async fn recall(&self, query: &RecallQuery<'_>) -> Result<Vec<RecallHit>> {
        let (rows, distances) = Box::pin(self.nearest_rows(query)).await?;
        let hits = self.memories(&rows).await?.into_iter().zip(distances);
        Ok(hits
            .map(|((memory, _), distance)| RecallHit { distance, memory })
            .collect())
    }

    /// The hashes and distances of [`Self::recall`].
    pub async fn nearest(&self, query: &RecallQuery<'_>) -> Result<Vec<(MemoryHash, f32)>> {
        let (rows, distances) = Box::pin(self.nearest_rows(query)).await?;
        Ok(self
            .hashes_of(&rows)
            .await?
            .into_iter()
            .zip(distances)
            .collect())
    }

    async fn nearest_rows(&self, query: &RecallQuery<'_>) -> Result<(Vec<Row>, Vec<f32>)> {
        query
            .check(self.origin.config.dimension)
            .map_err(Error::invalid)?;
        let excluded = Vec::from_iter(query.exclude.cloned());
        let (selection, excluded) =
            try_join!(self.searchable(query.filter), self.rows_of_ids(&excluded))?;
        let accept =
            |row| excluded != [Some(row)] && selection.as_ref().is_none_or(|it| it.contains(row));
        let question = Question {
            query: query.vector,
            limit: query.limit,
            effort: if query.effort == 0 {
                DEFAULT_EFFORT
            } else {
                query.effort
            },
            accept: &accept,
        };
        // A scope is scanned, because what a walk finds depends on the vectors of other scopes.
        let is_scoped = query.filter.and_then(Filter::scope).is_some();
        let count = selection
            .as_ref()
            .map(|it| if is_scoped { 0 } else { it.len() as usize });
        let mut buffers = Buffers::default();
        let search = self.graph.search(self, question, &mut buffers);
        let hits = match search.walk(count).await? {
            Some(hits) => hits,
            None => {
                let rows = Vec::from_iter(
                    self.select(query.filter)
                        .await?
                        .iter()
                        .filter(|row| accept(*row)),
                );
                let (mut slots, _) = self.slots_of(&rows).await?;
                slots.sort_unstable();
                search.scan(&slots).await?
            }
        };
        let slots = Vec::from_iter(hits.iter().map(|hit| hit.id.0 as u32));
        let nodes = self.nodes(&slots).await?;
        Ok(nodes
            .iter()
            .zip(hits)
            .map(|(node, hit)| (node.owner, hit.distance))
            .unzip())
    }
}
