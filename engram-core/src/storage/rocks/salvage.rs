//! Builds a store that opens from one that does not. The source is only read.
//!
//! The first choice is a copy whose WAL is cut at the first gap, which is an earlier state of the store. If
//! the manifest or a table is damaged too, the readable records are copied into a new store instead. That
//! store can mix states, and the caller must check it.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rocksdb::{DB, IteratorMode, Options, ReadOptions};

use super::files::{
    CURRENT, MANIFEST_PREFIX, StoreLock, TABLE_SUFFIX, WAL_SUFFIX, io_error, numbered, truncate,
};
use super::recovery::{Baseline, current_manifest, cut_wal, describe_loss, torn_manifest_tail};
use super::{RocksOptions, RocksStorage, open_error, read_error, tables};
use crate::storage::wal::{Side, decode_batch};
use crate::storage::{
    Batch, Durability, Family, Order, Reader as _, Storage as _, StorageError, prefix_end,
};

/// Bytes of records that are copied in one batch.
const COPY_BATCH_BYTES: usize = 4 << 20;
/// Without a manifest, every WAL file counts and no gap in the sequence numbers can be judged.
const NO_BASELINE: Baseline = Baseline {
    in_tables: u64::MAX,
    first_wal: 0,
};

/// A salvaged copy of a store.
#[non_exhaustive]
pub struct Salvage {
    pub storage: RocksStorage,
    /// The damage found, one sentence each. Empty for a store that needs no repair.
    pub findings: Vec<String>,
    /// Whether `storage` holds exactly the writes up to some point in time.
    pub is_consistent: bool,
    source: PathBuf,
    baseline: Baseline,
}

impl Salvage {
    /// Salvages the locked store into `workspace/store`. `workspace` is an empty directory, preferably on the
    /// same file system, where table files are linked instead of copied.
    ///
    /// # Errors
    /// When files cannot be read or written.
    pub fn run(
        source: &StoreLock,
        workspace: &Path,
        settings: RocksOptions,
    ) -> Result<Self, StorageError> {
        let source = source.path();
        let (target, scratch) = (workspace.join("store"), workspace.join("scratch"));
        let mut findings = Vec::new();
        let (readable, baseline) = match open_prefix(source, &target, settings, &mut findings) {
            Ok((storage, baseline, is_consistent)) if is_readable(&storage)? => {
                let source = source.to_owned();
                return Ok(Self {
                    storage,
                    findings,
                    is_consistent,
                    source,
                    baseline,
                });
            }
            Ok((storage, baseline, _)) => {
                findings.push("a table file has unreadable blocks".into());
                drop(storage);
                fs::rename(&target, &scratch).map_err(io_error(&target))?;
                (RocksStorage::open(&scratch, settings)?, Some(baseline))
            }
            Err(StorageError::Corrupt { reason, .. }) => {
                let reason = reason.replace(&*target.to_string_lossy(), &source.to_string_lossy());
                findings.push(format!("the list of table files was rebuilt: {reason}"));
                fs::remove_dir_all(&target).map_err(io_error(&target))?;
                (open_tables(source, &scratch, settings)?, None)
            }
            Err(error) => return Err(error),
        };
        link_staged_tables(source, &target).map_err(io_error(&target))?;
        let storage = RocksStorage::open(&target, settings)?;
        for family in Family::ALL {
            if !copy_family(&readable, &storage, family)? {
                let family = family.name();
                findings.push(format!("some records of family {family} are unreadable"));
            }
        }
        drop(readable);
        fs::remove_dir_all(&scratch).map_err(io_error(&scratch))?;
        let salvage = Self {
            storage,
            findings,
            is_consistent: false,
            source: source.to_owned(),
            baseline: baseline.unwrap_or(NO_BASELINE),
        };
        if baseline.is_none() {
            salvage.batches(Side::Prefix, &mut |batch| {
                salvage.storage.write(batch, Durability::Buffered)
            })?;
        }
        salvage.storage.write(Batch::new(), Durability::Sync)?;
        Ok(salvage)
    }

    /// Visits the valid batches after the first gap in the source's WAL, in order. They are not in `storage`.
    ///
    /// # Errors
    /// When the WAL cannot be read, or `visit` fails.
    pub fn batches_after_gap(
        &self,
        visit: &mut dyn FnMut(Batch) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.batches(Side::AfterGap, visit)
    }

    fn batches(
        &self,
        wanted: Side,
        visit: &mut dyn FnMut(Batch) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let mut result = Ok(());
        let scanned = self.baseline.scan(&self.source, &mut |side, record| {
            if side == wanted
                && result.is_ok()
                && let Some(batch) = decode_batch(record)
            {
                result = visit(batch);
            }
        });
        scanned.map_err(io_error(&self.source))?;
        result
    }
}

