//! `engram add`: finds the inputs, checks them, sends their documents, and removes those that are gone.
//!
//! Removals come last and need proof, so a failed run or an unreadable file removes nothing.

mod check;
mod convert;
mod find;
mod input;
mod markdown;
mod messages;
mod notes;
mod record;
mod renames;
mod send;
mod stored;
mod summary;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use engram_client::{Client, ErrorKind, SpaceClient, types as v1};
use engram_seams::Seams;
use engram_types::scope::split_space;
use engram_types::time::{self, VALID_FROM, VALID_TO};
use serde_json::Value;

use self::check::{Checked, digest, is_blank};
use self::find::{Finder, Found};
use self::input::{Format, Input, Problem, place};
use self::notes::{Linker, linking_to};
use self::send::Sender;
use self::stored::{DIRECTORY, Stored};
use self::summary::Summary;
use super::space::embedder_name;
use crate::context::ClientArgs;
use crate::formats::decode::{Charset, Encoding, encoding_named};
use crate::options::fields::{all_properties, parse_property};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::hex;
use crate::terminal::progress::{Progress, counted};
use crate::terminal::text::shell_word;

/// The property that tells the server which labels and properties come from options.
const OPTIONS: &str = "engram_options";
/// The property that tells the server which documents a renamed file had.
const FORMER_IDS: &str = "engram_former_ids";
const BAR_TICK: Duration = Duration::from_millis(500);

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
    #[command(flatten)]
    chat: messages::ChatArgs,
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
    /// Property of every document; the key ends at the first '=', and the value is JSON if valid,
    /// otherwise text. Repeatable
    #[arg(long = "property", value_name = "KEY=VALUE", value_parser = parse_property)]
    properties: Vec<(String, Value)>,
    /// Property with a text value; both are taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "TEXT"], allow_hyphen_values = true)]
    property_text: Vec<String>,
    /// Property with a JSON value; the key is taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "JSON"], allow_hyphen_values = true)]
    property_json: Vec<String>,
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

pub(crate) async fn run(
    args: &AddArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let began = seams.clock.monotonic();
    let mut properties =
        all_properties(&args.properties, &args.property_text, &args.property_json)?;
    for (key, millis) in [(VALID_FROM, args.valid_from), (VALID_TO, args.valid_to)] {
        properties.extend(millis.map(|it| (key.to_owned(), it.into())));
    }
    if !args.messages.is_empty() {
        return messages::run(args, &properties, client_args, seams).await;
    }
    if args.watch {
        return Box::pin(watch::run(args, &properties, client_args, seams)).await;
    }
    let mut summary = Summary::default();
    messages::suggest_for_exports(args, &mut summary)?;
    let finder = Finder::new(client_args.local.as_deref(), args, &mut summary)?;
    let mut found = finder.find(&args.paths_or_stdin()?)?;
    let checked = Checked::of(&mut found.inputs, &mut summary)?;
    args.name_single_document(&mut found)?;

    let client = client_args.connect()?;
    let (inputs, linker) = ((found, checked), &mut Linker::default());
    store(
        args,
        &properties,
        inputs,
        (&client, seams),
        linker,
        &mut summary,
    )
    .await?;
    if summary.documents() == 0 {
        summary.warnings.push("no documents were found".to_owned());
    }
    summary.print(
        &args.space,
        seams.clock.monotonic() - began,
        client_args.output,
    )?;
    Ok(Exit::Ok)
}

/// Brings the space up to date with the inputs.
async fn store(
    args: &AddArgs,
    properties: &BTreeMap<String, Value>,
    (mut found, checked): (Found, Checked),
    (client, seams): (&Client, &Seams),
    linker: &mut Linker,
    summary: &mut Summary,
) -> Result<(), Failure> {
    let space = client.space(&args.space);
    prepare_space(args, client, seams, summary).await?;
    if let Some(id) = &args.supersedes {
        check_superseded(&space, id, &checked).await?;
    }
    let stored = compare(&space, &mut found, (&checked, args.yes), summary).await?;
    if !(args.yes || args.no_remove) {
        stored.check_emptied(&found)?;
    }
    linker.cover(&found);
    let touched = found.touched.take();
    let bar = Progress::Shown.bar("add", Some(checked.documents));
    bar.enable_steady_tick(BAR_TICK);
    let adding = Adding {
        args,
        properties: properties.clone(),
        sender: Sender::new(&space, args.no_links, bar, summary),
        added: BTreeSet::new(),
        read: BTreeSet::new(),
    };
    let ended = adding.all(found, &checked, &stored).await;
    let unlinked = ended.map_err(|failure| summary.interrupted(failure))?;
    if let Some((supersedes, id)) = args.supersedes.clone().zip(summary.id.clone()) {
        let request = v1::SupersedeRequest {
            id,
            supersedes,
            ..Default::default()
        };
        let linked = space.supersede(request).await;
        linked.map_err(|error| summary.interrupted(error.into()))?;
    }
    let linked = Box::pin(linker.update(&space, touched.as_ref(), &unlinked, summary)).await;
    linked.map_err(|error| summary.interrupted(Failure::of_steps(error)))
}

