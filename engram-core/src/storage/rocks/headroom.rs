//! Keeps flushes and compactions from taking the last room of a full disk.
//!
//! A compaction that runs out of space makes the writes beside it fail. RocksDB then refuses every other compaction
//! until the failed one would fit, even one that would free a dropped space.

use std::sync::atomic::Ordering;

use super::{Shared, read_error};
use crate::storage::{DiskRoom, Family, Fullness, StorageError};

impl Shared {
    /// Only a flush of all families frees the write-ahead log, so the disk is exhausted once that barely fits.
    pub(super) fn room(&self) -> DiskRoom {
        let mut room = self.reserve.room();
        if room.fullness == Fullness::Full && !self.reserve.covers(self.unflushed_bytes()) {
            room.fullness = Fullness::Exhausted;
        }
        room
    }

    /// RocksDB's own compactions get nothing of the ballast, so they pause while little else is left.
    pub(super) fn pause_or_resume_compactions(&self) {
        let Some(_turn) = self.pausing.try_lock() else {
            return;
        };
        let pauses = self.reserve.is_down_to_ballast();
        if self.is_paused.swap(pauses, Ordering::Relaxed) != pauses {
            let option = [(
                "disable_auto_compactions",
                if pauses { "true" } else { "false" },
            )];
            for family in Family::ALL {
                // The option takes effect even if RocksDB cannot write its file of options.
                drop(self.db.set_options_cf(self.family(family), &option));
            }
        }
    }

    /// Whether there is room to rewrite the tables that overlap these ranges, which are in order.
    pub(super) fn can_rewrite(
        &self,
        family: Family,
        ranges: &[(&[u8], &[u8])],
    ) -> Result<bool, StorageError> {
        let Some(mut room) = self.reserve.rewrite_limit() else {
            return Ok(true);
        };
        let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else {
            return Ok(true);
        };
        let mut tables = self.db.live_files().map_err(read_error(family))?;
        tables.retain(|it| it.column_family_name == family.name());
        // A table is merged with all that it overlaps in the next level.
        tables.sort_by_key(|it| it.level);
        let (mut start, mut end, mut bytes) = (first.0, last.1, 0);
        for table in &tables {
            let [low, high] =
                [&table.start_key, &table.end_key].map(|it| it.as_deref().unwrap_or_default());
            if low <= end && start <= high {
                (start, end) = (start.min(low), end.max(high));
                bytes += table.size as u64;
            }
        }
        if bytes <= room {
            return Ok(true);
        }
        // Most of their records may be deleted.
        let mut range = super::bounded(start, &[end, &[0]].concat());
        range.fill_cache(false);
        let mut cursor = self.db.raw_iterator_cf_opt(self.family(family), range);
        cursor.seek_to_first();
        while let Some((key, value)) = cursor.item() {
            match room.checked_sub((key.len() + value.len()) as u64) {
                Some(rest) => room = rest,
                None => return Ok(false),
            }
            cursor.next();
        }
        cursor.status().map_err(read_error(family))?;
        Ok(true)
    }
}
