//! `engram code hooks`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use engram_code::team::{
    Activity, Checkout, Destination, FollowOptions, Followed, HOOKS_FILE, Hook, HookState, LastRun,
    Queue, Settings, Status, Team, Trust,
};
use engram_seams::Seams;
use engram_seams::time::timestamp;
use serde_json::json;

use super::team::{self, CloneArgs, TeamArgs};
use super::webhook::Webhooks;
use crate::commands::space::embedder_name;
use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;
use crate::terminal::text::escape;

#[derive(Clone, Debug, Subcommand)]
pub(super) enum HooksCommand {
    /// Keep the index in step with this clone's commits, branches and tags, in the background
    ///
    /// Existing hooks keep working. The hooks reach the database as this command would, but a token is
    /// never stored: pass --token-file, or have ENGRAM_TOKEN set wherever git runs.
    Install(DestinationArgs),
    /// Remove the hooks; the space stays as it is
    Uninstall(CloneArgs),
    /// Show the hooks and their last run; the exit code is 1 if they are missing or it failed
    Status(StatusArgs),
    /// Let the repository's .engram-hooks.toml and its scripts take effect, as they are now
    Trust(TrustArgs),
    /// Do now what the hooks do: index branches and tags, drop merged branches, and check for conflicts
    Run(RunArgs),
    #[command(hide = true)]
    Background { state: PathBuf },
}

#[derive(Clone, Debug, Args)]
pub(super) struct DestinationArgs {
    #[command(flatten)]
    team: TeamArgs,
    /// Embedder of a new space: builtin, builtin:int8, OWNER/MODEL, one in the nodes' configuration, or none for
    /// a space that is searched by keywords [default: builtin:int8]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    embedder: Option<String>,
    /// The git branch that the space itself holds [default: the one that it holds, or else the
    /// default branch of origin, main or master]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    default_branch: Option<String>,
}

#[derive(Clone, Debug, Args)]
pub(super) struct StatusArgs {
    #[command(flatten)]
    clone: CloneArgs,
    /// First wait until no run is going on or due
    #[arg(long)]
    wait: bool,
}

#[derive(Clone, Debug, Args)]
pub(super) struct TrustArgs {
    #[command(flatten)]
    clone: CloneArgs,
    /// Withdraw the trust in all versions of the file
    #[arg(long)]
    revoke: bool,
}

#[derive(Clone, Debug, Args)]
pub(super) struct RunArgs {
    /// Branches and tags to index in any case, also over a later commit from another clone
    names: Vec<String>,
    #[command(flatten)]
    destination: DestinationArgs,
    /// Follow the fetched branches of this remote instead of the local ones, as in CI
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    remote: Option<String>,
    /// Do not check for conflicts, and so send no notices
    #[arg(long)]
    no_check: bool,
    /// The parent process holds the turn
    #[arg(long, hide = true)]
    queued: bool,
}

impl HooksCommand {
    pub fn database_use(&self) -> DatabaseUse {
        match self {
            Self::Run(_) => DatabaseUse::Create,
            _ => DatabaseUse::None,
        }
    }
}

impl DestinationArgs {
    fn locate(&self) -> Result<(Checkout, Destination), Failure> {
        let (checkout, mut destination) = self.team.locate()?;
        let embedder = self.embedder.as_deref().map(embedder_name);
        destination.embedder = embedder.map(str::to_owned).or(destination.embedder);
        destination.default_branch = self.default_branch.clone().or(destination.default_branch);
        Ok((checkout, destination))
    }
}

