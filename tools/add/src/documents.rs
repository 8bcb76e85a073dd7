//! Finds the inputs, checks them, sends their documents, and removes those that are gone.
//!
//! Removals come last and need proof, so a failed run or an unreadable file removes nothing.

use std::collections::BTreeSet;
use std::path::Path;

use engram_client::{Client, SpaceClient, types as v1};
use engram_import_export::Error;
use engram_seams::Seams;
use engram_seams::terminal::counted;
use engram_types::time;
use futures::future::LocalBoxFuture;
use serde_json::Value;

use crate::check::{Checked, digest, is_blank};
use crate::find::{Finder, Found};
use crate::input::{Input, Problem, place, unreadable};
use crate::messages::suggest_for_exports;
use crate::notes::{Linker, linking_to};
use crate::options::Options;
use crate::send::Sender;
use crate::space::prepare_space;
use crate::stored::{DIRECTORY, Stored};
use crate::summary::Summary;

/// The property that tells the server which labels and properties come from options.
const OPTIONS: &str = "engram_options";
/// The property that tells the server which documents a renamed file had.
const FORMER_IDS: &str = "engram_former_ids";

/// The files and pipes of one run, after their first reading.
pub struct Inputs {
    pub(crate) found: Found,
    pub(crate) checked: Checked,
}

impl Inputs {
    /// Needs no node.
    pub fn read(options: &Options, summary: &mut Summary) -> Result<Self, Error> {
        suggest_for_exports(options, summary)?;
        let mut found = Finder::new(options, summary)?.find(&options.paths)?;
        let checked = Checked::of(&mut found.inputs, summary)?;
        options.name_single_document(&mut found)?;
        Ok(Self { found, checked })
    }

    /// Brings the space up to date with them. After an error, `summary` says what was done before it.
    pub fn store<'a>(
        self,
        options: &'a Options,
        target: (&'a Client, &'a Seams),
        summary: &'a mut Summary,
    ) -> LocalBoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            store(options, self, target, &mut Linker::default(), summary).await?;
            if summary.documents() == 0 {
                summary.warnings.push("no documents were found".to_owned());
            }
            Ok(())
        })
    }
}

pub(crate) async fn store(
    options: &Options,
    Inputs { mut found, checked }: Inputs,
    (client, seams): (&Client, &Seams),
    linker: &mut Linker,
    summary: &mut Summary,
) -> Result<(), Error> {
    let space = client.space(&options.space);
    prepare_space(options, client, seams, summary).await?;
    if let Some(id) = &options.supersedes {
        check_superseded(&space, id, &checked).await?;
    }
    let stored = compare(&space, &mut found, (&checked, options.yes), summary).await?;
    if !(options.yes || options.no_remove) {
        stored.check_emptied(&found)?;
    }
    linker.cover(&found);
    let touched = found.touched.take();
    let bar = options.adding_bar(checked.documents);
    let adding = Adding {
        options,
        sender: Sender::new(&space, options.no_links, bar, summary),
        added: BTreeSet::new(),
        read: BTreeSet::new(),
    };
    let unlinked = adding.all(found, &checked, &stored).await?;
    if let Some((supersedes, id)) = options.supersedes.clone().zip(summary.id.clone()) {
        let request = v1::SupersedeRequest {
            id,
            supersedes,
            ..Default::default()
        };
        space.supersede(request).await?;
    }
    let linked = Box::pin(linker.update(&space, touched.as_ref(), &unlinked, summary)).await;
    linked.map_err(Error::Interrupted)
}

/// Finds what would fail only after the new version is stored.
async fn check_superseded(space: &SpaceClient, id: &str, checked: &Checked) -> Result<(), Error> {
    if checked.documents != 1 {
        return Err(Error::usage(
            "--supersedes applies to a single document",
            "one command for each document",
        ));
    }
    match space.get(id).await? {
        Some(_) => Ok(()),
        None => Err(Error::refused(
            format!("no memory has the id {id:?}"),
            "engram search",
        )),
    }
}

impl Options {
    /// A file with `--id` gets no origin: a script may add many texts through one temporary file.
    fn name_single_document(&self, found: &mut Found) -> Result<(), Error> {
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
            _ => Err(Error::usage(
                "--id and --title apply to a single text or Markdown file",
                "one command for each file, or JSON Lines with \"id\" and \"title\"",
            )),
        }
    }
}

/// Settles the ids of the files, and refuses what would be replaced unexpectedly.
async fn compare(
    space: &SpaceClient,
    found: &mut Found,
    (checked, is_confirmed): (&Checked, bool),
    summary: &mut Summary,
) -> Result<Stored, Error> {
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
        return Err(Error::refused(
            message,
            "other ids or another --scope; or the same command with --yes",
        ));
    }
    Ok(stored)
}

/// The second reading of the inputs.
struct Adding<'a> {
    options: &'a Options,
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
    ) -> Result<Vec<String>, Error> {
        let inputs = found.inputs.iter_mut().zip(&checked.is_usable);
        let mut inputs = Vec::from_iter(inputs.filter(|(_, is_usable)| **is_usable));
        // Renamed files come first: once a reused name has its new text, a repeated run cannot recognise them.
        inputs.sort_by_key(|(it, _)| it.former_ids.is_empty());
        for (input, _) in inputs {
            self.add(input).await?;
        }
        let gone = match self.options.no_remove || self.options.supersedes.is_some() {
            true => Vec::new(),
            false => stored.gone(&found, &self.added, &self.read),
        };
        let unlinked = linking_to(self.sender.space, &gone).await;
        let unlinked = unlinked.map_err(Error::Interrupted)?;
        self.sender.finish(&gone).await?;
        Ok(unlinked)
    }

    async fn add(&mut self, input: &mut Input) -> Result<(), Error> {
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
                    let id = format!("{:032x}", u128::from_be_bytes(digest(&document)));
                    (self.options.supersedes.as_deref())
                        .map_or(id.clone(), |earlier| time::version_id(&id, earlier))
                };
            }
            if self.options.supersedes.as_ref() == Some(&document.id) {
                let message = "the new version has the id of the earlier one, and would replace it";
                return Err(Error::usage(message, "the same command with --id"));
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
        let properties = self.options.properties.iter();
        let properties = properties.map(|(key, value)| (key.clone(), value.clone().into()));
        document.properties.extend(properties);
        document.labels.extend(self.options.labels.iter().cloned());
        if let Some(title) = &self.options.title {
            document.title.clone_from(title);
        }
    }

    /// What options have set stays when the document is added again without them.
    fn name_options(&self, document: &mut v1::Document) {
        let labels = self.options.labels.iter().map(|it| format!(":{it}"));
        let keys = self.options.properties.keys().map(|it| format!(".{it}"));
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
    ) -> Result<(), Error> {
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
