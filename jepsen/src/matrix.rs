//! Several runs, each in a process of its own, with a table that grows as they end.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use futures::{StreamExt as _, stream};
use rustix::process::Signal;

use crate::judge::{Judgement, Status};
use crate::process;
use crate::run::{self, Interrupted, NAMESPACES, PROXIES, RESULT_FILE, Run};

const HEADER: &str = "\
| Nemesis | Nodes | Network | TLS | Faults | Acknowledged | Unknown | Longest recovery | Result |
| --- | --- | --- | --- | --- | --- | --- | --- | --- |";

struct Matrix {
    table: File,
    /// Whether a run that was skipped in namespaces is repeated through proxies.
    falls_back: bool,
    worst: Cell<Status>,
    is_interrupted: Cell<bool>,
}

/// Executes the runs in directories below their `output`, and returns the worst status.
pub fn execute(runs: Vec<Run>, output: &Path, jobs: usize, falls_back: bool) -> Result<Status> {
    let path = output.join("summary.md");
    let matrix = Matrix {
        table: File::create(&path)?,
        falls_back,
        worst: Cell::new(Status::Skipped),
        is_interrupted: Cell::new(false),
    };
    matrix.print(HEADER)?;
    let cases = stream::iter(runs).map(|run| matrix.case(run));
    let ended = run::runtime()?.block_on(cases.buffer_unordered(jobs).collect::<Vec<_>>());
    ensure!(!matrix.is_interrupted.get(), Interrupted);
    ended.into_iter().collect::<Result<()>>()?;
    println!("\n{}: {}", matrix.worst.get(), path.display());
    Ok(matrix.worst.get())
}

impl Matrix {
    async fn case(&self, mut run: Run) -> Result<()> {
        let status = self.child(&run).await?;
        if status == Status::Skipped && self.falls_back && run.settings.network == NAMESPACES {
            run.settings.network = PROXIES.to_owned();
            self.child(&run).await?;
        }
        Ok(())
    }

    async fn child(&self, run: &Run) -> Result<Status> {
        ensure!(!self.is_interrupted.get(), Interrupted);
        let settings = &run.settings;
        let (nemesis, nodes, network) = (settings.nemesis(), settings.nodes, &settings.network);
        let output = run.output.join(format!("{nemesis}-{nodes}-{network}"));
        let interruption = process::interruption()?;
        let mut child = tokio::process::Command::from(command(run, &output)?).spawn()?;
        let pid = child.id().context("the run has no process id")?;
        tokio::select! {
            biased;
            () = interruption => {
                self.is_interrupted.set(true);
                process::send(pid, Signal::TERM)?;
                child.wait().await?;
                bail!(Interrupted);
            }
            ended = child.wait() => ended?,
        };
        let result = fs::read(output.join(RESULT_FILE));
        let result = result.with_context(|| format!("{} has no result", output.display()))?;
        let judgement: Judgement = serde_json::from_slice(&result)?;
        self.print(&row(&judgement))?;
        self.worst.set(self.worst.get().max(judgement.status));
        Ok(judgement.status)
    }

    fn print(&self, line: &str) -> Result<()> {
        println!("{line}");
        Ok(writeln!(&self.table, "{line}")?)
    }
}

fn command(run: &Run, output: &Path) -> Result<Command> {
    let settings = &run.settings;
    let mut command = process::command(std::env::current_exe()?);
    command.arg("run").arg("--binary").arg(&run.binary);
    command.arg("--output").arg(output);
    command.args(["--nemesis", &settings.nemesis()]);
    command.args(["--nodes", &settings.nodes.to_string()]);
    command.args(["--workload", &settings.workloads.join(",")]);
    command.args(["--network", &settings.network]);
    command.args(["--time", &settings.seconds.to_string()]);
    command.args(["--rate", &settings.rate.to_string()]);
    command.args(["--seed", &settings.seed.to_string()]);
    command.args(settings.tls.then_some("--tls"));
    command.args(run.keep_data.then_some("--keep-data"));
    if let Some(bug) = &settings.planted {
        command.args(["--plant", bug]);
    }
    command.stdout(Stdio::null());
    process::die_with_parent(&mut command, Signal::TERM);
    Ok(command)
}

fn row(judgement: &Judgement) -> String {
    let settings = &judgement.settings;
    let mut verdicts = judgement.verdicts.iter();
    let result = match verdicts.find(|it| it.status == judgement.status) {
        Some(it) if it.status != Status::Passed => {
            format!("{} ({}): {}", it.status, it.checker, it.summary)
        }
        _ => judgement.status.to_string(),
    };
    let cells = [
        settings.nemesis(),
        settings.nodes.to_string(),
        settings.network.clone(),
        if settings.tls { "yes" } else { "no" }.to_owned(),
        judgement.faults_proven.to_string(),
        judgement.acknowledged.to_string(),
        judgement.unknown.to_string(),
        longest(&judgement.recovery_seconds),
        crate::cli::printable(&result).replace('|', "\\|"),
    ];
    format!("| {} |", cells.join(" | "))
}

fn longest(recoveries: &[Option<f64>]) -> String {
    let longest = recoveries.iter().flatten().copied().reduce(f64::max);
    let longest = longest.map(|seconds| format!("{seconds:.1} s"));
    let unobserved = recoveries.iter().filter(|it| it.is_none()).count();
    let unobserved = (unobserved > 0).then(|| format!("{unobserved} not observed"));
    let parts: Vec<String> = longest.into_iter().chain(unobserved).collect();
    parts.join(", ")
}
