//! Writes the new blocks of an index into segments, and moves old blocks out of segments that are mostly garbage.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytemuck::Pod;
use serde::Serialize;

use super::mapping::LINE_BYTES;
use super::segment::{checksums, name_of};
use super::{Block, Files, Health, Part, Segment, ensure, scaled};
use crate::planted::Limit;

/// A segment ends when it has this size. A larger block is a segment of its own.
const SEGMENT_BYTES: Limit = scaled(16 << 20, 8 << 10);
/// A smaller segment is merged into the next one, which bounds the number of files.
const SMALL_SEGMENT_BYTES: Limit = scaled(2 << 20, 1 << 10);

/// Where a checkpoint goes.
pub(crate) struct Target<'a> {
    pub files: &'a dyn Files,
    pub health: &'a Health,
    /// The segments of the last checkpoint, whose blocks may be reused.
    pub reusable: BTreeMap<u64, Arc<Segment>>,
    pub next_number: u64,
    pub bytes_written: u64,
}

/// How much of a segment may be blocks that are no longer in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Garbage {
    UpToHalf,
    /// After a purge.
    None,
}

pub(crate) struct Writer<'a> {
    target: Target<'a>,
    values: Vec<u8>,
    blocks: Vec<Block>,
    /// The next segment, and which of `blocks` are in it.
    buffer: Vec<u8>,
    buffered: Vec<usize>,
}

impl<'a> Target<'a> {
    pub fn new(files: &'a dyn Files, health: &'a Health, reusable: &[Arc<Segment>]) -> Self {
        let numbers = files.names().into_iter();
        let numbers = numbers.filter_map(|name| name.split_once('.')?.0.parse::<u32>().ok());
        Self {
            files,
            health,
            reusable: (reusable.iter().map(|it| (it.number, Arc::clone(it)))).collect(),
            next_number: numbers.max().map_or(0, |last| u64::from(last) + 1),
            bytes_written: 0,
        }
    }

    fn is_reusable(&self, segment: &Arc<Segment>) -> bool {
        let known = self.reusable.get(&segment.number);
        known.is_some_and(|known| Arc::ptr_eq(known, segment))
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<Arc<Segment>> {
        let (number, name) = (self.next_number, name_of(self.next_number));
        self.next_number += 1;
        self.files.write(&name, bytes)?;
        self.bytes_written += bytes.len() as u64;
        let segment = Segment::new(
            number,
            self.files.open(&name)?,
            checksums(bytes),
            self.health,
        );
        ensure(
            segment.len() == bytes.len(),
            "a new file has the wrong size",
        )?;
        Ok(Arc::new(segment))
    }
}

impl<'a> Writer<'a> {
    pub fn new(target: Target<'a>) -> Self {
        Self {
            target,
            values: Vec::new(),
            blocks: Vec::new(),
            buffer: Vec::new(),
            buffered: Vec::new(),
        }
    }

    pub fn bytes_written(&self) -> u64 {
        self.target.bytes_written
    }

    /// A small value, which is read whenever the checkpoint is opened.
    pub fn value<T: Serialize + ?Sized>(&mut self, value: &T) {
        match postcard::serialize_with_flavor(value, std::mem::take(&mut self.values)) {
            Ok(values) => self.values = values,
            Err(error) => unreachable!("writing plain data to memory failed: {error}"),
        }
    }

    pub fn block<T: Pod>(&mut self, items: &[T]) -> io::Result<()> {
        self.blocks.push(Block::default());
        self.put(self.blocks.len() - 1, bytemuck::cast_slice(items))
    }

    /// A block that has not changed.
    pub fn reuse(&mut self, block: &Block) -> io::Result<()> {
        self.blocks.push(block.clone());
        match self.target.is_reusable(&block.segment) {
            true => Ok(()),
            false => self.copy(self.blocks.len() - 1),
        }
    }

    /// Keeps the blocks so far apart from the next ones, which will be outdated at another time.
    pub fn separate(&mut self) -> io::Result<()> {
        match self.buffer.len() < SMALL_SEGMENT_BYTES.get() {
            true => Ok(()),
            false => self.flush(),
        }
    }

    fn copy(&mut self, place: usize) -> io::Result<()> {
        let old = std::mem::take(&mut self.blocks[place]);
        let bytes = old.part(0..old.len());
        self.put(
            place,
            bytes.ok_or_else(|| io::Error::other("a block is damaged"))?,
        )
    }

    fn put(&mut self, place: usize, bytes: &[u8]) -> io::Result<()> {
        if bytes.is_empty() {
            return Ok(());
        }
        self.blocks[place].len = bytes.len();
        if bytes.len() >= SEGMENT_BYTES.get() {
            self.blocks[place].segment = self.target.write(bytes)?;
            return Ok(());
        }
        self.blocks[place].offset = self.buffer.len();
        self.buffered.push(place);
        self.buffer.extend_from_slice(bytes);
        (self.buffer).resize(self.buffer.len().next_multiple_of(LINE_BYTES), 0);
        match self.buffer.len() < SEGMENT_BYTES.get() {
            true => Ok(()),
            false => self.flush(),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            let segment = self.target.write(&self.buffer)?;
            for place in self.buffered.drain(..) {
                self.blocks[place].segment = Arc::clone(&segment);
            }
            self.buffer.clear();
        }
        Ok(())
    }

    /// Ends one index. Its segments are durable on return, and what follows is another part.
    pub fn finish(&mut self, garbage: Garbage) -> io::Result<Part> {
        self.separate()?;
        let is_reused = |it: &&Block| self.target.is_reusable(&it.segment);
        let mut used = BTreeMap::<u64, usize>::new();
        for block in self.blocks.iter().filter(is_reused) {
            *used.entry(block.segment.number).or_default() +=
                block.len.next_multiple_of(LINE_BYTES);
        }
        let has_new = !self.buffer.is_empty();
        let must_move = |block: &Block| {
            let (len, used) = (block.segment.len(), used[&block.segment.number]);
            let is_wasteful = match garbage {
                Garbage::UpToHalf => used < len / 2,
                Garbage::None => used < len,
            };
            is_wasteful || has_new && len < SMALL_SEGMENT_BYTES.get()
        };
        let places = self.blocks.iter().enumerate();
        let moving = places.filter(|(_, block)| is_reused(block) && must_move(block));
        for place in Vec::from_iter(moving.map(|(place, _)| place)) {
            self.copy(place)?;
        }
        self.flush()?;
        let blocks = std::mem::take(&mut self.blocks);
        let segments = blocks.iter().filter(|block| block.len > 0);
        let segments = BTreeMap::from_iter(segments.map(|it| (it.segment.number, &it.segment)));
        Ok(Part {
            values: std::mem::take(&mut self.values),
            segments: segments.into_values().cloned().collect(),
            blocks,
        })
    }
}
