//! Both stores behave alike, against a plain sorted map as the model.

use std::collections::BTreeMap;

use proptest::prelude::*;

use std::ops::{ControlFlow, Range};

use super::*;

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(0_u8..4, 0..3)
}

fn op() -> impl Strategy<Value = BatchOp> {
    let family = Family::Edges;
    prop_oneof![
        4 => (key(), any::<u8>())
            .prop_map(move |(key, byte)| BatchOp::Put { family, key, value: vec![byte] }),
        2 => key().prop_map(move |key| BatchOp::Delete { family, key }),
        1 => (key(), key()).prop_map(move |(start, end)| BatchOp::DeleteRange {
            family,
            start: start.clone().min(end.clone()),
            end: start.max(end),
        }),
    ]
}

type Model = BTreeMap<Vec<u8>, Vec<u8>>;

fn apply_to_model(model: &mut Model, op: &BatchOp) {
    match op {
        BatchOp::Put { key, value, .. } => {
            model.insert(key.clone(), value.clone());
        }
        BatchOp::Delete { key, .. } => {
            model.remove(key);
        }
        BatchOp::DeleteRange { start, end, .. } => {
            model.retain(|key, _| key < start || key >= end);
        }
    }
}

fn batch_of(ops: &[BatchOp]) -> Batch {
    let mut batch = Batch::new();
    for op in ops.iter().cloned() {
        match op {
            BatchOp::Put { family, key, value } => batch.put(family, key, value),
            BatchOp::Delete { family, key } => batch.delete(family, key),
            BatchOp::DeleteRange { family, start, end } => batch.delete_range(family, start, end),
        }
    }
    batch
}

fn contents(
    reader: &dyn Reader,
    start: &[u8],
    end: &[u8],
    order: Order,
) -> Vec<(Vec<u8>, Vec<u8>)> {
    let records = reader.scan(Family::Edges, start, end, order);
    records
        .map(|record| record.expect("readable"))
        .map(|(k, v)| (k.into(), v.into()))
        .collect()
}

