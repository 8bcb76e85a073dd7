//! The rate of five nodes beside that of one, when each has the same share of a core.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::ensure;
use engram_benches::clients::load;
use engram_benches::program::Nodes;
use engram_benches::report::Figure;
use engram_benches::{rmat, spaces};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::wait::until;

use crate::data::{Graph, WordNet, spread};
use crate::shares::Shares;
use crate::{Args, Part, spent, start};

const NODES: usize = 5;
const TURNS: usize = 3;
const WARM_UP_SECONDS: u64 = 1;
/// The hubs that the end of a load has changed get new arrays only once spreads have read them often enough.
const WARM_UP_CALLS: u64 = 30;
/// A large spread holds much memory, and two of them keep a node busy.
const LARGE_CLIENTS: u64 = 2;

#[derive(Clone, Copy, Debug)]
enum Call {
    ScopedSearch,
    ScopedSpread,
    ScopedWrite,
    ReplicatedRecall,
    ReplicatedSpread,
    LargeSpread,
}

impl Call {
    fn name(self) -> &'static str {
        match self {
            Self::ScopedSearch => "Search in a scope",
            Self::ScopedSpread => "Spread in a scope",
            Self::ScopedWrite => "Write in a scope",
            Self::ReplicatedRecall => "Recall with read replicas",
            Self::ReplicatedSpread => "Spread with read replicas",
            Self::LargeSpread => "Memories activated by large spreads",
        }
    }

    /// Returns 1, or the memories that a large spread has activated.
    async fn make(
        self,
        space: &SpaceClient,
        wordnet: &WordNet,
        number: u64,
    ) -> anyhow::Result<u64> {
        let (memory, scope) = wordnet.memory(number);
        match self {
            Self::ScopedSearch => {
                let request = v1::SearchRequest {
                    query: memory.content.clone(),
                    vector: memory.embedding.clone(),
                    ..Default::default()
                };
                let found = space.scope(&scope).search(request).await?;
                ensure!(!found.hits.is_empty(), "a search has found nothing");
            }
            Self::ScopedSpread => drop(spread(&space.scope(&scope), &memory.id).await?),
            Self::ScopedWrite => {
                let written = spaces::memory(format!("new-{number}"), memory.content.clone());
                space.scope(&scope).remember(written).await?;
            }
            Self::ReplicatedRecall => drop(wordnet.recall(space, number).await?),
            Self::ReplicatedSpread => drop(spread(space, &memory.id).await?),
            // The vertices whose numbers have one bit are hubs.
            Self::LargeSpread => return spread(space, &rmat::id(1 << (number % 16))).await,
        }
        Ok(1)
    }
}

/// What one cluster has done in its turns.
#[derive(Default)]
struct Work {
    calls: u64,
    /// The sum of what the calls returned.
    done: u64,
    seconds: f64,
    /// The processor time of each node.
    used: Vec<f64>,
    lacks_shares: bool,
}

impl Work {
    fn per_second(&self) -> f64 {
        self.done as f64 / self.seconds
    }

    fn per_busiest_second(&self) -> f64 {
        self.done as f64 / self.used.iter().copied().fold(0.0, f64::max)
    }

    /// The least and the most that a node has used, in percent of `share` of a core.
    fn percent_of(&self, share: f64) -> (f64, f64) {
        let percents = self.used.iter().map(|it| 100.0 * it / self.seconds / share);
        percents.fold((f64::INFINITY, 0.0), |(least, most), it| {
            (least.min(it), most.max(it))
        })
    }

    fn micros_per_call(&self) -> f64 {
        1e6 * self.used.iter().sum::<f64>() / self.calls as f64
    }
}

