//! Groups bytes by key and sorts the keys, in bounded memory. What does not fit goes to temporary files.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use engram_core::partition::shared::RecordList;
use rustc_hash::FxHashMap;

/// Memory of one sorter.
const RUN_BYTES: usize = if cfg!(test) { 64 << 10 } else { 128 << 20 };
/// What a key takes beside its bytes.
const KEY_BYTES: usize = 96;
const FILE_BUFFER_BYTES: usize = 64 << 10;

type Visitor<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

/// What a sorter holds in memory.
pub trait Buffer: Default {
    /// Returns the memory that the buffer takes now.
    fn append(&mut self, key: &[u8], bytes: &[u8]) -> usize;

    /// As [`Sorter::drain`].
    fn drain(self, visit: Visitor<'_>) -> io::Result<()>;
}

/// The buffer for keys that come many times.
#[derive(Default)]
pub struct Groups {
    groups: FxHashMap<Box<[u8]>, Vec<u8>>,
    bytes: usize,
}

impl Buffer for Groups {
    fn append(&mut self, key: &[u8], bytes: &[u8]) -> usize {
        self.bytes += bytes.len();
        if let Some(value) = self.groups.get_mut(key) {
            value.extend_from_slice(bytes);
        } else {
            self.bytes += KEY_BYTES + key.len();
            self.groups.insert(key.into(), bytes.to_vec());
        }
        self.bytes
    }

    fn drain(self, visit: Visitor<'_>) -> io::Result<()> {
        let mut groups = Vec::from_iter(self.groups);
        groups.sort_unstable();
        groups
            .into_iter()
            .try_for_each(|(key, value)| visit(&key, &value))
    }
}

/// The buffer for keys that come once or a few times.
impl Buffer for RecordList {
    fn append(&mut self, key: &[u8], bytes: &[u8]) -> usize {
        self.push(key, bytes);
        self.bytes()
    }

    fn drain(mut self, visit: Visitor<'_>) -> io::Result<()> {
        self.sort();
        let (mut records, mut value) = (self.range(&[], None).peekable(), Vec::new());
        while let Some((key, bytes)) = records.next() {
            value.extend_from_slice(bytes);
            if records.peek().is_none_or(|next| next.0 != key) {
                visit(key, &value)?;
                value.clear();
            }
        }
        Ok(())
    }
}

pub struct Sorter<B = Groups> {
    directory: PathBuf,
    buffer: B,
    runs: Vec<BufReader<File>>,
}

impl<B: Buffer> Sorter<B> {
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            buffer: B::default(),
            runs: Vec::new(),
        }
    }

    /// Appends to the value of a key.
    pub fn add(&mut self, key: &[u8], bytes: &[u8]) -> io::Result<()> {
        if self.buffer.append(key, bytes) < RUN_BYTES {
            Ok(())
        } else {
            self.spill()
        }
    }

    fn spill(&mut self) -> io::Result<()> {
        let mut file =
            BufWriter::with_capacity(FILE_BUFFER_BYTES, tempfile::tempfile_in(&self.directory)?);
        std::mem::take(&mut self.buffer).drain(&mut |key, value| {
            for bytes in [key, value] {
                file.write_all(&bytes.len().to_ne_bytes())?;
                file.write_all(bytes)?;
            }
            Ok(())
        })?;
        file.rewind()?;
        self.runs.push(BufReader::with_capacity(
            FILE_BUFFER_BYTES,
            file.into_inner()?,
        ));
        Ok(())
    }

    /// Shows each key in order, with all that was appended to it, in that order.
    pub fn drain(
        mut self,
        mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.runs.is_empty() {
            return self.buffer.drain(&mut visit);
        }
        self.spill()?;
        let (mut heads, mut value) = (BinaryHeap::new(), Vec::new());
        for (number, run) in self.runs.iter_mut().enumerate() {
            heads.extend(next_key(run)?.map(|key| Reverse((key, number))));
        }
        while let Some(Reverse((key, number))) = heads.pop() {
            append(&mut self.runs[number], &mut value)?;
            heads.extend(next_key(&mut self.runs[number])?.map(|key| Reverse((key, number))));
            if heads.peek().is_none_or(|next| next.0.0 != key) {
                visit(&key, &value)?;
                value.clear();
            }
        }
        Ok(())
    }
}

fn next_key(run: &mut BufReader<File>) -> io::Result<Option<Vec<u8>>> {
    if run.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut key = Vec::new();
    append(run, &mut key)?;
    Ok(Some(key))
}

fn append(run: &mut BufReader<File>, bytes: &mut Vec<u8>) -> io::Result<()> {
    let (mut length, start) = ([0; size_of::<usize>()], bytes.len());
    run.read_exact(&mut length)?;
    bytes.resize(start + usize::from_ne_bytes(length), 0);
    run.read_exact(&mut bytes[start..])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn check<B: Buffer>(count: u32) {
        let mut sorter = Sorter::<B>::new(&std::env::temp_dir());
        let (mut expected, mut found) = (BTreeMap::<Vec<u8>, Vec<u8>>::new(), Vec::new());
        for number in 0..count {
            // Keys that differ only in trailing zeros, or only after many bytes.
            let mut key = vec![0; number as usize % 23];
            key.push((number % 31) as u8);
            sorter.add(&key, &number.to_le_bytes()).unwrap();
            expected
                .entry(key)
                .or_default()
                .extend(number.to_le_bytes());
        }
        let drained = sorter.drain(|key, value| {
            found.push((key.to_vec(), value.to_vec()));
            Ok(())
        });
        drained.unwrap();
        assert_eq!(found, Vec::from_iter(expected));
    }

    #[test]
    fn values_keep_their_order_in_memory_and_across_runs() {
        for count in [0, 100, 1_000, 10_000] {
            check::<Groups>(count);
            check::<RecordList>(count);
        }
    }
}
