//! SIGKILL. The page cache survives; `power_cut` takes that, too.

use anyhow::Result;

use super::{Context, Layer, Nemesis, Proof, counted};

pub const KILL: Nemesis = Nemesis {
    name: "kill",
    summary: "kill -9 of a minority",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(kill(context, context.minority())),
};

pub const KILL_ALL: Nemesis = Nemesis {
    name: "kill-all",
    summary: "kill -9 of all nodes at once",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(kill(context, context.shuffled())),
};

pub const KILL_LAST: Nemesis = Nemesis {
    name: "kill-last",
    summary: "kill -9 of always the same node, so that the others show what they leak",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(kill(context, vec![context.cluster.settings.nodes - 1])),
};

async fn kill(context: &Context<'_>, victims: Vec<usize>) -> Result<Proof> {
    let cluster = context.cluster;
    context.begin(&format!("kill {}", cluster.names(&victims)));
    let killed = cluster.kill(&victims)?;
    context.hold().await;
    cluster.start(&victims).await?;
    Ok(counted(&killed, "processes ended by SIGKILL"))
}
