//! Removes deleted records from the files: on demand, and where they take much room.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions, FlushOptions};

use super::Shared;
use super::files::{TABLE_SUFFIX, WAL_SUFFIX, numbered, wal_bytes};
use crate::storage::{Family, Fullness, Reclaimed, StorageError, StoredRange, WritePosition};

/// The write-ahead log is worth a flush at this share of the tables, and this size.
const WAL_WORTH_DIVISOR: u64 = 4;
const WAL_WORTH_BYTES_MIN: u64 = 2 << 20;
/// Ranges of a family that are compacted one by one. More are compacted as one.
const COMPACTIONS_MAX: usize = 32;
/// The compaction of a whole family was futile if it freed less than this share.
const FUTILE_DIVISOR: u64 = 8;
/// Most rounds that a family is left alone after a futile compaction.
const ROUNDS_SKIPPED_MAX: u32 = 128;

/// Whether a compaction is known to free space. Such a compaction is the way out of a full disk, so it is always tried.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Gain {
    Certain,
    Unknown,
}

/// Small records that come and go count as many deletions, though they take little room. While writes go on, each
/// futile compaction of a whole family doubles the time until the next.
#[derive(Clone, Copy, Default)]
struct Backoff {
    rounds: u32,
    left: u32,
}

impl Backoff {
    fn skips_round(&mut self) -> bool {
        let skips = self.left > 0;
        self.left -= u32::from(skips);
        skips
    }

    fn note(&mut self, bytes_before: u64, bytes_after: u64) {
        let is_futile = bytes_before.saturating_sub(bytes_after) < bytes_before / FUTILE_DIVISOR;
        self.rounds = match is_futile {
            true => (self.rounds * 2).clamp(4, ROUNDS_SKIPPED_MAX),
            false => 0,
        };
        self.left = self.rounds;
    }
}

/// What [`Shared::tidy`] remembers. A store that was just opened counts as having deleted.
#[derive(Default)]
pub struct Tidiness {
    /// By family: no deletion came since the last search for garbage. Ordinary writes delete only requests and log entries.
    is_searched: [AtomicBool; Family::ALL.len()],
    /// None came since the last flush.
    is_flushed: AtomicBool,
    /// A range was deleted since the last round.
    has_range: AtomicBool,
    /// The sequence number at the last round.
    sequence: AtomicU64,
    /// Bytes that were written since the store last gave back its memory.
    written: AtomicU64,
    /// Replaced tables that a scan kept on the disk at the end of the last [`Shared::reclaim`].
    kept: Mutex<Vec<PathBuf>>,
    /// By the name of the family.
    backoffs: Mutex<BTreeMap<&'static str, Backoff>>,
    /// Held during compactions, which would compete for the reserve.
    turn: Mutex<()>,
}

impl Tidiness {
    pub fn note_write(&self, bytes: u64) {
        self.written.fetch_add(bytes, Ordering::Relaxed);
    }

    fn search_again(&self, family: Family) {
        self.is_searched[family as usize].store(false, Ordering::Relaxed);
    }

    pub fn note_deletion(&self, family: Family, is_range: bool) {
        self.search_again(family);
        self.is_flushed.store(false, Ordering::Relaxed);
        self.has_range.fetch_or(is_range, Ordering::Relaxed);
    }
}

fn failed(reason: &dyn std::fmt::Display) -> StorageError {
    StorageError::Table {
        what: "removing deleted records from the files".into(),
        reason: reason.to_string(),
    }
}

impl Shared {
    pub(super) fn property(&self, family: Family, name: &str) -> u64 {
        let value = self.db.property_int_value_cf(self.family(family), name);
        value.ok().flatten().unwrap_or(0)
    }

    pub(super) fn sum_of(&self, name: &str) -> u64 {
        let values = Family::ALL.map(|family| self.property(family, name));
        values.into_iter().sum()
    }

