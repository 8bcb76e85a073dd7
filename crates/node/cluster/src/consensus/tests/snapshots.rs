//! Replicas that can only catch up by a snapshot.

use std::sync::Arc;

use bytes::Bytes;
use engram_core::storage::{Batch, Durability, Family, Storage as _};
use engram_core::types::NodeId;
use engram_proto::peer::raft_message::Body;
use engram_proto::peer::{RaftSnapshotChunk, RaftSnapshotEnd, RaftSnapshotHead};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::AppendEntriesRequest;
use tonic::Code;

use super::GROUP;
use super::cluster::{Cluster, WAIT};
use super::toy::{NO_ROOM, Toys};
use crate::consensus::runtime::{
    Command, CommittedLeaderId, Entry, LogId, Payload, SnapshotMeta, Vote,
};
use crate::consensus::snapshot::SnapshotFile;
use crate::consensus::{Compaction, ConsensusConfig, MachineFactory as _, codec, wire};
use crate::transport::RaftHandler as _;

/// Bytes of the key of a log record: group, tag, index.
const LOG_RECORD_KEY_BYTES: usize = 17;

const SNAPSHOT_EVERY: u64 = 50;

fn snapshot_often(config: &mut ConsensusConfig) {
    config.snapshot_every_entries = SNAPSHOT_EVERY;
    config.keep_entries = 5;
    config.small_snapshot_bytes = u64::MAX;
}

async fn write_beyond_a_purge(cluster: &Cluster, leader: NodeId) {
    for key in 0..200 {
        cluster
            .put(leader, &format!("k{key}"), &key.to_string())
            .await
            .unwrap();
    }
    cluster
        .eventually("the log was purged", || cluster.log_records(leader) < 150)
        .await;
}

/// Waits until no snapshot is due or being written, so that the node's snapshot file stays its current one.
async fn await_last_snapshot(cluster: &Cluster, node: NodeId) {
    let group = cluster.consensus(node).inner().group(GROUP).unwrap();
    let is_written =
        || group.log_end_id().unwrap().index < group.positions().0.snapshot + SNAPSHOT_EVERY;
    cluster
        .eventually("the last snapshot is written", is_written)
        .await;
}

