//! Syncs that fail, and lose their data. The node may stop; the remedy is to restart it.

use anyhow::Result;

use super::{Context, Layer, Need, Nemesis, Proof, counted, power_cut};
use crate::shim::Word;

pub const FSYNC_FAILURE: Nemesis = Nemesis {
    name: "fsync-failure",
    summary: "syncs fail with EIO on a minority, and the unsynced data is lost",
    layer: Layer::Processes,
    needs: &[Need::Shim],
    inject: |context| Box::pin(fail(context)),
};

async fn fail(context: &Context<'_>) -> Result<Proof> {
    let (cluster, victims) = (context.cluster, context.minority());
    context.begin(&format!("syncs fail on {}", cluster.names(&victims)));
    for slot in &victims {
        cluster.nodes[*slot].shim()?.set(Word::FailSyncs, 1)?;
    }
    context.hold().await;
    let mut failed = 0;
    for slot in &victims {
        let node = &cluster.nodes[*slot];
        node.kill();
        let shim = node.shim()?;
        shim.set(Word::FailSyncs, 0)?;
        failed += shim.take(Word::FailedSyncs)?;
        power_cut::damage_tails(context, shim, power_cut::lose)?;
    }
    cluster.start(&victims).await?;
    Ok(counted(&failed, "syncs failed"))
}
