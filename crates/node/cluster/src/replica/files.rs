//! The checkpoint files of all partitions, in `DATA_DIR/cache`. Each name begins with its partition's id.
//!
//! What must hold: no file outlives its partition, or the records that a snapshot replaces. One caller at a time uses
//! the files of a partition. All functions block.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_core::checkpoint::{Files, Mapping};
use engram_core::partition::Partition;
use engram_core::storage::Storage;
use engram_core::types::PartitionId;
use parking_lot::Mutex;

use crate::seams::Disk;

/// The directory within a data directory.
pub const DIRECTORY: &str = "cache";
/// A file is written only if there is room for so many times its size beyond the store's reserve.
const ROOM_FACTOR: u64 = 3;
/// Stands for the files that there may be while the directory cannot be listed.
const UNLISTED: &str = "unlisted";

type Names = BTreeMap<PartitionId, BTreeSet<String>>;

pub struct Directory {
    disk: Arc<dyn Disk>,
    store: Arc<dyn Storage>,
    path: PathBuf,
    /// The directory is listed once, so that the cost of a call does not grow with the number of partitions.
    names: Mutex<Option<Names>>,
    in_use: Mutex<BTreeMap<PartitionId, Arc<Mutex<()>>>>,
}

impl Directory {
    pub fn new(disk: Arc<dyn Disk>, store: Arc<dyn Storage>, data_dir: &Path) -> Self {
        Self {
            disk,
            store,
            path: data_dir.join(DIRECTORY),
            names: Mutex::default(),
            in_use: Mutex::default(),
        }
    }

    /// Lends the files of a partition, once nobody else uses them.
    pub fn with<R>(&self, id: PartitionId, work: impl FnOnce(&dyn Files) -> R) -> R {
        self.lend(id, None, work)
    }

    /// As [`Self::with`]. Writes fail once the partition is retired, so that nobody waits for a useless checkpoint.
    pub(crate) fn with_open<R>(
        &self,
        partition: &Partition,
        work: impl FnOnce(&dyn Files) -> R,
    ) -> R {
        self.lend(partition.id(), Some(partition), work)
    }

    /// Fails unless so many bytes fit on the disk with some to spare.
    pub fn check_room(&self, bytes: u64) -> io::Result<()> {
        match self.store.room() {
            Some(room) if room.spare_bytes / ROOM_FACTOR < bytes => {
                Err(io::Error::other("the disk has too little free space"))
            }
            _ => Ok(()),
        }
    }

    fn lend<R>(
        &self,
        id: PartitionId,
        owner: Option<&Partition>,
        work: impl FnOnce(&dyn Files) -> R,
    ) -> R {
        let lock = Arc::clone(self.in_use.lock().entry(id).or_default());
        let result = {
            let _in_use = lock.lock();
            work(&PartitionFiles {
                directory: self,
                id,
                owner,
            })
        };
        let mut in_use = self.in_use.lock();
        // One is here, and one in the map.
        if Arc::strong_count(&lock) == 2 {
            in_use.remove(&id);
        }
        drop(lock);
        result
    }

    /// Removes the files of a partition that has been retired.
    pub fn remove(&self, id: PartitionId) {
        self.with(id, |files| remove_all(id, files));
    }

    /// Removes the files of partitions that are gone, which a crash may have left.
    pub fn sweep(&self) {
        let owners = self.with_names(|names| Vec::from_iter(names.keys().copied()));
        let is_gone = |id| matches!(Partition::exists(&*self.store, id), Ok(false));
        for id in owners.into_iter().flatten().filter(|id| is_gone(*id)) {
            self.with(id, |files| is_gone(id).then(|| remove_all(id, files)));
        }
    }

    fn with_names<R>(&self, work: impl FnOnce(&mut Names) -> R) -> io::Result<R> {
        let mut names = self.names.lock();
        if names.is_none() {
            let mut listed = Names::new();
            for file in self.disk.list_files(&self.path)? {
                if let Some((id, name)) = file.split_once('.')
                    && let Ok(id) = u64::from_str_radix(id, 16)
                {
                    listed
                        .entry(PartitionId(id))
                        .or_default()
                        .insert(name.to_owned());
                }
            }
            *names = Some(listed);
        }
        Ok(work(names.get_or_insert_default()))
    }
}

fn remove_all(id: PartitionId, files: &dyn Files) {
    for name in files.names() {
        if let Err(error) = files.remove(&name) {
            tracing::warn!(partition = %id, name, %error, "cannot remove a checkpoint file");
        }
    }
}

struct PartitionFiles<'a> {
    directory: &'a Directory,
    id: PartitionId,
    owner: Option<&'a Partition>,
}

impl PartitionFiles<'_> {
    fn path(&self, name: &str) -> PathBuf {
        self.directory
            .path
            .join(format!("{:016x}.{name}", self.id.0))
    }
}

impl Files for PartitionFiles<'_> {
    fn names(&self) -> Vec<String> {
        let own = |names: &mut Names| names.get(&self.id).into_iter().flatten().cloned().collect();
        (self.directory.with_names(own)).unwrap_or_else(|_| vec![UNLISTED.to_owned()])
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if self.owner.is_some_and(Partition::is_retired) {
            return Err(io::Error::other("the partition was closed"));
        }
        self.directory.check_room(bytes.len() as u64)?;
        // First, because a write that fails may leave the file all the same.
        (self.directory)
            .with_names(|names| names.entry(self.id).or_default().insert(name.to_owned()))?;
        self.directory.disk.write_file(&self.path(name), bytes)
    }

    fn open(&self, name: &str) -> io::Result<Mapping> {
        let (disk, path) = (&self.directory.disk, self.path(name));
        if let Some(file) = disk.open_native_file(&path)? {
            return Mapping::of_file(&file);
        }
        let mut bytes = Vec::new();
        disk.open_file(&path)?.read_to_end(&mut bytes)?;
        Ok(Mapping::copy_of(&bytes))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.directory.disk.remove_file(&self.path(name))?;
        self.directory.with_names(|names| {
            if let Some(own) = names.get_mut(&self.id)
                && own.remove(name)
                && own.is_empty()
            {
                names.remove(&self.id);
            }
        })
    }
}
