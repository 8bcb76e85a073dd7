//! Recovery and salvage on real RocksDB files.
#![cfg(feature = "rocksdb")]

use std::fs;
use std::path::{Path, PathBuf};

use engram_core::storage::wal::{BLOCK_BYTES, RecordHeader, append_record, decode_batch};
use engram_core::storage::{
    Batch, Durability, Family, Order, Reader as _, RocksOptions, RocksStorage, Salvage,
    Storage as _, StorageError, StoreLock,
};
use tempfile::TempDir;

const SMALL: RocksOptions = RocksOptions {
    block_cache_bytes: 1 << 20,
    write_buffer_bytes: 256 << 10,
    max_open_files: 512,
};

struct Store(TempDir);

impl Store {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    /// Has `synced` acknowledged writes, then `unsynced` others. Closing flushes them without a sync.
    fn with(synced: u8, unsynced: u8, bytes: usize) -> Self {
        let store = Self::new();
        let storage = store.open().expect("opens");
        for key in 0..synced + unsynced {
            put(&storage, Family::Memories, key, bytes, key < synced);
        }
        store
    }

    fn open(&self) -> Result<RocksStorage, StorageError> {
        RocksStorage::open(self.0.path(), SMALL)
    }

    fn files(&self, part: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path()).expect("a directory");
        let paths = entries.map(|entry| entry.expect("an entry").path());
        let has_part = |path: &PathBuf| {
            path.file_name()
                .is_some_and(|name| name.to_string_lossy().contains(part))
        };
        let mut paths: Vec<_> = paths.filter(has_part).collect();
        paths.sort();
        paths
    }

    fn wal(&self) -> PathBuf {
        self.files(".log").pop().expect("a WAL")
    }

    /// A power cut can leave the watermark arbitrarily old.
    fn lose_watermark(&self) {
        fs::remove_file(self.0.path().join("SYNCED")).expect("removed");
    }

    fn keys(&self) -> Vec<u8> {
        keys(&self.open().expect("opens"), Family::Memories)
    }

    #[track_caller]
    fn assert_refused(&self) {
        let contents = || {
            let files = [self.files(".log"), self.files("MANIFEST")].concat();
            files
                .iter()
                .map(|file| fs::read(file).expect("read"))
                .collect::<Vec<_>>()
        };
        let before = contents();
        let opened = self.open().map(drop);
        assert!(
            matches!(opened, Err(StorageError::Corrupt { .. })),
            "{opened:?}"
        );
        assert!(before == contents(), "a refused store was changed");
    }

    fn salvage(&self) -> (Salvage, TempDir) {
        let workspace = tempfile::tempdir().expect("a directory");
        let lock = StoreLock::acquire(self.0.path()).expect("locked");
        let salvage = Salvage::run(&lock, workspace.path(), RocksOptions::default());
        (salvage.expect("salvaged"), workspace)
    }
}

fn put(storage: &RocksStorage, family: Family, key: u8, bytes: usize, syncs: bool) {
    let mut batch = Batch::new();
    batch.put(family, [key], vec![key | 0x80; bytes]);
    let durability = if syncs {
        Durability::Sync
    } else {
        Durability::Buffered
    };
    storage.write(batch, durability).expect("written");
}

fn keys(storage: &RocksStorage, family: Family) -> Vec<u8> {
    let records = storage.scan(family, &[], &[u8::MAX; 2], Order::Ascending);
    records.map(|record| record.expect("reads").0[0]).collect()
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("read");
    change(&mut bytes);
    fs::write(path, bytes).expect("written");
}

fn append_half_zeroed(file: &mut Vec<u8>, bytes: usize) {
    let start = file.len();
    append_record(file, &vec![7; bytes]);
    let middle = start.midpoint(file.len());
    file[middle..].fill(0);
}

#[test]
fn a_full_length_record_that_is_half_zeros_is_dropped() {
    for bytes in [40, 3 * BLOCK_BYTES] {
        let store = Store::with(3, 0, 100);
        edit(&store.wal(), |wal| append_half_zeroed(wal, bytes));
        let storage = store.open().expect("opens");
        assert!(storage.torn_bytes() > bytes as u64);
        put(&storage, Family::Memories, 3, 100, true);
        drop(storage);
        assert_eq!(store.keys(), [0, 1, 2, 3]);
    }
}

#[test]
fn unsynced_pages_that_arrived_out_of_order_are_dropped() {
    for page in [2, 3, 8] {
        let store = Store::with(2, 14, 4_000);
        edit(&store.wal(), |wal| wal[page * 4_096..][..4_096].fill(0));
        assert_eq!(store.keys(), Vec::from_iter(0..page as u8));
    }
}

