//! `engram bench`: a load generator with percentiles.
//!
//! It works only in a space that it has created under a random name, and drops that space however
//! the run ends.

mod load;
mod report;

use std::sync::Arc;
use std::time::Duration;

use clap::{Args, value_parser};
use engram_bench::data::{Dataset, SEARCHABLE_BYTES, Shape};
use engram_bench::drive::Driver;
use engram_bench::limits::{
    BENCH_ASSOCIATIONS_MAX, BENCH_CLIENTS_MAX, BENCH_CONNECTIONS_MAX, BENCH_CONTENT_BYTES_MAX,
    BENCH_MEMORIES_MAX, BENCH_RATE_MAX,
};
use engram_bench::mix::{Mix, Operation};
use engram_bench::schedule::Schedule;
use engram_bench::workload::Workload;
use engram_client::{Client, ErrorKind, Outcome, SpaceClient, types as v1};
use engram_seams::{Seams, signals};
use engram_types::limits::{
    DIMENSION_MAX, HOPS_MAX, PARTITIONS_MAX, REPLICAS_MAX, SPACE_NAME_BYTES_MAX,
};

use self::report::Report;
use super::reindex::QuantizationArg;
use crate::context::{ClientArgs, parse_duration};
use crate::options::reads::consistency;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, hex, line};
use crate::terminal::progress::Progress;
use crate::terminal::text::shell_word;

const CLOSED_LOOP_CLIENTS: u64 = 16;
const OPEN_LOOP_CLIENTS: u64 = 256;
/// Random bytes in the name of the space, as two digits each.
const SUFFIX_BYTES: usize = 8;
/// The warm-up has operations of its own, so that the measured ones do not depend on its speed.
const WARM_UP_FIRST_NUMBER: u64 = 1 << 48;
const SPINNER_TICK: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Args)]
pub struct BenchArgs {
    /// Number of memories to load
    #[arg(long, value_name = "N", default_value_t = 10_000,
          value_parser = value_parser!(u64).range(1..=BENCH_MEMORIES_MAX))]
    memories: u64,
    /// Number of components in an embedding; 0 for no embeddings
    #[arg(long, value_name = "N", default_value_t = 384,
          value_parser = value_parser!(u32).range(0..=i64::from(DIMENSION_MAX)))]
    dimension: u32,
    /// Outgoing associations of each loaded memory
    #[arg(long, value_name = "N", default_value_t = 5,
          value_parser = value_parser!(u64).range(0..=BENCH_ASSOCIATIONS_MAX))]
    associations: u64,
    /// Length of each memory's content
    #[arg(long, value_name = "N", default_value_t = 200,
          value_parser = value_parser!(u64).range(0..=BENCH_CONTENT_BYTES_MAX))]
    content_bytes: u64,
    /// Number of partitions
    #[arg(long, value_name = "N", default_value_t = 1,
          value_parser = value_parser!(u32).range(1..=i64::from(PARTITIONS_MAX)))]
    partitions: u32,
    /// Number of replicas of each partition [default: 3, or 1 on fewer than 3 nodes]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=i64::from(REPLICAS_MAX)))]
    replicas: Option<u32>,
    /// What the index holds of each embedding [default: that of a new space]
    #[arg(long, value_enum)]
    quantization: Option<QuantizationArg>,
    /// Seed of the data and of the sequence of operations
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Operations and their relative weights; a name alone has weight 1
    #[arg(long, value_name = "NAME=WEIGHT,...", value_parser = Mix::parse,
          default_value = "write=1,get=3,recall=3,filtered-recall=1,spread=1,search=1")]
    mix: Mix,
    /// Number of hops of a spread
    #[arg(long, value_name = "N", default_value_t = 3,
          value_parser = value_parser!(u32).range(1..=i64::from(HOPS_MAX)))]
    hops: u32,
    /// Let any replica answer reads
    #[arg(long)]
    stale: bool,
    /// Start this many operations per second, and measure latency from the time at which each was due
    /// [default: each client sends as soon as it has an answer]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=BENCH_RATE_MAX))]
    rate: Option<u64>,
    /// Most operations in flight at once [default: 16, or 256 with --rate]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=BENCH_CLIENTS_MAX))]
    clients: Option<u64>,
    /// Connections that the clients share; they take the endpoints in turn [default: one for each endpoint]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=BENCH_CONNECTIONS_MAX))]
    connections: Option<u64>,
    /// How long to run the mix before measuring; 0s for no warm-up
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_warm_up)]
    warm_up: Duration,
    /// How long to measure
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration)]
    duration: Duration,
    /// Start of the scratch space's name, for example team-a/bench- for a key limited to team-a/*
    #[arg(long, value_name = "TEXT", default_value = "bench-", value_parser = parse_prefix)]
    prefix: String,
    /// Keep the scratch space instead of dropping it
    #[arg(long)]
    keep: bool,
}

