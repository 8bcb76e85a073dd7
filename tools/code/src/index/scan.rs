//! Finds the source files of a tree.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_platform::files::{version, with_slashes};
use ignore::WalkBuilder;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::mount::Mount;
use super::tracked::Tracked;
use super::{IndexError, hidden, readable_directory, unread};
use crate::git::{GitError, Repository, is_top};
use crate::languages::Language;

pub(super) const FILES_MAX: usize = 1_000_000;
/// A larger JSON file without the name of a manifest is data.
const JSON_BYTES_MAX: u64 = 256 << 10;
/// The coarsest timestamps of a file system. A file can change again this soon and keep its stamp.
const TIMESTAMP_STEP_MILLIS: u64 = 2_000;
const LINK: &str = "it is a symbolic link";

/// The files that a run looks at.
#[derive(Clone, Debug)]
pub(super) enum Scope {
    All,
    Files(BTreeSet<String>),
}

/// Changes when a file does. An equal stamp saves reading the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub bytes: u64,
    inode: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Stamp {
    pub(super) fn of(metadata: &Metadata) -> Self {
        let version = version(metadata);
        Self {
            bytes: metadata.len(),
            inode: version.inode,
            modified: version.modified,
            changed: version.changed,
        }
    }

    /// Of a file that is read from git.
    pub(super) fn of_blob(blob: &str, bytes: u64) -> Self {
        Self {
            bytes,
            inode: seahash::hash(blob.as_bytes()),
            modified: (0, 0),
            changed: (0, 0),
        }
    }

    /// Whether any change after `now_millis` gives another stamp.
    pub fn is_settled(&self, now_millis: u64) -> bool {
        let latest = u64::try_from(self.changed.0 + 1)
            .unwrap_or(0)
            .saturating_mul(1_000);
        latest.saturating_add(TIMESTAMP_STEP_MILLIS) <= now_millis
    }
}

#[derive(Debug, Default)]
pub(super) struct Scan {
    pub files: Vec<(String, Stamp)>,
    /// Paths and reasons.
    pub skipped: Vec<(String, String)>,
    pub unread: Vec<(String, String)>,
    /// How many of the files are JSON, which has a limit of its own.
    json_files: usize,
    /// Those to watch. Empty unless the scope was [`Scope::All`].
    pub directories: Vec<PathBuf>,
}

#[derive(Clone, Debug)]
pub(super) struct Scanner {
    root: PathBuf,
    in_repository: bool,
    uses_git: bool,
    mount: Mount,
    /// As of the last walk. Clones share it.
    tracked: Arc<Mutex<Arc<Tracked>>>,
}

impl Scanner {
    pub fn new(root: PathBuf, in_repository: bool, mount: Mount) -> Self {
        Self {
            root,
            in_repository,
            uses_git: in_repository,
            mount,
            tracked: Arc::default(),
        }
    }

    /// Sets whether git is asked about the repositories in the tree, which need not be in one itself.
    pub fn with_git(self, uses_git: bool) -> Self {
        Self { uses_git, ..self }
    }

    pub fn scan(&self, scope: &Scope) -> Result<Scan, IndexError> {
        readable_directory(&self.root)?;
        match scope {
            Scope::All => self.walk(),
            Scope::Files(paths) => Ok(self.look_at(paths)),
        }
    }

