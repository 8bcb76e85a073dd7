//! A stream socket in a directory, for the processes of one user.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

use std::path::{Path, PathBuf};
use std::{fs, io};

pub use system::{Listener, Stream};
use tempfile::TempDir;

use crate::files::{Identity, symlink};

/// Longest path in a socket address: 103 bytes on macOS, 107 on Linux and Windows.
const ADDRESS_BYTES_MAX: usize = 103;

/// A path to a socket that fits into a socket address.
struct Address {
    path: PathBuf,
    /// Holds a symbolic link to the directory, if its own path is too long.
    _link: Option<TempDir>,
}

impl Address {
    fn of(directory: &Path, name: &str) -> io::Result<Self> {
        let fits = |path: &Path| path.as_os_str().len() <= ADDRESS_BYTES_MAX;
        let path = directory.join(name);
        if fits(&path) {
            return Ok(Self { path, _link: None });
        }
        let linked_in = |parent: PathBuf| {
            let temporary = system::private_directory_in(&parent)?;
            let link = temporary.path().join("d");
            symlink(std::path::absolute(directory)?, &link)?;
            let (path, _link) = (link.join(name), Some(temporary));
            io::Result::Ok(Self { path, _link })
        };
        match linked_in(std::env::temp_dir()) {
            Ok(address) if fits(&address.path) => Ok(address),
            _ if cfg!(unix) => linked_in("/tmp".into()),
            other => other,
        }
    }
}

/// Removed on drop, unless the directory was replaced and the path leads to another socket.
pub struct SocketFile {
    path: PathBuf,
    identity: Identity,
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if system::identity(&self.path).is_ok_and(|found| found == self.identity) {
            // The next `bind` removes a file that is left.
            drop(fs::remove_file(&self.path));
        }
    }
}

pub async fn connect(directory: &Path, name: &str) -> io::Result<Stream> {
    let address = Address::of(directory, name)?;
    system::connect(&address.path).await
}

/// Creates a socket in place of any file of that name.
pub fn bind(directory: &Path, name: &str) -> io::Result<(Listener, SocketFile)> {
    let path = directory.join(name);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = Listener::bind(&Address::of(directory, name)?.path)?;
    let identity = system::identity(&path)?;
    Ok((listener, SocketFile { path, identity }))
}
