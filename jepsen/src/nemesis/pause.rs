//! SIGSTOP: a paused primary still believes that it leads when it resumes.

use anyhow::Result;
use rustix::process::Signal;

use super::{Context, Layer, Nemesis, Proof, counted};

pub const PAUSE: Nemesis = Nemesis {
    name: "pause",
    summary: "SIGSTOP and SIGCONT of a minority",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(pause(context)),
};

async fn pause(context: &Context<'_>) -> Result<Proof> {
    let (cluster, victims) = (context.cluster, context.minority());
    context.begin(&format!("pause {}", cluster.names(&victims)));
    let nodes = || victims.iter().map(|slot| &cluster.nodes[*slot]);
    nodes().try_for_each(|node| node.signal(Signal::STOP))?;
    context.hold().await;
    let paused = nodes().filter(|node| node.is_paused()).count();
    nodes().try_for_each(|node| node.signal(Signal::CONT))?;
    Ok(counted(&paused, "processes in the stopped state"))
}
