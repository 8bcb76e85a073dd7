//! The engine names memories by their hashes, and orders them so. This translates between those and rows.

use std::sync::Arc;

use engram_core::types::MemoryHash;
use roaring::RoaringBitmap;

use super::Pack;
use super::blocks::Block;
use super::vertices::Vertex;
use crate::Result;
use crate::format::pages::{Hashes, prefix_of};
use crate::format::{COLUMN_ROWS, Row, unpack};

/// Hashes whose rows are remembered.
const NAMED_HASHES: usize = 100_000;
/// So many more pages are read to save a round trip.
const PAGES_PER_WAIT: u64 = 32;
/// Pages of the order of hashes that are held at once.
const SCANNED_PAGES: u64 = 128;

/// The first bytes of each hash, and its row.
struct HashPage(Vec<(u32, Row)>);

impl Block for HashPage {
    fn decode(bytes: &[u8], _: &Pack) -> Result<(Self, usize)> {
        let page: Hashes = postcard::from_bytes(&unpack(bytes)?)?;
        let prefixes = page.steps.into_iter().scan(0_u32, |prefix, step| {
            *prefix = prefix.wrapping_add(step);
            Some(*prefix)
        });
        let entries = Vec::from_iter(prefixes.zip(page.rows));
        let size = size_of_val(&entries[..]);
        Ok((Self(entries), size))
    }
}

impl HashPage {
    fn from(&self, prefix: u32) -> &[(u32, Row)] {
        &self.0[self.0.partition_point(|entry| entry.0 < prefix)..]
    }
}

impl Pack {
    /// The hash of a vertex, for an answer.
    pub(super) fn name(&self, vertex: Vertex<'_>) -> MemoryHash {
        let mut named = self.named.lock();
        if named.len() >= NAMED_HASHES {
            named.clear();
        }
        named.insert(vertex.hash(), vertex.row);
        vertex.hash()
    }

    pub(super) async fn hashes_of(&self, rows: &[Row]) -> Result<Vec<MemoryHash>> {
        self.map_vertices(rows, |_, vertex| self.name(vertex)).await
    }

    /// What `take` makes of each hash that has a row. It is also told the position in `hashes`.
    pub(super) async fn map_hashes<T: Send>(
        &self,
        hashes: &[MemoryHash],
        mut take: impl FnMut(usize, Vertex<'_>) -> T + Send,
    ) -> Result<Vec<Option<T>>> {
        let (numbers, rows) = self.candidates(hashes).await?;
        let mut taken = Vec::from_iter(hashes.iter().map(|_| None));
        self.map_vertices(&rows, |at, vertex| {
            if vertex.hash() == hashes[numbers[at]] {
                taken[numbers[at]] = Some(take(numbers[at], vertex));
            }
        })
        .await?;
        Ok(taken)
    }

    /// Positions in `hashes`, and for each a row that may have that hash.
    async fn candidates(&self, hashes: &[MemoryHash]) -> Result<(Vec<usize>, Vec<Row>)> {
        let (mut found, mut unknown) = (Vec::new(), Vec::new());
        for (at, hash) in hashes.iter().enumerate().filter(|_| self.totals.rows > 0) {
            match self.named.lock().get(hash) {
                Some(row) => found.push((at, *row)),
                None => unknown.push(at),
            }
        }
        let extents = self
            .hashes
            .extents(unknown.iter().map(|at| self.hashes.page_of(&hashes[*at].0)));
        self.visit(&extents, &mut |number, page: &Arc<HashPage>| {
            let (at, prefix) = (unknown[number], prefix_of(hashes[unknown[number]].0));
            let alike = page
                .from(prefix)
                .iter()
                .take_while(|entry| entry.0 == prefix);
            found.extend(alike.map(|entry| (at, entry.1)));
            Ok(())
        })
        .await?;
        Ok(found.into_iter().unzip())
    }

    /// At least the first `limit` of some rows behind `after` in the order of hashes, and not many more.
    pub(super) async fn about_first(
        &self,
        rows: &RoaringBitmap,
        after: Option<MemoryHash>,
        limit: usize,
    ) -> Result<Vec<Row>> {
        let (count, wanted) = (rows.len(), (limit as u64).min(rows.len()));
        // Twice what is expected, since hashes do not fall evenly.
        let pages = (2 * wanted + 4) * u64::from(self.totals.rows / COLUMN_ROWS) / count.max(1) + 1;
        if count <= wanted + pages + PAGES_PER_WAIT {
            return Ok(rows.iter().collect());
        }
        let (mut next, prefix) =
            after.map_or((0, 0), |it| (self.hashes.page_of(&it.0), prefix_of(it.0)));
        let (mut found, mut certain) = (Vec::new(), 0);
        while next < self.hashes.count() && certain < limit {
            let batch = next..self
                .hashes
                .count()
                .min(next + pages.min(SCANNED_PAGES) as usize);
            next = batch.end;
            for page in self.load::<HashPage>(&self.hashes.extents(batch)).await? {
                for (own, row) in page.from(prefix) {
                    if certain == limit {
                        break;
                    }
                    if rows.contains(*row) {
                        certain += usize::from(*own > prefix);
                        found.push(*row);
                    }
                }
            }
        }
        Ok(found)
    }

    /// The first `limit` of a few rows behind `after`, in the order of their hashes.
    pub(super) async fn first_of(
        &self,
        rows: &[Row],
        after: Option<MemoryHash>,
        limit: usize,
    ) -> Result<Vec<(MemoryHash, Row)>> {
        let mut found = self
            .map_vertices(rows, |_, vertex| (self.name(vertex), vertex.row))
            .await?;
        found.retain(|(hash, _)| Some(*hash) > after);
        found.sort_unstable();
        found.truncate(limit);
        Ok(found)
    }
}
