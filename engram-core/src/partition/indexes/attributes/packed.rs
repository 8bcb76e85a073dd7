//! Lists of numbers in as few bytes as their range needs. They are read where they lie.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::rows::Row;
use crate::checkpoint::{Block, Writer};

/// The packed form of a part of the index. A bulk build holds it in memory until the next checkpoint.
#[derive(Clone)]
pub enum Bytes {
    Memory(Arc<[u8]>),
    Checkpoint(Block),
}

impl Bytes {
    /// `None` if they are damaged.
    #[inline]
    pub fn get(&self) -> Option<&[u8]> {
        match self {
            Self::Memory(bytes) => Some(bytes),
            Self::Checkpoint(block) => block.part(0..block.len()),
        }
    }

    pub fn resident(&self) -> usize {
        match self {
            Self::Memory(bytes) => bytes.len(),
            Self::Checkpoint(_) => 0,
        }
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        match self {
            Self::Memory(bytes) => writer.block(&bytes[..]),
            Self::Checkpoint(block) => writer.reuse(block),
        }
    }
}

fn width_of(largest: u64) -> u8 {
    (u64::BITS - largest.leading_zeros()).div_ceil(u8::BITS) as u8
}

#[inline]
fn push(bytes: &mut Vec<u8>, number: u64, width: u8) {
    // A copy of a fixed size needs no call.
    let end = bytes.len() + usize::from(width);
    bytes.extend_from_slice(&number.to_le_bytes());
    bytes.truncate(end);
}

/// Each number as its distance from the least, without the low bits that are zero in all distances.
///
/// The width and the shift come first, and the least number last, so that any distance can be loaded as eight bytes.
#[derive(Clone, Copy)]
pub struct Numbers<'a> {
    bytes: &'a [u8],
    least: u64,
    width: u8,
    shift: u8,
}

impl<'a> Numbers<'a> {
    pub fn pack(numbers: impl Iterator<Item = u64> + Clone, bytes: &mut Vec<u8>) {
        let least = numbers.clone().min().unwrap_or(0);
        let bits = numbers.clone().fold(0, |bits, it| bits | (it - least));
        let shift = bits.trailing_zeros() % u64::BITS;
        let width = width_of(bits >> shift);
        bytes.extend([width, shift as u8]);
        numbers.for_each(|it| push(bytes, (it - least) >> shift, width));
        bytes.extend(least.to_le_bytes());
    }

    /// Takes a list of `count` numbers off the front of `rest`.
    #[inline]
    pub fn take(rest: &mut &'a [u8], count: usize) -> Option<Self> {
        let (&[width, shift], body) = rest.split_first_chunk()?;
        let (bytes, after) =
            body.split_at_checked(count * usize::from(width) + size_of::<u64>())?;
        *rest = after;
        Some(Self {
            bytes,
            least: u64::from_le_bytes(*bytes.last_chunk()?),
            width,
            shift,
        })
    }

    #[inline]
    pub fn get(self, at: usize) -> u64 {
        let word = self.bytes[at * usize::from(self.width)..].first_chunk();
        let mask = !u64::MAX.unbounded_shl(u8::BITS * u32::from(self.width));
        let distance = word.map_or(0, |it| u64::from_le_bytes(*it)) & mask;
        self.least
            .wrapping_add(distance.wrapping_shl(self.shift.into()))
    }
}

/// How the rows of a chunk are packed. It is kept outside the chunk, so that counting rows reads none.
#[derive(Clone, Copy, serde::Serialize, serde::Deserialize)]
pub struct RowLayout {
    least: Row,
    len: u16,
    /// Bytes of a row's distance from the least. 0 if the rows are consecutive.
    width: u8,
}

impl RowLayout {
    pub fn pack(rows: &[Row], bytes: &mut Vec<u8>) -> Self {
        let (least, mut width) = (rows.iter().copied().min().unwrap_or(0), 0);
        if !rows.is_sorted_by(|a, b| a + 1 == *b) {
            width = width_of(rows.iter().fold(1, |bits, it| bits | u64::from(it - least)));
            rows.iter()
                .for_each(|it| push(bytes, (it - least).into(), width));
        }
        Self {
            least,
            len: rows.len() as u16,
            width,
        }
    }

    pub fn len(self) -> usize {
        self.len.into()
    }

    pub(crate) fn consecutive(self) -> Option<Range<Row>> {
        (self.width == 0).then(|| self.least..self.least + Row::from(self.len))
    }

    /// Returns the rows at the front of `bytes`, and what follows them.
    #[inline]
    pub fn split(self, bytes: &[u8]) -> Option<(Run<'_>, &[u8])> {
        let (bytes, rest) = bytes.split_at_checked(self.len() * usize::from(self.width))?;
        let Self { least, width, .. } = self;
        Some((
            Run {
                bytes,
                least,
                width,
                left: 0..self.len(),
            },
            rest,
        ))
    }
}

