//! One node's process, data directory and log.

use std::cell::{Cell, RefCell};
use std::fs::{self, File};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};

use anyhow::{Context as _, Result};
use engram_demo::harness::processes::Addresses;
use rustix::process::Signal;

use crate::process;
use crate::shim::Shim;

/// Lines of the log that an error quotes.
const LOG_TAIL_LINES: usize = 3;

/// Dropping it kills the process.
pub struct Node {
    pub name: String,
    pub data: PathBuf,
    /// Its id in the cluster, while it is a member.
    pub id: Cell<Option<u64>>,
    pub(super) shim: Option<Shim>,
    log: PathBuf,
    child: RefCell<Option<Child>>,
}

impl Node {
    pub fn new(slot: usize, scratch: &Path, output: &Path) -> Self {
        let name = format!("n{}", slot + 1);
        Self {
            data: scratch.join(&name),
            log: output.join(format!("{name}.log")),
            name,
            id: Cell::new(None),
            shim: None,
            child: RefCell::new(None),
        }
    }

    pub fn shim(&self) -> Result<&Shim> {
        let shim = self.shim.as_ref();
        shim.context("the nemesis does not declare Need::Shim")
    }

    pub fn member_id(&self) -> Result<u64> {
        let id = self.id.get();
        id.with_context(|| format!("{} is not a member", self.name))
    }

    pub(super) fn spawn(&self, mut command: Command) -> Result<()> {
        fs::create_dir_all(&self.data)?;
        // The node writes this file anew when it is ready.
        drop(fs::remove_file(self.data.join("addresses.json")));
        let log = File::options().create(true).append(true).open(&self.log)?;
        command.stdout(log.try_clone()?).stderr(log);
        if let Some(shim) = &self.shim {
            shim.preload(&mut command);
        }
        // Ctrl-C reaches only the harness, which then cleans up.
        command.process_group(0);
        process::die_with_parent(&mut command, Signal::KILL);
        let child = command.spawn();
        let child = child.with_context(|| format!("cannot start {}", self.name))?;
        self.child.replace(Some(child));
        Ok(())
    }

    /// The id that the node reports once it serves.
    pub(super) fn ready_id(&self) -> Option<u64> {
        let bytes = fs::read(self.data.join("addresses.json")).ok()?;
        Some(serde_json::from_slice::<Addresses>(&bytes).ok()?.node)
    }

    pub(super) fn is_spawned(&self) -> bool {
        self.child.borrow().is_some()
    }

    /// How the process ended, if it has. Each exit is returned once.
    pub(super) fn take_exit(&self) -> Option<ExitStatus> {
        let mut child = self.child.borrow_mut();
        let status = child.as_mut()?.try_wait().ok()??;
        *child = None;
        Some(status)
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        let child = self.child.borrow();
        let child = child.as_ref();
        child.map_or(Ok(()), |child| process::send(child.id(), signal))
    }

    pub fn process_id(&self) -> Option<u32> {
        self.child.borrow().as_ref().map(Child::id)
    }

    /// Whether the kernel reports the process as stopped by a signal.
    pub fn is_paused(&self) -> bool {
        let pid = self.process_id();
        let status = pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok());
        status.is_some_and(|status| status.contains("State:\tT"))
    }

    /// Kills the process, if it still runs, and returns how it ended.
    pub fn kill(&self) -> Option<ExitStatus> {
        let mut child = self.child.take()?;
        drop(child.kill());
        child.wait().ok()
    }

    /// Deletes the data of a node that has left the cluster.
    pub fn erase(&self) -> Result<()> {
        self.kill();
        self.id.set(None);
        Ok(fs::remove_dir_all(&self.data)?)
    }

    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    pub(super) fn describe_exit(&self, status: ExitStatus) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        let tail = lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join(" / ");
        format!("{} ended with {status}: {tail}", self.name)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}
