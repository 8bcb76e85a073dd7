//! A full disk. The node may stop; the remedy is to free space and restart it.

use anyhow::Result;

use super::{Context, Layer, Need, Nemesis, Proof, counted};
use crate::shim::Word;

pub const DISK_FULL: Nemesis = Nemesis {
    name: "disk-full",
    summary: "writes fail with ENOSPC on one node",
    layer: Layer::Processes,
    needs: &[Need::Shim],
    inject: |context| Box::pin(fill(context)),
};

async fn fill(context: &Context<'_>) -> Result<Proof> {
    let (cluster, victim) = (context.cluster, context.victim());
    let node = &cluster.nodes[victim];
    let shim = node.shim()?;
    context.begin(&format!("the disk of {} is full", node.name));
    shim.set(Word::DiskFull, 1)?;
    context.hold().await;
    shim.set(Word::DiskFull, 0)?;
    // The node runs on with free space for a while, behind a write that failed.
    cluster.sleep(context.unit / 4).await;
    node.kill();
    cluster.start(&[victim]).await?;
    Ok(counted(&shim.take(Word::RefusedWrites)?, "writes refused"))
}
