//! Resting groups, and groups that must not rest.

use std::sync::Arc;
use std::time::Duration;

use engram_core::types::NodeId;
use tokio_util::sync::CancellationToken;

use super::GROUP;
use super::cluster::Cluster;
use crate::consensus::{ConsensusConfig, Pulse, Pulses};

/// Nothing happens to any node any more: who rests is never woken.
struct Steady;

impl Pulses for Steady {
    fn of(&self, _: NodeId) -> Option<Pulse> {
        Some(Pulse {
            incarnation: 1,
            lost_replicas: 0,
        })
    }
}

/// A group is asked to rest long before its followers elect.
fn elect_late(config: &mut ConsensusConfig) {
    config.election_min = Duration::from_secs(2);
    config.election_max = Duration::from_secs(3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_elects_after_a_transfer_that_failed() {
    let cluster = Cluster::start_with(3, elect_late).await;
    let leader = cluster.leader().await;
    cluster.put(leader, "a", "1").await.unwrap();
    let others = cluster.others(leader);
    let have_it = || others.iter().all(|node| cluster.get(*node, "a").is_some());
    cluster.eventually("all have it", have_it).await;

    cluster.cut_off(others[0]);
    let (consensus, wait) = (cluster.consensus(leader), Duration::from_millis(300));
    assert!(consensus.transfer_to(GROUP, others[0], wait).await.is_err());
    cluster.reconnect(others[0]);

    let stop = CancellationToken::new();
    for consensus in cluster.nodes().into_iter().map(|it| cluster.consensus(it)) {
        let resting = consensus.rest_when_quiet(Arc::new(Steady), Duration::ZERO, stop.clone());
        cluster.seams.spawn("rest", resting);
    }
    // One that serves reads.
    cluster.leader().await;
    stop.cancel();
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resting_replica_has_no_timer_and_a_woken_one_elects() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.put(leader, "a", "1").await.unwrap();
    let stop = CancellationToken::new();
    for consensus in cluster.nodes().into_iter().map(|it| cluster.consensus(it)) {
        let resting = consensus.rest_when_quiet(Arc::new(Steady), Duration::ZERO, stop.clone());
        cluster.seams.spawn("rest", resting);
    }
    let group = |node| cluster.consensus(node).inner().group(GROUP).unwrap();
    let all_rest = || {
        cluster
            .nodes()
            .into_iter()
            .all(|it| group(it).rest.is_asleep())
    };
    cluster.eventually("all rest", all_rest).await;
    stop.cancel();
    for replica in cluster.nodes().into_iter().map(group) {
        let timers = replica.raft.runtime_config();
        assert!(!timers.is_tick_enabled() && !timers.is_elect_enabled());
    }

    cluster.kill(leader).await;
    let others = cluster.others(leader);
    others.iter().for_each(|node| group(*node).stir());
    cluster.leader_among(&others).await;
    cluster.shutdown().await;
}
