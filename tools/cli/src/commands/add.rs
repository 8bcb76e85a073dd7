//! `engram add`: its flags, and what it prints. `engram-add` does the work.

use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use engram_add::{DateOrder, Format, Inputs, Mapping, Messages, Options, Skip, Summary, Watcher};
use engram_import_export::formats::decode::{Charset, Encoding, encoding_named};
use engram_seams::{Seams, signals};
use engram_types::time::{self, VALID_FROM, VALID_TO};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde_json::{Value, json};

use super::space::embedder_name;
use crate::context::ClientArgs;
use crate::options::fields::PropertyArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};
use crate::terminal::progress::{Progress, counted, thousands};
use crate::terminal::text::{escape, shell_word};

/// Skipped inputs that the summary names. The JSON has all.
const SKIPS_SHOWN: usize = 10;

#[derive(Clone, Debug, Args)]
pub struct AddArgs {
    /// Name of the space
    space: String,
    /// Files and directories; - reads standard input [default: standard input, if it is piped]
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// File, ZIP archive or directory with conversations: an export of ChatGPT, Claude, WhatsApp or Slack,
    /// JSON Lines, or the messages of OpenAI, Anthropic or LangChain; - reads standard input. Repeatable
    #[arg(long, value_name = "FILE", conflicts_with_all = ["paths", "title", "id", "format", "no_links", "no_remove", "supersedes"])]
    messages: Vec<PathBuf>,
    /// Session of the messages that name none; for ChatGPT, Claude and Slack, the start of each session's
    /// name [default: the file's name, or the product's]
    #[arg(long, value_name = "NAME", requires = "messages")]
    session: Option<String>,
    /// The messages are new turns, not a transcript that may repeat stored ones; none replaces another text
    #[arg(long, requires = "messages")]
    append: bool,
    /// How to use a key of the messages, such as from=speaker or author.name=speaker. USE is text, speaker,
    /// role, time, id, session, or messages for the list of a conversation. Repeatable
    #[arg(long = "map", value_name = "KEY=USE", requires = "messages", value_parser = Mapping::parse)]
    mappings: Vec<Mapping>,
    /// Order of day, month and year in a WhatsApp chat [default: the only order that fits its dates]
    #[arg(long, value_enum, value_name = "ORDER", requires = "messages")]
    date_order: Option<DateOrder>,
    /// Time zone of the messages whose times name none, such as Europe/Oslo [default: UTC]
    #[arg(long, value_name = "ZONE", requires = "messages", value_parser = parse_zone)]
    timezone: Option<TimeZone>,
    /// From when the texts hold, such as 2026-05-01 or 2026-05-01T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    valid_from: Option<i64>,
    /// From when the texts no longer hold
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    valid_to: Option<i64>,
    /// Id of an earlier version of a single document; it stays stored, and is no longer found as valid
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    supersedes: Option<String>,
    /// Label to attach to every document. Repeatable
    #[arg(long = "label", value_name = "LABEL")]
    labels: Vec<String>,
    #[command(flatten)]
    properties: PropertyArgs,
    /// Title of a single document [default: the title in the file]
    #[arg(long)]
    title: Option<String>,
    /// Id of a single document [default: the file's path, or a hash of standard input]
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
    /// Embedder of a new space: builtin, builtin:int8, a model as OWNER/MODEL, one in the nodes'
    /// configuration, or none for a space that is searched by keywords [default: builtin:int8]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    embedder: Option<String>,
    /// Do not link chunks to the names they mention or to each other, nor notes to those they link to
    #[arg(long)]
    no_links: bool,
    /// Keep the documents that came from these paths earlier and are gone
    #[arg(long)]
    no_remove: bool,
    /// Confirm the removal of all documents of a directory that has become empty, and that records
    /// replace memories from another source
    #[arg(long, conflicts_with = "messages")]
    yes: bool,
    /// Keep running, and add each change in the directories as it is saved. With --output json, each
    /// run is one line
    #[arg(long, requires = "paths", conflicts_with_all = ["messages", "id", "title", "supersedes"])]
    watch: bool,
    /// Format of every input [default: by the file's extension, or by content]
    #[arg(long, value_enum)]
    format: Option<Format>,
    /// Encoding of the files that have no byte order mark and declare none, for example windows-1252
    /// or shift_jis [default: utf-8]
    #[arg(long, value_name = "NAME", value_parser = encoding_named)]
    encoding: Option<&'static Encoding>,
}

