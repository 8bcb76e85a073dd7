//! `engram sync push|pull|all|daemon`.

use std::time::Duration;

use clap::Args;
use engram_client::{Error, SyncProgress, SyncReport};
use engram_seams::signals;
use serde_json::json;

use super::connection::{cluster, device};
use crate::context::{ClientArgs, parse_duration};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};
use crate::terminal::progress::{Progress, counted};
use crate::terminal::text::{escape, shell_word};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Push,
    Pull,
    Both,
}

#[derive(Clone, Debug, Args)]
pub(super) struct DaemonArgs {
    /// Name of the space on this device
    space: String,
    /// Time between two syncs, in seconds or with a unit [default: whenever either side changes]
    #[arg(long, value_name = "TIME", value_parser = parse_interval)]
    interval: Option<Duration>,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    match text.parse::<u64>() {
        Ok(seconds) => parse_duration(&format!("{seconds}s")),
        Err(_) => parse_duration(text),
    }
}

pub(super) async fn transfer(
    space: &str,
    direction: Direction,
    client: &ClientArgs,
) -> Result<Exit, Failure> {
    let sync = device(space, client)?;
    let status = sync.status().await?;
    let hub = cluster(client, &status)?;
    let pushing = Progress::Shown.bar("push", Some(status.pending_memories + status.pending_edges));
    let pulling = Progress::Shown.bar("pull", None);
    let bars = [pushing.clone(), pulling.clone()];
    let sync = sync.with_progress(move |progress| match progress {
        SyncProgress::Pushing { done, total } => {
            pushing.set_length(total);
            pushing.set_position(done);
        }
        SyncProgress::Pulling { done } => {
            pushing.finish_and_clear();
            pulling.set_position(done);
        }
        _ => {}
    });
    let report = match direction {
        Direction::Push => sync.push(&hub).await,
        Direction::Pull => sync.pull(&hub).await,
        Direction::Both => sync.all(&hub).await,
    };
    bars.iter().for_each(|bar| bar.finish_and_clear());
    let report = report.map_err(interrupted)?;
    client.output.print(&json!(report), || {
        summary(&report, direction, space).join("\n")
    })?;
    Ok(Exit::answer(
        report.conflicts == 0 && report.duplicates.is_empty(),
    ))
}

fn interrupted(error: Error) -> Failure {
    let is_finished = error.code == "INCOMPLETE_DOCUMENT";
    let mut failure = Failure::from(error);
    if is_finished {
        failure.exit = Exit::answer(false);
    }
    if failure.exit == Exit::Unavailable {
        "the same command when the cluster can be reached; it goes on where it stopped"
            .clone_into(&mut failure.next);
    }
    failure
}

fn summary(report: &SyncReport, direction: Direction, space: &str) -> Vec<String> {
    let both = |verb, memories, edges| {
        let edges = counted(edges, "change of an association", "changes of associations");
        format!(
            "{verb} {} and {edges}",
            counted(memories, "memory", "memories")
        )
    };
    let has_pulled =
        direction != Direction::Push || report.pulled_memories + report.pulled_edges > 0;
    let lines = [
        (
            report.has_new_identity,
            "this directory or the cluster was restored or copied; compared the two, and continued as a new device".to_owned(),
        ),
        (
            direction != Direction::Pull,
            both("pushed", report.pushed_memories, report.pushed_edges),
        ),
        (
            has_pulled,
            both("pulled", report.pulled_memories, report.pulled_edges),
        ),
        (
            report.stale > 0,
            format!(
                "{} older than the cluster's",
                counted(report.stale, "version was", "versions were")
            ),
        ),
        (
            report.merged > 0,
            format!(
                "merged {} that both sides had changed",
                counted(report.merged, "memory", "memories")
            ),
        ),
        (
            report.resolved > 0,
            format!(
                "the rules decided {}",
                counted(report.resolved, "conflict", "conflicts")
            ),
        ),
        (
            report.conflicts > 0,
            format!(
                "{} open; see: engram sync resolve {}",
                counted(report.conflicts, "conflict is", "conflicts are"),
                shell_word(space)
            ),
        ),
    ];
    lines
        .into_iter()
        .filter_map(|(applies, line)| applies.then_some(line))
        .chain(report.duplicates.iter().map(|it| escape(it).into_owned()))
        .collect()
}

/// Prints a line for each sync that changed something, and for each failure.
pub(super) async fn daemon(args: &DaemonArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    let (sync, output) = (device(&args.space, client)?, client.output);
    let hub = cluster(client, &sync.status().await?)?;
    let interrupt = signals()?;
    if output != Output::Json {
        note(&format!("syncing {}; Ctrl-C ends", escape(&args.space)));
    }
    // The last report that was printed, without its counts; `None` at the start and after a failure.
    let mut quiet: Option<SyncReport> = None;
    let on_round = |round: Result<SyncReport, (Error, Duration)>| {
        let (value, text) = match round {
            Ok(report) if quiet.as_ref() == Some(&report) => return,
            Ok(report) => {
                let lasting = quiet.get_or_insert_default();
                lasting.conflicts = report.conflicts;
                lasting.duplicates.clone_from(&report.duplicates);
                (
                    json!(report),
                    summary(&report, Direction::Both, &args.space).join("; "),
                )
            }
            Err((error, pause)) => {
                let text = format!("{error}; next attempt in {:.1} s", pause.as_secs_f64());
                let mut value = Failure::from(error).json();
                value["retry_millis"] = json!(pause.as_millis() as u64);
                quiet = None;
                (value, text)
            }
        };
        let line = if output == Output::Json {
            value.to_string()
        } else {
            text
        };
        // The sync goes on although nothing reads the output any more.
        drop(output.stream(&[line]));
    };
    tokio::select! {
        biased;
        () = interrupt => Ok(Exit::Ok),
        error = sync.keep_in_sync(&hub, args.interval, on_round) => Err(error.into()),
    }
}
