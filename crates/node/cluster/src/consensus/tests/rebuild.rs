//! A running replica is rebuilt only after it has handed over its leadership and its overlay.

use engram_core::types::NodeId;
use futures::future::join;

use super::GROUP;
use super::cluster::Cluster;
use crate::consensus::rebuild::RebuildError;

async fn rebuild(cluster: &Cluster, node: NodeId, is_taken: bool) -> Result<(), RebuildError> {
    let (consensus, spec) = (cluster.consensus(node), cluster.spec(false));
    let requested = consensus.request_rebuild(GROUP, cluster.others(node)[0]);
    let reconciler = async {
        let request = consensus.take_rebuild_request().expect("it was requested");
        let hand_over = async {
            assert!(consensus.why_stopped(GROUP).is_some());
            is_taken
        };
        consensus.rebuild_group(&spec, request, hand_over).await;
    };
    Box::pin(join(requested, reconciler)).await.0
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_is_rebuilt_only_when_another_replica_takes_its_overlay() {
    let cluster = Cluster::start(3).await;
    let node = cluster.leader().await;
    cluster.put(node, "a", "1").await.unwrap();
    let deletions = || cluster.consensus(node).inner().deletions.of(GROUP);

    let refused = rebuild(&cluster, node, false).await;
    assert!(matches!(refused, Err(RebuildError::Overlay)), "{refused:?}");
    assert_eq!(deletions(), 0);
    assert_eq!(cluster.consensus(node).why_stopped(GROUP), None);

    rebuild(&cluster, node, true).await.unwrap();
    assert_eq!(deletions(), 1);
    cluster
        .eventually("it is restored", || cluster.get(node, "a").is_some())
        .await;
    cluster.shutdown().await;
}
