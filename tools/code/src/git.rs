//! Reads the state of a git working tree with the `git` program. Nothing here writes to it.
//!
//! All calls block. Arguments never pass through a shell.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Git sets these for its hooks. They would override the directory that the caller named.
const LOCATION_VARIABLES: [&str; 5] = [
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_COMMON_DIR",
    "GIT_PREFIX",
];

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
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
        let is_top =
            |parent: &Path| parent.join(".git").is_file() || parent.join(".git/HEAD").exists();
        let Some(top) = directory.ancestors().find(|parent| is_top(parent)) else {
            return Ok(None);
        };
        let is_below = top != directory;
        let mut repository = Self {
            directory,
            git_dir: PathBuf::new(),
        };
        let path = repository.output(&["rev-parse", "--absolute-git-dir"])?;
        repository.git_dir = OsStr::from_bytes(path.strip_suffix(b"\n").unwrap_or(&path)).into();
        let is_ignored = is_below
            && repository
                .line(&["check-ignore", "--quiet", "."])?
                .is_some();
        Ok((!is_ignored).then_some(repository))
    }

    /// The administrative directory of this worktree.
    pub fn git_dir(&self) -> &Path {
        &self.git_dir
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
        self.line(&[
            "rev-parse",
            "--quiet",
            "--verify",
            "--end-of-options",
            &commit,
        ])
    }

    /// Whether a file below the directory differs from `HEAD`, or is neither tracked nor ignored.
    ///
    /// # Errors
    /// When git fails.
    pub fn is_dirty(&self) -> Result<bool, GitError> {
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
        let output = self.run(args)?;
        match output.status.success() {
            true => Ok(output.stdout),
            false => Err(failed(args, &output)),
        }
    }

    fn symbolic(&self, name: &str, prefix: &str) -> Result<Option<String>, GitError> {
        let target = self.line(&["symbolic-ref", "--quiet", name])?;
        Ok(target.and_then(|target| target.strip_prefix(prefix).map(str::to_owned)))
    }

    /// The answer of a command that exits with 1 for "none".
    fn line(&self, args: &[&str]) -> Result<Option<String>, GitError> {
        let output = self.run(args)?;
        match output.status.code() {
            Some(0) => Ok(Some(
                String::from_utf8_lossy(output.stdout.trim_ascii_end()).into_owned(),
            )),
            Some(1) => Ok(None),
            _ => Err(failed(args, &output)),
        }
    }

    fn run(&self, args: &[&str]) -> Result<Output, GitError> {
        let mut command = Command::new("git");
        // No lock that could fail the user's own commands, and no monitor program.
        command.args([
            "--no-pager",
            "--no-optional-locks",
            "-c",
            "core.fsmonitor=false",
        ]);
        for name in LOCATION_VARIABLES {
            command.env_remove(name);
        }
        command
            .args(args)
            .current_dir(&self.directory)
            .stdin(Stdio::null());
        command.output().map_err(GitError::Start)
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
