//! The memory and the vector of each row, in blocks that versions of the index and checkpoints share.

use std::io;
use std::sync::Arc;

use bytemuck::{Pod, Zeroable};

use super::rows::Row;
use crate::checkpoint::{Block, Reader, Writer, scaled};

const BLOCK_ROWS: usize = scaled(512, 16);

/// That of a free row is all zeros.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub struct Entry {
    pub hash: [u8; 16],
    /// One more than the vector's id; 0 without one.
    pub vector: u64,
}

#[derive(Clone)]
enum Home {
    Memory(Arc<Vec<Entry>>),
    Checkpoint(Block),
}

#[derive(Clone, Default)]
pub struct Table {
    blocks: Vec<Home>,
    len: usize,
}

impl Table {
    pub fn len(&self) -> usize {
        self.len
    }

    /// That of a free row if it is damaged.
    #[inline]
    pub fn get(&self, row: Row) -> Entry {
        let at = row as usize % BLOCK_ROWS;
        match &self.blocks[row as usize / BLOCK_ROWS] {
            Home::Memory(entries) => entries[at],
            Home::Checkpoint(block) => block.item(at).unwrap_or_default(),
        }
    }

    /// `row` may be the next one.
    pub fn set(&mut self, row: Row, entry: Entry) {
        let (number, at) = (row as usize / BLOCK_ROWS, row as usize % BLOCK_ROWS);
        self.len = self.len.max(row as usize + 1);
        if number == self.blocks.len() {
            self.blocks.push(Home::Memory(Arc::default()));
        }
        let home = &mut self.blocks[number];
        if let Home::Checkpoint(block) = home {
            *home = Home::Memory(Arc::new(block.all().to_vec()));
        }
        if let Home::Memory(entries) = home {
            let entries = Arc::make_mut(entries);
            entries.resize(
                BLOCK_ROWS.min(self.len - number * BLOCK_ROWS),
                Entry::default(),
            );
            entries[at] = entry;
        }
    }

    pub fn resident_bytes(&self) -> usize {
        let bytes = self.blocks.iter().map(|home| match home {
            Home::Memory(entries) => size_of_val(&entries[..]),
            Home::Checkpoint(_) => 0,
        });
        bytes.sum()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.len);
        self.blocks.iter().try_for_each(|home| match home {
            Home::Memory(entries) => writer.block(entries),
            Home::Checkpoint(block) => writer.reuse(block),
        })
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let len: usize = reader.value()?;
        let blocks = (0..len.div_ceil(BLOCK_ROWS)).map(|_| reader.block().map(Home::Checkpoint));
        let blocks = blocks.collect::<io::Result<_>>()?;
        Ok(Self { blocks, len })
    }
}
