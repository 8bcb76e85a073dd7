//! What more nodes give and what they cost, on WordNet and an R-MAT graph.

mod costs;
mod data;
mod shares;
mod throughput;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Parser, ValueEnum};
use engram_benches::processor::seconds_of;
use engram_benches::program::{self, Nodes};
use engram_cluster::seams::Seams;

use crate::data::WordNet;

#[derive(Debug, Parser)]
struct Args {
    /// The `engram` binary that the nodes run
    #[arg(long)]
    binary: PathBuf,
    /// The directory that holds wordnet/
    #[arg(long, env = "ENGRAM_DATA")]
    data: PathBuf,
    /// The time of each of a cluster's three turns, when a rate is measured
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Clients for each node, when a rate is measured
    #[arg(long, default_value_t = 16)]
    clients: u64,
    /// Each node's share of a core then
    #[arg(long, default_value_t = 0.2)]
    share: f64,
    #[arg(default_values = ["costs", "scoped", "replicated", "large"])]
    parts: Vec<Part>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Part {
    /// One call at a time on 1, 3 and 9 nodes, with a partition on each
    Costs,
    /// Rates of writes, searches and spreads in scopes, on 1 and 5 nodes
    Scoped,
    /// Rates of recalls and spreads with read replicas
    Replicated,
    /// Activations a second of large spreads over all partitions
    Large,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let wordnet = &*Box::leak(Box::new(WordNet::read(&args.data.join("wordnet"))?));
    program::run(async |seams| {
        let measure = async |part| match part {
            Part::Costs => costs::measure(&args, wordnet, seams).await,
            _ => throughput::measure(part, &args, wordnet, seams).await,
        };
        program::measure_parts(&args.parts, seams, measure).await
    })
}

async fn start(args: &Args, count: usize, seams: &Seams) -> anyhow::Result<Nodes> {
    Nodes::start(&format!("scale-{count}"), &args.binary, count, &[], seams).await
}

/// The processor time that each node has used, in seconds.
fn spent(nodes: &Nodes) -> anyhow::Result<Vec<f64>> {
    let each = nodes.cluster.process_ids().into_iter().map(seconds_of);
    (each.collect::<Option<_>>()).context("the system does not tell the processor time of a node")
}
