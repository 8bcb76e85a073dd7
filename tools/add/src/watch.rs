//! `engram add --watch`: adds directories again whenever they change.
//!
//! An event says only that something may have changed at a path. A walk to that path then finds out what, so renames
//! and editors' temporary files need no rules of their own. After a failure or lost events, a run compares everything.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_client::Client;
use engram_code::index::{Directories, FileEvent};
use engram_import_export::Error;
use engram_platform::files::{Version, version, with_slashes};
use engram_seams::Seams;
use engram_types::backoff::Backoff;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::check::Checked;
use super::documents::{Inputs, store};
use super::find::{Finder, Found, is_within};
use super::notes::Linker;
use super::summary::Summary;
use crate::options::Options;

/// A run starts once no event has come for this long: an editor saves in several steps.
const DEBOUNCE: Duration = Duration::from_millis(150);
/// How long a stream of changes can delay a run of `add --watch`.
const WATCH_DELAY_MAX: Duration = Duration::from_secs(2);
/// The pause before `add --watch` repeats a run that has failed. It doubles until it reaches this.
const WATCH_RETRY_PAUSE_MAX: Duration = Duration::from_secs(30);
const RETRIES: Backoff = Backoff::doubling(Duration::from_secs(1)).up_to(WATCH_RETRY_PAUSE_MAX);
/// Changed paths that `add --watch` keeps between two runs. With more, it reads every file again.
const WATCHED_CHANGES_MAX: usize = 65_536;
/// With more changed paths, it is cheaper to list all that is stored than to ask for each.
const SINGLY_COMPARED_PATHS: usize = 256;
/// These decide which other files are read, or how.
const RULES: [&str; 4] = [".gitignore", ".ignore", ".git", ".obsidian"];

/// The files by origin. A changed one has no version.
type Files = BTreeMap<String, Option<Version>>;
/// The paths to which a run is limited, with what is beneath them.
type Only = Option<Arc<BTreeSet<PathBuf>>>;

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

/// Keeps a space up to date with directories.
pub struct Watcher<'a> {
    options: &'a Options,
    client: &'a Client,
    seams: &'a Seams,
    inbox: Arc<Inbox>,
    directories: Directories,
    /// The origins of the named directories, and all directories that the walks have entered.
    roots: Vec<String>,
    entered: BTreeSet<PathBuf>,
    /// As the last successful run left them.
    files: Option<Files>,
    /// Only the paths of the pending events can differ from `files`.
    is_current: bool,
    linker: Linker,
}

fn unwatchable(error: impl std::fmt::Display) -> Error {
    let next = "fewer directories, or a higher limit such as fs.inotify.max_user_watches";
    Error::usage(error.to_string(), next)
}

impl<'a> Watcher<'a> {
    /// The paths of `options` must be directories.
    pub fn new(options: &'a Options, client: &'a Client, seams: &'a Seams) -> Result<Self, Error> {
        let inbox = Arc::new(Inbox::default());
        let receiver = Arc::clone(&inbox);
        let directories = Directories::new(move |event| {
            receiver.pending.lock().add(event);
            receiver.arrived.notify_one();
        });
        Ok(Self {
            options,
            client,
            seams,
            inbox,
            directories: directories.map_err(unwatchable)?,
            roots: Vec::new(),
            entered: BTreeSet::new(),
            files: None,
            is_current: false,
            linker: Linker::default(),
        })
    }

    /// Until the files have changed and come to rest, or the pause after so many failed runs in a row is over.
    pub async fn wait(&self, failures: u32) {
        let (seams, arrived) = (self.seams, &self.inbox.arrived);
        match failures.checked_sub(1).map(|it| RETRIES.pause(it)) {
            Some(pause) => drop(seams.timeout(pause, arrived.notified()).await.ok()),
            None => arrived.notified().await,
        }
        let end = seams.clock.monotonic() + WATCH_DELAY_MAX;
        while seams.clock.monotonic() < end
            && seams.timeout(DEBOUNCE, arrived.notified()).await.is_ok()
        {}
    }