fn parse_zone(name: &str) -> Result<TimeZone, String> {
    let zone = TimeZoneDatabase::bundled().get(name);
    zone.map_err(|_| "expected the name of a time zone, such as Europe/Oslo or UTC".to_owned())
}

impl AddArgs {
    fn into_options(self, client_args: &ClientArgs) -> Result<Options, Failure> {
        let mut properties = self.properties.read()?;
        for (key, millis) in [(VALID_FROM, self.valid_from), (VALID_TO, self.valid_to)] {
            properties.extend(millis.map(|it| (key.to_owned(), it.into())));
        }
        Ok(Options {
            paths: match self.messages.is_empty() {
                true => self.paths_or_stdin()?,
                false => self.messages,
            },
            space: self.space,
            session: self.session,
            append: self.append,
            mappings: self.mappings,
            date_order: self.date_order,
            timezone: self.timezone,
            supersedes: self.supersedes,
            labels: self.labels,
            title: self.title,
            id: self.id,
            no_links: self.no_links,
            no_remove: self.no_remove,
            yes: self.yes,
            format: self.format,
            properties,
            embedder: self.embedder.map(|it| embedder_name(&it).to_owned()),
            charset: Charset::of_flag(self.encoding),
            database: client_args.local.clone(),
            bars: Progress::Shown.bars(),
        })
    }

    fn paths_or_stdin(&self) -> Result<Vec<PathBuf>, Failure> {
        match (self.paths.is_empty(), std::io::stdin().is_terminal()) {
            (false, _) => Ok(self.paths.clone()),
            (true, false) => Ok(vec!["-".into()]),
            (true, true) => {
                let next = format!("engram add {} PATH", shell_word(&self.space));
                Err(Failure::usage(
                    "name a file or a directory, or pipe a text",
                    next,
                ))
            }
        }
    }
}

pub(crate) async fn run(
    args: &AddArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let began = seams.clock.monotonic();
    let options = &args.clone().into_options(client_args)?;
    if !args.messages.is_empty() {
        return add_messages(options, client_args, seams).await;
    }
    if args.watch {
        return Box::pin(watch(options, client_args, seams)).await;
    }
    let (summary, output) = (&mut Summary::default(), client_args.output);
    let inputs = Inputs::read(options, summary)?;
    let client = client_args.connect()?;
    let stored = inputs.store(options, (&client, seams), summary).await;
    stored.map_err(|error| interrupted(summary, error.into()))?;
    let (space, time) = (&args.space, seams.clock.monotonic() - began);
    summary.warnings.iter().for_each(|it| output.warn(it));
    output.print(&json(summary, space, time), || text(summary, space, time))?;
    Ok(Exit::Ok)
}

async fn add_messages(
    options: &Options,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let began = seams.clock.monotonic();
    let (summary, output) = (&mut Summary::default(), client_args.output);
    let messages = Messages::read(options, summary)?;
    let client = client_args.connect()?;
    let sent = messages.store(options, (&client, seams), summary).await?;
    summary.warnings.iter().for_each(|it| output.warn(it));
    let seconds = (seams.clock.monotonic() - began).as_secs_f64();
    let value = json!({
        "space": options.space,
        "created": summary.created,
        "added": sent.added,
        "changed": sent.changed,
        "unchanged": sent.unchanged,
        "skipped": sent.skipped,
        "sessions": sent.sessions.len(),
        "embedded": sent.embedded,
        "cache_hits": sent.cache_hits,
        "warnings": summary.warnings,
        "seconds": seconds,
    });
    output.print(&value, || {
        let counts = [sent.added, sent.changed, sent.unchanged, sent.skipped];
        let [added, changed, unchanged, skipped] = counts.map(thousands);
        let created = summary.created.then(|| format!("created space {}\n", options.space));
        format!(
            "{}messages: {added} added, {changed} changed, {unchanged} unchanged, {skipped} empty or forgotten, in {seconds:.1} s",
            created.unwrap_or_default()
        )
    })?;
    Ok(Exit::Ok)
}

