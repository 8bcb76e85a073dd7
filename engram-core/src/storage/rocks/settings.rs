//! Memory and file descriptor limits of a store.

use crate::storage::Family;

/// Memtables that one family can hold: the active one and one being flushed.
const MEMTABLES_PER_FAMILY: usize = 2;
const MEMTABLES: usize = MEMTABLES_PER_FAMILY * Family::ALL.len();
/// One memtable gets this fraction of a memory budget, which leaves 6/16 for the block cache.
const MEMTABLE_BUDGET_DIVISOR: usize = 16;
/// Descriptors outside the table cache: write-ahead logs, manifest, lock, directories, compaction inputs
/// and outputs, and tables in transfer.
const OTHER_DESCRIPTORS: usize = 40;
/// RocksDB raises a lower `max_open_files` to this.
const OPEN_FILES_MIN: usize = 20;
/// RocksDB lowers a higher `max_open_files` to this.
const OPEN_FILES_MAX: usize = 0x40_0000;
/// Half of the usual soft limit of 1,024 descriptors.
const OPEN_FILES_DEFAULT: usize = 512;

/// The resource limits of one node's database.
#[derive(Clone, Copy, Debug)]
pub struct RocksOptions {
    /// Cache of data, index and filter blocks, shared by all families.
    pub block_cache_bytes: usize,
    /// Memory table of one family before it is flushed.
    pub write_buffer_bytes: usize,
    /// Table files that stay open. Others are reopened on demand.
    pub max_open_files: usize,
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self {
            block_cache_bytes: 256 << 20,
            write_buffer_bytes: 64 << 20,
            max_open_files: OPEN_FILES_DEFAULT,
        }
    }
}

impl RocksOptions {
    /// The smallest memory budget that a store keeps to, in bytes.
    pub const MEMORY_BYTES_MIN: usize = 16 << 20;
    /// The smallest descriptor budget that a store keeps to.
    pub const DESCRIPTORS_MIN: usize = OPEN_FILES_MIN + OTHER_DESCRIPTORS;

    /// Settings under which the store's cache and memtables fit in `memory_bytes`, and its open files in
    /// `descriptors`. A budget below its minimum is raised to the minimum.
    #[must_use]
    pub fn from_budgets(memory_bytes: usize, descriptors: usize) -> Self {
        let memory_bytes = memory_bytes.max(Self::MEMORY_BYTES_MIN);
        let write_buffer_bytes =
            (memory_bytes / MEMTABLE_BUDGET_DIVISOR).min(Self::default().write_buffer_bytes);
        Self {
            block_cache_bytes: memory_bytes - MEMTABLES * write_buffer_bytes,
            write_buffer_bytes,
            max_open_files: descriptors
                .saturating_sub(OTHER_DESCRIPTORS)
                .clamp(OPEN_FILES_MIN, OPEN_FILES_MAX),
        }
    }

    /// Bytes that the block cache and all memtables can take together.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let memtables = self.write_buffer_bytes.saturating_mul(MEMTABLES);
        self.block_cache_bytes.saturating_add(memtables)
    }

    /// File descriptors to reserve for the store.
    #[must_use]
    pub fn descriptors(&self) -> usize {
        self.open_files() + OTHER_DESCRIPTORS
    }

    pub(super) fn open_files(&self) -> usize {
        self.max_open_files.clamp(OPEN_FILES_MIN, OPEN_FILES_MAX)
    }
}
