//! Slow links between all nodes.

use std::time::Duration;

use anyhow::Result;

use super::{Context, Layer, Need, Nemesis, Proof, counted};
use crate::links::Streams;

pub const DELAY: Nemesis = Nemesis {
    name: "delay",
    summary: "20 to 300 ms of delay on every link",
    layer: Layer::Network,
    needs: &[Need::Delay],
    inject: |context| Box::pin(delay(context)),
};

async fn delay(context: &Context<'_>) -> Result<Proof> {
    let network = &context.cluster.network;
    let delay = Duration::from_millis(context.random(20..301));
    context.begin(&format!("delay of {delay:?}"));
    network.delay(delay).await?;
    context.hold().await;
    let delayed = network.heal(Streams::Resume).await?;
    Ok(counted(&delayed, "packets delayed"))
}
