//! This process and its children: limits, priority, groups and exit.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub use system::*;

/// What [`send`] asks of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// End in an orderly way.
    Terminate,
    Pause,
    Resume,
}
