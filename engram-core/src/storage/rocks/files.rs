//! The files of a store's directory that recovery and salvage handle themselves.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use engram_platform::files::{self, DirectoryLock, Identity};

use crate::storage::{LOCKED, StorageError};

pub const CURRENT: &str = "CURRENT";
pub const MANIFEST_PREFIX: &str = "MANIFEST-";
pub const WAL_SUFFIX: &str = ".log";
pub const TABLE_SUFFIX: &str = ".sst";
const WATERMARK: &str = "SYNCED";
const WATERMARK_BYTES: usize = 20;

pub fn io_error(path: &Path) -> impl Fn(io::Error) -> StorageError + '_ {
    move |error| StorageError::Open {
        path: path.display().to_string(),
        reason: error.to_string(),
    }
}

/// The files named `{prefix}{number}{suffix}`, in ascending order.
pub fn numbered(directory: &Path, prefix: &str, suffix: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let digits = name.and_then(|name| name.strip_prefix(prefix)?.strip_suffix(suffix));
        if let Some(number) = digits.and_then(|digits| digits.parse().ok()) {
            found.push((number, path));
        }
    }
    found.sort();
    Ok(found)
}

/// Bytes of the numbered files with a suffix. Those that cannot be read count as empty.
pub fn bytes_of(directory: &Path, suffix: &str) -> u64 {
    let files = numbered(directory, "", suffix).unwrap_or_default();
    let sizes = files.iter().filter_map(|(_, path)| path.metadata().ok());
    sizes.map(|it| it.len()).sum()
}

pub fn wal_bytes(directory: &Path) -> u64 {
    bytes_of(directory, WAL_SUFFIX)
}

/// Durably shortens a file, and returns the number of bytes removed.
pub fn truncate(path: &Path, length: u64) -> io::Result<u64> {
    let file = File::options().write(true).open(path)?;
    let removed = file.metadata()?.len().saturating_sub(length);
    if removed > 0 {
        file.set_len(length)?;
        file.sync_all()?;
    }
    Ok(removed)
}

/// Exclusive access to a store's directory, held from before RocksDB opens it.
#[derive(Debug)]
pub struct StoreLock {
    _directory: DirectoryLock,
    path: PathBuf,
}

impl StoreLock {
    /// # Errors
    /// [`StorageError::Open`] when the directory is missing or the store is in use.
    pub fn acquire(path: &Path) -> Result<Self, StorageError> {
        let in_use = || StorageError::Open {
            path: path.display().to_string(),
            reason: LOCKED.into(),
        };
        let directory = DirectoryLock::try_acquire(path).map_err(io_error(path))?;
        let lock = Self {
            _directory: directory.ok_or_else(in_use)?,
            path: path.to_owned(),
        };
        // Release 0.1, and file systems that cannot lock a directory, have only RocksDB's lock. It is tested
        // second because closing the file would release it if this process held it.
        if files::is_locked(&path.join("LOCK")) {
            return Err(in_use());
        }
        Ok(lock)
    }

    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// How far the WAL was synced: `sequence u64 | first WAL u64 | crc32c u32`, little-endian.
///
/// The file is overwritten after every sync of the WAL but is synced itself only when the store opens. It is
/// exact after a process crash, and a lower bound after a power cut.
#[derive(Clone, Copy, Debug, Default)]
pub struct Watermark {
    pub sequence: u64,
    /// Number of the WAL file that was created when the store was last opened; 0 if unknown.
    pub first_wal: u64,
}

impl Watermark {
    /// Returns zeros for a missing or torn file, which proves nothing.
    pub fn read(directory: &Path) -> io::Result<Self> {
        let mut bytes = [0; WATERMARK_BYTES];
        let file = File::open(directory.join(WATERMARK));
        if let Err(error) = file.and_then(|file| files::read_exact_at(&file, &mut bytes, 0)) {
            return match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => Ok(Self::default()),
                _ => Err(error),
            };
        }
        let (numbers, _) = bytes.as_chunks::<8>();
        let read = Self {
            sequence: u64::from_le_bytes(numbers[0]),
            first_wal: u64::from_le_bytes(numbers[1]),
        };
        let is_valid = read.encode() == bytes;
        Ok(if is_valid { read } else { Self::default() })
    }

    fn encode(self) -> [u8; WATERMARK_BYTES] {
        let mut bytes = [0; WATERMARK_BYTES];
        bytes[..8].copy_from_slice(&self.sequence.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.first_wal.to_le_bytes());
        let checksum = crc32c::crc32c(&bytes[..16]);
        bytes[16..].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }
}

/// Keeps the [`Watermark`] of an open store.
pub struct WatermarkFile {
    file: File,
    path: PathBuf,
    identity: Identity,
    first_wal: u64,
}

impl WatermarkFile {
    /// Call after RocksDB has opened the store, and before the first write.
    pub fn open(directory: &Path) -> io::Result<Self> {
        let sequence = Watermark::read(directory)?.sequence;
        let newest = numbered(directory, "", WAL_SUFFIX)?.pop();
        let mut options = File::options();
        let options = options.write(true).create(true).truncate(false);
        let path = std::path::absolute(directory.join(WATERMARK))?;
        let file = options.open(&path)?;
        let identity = files::identity_of(&file)?;
        let opened = Self {
            file,
            path,
            identity,
            first_wal: newest.map_or(0, |(number, _)| number),
        };
        opened.write(sequence)?;
        opened.sync()?;
        Ok(opened)
    }

    /// Whether the path leads to another file, or to none.
    pub fn is_gone(&self) -> bool {
        use io::ErrorKind::{NotADirectory, NotFound};
        match files::identity(&self.path) {
            Ok(found) => found != self.identity,
            Err(error) => matches!(error.kind(), NotFound | NotADirectory),
        }
    }

    pub fn write(&self, sequence: u64) -> io::Result<()> {
        let watermark = Watermark {
            sequence,
            first_wal: self.first_wal,
        };
        files::write_all_at(&self.file, &watermark.encode(), 0)
    }

    /// On Apple systems this flushes the whole drive's cache (`F_FULLFSYNC`).
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_all()
    }
}