pub(super) async fn run(
    command: &HooksCommand,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let output = client_args.output;
    match command {
        HooksCommand::Install(args) => install(args, client_args)?,
        HooksCommand::Uninstall(args) => {
            let kept = args.open()?.uninstall()?;
            for directory in kept.iter().map(|it| it.display()) {
                output.warn(&format!(
                    "other repositories may use {directory}, so Engram's lines stay there; they do nothing for this clone"
                ));
            }
            output.print(&json!({ "kept": kept }), || "removed the hooks".to_owned())?;
        }
        HooksCommand::Status(args) => return status(args, output, seams).await,
        HooksCommand::Trust(args) if args.revoke => {
            args.clone.open()?.revoke_trust()?;
            output.print(&json!({ "trusted": false }), || {
                format!("{HOOKS_FILE} is no longer trusted")
            })?;
        }
        HooksCommand::Trust(args) => {
            let actions = args.clone.open()?.grant_trust()?;
            let lines = String::from_iter(actions.iter().map(|it| format!("\n  {}", escape(it))));
            let text = || format!("trusted {HOOKS_FILE}, which may now:{lines}");
            output.print(&json!({ "trusted": true, "actions": actions }), text)?;
        }
        HooksCommand::Run(args) => Box::pin(follow(args, client_args, seams)).await?,
        HooksCommand::Background { state } => {
            let (queue, program) = (Queue::new(state.clone()), std::env::current_exe()?);
            Box::pin(queue.serve(seams, &program)).await?;
        }
    }
    Ok(Exit::Ok)
}

/// How the hooks reach the database. It has the paths of secrets, never their values.
fn environment(args: &ClientArgs) -> Result<BTreeMap<String, Option<String>>, Failure> {
    let absolute = |path: &Option<PathBuf>| {
        let path = path.as_deref().map(std::path::absolute).transpose()?;
        let text = path.map(|it| it.into_os_string().into_string()).transpose();
        text.map_err(|it| Failure::usage(format!("{} is not UTF-8", it.display()), "another path"))
    };
    let mut variables = vec![
        ("ENGRAM_LOCAL", absolute(&args.local)?),
        (
            "ENGRAM_ENDPOINT",
            args.local.is_none().then(|| args.endpoint.join(",")),
        ),
        ("ENGRAM_CA", absolute(&args.ca)?),
        ("ENGRAM_CERT", absolute(&args.cert)?),
        ("ENGRAM_KEY", absolute(&args.key)?),
        (
            "ENGRAM_ALLOW_PLAINTEXT_TOKEN",
            args.allow_plaintext_token.then(|| "true".to_owned()),
        ),
        (
            "ENGRAM_DEADLINE",
            Some(format!("{}ms", args.deadline.as_millis())),
        ),
        ("ENGRAM_OUTPUT", None),
    ];
    if args.token_file.is_some() {
        variables.push(("ENGRAM_CLIENT_TOKEN_FILE", absolute(&args.token_file)?));
        variables.push(("ENGRAM_TOKEN", None));
    }
    Ok(variables
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect())
}

fn install(args: &DestinationArgs, client_args: &ClientArgs) -> Result<(), Failure> {
    let (checkout, destination) = args.locate()?;
    let (mut settings, output) = (Settings::default(), client_args.output);
    (settings.destination, settings.environment) = (destination, environment(client_args)?);
    let hooks = checkout.install(&settings, &std::env::current_exe()?)?;
    if client_args.token.is_some() {
        output.warn("the token is not stored; have ENGRAM_TOKEN set wherever git runs, or install with --token-file");
    }
    checkout.trust().warning().inspect(|it| output.warn(it));
    output.print(&json!({ "settings": settings, "hooks": hooks }), || {
        let last = "the first run has begun; engram code hooks status --wait shows its end";
        let lines = [destination_line(&settings)]
            .into_iter()
            .chain(hooks.iter().map(hook_line));
        shown(lines.chain([last.to_owned()]))
    })
}

fn shown(lines: impl Iterator<Item = String>) -> String {
    Vec::from_iter(lines.map(|it| escape(&it).into_owned())).join("\n")
}

fn destination_line(settings: &Settings) -> String {
    let places = ["ENGRAM_LOCAL", "ENGRAM_ENDPOINT"].map(|it| settings.environment.get(it));
    let place = places.into_iter().flatten().flatten().next();
    format!(
        "space {} at {}",
        settings.destination.space,
        place.map_or("the default endpoint", String::as_str)
    )
}

fn hook_line(hook: &Hook) -> String {
    let state = match hook.state {
        HookState::Installed => "installed",
        HookState::Lfs => "left to Git LFS",
        HookState::Tracked => "tracked by git, and left alone",
        _ => "missing; engram code hooks install repairs it",
    };
    format!("{}: {state}", hook.path.display())
}

