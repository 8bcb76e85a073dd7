//! An external merge sort of keys and values. The caller decides when to spill, and where to.
//!
//! The engine's bulk load, the writer of packs and the importer use it.
//!
//! What must hold: records with equal keys keep the order in which they were pushed, so the result does not depend on
//! the spills. A spilled block is verified before it is used.

pub mod words;

use std::io;
use std::sync::Arc;

use engram_types::planted;
use engram_types::storage::Scratch;

use self::words::{Entry, word};

/// A run is written and read in blocks of whole records, which end at this size.
const BLOCK_BYTES: planted::Limit = planted::limit(64 << 10, 256);
/// Chunks of records double up to this size, so that growing copies nothing.
const SORT_CHUNK_BYTES_MAX: usize = 4 << 20;
/// A record starts with the lengths of its key and its value.
const HEAD_BYTES: usize = 2 * size_of::<u32>();

struct Block {
    offset: u64,
    bytes: usize,
    checksum: u32,
}

struct Run {
    scratch: Arc<dyn Scratch>,
    blocks: Vec<Block>,
}

#[derive(Default)]
pub struct Sorter {
    chunks: Vec<Vec<u8>>,
    /// A position is the number of a chunk and an offset in it, 32 bits each.
    entries: Vec<Entry>,
    runs: Vec<Run>,
    bytes: usize,
    merge_bytes: usize,
    pushed: u64,
}

/// The key and the value of the record with which `bytes` start.
#[inline]
fn split(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (key_bytes, rest) = bytes.split_first_chunk()?;
    let (value_bytes, rest) = rest.split_first_chunk()?;
    let (key, rest) = rest.split_at(u32::from_le_bytes(*key_bytes) as usize);
    Some((key, &rest[..u32::from_le_bytes(*value_bytes) as usize]))
}

fn record_bytes(bytes: &[u8]) -> usize {
    split(bytes).map_or(0, |(key, value)| HEAD_BYTES + key.len() + value.len())
}

#[inline]
fn bytes_at(chunks: &[Vec<u8>], position: u64) -> &[u8] {
    &chunks[(position >> u32::BITS) as usize][position as u32 as usize..]
}

#[inline]
fn key_of(bytes: &[u8]) -> &[u8] {
    split(bytes).unwrap_or_default().0
}

