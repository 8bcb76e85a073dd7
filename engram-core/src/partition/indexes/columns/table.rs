//! The properties of all nodes, or of all edges, as one immutable column for each key.
//!
//! A column has a chunk for each 64 rows in which its key occurs. The chunk says which rows have a value, and holds each
//! as its distance from the least, in as few bytes as the largest needs. For a text that value is a position in the
//! column's heap, where frequent texts stand once.

use std::collections::BTreeMap;
use std::io;

use bytemuck::{Pod, Zeroable};
use rustc_hash::FxHashMap;

use super::base::NOWHERE;
use super::names::Name;
use super::row::{Entry, Row, bytes_at, cell, kind, push_bytes};
use crate::checkpoint::{Array, Spill, Spool, write_array, write_items};
use crate::kernel::prefetch;
use crate::value::Cell;

pub const CHUNK_ROWS: u32 = u64::BITS;
/// The kind of a chunk whose rows have several. A byte for each then precedes the payloads.
const MIXED: u8 = u8::MAX;
/// The short values of a column that are looked for in its heap before they are added.
const DICTIONARY_MAX: usize = 1 << 12;
const SHORT_BYTES_MAX: usize = 64;
/// The payloads of so many scattered rows are loaded together.
const SCATTERED_ROWS: usize = 32;

/// A column that has one in so many chunks gets the empty ones too, so that finding one takes no search.
const DENSE_SHARE: usize = 4;

#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub struct Chunk {
    present: u64,
    least: i64,
    /// Where its payloads begin among those of the column.
    offset: u64,
    number: u32,
    /// Bytes of a payload.
    width: u8,
    kind: u8,
    padding: u16,
}

/// Where a column is in the arrays of its table.
#[derive(Clone, Copy, Default, Pod, Zeroable)]
#[repr(C)]
pub struct Extent {
    chunks: [u64; 2],
    payloads: u64,
    heap: u64,
}

pub struct Table {
    /// By the number of the key.
    pub extents: Array<Extent>,
    pub chunks: Array<Chunk>,
    /// Ends in padding, so that any payload can be loaded as eight bytes.
    pub bytes: Array<u8>,
    /// The keys of properties that have a column.
    pub keys: Vec<Name>,
}

#[derive(Clone, Copy)]
pub struct Column<'a> {
    chunks: &'a [Chunk],
    first: u32,
    payloads: &'a [u8],
    heap: &'a [u8],
}

/// Where the payload of a row is, and how to read it.
#[derive(Clone, Copy)]
struct Place {
    offset: usize,
    least: i64,
    width: u8,
    kind: u8,
}

impl Place {
    /// That of a row without a value. No row has this kind.
    const NONE: Self = Self {
        offset: 0,
        least: 0,
        width: 0,
        kind: MIXED,
    };
}

impl Table {
    pub fn new(extents: Array<Extent>, chunks: Array<Chunk>, bytes: Array<u8>) -> Self {
        let used = (0..)
            .map(Name)
            .zip(extents.iter())
            .filter(|(key, it)| !key.is_reserved() && it.chunks[0] < it.chunks[1]);
        Self {
            keys: used.map(|it| it.0).collect(),
            extents,
            chunks,
            bytes,
        }
    }

    #[inline]
    pub fn column(&self, key: Name) -> Column<'_> {
        let extent = self.extents.get(key.index()).copied().unwrap_or_default();
        let chunks = &self.chunks[extent.chunks[0] as usize..extent.chunks[1] as usize];
        Column {
            chunks,
            first: chunks.first().map_or(0, |it| it.number),
            payloads: &self.bytes[extent.payloads as usize..],
            heap: &self.bytes[extent.heap as usize..],
        }
    }
}

