//! Finds the parts of the tables that hold only deleted records.
//!
//! RocksDB compacts when data is written, so an idle store keeps what was deleted. The search looks only at the
//! tables and the live keys, so it needs no record of deletions and finds the same after a restart.

use rocksdb::{Range, ReadOptions};

use super::{Shared, bounded, read_error};
use crate::storage::{Family, StorageError, StoredRange};

/// A range is searched further while it holds more than this share of its family, and this many bytes.
const GRAIN_DIVISOR: u64 = 256;
const GRAIN_BYTES_MIN: u64 = 64 << 10;
/// Ranges of one family that a search looks at.
const PROBES_MAX: usize = 4_096;
/// Garbage is worth a compaction at this share of its family, within these bounds.
const WORTH_DIVISOR: u64 = 4;
const WORTH_BYTES_MIN: u64 = 512 << 10;
const WORTH_BYTES_MAX: u64 = 64 << 20;

impl Shared {
    /// Bytes of the tables within a range, live or not.
    pub(super) fn bytes_in(&self, family: Family, start: &[u8], end: &[u8]) -> u64 {
        if start >= end {
            return 0;
        }
        let range = [Range::new(start, end)];
        let sizes = self
            .db
            .get_approximate_sizes_cf(self.family(family), &range);
        sizes.into_iter().sum()
    }

    /// The ranges of a family that are worth compacting.
    pub(super) fn garbage(&self, family: Family) -> Result<Vec<StoredRange>, StorageError> {
        let total = self.property(family, "rocksdb.live-sst-files-size");
        if total < WORTH_BYTES_MIN {
            return Ok(Vec::new());
        }
        let (holes, bytes) = self.holes(family, (total / GRAIN_DIVISOR).max(GRAIN_BYTES_MIN))?;
        if bytes >= (total / WORTH_DIVISOR).clamp(WORTH_BYTES_MIN, WORTH_BYTES_MAX) {
            return Ok(holes);
        }
        let whole = self.has_many_deletions(family);
        Ok(Vec::from_iter(whole.then(|| StoredRange::whole(family))))
    }

    /// For deletions that are scattered among live keys.
    fn has_many_deletions(&self, family: Family) -> bool {
        let tables = self.db.live_files().unwrap_or_default().into_iter();
        let tables = tables.filter(|it| it.column_family_name == family.name());
        let (mut entries, mut deletions) = (0, 0);
        for table in tables {
            if table.num_entries == 0 {
                // RocksDB has not read its statistics yet.
                return false;
            }
            entries += table.num_entries;
            deletions += table.num_deletions;
        }
        entries += self.property(family, "rocksdb.num-entries-active-mem-table");
        deletions += self.property(family, "rocksdb.num-deletes-active-mem-table");
        deletions * WORTH_DIVISOR > entries.saturating_sub(deletions)
    }

    /// Ranges without a live key, and their bytes. Halves the key space wherever it holds more than `grain`.
    fn holes(&self, family: Family, grain: u64) -> Result<(Vec<StoredRange>, u64), StorageError> {
        let whole = StoredRange::whole(family);
        let mut open = std::collections::VecDeque::from([(whole.start, whole.end)]);
        let (mut holes, mut total) = (Vec::new(), 0);
        let mut note = |start: Vec<u8>, end: Vec<u8>| {
            let bytes = self.bytes_in(family, &start, &end);
            if bytes >= GRAIN_BYTES_MIN {
                total += bytes;
                holes.push(StoredRange::new(family, start, end));
            }
        };
        for _ in 0..PROBES_MAX {
            let Some((start, end)) = open.pop_front() else {
                break;
            };
            let Some([first, last]) = self.live_ends(family, bounded(&start, &end))? else {
                note(start, end);
                continue;
            };
            let after = [&last[..], &[0]].concat();
            note(start, first.clone());
            note(after.clone(), end);
            if self.bytes_in(family, &first, &last) > grain {
                let middle = between(&first, &last);
                open.extend([(first, middle.clone()), (middle, after)]);
            }
        }
        Ok((holes, total))
    }

    fn live_ends(
        &self,
        family: Family,
        mut range: ReadOptions,
    ) -> Result<Option<[Vec<u8>; 2]>, StorageError> {
        range.fill_cache(false);
        let mut cursor = self.db.raw_iterator_cf_opt(self.family(family), range);
        cursor.seek_to_first();
        let first = cursor.key().map(<[u8]>::to_vec);
        if first.is_some() {
            cursor.seek_to_last();
        }
        cursor.status().map_err(read_error(family))?;
        let ends = first.zip(cursor.key());
        Ok(ends.map(|(first, last)| [first, last.to_vec()]))
    }
}

/// A key with `low < key <= high`, for `low < high`.
fn between(low: &[u8], high: &[u8]) -> Vec<u8> {
    let common = low.iter().zip(high).take_while(|(a, b)| a == b).count();
    let mut key = high[..=common].to_vec();
    if let Some(below) = low.get(common) {
        key[common] -= (high[common] - below) / 2;
    }
    key
}

#[cfg(test)]
mod tests {
    use super::between;

    #[test]
    fn the_middle_separates_two_keys() {
        let keys: [&[u8]; 6] = [&[], &[0], &[0, 0], &[0, 255], &[1, 7], &[255]];
        for (at, low) in keys.iter().enumerate() {
            for high in &keys[at + 1..] {
                let middle = between(low, high);
                assert!(**low < *middle && *middle <= **high, "{low:?} {high:?}");
            }
        }
    }
}
