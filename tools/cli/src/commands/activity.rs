//! `engram activity`: running transactions, background jobs, and what statements cost.

use std::time::Duration;

use clap::{Args, Subcommand};
use engram_client::Client;
use engram_client::types::{self as v1, TerminationOutcome};
use serde_json::json;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, json_with, table};
use crate::terminal::progress::thousands;

/// What a table shows of a statement. JSON has all that the cluster tells.
const SHOWN_CHARS: usize = 100;

#[derive(Clone, Debug, Args)]
pub struct ActivityArgs {
    #[command(subcommand)]
    command: ActivityCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum ActivityCommand {
    /// List the open transactions, the running statements and the background jobs
    List(SpaceFilter),
    /// End transactions; the exit code is 1 unless all of them are ended
    Terminate {
        /// Ids from `engram activity list`
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
    /// Show which shapes of statements have cost most since the nodes started
    Statements {
        #[command(flatten)]
        filter: SpaceFilter,
        /// Most shapes to show
        #[arg(long, default_value_t = 20)]
        limit: u32,
    },
}

#[derive(Clone, Debug, Args)]
struct SpaceFilter {
    /// Only in this space [default: all]
    #[arg(long, value_name = "NAME")]
    space: Option<String>,
}

pub(crate) async fn run(args: &ActivityArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let (client, output) = (client_args.connect()?, client_args.output);
    let space = |filter: &SpaceFilter| filter.space.clone().unwrap_or_default();
    match &args.command {
        ActivityCommand::List(filter) => list(&client, &space(filter), output).await,
        ActivityCommand::Terminate { ids } => terminate(&client, ids, output).await,
        ActivityCommand::Statements { filter, limit } => {
            statements(&client, &space(filter), *limit, output).await
        }
    }
}

fn one_line(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    match line.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}

fn time(duration: Duration) -> String {
    format!("{duration:.1?}")
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

fn warn_of_silence(nodes: &[u64], output: Output) {
    for node in nodes {
        output.warn(&format!(
            "node {node} did not answer, so its statements are missing"
        ));
    }
}

async fn list(client: &Client, space: &str, output: Output) -> Result<Exit, Failure> {
    let (listed, jobs) = futures::try_join!(client.transactions(space), client.jobs(space))?;
    warn_of_silence(&listed.silent_nodes, output);
    if listed.omitted > 0 {
        output.warn(&format!(
            "{} younger transactions are left out",
            listed.omitted
        ));
    }
    let value = json_with(&listed, json!({ "jobs": jobs }));
    output.print(&value, || {
        format!(
            "{}\n\n{}",
            transaction_table(&listed.transactions),
            job_table(&jobs)
        )
    })?;
    Ok(Exit::Ok)
}

fn transaction_table(transactions: &[v1::RunningTransaction]) -> String {
    if transactions.is_empty() {
        return "no transactions".to_owned();
    }
    let row = |it: &v1::RunningTransaction| {
        vec![
            it.id.clone(),
            it.space.clone(),
            it.caller.clone(),
            it.status.clone(),
            time(Duration::from_millis(it.elapsed_millis)),
            mebibytes(it.memory_bytes),
            one_line(&it.statement),
        ]
    };
    let headings = [
        "ID",
        "SPACE",
        "CALLER",
        "STATUS",
        ">AGE",
        ">MEMORY",
        "STATEMENT",
    ];
    table(&headings, transactions.iter().map(row))
}

fn job_table(jobs: &[v1::BackgroundJob]) -> String {
    if jobs.is_empty() {
        return "no background jobs".to_owned();
    }
    let row = |it: &v1::BackgroundJob| {
        let progress = match it.total {
            0 => "-".to_owned(),
            total => format!("{} of {} {}", thousands(it.done), thousands(total), it.unit),
        };
        vec![
            it.kind.clone(),
            it.space.clone(),
            progress,
            it.detail.clone(),
        ]
    };
    table(
        &["JOB", "SPACE", "PROGRESS", "DETAIL"],
        jobs.iter().map(row),
    )
}

async fn terminate(client: &Client, ids: &[String], output: Output) -> Result<Exit, Failure> {
    let ended = client.terminate_transactions(ids.to_vec()).await?;
    let words = |it: &v1::Termination| match it.outcome() {
        TerminationOutcome::Terminated => ("terminated", "terminated"),
        TerminationOutcome::Committing => ("committing", "was committing, and may still succeed"),
        TerminationOutcome::NotFound => ("not_found", "has ended, or belongs to another caller"),
        TerminationOutcome::Unspecified => {
            ("unknown", "may still run, because its node did not answer")
        }
    };
    let entries = ended
        .iter()
        .map(|it| json!({ "id": it.id, "outcome": words(it).0 }));
    output.print(&json!({ "terminations": Vec::from_iter(entries) }), || {
        table(
            &["ID", "RESULT"],
            ended
                .iter()
                .map(|it| vec![it.id.clone(), words(it).1.to_owned()]),
        )
    })?;
    Ok(Exit::answer(
        ended
            .iter()
            .all(|it| it.outcome() == TerminationOutcome::Terminated),
    ))
}

async fn statements(
    client: &Client,
    space: &str,
    limit: u32,
    output: Output,
) -> Result<Exit, Failure> {
    let listed = client.statement_statistics(space, limit).await?;
    warn_of_silence(&listed.silent_nodes, output);
    let row = |it: &v1::StatementStatistics| {
        vec![
            time(Duration::from_micros(it.total_micros)),
            thousands(it.calls),
            thousands(it.failures),
            time(Duration::from_micros(it.max_micros)),
            mebibytes(it.max_memory_bytes),
            it.space.clone(),
            it.caller.clone(),
            one_line(&it.shape),
        ]
    };
    let headings = [
        ">TOTAL", ">CALLS", ">FAILED", ">LONGEST", ">MEMORY", "SPACE", "CALLER", "SHAPE",
    ];
    output.print(&json!(listed), || {
        table(&headings, listed.statements.iter().map(row))
    })?;
    Ok(Exit::Ok)
}
