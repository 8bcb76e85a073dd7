//! Installs the git hooks, and reports on them. Everything here blocks.
//!
//! A hook gets one line (`scripts`), which is the same in every clone. It runs the file `start` of the
//! clone's git directory if that exists, and `start` leaves a process in the background (`queue`).

mod log;
mod queue;
mod scripts;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use self::queue::{Activity, LastRun, Queue, Turn};
use self::scripts::HooksDirectory;
pub use self::scripts::{Hook, HookState};
use super::checkout::{read_json, remove_if_present, replace, write_json};
use super::follow::Known;
use super::{Checkout, Destination, TeamError};

/// What the runs of the hooks do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Settings {
    pub destination: Destination,
    /// The variables that say how to reach the database. `None` unsets one. They are stored in plain
    /// text, so none may hold a secret.
    pub environment: BTreeMap<String, Option<String>>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Installed {
    #[serde(flatten)]
    pub settings: Settings,
    /// The indexed directory of the worktree in which they were installed.
    pub directory: PathBuf,
    pub below_top: PathBuf,
}

/// The state of the hooks of a clone.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// `None`: they are not installed.
    pub settings: Option<Settings>,
    pub hooks: Vec<Hook>,
    pub activity: Activity,
    pub last_run: Option<LastRun>,
    pub log: PathBuf,
}

impl Status {
    /// Whether git starts runs, and the last one succeeded.
    pub fn is_well(&self) -> bool {
        self.settings.is_some()
            && self.hooks.iter().all(|it| it.state != HookState::Missing)
            && self.hooks.iter().any(|it| it.state == HookState::Installed)
            && self.activity != Activity::Stalled
            && self.last_run.as_ref().is_none_or(|it| it.error.is_none())
    }
}

impl Queue {
    pub(super) fn installed(&self) -> Result<Option<Installed>, TeamError> {
        read_json(&self.file("settings.json"))
    }

    /// `None`: the hooks are not installed.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn settings(&self) -> Result<Option<Settings>, TeamError> {
        Ok(self.installed()?.map(|it| it.settings))
    }
}

impl Checkout {
    /// Installs or repairs the hooks, and starts a run. `program` is the `engram` command.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn install(&self, settings: &Settings, program: &Path) -> Result<Vec<Hook>, TeamError> {
        settings.destination.check()?;
        let (queue, directory) = (self.queue(), HooksDirectory::of(self)?);
        directory.install()?;
        let earlier = queue.settings().ok().flatten();
        if earlier.is_none_or(|it| it.destination != settings.destination) {
            queue.set_known(&Known::of(&self.repository)?)?;
        }
        let installed = Installed {
            settings: settings.clone(),
            directory: self.repository.directory().to_owned(),
            below_top: self.below_top(),
        };
        write_json(&queue.file("settings.json"), &installed)?;
        queue.reset()?;
        replace(&queue.file("start"), &start_script(program), 0o600)?;
        queue.start(self.repository.directory())?;
        directory.hooks()
    }

    /// Restores the hooks, waits for a run that has begun, and removes the private checkout. Returns a
    /// directory of hooks that stays as it is, because other repositories may use it.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn uninstall(&self) -> Result<Option<PathBuf>, TeamError> {
        let (queue, directory) = (self.queue(), HooksDirectory::of(self)?);
        for name in ["start", "settings.json"] {
            remove_if_present(&queue.file(name))?;
        }
        let kept = directory.uninstall()?;
        let _turn = queue.turn()?;
        let checkouts = queue.file("checkouts");
        if checkouts.exists() {
            fs::remove_dir_all(&checkouts).map_err(TeamError::at(&checkouts))?;
        }
        queue.reset()?;
        Ok(kept)
    }

    /// `now_millis` is the time since the Unix epoch.
    ///
    /// # Errors
    /// When a file cannot be read.
    pub fn status(&self, now_millis: u64) -> Result<Status, TeamError> {
        let queue = self.queue();
        let activity = queue.activity(now_millis);
        // Until a run ends, the file says that it was interrupted.
        let is_over = |it: &LastRun| activity != Activity::Running || it.ended_millis.is_some();
        Ok(Status {
            settings: queue.settings()?,
            hooks: HooksDirectory::of(self)?.hooks()?,
            activity,
            last_run: queue.last_run()?.filter(is_over),
            log: queue.file("log"),
        })
    }
}

/// It starts no process while one is waiting for its turn, whose id is then in `due`.
fn start_script(program: &Path) -> Vec<u8> {
    let parts = program
        .as_os_str()
        .as_encoded_bytes()
        .split(|it| *it == b'\'');
    let quoted = Vec::from_iter(parts).join(&br"'\''"[..]);
    let script = r#"'
state=${0%/*}
read -r waiting <"$state/due" && kill -0 "$waiting" && exit 0
: >>"$state/due"
unset ENGRAM_LOCAL ENGRAM_ENDPOINT
test -x "$engram" || engram=engram
(
  trap '' HUP
  nice "$engram" code hooks background "$state" || {
    echo '{"error": "the engram command failed or was not found"}' >"$state/last-run.new"
    mv "$state/last-run.new" "$state/last-run.json"
    rm -f "$state/last-refs" "$state/due"
  }
) </dev/null >>"$state/log" 2>&1 &
"#;
    let start: &[u8] = b"# Written by `engram code hooks install`.\nengram='";
    [start, &quoted, script.as_bytes()].concat()
}
