//! What purges cost: the time of one in a large space, and the rate of other writes during a stream of them.
//!
//! Starts real processes and fills one space. The rate without purges is measured before and after, because the
//! space grows meanwhile.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::Parser;
use engram_benches::program::{self, Nodes};
use engram_benches::report::{self, Figure};
use engram_benches::spaces::{self, BATCH, LIMIT};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use futures::future::{try_join, try_join_all};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

const SPACE: &str = "purge";
const PURGES_PER_SECOND: u32 = 10;

/// Measures one purge, and writes beside a stream of purges.
#[derive(Debug, Parser)]
struct Args {
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    /// Nodes, each with a replica of every partition
    #[arg(long, default_value_t = 1)]
    nodes: u32,
    #[arg(long, default_value_t = 1_000_000)]
    memories: u32,
    #[arg(long, default_value_t = 64)]
    dimension: u32,
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Clients that write
    #[arg(long, default_value_t = 8)]
    clients: u32,
    /// Seconds of writes beside purges. They must span an erasure and the rest after it
    #[arg(long, default_value_t = 1_200)]
    seconds: u32,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    ensure!(
        args.seconds * PURGES_PER_SECOND < args.memories,
        "the stream would run out of memories; lower --seconds"
    );
    program::run(async |seams| {
        let nodes = Nodes::start(SPACE, &args.binary, args.nodes as usize, &[], seams).await?;
        let figures = Box::pin(measure(&args, &nodes, seams)).await;
        nodes.end()?;
        Ok(report::print(&figures?)?)
    })
}

async fn measure(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let settings = v1::CreateSpaceRequest {
        dimension: args.dimension,
        partitions: args.partitions,
        replicas: args.nodes,
        ..spaces::settings(SPACE)
    };
    let space = spaces::create(nodes, settings, seams).await?;
    fill(args, &space).await?;
    spaces::settle(&nodes.client, SPACE, seams).await?;

    let one = async {
        purge(&space, 0).await?;
        finish(&space).await
    };
    let ((), millis) = spaces::timed(seams, one).await?;
    eprintln!("one purge took {:.1} s", millis / 1e3);

    let time = Duration::from_secs(args.seconds.into());
    let before = write_rate(args, &space, time / 4, seams).await?;
    let writes = write_rate(args, &space, time, seams);
    let (during, purges) = try_join(writes, stream(&space, time, seams)).await?;
    let ((), rest_millis) = spaces::timed(seams, finish(&space)).await?;
    let after = write_rate(args, &space, time / 4, seams).await?;

    let size = format!(
        "{} memories of dimension {} in {} partitions, on {} nodes",
        args.memories, args.dimension, args.partitions, args.nodes
    );
    let rates = format!(
        "{during:.0}/s beside {purges:.1} purges/s; {before:.0}/s before, {after:.0}/s after"
    );
    let share = during / f64::midpoint(before, after);
    Ok(vec![
        Figure::new("Seconds until one purge has finished", millis / 1e3, &size).at_most(60.0),
        Figure::new("Share of the write rate beside purges", share, rates).at_least(0.8),
        Figure::new(
            "Seconds until the stream's last has finished",
            rest_millis / 1e3,
            size,
        ),
    ])
}

async fn fill(args: &Args, space: &SpaceClient) -> anyhow::Result<()> {
    let mut rng = StdRng::seed_from_u64(1);
    for first in (0..args.memories).step_by(16 * BATCH) {
        let numbers = (first..args.memories).take(16 * BATCH);
        let memories = Vec::from_iter(numbers.map(|number| v1::Memory {
            embedding: spaces::vector(&mut rng, args.dimension),
            ..spaces::memory(
                format!("memory-{number}"),
                format!("the content of memory {number}"),
            )
        }));
        spaces::import(space, &memories, &[]).await?;
    }
    Ok(())
}

async fn purge(space: &SpaceClient, number: u32) -> anyhow::Result<()> {
    let request = v1::ForgetRequest {
        id: format!("memory-{number}"),
        purge: true,
        ..Default::default()
    };
    ensure!(
        space.forget_with(request).await?.existed,
        "memory {number} is missing"
    );
    Ok(())
}

async fn finish(space: &SpaceClient) -> anyhow::Result<()> {
    let purges = space.wait_for_purges(LIMIT * 6).await?;
    ensure!(purges.is_finished(), "the purges did not finish");
    Ok(())
}

/// Purges on a fixed schedule. Returns how many there were per second.
async fn stream(space: &SpaceClient, time: Duration, seams: &Seams) -> anyhow::Result<f64> {
    let (began, count) = (
        seams.clock.monotonic(),
        time.as_secs() as u32 * PURGES_PER_SECOND,
    );
    let at_its_time = async |number: u32| {
        seams
            .clock
            .sleep(Duration::from_secs(1) * number / PURGES_PER_SECOND)
            .await;
        purge(space, number).await
    };
    try_join_all((1..=count).map(at_its_time)).await?;
    Ok(f64::from(count) / (seams.clock.monotonic() - began).as_secs_f64())
}

/// Writes per second. They have no embeddings, whose linking would be what takes the time.
async fn write_rate(
    args: &Args,
    space: &SpaceClient,
    time: Duration,
    seams: &Seams,
) -> anyhow::Result<f64> {
    let end = seams.clock.monotonic() + time;
    let client = async |client: u32| {
        let (mut rng, mut writes) = (StdRng::seed_from_u64(client.into()), 0_u32);
        while seams.clock.monotonic() < end {
            let id = format!("other-{}", rng.random_range(0..args.memories));
            space
                .remember(spaces::memory(id, format!("write {writes}")))
                .await?;
            writes += 1;
        }
        anyhow::Ok(f64::from(writes))
    };
    let writes = try_join_all((0..args.clients).map(client)).await?;
    Ok(writes.iter().sum::<f64>() / time.as_secs_f64())
}
