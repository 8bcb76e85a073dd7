//! Pushes and pulls of new memories, in turns with the baseline.

use anyhow::ensure;
use engram_benches::program::Nodes;
use engram_benches::report::{Figure, median};
use engram_benches::spaces::{self, timed};
use engram_client::types as v1;
use engram_cluster::seams::Seams;

use crate::Args;
use crate::baseline::{Baseline, BaselineTimes};
use crate::device::{self, Device, idle};
use crate::workload::{Row, Workload};

/// Milliseconds of one round.
#[derive(Clone, Copy)]
struct Times {
    push: f64,
    pull: f64,
    /// The same, until the receiver has linked its index.
    push_linked: f64,
    pull_linked: f64,
}

/// The rounds of one size.
#[derive(Default)]
struct Samples {
    /// With one node, and with three.
    engram: [Vec<Times>; 2],
    bare: Vec<BaselineTimes>,
    indexed: Vec<BaselineTimes>,
}

pub async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let mut baseline = Baseline::start(args)?;
    let hubs = [
        Nodes::start("sync-one", &args.binary, 1, &[], seams).await?,
        Nodes::start("sync-three", &args.binary, 3, &[], seams).await?,
    ];
    let measured = Box::pin(all_sizes(args, &hubs, &mut baseline, seams)).await;
    hubs.into_iter().try_for_each(Nodes::end)?;
    measured
}

async fn all_sizes(
    args: &Args,
    hubs: &[Nodes; 2],
    baseline: &mut Baseline,
    seams: &Seams,
) -> anyhow::Result<Vec<Figure>> {
    let (mut figures, mut workload) = (Vec::new(), Workload::new());
    for (position, &size) in args.sizes.iter().enumerate() {
        let rows = Vec::from_iter((0..size).map(|number| workload.row(number)));
        let memories = Vec::from_iter(rows.iter().map(Row::memory));
        baseline.set_rows(&rows)?;
        let mut samples = Samples::default();
        for round in 0..args.rounds {
            let space = format!("notes-{position}-{round}");
            for turn in (round as usize..).take(3).map(|turn| turn % 3) {
                if let Some(hub) = hubs.get(turn) {
                    let times = Box::pin(push_and_pull(hub, &space, &memories, seams)).await?;
                    samples.engram[turn].push(times);
                    continue;
                }
                samples.bare.push(baseline.round(false)?);
                if round < args.index_rounds {
                    samples.indexed.push(baseline.round(true)?);
                }
            }
        }
        figures.extend(samples.figures(size));
    }
    Ok(figures)
}

async fn push_and_pull(
    hub: &Nodes,
    space: &str,
    memories: &[v1::Memory],
    seams: &Seams,
) -> anyhow::Result<Times> {
    let size = memories.len() as u64;
    spaces::create(hub, device::settings(space), seams).await?;
    let sender = Device::register(hub, space, "").await?;
    let receiver = Device::register(hub, space, "").await?;
    spaces::import(&sender.space, memories, &[]).await?;
    sender.settle(seams).await?;
    idle(hub, seams).await?;

    let (report, push) = timed(seams, Box::pin(sender.space.sync().push(&hub.client))).await?;
    let (_, hub_linking) = timed(seams, spaces::settle(&hub.client, space, seams)).await?;
    ensure!(report.pushed_memories == size, "pushed {report:?}");
    idle(hub, seams).await?;

    let (_, pull) = timed(seams, Box::pin(receiver.space.sync().pull(&hub.client))).await?;
    let ((), device_linking) = timed(seams, receiver.settle(seams)).await?;
    receiver.expect_memories(size).await?;
    sender.end().await?;
    receiver.end().await?;
    idle(hub, seams).await?;
    Ok(Times {
        push,
        pull,
        push_linked: push + hub_linking,
        pull_linked: pull + device_linking,
    })
}

fn median_of<T>(rounds: &[T], time: impl Fn(&T) -> f64) -> f64 {
    median(&Vec::from_iter(rounds.iter().map(time)))
}

impl Samples {
    /// The baseline is one server, so only the figures of one node have a target.
    fn figures(&self, size: u64) -> Vec<Figure> {
        let mut figures = Vec::new();
        for (rounds, hub, has_target) in [
            (&self.engram[0], "1 node", true),
            (&self.engram[1], "3 nodes", false),
        ] {
            let ratio = |name: &str, ours: fn(&Times) -> f64, theirs: f64| {
                let name = format!("{size}, {hub}: {name}");
                Figure::time_ratio(name, median_of(rounds, ours), theirs)
            };
            let judged = |figure: Figure| {
                if has_target {
                    figure.at_most(1.0)
                } else {
                    figure
                }
            };
            let (bare, indexed) = (&self.bare, &self.indexed);
            figures.extend([
                judged(ratio(
                    "push / upsert",
                    |it| it.push,
                    median_of(bare, |it| it.upsert),
                )),
                judged(ratio(
                    "pull / select",
                    |it| it.pull,
                    median_of(bare, |it| it.select),
                )),
                ratio("pull / copy", |it| it.pull, median_of(bare, |it| it.copy)),
            ]);
            if !indexed.is_empty() {
                let upsert = median_of(indexed, |it| it.upsert);
                let copy = median_of(indexed, |it| it.copy);
                figures.extend([
                    ratio("push / upsert with HNSW", |it| it.push, upsert),
                    ratio(
                        "push, linked / upsert with HNSW",
                        |it| it.push_linked,
                        upsert,
                    ),
                    ratio("pull / copy with HNSW", |it| it.pull, copy),
                    ratio("pull, linked / copy with HNSW", |it| it.pull_linked, copy),
                ]);
            }
        }
        figures
    }
}
