//! What spaces cost that nobody uses: processor time and memory of each node; and how long the next
//! write to each takes when the node that leads most of them has just been killed.
//!
//! Starts three real processes with default settings and creates the spaces. Those of one partition share
//! groups; with more partitions each has a group of its own.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use engram_benches::latency::{Latencies, Percentiles};
use engram_benches::processor;
use engram_benches::program::{self, Nodes};
use engram_client::{Client, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::processes::LocalCluster;
use engram_demo::harness::wait::until;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

/// Longest wait for all partitions to have a primary.
const LIMIT: Duration = Duration::from_secs(600);
/// Requests that are on their way at once.
const CONCURRENT: usize = 32;

/// Measures idle spaces.
#[derive(Debug, Parser)]
struct Args {
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    #[arg(long, default_value_t = 5_000)]
    spaces: u32,
    /// Of each space
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Seconds without a request before the measurement
    #[arg(long, default_value_t = 30)]
    settle: u64,
    /// Seconds of the measurement
    #[arg(long, default_value_t = 60)]
    window: u64,
    /// Options of `engram start`, after `--`
    #[arg(last = true)]
    options: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Report {
    spaces: u32,
    partitions: u32,
    created_per_second: f64,
    nodes: Vec<Node>,
    /// One write to each space, begun when a node has just been killed.
    first_write_after_kill: Percentiles,
}

#[derive(Debug, Serialize)]
struct Node {
    /// Of one core.
    processor_percent: f64,
    resident_mib: u64,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let options: Vec<&str> = args.options.iter().map(String::as_str).collect();
    let mut nodes = Nodes::start("idle", &args.binary, 3, &options, seams).await?;
    let (cluster, client) = (&mut nodes.cluster, nodes.client.clone());

    let began = seams.clock.monotonic();
    create(&client, args).await?;
    let taken = (seams.clock.monotonic() - began).as_secs_f64();
    eprintln!("{} spaces in {taken:.1} s", args.spaces);
    let led = async || {
        let partitions = client.partitions(None).await.ok()?;
        let count = (args.spaces * args.partitions) as usize;
        let led = partitions.iter().filter(|it| it.primary != 0).count();
        (led >= count).then_some(())
    };
    until(&*seams.clock, LIMIT, "partitions without a primary", led).await?;

    seams.clock.sleep(Duration::from_secs(args.settle)).await;
    let idle = usage(cluster, seams, Duration::from_secs(args.window)).await?;

    let partitions = client.partitions(None).await?;
    let led = |node: u64| partitions.iter().filter(|it| it.primary == node).count();
    let busiest = partitions.iter().map(|it| it.primary);
    let busiest = busiest.max_by_key(|node| led(*node));
    let busiest = busiest.and_then(|node| cluster.index_of(node));
    cluster.kill(busiest.context("no partition has a primary")?)?;
    let client = cluster.client()?;
    let times: Vec<Duration> = stream::iter(0..args.spaces)
        .map(|space| first_write(&client, seams, space))
        .buffer_unordered(CONCURRENT)
        .try_collect()
        .await?;
    let mut latencies = Latencies::new()?;
    times.iter().for_each(|time| latencies.record(*time));
    let report = Report {
        spaces: args.spaces,
        partitions: args.partitions,
        created_per_second: f64::from(args.spaces) / taken,
        nodes: idle,
        first_write_after_kill: latencies.percentiles(),
    };
    println!("{}", serde_json::to_string_pretty(&report)?);
    nodes.end()?;
    Ok(())
}

fn name(space: u32) -> String {
    format!("idle-{space}")
}

async fn create(client: &Client, args: &Args) -> anyhow::Result<()> {
    stream::iter(0..args.spaces)
        .map(|space| {
            client.create_space(v1::CreateSpaceRequest {
                name: name(space),
                dimension: 8,
                partitions: args.partitions,
                replicas: 3,
                if_not_exists: true,
                ..Default::default()
            })
        })
        .buffer_unordered(CONCURRENT)
        .try_for_each(async |_| Ok(()))
        .await?;
    Ok(())
}

/// What each node takes while nobody asks for anything.
async fn usage(
    cluster: &LocalCluster,
    seams: &Seams,
    window: Duration,
) -> anyhow::Result<Vec<Node>> {
    let processes = cluster.process_ids();
    ensure!(processes.len() == 3, "a node has ended");
    let seconds = || {
        let all = processes.iter().map(processor::seconds_of);
        all.collect::<Option<Vec<_>>>().context("a node has ended")
    };
    let (before, began) = (seconds()?, seams.clock.monotonic());
    seams.clock.sleep(window).await;
    let (after, time) = (seconds()?, seams.clock.monotonic() - began);
    let node = |(process, taken): (&u32, f64)| {
        let bytes = processor::resident_bytes_of(process).context("a node has ended")?;
        Ok(Node {
            processor_percent: 100.0 * taken / time.as_secs_f64(),
            resident_mib: bytes >> 20,
        })
    };
    let taken = after
        .iter()
        .zip(&before)
        .map(|(after, before)| after - before);
    processes.iter().zip(taken).map(node).collect()
}

async fn first_write(client: &Client, seams: &Seams, space: u32) -> anyhow::Result<Duration> {
    let began = seams.clock.monotonic();
    let memory = v1::Memory {
        id: "first".into(),
        content: "after a kill".into(),
        ..Default::default()
    };
    client.space(name(space)).remember(memory).await?;
    Ok(seams.clock.monotonic() - began)
}
