//! `engram code review|check`, and what they share with `engram code hooks`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use engram_code::team::{Check, Checkout, Destination, Post, Team, TeamError};
use engram_seams::{Seams, signals};
use serde_json::json;

use super::webhook::Webhooks;
use crate::context::{ClientArgs, parse_duration};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};
use crate::terminal::progress::counted;
use crate::terminal::text::escape;

#[derive(Clone, Debug, Args)]
pub(super) struct CloneArgs {
    /// The indexed directory [default: that of the hooks, or else the top of the working tree]
    #[arg(long, value_name = "DIR")]
    path: Option<PathBuf>,
}

#[derive(Clone, Debug, Args)]
pub(super) struct TeamArgs {
    /// Name of the space [default: that of the hooks]
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    space: Option<String>,
    /// The repository's name in a space that holds several
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    repo: Option<String>,
    #[command(flatten)]
    clone: CloneArgs,
}

#[derive(Clone, Debug, Args)]
pub(super) struct ReviewArgs {
    /// BASE..HEAD, such as origin/main..HEAD; the changes count from their merge base
    range: String,
    #[command(flatten)]
    team: TeamArgs,
}

#[derive(Clone, Debug, Args)]
pub(super) struct CheckArgs {
    #[command(flatten)]
    team: TeamArgs,
    /// Keep running, and print each result that differs from the last. With --output json, each is one line
    #[arg(long)]
    watch: bool,
    /// The time between two checks of --watch
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = parse_duration, requires = "watch")]
    interval: Duration,
    /// Send no notices
    #[arg(long)]
    no_notify: bool,
}

impl CloneArgs {
    pub fn open(&self) -> Result<Checkout, Failure> {
        Ok(match &self.path {
            Some(path) => Checkout::open(path),
            None => Checkout::around(Path::new(".")),
        }?)
    }
}

impl TeamArgs {
    /// What the arguments do not say comes from the hooks, if they write to the same space.
    pub fn locate(&self) -> Result<(Checkout, Destination), Failure> {
        let checkout = self.clone.open()?;
        let installed = checkout
            .queue()
            .settings()
            .ok()
            .flatten()
            .map(|it| it.destination);
        let mut destination = match (installed, &self.space) {
            (Some(installed), Some(space)) if installed.space == *space => installed,
            (_, Some(space)) => Destination::new(space),
            (Some(installed), None) => installed,
            (None, None) => {
                let message = "no space is named, and this clone has no hooks that name one";
                return Err(Failure::usage(
                    message,
                    "the same command with --space SPACE",
                ));
            }
        };
        destination.repository = self.repo.clone().or(destination.repository);
        Ok((checkout, destination))
    }

    /// Waits for the hooks, so that the answer includes the last commit.
    async fn open(&self, client_args: &ClientArgs, seams: &Seams) -> Result<Team, Failure> {
        let (checkout, destination) = self.locate()?;
        checkout.queue().wait(seams).await;
        Ok(Box::pin(Team::open(
            &client_args.connect()?,
            seams,
            checkout,
            destination,
        ))
        .await?)
    }
}

pub(super) async fn review(
    args: &ReviewArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let team = args.team.open(client_args, seams).await?;
    let review = team.review(&args.range).await?;
    let markdown = || review.markdown().trim_end().to_owned();
    client_args.output.print(&json!(review), markdown)?;
    Ok(Exit::answer(!review.blocked))
}

pub(super) async fn check(
    args: &CheckArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (team, output) = (
        args.team.open(client_args, seams).await?,
        client_args.output,
    );
    let post = (!args.no_notify).then_some(&Webhooks as &dyn Post);
    if args.watch {
        let interrupt = signals()?;
        return tokio::select! {
            () = interrupt => Ok(Exit::Ok),
            ended = Box::pin(watch(&team, post, args.interval, output, seams)) => ended,
        };
    }
    let check = team.check(post).await?;
    warnings(&check).iter().for_each(|it| output.warn(it));
    output.print(&json!(check), || lines(&check).join("\n"))?;
    undelivered(&check)?;
    Ok(Exit::answer(!check.is_blocked()))
}

/// An error ends the watch if the first check has it, or if waiting cannot cure it.
async fn watch(
    team: &Team,
    post: Option<&dyn Post>,
    interval: Duration,
    output: Output,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (mut last_lines, mut last_warnings) = (None, Vec::new());
    loop {
        let (check, warnings) = match team.check(post).await {
            Ok(check) => {
                let warnings = [warnings(&check), check.notices.failures.clone()].concat();
                (Some(check), warnings)
            }
            Err(error) if last_lines.is_none() || !error.is_transient() => return Err(error.into()),
            Err(error) => (None, vec![format!("{error}; trying again")]),
        };
        let fresh = warnings.iter().filter(|it| !last_warnings.contains(*it));
        fresh.for_each(|it| output.warn(it));
        last_warnings = warnings;
        if let Some(check) =
            check.filter(|it| it.notices.sent > 0 || last_lines != Some(findings(it)))
        {
            let shown = match output {
                Output::Json => vec![json!(check).to_string()],
                _ => lines(&check),
            };
            if !output.stream(&shown)? {
                return Ok(Exit::Ok);
            }
            if last_lines.replace(findings(&check)).is_none() && output != Output::Json {
                note("watching the open branches; Ctrl-C ends");
            }
        }
        seams.clock.sleep(interval).await;
    }
}

pub(super) fn warnings(check: &Check) -> Vec<String> {
    let unchecked = check.unchecked.iter().map(|it| it.describe());
    let skipped = check
        .notices
        .skipped
        .iter()
        .map(|it| format!("not notifying {it}"));
    check
        .warnings
        .iter()
        .cloned()
        .chain(unchecked)
        .chain(skipped)
        .collect()
}

fn findings(check: &Check) -> Vec<String> {
    let conflicts = check.conflicts.iter().map(|it| it.describe(str::to_owned));
    let escalated = check.escalated.iter().map(|(branch, count)| {
        let state = if check.blocks { "blocked" } else { "escalated" };
        format!(
            "{branch} is {state}: {}",
            counted(*count as u64, "open conflict", "open conflicts")
        )
    });
    let total = format!(
        "{} and {}: {}",
        check.default_branch,
        counted(check.branches.len() as u64, "open branch", "open branches"),
        counted(check.conflicts.len() as u64, "conflict", "conflicts")
    );
    let lines = conflicts.chain(escalated).chain([total]);
    lines.map(|it| escape(&it).into_owned()).collect()
}

pub(super) fn lines(check: &Check) -> Vec<String> {
    let mut lines = findings(check);
    lines.extend(
        (check.notices.sent > 0)
            .then(|| format!("sent {}", counted(check.notices.sent, "notice", "notices"))),
    );
    lines
}

pub(super) fn undelivered(check: &Check) -> Result<(), Failure> {
    match check.notices.failures.as_slice() {
        [] => Ok(()),
        failures => Err(Failure::new(
            Exit::Unavailable,
            failures.join("\n"),
            "engram code check sends them again",
        )),
    }
}

impl From<TeamError> for Failure {
    fn from(error: TeamError) -> Self {
        let message = error.to_string();
        match error {
            TeamError::Index(error) => super::index::failure(*error),
            TeamError::Query(error) => error.into(),
            TeamError::Invalid { next, .. } => Self::usage(message, next),
            TeamError::File { .. } => Self::usage(message, "check the path and its permissions"),
            _ => Self::usage(message, "repair the repository, or update git"),
        }
    }
}
