//! `engram add --messages`: reads and checks all transcripts and exports, and then sends them.
//!
//! Messages wait in a temporary file, so memory holds one conversation at a time, and a mistake in any input stores
//! nothing. A format is recognised by its content, and has a reader of its own.

mod chatgpt;
mod claude;
mod compare;
mod files;
mod json;
mod keys;
mod notices;
mod outbox;
mod renamed;
mod send;
mod slack;
mod stamp;
mod transcript;
mod versions;
mod whatsapp;

use std::collections::BTreeMap;
use std::path::Path;

use clap::Args;
use engram_seams::Seams;
use indicatif::ProgressBar;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use serde_json::{Value, json};

use self::compare::Plan;
use self::files::{File, Files};
use self::json::{Piece, Pieces};
use self::keys::Mapping;
use self::outbox::Outbox;
use self::slack::Slack;
use self::stamp::DateOrder;
use self::transcript::Transcript;
use super::input::Problem;
use super::summary::Summary;
use super::{AddArgs, BAR_TICK, prepare_space, unreadable};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, thousands};
use crate::terminal::text::shell_word;

#[derive(Clone, Debug, Args)]
pub(super) struct ChatArgs {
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
}

fn parse_zone(name: &str) -> Result<TimeZone, String> {
    let zone = TimeZoneDatabase::bundled().get(name);
    zone.map_err(|_| "expected the name of a time zone, such as Europe/Oslo or UTC".to_owned())
}

pub(super) async fn run(
    args: &AddArgs,
    properties: &BTreeMap<String, Value>,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let began = seams.clock.monotonic();
    let (mut spool, warnings) = read_all(args, properties)?;
    let (client, mut summary) = (client_args.connect()?, Summary::default());
    summary.warnings = warnings;
    prepare_space(args, &client, seams, &mut summary).await?;
    if spool.messages == 0 {
        summary.warnings.push("no messages were found".to_owned());
    }
    let space = client.space(&args.space);
    let plan = match args.append {
        true => Plan::default(),
        false => Box::pin(compare::plan(&mut spool, &space, args.session.is_none())).await?,
    };
    summary.warnings.extend(plan.sessions.iter().map(|(name, stored)| {
        format!("the chat {name:?} has the messages of the session {stored:?}, and is added to that; pass --session to keep them apart")
    }));
    let bar = Progress::Shown.bar("add", Some(spool.messages));
    bar.enable_steady_tick(BAR_TICK);
    let sent = Box::pin(send::all((spool, &plan), &space, args.append, &bar)).await;
    bar.finish_and_clear();
    let (sent, output) = (sent?, client_args.output);
    (summary.warnings.iter()).for_each(|warning| output.warn(warning));
    let seconds = (seams.clock.monotonic() - began).as_secs_f64();
    let value = json!({
        "space": args.space,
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
        let created = summary.created.then(|| format!("created space {}\n", args.space));
        format!(
            "{}messages: {added} added, {changed} changed, {unchanged} unchanged, {skipped} empty or forgotten, in {seconds:.1} s",
            created.unwrap_or_default()
        )
    })?;
    Ok(Exit::Ok)
}

/// Tells whoever names an export without `--messages` about that flag. An archive would be refused anyway.
pub(super) fn suggest_for_exports(args: &AddArgs, summary: &mut Summary) -> Result<(), Failure> {
    for path in args.paths.iter().filter(|_| args.format.is_none()) {
        let extension = path.extension().unwrap_or_default();
        let may_be = ["zip", "json", "txt"].iter().any(|it| extension == *it) && path.is_file();
        if !may_be
            || !Files::open(path, args.charset(), &ProgressBar::hidden())
                .is_ok_and(|it| it.is_export())
        {
            continue;
        }
        let name = path.to_string_lossy();
        let (space, word) = (shell_word(&args.space), shell_word(&name));
        let next = format!("engram add {space} --messages {word}");
        if extension == "zip" {
            return Err(Failure::usage(
                format!("{name}: it is the export of a chat"),
                next,
            ));
        }
        summary.warnings.push(format!(
            "{name} is the export of a chat, but is added as one document; to keep its speakers and times: {next}"
        ));
    }
    Ok(())
}

/// The messages of all inputs, and the warnings.
fn read_all(
    args: &AddArgs,
    properties: &BTreeMap<String, Value>,
) -> Result<(outbox::Spool, Vec<String>), Failure> {
    let bar = Progress::Shown.bar("read bytes", Some(0));
    let mut reading = Reading {
        args,
        outbox: Outbox::new(args, properties),
        slack: Slack::default(),
        transcript: Transcript::new(args),
    };
    let read = (args.messages.iter()).try_for_each(|path| reading.input(path, &bar));
    bar.finish_and_clear();
    read?;
    reading.slack.finish(&mut reading.outbox)?;
    reading.transcript.finish(&mut reading.outbox)?;
    Ok(reading.outbox.finish()?)
}

struct Reading<'a> {
    args: &'a AddArgs,
    outbox: Outbox<'a>,
    slack: Slack,
    transcript: Transcript<'a>,
}

impl Reading<'_> {
    fn input(&mut self, path: &Path, bar: &ProgressBar) -> Result<(), Failure> {
        let files = Files::open(path, self.args.charset(), bar)
            .map_err(|problem| unreadable(path, &problem))?;
        let chats = files.chats(&mut self.outbox.warnings);
        for file in chats.map_err(|problem| unreadable(path, &problem))? {
            let read = self.file(file);
            read.map_err(|problem| unreadable(&file.path(), &problem))?;
        }
        Ok(())
    }

    fn file(&mut self, file: File<'_>) -> Result<(), Problem> {
        self.outbox.begin_part();
        if whatsapp::is_chat(file)? {
            return whatsapp::read(file, self.args, &mut self.outbox);
        }
        self.transcript.begin(file);
        let mut pieces = Pieces::new(file.text()?);
        while let Some(piece) = pieces.next()? {
            let Piece::Value(value) = piece else {
                self.transcript.begin_list();
                continue;
            };
            let (fields, outbox) = (value.fields(), &mut self.outbox);
            let is_mapped = !self.args.chat.mappings.is_empty();
            let read = if chatgpt::is_conversation(&fields) {
                chatgpt::read(&value.text, outbox)
            } else if claude::is_conversation(&fields) {
                claude::read(&value.text, outbox)
            } else if claude::is_manifest(&fields) {
                let reason = "it is the manifest of Claude's export, and has no chats; download the archives that it lists under export_url, and add those";
                Err(Problem::new(None, reason))
            } else if slack::is_entry(&fields) && !is_mapped {
                self.slack.read(&value.text, file, outbox)
            } else {
                self.transcript.read(&value, &fields, outbox)
            };
            read.map_err(|it| Problem::new(it.line.or(Some(value.line)), it.reason))?;
        }
        Ok(())
    }
}
