//! The code graph on one real node: indexing, embeddings, watching, conflicts and queries. The method
//! is in docs/reference/benchmarks.

mod conflicts;
mod corpus;
mod embeddings;
mod generated;
mod indexing;
mod questions;
mod watch;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::ensure;
use clap::{Parser, ValueEnum, value_parser};
use engram_benches::program::{self, Nodes};
use engram_benches::report::{self, Figure};
use engram_client::Client;
use engram_cluster::seams::Seams;
use engram_code::index::{CacheLocation, IndexOptions, Indexer, Report};

use self::corpus::Corpus;

/// Measures the code graph and prints each figure beside its target.
#[derive(Debug, Parser)]
struct Args {
    /// What to measure [default: all]
    parts: Vec<Part>,
    /// The server
    #[arg(long, default_value = "target/release/engram")]
    binary: PathBuf,
    /// A tree of real code to copy from. Repeatable [default: Python's standard libraries and cargo's registry]
    #[arg(long = "tree", value_name = "DIR")]
    trees: Vec<PathBuf>,
    /// Real files to index
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(40..))]
    files: u32,
    /// Real files to embed
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(40..))]
    embedded_files: u32,
    /// Embed with the built-in model instead of a mock provider; this counts the texts that are sent
    /// to the node, of which the model embeds at most all
    #[arg(long)]
    builtin: bool,
    /// Files of the generated repository
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u32).range(200..))]
    generated_files: u32,
    /// Saves that are watched
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u32).range(1..))]
    saves: u32,
    /// Queries of each kind, one after the other
    #[arg(long, default_value_t = 200, value_parser = value_parser!(u32).range(1..))]
    queries: u32,
    /// Queries that start at the same time
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..))]
    simultaneous: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    Index,
    Questions,
    Conflicts,
    Watch,
    Embeddings,
    Queries,
}

impl Args {
    fn wants(&self, part: Part) -> bool {
        self.parts.is_empty() || self.parts.contains(&part)
    }
}

/// A node, and a scratch directory for a tree and its cache.
struct Bench<'a> {
    args: &'a Args,
    seams: &'a Seams,
    client: Client,
    /// The process of the node.
    node: u32,
    scratch: &'a Path,
    figures: &'a mut Vec<Figure>,
}

impl Bench<'_> {
    fn root(&self) -> PathBuf {
        self.scratch.join("tree")
    }

    fn options(&self, space: &str) -> IndexOptions {
        let mut options = IndexOptions::new(self.root(), space);
        options.embedder = Some(String::new());
        options.cache = CacheLocation::Directory(self.scratch.join("cache"));
        options
    }

    /// A run as the command makes it, from reading the cache to saving it, and its milliseconds.
    async fn index(&self, options: IndexOptions) -> anyhow::Result<(Report, f64)> {
        let began = self.now();
        let indexer = Indexer::open(&self.client, self.seams, options).await?;
        let (opened, clock) = (self.now() - began, self.seams.clock.clone());
        let mut indexer = indexer.on_progress(move |progress| {
            if progress.done == progress.total {
                eprintln!(
                    "{:?} ended after {:.2?}",
                    progress.stage,
                    clock.monotonic() - began
                );
            }
        });
        let report = indexer.run().await?;
        drop(indexer);
        let millis = self.millis_since(began);
        eprintln!(
            "{}: {millis:.0} ms, of which {opened:.2?} to read the cache",
            report.space
        );
        ensure!(report.warnings.is_empty(), "{:?}", report.warnings);
        Ok((report, millis))
    }

    fn now(&self) -> Duration {
        self.seams.clock.monotonic()
    }

    fn millis_since(&self, began: Duration) -> f64 {
        (self.now() - began).as_secs_f64() * 1e3
    }
}

/// The 95th percentile of times in milliseconds.
fn p95(name: &str, mut millis: Vec<f64>, remark: &str) -> Figure {
    millis.sort_by(f64::total_cmp);
    let value = millis[(millis.len() * 95).div_ceil(100) - 1];
    let basis = format!(
        "median {:.2} ms, longest {:.0} ms, of {}; {remark}",
        report::median(&millis),
        millis[millis.len() - 1],
        millis.len()
    );
    Figure::new(format!("{name}, p95 in ms"), value, basis)
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    program::run(async |seams| measure(&args, seams).await)
}

/// A part that fails does not cost the figures of the others.
async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<()> {
    let (mut figures, mut failed) = (Vec::new(), Vec::new());
    // These share the index of the real files.
    let real = [Part::Index, Part::Questions, Part::Conflicts, Part::Watch];
    for parts in [&real[..], &[Part::Embeddings], &[Part::Queries]] {
        if !parts.iter().any(|part| args.wants(*part)) {
            continue;
        }
        let began = seams.clock.monotonic();
        if let Err(error) = Box::pin(on_new_node(parts[0], args, seams, &mut figures)).await {
            eprintln!("{parts:?}: {error:#}");
            failed.extend_from_slice(parts);
        }
        eprintln!("{parts:?} took {:.0?}", seams.clock.monotonic() - began);
    }
    report::print(&figures)?;
    ensure!(failed.is_empty(), "these parts failed: {failed:?}");
    Ok(())
}

async fn on_new_node(
    part: Part,
    args: &Args,
    seams: &Seams,
    figures: &mut Vec<Figure>,
) -> anyhow::Result<()> {
    let scratch = tempfile::tempdir()?;
    let provider = embeddings::Provider::start(scratch.path(), seams).await?;
    let nodes = Nodes::start(
        "code",
        &args.binary,
        1,
        &["--config", &provider.config],
        seams,
    )
    .await?;
    let client = nodes.client.with_deadline(Duration::from_secs(60));
    let mut bench = Bench {
        args,
        seams,
        client,
        node: nodes.cluster.process_ids()[0],
        scratch: scratch.path(),
        figures,
    };
    let measured = match part {
        Part::Index | Part::Questions | Part::Conflicts | Part::Watch => {
            on_real_files(&mut bench).await
        }
        Part::Embeddings => embeddings::measure(&mut bench, &provider).await,
        Part::Queries => generated::measure(&mut bench).await,
    };
    nodes.end()?;
    measured
}

async fn on_real_files(bench: &mut Bench<'_>) -> anyhow::Result<()> {
    let corpus = Corpus::copy(&bench.args.trees, bench.args.files as usize, bench.root())?;
    indexing::measure(bench, &corpus).await?;
    if bench.args.wants(Part::Questions) {
        questions::measure(bench).await?;
    }
    if bench.args.wants(Part::Watch) {
        watch::measure(bench, &corpus).await?;
    }
    if bench.args.wants(Part::Conflicts) {
        conflicts::measure(bench, &corpus).await?;
    }
    Ok(())
}
