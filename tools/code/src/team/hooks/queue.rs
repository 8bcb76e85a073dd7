//! One run at a time, and at most one that waits behind it.
//!
//! A run reads all refs, so the one that waits covers every hook that fires before its turn. Both
//! places are file locks, which end with their process.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use engram_seams::Seams;
use engram_seams::time::timestamp;
use engram_types::backoff::Backoff;
use serde::{Deserialize, Serialize};

use super::scripts::start_path;
use super::{Installed, log};
use crate::git::{forget_location, shell};
use crate::team::checkout::{read_json, remove_if_present, replace, write_json};
use crate::team::follow::REMOTE;
use crate::team::{Checkout, TeamError};

/// One git command fires several hooks.
const SETTLING_TIME: Duration = Duration::from_millis(200);
/// A run that is due for this long while none runs has lost its process.
const START_MILLIS_MAX: u64 = 30_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The exit code of `engram` after which another attempt may succeed.
const UNAVAILABLE: i32 = 3;
const ATTEMPTS_MAX: u32 = 3;

/// The directory in which the hooks of a clone keep their state.
#[derive(Clone, Debug)]
pub struct Queue {
    directory: PathBuf,
}

/// The right to run. Others wait until it is dropped.
#[derive(Debug)]
pub struct Turn {
    _lock: File,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Activity {
    Idle,
    /// A run is going on, or about to begin.
    Running,
    /// A run is due, but its process is gone.
    Stalled,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct LastRun {
    /// In milliseconds since the Unix epoch.
    pub ended_millis: Option<u64>,
    pub error: Option<String>,
    /// What it printed.
    pub output: String,
}

impl LastRun {
    fn failed(error: impl Into<String>) -> Self {
        Self {
            error: Some(error.into()),
            ..Self::default()
        }
    }

    fn of(output: &Output) -> Self {
        let [printed, errors] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        let (printed, error) = match output.status.success() {
            true => (printed + errors, None),
            false if errors.is_empty() => (printed, Some(output.status.to_string())),
            false => (printed, Some(errors.trim_end().to_owned())),
        };
        Self {
            ended_millis: None,
            error,
            output: printed.trim().to_owned(),
        }
    }
}

impl Queue {
    /// `directory` is the argument with which the hooks start `engram`.
    pub fn new(directory: PathBuf) -> Self {
        Self { directory }
    }

    pub(in crate::team) fn file(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Windows cannot lock a file that is open only for appending.
    fn open_lock(&self, name: &str) -> Result<File, TeamError> {
        let (path, mut options) = (self.file(name), File::options());
        options.read(true).write(true).create(true).truncate(false);
        let opened = fs::create_dir_all(&self.directory).and_then(|()| options.open(&path));
        opened.map_err(TeamError::at(&path))
    }

    /// Blocks until no other run is going on.
    ///
    /// # Errors
    /// When the file system has no locks.
    pub fn turn(&self) -> Result<Turn, TeamError> {
        let lock = self.open_lock("running.lock")?;
        lock.lock().map_err(TeamError::at(&self.directory))?;
        Ok(Turn { _lock: lock })
    }

    /// Does what a hook does.
    pub(super) fn start(&self, directory: &Path) -> Result<(), TeamError> {
        let mut shell = shell(directory, &format!(r#"exec sh "{}""#, start_path()));
        let status = shell.stdout(Stdio::null()).stderr(Stdio::null()).status();
        let started = status.and_then(|status| match status.success() {
            true => Ok(()),
            false => Err(io::Error::other(format!("git's shell ended with {status}"))),
        });
        started.map_err(TeamError::at(&self.file("start")))
    }

    /// Forgets earlier runs, so that the next one is not skipped.
    pub(super) fn reset(&self) -> Result<(), TeamError> {
        let names = ["due", "last-refs", "last-run.json"];
        names
            .iter()
            .try_for_each(|it| remove_if_present(&self.file(it)))
    }

    pub(super) fn last_run(&self) -> Result<Option<LastRun>, TeamError> {
        read_json(&self.file("last-run.json"))
    }

    pub(super) fn activity(&self, now_millis: u64) -> Activity {
        // In this order, because a run takes its turn before it removes `due`.
        let due = fs::metadata(self.file("due")).and_then(|it| it.modified());
        let is_taken = |name| {
            let lock = File::open(self.file(name));
            lock.is_ok_and(|it| it.try_lock_shared().is_err())
        };
        let since = due.ok().and_then(|it| it.duration_since(UNIX_EPOCH).ok());
        match since.map(|it| now_millis.abs_diff(it.as_millis() as u64)) {
            _ if is_taken("running.lock") => Activity::Running,
            None => Activity::Idle,
            Some(age) if age < START_MILLIS_MAX || is_taken("waiting.lock") => Activity::Running,
            Some(_) => Activity::Stalled,
        }
    }

    /// Returns once no run is going on or due.
    pub async fn wait(&self, seams: &Seams) {
        while self.activity(seams.clock.wall_millis()) == Activity::Running {
            seams.clock.sleep(POLL_INTERVAL).await;
        }
    }

    /// What the process that a hook leaves behind does: it runs `program code hooks run --queued`
    /// when its turn comes, and logs the outcome. It returns at once if another one is waiting.
    /// It blocks, and detaches this process from its terminal.
    ///
    /// # Errors
    /// When the directory cannot be written. A failed run is only logged.
    pub async fn serve(&self, seams: &Seams, program: &Path) -> Result<(), TeamError> {
        let waiting = self.open_lock("waiting.lock")?;
        match waiting.try_lock() {
            Err(fs::TryLockError::WouldBlock) => return Ok(()),
            locked => locked.map_err(|it| TeamError::at(&self.directory)(it.into()))?,
        }
        engram_platform::process::leave_terminal();
        let id = format!("{}\n", std::process::id());
        replace(&self.file("due"), id.as_bytes(), 0o600)?;
        let turn = self.turn()?;
        seams.clock.sleep(SETTLING_TIME).await;
        drop(waiting);
        remove_if_present(&self.file("due"))?;
        match Box::pin(self.run(seams, program)).await.transpose() {
            Some(run) => {
                let run = run.unwrap_or_else(|error| LastRun::failed(error.to_string()));
                self.finish(&turn, run, seams.clock.wall_millis())
            }
            None => Ok(()),
        }
    }

    /// `None`: there was nothing to do.
    async fn run(&self, seams: &Seams, program: &Path) -> Result<Option<LastRun>, TeamError> {
        let Some(installed) = self.installed()? else {
            return Ok(None);
        };
        let checkout = self.checkout(&installed)?;
        let (mut hasher, last_refs) = (DefaultHasher::new(), self.file("last-refs"));
        checkout.repository.refs(REMOTE)?.hash(&mut hasher);
        if read_json(&last_refs).ok().flatten() == Some(hasher.finish()) {
            return Ok(None);
        }
        remove_if_present(&last_refs)?;
        write_json(
            &self.file("last-run.json"),
            &LastRun::failed("it was interrupted"),
        )?;
        let mut command = Command::new(program);
        command.args(["code", "hooks", "run", "--queued", "--path", "."]);
        command.current_dir(checkout.repository.directory());
        forget_location(&mut command);
        for (name, value) in &installed.settings.environment {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        let mut output = command.output().map_err(TeamError::at(program))?;
        for attempt in 1..ATTEMPTS_MAX {
            if output.status.code() == Some(UNAVAILABLE) {
                // Two clones that wrote at the same time must not meet again.
                let first = Duration::from_millis(u64::from(seams.random_id()[0]) * 8);
                let pause = Backoff::doubling(first).pause(attempt - 1);
                seams.clock.sleep(pause).await;
                output = command.output().map_err(TeamError::at(program))?;
            }
        }
        if output.status.success() {
            write_json(&last_refs, &hasher.finish())?;
        }
        Ok(Some(LastRun::of(&output)))
    }

    /// The worktree in which the hooks were installed, or else, as after a move, that of the hook.
    fn checkout(&self, installed: &Installed) -> Result<Checkout, TeamError> {
        let own = self.directory.canonicalize().ok();
        let is_own = |it: &Checkout| it.queue().directory.canonicalize().ok() == own;
        let first = Checkout::open(&installed.directory).ok().filter(is_own);
        let second = || Checkout::around(Path::new(".")).ok().filter(is_own);
        let cause = format!(
            "{} is no longer in this clone",
            installed.directory.display()
        );
        let gone = TeamError::invalid(cause, "engram code hooks install");
        first.or_else(second).ok_or(gone)
    }

    /// Records the end of a run for the status and in the log.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn finish(&self, _turn: &Turn, mut run: LastRun, now_millis: u64) -> Result<(), TeamError> {
        run.ended_millis = Some(now_millis);
        write_json(&self.file("last-run.json"), &run)?;
        let path = self.file("log");
        let errors = run.error.iter().flat_map(|it| it.lines());
        let lines = run.output.lines().chain(errors);
        log::append(&path, &timestamp(now_millis), lines).map_err(TeamError::at(&path))
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn a_lock_file_has_the_access_that_windows_needs_to_lock_it() {
        let directory = tempfile::tempdir().unwrap();
        let queue = Queue::new(directory.path().join("hooks"));
        let mut turn = queue.turn().unwrap();
        assert_eq!(turn._lock.read(&mut [0]).unwrap(), 0);
        assert_eq!(queue.activity(0), Activity::Running);
    }
}