async fn watch(
    options: &Options,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    if let Some(path) = options.paths.iter().find(|path| !path.is_dir()) {
        let message = format!("{}: --watch needs a directory", path.display());
        return Err(Failure::usage(message, "the directory that has the files"));
    }
    let (interrupt, client) = (signals()?, client_args.connect()?);
    let watcher = Watcher::new(options, &client, seams)?;
    tokio::select! {
        biased;
        () = interrupt => Ok(Exit::Ok),
        ended = Box::pin(keep_current(watcher, &options.space, client_args.output, seams)) => ended,
    }
}

/// An error ends the watch only if the first run has it.
async fn keep_current(
    mut watcher: Watcher<'_>,
    space: &str,
    output: Output,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let (mut is_first, mut failures, mut last_error) = (true, 0, String::new());
    loop {
        let (summary, began) = (&mut Summary::default(), seams.clock.monotonic());
        let added = watcher.add_changes(summary).await;
        match added.map_err(|error| interrupted(summary, error.into())) {
            Ok(()) => {
                let time = seams.clock.monotonic() - began;
                if (is_first || summary.has_news()) && !stream(summary, space, time, output)? {
                    return Ok(Exit::Ok);
                }
                (failures, last_error) = (0, String::new());
            }
            Err(failure) if is_first => return Err(failure),
            Err(failure) => {
                failures += 1;
                if failure.message != last_error {
                    last_error.clone_from(&failure.message);
                    match output {
                        Output::Json => output.fail(&failure),
                        _ => output.warn(&format!("{last_error}; trying again")),
                    }
                }
            }
        }
        if std::mem::take(&mut is_first) && output != Output::Json {
            note("watching for changes; Ctrl-C ends");
        }
        watcher.wait(failures).await;
    }
}

/// Adds to a failure what was done before it.
fn interrupted(summary: &Summary, mut failure: Failure) -> Failure {
    if summary.added + summary.removed > 0 {
        let (added, removed) = (
            counted(summary.added, "document", "documents"),
            summary.removed,
        );
        failure.message += &format!(
            "; before that, {added} had been added and {removed} removed, and the same command continues from there"
        );
        failure.outcome = failure
            .outcome
            .filter(|it| *it == engram_client::Outcome::Unknown);
    }
    failure
}

/// Prints a run of a watch. False once nothing reads the output.
fn stream(summary: &Summary, space: &str, time: Duration, output: Output) -> Result<bool, Failure> {
    summary.warnings.iter().for_each(|it| output.warn(it));
    output.stream(&match output {
        Output::Json => vec![json(summary, space, time).to_string()],
        _ => Vec::from_iter(text(summary, space, time).lines().map(str::to_owned)),
    })
}

fn json(summary: &Summary, space: &str, time: Duration) -> Value {
    let mut value = json!(summary);
    value["space"] = space.into();
    value["seconds"] = time.as_secs_f64().into();
    value
}

fn text(summary: &Summary, space: &str, time: Duration) -> String {
    let mut lines = Vec::from_iter(summary.created.then(|| format!("created space {space}")));
    for Skip { path, reason } in summary.skips.iter().take(SKIPS_SHOWN) {
        lines.push(format!("skipped {}: {}", escape(path), escape(reason)));
    }
    if let Some(more @ 1..) = summary.skips.len().checked_sub(SKIPS_SHOWN) {
        lines.push(format!("skipped {more} more; --output json lists all"));
    }
    lines.extend(summary.id.iter().map(|id| format!("id: {}", escape(id))));
    let [added, unchanged, removed, skipped] = [
        summary.added,
        summary.unchanged,
        summary.removed,
        summary.skipped,
    ]
    .map(thousands);
    lines.push(format!(
            "documents: {added} added, {unchanged} unchanged, {removed} removed, {skipped} skipped, in {:.1} s",
            time.as_secs_f64()
        ));
    let [chunks, written, embedded, hits] = [
        summary.chunks,
        summary.chunks_written,
        summary.embedded,
        summary.cache_hits,
    ]
    .map(thousands);
    lines.push(format!(
        "chunks: {chunks} in all, {written} written, {embedded} embedded, {hits} cache hits"
    ));
    let it = &summary.links;
    let links = [
        it.links,
        it.links_added,
        it.links_removed,
        it.links_unresolved,
    ];
    if links != [0; 4] {
        let [all, added, removed, unresolved] = links.map(thousands);
        lines.push(format!(
            "links: {all} in all, {added} added, {removed} removed, {unresolved} to missing notes"
        ));
    }
    lines.join("\n")
}