    fn walk(&self) -> Result<Scan, IndexError> {
        let (mut scan, mut projects) = (Scan::default(), BTreeSet::new());
        let mut visit = |scan: &mut Scan, file: &Path, is_link: bool| {
            self.add(scan, file, is_link);
            let name = file.file_name().and_then(|it| it.to_str());
            let language = name.and_then(Language::of_path);
            if matches!(language, Some(Language::PackageJson | Language::TsConfig)) {
                projects.extend(file.parent().map(Path::to_owned));
            }
            match scan.files.len() - scan.json_files > FILES_MAX {
                true => Err(IndexError::TooManyFiles(FILES_MAX)),
                false => Ok(()),
            }
        };
        for entry in builder(&self.root, self.in_repository).build() {
            match entry {
                Ok(entry) if entry.file_type().is_some_and(|kind| kind.is_dir()) => {
                    scan.directories.push(entry.into_path());
                }
                Ok(entry) => visit(&mut scan, entry.path(), entry.path_is_symlink())?,
                Err(error) => scan.skipped.push(self.unreadable(&error)),
            }
        }
        let tracked = self.list_tracked(self.repositories(&scan.directories)?)?;
        for file in self.reach_tracked(&tracked, &mut scan.directories) {
            visit(&mut scan, &file, file.is_symlink())?;
        }
        let mut is_ignored = self.rules_with_hidden();
        let directories = scan.directories.iter();
        let files = directories.flat_map(|it| hidden::files_in(it, &mut is_ignored));
        let files = Vec::from_iter(files);
        self.add_hidden_sources(&mut scan, files);
        self.add_hidden_configs(&mut scan, &projects);
        let git_dirs = tracked.repositories().map(|it| it.git_dir().to_owned());
        scan.directories.extend(git_dirs);
        Ok(scan)
    }

    /// The repository around the root, and those whose top is one of `directories`.
    fn repositories(&self, directories: &[PathBuf]) -> Result<Vec<Repository>, GitError> {
        let below = (directories.iter()).filter(|it| self.uses_git && **it != self.root);
        let tops = below.filter(|it| is_top(it));
        let mut found = Vec::from_iter(tops.filter_map(|it| Repository::open(it).ok()?));
        if self.in_repository {
            found.extend(Repository::open(&self.root)?);
        }
        Ok(found)
    }

    /// Asks git which ignored files it tracks, and keeps the answer for later scans.
    fn list_tracked(&self, repositories: Vec<Repository>) -> Result<Arc<Tracked>, GitError> {
        let all = || builder(&self.root, self.in_repository);
        let mut is_ignored = rules(all().hidden(false));
        let mut is_excluded = rules(without_git(&mut all()).hidden(false));
        let is_wanted = |path: &Path| is_ignored(path, false) && !is_excluded(path, false);
        let tracked = Arc::new(Tracked::list(&self.root, repositories, is_wanted)?);
        *self.tracked.lock() = Arc::clone(&tracked);
        Ok(tracked)
    }

    /// Whether git has begun or ceased to track an ignored file. No event of that file shows it.
    pub fn has_tracking_changed(&self) -> Result<bool, GitError> {
        let known = Arc::clone(&self.tracked.lock());
        if known.is_current() {
            return Ok(false);
        }
        let current = self.list_tracked(known.repositories().cloned().collect())?;
        Ok(current.files != known.files)
    }

    /// Returns the tracked files that the walk has missed, and adds the directories above them.
    /// Like the walk, it follows no link.
    fn reach_tracked(&self, tracked: &Tracked, directories: &mut Vec<PathBuf>) -> Vec<PathBuf> {
        if tracked.files.is_empty() {
            return Vec::new();
        }
        let mut entered = BTreeSet::from_iter(directories.drain(..));
        let (mut is_left_out, mut files) = (self.left_out(), Vec::new());
        for path in tracked.files.iter().filter(|it| !is_left_out(it)) {
            let file = self.root.join(path);
            let above = file.ancestors().skip(1);
            let above = above.take_while(|it| *it != self.root && !entered.contains(*it));
            let above = Vec::from_iter(above.map(Path::to_owned));
            let is_reached = above.into_iter().rev().all(|directory| {
                let is_directory = directory.symlink_metadata().is_ok_and(|it| it.is_dir());
                entered.extend(is_directory.then_some(directory));
                is_directory
            });
            files.extend(is_reached.then_some(file));
        }
        directories.extend(entered);
        files
    }

