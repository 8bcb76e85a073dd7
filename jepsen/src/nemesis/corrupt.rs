//! Silent corruption: one node's replicas gain a record that no log wrote, behind valid checksums.
//!
//! No command follows; background verification has to rebuild them. The record is a pending removal
//! of a memory that does not exist. No read shows it, so every checker keeps its usual promises.

use std::path::Path;

use anyhow::{Result, ensure};
use engram_client::types::verification_event::Kind;
use engram_core::keys;
use engram_core::storage::{Batch, Durability, Family, RocksOptions, RocksStorage, Storage as _};
use engram_core::types::{MemoryHash, PartitionId};

use super::{Context, Layer, Nemesis, Proof};
use crate::cluster::Cluster;

pub const CORRUPT: Nemesis = Nemesis {
    name: "corrupt",
    summary: "a stray record in one node's replicas, which background verification must repair",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(corrupt(context)),
};

async fn corrupt(context: &Context<'_>) -> Result<Proof> {
    let (cluster, victim) = (context.cluster, context.victim());
    let node = &cluster.nodes[victim];
    let id = node.member_id()?;
    let list = async || partitions_on(cluster, id).await;
    let partitions = cluster.wait_for("the partitions", list).await?;
    if partitions.is_empty() {
        return Ok(None);
    }
    context.begin(&format!("corrupt the replicas on {}", node.name));
    cluster.kill(&[victim])?;
    add_stray_records(&node.data, &partitions)?;
    cluster.start(&[victim]).await?;
    let rebuilt = async || {
        let events = cluster.admin.status().await?.verification_events;
        let rebuilt = events.iter();
        let rebuilt = rebuilt.filter(|it| it.node == id && it.kind() == Kind::Rebuilt);
        let rebuilt: Vec<u64> = rebuilt.map(|it| it.partition).collect();
        // One rebuild mends all partitions of a group, and one may have moved away.
        let all = cluster.admin.partitions(None).await?;
        let here = all.iter();
        let here = here.filter(|it| it.replicas.iter().any(|replica| replica.node == id));
        for wrong in here.filter(|it| partitions.contains(&it.id)) {
            let mut of_group = all.iter().filter(|it| it.group == wrong.group);
            let is_rebuilt = of_group.any(|it| rebuilt.contains(&it.id));
            ensure!(is_rebuilt, "partition {} is not rebuilt", wrong.id);
        }
        Ok(())
    };
    // The `replicas` checker reports what stays corrupt.
    let outcome = match cluster.wait_for("the rebuilds", rebuilt).await {
        Ok(()) => "all were rebuilt".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    cluster.wait_healthy().await?;
    let count = partitions.len();
    Ok(Some(format!("{count} replicas corrupted; {outcome}")))
}

/// Without those of branches, which come and go.
async fn partitions_on(cluster: &Cluster, node: u64) -> Result<Vec<u64>> {
    let spaces = cluster.admin.list_spaces().await?;
    let mut partitions = cluster.admin.partitions(None).await?;
    partitions.retain(|it| {
        spaces.iter().any(|space| space.name == it.space)
            && it.replicas.iter().any(|replica| replica.node == node)
    });
    Ok(partitions.iter().map(|it| it.id).collect())
}

fn add_stray_records(data: &Path, partitions: &[u64]) -> Result<()> {
    let store = RocksStorage::open(&data.join("store"), RocksOptions::default())?;
    let mut batch = Batch::new();
    for partition in partitions {
        let key = keys::source_removals(PartitionId(*partition), MemoryHash([0xa5; 16]));
        batch.put(Family::Edges, key, keys::encode(&Vec::<u8>::new()));
    }
    Ok(store.write(batch, Durability::Sync)?)
}
