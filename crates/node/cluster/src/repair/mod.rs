//! Salvages a node's data directory (ADR 0018).
//!
//! ```text
//! store -> STORE.repairing/store -> report -> (--apply) originals to STORE.before-repair-N -> new store
//! ```
//!
//! All work happens on a copy, so a dry run reports exactly what the repair would do. The fences are on disk
//! before the salvaged store takes its place, and a node does not start on a half-applied repair.

mod groups;
pub mod recover;
mod report;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use engram_core::storage::wal::Condition;
use engram_core::storage::{RocksOptions, RocksStorage, Salvage, StorageError, StoreLock};

use self::groups::Changes;
pub use self::report::{GroupReport, Outcome, Report};
use crate::consensus::SNAPSHOTS;
use crate::consensus::log::salvage as logs;
use crate::migrate::INDEXES;
use crate::seams::Disk;
use crate::seams::private::create_private;

/// The store's directory within a data directory.
pub const STORE: &str = "store";
const WORKSPACE: &str = "store.repairing";
/// The workspace, once the salvaged store in it is complete.
pub const READY: &str = "store.repaired";
const ORIGINALS_PREFIX: &str = "store.before-repair-";

/// Why a data directory was not repaired.
#[derive(Debug, thiserror::Error)]
pub enum RepairFailure {
    #[error("{} is not the data directory of a node: it has no store", .0.display())]
    NoStore(PathBuf),
    #[error("the store cannot be salvaged: its {0} is lost")]
    Unsalvageable(&'static str),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("cannot read or write the data directory: {0}")]
    Io(#[from] io::Error),
}

/// A directory that is deleted when this is dropped.
struct Workspace(PathBuf);

impl Drop for Workspace {
    fn drop(&mut self) {
        // The next repair removes what is left.
        drop(fs::remove_dir_all(&self.0));
    }
}

/// A repair that has been worked out on a copy. Dropping it leaves the data directory as it was.
pub struct Repair {
    pub report: Report,
    changes: Changes,
    data_dir: PathBuf,
    workspace: Workspace,
    _lock: StoreLock,
}

impl Repair {
    /// Salvages the store into a workspace. Blocks, and reads the whole store.
    ///
    /// # Errors
    /// When the node is running, files cannot be read or written, or too little is left.
    pub fn plan(
        disk: &dyn Disk,
        data_dir: &Path,
        settings: RocksOptions,
    ) -> Result<Self, RepairFailure> {
        finish_swap(data_dir)?;
        let store = data_dir.join(STORE);
        if disk.list_files(&store)?.is_empty() {
            return Err(RepairFailure::NoStore(data_dir.to_owned()));
        }
        let lock = StoreLock::acquire(&store)?;
        for left_over in [WORKSPACE, READY] {
            drop(Workspace(data_dir.join(left_over)));
        }
        let workspace = Workspace(data_dir.join(WORKSPACE));
        create_private(&workspace.0)?;
        let salvage = Salvage::run(&lock, &workspace.0, settings)?;
        let permissions = store.metadata()?.permissions();
        fs::set_permissions(workspace.0.join(STORE), permissions)?;
        let mut report = Report {
            findings: salvage.findings.clone(),
            groups: Vec::new(),
            is_tail_lost: is_tail_lost(&lock, &salvage)?,
        };
        if let Err(error) = logs::read_fences(disk, data_dir) {
            report.findings.push(error.to_string());
        }
        let changes = match report.needs_repair() {
            true => groups::reconcile(disk, data_dir, &salvage, &mut report)?,
            false => Changes::default(),
        };
        Ok(Self {
            report,
            changes,
            data_dir: data_dir.to_owned(),
            workspace,
            _lock: lock,
        })
    }

    /// Puts the salvaged store in place, and returns the directory that holds the original files.
    ///
    /// # Errors
    /// When files cannot be written. The repair can then be run again.
    pub fn apply(self, disk: &dyn Disk) -> Result<PathBuf, RepairFailure> {
        let data_dir = &self.data_dir;
        let originals = (1_u64..)
            .map(|number| data_dir.join(format!("{ORIGINALS_PREFIX}{number}")))
            .find(|path| !path.exists())
            .unwrap_or_default();
        create_private(&originals)?;
        for name in logs::FILES {
            if let Ok(bytes) = disk.read_file(&data_dir.join(name)) {
                disk.write_file(&originals.join(name), &bytes)?;
            }
        }
        for file in &self.changes.obsolete_files {
            disk.rename_file(&data_dir.join(file), &originals.join(file))?;
        }
        logs::write_files(disk, data_dir, &self.changes.marks, &self.changes.fenced)?;
        disk.rename_file(&self.workspace.0, &data_dir.join(READY))?;
        disk.rename_file(&data_dir.join(STORE), &originals.join(STORE))?;
        finish_swap(data_dir)?;
        Ok(originals)
    }
}

/// Whether acknowledged writes are unreadable and no valid record follows that could count them.
fn is_tail_lost(lock: &StoreLock, salvage: &Salvage) -> Result<bool, StorageError> {
    if !lock
        .inspect_wal()
        .is_ok_and(|verdict| verdict.loses_writes())
    {
        return Ok(false);
    }
    let mut has_later_records = false;
    salvage.batches_after_gap(&mut |_| {
        has_later_records = true;
        Ok(())
    })?;
    Ok(!has_later_records)
}

/// Completes a repair that has moved the original store away. Otherwise the node would start empty.
fn finish_swap(data_dir: &Path) -> io::Result<()> {
    let (ready, store) = (data_dir.join(READY), data_dir.join(STORE));
    if ready.join(STORE).exists() && !store.exists() {
        fs::rename(ready.join(STORE), store)?;
        engram_platform::files::sync(data_dir)?;
        fs::remove_dir_all(ready)?;
    }
    Ok(())
}

/// Opens a node's store. A write-ahead log that merely ends too early is repaired without an operator if
/// other voters can restore every group.
pub(crate) fn open_store(
    disk: &dyn Disk,
    directory: &Path,
    settings: RocksOptions,
) -> Result<RocksStorage, StorageError> {
    let failed = |error: io::Error| StorageError::Open {
        path: directory.display().to_string(),
        reason: error.to_string(),
    };
    let data_dir = directory.parent().filter(|_| directory.ends_with(STORE));
    data_dir.map(finish_swap).transpose().map_err(failed)?;
    create_private(directory).map_err(failed)?;
    let storage = match (RocksStorage::open(directory, settings), data_dir) {
        (Err(damage @ StorageError::Corrupt { .. }), Some(data_dir)) => {
            match repair_truncated(disk, data_dir, settings) {
                Ok(Some(originals)) => {
                    let originals = originals.display();
                    tracing::error!(%damage, %originals, "repaired the store: other replicas restore what it lost");
                    RocksStorage::open(directory, settings)?
                }
                Ok(None) => return Err(damage),
                Err(error) => {
                    tracing::warn!(%error, "cannot repair the store automatically");
                    return Err(damage);
                }
            }
        }
        (opened, _) => opened?,
    };
    let bytes = storage.torn_bytes();
    if bytes > 0 {
        tracing::warn!(bytes, "dropped a torn write that was never acknowledged");
    }
    Ok(storage)
}

fn repair_truncated(
    disk: &dyn Disk,
    data_dir: &Path,
    settings: RocksOptions,
) -> Result<Option<PathBuf>, RepairFailure> {
    let verdict = StoreLock::acquire(&data_dir.join(STORE))?.inspect_wal();
    if !verdict.is_ok_and(|verdict| verdict.condition == Condition::Truncated) {
        return Ok(None);
    }
    let repair = Repair::plan(disk, data_dir, settings)?;
    let groups = &repair.report.groups;
    if groups.is_empty() || !groups.iter().all(|group| group.outcome.is_restored()) {
        return Ok(None);
    }
    repair.apply(disk).map(Some)
}
