//! The files that git tracks although its rules ignore them. The rules apply only to untracked files.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::path::{Path, PathBuf};

use engram_platform::files::with_slashes;

use super::scan::Stamp;
use crate::git::{GitError, Repository};

#[derive(Debug, Default)]
pub(super) struct Tracked {
    /// Relative to the root. They need not be checked out.
    pub files: BTreeSet<PathBuf>,
    /// The repositories that were asked, by directory, each with the stamp of its index.
    repositories: BTreeMap<PathBuf, (Repository, Option<Stamp>)>,
}

fn index_stamp(repository: &Repository) -> Option<Stamp> {
    let metadata = repository.git_dir().join("index").metadata();
    metadata.ok().as_ref().map(Stamp::of)
}

impl Tracked {
    /// Lists the files of `repositories` and their submodules for which `is_wanted` holds. Blocks.
    ///
    /// A repository below the root that git refuses tracks nothing, and does not fail the run.
    pub fn list(
        root: &Path,
        mut repositories: Vec<Repository>,
        mut is_wanted: impl FnMut(&Path) -> bool,
    ) -> Result<Self, GitError> {
        let mut tracked = Self::default();
        while let Some(repository) = repositories.pop() {
            let directory = repository.directory().to_owned();
            let Ok(prefix) = directory.strip_prefix(root) else {
                continue;
            };
            if tracked.repositories.contains_key(&directory) {
                continue;
            }
            // Taken first, so that a change during the listing shows later.
            let stamp = index_stamp(&repository);
            let paths = match repository.tracked() {
                Err(_) if directory != root => continue,
                paths => paths?,
            };
            for (path, is_submodule) in paths {
                if is_submodule {
                    repositories.extend(repository.nested(&with_slashes(&path)).ok().flatten());
                } else {
                    let path = prefix.join(path);
                    tracked.files.extend(is_wanted(&path).then_some(path));
                }
            }
            tracked.repositories.insert(directory, (repository, stamp));
        }
        Ok(tracked)
    }

    /// Whether a relative path is one of the files, or a directory above one.
    pub fn covers(&self, path: &Path) -> bool {
        let after = (Bound::Included(path), Bound::Unbounded);
        let next = self.files.range::<Path, _>(after).next();
        next.is_some_and(|it| it.starts_with(path))
    }

    pub fn repositories(&self) -> impl Iterator<Item = &Repository> {
        self.repositories.values().map(|(it, _)| it)
    }

    /// Whether git has written no index since the listing.
    pub fn is_current(&self) -> bool {
        let mut repositories = self.repositories.values();
        repositories.all(|(it, stamp)| index_stamp(it) == *stamp)
    }
}
