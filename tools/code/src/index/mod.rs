//! Keeps a space equal to a source tree.
//!
//! A run reads the files that changed (`scan`, `absent`, `source`, `tree`), turns them and the files
//! that depend on them into records (`record`), compares these with what the space holds (`stored`,
//! `plan`), and writes the difference (`load`, `write`, `removal`).
//!
//! The space is the truth. The local cache describes it only while the space's
//! [`IndexState`](crate::schema::IndexState) is complete and names the run that wrote the cache.
//! Otherwise the run exports the space, and compares every record.

mod absent;
mod authored;
mod cache;
mod directories;
mod filed;
mod hidden;
mod identity;
mod links;
mod load;
mod mount;
mod origin;
mod outline;
mod plan;
mod reading;
mod record;
mod relink;
mod removal;
mod renames;
mod report;
mod repositories;
mod run;
mod scan;
mod scip;
mod shared;
mod source;
mod state;
mod stored;
mod target;
mod tracked;
mod tree;
mod unread;
mod uses;
mod watch;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_client::Client;
use engram_seams::Seams;
use futures::{Stream, StreamExt as _, stream};

pub(crate) use self::authored::is_added_to;
use self::cache::Cache;
pub use self::directories::{Directories, FileEvent};
pub(crate) use self::filed::{AuthoredFile, Mode as SaveMode, save as save_authored};
use self::mount::Mount;
pub use self::origin::{FETCHED_BYTES_MAX, FetchError, Fetched, Unpacker};
pub(crate) use self::outline::{BANDS, Shape};
pub use self::report::{IndexError, Progress, Report, Skipped, Stage};
pub(crate) use self::scan::rules_for_tracked;
use self::scan::{Scanner, Scope};
pub(crate) use self::source::{FILE_BYTES_MAX, SourceFile, read_file};
use self::stored::Stored;
use self::target::Target;
use self::tree::Tree;
pub use self::watch::Watcher;
use crate::git::Repository;

/// What to index, and where to.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct IndexOptions {
    pub root: PathBuf,
    /// A space, whose branch then follows git, or `SPACE@BRANCH`.
    pub space: String,
    /// The embedder of a new space; an existing one must have it. Empty: none. `None`: the built-in
    /// one for a new space, and any for an existing one.
    pub embedder: Option<String>,
    /// The git branch to assume instead of the one that is checked out.
    pub branch: Option<String>,
    /// The git branch that the space itself holds, instead of the one that it held so far.
    pub default_branch: Option<String>,
    /// False: treat the tree as if it were in no repository.
    pub git: bool,
    /// The first run compares every record with the space, whatever the cache says.
    pub full: bool,
    /// Index the tree even if the space holds an unrelated one, which is then removed.
    pub replace: bool,
    pub cache: CacheLocation,
    /// The name of the tree in a space of several repositories. Its paths and ids begin with `NAME/`.
    pub repository: Option<String>,
    /// SCIP indexes, whose references replace ours in the files that they cover.
    pub scip: Vec<PathBuf>,
    /// What a temporary `root` was fetched from.
    origin: Option<String>,
    /// The tag or commit that was fetched.
    revision: Option<String>,
}

/// Where the local cache is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum CacheLocation {
    /// In the git directory of the worktree, or else in the user's cache directory.
    #[default]
    Default,
    Directory(PathBuf),
    None,
}

impl IndexOptions {
    pub fn new(root: impl Into<PathBuf>, space: impl Into<String>) -> Self {
        Self {
            root: root.into(),
            space: space.into(),
            embedder: None,
            branch: None,
            default_branch: None,
            git: true,
            full: false,
            replace: false,
            cache: CacheLocation::Default,
            repository: None,
            scip: Vec::new(),
            origin: None,
            revision: None,
        }
    }
}

type OnProgress = Arc<dyn Fn(Progress) + Send + Sync>;

/// Indexes one tree. A run that fails or is dropped is completed by the next.
pub struct Indexer {
    client: Client,
    seams: Seams,
    options: IndexOptions,
    repository: Option<Repository>,
    scanner: Scanner,
    cache: Option<Cache>,
    on_progress: OnProgress,
    target: Option<Target>,
    tree: Arc<Tree>,
    /// Present only while the space is known to hold exactly the records of `tree`.
    stored: Option<Stored>,
    /// The cache on disk is behind `tree` and `stored`.
    is_unsaved: bool,
}

