//! The process that holds a lock in a bucket, so that a later command on the same machine can tell that
//! it has exited.

use engram_platform::process;
use serde::{Deserialize, Serialize};

/// The content of a lock object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// Identifies the host, its boot and the PID namespace: the scope in which `pid` has a meaning.
    scope: String,
    pid: u32,
}

impl Owner {
    /// This process. `None` on a system that does not identify its boot and PID namespace.
    pub fn current() -> Option<Self> {
        let host = std::fs::read_to_string("/proc/sys/kernel/hostname").ok()?;
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let namespace = std::fs::read_link("/proc/self/ns/pid").ok()?;
        Some(Self {
            scope: format!("{} {} {}", host.trim(), boot.trim(), namespace.display()),
            pid: std::process::id(),
        })
    }

    /// True only if that is certain: a process on another machine, or a stopped one, may still continue.
    pub(crate) fn has_exited(&self) -> bool {
        Self::current().is_some_and(|current| current.scope == self.scope)
            && process::is_gone(self.pid)
    }
}
