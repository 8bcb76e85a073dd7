//! An open directory whose entries are reached without following links, so that nothing in it leads out of it.
//! Every name must be [that of an entry](crate::files::is_entry_name).

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub use system::*;
