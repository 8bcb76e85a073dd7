//! The file I/O around [`crate::storage::wal`]: before RocksDB opens a store, torn tails are cut off and
//! damage is refused. A refused store keeps its bytes.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{DB, Options};

use super::files::{
    CURRENT, MANIFEST_PREFIX, StoreLock, TABLE_SUFFIX, WAL_SUFFIX, Watermark, io_error, numbered,
    truncate,
};
use super::{open_error, tables};
use crate::storage::StorageError;
use crate::storage::wal::{Condition, Cut, Item, Scan, Side, Verdict, read_frames};

/// What a scan of the WAL starts from.
#[derive(Clone, Copy, Debug)]
pub struct Baseline {
    /// The last sequence number in any table file.
    pub in_tables: u64,
    /// WAL files with a lower number are obsolete; 0 if the manifest is lost.
    pub first_wal: u64,
}

impl Baseline {
    /// Has RocksDB read the manifest, without the WAL.
    pub fn read(path: &Path) -> Result<Self, StorageError> {
        let without_wal = path.join(tables::DIRECTORY);
        fs::create_dir_all(&without_wal).map_err(io_error(path))?;
        let mut options = Options::default();
        options.set_wal_dir(without_wal);
        options.set_max_file_opening_threads(1);
        let failed = |error| open_error(path, &error);
        let db = DB::open_for_read_only(&options, path, false).map_err(failed)?;
        let first_wal = db.property_int_value("rocksdb.min-log-number-to-keep");
        Ok(Self {
            in_tables: db.latest_sequence_number(),
            first_wal: first_wal.map_err(failed)?.unwrap_or(0).max(1),
        })
    }

    pub fn scan(self, path: &Path, visit: &mut dyn FnMut(Side, &[u8])) -> io::Result<Verdict> {
        let watermark = Watermark::read(path)?;
        let mut scan = Scan::new(self.in_tables, watermark.sequence);
        if self.first_wal > 0 && watermark.first_wal > 0 {
            // Until all families are flushed, the manifest's bound lies below the first file of this run.
            scan.expect_first_file(self.first_wal.max(watermark.first_wal));
        }
        for (number, file) in numbered(path, "", WAL_SUFFIX)? {
            if number >= self.first_wal {
                scan.read_file(number, &mut File::open(file)?, visit)?;
            }
        }
        Ok(scan.verdict())
    }
}

/// The manifest that `CURRENT` names, if it exists.
pub fn current_manifest(path: &Path) -> io::Result<Option<PathBuf>> {
    let current = match fs::read(path.join(CURRENT)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        current => current?,
    };
    let manifests = numbered(path, MANIFEST_PREFIX, "")?.into_iter();
    Ok(manifests.map(|(_, file)| file).find(|file| {
        let name = file.file_name().unwrap_or_default();
        current.strip_suffix(b"\n") == Some(name.as_encoded_bytes())
    }))
}

/// The offset of a manifest's torn tail: invalid bytes after at least one valid record, with none after them.
pub fn torn_manifest_tail(manifest: &Path) -> io::Result<Option<u64>> {
    let (mut valid, mut has_gap, mut has_later_records) = (0, false, false);
    read_frames(&mut File::open(manifest)?, &mut |item| match item {
        Item::Record { .. } if has_gap => has_later_records = true,
        Item::Record { end, .. } => valid = end,
        Item::Invalid | Item::Truncated => has_gap = true,
    })?;
    Ok((has_gap && !has_later_records && valid > 0).then_some(valid))
}

/// Removes everything from `cut` on, and returns the number of bytes. The newest file goes first, so that
/// a crash in between leaves the same prefix.
pub fn cut_wal(path: &Path, cut: Cut) -> io::Result<u64> {
    let mut removed = 0;
    for (number, file) in numbered(path, "", WAL_SUFFIX)?.into_iter().rev() {
        if number >= cut.file {
            removed += truncate(&file, if number == cut.file { cut.offset } else { 0 })?;
        }
    }
    Ok(removed)
}

pub fn corrupt(path: &Path, reason: String) -> StorageError {
    let what = format!("the store at {}", path.display());
    StorageError::Corrupt { what, reason }
}

/// Describes a verdict that loses writes.
pub fn describe_loss(verdict: &Verdict) -> String {
    match verdict.cut {
        Some(Cut { file, offset }) if verdict.condition == Condition::Damaged => format!(
            "the write-ahead log {file:06}{WAL_SUFFIX} cannot be replayed from byte {offset} on, which \
             affects acknowledged writes"
        ),
        _ => format!(
            "the write-ahead log ends at operation {}, but {} operations were acknowledged",
            verdict.recovered, verdict.synced
        ),
    }
}

/// Makes the store ready for RocksDB to open, and returns the number of torn bytes dropped.
pub fn prepare(lock: &StoreLock) -> Result<u64, StorageError> {
    let path = lock.path();
    let failed = io_error(path);
    let Some(manifest) = current_manifest(path).map_err(&failed)? else {
        // RocksDB would create an empty store and delete the tables.
        let tables = numbered(path, "", TABLE_SUFFIX).map_err(&failed)?;
        let synced = Watermark::read(path).map_err(&failed)?.sequence;
        if synced > 0 || !tables.is_empty() || path.join(CURRENT).exists() {
            let reason = "its file CURRENT, or the manifest named there, is missing or damaged";
            return Err(corrupt(path, reason.into()));
        }
        return Ok(0);
    };
    let Some(length) = torn_manifest_tail(&manifest).map_err(&failed)? else {
        return prepare_wal(path);
    };
    // If the dropped edit was synced, RocksDB has deleted the files that it replaced, and the checks fail.
    let original = fs::read(&manifest).map_err(&failed)?;
    let dropped = truncate(&manifest, length).map_err(&failed)?;
    prepare_wal(path)
        .map(|bytes| bytes + dropped)
        .or_else(|error| {
            let mut file = File::options()
                .append(true)
                .open(&manifest)
                .map_err(&failed)?;
            io::Write::write_all(&mut file, &original[length as usize..]).map_err(&failed)?;
            Err(error)
        })
}

fn prepare_wal(path: &Path) -> Result<u64, StorageError> {
    let verdict = inspect(path)?;
    if verdict.loses_writes() {
        return Err(corrupt(path, describe_loss(&verdict)));
    }
    let dropped = verdict.cut.map(|cut| cut_wal(path, cut)).transpose();
    Ok(dropped.map_err(io_error(path))?.unwrap_or(0))
}

fn inspect(path: &Path) -> Result<Verdict, StorageError> {
    let verdict = Baseline::read(path)?.scan(path, &mut |_, _| {});
    verdict.map_err(io_error(path))
}

impl StoreLock {
    /// Reads the store's write-ahead log without changing it.
    ///
    /// # Errors
    /// When the manifest is damaged or a file cannot be read.
    pub fn inspect_wal(&self) -> Result<Verdict, StorageError> {
        inspect(self.path())
    }
}
