//! Keeps a node from converting its directory beside a peer that still runs 0.4 or earlier.

use std::time::Duration;

use futures::future::join_all;

use super::MigrationError;
use crate::control::ClusterMap;
use crate::control::identity::ClusterMember;
use crate::seams::Seams;
use crate::transport::Peers;

/// A peer that is starting too may have bound its port, and does not answer yet.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

pub(super) async fn refuse(
    seams: &Seams,
    map: &ClusterMap,
    local: ClusterMember,
) -> Result<(), MigrationError> {
    let peers = &Peers::new(seams.clone(), local.node, Some(local.cluster.0));
    let others = map.nodes.values().filter(|it| it.id != local.node);
    let probes = others.map(|node| async move {
        peers.set_address(node.id, node.peer_address.clone());
        let is_old = seams.timeout(ANSWER_WAIT, peers.runs_old_release(node.id));
        matches!(is_old.await, Ok(true)).then_some(node)
    });
    match join_all(probes).await.into_iter().flatten().next() {
        Some(node) => Err(MigrationError::OldPeer {
            node: node.id,
            address: node.peer_address.clone(),
        }),
        None => Ok(()),
    }
}