    pub(super) fn table_bytes(&self) -> u64 {
        self.sum_of("rocksdb.total-sst-files-size")
    }

    /// The most that a flush of all families writes.
    pub(super) fn unflushed_bytes(&self) -> u64 {
        let memtables = self.sum_of("rocksdb.cur-size-all-mem-tables");
        memtables.min(wal_bytes(self.db.path()))
    }

    pub(super) fn measure(&self) {
        let stored = self.table_bytes() + wal_bytes(self.db.path());
        self.reserve.measure(stored);
    }

    /// Whether a view sees the state before a position.
    fn is_pinned(&self, upto: WritePosition) -> bool {
        let oldest = self.property(Family::Log, "rocksdb.oldest-snapshot-sequence");
        self.property(Family::Log, "rocksdb.num-snapshots") > 0 && oldest < upto.0
    }

    pub(super) fn reclaim(
        &self,
        ranges: &[StoredRange],
        upto: WritePosition,
    ) -> Result<Reclaimed, StorageError> {
        let _turn = self.tidiness.turn.lock();
        self.check_in_place()?;
        self.check()?;
        let mut kept = self.tidiness.kept.lock();
        // One that was still being written may be in use by now.
        *kept = self.replaced_tables(std::mem::take(&mut kept))?;
        if self.is_pinned(upto) || !self.are_removed(&kept) {
            return Ok(Reclaimed::Pinned);
        }
        let mut outcome = self.flush()?;
        if outcome == Reclaimed::NoRoom {
            return Ok(outcome);
        }
        let earlier = numbered(self.db.path(), "", TABLE_SUFFIX).map_err(|error| failed(&error))?;
        // One family may make the room that another needs, so a failure ends nothing.
        for family in Family::ALL {
            match self.compact(family, ranges, Gain::Unknown)? {
                Reclaimed::Done => {}
                unfinished => outcome = unfinished,
            }
        }
        *kept = self.replaced_tables(earlier.into_iter().map(|(_, path)| path).collect())?;
        if outcome == Reclaimed::Done && !self.are_removed(&kept) {
            outcome = Reclaimed::Pinned;
        }
        // A crash must not bring the files back.
        let directory = engram_platform::files::sync(self.db.path());
        directory.map_err(|error| failed(&error))?;
        self.measure();
        Ok(outcome)
    }

    /// Writes all memtables to tables, which ends the write-ahead logs so far.
    fn flush(&self) -> Result<Reclaimed, StorageError> {
        // A flush that runs out of space would make the store read-only.
        if !self.reserve.lend(self.unflushed_bytes()) {
            return Ok(Reclaimed::NoRoom);
        }
        self.pause_or_resume_compactions();
        self.tidiness.is_flushed.store(true, Ordering::Relaxed);
        let logs = numbered(self.db.path(), "", WAL_SUFFIX).map_err(|error| failed(&error))?;
        let has_records = |path: &PathBuf| path.metadata().is_ok_and(|it| it.len() > 0);
        self.sync()?;
        let logs = Vec::from_iter(logs.into_iter().map(|(_, path)| path).filter(has_records));
        let has_memtables = self.sum_of("rocksdb.num-entries-active-mem-table") > 0;
        let families = Family::ALL.map(|family| self.family(family));
        let flushed = self.db.flush_cfs_opt(&families, &FlushOptions::default());
        flushed.map_err(|error| failed(&error))?;
        // Without records to flush the newest log stays, and holds only sync stamps.
        let ended = &logs[..logs.len().saturating_sub(usize::from(!has_memtables))];
        Ok(match self.are_removed(ended) {
            true => Reclaimed::Done,
            false => Reclaimed::Pinned,
        })
    }

    /// RocksDB deletes obsolete files after it has woken the caller, and some only with its next job.
    fn are_removed(&self, files: &[PathBuf]) -> bool {
        let are_gone = || !files.iter().any(|path| path.exists());
        if !are_gone() && self.db.disable_file_deletions().is_ok() {
            // It looks for obsolete files, and deletes them before it returns.
            drop(self.db.enable_file_deletions());
        }
        are_gone()
    }