/// Rows that are adjacent in one chunk.
#[derive(Clone, Default)]
pub struct Run<'a> {
    bytes: &'a [u8],
    least: Row,
    width: u8,
    left: Range<usize>,
}

#[inline(always)]
fn widen<const WIDTH: usize>(bytes: &[u8; WIDTH]) -> Row {
    let mut word = [0; size_of::<Row>()];
    word[..WIDTH].copy_from_slice(bytes);
    Row::from_le_bytes(word)
}

impl<'a> Run<'a> {
    #[inline]
    pub fn of(rows: &'a [Row]) -> Self {
        const { assert!(cfg!(target_endian = "little")) };
        Self {
            bytes: bytemuck::cast_slice(rows),
            least: 0,
            width: size_of::<Row>() as u8,
            left: 0..rows.len(),
        }
    }

    /// Keeps the rows at these positions of the chunk.
    #[inline]
    pub fn within(mut self, positions: Range<usize>) -> Self {
        let end = positions.end.min(self.left.end);
        self.left = positions.start.min(end)..end;
        self
    }

    /// The row at a position of the chunk.
    #[inline]
    pub fn row(&self, at: usize) -> Row {
        self.least
            + match self.width {
                0 => at as Row,
                1 => widen::<1>(&self.bytes.as_chunks().0[at]),
                2 => widen::<2>(&self.bytes.as_chunks().0[at]),
                3 => widen::<3>(&self.bytes.as_chunks().0[at]),
                _ => widen::<4>(&self.bytes.as_chunks().0[at]),
            }
    }

    /// Whether a run of ascending rows has this one.
    pub fn has(&self, row: Row) -> bool {
        let row_at = |at| self.row(self.left.start + at);
        !self.left.is_empty() && row_at(bisect(self.len(), |at| row_at(at) < row)) == row
    }

    #[inline]
    fn rows<const WIDTH: usize>(self) -> impl Iterator<Item = Row> + use<'a, WIDTH> {
        let least = self.least;
        (self.bytes.as_chunks::<WIDTH>().0[self.left].iter()).map(move |it| least + widen(it))
    }
}

impl Iterator for Run<'_> {
    type Item = Row;

    #[inline]
    fn next(&mut self) -> Option<Row> {
        self.left.next().map(|at| self.row(at))
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.left.size_hint()
    }

    /// Filters spend their time here, so each width gets a loop of its own.
    #[inline]
    fn fold<B, F: FnMut(B, Row) -> B>(self, first: B, step: F) -> B {
        match self.width {
            0 => self.left.map(|at| self.least + at as Row).fold(first, step),
            1 => self.rows::<1>().fold(first, step),
            2 => self.rows::<2>().fold(first, step),
            3 => self.rows::<3>().fold(first, step),
            _ => self.rows::<4>().fold(first, step),
        }
    }
}

impl DoubleEndedIterator for Run<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Row> {
        self.left.next_back().map(|at| self.row(at))
    }
}

impl ExactSizeIterator for Run<'_> {}

/// The first of `count` positions for which `is_before` is false, or else the last.
#[inline]
pub fn bisect(mut count: usize, is_before: impl Fn(usize) -> bool) -> usize {
    let mut low = 0;
    while count > 1 {
        let half = count / 2;
        low += half * usize::from(is_before(low + half - 1));
        count -= half;
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_take_the_bytes_of_their_range() {
        let lists: [(&[u64], usize); 5] = [
            (&[], 0),
            (&[9, 9], 0),
            (&[1 << 60, 3 << 55], 1),
            (&[700, 1], 2),
            (&[u64::MAX, 0], 8),
        ];
        for (list, width) in lists {
            let mut bytes = Vec::new();
            Numbers::pack(list.iter().copied(), &mut bytes);
            assert_eq!(bytes.len(), 10 + width * list.len());
            let numbers = Numbers::take(&mut &bytes[..], list.len()).unwrap();
            assert_eq!(
                Vec::from_iter((0..list.len()).map(|at| numbers.get(at))),
                list
            );
        }
    }

    #[test]
    fn rows_of_each_width_read_as_they_were_written() {
        for (width, last) in [7, 6, 300, 70_000, 1 << 30].into_iter().enumerate() {
            let (mut bytes, mut folded) = (Vec::new(), Vec::new());
            let layout = RowLayout::pack(&[5, 6, last], &mut bytes);
            assert_eq!(bytes.len(), 3 * width);
            let run = layout.split(&bytes).unwrap().0.within(1..9);
            assert_eq!(
                [5, 6, last, last + 1].map(|it| run.has(it)),
                [false, true, true, false]
            );
            run.clone().for_each(|it| folded.push(it));
            assert_eq!(folded, [6, last]);
            assert!(run.rev().eq([last, 6]));
        }
    }
}
