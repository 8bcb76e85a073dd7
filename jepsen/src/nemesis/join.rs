//! The cluster grows by one node and shrinks again.

use anyhow::{Context as _, Result, ensure};
use engram_client::types as v1;

use super::{Context, Layer, Nemesis, Proof, counted};

pub const JOIN: Nemesis = Nemesis {
    name: "join",
    summary: "a node joins, gets replicas by rebalancing, and is decommissioned",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(join(context)),
};

async fn join(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let node = &cluster.nodes[cluster.spare()];
    context.begin(&format!("{} joins and leaves", node.name));
    cluster.start(&[cluster.spare()]).await?;
    cluster.wait_healthy().await?;
    let id = node.member_id()?;
    let rebalance = async || {
        let request = v1::RebalanceRequest::default();
        Ok(cluster.admin.rebalance(request).await?)
    };
    cluster.wait_for("a rebalance", rebalance).await?;
    cluster.wait_healthy().await?;
    let listed = async || cluster.listed(id).await?.context("it is not listed");
    let replicas = cluster.wait_for("the new node", listed).await?.replicas;
    context.hold().await;
    cluster.set_state(id, v1::NodeState::Leaving).await?;
    let left = async || {
        let listed = cluster.listed(id).await?;
        ensure!(listed.is_none(), "it is still listed: {listed:?}");
        Ok(())
    };
    cluster.wait_for("the decommission", left).await?;
    node.erase()?;
    Ok(counted(&replicas, "replicas moved there and back"))
}
