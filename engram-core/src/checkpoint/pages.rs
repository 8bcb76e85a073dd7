//! Rows of one width in a checkpoint. They are stored in pages, so that adding rows rewrites only the last one.

use std::io;
use std::ops::Range;

use bytemuck::Pod;

use super::{Block, Reader, Writer, ensure, scaled};
use crate::planted::Limit;

/// A page has the greatest power of two of rows that fits, and at least one.
const PAGE_BYTES: Limit = scaled(256 << 10, 1 << 10);

pub(crate) struct Pages {
    blocks: Vec<Block>,
    /// Bytes of a row.
    width: usize,
    /// From the number of a row to that of its page.
    shift: u32,
    len: u32,
}

impl Pages {
    /// Without rows.
    pub fn new(width: usize) -> Self {
        Self {
            blocks: Vec::new(),
            width,
            shift: (PAGE_BYTES.get() / width).max(1).ilog2(),
            len: 0,
        }
    }

    #[inline]
    pub fn len(&self) -> u32 {
        self.len
    }

    #[inline]
    fn locate(&self, number: u32) -> (&Block, usize) {
        let place = number as usize & ((1 << self.shift) - 1);
        let page = &self.blocks[(number >> self.shift) as usize];
        (page, place * self.width)
    }

    /// `None` if it is damaged.
    #[inline]
    pub fn row<T: Pod>(&self, number: u32) -> Option<&[T]> {
        let (page, start) = self.locate(number);
        page.part(start..start + self.width)
    }

    /// For prefetching only.
    #[inline]
    pub fn address(&self, number: u32) -> *const u8 {
        let (page, start) = self.locate(number);
        page.address(start)
    }

    /// Writes `len` rows, of which these are the first. A page is reused unless it grows or `is_stale` says so of its
    /// rows. `fill` writes a row over zeros.
    pub fn save(
        &self,
        writer: &mut Writer<'_>,
        len: u32,
        is_stale: impl Fn(Range<u32>) -> bool,
        mut fill: impl FnMut(u32, &mut [u8]),
    ) -> io::Result<()> {
        writer.value(&len);
        let mut bytes = Vec::new();
        for (page, first) in (0..len).step_by(1 << self.shift).enumerate() {
            let rows = first..len.min(first + (1 << self.shift));
            let size = rows.len() * self.width;
            match self.blocks.get(page) {
                Some(block) if block.len() == size && !is_stale(rows.clone()) => {
                    writer.reuse(block)?;
                }
                _ => {
                    bytes.clear();
                    bytes.resize(size, 0);
                    for (number, row) in rows.zip(bytes.chunks_exact_mut(self.width)) {
                        fill(number, row);
                    }
                    writer.block(&bytes)?;
                }
            }
        }
        Ok(())
    }

    pub fn load(reader: &mut Reader<'_>, width: usize) -> io::Result<Self> {
        let mut pages = Self::new(width);
        pages.len = reader.value()?;
        for first in (0..pages.len).step_by(1 << pages.shift) {
            let (block, rows) = (reader.block()?, (pages.len - first).min(1 << pages.shift));
            ensure(
                block.len() == rows as usize * width,
                "a page has the wrong size",
            )?;
            pages.blocks.push(block);
        }
        Ok(pages)
    }
}
