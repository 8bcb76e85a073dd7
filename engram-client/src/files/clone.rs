//! A clone on this machine: its remotes, and the paths that references have in it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::repository::normalise;
use super::{FileReference, io_error, is_git_directory};
use crate::error::{Error, ErrorKind};

/// Git sets these for its hooks. They would override the directory that the caller named.
const LOCATION_VARIABLES: [&str; 3] = ["GIT_DIR", "GIT_WORK_TREE", "GIT_COMMON_DIR"];
const GIT_FAILED: &str = "GIT_FAILED";
const PREFERRED_REMOTE: &str = "origin";

/// The working tree of a git clone, a worktree or a submodule.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GitClone {
    root: PathBuf,
    /// Names and normalised URLs, of the remotes that other machines can have too.
    remotes: Vec<(String, String)>,
}

impl GitClone {
    /// The innermost clone around an existing path.
    ///
    /// # Errors
    /// `FILE_NOT_FOUND`, `FILE_UNREADABLE`, `NOT_IN_CLONE` or `GIT_FAILED`.
    pub fn containing(path: &Path) -> Result<Self, Error> {
        let path = path
            .canonicalize()
            .map_err(|error| io_error(path, &error))?;
        let is_root = |it: &&Path| it.join(".git").is_file() || it.join(".git/HEAD").exists();
        let Some(root) = path.ancestors().find(is_root) else {
            let message = format!("{path:?} is not in a git clone");
            return Err(Error::new(ErrorKind::Invalid, "NOT_IN_CLONE", message)
                .with_hint("a path inside a clone; only those resolve on other machines"));
        };
        // Lines are "NAME\tURL (fetch)", with `insteadOf` applied.
        let remote = |line: &str| {
            let (name, rest) = line.split_once('\t')?;
            let url = normalise(rest.rsplit_once(" (fetch)")?.0).ok()?;
            Some((name.to_owned(), url))
        };
        Ok(Self {
            root: root.to_owned(),
            remotes: list_remotes(root)?.lines().filter_map(remote).collect(),
        })
    }

    /// The top directory, absolute and without symbolic links.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The normalised URLs of all remotes. A reference to any of them resolves here.
    pub fn repositories(&self) -> impl Iterator<Item = &str> {
        self.remotes.iter().map(|(_, url)| url.as_str())
    }

    /// The repository that new references name: `origin`, or else the only one.
    ///
    /// # Errors
    /// `NO_REMOTE`.
    pub fn repository(&self) -> Result<&str, Error> {
        let preferred = self
            .remotes
            .iter()
            .find(|(name, _)| name == PREFERRED_REMOTE);
        let (cause, hint) = match (preferred, self.remotes.first()) {
            (Some((_, url)), _) => return Ok(url),
            (None, Some((_, url))) if self.repositories().all(|it| it == url) => return Ok(url),
            (None, Some(_)) => (
                "several remotes, and none of them is origin",
                "git remote rename NAME origin",
            ),
            (None, None) => (
                "no remote with a valid SSH, HTTP or git address",
                "git remote add origin URL",
            ),
        };
        let message = format!("the clone {:?} has {cause}", self.root);
        Err(Error::new(ErrorKind::Invalid, "NO_REMOTE", message).with_hint(hint))
    }

    fn resolve(&self, reference: &FileReference) -> Result<PathBuf, Error> {
        let joined = self.root.join(reference.path());
        let path = joined
            .canonicalize()
            .map_err(|error| io_error(&joined, &error).with_hint("git pull, or another branch"))?;
        let is_allowed = |inside: &Path| {
            !inside
                .iter()
                .any(|it| is_git_directory(&it.to_string_lossy()))
        };
        if path.strip_prefix(&self.root).is_ok_and(is_allowed) {
            return Ok(path);
        }
        let message = format!("a symbolic link in {joined:?} leads out of the clone or into .git");
        Err(
            Error::new(ErrorKind::Invalid, "FILE_OUTSIDE_CLONE", message)
                .with_hint("check the link, and where the reference came from"),
        )
    }
}

fn list_remotes(root: &Path) -> Result<String, Error> {
    let failed = |cause: String| {
        let message = format!("cannot list the remotes of {root:?}: {cause}");
        Error::new(ErrorKind::Invalid, GIT_FAILED, message).with_hint("run git remote there")
    };
    let mut git = Command::new("git");
    git.args(["remote", "--verbose"])
        .current_dir(root)
        .stdin(Stdio::null());
    for name in LOCATION_VARIABLES {
        git.env_remove(name);
    }
    let output = git
        .output()
        .map_err(|error| failed(format!("git did not start: {error}")))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        // Its message can quote the configuration, and so a password.
        false => Err(failed(format!("git ended with {}", output.status))),
    }
}

/// The absolute path of the file, in the first clone that is of its repository and has it. Those of
/// `directories` that are in no clone are skipped.
///
/// # Errors
/// That of the first clone of the repository: `FILE_NOT_FOUND`, `FILE_UNREADABLE` or
/// `FILE_OUTSIDE_CLONE`. Without one, `CLONE_NOT_FOUND`, or `GIT_FAILED` if a clone could not be read.
pub fn locate(
    reference: &FileReference,
    directories: impl IntoIterator<Item = impl AsRef<Path>>,
) -> Result<PathBuf, Error> {
    let (mut file_error, mut git_error) = (None, None);
    for directory in directories {
        match GitClone::containing(directory.as_ref()) {
            Ok(clone) if clone.repositories().any(|it| it == reference.repository()) => {
                match clone.resolve(reference) {
                    Ok(path) => return Ok(path),
                    Err(error) => file_error = file_error.or(Some(error)),
                }
            }
            Err(error) if error.code == GIT_FAILED => git_error = git_error.or(Some(error)),
            Ok(_) | Err(_) => {}
        }
    }
    Err(file_error.or(git_error).unwrap_or_else(|| {
        let message = format!("no clone of {} is known here", reference.repository());
        Error::new(ErrorKind::NotFound, "CLONE_NOT_FOUND", message)
            .with_hint("engram file clone add DIR")
    }))
}
