//! Finds a way to a node that has become silent: its own link if that works, else a detour through a third node.
//!
//! What must hold: a detour is taken only when it has answered and the link has not, so a node that is merely busy keeps
//! its link. A detour ends as soon as the link answers again.

use std::time::Duration;

use engram_core::planted;
use engram_core::types::NodeId;
use futures::future::select_ok;
use tokio::sync::Notify;

use super::Heartbeats;
use crate::transport::Way;

/// How long a probe may take.
const PROBE_WAIT: Duration = Duration::from_secs(2);
/// How long the link is probed alone.
const HEAD_START: Duration = Duration::from_millis(400);
/// Between two searches for the same node.
const SEARCH_PAUSE: Duration = Duration::from_millis(400);
/// The detours that one search probes. Later searches take turns among the others.
const DETOURS_MAX: usize = 4;

impl Heartbeats {
    /// Searches whenever `wanted` says so.
    pub(super) async fn find_ways(&self, node: NodeId, wanted: &Notify) {
        for search in 0..usize::MAX {
            wanted.notified().await;
            if let Some(way) = self.search(node, search).await {
                self.take_way(node, way);
            }
            self.shared.seams.clock.sleep(SEARCH_PAUSE).await;
        }
    }

    /// The first way that answers.
    async fn search(&self, node: NodeId, search: usize) -> Option<Way> {
        let (seams, peers) = (&self.shared.seams, self.shared.consensus.peers());
        let mut thirds: Vec<NodeId> = Vec::new();
        if !self.is_alive(node) {
            thirds.extend(self.shared.watches.lock().keys().filter(|it| **it != node));
            thirds.retain(|it| self.is_alive(*it) && peers.way(*it) == Way::Direct);
        }
        let turn = search * DETOURS_MAX % thirds.len().max(1);
        thirds.rotate_left(turn);
        let detours = thirds.into_iter().take(DETOURS_MAX).map(Way::Through);
        let probes = [Way::Direct].into_iter().chain(detours).map(|way| {
            Box::pin(async move {
                if way != Way::Direct {
                    seams.clock.sleep(HEAD_START).await;
                }
                peers.probe(node, way).await.map(|()| way)
            })
        });
        let first = seams.timeout(PROBE_WAIT, select_ok(probes)).await;
        Some(first.ok()?.ok()?.0)
    }

    fn take_way(&self, node: NodeId, way: Way) {
        let (consensus, is_alive) = (&self.shared.consensus, self.is_alive(node));
        let peers = consensus.peers();
        if way == peers.way(node) || (is_alive && way != Way::Direct) {
            return;
        }
        if way == Way::Direct && planted!("detour-outlasts-cut") {
            return;
        }
        match way {
            Way::Direct => tracing::info!(peer = node.0, "the link works again"),
            Way::Through(third) => tracing::warn!(
                peer = node.0,
                through = third.0,
                "the link is cut: taking a detour"
            ),
        }
        peers.set_way(node, way);
        match is_alive || planted!("detour-keeps-connections") {
            true => consensus.link(node).reopen(),
            false => peers.abandon_connections(node),
        }
    }
}
