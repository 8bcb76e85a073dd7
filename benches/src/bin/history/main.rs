//! What history costs, on three real nodes: watch, fork, diff and merge, reads of branches and tags,
//! and writes. The method is in docs/reference/benchmarks.

mod branches;
mod reads;
mod watch;
mod writes;

use std::path::PathBuf;

use anyhow::ensure;
use clap::{Parser, ValueEnum, value_parser};
use engram_benches::program::{self, Nodes};
use engram_benches::report::Figure;
use engram_cluster::seams::Seams;

/// Measures history and prints each figure beside its target.
#[derive(Debug, Parser)]
struct Args {
    /// What to measure [default: all]
    parts: Vec<Part>,
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    #[arg(long, default_value = "etcd")]
    etcd: PathBuf,
    /// Directory that holds wordnet/
    #[arg(long, env = "ENGRAM_DATA")]
    data: Option<PathBuf>,
    #[arg(long, default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    watchers: u32,
    /// Writes a second that are watched
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..))]
    rate: u32,
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..))]
    watch_seconds: u32,
    /// Memories of the small space
    #[arg(long, default_value_t = 1_000)]
    small: u64,
    /// Memories of the large space
    #[arg(long, default_value_t = 1_000_000)]
    large: u64,
    /// Memories that a branch replaces
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u64).range(1..))]
    changes: u64,
    /// Memories of WordNet to load
    #[arg(long, default_value_t = 40_000)]
    words: usize,
    #[arg(long, default_value_t = 300)]
    queries: usize,
    /// Rounds of merges and of writes; there are about twice as many forks
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// Seconds of writes to each space in a round
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u64).range(1..))]
    write_seconds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Watch,
    Fork,
    Merge,
    Reads,
    Writes,
}

impl Args {
    fn wants(&self, part: Part) -> bool {
        self.parts.is_empty() || self.parts.contains(&part)
    }
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    ensure!(
        args.data.is_some() || !args.wants(Part::Reads),
        "set ENGRAM_DATA to the directory that holds wordnet/, or name parts other than `reads`"
    );
    ensure!(
        args.changes <= args.small && args.changes <= args.large / branches::MORE_CHANGES,
        "--changes must be at most --small, and a tenth of --large"
    );
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    // `Fork` stands for `Merge` too, because they share their spaces.
    let mut parts = vec![Part::Watch, Part::Fork, Part::Reads, Part::Writes];
    parts.retain(|&part| args.wants(part) || part == Part::Fork && args.wants(Part::Merge));
    let measure = async |part| Box::pin(on_new_nodes(part, args, seams)).await;
    program::measure_parts(&parts, seams, measure).await
}

async fn on_new_nodes(part: Part, args: &Args, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let nodes = Nodes::start("history", &args.binary, 3, &[], seams).await?;
    let measured = match part {
        Part::Watch => watch::measure(args, &nodes, seams).await,
        Part::Fork | Part::Merge => branches::measure(args, &nodes, seams).await,
        Part::Reads => reads::measure(args, &nodes, seams).await,
        Part::Writes => writes::measure(args, &nodes, seams).await,
    };
    nodes.end()?;
    measured
}
