//! Read replicas come and go, and partitions split by themselves.

use anyhow::{Context as _, Result, ensure};
use engram_client::{SpaceClient, types as v1};

use super::{Context, Layer, Need, Nemesis, Proof, split};

/// The least that a cluster accepts.
const SPLIT_BYTES: u64 = 1 << 20;
/// Memories that take a space over that size for each of its partitions, and how large each is.
const BALLAST: usize = 96;
const BALLAST_BYTES: usize = 16 << 10;

pub const READ_REPLICAS: Nemesis = Nemesis {
    name: "read-replicas",
    summary: "a space gets read replicas, or loses them",
    layer: Layer::Administration,
    needs: &[Need::SpareNode],
    inject: |context| Box::pin(change_read_replicas(context)),
};

pub const AUTO_SPLIT: Nemesis = Nemesis {
    name: "auto-split",
    summary: "the space of the workload `scopes` grows until a partition splits by itself",
    layer: Layer::Administration,
    needs: &[],
    inject: |context| Box::pin(grow(context)),
};

async fn set(
    context: &Context<'_>,
    space: &SpaceClient,
    request: v1::SetScalingRequest,
) -> Result<v1::Layout> {
    let set = async || Ok(space.set_scaling(request.clone()).await?);
    context.cluster.wait_for("a change of settings", set).await
}

async fn change_read_replicas(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let spaces = cluster.wait_for("the spaces", async || split::spaces(context).await);
    let spaces = spaces.await?;
    let space = (cluster.admin).space(context.choose(&spaces).context("no space")?);
    let layout = async || Ok(space.layout().await?);
    let had_none = cluster.wait_for("a layout", layout).await?.read_replicas == 0;
    let what = format!("read replicas of {}: {had_none}", space.name());
    context.begin(&what);
    let request = v1::SetScalingRequest {
        read_replicas: Some(if had_none { u32::MAX } else { 0 }),
        ..Default::default()
    };
    set(context, &space, request).await?;
    let follows = async || {
        let partitions = space.layout().await?.partitions;
        let readers: usize = partitions.iter().map(|it| it.read_replicas.len()).sum();
        ensure!((readers > 0) == had_none, "{readers} serve");
        Ok(readers)
    };
    let readers = cluster.wait_for(&what, follows).await?;
    Ok(Some(format!("{readers} read replicas serve")))
}

/// The ballast is in scopes that the workload does not use.
async fn grow(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let has_space = cluster.settings.workloads.iter().any(|it| it == "scopes");
    ensure!(has_space, "it needs the workload `scopes`");
    let space = cluster.admin.space("scopes");
    context.begin("ballast");
    let request = v1::SetScalingRequest {
        split_bytes: Some(SPLIT_BYTES),
        ..Default::default()
    };
    let before = set(context, &space, request).await?.partitions.len();
    for number in 0..BALLAST * before {
        let scope = space.scope(&format!("ballast-{number}"));
        let memory = v1::Memory {
            id: "ballast".into(),
            content: "b".repeat(BALLAST_BYTES),
            ..Default::default()
        };
        let store = async || Ok(scope.remember(memory.clone()).await?);
        cluster.wait_for("a write", store).await?;
    }
    let has_split = async || {
        let progress = cluster.admin.split_progress(space.name()).await?;
        let have = progress.partitions;
        let is_over = have == progress.target_partitions && progress.draining_nodes.is_empty();
        ensure!(have as usize > before && is_over, "{progress:?}");
        Ok(have)
    };
    let have = cluster.wait_for("an automatic split", has_split).await?;
    // Partitions that are still too large would go on splitting during the final reads.
    let request = v1::SetScalingRequest {
        split_bytes: Some(0),
        ..Default::default()
    };
    set(context, &space, request).await?;
    Ok(Some(format!("it went from {before} to {have} partitions")))
}
