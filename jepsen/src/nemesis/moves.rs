//! Moves of single replicas. A spare node joins beforehand, so that there is always a target.

use anyhow::{Context as _, Result, ensure};
use engram_client::types as v1;

use super::{Context, Layer, Need, Nemesis, Proof};

pub const MOVE: Nemesis = Nemesis {
    name: "move",
    summary: "a replica moves to another node",
    layer: Layer::Administration,
    needs: &[Need::SpareNode],
    inject: |context| Box::pin(move_replica(context)),
};

async fn move_replica(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let request = cluster.wait_for("a plan", async || plan(context).await);
    let request = request.await?;
    let (id, from, to) = (request.partition, request.from, request.to);
    context.begin(&format!("partition {id} from node {from} to node {to}"));
    let moved = async || {
        ensure!(cluster.admin.moves().await?.is_empty(), "it is under way");
        let partitions = cluster.admin.partitions(None).await?;
        let partition = partitions.iter().find(|it| it.id == id);
        let hosts = hosts(partition.context("the partition is not listed")?);
        if !hosts.contains(&to) {
            // Also after a move that another fault has called off.
            cluster.admin.move_replica(request).await?;
        }
        ensure!(!hosts.contains(&from), "the replicas are on {hosts:?}");
        Ok(hosts)
    };
    let hosts = cluster.wait_for("the move", moved).await?;
    Ok(Some(format!("the replicas are on nodes {hosts:?}")))
}

async fn plan(context: &Context<'_>) -> Result<v1::MoveReplicaRequest> {
    let cluster = context.cluster;
    ensure!(cluster.admin.moves().await?.is_empty(), "a move is running");
    let partitions = cluster.admin.partitions(None).await?;
    let partition = context.choose(&partitions).context("no partition")?;
    let hosts = hosts(partition);
    let members = context.shuffled().into_iter();
    let mut ids = members.filter_map(|slot| cluster.nodes[slot].id.get());
    Ok(v1::MoveReplicaRequest {
        partition: partition.id,
        from: *context.choose(&hosts).context("no replica")?,
        to: ids.find(|id| !hosts.contains(id)).context("no target")?,
        dry_run: false,
    })
}

fn hosts(partition: &v1::Partition) -> Vec<u64> {
    partition.replicas.iter().map(|it| it.node).collect()
}
