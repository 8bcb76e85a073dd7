//! From the places of blocks to their decoded contents: the cache, batches of reads, and verification.

use std::any::Any;
use std::ops::Range;
use std::sync::Arc;

use super::Pack;
use crate::format::{self, PACK_PAGE_BYTES_MAX, Table, ensure};
use crate::{Error, Result};

/// Bytes that one step of a query asks its source for at once, unless one block is larger.
const BATCH_BYTES: u64 = 6 << 20;

/// Where a block is in the body.
pub type Extent = Range<u64>;

/// What a block is decoded to.
pub trait Block: Any + Send + Sync + Sized {
    /// Also returns about how much memory the result takes.
    fn decode(bytes: &[u8], pack: &Pack) -> Result<(Self, usize)>;
}

/// A [`Table`], ready for lookups.
pub struct Pages {
    /// One more than there are pages.
    offsets: Vec<u64>,
    keys: Vec<Box<[u8]>>,
}

impl From<Table> for Pages {
    fn from(table: Table) -> Self {
        let mut end = table.offset;
        let ends = table.sizes.iter().map(|size| {
            end = end.saturating_add((*size).into());
            end
        });
        Self {
            offsets: [table.offset].into_iter().chain(ends).collect(),
            keys: table.keys,
        }
    }
}

impl Pages {
    pub fn count(&self) -> usize {
        self.offsets.len() - 1
    }

    /// That of a page that does not exist is empty, and reading it fails.
    pub fn extent(&self, page: usize) -> Extent {
        match self.offsets.get(page..page + 2) {
            Some([start, end]) => *start..*end,
            _ => u64::MAX..u64::MAX,
        }
    }

    pub fn extents(&self, pages: impl IntoIterator<Item = usize>) -> Vec<Extent> {
        pages.into_iter().map(|page| self.extent(page)).collect()
    }

    /// The page that would have the key. The table is sorted and not empty.
    pub fn page_of(&self, key: &[u8]) -> usize {
        self.keys
            .partition_point(|first| **first <= *key)
            .saturating_sub(1)
    }

    /// The pages that may have keys of the range.
    pub(crate) fn pages_of(&self, keys: &Range<Vec<u8>>) -> Range<usize> {
        self.page_of(&keys.start)..self.keys.partition_point(|first| **first < *keys.end)
    }
}

type Visitor<'a, B> = &'a mut (dyn FnMut(usize, &Arc<B>) -> Result<()> + Send);

impl Pack {
    /// Shows each block with its position in `extents`, in any order. Only the cache keeps a block afterwards, so a query
    /// can read more than fits into memory.
    pub(super) async fn visit<B: Block>(
        &self,
        extents: &[Extent],
        visitor: Visitor<'_, B>,
    ) -> Result<()> {
        let mut missing = Vec::new();
        for (at, extent) in extents.iter().enumerate() {
            match self.cached(extent) {
                Some(block) => visitor(at, &block)?,
                None => missing.push(at),
            }
        }
        missing.sort_unstable_by_key(|at| extents[*at].start);
        let mut rest = &missing[..];
        while !rest.is_empty() {
            let (ranges, count) = self.batch(extents, rest)?;
            let (parts, batch) = (self.read(&ranges).await?, &rest[..count]);
            for same in batch.chunk_by(|one, other| extents[*one] == extents[*other]) {
                let block = self.decode(&extents[same[0]], (&ranges, &parts))?;
                same.iter().try_for_each(|at| visitor(*at, &block))?;
            }
            rest = &rest[count..];
        }
        Ok(())
    }

    /// What `take` makes of each block, in the order of `extents`.
    pub(super) async fn map<B: Block, T: Send>(
        &self,
        extents: &[Extent],
        mut take: impl FnMut(usize, &Arc<B>) -> Result<T> + Send,
    ) -> Result<Vec<T>> {
        let mut taken = Vec::from_iter(extents.iter().map(|_| None));
        let mut keep = |at: usize, block: &Arc<B>| take(at, block).map(|it| taken[at] = Some(it));
        self.visit(extents, &mut keep).await?;
        Ok(taken.into_iter().flatten().collect())
    }

    /// For blocks that are few or small.
    pub(super) async fn load<B: Block>(&self, extents: &[Extent]) -> Result<Vec<Arc<B>>> {
        self.map(extents, |_, block| Ok(Arc::clone(block))).await
    }

    /// Whether all pages of a table can be read without the source.
    pub(super) fn holds<B: Block>(&self, pages: &Pages) -> bool {
        let known = (self.start.len() as u64).saturating_sub(self.header.body_start());
        let mut extents = (0..pages.count()).map(|page| pages.extent(page));
        extents.all(|it| it.end <= known || self.cached::<B>(&it).is_some())
    }

    fn cached<B: Block>(&self, extent: &Extent) -> Option<Arc<B>> {
        self.blocks.lock().get(&extent.start)
    }

    /// The ranges of the file for the first of the wanted blocks, and how many those are.
    fn batch(&self, extents: &[Extent], wanted: &[usize]) -> Result<(Vec<Range<u64>>, usize)> {
        let (mut ranges, mut bytes): (Vec<Range<u64>>, _) = (Vec::new(), 0);
        for (count, extent) in wanted.iter().map(|at| &extents[*at]).enumerate() {
            let size = extent.end - extent.start;
            ensure(
                extent.end <= self.header.body_bytes
                    && (1..=PACK_PAGE_BYTES_MAX as u64).contains(&size),
            )?;
            let range = self.in_file(extent);
            match ranges.last_mut() {
                Some(last) if range.end <= last.end => {}
                _ if bytes >= BATCH_BYTES => return Ok((ranges, count)),
                Some(last) if range.start <= last.end + self.source.gap_bytes() => {
                    bytes += range.end - std::mem::replace(&mut last.end, range.end);
                }
                _ => {
                    bytes += size;
                    ranges.push(range);
                }
            }
        }
        Ok((ranges, wanted.len()))
    }

    fn in_file(&self, extent: &Extent) -> Range<u64> {
        self.header.body_start() + extent.start..self.header.body_start() + extent.end
    }

    async fn read(&self, ranges: &[Range<u64>]) -> Result<Vec<Vec<u8>>> {
        let (known, others) =
            ranges.split_at(ranges.partition_point(|it| it.end <= self.start.len() as u64));
        let mut parts = Vec::from_iter(
            known
                .iter()
                .map(|it| self.start[it.start as usize..it.end as usize].to_vec()),
        );
        if !others.is_empty() {
            parts.extend(self.source.read(others).await?);
        }
        Ok(parts)
    }

    fn decode<B: Block>(
        &self,
        extent: &Extent,
        (ranges, parts): (&[Range<u64>], &[Vec<u8>]),
    ) -> Result<Arc<B>> {
        // Another step of the query may have waited for the same block.
        if let Some(block) = self.cached(extent) {
            return Ok(block);
        }
        let place = self.in_file(extent);
        let part = ranges.partition_point(|it| it.end < place.end);
        let [start, end] = [place.start, place.end].map(|it| (it - ranges[part].start) as usize);
        let bytes = parts
            .get(part)
            .and_then(|it| it.get(start..end))
            .ok_or(Error::Cut(place.end))?;
        let bytes = format::verified(self.header.salt, extent.start, bytes);
        let (block, size) = B::decode(bytes.ok_or(Error::Damaged(place.start))?, self)?;
        let block = Arc::new(block);
        self.blocks
            .lock()
            .insert(extent.start, Arc::clone(&block) as _, size);
        Ok(block)
    }
}
