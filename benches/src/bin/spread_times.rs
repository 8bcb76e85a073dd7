//! Latency of spreads from the sources of a file of associations, one after the other, at a node that
//! runs. Prints one JSON object.

use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Parser;
use engram_benches::latency::Latencies;
use engram_benches::program;
use engram_client::{Client, types as v1};
use engram_cluster::seams::Seams;

/// Spreads from memories of a graph.
#[derive(Debug, Parser)]
struct Args {
    #[arg(long)]
    endpoint: String,
    #[arg(long)]
    space: String,
    /// The associations that were loaded: the sources of the first ones are the seeds
    #[arg(long)]
    edges: PathBuf,
    #[arg(long, default_value_t = 3)]
    hops: u32,
    #[arg(long, default_value_t = 500)]
    spreads: usize,
    /// Out-edges of each memory that a spread follows, the strongest first; 0: all
    #[arg(long, default_value_t = 0)]
    fan: u32,
}

#[derive(serde::Deserialize)]
struct EdgeLine {
    from: String,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let file = BufReader::new(std::fs::File::open(&args.edges)?);
    let client = Client::builder()
        .endpoint(&args.endpoint)
        .deadline(Duration::from_secs(60))
        .build()?;
    let space = client.space(&args.space);
    let mut latencies = Latencies::new()?;
    let (mut activated, mut failed) = (0, 0);
    for line in file.lines().take(args.spreads) {
        let edge: EdgeLine = serde_json::from_str(&line?).context("an association")?;
        let request = v1::SpreadRequest {
            seeds: vec![v1::Seed {
                id: edge.from,
                activation: None,
            }],
            hops: args.hops,
            fan_limit: args.fan,
            limit: 10,
            ..Default::default()
        };
        let began = seams.clock.monotonic();
        match space.spread(request).await {
            Ok(answer) => activated += answer.activated_total,
            // More was activated than a spread may.
            Err(_) => failed += 1,
        }
        latencies.record(seams.clock.monotonic() - began);
    }
    let report = serde_json::json!({
        "hops": args.hops,
        "fan": args.fan,
        "latency": latencies.percentiles(),
        "activated_mean": activated as f64 / args.spreads.max(1) as f64,
        "failed": failed,
    });
    println!("{report}");
    Ok(())
}