#[test]
fn damage_to_any_acknowledged_byte_is_refused() {
    let store = Store::with(3, 0, 10);
    let original = fs::read(store.wal()).expect("read");
    for at in 0..original.len() {
        let mut flipped = original.clone();
        flipped[at] ^= 0x10;
        let mut zeroed = original[..at].to_vec();
        zeroed.resize(original.len(), 0);
        for damaged in [flipped, zeroed, original[..at].to_vec()] {
            fs::write(store.wal(), damaged).expect("written");
            store.assert_refused();
        }
    }
    fs::remove_file(store.wal()).expect("removed");
    store.assert_refused();
}

#[test]
fn a_later_record_proves_damage_without_the_watermark() {
    let store = Store::with(3, 0, 100);
    store.lose_watermark();
    edit(&store.wal(), |wal| wal[200] ^= 1);
    store.assert_refused();
    let (salvage, _workspace) = store.salvage();
    assert!(salvage.is_consistent && salvage.findings.len() == 1);
    assert_eq!(keys(&salvage.storage, Family::Memories), [0]);
    let mut later = Vec::new();
    let visited = salvage.batches_after_gap(&mut |batch| {
        later.extend(batch.into_ops());
        Ok(())
    });
    visited.expect("read");
    let mut expected = Batch::new();
    expected.put(Family::Memories, [2], vec![0x82; 100]);
    assert_eq!(later, expected.ops());
}

#[test]
fn a_log_of_release_0_1_drops_only_its_last_record() {
    let build = |damaged: usize| {
        let store = Store::with(0, 0, 0);
        store.lose_watermark();
        edit(&store.wal(), |wal| {
            for key in 0..3_u8 {
                let header = RecordHeader {
                    previous: key.into(),
                    operations: 1,
                    synced: None,
                };
                append_record(wal, &[header.encode(), vec![5, 2, 1, key, 1, 9]].concat());
                if usize::from(key) == damaged {
                    *wal.last_mut().expect("a record") = 0;
                }
            }
        });
        store
    };
    assert_eq!(build(2).keys(), [0, 1]);
    build(1).assert_refused();
}

#[test]
fn a_tear_before_a_wal_switch_drops_the_newer_file() {
    // At a record boundary, and inside a record.
    for missing in [0, 10] {
        let store = Store::with(2, 2, 100);
        let old = store.wal();
        let bytes = fs::read(&old).expect("read");
        let record = bytes.len() / 4;
        fs::write(&old, &bytes[..2 * record + missing]).expect("written");
        fs::write(old.with_file_name("000099.log"), &bytes[3 * record..]).expect("written");
        assert_eq!(store.keys(), [0, 1]);
        assert_eq!(store.keys(), [0, 1]);
    }
}

/// A store whose vectors are flushed, while its memories are only in the older WAL.
fn with_two_wals() -> Store {
    let store = Store::with(1, 0, 100);
    let storage = store.open().expect("opens");
    put(&storage, Family::Memories, 1, 100, true);
    put(&storage, Family::Vectors, 0, 100, true);
    // An overlapping ingestion flushes the family and waits for that.
    let table = storage
        .tables()
        .create(Family::Vectors, &mut |sink| sink.put(&[0], b"new"));
    storage
        .tables()
        .ingest(&[table.expect("created")])
        .expect("ingested");
    put(&storage, Family::Memories, 2, 100, true);
    assert_eq!(store.files(".log").len(), 2);
    store
}

#[test]
fn loss_in_an_older_wal_is_refused_although_a_table_is_newer() {
    assert_eq!(with_two_wals().keys(), [0, 1, 2]);
    let harms: [fn(&Path); 4] = [
        |wal| fs::remove_file(wal).expect("removed"),
        |wal| edit(wal, Vec::clear),
        |wal| edit(wal, |bytes| bytes[20] ^= 1),
        |wal| edit(wal, |bytes| bytes.truncate(bytes.len() - 1)),
    ];
    for harm in harms {
        let store = with_two_wals();
        harm(&store.files(".log")[0]);
        store.assert_refused();
        assert!(!store.salvage().0.is_consistent);
    }
}

