//! What differs between Unix and Windows: files, locks, processes, signals and the local socket. Any crate may call
//! it, and it knows nothing of Engram. It also has what a process decides once: the user's directories, and TLS.
//!
//! What must hold: `unix.rs` and `windows.rs` of a module have the same public items. The first documents them, and
//! the second says how Windows differs. No other crate of the product uses `std::os` or `rustix`.

pub mod confined;
pub mod directories;
pub mod files;
pub mod process;
#[cfg(feature = "async")]
pub mod signals;
#[cfg(feature = "async")]
pub mod socket;
#[cfg(test)]
mod tests;
#[cfg(feature = "tls")]
pub mod tls;

/// The result of a Windows function that returns zero when it fails.
#[cfg(windows)]
fn checked(result: i32) -> std::io::Result<()> {
    match result {
        0 => Err(std::io::Error::last_os_error()),
        _ => Ok(()),
    }
}
