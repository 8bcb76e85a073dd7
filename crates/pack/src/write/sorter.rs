//! Groups bytes by key and sorts the keys, in bounded memory. What does not fit goes to temporary files.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

/// Memory of one sorter.
const RUN_BYTES: usize = if cfg!(test) { 64 << 10 } else { 128 << 20 };
/// What a key takes beside its bytes.
const KEY_BYTES: usize = 96;

pub struct Sorter {
    directory: PathBuf,
    groups: HashMap<Box<[u8]>, Vec<u8>>,
    bytes: usize,
    runs: Vec<BufReader<File>>,
}

impl Sorter {
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            groups: HashMap::new(),
            bytes: 0,
            runs: Vec::new(),
        }
    }

    /// Appends to the value of a key.
    pub fn add(&mut self, key: &[u8], bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len();
        if let Some(value) = self.groups.get_mut(key) {
            value.extend_from_slice(bytes);
        } else {
            self.bytes += KEY_BYTES + key.len();
            self.groups.insert(key.into(), bytes.to_vec());
        }
        if self.bytes < RUN_BYTES {
            Ok(())
        } else {
            self.spill()
        }
    }

    fn spill(&mut self) -> io::Result<()> {
        let mut groups = Vec::from_iter(std::mem::take(&mut self.groups));
        groups.sort_unstable();
        let mut file = BufWriter::new(tempfile::tempfile_in(&self.directory)?);
        for (key, value) in groups {
            for bytes in [&key[..], &value] {
                file.write_all(&bytes.len().to_ne_bytes())?;
                file.write_all(bytes)?;
            }
        }
        file.rewind()?;
        self.runs.push(BufReader::new(file.into_inner()?));
        self.bytes = 0;
        Ok(())
    }

    /// Shows each key in order, with all that was appended to it, in that order.
    pub fn drain(
        mut self,
        mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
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