/// Finds what would fail only after the new version is stored.
async fn check_superseded(space: &SpaceClient, id: &str, checked: &Checked) -> Result<(), Failure> {
    if checked.documents != 1 {
        return Err(Failure::usage(
            "--supersedes applies to a single document",
            "one command for each document",
        ));
    }
    match space.get(id).await? {
        Some(_) => Ok(()),
        None => Err(Failure::new(
            Exit::Refused,
            format!("no memory has the id {id:?}"),
            "engram search",
        )),
    }
}

fn unreadable(path: &Path, problem: &Problem) -> Failure {
    let message = format!("{}: {}", place(path, problem.line), problem.reason);
    Failure::usage(message, "engram help add")
}

impl AddArgs {
    fn charset(&self) -> Charset {
        Charset::of_flag(self.encoding)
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

    /// A file with `--id` gets no origin: a script may add many texts through one temporary file.
    fn name_single_document(&self, found: &mut Found) -> Result<(), Failure> {
        if self.id.is_none() && self.title.is_none() {
            return Ok(());
        }
        let has_directory = found.roots.iter().any(|root| root.is_directory);
        match &mut found.inputs[..] {
            [input] if !has_directory && !input.is_records() => {
                if let Some(id) = &self.id {
                    (input.id, input.origin) = (id.clone(), String::new());
                    found.roots.clear();
                }
                Ok(())
            }
            _ => Err(Failure::usage(
                "--id and --title apply to a single text or Markdown file",
                "one command for each file, or JSON Lines with \"id\" and \"title\"",
            )),
        }
    }
}

/// Creates the space, or makes sure that it has a keyword index.
async fn prepare_space(
    args: &AddArgs,
    client: &Client,
    seams: &Seams,
    summary: &mut Summary,
) -> Result<(), Failure> {
    let wanted = args.embedder.as_deref().map(embedder_name);
    let space = match client.describe_space(&args.space).await {
        Err(error) if error.kind == ErrorKind::NotFound => {
            let request = v1::CreateSpaceRequest {
                name: split_space(&args.space).0.to_owned(),
                embedder: wanted.unwrap_or(engram_client::DEFAULT_EMBEDDER).to_owned(),
                keywords: true,
                partitions: 1,
                if_not_exists: true,
                ..Default::default()
            };
            client.create_space(request).await?;
            summary.created = true;
            return Ok(());
        }
        described => described?.space.unwrap_or_default(),
    };
    let (name, embedder) = (shell_word(&space.name), space.embedder.as_str());
    let reembed = |embedder| {
        format!(
            "engram space reembed {name} --embedder {}",
            shell_word(embedder)
        )
    };
    match wanted {
        Some(wanted) if !engram_client::is_embedder(wanted, embedder) => {
            let actual = if embedder.is_empty() { "none" } else { embedder };
            let message = format!("space {name} exists, and its embedder is {actual}");
            let next = match wanted {
                "" => "the same command without --embedder".to_owned(),
                wanted => reembed(wanted),
            };
            return Err(Failure::new(Exit::Refused, message, next));
        }
        None if embedder.is_empty() => summary.warnings.push(format!(
            "space {name} has no embedder, so these documents are found by keywords and links only; to change that: {}",
            reembed(engram_client::DEFAULT_EMBEDDER)
        )),
        _ => {}
    }
    if !space.keywords {
        super::space::keywords::build(&client.without_scope().space(&space.name), None, seams)
            .await?;
    }
    Ok(())
}

/// Settles the ids of the files, and refuses what would be replaced unexpectedly.
async fn compare(
    space: &SpaceClient,
    found: &mut Found,
    (checked, is_confirmed): (&Checked, bool),
    summary: &mut Summary,
) -> Result<Stored, Failure> {
    let (stored, mut orphans) = Stored::list(space, found).await?;
    stored.recognise(found);
    let moved = stored.avoid_taken_ids(space, &mut found.inputs).await?;
    if moved > 0 {
        let count = counted(moved, "file takes", "files take");
        let warning = format!(
            "{count} the id of a file that no longer exists at its old path; files that were deleted or changed during the move keep their old documents until you forget them"
        );
        summary.warnings.push(warning);
    }
    if !summary.created && found.touched.is_none() {
        Box::pin(orphans.search(space, found, &stored)).await?;
    }
    orphans.assign(found, &stored);
    let replaced = stored
        .replaced_by_records(space, &found.inputs, checked)
        .await?;
    if replaced > 0 && !is_confirmed {
        let count = counted(replaced, "record has", "records have");
        let message = format!(
            "{count} the id of a memory from another source, and would replace it; nothing was stored"
        );
        return Err(Failure::new(
            Exit::Refused,
            message,
            "other ids or another --scope; or the same command with --yes",
        ));
    }
    Ok(stored)
}

/// The second reading of the inputs.
struct Adding<'a> {
    args: &'a AddArgs,
    properties: BTreeMap<String, Value>,
    sender: Sender<'a>,
    /// The ids of the documents that were sent.
    added: BTreeSet<String>,
    /// The origins that were read to their end.
    read: BTreeSet<String>,
}

