//! Files and directories: identity, durability, permissions, locks, names and free space.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::borrow::Cow;
use std::path::{MAIN_SEPARATOR, Path};

pub use system::*;

/// The environment variable that names the user's home directory.
pub const HOME_VARIABLE: &str = if cfg!(windows) { "USERPROFILE" } else { "HOME" };

/// The device, and the file's number on it. While a file is open, no other gets them.
pub type Identity = (u64, u64);

/// Seconds and nanoseconds since the Unix epoch.
pub type Timestamp = (i64, i64);

/// What tells one version of a file from the next without reading it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Version {
    /// Differs for a file that has replaced this one.
    pub inode: u64,
    pub modified: Timestamp,
    /// Also moves when the file's metadata changes.
    pub changed: Timestamp,
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Capacity {
    /// Some file systems report 0.
    pub total: u64,
    /// What this user may still write.
    pub available: u64,
}

/// A path with `/` between its parts, as ids and git have it on every system.
#[must_use]
pub fn with_slashes(path: &Path) -> Cow<'_, str> {
    match MAIN_SEPARATOR {
        '/' => path.to_string_lossy(),
        other => path.to_string_lossy().replace(other, "/").into(),
    }
}
