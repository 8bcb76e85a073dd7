//! Finds the source files of a tree.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ignore::WalkBuilder;
use serde::{Deserialize, Serialize};

use super::{IndexError, readable_directory};
use crate::languages::Language;

const FILES_MAX: usize = 1_000_000;
/// The coarsest timestamps of a file system. A file can change again this soon and keep its stamp.
const TIMESTAMP_STEP_MILLIS: u64 = 2_000;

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
        Self {
            bytes: metadata.len(),
            inode: metadata.ino(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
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
    /// Empty unless the scope was [`Scope::All`].
    pub directories: Vec<PathBuf>,
}

#[derive(Clone, Debug)]
pub(super) struct Scanner {
    root: PathBuf,
    in_repository: bool,
}

impl Scanner {
    pub fn new(root: PathBuf, in_repository: bool) -> Self {
        Self {
            root,
            in_repository,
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
        let mut scan = Scan::default();
        for entry in builder(&self.root, self.in_repository).build() {
            match entry {
                Ok(entry) if entry.file_type().is_some_and(|kind| kind.is_dir()) => {
                    scan.directories.push(entry.into_path());
                }
                Ok(entry) => self.add(&mut scan, entry.path(), entry.path_is_symlink()),
                Err(error) => scan.skipped.push(self.unreadable(&error)),
            }
            if scan.files.len() > FILES_MAX {
                return Err(IndexError::TooManyFiles(FILES_MAX));
            }
        }
        Ok(scan)
    }

    fn look_at(&self, paths: &BTreeSet<String>) -> Scan {
        let (mut scan, mut is_ignored) = (
            Scan::default(),
            ignore_rules(&self.root, self.in_repository),
        );
        for path in paths.iter().filter(|path| !is_ignored(path)) {
            self.add(&mut scan, &self.root.join(path), false);
        }
        scan
    }

    fn add(&self, scan: &mut Scan, absolute: &Path, is_link: bool) {
        let relative = absolute.strip_prefix(&self.root).unwrap_or(absolute);
        let path = relative.to_string_lossy();
        let may_hide_sources = is_link && !absolute.is_file();
        if Language::of_path(&path).is_none() && !may_hide_sources {
            return;
        }
        let reason = match absolute.symlink_metadata() {
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                return;
            }
            Err(error) => format!("it cannot be read: {error}"),
            Ok(metadata) if metadata.is_dir() => return,
            Ok(metadata) if metadata.is_symlink() => "it is a symbolic link".to_owned(),
            Ok(metadata) if !metadata.is_file() => "it is not a regular file".to_owned(),
            Ok(_) if relative.to_str().is_none() => "its name is not UTF-8".to_owned(),
            Ok(metadata) => return scan.files.push((path.into_owned(), Stamp::of(&metadata))),
        };
        scan.skipped.push((path.into_owned(), reason));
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
                    path.to_string_lossy().into_owned(),
                    format!("it cannot be read: {cause}"),
                )
            }
            other => (".".to_owned(), other.to_string()),
        }
    }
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
