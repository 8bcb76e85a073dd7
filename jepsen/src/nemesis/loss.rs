//! Lossy links between all nodes.

use anyhow::Result;

use super::{Context, Layer, Nemesis, Proof, counted};
use crate::links::Streams;

pub const LOSS: Nemesis = Nemesis {
    name: "loss",
    summary: "5 to 30% packet loss on every link",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(loss(context)),
};

async fn loss(context: &Context<'_>) -> Result<Proof> {
    let network = &context.cluster.network;
    let percent = context.random(5..31) as u8;
    context.begin(&format!("loss of {percent}%"));
    network.lose(percent).await?;
    context.hold().await;
    let lost = network.heal(Streams::Resume).await?;
    Ok(counted(&lost, "packets lost"))
}
