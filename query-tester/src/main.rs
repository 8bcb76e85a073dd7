//! Sends seeded queries to real nodes, and compares each answer with that of a naive evaluator. See the README.
//!
//! What must hold: it reaches the product only through the client, so it outlasts any change of the query engine.

#![allow(clippy::disallowed_methods, reason = "a test of real nodes")]

mod cluster;
mod evaluate;
mod expected;
mod generate;
mod graph;
mod print;
mod reduce;
mod seed;
mod session;
mod shrink;
mod syntax;
#[cfg(test)]
mod tests;
mod value;

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Once;
use std::sync::atomic::Ordering;
use std::time::Instant;

use clap::Parser;
use engram_core::planted;

use self::cluster::Cluster;
use self::seed::{Checks, Counts, QUERIES_PER_SEED};

/// As in the node's own binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEEDS_PER_PROGRESS: u64 = 10;

/// Compares Cypher's answers on several layouts with those of a naive evaluator.
#[derive(Parser)]
struct Arguments {
    /// How many queries to send. Each seed has 100.
    #[arg(long, default_value_t = 10_000)]
    queries: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// The share of the reads that also go to the space on several nodes, where they take most of the time.
    #[arg(long, value_name = "PERCENT", default_value_t = 100)]
    spread: usize,
    /// Also fail if an ordinary spelling of a read takes ten times the work of another.
    #[arg(long)]
    compare_work: bool,
    /// Stop after so many seeds have failed.
    #[arg(long, default_value_t = 1)]
    failures: usize,
    /// Plant this bug, and succeed only if it is found.
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
    /// Keep the thresholds of a release.
    #[arg(long, conflicts_with = "plant")]
    usual_limits: bool,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if !arguments.usual_limits {
        planted::enable();
        assert!(
            planted::is_enabled(),
            "a release build needs --usual-limits"
        );
    }
    if let Some(Err(error)) = arguments.plant.as_deref().map(planted::activate_in_process) {
        eprintln!("{error}; crates/base/types/src/planted/registry.rs lists the names");
        return ExitCode::from(2);
    }
    let seeds = arguments.first..arguments.first + arguments.queries.div_ceil(QUERIES_PER_SEED);
    let checks = Checks {
        spread_percent: arguments.spread,
        compares_work: arguments.compare_work,
    };
    match (run(seeds, checks, arguments.failures) > 0, arguments.plant) {
        (false, None) => return ExitCode::SUCCESS,
        (true, Some(bug)) => {
            println!("found {bug}");
            return ExitCode::SUCCESS;
        }
        (false, Some(bug)) => println!("MISSED {bug}"),
        (true, None) => {}
    }
    ExitCode::FAILURE
}

/// Prints each failure, and returns their number.
fn run(seeds: Range<u64>, checks: Checks, failures_max: usize) -> usize {
    count_panics();
    let (cluster, began) = (Cluster::start(), Instant::now());
    let (mut counts, mut failures) = (Counts::default(), 0);
    for seed in seeds.clone() {
        if let Err(report) = seed::run(&cluster, seed, checks, &mut counts) {
            println!("seed {seed} failed: {report}");
            failures += 1;
        }
        let is_last = seed + 1 == seeds.end || failures >= failures_max;
        if is_last || (seed + 1 - seeds.start).is_multiple_of(SEEDS_PER_PROGRESS) {
            let Counts {
                queries,
                writes,
                with_rows,
                on_both,
            } = counts;
            println!(
                "{queries} queries ({writes} write, {with_rows} have rows, {on_both} in both spaces), {failures} wrong, {:.0} s",
                began.elapsed().as_secs_f64()
            );
        }
        if is_last {
            break;
        }
    }
    failures
}

fn count_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let report = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            session::PANICS.fetch_add(1, Ordering::Relaxed);
            report(info);
        }));
    });
}
