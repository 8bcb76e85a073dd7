//! The command line of `engram-jepsen`.

use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, Result, ensure};
use clap::{Args, Parser, value_parser};

use crate::events::{History, Settings};
use crate::judge::{Judgement, Status, judge};
use crate::run::{self, Interrupted, NAMESPACES, PROXIES, Run};
use crate::workload::Workload;
use crate::{binary, matrix, nemesis, workload};

const EXIT_ERROR: u8 = 2;
const EXIT_INTERRUPTED: u8 = 130;
const EXIT_CODES: &str = "\
Exit codes:
  0  passed
  1  failed: a checker found a violation
  2  invalid command line, or an unusable file
  3  invalid: no violation, but too little progress, no proven fault, or no recovery in time
  4  skipped: this machine cannot inject the fault";

/// Injects faults into clusters of real Engram processes and checks what clients saw.
#[derive(Parser)]
#[command(name = "engram-jepsen", version, after_help = EXIT_CODES)]
enum Command {
    /// Start a cluster for each nemesis and size, harm it, and check its history
    Run(RunArgs),
    /// Check a stored history again
    Check {
        /// A run's history.jsonl, or its directory
        history: PathBuf,
        /// Also write the report, the result and the EDN history to this directory
        #[arg(long, value_name = "DIR")]
        output: Option<PathBuf>,
    },
    /// List the workloads and nemeses
    List,
}

#[derive(Args)]
struct RunArgs {
    /// The engram binary to test [default: ENGRAM_BIN, or the one beside this program]
    #[arg(long, value_name = "FILE")]
    binary: Option<PathBuf>,
    /// Cluster sizes, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "3", value_parser = value_parser!(u8).range(3..=9))]
    nodes: Vec<u8>,
    /// Workloads that run together, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "all")]
    workload: Vec<String>,
    /// One run for each nemesis, separated by commas; A+B combines two; or `all`, or `none`
    #[arg(long, value_delimiter = ',', default_value = "kill")]
    nemesis: Vec<String>,
    /// Length of the load; a fault in progress is completed
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = value_parser!(u64).range(5..=3_600))]
    time: u64,
    /// Operations per second, of all clients together
    #[arg(long, default_value_t = 150, value_parser = value_parser!(u32).range(10..=2_000))]
    rate: u32,
    /// Decides operations and faults, but not their timing
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Proxies on loopback, or network namespaces with nftables (needs root)
    #[arg(long, default_value = PROXIES, value_parser = [PROXIES, NAMESPACES])]
    network: String,
    /// Use TLS, a token and a cluster key
    #[arg(long)]
    tls: bool,
    /// Alternate networks and TLS between runs; repeat through proxies what namespaces skip
    #[arg(long, conflicts_with_all = ["network", "tls"])]
    vary: bool,
    /// Clusters that run at once
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..=32))]
    jobs: u8,
    /// A new or empty directory for the results [default: the next free jepsen-runs/N]
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Keep the nodes' data directories
    #[arg(long)]
    keep_data: bool,
    /// Activate a bug in a development build
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
}

/// Runs the program.
pub fn main() -> ExitCode {
    let ended = match Command::parse() {
        Command::Run(args) => run(&args),
        Command::Check { history, output } => check(&history, output.as_deref()),
        Command::List => Ok(list()),
    };
    ExitCode::from(ended.map_or_else(|error| failure(&error), Status::exit_code))
}

fn failure(error: &anyhow::Error) -> u8 {
    eprintln!("error: {}", printable(&format!("{error:#}")));
    match error.is::<Interrupted>() {
        true => EXIT_INTERRUPTED,
        false => EXIT_ERROR,
    }
}

fn run(args: &RunArgs) -> Result<Status> {
    ensure!(cfg!(target_os = "linux"), "`run` needs Linux");
    let cases = args.cases()?;
    let binary = args.binary.clone().map_or_else(binary::find, Ok)?;
    let binary = existing_file(&binary)?;
    let output = output_directory(args.output.as_deref())?;
    let run = |settings| Run {
        settings,
        binary: binary.clone(),
        output: output.clone(),
        keep_data: args.keep_data,
    };
    let runs: Vec<Run> = cases.into_iter().map(run).collect();
    let [only] = runs.as_slice() else {
        return matrix::execute(runs, &output, args.jobs.into(), args.vary);
    };
    let status = print(&only.execute()?);
    println!("report: {}", output.join("report.html").display());
    Ok(status)
}

impl RunArgs {
    fn cases(&self) -> Result<Vec<Settings>> {
        let workloads = self.workloads()?;
        let mut sizes = self.nodes.clone();
        sizes.sort_unstable();
        sizes.dedup();
        let mut cases = Vec::new();
        for (row, nemeses) in self.nemeses()?.into_iter().enumerate() {
            for (column, nodes) in sizes.iter().enumerate() {
                let is_isolated = self.vary && (row + column) % 2 == 1;
                let network = if is_isolated {
                    NAMESPACES
                } else {
                    &self.network
                };
                cases.push(Settings {
                    nodes: usize::from(*nodes),
                    workloads: workloads.clone(),
                    nemeses: nemeses.clone(),
                    network: network.to_owned(),
                    tls: self.tls || (self.vary && (row / 2 + column) % 2 == 1),
                    seconds: self.time,
                    rate: self.rate,
                    seed: self.seed.wrapping_add(cases.len() as u64),
                    planted: self.plant.clone(),
                });
            }
        }
        Ok(cases)
    }

