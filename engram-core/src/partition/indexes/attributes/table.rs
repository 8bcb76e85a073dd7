//! The memory, the vector and the id of each row, in blocks that versions of the index and checkpoints share.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use bytemuck::{Pod, Zeroable};

use super::rows::Row;
use crate::checkpoint::{Block, Reader, Writer, scaled};
use crate::planted::Limit;
use crate::types::Unit;

const BLOCK_ROWS: Limit = scaled(512, 16);

/// That of a free row is all zeros.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub struct Entry {
    pub hash: [u8; 16],
    /// One more than the vector's id; 0 without one.
    pub vector: u64,
}

/// What only answers need, apart from the entries that filters scan.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
struct Detail {
    confidence: u64,
    id_start: u32,
    id_end: u32,
}

impl Detail {
    fn id(self) -> Range<usize> {
        self.id_start as usize..self.id_end as usize
    }
}

#[derive(Clone, Default)]
struct Rows {
    entries: Vec<Entry>,
    details: Vec<Detail>,
    ids: Vec<u8>,
}

impl Rows {
    fn set(&mut self, at: usize, entry: Entry, (id, confidence): (&str, Unit)) {
        // The memory may have been purged.
        let before = std::mem::take(&mut self.details[at]).id();
        self.ids.get_mut(before).unwrap_or_default().fill(0);
        if self.ids.len() + id.len() > self.ids.capacity() {
            self.compact(id.len());
        }
        let id_start = self.ids.len() as u32;
        self.ids.extend(id.as_bytes());
        self.entries[at] = entry;
        self.details[at] = Detail {
            confidence: confidence.bits(),
            id_start,
            id_end: self.ids.len() as u32,
        };
    }

    /// Drops the ids of removed memories, and leaves room for more.
    fn compact(&mut self, wanted: usize) {
        let live: usize = self.details.iter().map(|it| it.id().len()).sum();
        let mut ids = Vec::with_capacity((live + wanted) * 3 / 2);
        for detail in &mut self.details {
            let start = ids.len() as u32;
            ids.extend(self.ids.get(detail.id()).unwrap_or_default());
            (detail.id_start, detail.id_end) = (start, ids.len() as u32);
        }
        self.ids = ids;
    }
}

#[derive(Clone)]
enum Home {
    Memory(Arc<Rows>),
    /// Entries, details and ids.
    Checkpoint([Block; 3]),
}

#[derive(Clone, Default)]
pub struct Table {
    blocks: Vec<Home>,
    len: usize,
}

impl Table {
    /// Memory of a row without its id.
    pub const ROW_BYTES: usize = size_of::<Entry>() + size_of::<Detail>();

    pub fn len(&self) -> usize {
        self.len
    }

    /// That of a free row if it is damaged.
    #[inline]
    pub fn get(&self, row: Row) -> Entry {
        let at = row as usize % BLOCK_ROWS.get();
        match &self.blocks[row as usize / BLOCK_ROWS.get()] {
            Home::Memory(rows) => rows.entries[at],
            Home::Checkpoint([entries, ..]) => entries.item(at).unwrap_or_default(),
        }
    }

    /// `None` if it is damaged.
    pub fn id_and_confidence(&self, row: Row) -> Option<(&str, Unit)> {
        let at = row as usize % BLOCK_ROWS.get();
        let (detail, id) = match &self.blocks[row as usize / BLOCK_ROWS.get()] {
            Home::Memory(rows) => (rows.details[at], rows.ids.get(rows.details[at].id())?),
            Home::Checkpoint([_, details, ids]) => {
                let detail: Detail = details.item(at)?;
                (detail, ids.part(detail.id())?)
            }
        };
        Some((
            str::from_utf8(id).ok()?,
            Unit::from_bits(detail.confidence)?,
        ))
    }

    /// `row` may be the next one.
    pub fn set(&mut self, row: Row, entry: Entry, id_and_confidence: (&str, Unit)) {
        let (number, at) = (
            row as usize / BLOCK_ROWS.get(),
            row as usize % BLOCK_ROWS.get(),
        );
        self.len = self.len.max(row as usize + 1);
        if number == self.blocks.len() {
            self.blocks.push(Home::Memory(Arc::default()));
        }
        let home = &mut self.blocks[number];
        if let Home::Checkpoint([entries, details, ids]) = home {
            *home = Home::Memory(Arc::new(Rows {
                entries: entries.all().to_vec(),
                details: details.all().to_vec(),
                ids: ids.all().to_vec(),
            }));
        }
        if let Home::Memory(rows) = home {
            let (rows, len) = (
                Arc::make_mut(rows),
                BLOCK_ROWS.get().min(self.len - number * BLOCK_ROWS.get()),
            );
            rows.entries.resize(len, Entry::default());
            rows.details.resize(len, Detail::default());
            rows.set(at, entry, id_and_confidence);
        }
    }

    pub fn resident_bytes(&self) -> usize {
        let bytes = self.blocks.iter().map(|home| match home {
            Home::Memory(rows) => rows.entries.len() * Self::ROW_BYTES + rows.ids.capacity(),
            Home::Checkpoint(_) => 0,
        });
        bytes.sum()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.len);
        self.blocks.iter().try_for_each(|home| match home {
            Home::Memory(rows) => {
                writer.block(&rows.entries)?;
                writer.block(&rows.details)?;
                writer.block(&rows.ids)
            }
            Home::Checkpoint(blocks) => blocks.iter().try_for_each(|block| writer.reuse(block)),
        })
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let len: usize = reader.value()?;
        let mut home = || {
            Ok(Home::Checkpoint([
                reader.block()?,
                reader.block()?,
                reader.block()?,
            ]))
        };
        let blocks = (0..len.div_ceil(BLOCK_ROWS.get())).map(|_| home());
        let blocks = blocks.collect::<io::Result<_>>()?;
        Ok(Self { blocks, len })
    }
}
