//! Disk space comes back, and a full disk can be survived.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use engram_client::{Error, Outcome, types as v1};
use engram_core::storage::{
    Batch, Durability, Family, Fullness, Order, Reader as _, Reclaimed, RocksOptions, RocksStorage,
    Storage as _, StoredRange,
};
use serde_json::Value;

use super::files;
use crate::faults::{SmallDisk, with_small_disk};
use crate::rig::{self, LIMIT, Rig, SPACE};

const MEMORY_BYTES: usize = 128 << 10;
/// Memories of a space that outweighs all else in a directory.
const MANY: usize = 80;
const DROPPED: &str = "dropped";

/// A memory that does not compress.
fn large(number: usize) -> v1::Memory {
    let mut bytes = vec![0; MEMORY_BYTES];
    let mut noise = blake3::Hasher::new()
        .update(&number.to_le_bytes())
        .finalize_xof();
    noise.fill(&mut bytes);
    v1::Memory {
        id: format!("large-{number}"),
        content: bytes.iter().map(|it| char::from(b'0' + it % 64)).collect(),
        ..Default::default()
    }
}

/// Without the ballast, whose size depends on the machine's disk.
fn bytes_in(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|it| bytes_in(&it.path())).sum(),
        Err(_) if path.ends_with("BALLAST") => 0,
        Err(_) => path.metadata().map_or(0, |it| it.len()),
    }
}

async fn fill(rig: &Rig, name: &str, memories: usize) {
    let request = v1::CreateSpaceRequest {
        name: name.into(),
        partitions: 1,
        replicas: rig.cluster.size() as u32,
        if_not_exists: true,
        ..Default::default()
    };
    let client = rig.client.with_deadline(LIMIT);
    if name != SPACE {
        client.create_space(request).await.expect("created");
    }
    for number in 0..memories {
        let stored = client.space(name).remember(large(number)).await;
        stored.expect("remembered");
    }
}

async fn assert_readable(rig: &Rig, name: &str, number: usize) {
    let (space, memory) = (rig.client.with_deadline(LIMIT).space(name), large(number));
    let found = space.get(&memory.id).await.expect("read").expect("there");
    assert!(found.content == memory.content);
}

