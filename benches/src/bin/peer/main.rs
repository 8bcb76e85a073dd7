//! Replicated writes beside etcd's: three nodes of each on this machine, in turns, in one run.
//!
//! Both clusters store on the same file system, acknowledge after an fsync on a majority, and are
//! asked by the same number of clients, each of which waits for its answer before it writes again.
//! Only one of the two is under load at any time. etcd is spoken to over its own gRPC API; its binary
//! comes from the distribution (Debian: etcd-server).
//!
//! With `--tenants` it measures Engram alone, for `make bench-tenants`.

mod tenants;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use engram_benches::clients::{Load, load};
use engram_benches::latency::{Latencies, Percentiles};
use engram_benches::{etcd, program};
use engram_client::{Client, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use serde::Serialize;

const SPACE: &str = "writes";
const LIMIT: Duration = Duration::from_secs(60);

/// Writes to Engram and to etcd, in turns.
#[derive(Clone, Debug, Parser)]
struct Args {
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    #[arg(long, default_value = "etcd")]
    etcd: PathBuf,
    #[arg(long, default_value_t = 64)]
    clients: u64,
    /// Bytes of a value
    #[arg(long, default_value_t = 256)]
    bytes: usize,
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Seconds of load for each of both in a round
    #[arg(long, default_value_t = 8)]
    seconds: u64,
    /// Each has a Raft group of its own; etcd has one
    #[arg(long, default_value_t = 1)]
    partitions: u32,
    /// Measure one tenant's latency while another, limited to this many calls per second, sends ten times as many
    #[arg(long, value_name = "RATE", value_parser = clap::value_parser!(u32).range(1..))]
    tenants: Option<u32>,
}

#[derive(Debug, Serialize)]
struct Report {
    clients: u64,
    bytes: usize,
    partitions: u32,
    rounds: Vec<Round>,
    /// Of all rounds.
    engram: Percentiles,
    etcd: Percentiles,
    /// Writes per second, Engram over etcd, round by round.
    ratios: Vec<f64>,
}

#[derive(Debug, Serialize)]
struct Round {
    engram_per_second: f64,
    engram_p99_ms: f64,
    etcd_per_second: f64,
    etcd_p99_ms: f64,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let directory = std::env::temp_dir().join(format!("engram-peer-{}", std::process::id()));
    std::fs::create_dir_all(&directory)?;
    if let Some(rate) = args.tenants {
        let printed = tenants::print(args, rate, seams, &directory).await;
        std::fs::remove_dir_all(&directory)?;
        return printed;
    }
    let measured = compare(args, seams, &directory).await;
    std::fs::remove_dir_all(&directory)?;
    println!("{}", serde_json::to_string_pretty(&measured?)?);
    Ok(())
}

async fn compare(args: &Args, seams: &Seams, directory: &Path) -> anyhow::Result<Report> {
    let clock = seams.clock.clone();
    let mut cluster = LocalCluster::new(&args.binary, directory, 3, Fate::Bound, clock);
    cluster.start().await?;
    let engram = cluster.client()?;
    create(&engram, seams, args.partitions).await?;
    let etcd = etcd::Cluster::start(&args.etcd, directory, seams).await?;
    let (mut all_engram, mut all_etcd) = (Latencies::new()?, Latencies::new()?);
    let (mut rounds, mut ratios) = (Vec::new(), Vec::new());
    for number in 0..args.rounds {
        // Who begins alternates.
        let (ours, theirs) = if number.is_multiple_of(2) {
            let ours = load_engram(&engram, args, seams, number).await?;
            (ours, load_etcd(&etcd, args, seams, number).await?)
        } else {
            let theirs = load_etcd(&etcd, args, seams, number).await?;
            (load_engram(&engram, args, seams, number).await?, theirs)
        };
        all_engram.add(&ours.latencies)?;
        all_etcd.add(&theirs.latencies)?;
        let round = Round {
            engram_per_second: ours.per_second(),
            engram_p99_ms: ours.latencies.percentiles().p99_ms,
            etcd_per_second: theirs.per_second(),
            etcd_p99_ms: theirs.latencies.percentiles().p99_ms,
        };
        eprintln!("{round:?}");
        ratios.push(round.engram_per_second / round.etcd_per_second);
        rounds.push(round);
    }
    Ok(Report {
        clients: args.clients,
        bytes: args.bytes,
        partitions: args.partitions,
        rounds,
        engram: all_engram.percentiles(),
        etcd: all_etcd.percentiles(),
        ratios,
    })
}

async fn all_alive(client: &Client, seams: &Seams, nodes: u32) -> anyhow::Result<()> {
    let ready = async || (client.status().await.ok()?.nodes_alive == nodes).then_some(());
    Ok(until(&*seams.clock, LIMIT, "not all nodes were alive", ready).await?)
}

async fn create(client: &Client, seams: &Seams, partitions: u32) -> anyhow::Result<()> {
    all_alive(client, seams, 3).await?;
    client
        .create_space(v1::CreateSpaceRequest {
            name: SPACE.into(),
            dimension: 1,
            partitions,
            replicas: 3,
            ..Default::default()
        })
        .await?;
    let look = async || {
        let all = client.partitions(Some(SPACE)).await.ok()?;
        all.iter().all(|it| it.primary != 0).then_some(())
    };
    until(
        &*seams.clock,
        LIMIT,
        "not every partition had a primary",
        look,
    )
    .await?;
    Ok(())
}

/// Clients are spread over the three nodes.
async fn load_etcd(
    cluster: &etcd::Cluster,
    args: &Args,
    seams: &Seams,
    round: u32,
) -> anyhow::Result<Load> {
    let (channels, value) = (cluster.channels().to_vec(), vec![b'v'; args.bytes]);
    load(args.clients, args.seconds, seams, move |client, number| {
        let channel = channels[client as usize % channels.len()].clone();
        let (key, value) = (format!("k{round}-{number}"), value.clone());
        async move { etcd::put(&channel, key.as_bytes(), &value).await }
    })
    .await
}

async fn load_engram(
    client: &Client,
    args: &Args,
    seams: &Seams,
    round: u32,
) -> anyhow::Result<Load> {
    let (space, value) = (client.space(SPACE), "v".repeat(args.bytes));
    let mut load = load(args.clients, args.seconds, seams, move |_, number| {
        let memory = v1::Memory {
            id: format!("k{round}-{number}"),
            content: value.clone(),
            ..Default::default()
        };
        let space = space.clone();
        async move {
            let written = space.remember(memory).await;
            written.map(drop).context("a write to Engram")
        }
    })
    .await?;
    // What followers have yet to apply belongs to this round, not to etcd's next one.
    let (clock, ended) = (&*seams.clock, seams.clock.monotonic());
    let level = async || {
        let all = client.partitions(Some(SPACE)).await.ok()?;
        let mut pairs = all.iter().flat_map(|it| it.replicas.windows(2));
        pairs
            .all(|pair| pair[0].sequence == pair[1].sequence)
            .then_some(())
    };
    until(clock, LIMIT, "the followers did not catch up", level).await?;
    load.time += clock.monotonic() - ended;
    Ok(load)
}