#[test]
fn flushes_ingestions_and_reopenings_raise_no_false_alarm() {
    let store = Store::new();
    for round in 0..12_u8 {
        let storage = store.open().expect("opens");
        assert_eq!(storage.torn_bytes(), 0);
        assert_eq!(keys(&storage, Family::Memories), Vec::from_iter(0..round));
        put(&storage, Family::Memories, round, 10, true);
        for step in 0..round * 3 {
            let family = [Family::Log, Family::Vectors, Family::Edges][usize::from(step % 3)];
            put(&storage, family, step, 100_000, step % 2 == 0);
            if round % 2 == 1 && step % 7 == 2 {
                let family = if step == 9 { Family::Metadata } else { family };
                let table = storage
                    .tables()
                    .create(family, &mut |sink| sink.put(&[step], &[round]));
                storage
                    .tables()
                    .ingest(&[table.expect("created")])
                    .expect("ingested");
            }
        }
        let mut last = Batch::new();
        last.delete_range(Family::Log, [round % 2], [1]);
        storage.write(last, Durability::Sync).expect("written");
        drop(storage);
        if round % 3 == 0 {
            drop(store.open().expect("opens"));
        }
    }
}

/// Keys 0 to 2 are in a table, key 3 is in the WAL.
fn with_table() -> Store {
    let store = Store::with(3, 0, 100);
    put(
        &store.open().expect("opens"),
        Family::Memories,
        3,
        100,
        true,
    );
    store
}

#[test]
fn a_torn_manifest_tail_is_dropped() {
    let store = with_table();
    edit(&store.files("MANIFEST")[0], |bytes| {
        append_half_zeroed(bytes, 60)
    });
    assert_eq!(store.keys(), [0, 1, 2, 3]);
}

#[test]
fn a_store_without_a_usable_manifest_is_refused_and_salvaged() {
    let harms: [fn(&Store); 4] = [
        |store| fs::remove_file(&store.files("CURRENT")[0]).expect("removed"),
        |store| fs::remove_file(&store.files("MANIFEST")[0]).expect("removed"),
        |store| edit(&store.files("MANIFEST")[0], |bytes| bytes[60] ^= 1),
        |store| edit(&store.files("MANIFEST")[0], |bytes| bytes.fill(0)),
    ];
    for harm in harms {
        let store = with_table();
        harm(&store);
        store.assert_refused();
        let (salvage, _workspace) = store.salvage();
        assert!(!salvage.findings.is_empty());
        assert_eq!(keys(&salvage.storage, Family::Memories), [0, 1, 2, 3]);
    }
}

#[test]
fn a_missing_table_is_refused_and_the_rest_is_salvaged() {
    let store = with_table();
    fs::remove_file(&store.files(".sst")[0]).expect("removed");
    store.assert_refused();
    let (salvage, _workspace) = store.salvage();
    assert!(!salvage.is_consistent);
    assert_eq!(keys(&salvage.storage, Family::Memories), [3]);
}

#[test]
fn salvage_keeps_the_records_around_a_rotten_block() {
    let store = Store::new();
    let storage = store.open().expect("opens");
    (0..20).for_each(|key| put(&storage, Family::Vectors, key, 5_000, true));
    drop(storage);
    drop(store.open().expect("opens"));
    edit(&store.files(".sst")[0], |bytes| bytes[52_000] ^= 1);
    let (salvage, _workspace) = store.salvage();
    let kept = keys(&salvage.storage, Family::Vectors);
    assert!(!salvage.is_consistent && !kept.contains(&10));
    assert!(
        kept.starts_with(&[0, 1]) && kept.ends_with(&[18, 19]),
        "{kept:?}"
    );
}

#[test]
fn a_rotten_block_of_deleted_records_is_reported() {
    let store = Store::new();
    let storage = store.open().expect("opens");
    (0..20).for_each(|key| put(&storage, Family::Log, key, 5_000, true));
    drop(storage);
    let mut batch = Batch::new();
    batch.delete_range(Family::Log, [0], [18]);
    let written = store.open().expect("opens").write(batch, Durability::Sync);
    written.expect("written");
    edit(&store.files(".sst")[0], |bytes| bytes[52_000] ^= 1);
    let (salvage, _workspace) = store.salvage();
    assert_eq!(salvage.findings.len(), 1);
    assert_eq!(keys(&salvage.storage, Family::Log), [18, 19]);
}

#[test]
fn a_record_of_merged_batches_decodes() {
    let header = RecordHeader {
        previous: 0,
        operations: 2,
        synced: Some(0),
    }
    .encode();
    let (stamp, put) = (&header[12..], &[5, 2, 1, 7, 1, 9][..]);
    let batch = decode_batch(&[&header[..], put, stamp, put].concat());
    assert_eq!(batch.expect("decodes").ops().len(), 2);
}

#[test]
fn an_open_store_is_locked() {
    let store = Store::with(1, 0, 10);
    let _open = store.open().expect("opens");
    assert!(matches!(store.open(), Err(StorageError::Open { .. })));
}
