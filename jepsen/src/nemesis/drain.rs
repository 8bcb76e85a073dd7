//! Draining a node, which hands its primaries over.

use anyhow::Result;
use engram_client::types as v1;

use super::{Context, Layer, Nemesis, Proof, counted};

pub const DRAIN: Nemesis = Nemesis {
    name: "drain",
    summary: "a node is drained and returned to service",
    layer: Layer::Administration,
    needs: &[],
    inject: |context| Box::pin(drain(context)),
};

async fn drain(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let node = &cluster.nodes[context.victim()];
    let id = node.member_id()?;
    let list = async || Ok(cluster.admin.partitions(None).await?);
    let partitions = cluster.wait_for("the partitions", list).await?;
    let primaries = partitions.iter().filter(|it| it.primary == id).count();
    context.begin(&format!("drain {}", node.name));
    cluster.set_state(id, v1::NodeState::Draining).await?;
    cluster.wait_without_primaries(id).await?;
    context.hold().await;
    cluster.set_state(id, v1::NodeState::Active).await?;
    Ok(counted(&primaries, "primaries handed over"))
}
