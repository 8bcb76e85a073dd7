//! Replicas that are wrong behind valid checksums, which only background verification finds.

use std::fs;
use std::sync::Arc;

use engram_client::types::verification_event::Kind;
use engram_client::types::{self as v1, VerificationEvent};
use engram_core::keys;
use engram_core::partition::Partition;
use engram_core::storage::{
    Batch, Durability, Family, Order, Reader as _, RocksOptions, RocksStorage, Storage as _,
};
use engram_core::types::PartitionId;
use engram_demo::harness::ledger::Writers;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{MEMORIES, content, id, restart};
use crate::rig::{DIMENSION, LIMIT, Rig, SPACE, command, rig};

const OFTEN: [&str; 2] = ["--verify-interval-seconds", "1"];

async fn filled(replicas: u32) -> Rig {
    let rig = rig(3, replicas, &OFTEN).await;
    rig.voters(&[]).await;
    for number in 0..MEMORIES {
        let component = |at: usize| ((number + 1) * (at + 3) % 31) as f32 - 14.5;
        let memory = v1::Memory {
            id: id(number),
            content: content(number),
            embedding: (0..DIMENSION).map(component).collect(),
            ..Default::default()
        };
        let space = rig.client.space(SPACE);
        let written = async || space.remember(memory.clone()).await.ok();
        rig.wait("a memory was not written", written).await;
    }
    rig.equal(replicas as usize).await;
    rig
}

/// Changes the content of a memory in the store of a stopped node.
fn alter_memory(rig: &Rig, index: usize, partition: u64) {
    let path = rig.cluster.data_dir(index).join("store");
    let store = RocksStorage::open(&path, RocksOptions::default()).expect("it opens");
    let range = keys::partition_records(PartitionId(partition));
    let mut records = store.scan(Family::Memories, &range.start, &range.end, Order::Ascending);
    let (key, mut value) = records.next().expect("a memory").expect("it is read");
    let at = value.windows(7).position(|bytes| bytes == b"content");
    value[at.expect("the content is in the record")] = b'C';
    let mut batch = Batch::new();
    batch.put(Family::Memories, key, value);
    store.write(batch, Durability::Sync).expect("written");
}

/// The links of a stopped node, as releases 0.1 and 0.2 saved them. Its checkpoints are removed.
fn links_file(rig: &Rig, index: usize, partition: u64) -> Vec<u8> {
    let directory = rig.cluster.data_dir(index);
    drop(fs::remove_dir_all(directory.join("cache")));
    fs::create_dir_all(directory.join("index")).expect("created");
    let store = RocksStorage::open(&directory.join("store"), RocksOptions::default());
    let store = Arc::new(store.expect("it opens"));
    let partition = Partition::open(store, PartitionId(partition), None).expect("it opens");
    while let Some(job) = partition.next_job() {
        partition.commit(partition.run(&job)).expect("committed");
    }
    let mut file = Vec::new();
    partition.save_index(&mut file).expect("saved");
    file
}

/// Gives a stopped node an index file in which a link of the first slot is redirected. The file's digest and checksum
/// follow, as if the node had computed that link (see `engram-core/src/index/snapshot.rs`).
fn alter_link(rig: &Rig, index: usize, partition: u64) {
    const BODY: usize = 4 + 1 + 32;
    // After the shape, the count of generations, and the first one's length and identity.
    const JOBS: usize = BODY + 26 + 1 + 8 + 56;
    let name = format!("index/{partition:016x}.snap");
    let path = rig.cluster.data_dir(index).join(name);
    let mut file = links_file(rig, index, partition);
    let jobs = u32::from_le_bytes(file[JOBS..][..4].try_into().expect("4 bytes")) as usize;
    let digest = JOBS + 4 + 16 * (jobs - 1);
    let count = digest + 16 + 4 + 1;
    let list = count + 1..count + 1 + 4 * usize::from(file[count]);
    assert!(list.len() >= 8, "the first slot has two links");
    let number = |bytes: &[u8]| u128::from_le_bytes(bytes[..16].try_into().expect("16 bytes"));
    let share = |list: &[u8]| number(blake3::hash(&[&[0; 8], list].concat()).as_bytes());
    let others = number(&file[digest..]).wrapping_sub(share(&file[list.clone()]));
    file.copy_within(list.start..list.start + 4, list.end - 4);
    let sum = others.wrapping_add(share(&file[list]));
    file[digest..][..16].copy_from_slice(&sum.to_le_bytes());
    let checksum = blake3::hash(&file[BODY..]);
    file[5..BODY].copy_from_slice(checksum.as_bytes());
    fs::write(path, file).expect("written");
}

async fn event(rig: &Rig, kind: Kind, partition: u64, node: u64) -> VerificationEvent {
    let found = async || {
        let events = rig.client.status().await.ok()?.verification_events;
        let mut events = events.into_iter();
        events.find(|it| (it.kind(), it.partition, it.node) == (kind, partition, node))
    };
    rig.wait("verification raised no such event", found).await
}