    /// The tables of a family that overlap any of the ranges, and whether each certainly has a key in one.
    fn tables_in(
        &self,
        family: Family,
        ranges: &[(&[u8], &[u8])],
    ) -> Result<BTreeMap<PathBuf, bool>, StorageError> {
        let mut found = BTreeMap::new();
        for table in self.db.live_files().map_err(|error| failed(&error))? {
            let first = table.start_key.as_deref().unwrap_or_default();
            let last = table.end_key.as_deref().unwrap_or_default();
            let overlaps = |(start, end): &(&[u8], &[u8])| first < *end && *start <= last;
            // A table that ends with a deleted range names that range's end, which it does not hold.
            let has_key = |(start, end): &(&[u8], &[u8])| {
                (*start <= first && first < *end) || (*start < last && last < *end)
            };
            if table.column_family_name == family.name() && ranges.iter().any(overlaps) {
                let path = self.db.path().join(table.name.trim_start_matches('/'));
                found.insert(path, ranges.iter().any(has_key));
            }
        }
        Ok(found)
    }

    /// Those of these tables that the store no longer uses.
    fn replaced_tables(&self, mut tables: Vec<PathBuf>) -> Result<Vec<PathBuf>, StorageError> {
        let live = self.db.live_files().map_err(|error| failed(&error))?;
        let path = |name: &str| self.db.path().join(name.trim_start_matches('/'));
        let live = BTreeSet::from_iter(live.iter().map(|it| path(&it.name)));
        tables.retain(|it| !live.contains(it));
        Ok(tables)
    }

    /// Failed flushes and compactions since the store was opened.
    fn failures(&self) -> u64 {
        let count = self.db.property_int_value("rocksdb.background-errors");
        count.ok().flatten().unwrap_or(0)
    }

    /// Rewrites the tables of one family that overlap the ranges, down to the last level.
    fn compact(
        &self,
        family: Family,
        ranges: &[StoredRange],
        gain: Gain,
    ) -> Result<Reclaimed, StorageError> {
        let ranges = joined(family, ranges, |start, end| {
            self.bytes_in(family, start, end)
        });
        if ranges.is_empty() {
            return Ok(Reclaimed::Done);
        }
        if gain == Gain::Unknown && !self.can_rewrite(family, &ranges)? {
            return Ok(Reclaimed::NoRoom);
        }
        // A compaction that began under a view writes old records into new tables, which the faster way skips.
        let skips_new_tables = self.property(family, "rocksdb.num-running-compactions") == 0;
        let before = self.tables_in(family, &ranges)?;
        let failures = self.failures();
        self.reserve.lend_most();
        let rewrite = |skips_new_tables| {
            let mut options = CompactOptions::default();
            options.set_bottommost_level_compaction(match skips_new_tables {
                true => BottommostLevelCompaction::ForceOptimized,
                false => BottommostLevelCompaction::Force,
            });
            for (start, end) in &ranges {
                let handle = self.family(family);
                (self.db).compact_range_cf_opt(handle, Some(start), Some(end), &options);
            }
            self.check()?;
            self.tables_in(family, &ranges)
        };
        // The call reports no failure, so the files have to show it. One that only spans a range may stay.
        let mut after = rewrite(skips_new_tables)?;
        // The faster way ends at the first step that has only new tables, even if old ones follow.
        let is_left = |(path, has_key): (&PathBuf, &bool)| *has_key && after.contains_key(path);
        if skips_new_tables && self.failures() == failures && before.iter().any(is_left) {
            after = rewrite(false)?;
        }
        let (stayed, replaced): (BTreeMap<_, _>, BTreeMap<_, _>) =
            (before.into_iter()).partition(|(path, _)| after.contains_key(path));
        let is_full = self.reserve.room().fullness != Fullness::Roomy;
        // After running out of space RocksDB leaves out the compactions that may not fit.
        let may_have_skipped = is_full && failures > 0 && !stayed.is_empty();
        let has_failed = self.failures() > failures || stayed.values().any(|has_key| *has_key);
        // The failed compaction has given its room back, so the disk may count as roomy again.
        let lacks_room = self.reserve.room().spare_bytes < self.reserve.part_max();
        match has_failed || may_have_skipped {
            true if lacks_room => Ok(Reclaimed::NoRoom),
            true => Err(failed(
                &"a compaction failed; the store's file LOG says why",
            )),
            false if self.are_removed(&Vec::from_iter(replaced.into_keys())) => Ok(Reclaimed::Done),
            false => Ok(Reclaimed::Pinned),
        }
    }

