//! Asks git which source files of a working tree differ from a commit. Everything here blocks.
//!
//! The indexer enters submodules and other nested repositories, so this does too.

use std::collections::BTreeMap;
use std::path::Path;

use super::Error;
use super::limits::DIFF_FILES_MAX;
use crate::git::{Repository, SUBMODULE_MODE};
use crate::index::rules_for_tracked;
use crate::languages::Language;

/// Where one version of a file is.
#[derive(Debug)]
pub(super) enum Place {
    Nowhere,
    Disk,
    /// A repository, and the name of a blob in it.
    Git(Repository, String),
}

#[derive(Debug, Default)]
pub(super) struct ChangedFiles {
    /// The old and the new version, by path.
    pub files: BTreeMap<String, (Place, Place)>,
    /// Changed submodules that are not checked out. Each path ends in `/`.
    pub closed: Vec<String>,
}

impl ChangedFiles {
    pub fn since(root: &Path, repository: &Repository, base: &str) -> Result<Self, Error> {
        let mut changed = Self::default();
        // Git also reports hidden files, and those of `.ignore`.
        let mut is_ignored = rules_for_tracked(root);
        changed.add(repository, "", Some(base), &mut is_ignored)?;
        match changed.files.len() {
            0..=DIFF_FILES_MAX => Ok(changed),
            count => Err(Error::Invalid(format!(
                "{count} source files changed, and the limit is {DIFF_FILES_MAX}; compare with a nearer revision"
            ))),
        }
    }

    /// Adds the repository whose paths begin with `prefix`. Without a `base`, all of it is new.
    fn add(
        &mut self,
        repository: &Repository,
        prefix: &str,
        base: Option<&str>,
        is_ignored: &mut dyn FnMut(&str) -> bool,
    ) -> Result<(), Error> {
        let mut differing = differing(repository, base)?;
        // Nested repositories, each with the commit that `base` has of it, and whether git's index has another.
        let (mut nested, mut sparse) = (BTreeMap::new(), BTreeMap::new());
        for entry in repository.entries()? {
            if entry.is_submodule {
                nested.insert(entry.path, (Some(entry.object), false));
            } else if differing.contains_key(&entry.path) {
                sparse.insert(entry.path, entry.object);
            }
        }
        for (path, old) in &differing {
            match (path.strip_suffix('/'), old) {
                (Some(untracked), _) => {
                    nested.entry(untracked.to_owned()).or_insert((None, true));
                }
                (None, Old::Submodule(commit)) => {
                    nested.insert(path.clone(), (Some(commit.clone()), true));
                }
                (None, Old::Nothing) if nested.contains_key(path) => {
                    nested.insert(path.clone(), (None, true));
                }
                (None, _) => {}
            }
        }
        differing.retain(|path, _| {
            !nested.contains_key(path)
                && Language::of_path(path).is_some_and(|it| !it.is_manifest())
                && !is_ignored(&format!("{prefix}{path}"))
        });
        let blob = |name| Place::Git(repository.clone(), name);
        for (path, old) in differing {
            let new = match old {
                Old::Removed => Place::Nowhere,
                _ => sparse.remove(&path).map_or(Place::Disk, blob),
            };
            let old = match (old, base) {
                (Old::Entry | Old::Removed, Some(base)) => blob(format!("{base}:./{path}")),
                _ => Place::Nowhere,
            };
            // A directory that became a submodule has its old files in the outer repository.
            let key = format!("{prefix}{path}");
            self.files.entry(key).or_insert((old, new));
        }
        for (path, (commit, has_moved)) in nested {
            let prefix = format!("{prefix}{path}/");
            // The rules are asked about a file, so that those for its directory apply.
            let matters = !is_ignored(&format!("{prefix}file"));
            let Some(inner) = repository.nested(&path)? else {
                self.closed.extend((has_moved && matters).then_some(prefix));
                continue;
            };
            if let Some(commit) = &commit
                && inner.commit(commit)?.is_none()
            {
                if !matters {
                    continue;
                }
                return Err(Error::Invalid(format!(
                    "the submodule {prefix} lacks the commit {commit} that it is compared with; run git fetch in it"
                )));
            }
            self.add(&inner, &prefix, commit.as_deref(), is_ignored)?;
        }
        Ok(())
    }
}

/// What a commit has at a path.
#[derive(Debug)]
enum Old {
    Nothing,
    /// A file, or the same submodule as git's index.
    Entry,
    /// A file that git's index lacks. It is deleted, or else ignored.
    Removed,
    /// The commit of a submodule, which git's index does not have.
    Submodule(String),
}

/// The paths at which git's index differs from `base`, or the working tree from the index. That of an
/// untracked repository ends in `/`.
///
/// `git diff` either rewrites the index, or lists every file whose timestamp has changed.
fn differing(repository: &Repository, base: Option<&str>) -> Result<BTreeMap<String, Old>, Error> {
    let fields = |args: &[&str]| {
        let output = repository.output(args)?;
        let fields = output.split(|byte| *byte == 0);
        Ok::<_, Error>(Vec::from_iter(
            fields.map(|it| str::from_utf8(it).unwrap_or_default().to_owned()),
        ))
    };
    let untracked = fields(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let mut paths = BTreeMap::from_iter(untracked.into_iter().map(|it| (it, Old::Nothing)));
    let Some(base) = base else {
        let tracked = fields(&["ls-files", "-z"])?;
        paths.extend(tracked.into_iter().map(|it| (it, Old::Nothing)));
        return Ok(paths);
    };
    let modified = fields(&["ls-files", "-z", "--modified"])?;
    paths.extend(modified.into_iter().map(|it| (it, Old::Entry)));
    let staged = fields(&[
        "diff-index",
        "--cached",
        "--raw",
        "-z",
        "--no-abbrev",
        "--no-renames",
        "--ignore-submodules=none",
        "--relative",
        base,
        "--",
    ])?;
    for [change, path] in staged.as_chunks::<2>().0 {
        // The old and the new mode, then the old and the new object.
        let old = match Vec::from_iter(change.trim_start_matches(':').split(' '))[..] {
            ["000000", ..] => Old::Nothing,
            [SUBMODULE_MODE, _, commit, ..] => Old::Submodule(commit.to_owned()),
            [_, "000000", ..] if !paths.contains_key(path) => Old::Removed,
            _ => Old::Entry,
        };
        paths.insert(path.clone(), old);
    }
    Ok(paths)
}