    /// One run. The first adds everything.
    pub async fn add_changes(&mut self, summary: &mut Summary) -> Result<(), Error> {
        let only = self.take_changes();
        let (mut found, only) = self.walk(only, summary)?;
        let versions = found.inputs.iter().map(|input| {
            let metadata = Path::new(&input.origin).symlink_metadata();
            (input.origin.clone(), metadata.ok().map(|it| version(&it)))
        });
        let files = Files::from_iter(versions);
        let mut missing = Vec::new();
        if let Some(known) = &mut self.files {
            found.set_aside(|origin| known.get(origin) == files.get(origin));
            let is_missing = |origin: &&String| !files.contains_key(*origin);
            match &only {
                Some(paths) => {
                    let within = paths.iter().flat_map(|it| origins_within(known, it));
                    missing.extend(within.filter(is_missing).cloned());
                }
                None => missing.extend(known.keys().filter(is_missing).cloned()),
            }
            if found.inputs.is_empty() && missing.is_empty() {
                (self.is_current, *summary) = (true, Summary::default());
                return Ok(());
            }
            let gone = BTreeSet::from_iter(&missing);
            let has_files = |root: &&String| {
                origins_within(known, Path::new(root)).any(|it| !gone.contains(it))
            };
            found.occupied = self.roots.iter().filter(has_files).cloned().collect();
            let changed = found.inputs.iter().map(|it| &it.origin);
            let touched = BTreeSet::from_iter(changed.chain(&missing).cloned());
            // After a failure, what is stored of these files is unknown.
            known.extend(touched.iter().map(|it| (it.clone(), None)));
            found.touched = only.is_some().then_some(touched);
        }
        let checked = Checked::of(&mut found.inputs, summary)?;
        let (inputs, target) = (Inputs { found, checked }, (self.client, self.seams));
        let stored = Box::pin(store(
            self.options,
            inputs,
            target,
            &mut self.linker,
            summary,
        ))
        .await;
        if summary.created && self.files.is_some() {
            // The space was dropped, and lacks the files that have not changed.
            (self.files, self.linker) = (None, Linker::default());
            self.inbox.arrived.notify_one();
        } else if stored.is_ok() {
            let known = self.files.get_or_insert_default();
            for origin in &missing {
                known.remove(origin);
            }
            known.extend(files);
            self.is_current = true;
        }
        stored
    }

    /// The paths at which something has happened, or `None` if all have to be compared.
    fn take_changes(&mut self) -> Only {
        let pending = std::mem::take(&mut *self.inbox.pending.lock());
        self.directories.forget(&pending.entries);
        if pending.has_lost_events {
            self.directories.forget_all();
        }
        // Two writes within one tick of the file system's clock leave the same version.
        if let Some(files) = &mut self.files {
            for path in &pending.paths {
                let origin = with_slashes(path).into_owned();
                files.entry(origin).and_modify(|it| *it = None);
            }
            if pending.has_lost_events {
                files.values_mut().for_each(|it| *it = None);
            }
        }
        let is_rule = |path: &PathBuf| RULES.iter().any(|it| path.ends_with(it));
        let is_enough = std::mem::take(&mut self.is_current)
            && !pending.has_lost_events
            && pending.paths.len() <= SINGLY_COMPARED_PATHS
            && !pending.paths.iter().any(is_rule);
        is_enough.then(|| Arc::new(pending.paths))
    }

    /// Finds the files, and watches their directories. Returns the paths to which the walk was limited.
    fn walk(&mut self, only: Only, summary: &mut Summary) -> Result<(Found, Only), Error> {
        let finder = Finder::new(self.options, summary)?;
        let mut found = finder.only(only.clone()).find(&self.options.paths)?;
        let roots = Vec::from_iter(found.roots.iter().map(|it| it.origin.clone()));
        // A named link may lead elsewhere by now.
        if std::mem::replace(&mut self.roots, roots) != self.roots && only.is_some() {
            return self.walk(None, summary);
        }
        let is_kept = |it: &PathBuf| only.as_ref().is_some_and(|paths| !is_within(it, paths));
        self.entered.retain(is_kept);
        let walked = std::mem::take(&mut found.directories);
        let walked = Vec::from_iter(walked.into_iter().filter(|it| !self.entered.contains(it)));
        self.entered.extend(walked.iter().cloned());
        // Files may have changed in a directory before it was watched.
        if (self.directories.watch(&self.entered)).map_err(unwatchable)? {
            self.inbox.pending.lock().paths.extend(walked);
            self.inbox.arrived.notify_one();
        }
        Ok((found, only))
    }
}

/// The files at a path or beneath it.
fn origins_within<'a>(files: &'a Files, path: &Path) -> impl Iterator<Item = &'a String> + use<'a> {
    let origin = with_slashes(path).into_owned();
    // '0' is the character after '/'.
    let beneath = files.range(format!("{origin}/")..format!("{origin}0"));
    (files.get_key_value(&origin).into_iter().chain(beneath)).map(|it| it.0)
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
