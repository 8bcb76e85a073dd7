//! A pack on a local disk. It is read and not mapped, so a file that shrinks gives an error and no signal.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::ops::Range;
use std::path::Path;

use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::Source;
use crate::format::MAGIC;

/// Whether a file begins as a pack does, as far as it goes.
pub fn is_pack(path: &Path) -> io::Result<bool> {
    Ok(MAGIC.starts_with(&FileSource::open(path)?.read_range(&(0..MAGIC.len() as u64))?))
}

/// Its reads block, and are ready when they are first polled.
pub struct FileSource(Mutex<File>);

impl FileSource {
    pub fn open(path: &Path) -> io::Result<Self> {
        if !path.metadata()?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        Ok(Self(Mutex::new(File::open(path)?)))
    }

    fn read_range(&self, range: &Range<u64>) -> io::Result<Vec<u8>> {
        let (mut file, length) = (self.0.lock(), range.end - range.start);
        let mut bytes = Vec::with_capacity(length as usize);
        file.seek(SeekFrom::Start(range.start))?;
        (&*file).take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl Source for FileSource {
    fn read<'a>(&'a self, ranges: &'a [Range<u64>]) -> BoxFuture<'a, io::Result<Vec<Vec<u8>>>> {
        Box::pin(async move { ranges.iter().map(|it| self.read_range(it)).collect() })
    }

    fn is_local(&self) -> bool {
        true
    }

    fn size(&self) -> Option<u64> {
        Some(self.0.lock().metadata().ok()?.len())
    }
}