impl<'a> Column<'a> {
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    #[inline]
    pub fn get(&self, row: u32) -> Cell<'a> {
        self.chunk_of(row)
            .map_or(Cell::Null, |chunk| self.cell(chunk, chunk.kind, row))
    }

    /// Reads rows that seldom share a chunk. Each pass is short and has no branch that depends on what it loads, so
    /// that its misses of the cache overlap.
    #[inline]
    pub(crate) fn read_scattered(&self, rows: &[u32]) -> Vec<Cell<'a>> {
        let mut cells = Vec::with_capacity(rows.len());
        for rows in rows.chunks(SCATTERED_ROWS) {
            let mut places = [Place::NONE; SCATTERED_ROWS];
            for (place, row) in places.iter_mut().zip(rows) {
                let bit = 1 << (row % CHUNK_ROWS);
                if let Some(chunk) = self.chunk_of(*row).filter(|it| it.present & bit != 0) {
                    *place = self.place(chunk, chunk.kind, bit);
                    self.payloads.get(place.offset).inspect(|it| prefetch(*it));
                }
            }
            cells.extend(places[..rows.len()].iter().map(|place| match place.kind {
                kind::INTEGER => Cell::Integer(self.payload(place)),
                MIXED => Cell::Null,
                kind => cell(kind, self.payload(place), self.heap),
            }));
        }
        cells
    }

    /// Reads rows that are all in one chunk into cells that are null so far.
    #[inline(always)]
    pub(crate) fn read_chunk(&self, rows: &[u32], cells: &mut [Cell<'a>]) {
        let Some(chunk) = self.chunk_of(rows[0]) else {
            return;
        };
        // The usual kinds get loops of their own.
        match (rows, chunk.kind) {
            ([row], kind) => cells[0] = self.cell(chunk, kind, *row),
            (_, kind::INTEGER) => self.read_rows::<{ kind::INTEGER }>(chunk, rows, cells),
            (_, kind::FLOAT) => self.read_rows::<{ kind::FLOAT }>(chunk, rows, cells),
            (_, kind::TEXT) => self.read_rows::<{ kind::TEXT }>(chunk, rows, cells),
            (_, kind) => cells
                .iter_mut()
                .zip(rows)
                .for_each(|(cell, row)| *cell = self.cell(chunk, kind, *row)),
        }
    }

    #[inline(always)]
    fn read_rows<const KIND: u8>(self, chunk: &Chunk, rows: &[u32], cells: &mut [Cell<'a>]) {
        let chunk = *chunk;
        for (cell, row) in cells.iter_mut().zip(rows) {
            *cell = self.cell(&chunk, KIND, *row);
        }
    }

    #[inline(always)]
    fn chunk_of(&self, row: u32) -> Option<&'a Chunk> {
        let number = row / CHUNK_ROWS;
        match self.chunks.get(number.wrapping_sub(self.first) as usize) {
            Some(chunk) if chunk.number == number => Some(chunk),
            _ if row == NOWHERE => None,
            _ => self.search(number),
        }
    }

    /// `kind` is that of the chunk.
    #[inline(always)]
    fn cell(&self, chunk: &Chunk, kind: u8, row: u32) -> Cell<'a> {
        let bit = 1_u64 << (row % CHUNK_ROWS);
        if chunk.present & bit == 0 {
            return Cell::Null;
        }
        let place = self.place(chunk, kind, bit);
        cell(place.kind, self.payload(&place), self.heap)
    }

    /// Adds the cells of a chunk to its rows.
    pub(crate) fn copy_chunk(&self, number: u32, key: Name, rows: &mut [Row]) {
        let Some(chunk) = self.chunk_of(number * CHUNK_ROWS) else {
            return;
        };
        let mut rest = chunk.present;
        while rest != 0 {
            let at = rest.trailing_zeros();
            let (row, place) = (
                &mut rows[at as usize],
                self.place(chunk, chunk.kind, 1 << at),
            );
            let (kind, mut payload) = (place.kind, self.payload(&place));
            if kind::is_in_heap(kind) {
                payload = push_bytes(&mut row.heap, bytes_at(self.heap, payload));
            }
            row.entries.push(Entry { key, kind, payload });
            rest &= rest - 1;
        }
    }

    /// For the row with this bit, which is present.
    #[inline(always)]
    fn place(&self, chunk: &Chunk, mut kind: u8, bit: u64) -> Place {
        let rank = (chunk.present & (bit - 1)).count_ones() as usize;
        let mut offset = chunk.offset as usize;
        if kind == MIXED {
            kind = self.payloads[offset + rank];
            offset += chunk.present.count_ones() as usize;
        }
        Place {
            offset: offset + rank * usize::from(chunk.width),
            least: chunk.least,
            width: chunk.width,
            kind,
        }
    }

    #[inline(always)]
    fn payload(&self, place: &Place) -> i64 {
        let word = self.payloads[place.offset..].first_chunk();
        let mask = !u64::MAX.unbounded_shl(u8::BITS * u32::from(place.width));
        let distance = word.map_or(0, |it| u64::from_le_bytes(*it)) & mask;
        place.least.wrapping_add_unsigned(distance)
    }

    fn search(&self, number: u32) -> Option<&'a Chunk> {
        let at = self.chunks.binary_search_by_key(&number, |it| it.number);
        Some(&self.chunks[at.ok()?])
    }
}

/// Takes rows in groups, whose places in the table are known only at the end. Rows ascend within a group.
#[derive(Default)]
pub struct TableBuilder {
    columns: FxHashMap<Name, (ColumnBuilder, Groups)>,
    /// The room that is left for long values. Further ones stay in their records.
    pub long_bytes: usize,
}

#[derive(Default)]
struct ColumnBuilder {
    payloads: Spool,
    heap: Spool,
    dictionary: FxHashMap<Box<[u8]>, i64>,
}

type Groups = BTreeMap<Name, Box<Group>>;

/// The chunks of one column in one group, numbered within the group. The last one is open.
#[derive(Default)]
struct Group {
    closed: Spool,
    number: u32,
    present: u64,
    entries: Vec<Entry>,
}