/// Ranges that touch, and others with gaps between them.
fn check_visit(reader: &dyn Reader, model: &Model) {
    let ranges: [Range<&[u8]>; 4] = [
        &[0]..&[0, 2],
        &[0, 2]..&[1],
        &[1, 3]..&[2, 1],
        &[3, 1]..&[3, 3],
    ];
    let place = |key: &[u8]| ranges.iter().position(|it| it.start <= key && key < it.end);
    let expected = model
        .iter()
        .filter_map(|(key, value)| Some((place(key)?, key.clone(), value.clone())));
    let mut seen = Vec::new();
    let visited = reader.visit(Family::Edges, &ranges, &mut |number, key, value| {
        seen.push((number, key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    });
    visited.expect("readable");
    assert_eq!(seen, expected.collect::<Vec<_>>());
}

fn check_against_model(storage: &dyn Storage, batches: &[Vec<BatchOp>], start: &[u8], end: &[u8]) {
    let mut model = Model::new();
    let mut views = Vec::new();
    for ops in batches {
        ops.iter().for_each(|op| apply_to_model(&mut model, op));
        storage
            .write(batch_of(ops), Durability::Buffered)
            .expect("written");
        views.push((storage.view(), model.clone()));
    }
    for (view, model) in views {
        let mut expected: Vec<_> = model
            .iter()
            .filter(|(key, _)| key.as_slice() >= start && key.as_slice() < end)
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        assert_eq!(
            contents(view.as_ref(), start, end, Order::Ascending),
            expected
        );
        expected.reverse();
        assert_eq!(
            contents(view.as_ref(), start, end, Order::Descending),
            expected
        );
        check_visit(view.as_ref(), &model);
        let keys = Vec::from_iter((0..48).map(|it| vec![it / 12, it % 12]));
        let values = Vec::from_iter(keys.iter().map(|it| model.get(it).cloned()));
        assert_eq!(
            view.get_sorted(Family::Edges, &keys).expect("readable"),
            values
        );
        for (key, value) in &model {
            assert_eq!(
                view.get(Family::Edges, key).expect("readable").as_ref(),
                Some(value)
            );
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn memory_store_equals_the_model(
        batches in prop::collection::vec(prop::collection::vec(op(), 0..6), 0..8),
        start in key(),
        end in key(),
    ) {
        check_against_model(&MemoryStorage::new(), &batches, &start, &end);
    }

    #[test]
    fn a_crash_keeps_a_prefix_that_holds_all_synced_batches(
        synced in prop::collection::vec(prop::collection::vec(op(), 1..4), 0..4),
        unsynced in prop::collection::vec(prop::collection::vec(op(), 1..4), 0..4),
        kept in 0_usize..4,
    ) {
        let storage = MemoryStorage::new();
        let mut model = Model::new();
        for ops in &synced {
            storage.write(batch_of(ops), Durability::Sync).expect("written");
            ops.iter().for_each(|op| apply_to_model(&mut model, op));
        }
        for ops in &unsynced {
            storage.write(batch_of(ops), Durability::Buffered).expect("written");
        }
        unsynced.iter().take(kept).flatten().for_each(|op| apply_to_model(&mut model, op));
        let restarted = storage.crash(kept);
        let expected: Vec<_> = model.into_iter().collect();
        prop_assert_eq!(contents(&restarted, &[], &[9], Order::Ascending), expected);
        prop_assert!(storage.write(Batch::new(), Durability::Sync).is_err());
    }
}

#[cfg(feature = "rocksdb")]
proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn rocks_store_equals_the_model(
        batches in prop::collection::vec(prop::collection::vec(op(), 0..6), 0..8),
        start in key(),
        end in key(),
    ) {
        let directory = tempfile::tempdir().expect("a directory");
        let storage = RocksStorage::open(directory.path(), RocksOptions::default()).expect("open");
        check_against_model(&storage, &batches, &start, &end);
    }
}

#[test]
fn a_failed_write_poisons_the_store() {
    let storage = MemoryStorage::new();
    storage.fail_next_write();
    assert!(matches!(
        storage.write(Batch::new(), Durability::Sync),
        Err(StorageError::Write { .. })
    ));
    assert!(matches!(
        storage.write(Batch::new(), Durability::Sync),
        Err(StorageError::Poisoned)
    ));
}

const EDGES: Family = Family::Edges;

fn put(storage: &dyn Storage, key: &[u8], value: &[u8], durability: Durability) {
    let mut batch = Batch::new();
    batch.put(EDGES, key, value);
    storage.write(batch, durability).expect("written");
}

#[test]
fn a_full_disk_refuses_everything_until_it_is_opened_again() {
    let storage = MemoryStorage::new();
    put(&storage, &[1], &[1], Durability::Sync);
    storage.fail_next_write();
    let mut batch = Batch::new();
    batch.put(EDGES, [2], [2]);
    let failed = storage.write(batch, Durability::Buffered);
    assert!(matches!(failed, Err(StorageError::Write { .. })));
    assert_eq!(
        storage.get(EDGES, &[2]).expect("readable"),
        None,
        "it was not taken"
    );
    let opened = storage.crash(usize::MAX);
    assert_eq!(opened.get(EDGES, &[1]).expect("readable"), Some(vec![1]));
    put(&opened, &[2], &[2], Durability::Sync);
}

#[test]
fn a_write_whose_sync_fails_is_there_or_not() {
    for visible in [true, false] {
        let storage = MemoryStorage::new();
        storage.fail_next_sync(visible);
        put(&storage, &[1], &[1], Durability::Buffered);
        let mut batch = Batch::new();
        batch.put(EDGES, [2], [2]);
        let failed = storage.write(batch, Durability::Sync);
        assert!(matches!(failed, Err(StorageError::Write { .. })));
        let refused = storage.write(Batch::new(), Durability::Sync);
        assert!(
            matches!(refused, Err(StorageError::Poisoned)),
            "it is not tried again"
        );
        let seen = storage.get(EDGES, &[2]).expect("readable").is_some();
        assert_eq!(seen, visible);
        for (kept, expected) in [(0, vec![]), (1, vec![1]), (2, vec![1, 2])] {
            let keys: Vec<u8> = contents(&storage.crash(kept), &[], &[9], Order::Ascending)
                .iter()
                .map(|(key, _)| key[0])
                .collect();
            assert_eq!(keys, expected, "{kept} unsynced writes survived");
        }
    }
}

#[test]
fn an_unreadable_record_stays_so_until_it_is_written() {
    let storage = MemoryStorage::new();
    for key in [1, 2, 3] {
        put(&storage, &[key], &[key], Durability::Sync);
    }
    let before = storage.view();
    assert!(storage.damage(EDGES, &[2], Damage::Unreadable));
    assert!(!storage.damage(EDGES, &[7], Damage::Unreadable));
    assert_eq!(before.get(EDGES, &[2]).expect("readable"), Some(vec![2]));
    let failed = |reader: &dyn Reader| {
        let of_scan = reader.scan(EDGES, &[], &[9], Order::Descending);
        let failed: Vec<bool> = of_scan.map(|record| record.is_err()).collect();
        assert_eq!(failed[1], reader.get(EDGES, &[2]).is_err());
        failed
    };
    assert_eq!(failed(&storage), [false, true, false]);
    assert_eq!(failed(&*storage.view()), [false, true, false]);
    let storage = storage.crash(0);
    assert_eq!(
        failed(&storage),
        [false, true, false],
        "a restart repairs nothing"
    );
    put(&storage, &[2], &[4], Durability::Buffered);
    assert_eq!(failed(&storage), [false, false, false]);
    assert_eq!(
        failed(&storage.crash(0)),
        [false, true, false],
        "the repair was not synced"
    );
    assert_eq!(failed(&storage.crash(1)), [false, false, false]);
}

#[test]
fn deleting_a_range_takes_its_unreadable_records_away() {
    let storage = MemoryStorage::new();
    for key in [1, 2, 3] {
        put(&storage, &[key], &[key], Durability::Sync);
        storage.damage(EDGES, &[key], Damage::Unreadable);
    }
    let mut batch = Batch::new();
    batch.delete_range(EDGES, [1], [3]);
    storage.write(batch, Durability::Sync).expect("written");
    put(&storage, &[2], &[5], Durability::Sync);
    assert_eq!(storage.get(EDGES, &[1]).expect("readable"), None);
    assert_eq!(storage.get(EDGES, &[2]).expect("readable"), Some(vec![5]));
    assert!(storage.get(EDGES, &[3]).is_err(), "outside the range");
}

#[test]
fn a_flipped_bit_is_served_until_the_store_is_healed() {
    let storage = MemoryStorage::new();
    put(&storage, &[1], &[0b1000, 0], Durability::Sync);
    put(&storage, &[2], &[], Durability::Sync);
    assert!(storage.damage(EDGES, &[1], Damage::FlippedBit(3)));
    storage.damage(EDGES, &[2], Damage::FlippedBit(3));
    assert_eq!(storage.get(EDGES, &[2]).expect("readable"), Some(vec![]));
    assert_eq!(storage.keys_on_disk(EDGES).len(), 2);
    let restarted = storage.crash(0);
    for reader in [&storage, &restarted] {
        assert_eq!(reader.get(EDGES, &[1]).expect("readable"), Some(vec![0, 0]));
        reader.heal();
        let healed = reader.get(EDGES, &[1]).expect("readable");
        assert_eq!(healed, Some(vec![0b1000, 0]));
    }
}

#[test]
fn prefix_ends_bound_their_prefix() {
    assert_eq!(prefix_end(&[1, 2]), vec![1, 3]);
    assert_eq!(prefix_end(&[1, 0xff]), vec![2]);
    assert!(prefix_end(&[0xff, 0xff]) > vec![0xff; 60]);
}

/// Both stores, each with a second one of its kind.
fn stores(check: impl Fn(&dyn Storage, &dyn Storage)) {
    check(&MemoryStorage::new(), &MemoryStorage::new());
    #[cfg(feature = "rocksdb")]
    {
        let open = || {
            let directory = tempfile::tempdir().expect("a directory");
            let storage = RocksStorage::open(directory.path(), RocksOptions::default());
            (storage.expect("opens"), directory)
        };
        let (one, other) = (open(), open());
        check(&one.0, &other.0);
    }
}

fn table_of(storage: &dyn Storage, keys: Range<u8>, value: u8) -> TableRef {
    let table = storage.tables().create(EDGES, &mut |sink| {
        keys.clone().try_for_each(|key| sink.put(&[key], &[value]))
    });
    table.expect("written")
}

fn copy(from: &dyn Storage, to: &dyn Storage, table: TableRef) {
    let mut receiver = to.tables().receive(table).expect("begins");
    let mut offset = 0;
    loop {
        let page = from.tables().read(&table.name, offset, 100).expect("reads");
        if page.is_empty() {
            break;
        }
        receiver.write(&page).expect("takes it");
        offset += page.len() as u64;
    }
    assert!(!to.tables().has(&table.name), "nothing is half there");
    receiver.finish().expect("is whole");
}

#[test]
fn tables_are_copied_taken_in_and_kept() {
    stores(|one, other| {
        let table = table_of(one, 2..6, 1);
        copy(one, other, table);
        for store in [one, other] {
            let mut batch = Batch::new();
            (3..8).for_each(|key| batch.put(EDGES, [key], [0]));
            store.write(batch, Durability::Buffered).expect("writes");
            // Readers of before do not see it, and it need not be the first time.
            let view = store.view();
            let before = contents(&*view, &[], &[9], Order::Ascending);
            for _ in 0..2 {
                store.tables().ingest(&[table]).expect("takes it in");
                assert_eq!(contents(&*view, &[], &[9], Order::Ascending), before);
                let values = contents(store, &[], &[9], Order::Ascending);
                let values: Vec<_> = values
                    .iter()
                    .map(|(key, value)| (key[0], value[0]))
                    .collect();
                assert_eq!(values, [(2, 1), (3, 1), (4, 1), (5, 1), (6, 0), (7, 0)]);
            }
            assert_eq!(store.tables().list().expect("reads"), [table.name]);
            let mut whole = blake3::Hasher::new();
            whole.update(
                &store
                    .tables()
                    .read(&table.name, 0, usize::MAX)
                    .expect("reads"),
            );
            assert_eq!(
                TableName(whole.finalize().into()),
                table.name,
                "it is as it was"
            );
            assert_eq!(whole.count(), table.bytes);
            for _ in 0..2 {
                store.tables().remove(&table.name).expect("removes");
                assert!(!store.tables().has(&table.name));
            }
            assert_eq!(store.get(EDGES, &[2]).expect("reads"), Some(vec![1]));
        }
    });
}

#[test]
fn what_is_no_table_is_not_kept() {
    stores(|one, other| {
        let disordered = one.tables().create(EDGES, &mut |sink| {
            sink.put(&[2], &[])?;
            sink.put(&[2], &[])
        });
        assert!(matches!(disordered, Err(StorageError::Table { .. })));
        let table = table_of(one, 0..9, 1);
        let bytes = one
            .tables()
            .read(&table.name, 0, usize::MAX)
            .expect("reads");
        let mut damaged = bytes.clone();
        damaged[5] ^= 1;
        for bad in [&damaged[..], &bytes[1..], &[]] {
            let mut receiver = other.tables().receive(table).expect("begins");
            receiver.write(bad).expect("takes it");
            assert!(matches!(
                receiver.finish(),
                Err(StorageError::Corrupt { .. })
            ));
        }
        let mut receiver = other.tables().receive(table).expect("begins");
        receiver.write(&bytes).expect("takes it");
        assert!(receiver.write(&[0]).is_err(), "more than it has");
        drop(receiver);
        assert_eq!(other.tables().list().expect("reads"), []);
        assert_eq!(one.tables().list().expect("reads"), [table.name]);
        assert!(other.tables().ingest(&[table]).is_err());
    });
}

#[test]
fn what_a_table_brings_outlives_a_crash_that_takes_what_was_before() {
    let storage = MemoryStorage::new();
    put(&storage, &[1], &[1], Durability::Buffered);
    let table = table_of(&storage, 2..4, 2);
    storage.tables().ingest(&[table]).expect("takes it in");
    put(&storage, &[2], &[3], Durability::Buffered);
    assert_eq!(storage.unsynced_batches(), 2);
    let values = |kept| {
        let found = contents(&storage.crash(kept), &[], &[9], Order::Ascending);
        found.iter().map(|(_, value)| value[0]).collect::<Vec<_>>()
    };
    assert_eq!(values(0), [2, 2]);
    assert_eq!(values(1), [1, 2, 2]);
    assert_eq!(values(2), [1, 3, 2]);
    assert!(storage.crash(0).tables().has(&table.name));
}

#[cfg(feature = "rocksdb")]
#[test]
fn a_block_that_has_rotted_is_damage() {
    let directory = tempfile::tempdir().expect("a directory");
    let open = || RocksStorage::open(directory.path(), RocksOptions::default()).expect("opens");
    let storage = open();
    let mut batch = Batch::new();
    for key in 0..1_000_u32 {
        batch.put(Family::Vectors, key.to_be_bytes(), vec![7; 100]);
    }
    storage.write(batch, Durability::Sync).expect("written");
    drop(storage);
    // What is in its log comes into a table when it is opened again.
    drop(open());
    let files = std::fs::read_dir(directory.path()).expect("a directory");
    let files = files.map(|entry| entry.expect("an entry").path());
    let tables = files.filter(|path| path.extension().is_some_and(|it| it == "sst"));
    let table = tables.max_by_key(|path| path.metadata().map_or(0, |it| it.len()));
    let table = table.expect("a table");
    let mut bytes = std::fs::read(&table).expect("read");
    bytes[20_000] ^= 1;
    std::fs::write(&table, bytes).expect("written");
    let storage = open();
    let records = storage.scan(Family::Vectors, &[], &[255; 5], Order::Ascending);
    let failure = records.filter_map(Result::err).next();
    assert!(
        matches!(failure, Some(StorageError::Corrupt { .. })),
        "{failure:?}"
    );
}

#[cfg(feature = "rocksdb")]
#[test]
fn a_long_scan_is_whole_and_leaves_the_cache_alone() {
    let directory = tempfile::tempdir().expect("a directory");
    let open = || RocksStorage::open(directory.path(), RocksOptions::default()).expect("opens");
    let (keys, mut batch) = (
        Vec::from_iter((0..20_000_u32).map(u32::to_be_bytes)),
        Batch::new(),
    );
    (keys.iter()).for_each(|key| batch.put(Family::Edges, &key[..], [7; 32]));
    open().write(batch, Durability::Sync).expect("written");
    // Opening turns the log into a table.
    let storage = open();
    let view = storage.view();
    let scanned = |order| {
        let records = view.scan(Family::Edges, &keys[1], &keys[19_999], order);
        Vec::from_iter(records.map(|record| record.expect("read").0.into_vec()))
    };
    assert!(scanned(Order::Ascending).iter().eq(&keys[1..19_999]));
    assert!(scanned(Order::Descending).iter().rev().eq(&keys[1..19_999]));
    let is_cached = |at: usize| view.get_cached(Family::Edges, &keys[at]).is_some();
    assert_eq!([100, 10_000, 19_900].map(is_cached), [true, false, true]);
}
