//! The storage seam: an ordered key-value store with five families, atomic batches and views.
//!
//! `engram-core` has the implementations. Methods that may use the disk block; callers keep them off async threads.
//! What must hold: a batch is applied whole or not at all, also across a crash; after a crash a prefix of the batches
//! in the order of their writing is there, at least up to the last one written with [`Durability::Sync`].

mod batch;
mod disk;
mod scratch;
mod tables;

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

pub use batch::{Batch, BatchOp};
pub use disk::{DiskRoom, Fullness, Reclaimed, StoredRange, WritePosition};
pub use scratch::Scratch;
pub use tables::TableUse;
pub use tables::{Fill, TableName, TableReceiver, TableRef, TableSink, Tables};

/// Column families. The names are part of the on-disk format, and the order is part of the log's.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum Family {
    /// Raft log entries, votes and purge marks of all groups.
    Log,
    Memories,
    Vectors,
    /// Edges, their reverse index and overlays.
    Edges,
    /// Everything small: node identity, group and partition state, request ids, deaths, marks.
    Metadata,
}

impl Family {
    pub const ALL: [Self; 5] = [
        Self::Log,
        Self::Memories,
        Self::Vectors,
        Self::Edges,
        Self::Metadata,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Memories => "memories",
            Self::Vectors => "vectors",
            Self::Edges => "edges",
            Self::Metadata => "metadata",
        }
    }
}

/// What a write waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// Every reader sees it; a crash of the process or the machine may lose it (never out of order).
    Buffered,
    /// The disk has it, and with it every earlier write.
    Sync,
}

/// Why storage failed. After any write error the store refuses all further writes.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StorageError {
    #[error("cannot open the store at {path}: {reason}")]
    Open { path: String, reason: String },
    #[error("reading {family}: {reason}")]
    Read {
        family: &'static str,
        reason: String,
    },
    #[error("writing failed, the store is now read-only: {reason}")]
    Write { reason: String },
    #[error("the store refuses writes because an earlier one failed")]
    Poisoned,
    /// Making, copying or reading a table (see [`Tables`]) failed; the records of the store are as
    /// they were, and it takes writes.
    #[error("{what}: {reason}")]
    Table { what: String, reason: String },
    #[error("{what} is corrupt: {reason}")]
    Corrupt { what: String, reason: String },
}

/// The reason of [`StorageError::Open`] for a store that is in use.
pub const LOCKED: &str = "another process holds its lock; stop that process first";

impl StorageError {
    /// Whether the store could not be opened only because it is in use.
    #[must_use]
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Open { reason, .. } if reason == LOCKED)
    }
}

/// A key and its value.
pub type Record = (Box<[u8]>, Box<[u8]>);
/// Records in key order, ascending or descending.
pub type Records<'a> = Box<dyn Iterator<Item = Result<Record, StorageError>> + 'a>;

/// Takes the number of a range, and the key and value of a record in it.
pub type Visitor<'a> = &'a mut dyn FnMut(usize, &[u8], &[u8]) -> ControlFlow<()>;

/// Direction of a scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// Reading, from the newest state or from a view of it.
pub trait Reader: Send + Sync {
    /// # Errors
    /// When the store cannot read or finds its data damaged.
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError>;

    /// The value, if there is one and it can be read without the disk. Otherwise [`Self::get`] tells.
    fn get_cached(&self, _family: Family, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    /// The values of ascending keys. Faster than a lookup of each where the store can batch them.
    ///
    /// # Errors
    /// As [`Self::get`].
    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        keys.iter().map(|key| self.get(family, key)).collect()
    }

    /// All records with `start <= key < end`.
    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a>;

    /// Shows the records of ascending, disjoint ranges in key order. Faster than a scan of each where
    /// the store can lend its records.
    ///
    /// # Errors
    /// As [`Self::get`].
    fn visit(
        &self,
        family: Family,
        ranges: &[Range<&[u8]>],
        visitor: Visitor<'_>,
    ) -> Result<(), StorageError> {
        for (number, range) in ranges.iter().enumerate() {
            for record in self.scan(family, range.start, range.end, Order::Ascending) {
                let (key, value) = record?;
                if visitor(number, &key, &value).is_break() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

/// A store. The newest state is read through it, a fixed one through [`Storage::view`].
pub trait Storage: Reader + 'static {
    /// The state after all writes that returned so far; later writes do not change it.
    fn view(&self) -> Arc<dyn Reader>;

    /// Applies a batch whole.
    ///
    /// # Errors
    /// [`StorageError::Write`], after which the store is poisoned: nothing is known of the batch.
    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError>;

    /// Records that come as whole files.
    fn tables(&self) -> &dyn Tables;

    /// Bytes on disk, for metrics and placement.
    fn bytes_on_disk(&self) -> u64;

    /// Whether the store's directory was deleted, moved or replaced. Such a store refuses synced writes for good.
    fn is_gone(&self) -> bool {
        false
    }

    /// The position after all writes that have returned.
    fn write_position(&self) -> WritePosition {
        WritePosition::default()
    }

    /// Removes from all of the store's files the values in `ranges` that were deleted or overwritten up to `upto`.
    /// It rewrites every file that overlaps a range. Keys may stay in the store's bookkeeping, and [`Tables`] stay.
    ///
    /// # Errors
    /// When the store is poisoned, or cannot rewrite its files.
    fn reclaim(
        &self,
        _ranges: &[StoredRange],
        _upto: WritePosition,
    ) -> Result<Reclaimed, StorageError> {
        Ok(Reclaimed::Unsupported)
    }

    /// Frees the room of deleted records where that is worth the work, and fills up the reserve. Call it every few
    /// seconds; it costs little when nothing was deleted.
    ///
    /// # Errors
    /// As [`Self::reclaim`].
    fn tidy(&self) -> Result<(), StorageError> {
        Ok(())
    }

    /// About how many bytes the store's sorted files hold of a range, with deleted records.
    fn bytes_in(&self, _range: &StoredRange) -> u64 {
        0
    }

    /// The room on the store's disk; `None` if it has no disk.
    fn room(&self) -> Option<DiskRoom> {
        None
    }

    /// Whether a file of this size fits beside the store, if need be in its reserve. For work that frees space.
    fn make_room(&self, _bytes: u64) -> bool {
        false
    }
}

/// The smallest key greater than every key that begins with `prefix`.
#[must_use]
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    // Every byte was 0xff: no real prefix here is, but the answer must still be above all keys.
    vec![u8::MAX; prefix.len() + 64]
}
