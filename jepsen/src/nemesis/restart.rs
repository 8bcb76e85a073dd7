//! The rolling restart of docs/guides/operations/upgrading.md.

use anyhow::Result;

use super::{Context, Layer, Nemesis, Proof, counted};

pub const RESTART: Nemesis = Nemesis {
    name: "restart",
    summary: "rolling restart: maintenance, SIGTERM and start of each node in turn",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(restart(context)),
};

pub(super) async fn restart(context: &Context<'_>) -> Result<Proof> {
    let (cluster, order) = (context.cluster, context.shuffled());
    context.begin(&format!("restart {}", cluster.names(&order)));
    for slot in &order {
        cluster.restart_gracefully(*slot).await?;
    }
    Ok(counted(&order.len(), "processes replaced"))
}
