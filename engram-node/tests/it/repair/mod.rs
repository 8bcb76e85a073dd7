//! Real processes on torn and damaged stores, and `engram repair`.

mod directory;
mod verification;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use engram_client::types as v1;
use engram_core::storage::wal::append_record;
use engram_core::storage::{
    Batch, Durability, Family, Order, Reader as _, RocksOptions, RocksStorage, Storage as _,
};
use serde_json::Value;

use crate::rig::{Rig, SPACE, rig};

const MEMORIES: usize = 30;

fn id(number: usize) -> String {
    format!("m{number}")
}

fn content(number: usize) -> String {
    format!("the content of memory {number:04}")
}

async fn remember(rig: &Rig, numbers: std::ops::Range<usize>) {
    for number in numbers {
        let memory = v1::Memory {
            id: id(number),
            content: content(number),
            ..Default::default()
        };
        let space = rig.client.space(SPACE);
        let written = async || space.remember(memory.clone()).await.ok();
        rig.wait("a memory was not written", written).await;
    }
}

async fn missing(rig: &Rig) -> Vec<usize> {
    let mut missing = Vec::new();
    for number in 0..MEMORIES {
        let space = rig.client.space(SPACE);
        let read = async || space.get(&id(number)).await.ok();
        if rig.wait("a memory was not read", read).await.is_none() {
            missing.push(number);
        }
    }
    missing
}

/// A single node that has acknowledged all memories and was killed.
async fn killed_node() -> Rig {
    let mut rig = rig(1, 1, &[]).await;
    remember(&rig, 0..MEMORIES).await;
    rig.kill(0);
    rig
}

async fn restart(rig: &mut Rig, index: usize) {
    let started = rig.cluster.restart(index).await;
    started.unwrap_or_else(|error| panic!("the node starts: {error}"));
    rig.client = rig.cluster.client().expect("endpoints are known");
}

async fn assert_refused(rig: &mut Rig, index: usize) {
    let refused = rig.cluster.restart(index).await.expect_err("a refusal");
    assert!(refused.to_string().contains("engram repair"), "{refused}");
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).expect("a directory") {
        let entry = entry.expect("an entry");
        let (name, path) = (PathBuf::from(entry.file_name()), entry.path());
        if path.is_dir() {
            let inner = contents(&path).into_iter();
            found.extend(inner.map(|(inner, bytes)| (name.join(inner), bytes)));
        } else if path.is_file() {
            found.insert(name, fs::read(path).expect("read"));
        }
    }
    found
}

/// Changes the newest file of the store that has `part` in its name.
fn edit(rig: &Rig, index: usize, part: &str, change: impl FnOnce(&mut Vec<u8>)) {
    let store = rig.cluster.data_dir(index).join("store");
    let mut files = contents(&store).into_iter();
    let found = files.rfind(|(name, _)| name.to_string_lossy().contains(part));
    let (name, mut bytes) = found.expect("a file");
    change(&mut bytes);
    fs::write(store.join(name), bytes).expect("written");
}

/// Where a memory's content is in a WAL: first in its log entry, then in the applied state.
fn places(wal: &[u8], number: usize) -> Vec<usize> {
    let content = content(number).into_bytes();
    (0..wal.len())
        .filter(|at| wal[*at..].starts_with(&content))
        .collect()
}

fn repair(rig: &Rig, index: usize, options: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
    command
        .args(["repair", "--data-dir"])
        .arg(rig.cluster.data_dir(index));
    command.args(options).output().expect("runs")
}

