//! The cluster map in the store: one record, and for a large map the commands that followed it (ADR 0043).

use bytes::Bytes;
use engram_core::storage::{Batch, Family, Order, Reader};
use engram_core::types::PartitionId;
use engram_core::{keys, planted};

use super::machine::{MAP_KEY, decode};
use super::map::ClusterMap;
use super::wire;
use crate::consensus::MachineError;

const JOURNAL: &str = "map/";
/// The map is written whole after one command for so many spaces, so that a command costs the same in any map.
const SPACES_PER_COMMAND: planted::Limit = planted::limit(16, 1);
/// From this size, reading the map's block would slow the opening of a partition.
const LARGE_MAP_BYTES: usize = 256 << 10;
/// RocksDB's default.
const BLOCK_BYTES: usize = 4 << 10;
/// After every real one. A repair removes its record as a stray, which does no harm.
const NO_PARTITION: PartitionId = PartitionId(u64::MAX - 1);

fn key(index: u64) -> Vec<u8> {
    keys::program(&format!("{JOURNAL}{index:016x}"))
}

/// The stored map with a directory, and the number of commands that followed its record.
pub(crate) fn read(reader: &dyn Reader) -> Result<Option<(ClusterMap, usize)>, MachineError> {
    let record = reader.get(Family::Metadata, MAP_KEY)?;
    record.map(|it| follow(decode(&it)?, reader)).transpose()
}

/// As [`read`], for the map of the record.
pub(crate) fn follow(
    record: ClusterMap,
    reader: &dyn Reader,
) -> Result<(ClusterMap, usize), MachineError> {
    let mut map = record.indexed();
    let (written_at, end) = (map.index, keys::programs(JOURNAL).end);
    for record in reader.scan(
        Family::Metadata,
        &key(written_at + 1),
        &end,
        Order::Ascending,
    ) {
        let (found, entry) = record?;
        let command = wire::decode_command(&entry).ok();
        let command = command.filter(|_| *found == key(map.index + 1));
        let gap =
            || MachineError::Snapshot("a change of the cluster map is missing or damaged".into());
        map.apply_indexed(&command.ok_or_else(gap)?);
    }
    let followed = (map.index - written_at) as usize;
    Ok((map, followed))
}

/// Whether so many commands may follow the record of this map.
pub(super) fn may_follow(map: &ClusterMap, commands: usize) -> bool {
    commands <= map.spaces.len() / SPACES_PER_COMMAND.get()
}

/// Stores the entries that led to `map`.
pub(super) fn append(map: &ClusterMap, entries: &[Bytes], batch: &mut Batch) {
    for (index, entry) in (map.index + 1 - entries.len() as u64..).zip(entries) {
        batch.put(Family::Metadata, key(index), &entry[..]);
    }
}

/// RocksDB puts a record into the block of the keys before it, and a search beyond the last partition of a table reads the
/// next block. So a large map follows a record that fills a block and that no such search gets past.
pub(crate) fn put_record(map: Vec<u8>, batch: &mut Batch) {
    if map.len() >= LARGE_MAP_BYTES {
        let key = keys::partition_metadata(NO_PARTITION).start;
        batch.put(Family::Metadata, key, vec![0; BLOCK_BYTES]);
    }
    batch.put(Family::Metadata, MAP_KEY, map);
}

/// Stores the whole map in place of a record that so many commands followed.
pub(crate) fn replace(map: &ClusterMap, followed: usize, batch: &mut Batch) {
    put_record(map.encode(), batch);
    if followed > 0 {
        let journal = keys::programs(JOURNAL);
        batch.delete_range(Family::Metadata, journal.start, journal.end);
    }
}

#[cfg(all(test, feature = "rocksdb"))]
mod tests {
    use engram_core::storage::{Durability, RocksOptions, RocksStorage, Storage as _};

    use super::*;

    #[test]
    fn a_search_for_a_newer_partition_does_not_read_a_large_map() {
        for (bytes, is_read) in [(LARGE_MAP_BYTES - 1, true), (LARGE_MAP_BYTES, false)] {
            let directory = tempfile::tempdir().expect("a directory");
            let open =
                || RocksStorage::open(directory.path(), RocksOptions::default()).expect("opens");
            let mut batch = Batch::new();
            batch.put(Family::Metadata, keys::state(PartitionId(1)), [1]);
            put_record(vec![1; bytes], &mut batch);
            open().write(batch, Durability::Sync).expect("written");
            // Opening turns the log into a table.
            let (view, newer) = (open().view(), keys::partition_metadata(PartitionId(2)));
            let found = view.scan(Family::Metadata, &newer.start, &newer.end, Order::Ascending);
            assert_eq!(found.count(), 0);
            assert_eq!(
                view.get_cached(Family::Metadata, MAP_KEY).is_some(),
                is_read
            );
        }
    }
}