fn answer(command: &mut Command) -> Value {
    let output = command.output().expect("it runs");
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

async fn until_smaller(rig: &Rig, bytes: u64) {
    let is_small = async || (bytes_in(rig.cluster.data_dir(0)) < bytes).then_some(());
    rig.wait("the space did not come back", is_small).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_node_frees_a_space_that_was_dropped_before_a_crash() {
    let mut rig = rig::rig(1, 1, &[]).await;
    fill(&rig, SPACE, 3).await;
    fill(&rig, DROPPED, MANY).await;
    let before = bytes_in(rig.cluster.data_dir(0));
    rig.client.drop_space(DROPPED).await.expect("dropped");
    rig.kill(0);
    rig.cluster.restart(0).await.expect("restarted");
    until_smaller(&rig, before / 5).await;
    assert_readable(&rig, SPACE, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_group_holds_its_data_once_and_still_brings_up_a_replica() {
    let mut rig = rig::rig(3, 3, &["--kept-snapshot-bytes", "1000000"]).await;
    rig.kill(2);
    fill(&rig, SPACE, MANY).await;
    let once = (MANY * MEMORY_BYTES) as u64 * 3 / 2;
    let holds_it_once = async |rig: &Rig, node| {
        let is_small = async || (bytes_in(rig.cluster.data_dir(node)) < once).then_some(());
        rig.wait("a second copy stayed", is_small).await;
    };
    for node in 0..2 {
        holds_it_once(&rig, node).await;
        assert_eq!(bytes_in(&rig.cluster.data_dir(node).join("snapshots")), 0);
    }
    // They start with neither a log nor a snapshot.
    rig.kill(0);
    rig.kill(1);
    for node in 0..3 {
        rig.cluster.restart(node).await.expect("restarted");
    }
    rig.client = rig.cluster.client().expect("a client");
    rig.whole(3).await;
    assert_readable(&rig, SPACE, MANY - 1).await;
    rig.equal(3).await;
    holds_it_once(&rig, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn trimmed_history_gives_its_space_back() {
    let rig = rig::rig(1, 1, &[]).await;
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    for number in (0..MANY).rev() {
        let id = large(0).id;
        let stored = space
            .remember(v1::Memory {
                id,
                ..large(number)
            })
            .await;
        stored.expect("remembered");
    }
    let before = bytes_in(rig.cluster.data_dir(0));
    answer(&mut rig::command(
        &rig.cluster,
        &["space", "alter", SPACE, "--history", "1s"],
    ));
    until_smaller(&rig, before / 5).await;
    assert_readable(&rig, SPACE, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn compact_frees_every_node_and_names_one_that_is_down() {
    let mut rig = rig::rig(3, 3, &[]).await;
    fill(&rig, DROPPED, MANY / 2).await;
    let before = bytes_in(rig.cluster.data_dir(0));
    rig.client.drop_space(DROPPED).await.expect("dropped");
    // A follower may apply the drop after the call has returned.
    rig.wait("compact did not free every node", async || {
        let done = answer(&mut rig::command(&rig.cluster, &["compact"]));
        assert_eq!(done["nodes"].as_array().map(Vec::len), Some(3), "{done}");
        let is_small = |node| bytes_in(rig.cluster.data_dir(node)) < before / 4;
        (0..3).all(is_small).then_some(())
    })
    .await;

    let down = rig.cluster.addresses(2).expect("started").node;
    rig.kill(2);
    let nodes = rig.client.with_deadline(LIMIT).compact(1).await;
    for node in nodes.expect("answered") {
        assert_eq!(
            node.problem.contains("cannot be reached"),
            node.node == down
        );
    }
}

#[test]
fn a_local_directory_shrinks_with_a_drop_and_with_compact() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (data, rows) = (
        directory.path().join("data"),
        directory.path().join("rows.jsonl"),
    );
    let row = |it: v1::Memory| serde_json::json!({"id": it.id, "content": it.content}).to_string();
    let lines = Vec::from_iter((0..MANY).map(large).map(row));
    std::fs::write(&rows, lines.join("\n")).expect("written");
    let run = |words: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        command.env_clear().args(words).arg("--local").arg(&data);
        answer(command.args(["--output", "json", "--deadline", "60s"]))
    };
    run(&["space", "create", DROPPED]);
    run(&["import", DROPPED, rows.to_str().expect("a plain path")]);
    let before = bytes_in(&data);
    run(&["space", "drop", DROPPED, "--yes"]);
    assert!(
        bytes_in(&data) < before / 4,
        "{} of {before}",
        bytes_in(&data)
    );
    let done = run(&["compact"]);
    let after = done["bytes_after"].as_u64().expect("a number");
    assert!(0 < after && after < before / 3, "{done}");
}

#[test]
fn reclaiming_waits_for_older_views_and_ignores_tables_that_only_span_the_range() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store = RocksStorage::open(directory.path(), RocksOptions::default()).expect("opened");
    let secret = "zq8xkv3wj7";
    let mut batch = Batch::new();
    for (key, value) in [("a", "first"), ("b", secret), ("c", "last")] {
        batch.put(Family::Memories, key, value);
    }
    store.write(batch, Durability::Sync).expect("written");
    let view = store.view();
    let mut batch = Batch::new();
    batch.delete(Family::Memories, "b");
    store.write(batch, Durability::Buffered).expect("written");

    let (ranges, upto) = (
        [StoredRange::new(Family::Memories, "b", "bz")],
        store.write_position(),
    );
    let reclaim = || store.reclaim(&ranges, upto).expect("no failure");
    assert_eq!(reclaim(), Reclaimed::Pinned);
    assert_ne!(files::search(directory.path(), &[secret]), []);
    drop(view);
    let _later = store.view();
    for _ in 0..2 {
        assert_eq!(reclaim(), Reclaimed::Done);
        assert_eq!(files::search(directory.path(), &[secret]), []);
    }
}

#[test]
fn reclaiming_waits_for_a_scan_that_keeps_a_replaced_table() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store = RocksStorage::open(directory.path(), RocksOptions::default()).expect("opened");
    let (secret, ranges) = ("zq8xkv3wj7", [StoredRange::whole(Family::Memories)]);
    let reclaim = || {
        store
            .reclaim(&ranges, store.write_position())
            .expect("no failure")
    };
    for value in [secret, "other"] {
        assert_eq!(reclaim(), Reclaimed::Done);
        let mut batch = Batch::new();
        batch.put(Family::Memories, "key", value);
        store.write(batch, Durability::Sync).expect("written");
    }
    let scan = store.scan(Family::Memories, b"a", b"z", Order::Ascending);
    assert_eq!([reclaim(), reclaim()], [Reclaimed::Pinned; 2]);
    drop(scan);
    assert_eq!(reclaim(), Reclaimed::Done);
    assert_eq!(files::search(directory.path(), &[secret]), []);
}

#[test]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
fn a_compaction_that_cannot_fit_is_not_begun() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let disk = SmallDisk::mount(directory.path());
    let path = directory.path().join("store");
    let store = RocksStorage::open(&path, RocksOptions::default()).expect("opened");
    let ranges = [StoredRange::whole(Family::Memories)];
    let reclaim = || {
        store
            .reclaim(&ranges, store.write_position())
            .expect("no failure")
    };
    let fullness = || store.room().expect("it has a disk").fullness;
    let put = |number| {
        let (mut batch, content) = (Batch::new(), large(number).content);
        batch.put(Family::Memories, &content[..16], content.as_str());
        store.write(batch, Durability::Sync).expect("written");
    };
    (0..3 * MANY).for_each(put);
    reclaim();
    disk.fill();
    (3 * MANY..)
        .take_while(|_| fullness() != Fullness::Exhausted)
        .for_each(put);
    assert_eq!(reclaim(), Reclaimed::NoRoom);

    // RocksDB would refuse this compaction if that one had run out of space.
    let mut batch = Batch::new();
    batch.delete_range(Family::Memories, " ", "~");
    store.write(batch, Durability::Sync).expect("written");
    assert_ne!(reclaim(), Reclaimed::NoRoom);
    assert!(store.bytes_on_disk() < MEMORY_BYTES as u64);

    // With room, the next write resumes the routine compactions.
    disk.make_room();
    put(0);
    let files = std::fs::read_dir(&path).expect("a directory").flatten();
    let options = files.filter(|it| it.file_name().to_string_lossy().starts_with("OPTIONS-"));
    let newest = options
        .map(|it| it.path())
        .max()
        .expect("RocksDB's options");
    let newest = std::fs::read_to_string(newest).expect("readable");
    assert!(newest.contains("disable_auto_compactions=false"));
    assert!(!newest.contains("disable_auto_compactions=true"));
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>) {
    let error = result.expect_err("refused");
    assert_eq!(error.code, "DISK_FULL", "{error}");
    assert_eq!(error.outcome, Outcome::NotApplied);
}

fn assert_unhealthy(rig: &Rig) {
    let output = rig::command(&rig.cluster, &["cluster", "health"]).output();
    let output = output.expect("it runs");
    let says_so = String::from_utf8_lossy(&output.stdout).contains("is full");
    assert!(says_so && !output.status.success(), "{output:?}");
}

async fn one_node() -> (SmallDisk, Rig) {
    let (disk, rig) = with_small_disk(1, &[]).await;
    fill(&rig, SPACE, 4).await;
    fill(&rig, DROPPED, MANY).await;
    (disk, rig)
}

fn table_sizes(store: &Path) -> BTreeMap<PathBuf, u64> {
    let files = std::fs::read_dir(store).expect("a directory").flatten();
    let tables = files.filter(|it| it.path().extension().is_some_and(|it| it == "sst"));
    tables.map(|it| (it.path(), bytes_in(&it.path()))).collect()
}

/// Flushes and compactions outlast the writes that start them, and free room when they end. Only the files show them.
async fn until_tables_rest(rig: &Rig) {
    let store = rig.cluster.data_dir(0).join("store");
    rig.wait("the tables kept changing", async || {
        let before = table_sizes(&store);
        rig.seams.clock.sleep(Duration::from_secs(1)).await;
        (table_sizes(&store) == before).then_some(())
    })
    .await;
}

async fn until_writable(rig: &Rig) {
    let write = async || rig.client.space(SPACE).remember(large(9)).await.ok();
    rig.wait("writes were still refused", write).await;
    assert_readable(rig, SPACE, 9).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn a_disk_that_another_program_fills_is_survived() {
    let (disk, mut rig) = one_node().await;
    until_tables_rest(&rig).await;
    disk.fill();
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    assert_refused(space.remember(large(9)).await);
    let request = v1::CreateSpaceRequest {
        name: "another".into(),
        ..Default::default()
    };
    assert_refused(rig.client.create_space(request).await);
    space.forget("large-0").await.expect("forgotten");
    assert_unhealthy(&rig);

    rig.kill(0);
    disk.fill();
    rig.cluster.restart(0).await.expect("it starts when full");
    let log = std::fs::read(rig.cluster.data_dir(0).join("store/LOG")).expect("RocksDB's log");
    assert!(String::from_utf8_lossy(&log).contains("Options.disable_auto_compactions: 1"));
    rig.client = rig.cluster.client().expect("endpoints are known");
    let client = rig.client.with_deadline(LIMIT);
    assert_readable(&rig, DROPPED, MANY - 1).await;
    assert_eq!(
        client.space(SPACE).get("large-9").await.expect("read"),
        None
    );
    assert_refused(client.space(SPACE).remember(large(9)).await);
    let purge = ["forget", SPACE, "large-1", "--purge"];
    answer(&mut rig::command(&rig.cluster, &purge));
    client.drop_space(DROPPED).await.expect("dropped");
    until_writable(&rig).await;

    // Writes return before all of the dropped space is freed, and the rest would make room again.
    client.compact(1).await.expect("answered");
    disk.fill();
    assert_refused(client.space(SPACE).remember(large(10)).await);
    disk.make_room();
    until_writable(&rig).await;
    drop(rig);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn a_disk_that_the_node_fills_is_freed_by_a_drop() {
    let (_disk, rig) = one_node().await;
    let client = rig.client.with_deadline(LIMIT);
    for number in MANY.. {
        let stored = client.space(DROPPED).remember(large(number)).await;
        if stored.is_err() {
            assert_refused(stored);
            assert_readable(&rig, DROPPED, number - 1).await;
            break;
        }
    }
    let before = bytes_in(rig.cluster.data_dir(0));
    client.drop_space(DROPPED).await.expect("dropped");
    until_smaller(&rig, before / 5).await;
    until_writable(&rig).await;
    drop(rig);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn forgets_into_history_leave_room_for_a_drop() {
    let (disk, rig) = one_node().await;
    fill(&rig, DROPPED, 2 * MANY).await;
    until_tables_rest(&rig).await;
    disk.fill();
    let client = rig.client.with_deadline(LIMIT);
    let mut forgotten = 0;
    let refusal = loop {
        match client.space(DROPPED).forget(&large(forgotten).id).await {
            Ok(_) => forgotten += 1,
            refusal => break refusal,
        }
        assert!(forgotten < 2 * MANY, "none was refused");
    };
    assert_refused(refusal);
    assert_readable(&rig, DROPPED, forgotten).await;
    let purge = ["forget", SPACE, "large-1", "--purge"];
    answer(&mut rig::command(&rig.cluster, &purge));
    for node in client.compact(1).await.expect("answered") {
        assert!(!node.problem.contains("failed"), "{node:?}");
    }
    client.drop_space(DROPPED).await.expect("dropped");
    until_writable(&rig).await;
    drop(rig);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn every_node_knows_whose_disk_is_full() {
    let (disk, rig) = with_small_disk(3, &[]).await;
    disk.fill();
    let full = rig.cluster.addresses(2).expect("started").node;
    rig.wait("a node did not learn of it", async || {
        // Calls go to the nodes in turn.
        for _ in 0..6 {
            (rig.client.full_nodes().await.ok()? == [full]).then_some(())?;
        }
        Some(())
    })
    .await;
    assert_unhealthy(&rig);
    rig.leads_nothing(full).await;
    drop(rig);
}