impl Adding<'_> {
    /// Returns the notes that linked to the documents which it has removed.
    async fn all(
        mut self,
        mut found: Found,
        checked: &Checked,
        stored: &Stored,
    ) -> Result<Vec<String>, Failure> {
        let inputs = found.inputs.iter_mut().zip(&checked.is_usable);
        let mut inputs = Vec::from_iter(inputs.filter(|(_, is_usable)| **is_usable));
        // Renamed files come first: once a reused name has its new text, a repeated run cannot recognise them.
        inputs.sort_by_key(|(it, _)| it.former_ids.is_empty());
        for (input, _) in inputs {
            self.add(input).await?;
        }
        let gone = match self.args.no_remove || self.args.supersedes.is_some() {
            true => Vec::new(),
            false => stored.gone(&found, &self.added, &self.read),
        };
        let unlinked = linking_to(self.sender.space, &gone).await;
        let unlinked = unlinked.map_err(Failure::of_steps)?;
        self.sender.finish(&gone).await?;
        Ok(unlinked)
    }

    async fn add(&mut self, input: &mut Input) -> Result<(), Failure> {
        let (path, is_named) = (input.path.clone(), input.directory.is_none());
        let (id, origin) = (input.id.clone(), input.origin.clone());
        let (directory, former_ids) = (input.stored_directory.clone(), input.former_ids.clone());
        let mut documents = match input.documents(true) {
            Ok(documents) => documents,
            Err(problem) if is_named => return Err(unreadable(&path, &problem)),
            Err(problem) => {
                self.sender.summary.skip(&path, &problem);
                return Ok(());
            }
        };
        let warning = documents.take_warning();
        self.sender.summary.warnings.extend(warning);
        while let Some((mut document, line)) =
            documents.next().map_err(|it| unreadable(&path, &it))?
        {
            self.apply_options(&mut document);
            if document.id.is_empty() {
                let has_id = line.is_none() && !id.is_empty();
                document.id = if has_id {
                    id.clone()
                } else {
                    let id = hex(&digest(&document));
                    (self.args.supersedes.as_deref())
                        .map_or(id.clone(), |earlier| time::version_id(&id, earlier))
                };
            }
            if self.args.supersedes.as_ref() == Some(&document.id) {
                let message = "the new version has the id of the earlier one, and would replace it";
                return Err(Failure::usage(message, "the same command with --id"));
            }
            document.origin.clone_from(&origin);
            self.name_options(&mut document);
            let directory = directory
                .as_deref()
                .map(|it| (DIRECTORY.to_owned(), Value::from(it).into()));
            document.properties.extend(directory);
            if !former_ids.is_empty() {
                let ids = Value::from(former_ids.clone());
                (document.properties).insert(FORMER_IDS.to_owned(), ids.into());
            }
            self.offer(document, &path, line).await?;
        }
        self.read.insert(origin);
        Ok(())
    }

    fn apply_options(&self, document: &mut v1::Document) {
        let properties = self.properties.iter();
        let properties = properties.map(|(key, value)| (key.clone(), value.clone().into()));
        document.properties.extend(properties);
        document.labels.extend(self.args.labels.iter().cloned());
        if let Some(title) = &self.args.title {
            document.title.clone_from(title);
        }
    }

    /// What options have set stays when the document is added again without them.
    fn name_options(&self, document: &mut v1::Document) {
        let labels = self.args.labels.iter().map(|it| format!(":{it}"));
        let keys = self.properties.keys().map(|it| format!(".{it}"));
        let names = Vec::from_iter(labels.chain(keys));
        if !names.is_empty() {
            (document.properties).insert(OPTIONS.to_owned(), Value::from(names).into());
        }
    }

    async fn offer(
        &mut self,
        document: v1::Document,
        path: &Path,
        line: Option<u64>,
    ) -> Result<(), Failure> {
        let reason = if is_blank(&document) {
            "it has no text".to_owned()
        } else if !self.added.insert(document.id.clone()) {
            format!("an earlier document has its id, {:?}", document.id)
        } else {
            return self.sender.push(document, place(path, line)).await;
        };
        self.sender.summary.skip(path, &Problem::new(line, reason));
        Ok(())
    }
}