    /// The chosen workloads, and those without clients, which judge any run.
    fn workloads(&self) -> Result<Vec<String>> {
        for name in self.workload.iter().filter(|name| *name != "all") {
            workload::find(name)?;
        }
        let is_named = |name| self.workload.iter().any(|it| it == name || it == "all");
        let is_listed = |name| self.workload.iter().any(|it| it == name);
        let alone = workload::ALONE.into_iter().find(|it| is_listed(it.name()));
        if let Some(name) = alone.map(Workload::name) {
            let has_no_clients = |it| workload::find(it).is_ok_and(|it| it.required().is_empty());
            let is_alone = (self.workload.iter()).all(|it| it == name || has_no_clients(it));
            ensure!(is_alone, "the workload `{name}` runs alone");
        }
        let all = alone.into_iter().chain(workload::ALL.iter().copied());
        let chosen = all.filter(|it| is_named(it.name()) || it.required().is_empty());
        Ok(chosen.map(|it| it.name().to_owned()).collect())
    }

    fn nemeses(&self) -> Result<Vec<Vec<String>>> {
        let singles = nemesis::ALL.iter().map(|it| it.name);
        let all: Vec<&str> = singles
            .chain(nemesis::COMBINATIONS.iter().copied())
            .collect();
        let named = self.nemesis.iter().flat_map(|name| match name.as_str() {
            "all" => all.clone(),
            name => vec![name],
        });
        let mut chosen: Vec<Vec<String>> = Vec::new();
        for combination in named {
            let nemeses = nemesis::parse(combination)?.into_iter();
            let names = nemeses.map(|it| it.name.to_owned()).collect();
            if !chosen.contains(&names) {
                chosen.push(names);
            }
        }
        Ok(chosen)
    }
}

fn existing_file(path: &Path) -> Result<PathBuf> {
    ensure!(
        path.is_file(),
        "there is no binary at {}; build one with `make build`",
        path.display()
    );
    Ok(path.canonicalize()?)
}

/// A run never overwrites or mixes with what a directory already holds.
fn output_directory(named: Option<&Path>) -> Result<PathBuf> {
    let mut numbered = (1_u32..).map(|number| PathBuf::from(format!("jepsen-runs/{number}")));
    let path = named.map(Path::to_owned);
    let path = path.or_else(|| numbered.find(|it| !it.exists()));
    let path = path.context("jepsen-runs is full; name a directory with --output")?;
    fs::create_dir_all(&path).with_context(|| format!("cannot create {}", path.display()))?;
    ensure!(
        fs::read_dir(&path)?.next().is_none(),
        "{} is not empty; name another directory with --output",
        path.display()
    );
    Ok(path)
}

fn check(path: &Path, output: Option<&Path>) -> Result<Status> {
    let path = match path.is_dir() {
        true => path.join("history.jsonl"),
        false => path.to_owned(),
    };
    let read = || History::read(BufReader::new(File::open(&path)?));
    let history = read().with_context(|| format!("cannot read the history {}", path.display()))?;
    let judgement = judge(&history);
    if output.is_some() {
        run::write_results(&output_directory(output)?, &history, &judgement)?;
    }
    Ok(print(&judgement))
}

fn print(judgement: &Judgement) -> Status {
    for it in &judgement.verdicts {
        let line = format!("{:<10} {:<8} {}", it.checker, it.status, it.summary);
        println!("{}", printable(&line));
    }
    println!(
        "{}: {} operations acknowledged, {} refused, {} unknown",
        judgement.status, judgement.acknowledged, judgement.refused, judgement.unknown
    );
    judgement.status
}

fn list() -> Status {
    println!("Workloads:");
    for it in workload::ALL.iter().chain(&workload::ALONE) {
        println!("  {:<20}{}", it.name(), it.summary());
    }
    println!("\nNemeses, and their layers; A+B combines nemeses of different layers:");
    for it in nemesis::ALL {
        let layer = format!("{:?}", it.layer).to_lowercase();
        println!("  {:<20}{layer:<16}{}", it.name, it.summary);
    }
    println!("\n`all` also runs {}.", nemesis::COMBINATIONS.join(", "));
    Status::Passed
}

/// Text from a history or a log must not control the terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cases(line: &str) -> Result<Vec<Settings>> {
        match Command::try_parse_from(format!("engram-jepsen run {line}").split(' '))? {
            Command::Run(args) => args.cases(),
            _ => unreachable!(),
        }
    }

    #[test]
    fn varying_gives_each_nemesis_both_networks_and_tls_once() {
        let cases = cases("--nemesis all,kill --nodes 3,5 --vary").unwrap();
        let nemeses = nemesis::ALL.len() + nemesis::COMBINATIONS.len();
        assert_eq!(cases.len(), 2 * nemeses);
        for pair in cases.chunks(2) {
            assert!(pair[0].network != pair[1].network && pair[0].tls != pair[1].tls);
        }
    }

    #[test]
    fn replicas_are_compared_in_every_run() {
        let cases = cases("--workload set").unwrap();
        assert_eq!(cases[0].workloads, ["set", "replicas"]);
    }

    /// Each run of a matrix is a process that gets the chosen workloads as its arguments.
    #[test]
    fn a_workload_that_runs_alone_can_be_part_of_a_matrix() {
        let chosen = &cases("--workload large").unwrap()[0].workloads;
        let again = cases(&format!("--workload {}", chosen.join(","))).unwrap();
        assert_eq!(again[0].workloads, *chosen);
        for line in ["--workload large,set", "--workload large,all"] {
            assert!(cases(line).is_err(), "{line}");
        }
    }

    #[test]
    fn wrong_options_are_refused() {
        for line in ["--workload sets", "--nemesis x", "--nodes 2", "--rate 0"] {
            assert!(cases(line).is_err(), "{line}");
        }
    }
}