impl Indexer {
    /// Finds the repository and reads the cache. Sends nothing.
    ///
    /// # Errors
    /// When the root is not a directory, or git fails.
    pub async fn open(
        client: &Client,
        seams: &Seams,
        options: IndexOptions,
    ) -> Result<Self, IndexError> {
        let (client, own_seams) = (client.clone(), seams.clone());
        seams
            .blocking(move || Self::open_blocking(client, own_seams, options))
            .await
    }

    fn open_blocking(
        client: Client,
        seams: Seams,
        mut options: IndexOptions,
    ) -> Result<Self, IndexError> {
        options.root = readable_directory(&options.root)?;
        let mount = Mount::new(options.repository.as_deref())?;
        let repository = match options.git {
            true => Repository::open(&options.root)?,
            false => None,
        };
        let cache = Cache::locate(&options, repository.as_ref());
        let (tree, stored) = cache
            .as_ref()
            .filter(|_| !options.full)
            .and_then(Cache::load)
            .unzip();
        let mut tree: Tree = tree.unwrap_or_default();
        if mount.name().is_some() {
            tree.project.hold_repositories();
        }
        tree.mount = mount.clone();
        let scanner = Scanner::new(options.root.clone(), repository.is_some(), mount);
        Ok(Self {
            scanner: scanner.with_git(options.git),
            client,
            seams,
            options,
            repository,
            cache,
            on_progress: Arc::new(|_| ()),
            target: None,
            tree: Arc::new(tree),
            stored,
            is_unsaved: false,
        })
    }

    /// Calls `on_progress` as a run advances.
    #[must_use]
    pub fn on_progress(mut self, on_progress: impl Fn(Progress) + Send + Sync + 'static) -> Self {
        self.on_progress = Arc::new(on_progress);
        self
    }

    /// Brings the space up to date with the tree, and saves the cache. Creates the space and the
    /// branch if they are missing.
    ///
    /// # Errors
    /// See [`IndexError`]. A file that cannot be indexed is no error, but is listed in the report.
    pub async fn run(&mut self) -> Result<Report, IndexError> {
        let mut report = self.update(Scope::All).await?;
        report.warnings.extend(self.save().await);
        Ok(report)
    }

    /// Returns a warning if the cache cannot be written: it only saves time.
    async fn save(&mut self) -> Option<String> {
        let cache = self.cache.clone().filter(|_| self.is_unsaved)?;
        let (tree, stored) = (Arc::clone(&self.tree), self.stored.take()?);
        let saving = move || (cache.save(&tree, &stored), stored);
        let (saved, stored) = self.seams.blocking(saving).await;
        (self.stored, self.is_unsaved) = (Some(stored), saved.is_err());
        saved.err()
    }
}

/// An unreadable root must not look like a tree whose files were all deleted.
fn readable_directory(path: &Path) -> Result<PathBuf, IndexError> {
    let readable = std::fs::read_dir(path).and_then(|_| path.canonicalize());
    readable.map_err(|cause| IndexError::Root {
        path: path.to_owned(),
        cause,
    })
}

/// Runs `work` on each job on all cores, and yields the results as they are ready.
fn in_parallel<J: Send + 'static, R: Send + 'static>(
    seams: &Seams,
    jobs: Vec<J>,
    work: impl Fn(J) -> R + Send + Sync + 'static,
) -> impl Stream<Item = R> + Send + 'static {
    let (cores, seams, work) = (seams.tasks.cores().max(1), seams.clone(), Arc::new(work));
    let start = move |job| {
        let (seams, work) = (seams.clone(), Arc::clone(&work));
        async move { seams.blocking(move || work(job)).await }
    };
    stream::iter(jobs)
        .map(start)
        .buffer_unordered(cores)
        .boxed()
}

/// Cuts `items` into runs whose weights add up to about `target`.
fn jobs_of<T>(
    items: impl IntoIterator<Item = T>,
    target: u64,
    weight: impl Fn(&T) -> u64,
) -> Vec<Vec<T>> {
    engram_client::batches(items, target, weight).collect()
}
