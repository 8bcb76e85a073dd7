//! The mirrors of one node. A mirror is a copy of one field of the nodes in other parts that a base's edges lead to.
//!
//! What must hold: a mirror has only facts of the bases that its subject names.

use std::sync::Arc;

use engram_cluster::seams::Seams;
use engram_core::value::Cell;

use super::kept::Kept;
use super::messages::Field;
use super::packing::{Blob, Fact, Reader};

/// The mirrors of a node take at most so much, and at most this share of its memory for statements.
const MIRRORS_BYTES_MAX: usize = 1 << 30;
const MEMORY_SHARE: usize = 8;
/// A longer value is fetched by each statement.
const MIRRORED_VALUE_BYTES_MAX: usize = 256;
/// What precedes the bytes of a packed value.
const HEAD_BYTES: usize = 5;
const UNKNOWN: u32 = u32::MAX;

#[derive(Clone, PartialEq)]
pub struct Subject {
    /// The part that has the edges.
    pub part: usize,
    /// Of all parts.
    pub bases: Vec<u64>,
    pub field: Field<String>,
}

#[derive(Clone, Default)]
pub struct Mirror {
    /// For each end of the base that is no node of it: where its fact begins.
    positions: Vec<u32>,
    facts: Blob,
    count: usize,
}

impl Mirror {
    #[inline]
    pub fn has(&self, end: usize) -> bool {
        self.positions.get(end).is_some_and(|it| *it != UNKNOWN)
    }

    #[inline]
    pub fn cell(&self, end: usize) -> Option<Cell<'_>> {
        let position = *self.positions.get(end)?;
        match Reader(self.facts.0.get(position as usize..)?).fact()? {
            Fact::Cell(cell) => Some(cell),
            Fact::Unknown | Fact::Packed(_) => None,
        }
    }

    /// Whether a mirror would take this cell.
    pub fn fits(cell: Cell<'_>) -> bool {
        match cell {
            Cell::Text(bytes) | Cell::Encoded(bytes) | Cell::Vector { bytes, .. } => {
                bytes.len() + HEAD_BYTES <= MIRRORED_VALUE_BYTES_MAX
            }
            _ => true,
        }
    }

    /// A copy for a base of so many ends, with as many of these cells as fit into `bytes_max`.
    pub fn with<'c>(
        &self,
        (ends, bytes_max): (usize, usize),
        cells: impl Iterator<Item = (usize, Cell<'c>)>,
    ) -> Option<Self> {
        let room = bytes_max.checked_sub(ends * size_of::<u32>() + MIRRORED_VALUE_BYTES_MAX)?;
        let mut more = (self.facts.0.len() <= room).then(|| self.clone())?;
        more.positions.resize(ends, UNKNOWN);
        for (end, cell) in cells {
            let position = more.facts.0.len();
            if position > room {
                break;
            }
            if Self::fits(cell) && more.facts.cell(cell) {
                more.positions[end] = position as u32;
                more.count += 1;
            }
        }
        more.facts.0.shrink_to_fit();
        (more.count > self.count).then_some(more)
    }

    fn bytes(&self) -> usize {
        size_of_val(&*self.positions) + self.facts.0.len()
    }
}

pub struct Mirrors(Kept<Subject, Arc<Mirror>>);

impl Mirrors {
    /// For a node with so much memory for statements.
    pub fn new(memory_bytes: usize) -> Self {
        Self(Kept::new(
            MIRRORS_BYTES_MAX.min(memory_bytes / MEMORY_SHARE),
        ))
    }

    pub(super) fn bytes_max(&self) -> usize {
        self.0.bytes_max
    }

    /// Uses the mirror of a subject, which `new` replaces, and returns it.
    pub(super) fn refresh(
        &self,
        seams: &Seams,
        subject: &Subject,
        mut new: Option<Arc<Mirror>>,
    ) -> Option<Arc<Mirror>> {
        self.0.update(seams, subject.clone(), |known| {
            new = new.take().or(known);
            new.clone().map(|it| (Arc::clone(&it), it.bytes()))
        });
        new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENDS: usize = 100;

    fn numbers(bytes_max: usize) -> Option<Mirror> {
        let cells = (0..ENDS).map(|it| (it, Cell::Integer(it as i64)));
        Mirror::default().with((ENDS, bytes_max), cells)
    }

    #[test]
    fn a_mirror_keeps_the_short_cells_that_fit() {
        let long = [b'x'; MIRRORED_VALUE_BYTES_MAX];
        let cells = [(1, Cell::Text(&long)), (2, Cell::Null)];
        let mirror = Mirror::default().with((ENDS, 1 << 20), cells.into_iter());
        let cells = [(0, Cell::Text(b"short"))].into_iter();
        let mirror = mirror.unwrap().with((ENDS, 1 << 20), cells).unwrap();
        let expected = [Some(Cell::Text(b"short")), None, Some(Cell::Null), None];
        assert_eq!([0, 1, 2, ENDS].map(|it| mirror.cell(it)), expected);

        assert!(numbers(ENDS).is_none());
        let cut = numbers(700).unwrap();
        assert!(
            cut.with((ENDS, 700), [(99, Cell::Null)].into_iter())
                .is_none()
        );
        assert!(cut.bytes() <= 700 && cut.has(0) && !cut.has(ENDS - 1));
    }
}
