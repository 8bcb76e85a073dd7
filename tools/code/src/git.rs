//! Reads a git repository with the `git` program. Nothing here writes to its refs or working trees.
//!
//! All calls block. Arguments never pass through a shell.

mod commits;
mod merged;
mod scratch;
#[cfg(test)]
pub(crate) mod testing;

use std::collections::{HashMap, HashSet};
use std::io::{Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use engram_platform::files::path_from_bytes;

pub(crate) use self::commits::{FileChange, Refs};

/// Git sets these for its hooks. They would override the directory that the caller named.
const LOCATION_VARIABLES: [&str; 12] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_COMMON_DIR",
    "GIT_PREFIX",
    "GIT_IMPLICIT_WORK_TREE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_QUARANTINE_PATH",
    "GIT_LITERAL_PATHSPECS",
    "GIT_GLOB_PATHSPECS",
    "GIT_NOGLOB_PATHSPECS",
    "GIT_ICASE_PATHSPECS",
];

/// The mode that git gives a submodule.
pub(crate) const SUBMODULE_MODE: &str = "160000";

#[derive(Debug, thiserror::Error)]
pub enum GitError {
    #[error("cannot run git: {0}")]
    Start(#[source] std::io::Error),
    #[error("git {command} failed: {message}")]
    Failed { command: String, message: String },
}

/// A directory in a git working tree. It need not be the top one.
#[derive(Clone, Debug)]
pub struct Repository {
    directory: PathBuf,
    git_dir: PathBuf,
}

/// An entry of git's index that is no file of the working tree, or need not be one.
#[derive(Debug)]
pub(crate) struct Entry {
    pub path: String,
    /// The commit of a submodule, or else the blob of a file outside a sparse checkout.
    pub object: String,
    pub is_submodule: bool,
}

impl Repository {
    /// `None` if `directory` is in no working tree, or is ignored by the one around it. Git is not
    /// needed for a directory without `.git` in or above it.
    ///
    /// # Errors
    /// When there is a repository, but git is missing or refuses it.
    pub fn open(directory: &Path) -> Result<Option<Self>, GitError> {
        let directory = directory
            .canonicalize()
            .unwrap_or_else(|_| directory.to_owned());
        let Some(top) = directory.ancestors().find(|parent| is_top(parent)) else {
            return Ok(None);
        };
        let is_below = top != directory;
        let mut repository = Self {
            directory,
            git_dir: PathBuf::new(),
        };
        repository.git_dir = repository.path(&["--absolute-git-dir"])?;
        let is_ignored = is_below
            && repository
                .line(&["check-ignore", "--quiet", "."])?
                .is_some();
        Ok((!is_ignored).then_some(repository))
    }

    /// The repository whose top directory is at `path`. `None`: a submodule is not checked out.
    pub(crate) fn nested(&self, path: &str) -> Result<Option<Self>, GitError> {
        let directory = self.directory.join(path);
        match directory.symlink_metadata().is_ok_and(|it| it.is_dir()) && is_top(&directory) {
            true => Self::open(&directory),
            false => Ok(None),
        }
    }

    /// The administrative directory of this worktree.
    pub(crate) fn git_dir(&self) -> &Path {
        &self.git_dir
    }

    /// The directory that was opened.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// The top directory of this worktree.
    pub(crate) fn top(&self) -> Self {
        let top = self.directory.ancestors().find(|parent| is_top(parent));
        Self {
            directory: top.unwrap_or(&self.directory).to_owned(),
            git_dir: self.git_dir.clone(),
        }
    }

    /// The absolute form of the path that `git rev-parse` prints for `args`.
    pub(crate) fn path(&self, args: &[&str]) -> Result<PathBuf, GitError> {
        let printed = self.output(&[&["rev-parse"], args].concat())?;
        let printed = printed.strip_suffix(b"\n").unwrap_or(&printed);
        let path = self.directory.join(path_from_bytes(printed));
        Ok(path.canonicalize().unwrap_or(path))
    }

    /// The branch that is checked out. `None`: `HEAD` is detached.
    ///
    /// # Errors
    /// When git fails.
    pub fn branch(&self) -> Result<Option<String>, GitError> {
        self.symbolic("HEAD", "refs/heads/")
    }