/// Opens a copy of the store with the valid prefix of its WAL, and says whether that copy is consistent.
fn open_prefix(
    source: &Path,
    target: &Path,
    settings: RocksOptions,
    findings: &mut Vec<String>,
) -> Result<(RocksStorage, Baseline, bool), StorageError> {
    let failed = io_error(source);
    link_tables(source, target).map_err(&failed)?;
    link_staged_tables(source, target).map_err(&failed)?;
    let manifest = match current_manifest(source).map_err(&failed)? {
        Some(manifest) => manifest,
        None => {
            findings.push("the file CURRENT names no manifest".into());
            let newest = numbered(source, MANIFEST_PREFIX, "")
                .map_err(&failed)?
                .pop();
            let missing = || super::recovery::corrupt(source, "there is no manifest".into());
            newest.ok_or_else(missing)?.1
        }
    };
    let name = manifest.file_name().unwrap_or_default();
    let copy = copy_into(&manifest, target).map_err(&failed)?;
    let current = [name.as_encoded_bytes(), b"\n"].concat();
    fs::write(target.join(CURRENT), current).map_err(&failed)?;
    let torn = torn_manifest_tail(&copy).map_err(&failed)?;
    if let Some(length) = torn {
        truncate(&copy, length).map_err(&failed)?;
    }
    for (_, wal) in numbered(source, "", WAL_SUFFIX).map_err(&failed)? {
        copy_into(&wal, target).map_err(&failed)?;
    }
    let baseline = Baseline::read(target)?;
    let verdict = baseline.scan(source, &mut |_, _| {}).map_err(&failed)?;
    if verdict.loses_writes() {
        if torn.is_some() {
            // The lost edit may list a table with the missing writes.
            let reason = "the last record of the manifest is damaged".into();
            return Err(super::recovery::corrupt(source, reason));
        }
        findings.push(describe_loss(&verdict));
    }
    if let Some(cut) = verdict.cut {
        cut_wal(target, cut).map_err(&failed)?;
    }
    // Families are flushed separately, so a table can hold writes from after the gap.
    let is_consistent = !verdict.loses_writes() || baseline.in_tables <= verdict.recovered;
    let storage = RocksStorage::open(target, settings)?;
    Ok((storage, baseline, is_consistent))
}

/// Opens the readable table files alone, under a new manifest.
fn open_tables(
    source: &Path,
    target: &Path,
    settings: RocksOptions,
) -> Result<RocksStorage, StorageError> {
    link_tables(source, target).map_err(io_error(target))?;
    if !numbered(target, "", TABLE_SUFFIX).is_ok_and(|tables| tables.is_empty()) {
        DB::repair(&Options::default(), target).map_err(|error| open_error(target, &error))?;
    }
    RocksStorage::open(target, settings)
}

fn link_tables(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir_all(target)?;
    let tables = numbered(source, "", TABLE_SUFFIX)?;
    tables
        .iter()
        .try_for_each(|(_, file)| link_into(file, target))
}

fn link_staged_tables(source: &Path, target: &Path) -> io::Result<()> {
    let (source, target) = (
        source.join(tables::DIRECTORY),
        target.join(tables::DIRECTORY),
    );
    fs::create_dir_all(&target)?;
    if source.is_dir() {
        for entry in fs::read_dir(source)? {
            link_into(&entry?.path(), &target)?;
        }
        engram_platform::files::sync(&target)?;
    }
    Ok(())
}

/// Table files never change, so both stores can share them.
fn link_into(file: &Path, directory: &Path) -> io::Result<()> {
    let link = directory.join(file.file_name().unwrap_or_default());
    fs::hard_link(file, link).or_else(|_| copy_into(file, directory).map(drop))
}

fn copy_into(file: &Path, directory: &Path) -> io::Result<PathBuf> {
    let copy = directory.join(file.file_name().unwrap_or_default());
    fs::copy(file, &copy)?;
    engram_platform::files::sync(&copy)?;
    Ok(copy)
}

/// A key above all keys.
fn keys_end() -> Vec<u8> {
    prefix_end(&[u8::MAX; 8])
}

/// Whether every block can be read. That includes blocks of deleted records, which a compaction fails on.
fn is_readable(storage: &RocksStorage) -> Result<bool, StorageError> {
    let shared = &storage.shared;
    for family in Family::ALL {
        let mut options = ReadOptions::default();
        #[allow(
            deprecated,
            reason = "no other option reads blocks under a range deletion"
        )]
        options.set_ignore_range_deletions(true);
        let mut records =
            shared
                .db
                .iterator_cf_opt(shared.family(family), options, IteratorMode::Start);
        match records.find_map(Result::err).map(read_error(family)) {
            None => {}
            Some(StorageError::Corrupt { .. }) => return Ok(false),
            Some(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Copies the records before the first unreadable block and after the last one. Returns whether all were read.
fn copy_family(
    from: &RocksStorage,
    to: &RocksStorage,
    family: Family,
) -> Result<bool, StorageError> {
    for order in [Order::Ascending, Order::Descending] {
        let (mut batch, mut is_complete) = (Batch::new(), true);
        for record in from.scan(family, &[], &keys_end(), order) {
            match record {
                Ok((key, value)) => batch.put(family, key, value),
                Err(StorageError::Corrupt { .. }) => {
                    is_complete = false;
                    break;
                }
                Err(error) => return Err(error),
            }
            if batch.bytes() >= COPY_BATCH_BYTES {
                to.write(std::mem::take(&mut batch), Durability::Buffered)?;
            }
        }
        to.write(batch, Durability::Buffered)?;
        if is_complete {
            return Ok(true);
        }
    }
    Ok(false)
}