    /// Tells whether the file at a relative path is left out. The file need not exist.
    fn left_out(&self) -> impl FnMut(&Path) -> bool + use<> {
        let tracked = Arc::clone(&self.tracked.lock());
        let mut all = builder(&self.root, self.in_repository);
        let mut is_ignored = rules(&all);
        let mut is_excluded = rules(without_git(&mut all));
        move |path: &Path| {
            is_ignored(path, false) && (!tracked.files.contains(path) || is_excluded(path, false))
        }
    }

    /// Tells whether git ignores an absolute path, given whether that is a directory.
    fn rules_with_hidden(&self) -> impl FnMut(&Path, bool) -> bool + use<> {
        let (root, tracked) = (self.root.clone(), Arc::clone(&self.tracked.lock()));
        let mut is_ignored = rules(builder(&root, self.in_repository).hidden(false));
        move |path: &Path, is_directory: bool| {
            let path = path.strip_prefix(&root).unwrap_or(path);
            is_ignored(path, is_directory) && !tracked.covers(path)
        }
    }

    /// Counts those of `files` that are left out only because they are hidden.
    fn add_hidden_sources(&self, scan: &mut Scan, files: Vec<PathBuf>) {
        let mut is_left_out = self.left_out();
        let mut is_ignored = self.rules_with_hidden();
        for file in files {
            let path = file.strip_prefix(&self.root).unwrap_or(&file);
            if is_left_out(path) && !is_ignored(&file, false) && hidden::may_use_code(&file) {
                let path = self.mount.outer(&with_slashes(path));
                scan.unread.push((path, hidden::REASON.to_owned()));
            }
        }
    }

    /// Adds such files as `.babelrc` and `.config/tsconfig.json`, unless git ignores them.
    fn add_hidden_configs(&self, scan: &mut Scan, projects: &BTreeSet<PathBuf>) {
        let entries = |directory: &Path| {
            let entries = directory.read_dir().into_iter().flatten().flatten();
            entries.map(|it| (it.path(), it.file_type().is_ok_and(|it| it.is_dir())))
        };
        let mut is_hidden = self.left_out();
        let mut is_ignored = self.rules_with_hidden();
        let all = projects.iter().flat_map(|it| entries(it));
        for (entry, is_directory) in all.filter(|(it, _)| {
            it.file_name()
                .is_some_and(|it| it.as_encoded_bytes().starts_with(b"."))
        }) {
            let files = match is_directory {
                true => Vec::from_iter(entries(&entry).map(|(path, _)| path)),
                false => vec![entry.clone()],
            };
            let count = scan.files.len();
            for file in files {
                let path = file.strip_prefix(&self.root);
                if path.is_ok_and(|it| is_hidden_config(&with_slashes(it)) && is_hidden(it))
                    && !is_ignored(&file, false)
                    && file.is_file()
                    && !file.is_symlink()
                {
                    self.add(scan, &file, false);
                }
            }
            scan.directories
                .extend((is_directory && scan.files.len() > count).then_some(entry));
        }
    }

    fn look_at(&self, paths: &BTreeSet<String>) -> Scan {
        let (mut scan, mut is_ignored) = (Scan::default(), self.left_out());
        let inner = paths.iter().filter_map(|path| self.mount.inner(path));
        let inner = inner.map(Path::new);
        let (left_out, wanted): (Vec<_>, Vec<_>) = inner.partition(|path| is_ignored(path));
        for path in wanted {
            self.add(&mut scan, &self.root.join(path), false);
        }
        let left_out = left_out.into_iter().map(|path| self.root.join(path));
        self.add_hidden_sources(&mut scan, left_out.collect());
        scan
    }

