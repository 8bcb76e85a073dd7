//! The cache files of large partitions, in `DATA_DIR/cache`: their attribute indexes and arrays.
//!
//! A file is read while its partition opens, and written after a build of the arrays and at
//! shutdown. `engram_core` decides whether it is valid. What must hold: no file outlives its
//! partition, the records that a snapshot replaces, or a purge. All functions but
//! [`Caches::may_hold_purged`] block.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_core::partition::{CacheKey, OpenError, Opened, Partition, PartitionCache};
use engram_core::storage::Reader;
use engram_core::types::{PartitionId, Sequence};
use parking_lot::Mutex;

use crate::seams::Disk;

/// The directory within a data directory.
pub const DIRECTORY: &str = "cache";
/// A file is written only if the disk has room for so many times its size: a full disk stops all replicas.
const ROOM_FACTOR: u64 = 3;

/// What is at a partition's path.
#[derive(Clone, Copy, Default, PartialEq)]
enum File {
    #[default]
    Absent,
    Saved(CacheKey),
    /// It could not be removed.
    Unknown,
}

impl File {
    fn may_hold_purged(self, last_purge: Sequence) -> bool {
        match self {
            Self::Absent => false,
            Self::Saved(key) => key.last_purge() < last_purge,
            Self::Unknown => true,
        }
    }
}

pub struct Caches {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// Only partitions that have had a file. The inner lock is held while the file is in use.
    files: Mutex<BTreeMap<PartitionId, Arc<Mutex<File>>>>,
}

impl Caches {
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self {
            disk,
            directory: data_dir.join(DIRECTORY),
            files: Mutex::default(),
        }
    }

    fn path(&self, id: PartitionId) -> PathBuf {
        self.directory.join(format!("{:016x}.cache", id.0))
    }

    fn entry(&self, id: PartitionId) -> Arc<Mutex<File>> {
        Arc::clone(self.files.lock().entry(id).or_default())
    }

    /// Opens a partition with its file, and removes the file unless it was used.
    pub fn open(
        &self,
        id: PartitionId,
        open: impl FnOnce(Option<&mut dyn Read>) -> Result<Opened, OpenError>,
    ) -> Result<Arc<Partition>, OpenError> {
        let mut source = match self.disk.open_file(&self.path(id)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Ok(open(None)?.partition);
            }
            source => source.ok(),
        };
        let entry = self.entry(id);
        let mut file = entry.lock();
        let opened = open(source.as_mut().map(|source| source as &mut dyn Read));
        match opened.as_ref().ok().and_then(|it| it.cache.as_ref()) {
            Some(Ok(key)) => {
                tracing::info!(partition = %id, "opened with its cache file");
                *file = File::Saved(*key);
            }
            Some(Err(reason)) => {
                tracing::info!(partition = %id, %reason, "discarding a cache file");
                *file = self.delete(id);
            }
            None => *file = self.delete(id),
        }
        Ok(opened?.partition)
    }

    /// Writes the file of a large partition, unless it is up to date.
    pub fn save(&self, partition: &Partition) {
        if !partition.is_worth_caching() {
            return;
        }
        let id = partition.id();
        let entry = self.entry(id);
        let mut file = entry.lock();
        // Pinned under the lock: a purge or a removal either shows in it, or waits for the file.
        let Some(cache) = partition.cache() else {
            return;
        };
        if *file == File::Saved(cache.key()) {
            return;
        }
        self.delete(id);
        *file = match self.write(id, &cache) {
            Ok(()) => File::Saved(cache.key()),
            // Without it a restart takes longer, no more.
            Err(error) => {
                tracing::warn!(partition = %id, %error, "cannot write a cache file");
                self.delete(id)
            }
        };
    }

    fn write(&self, id: PartitionId, cache: &PartitionCache) -> io::Result<()> {
        // This also creates the directory.
        let mut sink = self.disk.create_file(&self.path(id))?;
        if self.disk.free_bytes(&self.directory)? / ROOM_FACTOR < cache.bytes() {
            return Err(io::Error::other("the disk has too little free space"));
        }
        cache.write_to(&mut sink)?;
        sink.finish()
    }

    /// Removes the file of a partition that has been retired.
    pub fn remove(&self, id: PartitionId) {
        let entry = self.files.lock().get(&id).cloned();
        match entry {
            Some(entry) => {
                let mut file = entry.lock();
                *file = self.delete(id);
            }
            None => {
                self.delete(id);
            }
        }
    }

    /// Whether there is a file from before this purge, or one is in use.
    pub fn may_hold_purged(&self, id: PartitionId, last_purge: Sequence) -> bool {
        let files = self.files.lock();
        let file = files.get(&id).map(|entry| entry.try_lock().map(|it| *it));
        file.is_some_and(|file| file.is_none_or(|file| file.may_hold_purged(last_purge)))
    }

    /// Removes a file from before this purge. One that is in use is left for the next call.
    pub fn remove_purged(&self, id: PartitionId, last_purge: Sequence) {
        let entry = self.entry(id);
        if let Some(mut file) = entry.try_lock()
            && file.may_hold_purged(last_purge)
        {
            *file = self.delete(id);
        }
    }

    /// Removes what a crash has left: unfinished files, and those of partitions that are gone.
    pub fn sweep(&self, store: &dyn Reader) {
        for name in self.disk.list_files(&self.directory).unwrap_or_default() {
            let stem = name.split_once('.').map(|(stem, _)| stem);
            let Some(id) = stem.and_then(|stem| u64::from_str_radix(stem, 16).ok()) else {
                continue;
            };
            let (id, path) = (PartitionId(id), self.directory.join(&name));
            let entry = self.entry(id);
            let Some(mut file) = entry.try_lock() else {
                continue;
            };
            if path != self.path(id) {
                // The next sweep tries again.
                drop(self.disk.remove_file(&path));
            } else if matches!(Partition::exists(store, id), Ok(false)) {
                *file = self.delete(id);
            }
        }
    }

    /// Returns what is at the path afterwards.
    fn delete(&self, id: PartitionId) -> File {
        match self.disk.remove_file(&self.path(id)) {
            Ok(()) => File::Absent,
            Err(error) => {
                tracing::warn!(partition = %id, %error, "cannot remove a cache file");
                File::Unknown
            }
        }
    }
}
