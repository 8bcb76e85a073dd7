//! Groups bytes by key and sorts the keys, in bounded memory. What does not fit goes to temporary files.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use engram_core::storage::Scratch;
use rustc_hash::FxHashMap;

/// Memory of one sorter.
const RUN_BYTES: usize = if cfg!(test) { 64 << 10 } else { 128 << 20 };
/// What a key of a group takes beside its bytes.
const KEY_BYTES: usize = 96;

/// It is filled either by [`Self::add`] or by [`Self::push`].
pub struct Sorter {
    directory: PathBuf,
    groups: FxHashMap<Box<[u8]>, Vec<u8>>,
    group_bytes: usize,
    records: engram_sort::Sorter,
    file: Option<Arc<dyn Scratch>>,
}

impl Sorter {
    pub fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            groups: FxHashMap::default(),
            group_bytes: 0,
            records: engram_sort::Sorter::default(),
            file: None,
        }
    }

    /// Appends to the value of a key that comes many times.
    pub fn add(&mut self, key: &[u8], bytes: &[u8]) -> io::Result<()> {
        self.group_bytes += bytes.len();
        if let Some(value) = self.groups.get_mut(key) {
            value.extend_from_slice(bytes);
        } else {
            self.group_bytes += KEY_BYTES + key.len();
            self.groups.insert(key.into(), bytes.to_vec());
        }
        // A spill copies the groups.
        if 2 * self.group_bytes >= RUN_BYTES {
            self.spill()?;
        }
        Ok(())
    }

    /// Appends to the value of a key that comes once or a few times.
    pub fn push(&mut self, key: &[u8], bytes: &[u8]) -> io::Result<()> {
        self.records.push(key, bytes);
        if self.records.bytes() >= RUN_BYTES {
            self.spill()?;
        }
        Ok(())
    }

    fn close_groups(&mut self) {
        for (key, value) in std::mem::take(&mut self.groups) {
            self.records.push(&key, &value);
        }
        self.group_bytes = 0;
    }

    fn spill(&mut self) -> io::Result<()> {
        self.close_groups();
        let file: Arc<dyn Scratch> = match self.file.take() {
            Some(file) => file,
            None => Arc::new(Mutex::new(tempfile::tempfile_in(&self.directory)?)),
        };
        self.records.spill(self.file.insert(file))
    }

    /// Shows each key in order, with all that was appended to it, in that order.
    pub fn drain(
        mut self,
        mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        match self.file {
            Some(_) => self.spill()?,
            None => self.close_groups(),
        }
        let mut merge = self.records.finish().merge()?;
        let (mut key, mut value) = (Vec::new(), Vec::new());
        while merge.next_group(&mut key, |bytes| value.write_all(bytes))? {
            visit(&key, &value)?;
            value.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn check(add: impl Fn(&mut Sorter, &[u8], &[u8]) -> io::Result<()>, count: u32) {
        let mut sorter = Sorter::new(&std::env::temp_dir());
        let (mut expected, mut found) = (BTreeMap::<Vec<u8>, Vec<u8>>::new(), Vec::new());
        for number in 0..count {
            // Keys that differ only in trailing zeros, or only after many bytes.
            let mut key = vec![0; number as usize % 23];
            key.push((number % 31) as u8);
            add(&mut sorter, &key, &number.to_le_bytes()).unwrap();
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
            check(Sorter::add, count);
            check(Sorter::push, count);
        }
    }
}
