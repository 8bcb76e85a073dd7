//! The rows by the hashes of their memories.
//!
//! Hashes are random, so each new memory would unpack a chunk of its own, and the next checkpoint would write that again.
//! Such pairs wait in a smaller set, where they share chunks.

use std::io;

use super::column::Edit;
use super::rows::Row;
use super::sorted::{Place, Sorted};
use super::table::Table;
use crate::checkpoint::{Reader, Writer, scaled};
use crate::planted::Limit;
use crate::types::MemoryHash;

/// At most one pair waits for so many that are settled.
const SETTLED_PER_WAITING: usize = 8;
/// Beyond that, so many neighbours settle together. They belong to one or two chunks.
const SETTLED_TOGETHER: Limit = scaled(64, 2);

#[derive(Clone, Default)]
pub struct Hashes {
    settled: Sorted<MemoryHash>,
    waiting: Sorted<MemoryHash>,
}

impl Hashes {
    pub fn len(&self) -> usize {
        self.settled.len() + self.waiting.len()
    }

    #[inline]
    pub fn get(&self, hash: &MemoryHash) -> Option<Row> {
        self.settled.get(hash).or_else(|| self.waiting.get(hash))
    }

    /// The table must have the row.
    pub fn edit(
        &mut self,
        edit: Edit,
        (hash, row): (MemoryHash, Row),
        table: &Table,
        bytes: &mut usize,
    ) {
        let waits = match edit {
            Edit::Insert => self.settled.is_packed_at(&hash),
            Edit::Remove => self.waiting.contains(&hash, row),
            Edit::Stage => false,
        };
        if !waits {
            return edit.apply(&mut self.settled, hash, row, bytes);
        }
        edit.apply(&mut self.waiting, hash, row, bytes);
        if self.waiting.len() * SETTLED_PER_WAITING > self.settled.len() {
            let rest = self
                .waiting
                .rows(self.waiting.before(&hash), self.waiting.end());
            for row in Vec::from_iter(rest.flatten().take(SETTLED_TOGETHER.get())) {
                let hash = MemoryHash(table.hash(row));
                if self.waiting.remove(&hash, row) {
                    self.settled.insert(&hash, row);
                }
            }
        }
    }

    /// Ends a bulk build.
    pub fn finish(&mut self, bytes: &mut usize) {
        self.settled.finish(bytes);
    }

    /// All rows in the order of their hashes, behind `after`.
    pub fn in_order<'a>(
        &'a self,
        after: Option<MemoryHash>,
        table: &'a Table,
    ) -> impl Iterator<Item = Row> + 'a {
        let [mut settled, mut waiting] = [&self.settled, &self.waiting].map(|set| {
            let from = after.map_or(Place::default(), |after| set.after(&after));
            set.rows(from, set.end()).flatten().peekable()
        });
        let hash = move |row: Row| MemoryHash(table.hash(row));
        std::iter::from_fn(move || {
            let first =
                waiting.next_if(|row| settled.peek().is_none_or(|it| hash(*row) < hash(*it)));
            first.or_else(|| settled.next())
        })
    }

    pub fn resident_bytes(&self) -> usize {
        self.settled.resident_bytes() + self.waiting.resident_bytes()
    }

    /// Leaves out the chunks that equal a block of the table.
    pub fn save(&self, writer: &mut Writer<'_>, table: &Table) -> io::Result<()> {
        self.settled
            .save_except(writer, |rows| table.block_of(rows).is_some())?;
        self.waiting.save(writer)
    }

    pub fn load(reader: &mut Reader<'_>, table: &Table) -> io::Result<Self> {
        Ok(Self {
            settled: Sorted::load_with(reader, |rows| Some(table.hashes(table.block_of(rows)?)))?,
            waiting: Sorted::load(reader)?,
        })
    }
}
