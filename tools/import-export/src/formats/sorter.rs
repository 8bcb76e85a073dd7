//! Sorts entries of a fixed size in bounded memory, through a temporary file.

use std::io;
use std::sync::{Arc, Mutex};

use engram_sort::Merge;
use engram_types::storage::Scratch;

use super::error::{LoadError, io_error};

/// Memory in which an import sorts the keys of its records. More go to a temporary file.
const SORTED_BYTES_MAX: usize = 40 << 20;

pub(super) type Entry = [u64; 5];

#[derive(Default)]
pub(super) struct Sorter {
    records: engram_sort::Sorter,
    file: Option<Arc<dyn Scratch>>,
}

/// The entries of a [`Sorter`], in ascending order.
pub(super) struct Sorted(Merge);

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

impl Sorter {
    pub fn push(&mut self, entry: Entry) -> io::Result<()> {
        let key = entry.map(u64::to_be_bytes);
        self.records.push(key.as_flattened(), &[]);
        if self.records.bytes() < SORTED_BYTES_MAX {
            return Ok(());
        }
        let file = match &mut self.file {
            Some(file) => file,
            None => (self.file).insert(Arc::new(Mutex::new(tempfile::tempfile()?))),
        };
        self.records.spill(file)
    }

    pub fn finish(self) -> io::Result<Sorted> {
        self.records.finish().merge().map(Sorted)
    }
}

impl Sorted {
    pub fn next_entry(&mut self) -> io::Result<Option<Entry>> {
        let words = self
            .0
            .peek()
            .and_then(|it| it.0.as_chunks().0.first_chunk());
        let entry = words.map(|it| it.map(u64::from_be_bytes));
        self.0.advance()?;
        Ok(entry)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_of_any_length_merge_in_order() {
        let entry = |it: u64| [it * 7_919 % 13, it * 104_729 % 1_000, it, u64::MAX - it, 0];
        for count in [0, 7, 3_000, SORTED_BYTES_MAX as u64 / 40] {
            let mut expected = Vec::from_iter((0..count).map(entry));
            let mut sorter = Sorter::default();
            expected.iter().for_each(|it| sorter.push(*it).unwrap());
            expected.sort_unstable();
            let mut sorted = sorter.finish().unwrap();
            let all = Vec::from_iter(std::iter::from_fn(|| sorted.next_entry().unwrap()));
            assert_eq!(all, expected, "{count}");
        }
    }
}