/// The clusters take turns, so that both meet the machine in the same state.
async fn work(
    call: Call,
    clusters: &[(Nodes, SpaceClient); 2],
    (args, wordnet, seams): (&Args, &'static WordNet, &Seams),
) -> anyhow::Result<[Work; 2]> {
    let (done, numbers) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let on = |space: &SpaceClient| {
        let (space, done, numbers) = (space.clone(), Arc::clone(&done), Arc::clone(&numbers));
        move |_, _| {
            let (space, done) = (space.clone(), Arc::clone(&done));
            let number = numbers.fetch_add(1, Ordering::Relaxed);
            async move {
                done.fetch_add(call.make(&space, wordnet, number).await?, Ordering::Relaxed);
                Ok(())
            }
        }
    };
    for _ in 0..2 {
        for (nodes, space) in clusters {
            let enough = numbers.load(Ordering::Relaxed) + WARM_UP_CALLS;
            while numbers.load(Ordering::Relaxed) < enough {
                load(LARGE_CLIENTS, WARM_UP_SECONDS, seams, on(space)).await?;
            }
            wait_until_idle(nodes, seams).await?;
        }
    }
    let clients = match call {
        Call::LargeSpread => LARGE_CLIENTS,
        _ => args.clients,
    };
    let mut works = <[Work; 2]>::default();
    for _ in 0..TURNS {
        for ((nodes, space), work) in clusters.iter().zip(&mut works) {
            let processes = nodes.cluster.process_ids();
            done.store(0, Ordering::Relaxed);
            let shares = Shares::give(&processes, args.share);
            let (before, clients) = (spent(nodes)?, clients * processes.len() as u64);
            let loaded = load(clients, args.seconds, seams, on(space)).await?;
            work.used.resize(processes.len(), 0.0);
            for (used, (now, then)) in work.used.iter_mut().zip(spent(nodes)?.iter().zip(before)) {
                *used += now - then;
            }
            work.calls += loaded.latencies.percentiles().count;
            work.done += done.load(Ordering::Relaxed);
            work.seconds += loaded.time.as_secs_f64();
            work.lacks_shares |= shares.is_err();
        }
    }
    Ok(works)
}

/// Arrays and checkpoints are made in the background, after a load.
async fn wait_until_idle(nodes: &Nodes, seams: &Seams) -> anyhow::Result<()> {
    loop {
        let before = spent(nodes)?;
        seams.clock.sleep(std::time::Duration::from_secs(1)).await;
        if (spent(nodes)?.iter().zip(before)).all(|(now, then)| now - then < 0.05) {
            return Ok(());
        }
    }
}

async fn replicate(space: &SpaceClient, nodes: &Nodes, seams: &Seams) -> anyhow::Result<()> {
    let readers = nodes.cluster.size() - 1;
    let request = v1::SetScalingRequest {
        read_replicas: Some(readers as u32),
        ..Default::default()
    };
    space.set_scaling(request).await?;
    let serve = async || {
        let layout = space.layout().await.ok()?;
        (layout.partitions[0].read_replicas.len() == readers).then_some(())
    };
    until(&*seams.clock, spaces::LIMIT, "no read replicas", serve).await?;
    (spaces::settle(&nodes.client, space.name(), seams).await).map(drop)
}

pub async fn measure(
    part: Part,
    args: &Args,
    wordnet: &'static WordNet,
    seams: &Seams,
) -> anyhow::Result<Vec<Figure>> {
    use Call::{
        LargeSpread, ReplicatedRecall, ReplicatedSpread, ScopedSearch, ScopedSpread, ScopedWrite,
    };
    let (graph, calls): (&Graph, &[Call]) = match part {
        Part::Scoped => (
            &wordnet.in_scopes(),
            &[ScopedSearch, ScopedSpread, ScopedWrite],
        ),
        Part::Replicated => (&wordnet.graph, &[ReplicatedRecall, ReplicatedSpread]),
        _ => (&Graph::rmat(), &[LargeSpread]),
    };
    let cluster = async |count: usize| {
        let nodes = start(args, count, seams).await?;
        let is_replicated = matches!(part, Part::Replicated);
        let partitions = if is_replicated { 1 } else { count };
        let keywords = matches!(part, Part::Scoped);
        let space = graph.load(&nodes, partitions, keywords, seams).await?;
        if is_replicated {
            replicate(&space, &nodes, seams).await?;
        }
        anyhow::Ok((nodes, space))
    };
    let (clusters, mut figures) = ([cluster(1).await?, cluster(NODES).await?], Vec::new());
    for call in calls {
        let [one, five] = work(*call, &clusters, (args, wordnet, seams)).await?;
        let (how, rate): (_, fn(&Work) -> f64) = match one.lacks_shares || five.lacks_shares {
            false => ("a second", Work::per_second),
            true => ("a second of the busiest node", Work::per_busiest_second),
        };
        let (least, most) = five.percent_of(args.share);
        let basis = format!(
            "{:.0} / {:.0} {how}; {:.0} / {:.0} µs of processor time per call; \
             the five use {least:.0} to {most:.0} % of their shares",
            rate(&five),
            rate(&one),
            five.micros_per_call(),
            one.micros_per_call(),
        );
        let ratio = rate(&five) / rate(&one);
        let name = format!("{}: 5 nodes / 1", call.name());
        figures.push(Figure::new(name, ratio, basis).at_least(3.5));
    }
    clusters
        .into_iter()
        .try_for_each(|(nodes, _)| nodes.end())?;
    Ok(figures)
}