fn parse_warm_up(text: &str) -> Result<Duration, String> {
    match text {
        "0" | "0s" => Ok(Duration::ZERO),
        _ => parse_duration(text),
    }
}

/// The cluster checks the characters.
fn parse_prefix(text: &str) -> Result<String, String> {
    let most = SPACE_NAME_BYTES_MAX - 2 * SUFFIX_BYTES;
    match text.len() <= most {
        true => Ok(text.to_owned()),
        false => Err(format!("the prefix must be at most {most} bytes long")),
    }
}

impl BenchArgs {
    fn clients(&self) -> usize {
        self.clients.unwrap_or(match self.rate {
            Some(_) => OPEN_LOOP_CLIENTS,
            None => CLOSED_LOOP_CLIENTS,
        }) as usize
    }

    /// Refuses data that cannot be made, or that cannot answer the mix.
    fn check(&self) -> Result<(), Failure> {
        let recalls = self.mix.has(Operation::Recall) || self.mix.has(Operation::FilteredRecall);
        let (message, next) = if self.associations >= self.memories {
            (
                "--associations must be less than --memories".to_owned(),
                "fewer --associations",
            )
        } else if recalls && self.dimension == 0 {
            (
                "recalls need a --dimension above 0".to_owned(),
                "a --mix without recall and filtered-recall",
            )
        } else if self.mix.has(Operation::Spread) && self.associations == 0 {
            (
                "spreads need --associations above 0".to_owned(),
                "a --mix without spread",
            )
        } else if self.mix.has(Operation::Search) && self.content_bytes < SEARCHABLE_BYTES {
            (
                format!("searches need --content-bytes of at least {SEARCHABLE_BYTES}"),
                "a --mix without search",
            )
        } else {
            return Ok(());
        };
        Err(Failure::usage(message, next))
    }

    fn space_request(&self, name: &str) -> v1::CreateSpaceRequest {
        v1::CreateSpaceRequest {
            name: name.to_owned(),
            dimension: self.dimension,
            partitions: self.partitions,
            replicas: self.replicas.unwrap_or(0),
            quantization: self.quantization.map_or(0, QuantizationArg::in_request),
            keywords: self.mix.has(Operation::Search),
            ..Default::default()
        }
    }

    fn workload(&self) -> Workload {
        Workload {
            data: Dataset::new(Shape {
                memories: self.memories,
                dimension: self.dimension as usize,
                associations: self.associations,
                content_bytes: self.content_bytes as usize,
                seed: self.seed,
            }),
            mix: self.mix.clone(),
            hops: self.hops,
            consistency: consistency(self.stale),
        }
    }
}

