//! Sorts entries of a fixed size in bounded memory, through a temporary file.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::ops::Range;

use super::error::{LoadError, io_error};

/// Entries that are sorted in memory, which takes 40 MiB. More go to the file, in runs of this length.
const SORTED_ENTRIES_MAX: usize = 1 << 20;
/// Entries that are read from a run at once.
const BLOCK_ENTRIES: usize = 1 << 10;
const ENTRY_BYTES: usize = size_of::<Entry>();

pub(super) type Entry = [u64; 5];

pub(super) struct Sorter {
    entries: Vec<Entry>,
    run_entries: usize,
    file: Option<File>,
    runs: Vec<Run>,
}

struct Run {
    /// The entries in the file that have not been read.
    unread: Range<usize>,
    block: std::vec::IntoIter<Entry>,
}

/// The entries of a [`Sorter`], in ascending order.
pub(super) struct Sorted {
    file: Option<File>,
    runs: Vec<Run>,
    /// The next entry of each run.
    heads: BinaryHeap<Reverse<(Entry, usize)>>,
}

/// 128 bits that stand for these parts in an [`Entry`].
pub(super) fn key_of(parts: &[&[u8]]) -> [u64; 2] {
    let mut hasher = blake3::Hasher::new();
    for part in parts {
        hasher
            .update(&(part.len() as u64).to_le_bytes())
            .update(part);
    }
    let hash = hasher.finalize();
    let (words, _) = hash.as_bytes().as_chunks::<8>();
    [words[0], words[1]].map(u64::from_le_bytes)
}

pub(super) fn no_room(error: impl std::fmt::Display) -> LoadError {
    let cause = format!("{error}; set TMPDIR to a writable directory with enough space");
    io_error("the temporary file that sorts the records")(io::Error::other(cause))
}

impl Default for Sorter {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            run_entries: SORTED_ENTRIES_MAX,
            file: None,
            runs: Vec::new(),
        }
    }
}

impl Sorter {
    pub fn push(&mut self, entry: Entry) -> io::Result<()> {
        if self.entries.len() == self.run_entries {
            self.spill()?;
        }
        self.entries.push(entry);
        Ok(())
    }

    fn spill(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => self.file.insert(tempfile::tempfile()?),
        };
        self.entries.sort_unstable();
        let start = self.runs.len() * self.run_entries;
        self.runs.push(Run {
            unread: start..start + self.entries.len(),
            block: Vec::new().into_iter(),
        });
        let mut out = BufWriter::new(file);
        for entry in self.entries.drain(..) {
            out.write_all(entry.map(u64::to_le_bytes).as_flattened())?;
        }
        out.flush()
    }

    pub fn finish(mut self) -> io::Result<Sorted> {
        self.entries.sort_unstable();
        self.runs.push(Run {
            unread: 0..0,
            block: self.entries.into_iter(),
        });
        let mut sorted = Sorted {
            file: self.file,
            runs: self.runs,
            heads: BinaryHeap::new(),
        };
        (0..sorted.runs.len()).try_for_each(|run| sorted.advance(run))?;
        Ok(sorted)
    }
}

impl Sorted {
    pub fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        let Some(Reverse((entry, run))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(run)?;
        Ok(Some(entry))
    }

    fn advance(&mut self, at: usize) -> io::Result<()> {
        let run = &mut self.runs[at];
        if let (0, Some(file)) = (run.block.len(), &mut self.file) {
            let count = run.unread.len().min(BLOCK_ENTRIES);
            let mut bytes = vec![0; count * ENTRY_BYTES];
            file.seek(SeekFrom::Start((run.unread.start * ENTRY_BYTES) as u64))?;
            file.read_exact(&mut bytes)?;
            run.unread.start += count;
            let entries = bytes.as_chunks::<8>().0.as_chunks::<5>().0.iter();
            run.block = Vec::from_iter(entries.map(|it| it.map(u64::from_le_bytes))).into_iter();
        }
        self.heads
            .extend(run.block.next().map(|it| Reverse((it, at))));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_any_length_merge_in_order() {
        let entry = |it: u64| [it * 7_919 % 13, it * 104_729 % 1_000, it, u64::MAX - it, 0];
        let mut expected = Vec::from_iter((0..3_000).map(entry));
        expected.sort_unstable();
        for run_entries in [7, 1_500, 3_000, SORTED_ENTRIES_MAX] {
            let mut sorter = Sorter {
                run_entries,
                ..Sorter::default()
            };
            (0..3_000).for_each(|it| sorter.push(entry(it)).unwrap());
            let mut sorted = sorter.finish().unwrap();
            let all = Vec::from_iter(std::iter::from_fn(|| sorted.next_entry().unwrap()));
            assert_eq!(all, expected, "{run_entries}");
        }
    }
}
