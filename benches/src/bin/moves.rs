//! What a move costs those who use the space meanwhile: a replica with many memories goes to a fourth
//! node while clients write and read.
//!
//! Starts four real processes and one space of one partition and three replicas,
//! fills it, lets clients work for a while, then has a follower's replica moved, and compares.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Parser;
use engram_benches::program::{self, Nodes};
use engram_benches::spaces::vector;
use engram_client::{Client, SpaceClient, types as v1};
use engram_cluster::config::DEFAULT_SNAPSHOT_BYTES_PER_SECOND;
use engram_cluster::seams::Seams;
use engram_demo::harness::wait::until;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::Serialize;
use tokio::sync::mpsc;

const SPACE: &str = "moves";
const NODES: usize = 4;
/// Longest wait for anything; it is never waited for in full when all is well.
const LIMIT: Duration = Duration::from_secs(600);
/// Memories of one batch of the import.
const BATCH: u32 = 500;
/// A tail shorter than a window of the index stays unlinked.
const TAIL_MAX: u64 = 4_096;
/// How often is looked how far the move is.
const LOOK_EVERY: Duration = Duration::from_millis(100);
const TRANSFER_FACTOR: f64 = 1.5;
/// Before the throughput is measured.
const WARM_UP: Duration = Duration::from_secs(3);

/// Moves a replica under load and measures what clients notice.
#[derive(Debug, Parser)]
struct Args {
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    #[arg(long, default_value_t = 100_000)]
    memories: u32,
    #[arg(long, default_value_t = 64)]
    dimension: u32,
    /// Clients that write and read in turn
    #[arg(long, default_value_t = 8)]
    clients: u32,
    /// Seconds of load before and after the move
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// What each node may send
    #[arg(long, default_value_t = DEFAULT_SNAPSHOT_BYTES_PER_SECOND)]
    snapshot_bytes_per_second: u64,
}

#[derive(Debug, Serialize)]
struct Report {
    memories: u32,
    dimension: u32,
    clients: u32,
    /// Until the last one was acknowledged.
    import_seconds: f64,
    /// Until all replicas had linked everything, from the import's end.
    index_built_seconds: f64,
    /// Of records and vectors, as the cluster estimates it.
    replica_bytes: u64,
    move_seconds: f64,
    /// The aim: [`TRANSFER_FACTOR`] times what the snapshot takes at the rate, and all that follows its installation.
    move_seconds_allowed: f64,
    snapshot: Shipment,
    /// From the end of the move until the new replica had linked everything.
    index_ready_seconds: f64,
    calls_per_second_before: f64,
    calls_per_second_meanwhile: f64,
    /// Fewer calls meanwhile; the aim is 30 at most.
    dip_percent: f64,
    failed_calls: u64,
}

/// The snapshot of a move. Times are from the move's beginning; what follows is the log's tail, and the change of voters.
#[derive(Debug, Default, Serialize)]
struct Shipment {
    bytes: u64,
    written_seconds: f64,
    sent_seconds: f64,
    installed_seconds: f64,
}

impl Shipment {
    /// `sent` is 0 before the transfer, and again once the snapshot is installed.
    fn note(&mut self, sent: u64, at: Duration) {
        let seconds = at.as_secs_f64();
        if self.bytes == 0 {
            self.written_seconds = seconds;
        }
        if sent > self.bytes {
            (self.bytes, self.sent_seconds) = (sent, seconds);
        }
        if sent > 0 {
            self.installed_seconds = seconds;
        }
    }
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let rate = args.snapshot_bytes_per_second.to_string();
    let options = ["--snapshot-bytes-per-second", &rate];
    let nodes = Nodes::start("moves", &args.binary, NODES, &options, seams).await?;
    let report = measured(args, seams, &nodes.client).await;
    nodes.end()?;
    println!("{}", serde_json::to_string_pretty(&report?)?);
    Ok(())
}

