//! A RocksDB store keeps to its memory and descriptor budgets.
#![cfg(feature = "rocksdb")]

use engram_core::storage::RocksOptions;

#[test]
fn settings_fit_their_budgets() {
    for memory in [16 << 20, 100 << 20, 1 << 30, 64 << 30] {
        for descriptors in [RocksOptions::DESCRIPTORS_MIN, 256, 65_536] {
            let settings = RocksOptions::from_budgets(memory, descriptors);
            assert_eq!(settings.memory_bytes(), memory);
            assert_eq!(settings.descriptors(), descriptors);
            assert!(settings.block_cache_bytes >= memory / 3);
        }
    }
    let least = RocksOptions::from_budgets(0, 0);
    assert_eq!(least.memory_bytes(), RocksOptions::MEMORY_BYTES_MIN);
    assert_eq!(least.descriptors(), RocksOptions::DESCRIPTORS_MIN);
}

#[cfg(target_os = "linux")]
#[test]
#[allow(clippy::disallowed_methods, reason = "inspects real files")]
fn a_store_with_many_tables_keeps_to_its_descriptors() {
    use engram_core::storage::{Family, Reader as _, RocksStorage, Storage as _};

    let directory = tempfile::tempdir().expect("a directory");
    let settings = RocksOptions::from_budgets(0, 0);
    let storage = RocksStorage::open(directory.path(), settings).expect("opens");
    let keys = 0..2 * settings.descriptors();
    for key in keys.clone() {
        let table = storage.tables().create(Family::Vectors, &mut |sink| {
            sink.put(&key.to_be_bytes(), b"value")
        });
        let tables = [table.expect("created")];
        storage.tables().ingest(&tables).expect("ingested");
    }
    for key in keys {
        let value = storage.get(Family::Vectors, &key.to_be_bytes());
        assert_eq!(value.expect("reads").as_deref(), Some(&b"value"[..]));
    }
    let open = std::fs::read_dir("/proc/self/fd").expect("descriptors");
    let open = open.filter_map(|entry| std::fs::read_link(entry.ok()?.path()).ok());
    let open = open.filter(|path| path.starts_with(directory.path()));
    assert!(open.count() <= settings.descriptors());
}