    /// The commit that a revision such as `HEAD` or `main` names, if any. Any text is safe here.
    ///
    /// # Errors
    /// When git fails.
    pub fn commit(&self, revision: &str) -> Result<Option<String>, GitError> {
        let commit = format!("{revision}^{{commit}}");
        let args = [
            "rev-parse",
            "--quiet",
            "--verify",
            "--end-of-options",
            &commit,
        ];
        // A partial clone would ask its remote for a commit that it lacks.
        let output = self.command(&args).env("GIT_NO_LAZY_FETCH", "1").output();
        answer(&args, &output.map_err(GitError::Start)?)
    }

    /// Whether a file below the directory differs from `HEAD`, or is neither tracked nor ignored.
    ///
    /// # Errors
    /// When git fails.
    pub(crate) fn is_dirty(&self) -> Result<bool, GitError> {
        let status = [
            "status",
            "--porcelain",
            "--untracked-files=normal",
            "--",
            ".",
        ];
        Ok(!self.output(&status)?.is_empty())
    }

    /// The default branch of `origin`, or else `main` or `master` if that exists.
    ///
    /// # Errors
    /// When git fails.
    pub fn default_branch(&self) -> Result<Option<String>, GitError> {
        if let Some(branch) = self.symbolic("refs/remotes/origin/HEAD", "refs/remotes/origin/")? {
            return Ok(Some(branch));
        }
        for prefix in ["refs/heads", "refs/remotes/origin"] {
            for name in ["main", "master"] {
                if self.commit(&format!("{prefix}/{name}"))?.is_some() {
                    return Ok(Some(name.to_owned()));
                }
            }
        }
        Ok(None)
    }

    /// Runs git in the directory, and returns what it prints. Pass a user's revision through
    /// [`Self::commit`] first, so that it cannot be taken for an option.
    ///
    /// # Errors
    /// When git cannot be started, or exits with anything but 0.
    pub fn output(&self, args: &[&str]) -> Result<Vec<u8>, GitError> {
        printed(args, self.run(args, Stdio::null())?)
    }

    /// The submodules below the directory, and the files that a sparse checkout leaves out.
    pub(crate) fn entries(&self) -> Result<Vec<Entry>, GitError> {
        let listed = self.output(&["ls-files", "-z", "-t", "--stage"])?;
        let entry = |line: &[u8]| {
            let (head, path) = str::from_utf8(line).ok()?.split_once('\t')?;
            let mut words = head.split(' ');
            let (tag, mode, object) = (words.next()?, words.next()?, words.next()?);
            let is_submodule = mode == SUBMODULE_MODE;
            (is_submodule || tag == "S" && mode.starts_with("100")).then(|| Entry {
                path: path.to_owned(),
                object: object.to_owned(),
                is_submodule,
            })
        };
        Ok(listed.split(|byte| *byte == 0).filter_map(entry).collect())
    }

    /// The paths below the directory that git's index has, and whether each is a submodule.
    pub(crate) fn tracked(&self) -> Result<Vec<(PathBuf, bool)>, GitError> {
        let listed = self.output(&["ls-files", "-z", "--stage"])?;
        let entry = |line: &[u8]| {
            let path = path_from_bytes(&line[memchr::memchr(b'\t', line)? + 1..]);
            Some((path, line.starts_with(SUBMODULE_MODE.as_bytes())))
        };
        Ok(listed.split(|byte| *byte == 0).filter_map(entry).collect())
    }

    /// The sizes of those blobs that are on this machine. A partial clone fetches none.
    pub(crate) fn sizes(&self, blobs: &[&str]) -> Result<HashMap<String, u64>, GitError> {
        let list = [
            "rev-list",
            "--objects",
            "--missing=allow-any",
            "--ignore-missing",
            "--stdin",
        ];
        let present = self.batch(&list, blobs)?;
        let present = String::from_utf8_lossy(&present);
        let present = Vec::from_iter(present.split_whitespace());
        let format = "--batch-check=%(objectname) %(objectsize)";
        let sizes = self.batch(&["cat-file", format], &present)?;
        let size = |line: &str| {
            let (blob, size) = line.split_once(' ')?;
            Some((blob.to_owned(), size.parse().ok()?))
        };
        let sizes = String::from_utf8_lossy(&sizes);
        Ok(sizes.lines().filter_map(size).collect())
    }

