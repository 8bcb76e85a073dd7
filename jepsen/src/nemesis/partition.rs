//! Network partitions of several shapes. Packets vanish; no connection is closed.

use anyhow::Result;

use super::{Context, Layer, Nemesis, Proof, counted};
use crate::links::{Streams, Way};

/// Cuts in one round of flapping.
const FLAPS: usize = 5;
/// Range of the length of a flap, in milliseconds: around the election timeout.
const FLAP_MILLIS: std::ops::Range<u64> = 200..1_500;

pub const HALVES: Nemesis = Nemesis {
    name: "partition-halves",
    summary: "a majority and a minority",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(halves(context)),
};

pub const ONE: Nemesis = Nemesis {
    name: "partition-one",
    summary: "one node is isolated",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(one(context)),
};

pub const ONE_WAY: Nemesis = Nemesis {
    name: "partition-one-way",
    summary: "one node can only send, or only receive",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(one_way(context)),
};

pub const BRIDGE: Nemesis = Nemesis {
    name: "partition-bridge",
    summary: "two sides that both reach one node",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(bridge(context)),
};

pub const FLAPPING: Nemesis = Nemesis {
    name: "partition-flapping",
    summary: "one node's links fail and return every second or so",
    layer: Layer::Network,
    needs: &[],
    inject: |context| Box::pin(flapping(context)),
};

async fn halves(context: &Context<'_>) -> Result<Proof> {
    let members = context.shuffled();
    let (one, other) = members.split_at(members.len() / 2);
    begin(context, (one, "|", other), one);
    cut(context, &both_ways(one, other)).await
}

async fn one(context: &Context<'_>) -> Result<Proof> {
    let (victim, others) = single_out(context);
    begin(context, (&victim, "|", &others), &victim);
    cut(context, &both_ways(&victim, &others)).await
}

async fn one_way(context: &Context<'_>) -> Result<Proof> {
    let (mut from, mut to) = single_out(context);
    let victim = from.clone();
    if context.round() % 2 == 1 {
        (from, to) = (to, from);
    }
    begin(context, (&from, "cannot send to", &to), &victim);
    cut(context, &ways(&from, &to)).await
}

async fn bridge(context: &Context<'_>) -> Result<Proof> {
    let members = context.shuffled();
    let (middle, sides) = members.split_at(1);
    let (one, other) = sides.split_at(sides.len() / 2);
    let link = format!("| {} |", context.cluster.names(middle));
    begin(context, (one, &link, other), &[]);
    cut(context, &both_ways(one, other)).await
}

async fn flapping(context: &Context<'_>) -> Result<Proof> {
    let (cluster, (victim, others)) = (context.cluster, single_out(context));
    begin(context, (&victim, "flaps against", &others), &victim);
    let flap = || {
        cluster.sleep(std::time::Duration::from_millis(
            context.random(FLAP_MILLIS),
        ))
    };
    let mut blocked = 0;
    for number in 0..FLAPS {
        if number > 0 {
            flap().await;
        }
        cluster.network.cut(&both_ways(&victim, &others)).await?;
        flap().await;
        blocked += cluster.network.heal(Streams::Resume).await?;
    }
    Ok(counted(&blocked, "packets blocked"))
}

fn begin(context: &Context<'_>, (one, link, other): (&[usize], &str, &[usize]), cut_off: &[usize]) {
    let (one, other) = (context.cluster.names(one), context.cluster.names(other));
    context.begin_split(&format!("{one} {link} {other}"), cut_off);
}

async fn cut(context: &Context<'_>, ways: &[Way]) -> Result<Proof> {
    let network = &context.cluster.network;
    network.cut(ways).await?;
    context.hold().await;
    let streams = match context.random(0..2) {
        0 => Streams::Resume,
        _ => Streams::StayDead,
    };
    Ok(counted(&network.heal(streams).await?, "packets blocked"))
}

fn single_out(context: &Context<'_>) -> (Vec<usize>, Vec<usize>) {
    let victim = context.victim();
    let members = context.cluster.members().into_iter();
    members.partition(|slot| *slot == victim)
}

fn ways(senders: &[usize], receivers: &[usize]) -> Vec<Way> {
    let from = |&from: &usize| receivers.iter().map(move |&to| Way { from, to });
    senders.iter().flat_map(from).collect()
}

fn both_ways(one: &[usize], other: &[usize]) -> Vec<Way> {
    [ways(one, other), ways(other, one)].concat()
}