async fn metric(rig: &Rig, index: usize, name: &str) -> u64 {
    let address = &rig.cluster.addresses(index).expect("it runs").http;
    let connected = tokio::net::TcpStream::connect(address).await;
    let (mut stream, mut text) = (connected.expect("connected"), String::new());
    let request = b"GET /metrics HTTP/1.1\r\nhost: engram\r\nconnection: close\r\n\r\n";
    stream.write_all(request).await.expect("sent");
    stream.read_to_string(&mut text).await.expect("read");
    let mut lines = text.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.expect("the metric exists").parse().expect("a count")
}

fn answer(rig: &Rig, arguments: &[&str]) -> Value {
    let output = command(&rig.cluster, arguments).output().expect("runs");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_memory_and_a_wrong_link_are_repaired_under_load() {
    let mut rig = filled(3).await;
    let partitions = rig.led().await;
    let (of_memory, of_link) = (partitions[0].id, partitions[1].id);
    let node = partitions[0].primary;
    let index = rig.cluster.index_of(node).expect("a node");
    rig.cluster.stop(index).await.expect("it stops");
    alter_memory(&rig, index, of_memory);
    alter_link(&rig, index, of_link);
    restart(&mut rig, index).await;
    // Not to the partition with the wrong link, which new links could displace.
    let writers = Writers::start(&rig.client, SPACE, DIMENSION, &partitions[..1], &rig.seams);

    let memory = event(&rig, Kind::Rebuilt, of_memory, node).await;
    assert!(memory.reason.contains("memories on disk"), "{memory:?}");
    let link = event(&rig, Kind::Rebuilt, of_link, node).await;
    assert!(link.reason.contains("index"), "{link:?}");
    let ledger = writers.stop().await;
    rig.equal(3).await;
    rig.holds(&ledger).await;
    for other in 0..3 {
        let rebuilds = metric(&rig, other, "engram_verification_rebuilds_total").await;
        assert_eq!(rebuilds, if other == index { 2 } else { 0 });
    }
    let status = answer(&rig, &["cluster", "status"]);
    assert_eq!(status["verification_events"][0]["kind"], "rebuilt");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tie_raises_an_alarm_and_deletes_nothing() {
    let mut rig = filled(2).await;
    let tied = rig.led().await.remove(0);
    let index = rig.cluster.index_of(tied.primary).expect("a node");
    assert_eq!(
        metric(&rig, index, "engram_verification_alarms_total").await,
        0
    );
    rig.cluster.stop(index).await.expect("it stops");
    alter_link(&rig, index, tied.id);
    restart(&mut rig, index).await;

    for replica in &tied.replicas {
        event(&rig, Kind::Alarm, tied.id, replica.node).await;
    }
    let health = answer(&rig, &["cluster", "health"]);
    assert!(health["reasons"].to_string().contains("ALARM"), "{health}");
    rig.whole(2).await;
    let sequences = async || {
        let all = rig.partitions().await.into_iter();
        Vec::from_iter(all.map(|it| it.replicas.iter().map(|it| it.sequence).max()))
    };
    let before = sequences().await;
    let compared = async || metric(&rig, index, "engram_verification_comparisons_total").await;
    let later = compared().await + 6;
    let more = async || (compared().await >= later).then_some(());
    rig.wait("no more comparisons were made", more).await;
    assert_eq!(sequences().await, before, "idle partitions were written to");
    assert_eq!(metric(&rig, index, "engram_verification_alarms").await, 1);
    for node in 0..3 {
        assert_eq!(
            metric(&rig, node, "engram_replicas_repaired_total").await,
            0
        );
    }
    assert_eq!(super::missing(&rig).await, [0; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_scrub_does_not_hold_a_purge_back() {
    let slow = [&OFTEN[..], &["--scrub-bytes-per-second", "100"]].concat();
    let mut rig = rig(1, 1, &slow).await;
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    // Each partition takes several steps, between which the scrub pauses for most of an hour.
    for number in 0..90 {
        let memory = v1::Memory {
            id: id(number),
            content: "x".repeat(30_000),
            ..Default::default()
        };
        space.remember(memory).await.expect("remembered");
    }
    rig.cluster.stop(0).await.expect("it stops");
    restart(&mut rig, 0).await;
    let has_begun = async || (metric(&rig, 0, "engram_scrub_bytes_total").await > 0).then_some(());
    rig.wait("no scrub began", has_begun).await;
    assert_eq!(metric(&rig, 0, "engram_scrubs_total").await, 0);

    let request = v1::ForgetRequest {
        id: id(0),
        purge: true,
        ..Default::default()
    };
    space.forget_with(request).await.expect("purged");
    let purges = space.wait_for_purges(LIMIT).await.expect("an answer");
    assert!(purges.is_finished(), "{purges:?}");
    assert_eq!(metric(&rig, 0, "engram_scrubs_total").await, 1);
}