    /// The contents of blobs, whose sizes the caller has checked.
    pub(crate) fn contents(&self, blobs: &[&str]) -> Result<HashMap<String, Vec<u8>>, GitError> {
        let blobs = Vec::from_iter(blobs.iter().copied().collect::<HashSet<_>>());
        let printed = self.batch(&["cat-file", "--batch=%(objectsize)"], &blobs)?;
        let mut rest = printed.as_slice();
        let mut next = || {
            let (size, after) = rest.split_at(memchr::memchr(b'\n', rest)?);
            let size = str::from_utf8(size).ok()?.parse().ok()?;
            let (content, after) = after[1..].split_at_checked(size)?;
            rest = after.get(1..)?;
            Some(content.to_vec())
        };
        let content = |blob: &&str| match next() {
            Some(content) => Ok(((*blob).to_owned(), content)),
            None => Err(GitError::Failed {
                command: "cat-file".to_owned(),
                message: format!("the object {blob} is missing"),
            }),
        };
        blobs.iter().map(content).collect()
    }

    /// Runs a command that reads one object on each line. A pipe would fill before git's output is read.
    fn batch(&self, args: &[&str], objects: &[&str]) -> Result<Vec<u8>, GitError> {
        if objects.is_empty() {
            return Ok(Vec::new());
        }
        let input = tempfile::tempfile().and_then(|mut file| {
            file.write_all((objects.join("\n") + "\n").as_bytes())?;
            file.rewind().map(|()| file)
        });
        let input = input.map_err(GitError::Start)?;
        printed(args, self.run(args, input.into())?)
    }

    fn symbolic(&self, name: &str, prefix: &str) -> Result<Option<String>, GitError> {
        let target = self.line(&["symbolic-ref", "--quiet", name])?;
        Ok(target.and_then(|target| target.strip_prefix(prefix).map(str::to_owned)))
    }

    /// The answer of a command that exits with 1 for "none".
    fn line(&self, args: &[&str]) -> Result<Option<String>, GitError> {
        answer(args, &self.run(args, Stdio::null())?)
    }

    fn run(&self, args: &[&str], input: Stdio) -> Result<Output, GitError> {
        let output = self.command(args).stdin(input).output();
        output.map_err(GitError::Start)
    }

    fn command(&self, args: &[&str]) -> Command {
        command(&self.directory, &[], args)
    }
}

/// Git in `directory`, with these settings and without input.
pub(crate) fn command(directory: &Path, settings: &[&str], args: &[&str]) -> Command {
    let mut command = Command::new("git");
    // No lock that could fail the user's own commands, and no monitor program.
    command.args(["--no-pager", "--no-optional-locks"]);
    for setting in ["core.fsmonitor=false", "diff.autoRefreshIndex=false"]
        .iter()
        .chain(settings)
    {
        command.args(["-c", setting]);
    }
    forget_location(&mut command);
    command
        .args(args)
        .current_dir(directory)
        .stdin(Stdio::null());
    command
}

/// Runs a line of shell in `directory`, with the arguments that the caller adds. Git starts the shell
/// as it does for a hook, because on Windows only git knows where `sh` is.
pub(crate) fn shell(directory: &Path, line: &str) -> Command {
    // An alias starts at the top of the working tree.
    let alias = format!(r#"alias.engram-shell=!cd "./$GIT_PREFIX" && {line}"#);
    let mut command = Command::new("git");
    forget_location(&mut command);
    command.args(["-c", &alias, "engram-shell"]);
    command.current_dir(directory).stdin(Stdio::null());
    command
}

/// Keeps the repository of a git hook that started this process from `command`.
pub(crate) fn forget_location(command: &mut Command) {
    for name in LOCATION_VARIABLES {
        command.env_remove(name);
    }
}

fn answer(args: &[&str], output: &Output) -> Result<Option<String>, GitError> {
    match output.status.code() {
        Some(0) => Ok(Some(
            String::from_utf8_lossy(output.stdout.trim_ascii_end()).into_owned(),
        )),
        Some(1) => Ok(None),
        _ => Err(failed(args, output)),
    }
}

pub(crate) fn is_top(directory: &Path) -> bool {
    directory.join(".git").is_file() || directory.join(".git/HEAD").exists()
}

fn printed(args: &[&str], output: Output) -> Result<Vec<u8>, GitError> {
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(failed(args, &output)),
    }
}

fn failed(args: &[&str], output: &Output) -> GitError {
    let stderr = String::from_utf8_lossy(&output.stderr);
    GitError::Failed {
        command: args.first().copied().unwrap_or_default().to_owned(),
        message: stderr
            .lines()
            .next()
            .map_or_else(|| output.status.to_string(), str::to_owned),
    }
}