    pub(super) fn tidy(&self) -> Result<(), StorageError> {
        let state = &self.tidiness;
        let _turn = state.turn.lock();
        self.check_in_place()?;
        self.check()?;
        let now = WritePosition(self.db.latest_sequence_number());
        let earlier = WritePosition(state.sequence.swap(now.0, Ordering::Relaxed));
        // Views of requests come and go. One that outlasts a round would make the work useless.
        if self.is_pinned(earlier) {
            return Ok(());
        }
        let worth = (self.table_bytes() / WAL_WORTH_DIVISOR).max(WAL_WORTH_BYTES_MIN);
        let is_due = state.has_range.swap(false, Ordering::Relaxed) || now == earlier;
        if is_due && !state.is_flushed.load(Ordering::Relaxed) && wal_bytes(self.db.path()) > worth
        {
            self.flush()?;
            for family in Family::ALL {
                state.search_again(family);
            }
        }
        for family in Family::ALL {
            if !state.is_searched[family as usize].swap(true, Ordering::Relaxed) {
                let searched = self.collect(family, now == earlier);
                searched.inspect_err(|_| state.search_again(family))?;
            }
        }
        if now == earlier {
            self.release_memory()?;
        }
        self.measure();
        Ok(())
    }

    /// After a large load, the memtables and the cache hold what it wrote and looked up, not what reads will want.
    fn release_memory(&self) -> Result<(), StorageError> {
        let (written, capacity) = (&self.tidiness.written, self.sizes.block_cache_bytes);
        if written.load(Ordering::Relaxed) > capacity as u64 {
            written.store(0, Ordering::Relaxed);
            self.flush()?;
            let mut cache = self.cache.clone();
            cache.set_capacity(0);
            cache.set_capacity(capacity);
        }
        Ok(())
    }

    fn collect(&self, family: Family, is_idle: bool) -> Result<(), StorageError> {
        let garbage = self.garbage(family)?;
        if garbage.is_empty() {
            return Ok(());
        }
        // The next round looks again: a view or a lack of room may keep some of it.
        self.tidiness.search_again(family);
        let is_whole = garbage == [StoredRange::whole(family)];
        let mut backoffs = self.tidiness.backoffs.lock();
        let backoff = backoffs.entry(family.name()).or_default();
        if is_whole && !is_idle && backoff.skips_round() {
            return Ok(());
        }
        let gain = if is_whole {
            Gain::Unknown
        } else {
            Gain::Certain
        };
        // The compaction flushes the family first. That alone frees no write-ahead log, and takes the room to do so.
        let is_full = self.reserve.room().fullness != Fullness::Roomy;
        if is_full && self.flush()? == Reclaimed::NoRoom && gain == Gain::Unknown {
            return Ok(());
        }
        let memtables = self.property(family, "rocksdb.cur-size-all-mem-tables");
        if self.reserve.lend(memtables.min(self.unflushed_bytes())) {
            let bytes = || self.property(family, "rocksdb.live-sst-files-size");
            let before = bytes();
            self.compact(family, &garbage, gain)?;
            if is_whole {
                backoff.note(before, bytes());
            }
        }
        Ok(())
    }
}

