//! The processor time of all nodes together for one call, and its latency, by the size of the cluster.

use std::time::Duration;

use engram_benches::latency::{Latencies, Percentiles};
use engram_benches::program::Nodes;
use engram_benches::report::Figure;
use engram_client::SpaceClient;
use engram_cluster::seams::Seams;

use crate::data::{RESULTS, WordNet, spread};
use crate::{Args, spent, start};

const SIZES: [usize; 3] = [1, 3, 9];
/// The clusters take turns, so that all meet the machine in the same state.
const TURNS: u64 = 8;
const TURN_CALLS: u64 = 500;
/// After the first turn, which has the arrays built and does not count.
const WARM_UP_PAUSE: Duration = Duration::from_secs(2);

struct Cost {
    millis: f64,
    latency: Percentiles,
    /// Of what the calls returned.
    mean: f64,
}

async fn costs(
    clusters: &[(Nodes, SpaceClient)],
    seams: &Seams,
    call: impl AsyncFn(&SpaceClient, u64) -> anyhow::Result<u64>,
) -> anyhow::Result<Vec<Cost>> {
    let mut sums = Vec::new();
    for (_, space) in clusters {
        for number in 0..TURN_CALLS {
            call(space, TURNS * TURN_CALLS + number).await?;
        }
        sums.push((0.0, Latencies::new()?, 0));
    }
    seams.clock.sleep(WARM_UP_PAUSE).await;
    for turn in 0..TURNS {
        for ((nodes, space), (seconds, latencies, sum)) in clusters.iter().zip(&mut sums) {
            *seconds -= spent(nodes)?.iter().sum::<f64>();
            for number in turn * TURN_CALLS..(turn + 1) * TURN_CALLS {
                let began = seams.clock.monotonic();
                *sum += call(space, number).await?;
                latencies.record(seams.clock.monotonic() - began);
            }
            *seconds += spent(nodes)?.iter().sum::<f64>();
        }
    }
    let calls = (TURNS * TURN_CALLS) as f64;
    let cost = |(seconds, latencies, sum): (f64, Latencies, u64)| Cost {
        millis: seconds * 1e3 / calls,
        latency: latencies.percentiles(),
        mean: sum as f64 / calls,
    };
    Ok(sums.into_iter().map(cost).collect())
}

pub async fn measure(args: &Args, wordnet: &WordNet, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let (mut clusters, mut figures) = (Vec::new(), Vec::new());
    for count in SIZES {
        let nodes = start(args, count, seams).await?;
        let space = wordnet.graph.load(&nodes, count, false, seams).await?;
        clusters.push((nodes, space));
    }
    let one_spread =
        async |space: &SpaceClient, number| spread(space, &wordnet.memory(number).0.id).await;
    let one_recall =
        async |space: &SpaceClient, number| Ok(wordnet.recall(space, number).await? as u64);
    let spreads = costs(&clusters, seams, one_spread).await?;
    let recalls = costs(&clusters, seams, one_recall).await?;
    clusters
        .into_iter()
        .try_for_each(|(nodes, _)| nodes.end())?;
    for (count, (spread, recall)) in SIZES.into_iter().zip(spreads.iter().zip(&recalls)) {
        let found = format!("recall@10 {:.3}", recall.mean / RESULTS as f64);
        let activated = format!("{:.0} activated", spread.mean);
        for (name, cost, result) in [("Spread", spread, activated), ("Recall", recall, found)] {
            let Percentiles { p50_ms, p99_ms, .. } = cost.latency;
            figures.push(Figure::new(
                format!("{name}, cluster of {count}: processor time, ms"),
                cost.millis,
                format!("p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, {result}"),
            ));
        }
    }
    let ratio = |name: &str, costs: &[Cost]| {
        let name = format!("{name}: processor time, 9 nodes / 1");
        Figure::time_ratio(name, costs[2].millis, costs[0].millis)
    };
    let (one, three) = (&spreads[0].latency, &spreads[1].latency);
    figures.extend([
        ratio("Spread", &spreads).at_most(8.0),
        ratio("Recall", &recalls).at_most(4.0),
        Figure::time_ratio("Spread: p50, 3 nodes / 1", three.p50_ms, one.p50_ms).at_most(3.0),
        Figure::new("Spread: p99 on 3 nodes, ms", three.p99_ms, "").at_most(10.0),
    ]);
    Ok(figures)
}
