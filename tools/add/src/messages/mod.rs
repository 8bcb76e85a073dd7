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

use std::path::Path;

use engram_client::Client;
use engram_import_export::Error;
use engram_seams::Seams;
use engram_seams::terminal::shell_word;
use futures::future::LocalBoxFuture;
use indicatif::ProgressBar;

use self::compare::Plan;
use self::files::{File, Files};
use self::json::{Piece, Pieces};
pub use self::keys::Mapping;
use self::outbox::{Outbox, Spool};
pub use self::send::Sent;
use self::slack::Slack;
pub use self::stamp::DateOrder;
use self::transcript::Transcript;
use crate::input::{Problem, unreadable};
use crate::options::Options;
use crate::space::prepare_space;
use crate::summary::Summary;

/// The checked messages of all inputs.
pub struct Messages(Spool);

impl Messages {
    /// Needs no node.
    pub fn read(options: &Options, summary: &mut Summary) -> Result<Self, Error> {
        let bar = (options.bars)("read bytes", Some(0));
        let mut reading = Reading {
            options,
            outbox: Outbox::new(options),
            slack: Slack::default(),
            transcript: Transcript::new(options),
        };
        let read = (options.paths.iter()).try_for_each(|path| reading.input(path, &bar));
        bar.finish_and_clear();
        read?;
        reading.slack.finish(&mut reading.outbox)?;
        reading.transcript.finish(&mut reading.outbox)?;
        let (spool, warnings) = reading.outbox.finish()?;
        summary.warnings.extend(warnings);
        Ok(Self(spool))
    }

    /// Of `summary`, it sets only `created` and the warnings.
    pub fn store<'a>(
        self,
        options: &'a Options,
        (client, seams): (&'a Client, &'a Seams),
        summary: &'a mut Summary,
    ) -> LocalBoxFuture<'a, Result<Sent, Error>> {
        Box::pin(async move {
            let Self(mut spool) = self;
            prepare_space(options, client, seams, summary).await?;
            if spool.messages == 0 {
                summary.warnings.push("no messages were found".to_owned());
            }
            let space = client.space(&options.space);
            let plan = match options.append {
                true => Plan::default(),
                false => {
                    Box::pin(compare::plan(&mut spool, &space, options.session.is_none())).await?
                }
            };
            summary.warnings.extend(plan.sessions.iter().map(|(name, stored)| {
                format!("the chat {name:?} has the messages of the session {stored:?}, and is added to that; pass --session to keep them apart")
            }));
            let bar = options.adding_bar(spool.messages);
            let sent = Box::pin(send::all((spool, &plan), &space, options.append, &bar)).await;
            bar.finish_and_clear();
            sent
        })
    }
}

/// Tells whoever names an export without `--messages` about that flag. An archive would be refused anyway.
pub(super) fn suggest_for_exports(options: &Options, summary: &mut Summary) -> Result<(), Error> {
    for path in options.paths.iter().filter(|_| options.format.is_none()) {
        let extension = path.extension().unwrap_or_default();
        let may_be = ["zip", "json", "txt"].iter().any(|it| extension == *it) && path.is_file();
        if !may_be
            || !Files::open(path, options.charset, &ProgressBar::hidden())
                .is_ok_and(|it| it.is_export())
        {
            continue;
        }
        let name = path.to_string_lossy();
        let (space, word) = (shell_word(&options.space), shell_word(&name));
        let next = format!("engram add {space} --messages {word}");
        if extension == "zip" {
            return Err(Error::usage(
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

struct Reading<'a> {
    options: &'a Options,
    outbox: Outbox<'a>,
    slack: Slack,
    transcript: Transcript<'a>,
}

impl Reading<'_> {
    fn input(&mut self, path: &Path, bar: &ProgressBar) -> Result<(), Error> {
        let files = Files::open(path, self.options.charset, bar)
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
            return whatsapp::read(file, self.options, &mut self.outbox);
        }
        self.transcript.begin(file);
        let mut pieces = Pieces::new(file.text()?);
        while let Some(piece) = pieces.next()? {
            let Piece::Value(value) = piece else {
                self.transcript.begin_list();
                continue;
            };
            let (fields, outbox) = (value.fields(), &mut self.outbox);
            let is_mapped = !self.options.mappings.is_empty();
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
