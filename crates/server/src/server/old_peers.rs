//! Keeps a node of a cluster of 0.4 or earlier from starting beside a peer that still runs such a release.
//!
//! What must hold: it comes before any group opens, so the old release can still use the directory.

use std::time::Duration;

use engram_cluster::control::ClusterMap;
use engram_cluster::seams::Seams;
use engram_cluster::transport::Peers;
use engram_core::types::{NodeId, Release};
use futures::future::join_all;

use super::ServerError;

/// A peer that is starting too has bound its port, and does not answer yet.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

pub async fn refuse_old_peers(
    seams: &Seams,
    peers: &Peers,
    map: &ClusterMap,
    local: NodeId,
) -> Result<(), ServerError> {
    let others = map.nodes.values();
    let others = others.filter(|it| it.id != local && map.release < Release::OLDEST_RUNNING);
    let probes = others.map(|node| async move {
        let is_old = seams
            .timeout(ANSWER_WAIT, peers.runs_old_release(node.id))
            .await;
        matches!(is_old, Ok(true)).then_some(node)
    });
    match join_all(probes).await.into_iter().flatten().next() {
        Some(node) => Err(ServerError::OldPeer {
            node: node.id,
            address: node.peer_address.clone(),
        }),
        None => Ok(()),
    }
}
