//! The memory, the vector and the id of each row, in blocks that versions of the index and checkpoints share.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::chunk::CHUNK_PAIRS_MAX;
use super::packed::{Bytes, Numbers, RowLayout};
use super::rows::Row;
use crate::checkpoint::{Reader, Writer};
use crate::planted::Limit;
use crate::types::Unit;

/// A bulk build numbers rows in the order of their hashes. Each chunk of the index by hash then equals a block's hashes.
const BLOCK_ROWS: Limit = CHUNK_PAIRS_MAX;

/// That of a free row is all zeros.
#[derive(Clone, Copy, Default)]
pub struct Entry {
    pub hash: [u8; 16],
    /// One more than the vector's id; 0 without one.
    pub vector: u64,
}

/// What only answers need, apart from the entries that filters scan.
#[derive(Clone, Copy, Default)]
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

    fn pack(&self) -> PackedRows {
        let hashes = Vec::from_iter(self.entries.iter().flat_map(|it| it.hash));
        let (mut rest, mut ids, mut bounds) = (Vec::new(), Vec::new(), vec![0]);
        for detail in &self.details {
            ids.extend_from_slice(self.ids.get(detail.id()).unwrap_or_default());
            bounds.push(ids.len() as u64);
        }
        Numbers::pack(self.entries.iter().map(|it| it.vector), &mut rest);
        Numbers::pack(self.details.iter().map(|it| it.confidence), &mut rest);
        Numbers::pack(bounds.iter().copied(), &mut rest);
        rest.extend(ids);
        PackedRows {
            len: self.entries.len(),
            hashes: Bytes::Memory(hashes.into()),
            rest: Bytes::Memory(rest.into()),
        }
    }
}

/// Its methods return `None` where it is damaged.
#[derive(Clone)]
struct PackedRows {
    len: usize,
    hashes: Bytes,
    /// The vectors, the confidences, the bounds of the ids, and the ids.
    rest: Bytes,
}

impl PackedRows {
    #[inline]
    fn hash(&self, at: usize) -> Option<[u8; 16]> {
        self.hashes.get()?.as_chunks().0.get(at).copied()
    }

    #[inline]
    fn vectors(&self) -> Option<Numbers<'_>> {
        Numbers::take(&mut self.rest.get()?, self.len)
    }

    /// Returns the detail by position, and the ids.
    fn details(&self) -> Option<(impl Fn(usize) -> Detail, &[u8])> {
        let mut rest = self.rest.get()?;
        Numbers::take(&mut rest, self.len)?;
        let confidences = Numbers::take(&mut rest, self.len)?;
        let bounds = Numbers::take(&mut rest, self.len + 1)?;
        let detail = move |at| Detail {
            confidence: confidences.get(at),
            id_start: bounds.get(at) as u32,
            id_end: bounds.get(at + 1) as u32,
        };
        Some((detail, rest))
    }

    fn unpack(&self) -> Option<Rows> {
        let vectors = self.vectors()?;
        let hashes = self.hashes.get()?.as_chunks().0.iter().enumerate();
        let (detail, ids) = self.details()?;
        Some(Rows {
            entries: hashes
                .map(|(at, &hash)| Entry {
                    hash,
                    vector: vectors.get(at),
                })
                .collect(),
            details: (0..self.len).map(detail).collect(),
            ids: ids.to_vec(),
        })
    }
}

#[derive(Clone)]
enum Form {
    Plain(Arc<Rows>),
    Packed(PackedRows),
}

impl Form {
    fn packed(&self) -> PackedRows {
        match self {
            Self::Plain(rows) => rows.pack(),
            Self::Packed(rows) => rows.clone(),
        }
    }
}

#[derive(Clone, Default)]
pub struct Table {
    blocks: Arc<Vec<Form>>,
    len: usize,
}

/// The block of a row, and its position there.
#[inline]
fn place(row: Row) -> (usize, usize) {
    (
        row as usize / BLOCK_ROWS.get(),
        row as usize % BLOCK_ROWS.get(),
    )
}

/// The size of a block in a table of `len` rows.
fn block_len(len: usize, number: usize) -> usize {
    BLOCK_ROWS
        .get()
        .min(len.saturating_sub(number * BLOCK_ROWS.get()))
}

impl Table {
    /// Memory of a row without its id.
    pub const ROW_BYTES: usize = size_of::<Entry>() + size_of::<Detail>();

    pub fn len(&self) -> usize {
        self.len
    }

    /// That of a free row if it is damaged.
    #[inline]
    pub fn hash(&self, row: Row) -> [u8; 16] {
        let (number, at) = place(row);
        match &self.blocks[number] {
            Form::Plain(rows) => rows.entries[at].hash,
            Form::Packed(rows) => rows.hash(at).unwrap_or_default(),
        }
    }

