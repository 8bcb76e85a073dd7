//! Temporary space for data that does not fit in memory.

use std::io::{self, Read, Seek, SeekFrom, Write};
use std::panic::RefUnwindSafe;
use std::sync::{Mutex, PoisonError};

/// Bytes that are never synced, and are deleted when this is dropped or the process has ended.
pub trait Scratch: Send + Sync + RefUnwindSafe {
    /// Returns the offset of the bytes.
    ///
    /// # Errors
    /// When the disk fails or is full.
    fn append(&self, bytes: &[u8]) -> io::Result<u64>;

    /// Fills `bytes`.
    ///
    /// # Errors
    /// When the disk fails.
    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()>;

    /// Opens its file, so that it can be mapped. `None` if it has none.
    ///
    /// # Errors
    /// When the file cannot be opened.
    fn open_native(&self) -> io::Result<Option<std::fs::File>> {
        Ok(None)
    }
}

impl<F: Read + Write + Seek + Send> Scratch for Mutex<F> {
    fn append(&self, bytes: &[u8]) -> io::Result<u64> {
        let mut file = self.lock().unwrap_or_else(PoisonError::into_inner);
        let offset = file.seek(SeekFrom::End(0))?;
        file.write_all(bytes).map(|()| offset)
    }

    fn read_at(&self, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        let mut file = self.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(offset))?;
        file.read_exact(bytes)
    }
}