pub async fn run(
    args: &BenchArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    args.check()?;
    let client = client_args.connect()?;
    let name = args.prefix.clone() + &hex(&seams.random_id()[..SUFFIX_BYTES]);
    // Ctrl-C can still end the process at once while no node answers.
    client.list_spaces().await?;
    // A signal during the creation takes effect after it, so that the drop cannot overtake it.
    let interrupt = signals()?;
    let ended = match client.create_space(args.space_request(&name)).await {
        Ok(space) => tokio::select! {
            biased;
            () = interrupt => Err(interrupted()),
            report = Box::pin(measure(args, space, &client, client_args, seams)) => report,
        },
        Err(error) if error.kind == ErrorKind::PermissionDenied => {
            return Err(Failure {
                next: "a key with the role admin, and a --prefix within its spaces".to_owned(),
                ..Failure::from(error)
            });
        }
        Err(error) if error.outcome == Outcome::NotApplied => return Err(error.into()),
        Err(error) => Err(error.into()),
    };
    let ended = ended.and_then(|report: Report<'_>| {
        client_args.output.print(&report.json(), || report.text())?;
        Ok(report.exit())
    });
    let failure = if args.keep {
        if ended.is_ok() && client_args.output == Output::Table {
            line(&format!("\nkept the space {name}"))?;
        }
        match ended {
            Ok(exit) => return Ok(exit),
            Err(failure) => failure,
        }
    } else {
        match drop_space(&client, &name).await {
            Ok(()) => return ended,
            Err(failure) => ended.err().unwrap_or(failure),
        }
    };
    Err(Failure {
        message: format!("{}; the space {name} may still exist", failure.message),
        next: format!("engram space drop {} --yes", shell_word(&name)),
        ..failure
    })
}

fn interrupted() -> Failure {
    Failure {
        code: "BENCH_INTERRUPTED".to_owned(),
        ..Failure::new(Exit::Negative, "the benchmark was interrupted", "")
    }
}

/// A further signal gives up.
async fn drop_space(client: &Client, name: &str) -> Result<(), Failure> {
    let interrupt = signals()?;
    tokio::select! {
        () = interrupt => Err(interrupted()),
        dropped = client.drop_space(name) => match dropped {
            Err(error) if error.kind != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        },
    }
}

async fn measure<'a>(
    args: &'a BenchArgs,
    space: v1::Space,
    client: &Client,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Report<'a>, Failure> {
    if let Some(quantization) = args.quantization {
        quantization.apply_to_new(client, &space).await?;
    }
    let driver = Driver {
        workload: Arc::new(args.workload()),
        connections: connect(args, client_args, &space.name)?,
        clients: args.clients(),
    };
    let began = seams.clock.monotonic();
    load::fill(&client.space(&space.name), &driver.workload.data).await?;
    let filled = seams.clock.monotonic();
    let loaded = load::await_index(client, &space.name, seams).await?;
    let indexed = seams.clock.monotonic();

    let phase = async |what: &'static str, duration: Duration, first_number: u64| {
        let spinner = Progress::Shown.spinner(what);
        spinner.set_message(format!("of {}", humantime::format_duration(duration)));
        spinner.enable_steady_tick(SPINNER_TICK);
        let rate = args.rate;
        let schedule = Schedule { duration, rate };
        driver.run(schedule, first_number, seams).await
    };
    if !args.warm_up.is_zero() {
        phase("warming up", args.warm_up, WARM_UP_FIRST_NUMBER).await;
    }
    let measurement = phase("measuring", args.duration, 0).await;
    Ok(Report {
        args,
        space,
        loaded,
        load_time: filled - began,
        index_time: indexed - filled,
        connections: driver.connections.len(),
        measurement,
    })
}

/// A client sends all its queries to its first endpoint, so each connection starts with another one.
fn connect(
    args: &BenchArgs,
    client_args: &ClientArgs,
    space: &str,
) -> Result<Vec<SpaceClient>, Failure> {
    let endpoints = match client_args.local {
        Some(_) => 1,
        None => client_args.endpoint.len() as u64,
    };
    let count = args
        .connections
        .unwrap_or(endpoints.min(BENCH_CONNECTIONS_MAX));
    let (mut rotated, mut connections) = (client_args.clone(), Vec::new());
    for _ in 0..args.clients().min(count as usize) {
        connections.push(rotated.connect()?.space(space));
        rotated.endpoint.rotate_left(1);
    }
    Ok(connections)
}
