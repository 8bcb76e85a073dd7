//! `engram code index`.

use std::collections::HashSet;
use std::path::PathBuf;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use engram_client::Client;
use engram_code::index::{
    CacheLocation, IndexError, IndexOptions, Indexer, Report, Skipped, Stage, Watcher,
};
use engram_code::schema::IndexState;
use engram_seams::{Seams, signals};
use indicatif::ProgressBar;
use serde_json::json;

use super::origin::Origin;
use crate::commands::space::embedder_name;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};
use crate::terminal::progress::{Progress, counted, thousands};
use crate::terminal::text::{escape, shell_word};

/// Skipped files, and dead links, that a run names. The JSON has all.
const SKIPS_SHOWN: usize = 10;
const COMMIT_DIGITS_SHOWN: usize = 12;

#[derive(Clone, Debug, Args)]
pub(super) struct IndexArgs {
    /// The root of the source tree, a tar, tar.gz or zip archive, a git URL, or s3://BUCKET/KEY of an
    /// archive or a prefix
    #[arg(default_value = ".")]
    path: PathBuf,
    /// The branch, tag or commit to fetch from a git URL [default: its default branch]
    #[arg(long, value_name = "REVISION")]
    rev: Option<String>,
    /// Name of the space; SPACE@BRANCH writes to that branch, whatever git says
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    space: String,
    /// Index the tree as one of several repositories of the space; its ids begin with NAME/
    #[arg(long, value_name = "NAME")]
    repo: Option<String>,
    /// A compiler's SCIP index, whose references replace Engram's own in the files that it covers;
    /// may be repeated
    #[arg(long, value_name = "FILE", conflicts_with = "watch")]
    scip: Vec<PathBuf>,
    /// Keep running, and index each change as it is saved. With --output json, each run is one line
    #[arg(long)]
    watch: bool,
    /// Embedder of a new space: builtin, builtin:int8, OWNER/MODEL, one in the nodes' configuration, or none for
    /// a space that is searched by keywords [default: builtin:int8]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    embedder: Option<String>,
    /// The git branch that the tree stands for, such as in a detached checkout [default: that of HEAD]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    branch: Option<String>,
    /// The git branch that the space itself holds [default: the one that it holds, or else the
    /// default branch of origin, main or master]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    default_branch: Option<String>,
    /// Treat the tree as if it were in no git repository
    #[arg(long)]
    no_git: bool,
    /// Parse every file and compare it with the space, to repair what was changed there by hand
    #[arg(long)]
    full: bool,
    /// Index the tree even if the space holds an unrelated one, whose files are then removed
    #[arg(long)]
    replace: bool,
    /// Where to keep the local cache [default: in the git directory, or else in ~/.cache/engram/code]
    #[arg(long, value_name = "DIR")]
    cache_dir: Option<PathBuf>,
    /// Neither read nor write the local cache
    #[arg(long, conflicts_with = "cache_dir")]
    no_cache: bool,
}

impl IndexArgs {
    fn options(&self) -> IndexOptions {
        let mut options = IndexOptions::new(&self.path, &self.space);
        let embedder = self.embedder.as_deref().map(embedder_name);
        options.embedder = embedder.map(str::to_owned);
        options.branch.clone_from(&self.branch);
        options.default_branch.clone_from(&self.default_branch);
        options.repository.clone_from(&self.repo);
        options.scip.clone_from(&self.scip);
        options.git = !self.no_git;
        options.full = self.full;
        options.replace = self.replace;
        options.cache = match &self.cache_dir {
            Some(directory) => CacheLocation::Directory(directory.clone()),
            None if self.no_cache => CacheLocation::None,
            None => CacheLocation::Default,
        };
        options
    }
}

pub(super) async fn run(
    args: &IndexArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    if args.space.contains(':') {
        return Err(Failure::usage(
            "a past state cannot be written",
            "--space SPACE or --space SPACE@BRANCH",
        ));
    }
    let (client, output) = (client_args.connect()?, client_args.output);
    let mut options = args.options();
    let origin = Origin::of(&args.path, args.rev.as_deref(), args.watch)?;
    // An interrupt must end the run, and not the process, so that the temporary tree is removed.
    if let Some(origin) = origin {
        let fetch_and_index = async {
            let fetched = origin.fetch(seams).await?;
            fetched.warnings().iter().for_each(|it| output.warn(it));
            fetched.apply_to(&mut options, &origin.to_string());
            index(&client, seams, options, (false, output)).await
        };
        return tokio::select! {
            () = signals()? => Err(Failure::new(Exit::Unavailable, "interrupted", "the same command again")),
            ended = Box::pin(fetch_and_index) => ended,
        };
    }
    Box::pin(index(&client, seams, options, (args.watch, output))).await
}