fn apply(rig: &Rig, index: usize) -> Value {
    let output = repair(rig, index, &["--apply", "-o", "json"]);
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn lost_entries(report: &Value) -> u64 {
    let groups = report["groups"].as_array().expect("groups").iter();
    groups
        .map(|it| it["lost_entries"].as_u64().expect("a count"))
        .sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_starts_after_a_torn_write() {
    let mut rig = killed_node().await;
    edit(&rig, 0, ".log", |wal| {
        append_record(wal, &[7; 400]);
        let end = wal.len();
        wal[end - 200..].fill(0);
    });
    assert_eq!(apply(&rig, 0)["needs_repair"], false);
    restart(&mut rig, 0).await;
    assert_eq!(missing(&rig).await, [0; 0]);
    let refused = repair(&rig, 0, &["--apply"]);
    assert_eq!(refused.status.code(), Some(2), "the node is running");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repair_reports_a_lost_entry_and_keeps_the_original() {
    let mut rig = killed_node().await;
    edit(&rig, 0, ".log", |wal| {
        let at = places(wal, 20)[0];
        wal[at] ^= 1;
    });
    assert_refused(&mut rig, 0).await;
    let data_dir = rig.cluster.data_dir(0).to_owned();
    let (before, store) = (contents(&data_dir), contents(&data_dir.join("store")));
    let dry_run = String::from_utf8(repair(&rig, 0, &[]).stdout).expect("text");
    assert!(
        dry_run.contains("--apply") && dry_run.contains(SPACE),
        "{dry_run}"
    );
    assert!(before == contents(&data_dir), "a dry run changed files");

    let report = apply(&rig, 0);
    assert_eq!(report["tail_lost"], false);
    let originals = Path::new(report["originals"].as_str().expect("a path"));
    assert!(store == contents(&originals.join("store")));
    restart(&mut rig, 0).await;
    let lost = missing(&rig).await;
    assert_eq!(lost[0], 20);
    assert!(
        lost.len() as u64 <= lost_entries(&report),
        "{lost:?} {report}"
    );
    remember(&rig, 0..MEMORIES).await;
    rig.equal(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repair_loses_nothing_that_the_raft_log_still_has() {
    type Harm = (&'static str, fn(&mut Vec<u8>));
    let harms: [Harm; 3] = [
        (".log", |wal| {
            let at = places(wal, 5)[1];
            wal[at] ^= 1;
        }),
        // The node's first identity record.
        (".log", |wal| wal[0] ^= 1),
        ("MANIFEST", |manifest| manifest.fill(0)),
    ];
    let mut rig = killed_node().await;
    for (part, harm) in harms {
        edit(&rig, 0, part, harm);
        assert_refused(&mut rig, 0).await;
        let report = apply(&rig, 0);
        assert_eq!(lost_entries(&report), 0, "{report}");
        restart(&mut rig, 0).await;
        assert_eq!(missing(&rig).await, [0; 0]);
        rig.equal(1).await;
        rig.kill(0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_a_snapshot_file_serves_what_is_left_after_losing_its_position() {
    let mut rig = rig(1, 1, &["--kept-snapshot-bytes", "0"]).await;
    let store = rig.cluster.data_dir(0).join("store");
    let open = || RocksStorage::open(&store, RocksOptions::default()).expect("opens");
    remember(&rig, 0..MEMORIES).await;
    rig.cluster.stop(0).await.expect("stopped");
    let mut earlier = Batch::new();
    for record in open().scan(Family::Metadata, &[], &[0xff; 32], Order::Ascending) {
        let (key, value) = record.expect("read");
        earlier.put(Family::Metadata, key, value);
    }
    restart(&mut rig, 0).await;
    remember(&rig, MEMORIES..MEMORIES + 9).await;
    let compacted = crate::rig::command(&rig.cluster, &["compact"]).output();
    assert!(compacted.expect("runs").status.success());
    rig.cluster.stop(0).await.expect("stopped");

    // As after the loss of a table: older records are back, and one file is missing.
    let marker = b"only in the lost table";
    earlier.put(Family::Vectors, &[0xff; 9][..], &marker[..]);
    open().write(earlier, Durability::Sync).expect("written");
    drop(open());
    for (path, bytes) in contents(&store) {
        if bytes.windows(marker.len()).any(|it| it == marker) {
            fs::remove_file(store.join(path)).expect("removed");
        }
    }
    assert!(apply(&rig, 0).to_string().contains("incomplete"));
    restart(&mut rig, 0).await;
    assert_eq!(missing(&rig).await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_does_not_start_without_its_last_acknowledged_write() {
    let mut rig = killed_node().await;
    edit(&rig, 0, ".log", |wal| {
        wal.truncate(places(wal, MEMORIES - 1)[0])
    });
    // The marks are written shortly after a write, so a crash can leave none that counts it.
    drop(fs::remove_file(rig.cluster.data_dir(0).join("log-marks")));
    assert_refused(&mut rig, 0).await;
    let dry_run = String::from_utf8(repair(&rig, 0, &[]).stdout).expect("text");
    let row = dry_run
        .lines()
        .find(|line| line.contains(&format!(" {SPACE}/")));
    assert!(row.is_some_and(|row| row.contains("unknown")), "{dry_run}");
    assert_eq!(apply(&rig, 0)["tail_lost"], true);
    restart(&mut rig, 0).await;
    assert_eq!(missing(&rig).await, [MEMORIES - 1]);
}

/// Node 1 and node 3 acknowledge writes that node 2 lacks. Node 3 then loses them, and its marks.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_repaired_replica_does_not_vote_on_a_log_that_it_lost() {
    let mut rig = rig(3, 3, &[]).await;
    rig.voters(&[]).await;
    remember(&rig, 0..10).await;
    rig.whole(3).await;
    rig.kill(1);
    remember(&rig, 10..MEMORIES).await;
    rig.kill(2);
    rig.kill(0);
    edit(&rig, 2, ".log", |wal| {
        let at = places(wal, 10)[0];
        wal[at..].fill(0);
    });
    drop(fs::remove_file(rig.cluster.data_dir(2).join("log-marks")));
    assert_refused(&mut rig, 2).await;
    let report = apply(&rig, 2);
    let groups = report["groups"].as_array().expect("groups");
    assert!(
        groups.iter().all(|it| it["outcome"] == "fenced"),
        "{report}"
    );

    restart(&mut rig, 2).await;
    restart(&mut rig, 1).await;
    // These two are a majority. If they elected a leader, it would answer that the memory does not exist.
    let impatient = rig.client.with_deadline(Duration::from_secs(4));
    let answer = impatient.space(SPACE).get(&id(MEMORIES - 1)).await;
    assert!(answer.is_err(), "{answer:?}");

    restart(&mut rig, 0).await;
    assert_eq!(missing(&rig).await, [0; 0]);
    rig.equal(3).await;
    // The repaired replica counts towards a majority again.
    rig.kill(0);
    remember(&rig, 0..10).await;
}