impl Sorter {
    /// # Panics
    /// When the record has 4 GiB or more.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let bytes = HEAD_BYTES + key.len() + value.len();
        assert!(u32::try_from(bytes).is_ok(), "a record has {bytes} bytes");
        let has_room = |chunk: &Vec<u8>| chunk.capacity() - chunk.len() >= bytes;
        if !self.chunks.last().is_some_and(has_room) {
            let capacity = self.bytes.min(SORT_CHUNK_BYTES_MAX).max(bytes);
            self.chunks.push(Vec::with_capacity(capacity));
        }
        let number = self.chunks.len() - 1;
        let chunk = &mut self.chunks[number];
        self.entries.push(Entry {
            word: word(key),
            position: ((number as u64) << u32::BITS) | chunk.len() as u64,
        });
        chunk.extend_from_slice(&(key.len() as u32).to_le_bytes());
        chunk.extend_from_slice(&(value.len() as u32).to_le_bytes());
        chunk.extend_from_slice(key);
        chunk.extend_from_slice(value);
        self.bytes += bytes + size_of::<Entry>();
        self.pushed += 1;
    }

    /// The number of records, spilled or not.
    pub fn pushed(&self) -> u64 {
        self.pushed
    }

    /// The memory that a spill would free.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The memory that one [`Merge`] needs for the spilled runs.
    pub fn merge_bytes(&self) -> usize {
        self.merge_bytes
    }

    /// Moves the records in memory to a sorted run.
    ///
    /// # Errors
    /// When `scratch` fails. The records then stay in memory.
    pub fn spill(&mut self, scratch: &Arc<dyn Scratch>) -> io::Result<()> {
        self.sort();
        let (mut blocks, mut block, mut next) = (Vec::new(), Vec::new(), 0);
        while next < self.entries.len() {
            self.gather(&mut next, &mut block, true);
            let offset = scratch
                .append(&block)
                .inspect_err(|_| self.restore_words())?;
            blocks.push(Block {
                offset,
                bytes: block.len(),
                checksum: crc32c::crc32c(&block),
            });
        }
        if let Some(largest) = blocks.iter().map(|it| it.bytes).max() {
            self.merge_bytes += largest;
            let scratch = Arc::clone(scratch);
            self.runs.push(Run { scratch, blocks });
        }
        (self.chunks, self.entries, self.bytes) = Default::default();
        Ok(())
    }

    pub fn finish(mut self) -> Sorted {
        self.sort();
        Sorted(Arc::new(self))
    }

    fn sort(&mut self) {
        let chunks = &self.chunks[..];
        words::sort(&mut self.entries, &|it| key_of(bytes_at(chunks, it)));
    }

    /// Lets sorted entries be sorted again.
    fn restore_words(&mut self) {
        for entry in &mut self.entries {
            entry.word = word(key_of(bytes_at(&self.chunks, entry.position)));
        }
    }

    /// Copies one block of records, from the entry `next` on.
    fn gather(&self, next: &mut usize, block: &mut Vec<u8>, has_values: bool) {
        let length_of = |bytes: &[u8]| match has_values {
            true => record_bytes(bytes),
            false => HEAD_BYTES + key_of(bytes).len(),
        };
        // The records are scattered. In a loop that only measures them, their cache misses overlap.
        let (start, mut total) = (*next, 0);
        while total < BLOCK_BYTES.get()
            && let Some(entry) = self.entries.get(*next)
        {
            let bytes = bytes_at(&self.chunks, entry.position);
            let length = length_of(bytes);
            std::hint::black_box(bytes[length - 1]);
            total += length;
            *next += 1;
        }
        block.clear();
        for entry in &self.entries[start..*next] {
            let bytes = bytes_at(&self.chunks, entry.position);
            let head = block.len();
            block.extend_from_slice(&bytes[..length_of(bytes)]);
            if !has_values {
                block[head + size_of::<u32>()..head + HEAD_BYTES].fill(0);
            }
        }
    }
}

/// Records that can be read in order, any number of times.
#[derive(Clone)]
pub struct Sorted(Arc<Sorter>);

impl Sorted {
    pub fn records(&self) -> u64 {
        self.0.pushed
    }

    /// # Errors
    /// When a run cannot be read, or is damaged.
    pub fn merge(&self) -> io::Result<Merge> {
        self.open(true)
    }

    /// As [`Self::merge`], but values may be left out.
    pub fn merge_keys(&self) -> io::Result<Merge> {
        self.open(false)
    }

    fn open(&self, has_values: bool) -> io::Result<Merge> {
        let mut merge = Merge {
            sorter: Arc::clone(&self.0),
            cursors: Vec::new(),
            heads: Vec::new(),
        };
        for run in 0..=self.0.runs.len() {
            merge.cursors.push(Cursor {
                run,
                has_values,
                ..Cursor::default()
            });
            merge.heads.push((0, run));
            merge.advance()?;
        }
        Ok(merge)
    }
}

/// A position in a run. The records in memory are the last run.
#[derive(Default)]
struct Cursor {
    run: usize,
    has_values: bool,
    /// The next block of a spilled run, or the next entry.
    next: usize,
    block: Vec<u8>,
    start: usize,
}

impl Cursor {
    #[inline]
    fn record(&self) -> Option<(&[u8], &[u8])> {
        split(&self.block[self.start..])
    }

    fn rank(&self) -> (Option<&[u8]>, usize) {
        let key = self.record().map(|(key, _)| key);
        match planted!("load-merges-runs-backwards") {
            false => (key, self.run),
            true => (key, !self.run),
        }
    }

    /// Leaves the block empty at the end of the run.
    fn refill(&mut self, sorter: &Sorter) -> io::Result<()> {
        self.start = 0;
        let Some(run) = sorter.runs.get(self.run) else {
            sorter.gather(&mut self.next, &mut self.block, self.has_values);
            return Ok(());
        };
        let Some(block) = run.blocks.get(self.next) else {
            self.block.clear();
            return Ok(());
        };
        self.next += 1;
        self.block
            .reserve_exact(block.bytes.saturating_sub(self.block.len()));
        self.block.resize(block.bytes, 0);
        run.scratch.read_at(block.offset, &mut self.block)?;
        match crc32c::crc32c(&self.block) == block.checksum {
            true => Ok(()),
            false => Err(io::Error::other(
                "a temporary file is damaged; check the disk",
            )),
        }
    }
}