async fn index(
    client: &Client,
    seams: &Seams,
    options: IndexOptions,
    (is_watching, output): (bool, Output),
) -> Result<Exit, Failure> {
    let indexer = Indexer::open(client, seams, options)
        .await
        .map_err(failure)?;
    let bar = Progress::Shown.bar("parse", Some(0));
    let mut indexer = indexer.on_progress(show_progress(bar.clone()));
    if is_watching {
        return watch(Watcher::new(indexer).map_err(failure)?, &bar, output).await;
    }
    let ended = indexer.run().await;
    bar.finish_and_clear();
    let report = ended.map_err(failure)?;
    warn(&report, None, output);
    output.print(&json!(report), || summary(&report).join("\n"))?;
    Ok(Exit::Ok)
}

fn show_progress(bar: ProgressBar) -> impl Fn(engram_code::index::Progress) {
    move |progress| {
        if !bar.is_finished() {
            bar.set_prefix(if progress.stage == Stage::Parsing {
                "parse"
            } else {
                "write"
            });
            bar.set_length(progress.total);
            bar.set_position(progress.done);
        }
    }
}

/// An error ends the watch if the first run has it, or if waiting cannot cure it.
async fn watch(mut watcher: Watcher, bar: &ProgressBar, output: Output) -> Result<Exit, Failure> {
    let mut interrupt = std::pin::pin!(signals()?);
    let (mut last, mut last_error) = (None::<Report>, String::new());
    let ended = loop {
        let next = tokio::select! {
            biased;
            () = &mut interrupt => break Ok(Exit::Ok),
            next = watcher.next() => next,
        };
        bar.finish_and_clear();
        match next {
            Ok(report) => {
                if !print_news(&report, last.as_ref(), output)? {
                    break Ok(Exit::Ok);
                }
                (last, last_error) = (Some(report), String::new());
            }
            Err(error) if last.is_none() || !may_pass(&error) => break Err(failure(error)),
            Err(error) if error.to_string() == last_error => {}
            Err(error) => {
                last_error = error.to_string();
                output.warn(&format!("{last_error}; trying again"));
            }
        }
    };
    bar.finish_and_clear();
    watcher
        .close()
        .await
        .inspect(|warning| output.warn(warning));
    ended
}

/// A merge conflict in the authored file lasts only until the user has resolved it.
fn may_pass(error: &IndexError) -> bool {
    error.is_transient() || matches!(error, IndexError::AuthoredFile(_))
}

/// Leaves out what the last run of a watch has said.
fn warn(report: &Report, last: Option<&Report>, output: Output) {
    let said = last
        .iter()
        .flat_map(|it| it.warnings.iter().chain(&it.dead_links));
    let said: HashSet<&String> = said.collect();
    let is_new = |warning: &&String| !said.contains(warning);
    let mut dead = report.dead_links.iter().filter(is_new);
    let warnings = report.warnings.iter().filter(is_new);
    (warnings.chain(dead.by_ref().take(SKIPS_SHOWN))).for_each(|warning| output.warn(warning));
    if let more @ 1.. = dead.count() {
        output.warn(&format!("{more} more dead links; --output json lists all"));
    }
}

/// Prints a run of a watch, unless it changed nothing. False once nothing reads the output.
fn print_news(report: &Report, last: Option<&Report>, output: Output) -> Result<bool, Failure> {
    warn(report, last, output);
    let is_same = |last: &Report| {
        (&last.space, &last.state.commit, &last.skipped)
            == (&report.space, &report.state.commit, &report.skipped)
    };
    if !report.has_changes() && last.is_some_and(is_same) {
        return Ok(true);
    }
    let lines = match (output, last) {
        (Output::Json, _) => vec![json!(report).to_string()],
        (_, Some(last)) if last.space == report.space => {
            let skipped = report.skipped.iter().filter(|it| {
                last.skipped
                    .binary_search_by(|old| old.path.cmp(&it.path))
                    .is_err()
            });
            skipped.map(skip_line).chain([changes(report)]).collect()
        }
        _ => summary(report),
    };
    let is_read = output.stream(&lines)?;
    if last.is_none() && output != Output::Json {
        note("watching for changes; Ctrl-C ends");
    }
    Ok(is_read)
}

