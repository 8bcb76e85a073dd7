//! A rolling upgrade from the previous release. Later rounds restart the upgraded cluster.

use anyhow::{Result, ensure};
use engram_client::types as v1;

use super::{Context, Layer, Need, Nemesis, Proof, restart};

pub const UPGRADE: Nemesis = Nemesis {
    name: "upgrade",
    summary: "rolling upgrade from --old-binary, then rolling restarts",
    layer: Layer::Processes,
    needs: &[Need::OldBinary],
    inject: |context| Box::pin(upgrade(context)),
};

async fn upgrade(context: &Context<'_>) -> Result<Proof> {
    if context.round() > 0 {
        return restart::restart(context).await;
    }
    let (cluster, order) = (context.cluster, context.shuffled());
    let status = async || Ok(cluster.admin.status().await?);
    let before = cluster.wait_for("the status", status).await?.release;
    context.begin(&format!("upgrade {}", cluster.names(&order)));
    for slot in order {
        cluster.restart_gracefully(slot).await?;
        // The workloads meet every mix of releases.
        context.rest().await;
    }
    let finish = async || {
        let request = v1::FinishUpgradeRequest::default();
        let after = cluster.admin.finish_upgrade(request).await?.after;
        ensure!(after != before, "the cluster stays at release {before}");
        Ok(after)
    };
    let after = cluster.wait_for("the upgrade to finish", finish).await?;
    Ok(Some(format!("the release went from {before} to {after}")))
}
