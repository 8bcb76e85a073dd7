//! What must be there before the workloads begin: memories that edges join.

use std::time::Duration;

use engram_client::types as v1;

use super::{Actor, ONE, Remember, backup, counter, edges, history, set, spread, sync, text, walk};
use crate::invariant::{confidence, metric_of};
use crate::plan::{SpacePlan, WorkloadKind};

/// Pause between two attempts.
const PAUSE: Duration = Duration::from_millis(200);

/// How a space is asked for.
#[must_use]
pub fn request_of(space: &SpacePlan) -> v1::CreateSpaceRequest {
    // So slow that nothing fades within a run, unless the time of its evidence is lost.
    let law = v1::decay::Law::Exponential(v1::decay::Exponential {
        half_life_millis: u64::MAX,
    });
    let fades = space.dimension.is_multiple_of(2);
    // There, no replica's word alone is enough.
    let by_majority = [
        WorkloadKind::Counter,
        WorkloadKind::History,
        WorkloadKind::Sync,
    ]
    .map(WorkloadKind::name)
    .contains(&space.name.as_str());
    let embeds =
        space.name == WorkloadKind::Text.name() && space.dimension == text::EMBEDDED_DIMENSION;
    v1::CreateSpaceRequest {
        name: space.name.clone(),
        dimension: space.dimension,
        metric: v1::Metric::from(metric_of(space.dimension as usize)).into(),
        partitions: space.partitions,
        replicas: space.replicas,
        decay: fades.then_some(v1::Decay { law: Some(law) }),
        local_fallback: match by_majority {
            true => v1::LocalFallback::Unspecified.into(),
            false => v1::LocalFallback::Allowed.into(),
        },
        embedder: if embeds { text::EMBEDDERS[0] } else { "" }.to_owned(),
        if_not_exists: true,
        ..Default::default()
    }
}

/// Writes what a workload begins with: the share of one of several clients, by its place among them and
/// their number. Returns when all of it is acknowledged.
pub async fn prepare(mut actor: Actor, kind: WorkloadKind, share: (usize, usize)) {
    let space = kind.name();
    let (place, clients) = share;
    let ids: Vec<String> = match kind {
        WorkloadKind::Set => vec![set::ANCHOR.into()],
        WorkloadKind::Counter => (0..counter::COUNTERS)
            .map(counter::counter)
            .chain([counter::TARGET.into()])
            .collect(),
        WorkloadKind::Edges => (0..edges::ENDS).map(edges::end).collect(),
        WorkloadKind::Spread => (0..spread::MEMORIES).map(spread::memory).collect(),
        WorkloadKind::Backup => vec![backup::ANCHOR.into()],
        WorkloadKind::Walk => (0..walk::MEMORIES).map(walk::memory).collect(),
        WorkloadKind::History => (0..history::HUBS).map(history::hub).collect(),
        WorkloadKind::Sync => (0..sync::ANCHORS).map(sync::anchor).collect(),
        WorkloadKind::Register
        | WorkloadKind::Recall
        | WorkloadKind::Spaces
        | WorkloadKind::Edits
        | WorkloadKind::Text
        | WorkloadKind::Load => Vec::new(),
    };
    for id in ids.into_iter().skip(place).step_by(clients) {
        loop {
            let wanted = Remember {
                id: id.clone(),
                value: actor.fresh_value(),
                ..Remember::default()
            };
            if actor.remember(space, wanted).await.is_some() {
                break;
            }
            actor.clock.sleep(PAUSE).await;
        }
    }
    match kind {
        WorkloadKind::Spread => {
            let sources = (0..spread::MEMORIES).skip(place).step_by(clients);
            join(&mut actor, space, sources).await;
        }
        WorkloadKind::Walk => {
            let sources = (0..walk::MEMORIES).skip(place).step_by(clients);
            lay_ways(&mut actor, space, sources).await;
        }
        _ => {}
    }
}

async fn lay_ways(actor: &mut Actor, space: &str, sources: impl Iterator<Item = u32>) {
    for from in sources {
        for to in walk::ways(from) {
            while !walk::join(actor, space, &walk::memory(from), &to).await {
                actor.clock.sleep(PAUSE).await;
            }
        }
    }
}

/// A graph with cycles, hubs and memories that nothing leads to.
async fn join(actor: &mut Actor, space: &str, sources: impl Iterator<Item = u32>) {
    for from in sources {
        for step in 1..=spread::OUT_EDGES {
            let to = (from * 7 + step * step * 5) % (spread::MEMORIES * 3 / 4);
            let (from, to) = (spread::memory(from), spread::memory(to));
            let weight = ONE / u64::from(step);
            loop {
                let (edge, number) = actor.shared.next_contribution(space, &from, &to, "to");
                let amount = (weight, confidence(number));
                if actor.contribute(space, edge, amount, false).await {
                    break;
                }
                actor.clock.sleep(PAUSE).await;
            }
        }
    }
}