    /// See [`Entry::vector`]. That of a free row if it is damaged.
    #[inline]
    pub fn vector(&self, row: Row) -> u64 {
        let (number, at) = place(row);
        match &self.blocks[number] {
            Form::Plain(rows) => rows.entries[at].vector,
            Form::Packed(rows) => rows.vectors().map_or(0, |it| it.get(at)),
        }
    }

    /// [`Self::vector`] of each row. A packed block is opened once for a run of its rows.
    pub fn vectors(&self, rows: impl Iterator<Item = Row>) -> impl Iterator<Item = u64> {
        let (mut open, mut vectors) = (None, None);
        rows.map(move |row| {
            let (number, at) = place(row);
            match &self.blocks[number] {
                Form::Plain(rows) => rows.entries[at].vector,
                Form::Packed(rows) => {
                    if open.replace(number) != Some(number) {
                        vectors = rows.vectors();
                    }
                    vectors.map_or(0, |it| it.get(at))
                }
            }
        })
    }

    /// `None` if it is damaged.
    pub(crate) fn id_and_confidence(&self, row: Row) -> Option<(&str, Unit)> {
        let (number, at) = place(row);
        let (detail, ids) = match &self.blocks[number] {
            Form::Plain(rows) => (rows.details[at], &rows.ids[..]),
            Form::Packed(rows) => rows.details().map(|(detail, ids)| (detail(at), ids))?,
        };
        Some((
            str::from_utf8(ids.get(detail.id())?).ok()?,
            Unit::from_bits(detail.confidence)?,
        ))
    }

    /// `row` may be the next one.
    pub fn set(&mut self, row: Row, entry: Entry, id_and_confidence: (&str, Unit)) {
        let ((number, at), blocks) = (place(row), Arc::make_mut(&mut self.blocks));
        self.len = self.len.max(row as usize + 1);
        if number == blocks.len() {
            // A full block seldom changes again.
            if let Some(full) = blocks.last_mut() {
                *full = Form::Packed(full.packed());
            }
            blocks.push(Form::Plain(Arc::default()));
        }
        let block = &mut blocks[number];
        if let Form::Packed(rows) = block {
            *block = Form::Plain(Arc::new(rows.unpack().unwrap_or_default()));
        }
        if let Form::Plain(rows) = block {
            let (rows, len) = (Arc::make_mut(rows), block_len(self.len, number));
            rows.entries.resize(len, Entry::default());
            rows.details.resize(len, Detail::default());
            rows.set(at, entry, id_and_confidence);
        }
    }

    /// The block that has exactly these rows, in this order.
    pub(crate) fn block_of(&self, layout: RowLayout) -> Option<usize> {
        let (number, at) = place(layout.consecutive()?.start);
        (at == 0 && layout.len() == block_len(self.len, number)).then_some(number)
    }

    pub fn hashes(&self, block: usize) -> Bytes {
        self.blocks[block].packed().hashes
    }

    pub fn resident_bytes(&self) -> usize {
        let bytes = self.blocks.iter().map(|block| match block {
            Form::Plain(rows) => rows.entries.len() * Self::ROW_BYTES + rows.ids.capacity(),
            Form::Packed(rows) => rows.hashes.resident() + rows.rest.resident(),
        });
        bytes.sum()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        writer.value(&self.len);
        self.blocks.iter().map(Form::packed).try_for_each(|rows| {
            rows.hashes.save(writer)?;
            rows.rest.save(writer)
        })
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let len: usize = reader.value()?;
        let blocks = (0..len.div_ceil(BLOCK_ROWS.get())).map(|number| {
            Ok(Form::Packed(PackedRows {
                len: block_len(len, number),
                hashes: Bytes::Checkpoint(reader.block()?),
                rest: Bytes::Checkpoint(reader.block()?),
            }))
        });
        let blocks = Arc::new(blocks.collect::<io::Result<_>>()?);
        Ok(Self { blocks, len })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vectors_are_read_across_packed_and_plain_blocks() {
        let (mut table, len) = (Table::default(), 4 * BLOCK_ROWS.get() as Row);
        let vector = |row: Row| u64::from(row * (row % 3));
        // The last write unpacks a block in the middle.
        for row in (0..len).chain([len / 2]) {
            let entry = Entry {
                hash: [0; 16],
                vector: vector(row),
            };
            table.set(row, entry, ("m", Unit::ONE));
        }
        let rows = (0..len).chain((0..len).rev().step_by(5));
        assert!(table.vectors(rows.clone()).eq(rows.map(vector)));
    }
}
