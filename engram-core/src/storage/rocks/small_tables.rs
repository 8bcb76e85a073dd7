//! Merges the tiny tables that many short sessions leave behind.
//!
//! Each opening writes the last session's records into new tables. Where their keys do not overlap, RocksDB moves
//! such tables between levels but never merges them, so a store would gain a file with every one-shot command.

use rocksdb::{BottommostLevelCompaction, CompactOptions, DB};

use crate::storage::Family;

const SMALL_TABLE_BYTES: usize = 64 << 10;
/// Small tables of one family at which it is merged.
const SMALL_TABLES: usize = 32;
/// A larger family would delay the opening. Its tables span wide key ranges, so new ones overlap them.
const MERGED_FAMILY_BYTES: usize = 64 << 20;

/// Blocks while it compacts.
pub fn merge(db: &DB) {
    // Without the list the store only keeps its files.
    let tables = db.live_files().unwrap_or_default();
    for name in Family::ALL.map(Family::name) {
        let own = tables.iter().filter(|it| it.column_family_name == name);
        let sizes = own.map(|table| table.size);
        let small = sizes.clone().filter(|size| *size < SMALL_TABLE_BYTES);
        if small.count() >= SMALL_TABLES
            && sizes.sum::<usize>() <= MERGED_FAMILY_BYTES
            && let Some(family) = db.cf_handle(name)
        {
            let mut options = CompactOptions::default();
            options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
            db.compact_range_cf_opt(family, None::<&[u8]>, None::<&[u8]>, &options);
        }
    }
}
