//! Online splits: the space of some workload gets more partitions.

use anyhow::{Context as _, Result, ensure};
use engram_client::types as v1;

use super::{Context, Layer, Nemesis, Proof};

pub const SPLIT: Nemesis = Nemesis {
    name: "split",
    summary: "a space is split into more partitions",
    layer: Layer::Administration,
    needs: &[],
    inject: |context| Box::pin(split(context)),
};

async fn split(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    context.begin("split");
    let started = cluster.wait_for("the start of a split", async || start(context).await);
    let (name, before, wanted) = started.await?;
    let ended = async || {
        let have = cluster.admin.split_progress(&name).await?.partitions;
        ensure!(have >= wanted, "{name} has {have} of {wanted} partitions");
        // An attempt whose answer was lost may have started in another space.
        for space in spaces(context).await? {
            let progress = cluster.admin.split_progress(&space).await?;
            let is_over = progress.partitions == progress.target_partitions;
            ensure!(
                is_over && progress.draining_nodes.is_empty(),
                "{space}: {progress:?}"
            );
        }
        Ok(have)
    };
    let have = cluster.wait_for("the end of a split", ended).await?;
    Ok(Some(format!(
        "space {name} went from {before} to {have} partitions"
    )))
}

/// Each attempt draws its space, because one that is being merged refuses. Returns the name, and the
/// partitions before and after.
async fn start(context: &Context<'_>) -> Result<(String, u32, u32)> {
    let admin = &context.cluster.admin;
    let spaces = spaces(context).await?;
    let name = context.choose(&spaces).context("no space")?.clone();
    let before = admin.split_progress(&name).await?.partitions;
    let partitions = before + context.random(1..4) as u32;
    let request = v1::SplitSpaceRequest {
        name: name.clone(),
        partitions,
        ..Default::default()
    };
    admin.split_space(request).await?;
    Ok((name, before, partitions))
}

/// The spaces of the workloads. Branches are split with them.
pub(super) async fn spaces(context: &Context<'_>) -> Result<Vec<String>> {
    let cluster = context.cluster;
    let names = cluster.admin.list_spaces().await?.into_iter();
    let names = names.map(|space| space.name);
    Ok(names
        .filter(|name| cluster.settings.workloads.contains(name))
        .collect())
}