impl TableBuilder {
    pub fn push(&mut self, (group, number): (Name, u32), row: &Row) {
        for mut entry in row.entries.iter().copied() {
            let (column, groups) = self.columns.entry(entry.key).or_default();
            let open = groups.entry(group).or_default();
            if open.number != number / CHUNK_ROWS {
                column.close(open);
                open.number = number / CHUNK_ROWS;
            }
            let bit = 1 << (number % CHUNK_ROWS);
            // Where both maps of a memory have a key, the first counts.
            if open.present & bit != 0 {
                continue;
            }
            if kind::is_in_heap(entry.kind) {
                match column.store(bytes_at(&row.heap, entry.payload), &mut self.long_bytes) {
                    Some(position) => entry.payload = position,
                    None => (entry.kind, entry.payload) = (kind::OMITTED, 0),
                }
            }
            open.present |= bit;
            open.entries.push(entry);
        }
    }

    pub fn spools(&mut self) -> impl Iterator<Item = &mut Spool> {
        self.columns.values_mut().flat_map(|(column, groups)| {
            (groups.values_mut().map(|it| &mut it.closed))
                .chain([&mut column.payloads, &mut column.heap])
        })
    }

    /// `first_row` of a group is a multiple of [`CHUNK_ROWS`], and ascends with the group.
    pub fn finish(
        mut self,
        first_row: &dyn Fn(Name) -> u32,
        scratch: &dyn Spill,
    ) -> io::Result<Table> {
        let keys = self.columns.keys().map(|it| it.index() + 1).max();
        let mut extents = vec![Extent::default(); keys.unwrap_or(0)];
        let (mut chunks, mut bytes) = (0, 0);
        for (key, (column, groups)) in &mut self.columns {
            groups.values_mut().for_each(|it| column.close(it));
            let end = chunks + chunks_of(groups, first_row).count();
            extents[key.index()] = Extent {
                chunks: [chunks as u64, end as u64],
                payloads: bytes as u64,
                heap: (bytes + column.payloads.len()) as u64,
            };
            chunks = end;
            bytes += column.payloads.len() + column.heap.len();
        }
        let chunks = write_array(scratch, chunks, &mut |sink| {
            write_items(
                sink,
                self.columns
                    .values()
                    .flat_map(|it| chunks_of(&it.1, first_row)),
            )
        })?;
        let bytes = write_array(scratch, bytes + size_of::<u64>(), &mut |sink| {
            for (column, _) in self.columns.values() {
                column.payloads.write_to(sink)?;
                column.heap.write_to(sink)?;
            }
            sink.write_all(&[0; size_of::<u64>()])
        })?;
        Ok(Table::new(extents.into(), chunks, bytes))
    }
}

/// The chunks of a column, as its table has them.
fn chunks_of<'a>(
    groups: &'a Groups,
    first_row: &'a dyn Fn(Name) -> u32,
) -> impl Iterator<Item = Chunk> + 'a {
    let used = move || {
        groups.iter().flat_map(move |(name, group)| {
            let first = first_row(*name) / CHUNK_ROWS;
            group.closed.items().map(move |it: Chunk| Chunk {
                number: first + it.number,
                ..it
            })
        })
    };
    let mut next = used().next().map_or(0, |it| it.number);
    let (count, last) = used().fold((0, 0), |(count, _), it| (count + 1, it.number));
    let is_dense = (last - next) as usize <= count * DENSE_SHARE;
    used().flat_map(move |chunk| {
        let gap = if is_dense { next..chunk.number } else { 0..0 };
        next = chunk.number + 1;
        gap.map(|number| Chunk {
            number,
            ..Chunk::default()
        })
        .chain([chunk])
    })
}

impl ColumnBuilder {
    fn append(&mut self, bytes: &[u8]) -> i64 {
        let position = self.heap.len();
        push_bytes(&mut self.heap.tail, bytes);
        position as i64
    }

    /// Returns the position in the heap, unless the table has no room.
    fn store(&mut self, bytes: &[u8], long_bytes: &mut usize) -> Option<i64> {
        if bytes.len() > SHORT_BYTES_MAX {
            *long_bytes = long_bytes.checked_sub(bytes.len())?;
            return Some(self.append(bytes));
        }
        if let Some(position) = self.dictionary.get(bytes) {
            return Some(*position);
        }
        let position = self.append(bytes);
        if self.dictionary.len() < DICTIONARY_MAX {
            self.dictionary.insert(bytes.into(), position);
        }
        Some(position)
    }

    fn close(&mut self, open: &mut Group) {
        let payloads = || open.entries.iter().map(|it| it.payload);
        let Some((least, most)) = payloads().min().zip(payloads().max()) else {
            return;
        };
        let width = (u64::BITS - most.abs_diff(least).leading_zeros()).div_ceil(u8::BITS);
        let mut chunk = Chunk {
            present: std::mem::take(&mut open.present),
            least,
            offset: self.payloads.len() as u64,
            number: open.number,
            width: width as u8,
            kind: open.entries[0].kind,
            padding: 0,
        };
        if open.entries.iter().any(|it| it.kind != chunk.kind) {
            chunk.kind = MIXED;
            self.payloads
                .tail
                .extend(open.entries.iter().map(|it| it.kind));
        }
        for entry in open.entries.drain(..) {
            // A copy of a fixed size needs no call.
            let end = self.payloads.tail.len() + width as usize;
            self.payloads
                .push(entry.payload.abs_diff(least).to_le_bytes());
            self.payloads.tail.truncate(end);
        }
        open.closed.push(chunk);
    }
}
