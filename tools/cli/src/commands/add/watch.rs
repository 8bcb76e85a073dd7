//! `engram add --watch`: adds directories again whenever they change.
//!
//! An event says only that something may have changed. A walk then finds out what, so renames, editors' temporary
//! files and lost events need no rules of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_client::Client;
use engram_code::index::{Directories, FileEvent};
use engram_platform::files::{Version, version};
use engram_seams::{Seams, signals};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::Notify;

use super::check::Checked;
use super::find::{Finder, Found};
use super::notes::Linker;
use super::summary::Summary;
use super::{AddArgs, store};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note};

/// A run starts once no event has come for this long: an editor saves in several steps.
const DEBOUNCE: Duration = Duration::from_millis(150);
/// How long a stream of changes can delay a run of `add --watch`.
const WATCH_DELAY_MAX: Duration = Duration::from_secs(2);
const FIRST_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The pause before `add --watch` repeats a run that has failed. It doubles until it reaches this.
const WATCH_RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
/// Changed paths that `add --watch` keeps between two runs. With more, it reads every file again.
const WATCHED_CHANGES_MAX: usize = 65_536;

/// What has happened since the last run.
#[derive(Default)]
struct Pending {
    paths: BTreeSet<PathBuf>,
    /// Those of `paths` that were created, removed or renamed, and may be directories.
    entries: BTreeSet<PathBuf>,
    has_lost_events: bool,
}

#[derive(Default)]
struct Inbox {
    pending: Mutex<Pending>,
    arrived: Notify,
}

struct Watch<'a> {
    args: &'a AddArgs,
    properties: &'a BTreeMap<String, Value>,
    client_args: &'a ClientArgs,
    client: Client,
    seams: &'a Seams,
    inbox: Arc<Inbox>,
    directories: Directories,
    /// The files as the last successful run found them, by origin. A changed one has no version.
    files: Option<BTreeMap<String, Option<Version>>>,
    linker: Linker,
}

/// An error ends the watch only if the first run has it.
pub(super) async fn run(
    args: &AddArgs,
    properties: &BTreeMap<String, Value>,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    if let Some(path) = args.paths.iter().find(|path| !path.is_dir()) {
        let message = format!("{}: --watch needs a directory", path.display());
        return Err(Failure::usage(message, "the directory that has the files"));
    }
    let (interrupt, inbox) = (signals()?, Arc::new(Inbox::default()));
    let receiver = Arc::clone(&inbox);
    let directories = Directories::new(move |event| {
        receiver.pending.lock().add(event);
        receiver.arrived.notify_one();
    });
    let mut watch = Watch {
        args,
        properties,
        client_args,
        client: client_args.connect()?,
        seams,
        inbox,
        directories: directories.map_err(unwatchable)?,
        files: None,
        linker: Linker::default(),
    };
    tokio::select! {
        biased;
        () = interrupt => Ok(Exit::Ok),
        ended = Box::pin(watch.keep_current()) => ended,
    }
}

fn unwatchable(error: impl std::fmt::Display) -> Failure {
    let next = "fewer directories, or a higher limit such as fs.inotify.max_user_watches";
    Failure::usage(error.to_string(), next)
}

impl Watch<'_> {
    async fn keep_current(&mut self) -> Result<Exit, Failure> {
        let (output, mut is_first) = (self.client_args.output, true);
        let (mut pause, mut last_error) = (None, String::new());
        loop {
            let began = self.seams.clock.monotonic();
            match self.add_changes().await {
                Ok(summary) => {
                    let time = self.seams.clock.monotonic() - began;
                    if (is_first || summary.has_news())
                        && !summary.stream(&self.args.space, time, output)?
                    {
                        return Ok(Exit::Ok);
                    }
                    (pause, last_error) = (None, String::new());
                }
                Err(failure) if is_first => return Err(failure),
                Err(failure) => {
                    let doubled = |it: Duration| (it * 2).min(WATCH_RETRY_PAUSE_MAX);
                    pause = Some(pause.map_or(FIRST_RETRY_PAUSE, doubled));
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
            self.wait(pause).await;
        }
    }

    /// Until the files have changed and come to rest, or the pause after a failure is over.
    async fn wait(&self, pause: Option<Duration>) {
        let (seams, arrived) = (self.seams, &self.inbox.arrived);
        match pause {
            Some(pause) => drop(seams.timeout(pause, arrived.notified()).await.ok()),
            None => arrived.notified().await,
        }
        let end = seams.clock.monotonic() + WATCH_DELAY_MAX;
        while seams.clock.monotonic() < end
            && seams.timeout(DEBOUNCE, arrived.notified()).await.is_ok()
        {}
    }

    async fn add_changes(&mut self) -> Result<Summary, Failure> {
        let mut summary = Summary::default();
        let mut found = self.walk(&mut summary)?;
        let versions = found.inputs.iter().map(|input| {
            let metadata = Path::new(&input.origin).symlink_metadata();
            (input.origin.clone(), metadata.ok().map(|it| version(&it)))
        });
        let files = BTreeMap::from_iter(versions);
        if let Some(known) = &self.files {
            if *known == files {
                return Ok(Summary::default());
            }
            found.set_aside(|origin| known.get(origin) == files.get(origin));
        }
        // After a failure, what is stored of these files is unknown.
        let known = self.files.as_mut();
        let changed = found.inputs.iter().map(|it| (it.origin.clone(), None));
        let is_partial = known.map(|known| known.extend(changed)).is_some();
        let checked = Checked::of(&mut found.inputs, &mut summary)?;
        let (inputs, target) = ((found, checked), (&self.client, self.seams));
        let (args, properties, linker) = (self.args, self.properties, &mut self.linker);
        let stored = Box::pin(store(
            args,
            properties,
            inputs,
            target,
            linker,
            &mut summary,
        ))
        .await;
        if summary.created && is_partial {
            // The space was dropped, and lacks the files that have not changed.
            (self.files, self.linker) = (None, Linker::default());
            self.inbox.arrived.notify_one();
        } else if stored.is_ok() {
            self.files = Some(files);
        }
        stored.map(|()| summary)
    }

    /// Finds the files, and watches their directories.
    fn walk(&mut self, summary: &mut Summary) -> Result<Found, Failure> {
        let pending = std::mem::take(&mut *self.inbox.pending.lock());
        self.directories.forget(&pending.entries);
        if pending.has_lost_events {
            self.directories.forget_all();
        }
        // Two writes within one tick of the file system's clock leave the same version.
        for (origin, version) in self.files.iter_mut().flatten() {
            if pending.has_lost_events || pending.paths.contains(Path::new(origin)) {
                *version = None;
            }
        }
        let database = self.client_args.local.as_deref();
        let found = Finder::new(database, self.args.format, summary)?.find(&self.args.paths)?;
        // Files may have changed in a directory before it was watched.
        if (self.directories.watch(&found.directories)).map_err(unwatchable)? {
            self.inbox.arrived.notify_one();
        }
        Ok(found)
    }
}

impl Pending {
    fn add(&mut self, event: Option<FileEvent>) {
        match event.filter(|_| self.paths.len() < WATCHED_CHANGES_MAX) {
            None => self.has_lost_events = true,
            Some(FileEvent { paths, is_entry }) => {
                self.entries
                    .extend(paths.iter().filter(|_| is_entry).cloned());
                self.paths.extend(paths);
            }
        }
    }
}