fn has_all(cluster: &Cluster, node: NodeId) -> bool {
    (0..200).all(|key| cluster.get(node, &format!("k{key}")) == Some(key.to_string()))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_late_replica_catches_up_after_a_purge() {
    let cluster = Cluster::start_with(3, snapshot_often).await;
    let leader = cluster.leader().await;
    let late = cluster.others(leader)[0];
    cluster.put(leader, "before", "1").await.unwrap();
    cluster
        .eventually("it is there", || cluster.get(late, "before").is_some())
        .await;
    cluster.kill(late).await;
    write_beyond_a_purge(&cluster, leader).await;
    cluster.restart(late).await;
    cluster
        .eventually("the late replica has all", || has_all(&cluster, late))
        .await;
    // What came by snapshot survives the next crash like everything else.
    let leader = cluster.leader().await;
    cluster.put(leader, "after", "1").await.unwrap();
    cluster
        .eventually("it follows again", || cluster.get(late, "after").is_some())
        .await;
    cluster.kill(late).await;
    cluster.restart(late).await;
    cluster
        .eventually("it is all there again", || {
            has_all(&cluster, late) && cluster.get(late, "after").is_some()
        })
        .await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_cannot_be_written_stops_no_replica() {
    let cluster = Cluster::start_with(3, snapshot_often).await;
    let leader = cluster.leader().await;
    let late = cluster.others(leader)[0];
    cluster.put(leader, "disk", NO_ROOM).await.unwrap();
    cluster
        .eventually("it is there", || cluster.get(late, "disk").is_some())
        .await;
    cluster.kill(late).await;
    write_beyond_a_purge(&cluster, leader).await;
    cluster.put(leader, "disk", "freed").await.unwrap();
    cluster.restart(late).await;
    cluster
        .eventually("the late replica has all", || has_all(&cluster, late))
        .await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_begins_with_a_snapshot() {
    let cluster = Cluster::start_with(3, snapshot_often).await;
    let leader = cluster.leader().await;
    write_beyond_a_purge(&cluster, leader).await;
    let fresh = NodeId(4);
    let address = cluster.add_node(fresh).await;
    cluster.add_voter(leader, fresh, address.clone()).await;
    cluster.add_voter(leader, fresh, address).await;
    cluster
        .eventually("the new member has all", || has_all(&cluster, fresh))
        .await;
    // It counts: with one of the four gone there is still a majority of three.
    let gone = cluster.others(leader)[0];
    cluster.kill(gone).await;
    cluster.put(leader, "after", "1").await.unwrap();
    cluster
        .eventually("it follows", || cluster.get(fresh, "after").is_some())
        .await;
    cluster.shutdown().await;
}

/// Deletes the last `count` records of a node's log, as a crash does that came after their entries
/// were applied and before they were written.
fn lose_log_records(cluster: &Cluster, node: NodeId, count: usize) {
    let storage = cluster.storage(node);
    let mut records = storage.keys_on_disk(Family::Log);
    records.retain(|key| key.len() == LOG_RECORD_KEY_BYTES);
    assert!(records.len() > count, "the log is short already");
    let mut batch = Batch::new();
    for key in records.split_off(records.len() - count) {
        batch.delete(Family::Log, key);
    }
    storage.write(batch, Durability::Sync).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_state_got_to_the_disk_before_its_log_goes_on() {
    let cluster = Cluster::start_with(1, snapshot_often).await;
    let node = cluster.leader().await;
    write_beyond_a_purge(&cluster, node).await;
    for round in 0..2 {
        cluster.kill(node).await;
        lose_log_records(&cluster, node, 1);
        cluster.restart(node).await;
        let leader = cluster.leader().await;
        assert!(has_all(&cluster, node));
        for key in 0..3 {
            let key = format!("after{round}-{key}");
            cluster.put(leader, &key, "1").await.unwrap();
        }
    }
    // What is left of the log and the new snapshot are enough for a replica that has nothing.
    let fresh = NodeId(2);
    let address = cluster.add_node(fresh).await;
    let consensus = cluster.consensus(node);
    consensus
        .add_learner(GROUP, fresh, address, WAIT)
        .await
        .unwrap();
    cluster
        .eventually("the new member has all", || {
            has_all(&cluster, fresh) && cluster.get(fresh, "after1-2").is_some()
        })
        .await;
    cluster.shutdown().await;
}

fn snapshot_slowly(config: &mut ConsensusConfig) {
    snapshot_often(config);
    config.snapshot_bytes_per_second = 4 << 20;
}

/// Bytes of a value, so that a snapshot of the keys takes several chunks.
const LARGE: usize = 64 << 10;

async fn put_large(cluster: &Cluster, leader: NodeId, keys: std::ops::Range<u32>) {
    for key in keys {
        let value = key.to_string().repeat(LARGE / 8);
        cluster
            .put(leader, &format!("k{key}"), &value)
            .await
            .unwrap();
    }
}

/// A cluster whose leader is sending a late replica a snapshot, with a part of it on its way.
async fn sending() -> (Cluster, NodeId, NodeId) {
    sending_with(snapshot_slowly, 3 << 20).await
}

async fn sending_with(configure: fn(&mut ConsensusConfig), part: u64) -> (Cluster, NodeId, NodeId) {
    let cluster = Cluster::start_with(3, configure).await;
    let leader = cluster.leader().await;
    let late = cluster.others(leader)[0];
    cluster.kill(late).await;
    // The last snapshot has all but the last 50 of them: 3.6 MB at least, however late it is written.
    put_large(&cluster, leader, 0..240).await;
    cluster
        .eventually("the log was purged", || cluster.log_records(leader) < 60)
        .await;
    await_last_snapshot(&cluster, leader).await;
    cluster.restart(late).await;
    // On a busy machine another node may lead by now.
    let mut sender = None;
    cluster
        .eventually("a part was sent", || {
            let sent = |id: &NodeId| cluster.consensus(*id).snapshot_bytes_sent(GROUP, late);
            let mut others = cluster.others(late).into_iter();
            sender = others.find(|id| sent(id) >= part);
            sender.is_some()
        })
        .await;
    (cluster, sender.unwrap(), late)
}

/// The same when the late replica was cut off in the middle and the transfer given up.
async fn broken_off() -> (Cluster, NodeId, NodeId) {
    let (cluster, leader, late) = sending().await;
    cluster.cut_off(late);
    let consensus = cluster.consensus(leader);
    cluster
        .eventually("the transfer was given up", || {
            consensus.snapshot_bytes_sent(GROUP, late) == 0
        })
        .await;
    (cluster, leader, late)
}

/// The late replica is back, and is sent the rest.
async fn goes_on(cluster: &Cluster, leader: NodeId, late: NodeId) {
    cluster.reconnect(late);
    cluster
        .eventually("the late replica has all", || {
            (0..200).all(|key| cluster.get(late, &format!("k{key}")).is_some())
        })
        .await;
    let counts = cluster.consensus(leader).transfer_counts();
    assert!(counts.resumed_bytes >= 1 << 20, "{counts:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_goes_on_where_its_stream_broke() {
    let (cluster, leader, late) = broken_off().await;
    goes_on(&cluster, leader, late).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transfer_goes_on_in_a_later_term() {
    let (cluster, leader, late) = broken_off().await;
    let staying = cluster.others(late);
    let other = staying.iter().copied().find(|id| *id != leader).unwrap();
    for (from, to) in [(leader, other), (other, leader)] {
        // Until it leads: a first attempt may come too early.
        while cluster.leader_among(&staying).await != to {
            drop(cluster.consensus(from).transfer_to(GROUP, to, WAIT).await);
        }
    }
    goes_on(&cluster, leader, late).await;
    // And it follows: its leader does not believe that it has more than it has.
    cluster.put(leader, "after", "1").await.unwrap();
    cluster
        .eventually("it follows", || cluster.get(late, "after").is_some())
        .await;
    cluster.shutdown().await;
}

fn snapshot_for_longer_than_the_limits(config: &mut ConsensusConfig) {
    snapshot_often(config);
    config.snapshot_bytes_per_second = 1 << 20;
    config.log_pin_max = std::time::Duration::from_millis(1);
    config.snapshot_timeout = config.log_pin_max;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_kept_for_a_snapshot_that_is_being_sent() {
    let (cluster, leader, late) = sending_with(snapshot_for_longer_than_the_limits, 1 << 20).await;
    let consensus = cluster.consensus(leader);
    // Far more than is kept in the log otherwise. Once the transfer has ended, the log may be cut.
    let mut seen_kept = 0;
    // Not always the first: the other follower may have fallen behind the short log.
    let this_transfer = consensus.transfer_counts().begun;
    for key in 200..400 {
        put_large(&cluster, leader, key..key + 1).await;
        let records = cluster.log_records(leader);
        let under_way = consensus.snapshot_bytes_sent(GROUP, late) > 0;
        if under_way && consensus.transfer_counts().begun == this_transfer {
            seen_kept = key as usize - 199;
            assert!(records >= seen_kept, "{records} of {seen_kept} entries");
        }
    }
    assert!(seen_kept > 0, "the transfer ended before the first write");
    cluster
        .eventually("the late replica has all", || {
            (0..400).all(|key| cluster.get(late, &format!("k{key}")).is_some())
        })
        .await;
    cluster
        .eventually("the log is cut again", || cluster.log_records(leader) < 150)
        .await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_snapshot_stops_nobody_and_another_one_is_made() {
    let cluster = Cluster::start_with(3, snapshot_often).await;
    let leader = cluster.leader().await;
    let late = cluster.others(leader)[0];
    cluster.kill(late).await;
    write_beyond_a_purge(&cluster, leader).await;
    let others = cluster.others(late);
    // An open transfer delays the next snapshot, which could clear the mark of damage before the test sees it.
    let mut transfers = Vec::new();
    for &node in &others {
        await_last_snapshot(&cluster, node).await;
        let snapshots = cluster.consensus(node).inner().snapshots.clone();
        for path in cluster.snapshots(node) {
            let mut bytes = std::fs::read(&path).unwrap();
            let place = bytes.len() - 40;
            bytes[place] ^= 1;
            std::fs::write(&path, bytes).unwrap();
            transfers.push(snapshots.begin_transfer(GROUP, node, &SnapshotFile { path }));
        }
    }
    cluster.restart(late).await;
    let finds_out = |node: &NodeId| {
        let consensus = cluster.consensus(*node);
        consensus.inner().snapshots.is_damaged(GROUP)
    };
    cluster
        .eventually("who sends it finds out", || others.iter().any(finds_out))
        .await;
    drop(transfers);
    // Any entry makes another snapshot possible.
    for entry in 0.. {
        if has_all(&cluster, late) {
            break;
        }
        assert!(entry < 200_000, "it does not catch up");
        let leader = cluster.leader().await;
        let key = format!("more{entry}");
        cluster.put(leader, &key, "1").await.unwrap();
        let status = cluster.consensus(late).status();
        assert!(
            status.iter().all(|group| group.stopped.is_none()),
            "{status:?}"
        );
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_harmed_on_its_way_is_refused() {
    let cluster = Cluster::start(1).await;
    let consensus = cluster.consensus(cluster.leader().await);
    let head = RaftSnapshotHead {
        group: GROUP.0,
        vote: Some(wire::vote(Vote::new_committed(9, 2))),
        meta: codec::encode_meta(&SnapshotMeta::default()).into(),
        ..Default::default()
    };
    let begun = consensus.inner().begin_snapshot(NodeId(2), head).await;
    let mut receiver = begun.unwrap();
    let chunk = |offset, data: &'static [u8]| RaftSnapshotChunk {
        offset,
        crc32c: crc32c::crc32c(b"sent"),
        data: Bytes::from_static(data),
    };
    for harmed in [chunk(0, b"bent"), chunk(4, b"sent")] {
        let refused = receiver.chunk(harmed).await.unwrap_err();
        assert_eq!(refused.code(), Code::DataLoss);
    }
    receiver.chunk(chunk(0, b"sent")).await.unwrap();
    let end = RaftSnapshotEnd {
        bytes: 4,
        hash: Bytes::copy_from_slice(blake3::hash(b"else").as_bytes()),
    };
    assert_eq!(
        receiver.finish(end).await.unwrap_err().code(),
        Code::DataLoss
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_ends_inside_the_log_holds_up_no_later_entry() {
    let cluster = Cluster::start(3).await;
    let sender = cluster.leader().await;
    let follower = cluster.others(sender)[0];
    cluster.put(sender, "before", "1").await.unwrap();
    cluster
        .eventually("it follows", || cluster.get(follower, "before").is_some())
        .await;
    // The test takes the place of the leader.
    for node in cluster.others(follower) {
        cluster.kill(node).await;
    }
    let consensus = cluster.consensus(follower);
    let end = consensus.inner().group(GROUP).unwrap().log_end_id();
    let vote = Vote::new_committed(99, sender.0);
    let id = |offset| LogId::new(CommittedLeaderId::new(99), end.unwrap().index + offset);
    let append = async |prev_log_id, entries, leader_commit| {
        let request = Body::Append(wire::append(&AppendEntriesRequest {
            vote,
            prev_log_id,
            entries,
            leader_commit,
        }));
        let answer = consensus.inner().handle(sender, GROUP, request).await;
        assert!(matches!(answer, Body::AppendAnswer(_)), "{answer:?}");
    };
    let entries = (1..=3).map(|offset| Entry {
        log_id: id(offset),
        payload: Payload::Normal(Command(format!("k{offset}=1").into())),
    });
    append(end, entries.collect(), end).await;

    let metrics = consensus.inner().group(GROUP).unwrap().raft.metrics();
    let membership = Arc::clone(&metrics.borrow_watched().membership_config);
    let meta = SnapshotMeta {
        last_log_id: Some(id(2)),
        last_membership: (*membership).clone(),
    };
    let head = RaftSnapshotHead {
        group: GROUP.0,
        vote: Some(wire::vote(vote)),
        meta: codec::encode_meta(&meta).into(),
        ..Default::default()
    };
    let begun = consensus.inner().begin_snapshot(sender, head).await;
    let mut receiver = begun.unwrap();
    let toys = Toys(Arc::new(cluster.storage(sender)));
    let mut state = toys.open(GROUP).unwrap().snapshot().unwrap();
    let snapshots = cluster.consensus(sender).inner().snapshots.clone();
    let file = snapshots.build(GROUP, &meta, state.as_mut()).unwrap();
    let data = Bytes::from(std::fs::read(&file.path).unwrap());
    let end_of_file = RaftSnapshotEnd {
        bytes: data.len() as u64,
        hash: Bytes::copy_from_slice(blake3::hash(&data).as_bytes()),
    };
    let chunk = RaftSnapshotChunk {
        offset: 0,
        crc32c: crc32c::crc32c(&data),
        data,
    };
    receiver.chunk(chunk).await.unwrap();
    receiver.finish(end_of_file).await.unwrap();

    append(Some(id(3)), Vec::new(), Some(id(3))).await;
    let has = |key| cluster.get(follower, key).is_some();
    cluster
        .eventually("the later entry is applied", || has("before") && has("k3"))
        .await;
    cluster.shutdown().await;
}

fn save_large_states_seldom(config: &mut ConsensusConfig) {
    snapshot_often(config);
    config.small_snapshot_bytes = 0;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_state_is_not_written_for_a_short_log_unless_somebody_waits() {
    let cluster = Cluster::start_with(1, save_large_states_seldom).await;
    let node = cluster.leader().await;
    let consensus = cluster.consensus(node);
    put_large(&cluster, node, 0..100).await;
    cluster
        .eventually("the log was purged", || cluster.log_records(node) < 100)
        .await;
    // Four times what Raft wants one for, and far less than the state.
    for key in 0..200 {
        let key = format!("small{key}");
        cluster.put(node, &key, "1").await.unwrap();
    }
    assert!(cluster.log_records(node) >= 200);
    let now = consensus.log_moment(GROUP).unwrap();
    let mut entries = 0;
    while consensus.compact(GROUP, now).await != Some(Compaction::Done) {
        cluster.put(node, "any", "entry").await.unwrap();
        entries += 1;
        // Some 100,000 of them are as long as the state.
        assert!(entries < 20_000, "nobody waits for it");
    }
    cluster.shutdown().await;
}