/// Ranges with fewer bytes between them are in the same tables, which should be rewritten once.
const GAP_BYTES_MIN: u64 = 64 << 20;

/// The ranges of one family in order, with those joined that lie close together.
fn joined(
    family: Family,
    ranges: &[StoredRange],
    bytes_in: impl Fn(&[u8], &[u8]) -> u64,
) -> Vec<(&[u8], &[u8])> {
    let own = ranges
        .iter()
        .filter(|it| it.family == family && it.start < it.end);
    let mut own = Vec::from_iter(own.map(|it| (&it.start[..], &it.end[..])));
    own.sort_unstable();
    let mut joined: Vec<(&[u8], &[u8])> = Vec::new();
    for (start, end) in own {
        let is_last = joined.len() == COMPACTIONS_MAX;
        match joined.last_mut() {
            Some((_, last)) if is_last || bytes_in(last, start) < GAP_BYTES_MIN => {
                *last = end.max(*last);
            }
            _ => joined.push((start, end)),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::super::{RocksOptions, RocksStorage};
    use super::*;
    use crate::storage::{Batch, Durability, Storage as _};

    fn rounds_skipped(backoff: &mut Backoff, bytes_after: u64) -> usize {
        backoff.note(1_000, bytes_after);
        std::iter::from_fn(|| backoff.skips_round().then_some(())).count()
    }

    #[test]
    fn futile_compactions_become_rare_until_one_frees_room() {
        let mut backoff = Backoff::default();
        let sizes = [990, 1_010, 990, 990, 990, 990, 990, 500, 990];
        let skipped = sizes.map(|after| rounds_skipped(&mut backoff, after));
        assert_eq!(skipped, [4, 8, 16, 32, 64, 128, 128, 0, 4]);
    }

    #[test]
    fn only_families_with_deletions_are_searched_for_garbage() {
        let directory = tempfile::tempdir().unwrap();
        let store = RocksStorage::open(directory.path(), RocksOptions::default()).unwrap();
        let (shared, family) = (&store.shared, Family::Memories);
        let bytes = || shared.property(family, "rocksdb.live-sst-files-size");
        let write_and_tidy = |batch: Batch| {
            store.write(batch, Durability::Buffered).unwrap();
            store.tidy().unwrap();
        };
        // Values that do not compress.
        let mut noise = 1_u64;
        let mut batch = Batch::new();
        for key in 0..64_u8 {
            let mut value = vec![0_u8; 16 << 10];
            value.fill_with(|| {
                noise = noise
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1);
                noise.to_be_bytes()[0]
            });
            batch.put(family, vec![key], value);
        }
        write_and_tidy(batch);
        shared.db.flush_cf(shared.family(family)).unwrap();
        let full = bytes();

        // These deletions are not noted, so only a needless search would find their garbage.
        for key in 0..64_u8 {
            shared.db.delete_cf(shared.family(family), [key]).unwrap();
        }
        let mut batch = Batch::new();
        batch.put(family, vec![100_u8], vec![1_u8]);
        batch.delete(Family::Log, vec![1_u8]);
        write_and_tidy(batch);
        assert_eq!(bytes(), full);

        let mut batch = Batch::new();
        batch.delete(family, vec![100_u8]);
        write_and_tidy(batch);
        assert!(bytes() < full / 8, "{} of {full}", bytes());

        let mut batch = Batch::new();
        batch.delete_range(Family::Edges, vec![1_u8], vec![2_u8]);
        store.write(batch, Durability::Buffered).unwrap();
        let is_searched =
            |it: Family| shared.tidiness.is_searched[it as usize].load(Ordering::Relaxed);
        assert!(!is_searched(Family::Edges) && is_searched(Family::Vectors));
    }
}