fn summary(report: &Report) -> Vec<String> {
    let (space, state) = (&report.space, &report.state);
    let mut lines = Vec::from_iter(report.created.then(|| format!("created {space}")));
    lines.extend(report.skipped.iter().take(SKIPS_SHOWN).map(skip_line));
    if let Some(more @ 1..) = report.skipped.len().checked_sub(SKIPS_SHOWN) {
        lines.push(format!("skipped {more} more; --output json lists all"));
    }
    if let Some(first) = report.unread.first() {
        let files = counted(report.unread.len() as u64, "file", "files");
        let (path, reason) = (escape(&first.path), escape(&first.reason));
        lines.push(format!(
            "not read: {files} that may use indexed code, such as {path}: {reason}"
        ));
    }
    let name = state.repository.as_ref();
    let none = IndexState::default();
    let own = name.map_or(state, |name| state.repositories.get(name).unwrap_or(&none));
    let (files, symbols) = (
        counted(own.files, "file", "files"),
        counted(own.symbols, "symbol", "symbols"),
    );
    let commit = state.commit.as_ref().map_or_else(String::new, |commit| {
        let changes = if state.dirty {
            " with uncommitted changes"
        } else {
            ""
        };
        format!(", from commit {commit:.COMMIT_DIGITS_SHOWN$}{changes}")
    });
    let name = name.map_or_else(String::new, |name| format!(", repository {name}"));
    lines.push(format!("{space}{name}: {files}, {symbols}{commit}"));
    if own.compiled > 0 {
        let files = counted(own.compiled, "file", "files");
        lines.push(format!("the compiler's references were taken for {files}"));
    }
    if report.files_partial > 0 {
        let files = counted(report.files_partial, "file is", "files are");
        let (space, filter) = (shell_word(space), "'property.partial = true'");
        lines.push(format!(
            "{files} indexed in part, as with syntax errors: engram list {space} --filter {filter}"
        ));
    }
    lines.push(changes(report));
    lines
}

fn skip_line(skipped: &Skipped) -> String {
    format!(
        "skipped {}: {}",
        escape(&skipped.path),
        escape(&skipped.reason)
    )
}

fn changes(report: &Report) -> String {
    let [added, updated, removed] = [report.added, report.updated, report.removed].map(thousands);
    let mut line = format!(
        "{} parsed; memories: {added} added, {updated} updated, {removed} removed, in {:.2} s",
        counted(report.files_parsed, "file", "files"),
        report.millis as f64 / 1e3
    );
    if report.moved > 0 {
        line += &format!(
            "; what you added to {} moved to the new id",
            thousands(report.moved)
        );
    }
    if report.kept > 0 {
        line += &format!(
            "; {} kept as code:removed for what you added",
            thousands(report.kept)
        );
    }
    line
}

pub(super) fn failure(error: IndexError) -> Failure {
    let message = error.to_string();
    let (exit, next) = match error {
        IndexError::Client(cause) => return cause.into(),
        IndexError::Root { .. } => (Exit::Usage, "name the directory of a source tree"),
        IndexError::TooManyFiles(_) => (
            Exit::Usage,
            "name a subdirectory, or exclude files in .ignore",
        ),
        IndexError::Scip { .. } => (
            Exit::Usage,
            "name the index.scip that a SCIP indexer wrote for this tree",
        ),
        IndexError::Repository(_) => (
            Exit::Refused,
            "--repo NAME for each repository of the space, or another --space",
        ),
        IndexError::OtherTree(_) => (
            Exit::Refused,
            "another --space; or a --repo NAME of its own for each tree, beginning with the one that is there; or --replace",
        ),
        IndexError::EmptyTree(_) => (
            Exit::Refused,
            "check the path and its disk, or pass --replace",
        ),
        IndexError::AuthoredFile(_) => (Exit::Usage, "correct the file, and index again"),
        IndexError::Git(_) => (Exit::Usage, "repair git, or pass --no-git"),
        IndexError::OtherEmbedder { .. } => (Exit::Refused, "the same command without --embedder"),
        IndexError::Watch(_) => (
            Exit::Usage,
            "raise the system's limit (fs.inotify.max_user_watches), or exclude directories in .ignore",
        ),
        _ => (Exit::Unavailable, "the same command again"),
    };
    Failure::new(exit, message, next)
}
