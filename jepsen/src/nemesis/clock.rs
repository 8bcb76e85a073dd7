//! Jumps of the wall clock, inside the nodes' processes only.

use anyhow::Result;

use super::{Context, Layer, Need, Nemesis, Proof, counted};
use crate::shim::Word;

pub const CLOCK: Nemesis = Nemesis {
    name: "clock",
    summary: "wall clocks jump forward or back by 1 s to 18 h, and return",
    layer: Layer::Clock,
    needs: &[Need::Shim],
    inject: |context| Box::pin(jump(context)),
};

async fn jump(context: &Context<'_>) -> Result<Proof> {
    let mut victims = context.shuffled();
    victims.truncate(context.random(1..victims.len() as u64 + 1) as usize);
    let mut jumps = Vec::new();
    for slot in victims {
        let sign = 1 - 2 * context.random(0..2) as i64;
        jumps.push((&context.cluster.nodes[slot], sign << context.random(0..17)));
    }
    let described = jumps
        .iter()
        .map(|(node, by)| format!("{} {by:+} s", node.name));
    context.begin(&described.collect::<Vec<_>>().join(", "));
    for (node, seconds) in &jumps {
        node.shim()?.set(Word::ClockOffsetSeconds, *seconds)?;
    }
    context.hold().await;
    let mut readings = 0;
    for (node, _) in jumps {
        node.shim()?.set(Word::ClockOffsetSeconds, 0)?;
        readings += node.shim()?.take(Word::ShiftedReadings)?;
    }
    Ok(counted(&readings, "clock readings shifted"))
}
