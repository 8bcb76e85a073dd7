//! Runs the indexer whenever the tree changes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_platform::files::{version, with_slashes};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::directories::{Directories, FileEvent};
use super::scan::{Scope, is_hidden_config};
use super::{IndexError, Indexer, Report, unread};
use crate::languages::Language;

/// A run starts once no event has come for this long: an editor saves in several steps.
const DEBOUNCE: Duration = Duration::from_millis(10);
/// Git changes the files before it moves `HEAD`, so its events need a longer pause.
const GIT_DEBOUNCE: Duration = Duration::from_millis(150);
/// A stream of events delays a run at most this long.
const DELAY_MAX: Duration = Duration::from_secs(2);
/// A lock of git that is older than this is left over from a crash, or waits for an editor.
const GIT_LOCK_SECONDS_MAX: u64 = 60;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// With more changed paths than this, the whole tree is walked.
const PATHS_MAX: usize = 4_096;

/// What happened since the last run.
#[derive(Debug, Default)]
struct Pending {
    files: BTreeSet<String>,
    /// Paths that were created, removed or renamed, and may be directories.
    entries: BTreeSet<PathBuf>,
    git: bool,
    /// Events were lost, or the rules for ignoring changed.
    all: bool,
}

#[derive(Default)]
struct Inbox {
    pending: Mutex<Pending>,
    arrived: Notify,
}

/// Keeps a space up to date with a tree.
pub struct Watcher {
    indexer: Indexer,
    directories: Directories,
    inbox: Arc<Inbox>,
    next: Next,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    First,
    /// Files may have changed in a directory before it was watched.
    Walk,
    /// The last run failed or was dropped.
    Retry,
    Events,
}

impl Watcher {
    /// # Errors
    /// When the system refuses another watcher.
    pub fn new(indexer: Indexer) -> Result<Self, IndexError> {
        let inbox = Arc::new(Inbox::default());
        let (root, receiver) = (indexer.options.root.clone(), Arc::clone(&inbox));
        let git_dir = indexer
            .repository
            .as_ref()
            .map(|it| it.git_dir().to_owned());
        let handler = move |event| {
            if receiver
                .pending
                .lock()
                .add(event, &root, git_dir.as_deref())
            {
                receiver.arrived.notify_one();
            }
        };
        Ok(Self {
            indexer,
            directories: Directories::new(handler)?,
            inbox,
            next: Next::First,
        })
    }

    /// The first call runs at once, and each later one waits for a change. A run may find nothing to
    /// write. The future may be dropped.
    ///
    /// # Errors
    /// As [`Indexer::run`]. The next call tries again after a pause.
    pub async fn next(&mut self) -> Result<Report, IndexError> {
        let scope = self.wait().await;
        let is_first = std::mem::replace(&mut self.next, Next::Retry) == Next::First;
        let mut report = self.indexer.update(scope).await?;
        self.next = if self.watch_directories()? {
            Next::Walk
        } else {
            Next::Events
        };
        if is_first {
            report.warnings.extend(self.indexer.save().await);
        }
        Ok(report)
    }

    /// Saves the cache. Returns a warning if that fails.
    pub async fn close(mut self) -> Option<String> {
        self.indexer.save().await
    }

    async fn wait(&mut self) -> Scope {
        match self.next {
            Next::First | Next::Walk => self.wait_for_git().await,
            Next::Retry => self.indexer.seams.clock.sleep(RETRY_PAUSE).await,
            Next::Events => {}
        }
        loop {
            if self.next == Next::Events {
                self.inbox.arrived.notified().await;
                // The notification is used up, so a caller that drops the future now needs a walk.
                self.next = Next::Walk;
                self.debounce().await;
                self.next = Next::Events;
            }
            let pending = std::mem::take(&mut *self.inbox.pending.lock());
            let has_directories = self.directories.forget(&pending.entries);
            let is_unseen = pending.git && self.indexer.tree.has_absent_files;
            if self.next != Next::Events || pending.all || has_directories || is_unseen {
                return Scope::All;
            }
            if pending.git || !pending.files.is_empty() {
                let mount = &self.indexer.tree.mount;
                return Scope::Files(pending.files.iter().map(|it| mount.outer(it)).collect());
            }
        }
    }

    async fn debounce(&self) {
        let seams = &self.indexer.seams;
        let end = seams.clock.monotonic() + DELAY_MAX;
        let pause = || {
            if self.inbox.pending.lock().git {
                GIT_DEBOUNCE
            } else {
                DEBOUNCE
            }
        };
        while seams.clock.monotonic() < end
            && seams
                .timeout(pause(), self.inbox.arrived.notified())
                .await
                .is_ok()
        {}
        self.wait_for_git().await;
    }

    /// Half a checkout must not be written to the branch that is being left.
    async fn wait_for_git(&self) {
        let Some(repository) = &self.indexer.repository else {
            return;
        };
        let (clock, lock) = (
            &self.indexer.seams.clock,
            repository.git_dir().join("index.lock"),
        );
        let is_recent = |seconds: i64| {
            (clock.wall_millis() / 1_000).abs_diff(seconds.unsigned_abs()) < GIT_LOCK_SECONDS_MAX
        };
        let is_locked = || {
            lock.metadata()
                .is_ok_and(|it| is_recent(version(&it).modified.0))
        };
        while is_locked() {
            while is_locked() {
                clock.sleep(DEBOUNCE).await;
            }
            clock.sleep(GIT_DEBOUNCE).await;
        }
    }

    /// Watches the directories of the last walk. Returns whether any is new.
    fn watch_directories(&mut self) -> Result<bool, IndexError> {
        let mut wanted = BTreeSet::from_iter(std::mem::take(
            &mut Arc::make_mut(&mut self.indexer.tree).directories,
        ));
        if wanted.is_empty() {
            return Ok(false);
        }
        if let Some(repository) = &self.indexer.repository {
            wanted.extend([
                repository.git_dir().to_owned(),
                repository.git_dir().join("logs"),
            ]);
        }
        self.directories.watch(&wanted)
    }
}

impl Pending {
    /// Returns whether the event may matter.
    fn add(&mut self, event: Option<FileEvent>, root: &Path, git_dir: Option<&Path>) -> bool {
        let Some(FileEvent { paths, is_entry }) = event else {
            self.all = true;
            return true;
        };
        let mut matters = false;
        for path in paths {
            if git_dir.is_some_and(|it| path.starts_with(it)) {
                (self.git, matters) = (true, true);
                continue;
            }
            let relative = path.strip_prefix(root).ok();
            let relative = relative
                .filter(|it| it.to_str().is_some())
                .map(with_slashes);
            let relative = relative.as_deref();
            let source =
                relative.filter(|it| Language::of_path(it).is_some() || unread::is_possible(it));
            let is_rules = path.ends_with(".gitignore")
                || relative.is_some_and(is_hidden_config)
                || path.ends_with(".ignore")
                || path.ends_with(crate::schema::AUTHORED_FILE);
            self.all |= is_rules || self.files.len() + self.entries.len() >= PATHS_MAX;
            matters |= self.all || source.is_some() || is_entry;
            if !self.all {
                self.files.extend(source.map(str::to_owned));
            }
            // Even a walk needs these, to renew the watch of a directory that was replaced.
            if is_entry && (!self.all || path.is_dir()) {
                self.entries.insert(path);
            }
        }
        matters
    }
}
