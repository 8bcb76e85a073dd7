//! Finds the source files of a tree.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use engram_platform::files::{version, with_slashes};
use ignore::WalkBuilder;
use serde::{Deserialize, Serialize};

use super::mount::Mount;
use super::{IndexError, hidden, readable_directory, unread};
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
    fn of(metadata: &Metadata) -> Self {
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
    /// Empty unless the scope was [`Scope::All`].
    pub directories: Vec<PathBuf>,
}

#[derive(Clone, Debug)]
pub(super) struct Scanner {
    root: PathBuf,
    in_repository: bool,
    mount: Mount,
}

impl Scanner {
    pub fn new(root: PathBuf, in_repository: bool, mount: Mount) -> Self {
        Self {
            root,
            in_repository,
            mount,
        }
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
        for entry in builder(&self.root, self.in_repository).build() {
            match entry {
                Ok(entry) if entry.file_type().is_some_and(|kind| kind.is_dir()) => {
                    scan.directories.push(entry.into_path());
                }
                Ok(entry) => {
                    self.add(&mut scan, entry.path(), entry.path_is_symlink());
                    let language = entry.file_name().to_str().and_then(Language::of_path);
                    if matches!(language, Some(Language::PackageJson | Language::TsConfig)) {
                        projects.extend(entry.path().parent().map(Path::to_owned));
                    }
                }
                Err(error) => scan.skipped.push(self.unreadable(&error)),
            }
            if scan.files.len() - scan.json_files > FILES_MAX {
                return Err(IndexError::TooManyFiles(FILES_MAX));
            }
        }
        let mut is_ignored = self.rules_with_hidden();
        let directories = scan.directories.iter();
        let files = directories.flat_map(|it| hidden::files_in(it, &mut is_ignored));
        let files = Vec::from_iter(files);
        self.add_hidden_sources(&mut scan, files);
        self.add_hidden_configs(&mut scan, &projects);
        Ok(scan)
    }

    /// Tells whether git ignores an absolute path, given whether that is a directory.
    fn rules_with_hidden(&self) -> impl FnMut(&Path, bool) -> bool + use<> {
        let root = self.root.clone();
        let mut rules = builder(&root, self.in_repository)
            .hidden(false)
            .build_matchers();
        move |path: &Path, is_directory: bool| {
            let path = path.strip_prefix(&root).unwrap_or(path);
            let mut rules = rules.iter_mut();
            rules.any(|it| it.matched(path, is_directory).is_ignore())
        }
    }

    /// Counts those of `files` that are left out only because they are hidden.
    fn add_hidden_sources(&self, scan: &mut Scan, files: Vec<PathBuf>) {
        let mut is_left_out = ignore_rules(&self.root, self.in_repository);
        let mut is_ignored = self.rules_with_hidden();
        for file in files {
            let path = file.strip_prefix(&self.root).unwrap_or(&file);
            let path = with_slashes(path);
            if is_left_out(&path) && !is_ignored(&file, false) && hidden::may_use_code(&file) {
                (scan.unread).push((self.mount.outer(&path), hidden::REASON.to_owned()));
            }
        }
    }

    /// Adds such files as `.babelrc` and `.config/tsconfig.json`, unless git ignores them.
    fn add_hidden_configs(&self, scan: &mut Scan, projects: &BTreeSet<PathBuf>) {
        let entries = |directory: &Path| {
            let entries = directory.read_dir().into_iter().flatten().flatten();
            entries.map(|it| (it.path(), it.file_type().is_ok_and(|it| it.is_dir())))
        };
        let mut is_hidden = ignore_rules(&self.root, self.in_repository);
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
                let path = file.strip_prefix(&self.root).map(with_slashes);
                if path.is_ok_and(|it| is_hidden_config(&it) && is_hidden(&it))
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
        let (mut scan, mut is_ignored) = (
            Scan::default(),
            ignore_rules(&self.root, self.in_repository),
        );
        let inner = paths.iter().filter_map(|path| self.mount.inner(path));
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

/// Tells whether a walk leaves out the file at a relative path. The file need not exist.
pub(crate) fn ignore_rules(root: &Path, in_repository: bool) -> impl FnMut(&str) -> bool + use<> {
    let mut matchers = builder(root, in_repository).build_matchers();
    move |path: &str| {
        matchers
            .iter_mut()
            .any(|rules| rules.matched(path, false).is_ignore())
    }
}
