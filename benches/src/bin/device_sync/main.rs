//! Device sync between local-mode directories and real nodes, beside PostgreSQL with pgvector. The
//! method is in docs/reference/benchmarks.

mod baseline;
mod changes;
mod device;
mod model;
mod transfer;
mod workload;

use std::path::PathBuf;

use clap::{Parser, ValueEnum, value_parser};
use engram_benches::program;
use engram_cluster::seams::Seams;

/// Measures device sync and prints each figure beside its target.
#[derive(Debug, Parser)]
struct Args {
    /// What to measure [default: all]
    parts: Vec<Part>,
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    /// A Python that has psycopg; `make bench-sync` installs one
    #[arg(long, default_value = "python3")]
    python: PathBuf,
    /// Directory with initdb and pg_ctl of a PostgreSQL that has pgvector
    #[arg(long, env = "POSTGRES_BIN")]
    postgres: Option<PathBuf>,
    /// Memories to push and pull
    #[arg(long, value_delimiter = ',', default_value = "1000,10000", value_parser = value_parser!(u64).range(1..))]
    sizes: Vec<u64>,
    /// Rounds of pushes and pulls
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..))]
    rounds: u32,
    /// How many of these rounds include the baseline with an HNSW index, which is slow
    #[arg(long, default_value_t = 1)]
    index_rounds: u32,
    /// Memories of the small space
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(changes::CHANGES..))]
    small: u64,
    /// Memories of the large space
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(changes::CHANGES..))]
    large: u64,
    /// Syncs of ten changes in each space
    #[arg(long, default_value_t = 21, value_parser = value_parser!(u64).range(1..))]
    change_rounds: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Transfer,
    Changes,
    Model,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let parts = match args.parts.is_empty() {
        true => Part::value_variants(),
        false => &args.parts,
    };
    let measure = async |part| match part {
        Part::Transfer => Box::pin(transfer::measure(args, seams)).await,
        Part::Changes => Box::pin(changes::measure(args, seams)).await,
        Part::Model => Box::pin(model::measure(args, seams)).await,
    };
    program::measure_parts(parts, seams, measure).await
}
