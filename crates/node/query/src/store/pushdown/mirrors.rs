//! The mirrors of one node. A mirror is a copy of one field of the nodes in other parts that a base's edges lead to.
//!
//! What must hold: a mirror has only facts of the bases that its subject names. An unused one is soon dropped, and with it
//! the values that a purge has removed from those bases.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::seams::Seams;
use engram_core::value::Cell;
use parking_lot::Mutex;

use super::messages::Field;
use super::packing::{Blob, Fact, Reader};

const MIRRORS_MAX: usize = 256;
/// The mirrors of a node take at most so much, and at most this share of its memory for statements.
const MIRRORS_BYTES_MAX: usize = 1 << 30;
const MEMORY_SHARE: usize = 8;
/// A longer value is fetched by each statement.
const MIRRORED_VALUE_BYTES_MAX: usize = 256;
/// What precedes the bytes of a packed value.
const HEAD_BYTES: usize = 5;
const MIRROR_IDLE_MAX: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(10);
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

pub struct Mirrors {
    pub bytes_max: usize,
    table: Arc<Mutex<Table>>,
}

#[derive(Default)]
struct Table {
    /// With the time of the last use. The latest is first.
    entries: Vec<(Subject, Arc<Mirror>, Duration)>,
    is_swept: bool,
}

impl Table {
    fn get(&mut self, subject: &Subject, now: Duration) -> Option<Arc<Mirror>> {
        let at = self.entries.iter().position(|it| it.0 == *subject)?;
        self.entries[at].2 = now;
        self.entries[..=at].rotate_right(1);
        Some(Arc::clone(&self.entries[0].1))
    }

    fn keep(&mut self, (subject, mirror): (Subject, Mirror), now: Duration, bytes_max: usize) {
        self.entries.retain(|it| it.0 != subject);
        self.entries.truncate(MIRRORS_MAX - 1);
        self.entries.insert(0, (subject, Arc::new(mirror), now));
        let mut bytes = 0;
        self.entries.retain(|it| {
            bytes += it.1.bytes();
            bytes <= bytes_max
        });
    }

    fn drop_idle(&mut self, now: Duration) {
        (self.entries).retain(|it| now.saturating_sub(it.2) < MIRROR_IDLE_MAX);
    }
}

impl Mirrors {
    /// For a node with so much memory for statements.
    pub fn new(memory_bytes: usize) -> Self {
        Self {
            bytes_max: MIRRORS_BYTES_MAX.min(memory_bytes / MEMORY_SHARE),
            table: Arc::default(),
        }
    }

    pub(super) fn get(&self, seams: &Seams, subject: &Subject) -> Option<Arc<Mirror>> {
        self.table.lock().get(subject, seams.clock.monotonic())
    }

    pub(super) fn keep(&self, seams: &Seams, subject: Subject, mirror: Mirror) {
        let mut table = self.table.lock();
        table.keep((subject, mirror), seams.clock.monotonic(), self.bytes_max);
        if !std::mem::replace(&mut table.is_swept, true) {
            let sweep = sweep(seams.clone(), Arc::downgrade(&self.table));
            seams.spawn("mirror-sweep", sweep);
        }
    }
}

/// Ends when no mirror is left, so that an idle node has no timer.
async fn sweep(seams: Seams, table: Weak<Mutex<Table>>) {
    loop {
        seams.clock.sleep(SWEEP_EVERY).await;
        let Some(table) = table.upgrade() else { return };
        let mut table = table.lock();
        table.drop_idle(seams.clock.monotonic());
        if table.entries.is_empty() {
            table.is_swept = false;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENDS: usize = 100;

    fn subject(base: u64) -> Subject {
        Subject {
            part: 0,
            bases: vec![0, base],
            field: Field::Key("n".into()),
        }
    }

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

    #[test]
    fn the_mirror_that_was_used_least_recently_gives_way_and_an_idle_one_is_dropped() {
        let (mut table, mirror) = (Table::default(), numbers(1 << 20).unwrap());
        let (room, start) = (2 * mirror.bytes(), Duration::ZERO);
        table.keep((subject(1), mirror.clone()), start, room);
        table.keep((subject(2), mirror.clone()), start, room);
        assert!(table.get(&subject(1), start).is_some());
        table.keep((subject(3), mirror), SWEEP_EVERY, room);
        let bases = |table: &Table| Vec::from_iter(table.entries.iter().map(|it| it.0.bases[1]));
        assert_eq!(bases(&table), [3, 1]);
        table.drop_idle(MIRROR_IDLE_MAX);
        assert_eq!(bases(&table), [3]);
    }
}
