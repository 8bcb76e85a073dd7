//! The procedures of docs/guides/operations.

use anyhow::{Result, ensure};
use engram_client::types as v1;

use super::Cluster;

/// Entries by which a healthy replica may trail its primary.
const LAG_MAX: u64 = 64;

impl Cluster {
    /// Waits until all members are alive, no replica moves, and all replicas serve and keep up.
    pub async fn wait_healthy(&self) -> Result<()> {
        self.wait_for("a healthy cluster", async || {
            let listed = self.admin.nodes().await?;
            for slot in self.members() {
                let node = &self.nodes[slot];
                let mut entries = listed.iter().filter(|it| Some(it.id) == node.id.get());
                let is_alive = entries.any(|it| it.liveness() == v1::node::Liveness::Alive);
                ensure!(is_alive, "{} is not alive", node.name);
            }
            let moves = self.admin.moves().await?;
            ensure!(moves.is_empty(), "replicas are moving: {moves:?}");
            let partitions = self.admin.partitions(None).await?;
            partitions.iter().try_for_each(check_partition)
        })
        .await
    }

    pub async fn set_state(&self, node: u64, state: v1::NodeState) -> Result<()> {
        let request = v1::SetNodeStateRequest {
            node,
            state: state.into(),
            ..Default::default()
        };
        let what = format!("node {node} to be set to {state:?}");
        self.wait_for(&what, async || {
            let answer = self.admin.set_node_state(request).await?;
            ensure!(answer.done, "blocked: {:?}", answer.blocked);
            Ok(())
        })
        .await
    }

    /// The cluster's entry for a node, if it has one.
    pub async fn listed(&self, node: u64) -> Result<Option<v1::Node>> {
        let listed = self.admin.nodes().await?;
        Ok(listed.into_iter().find(|it| it.id == node))
    }

    /// One step of a rolling restart.
    pub async fn restart_gracefully(&self, slot: usize) -> Result<()> {
        let node = &self.nodes[slot];
        let id = node.member_id()?;
        self.set_state(id, v1::NodeState::Maintenance).await?;
        self.wait_without_primaries(id).await?;
        self.stop(slot).await?;
        self.start(&[slot]).await?;
        self.set_state(id, v1::NodeState::Active).await?;
        self.wait_healthy().await
    }

    pub async fn wait_without_primaries(&self, node: u64) -> Result<()> {
        let what = format!("node {node} to hand over its primaries");
        self.wait_for(&what, async || {
            let partitions = self.admin.partitions(None).await?;
            let left = partitions.iter().filter(|it| it.primary == node).count();
            ensure!(left == 0, "it has {left}");
            Ok(())
        })
        .await
    }

    /// Replaces a node whose data is beyond repair by a new one at the same address.
    pub async fn replace(&self, slot: usize) -> Result<()> {
        let old = self.nodes[slot].member_id()?;
        self.nodes[slot].erase()?;
        self.start(&[slot]).await?;
        self.set_state(old, v1::NodeState::Leaving).await
    }
}

fn check_partition(partition: &v1::Partition) -> Result<()> {
    let id = partition.id;
    ensure!(partition.primary != 0, "partition {id} has no primary");
    let newest = partition.replicas.iter().map(|it| it.sequence).max();
    for replica in &partition.replicas {
        let lag = newest.unwrap_or(0) - replica.sequence;
        ensure!(
            replica.reachable && replica.stopped.is_empty() && lag <= LAG_MAX,
            "partition {id} on node {}: reachable {}, {lag} behind, stopped {:?}",
            replica.node,
            replica.reachable,
            replica.stopped
        );
    }
    Ok(())
}
