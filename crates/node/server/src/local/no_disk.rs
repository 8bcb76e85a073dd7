//! The disk of a process that reads a pack. It has no file, and forgets what is written.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use engram_cluster::seams::{Disk, FileWriter};
use engram_core::storage::{MemoryStorage, Storage, StorageError};

pub struct NoDisk;

fn not_found<T>() -> io::Result<T> {
    Err(io::ErrorKind::NotFound.into())
}

impl Disk for NoDisk {
    fn open_store(&self, _: &Path) -> Result<Arc<dyn Storage>, StorageError> {
        Ok(Arc::new(MemoryStorage::new()))
    }

    fn read_file(&self, _: &Path) -> io::Result<Vec<u8>> {
        not_found()
    }

    fn write_file(&self, _: &Path, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn remove_file(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn create_file(&self, _: &Path) -> io::Result<Box<dyn FileWriter>> {
        Err(io::ErrorKind::ReadOnlyFilesystem.into())
    }

    fn open_file(&self, _: &Path) -> io::Result<Box<dyn Read + Send>> {
        not_found()
    }

    fn rename_file(&self, _: &Path, _: &Path) -> io::Result<()> {
        not_found()
    }

    fn file_bytes(&self, _: &Path) -> io::Result<u64> {
        not_found()
    }

    fn list_files(&self, _: &Path) -> io::Result<Vec<String>> {
        Ok(Vec::new())
    }

    fn free_bytes(&self, _: &Path) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}
