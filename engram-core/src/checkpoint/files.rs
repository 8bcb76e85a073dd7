//! Where the checkpoint of one partition is kept.

use std::collections::BTreeMap;
use std::io;

use parking_lot::{Mutex, MutexGuard};

use super::Mapping;

/// The files of one partition. All methods but [`Self::names`] may block.
pub trait Files: Send + Sync {
    /// The names of all files, also of those that another release or a crash has left.
    fn names(&self) -> Vec<String>;

    /// Writes a file whole, durable on return, or not at all. A mapping of an earlier file of this name stays as it is.
    ///
    /// # Errors
    /// When it cannot be written or synced.
    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()>;

    /// # Errors
    /// When the file is missing or cannot be read.
    fn open(&self, name: &str) -> io::Result<Mapping>;

    /// # Errors
    /// When the file exists and cannot be removed.
    fn remove(&self, name: &str) -> io::Result<()>;
}

/// Files in memory.
#[derive(Debug, Default)]
pub struct MemoryFiles(Mutex<BTreeMap<String, Vec<u8>>>);

impl MemoryFiles {
    /// Lends the contents by name.
    pub fn edit<R>(&self, edit: impl FnOnce(&mut BTreeMap<String, Vec<u8>>) -> R) -> R {
        edit(&mut self.contents())
    }

    pub(crate) fn contents(&self) -> MutexGuard<'_, BTreeMap<String, Vec<u8>>> {
        self.0.lock()
    }
}

impl Clone for MemoryFiles {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.contents().clone()))
    }
}

impl Files for MemoryFiles {
    fn names(&self) -> Vec<String> {
        self.contents().keys().cloned().collect()
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.contents().insert(name.to_owned(), bytes.to_vec());
        Ok(())
    }

    fn open(&self, name: &str) -> io::Result<Mapping> {
        let contents = self.contents();
        let bytes = contents.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Mapping::copy_of(bytes))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.contents().remove(name);
        Ok(())
    }
}
