//! What one index has written, and reading it back in the same order.

use std::io;
use std::slice;
use std::sync::Arc;

use bytemuck::Pod;
use serde::de::DeserializeOwned;

use super::{Block, Segment};

pub(crate) struct Part {
    /// Small values, one after the other. They are in the manifest.
    pub(super) values: Vec<u8>,
    pub(super) blocks: Vec<Block>,
    /// Those that hold the blocks, by ascending number.
    pub(super) segments: Vec<Arc<Segment>>,
}

pub(crate) struct Reader<'a> {
    values: &'a [u8],
    blocks: slice::Iter<'a, Block>,
}

/// Fails unless what was read fits together.
pub(crate) fn ensure(holds: bool, reason: &'static str) -> io::Result<()> {
    holds.then_some(()).ok_or_else(|| io::Error::other(reason))
}

impl Part {
    pub fn reader(&self) -> Reader<'_> {
        Reader {
            values: &self.values,
            blocks: self.blocks.iter(),
        }
    }

    pub fn segments(&self) -> &[Arc<Segment>] {
        &self.segments
    }

    /// Reads all of it. The health stays as it is.
    pub fn verify(&self) -> io::Result<()> {
        let is_intact = self.segments.iter().all(|it| it.is_intact(0..it.len()));
        ensure(is_intact, "a checksum does not match")
    }
}

impl<'a> Reader<'a> {
    pub fn value<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let (value, rest) = postcard::take_from_bytes(self.values).map_err(io::Error::other)?;
        self.values = rest;
        Ok(value)
    }

    fn next_block(&mut self) -> io::Result<&'a Block> {
        let block = self.blocks.next();
        block.ok_or_else(|| io::Error::other("a block is missing"))
    }

    /// The next block, unread.
    pub fn block(&mut self) -> io::Result<Block> {
        self.next_block().cloned()
    }

    /// The next block, verified.
    pub fn items<T: Pod>(&mut self) -> io::Result<&'a [T]> {
        let items = self.next_block()?.checked();
        items.ok_or_else(|| io::Error::other("a checksum does not match"))
    }
}