    fn add(&self, scan: &mut Scan, absolute: &Path, is_link: bool) {
        let relative = absolute.strip_prefix(&self.root).unwrap_or(absolute);
        let path = self.mount.outer(&with_slashes(relative));
        let may_hide_sources = is_link && !absolute.is_file();
        match Language::of_path(&path) {
            None if may_hide_sources => {}
            None => {
                let metadata = unread::is_possible(&path).then(|| absolute.symlink_metadata().ok());
                let metadata = metadata.flatten().filter(Metadata::is_file);
                let reason = metadata.and_then(|it| unread::reason(&path, absolute, &it));
                return scan.unread.extend(reason.map(|reason| (path, reason)));
            }
            Some(Language::Json) => {
                let fits = |it: &Metadata| it.is_file() && it.len() <= JSON_BYTES_MAX;
                if let Some(metadata) = absolute.symlink_metadata().ok().filter(fits)
                    && scan.json_files < FILES_MAX
                {
                    scan.json_files += 1;
                    scan.files.push((path, Stamp::of(&metadata)));
                }
                return;
            }
            Some(_) => {}
        }
        let reason = match absolute.symlink_metadata() {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return;
            }
            Err(error) => format!("it cannot be read: {error}"),
            Ok(metadata) if metadata.is_dir() => return,
            Ok(metadata) if metadata.is_symlink() => LINK.to_owned(),
            Ok(metadata) if !metadata.is_file() => "it is not a regular file".to_owned(),
            Ok(_) if relative.to_str().is_none() => "its name is not UTF-8".to_owned(),
            Ok(metadata) => return scan.files.push((path, Stamp::of(&metadata))),
        };
        scan.skipped.push((path, reason));
    }

    fn unreadable(&self, error: &ignore::Error) -> (String, String) {
        match error {
            ignore::Error::WithDepth { err, .. } => self.unreadable(err),
            ignore::Error::WithPath { path, err } => {
                let path = path.strip_prefix(&self.root).unwrap_or(path);
                let cause = err
                    .io_error()
                    .map_or_else(|| err.to_string(), |io| io.kind().to_string());
                (
                    self.mount.outer(&with_slashes(path)),
                    format!("it cannot be read: {cause}"),
                )
            }
            other => (self.mount.outer("."), other.to_string()),
        }
    }
}

/// Whether something that was skipped counts as a source file. A link to a directory or to a
/// document does not: what it leads to is indexed in its own place, or is no part of the tree.
pub(super) fn is_source(path: &str, reason: &str) -> bool {
    reason != LINK || Language::of_path(path).is_some_and(|it| it != Language::Markdown)
}

/// Whether a path is that of a configuration that is hidden, or directly in a hidden directory.
pub(super) fn is_hidden_config(path: &str) -> bool {
    let mut last = path.rsplit('/').take(2);
    matches!(
        Language::of_path(path),
        Some(Language::Json | Language::TsConfig)
    ) && last.any(|it| it.starts_with('.') && it != ".git")
}

/// The user's global rules do not apply, so that a team's machines agree.
fn builder(root: &Path, in_repository: bool) -> WalkBuilder {
    let mut builder = WalkBuilder::new(root);
    builder
        .require_git(in_repository)
        .parents(in_repository)
        .git_global(false);
    builder
}

fn without_git(builder: &mut WalkBuilder) -> &mut WalkBuilder {
    builder.git_ignore(false).git_exclude(false)
}

/// Tells whether a walk of `builder` leaves out a relative path, given whether that is a directory.
fn rules(builder: &WalkBuilder) -> impl FnMut(&Path, bool) -> bool + use<> {
    let mut matchers = builder.build_matchers();
    move |path: &Path, is_directory: bool| {
        let mut matchers = matchers.iter_mut();
        matchers.any(|it| it.matched(path, is_directory).is_ignore())
    }
}

/// Tells whether a scan leaves out a file that git tracks or does not ignore. The file need not exist.
pub(crate) fn rules_for_tracked(root: &Path) -> impl FnMut(&str) -> bool + use<> {
    let mut all = builder(root, true);
    // Git's rules still matter, because they can include a hidden file.
    let mut is_ignored = rules(&all);
    let mut is_excluded = rules(without_git(&mut all));
    move |path: &str| is_ignored(Path::new(path), false) && is_excluded(Path::new(path), false)
}