async fn measured(args: &Args, seams: &Seams, client: &Client) -> anyhow::Result<Report> {
    let clock = &*seams.clock;
    let created = v1::CreateSpaceRequest {
        name: SPACE.into(),
        dimension: args.dimension,
        partitions: 1,
        replicas: 3,
        ..Default::default()
    };
    client.create_space(created).await?;
    let space = client.space(SPACE);
    let empty = clock.monotonic();
    fill(args, &space).await?;
    eprintln!(
        "{} memories are there; their index is being linked",
        args.memories
    );
    let filled = clock.monotonic();
    let (partition, _) = linked(client, seams, None).await?;
    let index_built = clock.monotonic() - filled;

    let load = Load::start(args, &space, seams);
    clock.sleep(WARM_UP).await;
    let (before, began) = (load.calls(), clock.monotonic());
    clock.sleep(Duration::from_secs(args.seconds)).await;
    let calls_before = (load.calls() - before) as f64 / (clock.monotonic() - began).as_secs_f64();

    let hosts: Vec<u64> = partition.replicas.iter().map(|it| it.node).collect();
    let from = hosts.iter().find(|node| **node != partition.primary);
    let from = *from.context("no follower")?;
    let all = client.nodes().await?;
    let to = all.iter().find(|node| !hosts.contains(&node.id));
    let to = to.context("no node without a replica")?.id;
    let (before, began) = (load.calls(), clock.monotonic());
    client
        .move_replica(v1::MoveReplicaRequest {
            partition: partition.id,
            from,
            to,
            dry_run: false,
        })
        .await?;
    eprintln!("node {from} gives its replica to node {to}");
    let mut snapshot = Shipment::default();
    while let Some(moving) = client.moves().await?.pop() {
        snapshot.note(moving.bytes_sent, clock.monotonic() - began);
        ensure!(clock.monotonic() - began < LIMIT, "the move does not end");
        clock.sleep(LOOK_EVERY).await;
    }
    let took = clock.monotonic() - began;
    let calls_meanwhile = (load.calls() - before) as f64 / took.as_secs_f64();
    let (moved, ready) = linked(client, seams, Some(to)).await?;
    let failed = load.stop().await;
    let transfer = snapshot.bytes as f64 / args.snapshot_bytes_per_second as f64;
    let tail = took.as_secs_f64() - snapshot.installed_seconds;
    Ok(Report {
        move_seconds_allowed: TRANSFER_FACTOR * transfer + tail,
        memories: args.memories,
        dimension: args.dimension,
        clients: args.clients,
        import_seconds: (filled - empty).as_secs_f64(),
        snapshot,
        index_built_seconds: index_built.as_secs_f64(),
        replica_bytes: moved.replicas.iter().map(|it| it.bytes).max().unwrap_or(0),
        move_seconds: took.as_secs_f64(),
        index_ready_seconds: ready.as_secs_f64(),
        calls_per_second_before: calls_before,
        calls_per_second_meanwhile: calls_meanwhile,
        dip_percent: 100.0 * (1.0 - calls_meanwhile / calls_before),
        failed_calls: failed,
    })
}

async fn fill(args: &Args, space: &SpaceClient) -> anyhow::Result<()> {
    let mut rng = StdRng::seed_from_u64(1);
    let mut importer = space.importer();
    for first in (0..args.memories).step_by(BATCH as usize) {
        let last = args.memories.min(first + BATCH);
        let memories = (first..last).map(|number| v1::Memory {
            id: format!("memory-{number}"),
            content: format!("the content of memory {number}"),
            embedding: vector(&mut rng, args.dimension),
            ..Default::default()
        });
        importer.send(memories.collect(), Vec::new()).await?;
    }
    importer.finish().await?;
    Ok(())
}

/// The partition, once its three replicas (one of them on `host`) have linked what they have; and how long
/// that took.
async fn linked(
    client: &Client,
    seams: &Seams,
    host: Option<u64>,
) -> anyhow::Result<(v1::Partition, Duration)> {
    let began = seams.clock.monotonic();
    let look = async || {
        let partition = client.partitions(Some(SPACE)).await.ok()?.pop()?;
        let replicas = &partition.replicas;
        let is_linked = |it: &v1::Replica| it.reachable && it.index_tail < TAIL_MAX;
        let is_there = host.is_none_or(|host| replicas.iter().any(|it| it.node == host));
        let whole = partition.primary != 0 && replicas.len() == 3 && is_there;
        (whole && replicas.iter().all(is_linked)).then_some(partition)
    };
    let found = until(&*seams.clock, LIMIT, "the index was not linked", look).await?;
    Ok((found, seams.clock.monotonic() - began))
}

/// Clients that write a memory and read one, again and again.
struct Load {
    calls: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
    stop: Arc<AtomicBool>,
    /// Closed when the last of them is done.
    done: mpsc::Receiver<()>,
}

impl Load {
    fn start(args: &Args, space: &SpaceClient, seams: &Seams) -> Self {
        let (working, done) = mpsc::channel(1);
        let load = Self {
            calls: Arc::default(),
            failed: Arc::default(),
            stop: Arc::default(),
            done,
        };
        for client in 0..args.clients {
            let (space, memories) = (space.clone(), args.memories);
            let (calls, failed) = (Arc::clone(&load.calls), Arc::clone(&load.failed));
            let (stop, working) = (Arc::clone(&load.stop), working.clone());
            seams.spawn("client", async move {
                let mut rng = StdRng::seed_from_u64(u64::from(client) + 2);
                while !stop.load(Ordering::Relaxed) {
                    // Without embeddings: linking them would be what takes the time.
                    let memory = v1::Memory {
                        content: "written while the replica moved".into(),
                        ..Default::default()
                    };
                    let known = format!("memory-{}", rng.random_range(0..memories));
                    let written = space.remember(memory).await.is_ok();
                    let read = space.get(&known).await.is_ok_and(|found| found.is_some());
                    for answered in [written, read] {
                        let count = if answered { &calls } else { &failed };
                        count.fetch_add(1, Ordering::Relaxed);
                    }
                }
                drop(working);
            });
        }
        load
    }

    fn calls(&self) -> u64 {
        self.calls.load(Ordering::Relaxed)
    }

    /// Calls that failed.
    async fn stop(mut self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        while self.done.recv().await.is_some() {}
        self.failed.load(Ordering::Relaxed)
    }
}