/// One pass over sorted records.
pub struct Merge {
    sorter: Arc<Sorter>,
    cursors: Vec<Cursor>,
    /// The word of the current key and the number of each run that has not ended, by descending rank.
    heads: Vec<(u64, usize)>,
}

impl Merge {
    /// The current key and value; `None` at the end.
    #[inline]
    pub fn peek(&self) -> Option<(&[u8], &[u8])> {
        self.cursors[self.heads.last()?.1].record()
    }

    /// # Errors
    /// As [`Sorted::merge`]. The pass must not go on.
    pub fn advance(&mut self) -> io::Result<()> {
        let Some((_, run)) = self.heads.pop() else {
            return Ok(());
        };
        let cursor = &mut self.cursors[run];
        cursor.start += record_bytes(&cursor.block[cursor.start..]);
        if cursor.start == cursor.block.len() {
            cursor.refill(&self.sorter)?;
        }
        if let Some((key, _)) = cursor.record() {
            let (word, cursors) = (word(key), &self.cursors);
            let mut place = self.heads.partition_point(|it| it.0 > word);
            if self.heads.get(place).is_some_and(|it| it.0 == word) {
                let rank = cursors[run].rank();
                place += self.heads[place..]
                    .partition_point(|it| it.0 == word && cursors[it.1].rank() > rank);
            }
            self.heads.insert(place, (word, run));
        }
        Ok(())
    }

    /// Copies the current key to `key`, and passes all of its values to `visit`. Returns false at the end.
    ///
    /// # Errors
    /// As [`Self::advance`], or that of `visit`.
    pub fn next_group(
        &mut self,
        key: &mut Vec<u8>,
        mut visit: impl FnMut(&[u8]) -> io::Result<()>,
    ) -> io::Result<bool> {
        let Some((first, value)) = self.peek() else {
            return Ok(false);
        };
        first.clone_into(key);
        visit(value)?;
        self.advance()?;
        while let Some((_, value)) = self.peek().filter(|(next, _)| *next == &key[..]) {
            visit(value)?;
            self.advance()?;
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    fn file() -> Arc<Mutex<io::Cursor<Vec<u8>>>> {
        Arc::default()
    }

    #[test]
    fn the_order_is_stable_whenever_it_spills() {
        let record = |n: usize| {
            let key = "\0".repeat(n % 11) + &"k".repeat(n * 7 % 5);
            (key.into_bytes(), n.to_string().repeat(n % 30).into_bytes())
        };
        let mut expected = Vec::from_iter((1..5_000).map(record));
        expected.sort_by(|a, b| a.0.cmp(&b.0));
        for period in [7, 2_000, 4_999, usize::MAX] {
            let (mut sorter, scratch) = (Sorter::default(), file() as Arc<dyn Scratch>);
            for n in 1..5_000 {
                let (key, value) = record(n);
                sorter.push(&key, &value);
                if n.is_multiple_of(period) {
                    sorter.spill(&scratch).unwrap();
                    assert_eq!(sorter.bytes(), 0);
                }
            }
            let (mut merge, mut found) = (sorter.finish().merge().unwrap(), Vec::new());
            while let Some((key, value)) = merge.peek() {
                found.push((key.to_vec(), value.to_vec()));
                merge.advance().unwrap();
            }
            assert!(found == expected, "a spill every {period} records");
        }
    }

    #[test]
    fn a_full_or_damaged_file_is_an_error() {
        let (mut sorter, file) = (Sorter::default(), file());
        sorter.push(b"key", b"value");
        let full: Arc<dyn Scratch> = Arc::new(Mutex::new(io::Cursor::new([0_u8; 4])));
        assert!(sorter.spill(&full).is_err());
        sorter.spill(&(file.clone() as Arc<dyn Scratch>)).unwrap();
        file.lock().unwrap().get_mut()[0] ^= 1;
        assert!(sorter.finish().merge().is_err());
    }
}