async fn status(args: &StatusArgs, output: Output, seams: &Seams) -> Result<Exit, Failure> {
    let checkout = args.clone.open()?;
    if args.wait {
        checkout.queue().wait(seams).await;
    }
    let (status, trust) = (
        checkout.status(seams.clock.wall_millis())?,
        checkout.trust(),
    );
    let mut value = json!(status);
    value["hooks_file"] = json!(trust);
    output.print(&value, || shown(status_lines(&status, &trust).into_iter()))?;
    Ok(Exit::answer(status.is_well()))
}

fn status_lines(status: &Status, trust: &Trust) -> Vec<String> {
    let trusted = (*trust == Trust::Trusted).then(|| format!("{HOOKS_FILE} is trusted"));
    let mut lines = Vec::from_iter(trust.warning().or(trusted));
    let Some(settings) = &status.settings else {
        lines.push(
            "the hooks are not installed; engram code hooks install --space SPACE".to_owned(),
        );
        return lines;
    };
    lines.push(destination_line(settings));
    lines.extend(status.hooks.iter().map(hook_line));
    lines.extend(match status.activity {
        Activity::Idle => None,
        Activity::Running => Some("a run is going on".to_owned()),
        _ => {
            Some("a run is due, but did not start; engram code hooks install starts it".to_owned())
        }
    });
    if let Some(run) = &status.last_run {
        let time = run.ended_millis.map(|it| format!(" at {}", timestamp(it)));
        let outcome = if run.error.is_some() {
            "failed"
        } else {
            "succeeded"
        };
        lines.push(format!(
            "the last run {outcome}{}",
            time.unwrap_or_default()
        ));
        let printed = run
            .output
            .lines()
            .chain(run.error.iter().flat_map(|it| it.lines()));
        lines.extend(printed.map(|it| format!("  {it}")));
    }
    lines.push(format!("log: {}", status.log.display()));
    lines
}

async fn follow(args: &RunArgs, client_args: &ClientArgs, seams: &Seams) -> Result<(), Failure> {
    let ((checkout, destination), output) = (args.destination.locate()?, client_args.output);
    let (queue, trust) = (checkout.queue(), checkout.trust());
    let is_of_hooks = queue
        .settings()?
        .is_some_and(|it| it.destination == destination);
    let (own_queue, is_queued) = (queue.clone(), args.queued);
    let turn = seams
        .blocking(move || (!is_queued).then(|| own_queue.turn()).transpose())
        .await?;
    let team = Box::pin(Team::open(
        &client_args.connect()?,
        seams,
        checkout,
        destination,
    ))
    .await?;
    let mut options = FollowOptions::default();
    (options.remote, options.names) = (args.remote.clone(), args.names.clone());
    let followed = team.follow(&options).await?;
    let (mut lines, mut warnings) = (followed_lines(&followed), followed.warnings.clone());
    let mut check = None;
    if trust == Trust::Trusted && !args.no_check {
        let found = check.insert(team.check(Some(&Webhooks)).await?);
        lines.extend(team::lines(found));
        warnings.extend(team::warnings(found));
    }
    warnings.extend(trust.warning().filter(|_| !args.no_check));
    warnings.iter().for_each(|it| output.warn(it));
    let (mut value, text) = (json!(followed), shown(lines.into_iter()));
    value["check"] = json!(check);
    output.print(&value, || text.clone())?;
    if !followed.failures.is_empty() {
        return Err(Failure::new(
            Exit::Refused,
            followed.failures.join("\n"),
            "engram code hooks run",
        ));
    }
    check.as_ref().map_or(Ok(()), team::undelivered)?;
    if let Some(turn) = turn.filter(|_| is_of_hooks) {
        let mut run = LastRun::default();
        run.output = text;
        queue.finish(&turn, run, seams.clock.wall_millis())?;
    }
    Ok(())
}

fn followed_lines(followed: &Followed) -> Vec<String> {
    let indexed = followed.indexed.iter();
    let mut lines =
        Vec::from_iter(indexed.map(|it| format!("indexed {} at {:.12}", it.space, it.commit)));
    lines.extend(followed.tagged.iter().map(|it| format!("tagged {it}")));
    lines.extend(followed.dropped.iter().map(|it| format!("dropped {it}")));
    lines.extend(lines.is_empty().then(|| "nothing to index".to_owned()));
    lines
}
